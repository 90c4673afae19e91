//! Maps and branches with `max_in_flight(0)`.

use std::sync::atomic::{AtomicU32, Ordering};

use super::*;

const DOUBLE: Step<u32, u32> = Step::new("double");
/// Doubles this many numbers with a map, and then with branches.
const TWICE: Workflow<u32, Vec<u32>> = Workflow::new("twice");

/// The limits of the map and of the branches, which a test can change while a run waits.
type Limits = Arc<[AtomicU32; 2]>;

async fn cluster_with(limits: [u32; 2]) -> (TestCluster, Limits) {
    let limits: Limits = Arc::new(limits.map(AtomicU32::new));
    let shared = Arc::clone(&limits);
    let twice = move |cx: Cx, count: u32| {
        let limits = Arc::clone(&shared);
        async move {
            let limit = |nth: usize| limits[nth].load(Ordering::Relaxed);
            let doubled = cx.map(DOUBLE, 1..=count).max_in_flight(limit(0)).await?;
            let steps = doubled.into_iter().map(|number| cx.step(DOUBLE, number));
            let doubled = cx.branches(steps).max_in_flight(limit(1)).await?;
            cx.sleep(DAY).await?;
            Ok(doubled)
        }
    };
    let cluster = TestCluster::new();
    let worker = Worker::new(&cluster.client(), "numbers")
        .workflow(TWICE, twice)
        .step(DOUBLE, async |_, number: u32| Ok(2 * number));
    cluster.spawn(worker).await;
    (cluster, limits)
}

#[tokio::test]
async fn a_limit_of_0_is_refused_for_a_map_and_for_branches() {
    for limits in [[0, 1], [1, 0]] {
        let (cluster, _) = cluster_with(limits).await;
        let client = cluster.client();
        let held = client.start(TWICE, "twice-1", 2).result_unless_held().await;
        let reason = held.unwrap_err().to_string();
        assert!(reason.contains("max_in_flight is 0"), "{reason}");
    }
}

#[tokio::test]
async fn a_limit_of_0_is_right_for_no_items() {
    let (cluster, _) = cluster_with([0, 0]).await;
    let client = cluster.client();
    let doubled = client.start(TWICE, "twice-1", 0).result_unless_held().await;
    assert!(doubled.unwrap().is_empty());
}

#[tokio::test]
async fn a_run_that_has_passed_a_limit_of_0_as_1_goes_on() {
    let (cluster, limits) = cluster_with([1, 1]).await;
    let run = cluster.client().start(TWICE, "twice-1", 2).await.unwrap();
    cluster.advance(DAY / 2).await;
    for limit in limits.iter() {
        limit.store(0, Ordering::Relaxed);
    }
    assert_eq!(run.result_unless_held().await.unwrap(), [4, 8]);
}
