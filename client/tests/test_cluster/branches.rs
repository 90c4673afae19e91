//! Branches with many events at once, and in large numbers; `conformance/branches.json` has their rules.

use holdfast::StepFailed;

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
async fn a_limit_lets_a_run_have_more_branches_than_it_may_have_open_steps() {
    const SUM: Workflow<u32, u32> = Workflow::new("sum");
    const ONE: Step<(), u32> = Step::new("one");
    let sum = async |cx: Cx, count: u32| {
        let ones = cx.branches((0..count).map(|_| cx.step(ONE, ())));
        let ones: Result<Vec<u32>, StepFailed> = ones.max_in_flight(200).await;
        Ok(ones?.iter().sum())
    };
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "sums").workflow(SUM, sum);
    cluster.spawn(worker.step(ONE, async |_, ()| Ok(1))).await;
    let sum = client.start(SUM, "sum-1", 1_100).result().await;
    assert_eq!(sum.unwrap(), 1_100);
}
