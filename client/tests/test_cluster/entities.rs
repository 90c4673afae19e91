//! Entities: no request is lost or handled twice around folds, races, crashes and the end of a run.

use futures::future::join_all;
use holdfast::{
    Either, Ended, Request, RequestError, Run, Start, Status, testing::crash_everywhere,
    wire::intent::Kind,
};

use super::{
    requests::{ADD, COUNTER, ask, counter_cluster, counters},
    *,
};

fn entity(client: &Client, fold_after: u32) -> Start<u64> {
    let start = client.start(COUNTER, "counter-1", fold_after);
    start.if_ended(Ended::NewGeneration)
}

/// The index of the last log entry. A test cluster has one for each command.
async fn index(run: &Run<u64>) -> u64 {
    let page = run.read_text("any").raw_page(Duration::ZERO).await;
    page.unwrap().position.unwrap().index
}

#[tokio::test]
async fn a_backlog_takes_one_commit_for_each_request() {
    let (_cluster, _, run) = counter_cluster(100).await;
    ask(&run, "reply and sleep").await.unwrap();
    let before = run.journal(false).await.unwrap().len();
    let mut sent = Vec::new();
    for _ in 0..20 {
        sent.push(run.request(ADD, 1).send().await.unwrap());
    }
    let stored = index(&run).await;
    let last = sent.last().unwrap().reply_within(2 * DAY).await;
    assert_eq!(last.unwrap(), 20);
    let rows = run.journal(false).await.unwrap().split_off(before);
    let advances = rows.iter().filter(|row| row.seen.is_some());
    let sizes: Vec<usize> = advances.map(|row| row.intents.len()).collect();
    assert_eq!(
        sizes,
        [vec![1], vec![2; 20]].concat(),
        "a reply and a receive"
    );
    let commits = index(&run).await - stored;
    assert!(commits <= 20 + 4, "{commits} commits; a few wake the run");
}

#[tokio::test]
async fn a_reply_and_a_fold_are_recorded_together_and_a_repeat_is_not_handled_again() {
    let (_cluster, _, run) = counter_cluster(1).await;
    assert_eq!(run.request(ADD, 1).id("once").await.unwrap(), 1);
    let rows = run.journal(false).await.unwrap();
    let kinds: Vec<_> = rows[0].intents.iter().map(|one| &one.kind).collect();
    let is_together = matches!(kinds[..], [Some(Kind::Reply(_)), Some(Kind::Fold(_))]);
    assert!(is_together, "{kinds:?}");
    assert_eq!(run.request(ADD, 1).id("once").await.unwrap(), 1);
    assert_eq!(run.result().await.unwrap(), 1);
}

#[tokio::test]
async fn a_counter_replies_with_each_number_once_whenever_its_worker_dies() {
    crash_everywhere(async |cluster| {
        let client = cluster.client();
        cluster.spawn(counters(&client)).await;
        let mut sent = Vec::new();
        for _ in 0..3 {
            sent.push(entity(&client, 2).request(ADD, 1).send().await.unwrap());
        }
        for (number, sent) in (1..).zip(sent) {
            assert_eq!(sent.reply().await.unwrap(), number);
        }
    })
    .await;
}

#[tokio::test]
async fn sixty_four_callers_without_a_pause_keep_their_order_and_do_not_prevent_folds() {
    let (cluster, client, _) = counter_cluster(10).await;
    let caller = async || {
        let mut replies = Vec::new();
        for _ in 0..5 {
            let sent = entity(&client, 10).request(ADD, 1).send().await.unwrap();
            let arrival = sent.stream_position().await.unwrap();
            replies.push((arrival, sent.reply().await.unwrap()));
        }
        replies
    };
    let mut all = join_all((0..64).map(|_| caller())).await.concat();
    all.sort();
    let in_order_of_arrival: Vec<u64> = all.into_iter().map(|(_, sum)| sum).collect();
    assert_eq!(in_order_of_arrival, (1..=320).collect::<Vec<u64>>());
    let journal = cluster.journal("counter-1");
    assert!(journal.contains("fold 320"), "{journal}");
}

const LINGERING: Workflow<(), u64> = Workflow::new("lingering");

/// Adds up requests, and needs an hour to end once there is none for a day.
async fn lingering(cx: Cx, (): ()) -> Result<u64, Fail> {
    let mut sum = 0;
    while let Some(add) = cx.receive(ADD).timeout(DAY).await? {
        sum += add.input;
        add.reply(sum);
    }
    cx.sleep(DAY / 24).await?;
    Ok(sum)
}

#[tokio::test]
async fn exactly_one_generation_handles_a_request_around_the_idle_timeout() {
    let before_the_timeout = (DAY / 2, 11, 1);
    let before_the_end = (DAY + DAY / 48, 10, 2);
    let after_the_end = (2 * DAY, 10, 2);
    for (idle, sum, generation) in [before_the_timeout, before_the_end, after_the_end] {
        for waits_at_once in [true, false] {
            let cluster = TestCluster::new();
            let client = cluster.client();
            let worker = Worker::new(&client, "q").workflow(LINGERING, lingering);
            cluster.spawn(worker).await;
            let add = |amount| {
                let start = client.start(LINGERING, "entity-1", ());
                let request = start.if_ended(Ended::NewGeneration).request(ADD, amount);
                request.timeout(DAY / 2)
            };
            assert_eq!(add(1).await.unwrap(), 1);
            cluster.advance(idle).await;
            let status = if waits_at_once {
                add(10).status().await
            } else {
                add(10).send().await.unwrap().status_within(DAY / 2).await
            };
            let status = status.unwrap();
            assert_eq!(status.reply, sum.to_string(), "{idle:?}: {status:?}");
            assert_eq!(status.generation, generation, "{idle:?}");
        }
    }
}

/// The input says what the function does with a receive that has got a request, which it never looks at.
const CARELESS: Workflow<String, u64> = Workflow::new("careless");

async fn careless(cx: Cx, way: String) -> Result<u64, Fail> {
    if cx.folded::<()>().is_none() {
        let mut early = cx.receive(ADD);
        assert!(futures::poll!(&mut early).is_pending());
        cx.sleep(DAY).await?;
        match way.as_str() {
            "race" => assert!(matches!(cx.race(async {}, early).await, Either::Left(()))),
            "drop" => drop(early),
            "fold" => return cx.fold(()).await,
            _ => return Ok(0),
        }
    }
    let add = cx.receive(ADD).await?;
    let input = add.input;
    add.reply(input);
    Ok(input)
}

async fn send_to_careless(cluster: &TestCluster, way: &str) -> Result<u64, RequestError> {
    let client = cluster.client();
    let worker = Worker::new(&client, "q").workflow(CARELESS, careless);
    cluster.spawn(worker).await;
    let start = client.start(CARELESS, "careless-1", way.to_owned());
    let first = start.request(ADD, 1).send().await.unwrap();
    let run = client.run(CARELESS, "careless-1");
    run.request(ADD, 2).send().await.unwrap();
    run.result().await.unwrap();
    first.reply().await
}

#[tokio::test]
async fn a_request_that_the_function_has_not_seen_goes_back_to_its_place_in_the_queue() {
    for way in ["race", "drop", "fold"] {
        crash_everywhere(async |cluster| {
            assert_eq!(send_to_careless(&cluster, way).await.unwrap(), 1, "{way}");
        })
        .await;
    }
}

#[tokio::test]
async fn a_request_that_the_function_has_not_seen_at_its_end_is_not_received() {
    crash_everywhere(async |cluster| {
        let outcome = send_to_careless(&cluster, "return").await;
        let status = Status::Completed;
        let is_not_received =
            matches!(outcome, Err(RequestError::NotReceived { status: end }) if end == status);
        assert!(is_not_received, "{outcome:?}");
    })
    .await;
}

#[tokio::test]
async fn a_receive_stays_open_over_an_undo_and_a_reply_comes_before_the_next_step() {
    const UNDOING: Workflow<(), bool> = Workflow::new("undoing");
    const HAS_REPLY: Step<(), bool> = Step::new("has-reply");
    const PING: Request<(), ()> = Request::new("ping");
    async fn undoing(cx: Cx, (): ()) -> Result<bool, Fail> {
        let mark = cx.mark();
        let mut ping = cx.receive(PING);
        assert!(futures::poll!(&mut ping).is_pending());
        cx.undo_to(mark).await?;
        ping.await?.reply(());
        Ok(cx.step(HAS_REPLY, ()).await?)
    }
    async fn has_reply(cx: StepCx, (): ()) -> StepResult<bool> {
        let run = cx.app::<Client>().run(UNDOING, cx.run_id());
        let sent = run.sent_request(PING, "ping-1");
        Ok(sent.reply_within(Duration::ZERO).await.is_ok())
    }
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "q").app(client.clone());
    let worker = worker.workflow(UNDOING, undoing).step(HAS_REPLY, has_reply);
    cluster.spawn(worker).await;
    let start = client.start(UNDOING, "undoing-1", ());
    start.request(PING, ()).id("ping-1").await.unwrap();
    assert!(client.run(UNDOING, "undoing-1").result().await.unwrap());
}

#[tokio::test]
async fn the_oldest_request_of_several_kinds_comes_first() {
    let (_cluster, _, run) = counter_cluster(100).await;
    ask(&run, "reply and sleep").await.unwrap();
    let early = run.request(ADD, 1).send().await.unwrap();
    let last = run.request_text("do", r#""reply and return""#);
    last.send().await.unwrap();
    let late = run.request(ADD, 1).send().await.unwrap();
    assert_eq!(early.reply_within(2 * DAY).await.unwrap(), 1);
    let late = late.reply().await;
    assert!(matches!(late, Err(RequestError::NotReceived { .. })));
}

/// The journal in the format of `holdfast run export` needs the feature `host`.
#[cfg(feature = "host")]
mod exported {
    use holdfast::{Stream, testing::replay};
    use holdfast_proto::resources::journal::JournalRow;
    use serde_json::json;

    use super::*;

    const DESK: Workflow<(), ()> = Workflow::new("desk");
    const OTHER: Request<(), ()> = Request::new("other");
    const EVENTS: Stream<u64> = Stream::new("events");

    /// Replies to two requests, the second one first, and multiplies its values by a factor.
    async fn desk(cx: Cx, factor: u64) -> Result<(), Fail> {
        let (first, second) = (cx.receive(ADD).await?, cx.receive(ADD).await?);
        cx.emit(EVENTS, factor);
        second.reply(factor);
        first.refuse("LATE", "too late");
        Ok(())
    }

    async fn export(cluster: &TestCluster) -> String {
        let client = cluster.client();
        let worker = Worker::new(&client, "q").workflow(DESK, async |cx, ()| desk(cx, 1).await);
        cluster.spawn(worker).await;
        let run = client.start(DESK, "desk-1", ()).await.unwrap();
        run.request(ADD, 1).send().await.unwrap();
        run.request(ADD, 2).await.unwrap();
        let rows = run.journal(true).await.unwrap().into_iter();
        let rows: Vec<JournalRow> = rows.map(JournalRow::from).collect();
        let run = json!({ "id": "desk-1", "workflow": "desk", "version": 1, "input": null });
        json!({ "redacted": false, "run": run, "journal": rows }).to_string()
    }

    #[tokio::test]
    async fn a_replay_accepts_other_values_and_more_kinds_but_no_other_caller_and_no_missing_kind()
    {
        let cluster = TestCluster::new();
        let exported = export(&cluster).await;
        let worker = || Worker::new(&cluster.client(), "q");
        let other_values = worker().workflow(DESK, async |cx, ()| desk(cx, 7).await);
        replay(&other_values, &exported).unwrap();

        let in_order = worker().workflow(DESK, async |cx: Cx, ()| {
            let first = cx.receive((OTHER, ADD)).await?;
            let _second = cx.receive((OTHER, ADD)).await?;
            cx.emit(EVENTS, 1);
            first.refuse("LATE", "too late");
            Ok(())
        });
        let error = replay(&in_order, &exported).unwrap_err().to_string();
        assert!(
            error.contains("a reply to request add for another caller"),
            "{error}"
        );

        let without_add = worker().workflow(DESK, async |cx: Cx, ()| {
            cx.receive(OTHER).await?.reply(());
            Ok(())
        });
        let error = replay(&without_add, &exported).unwrap_err().to_string();
        assert!(
            error.contains("a receive that has got request add"),
            "{error}"
        );
    }
}
