//! The window in front of a simulated partition, on a clock that jumps.

use futures::{FutureExt, future::join_all};
use tokio::{task::JoinSet, time::sleep};
use tonic_types::{ErrorDetails, StatusExt};

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn overloaded() -> Status {
    let details = ErrorDetails::with_error_info("HF1005", "holdfast", []);
    Status::with_error_details(Code::ResourceExhausted, "too much", details)
}

/// Commits 100 calls a second, and refuses those that have waited for two seconds.
#[derive(Default)]
struct Partition {
    turn: tokio::sync::Mutex<()>,
    refused: AtomicU32,
}

impl Partition {
    async fn commit(&self) -> Result<(), Status> {
        let Ok(_turn) = tokio::time::timeout(2 * SECOND, self.turn.lock()).await else {
            self.refused.fetch_add(1, Ordering::Relaxed);
            return Err(overloaded());
        };
        sleep(SECOND / 100).await;
        Ok(())
    }
}

async fn take(window: &Arc<Window>, count: usize, would_wait: bool) -> Vec<CallPermit> {
    let places = join_all((0..count).map(|_| Arc::clone(window).take_place(would_wait)));
    places.await.into_iter().map(Result::unwrap).collect()
}

#[tokio::test(start_paused = true)]
async fn all_calls_of_a_large_gather_succeed_at_full_speed_and_few_are_refused() {
    let (window, partition) = (Window::new(), Arc::<Partition>::default());
    let call = |window: Arc<Window>, partition: Arc<Partition>| async move {
        let place = window.take_place(false).await.unwrap();
        while place.attempt(partition.commit()).await.is_err() {
            sleep(SECOND).await;
        }
    };
    let began = Instant::now();
    let calls = (0..10_000).map(|_| call(Arc::clone(&window), Arc::clone(&partition)));
    calls.collect::<JoinSet<()>>().join_all().await;
    assert!(began.elapsed() < 103 * SECOND, "{:?}", began.elapsed());
    let refused = partition.refused.load(Ordering::Relaxed);
    assert!((1..1_000).contains(&refused), "{refused}");
    assert_eq!(window.free.available_permits(), window.state.lock().size);
}

#[tokio::test(start_paused = true)]
async fn the_refusals_of_one_round_halve_the_window_once_and_answers_restore_it() {
    let window = Window::new();
    let places = take(&window, SIZE_AT_START, false).await;
    let refusal = || sleep(SECOND).map(|()| Err::<(), _>(overloaded()));
    join_all(places.iter().map(|place| place.attempt(refusal()))).await;
    drop(places);
    assert_eq!(window.free.available_permits(), SIZE_AT_START / 2);
    let place = take(&window, 1, false).await.remove(0);
    for _ in 0..10_000 {
        place.attempt(async { Ok(()) }).await.unwrap();
    }
    drop(place);
    assert_eq!(window.free.available_permits(), SIZE_AT_START);
}

#[tokio::test(start_paused = true)]
async fn calls_that_wait_for_their_results_hold_no_other_call_back() {
    let window = Window::new();
    let places = take(&window, SIZE_AT_START + 1, true).await;
    let waiting = places.iter().filter(|place| place.may_wait());
    assert_eq!(waiting.count(), SIZE_AT_START);
    assert_eq!(window.free.available_permits(), SIZE_AT_START - 1);
}

#[tokio::test(start_paused = true)]
async fn a_call_that_waits_for_its_place_fails_with_the_cause_if_no_call_succeeds() {
    let window = Window::new();
    let places = take(&window, SIZE_AT_START, false).await;
    let down = async { Err::<(), _>(Status::unavailable("connection refused")) };
    places[0].attempt(down).await.unwrap_err();
    let began = Instant::now();
    let error = window.take_place(false).await.err().unwrap().to_string();
    assert!(
        error.contains("was not sent") && error.ends_with("connection refused"),
        "{error}"
    );
    assert_eq!(began.elapsed(), SILENCE_MAX);
}

#[tokio::test(start_paused = true)]
async fn a_refusal_halves_the_calls_in_flight_also_in_a_window_that_is_far_from_full() {
    let window = Window::new();
    let places = [
        take(&window, 40, false).await,
        take(&window, 60, true).await,
    ];
    let refusal = async { Err::<(), _>(overloaded()) };
    places[0][0].attempt(refusal).await.unwrap_err();
    drop(places);
    assert_eq!(window.free.available_permits(), 50);
}

#[tokio::test(start_paused = true)]
async fn a_signal_or_a_request_does_not_wait_behind_starts() {
    let windows = Windows::default();
    let _starts = take(&windows.of(CallKind::Start, "a"), SIZE_AT_START, false).await;
    let has_room = |work| {
        let place = windows.of(work, "b").take_place(false);
        tokio::task::unconstrained(place).now_or_never().is_some()
    };
    assert!(has_room(CallKind::Message) && !has_room(CallKind::Start));
}

/// Calls that a partition has refused.
async fn refused(window: &Arc<Window>, count: usize) -> Vec<CallPermit> {
    let places = take(window, count, true).await;
    let refusal = || async { Err::<(), _>(overloaded()) };
    join_all(places.iter().map(|place| place.attempt(refusal()))).await;
    places
}

#[tokio::test(start_paused = true)]
async fn refused_calls_take_turns_at_their_next_attempts_and_wait_for_no_result_in_them() {
    let places = refused(&Window::new(), 10 * SIZE_MIN).await;
    assert!(!places.iter().any(CallPermit::may_wait));
    let began = Instant::now();
    let commit = async || sleep(SECOND).map(Ok).await;
    join_all(places.iter().map(|place| place.attempt(commit()))).await;
    assert_eq!(began.elapsed(), 10 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn calls_that_take_turns_leave_a_frozen_node_together() {
    let places = refused(&Window::new(), 10 * SIZE_MIN).await;
    let frozen = async || {
        sleep(SECOND).await;
        Err::<(), _>(Status::unavailable("no answer"))
    };
    let began = Instant::now();
    join_all(places.iter().map(|place| place.attempt(frozen()))).await;
    assert_eq!(began.elapsed(), SECOND);
}

#[tokio::test(start_paused = true)]
async fn a_failover_without_an_overload_lets_all_calls_repeat_at_once() {
    let places = take(&Window::new(), 10 * SIZE_MIN, true).await;
    let late = || async { Err::<(), _>(Status::deadline_exceeded("no answer")) };
    join_all(places.iter().map(|place| place.attempt(late()))).await;
    assert!(places.iter().all(CallPermit::may_wait));
}
