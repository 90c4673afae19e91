//! Requests: each outcome that a caller can get, and repeats under the same ID.

use holdfast::{ClientError, Ended, Request, RequestError, Run, Status};

use super::*;

pub const ADD: Request<u64, u64> = Request::new("add");
/// Lets the counter do what the input says.
pub const DO: Request<String, String> = Request::new("do");
/// No function receives this.
const IGNORED: Request<String, ()> = Request::new("ignored");
/// The input is the number of requests between two folds.
pub const COUNTER: Workflow<u32, u64> = Workflow::new("counter");
const SOON: Duration = Duration::from_millis(50);

/// Replies with the sum so far, and ends after a day without a request.
async fn counter(cx: Cx, fold_after: u32) -> Result<u64, Fail> {
    let mut sum = cx.folded().unwrap_or(0);
    for _ in 0..fold_after {
        let Some(request) = cx.receive((ADD, DO)).timeout(DAY).await? else {
            return Ok(sum);
        };
        if let Some(add) = request.of(ADD) {
            sum += add.input;
            add.reply(sum);
            continue;
        }
        let (order, caller) = request.of(DO).unwrap().split();
        match order.as_str() {
            "tell the ID" => caller.reply(request.id().to_owned()),
            "reply too much" => caller.reply("x".repeat(300_000)),
            "reply and sleep" => {
                caller.reply("good night".to_owned());
                cx.sleep(DAY).await?;
            }
            "sleep and reply" => {
                cx.sleep(Duration::from_secs(3_600)).await?;
                caller.reply("good morning".to_owned());
            }
            "reply and return" => {
                caller.reply("goodbye".to_owned());
                return Ok(sum);
            }
            "return" => return Ok(sum),
            "fail" => return Err(Fail::new("BROKEN", "as demanded")),
            "fold" => break,
            _ => caller.refuse("UNKNOWN", format!("what is {order}?")),
        }
    }
    cx.fold(sum).await
}

pub fn counters(client: &Client) -> Worker {
    Worker::new(client, "counters").workflow(COUNTER, counter)
}

pub async fn counter_cluster(fold_after: u32) -> (TestCluster, Client, Run<u64>) {
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster.spawn(counters(&client)).await;
    let run = client.start(COUNTER, "counter-1", fold_after).await;
    (cluster, client, run.unwrap())
}

pub async fn ask(run: &Run<u64>, order: &str) -> Result<String, RequestError> {
    run.request(DO, order.to_owned()).await
}

pub async fn warnings<O>(run: &Run<O>) -> Vec<String> {
    let warnings = run.describe().await.unwrap().warnings.into_iter();
    warnings.map(|warning| warning.left_out).collect()
}

fn refusal_code<T: std::fmt::Debug>(outcome: Result<T, RequestError>) -> String {
    match outcome {
        Err(RequestError::Refused { code, .. }) => code,
        other => panic!("{other:?} is no refusal"),
    }
}

#[tokio::test]
async fn a_caller_gets_the_reply_or_the_refusal_of_the_function() {
    let (cluster, _, run) = counter_cluster(100).await;
    assert_eq!(run.request(ADD, 2).await.unwrap(), 2);
    let refused = ask(&run, "dance").await.unwrap_err();
    let text = "the request was refused [UNKNOWN]: what is dance?";
    assert_eq!(
        (refused.to_string(), refused.code()),
        (text.to_owned(), Some("HF2008"))
    );
    let asked = run.request(DO, "tell the ID".to_owned()).id("click-7");
    assert_eq!(asked.await.unwrap(), "click-7");
    let expected = r#"counter@v1 waiting
0 receive add, do for at most 1 d 0 h -> add 2
1 reply add 2
2 receive add, do for at most 1 d 0 h -> do "dance"
3 refuse do [UNKNOWN] what is dance?
4 receive add, do for at most 1 d 0 h -> do "tell the ID"
5 reply do "click-7"
6 receive add, do for at most 1 d 0 h -> open
"#;
    assert_eq!(cluster.journal("counter-1"), expected);
}

#[tokio::test]
async fn a_repeat_gets_the_first_reply_after_a_fold_after_the_end_and_in_a_new_generation() {
    let (_cluster, client, run) = counter_cluster(1).await;
    let repeat = async || run.request(ADD, 1).id("first").await.unwrap();
    assert_eq!(repeat().await, 1);
    assert_eq!(run.request(ADD, 1).await.unwrap(), 2, "after a fold");
    assert_eq!(repeat().await, 1);
    ask(&run, "reply and return").await.unwrap();
    assert_eq!((run.result().await.unwrap(), repeat().await), (2, 1));
    let entity = || {
        let start = client.start(COUNTER, "counter-1", 1);
        start.if_ended(Ended::NewGeneration)
    };
    assert_eq!(entity().request(ADD, 1).id("first").await.unwrap(), 1);
    assert_eq!(run.status().await.unwrap(), Status::Completed);
    assert_eq!(entity().request(ADD, 5).await.unwrap(), 5);
    assert_eq!(repeat().await, 1);
    assert_eq!(run.sent_request(ADD, "first").reply().await.unwrap(), 1);
    assert_eq!(run.request(ADD, 0).await.unwrap(), 5);
}

#[tokio::test]
async fn an_id_cannot_be_used_for_another_input_or_name() {
    let (_cluster, _, run) = counter_cluster(100).await;
    run.request(ADD, 1).id("one").await.unwrap();
    let other_input = run.request(ADD, 2).id("one").await;
    assert!(matches!(other_input, Err(RequestError::KeyReused(_))));
    let other_name = run.request_text("do", "1").id("one").await;
    assert!(matches!(other_name, Err(RequestError::KeyReused(_))));
    assert_eq!(run.request(ADD, 0).await.unwrap(), 1);
}

#[tokio::test]
async fn a_request_without_a_reply_in_time_is_pending_and_is_handled_later() {
    let (cluster, _, run) = counter_cluster(100).await;
    ask(&run, "reply and sleep").await.unwrap();
    let begin = cluster.now();
    let Err(RequestError::Pending { id, explanation }) = run.request(ADD, 3).timeout(SOON).await
    else {
        panic!("the request is not pending");
    };
    assert!(explanation.contains("sleep"), "{explanation}");
    assert_eq!(cluster.now(), begin, "the clock has not run ahead");
    let later = run.sent_request(ADD, &id);
    assert_eq!(later.reply_within(Duration::MAX).await.unwrap(), 3);
    assert_eq!(cluster.now(), begin + DAY);
}

#[tokio::test]
async fn a_request_can_be_withdrawn_until_the_function_has_received_it() {
    let (cluster, _, run) = counter_cluster(100).await;
    let received = run.request(DO, "sleep and reply".to_owned());
    let received = received.send().await.unwrap();
    cluster.advance(Duration::ZERO).await;
    let queued = run.request(ADD, 7).id("seven").send().await.unwrap();
    assert!(queued.withdraw().await.unwrap());
    assert!(!received.withdraw().await.unwrap());
    assert!(run.sent_request(ADD, "early").withdraw().await.unwrap());
    assert_eq!(received.reply_within(DAY).await.unwrap(), "good morning");
    for id in ["seven", "early"] {
        let late = run.request(ADD, 7).id(id).await;
        assert!(matches!(late, Err(RequestError::Withdrawn)), "{late:?}");
    }
    assert_eq!(run.request(ADD, 0).await.unwrap(), 0);
}

#[tokio::test]
async fn a_request_that_is_queued_at_the_end_or_comes_after_it_is_not_received() {
    let (_cluster, _, run) = counter_cluster(100).await;
    let queued = run.request(IGNORED, String::new()).send().await.unwrap();
    run.terminate("a drill").await.unwrap();
    for outcome in [
        queued.reply().await,
        run.request(IGNORED, String::new()).await,
    ] {
        let Err(RequestError::NotReceived { status }) = outcome else {
            panic!("{outcome:?}");
        };
        assert_eq!(status, Status::Terminated);
    }
}

#[tokio::test]
async fn a_request_that_the_function_leaves_open_is_unanswered() {
    for (order, expected) in [
        ("fold", None),
        ("return", Some(Status::Completed)),
        ("fail", Some(Status::Failed)),
    ] {
        let (_cluster, _, run) = counter_cluster(100).await;
        let outcome = ask(&run, order).await;
        let is_expected =
            matches!(outcome, Err(RequestError::Unanswered { status }) if status == expected);
        assert!(is_expected, "{order}: {outcome:?}");
        if order != "fail" {
            assert_eq!(warnings(&run).await, ["reply to request do"]);
        }
    }
}

#[tokio::test]
async fn a_request_is_refused_at_once_past_each_limit_and_without_a_run() {
    let (_cluster, client, run) = counter_cluster(100).await;
    let large = |bytes: usize| run.request(IGNORED, "x".repeat(bytes - 2)).send();
    let too_large = large(256 * 1024 + 1).await;
    let Err(RequestError::Client(ClientError::Refused { code, .. })) = too_large else {
        panic!("{too_large:?}");
    };
    assert_eq!(code, "HF3001");
    for _ in 0..16 {
        large(256 * 1024).await.unwrap();
    }
    let overflow = large(2).await;
    assert!(matches!(overflow, Err(RequestError::Overflow(_))));
    let no_run = client.run(COUNTER, "counter-2").request(ADD, 1).await;
    assert!(matches!(no_run, Err(RequestError::NotFound(_))));
    let no_request = run.sent_request(ADD, "never-sent").reply().await;
    assert!(
        matches!(no_request, Err(RequestError::NotFound(_))),
        "{no_request:?}"
    );
}

#[tokio::test]
async fn an_unreadable_input_is_refused_and_the_next_request_is_handled() {
    let (_cluster, _, run) = counter_cluster(100).await;
    let unreadable = run.request_text("add", r#""seven""#).await;
    assert_eq!(refusal_code(unreadable), "INPUT_TYPE");
    assert_eq!(run.request(ADD, 1).await.unwrap(), 1);
    assert_eq!(warnings(&run).await, ["request add"]);
    let as_text = run.request(Request::<u64, String>::new("add"), 1).await;
    assert!(matches!(as_text, Err(RequestError::BadReply(_))));
    assert_eq!(run.result().await.unwrap(), 2);
}

#[tokio::test]
async fn a_reply_that_cannot_be_recorded_becomes_a_refusal_and_a_warning() {
    const SHARE: Request<(), f64> = Request::new("share");
    const EMPTY: Workflow<(), ()> = Workflow::new("empty");
    let (cluster, client, run) = counter_cluster(100).await;
    let too_large = ask(&run, "reply too much").await;
    assert_eq!(refusal_code(too_large), "REPLY_TOO_LARGE");
    assert_eq!(warnings(&run).await, ["reply to request do"]);

    let worker = Worker::new(&client, "shares").workflow(EMPTY, async |cx: Cx, ()| {
        cx.receive(SHARE).await?.reply(f64::NAN);
        Ok(())
    });
    cluster.spawn(worker).await;
    let share = client.start(EMPTY, "empty-1", ()).request(SHARE, ()).await;
    assert_eq!(refusal_code(share), "REPLY_TYPE");
    let run = client.run(EMPTY, "empty-1");
    assert_eq!(warnings(&run).await, ["reply to request share"]);
}

#[tokio::test]
async fn a_step_can_ask_another_run_but_not_its_own() {
    const ASKER: Workflow<String, String> = Workflow::new("asker");
    const ASK: Step<String, String> = Step::new("ask");
    async fn ask_run(cx: StepCx, run: String) -> StepResult<String> {
        let run = cx.app::<Client>().run(COUNTER, &run);
        let request = run.request(DO, "sleep and reply".to_owned());
        let reply = request.id(cx.idempotency_key()).await;
        Ok(reply.unwrap_or_else(|error| error.to_string()))
    }
    let (cluster, client, _) = counter_cluster(100).await;
    let worker = Worker::new(&client, "askers").app(client.clone());
    let worker = worker.step(ASK, ask_run);
    let worker = worker.workflow(ASKER, async |cx: Cx, run| Ok(cx.step(ASK, run).await?));
    cluster.spawn(worker).await;
    let other = client.start(ASKER, "asker-1", "counter-1".to_owned());
    assert_eq!(other.result().await.unwrap(), "good morning");
    let own = client.start(ASKER, "asker-2", "asker-2".to_owned());
    let refusal = own.result().await.unwrap();
    assert!(refusal.contains("to its own run"), "{refusal}");
}
