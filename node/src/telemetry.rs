//! Logs, metrics and health checks, with `/metrics`, `/livez` and `/readyz` on the admin port.
//!
//! The names of metrics start with `holdfast_` and end in their unit. Run ids, inputs and outputs are never labels.

pub mod catalogue;
mod process;
pub mod recent_log;
pub(crate) mod recent_trouble;

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    io::IsTerminal,
    net::SocketAddr,
    panic::PanicHookInfo,
    sync::{Arc, OnceLock},
    time::Duration,
};

use axum::{
    Router,
    extract::{Query, State},
    http::{Method, StatusCode},
    routing::get,
};
use futures::future::BoxFuture;
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use tokio::sync::watch;
use tracing_subscriber::{
    EnvFilter, Registry, fmt, fmt::writer::MakeWriterExt, layer::SubscriberExt, reload,
    util::SubscriberInitExt,
};

use holdfast_proto::stderr;

use self::catalogue::Kind;
use crate::{
    api::work::PROTOCOLS,
    settings::{LogFormat, Settings, TlsSettings},
};

#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error(
        "telemetry.log = {filter:?} is not a valid log filter ({cause}); use for example info, or info,holdfast_raft=warn"
    )]
    Filter { filter: String, cause: String },
}

static LOG_FILTER: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// Starts to write logs to standard error. Only the first call in a process has an effect.
pub fn init_logs(settings: &Settings) -> Result<(), LogError> {
    let (filter, handle) = reload::Layer::new(parse_filter(&settings.log)?);
    let is_terminal = std::io::stderr().is_terminal();
    let subscriber = tracing_subscriber::registry().with(filter);
    let lines = fmt::layer()
        .with_writer((|| stderr::Writer).and(|| recent_log::Writer))
        .with_target(false);
    let is_text = match settings.log_format {
        LogFormat::Auto => is_terminal,
        LogFormat::Text => true,
        LogFormat::Json => false,
    };
    let installed = if is_text {
        subscriber.with(lines.with_ansi(is_terminal)).try_init()
    } else {
        subscriber.with(lines.json().flatten_event(true)).try_init()
    };
    // An error means that there is a subscriber already, from a test or from another node in this process.
    if installed.is_ok() {
        LOG_FILTER.get_or_init(|| handle);
        std::panic::set_hook(Box::new(report_panic));
    }
    Ok(())
}

/// The usual hook would wait for standard error, and a node survives the panic of a command.
fn report_panic(panic: &PanicHookInfo<'_>) {
    let (thread, backtrace) = (std::thread::current(), Backtrace::capture());
    let mut text = format!(
        "thread '{}' {panic}\n",
        thread.name().unwrap_or("<unnamed>")
    );
    if backtrace.status() == BacktraceStatus::Captured {
        text += &backtrace.to_string();
    }
    stderr::write(text.as_bytes());
}

/// Replaces the filter of [`init_logs`]. A program that has installed another subscriber keeps its own.
pub(crate) fn set_log_filter(filter: &str) -> Result<(), LogError> {
    let filter = parse_filter(filter)?;
    if let Some(handle) = LOG_FILTER.get() {
        handle
            .reload(filter)
            .expect("the subscriber of the process is never dropped");
    }
    Ok(())
}

fn parse_filter(filter: &str) -> Result<EnvFilter, LogError> {
    EnvFilter::try_new(filter).map_err(|cause| LogError::Filter {
        filter: filter.to_owned(),
        cause: cause.to_string(),
    })
}

/// From 50 µs, which is less than one sync, to 10 s, which is more than any timeout of the server.
const SECONDS: [f64; 17] = [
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
pub fn metrics() -> Option<PrometheusHandle> {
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
    metrics::gauge!("holdfast_build_info", "version" => version, "revision" => revision, "protocol" => PROTOCOLS.end().to_string()).set(1.0);
    Some(handle)
}

/// Registers the help texts that `/metrics` shows.
pub(crate) fn describe() {
    for metric in catalogue::SECTIONS.iter().flat_map(|(_, metrics)| *metrics) {
        let (name, help) = (metric.name, metric.help());
        match metric.kind {
            Kind::Counter => metrics::describe_counter!(name, help),
            Kind::Gauge => metrics::describe_gauge!(name, help),
            Kind::Histogram => metrics::describe_histogram!(name, help),
        }
    }
}

/// The 99th percentile of the time that a sync of the log has taken since the process started: the upper bound of its
/// bucket, rounded up to milliseconds. It is 0 if there was no sync.
pub fn fsync_p99_ms() -> u32 {
    p99_ms(&sync_buckets())
}

/// The upper bound of a bucket of a histogram, and its count.
type Bucket = (f64, f64);

fn sync_buckets() -> Vec<Bucket> {
    let text = metrics().map(|handle| handle.render()).unwrap_or_default();
    buckets(&text, "holdfast_log_fsync_duration_seconds_bucket")
}

/// Reads a histogram in the format of `/metrics`: `NAME{le="0.005"} 17`, where each bucket includes all shorter ones.
fn buckets(text: &str, name: &str) -> Vec<Bucket> {
    let buckets = text.lines().filter_map(|line| {
        let (bound, count) = line
            .strip_prefix(name)?
            .split_once("le=\"")?
            .1
            .split_once("\"} ")?;
        Some((
            bound.parse::<f64>().ok()?,
            count.trim().parse::<f64>().ok()?,
        ))
    });
    buckets.collect()
}

fn p99_ms(buckets: &[Bucket]) -> u32 {
    let total = buckets.last().map_or(0.0, |(_, count)| *count);
    let percentile = buckets
        .iter()
        .find(|(_, count)| total > 0.0 && *count >= total * 0.99);
    // The last bucket has no upper bound, so it counts as the one before.
    let longest = SECONDS[SECONDS.len() - 1];
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "from 1 to 10,000"
    )]
    percentile.map_or(0, |(bound, _)| (bound.min(longest) * 1_000.0).ceil() as u32)
}

/// The result of one check of `/readyz`.
#[derive(Debug, Clone)]
pub struct Check {
    pub name: String,
    pub problem: Option<String>,
}

/// What the admin port needs from the node.
pub trait Probes: Send + Sync + 'static {
    fn ready(&self) -> Vec<Check>;
    /// Whether the node leads a partition.
    fn leads(&self) -> bool;
    /// Updates the gauges that are read only when `/metrics` is requested.
    fn refresh(&self) -> BoxFuture<'_, ()>;
}

#[derive(Clone)]
struct Admin {
    probes: Arc<dyn Probes>,
}

/// Answers the requests on the admin port.
pub(crate) fn router(probes: Arc<dyn Probes>) -> Router {
    Router::new()
        .route("/metrics", get(render))
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .fallback(unknown_path)
        .with_state(Admin { probes })
}

const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

/// Moves recorded values into the buckets of their histograms until `stop` is set. Without this the recorder grows
/// while `/metrics` is not requested.
pub(crate) async fn upkeep(mut stop: watch::Receiver<bool>) {
    let mut sampler = recent_trouble::Sampler::new();
    while crate::stop::continues_after(UPKEEP_INTERVAL, &mut stop).await {
        sampler.sample();
        if let Some(handle) = metrics() {
            handle.run_upkeep();
        }
    }
}

/// People often look for the API or the console on this port. A gRPC client would read the text as a message.
async fn unknown_path(method: Method) -> (StatusCode, &'static str) {
    let text = if method == Method::GET {
        "this port has /metrics, /livez and /readyz; the API and the console are on another one, which is 7100 by default\n"
    } else {
        ""
    };
    (StatusCode::NOT_FOUND, text)
}

async fn render(State(admin): State<Admin>) -> String {
    admin.probes.refresh().await;
    render_metrics()
}

/// All metrics, in the text format of Prometheus.
pub fn render_metrics() -> String {
    process::refresh();
    metrics::counter!("holdfast_log_lines_dropped_total").absolute(stderr::dropped_lines());
    metrics().map(|handle| handle.render()).unwrap_or_default()
        + &crate::metrics::gauges::NAMED_GAUGES.render()
}

/// Answers `/readyz`. With `?leader=true` only a leader is ready. `?verbose` also lists the checks that passed.
async fn ready(
    State(admin): State<Admin>,
    Query(parameters): Query<Vec<(String, String)>>,
) -> (StatusCode, String) {
    let has = |name: &str| {
        let mut parameters = parameters.iter();
        parameters.any(|(other, value)| other == name && value != "false")
    };
    let mut checks = admin.probes.ready();
    if has("leader") {
        let problem = (!admin.probes.leads()).then(|| "this node leads no partition".to_owned());
        checks.push(Check {
            name: "leader".to_owned(),
            problem,
        });
    }
    let is_ready = checks.iter().all(|check| check.problem.is_none());
    let mut text = String::new();
    for Check { name, problem } in checks {
        match problem {
            Some(problem) => text += &["[-] ", &name, ": ", &problem, "\n"].concat(),
            None if has("verbose") => text += &["[+] ", &name, "\n"].concat(),
            None => {}
        }
    }
    if is_ready {
        text.push_str("ready\n");
        (StatusCode::OK, text)
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, text)
    }
}

/// Logs that the node has started, with its addresses, and warns about unsafe ones.
pub fn log_start(settings: &Settings, api: SocketAddr, peer: SocketAddr, admin: SocketAddr) {
    tracing::info!(
        node = settings.node,
        version = env!("CARGO_PKG_VERSION"),
        optimized = !cfg!(debug_assertions),
        data = %settings.data.display(),
        %api,
        %peer,
        %admin,
        "started"
    );
    if let Some(problem) = settings.timing_problem() {
        tracing::warn!("{problem}");
    }
    if settings.recovery_key.is_some() {
        tracing::warn!(
            "access.recovery_key is set, so this node accepts an admin key that `holdfast key list` does not show; create another admin key \
             with it, then remove the setting"
        );
    }
    warn_about_access(settings, api);
}

/// Warns if other machines reach more than they should, and says what to do.
fn warn_about_access(settings: &Settings, api: SocketAddr) {
    if settings.is_exposed() {
        tracing::warn!(
            "insecure: connections are not encrypted, and without API keys anyone who can reach this node has full control of the cluster; \
             create certificates with `holdfast cert`, then set tls.mode = accept on all nodes, and tls.mode = require at the end"
        );
        return;
    }
    let accepts_anyone = |tls: &TlsSettings| !tls.needs_client_certificates;
    if !api.ip().is_loopback() && settings.tls.as_ref().is_some_and(accepts_anyone) {
        tracing::warn!(
            %api,
            "without API keys, any program that can reach the API has full control of the cluster; create them with `holdfast key create`, or \
             set tls.clients = certificate to accept only clients with a certificate"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_99th_percentile_is_the_upper_bound_of_its_bucket() {
        let text = "# TYPE s histogram\ns_bucket{le=\"0.001\"} 98\ns_bucket{le=\"0.0025\"} 99\ns_bucket{le=\"+Inf\"} 100\ns_sum 1\n";
        assert_eq!(p99_ms(&buckets(text, "s_bucket")), 3);
        assert_eq!(
            p99_ms(&buckets("s_bucket{le=\"+Inf\"} 1", "s_bucket")),
            10_000
        );
        assert_eq!(p99_ms(&buckets("s_bucket{le=\"+Inf\"} 0", "s_bucket")), 0);
        assert_eq!(p99_ms(&buckets("", "s_bucket")), 0);
    }
}
