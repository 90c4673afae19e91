//! `Pace`: slows a run that makes much more work than the cluster finishes, with its sends or its children.
//!
//! It is never stopped, because entities may send to each other, and then each would wait for the other.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use holdfast_scheduler::ids::{Name, RunId};
use parking_lot::Mutex;
use tokio::time::Instant;

/// From this many undelivered sends of a run on, or waiting runs of a workflow, more of them are only a burden.
pub const BACKLOG_MIN: usize = 2_000;
const PAUSE_PER_OPERATION: Duration = Duration::from_millis(10);
/// The results of steps wait as well, and their leases end five seconds after their timeouts.
const PAUSE_MAX: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Pace(Mutex<State>);

#[derive(Default)]
struct State {
    senders_ahead: BTreeSet<RunId>,
    workflows_behind: BTreeSet<Name>,
    paused_until: HashMap<RunId, Instant>,
}

impl Pace {
    pub fn set_senders_ahead(&self, senders: BTreeSet<RunId>) {
        self.0.lock().senders_ahead = senders;
    }

    /// Call it regularly, because it also forgets the pauses that are over.
    pub fn set_workflows_behind(&self, workflows: BTreeSet<Name>) {
        let (mut state, now) = (self.0.lock(), Instant::now());
        state.workflows_behind = workflows;
        state.paused_until.retain(|_, until| *until > now);
    }

    /// Whether a run may now make this many sends, and start children of these workflows. What adds to a backlog delays only
    /// the next such Advance of the run, so a run that starts a single child never waits.
    pub fn admits<'a>(
        &self,
        run: &RunId,
        sends: usize,
        children: impl Iterator<Item = &'a Name>,
    ) -> bool {
        let (mut state, now) = (self.0.lock(), Instant::now());
        let mut added = children
            .filter(|workflow| state.workflows_behind.contains(*workflow))
            .count();
        if state.senders_ahead.contains(run) {
            added += sends;
        }
        if added == 0 {
            return true;
        }
        if state
            .paused_until
            .get(run)
            .is_some_and(|until| now < *until)
        {
            return false;
        }
        let pause = PAUSE_PER_OPERATION.saturating_mul(u32::try_from(added).unwrap_or(u32::MAX));
        state
            .paused_until
            .insert(run.clone(), now + pause.min(PAUSE_MAX));
        true
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_run_is_slowed_only_while_it_adds_to_a_backlog_and_never_for_more_than_a_second() {
        let (pace, run) = (Pace::default(), RunId::from_stored("loop"));
        let sends = |count| pace.admits(&run, count, [].iter());
        assert!(sends(128) && sends(128));
        pace.set_senders_ahead([run.clone()].into());
        assert!(sends(5_000) && !sends(1) && sends(0));
        advance(PAUSE_MAX).await;
        assert!(sends(128) && !sends(1));
        pace.set_senders_ahead(BTreeSet::new());
        assert!(sends(128));
    }

    #[tokio::test(start_paused = true)]
    async fn only_children_of_a_workflow_with_a_backlog_count() {
        let (pace, run) = (Pace::default(), RunId::from_stored("import"));
        let [row, mail] = ["row", "mail"].map(Name::from_stored);
        pace.set_workflows_behind([row.clone()].into());
        let starts = |workflow| pace.admits(&run, 0, [workflow].into_iter());
        assert!(starts(&row) && starts(&mail) && !starts(&row));
        advance(PAUSE_PER_OPERATION).await;
        assert!(starts(&row));
    }
}
