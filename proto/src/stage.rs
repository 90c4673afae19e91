//! The names of the stages in which a node can be slow.

use crate::v1::Stage;

impl Stage {
    /// Causes come before their effects: a disk that hangs can stop the API.
    pub const ALL: [Self; 5] = [
        Self::Log,
        Self::State,
        Self::Network,
        Self::Scheduling,
        Self::Api,
    ];

    /// The name in JSON, in metrics and in logs.
    pub fn name(self) -> &'static str {
        match self {
            Self::Unspecified => "unknown",
            Self::Log => "log",
            Self::State => "state",
            Self::Network => "network",
            Self::Scheduling => "scheduling",
            Self::Api => "api",
        }
    }
}
