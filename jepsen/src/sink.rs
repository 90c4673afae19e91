//! The effect sink: the outside world that steps act on, in a process of its own that no fault affects.
//!
//! Every call is on disk before it is answered. The sink knows nothing about Holdfast: a call has a key, a fence and a
//! serial, and the sink's mode decides what they mean.

mod client;
mod rules;
mod server;

pub use self::client::SinkClient;
pub use self::rules::{SinkMode, SinkRules};
pub use self::server::Sink;

use serde::{Deserialize, Serialize};

use crate::records::SinkResponse;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SinkAction {
    /// Announces the fence of an attempt before it begins.
    Register,
    Act,
    /// Returns whether the effect of this key has happened.
    Probe,
}

/// The JSON body of a call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkCall {
    #[serde(rename = "wish")]
    pub action: SinkAction,
    pub run: String,
    pub generation: u32,
    /// The step, followed by `:undo` or `:probe` if the call comes from one of these.
    pub step: String,
    pub attempt: u32,
    pub fence: u64,
    /// The idempotency key. A probe has the key of the step in question.
    pub key: String,
    pub worker: String,
    /// Identifies the payload.
    pub serial: u64,
    pub undo: bool,
    /// How many calls with this key are throttled before one is accepted.
    pub throttle: u32,
}

/// An effect that a user's own worker causes, as it reports it to `/effects`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedEffect {
    pub run: String,
    /// A name that no other effect of the run has.
    pub effect: String,
    /// The idempotency key that the receiver of the effect gets.
    pub key: String,
    pub fence: u64,
}

/// The answer to a reported effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EffectAnswer {
    /// Whether the effect had happened before under this key.
    pub repeated: bool,
}

impl From<ReportedEffect> for SinkCall {
    fn from(reported: ReportedEffect) -> Self {
        Self {
            action: SinkAction::Act,
            run: reported.run,
            generation: 1,
            step: reported.effect,
            attempt: 0,
            fence: reported.fence,
            key: reported.key,
            worker: String::new(),
            serial: 0,
            undo: false,
            throttle: 0,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkAnswer {
    #[serde(rename = "ruling")]
    pub response: SinkResponse,
}
