//! Translates the history of a workflow: its durations, its builds and its rollouts.

use std::cmp::Reverse;

use holdfast_proto::v1;
use holdfast_scheduler::{
    ids::Name,
    memory_indexes::Registry,
    time::Timestamp,
    values::{
        build::{Build, Rollout},
        durations::{Durations, Span},
    },
    views::{History, Series},
};

use super::requests::{Checked, invalid};

pub fn span(number: i32) -> Checked<Span> {
    match v1::HistorySpan::try_from(number) {
        Ok(v1::HistorySpan::Unspecified | v1::HistorySpan::Hour) => Ok(Span::Hour),
        Ok(v1::HistorySpan::Day) => Ok(Span::Day),
        Ok(v1::HistorySpan::Week) => Ok(Span::Week),
        Err(_) => Err(invalid("span", format!("unknown value {number}"))),
    }
}

/// The reply lacks the positions, the builds and the rollouts.
pub fn history(history: &History, span: Span, now: Timestamp) -> v1::WorkflowHistory {
    let (from, total) = (span.beginning(now), history.total());
    let named = total.steps.keys();
    let mut steps: Vec<_> = named
        .map(|step| series(step.as_str(), &history.of_step(step), from))
        .collect();
    steps.sort_by_key(|step| {
        let factor = step.slowdown.map(|slowdown| slowdown.factor);
        Reverse((factor, step.total.map(|total| total.median_ms)))
    });
    let others = series("", &history.of_other_steps(&total), from);
    steps.extend(Some(others).filter(|others| !others.intervals.is_empty()));
    v1::WorkflowHistory {
        from_unix_ms: from.0,
        until_unix_ms: span.end(now).0,
        interval_ms: span.interval().0,
        runs: Some(series("", &history.of_runs(), from)),
        steps,
        ..v1::WorkflowHistory::default()
    }
}

fn series(step: &str, series: &Series, from: Timestamp) -> v1::DurationSeries {
    let intervals = series.0.iter().map(|(from, one)| figures(*from, one));
    v1::DurationSeries {
        step: step.to_owned(),
        total: Some(figures(from, &series.total())),
        intervals: intervals.collect(),
        slowdown: series.slowdown().map(|slowdown| v1::Slowdown {
            from_unix_ms: slowdown.from.0,
            before_ms: slowdown.before.0,
            after_ms: slowdown.after.0,
            factor: slowdown.factor(),
        }),
    }
}

fn figures(from: Timestamp, durations: &Durations) -> v1::DurationFigures {
    v1::DurationFigures {
        from_unix_ms: from.0,
        count: durations.count(),
        failed: durations.failed,
        median_ms: durations.median().0,
        p95_ms: durations.percentile(95).0,
        longest_ms: durations.longest.0,
    }
}

/// The builds that have served a workflow, or a queue of its steps, since this time.
pub fn builds(
    registry: &Registry,
    workflow: &Name,
    history: &History,
    from: Timestamp,
) -> Vec<v1::BuildInfo> {
    let queues = history.total().queues;
    let has_served = |build: &&Build| {
        let has_steps = queues.contains(&build.queue);
        (build.workflows.contains(workflow) || has_steps)
            && build.left.is_none_or(|left| left >= from)
    };
    let builds = registry.builds().filter(has_served);
    builds
        .map(|build| v1::BuildInfo {
            name: build.name.to_string(),
            queue: build.queue.to_string(),
            arrived_unix_ms: build.arrived.0,
            left_unix_ms: build.left.map_or(0, |left| left.0),
        })
        .collect()
}

pub fn rollouts(all: &[Rollout], from: Timestamp) -> Vec<v1::RolloutInfo> {
    all.iter()
        .filter(|rollout| rollout.at >= from)
        .map(|rollout| v1::RolloutInfo {
            at_unix_ms: rollout.at.0,
            version: rollout.version.0,
            percent: rollout.percent,
        })
        .collect()
}
