//! Scenarios in which the process of the leader dies, and a follower has to take over without an election timeout.

use holdfast_raft::NodeId;
use holdfast_raft::platform::sim::disk::End;
use holdfast_raft::platform::sim::net::{self, Link};
use holdfast_raft::platform::sim::{self, Work};

use super::{CUT, Outcome, ensure, leader, others, set_links, status, stop};
use crate::cluster_simulation::faults::transfer_leadership;
use crate::cluster_simulation::world::World;

/// Shorter than any election timeout, and long enough for the slow disk below.
const TAKEOVER_MS_MAX: u64 = 150;

/// The follower with the longer log needs 50 ms to store its vote. The other one must not start an
/// election meanwhile, because neither would get the vote of the other.
pub(super) fn with_a_slow_disk(world: &mut World) -> Outcome {
    each_takeover(world, |world, roles| {
        if let Some(process) = &world.nodes[roles.longer].process {
            process.platform.hang(Work::WritingLog, 50);
        }
    })
}

/// Only the follower with the shorter log learns that the leader has died.
pub(super) fn noticed_by_one(world: &mut World) -> Outcome {
    each_takeover(world, |world, roles| {
        let (dead, longer) = (world.nodes[roles.dead].id, world.nodes[roles.longer].id);
        net::set_link(dead, longer, Some(CUT));
    })
}

/// Indexes of nodes.
#[derive(Clone, Copy)]
struct Roles {
    dead: usize,
    longer: usize,
    shorter: usize,
}

/// Kills each node as the leader, once with the longer log on each of its followers. `hinder` is
/// called just before.
fn each_takeover(world: &mut World, hinder: impl Fn(&World, Roles)) -> Outcome {
    for dead in 0..world.nodes.len() {
        let [one, other] = others(world, dead);
        for (longer, shorter) in [(one, other), (other, one)] {
            let roles = Roles {
                dead,
                longer,
                shorter,
            };
            let_one_lag(world, roles)?;
            hinder(world, roles);
            kill_leader(world, roles)?;
        }
    }
    Ok(())
}

fn let_one_lag(world: &mut World, roles: Roles) -> Outcome {
    let (dead, shorter) = (world.nodes[roles.dead].id, world.nodes[roles.shorter].id);
    transfer_leadership(&world.nodes, NodeId(dead));
    world.run_for(500);
    ensure(
        leader(world)? == roles.dead,
        "the leadership is not transferred",
    )?;
    net::set_link(
        dead,
        shorter,
        Some(Link {
            delay_ms_min: 20,
            delay_ms_max: 20,
            ..Link::GOOD
        }),
    );
    let last_log = |world: &World, at| status(world, at).ok().and_then(|status| status.last_log);
    let lags = world.run_until(1_000, |world| {
        last_log(world, roles.shorter) < last_log(world, roles.longer)
    });
    net::set_link(dead, shorter, None);
    ensure(lags, "no follower lags")
}

fn kill_leader(world: &mut World, roles: Roles) -> Outcome {
    let (term, killed_ms) = (status(world, roles.dead)?.term, sim::now_ms());
    stop(world, roles.dead, End::Killed, 500);
    world.run_until(2_000, |world| world.leader().is_some());
    let (waited_ms, id) = (sim::now_ms() - killed_ms, world.nodes[roles.dead].id);
    let slow = format!("L1: there was no leader for {waited_ms} ms after n{id} had died");
    ensure(waited_ms <= TAKEOVER_MS_MAX, &slow)?;
    ensure(leader(world)? == roles.longer, "the shorter log has won")?;
    let is_first = status(world, roles.longer)?.term == term + 1;
    ensure(is_first, "the takeover has needed several elections")?;
    set_links(world, roles.dead, None);
    world.run_for(1_000);
    Ok(())
}
