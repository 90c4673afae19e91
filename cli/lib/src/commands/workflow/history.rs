//! `holdfast workflow history`: how long the runs and steps of a workflow have taken, and what was deployed.

use holdfast::{Client, wire};
use holdfast_proto::resources::{format::in_two_units, history::WorkflowHistory};

use crate::{
    output::{self, Failure, Format, escaped},
    time,
};

#[derive(clap::Args)]
pub struct History {
    /// Name of the workflow
    name: String,
    /// How far to look back
    #[arg(long, default_value = "hour", ignore_case = true)]
    last: Span,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Span {
    Hour,
    Day,
    Week,
}

impl History {
    pub async fn call(self, client: &Client, format: Format) -> Result<(), Failure> {
        let span = match self.last {
            Span::Hour => wire::HistorySpan::Hour,
            Span::Day => wire::HistorySpan::Day,
            Span::Week => wire::HistorySpan::Week,
        };
        let request = wire::GetHistoryRequest {
            name: self.name.clone(),
            span: span.into(),
        };
        let history = client.workflow_history(request).await?;
        if format == Format::Table {
            lines(&history).iter().for_each(output::print);
        } else {
            output::print_item(format, &self.name, &WorkflowHistory::from(history));
        }
        Ok(())
    }
}

fn lines(history: &wire::WorkflowHistory) -> Vec<String> {
    let header = [
        "STEP", "ENDED", "FAILED", "MEDIAN", "P95", "LONGEST", "CHANGE",
    ];
    let runs = history.runs.iter().map(|runs| ("(whole runs)", runs));
    let steps = history
        .steps
        .iter()
        .map(|series| match series.step.as_str() {
            "" => ("(other steps)", series),
            step => (step, series),
        });
    let rows: Vec<_> = runs.chain(steps).collect();
    let mut lines = output::table(&header, &rows, |(name, series)| cells(name, series));
    lines.extend(history.builds.iter().map(build_line));
    lines.extend(history.rollouts.iter().map(|rollout| {
        let (version, percent) = (rollout.version, rollout.percent);
        let at = time::display(rollout.at_unix_ms);
        format!("version v{version}  for {percent} % of the new runs, {at}")
    }));
    lines
}

fn cells(name: &str, series: &wire::DurationSeries) -> Vec<String> {
    let total = series.total.unwrap_or_default();
    let figure = |ms| {
        if total.count == 0 {
            "-".to_owned()
        } else {
            took(ms)
        }
    };
    let change = series.slowdown.map(|slowdown| {
        let (before, after) = (took(slowdown.before_ms), took(slowdown.after_ms));
        let at = time::display(slowdown.from_unix_ms);
        format!(
            "{} times slower, from {before} to {after}, {at}",
            slowdown.factor
        )
    });
    vec![
        name.to_owned(),
        total.count.to_string(),
        total.failed.to_string(),
        figure(total.median_ms),
        figure(total.p95_ms),
        figure(total.longest_ms),
        change.unwrap_or_default(),
    ]
}

fn took(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms} ms"),
        1_000..10_000 => format!("{}.{} s", ms / 1_000, ms / 100 % 10),
        _ => in_two_units(ms),
    }
}

fn build_line(build: &wire::BuildInfo) -> String {
    let left = match build.left_unix_ms {
        0 => String::new(),
        at => format!(", left {}", time::display(at)),
    };
    let arrived = time::display(build.arrived_unix_ms);
    escaped(&format!(
        "build {}  on queue {}, arrived {arrived}{left}",
        build.name, build.queue
    ))
}
