//! Attempts that go on after their timeout.

use tokio::time::sleep;

use super::*;
use crate::worker::stream_message::StreamMessage;

const SECOND: Duration = Duration::from_secs(1);

/// A bench whose attempt has a timeout of one second, and cannot be stopped.
struct Late {
    bench: Bench,
    stuck: CancellationToken,
    closing: CancellationToken,
    overruns: Arc<AtomicUsize>,
}

impl Late {
    fn start(bench: Bench) -> Self {
        let overruns = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&overruns);
        let watchdog = bench.watchdog(move |_| _ = counted.fetch_add(1, Ordering::Relaxed));
        let (stuck, closing) = (watchdog.stuck.clone(), watchdog.closing.clone());
        tokio::spawn(watchdog.run());
        let limited = v1::Grant {
            timeout_ms: 1_000,
            ..grant(9)
        };
        bench.start(limited, |cx| {
            cx.0.is_in_guest.store(true, Ordering::Relaxed);
            never()
        });
        Self {
            bench,
            stuck,
            closing,
            overruns,
        }
    }

    fn keeping() -> Self {
        let bench = Bench::new();
        bench.executor.keep_overdue_leases();
        Self::start(bench)
    }

    fn overruns(&self) -> usize {
        self.overruns.load(Ordering::Relaxed)
    }

    async fn next_message(&mut self) -> v1::from_worker::Message {
        let Some(ToNode::Message(StreamMessage::Other(sent))) = self.bench.sent.recv().await else {
            panic!("the worker has sent something else");
        };
        sent.message.unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn an_overdue_attempt_keeps_its_lease_for_a_minute_and_then_shuts_its_worker_down() {
    let mut late = Late::keeping();
    assert_eq!(late.bench.progress().await.fence, 9, "a heartbeat");
    sleep(59 * SECOND).await;
    assert!(!late.stuck.is_cancelled());
    sleep(2 * SECOND).await;
    assert!(late.stuck.is_cancelled());
    late.closing.cancel();
    late.bench.executor.idle_or_stuck().await;
    sleep(MINUTE).await;
    assert_eq!(late.overruns(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_worker_whose_threads_are_too_blocked_to_shut_down_ends_without_that() {
    let late = Late::keeping();
    sleep(MINUTE + 10 * SECOND).await;
    assert_eq!(late.overruns(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_goes_on_gives_up_the_lease_and_the_places_five_seconds_after_the_timeout() {
    let started = tokio::time::Instant::now();
    let mut late = Late::start(Bench::new());
    let given_up = v1::from_worker::Message::Abandon(v1::Abandon { fence: 9 });
    assert_eq!(late.next_message().await, given_up);
    assert_eq!(started.elapsed().as_secs(), 6);
    late.bench.executor.confirm_stop(1, 9);
    let v1::from_worker::Message::Return(returned) = late.next_message().await else {
        panic!("the stop is not confirmed");
    };
    assert_eq!(returned.stopped, [9]);
    sleep(2 * MINUTE).await;
    assert!(!late.stuck.is_cancelled());
}
