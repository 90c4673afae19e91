//! Branches with many events at once, in large numbers, and in a cancelled run.
//!
//! `tests/sdk-cases/branches.json` has their rules.

use tokio::sync::mpsc;

use super::*;

const GO: [Signal<()>; 3] = [Signal::new("a"), Signal::new("b"), Signal::new("c")];

#[tokio::test]
async fn of_branches_that_have_ended_already_those_count_that_the_journal_has_first() {
    const VOTE: Workflow<(), Vec<usize>> = Workflow::new("vote");
    let vote = async |cx: Cx, ()| {
        let waits = GO.map(|signal| cx.wait(signal).token().1);
        cx.sleep(DAY).await?;
        let votes = waits.into_iter().enumerate();
        let votes = votes.map(|(voter, wait)| async move { wait.await.map(|()| voter) });
        Ok(cx.branches(votes).enough(2).await?)
    };
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "votes").workflow(VOTE, vote);
    cluster.spawn(worker).await;
    let run = client.start(VOTE, "vote-1", ()).await.unwrap();
    for voter in [2, 1, 0] {
        cluster.advance(Duration::ZERO).await;
        run.signal(GO[voter], ()).await.unwrap();
    }
    assert_eq!(run.result().await.unwrap(), [1, 2]);
}

#[tokio::test]
async fn a_limit_lets_a_run_have_more_branches_than_it_may_have_open_operations() {
    const NAPS: Workflow<(), usize> = Workflow::new("naps");
    let naps = async |cx: Cx, ()| {
        let naps = cx.branches((0..1_100).map(|_| cx.sleep(DAY)));
        Ok(naps.max_in_flight(500).await?.len())
    };
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "naps").workflow(NAPS, naps);
    cluster.spawn(worker).await;
    let begin = cluster.now();
    let naps = client.start(NAPS, "naps-1", ()).result().await;
    assert_eq!(naps.unwrap(), 1_100);
    assert_eq!(cluster.now(), begin + 3 * DAY);
}

#[tokio::test]
async fn a_cancellation_is_neither_tolerated_nor_settled_and_no_branch_begins_after_it() {
    const NAPS: Workflow<bool, ()> = Workflow::new("naps");
    let (sender, mut seen) = mpsc::unbounded_channel();
    let naps = move |cx: Cx, settles: bool| {
        let sender = sender.clone();
        async move {
            let begun = std::cell::Cell::new(0);
            let nap = async |number| {
                begun.set(number);
                cx.sleep(DAY).await
            };
            let naps = cx.branches([1, 2].map(&nap)).max_in_flight(1).tolerate(2);
            let has_failed = if settles {
                naps.settle().await.is_err()
            } else {
                naps.await.is_err()
            };
            sender.send((has_failed, begun.get())).unwrap();
            Ok(())
        }
    };
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "naps").workflow(NAPS, naps);
    cluster.spawn(worker).await;
    for settles in [false, true] {
        let run = client.start(NAPS, format!("naps-{settles}"), settles);
        let run = run.await.unwrap();
        cluster.advance(Duration::ZERO).await;
        run.cancel("enough").await.unwrap();
        assert_eq!(seen.recv().await, Some((true, 1)));
    }
}
