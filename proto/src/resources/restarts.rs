//! What happens again if a run is restarted.

use serde::Serialize;
use utoipa::ToSchema;

use super::{format, leftovers::Leftover};
use crate::v1;

/// What happens again if a run is restarted.
#[derive(Debug, Serialize, ToSchema)]
pub struct RestartPreview {
    /// The calls that the workflow makes again. They run with new idempotency keys, unless they are among the `leftovers`.
    repeated: Vec<RepeatedEffect>,
    /// Up to 20 of these calls that inherit from the earlier generation if they have the same input or key name. With another input they get a new key, although the old effect may stand.
    leftovers: Vec<Leftover>,
    /// Up to 10 child runs that do not run again, because they were repaired, or are detached and still open.
    kept_child_runs: Vec<String>,
    /// Up to 10 child runs that cannot start again, because they are still open.
    open_child_runs: Vec<String>,
    /// Whether parts of the journal are deleted, so that other effects may happen again as well.
    incomplete: bool,
    /// The version of the workflow that the run had.
    earlier_version: u32,
    /// The version that it gets.
    version: u32,
}

/// Calls of one step or workflow that happen again.
#[derive(Debug, Serialize, ToSchema)]
pub struct RepeatedEffect {
    /// The step, or the workflow of a child run.
    name: String,
    state: EffectState,
    /// The journal entry of the first call.
    entry: u32,
    count: u32,
    /// The first child run. `null` for steps.
    child_run: Option<String>,
    /// If the entry is a map: the positions of up to 10 of its items that have failed, counted from 0.
    failed_items: Vec<u32>,
}

/// What is known about the effect of an earlier call.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EffectState {
    /// It has happened.
    Done,
    /// It may have happened, because there was no clear answer.
    Unclear,
    /// It has failed for good.
    Failed,
    /// It was undone, or has not begun.
    Undone,
}

impl From<v1::EffectState> for EffectState {
    fn from(state: v1::EffectState) -> Self {
        match state {
            v1::EffectState::Done => Self::Done,
            v1::EffectState::Unclear | v1::EffectState::Unspecified => Self::Unclear,
            v1::EffectState::Failed => Self::Failed,
            v1::EffectState::Undone => Self::Undone,
        }
    }
}

impl From<v1::RepeatedEffect> for RepeatedEffect {
    fn from(effect: v1::RepeatedEffect) -> Self {
        Self {
            state: effect.state().into(),
            name: effect.name,
            entry: effect.entry,
            count: effect.count,
            child_run: format::optional_text(effect.child_run),
            failed_items: effect.failed_items,
        }
    }
}

impl From<v1::RestartPreview> for RestartPreview {
    fn from(preview: v1::RestartPreview) -> Self {
        Self {
            repeated: preview.repeated.into_iter().map(Into::into).collect(),
            leftovers: preview.leftovers.into_iter().map(Into::into).collect(),
            kept_child_runs: preview.kept_child_runs,
            open_child_runs: preview.open_child_runs,
            incomplete: preview.incomplete,
            earlier_version: preview.earlier_version,
            version: preview.version,
        }
    }
}
