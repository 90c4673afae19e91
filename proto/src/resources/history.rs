//! The history of a workflow: the durations of its runs and steps, its builds and its rollouts.

use serde::Serialize;
use utoipa::ToSchema;

use super::format::{self, number};
use crate::v1;

/// How long the runs and steps of a workflow have taken, and what was deployed. The last seconds are missing.
#[derive(Debug, Serialize, ToSchema)]
pub struct WorkflowHistory {
    /// The beginning of the first interval.
    #[schema(format = DateTime)]
    from: String,
    /// The end of the last interval, which is not over yet.
    #[schema(format = DateTime)]
    until: String,
    /// The length of an interval.
    interval_seconds: u32,
    /// Whether the cluster records durations. It is always `true`.
    recording: bool,
    runs: DurationSeries,
    /// The attempts at each step, probe and undo. The largest slowdown comes first, and then the longest median.
    steps: Vec<DurationSeries>,
    /// Those that have served the workflow or a queue of its steps in this time, in the order of their arrival.
    builds: Vec<Build>,
    /// Those in this time, the earliest first.
    rollouts: Vec<Rollout>,
}

/// The attempts at one step, or the runs that have completed, failed or timed out.
#[derive(Debug, Serialize, ToSchema)]
pub struct DurationSeries {
    /// `null` for the runs, and for the steps beyond the first 100.
    step: Option<String>,
    total: DurationFigures,
    /// The earliest first. Empty ones are left out.
    intervals: Vec<DurationFigures>,
    slowdown: Option<Slowdown>,
}

/// What has ended in some time. The percentiles are up to 7 % off.
#[derive(Debug, Serialize, ToSchema)]
pub struct DurationFigures {
    /// The beginning of that time.
    #[schema(format = DateTime)]
    from: String,
    /// Includes the failures.
    count: u32,
    failed: u32,
    median_ms: u64,
    p95_ms: u64,
    longest_ms: u64,
}

/// The median of an interval was at least twice that of the time before it, and 100 ms longer. This may be over.
#[derive(Debug, Serialize, ToSchema)]
pub struct Slowdown {
    /// The interval in which it has begun.
    #[schema(format = DateTime)]
    from: String,
    /// The median before that interval.
    before_ms: u64,
    /// The median in that interval.
    after_ms: u64,
    factor: u32,
}

/// The time in which workers with the same code have served a queue.
#[derive(Debug, Serialize, ToSchema)]
pub struct Build {
    name: String,
    queue: String,
    /// When its first worker connected.
    #[schema(format = DateTime)]
    arrived: String,
    /// When the session of its last worker ended. `null` while it has one.
    #[schema(format = DateTime)]
    left: Option<String>,
}

/// From this time on, a share of the new runs has started with this version.
#[derive(Debug, Serialize, ToSchema)]
pub struct Rollout {
    #[schema(format = DateTime)]
    at: String,
    version: u32,
    /// From 1 to 100.
    percent: u32,
}

impl From<v1::WorkflowHistory> for WorkflowHistory {
    fn from(history: v1::WorkflowHistory) -> Self {
        let builds = history.builds.into_iter().map(|build| Build {
            name: build.name,
            queue: build.queue,
            arrived: format::time(build.arrived_unix_ms),
            left: format::optional_time(build.left_unix_ms),
        });
        let rollouts = history.rollouts.into_iter().map(|rollout| Rollout {
            at: format::time(rollout.at_unix_ms),
            version: rollout.version,
            percent: rollout.percent,
        });
        Self {
            from: format::time(history.from_unix_ms),
            until: format::time(history.until_unix_ms),
            interval_seconds: number(history.interval_ms / 1_000),
            recording: history.recording,
            runs: history.runs.unwrap_or_default().into(),
            steps: history.steps.into_iter().map(Into::into).collect(),
            builds: builds.collect(),
            rollouts: rollouts.collect(),
        }
    }
}

impl From<v1::DurationSeries> for DurationSeries {
    fn from(series: v1::DurationSeries) -> Self {
        Self {
            step: format::optional_text(series.step),
            total: series.total.unwrap_or_default().into(),
            intervals: series.intervals.into_iter().map(Into::into).collect(),
            slowdown: series.slowdown.map(|slowdown| Slowdown {
                from: format::time(slowdown.from_unix_ms),
                before_ms: slowdown.before_ms,
                after_ms: slowdown.after_ms,
                factor: number(slowdown.factor),
            }),
        }
    }
}

impl From<v1::DurationFigures> for DurationFigures {
    fn from(figures: v1::DurationFigures) -> Self {
        Self {
            from: format::time(figures.from_unix_ms),
            count: number(figures.count),
            failed: number(figures.failed),
            median_ms: figures.median_ms,
            p95_ms: figures.p95_ms,
            longest_ms: figures.longest_ms,
        }
    }
}
