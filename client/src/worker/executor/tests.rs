//! Attempts: one for each fence, each reported with the right outcome.

mod leases;
mod overdue;
mod values;

use futures::FutureExt;
use holdfast_proto::trace::TraceOrigin;
use tokio::sync::mpsc::UnboundedReceiver;

use super::*;
use crate::{
    codec::{Codec, tests::Inverted},
    cx::{self, StepBody},
    error::ResultExt,
    notice::tests::EventLog,
    worker::{lease_watchdog::LeaseWatchdog, messages::RunKey},
};

const MINUTE: Duration = Duration::from_secs(60);

/// An executor, and what it sends to the node of partition 1.
struct Bench {
    executor: Executor,
    lease_times: LeaseTimes,
    sent: UnboundedReceiver<ToNode>,
    free_slots: Arc<AtomicI64>,
}

impl Bench {
    fn new() -> Self {
        Self::with(Payloads::default())
    }

    fn with(payloads: Payloads) -> Self {
        let (nodes, mut receivers) = NodeSender::new(2);
        let (drivers, _) = DriverSender::new();
        let free_slots = Arc::new(AtomicI64::new(64));
        let lease_times = LeaseTimes::new(2);
        let app = App::new("the shop".to_owned());
        let executor = Executor::new(
            Some(app),
            Arc::clone(&free_slots),
            lease_times.clone(),
            nodes,
            drivers,
            None,
            payloads,
        );
        Self {
            executor,
            lease_times,
            sent: receivers.swap_remove(0),
            free_slots,
        }
    }

    fn start<F, Fut>(&self, grant: v1::Grant, body: F)
    where
        F: Fn(StepCx) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = StepResult<Bytes>> + Send + 'static,
    {
        let body = StepBody::new("pay", move |cx| body(cx).boxed());
        self.executor.start(assignment(1, grant, body));
    }

    /// The outcome of the next attempt that ends.
    async fn outcome(&mut self) -> Kind {
        loop {
            if let ToNode::Report(report) = self.sent.recv().await.unwrap() {
                return report.outcome.unwrap().kind.unwrap();
            }
        }
    }

    /// The progress that an attempt sends next.
    async fn progress(&mut self) -> v1::Progress {
        let ToNode::Progress(progress) = self.sent.recv().await.unwrap() else {
            panic!("the next message is not progress");
        };
        progress
    }

    /// Answers the next value that an attempt saves.
    async fn answer_save(&mut self, outcome: v1::SaveOutcome) -> v1::Save {
        let ToNode::Save(save, answer) = self.sent.recv().await.unwrap() else {
            panic!("no value is saved");
        };
        let answered = v1::Saved {
            outcome: outcome.into(),
            detail: "the disk is full".to_owned(),
            ..Default::default()
        };
        answer.send(answered).unwrap();
        save
    }

    fn watchdog(&self, on_overrun: impl Fn(Vec<String>) + Send + Sync + 'static) -> LeaseWatchdog {
        LeaseWatchdog {
            partition: 1,
            lease_times: self.lease_times.clone(),
            executor: self.executor.clone(),
            is_of_guest: false,
            stuck: CancellationToken::new(),
            closing: CancellationToken::new(),
            closed: CancellationToken::new(),
            on_overrun: Arc::new(on_overrun),
        }
    }
}

fn assignment(partition: u32, grant: v1::Grant, body: StepBody) -> Assignment {
    Assignment {
        run: RunKey::new(partition, "order-7".to_owned()),
        trace_origin: TraceOrigin::default(),
        grant,
        body,
        assigned_by: AssignedBy::Node,
        saved_by_step: Bytes::new(),
        #[cfg(feature = "host")]
        usage: crate::host::usage::Usage::default(),
        output_of_step: None,
        read_output: Kind::Done,
    }
}

fn grant(fence: u64) -> v1::Grant {
    v1::Grant {
        entry: 3,
        fence,
        attempt: 2,
        idempotency_key: "hf-order-7-3".to_owned(),
        ..Default::default()
    }
}

fn stopped() -> Kind {
    Kind::Stopped(v1::Empty {})
}

async fn never() -> StepResult<Bytes> {
    std::future::pending().await
}

fn terminal_code(outcome: &Kind) -> &str {
    match outcome {
        Kind::Terminal(failure) => &failure.code,
        other => panic!("{other:?} is not terminal"),
    }
}

/// Why a step that is done is left to a person.
fn unsure_text(outcome: Kind) -> String {
    match outcome {
        Kind::Unsure(doubt) => doubt.message,
        other => panic!("{other:?} is not left to a person"),
    }
}

#[tokio::test]
async fn a_fence_starts_one_attempt_until_its_report_is_answered() {
    let mut bench = Bench::new();
    let started = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&started);
    let body = StepBody::new("pay", move |_| {
        counter.fetch_add(1, Ordering::Relaxed);
        async { Ok(Bytes::new()) }.boxed()
    });
    let start = |partition, fence| {
        let assignment = assignment(partition, grant(fence), body.clone());
        bench.executor.start(assignment);
    };
    start(1, 9);
    start(1, 9); // while the first one runs
    bench.executor.idle().await;
    start(1, 9); // assigned again, since the report is not answered
    bench.executor.idle().await;
    assert_eq!(started.load(Ordering::Relaxed), 1);
    let held = bench.executor.held_steps(1).len();
    assert_eq!(held, 1, "a Hello message names the attempt");
    start(2, 9); // the same fence of another partition
    start(1, 11);
    bench.executor.idle().await;
    assert_eq!(started.load(Ordering::Relaxed), 3);
    bench.executor.forget_reported(1, 9);
    assert_eq!(bench.executor.held_steps(1).len(), 1);
    assert_eq!(bench.outcome().await, Kind::Done(Bytes::new()));
    let free_slots = bench.free_slots.load(Ordering::Relaxed);
    assert_eq!(free_slots, 64, "every slot is free again");
}

#[tokio::test]
async fn an_executor_is_not_idle_if_an_attempt_starts_as_soon_as_the_last_one_ends() {
    let mut bench = Bench::new();
    let executor = bench.executor.clone();
    bench.start(grant(9), async |_| Ok(Bytes::new()));
    let mut idle = std::pin::pin!(executor.idle());
    assert!(idle.as_mut().now_or_never().is_none());
    assert_eq!(bench.outcome().await, Kind::Done(Bytes::new()));
    bench.start(grant(10), |_| never());
    assert!(idle.as_mut().now_or_never().is_none());
}

#[tokio::test(start_paused = true)]
async fn an_item_of_a_map_leaves_all_slots_to_other_steps() {
    let bench = Bench::new();
    let free_slots = || bench.free_slots.load(Ordering::Relaxed);
    let mut body = StepBody::new("resize", |_| never().boxed());
    bench.executor.start(assignment(1, grant(9), body.clone()));
    assert_eq!(free_slots(), 63);
    body.item = Some(0);
    bench.executor.start(assignment(1, grant(10), body));
    assert_eq!(free_slots(), 63);
    bench.executor.shut_down();
    bench.executor.idle().await;
    assert_eq!(free_slots(), 64);
}

#[tokio::test]
async fn an_attempt_gets_its_key_fence_number_run_and_app() {
    let mut bench = Bench::new();
    bench.start(grant(9), async |cx| {
        let seen = (
            cx.idempotency_key(),
            cx.fence(),
            cx.attempt(),
            cx.run_id(),
            cx.app::<String>(),
        );
        Ok(format!("{seen:?}").into())
    });
    let expected = r#"("hf-order-7-3", 9, 2, "order-7", "the shop")"#;
    assert_eq!(bench.outcome().await, Kind::Done(expected.into()));
}

#[tokio::test]
async fn an_attempt_that_needs_an_app_of_another_type_panics_and_names_the_type() {
    let mut bench = Bench::new();
    bench.start(grant(9), async |cx| Ok(cx.app::<u64>().to_string().into()));
    let Kind::Panicked(panic) = bench.outcome().await else {
        panic!("the attempt did not panic");
    };
    let text = panic.message;
    let types = "type u64, and the worker has alloc::string::String: see Worker::app";
    assert!(text.contains(types), "{text}");
}

#[tokio::test]
async fn a_panic_is_reported_with_its_text_before_and_after_the_first_await() {
    let mut bench = Bench::new();
    bench.start(grant(9), |_| -> std::future::Ready<StepResult<Bytes>> {
        panic!("at once")
    });
    assert!(matches!(bench.outcome().await, Kind::Panicked(p) if p.message == "at once"));
    bench.start(grant(10), async |_| {
        tokio::task::yield_now().await;
        panic!("{} late", 1)
    });
    assert!(matches!(bench.outcome().await, Kind::Panicked(p) if p.message == "1 late"));
    assert_eq!(bench.free_slots.load(Ordering::Relaxed), 64);
}

#[tokio::test]
async fn each_error_of_a_step_is_reported_as_the_matching_outcome() {
    let mut bench = Bench::new();
    let fail = |fence, with: fn() -> StepResult<Bytes>| {
        bench.start(grant(fence), move |_| async move { with() });
    };
    fail(9, || Err("busy").retry_after(MINUTE));
    fail(10, || Ok(Err::<Bytes, _>(std::io::Error::other("reset"))?));
    fail(11, || Err("no money").terminal("CARD_DECLINED"));
    fail(12, || {
        Err(anyhow::anyhow!("429")).throttled("payments", MINUTE)
    });
    let retryable = |message: &str, after_ms| {
        let message = message.to_owned();
        Kind::Retryable(v1::Retryable {
            message,
            after_ms,
            not_yet: false,
        })
    };
    assert_eq!(bench.outcome().await, retryable("busy", 60_000));
    assert_eq!(bench.outcome().await, retryable("reset", 0));
    assert_eq!(terminal_code(&bench.outcome().await), "CARD_DECLINED");
    let throttled = v1::Throttled {
        limit: "payments".to_owned(),
        after_ms: 60_000,
        message: "429".to_owned(),
    };
    assert_eq!(bench.outcome().await, Kind::Throttled(throttled));
}

#[tokio::test(start_paused = true)]
async fn a_failed_attempt_is_announced_once_although_no_node_answers() {
    let log = EventLog::default();
    let _subscriber = tracing::subscriber::set_default(log.clone());
    let mut bench = Bench::new();
    bench.start(grant(9), async |_| Err("503").retryable());
    bench.outcome().await;
    assert_eq!(log.events(), [""; 0], "the node may still answer");
    tokio::time::sleep(MINUTE).await; // the clock of the test jumps
    let failures = bench.executor.failures();
    failures.announce(1, 9, "next try in 12 s".to_owned());
    let events = log.events();
    assert_eq!(events.len(), 1, "{events:?}");
    assert!(events[0].contains("if its policy allows it"), "{events:?}");
}

#[tokio::test]
async fn an_error_text_as_long_as_a_page_is_cut() {
    let mut bench = Bench::new();
    let page = || "<p>ä</p>".repeat(500_000);
    bench.start(grant(9), move |_| async move { Err(page()).retryable() });
    let Kind::Retryable(error) = bench.outcome().await else {
        panic!("the error is not retryable");
    };
    assert!(error.message.len() <= 2_048, "{}", error.message.len());
    let text = error.message;
    assert!(text.ends_with("… (4500000 bytes)"), "{text}");
    bench.start(
        grant(10),
        move |_| async move { Err(page()).terminal(&page()) },
    );
    assert!(terminal_code(&bench.outcome().await).len() <= 2_048);
    bench.start(grant(12), move |_| async move {
        Err("429").throttled(&page(), MINUTE) // a limit that is named after the answer
    });
    assert!(matches!(bench.outcome().await, Kind::Throttled(t) if t.limit.len() <= 2_048));
    bench.start(
        grant(11),
        move |_| -> std::future::Ready<StepResult<Bytes>> { panic!("{}", page()) },
    );
    assert!(matches!(bench.outcome().await, Kind::Panicked(p) if p.message.len() <= 2_048));
}

#[tokio::test]
async fn a_step_whose_output_cannot_be_recorded_is_left_to_a_person() {
    let mut bench = Bench::new();
    let share = |_: StepCx| std::future::ready(cx::encode_output(&Some(f64::NAN)));
    bench.start(grant(10), share);
    let doubt = unsure_text(bench.outcome().await);
    assert!(doubt.contains("NaN"), "{doubt}");
}

/// A body whose output has this many bytes.
fn output_of(bytes: usize) -> impl Fn(StepCx) -> std::future::Ready<StepResult<Bytes>> {
    let output = Bytes::from(vec![b'1'; bytes]);
    move |_| std::future::ready(Ok(output.clone()))
}

#[tokio::test]
async fn a_step_whose_output_is_too_large_is_left_to_a_person() {
    let mut bench = Bench::new();
    let size = digest::VALUE_BYTES_MAX + 1;
    bench.start(grant(10), output_of(size));
    assert!(matches!(bench.outcome().await, Kind::Done(_)));
    let too_large = digest::LARGE_VALUE_BYTES_MAX + 1;
    bench.start(grant(11), output_of(too_large));
    let doubt = unsure_text(bench.outcome().await);
    let expected = "the step is done, but its output has 33554433 bytes as JSON, and at most";
    assert!(doubt.starts_with(expected), "{doubt}");
}

#[tokio::test]
async fn an_output_that_the_codec_makes_too_large_is_left_to_a_person() {
    let mut bench = Bench::with(Payloads::with_codec(Inverted(1)));
    bench.start(grant(9), output_of(digest::LARGE_VALUE_BYTES_MAX - 2));
    assert!(matches!(bench.outcome().await, Kind::Done(_)));
    bench.start(grant(10), output_of(digest::LARGE_VALUE_BYTES_MAX));
    let doubt = unsure_text(bench.outcome().await);
    assert!(doubt.contains("after the codec"), "{doubt}");
    bench.start(grant(11), async |cx| {
        cx.heartbeat("x".repeat(16 * 1024 - 2)).await?; // exactly the limit, before it is encoded
        Ok(Bytes::new())
    });
    assert_eq!(terminal_code(&bench.outcome().await), "PROGRESS_TOO_LARGE");
}

#[tokio::test]
async fn a_step_is_left_to_a_person_if_its_output_makes_the_codec_panic() {
    struct ForShortTexts;
    impl Codec for ForShortTexts {
        fn encode(&self, payload: &[u8]) -> Vec<u8> {
            assert!(payload.len() < 100, "the text is too long for this key");
            payload.to_vec()
        }
        fn decode(&self, encoded: &[u8]) -> Result<Vec<u8>, String> {
            Ok(encoded.to_vec())
        }
    }
    let mut bench = Bench::with(Payloads::with_codec(ForShortTexts));
    bench.start(grant(9), output_of(100));
    let doubt = unsure_text(bench.outcome().await);
    assert!(doubt.contains("too long for this key"), "{doubt}");
}

#[tokio::test(start_paused = true)]
async fn an_attempt_whose_destructor_panics_is_over_all_the_same() {
    struct Connection;
    impl Drop for Connection {
        fn drop(&mut self) {
            panic!("the connection is still in use");
        }
    }
    let mut bench = Bench::new();
    bench.start(grant(9), async |_| {
        let _connection = Connection;
        never().await
    });
    tokio::task::yield_now().await;
    bench.executor.stop(1, 9);
    assert!(matches!(bench.outcome().await, Kind::Panicked(p) if p.message.contains("in use")));
    assert_eq!(bench.free_slots.load(Ordering::Relaxed), 64);
}

#[tokio::test]
async fn the_end_of_a_session_stops_its_attempts_and_forgets_unanswered_reports() {
    let mut bench = Bench::new();
    bench.start(grant(9), async |_| Ok(Bytes::new()));
    assert_eq!(bench.outcome().await, Kind::Done(Bytes::new()));
    bench.start(grant(10), |_| never());
    bench.executor.end_session(1);
    let held = bench.executor.held_steps(1).len();
    assert_eq!(held, 1, "the attempt that is being stopped");
    assert_eq!(bench.outcome().await, stopped());
}
