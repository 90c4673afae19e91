//! Answers to waits: words of an enum, plain approvals, failures and heartbeats.

use holdfast::{ClientError, Data, RunError};
use serde::{Deserialize, Serialize};

use super::*;

const MINUTE: Duration = Duration::from_secs(60);
const ASK: Workflow<(), String> = Workflow::new("ask");
const LINK: Signal<String> = Signal::new("link");

/// Starts the run `ask-1`, and returns the token of its question.
async fn asking<Fut>(function: fn(Cx, ()) -> Fut) -> (TestCluster, Client, String)
where
    Fut: Future<Output = Result<String, Fail>> + 'static,
{
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster
        .spawn(Worker::new(&client, "questions").workflow(ASK, function))
        .await;
    client.start(ASK, "ask-1", ()).await.unwrap();
    cluster.advance(Duration::from_millis(1)).await;
    let token = client
        .waits()
        .page()
        .await
        .unwrap()
        .unwrap()
        .remove(0)
        .token;
    (cluster, client, token)
}

async fn ask<T: Data>(cx: Cx, (): ()) -> Result<String, Fail> {
    let answer = cx.wait(Signal::<T>::new("answer")).ask("Well?").await?;
    Ok(serde_json::to_string(&answer).unwrap())
}

/// Another system has an hour to render a video, and has to show each ten minutes that it lives.
async fn video(cx: Cx, (): ()) -> Result<String, Fail> {
    let link = cx.wait(LINK).ask("Where is it?").fallible();
    Ok(link.heartbeat(10 * MINUTE).timeout(60 * MINUTE).await?)
}

async fn end(client: &Client) -> Result<String, Fail> {
    match client.start(ASK, "ask-1", ()).result().await {
        Ok(output) => Ok(output),
        Err(RunError::Failed(fail)) => Err(fail),
        Err(other) => panic!("{other}"),
    }
}

fn refusal(result: Result<(), ClientError>) -> String {
    result.unwrap_err().to_string()
}

#[tokio::test]
async fn an_answer_with_a_misspelled_tag_is_refused_with_the_allowed_words() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "decision", rename_all = "lowercase")]
    enum Review {
        Approve { cents: u64 },
        Reject,
    }
    let (_cluster, client, token) = asking(ask::<Review>).await;
    let misspelled = serde_json::json!({ "decision": "aprove", "cents": 500 });
    let refused = refusal(client.resolve_json(&token, &misspelled).await);
    let allowed = r#"decision: expected "approve" or "reject""#;
    assert!(refused.contains(allowed), "{refused}");
    let right = serde_json::json!({ "decision": "approve", "cents": 500 });
    client.resolve_json(&token, &right).await.unwrap();
    let answer = end(&client).await.unwrap();
    assert_eq!(answer, r#"{"decision":"approve","cents":500}"#);
}

#[tokio::test]
async fn a_misspelled_answer_is_refused_with_the_allowed_words() {
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    enum Decision {
        Approve,
        Reject,
    }
    let (_cluster, client, token) = asking(ask::<Decision>).await;
    let why = refusal(client.resolve_text(&token, r#""aprove""#).await);
    assert!(why.contains(r#"expected "approve" or "reject""#), "{why}");
    client.resolve_text(&token, r#""approve""#).await.unwrap();
    assert_eq!(end(&client).await.unwrap(), r#""approve""#);
}

#[tokio::test]
async fn an_approval_answers_a_signal_without_a_value_also_if_it_is_repeated() {
    let (_cluster, client, token) = asking(ask::<()>).await;
    let why = refusal(client.reject(&token, "no").await);
    assert!(why.contains("accepts only a yes"), "{why}");
    for _ in 0..2 {
        client.approve(&token).by("ada").await.unwrap();
    }
    assert_eq!(end(&client).await.unwrap(), "null");
}

#[tokio::test]
async fn an_answer_can_be_a_failure_with_a_code() {
    let (_cluster, client, token) = asking(video).await;
    for _ in 0..2 {
        client
            .reject_with_code(&token, "BAD_CODEC", "no AV1")
            .await
            .unwrap();
    }
    let why = refusal(client.reject_with_code(&token, "OTHER", "no AV1").await);
    assert!(why.contains("already has an answer"), "{why}");
    assert_eq!(
        end(&client).await,
        Err(Fail::new("BAD_CODEC", "wait for link: no AV1"))
    );
}

#[tokio::test]
async fn a_plain_no_is_a_failure_of_a_fallible_wait_that_cannot_read_it() {
    let (_cluster, client, token) = asking(video).await;
    for _ in 0..2 {
        client.reject(&token, "too long").await.unwrap();
    }
    assert_eq!(
        end(&client).await,
        Err(Fail::new("REJECTED", "wait for link: too long"))
    );
}

#[tokio::test]
async fn a_wait_that_is_not_fallible_refuses_a_failure_and_stays_open() {
    let (_cluster, client, token) = asking(ask::<u32>).await;
    let why = refusal(client.reject_with_code(&token, "NO", "").await);
    assert!(why.contains("`.fallible()`"), "{why}");
    client.resolve_text(&token, "7").await.unwrap();
    assert_eq!(end(&client).await.unwrap(), "7");
}

#[tokio::test]
async fn heartbeats_keep_a_wait_open_and_add_nothing_to_the_journal() {
    let (cluster, client, token) = asking(video).await;
    let journal = cluster.journal("ask-1");
    for _ in 0..5 {
        cluster.advance(9 * MINUTE).await;
        client.heartbeat(&token).await.unwrap();
    }
    assert_eq!(cluster.journal("ask-1"), journal);
    client
        .resolve(&token, LINK, "v/1".to_owned())
        .await
        .unwrap();
    assert_eq!(end(&client).await.unwrap(), "v/1");
}

#[tokio::test]
async fn a_wait_fails_if_its_heartbeats_stop_and_refuses_later_ones() {
    let (cluster, client, token) = asking(video).await;
    cluster.advance(9 * MINUTE).await;
    client.heartbeat(&token).await.unwrap();
    cluster.advance(11 * MINUTE).await;
    let why = refusal(client.heartbeat(&token).await);
    assert!(why.contains("not waiting"), "{why}");
    assert_eq!(end(&client).await.unwrap_err().code, "HEARTBEAT_MISSED");
}

#[tokio::test]
async fn heartbeats_do_not_extend_the_timeout_of_a_wait() {
    let (cluster, client, token) = asking(video).await;
    for _ in 0..6 {
        cluster.advance(9 * MINUTE).await;
        client.heartbeat(&token).await.unwrap();
    }
    assert_eq!(end(&client).await.unwrap_err().code, "TIMED_OUT");
}
