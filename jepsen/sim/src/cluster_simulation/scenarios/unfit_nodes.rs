//! Scenarios in which the disk or the state of the leader hangs or crawls, or those of all nodes do.

use holdfast_raft::NodeId;
use holdfast_raft::platform::sim::Work;
use holdfast_raft::platform::sim::disk::End;

use super::{Outcome, acknowledges, ensure, leader, others, replica, status, stop};
use crate::cluster_simulation::lasting_faults::{LastingFault, WORKED_AROUND_WITHIN_MS};
use crate::cluster_simulation::world::World;

/// With the profile `region`, a worker has to have found the next leader by then.
const REPLACED_WITHIN_MS: u64 = 2_500;

fn another_leads(world: &World, old: usize) -> bool {
    let leads = |at| status(world, at).is_ok_and(|status| status.is_leader);
    others(world, old).into_iter().any(leads)
}

/// Whether each node calls this one unfit. `None` stands for a node that is not even slow.
fn verdicts(world: &World, about: usize) -> Outcome<Vec<Option<bool>>> {
    let node = NodeId(world.nodes[about].id);
    let verdict = |at| {
        Ok(replica(world, at)?
            .slowness(node)
            .map(|slowness| slowness.is_unfit))
    };
    (0..world.nodes.len()).map(verdict).collect()
}

pub(super) fn leader_is_replaced(world: &mut World) -> Outcome {
    let faults = [
        LastingFault::Hang(Work::WritingLog),
        LastingFault::SlowSyncs { ms: 300 },
        LastingFault::Hang(Work::Applying),
    ];
    for fault in faults {
        let old = leader(world)?;
        world.begin_lasting(old, fault);
        let is_replaced = world.run_until(REPLACED_WITHIN_MS, |world| another_leads(world, old));
        ensure(is_replaced, "L1: an unfit leader is not replaced in time")?;
        ensure(
            acknowledges(world, 20, WORKED_AROUND_WITHIN_MS),
            "L1: the next leader serves too few requests",
        )?;
        ensure(
            verdicts(world, old)? == [Some(true); 3],
            "not all nodes call the old leader unfit",
        )?;
        world.end_lasting(old);
        world.run_for(4_000);
        ensure(
            verdicts(world, old)? == [None; 3],
            "a node stays slow after its fault",
        )?;
    }
    Ok(())
}

/// No other node would do better, so there is no election until the leader dies. Then one has to succeed.
pub(super) fn all_disks_are_slow(world: &mut World) -> Outcome {
    for ms in [300, 600, 2_000] {
        let old = leader(world)?;
        let before = status(world, old)?;
        (0..3).for_each(|at| world.begin_lasting(at, LastingFault::SlowSyncs { ms }));
        world.run_for(3_000 + 2 * ms);
        let after = status(world, old)?;
        ensure(
            after.is_leader && after.term == before.term,
            "L6: slow disks have caused an election",
        )?;
        ensure(
            after.applied > before.applied,
            "L1: nothing is committed on slow disks",
        )?;
        ensure(
            verdicts(world, old)? == [Some(false); 3],
            "the leader is not slow, or is unfit",
        )?;
        stop(world, old, End::Killed, 3_600_000);
        let has_committed = world.run_until(3_000 + 12 * ms, |world| {
            let is_further = |at| {
                status(world, at).is_ok_and(|next| next.is_leader && next.applied > after.last_log)
            };
            others(world, old).into_iter().any(is_further)
        });
        ensure(has_committed, "L1: no election succeeds on slow disks")?;
        (0..3).for_each(|at| world.end_lasting(at));
        world.nodes[old].back_at_ms = Some(0);
        world.run_for(3_000);
    }
    Ok(())
}

/// The slowness follows the leadership, as under overload. So moving it does not help.
pub(super) fn each_leader_is_slow(world: &mut World) -> Outcome {
    let first_term = status(world, leader(world)?)?.term;
    for _ in 0..40 {
        (0..3).for_each(|at| world.end_lasting(at));
        if let Some(at) = world.leader() {
            world.begin_lasting(at, LastingFault::SlowSyncs { ms: 300 });
        }
        world.run_for(1_000);
    }
    let moves = status(world, leader(world)?)?.term - first_term;
    ensure(
        moves == 2,
        "L6: the leader has not moved once at first, and once more after 30 s",
    )
}
