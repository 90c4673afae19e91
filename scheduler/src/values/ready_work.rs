//! `ReadyWork`: what decides which worker gets a waiting run, step or undo, and when its turn is.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    effect::Needs,
    ids::{Name, Priority, SessionId, Tenant},
    time::Timestamp,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadyWork {
    pub since: Timestamp,
    pub class: Arc<WorkClass>,
}

/// What the runs of a backlog have in common, and share in memory. Undos sort last, and the highest priority before them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "work can have any of these together"
)]
pub struct WorkClass {
    pub is_undo: bool,
    pub priority: Priority,
    pub tenant: Option<Tenant>,
    pub stage: Stage,
    pub workflow: Name,
    pub needs: Needs,
    /// The session that still has the workflow of this run in memory.
    pub preferred_session: Option<SessionId>,
    /// Whether this run has steps that wait for any worker. Each of their results will wake it again.
    pub has_queued_steps: bool,
    /// Only a worker without other work may get it, because workers died while they had it.
    pub exclusive: bool,
    /// These workers do not get the run, because their code cannot replay its journal.
    pub refused_by: Vec<SessionId>,
    /// Whether the step, or a local one of the run, keeps a place at a limit.
    pub has_place: bool,
}

/// How far a run has come. The work of one tenant and one priority gets workers in this order, so that a backlog finishes
/// runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// It has had a worker, or it is an entity, whose caller waits.
    Begun,
    /// It has had no worker, but its parent has.
    NewChild,
    New,
}

impl WorkClass {
    /// The class of a run that was just started without options.
    pub fn new(workflow: Name, needs: Needs) -> Self {
        Self {
            is_undo: false,
            priority: Priority::default(),
            tenant: None,
            stage: Stage::New,
            workflow,
            needs,
            preferred_session: None,
            has_queued_steps: false,
            exclusive: false,
            refused_by: Vec::new(),
            has_place: false,
        }
    }

    /// Whether the leader proposes no lease, because the workflow is one of these. Work that has a place at a limit is
    /// proposed all the same, and `apply` then frees the place instead.
    pub fn is_held_by(&self, paused_workflows: &BTreeSet<Name>) -> bool {
        paused_workflows.contains(&self.workflow)
            && !self.is_undo
            && !self.has_place
            && !matches!(self.needs, Needs::Session(_))
    }

    /// The session that is worth waiting for, as long as other workers have something else to do. Each of them would replay
    /// the whole journal for one more result.
    pub fn awaited_session(&self) -> Option<SessionId> {
        self.preferred_session.filter(|_| self.has_queued_steps)
    }

    pub fn ready_since(self, since: Timestamp) -> ReadyWork {
        ReadyWork {
            since,
            class: Arc::new(self),
        }
    }
}
