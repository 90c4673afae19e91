//! Maps and branches with `max_in_flight(0)`.

use std::sync::atomic::{AtomicBool, Ordering};

use super::*;

const DOUBLE: Step<u32, u32> = Step::new("double");
const NUMBERS: Workflow<u32, Vec<u32>> = Workflow::new("numbers");

async fn cluster_with<F>(function: F) -> (TestCluster, Client)
where
    F: AsyncFn(Cx, u32) -> Result<Vec<u32>, Fail> + Send + Sync + 'static,
{
    logs::capture();
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "numbers")
        .workflow(NUMBERS, function)
        .step(DOUBLE, async |_, number: u32| Ok(2 * number));
    cluster.spawn(worker).await;
    (cluster, client)
}

fn warnings_about(line: u32) -> usize {
    let warning = format!("max_in_flight is 0 at {}:{line}:", file!());
    let lines = logs::lines_of("");
    lines.iter().filter(|l| l.starts_with(&warning)).count()
}

#[tokio::test]
async fn a_map_with_a_limit_of_0_runs_and_gets_one_warning_if_it_has_items() {
    let line = line!() + 1;
    let map = async |cx: Cx, n: u32| Ok(cx.map(DOUBLE, 1..=n).max_in_flight(0).await?);
    let (_cluster, client) = cluster_with(map).await;
    for (count, doubled, warnings) in [(0, vec![], 0), (1, vec![2], 1), (2, vec![2, 4], 1)] {
        let run = client.start(NUMBERS, format!("map-{count}"), count);
        assert_eq!(run.result_unless_held().await.unwrap(), doubled);
        assert_eq!(warnings_about(line), warnings);
    }
}

#[tokio::test]
async fn branches_with_a_limit_of_0_run_one_at_a_time_with_a_warning() {
    let line = line!() + 3;
    let naps = async |cx: Cx, count: u32| {
        let (began, naps) = (cx.now(), (0..count).map(|_| cx.sleep(DAY)));
        cx.branches(naps).max_in_flight(0).await?;
        let slept = cx.now().duration_since(began).unwrap();
        Ok(vec![
            u32::try_from(slept.as_secs() / DAY.as_secs()).unwrap(),
        ])
    };
    let (_cluster, client) = cluster_with(naps).await;
    for (count, warnings) in [(0, 0), (3, 1)] {
        let run = client.start(NUMBERS, format!("naps-{count}"), count);
        assert_eq!(run.result_unless_held().await.unwrap(), [count]);
        assert_eq!(warnings_about(line), warnings);
    }
}

#[tokio::test]
async fn a_run_that_was_quarantined_for_a_limit_of_0_completes_when_it_is_resumed() {
    static IS_UPGRADED: AtomicBool = AtomicBool::new(false);
    let map = async |cx: Cx, count: u32| {
        let map = cx.map(DOUBLE, 1..=cx.step(DOUBLE, count).await?);
        // Release 0.3.0 panics at this point.
        assert!(IS_UPGRADED.load(Ordering::Relaxed), "max_in_flight is 0");
        Ok(map.max_in_flight(0).await?)
    };
    let (_cluster, client) = cluster_with(map).await;
    let run = client.start(NUMBERS, "held", 1).await.unwrap();
    let reason = run.result_unless_held().await.unwrap_err().to_string();
    assert!(reason.contains("max_in_flight is 0"), "{reason}");
    IS_UPGRADED.store(true, Ordering::Relaxed);
    run.resume().await.unwrap();
    assert_eq!(run.result_unless_held().await.unwrap(), [2, 4]);
}
