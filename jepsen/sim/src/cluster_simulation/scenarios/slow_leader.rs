//! Scenarios in which a leader loses its quorum again and again, although its followers still hear it.

use holdfast_raft::platform::sim::disk::End;
use holdfast_raft::platform::sim::net::Link;

use super::{Outcome, acknowledges, ensure, leader, others, set_links, status, stop};
use crate::cluster_simulation::world::World;

/// An answer takes longer than the lease of the leader.
const SLOW: Link = Link {
    delay_ms_min: 300,
    delay_ms_max: 300,
    ..Link::GOOD
};

/// The other two nodes have a good link, so one of them has to lead.
pub(super) fn is_replaced(world: &mut World) -> Outcome {
    for _ in 0..3 {
        let old = leader(world)?;
        set_links(world, old, Some(SLOW));
        let is_replaced = world.run_until(5_000, |world| {
            let leads = |at| status(world, at).is_ok_and(|status| status.is_leader);
            others(world, old).into_iter().any(leads)
        });
        ensure(is_replaced, "L1: a slow leader is not replaced within 5 s")?;
        let serves = acknowledges(world, 50, 5_000);
        ensure(serves, "L1: the next leader serves too few requests")?;
        set_links(world, old, None);
        world.run_for(2_000);
    }
    Ok(())
}

/// One follower is down, so no majority works without the slow link. An election would only make things worse.
pub(super) fn stays_while_needed(world: &mut World) -> Outcome {
    let old = leader(world)?;
    let term = status(world, old)?.term;
    let [down, _] = others(world, old);
    stop(world, down, End::Killed, 20_000);
    world.run_for(500);
    set_links(world, old, Some(SLOW));
    world.run_for(10_000);
    set_links(world, old, None);
    ensure(
        acknowledges(world, 10, 5_000),
        "L1: a connected majority serves no requests for 5 s",
    )?;
    ensure(status(world, old)?.term == term, "the leader has resigned")
}
