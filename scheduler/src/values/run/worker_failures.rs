//! `WorkerFailures`: the workers that have died with a run or cannot replay it, and the panics of its function.

use super::part;
use crate::ids::{ProcessId, Seq, SessionId};

/// After the loss of this many workers, a run only gets a worker without other work.
const LOSSES_BEFORE_EXCLUSIVE: usize = 2;
/// A run that has lost this many workers is quarantined. The last one had no other work.
pub const LOSSES_BEFORE_QUARANTINE: usize = 3;
/// After this many refusals, only a person resumes the run. A worker that restarts again and again looks like new code.
pub const REFUSALS_MAX: usize = 8;

part!(WorkerFailures(WorkerFailuresFields));

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WorkerFailuresFields {
    /// Worker processes that died while they had this run. A completed step or a reply clears the list.
    pub suspects: Vec<ProcessId>,
    /// The workers whose code could not replay the journal. They do not get the run again before it has completed a step,
    /// or a person has resumed it.
    pub refused_by: Vec<SessionId>,
    /// The row of the journal that says why the last of these workers could not replay it. `None` below level `REFUSED_RUNS_QUARANTINED`.
    pub diverged_at: Option<Seq>,
    /// Panics of the workflow code in a row.
    pub panics: u32,
}

impl WorkerFailures {
    pub fn suspect(&mut self, process: &ProcessId) {
        if !self.suspects.contains(process) {
            self.0.suspects.push(process.clone());
        }
    }

    /// The process is alive after all.
    pub fn forget_suspect(&mut self, process: &ProcessId) {
        self.0.suspects.retain(|suspect| suspect != process);
    }

    pub fn forget_suspects(&mut self) {
        self.0.suspects.clear();
    }

    /// Whether the run may only get a worker without other work.
    pub fn is_exclusive(&self) -> bool {
        self.suspects.len() >= LOSSES_BEFORE_EXCLUSIVE
    }

    pub fn add_refusal(&mut self, session: SessionId) {
        self.0.refused_by.push(session);
    }

    pub fn note_divergence(&mut self, row: Seq) {
        self.0.diverged_at = Some(row);
    }

    pub fn forget_refusals(&mut self) {
        self.0.refused_by.clear();
    }

    /// Returns the number of panics in a row.
    pub fn count_panic(&mut self) -> u32 {
        self.0.panics += 1;
        self.panics
    }

    pub fn forget_panics(&mut self) {
        self.0.panics = 0;
    }

    /// The run has made progress or was resumed. So earlier losses, refusals and panics do not lead to a quarantine.
    pub fn forget_all(&mut self) {
        self.forget_suspects();
        self.forget_refusals();
        self.forget_panics();
    }
}
