//! `bench table`: runs all benchmarks and prints a table, optionally in comparison with another system.
//!
//! The speed of a machine changes from hour to hour, so the measurements of both systems alternate.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;
use tokio::process::Command;

use super::results::Range;
use crate::output::{self, Failure};

const BENCHMARK_TIMEOUT: Duration = Duration::from_secs(900);

/// Rows of the table: our arguments, what is counted, and the name of the same workload for the other system.
const LOADS: [(&str, Count, Option<&str>); 22] = [
    ("raft --conc 1", Count::Runs("commands"), None),
    ("raft --conc 64", Count::Runs("commands"), None),
    ("raft --conc 256", Count::Runs("commands"), None),
    ("steps --steps 10 --conc 1", Count::Steps, Some("steps10x1")),
    (
        "steps --steps 10 --conc 64",
        Count::Steps,
        Some("steps10x64"),
    ),
    (
        "steps --steps 10 --conc 256",
        Count::Steps,
        Some("steps10x256"),
    ),
    ("submit --conc 256", Count::Runs("runs"), Some("steps1x256")),
    ("latency --rate 200", Count::Runs("runs"), None),
    ("signals --conc 64", Count::Runs("signals"), None),
    (
        "signals --conc 1 --pause-ms 20",
        Count::Latency,
        Some("signalx1"),
    ),
    (
        "requests --handlers --conc 1",
        Count::Latency,
        Some("counter1x1"),
    ),
    (
        "requests --handlers --conc 64",
        Count::Runs("requests"),
        Some("counter1x64"),
    ),
    (
        "requests --handlers --entities 1000 --conc 1",
        Count::Latency,
        Some("counter1000x1"),
    ),
    (
        "requests --handlers --entities 1000 --conc 256",
        Count::Runs("requests"),
        Some("counter1000x256"),
    ),
    ("timers --conc 1024", Count::Runs("timers"), None),
    (
        "payload --steps 10 --conc 16",
        Count::Steps,
        Some("payload64k"),
    ),
    ("long --steps 5000", Count::Steps, Some("seq5000")),
    ("fanout --conc 4 --steps 100", Count::Steps, None),
    (
        "fanout --conc 1 --steps 1000",
        Count::Steps,
        Some("fan1000"),
    ),
    ("map --items 100000 --in-flight 200", Count::Steps, None),
    ("children --children 1000", Count::Runs("runs"), None),
    (
        "steps --steps 10 --conc 256 --partitions 3",
        Count::Steps,
        None,
    ),
];

/// Benchmarks that print lines below the table.
const OTHERS: [&str; 6] = [
    "streams",
    "failover --how kill",
    "failover --how pause",
    "failover --how transfer",
    "idle",
    "sleepers --runs 10000",
];

#[derive(Clone, Copy)]
enum Count {
    Steps,
    /// Runs, or what takes their place, with its name.
    Runs(&'static str),
    /// The median of the latencies in milliseconds, for a load with one caller.
    Latency,
}

pub struct Table {
    /// Nodes of each cluster.
    pub nodes: u16,
    /// Duration of each measurement in seconds.
    pub secs: u64,
    /// Measurements of each row.
    pub repeats: u32,
    /// A program that measures the other system: `PROGRAM WORKLOAD` prints `steps_per_s=… runs_per_s=… p50_ms=…`.
    pub peer: Option<PathBuf>,
    /// Whether benchmarks are left out that the other system does not have.
    pub only_compared: bool,
    /// The name of the only benchmark to run, such as `requests`.
    pub only: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
struct Figures {
    /// What the `Count` of the row says.
    counted: f64,
    p50_ms: f64,
    p99_ms: f64,
}

impl Table {
    /// Prints each row as soon as it is measured.
    pub async fn print(&self) -> Result<(), Failure> {
        let mut all = LOADS.iter().map(|(args, ..)| args).chain(&OTHERS);
        if !all.any(|args| self.includes(args)) {
            return Err(Failure::usage(
                "the table has no such benchmark; use a name like --only requests",
            ));
        }
        output::print("| command | | per second, or ms | p50 | p99 | peer | ratio |");
        output::print("|---|---|---|---|---|---|---|");
        for (args, count, peer_workload) in LOADS {
            if self.includes(args) && (peer_workload.is_some() || !self.only_compared) {
                output::print(self.row(args, count, peer_workload).await?);
            }
        }
        if self.only_compared {
            return Ok(());
        }
        for args in OTHERS.into_iter().filter(|args| self.includes(args)) {
            for line in self.run_own(args, false).await?.lines() {
                output::print(format!("`{args}` {line}"));
            }
        }
        Ok(())
    }

    fn includes(&self, args: &str) -> bool {
        self.only.is_none() || self.only.as_deref() == args.split(' ').next()
    }

    async fn row(
        &self,
        args: &str,
        count: Count,
        peer_workload: Option<&str>,
    ) -> Result<String, Failure> {
        let (mut own, mut peers) = (Vec::new(), Vec::new());
        for _ in 0..self.repeats {
            own.push(parse_own(&self.run_own(args, true).await?, count)?);
            if let (Some(peer), Some(workload)) = (&self.peer, peer_workload) {
                peers.push(parse_peer(&self.run_peer(peer, workload).await?, count)?);
            }
        }
        Ok(row_text(args, count, &own, &peers))
    }

    async fn run_own(&self, args: &str, json: bool) -> Result<String, Failure> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("bench").args(args.split(' '));
        command.args(["--local", &self.nodes.to_string()]);
        command.args(["--secs", &self.secs.to_string()]);
        if json {
            command.arg("--json");
        }
        output_of(command).await
    }

    async fn run_peer(&self, peer: &PathBuf, workload: &str) -> Result<String, Failure> {
        let mut command = Command::new(peer);
        command.arg(workload).env("SECS", self.secs.to_string());
        // `make bench` sets PEERS_DIR to the folder of the program, which uses the same name for the folder of its
        // files.
        command.env("REPS", "1").env_remove("PEERS_DIR");
        output_of(command).await
    }
}

async fn output_of(mut command: Command) -> Result<String, Failure> {
    command
        .stdin(Stdio::null())
        .stderr(Stdio::inherit())
        .kill_on_drop(true);
    let output = tokio::time::timeout(BENCHMARK_TIMEOUT, command.output()).await;
    let output = output.map_err(Failure::error)??;
    if !output.status.success() {
        let message = format!("{command:?} failed: {}", output.status);
        return Err(Failure::error(message));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn parse_own(printed: &str, count: Count) -> Result<Figures, Failure> {
    let result: Value = serde_json::from_str(printed.trim()).map_err(Failure::error)?;
    let number = |name: &str| {
        let missing = || Failure::error(format!("no {name} in {printed}"));
        result[name].as_f64().ok_or_else(missing)
    };
    Ok(Figures {
        counted: number(count.name())?,
        p50_ms: number("p50_ms")?,
        p99_ms: number("p99_ms")?,
    })
}

/// Reads the `name=value` pairs of the last line.
fn parse_peer(printed: &str, count: Count) -> Result<Figures, Failure> {
    let last = printed.trim().lines().last().unwrap_or_default();
    let number = |name: &str| {
        let mut pairs = last
            .split_whitespace()
            .filter_map(|pair| pair.split_once('='));
        pairs
            .find(|(key, _)| *key == name)
            .and_then(|(_, value)| value.parse().ok())
            .ok_or_else(|| Failure::error(format!("the peer printed no {name}: {last}")))
    };
    Ok(Figures {
        counted: number(count.name())?,
        p50_ms: number("p50_ms")?,
        p99_ms: number("p99_ms")?,
    })
}

impl Count {
    fn name(self) -> &'static str {
        match self {
            Self::Steps => "steps_per_s",
            Self::Runs(_) => "runs_per_s",
            Self::Latency => "p50_ms",
        }
    }

    fn unit(self) -> &'static str {
        match self {
            Self::Steps => "steps",
            Self::Runs(unit) => unit,
            Self::Latency => "ms",
        }
    }

    /// How many times better our figure is than that of the other system.
    fn ratio(self, own: f64, peer: f64) -> f64 {
        match self {
            Self::Steps | Self::Runs(_) => own / peer,
            Self::Latency => peer / own,
        }
    }
}

fn row_text(args: &str, count: Count, own: &[Figures], peers: &[Figures]) -> String {
    let range = |figures: &[Figures], get: fn(&Figures) -> f64| {
        Range::of(figures.iter().map(get).collect())
    };
    let counted = range(own, |figures| figures.counted);
    let peer = range(peers, |figures| figures.counted);
    let (peer_text, ratio) = match peers {
        [] => (String::new(), String::new()),
        _ => (
            peer.text(),
            format!("{:.1}", count.ratio(counted.median, peer.median)),
        ),
    };
    format!(
        "| `bench {args}` | {} | {} | {:.2} ms | {:.1} ms | {peer_text} | {ratio} |",
        count.unit(),
        counted.text(),
        range(own, |figures| figures.p50_ms).median,
        range(own, |figures| figures.p99_ms).median,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_medians_and_the_ratio_to_the_other_system() {
        let printed = |n: u32| {
            format!("{{\"steps_per_s\": {n}, \"runs_per_s\": 1, \"p50_ms\": {n}.5, \"p99_ms\": 9}}")
        };
        let own = [3000, 1000, 2000].map(|n| parse_own(&printed(n), Count::Steps).unwrap());
        let line = "warm\npeer=x steps_per_s=500 runs_per_s=50 p50_ms=7.5 p99_ms=8\n";
        let peers = [parse_peer(line, Count::Steps).unwrap()];
        assert_eq!(
            row_text("steps", Count::Steps, &own, &peers),
            "| `bench steps` | steps | 2000 (1000–3000) | 2000.50 ms | 9.0 ms | 500.00 (500.00–500.00) | 4.0 |"
        );
        assert_eq!(
            row_text("steps", Count::Steps, &own, &[]),
            "| `bench steps` | steps | 2000 (1000–3000) | 2000.50 ms | 9.0 ms |  |  |"
        );
        assert!(parse_peer("steps_per_s=5", Count::Steps).is_err());
    }

    #[test]
    fn a_latency_is_better_if_it_is_lower() {
        let own = [parse_own(r#"{"p50_ms": 2, "p99_ms": 9}"#, Count::Latency).unwrap()];
        let peers = [parse_peer("steps_per_s=24 p50_ms=8 p99_ms=60", Count::Latency).unwrap()];
        let row = row_text("signals", Count::Latency, &own, &peers);
        assert!(row.ends_with("| 8.00 (8.00–8.00) | 4.0 |"), "{row}");
    }
}
