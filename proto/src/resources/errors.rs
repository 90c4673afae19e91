//! The causes of errors, and what people have said about them.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::format::{self, number};
use crate::v1;

/// Whether the errors with one cause need a repair.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum CauseMark {
    /// They may need one.
    None,
    /// The errors until now need none. The next one brings the cause back.
    Dismissed,
    /// Later errors need none either.
    Expected,
}

impl From<v1::CauseMark> for CauseMark {
    fn from(mark: v1::CauseMark) -> Self {
        match mark {
            v1::CauseMark::Unspecified => Self::None,
            v1::CauseMark::Dismissed => Self::Dismissed,
            v1::CauseMark::Expected => Self::Expected,
        }
    }
}

impl From<CauseMark> for v1::CauseMark {
    fn from(mark: CauseMark) -> Self {
        match mark {
            CauseMark::None => Self::Unspecified,
            CauseMark::Dismissed => Self::Dismissed,
            CauseMark::Expected => Self::Expected,
        }
    }
}

/// Errors with the same cause: the same workflow, step and code, or without a code the same message apart from numbers and quoted parts.
#[derive(Debug, Serialize, ToSchema)]
pub struct ErrorKind {
    workflow: String,
    /// `null` if the workflow function itself failed.
    step: Option<String>,
    /// `null` if the error has no code, as in a step that is retried. `GAVE_UP` and `PANICKED` do not separate errors from those without one.
    code: Option<String>,
    /// Message of the newest error.
    message: String,
    /// Number of runs with this error.
    count: u32,
    /// Number of these runs that are still open.
    open: u32,
    /// When the first attempt failed.
    #[schema(format = DateTime)]
    first: String,
    /// Time of the newest error.
    #[schema(format = DateTime)]
    last: String,
    /// ID of the newest run with this error.
    example: String,
    /// Opaque key, with which `GET /runs?cause=` lists these runs. `null` for the earlier failures of runs that were restarted.
    cause: Option<String>,
    /// Number of these runs that retry the step.
    retrying: u32,
    /// Number of these runs that are paused.
    paused: u32,
    /// Number of these runs that are quarantined.
    quarantined: u32,
    /// Number of these runs that have failed.
    failed: u32,
    /// If the error is a loss, the number of requests that are kept. `step` is then the name of the request.
    dead_letters: u32,
    /// If the error is a loss, how often something was not kept.
    dropped: u32,
    /// The earliest retry that waits for its time.
    #[schema(format = DateTime)]
    next_try: Option<String>,
    /// Build of the worker on which the first of these errors has occurred. `null` if it is not known.
    build: Option<String>,
    /// When that build had arrived.
    #[schema(format = DateTime)]
    build_arrived: Option<String>,
    /// The mark that applies to the newest error.
    mark: CauseMark,
}

impl From<v1::ErrorInfo> for ErrorKind {
    fn from(error: v1::ErrorInfo) -> Self {
        Self {
            mark: error.mark().into(),
            build: format::optional_text(error.build),
            build_arrived: format::optional_time(error.build_arrived_unix_ms),
            workflow: error.workflow,
            step: format::optional_text(error.step),
            code: format::optional_text(error.code),
            message: error.message,
            count: number(error.count),
            open: number(error.open),
            first: format::time(error.first_unix_ms),
            last: format::time(error.last_unix_ms),
            example: error.example,
            cause: format::optional_text(error.cause),
            retrying: number(error.retrying),
            paused: number(error.paused),
            quarantined: number(error.quarantined),
            failed: number(error.failed),
            dead_letters: number(error.dead_letters),
            dropped: number(error.dropped),
            next_try: format::optional_time(error.next_try_unix_ms),
        }
    }
}
