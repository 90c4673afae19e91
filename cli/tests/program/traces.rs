//! A run is one trace in OpenTelemetry, however many workers execute it.
//!
//! A collector in this test receives the spans.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use holdfast::{Cx, Fail, Signal, Status, Step, StepCx, StepError, Worker, Workflow};
use opentelemetry_proto::tonic::{
    collector::trace::v1::{
        ExportTraceServiceRequest, ExportTraceServiceResponse,
        trace_service_server::{TraceService, TraceServiceServer},
    },
    common::v1::any_value::Value,
    trace::v1::{Span, status::StatusCode},
};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, transport::Server};

use crate::support::{ClusterOptions, TIMEOUT, TestCluster, is_first, record, worker_client};

const ORDER: Workflow<u32, String> = Workflow::new("order");
const PAY: Step<u32, String> = Step::new("pay");
const SHIP: Step<u32, String> = Step::new("ship");
const HELD: Workflow<(), ()> = Workflow::new("held");
const HOLD: Step<(), ()> = Step::new("hold");
const APPROVAL: Signal<bool> = Signal::new("approval");

/// The span in which the run is started.
const CALLER: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

async fn order(cx: Cx, n: u32) -> Result<String, Fail> {
    cx.step(PAY, n).await?;
    cx.wait(APPROVAL).await?;
    Ok(cx.step(SHIP, n).await?)
}

/// The first attempt fails.
async fn pay(cx: StepCx, _: u32) -> Result<String, StepError> {
    record(&cx, "pay");
    if is_first("paid") {
        return Err(StepError::retryable("not now"));
    }
    Ok(cx.traceparent())
}

async fn ship(cx: StepCx, _: u32) -> Result<String, StepError> {
    Ok(cx.traceparent())
}

async fn held(cx: Cx, (): ()) -> Result<(), Fail> {
    cx.step(HOLD, ()).await?;
    Ok(())
}

async fn hold(cx: StepCx, (): ()) -> Result<(), StepError> {
    record(&cx, "hold");
    cx.cancelled().await;
    Err(StepError::Stopped)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let worker = Worker::new(&client, "orders").workflow(ORDER, order);
    let worker = worker.step(PAY, pay).step(SHIP, ship);
    let worker = worker.workflow(HELD, held).step(HOLD, hold);
    worker.run().await.unwrap();
}

/// Keeps the spans that it receives, each with the name of the service that sent it.
#[derive(Clone, Default)]
pub struct Collector(Arc<Mutex<Vec<(String, Span)>>>);

impl Collector {
    /// Returns the collector and its address.
    pub async fn start() -> (Self, String) {
        let collector = Self::default();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let server = Server::builder().add_service(TraceServiceServer::new(collector.clone()));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        (collector, address)
    }

    fn spans(&self) -> Vec<(String, Span)> {
        self.0.lock().unwrap().clone()
    }

    /// The runs of the workflow `held` that have a span, with their statuses, sorted by id.
    fn held_runs(&self) -> Vec<(String, String)> {
        let spans = self.spans();
        let spans = spans.iter().filter(|(_, span)| span.name == "held");
        let runs = spans.map(|(_, span)| (attribute(span, "run"), attribute(span, "status")));
        let mut runs: Vec<_> = runs.collect();
        runs.sort();
        runs
    }
}

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, tonic::Status> {
        for part in request.into_inner().resource_spans {
            let attributes = part.resource.unwrap_or_default().attributes.into_iter();
            let mut names = attributes.filter(|attribute| attribute.key == "service.name");
            let service = text(names.next().and_then(|name| name.value?.value));
            let spans = part.scope_spans.into_iter().flat_map(|scope| scope.spans);
            let spans = spans.map(|span| (service.clone(), span));
            self.0.lock().unwrap().extend(spans);
        }
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

fn text(value: Option<Value>) -> String {
    match value {
        Some(Value::StringValue(text)) => text,
        other => panic!("{other:?}"),
    }
}

fn traceparent(trace: &[u8], span: &[u8]) -> String {
    let trace = u128::from_be_bytes(trace.try_into().unwrap());
    let span = u64::from_be_bytes(span.try_into().unwrap());
    format!("00-{trace:032x}-{span:016x}-01")
}

/// The attribute `holdfast.NAME`.
fn attribute(span: &Span, name: &str) -> String {
    let key = format!("holdfast.{name}");
    let attribute = span.attributes.iter().find(|a| a.key == key).unwrap();
    text(attribute.value.clone().and_then(|any| any.value))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_executed_by_two_workers_is_one_trace() {
    let (collector, address) = Collector::start().await;
    let test = TestCluster::start(ClusterOptions {
        nodes: 1,
        ..ClusterOptions::default()
    })
    .await;
    let env = [("OTEL_EXPORTER_OTLP_ENDPOINT", address.as_str())];
    let first = test.worker_with_env("orders", "first", &env);
    test.wait_served("order", 1).await;
    let start = test.client.start(ORDER, "order-1", 1);
    let run = start.traceparent(CALLER).await.unwrap();
    test.wait_until("the second attempt to pay", async |test| {
        (test.records().count("order-1", "pay") == 2).then_some(())
    })
    .await;
    test.wait_status("order-1", Status::Waiting).await;
    first.stop(TIMEOUT).await.unwrap();
    let env = [env[0], ("OTEL_SERVICE_NAME", "second")];
    let second = test.worker_with_env("orders", "second", &env);
    run.signal(APPROVAL, true).await.unwrap();
    let ship_traceparent = run.result_within(TIMEOUT).await.unwrap();
    // The client may receive the result before the worker sends the last span.
    test.wait_until("all spans", async |_| {
        (collector.spans().len() >= 4).then_some(())
    })
    .await;
    second.stop(TIMEOUT).await.unwrap();

    let spans = collector.spans();
    let names: Vec<_> = spans
        .iter()
        .map(|(service, span)| (service.as_str(), span.name.as_str()))
        .collect();
    assert_eq!(
        names,
        [
            ("orders", "pay"),
            ("orders", "pay"),
            ("second", "ship"),
            ("second", "order")
        ]
    );
    let spans: Vec<Span> = spans.into_iter().map(|(_, span)| span).collect();
    let [failed, paid, shipped, root] = &spans[..] else {
        unreachable!("the number of spans was checked above");
    };
    assert!(spans.iter().all(|span| span.trace_id == root.trace_id));
    assert_eq!(traceparent(&root.trace_id, &root.parent_span_id), CALLER);
    for attempt in [failed, paid, shipped] {
        assert_eq!(attempt.parent_span_id, root.span_id);
        assert!(attempt.start_time_unix_nano >= root.start_time_unix_nano);
        assert!(attempt.end_time_unix_nano <= root.end_time_unix_nano);
    }
    assert_eq!(
        [failed, paid].map(|span| attribute(span, "outcome")),
        ["retryable", "done"]
    );
    let status = |span: &Span| span.status.as_ref().unwrap().code();
    assert_eq!(status(failed), StatusCode::Error);
    assert_eq!(status(root), StatusCode::Ok);
    // A step passes its own span to the services that it calls.
    let expected = traceparent(&shipped.trace_id, &shipped.span_id);
    assert_eq!(ship_traceparent, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_that_is_cancelled_terminated_or_times_out_also_has_one_span() {
    let (collector, address) = Collector::start().await;
    let env = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", address.as_str()),
        ("OTEL_BSP_SCHEDULE_DELAY", "50"),
    ];
    let test = TestCluster::start(ClusterOptions {
        nodes: 1,
        env: &env,
        ..ClusterOptions::default()
    })
    .await;
    let name = ("OTEL_RESOURCE_ATTRIBUTES", "service.name=shop");
    let worker = test.worker_with_env("orders", "only", &[env[0], env[1], name]);
    test.wait_served("held", 1).await;
    let late = test.client.start(HELD, "late", ());
    late.timeout(Duration::from_secs(1)).await.unwrap();
    for (id, status) in [
        ("wrong", Status::Terminated),
        ("unwanted", Status::Cancelled),
    ] {
        let run = test.client.start(HELD, id, ()).await.unwrap();
        test.wait_recorded(id, "hold").await;
        match status {
            Status::Cancelled => run.cancel("not needed").await.unwrap(),
            _ => run.terminate("wrong data").await.unwrap(),
        };
        test.wait_status(id, status).await;
    }
    let expected = [
        ("late", "timed_out"),
        ("unwanted", "cancelled"),
        ("wrong", "terminated"),
    ];
    test.wait_until("three spans", async |_| {
        (collector.held_runs().len() >= expected.len()).then_some(())
    })
    .await;
    worker.stop(TIMEOUT).await.unwrap(); // The worker sends all remaining spans first.
    let expected = expected.map(|(run, status)| (run.to_owned(), status.to_owned()));
    assert_eq!(collector.held_runs(), expected);
    let spans = collector.spans().into_iter();
    let mut services: Vec<String> = spans
        .filter(|(_, span)| span.name == "hold")
        .map(|(service, _)| service)
        .collect();
    services.dedup();
    assert_eq!(services, ["shop"], "the name in the environment counts");
}
