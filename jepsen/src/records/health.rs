//! What each node has said about its health, once a second.

use serde::{Deserialize, Serialize};

/// The file with one [`HealthSample`] in each line.
pub const HEALTH: &str = "health.jsonl";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthSample {
    /// When the answers had arrived.
    pub t: u64,
    pub node: String,
    /// Whether `/readyz` has answered with 200.
    pub is_ready: bool,
    /// How many more nodes may fail. `None` if the node has sent no status.
    pub may_fail: Option<u32>,
    /// The nodes that its status calls slow or down.
    pub troubled: Vec<u64>,
}
