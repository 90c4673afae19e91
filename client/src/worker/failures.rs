//! `Failures`: failed attempts, which are announced once the node has decided whether and when there is another one.

use std::{collections::HashMap, sync::Arc, time::Duration};

use holdfast_proto::v1::attempt_outcome::Kind;
use parking_lot::Mutex;

use super::assignment::Assignment;
use crate::notice::{self, FailedAttempt};

/// How long a notice waits for the node, which may be out of reach.
const DECIDED_WITHIN: Duration = Duration::from_secs(2);

/// The attempts that wait for a decision, by partition and fence. `FailedAttempt::new` limits their number.
#[derive(Clone, Default)]
pub(super) struct Failures(Arc<Mutex<HashMap<(u32, u64), FailedAttempt>>>);

impl Failures {
    /// Announces an attempt if it has failed. If the retry policy decides what follows, the notice waits for the node.
    pub(super) fn add(&self, assignment: &Assignment, outcome: &Kind) {
        let (run, grant) = (&assignment.run, &assignment.grant);
        warn_of_unnamed_limit(assignment, outcome);
        let failed = FailedAttempt::new(&run.run, &assignment.body, grant.attempt, outcome);
        let is_decided_by_policy = matches!(outcome, Kind::Retryable(_) | Kind::Panicked(_));
        let Some(failed) = failed.filter(|_| is_decided_by_policy) else {
            return; // a `FailedAttempt` is announced when it is dropped
        };
        let (partition, fence) = (run.partition, grant.fence);
        self.0.lock().insert((partition, fence), failed);
        let failures = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(DECIDED_WITHIN).await;
            failures.announce(partition, fence, String::new());
        });
    }

    /// Announces an attempt with what follows it, unless that has happened already. An empty text says nothing.
    pub(super) fn announce(&self, partition: u32, fence: u64, next: String) {
        let failed = self.0.lock().remove(&(partition, fence));
        if let Some(failed) = failed {
            failed.announce(next);
        }
    }

    /// Announces all attempts, because the answers of nodes are not read any more.
    pub(super) fn announce_all(&self) {
        self.0.lock().clear();
    }
}

fn warn_of_unnamed_limit(assignment: &Assignment, outcome: &Kind) {
    let body = &assignment.body;
    if let (Kind::Throttled(throttled), Some(limits)) = (outcome, &body.limits)
        && !limits.contains(&throttled.limit)
    {
        // A program may compute the key of a limit.
        let family = throttled
            .limit
            .split_inclusive(':')
            .next()
            .unwrap_or_default();
        notice::warning_once(&format!(
            "step {} throttles limit {family}, which its call does not name, so only this step is retried and all others go on; add the limit to the call",
            body.step
        ));
    }
}
