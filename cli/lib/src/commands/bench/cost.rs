//! The cost of a measurement: processor time, disk writes, and the duration of each stage of a commit.

use holdfast_local::cluster::Process;
use serde_json::{Value, json};

use super::local::{Local, Usage, cpu_secs_of_host, own_usage, usage};
use super::results::Measurement;
use crate::local_cluster::sum_metric;
use crate::output::Failure;

/// Adds the cost to a measurement, if the cluster was started by the benchmark.
pub(crate) async fn with_cost(
    local: Option<&Local>,
    worker: Option<&Process>,
    measuring: impl Future<Output = Result<Measurement, Failure>>,
) -> Result<Measurement, Failure> {
    let Some(local) = local else {
        return measuring.await;
    };
    let before = Reading::take(local, worker).await?;
    let measurement = measuring.await?;
    let after = Reading::take(local, worker).await?;
    let cost = Some(Cost::between(&before, &after));
    Ok(Measurement {
        cost,
        ..measurement
    })
}

/// The resources that all processes have used so far.
struct Reading {
    nodes: Vec<Usage>,
    worker: Usage,
    host_secs: f64,
    /// The process that makes the load, which is this one.
    load: Usage,
    /// The metrics page of each node.
    metrics: Vec<String>,
}

impl Reading {
    async fn take(local: &Local, worker: Option<&Process>) -> Result<Self, Failure> {
        Ok(Self {
            nodes: local.usage(),
            worker: worker.map_or_else(Usage::default, usage),
            host_secs: worker.map_or(0.0, cpu_secs_of_host),
            load: own_usage(),
            metrics: local.metrics().await?,
        })
    }
}

/// The stages of a commit on the leader in order, as in the metrics.
const STAGES: [&str; 4] = ["queued", "synced", "committed", "applied"];

/// The difference of two readings.
pub struct Cost {
    /// Seconds of processor time, for each node.
    nodes: Vec<f64>,
    worker: f64,
    host: f64,
    load: f64,
    disks: Vec<DiskWrites>,
    /// Log entries committed by the leader, with the mean duration of a commit.
    commits: Mean,
    /// Commands in these entries.
    commands: f64,
    stages: Vec<(&'static str, Mean)>,
}

#[derive(Debug, Clone, Copy)]
struct DiskWrites {
    written_bytes: u64,
    log_bytes: f64,
    syncs: f64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct Mean {
    count: f64,
    ms: f64,
}

impl Cost {
    fn between(before: &Reading, after: &Reading) -> Self {
        let nodes = || before.nodes.iter().zip(&after.nodes);
        let metrics = || before.metrics.iter().zip(&after.metrics);
        let disks = nodes().zip(metrics());
        let disks = disks.map(|((before, after), (old, new))| DiskWrites {
            written_bytes: after.written_bytes.saturating_sub(before.written_bytes),
            log_bytes: increase(old, new, "holdfast_log_written_bytes_total", ""),
            syncs: increase(old, new, "holdfast_log_fsync_duration_seconds_count", ""),
        });
        let disks = disks.collect();
        // The node with the most commits was the leader for most of the time.
        let commits =
            |(old, new): &(&String, &String)| mean(old, new, "holdfast_raft_commit_duration", "");
        let leader = metrics().max_by(|a, b| commits(a).count.total_cmp(&commits(b).count));
        let leader_commits = leader.as_ref().map_or_default(commits);
        let stages = leader.into_iter().flat_map(|(old, new)| {
            STAGES.map(|stage| {
                let label = format!("stage=\"{stage}\"");
                let duration = mean(old, new, "holdfast_raft_stage_duration", &label);
                (stage, duration)
            })
        });
        let commands = metrics()
            .map(|(old, new)| increase(old, new, "holdfast_raft_entry_commands_sum", ""))
            .sum();
        Self {
            nodes: nodes()
                .map(|(before, after)| after.cpu_secs - before.cpu_secs)
                .collect(),
            worker: after.worker.cpu_secs - before.worker.cpu_secs,
            host: after.host_secs - before.host_secs,
            load: after.load.cpu_secs - before.load.cpu_secs,
            disks,
            commits: leader_commits,
            commands,
            stages: stages.collect(),
        }
    }

    fn cpu_secs(&self) -> f64 {
        self.nodes.iter().sum::<f64>() + self.worker + self.host + self.load
    }

    pub fn lines(&self, measurement: &Measurement) -> Vec<String> {
        let secs = measurement.duration.as_secs_f64();
        let (items, unit) = (items(measurement), unit(measurement));
        let percent = |cpu_secs: &f64| format!("{:.0}", cpu_secs / secs * 100.0);
        let nodes: Vec<String> = self.nodes.iter().map(percent).collect();
        let host = (self.host > 0.0).then(|| format!(" · its host {}", percent(&self.host)));
        let host = host.unwrap_or_default();
        let mut lines = vec![format!(
            "cpu      nodes {} · worker {}{host} · load {} % of a core; {:.1} µs in total per {unit}",
            nodes.join(" + "),
            percent(&self.worker),
            percent(&self.load),
            self.cpu_secs() * 1e6 / items,
        )];
        for (node, disk) in (1..).zip(&self.disks) {
            let text = disk.text(secs, items);
            lines.push(format!("disk n{node}  {text} per {unit}"));
        }
        let stages = self.stages.iter();
        let stages: Vec<String> = stages
            .map(|(name, mean)| format!("{name} {:.3}", mean.ms))
            .collect();
        lines.push(format!(
            "commits  {:.0}/s with {:.1} commands each, {:.3} ms from entry to replies; mean of each stage in ms: {}",
            self.commits.count / secs,
            self.commands / self.commits.count.max(1.0),
            self.commits.ms,
            stages.join(", "),
        ));
        lines
    }

    pub fn json(&self, measurement: &Measurement) -> Value {
        let (secs, items) = (measurement.duration.as_secs_f64(), items(measurement));
        let disks = self.disks.iter().map(|disk| {
            json!({
                "written_bytes": as_float(disk.written_bytes) / items, "logged_bytes": disk.log_bytes / items,
                "syncs_per_s": disk.syncs / secs,
            })
        });
        let stages = self.stages.iter();
        let stages = stages.map(|(name, mean)| ((*name).to_owned(), json!(mean.ms)));
        json!({
            "per": unit(measurement), "cpu_s": { "nodes": self.nodes, "worker": self.worker, "host": self.host, "load": self.load },
            "cpu_us": self.cpu_secs() * 1e6 / items,
            "disks": disks.collect::<Vec<_>>(),
            "commits_per_s": self.commits.count / secs, "commands": self.commands, "commit_ms": self.commits.ms,
            "stages_ms": stages.collect::<serde_json::Map<_, _>>(),
        })
    }
}

impl DiskWrites {
    fn text(&self, secs: f64, items: f64) -> String {
        let written = as_float(self.written_bytes);
        format!(
            "{:.0} syncs/s; {:.0} bytes logged and {:.0} written to disk ({:.1} times as much)",
            self.syncs / secs,
            self.log_bytes / items,
            written / items,
            written / self.log_bytes.max(1.0),
        )
    }
}

/// Costs are divided by the number of steps, or of runs if these have no steps.
fn items(measurement: &Measurement) -> f64 {
    as_float(measurement.steps.max(measurement.runs).max(1))
}

fn unit(measurement: &Measurement) -> &'static str {
    if measurement.steps > 0 {
        "step"
    } else {
        measurement.unit
    }
}

#[expect(clippy::cast_precision_loss, reason = "figures for people")]
pub fn as_float(number: u64) -> f64 {
    number as f64
}

/// By how much a metric has increased between two metrics pages.
fn increase(before: &str, after: &str, name: &str, label: &str) -> f64 {
    sum_metric(after, name, label) - sum_metric(before, name, label)
}

/// The mean of the samples that a histogram of seconds got between two metrics pages.
fn mean(before: &str, after: &str, name: &str, label: &str) -> Mean {
    let increase = |part: &str| increase(before, after, &format!("{name}_seconds_{part}"), label);
    let count = increase("count");
    Mean {
        count,
        ms: increase("sum") * 1e3 / count.max(1.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEFORE: &str = "a_total 5\na_total_else 100\nb_seconds_sum{g=\"1\",stage=\"x\"} 1\nb_seconds_count{g=\"1\",stage=\"x\"} 10\n";
    const AFTER: &str = "a_total 7\na_total_else 900\nb_seconds_sum{g=\"1\",stage=\"x\"} 1.5\nb_seconds_count{g=\"1\",stage=\"x\"} 20\n\
        b_seconds_sum{g=\"2\",stage=\"x\"} 0.5\nb_seconds_count{g=\"2\",stage=\"x\"} 10\nb_seconds_count{g=\"2\",stage=\"y\"} 99\n";

    #[test]
    fn samples_of_all_partitions_are_added_and_other_metrics_are_ignored() {
        let is_near = |a: f64, b: f64| (a - b).abs() < 1e-9;
        assert!(is_near(increase(BEFORE, AFTER, "a_total", ""), 2.0));
        let stage = mean(BEFORE, AFTER, "b", "stage=\"x\"");
        assert!(
            is_near(stage.count, 20.0) && is_near(stage.ms, 50.0),
            "{stage:?}"
        );
        assert_eq!(mean(BEFORE, BEFORE, "b", "stage=\"x\""), Mean::default());
    }
}
