//! The calls of the host that are neither turns nor steps, and the answer to its ping.

use serde::{Deserialize, Serialize};
use tracing::Level;

use super::Feature;

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(super) enum HostCall<'a> {
    Hello {
        features: &'a [Feature],
        protocols: &'a [u32],
        version: &'a str,
    },
    Log {
        level: LogLevel,
        text: &'a str,
    },
    Registered {
        worker: u64,
    },
    Ping {},
    Renew {
        attempt: u64,
        lease_end_ms: u64,
    },
    ShuttingDown {
        attempt: u64,
    },
    Stop {
        attempt: u64,
    },
    Codec {
        /// The payload in base64.
        bytes: String,
        method: CodecMethod,
    },
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(super) enum LogLevel {
    Debug,
    Info,
    Warn,
    Error,
}

impl From<Level> for LogLevel {
    fn from(level: Level) -> Self {
        match level {
            Level::ERROR => Self::Error,
            Level::WARN => Self::Warn,
            Level::INFO => Self::Info,
            _ => Self::Debug,
        }
    }
}

#[derive(Clone, Copy, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(super) enum CodecMethod {
    Encode,
    Decode,
    DigestSecret,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Pong {
    /// How long the event loop of the steps has stood still.
    pub(super) blocked_ms: u64,
}
