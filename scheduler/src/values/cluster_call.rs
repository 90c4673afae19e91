//! Calls that change the cluster instead of a run, and what is remembered of them for a day.

use std::fmt;

use bytes::Bytes;

use crate::{
    ids::{Digest, LimitName, Name, RunId, Version},
    reply::Reply,
    time::Timestamp,
    values::{limit::LimitSpec, schedule::Timing},
};

const DAY_MS: u64 = 24 * 3600 * 1000;

/// A day of the group clock, counted from 1970-01-01 UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Day(pub u64);

impl Day {
    pub const fn of(moment: Timestamp) -> Self {
        Self(moment.0 / DAY_MS)
    }
    #[must_use]
    pub const fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
    /// The first moment of the next day.
    pub const fn end(self) -> Timestamp {
        Timestamp(self.0.saturating_add(1).saturating_mul(DAY_MS))
    }
}

/// A part of the cluster that calls change.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ClusterPart {
    Limit(LimitName),
    Setting(Name),
    Workflow(Name),
    Schedule(Name),
    ApiKey(Name),
    /// What nodes have done without a command, such as `the removal of node 3`.
    NodeChange(Name),
}

impl ClusterPart {
    pub fn name(&self) -> &str {
        match self {
            Self::Limit(name) => name.as_str(),
            Self::Setting(name)
            | Self::Workflow(name)
            | Self::Schedule(name)
            | Self::ApiKey(name)
            | Self::NodeChange(name) => name.as_str(),
        }
    }
}

impl fmt::Display for ClusterPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self {
            Self::Limit(_) => "limit",
            Self::Setting(_) => "setting",
            Self::Workflow(_) => "workflow",
            Self::Schedule(_) => "schedule",
            Self::ApiKey(_) => "API key",
            Self::NodeChange(name) => return name.fmt(f),
        };
        write!(f, "{kind} {}", self.name())
    }
}

/// What a call changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallTarget {
    Run(RunId),
    Part(ClusterPart),
}

impl fmt::Display for CallTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Run(run) => write!(f, "run {run}"),
            Self::Part(part) => part.fmt(f),
        }
    }
}

/// A call that changed a part of the cluster, remembered so that a repeat has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterCall {
    pub at: Timestamp,
    /// The digest of the arguments.
    pub digest: Digest,
    pub reply: FirstReply,
}

/// The reply to such a call. A repeat gets the same one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FirstReply {
    Done,
    /// As in `Reply`, like the next one.
    Deployed {
        previous: Option<Version>,
    },
    LimitSet {
        previous: Option<LimitSpec>,
    },
    /// The ids of the requested runs follow from the timing of the schedule, which may be deleted since.
    RunsRequested(Timing),
    /// The encoded reply of a node. Only nodes read it.
    OfNode(Bytes),
}

impl From<&Reply> for FirstReply {
    fn from(reply: &Reply) -> Self {
        match reply {
            Reply::Deployed { previous } => Self::Deployed {
                previous: *previous,
            },
            Reply::LimitSet { previous } => Self::LimitSet {
                previous: *previous,
            },
            _ => Self::Done,
        }
    }
}

impl From<FirstReply> for Reply {
    fn from(first: FirstReply) -> Self {
        match first {
            // The first call may have started a run. A repeat has started none.
            FirstReply::Done | FirstReply::RunsRequested(_) | FirstReply::OfNode(_) => Self::Done,
            FirstReply::Deployed { previous } => Self::Deployed { previous },
            FirstReply::LimitSet { previous } => Self::LimitSet { previous },
        }
    }
}
