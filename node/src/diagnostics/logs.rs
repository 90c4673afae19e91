//! Writes the log of the process to standard error, with a filter that can change while it runs.

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    io::IsTerminal,
    panic::PanicHookInfo,
    sync::OnceLock,
};

use tracing_subscriber::{
    EnvFilter, Registry, fmt, fmt::writer::MakeWriterExt, layer::SubscriberExt, reload,
    util::SubscriberInitExt,
};

use holdfast_proto::stderr;

use super::recent_log;
use crate::settings::{LogFormat, Settings};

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
    let parsed = parse_filter(filter)?;
    if let Some(handle) = LOG_FILTER.get() {
        handle
            .reload(parsed)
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
