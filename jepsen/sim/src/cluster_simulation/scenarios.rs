//! Scenarios for situations that random faults hardly ever reach.
//!
//! The numbers refer to `docs/internals/catalogue.md`. Each scenario checks its result, and also that its own
//! fault took effect.

mod guards;
mod hanging_disk;
mod slow_leader;
mod takeover;
mod unfit_nodes;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use holdfast_node::machine::Engine;
use holdfast_raft::platform::sim::disk::{self, End};
use holdfast_raft::platform::sim::net::{self, Link};
use holdfast_raft::platform::sim::{self, DiskBehaviour, Work};
use holdfast_raft::{GroupId, LogRetention, NodeId, Replica, Status};

use super::checks::{have_converged, is_leader, members};
use super::faults::{change_membership, restore_membership, transfer_leadership};
use super::node::Node;
use super::plan::Plan;
use super::world::World;

pub const NAMES: &[&str] = &[
    "calm",
    "commit-needs-a-quorum",
    "bridge-of-five",
    "completions-late-on-one-node",
    "install-during-membership-change",
    "apply-stalls",
    "leader-back-in-its-own-term",
    "leader-removes-itself",
    "a-node-comes-back",
    "a-disk-is-nearly-full",
    "a-disk-fills",
    "space-again-without-takeover",
    "leader-removed-with-open-requests",
    "a-new-node-dies",
    "clock-changes-while-cut-off",
    "takeover-with-a-slow-disk",
    "death-noticed-by-one",
    "slow-leader",
    "slow-leader-is-needed",
    "one-disk-hangs",
    "two-disks-hang",
    "disk-hangs-beside-a-bridge",
    "snapshot-of-unsynced-entries",
    "second-snapshot-during-an-install",
    "disk-hangs-during-a-vote",
    "late-transfer",
    "unfit-leader",
    "all-disks-are-slow",
    "each-leader-is-slow",
];

#[derive(Debug, Clone, Copy)]
pub struct Scenario(&'static str);

pub const CUT: Link = Link {
    is_cut: true,
    ..Link::GOOD
};

impl Scenario {
    pub fn by_name(name: &str) -> Result<Self, String> {
        let found = NAMES.iter().find(|known| **known == name);
        found.map(|known| Self(known)).ok_or_else(|| {
            let names = NAMES.join(", ");
            format!("unknown scenario {name:?}; expected one of {names}")
        })
    }

    pub fn plan(self) -> Plan {
        let mut plan = Plan::without_faults();
        match self.0 {
            "bridge-of-five" | "disk-hangs-beside-a-bridge" => plan.voters = 5,
            "completions-late-on-one-node" | "disk-hangs-during-a-vote" => plan.voters = 1,
            "snapshot-of-unsynced-entries" | "second-snapshot-during-an-install" => {
                plan.keep = LogRetention {
                    snapshot_entries: 1,
                    entries: 0,
                    every: Duration::from_millis(500),
                    ..LogRetention::default()
                };
            }
            "takeover-with-a-slow-disk"
            | "death-noticed-by-one"
            | "late-transfer"
            | "one-disk-hangs" => {
                plan.keep = LogRetention::default();
            }
            "unfit-leader" | "all-disks-are-slow" | "each-leader-is-slow" => {
                plan.keep = LogRetention::default();
                plan.request_interval_ms = 100;
            }
            "install-during-membership-change" => {
                plan.keep = LogRetention {
                    snapshot_entries: 5,
                    entries: 0,
                    every: Duration::from_millis(500),
                    ..LogRetention::default()
                };
                plan.request_interval_ms = 100;
                plan.faults.membership_change = true;
            }
            "leader-removes-itself" | "leader-removed-with-open-requests" | "a-new-node-dies" => {
                plan.faults.membership_change = true;
            }
            "a-disk-is-nearly-full" | "a-disk-fills" | "space-again-without-takeover" => {
                plan.disk_faults.fills_disks = true;
            }
            _ => {}
        }
        plan
    }

    pub fn play(self, world: &mut World) {
        world.run_for(2_000);
        match self.0 {
            "commit-needs-a-quorum" => commit_needs_a_quorum(world),
            "bridge-of-five" => bridge_of_five(world),
            "completions-late-on-one-node" => completions_late_on_one_node(world),
            "install-during-membership-change" => install_during_membership_change(world),
            "apply-stalls" => apply_stalls(world),
            "leader-back-in-its-own-term" => leader_back_in_its_own_term(world),
            "leader-removes-itself" => leader_removes_itself(world),
            "a-node-comes-back" => a_node_comes_back(world),
            "a-disk-is-nearly-full" => a_disk_is_nearly_full(world),
            "a-disk-fills" => a_disk_fills(world),
            "space-again-without-takeover" => space_again_without_takeover(world),
            "leader-removed-with-open-requests" => leader_removed_with_open_requests(world),
            "a-new-node-dies" => a_new_node_dies(world),
            "clock-changes-while-cut-off" => clock_changes_while_cut_off(world),
            "takeover-with-a-slow-disk" => play(world, takeover::with_a_slow_disk),
            "death-noticed-by-one" => play(world, takeover::noticed_by_one),
            "slow-leader" => play(world, slow_leader::is_replaced),
            "slow-leader-is-needed" => play(world, slow_leader::stays_while_needed),
            "one-disk-hangs" => play(world, hanging_disk::on_one_follower),
            "two-disks-hang" => play(world, hanging_disk::on_both_followers),
            "disk-hangs-beside-a-bridge" => {
                play(world, hanging_disk::in_the_only_quorum_of_the_leader)
            }
            "snapshot-of-unsynced-entries" => play(world, guards::snapshot_of_unsynced_entries),
            "second-snapshot-during-an-install" => {
                play(world, guards::second_snapshot_during_an_install)
            }
            "disk-hangs-during-a-vote" => play(world, guards::disk_hangs_during_a_vote),
            "late-transfer" => play(world, guards::late_transfer),
            "unfit-leader" => play(world, unfit_nodes::leader_is_replaced),
            "all-disks-are-slow" => play(world, unfit_nodes::all_disks_are_slow),
            "each-leader-is-slow" => play(world, unfit_nodes::each_leader_is_slow),
            _ => world.run_for(5_000),
        }
    }
}

fn fail(world: &mut World, description: &str) {
    let description = format!("the scenario failed: {description}");
    world.checks.add_violation(description);
}

/// Why a scenario has failed.
type Outcome<T = ()> = Result<T, String>;

fn play(world: &mut World, scenario: fn(&mut World) -> Outcome) {
    if let Err(description) = scenario(world) {
        fail(world, &description);
    }
}

fn ensure(condition: bool, otherwise: &str) -> Outcome {
    condition.then_some(()).ok_or_else(|| otherwise.to_owned())
}

fn leader(world: &World) -> Outcome<usize> {
    Ok(world.leader().ok_or("there is no leader")?)
}

/// The two other nodes of a cluster of three.
fn others(world: &World, at: usize) -> [usize; 2] {
    [1, 2].map(|distance| (at + distance) % world.nodes.len())
}

/// The replica of the first group on a node.
fn replica(world: &World, at: usize) -> Outcome<Replica<Engine>> {
    let groups = world.nodes[at].groups().ok_or("a node is down")?;
    let first = groups.replicas().borrow().first().cloned();
    Ok(first.ok_or("a node has no group")?)
}

fn status(world: &World, at: usize) -> Outcome<Status> {
    Ok(replica(world, at)?.status())
}

/// Stops the requests of clients, and waits until all nodes have the same log.
fn pause_load(world: &mut World) -> Outcome {
    world.has_load = false;
    world.run_for(1_000);
    have_converged(&world.nodes)
}

/// Sets all links of a node, in both directions.
pub fn set_links(world: &World, at: usize, link: Option<Link>) {
    let id = world.nodes[at].id;
    for other in world.nodes.iter().filter(|node| node.id != id) {
        set_both_ways(id, other.id, link);
    }
}

fn set_both_ways(one: u64, other: u64, link: Option<Link>) {
    net::set_link(one, other, link);
    net::set_link(other, one, link);
}

fn stop(world: &mut World, at: usize, how: End, for_ms: u64) {
    world.nodes[at].end(how, &mut world.rng);
    world.nodes[at].back_at_ms = Some(sim::now_ms() + for_ms);
    world.nemesis.ends += 1;
}

fn hang(world: &World, at: usize, work: Work, for_ms: u64) -> Outcome {
    let process = world.nodes[at].process.as_ref();
    process.ok_or("a node is down")?.platform.hang(work, for_ms);
    Ok(())
}

/// Sets the behaviour of the disk of a node, if its process runs.
fn set_disk_behaviour(world: &World, at: usize, disk_behaviour: DiskBehaviour) {
    if let Some(process) = &world.nodes[at].process {
        process.platform.set_disk(disk_behaviour);
    }
}

/// Lets this time pass until more than this number of further requests are acknowledged. Returns
/// whether that happened.
fn acknowledges(world: &mut World, count: u64, within_ms: u64) -> bool {
    let before = world.clients.acknowledged;
    world.run_until(within_ms, |world| {
        world.clients.acknowledged > before + count
    })
}

/// The same for runs that are started.
fn starts_runs(world: &mut World, count: usize, within_ms: u64) -> bool {
    let before = world.clients.started();
    world.run_until(within_ms, |world| world.clients.started() > before + count)
}

/// 1: A leader that is cut off is asked to transfer its leadership. It must not commit anything,
/// and the next leader must have everything that was committed.
fn commit_needs_a_quorum(world: &mut World) {
    for round in 0..8 {
        let Some(old) = world.leader() else {
            return fail(world, "there is no leader");
        };
        set_links(world, old, Some(CUT));
        world.run_for(300 + round * 200);
        let to = NodeId(world.nodes[(old + 1) % world.nodes.len()].id);
        transfer_leadership(&world.nodes, to);
        world.run_for(1_500);
        set_links(world, old, None);
        world.run_for(2_000);
    }
}

/// 3: One node of five can still reach the old leader and the other three. The three have to elect
/// a leader all the same.
fn bridge_of_five(world: &mut World) {
    let Some(old) = world.leader() else {
        return fail(world, "there is no leader");
    };
    let count = world.nodes.len();
    let bridge = (old + 1) % count;
    for at in (0..count).filter(|at| *at != old && *at != bridge) {
        set_both_ways(world.nodes[old].id, world.nodes[at].id, Some(CUT));
    }
    if !acknowledges(world, 50, 8_000) {
        fail(world, "L1: a connected majority serves no requests for 8 s");
    }
}

/// 4: The disk of a single node confirms its writes late and many at once. Requests must not get
/// stuck.
fn completions_late_on_one_node(world: &mut World) {
    for round in 0..20 {
        let late = DiskBehaviour {
            sync_ms_max: 5 + round * 10,
            ..DiskBehaviour::GOOD
        };
        set_disk_behaviour(world, 0, late);
        world.run_for(700);
        stop(world, 0, End::PowerLost, 50);
        if !acknowledges(world, 0, 6_000) {
            return fail(world, "L3: a single node serves no requests for 6 s");
        }
    }
}

/// 5: A follower needs a snapshot while the membership changes. It must end up with both.
fn install_during_membership_change(world: &mut World) {
    for round in 0..4 {
        let installed = world.checks.installed;
        let Some(leader) = world.leader() else {
            return fail(world, "there is no leader");
        };
        let behind = (leader + 1) % world.nodes.len();
        let other = (leader + 2) % world.nodes.len();
        stop(world, behind, End::Killed, 2_500);
        world.run_for(2_000); // meanwhile, the log that it needs is purged
        let removed = if round % 2 == 0 { behind } else { other };
        change_membership(&world.nodes, removed);
        world.run_for(2_000);
        restore_membership(&world.nodes);
        world.run_for(2_000);
        if world.checks.installed == installed {
            return fail(world, "no snapshot was installed");
        }
    }
}

/// 17: The leader applies entries very slowly for a while. Afterwards it has to catch up.
fn apply_stalls(world: &mut World) {
    for _ in 0..3 {
        let Some(leader) = world.leader() else {
            return fail(world, "there is no leader");
        };
        let slow = DiskBehaviour {
            apply_ms_max: 600,
            ..DiskBehaviour::GOOD
        };
        set_disk_behaviour(world, leader, slow);
        world.run_for(4_000);
        set_disk_behaviour(world, leader, DiskBehaviour::GOOD);
        if !acknowledges(world, 20, 5_000) {
            return fail(world, "L3: no requests are served 5 s after the stall");
        }
    }
}

/// 47: A leader is killed and returns before the others notice. It must not rely on anything that
/// it had granted before.
fn leader_back_in_its_own_term(world: &mut World) {
    for round in 0..30 {
        world.run_until(8_000, |world| world.leader().is_some());
        let Some(leader) = world.leader() else {
            return fail(world, "L1: three running nodes elect no leader for 8 s");
        };
        let how = if round % 3 == 0 {
            End::PowerLost
        } else {
            End::Killed
        };
        stop(world, leader, how, 1 + round * 7);
        world.run_for(1_500);
    }
}

/// 48: Nodes are removed and added while leadership is transferred and the leader is killed. There
/// has to be a new leader each time.
fn leader_removes_itself(world: &mut World) {
    for round in 0..6 {
        let Some(leader) = world.leader() else {
            return fail(world, "there is no leader");
        };
        change_membership(&world.nodes, (leader + 1) % world.nodes.len());
        world.run_for(1_000);
        let to = NodeId(world.nodes[(leader + 2) % world.nodes.len()].id);
        transfer_leadership(&world.nodes, to);
        world.run_for(50 * round);
        if let Some(leader) = world.leader() {
            stop(world, leader, End::Killed, 300);
        }
        if !acknowledges(world, 10, 8_000) {
            return fail(world, "L1: a running majority serves no requests for 8 s");
        }
        restore_membership(&world.nodes);
        world.run_for(3_000);
    }
}

/// A node that was cut off from all others, or only from the leader, returns. The leader must stay
/// the same, because a node asks whether it could win before it starts an election.
fn a_node_comes_back(world: &mut World) {
    for round in 0..6 {
        let Some(leader) = world.leader() else {
            return fail(world, "there is no leader");
        };
        let terms = world.checks.leaders();
        let alone = (leader + 1) % world.nodes.len();
        if round % 2 == 0 {
            set_links(world, alone, Some(CUT));
        } else {
            let (from, to) = (world.nodes[leader].id, world.nodes[alone].id);
            net::set_link(from, to, Some(CUT));
        }
        world.run_for(3_000);
        set_links(world, alone, None);
        world.run_for(2_000);
        if world.leader() != Some(leader) || world.checks.leaders() != terms {
            return fail(world, "L6: a node that returned caused an election");
        }
    }
}

/// Sets the free space of one node.
fn set_free_percent(world: &World, at: usize, percent: u64) {
    disk::set_free_percent(&world.nodes[at].folder, percent);
}

fn set_all_free_percent(world: &World, percent: u64) {
    (0..world.nodes.len()).for_each(|at| set_free_percent(world, at, percent));
}

/// Disks fall below their soft mark, one after the other. As long as one has enough space, its node leads and starts runs.
/// A node that has only just more space than the mark does not take the leadership back.
fn a_disk_is_nearly_full(world: &mut World) {
    let Some(first) = world.leader() else {
        return fail(world, "there is no leader");
    };
    set_free_percent(world, first, 10);
    let has_moved = |world: &World| world.leader().is_some_and(|leader| leader != first);
    if !world.run_until(4_000, has_moved) {
        return fail(world, "a node below its soft mark stays leader");
    }
    let Some(second) = world.leader() else {
        return fail(world, "there is no leader");
    };
    set_free_percent(world, first, 16);
    set_free_percent(world, second, 14);
    let third = (0..world.nodes.len()).find(|at| *at != first && *at != second);
    if !world.run_until(4_000, |world| {
        world.leader().is_some() && world.leader() == third
    }) {
        return fail(world, "a node with enough space does not take over");
    }
    if !starts_runs(world, 20, 4_000) {
        return fail(world, "a leader with enough space starts no runs");
    }
    set_all_free_percent(world, 14);
    let terms = world.checks.leaders();
    world.run_for(70_000);
    if world.checks.leaders() != terms {
        return fail(
            world,
            "nodes that are all short of space exchange the leadership",
        );
    }
    if starts_runs(world, 0, 2_000) {
        return fail(
            world,
            "a run was started although all disks are nearly full",
        );
    }
    set_all_free_percent(world, 100);
    if !starts_runs(world, 20, 4_000) {
        return fail(world, "no run is started although there is space again");
    }
}

/// Disks become full one after the other, and have space again later.
///
/// - Below its hard mark, a leader transfers its leadership.
/// - If all nodes are below it, they refuse all changes. Below the soft mark, they refuse new runs.
/// - A node without any space ends, and the others continue.
fn a_disk_fills(world: &mut World) {
    let Some(first) = world.leader() else {
        return fail(world, "there is no leader");
    };
    set_free_percent(world, first, 3);
    let has_moved = |world: &World| world.leader().is_some_and(|leader| leader != first);
    if !world.run_until(4_000, has_moved) {
        return fail(world, "a node below its hard mark stays leader");
    }
    // The two full nodes may transfer the leadership to each other at first.
    let Some(second) = world.leader() else {
        return fail(world, "there is no leader");
    };
    set_free_percent(world, second, 3);
    let third = (0..world.nodes.len()).find(|at| *at != first && *at != second);
    let has_moved = |world: &World| world.leader().is_some() && world.leader() == third;
    if !world.run_until(10_000, has_moved) {
        return fail(
            world,
            "a full node stays leader, although a third one has space",
        );
    }
    set_all_free_percent(world, 3);
    // By then all nodes have noticed, and earlier requests were answered or have timed out.
    world.run_for(6_500);
    if acknowledges(world, 0, 2_000) {
        return fail(world, "a change was accepted below the hard mark");
    }
    set_all_free_percent(world, 10);
    world.run_for(4_500);
    if starts_runs(world, 0, 2_000) {
        return fail(world, "a run was started below the soft mark");
    }
    set_all_free_percent(world, 100);
    if !starts_runs(world, 20, 4_000) {
        return fail(world, "no run is started although there is space again");
    }
    let Some(full) = world.leader() else {
        return fail(world, "there is no leader");
    };
    set_free_percent(world, full, 0);
    if !world.run_until(4_000, |world| world.nodes[full].process.is_none()) {
        return fail(world, "a node without any space continues");
    }
    if !starts_runs(world, 20, 8_000) {
        return fail(world, "L1: two nodes with space start no runs");
    }
    set_all_free_percent(world, 100);
}

/// A leader below its hard mark tries to transfer its leadership to nodes that it cannot reach.
/// Meanwhile its disk has space again. It has to notice this and accept changes again.
fn space_again_without_takeover(world: &mut World) {
    let Some(leader) = world.leader() else {
        return fail(world, "there is no leader");
    };
    set_links(world, leader, Some(CUT));
    set_free_percent(world, leader, 3);
    if !world.run_until(2_000, |world| refuses_changes(&world.nodes[leader])) {
        return fail(world, "a node below its hard mark refuses nothing");
    }
    world.run_for(50); // the transfer has begun by then
    set_free_percent(world, leader, 100);
    if !world.run_until(2_000, |world| !refuses_changes(&world.nodes[leader])) {
        return fail(
            world,
            "L3: a node with space again refuses changes while it transfers its leadership",
        );
    }
    set_links(world, leader, None);
    world.run_for(3_000);
}

/// Whether a node refuses changes because its disk is too full.
fn refuses_changes(node: &Node) -> bool {
    let process = node.process.as_ref();
    let disk = process.and_then(|process| process.parts.disk.as_ref());
    disk.is_some_and(|disk| disk.verify_proposals().is_err())
}

/// A leader is cut off with many open requests, and is removed before it receives a message of its
/// successor. Every request has to get an answer.
fn leader_removed_with_open_requests(world: &mut World) {
    let Some(old) = world.leader() else {
        return fail(world, "there is no leader");
    };
    set_links(world, old, Some(CUT));
    world.run_for(400);
    let has_successor = |world: &World| {
        let mut others = (0..world.nodes.len()).filter(|at| *at != old);
        others.any(|at| is_leader(&world.nodes[at], 1))
    };
    if !world.run_until(8_000, has_successor) {
        return fail(world, "L1: two of three nodes elect no leader");
    }
    world.run_for(500);
    change_membership(&world.nodes, old);
    world.run_for(3_000);
    set_links(world, old, None);
    world.run_for(12_000);
}

/// A new node copies the state for longer than a silent node is waited for, and restarts meanwhile. It becomes a voter all
/// the same. If it dies while it copies, other changes of the members name it, and it is given up.
fn a_new_node_dies(world: &mut World) {
    let Some(leader) = world.leader() else {
        return fail(world, "there is no leader");
    };
    let new = (leader + 1) % world.nodes.len();
    if !begin_slow_join(world, leader, new) {
        return fail(world, "the new node has nothing to copy");
    }
    world.run_for(40_000);
    if !is_joining(world, leader) {
        return fail(world, "a new node that copies slowly was given up");
    }
    stop(world, new, End::Killed, 20_000);
    let id = world.nodes[new].id;
    let votes = |world: &World| members(&world.nodes, GroupId(1)).contains(&id);
    if !world.run_until(40_000, votes) {
        return fail(world, "a new node that restarted in time does not vote");
    }

    if !begin_slow_join(world, leader, new) {
        return fail(world, "the new node has nothing to copy again");
    }
    stop(world, new, End::Killed, 60_000);
    world.run_for(4_000);
    let other = (leader + 2) % world.nodes.len();
    let answer = remove(world, leader, other);
    world.run_for(100);
    let named = format!("node {id} is joining the cluster");
    if !answer.get().is_some_and(|answer| answer.contains(&named)) {
        return fail(world, "another change waits for a dead node without a word");
    }
    world.run_for(20_000);
    if !is_joining(world, leader) {
        return fail(world, "a new node was given up before it could restart");
    }
    if !world.run_until(8_000, |world| !is_joining(world, leader)) {
        return fail(world, "a new node that is dead is not given up");
    }
    let is_back = |world: &World| world.nodes[new].groups().is_some();
    world.run_until(40_000, is_back);
    restore_membership(&world.nodes);
    if !world.run_until(20_000, votes) {
        return fail(world, "a node that was given up cannot join later");
    }
}

/// Removes a node, and adds it again while its disk is so slow that it never has the whole state. Returns whether it joins.
fn begin_slow_join(world: &mut World, leader: usize, at: usize) -> bool {
    const STUCK: DiskBehaviour = DiskBehaviour {
        sync_ms_max: 1 << 40,
        apply_ms_max: 1 << 40,
        ..DiskBehaviour::GOOD
    };
    change_membership(&world.nodes, at);
    world.run_for(8_000); // meanwhile, the log that it needs is purged
    set_disk_behaviour(world, at, STUCK);
    change_membership(&world.nodes, at);
    world.run_for(2_000);
    is_joining(world, leader)
}

/// Whether the leader waits for a new node.
fn is_joining(world: &World, leader: usize) -> bool {
    let groups = world.nodes[leader].groups();
    groups.is_some_and(|groups| groups.joining().is_some())
}

/// Removes a node. The result contains the answer of the leader once there is one.
fn remove(world: &World, leader: usize, at: usize) -> Arc<OnceLock<String>> {
    let answer = Arc::new(OnceLock::new());
    let (node, answered) = (NodeId(world.nodes[at].id), Arc::clone(&answer));
    let leader = &world.nodes[leader];
    if let (Some(process), Some(groups)) = (&leader.process, leader.groups()) {
        process.runtime.spawn(async move {
            let removed = groups.remove(GroupId(1), node).await;
            answered.set(format!("{:?}", removed.map_err(|error| error.to_string())))
        });
    }
    answer
}

/// The wall clock of a leader is set a month ahead while it is cut off. Then it receives a message
/// of one node before one of the other. A single wrong clock of three must not change the group
/// clock.
fn clock_changes_while_cut_off(world: &mut World) {
    const MONTH_MS: i64 = 30 * 86_400_000;
    let Some(before) = group_clock_offset_ms(world) else {
        return fail(world, "there is no leader");
    };
    for _ in 0..8 {
        let Some(old) = world.leader() else {
            return fail(world, "there is no leader");
        };
        let count = world.nodes.len();
        (0..count).for_each(|at| set_links(world, at, Some(CUT)));
        world.nodes[old].set_clock_offset(MONTH_MS);
        world.run_for(1_500);
        let next = (old + 1) % count;
        set_both_ways(world.nodes[old].id, world.nodes[next].id, None);
        world.run_for(1_000);
        (0..count).for_each(|at| set_links(world, at, None));
        world.nodes[old].set_clock_offset(0);
        world.run_for(2_000);
    }
    let change = group_clock_offset_ms(world).map(|after| after - before);
    if change.is_none_or(|ms| ms > MONTH_MS / 2) {
        let description = format!("one wrong clock changed the group clock by {change:?} ms");
        fail(world, &description);
    }
}

/// How far the group clock of the first partition is ahead of the simulated time.
fn group_clock_offset_ms(world: &World) -> Option<i64> {
    let process = world.nodes[world.leader()?].process.as_ref()?;
    let now = process.parts.partitions.all().first()?.clock.now()?;
    Some(now.0.cast_signed() - sim::now_ms().cast_signed())
}
