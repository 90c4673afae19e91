//! Scenarios in which the disk of a follower hangs, while its process and its network work.

use holdfast_raft::platform::sim::Work;
use holdfast_raft::{NodeId, Slowness};

use super::{
    CUT, Outcome, acknowledges, ensure, hang, leader, others, pause_load, replica, set_both_ways,
    status,
};
use crate::cluster_simulation::faults::transfer_leadership;
use crate::cluster_simulation::world::World;

const HANG_MS: u64 = 12_000;

/// The others continue without an election. The follower collects no entries, gets no leadership, and catches up later.
pub(super) fn on_one_follower(world: &mut World) -> Outcome {
    let leader = leader(world)?;
    let term = status(world, leader)?.term;
    let [follower, _] = others(world, leader);
    hang(world, follower, Work::WritingLog, HANG_MS)?;
    ensure(
        acknowledges(world, 20, 2_000),
        "L1: two working nodes serve too few requests",
    )?;
    world.run_for(4_000);
    let received = status(world, follower)?.last_log;
    transfer_leadership(&world.nodes, NodeId(world.nodes[follower].id));
    world.run_for(5_000);
    let is_bounded = status(world, follower)?.last_log == received;
    ensure(is_bounded, "entries pile up on a follower whose disk hangs")?;
    ensure(
        status(world, leader)?.last_log > received,
        "the disk does not hang",
    )?;
    world.run_for(5_000);
    ensure(
        status(world, leader)?.term == term,
        "L6: a follower whose disk hangs has caused an election",
    )?;
    pause_load(world)?;
    world.has_load = true;
    Ok(())
}

/// The leader can commit nothing. It keeps confirming the leases of its workers, and knows that both followers stand still.
pub(super) fn on_both_followers(world: &mut World) -> Outcome {
    let leader = leader(world)?;
    for follower in others(world, leader) {
        hang(world, follower, Work::WritingLog, HANG_MS)?;
    }
    let has_given_up = world.run_until(HANG_MS - 500, |world| {
        is_cut_off(world, leader) != Ok(false)
    });
    ensure(
        !has_given_up,
        "the leader has given up, although no other node would do better",
    )?;
    for follower in others(world, leader) {
        let slowness = replica(world, leader)?.slowness(NodeId(world.nodes[follower].id));
        ensure(
            slowness.is_some_and(Slowness::is_stalled),
            "a follower whose disk hangs counts for the quorum of the status",
        )?;
    }
    ensure(
        acknowledges(world, 20, 6_000),
        "L3: no requests are served although the disks work again",
    )
}

/// The leader of five nodes reaches only two, and the disk of one hangs. The other one has to leave the leader, because it
/// forms a working majority with the remaining two.
pub(super) fn in_the_only_quorum_of_the_leader(world: &mut World) -> Outcome {
    let old = leader(world)?;
    let [hanging, one, other] = [1, 2, 3].map(|distance| (old + distance) % world.nodes.len());
    hang(world, hanging, Work::WritingLog, HANG_MS)?;
    for at in [one, other] {
        set_both_ways(world.nodes[old].id, world.nodes[at].id, Some(CUT));
    }
    ensure(
        acknowledges(world, 50, 8_000),
        "L1: a working majority serves no requests for 8 s",
    )?;
    world.run_for(HANG_MS);
    Ok(())
}

fn is_cut_off(world: &World, at: usize) -> Outcome<bool> {
    let process = world.nodes[at].process.as_ref().ok_or("a node is down")?;
    // Outside of its runtime, a node would measure ages with the real clock.
    let _clock = process.runtime.enter();
    Ok(replica(world, at)?.is_cut_off())
}
