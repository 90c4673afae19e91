//! Maps: their outputs, their failures, and workers that die meanwhile.

use std::sync::atomic::{AtomicUsize, Ordering};

use holdfast::{MapCall, ResultExt, RunError, StepError};

use super::*;

const GALLERY: Workflow<u32, u32> = Workflow::new("gallery");
const RESIZE: Step<u32, u32> = Step::new("resize");
const IN_FLIGHT: u32 = 20;

/// Returns the sum of all sizes.
async fn gallery(cx: Cx, photos: u32) -> Result<u32, Fail> {
    let sizes = cx.map(RESIZE, 0..photos).max_in_flight(IN_FLIGHT).await?;
    assert!(sizes.is_sorted(), "they have the order of the photos");
    Ok(sizes.iter().sum())
}

/// How many photos are being resized, how many at most at the same time, and how often the step was called.
#[derive(Default)]
struct Progress {
    running: AtomicUsize,
    most: AtomicUsize,
    calls: AtomicUsize,
}

async fn resize(cx: StepCx, photo: u32) -> StepResult<u32> {
    let progress = cx.app::<Arc<Progress>>();
    progress.calls.fetch_add(1, Ordering::SeqCst);
    let running = progress.running.fetch_add(1, Ordering::SeqCst) + 1;
    progress.most.fetch_max(running, Ordering::SeqCst);
    tokio::task::yield_now().await;
    progress.running.fetch_sub(1, Ordering::SeqCst);
    Ok(photo)
}

async fn gallery_cluster(progress: &Arc<Progress>) -> (TestCluster, Client) {
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "photos")
        .app(Arc::clone(progress))
        .workflow(GALLERY, gallery)
        .step(RESIZE, resize);
    cluster.spawn(worker).await;
    (cluster, client)
}

#[tokio::test]
async fn all_items_are_executed_and_never_more_than_allowed_at_the_same_time() {
    let progress = Arc::<Progress>::default();
    let (cluster, client) = gallery_cluster(&progress).await;
    let run = client.start(GALLERY, "gallery-1", 1_000);
    assert_eq!(run.result().await.unwrap(), 499_500);
    assert_eq!(progress.calls.load(Ordering::SeqCst), 1_000);
    assert!(progress.most.load(Ordering::SeqCst) <= IN_FLIGHT as usize);
    let journal = cluster.journal("gallery-1");
    let line = r#"0 map resize over 1000 items -> {"done":1000,"failed":0}"#;
    assert!(journal.contains(line), "{journal}");
}

#[tokio::test]
async fn a_map_without_items_ends_at_once() {
    let (_cluster, client) = gallery_cluster(&Arc::default()).await;
    let run = client.start(GALLERY, "gallery-1", 0);
    assert_eq!(run.result().await.unwrap(), 0);
}

#[tokio::test]
async fn the_first_failure_stops_a_map_and_names_the_item() {
    let progress = Arc::<Progress>::default();
    let (cluster, client) = gallery_cluster(&progress).await;
    cluster.mock(RESIZE, async |cx: StepCx, photo: u32| {
        if photo == 7 {
            return Err("too dark").terminal("DARK");
        }
        resize(cx, photo).await
    });
    let run = client.start(GALLERY, "gallery-1", 1_000);
    let Err(RunError::Failed(failed)) = run.result().await else {
        panic!("the run has not failed");
    };
    assert!(failed.message.contains("item 7: too dark"), "{failed:?}");
    assert!(progress.calls.load(Ordering::SeqCst) < 1_000);
}

#[tokio::test]
async fn an_item_that_fails_for_a_while_is_retried_alone() {
    let progress = Arc::<Progress>::default();
    let (cluster, client) = gallery_cluster(&progress).await;
    cluster.fail_times(RESIZE, 3, StepError::retryable("the disk is full"));
    let run = client.start(GALLERY, "gallery-1", 100);
    assert_eq!(run.result().await.unwrap(), 4_950);
    assert_eq!(progress.calls.load(Ordering::SeqCst), 100);
}

#[tokio::test]
async fn only_items_in_progress_are_repeated_if_their_worker_dies() {
    let progress = Arc::<Progress>::default();
    let (cluster, client) = gallery_cluster(&progress).await;
    cluster.crash_worker_after(RESIZE);
    let run = client.start(GALLERY, "gallery-1", 1_000);
    assert_eq!(run.result().await.unwrap(), 499_500);
    let repeated = progress.calls.load(Ordering::SeqCst) - 1_000;
    assert!((1..=IN_FLIGHT as usize).contains(&repeated), "{repeated}");
}

#[tokio::test]
async fn too_many_items_are_refused_by_name() {
    let (_cluster, client) = gallery_cluster(&Arc::default()).await;
    let run = client.start(GALLERY, "gallery-1", 100_001).await.unwrap();
    let Err(RunError::Held { reason, .. }) = run.result_unless_held().await else {
        panic!("the run continues");
    };
    assert!(
        reason.contains("map over step resize has more than 100000 items"),
        "{reason}"
    );
}

type Rules = fn(MapCall<u32, u32>) -> MapCall<u32, u32>;

/// Resizes ten photos, one after the other. The odd ones fail. Returns the result, and how many photos have begun.
async fn with_rules(rules: Rules) -> (Result<Vec<u32>, String>, usize) {
    const SOME: Workflow<(), Vec<u32>> = Workflow::new("some");
    let (cluster, progress) = (TestCluster::new(), Arc::<Progress>::default());
    let client = cluster.client();
    let some =
        move |cx: Cx, ()| async move { Ok(rules(cx.map(RESIZE, 0..10).max_in_flight(1)).await?) };
    let even = async |cx, photo: u32| match resize(cx, photo).await? % 2 {
        0 => Ok(photo),
        _ => Err("too dark").terminal("DARK"),
    };
    let worker = Worker::new(&client, "photos").app(Arc::clone(&progress));
    cluster
        .spawn(worker.workflow(SOME, some).step(RESIZE, even))
        .await;
    let result = client.start(SOME, "some-1", ()).result().await;
    (
        result.map_err(|error| error.to_string()),
        progress.calls.load(Ordering::SeqCst),
    )
}

#[tokio::test]
async fn a_map_ends_once_it_has_enough_outputs_or_cannot_get_them() {
    assert_eq!(
        with_rules(|map| map.enough(3)).await,
        (Ok(vec![0, 2, 4]), 5)
    );
    assert_eq!(with_rules(|map| map.enough(0)).await, (Ok(vec![]), 0));
    let (out_of_reach, begun) = with_rules(|map| map.enough(8)).await;
    assert_eq!((out_of_reach.is_err(), begun), (true, 6));
}

#[tokio::test]
async fn a_map_goes_on_until_more_items_have_failed_than_it_tolerates() {
    assert_eq!(
        with_rules(|map| map.tolerate(5)).await,
        (Ok(vec![0, 2, 4, 6, 8]), 10)
    );
    let failure = "failed [DARK]: resize: 2 items have failed, the last one is item 3: too dark";
    let too_many = (Err(failure.to_owned()), 4);
    assert_eq!(with_rules(|map| map.tolerate(1)).await, too_many);
    assert_eq!(with_rules(|map| map.tolerate(1).enough(3)).await, too_many);
}

const DISCARD: Step<holdfast::Undo<u32, u32>, ()> = Step::new("discard");

/// A gallery whose photo 3 fails. The list has the photos whose undos have run.
async fn gallery_with_undos<F>(function: fn(Cx, u32) -> F) -> (TestCluster, Arc<Mutex<Vec<u32>>>)
where
    F: Future<Output = Result<u32, Fail>> + 'static,
{
    let (cluster, discarded) = (TestCluster::new(), Arc::<Mutex<Vec<u32>>>::default());
    let worker = Worker::new(&cluster.client(), "photos")
        .app(Arc::clone(&discarded))
        .workflow(GALLERY, function)
        .step(RESIZE, async |_: StepCx, photo: u32| {
            if photo == 3 {
                return Err("too dark").terminal("DARK");
            }
            Ok(photo)
        })
        .step(
            DISCARD,
            async |cx: StepCx, undo: holdfast::Undo<u32, u32>| {
                cx.app::<Arc<Mutex<Vec<u32>>>>().lock().push(undo.input);
                Ok(())
            },
        );
    cluster.spawn(worker).await;
    (cluster, discarded)
}

#[tokio::test]
async fn the_items_of_a_map_with_an_undo_are_undone_after_its_failure() {
    let (cluster, discarded) = gallery_with_undos(|cx, photos| async move {
        let map = cx.map(RESIZE, 0..photos).max_in_flight(1).undo(DISCARD);
        Ok(map.await?.iter().sum())
    })
    .await;
    let client = cluster.client();
    let Err(RunError::Failed(failed)) = client.start(GALLERY, "gallery-1", 9).result().await else {
        panic!("the run has not failed");
    };
    assert!(failed.message.contains("item 3: too dark"), "{failed:?}");
    assert_eq!(*discarded.lock(), [3, 2, 1, 0]);
}

#[tokio::test]
async fn a_map_of_steps_tolerates_settles_and_ends_early_like_any_other() {
    let (cluster, _) = gallery_with_undos(|cx, photos| async move {
        let map = || cx.map(RESIZE, 0..photos).max_in_flight(1).at_most_once();
        assert_eq!(map().tolerate(1).await?, [0, 1, 2, 4, 5]);
        assert_eq!(map().enough(4).await?, [0, 1, 2, 4]);
        let outcomes = map().tolerate(0).settle().await?;
        let codes = outcomes.iter().filter_map(|item| item.as_ref().err());
        let codes: Vec<_> = codes.map(|failed| (failed.item, &*failed.code)).collect();
        let stopped = |item| (Some(item), "STOPPED");
        assert_eq!(codes, [(Some(3), "DARK"), stopped(4), stopped(5)]);
        Ok(0)
    })
    .await;
    let client = cluster.client();
    client
        .start(GALLERY, "gallery-1", 6)
        .result()
        .await
        .unwrap();
}

#[tokio::test]
async fn a_map_whose_failure_is_caught_is_undone_and_one_that_succeeds_stays() {
    let (cluster, discarded) = gallery_with_undos(|cx, _| async move {
        cx.map(RESIZE, [10, 11]).undo(DISCARD).await?;
        let failing = cx.map(RESIZE, 1..9).max_in_flight(1).undo(DISCARD);
        Ok(u32::from(failing.await.is_err()))
    })
    .await;
    let client = cluster.client();
    let run = client.start(GALLERY, "gallery-1", 0);
    assert_eq!(run.result().await.unwrap(), 1);
    assert_eq!(*discarded.lock(), [2, 1]);
}

#[tokio::test]
async fn the_items_of_a_map_go_to_its_queue_and_ask_their_probe_before_a_retry() {
    use holdfast::{Found, Probe};
    const LOOK: Step<Probe<u32>, Found<u32>> = Step::new("look");
    let gallery = async |cx: Cx, photos: u32| {
        let map = cx.map(RESIZE, 0..photos).queue("darkroom").reconcile(LOOK);
        Ok(map.await?.iter().sum())
    };
    let cluster = TestCluster::new();
    let client = cluster.client();
    let front = Worker::new(&client, "photos").workflow(GALLERY, gallery);
    cluster.spawn(front).await;
    let darkroom = Worker::new(&client, "darkroom")
        .step(RESIZE, async |_, _| {
            Err(StepError::retryable("no response"))
        })
        .step(LOOK, async |_, probe: Probe<u32>| {
            Ok(Found::Done(10 * probe.input))
        });
    cluster.spawn(darkroom).await;
    let run = client.start(GALLERY, "gallery-1", 4);
    assert_eq!(run.result().await.unwrap(), 60);
}
