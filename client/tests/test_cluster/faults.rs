//! Steps that a test replaces, or lets fail.

use holdfast::{ClientError, RunError, StepError};

use super::*;

#[tokio::test]
async fn a_mock_replaces_the_body_of_a_step() {
    let (cluster, client) = order_cluster().await;
    cluster.mock(PAY, async |cx: StepCx, customer: String| {
        Ok(format!("{customer} pays for {}", cx.run_id()))
    });
    let run = client.start(ORDER, "order-1", "ada".to_owned());
    let result = run.result().await.unwrap();
    assert_eq!(result, "ada pays for order-1, forgotten");
}

#[tokio::test]
async fn a_step_is_retried_after_the_errors_that_a_test_requests() {
    let (cluster, client) = order_cluster().await;
    cluster.fail_times(PAY, 2, StepError::retryable("no connection"));
    let run = client.start(ORDER, "order-1", "ada".to_owned());
    let result = run.result().await.unwrap();
    assert_eq!(result, "paid by ada in attempt 3, forgotten");
}

#[tokio::test]
async fn a_name_stands_for_a_step_whose_response_is_lost() {
    let (cluster, client) = order_cluster().await;
    cluster.fail_after_name("pay");
    let run = client.start(ORDER, "order-1", "ada".to_owned());
    let result = run.result().await.unwrap();
    assert_eq!(result, "paid by ada in attempt 2, forgotten");
}

#[tokio::test]
async fn a_terminal_error_ends_the_run() {
    let (cluster, client) = order_cluster().await;
    cluster.fail_times(PAY, 1, StepError::terminal("DECLINED", "no money"));
    let run = client.start(ORDER, "order-1", "ada".to_owned());
    let result = run.result().await;
    assert!(matches!(result, Err(RunError::Failed(fail)) if fail.code == "DECLINED"));
}

#[tokio::test]
#[should_panic(
    expected = "has registered step ship; spawn the worker first. Registered steps: pay"
)]
async fn an_unknown_step_is_refused_by_name() {
    const SHIP: Step<String, ()> = Step::new("ship");
    let (cluster, _) = order_cluster().await;
    cluster.mock(SHIP, async |_, _| Ok(()));
}

#[tokio::test]
#[should_panic(expected = "step pay is registered twice")]
async fn a_worker_with_a_duplicate_is_refused_by_name() {
    let cluster = TestCluster::new();
    let worker = orders(&cluster.client()).step(PAY, pay);
    cluster.spawn(worker).await;
}

const MAIL: Workflow<String, String> = Workflow::new("mail");
const SEND: Step<String, String> = Step::new("send");

async fn mail(cx: Cx, to: String) -> Result<String, Fail> {
    Ok(cx.step(SEND, to).queue("mails").await?)
}

#[tokio::test]
async fn a_step_runs_on_a_worker_of_its_queue() {
    let cluster = TestCluster::new();
    let client = cluster.client();
    let workflows = Worker::new(&client, "workflows").workflow(MAIL, mail);
    cluster.spawn(workflows).await;
    let steps = Worker::new(&client, "mails");
    let steps = steps.step(SEND, async |_, to: String| Ok(format!("sent to {to}")));
    cluster.spawn(steps).await;
    cluster.fail_times(SEND, 1, StepError::retryable("no connection"));
    let run = client.start(MAIL, "mail-1", "ada".to_owned());
    assert_eq!(run.result().await.unwrap(), "sent to ada");
}

#[tokio::test]
async fn an_output_of_another_type_is_left_to_a_person_and_can_be_corrected() {
    /// The same step, as the other worker has registered it.
    const COUNT: Step<String, u64> = Step::new("send");
    let cluster = TestCluster::new();
    let client = cluster.client();
    let workflows = Worker::new(&client, "workflows").workflow(MAIL, mail);
    cluster.spawn(workflows).await;
    let steps = Worker::new(&client, "mails").step(COUNT, async |_, _| Ok(1));
    cluster.spawn(steps).await;
    let run = client.start(MAIL, "mail-1", "ada".to_owned());
    let run = run.await.unwrap();
    let Err(RunError::Held { reason, .. }) = run.result_unless_held().await else {
        panic!("the run has ended");
    };
    let why = "output: expected a text in quotes, found a whole number";
    assert!(reason.contains(why), "{reason}");
    let number = run.complete_step("send", &1).await;
    assert!(matches!(number, Err(ClientError::Refused { code, .. }) if code == "HF3002"));
    run.complete_step("send", &"sent by hand").await.unwrap();
    assert_eq!(run.result().await.unwrap(), "sent by hand");
}
