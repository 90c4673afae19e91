//! `TroubleNotice`: what a workflow learns about a run that is in trouble.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Attribute;

/// Says that a run has failed, has timed out, or was paused or quarantined by the system.
///
/// The workflow that the cluster setting `trouble.workflow` names gets a list of notices, all about the same workflow.
///
/// ```
/// use holdfast::{TroubleNotice, Workflow};
/// const REPORT: Workflow<Vec<TroubleNotice>, ()> = Workflow::new("report-trouble");
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TroubleNotice {
    /// The ID of the run.
    pub run_id: String,
    /// How often a run was started under this ID, from 1.
    pub generation: u32,
    /// The name of its workflow.
    pub workflow: String,
    /// The version of its workflow.
    pub version: u32,
    /// `failed`, `timed_out`, `paused` or `quarantined`. The run may have gone on since.
    ///
    /// A workflow in the setting `trouble.losses` also gets `dead_letter` and `dropped`, with the name of the request as `step`.
    pub status: String,
    /// When the run got this status, in milliseconds since 1970.
    pub at_unix_ms: u64,
    /// The step or undo that is the cause, if there is one.
    pub step: Option<String>,
    /// The code of the error with which the run has failed.
    pub code: Option<String>,
    /// The first 300 bytes of the cause. It ends before the first quotation mark, after which it may quote a payload.
    pub message: String,
    /// The attributes of the run.
    pub attributes: BTreeMap<String, Attribute>,
}
