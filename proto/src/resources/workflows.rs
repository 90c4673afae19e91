//! Workflows with their versions, and whether runs fit a version.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;

use super::{format, payload::Payload};
use crate::v1;

/// A workflow in one partition.
#[derive(Debug, Serialize, ToSchema)]
pub struct Workflow {
    partition: u32,
    pub name: String,
    /// Version of new runs.
    current: u32,
    /// Share of new runs that use another version. `null` if all use the current one.
    ramp: Option<Ramp>,
    versions: Vec<Version>,
    /// Runs that have failed or timed out since the last one has completed. 0 if none has for two days.
    failures_in_a_row: u32,
    /// Since when its runs get workers only for undos. `null` unless it is paused.
    paused_since: Option<String>,
}

/// A share of new runs, and the version that they use.
#[derive(Debug, Serialize, ToSchema)]
pub struct Ramp {
    version: u32,
    /// From 1 to 99.
    percent: u32,
}

/// A version of a workflow.
#[derive(Debug, Serialize, ToSchema)]
pub struct Version {
    version: u32,
    pub queue: String,
    /// Whether a connected worker can execute it.
    pub served: bool,
    /// Whether it has open runs but no worker.
    pub stranded: bool,
    pub open_runs: String,
    /// Number of open runs in each status.
    pub by_status: BTreeMap<String, String>,
    /// JSON Schema of the input. `null` if unknown.
    #[schema(value_type = Value)]
    input_schema: Payload,
    /// Whether its runs are entities with handlers.
    entity: bool,
    /// Number of dead letters that it has refused.
    pub dead_letters: String,
    /// Number of its other losses, since its last day without any.
    pub dropped: String,
}

/// Converts the status names of the wire to those of this API.
pub fn by_status(counts: impl IntoIterator<Item = (String, u64)>) -> BTreeMap<String, u64> {
    let mut sums = BTreeMap::new();
    for (name, count) in counts {
        let status = name.trim_start_matches("RUN_STATUS_").to_lowercase();
        *sums.entry(status).or_default() += count;
    }
    sums
}

fn as_texts(counts: BTreeMap<String, u64>) -> BTreeMap<String, String> {
    let counts = counts.into_iter();
    counts
        .map(|(status, count)| (status, count.to_string()))
        .collect()
}

/// A stored value that the code of a version cannot read, or reads only in part.
#[derive(Debug, Serialize, ToSchema)]
pub struct UnreadableValue {
    /// `queued_request`, `delayed_request`, `dead_letter`, `signal`, `run_input` or `schedule_input`.
    kind: String,
    /// The run that gets the value, or the schedule.
    owner: String,
    /// Name of the request or signal.
    name: Option<String>,
    /// `INPUT_TYPE`, `NO_HANDLER` or `UNREAD_FIELDS`.
    code: String,
    message: String,
    /// Whether the current code has the same problem, so that a deploy makes nothing worse.
    also_now: bool,
}

impl From<v1::UnreadableValue> for UnreadableValue {
    fn from(value: v1::UnreadableValue) -> Self {
        let v1::Failure { code, message } = value.reason.unwrap_or_default();
        Self {
            kind: value.kind,
            owner: value.owner,
            name: super::format::optional_text(value.name),
            code,
            message,
            also_now: value.also_now,
        }
    }
}

impl From<v1::VersionInfo> for Version {
    fn from(version: v1::VersionInfo) -> Self {
        Self {
            version: version.version,
            queue: version.queue,
            served: version.served,
            stranded: version.stranded,
            entity: version.entity,
            dead_letters: version.dead_letters.to_string(),
            dropped: version.dropped.to_string(),
            open_runs: version.open_runs.to_string(),
            by_status: as_texts(by_status(version.by_state)),
            input_schema: Payload::from_stored(version.input_shape.as_bytes()),
        }
    }
}

impl From<v1::WorkflowInfo> for Workflow {
    fn from(workflow: v1::WorkflowInfo) -> Self {
        let versions = workflow.versions.into_iter().map(Version::from);
        Self {
            partition: workflow.partition,
            name: workflow.name,
            current: workflow.current,
            ramp: (workflow.ramp_percent > 0).then_some(Ramp {
                version: workflow.ramp_version,
                percent: workflow.ramp_percent,
            }),
            versions: versions.collect(),
            failures_in_a_row: workflow.failures_in_a_row,
            paused_since: format::optional_time(workflow.paused_since_unix_ms),
        }
    }
}

/// A run that the code does not fit.
#[derive(Debug, Serialize, ToSchema)]
pub struct DivergingRun {
    run_id: String,
    /// Version that the run uses.
    version: u32,
    /// Step or other operation at which they differ. `null` if the code failed.
    step: Option<String>,
    /// What the journal has there.
    expected: Option<String>,
    /// What the code requests there.
    got: Option<String>,
    /// How the code failed. `null` if it did not.
    error: Option<String>,
}

impl From<v1::DivergingRun> for DivergingRun {
    fn from(run: v1::DivergingRun) -> Self {
        let reason = run.reason.unwrap_or_default();
        let diverged = reason.diverged.unwrap_or_default();
        let key = diverged
            .key
            .map(|key| format!("{}#{}", key.name, key.occurrence));
        Self {
            run_id: run.run_id,
            version: run.version,
            step: key,
            expected: format::optional_text(diverged.expected),
            got: format::optional_text(diverged.got),
            error: reason.failure.map(|failure| failure.message),
        }
    }
}

/// A run that has moved, or the reason why it has not.
#[derive(Debug, Serialize, ToSchema)]
pub struct MovedRun {
    run_id: String,
    moved: bool,
    /// Error code. `null` if the run has moved.
    code: Option<String>,
    /// Cause and next step. `null` if the run has moved.
    detail: Option<String>,
}

impl From<v1::MovedRun> for MovedRun {
    fn from(run: v1::MovedRun) -> Self {
        Self {
            run_id: run.run_id,
            moved: run.code.is_empty(),
            code: format::optional_text(run.code),
            detail: format::optional_text(run.detail),
        }
    }
}
