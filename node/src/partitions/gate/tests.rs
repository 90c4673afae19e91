//! The gate in front of a simulated log, on a clock that jumps.

use std::sync::Arc;

use futures::{FutureExt, future::join_all};
use tokio::{task::JoinSet, time::sleep};

use super::{limit::LIMIT_MIN, *};

const MILLISECOND: Duration = Duration::from_millis(1);

/// One processor works on the commands in turn. The sync that follows takes the same time for any number of them.
struct Log {
    gate: Gate,
    processor: tokio::sync::Mutex<()>,
    work: Duration,
    sync: Mutex<Duration>,
    commits: Mutex<u32>,
}

fn source(name: &str) -> Source {
    let name = WorkName::Workflow(Name::from_stored(name));
    Source { host: None, name }
}

impl Log {
    fn new(work: Duration, sync: Duration) -> Arc<Self> {
        Arc::new(Self {
            gate: Gate::default(),
            processor: tokio::sync::Mutex::default(),
            work,
            sync: Mutex::new(sync),
            commits: Mutex::new(0),
        })
    }

    /// Returns whether the command was admitted.
    async fn commit(&self, name: &str) -> bool {
        let Some(pass) = self.gate.enter(source(name)).await else {
            return false;
        };
        if !self.work.is_zero() {
            let _turn = self.processor.lock().await;
            sleep(self.work).await;
        }
        let sync = *self.sync.lock();
        sleep(sync).await;
        pass.committed();
        *self.commits.lock() += 1;
        true
    }

    /// The callers go on until the result is dropped.
    fn flood(self: &Arc<Self>, callers: usize) -> JoinSet<()> {
        let caller = |log: Arc<Self>| async move {
            loop {
                if !log.commit("import").await {
                    sleep(WAIT_MAX).await;
                }
            }
        };
        (0..callers).map(|_| caller(Arc::clone(self))).collect()
    }

    async fn commits_in_a_second(&self) -> u32 {
        let before = *self.commits.lock();
        sleep(1_000 * MILLISECOND).await;
        *self.commits.lock() - before
    }
}

#[tokio::test(start_paused = true)]
async fn a_flood_keeps_the_processor_busy_and_hardly_delays_a_modest_caller() {
    let log = Log::new(4 * MILLISECOND, 5 * MILLISECOND);
    let _flood = log.flood(5_000);
    sleep(5_000 * MILLISECOND).await;
    for _ in 0..300 {
        let began = Instant::now();
        assert!(log.commit("payment").await);
        assert!(began.elapsed() < 150 * MILLISECOND, "{:?}", began.elapsed());
    }
    assert!(log.commits_in_a_second().await >= 245);
    assert!(log.gate.counts().refused > 0);
}

#[tokio::test(start_paused = true)]
async fn a_long_way_to_the_other_sites_is_no_overload() {
    let log = Log::new(Duration::ZERO, 150 * MILLISECOND);
    let _callers = log.flood(1_000);
    sleep(5_000 * MILLISECOND).await;
    let counts = log.gate.counts();
    assert_eq!((counts.waiting, counts.refused), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn the_limit_grows_again_after_a_disk_has_become_slow_for_good() {
    let log = Log::new(Duration::ZERO, MILLISECOND);
    assert!(log.commit("payment").await);
    *log.sync.lock() = 200 * MILLISECOND;
    let _callers = log.flood(500);
    sleep(3_000 * MILLISECOND).await;
    assert_eq!(log.gate.counts().limit, LIMIT_MIN);
    sleep(20_000 * MILLISECOND).await;
    assert_eq!(log.commits_in_a_second().await, 2_500);
}

async fn fill(gate: &Gate) -> Vec<Option<Pass<'_>>> {
    join_all((0..gate.counts().limit).map(|_| gate.enter(source("import")))).await
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_refuses_the_newest_call_of_whoever_has_most() {
    let gate = Gate::default();
    let mut passes = fill(&gate).await;
    let wait = |name| {
        let mut waiter = Box::pin(gate.enter(source(name)));
        assert!(waiter.as_mut().now_or_never().is_none());
        waiter
    };
    let mut imports: Vec<_> = (0..WAITERS_MAX).map(|_| wait("import")).collect();
    let payment = wait("payment");
    let began = Instant::now();
    assert!(imports.pop().unwrap().await.is_none());
    assert!(gate.enter(source("import")).await.is_none());
    passes.pop();
    let pass = payment.await;
    assert!(pass.is_some());
    assert_eq!(began.elapsed(), Duration::ZERO);
    assert!(imports.swap_remove(0).await.is_none());
    assert_eq!(began.elapsed(), WAIT_MAX);
}

#[tokio::test(start_paused = true)]
async fn a_call_that_is_given_up_keeps_no_place() {
    let gate = Gate::default();
    let passes = fill(&gate).await;
    let mut waiters = [(); 2].map(|()| Box::pin(gate.enter(source("payment"))));
    for waiter in &mut waiters {
        assert!(waiter.as_mut().now_or_never().is_none());
    }
    let [still_waiting, admitted] = waiters;
    drop(still_waiting);
    drop(passes);
    drop(admitted);
    let state = gate.0.lock();
    assert_eq!(
        (state.in_flight, state.waiting, state.sources.len()),
        (0, 0, 0)
    );
}

#[tokio::test(start_paused = true)]
async fn a_flood_is_named_as_an_overload_while_it_lasts_but_not_if_nothing_is_committed() {
    let log = Log::new(4 * MILLISECOND, 5 * MILLISECOND);
    assert!(log.commit("payment").await);
    assert_eq!(log.gate.overload(), None);
    let flood = log.flood(5_000);
    sleep(2 * OVERLOAD_LASTS).await;
    assert_eq!(log.gate.overload(), Some(source("import")));
    drop(flood);
    sleep(OVERLOAD_LASTS).await;
    assert_eq!(log.gate.overload(), None);

    let hanging = Log::new(Duration::ZERO, Duration::from_hours(1));
    let _flood = hanging.flood(5_000);
    sleep(2 * OVERLOAD_LASTS).await;
    assert!(hanging.gate.counts().refused > 0);
    assert_eq!(hanging.gate.overload(), None);
}

#[tokio::test(start_paused = true)]
async fn while_the_sends_of_a_workflow_wait_its_starts_have_one_place_and_those_of_others_their_share()
 {
    let gate = Gate::default();
    let passes = fill(&gate).await;
    let of_caller = |name| Source {
        host: Some([10, 0, 0, 1].into()),
        ..source(name)
    };
    let sources = [of_caller("order"), source("order"), of_caller("invoice")];
    let calls = |source: Source| {
        (0..1_000)
            .map(|_| gate.enter(source.clone()).boxed())
            .collect()
    };
    let mut calls: [Vec<_>; 3] = sources.map(calls);
    for call in calls.iter_mut().flatten() {
        assert!(call.now_or_never().is_none());
    }
    let places = passes.len();
    drop(passes);
    let in_flight = |source| gate.0.lock().sources[&source].in_flight;
    assert_eq!(in_flight(of_caller("order")), 1);
    assert!(in_flight(of_caller("invoice")) >= places / 2 - 1);
}
