//! The streams of runs, their batches, and the tokens with which web pages read them.

use serde::Serialize;
use utoipa::ToSchema;

use super::{format, payload::Payload};
use crate::v1;

/// Pieces that were emitted together.
#[derive(Debug, Serialize, ToSchema)]
pub struct Batch {
    /// The `offset` with which a reader continues after this batch.
    position: String,
    #[schema(format = DateTime)]
    at: String,
    /// An array, unless a codec has encoded it.
    #[schema(value_type = Value)]
    pieces: Payload,
    /// Number of the step in the journal. `null` if the workflow function has emitted the batch.
    entry: Option<u32>,
    /// Name of that step, or of its undo.
    step: Option<String>,
    /// Another attempt at the step begins with this batch, so its earlier batches in this stream are void.
    retry: bool,
}

/// A stream of a run.
#[derive(Debug, Serialize, ToSchema)]
pub struct StreamInfo {
    name: String,
    /// Number of the batches that are kept.
    batches: u32,
    /// Size of these batches.
    bytes: u64,
    /// Position of the newest batch.
    last: String,
    /// Whether its first batches are deleted.
    truncated: bool,
}

/// Lets a web page read one stream.
#[derive(Debug, Serialize, ToSchema)]
pub struct StreamToken {
    /// The value of the parameter `token`.
    token: String,
    #[schema(format = DateTime)]
    expires: String,
}

impl From<v1::Batch> for Batch {
    fn from(batch: v1::Batch) -> Self {
        Self {
            position: batch.position,
            at: format::time(batch.at_unix_ms),
            pieces: Payload::from_stored(&batch.pieces),
            entry: batch.entry,
            step: format::optional_text(batch.step),
            retry: batch.retry,
        }
    }
}

impl From<v1::StreamInfo> for StreamInfo {
    fn from(stream: v1::StreamInfo) -> Self {
        Self {
            name: stream.name,
            batches: stream.batches,
            bytes: stream.bytes,
            last: stream.last,
            truncated: stream.truncated,
        }
    }
}

impl From<v1::StreamToken> for StreamToken {
    fn from(token: v1::StreamToken) -> Self {
        Self {
            token: token.token,
            expires: format::time(token.expires_unix_ms),
        }
    }
}
