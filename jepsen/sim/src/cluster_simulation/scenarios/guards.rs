//! Scenarios for faults that earlier versions of openraft had.
//!
//! `docs/internals/decisions/0075-faults-of-openraft.md` lists them.

use holdfast_raft::platform::sim::disk::End;
use holdfast_raft::platform::sim::net::{self, Link};
use holdfast_raft::platform::sim::{self, Work};
use holdfast_raft::{NodeId, Status};

use super::{
    CUT, Outcome, acknowledges, ensure, hang, leader, others, pause_load, replica, set_both_ways,
    set_links, status, stop,
};
use crate::cluster_simulation::faults::transfer_leadership;
use crate::cluster_simulation::world::World;

/// Longer than any scenario waits for something else.
const HANG_MS: u64 = 20_000;

/// Leaves a scenario time to act between a request and its reply.
const DISTANT: Link = Link {
    delay_ms_min: 3,
    delay_ms_max: 3,
    ..Link::GOOD
};

/// A follower receives entries and learns that they are committed, but its disk hangs. The leader
/// purges them, and sends a snapshot in their place. The follower must not acknowledge it, because
/// a power cut would take back what it has acknowledged.
pub(super) fn snapshot_of_unsynced_entries(world: &mut World) -> Outcome {
    let leader = leader(world)?;
    let [follower, _] = others(world, leader);
    pause_load(world)?;
    let synced = status(world, follower)?.last_log;
    hang(world, follower, Work::WritingLog, HANG_MS)?;
    for _ in 0..3 {
        world.clients.start_run(&world.nodes);
        world.run_for(50);
    }
    world.run_for(8_000); // meanwhile, the leader stops waiting for the replies
    let (leading, following) = (status(world, leader)?, status(world, follower)?);
    ensure(leading.purged > synced, "the leader needs no snapshot")?;
    let has_all = following.last_log == leading.last_log;
    ensure(has_all, "the follower has not received all entries")?;
    let id = NodeId(world.nodes[follower].id);
    ensure(
        leading.replication.get(&id).copied().flatten() <= synced,
        "S19: a follower has acknowledged entries that it has not synced",
    )?;
    stop(world, follower, End::PowerLost, 100);
    world.has_load = true;
    Ok(())
}

/// A follower is slow to finish the install of a snapshot. Meanwhile it gets entries, two requests
/// of a new leader that only confirm them, and another snapshot. It has to install both.
pub(super) fn second_snapshot_during_an_install(world: &mut World) -> Outcome {
    let first = leader(world)?;
    let [follower, second] = others(world, first);
    set_links(world, follower, Some(CUT));
    world.run_for(5_000); // meanwhile, the log that it needs is purged
    hang(world, follower, Work::EndOfInstall, HANG_MS)?;
    set_links(world, follower, None);
    let has_one = world.run_until(5_000, |world| world.checks.installed == 1);
    ensure(has_one, "no snapshot is installed")?;
    let end = status(world, follower)?.last_log.unwrap_or(0);
    world.run_for(1_000);
    send_entries(world, first, follower, end, 2)?;

    transfer_leadership(&world.nodes, NodeId(world.nodes[second].id));
    let has_moved = world.run_until(2_000, |world| world.leader() == Some(second));
    ensure(has_moved, "the leadership is not transferred")?;
    world.run_for(100);
    send_entries(world, second, follower, end + 1, 0)?;
    send_entries(world, second, follower, end + 2, 0)?;
    let has_entries = status(world, follower)?.last_log >= Some(end + 2);
    ensure(has_entries, "the follower has not received the entries")?;
    let has_both = world.run_until(HANG_MS, |world| world.checks.installed == 2);
    ensure(has_both, "the second snapshot is not installed")
}

/// Lets a leader send the `count` entries after the index `previous`.
fn send_entries(world: &mut World, from: usize, to: usize, previous: u64, count: u64) -> Outcome {
    let previous = world.checks.applied_entry(1, previous);
    let previous = previous.ok_or("an entry is not applied")?;
    let (replica, to) = (replica(world, from)?, NodeId(world.nodes[to].id));
    let process = world.nodes[from].process.as_ref().ok_or("a node is down")?;
    let sending = async move { replica.send_entries(to, previous, count).await };
    process.runtime.spawn(sending);
    world.run_for(10);
    Ok(())
}

/// The disk of a single node hangs for twenty minutes while it stores its vote. Afterwards the node has to lead.
pub(super) fn disk_hangs_during_a_vote(world: &mut World) -> Outcome {
    const LONG_HANG_MS: u64 = 20 * 60_000;
    pause_load(world)?;
    stop(world, 0, End::Killed, 1);
    world.run_until(10, |world| world.nodes[0].process.is_some());
    hang(world, 0, Work::WritingLog, LONG_HANG_MS)?;
    let end_ms = sim::now_ms() + LONG_HANG_MS;
    world.run_for(1_000);
    ensure(
        world.nodes[0].groups().is_some(),
        "the node has not started",
    )?;
    world.skip_to(end_ms - 1_000);
    ensure(world.leader().is_none(), "the vote did not need the disk")?;
    world.has_load = true;
    let is_back = acknowledges(world, 20, 10_000);
    ensure(
        is_back,
        "L3: a node serves nothing although its disk works again",
    )
}

/// The target of a transfer asks for votes, but its request is late. When it arrives, another node
/// leads, whose follower has no entry of that leader yet. The follower has to stay with its leader.
pub(super) fn late_transfer(world: &mut World) -> Outcome {
    // In the same term, the candidate with the highest id wins.
    let (old, other, target) = (0, 1, 2);
    let [old_id, other_id, target_id] = [old, other, target].map(|at| world.nodes[at].id);
    transfer_leadership(&world.nodes, NodeId(old_id));
    pause_load(world)?;
    ensure(world.leader() == Some(old), "the first node does not lead")?;
    let before = status(world, old)?;

    net::set_link(target_id, old_id, Some(CUT));
    net::set_link(target_id, other_id, Some(CUT));
    transfer_leadership(&world.nodes, NodeId(target_id));
    let has_new_term = |status: Status| status.term > before.term;
    let is_candidate = world.run_until(100, |world| status(world, target).is_ok_and(has_new_term));
    ensure(is_candidate, "the target starts no election")?;
    world.run_for(5);
    world.nodes[target].pause(HANG_MS); // so it does not cancel its request

    // Either of the two can win. Its first request would have an entry, so its disk hangs as soon as it has asked for votes.
    set_both_ways(old_id, other_id, Some(DISTANT));
    let has_voted = |world: &World, at| status(world, at).is_ok_and(has_new_term);
    let has_election = world.run_until(1_500, |world| {
        has_voted(world, old) || has_voted(world, other)
    });
    ensure(has_election, "no other node starts an election")?;
    let (new, voter) = if has_voted(world, other) {
        (other, old)
    } else {
        (old, other)
    };
    hang(world, new, Work::WritingLog, 1_000)?;
    world.run_for(50);
    send_entries(world, new, voter, before.last_log.unwrap_or(0), 0)?;
    let new_id = NodeId(world.nodes[new].id);
    let follows =
        |world: &World| status(world, voter).is_ok_and(|status| status.leader == Some(new_id));
    ensure(world.run_until(50, follows), "no other node is elected")?;
    net::set_link(target_id, world.nodes[voter].id, None);
    // Held packets arrive within 200 ms, and the lease of the new leader lasts 400 ms.
    let has_left = world.run_until(300, |world| !follows(world));
    ensure(!has_left, "L6: a late transfer has deposed a newer leader")?;
    let after = status(world, voter)?;
    let could_win = after.term == before.term + 1 && after.last_log == before.last_log;
    world.has_load = true;
    ensure(could_win, "the request was too old for another reason")
}
