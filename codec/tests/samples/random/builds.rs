//! Random builds, durations and marks of causes.

use holdfast_scheduler::{
    entry::{MarkCause, RecordDurations},
    ids::{LogIndex, Version},
    values::{build::*, cause::Cause, cause_mark::*, durations::*},
};

use super::Choices;

impl Choices {
    pub(super) fn build(&mut self) -> Build {
        Build {
            name: self.name(),
            queue: self.name(),
            workflows: self.list(Self::name),
            arrived: self.time(),
            left: self.maybe(Self::time),
        }
    }

    pub(super) fn failed_build(&mut self) -> FailedBuild {
        let (name, at) = (self.name(), self.time());
        FailedBuild { name, at }
    }

    pub(super) fn rollout(&mut self) -> Rollout {
        Rollout {
            at: self.time(),
            version: Version(self.n32()),
            percent: self.n32(),
        }
    }

    pub(super) fn cause_mark(&mut self) -> CauseMark {
        let cause = Cause::new(&self.name(), None, None, &self.text());
        CauseMark {
            cause: self.one_of(&[cause, cause.up_to_quote()]),
            mark: self.one_of(&[Mark::Dismissed, Mark::Expected]),
            at: self.time(),
        }
    }

    pub(super) fn mark_cause(&mut self) -> MarkCause {
        let CauseMark { cause, mark, .. } = self.cause_mark();
        MarkCause {
            workflow: self.name(),
            cause,
            mark: self.flag().then_some(mark),
            request: self.maybe(Self::request),
        }
    }

    fn durations(&mut self) -> Durations {
        let buckets = self.list(|choices| (choices.n32(), choices.n64()));
        Durations {
            buckets: buckets.into_iter().collect(),
            failed: self.n64(),
            longest: self.span(),
        }
    }

    pub(super) fn workflow_durations(&mut self) -> WorkflowDurations {
        let steps = self.list(|choices| (choices.name(), choices.durations()));
        WorkflowDurations {
            from: self.time(),
            runs: self.durations(),
            steps: steps.into_iter().collect(),
            other_steps: self.durations(),
            queues: self.list(Self::name).into_iter().collect(),
        }
    }

    pub(super) fn record_durations(&mut self) -> RecordDurations {
        RecordDurations {
            measured: self.list(|choices| (choices.name(), choices.workflow_durations())),
            up_to: LogIndex(self.n64()),
        }
    }
}
