//! The recorder that keeps the metrics of the process, and renders them for Prometheus.

use std::{sync::OnceLock, time::Duration};

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use tokio::sync::watch;

use holdfast_proto::stderr;

use super::{
    catalogue::{self, Kind},
    gauges::NAMED_GAUGES,
    process,
};
use crate::{api::work::PROTOCOL, diagnostics::recent_trouble};

/// From 50 µs, which is less than one sync, to 10 s, which is more than any timeout of the server.
pub(super) const SECONDS: [f64; 17] = [
    0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5,
    1.0, 2.5, 5.0, 10.0,
];
/// From 10 ms to a month, because runs can wait for people.
const RUN_SECONDS: [f64; 10] = [
    0.01,
    0.1,
    1.0,
    10.0,
    60.0,
    600.0,
    3_600.0,
    86_400.0,
    604_800.0,
    2_592_000.0,
];
/// Up to the size of a full log entry.
const COUNTS: [f64; 10] = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0];
/// From the journal of a short run to the largest one.
const JOURNAL_ROWS: [f64; 8] = [4.0, 16.0, 64.0, 256.0, 1_000.0, 4_000.0, 10_000.0, 50_000.0];
/// From 1 KiB to 1 GiB.
const BYTES: [f64; 6] = [
    1024.0,
    32_768.0,
    1_048_576.0,
    33_554_432.0,
    268_435_456.0,
    1_073_741_824.0,
];

static METRICS: OnceLock<Option<PrometheusHandle>> = OnceLock::new();

/// The metrics recorder of this process, or nothing if the program has installed another one.
pub fn handle() -> Option<PrometheusHandle> {
    METRICS.get_or_init(install).clone()
}

fn install() -> Option<PrometheusHandle> {
    let suffix = |suffix: &str| Matcher::Suffix(suffix.to_owned());
    let runs = Matcher::Full("holdfast_run_duration_seconds".to_owned());
    let journals = Matcher::Full("holdfast_journal_entries".to_owned());
    let builder = PrometheusBuilder::new()
        .set_buckets_for_metric(runs, &RUN_SECONDS)
        .and_then(|b| b.set_buckets_for_metric(journals, &JOURNAL_ROWS))
        .and_then(|b| b.set_buckets_for_metric(suffix("_seconds"), &SECONDS))
        .and_then(|b| b.set_buckets_for_metric(suffix("_commands"), &COUNTS))
        .and_then(|b| b.set_buckets_for_metric(suffix("_entries"), &COUNTS))
        .and_then(|b| b.set_buckets_for_metric(suffix("_bytes"), &BYTES))
        .expect("no list of buckets is empty");
    let handle = builder.install_recorder().ok()?;
    describe();
    let version = env!("CARGO_PKG_VERSION");
    let revision = option_env!("HOLDFAST_REVISION").unwrap_or_default();
    metrics::gauge!("holdfast_build_info", "version" => version, "revision" => revision, "protocol" => PROTOCOL.to_string()).set(1.0);
    Some(handle)
}

/// Registers the help texts that `/metrics` shows.
pub(super) fn describe() {
    for metric in catalogue::SECTIONS.iter().flat_map(|(_, metrics)| *metrics) {
        let (name, help) = (metric.name, metric.help());
        match metric.kind {
            Kind::Counter => metrics::describe_counter!(name, help),
            Kind::Gauge => metrics::describe_gauge!(name, help),
            Kind::Histogram => metrics::describe_histogram!(name, help),
        }
    }
}

const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

/// Moves recorded values into the buckets of their histograms until `stop` is set. Without this the recorder grows
/// while `/metrics` is not requested.
pub(crate) async fn upkeep(mut stop: watch::Receiver<bool>) {
    let mut sampler = recent_trouble::Sampler::new();
    while crate::stop::continues_after(UPKEEP_INTERVAL, &mut stop).await {
        sampler.sample();
        if let Some(handle) = handle() {
            handle.run_upkeep();
        }
    }
}

/// All metrics, in the text format of Prometheus.
pub fn render() -> String {
    process::refresh();
    metrics::counter!("holdfast_log_lines_dropped_total").absolute(stderr::dropped_lines());
    handle().map_or_default(|handle| handle.render()) + &NAMED_GAUGES.render()
}
