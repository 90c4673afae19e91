//! `Session`: a worker process with the workflows and steps that it executes.

use crate::{
    effect::Needs,
    ids::{LimitName, Name, ProcessId, Protocol, SessionId, Version},
    time::Timestamp,
    values::{capacity::Capacity, limit::LimitSpec},
};

/// A worker process as one partition knows it. The fields are those of `Attach`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Session {
    pub id: SessionId,
    pub process: ProcessId,
    pub worker: Name,
    pub queue: Name,
    pub workflows: Vec<(Name, Version)>,
    pub steps: Vec<Name>,
    pub slots: u32,
    pub capacity: Option<Capacity>,
    /// When the process attached for the first time.
    pub since: Timestamp,
    /// The worker left for good. It gets no more work, and the session ends with its last lease.
    pub leaving: bool,
    pub protocol: Protocol,
    /// Empty below level `LIMITS_FOLLOW_WORKERS`.
    pub limits: Vec<(LimitName, LimitSpec)>,
    /// `None` below level `BUILDS`.
    pub build: Option<Name>,
}

impl Session {
    pub fn can_take(&self, needs: &Needs) -> bool {
        if self.leaving {
            return false;
        }
        match needs {
            Needs::Workflow(name, version, protocol) => {
                let is_wanted = |(own_name, own_version): &(Name, Version)| {
                    own_name == name && (own_version == version || *version == Version::PENDING)
                };
                self.protocol >= *protocol && self.workflows.iter().any(is_wanted)
            }
            Needs::Step { queue, step } => self.queue == *queue && self.steps.contains(step),
            Needs::Session(id) => self.id == *id,
        }
    }
}
