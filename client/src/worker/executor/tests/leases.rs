//! The time of attempts: their timeouts and leases, and how they are stopped.

use std::sync::{Mutex as StdMutex, mpsc};

use tokio::time::Instant;

use super::*;

const TERM: Duration = Duration::from_secs(5);
const MARGIN: Duration = Duration::from_millis(900);
/// How long after the last echoed heartbeat an attempt has to be over: the term less its margin.
const STOP: Duration = Duration::from_millis(4_100);

#[tokio::test(start_paused = true)]
async fn a_step_that_hangs_is_stopped_by_its_timeout_and_retried() {
    let mut bench = Bench::new();
    let started = Instant::now();
    let limited = v1::Grant {
        timeout_ms: 30_000,
        ..grant(9)
    };
    bench.start(limited, |_| never());
    let Kind::Retryable(error) = bench.outcome().await else {
        panic!("the attempt is not retried");
    };
    assert_eq!(error.message, "timed out after 30s");
    assert_eq!(started.elapsed().as_secs(), 30);
}

#[tokio::test(start_paused = true)]
async fn work_that_outlives_its_attempt_learns_that_the_attempt_has_ended() {
    let mut bench = Bench::new();
    let left_behind = Arc::new(StdMutex::new(None));
    let keep = Arc::clone(&left_behind);
    let limited = v1::Grant {
        timeout_ms: 30_000,
        ..grant(9)
    };
    bench.start(limited, move |cx| {
        assert!(!cx.lease_remaining().is_zero());
        *keep.lock().unwrap() = Some(cx);
        never()
    });
    assert!(matches!(bench.outcome().await, Kind::Retryable(_)));
    let cx = left_behind.lock().unwrap().take().unwrap();
    assert!(cx.lease_remaining().is_zero());
}

#[tokio::test(start_paused = true)]
async fn an_attempt_that_does_not_react_to_a_stop_is_aborted_shortly_after() {
    let mut bench = Bench::new();
    bench.start(grant(9), |_| never());
    tokio::task::yield_now().await;
    let stopped_at = Instant::now();
    bench.executor.stop(1, 9);
    assert_eq!(bench.outcome().await, stopped());
    assert_eq!(stopped_at.elapsed().as_millis(), STOP_GRACE.as_millis());
}

#[tokio::test(start_paused = true)]
async fn an_attempt_that_reacts_to_a_stop_may_still_return_an_output() {
    let mut bench = Bench::new();
    bench.start(grant(9), async |cx| {
        cx.cancelled().await;
        Ok("half".into())
    });
    bench.start(grant(10), async |cx| {
        cx.cancelled().await;
        cx.heartbeat(1).await?; // fails after the stop
        Ok("never".into())
    });
    tokio::task::yield_now().await;
    bench.executor.stop(1, 9);
    assert_eq!(bench.outcome().await, Kind::Done("half".into()));
    bench.executor.stop(1, 10);
    assert_eq!(bench.outcome().await, stopped());
}

#[tokio::test(start_paused = true)]
async fn an_attempt_is_over_before_its_lease_ends_if_no_heartbeat_is_echoed() {
    let mut bench = Bench::new();
    let watchdog = bench.watchdog(|late| panic!("{late:?} outlived its lease"));
    tokio::spawn(watchdog.run());
    bench.lease_times.renew(1, Instant::now(), TERM, MARGIN);
    let remaining = Arc::new(StdMutex::new(Duration::ZERO));
    let seen = Arc::clone(&remaining);
    let stubborn = move |cx: StepCx| {
        *seen.lock().unwrap() = cx.lease_remaining();
        never()
    };
    bench.start(grant(9), stubborn);
    tokio::time::sleep(Duration::from_secs(1)).await;
    let echoed_at = Instant::now();
    bench.lease_times.renew(1, echoed_at, TERM, MARGIN); // the last heartbeat
    assert_eq!(bench.outcome().await, stopped());
    assert_eq!(
        echoed_at.elapsed().as_millis(),
        STOP.as_millis(),
        "the attempt is aborted at the margin"
    );
    assert!(*remaining.lock().unwrap() <= STOP);
    tokio::time::sleep(TERM).await; // the watchdog would panic now
}

#[tokio::test(start_paused = true)]
async fn an_attempt_continues_as_long_as_heartbeats_are_echoed() {
    let mut bench = Bench::new();
    let watchdog = bench.watchdog(|late| panic!("{late:?} outlived its lease"));
    tokio::spawn(watchdog.run());
    bench.lease_times.renew(1, Instant::now(), TERM, MARGIN);
    bench.start(grant(9), async |_| {
        tokio::time::sleep(MINUTE).await;
        Ok(Bytes::new())
    });
    for _ in 0..70 {
        tokio::time::sleep(Duration::from_secs(1)).await;
        bench.lease_times.renew(1, Instant::now(), TERM, MARGIN);
    }
    assert_eq!(bench.outcome().await, Kind::Done(Bytes::new()));
}

#[tokio::test(start_paused = true)]
async fn no_attempt_starts_under_a_lease_that_has_ended() {
    let mut bench = Bench::new();
    let has_started = Arc::new(AtomicBool::new(false));
    let seen = Arc::clone(&has_started);
    // A process that was frozen finds that its clock has moved on.
    let term_ago = Instant::now() - TERM;
    bench.lease_times.renew(1, term_ago, TERM, MARGIN);
    bench.start(grant(9), move |_| {
        seen.store(true, Ordering::Relaxed);
        never()
    });
    assert_eq!(bench.outcome().await, stopped());
    assert!(!has_started.load(Ordering::Relaxed));
}

#[tokio::test(start_paused = true)]
async fn no_attempt_starts_after_a_shutdown_has_stopped_the_others() {
    let mut bench = Bench::new();
    bench.start(grant(9), |_| never());
    bench.executor.shut_down();
    assert_eq!(bench.outcome().await, stopped());
    bench.start(grant(10), |_| -> std::future::Ready<StepResult<Bytes>> {
        panic!("the attempt has started")
    });
    assert_eq!(bench.outcome().await, stopped());
}

/// Starts an attempt that blocks its thread until the returned sender is dropped.
fn start_blocked(bench: &Bench) -> mpsc::Sender<()> {
    let (release, blocked) = mpsc::channel::<()>();
    let blocked = Arc::new(StdMutex::new(blocked));
    bench.start(grant(9), move |_| {
        let blocked = Arc::clone(&blocked);
        async move {
            let _ = blocked.lock().unwrap().recv();
            Ok(Bytes::new())
        }
    });
    release
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_attempt_that_blocks_its_thread_beyond_its_lease_is_named() {
    let mut bench = Bench::new();
    let (report, mut reported) = tokio::sync::mpsc::unbounded_channel();
    let watchdog = bench.watchdog(move |late| drop(report.send(late)));
    tokio::spawn(watchdog.run());
    let (term, margin) = (Duration::from_millis(600), Duration::from_millis(300));
    bench.lease_times.renew(1, Instant::now(), term, margin);
    let release = start_blocked(&bench);
    let late = reported.recv().await.unwrap();
    assert_eq!(late, ["step pay of run order-7 (fence 9)"]);
    drop(release);
    let outcome = bench.outcome().await;
    assert_eq!(
        outcome,
        Kind::Done(Bytes::new()),
        "the node is still informed"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_attempt_that_blocks_its_thread_is_named_also_if_its_worker_shuts_down() {
    let bench = Bench::new();
    let (report, mut reported) = tokio::sync::mpsc::unbounded_channel();
    let watchdog = bench.watchdog(move |late| drop(report.send(late)));
    let (term, margin) = (Duration::from_millis(800), Duration::from_millis(100));
    bench.lease_times.renew(1, Instant::now(), term, margin);
    let release = start_blocked(&bench);
    watchdog.closed.cancel(); // the worker has stopped all other attempts, and returned their leases
    tokio::spawn(watchdog.run());
    let late = reported.recv().await.unwrap();
    assert_eq!(late, ["step pay of run order-7 (fence 9)"]);
    drop(release);
}

#[tokio::test]
async fn an_attempt_that_only_waits_for_its_last_batch_does_not_overrun_its_lease() {
    let mut bench = Bench::new();
    bench.start(grant(9), async |cx| {
        cx.emit(crate::Stream::new("numbers"), 1).await?;
        Ok(Bytes::from_static(b"7"))
    });
    let Some(ToNode::Emit(_, answer)) = bench.sent.recv().await else {
        panic!("no batch is sent");
    };
    for _ in 0..10 {
        tokio::task::yield_now().await; // the body ends
    }
    assert_eq!(bench.executor.running_attempts(1), Vec::<String>::new());
    assert!(bench.sent.is_empty(), "the result waits for the batch");
    let saved = v1::Saved {
        outcome: v1::SaveOutcome::Saved.into(),
        ..Default::default()
    };
    answer.send(saved).unwrap();
    assert_eq!(bench.outcome().await, Kind::Done("7".into()));
}
