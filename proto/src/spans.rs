//! Sends one trace for each run to an OpenTelemetry collector, if `OTEL_EXPORTER_OTLP_ENDPOINT` names one.
//!
//! Spans never contain inputs, outputs or error texts. If the span that started a run is not
//! sampled, the run sends no spans.

use std::{
    fmt::Display,
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use opentelemetry::{
    InstrumentationScope, KeyValue,
    trace::{SpanContext, SpanId, SpanKind, Status, TraceFlags, TraceId, TraceState},
};
use opentelemetry_otlp::SpanExporter;
use opentelemetry_sdk::{
    Resource,
    error::OTelSdkResult,
    trace::{BatchConfig, BatchSpanProcessor, SpanData, SpanEvents, SpanLinks, SpanProcessor},
};

use crate::{
    trace::{Trace, TraceOrigin},
    v1::{self, attempt_outcome::Kind},
};

/// Spans are sent if one of these is set.
const ENDPOINT_VARIABLES: [&str; 2] = [
    "OTEL_EXPORTER_OTLP_ENDPOINT",
    "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT",
];
const SERVICE_NAME_VARIABLE: &str = "OTEL_SERVICE_NAME";
/// A process that ends waits at most this long for its last spans to be sent.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// An attempt at a step that has ended.
pub struct AttemptSpan<'a> {
    pub trace: Trace,
    pub run: &'a str,
    pub step: &'a str,
    pub grant: &'a v1::Grant,
    pub began: SystemTime,
    pub kind: &'a Kind,
    /// The outcome in one word.
    pub outcome: &'static str,
}

/// One generation of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunSpan {
    pub run: String,
    pub origin: TraceOrigin,
    pub workflow: String,
    pub version: u32,
    pub started_unix_ms: u64,
}

/// Sends spans in batches, in the background.
pub struct Spans(BatchSpanProcessor);

impl Spans {
    /// Returns nothing if no collector is configured. If the configuration is invalid, it also calls
    /// `report`, as it does when exports begin to fail.
    ///
    /// It must be called on a Tokio runtime. The service is named `service` unless the
    /// environment has another name.
    pub fn from_env(service: &str, report: fn(&str)) -> Option<Self> {
        let is_set = |name: &&str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        ENDPOINT_VARIABLES.iter().find(|name| is_set(name))?;
        let exporter = match SpanExporter::builder().with_tonic().build() {
            Ok(exporter) => exporter,
            Err(cause) => {
                report(&problem(&cause));
                return None;
            }
        };
        let mut resource = Resource::builder();
        let attributes = std::env::var("OTEL_RESOURCE_ATTRIBUTES").unwrap_or_default();
        let has_service_name = attributes
            .split(',')
            .any(|attribute| attribute.trim_start().starts_with("service.name="));
        if !is_set(&SERVICE_NAME_VARIABLE) && !has_service_name {
            resource = resource.with_service_name(service.to_owned());
        }
        let exporter = ReportingExporter {
            exporter,
            report,
            is_failing: AtomicBool::new(false),
        };
        let mut processor = BatchSpanProcessor::new(exporter, BatchConfig::default());
        processor.set_resource(&resource.build());
        Some(Self(processor))
    }

    pub fn send_attempt(&self, attempt: &AttemptSpan<'_>) {
        let attributes = vec![
            KeyValue::new("holdfast.run", attempt.run.to_owned()),
            KeyValue::new("holdfast.step", attempt.step.to_owned()),
            KeyValue::new("holdfast.entry", i64::from(attempt.grant.entry)),
            KeyValue::new("holdfast.attempt", i64::from(attempt.grant.attempt)),
            KeyValue::new("holdfast.fence", attempt.grant.fence.cast_signed()),
            KeyValue::new("holdfast.outcome", attempt.outcome),
        ];
        let status = match attempt.kind {
            Kind::Done(_) | Kind::Absent(_) => Status::Ok,
            Kind::Stopped(_) => Status::Unset,
            _ => Status::error(attempt.outcome),
        };
        self.send(Span {
            trace: attempt.trace,
            id: attempt.trace.attempt_span(attempt.grant.fence),
            parent: attempt.trace.enclosing_span,
            name: attempt.step,
            began: attempt.began,
            ended: SystemTime::now(),
            attributes,
            status,
        });
    }

    /// Sends the span of a run that has ended, or whose function has returned. `status` is the
    /// status in lower case.
    pub fn send_run(&self, run: &RunSpan, ended: SystemTime, status: &'static str) {
        let trace = run.origin.trace(&run.run);
        let attributes = vec![
            KeyValue::new("holdfast.run", run.run.clone()),
            KeyValue::new("holdfast.generation", i64::from(run.origin.generation)),
            KeyValue::new("holdfast.workflow", run.workflow.clone()),
            KeyValue::new("holdfast.version", i64::from(run.version)),
            KeyValue::new("holdfast.status", status),
        ];
        let status = match status {
            "completed" => Status::Ok,
            "cancelled" => Status::Unset, // a user asked for it, so it is no error
            other => Status::error(other),
        };
        self.send(Span {
            trace,
            id: trace.run_span,
            parent: trace.parent.map_or(0, crate::trace::SpanContext::span),
            name: &run.workflow,
            began: UNIX_EPOCH + Duration::from_millis(run.started_unix_ms),
            ended,
            attributes,
            status,
        });
    }

    fn send(&self, span: Span<'_>) {
        if !span.trace.is_sampled() {
            return;
        }
        let trace_id = TraceId::from_bytes(span.trace.id.to_be_bytes());
        let state = TraceState::default();
        self.0.on_end(SpanData {
            span_context: SpanContext::new(
                trace_id,
                span_id(span.id),
                TraceFlags::SAMPLED,
                false,
                state,
            ),
            parent_span_id: span_id(span.parent),
            parent_span_is_remote: true,
            span_kind: SpanKind::Internal,
            name: span.name.to_owned().into(),
            start_time: span.began,
            end_time: span.ended.max(span.began),
            attributes: span.attributes,
            dropped_attributes_count: 0,
            events: SpanEvents::default(),
            links: SpanLinks::default(),
            status: span.status,
            instrumentation_scope: InstrumentationScope::builder("holdfast")
                .with_version(env!("CARGO_PKG_VERSION"))
                .build(),
        });
    }

    /// Sends the remaining spans. This blocks the thread.
    pub fn finish(&self) {
        if let Err(cause) = self.0.shutdown_with_timeout(SHUTDOWN_TIMEOUT) {
            tracing::warn!(%cause, "the last spans could not be sent");
        }
    }
}

/// The library reports its errors only to `tracing`, which Python and TypeScript programs do not see.
#[derive(Debug)]
struct ReportingExporter {
    exporter: SpanExporter,
    report: fn(&str),
    is_failing: AtomicBool,
}

impl opentelemetry_sdk::trace::SpanExporter for ReportingExporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let result = self.exporter.export(batch).await;
        let was_failing = self.is_failing.swap(result.is_err(), Ordering::Relaxed);
        if let (Err(cause), false) = (&result, was_failing) {
            (self.report)(&problem(cause));
        }
        result
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.exporter.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.exporter.set_resource(resource);
    }
}

fn problem(cause: &impl Display) -> String {
    format!(
        "cannot send traces: {cause}; only OTLP over gRPC is supported, so check the OTEL_EXPORTER_OTLP_ variables: the usual port is 4317, whereas 4318 is for HTTP"
    )
}

struct Span<'a> {
    trace: Trace,
    id: u64,
    /// The id of the parent span, or 0.
    parent: u64,
    name: &'a str,
    began: SystemTime,
    ended: SystemTime,
    attributes: Vec<KeyValue>,
    status: Status,
}

fn span_id(id: u64) -> SpanId {
    SpanId::from_bytes(id.to_be_bytes())
}
