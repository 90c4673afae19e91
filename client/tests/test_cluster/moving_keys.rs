//! `check_keys` names the steps whose idempotency keys depend on the order of events, and no others.

use holdfast::{Entity, Handler, Request};

use super::*;

const BILLS: Workflow<(), ()> = Workflow::new("bills");
const LOOK_UP: Step<String, String> = Step::new("look-up");
const BILL: Request<String, ()> = Request::new("bill");
const DUE: Signal<String> = Signal::new("due");

/// Starts a run of this function.
async fn start<Fut>(function: fn(Cx, ()) -> Fut) -> (TestCluster, holdfast::Run<()>)
where
    Fut: Future<Output = Result<(), Fail>> + 'static,
{
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = orders(&client)
        .workflow(BILLS, function)
        .entity(VOUCHER.on(REDEEM, Voucher::redeem));
    cluster
        .spawn(worker.step(LOOK_UP, async |_, bill| Ok(bill)))
        .await;
    (cluster, client.start(BILLS, "bills", ()).await.unwrap())
}

async fn two_branches(cx: Cx, (): ()) -> Result<(), Fail> {
    let branch = async |bill: &str| {
        let payee = cx.step(LOOK_UP, bill.to_owned()).await?;
        cx.step(PAY, payee).await
    };
    futures::future::try_join(branch("gym"), branch("tax")).await?;
    Ok(())
}

#[tokio::test]
#[should_panic(
    expected = r#"step pay of run bills (input "tax") has the key test:bills:1:3, but test:bills:1:2 if parallel"#
)]
async fn the_second_steps_of_parallel_branches_are_named() {
    let (cluster, run) = start(two_branches).await;
    run.result().await.unwrap();
    cluster.check_keys().await;
}

#[tokio::test]
async fn ignored_steps_may_move() {
    let (cluster, run) = start(two_branches).await;
    run.result().await.unwrap();
    assert_eq!(cluster.check_keys_except(&["pay"]).await, 2);
}

async fn request_loop(cx: Cx, (): ()) -> Result<(), Fail> {
    loop {
        let bill = cx.receive(BILL).await?;
        cx.step(PAY, bill.input.clone()).await?;
        bill.reply(());
    }
}

#[tokio::test]
#[should_panic(expected = r#"step pay of run bills (input "tax")"#)]
async fn a_step_in_a_loop_over_requests_is_named() {
    let (cluster, run) = start(request_loop).await;
    for bill in ["gym", "tax"] {
        run.request(BILL, bill.to_owned()).await.unwrap();
    }
    cluster.check_keys().await;
}

#[tokio::test]
async fn an_integer_or_a_uuid_is_the_same_id_as_its_text() {
    let (cluster, run) = start(request_loop).await;
    let (bill, uuid) = (|| run.request(BILL, "gym".to_owned()), uuid::Uuid::new_v4());
    bill().id(17).await.unwrap();
    bill().id(17_u64).await.unwrap();
    bill().id("17").await.unwrap();
    bill().id(uuid).await.unwrap();
    bill().id(uuid.to_string()).await.unwrap();
    assert_eq!(cluster.journal("bills").matches("step pay").count(), 2);
}

#[tokio::test]
#[should_panic(expected = "step transfer of run bills")]
async fn an_inline_step_without_an_input_in_a_loop_over_signals_is_named() {
    let (cluster, run) = start(|cx, ()| async move {
        while cx.wait(DUE).timeout(DAY).await?.is_some() {
            cx.run("transfer", async |_| Ok(())).await?;
        }
        Ok(())
    })
    .await;
    send_two_bills(&run).await;
    cluster.check_keys().await;
}

#[tokio::test]
#[should_panic(expected = "if requests and signals arrive while steps run")]
async fn a_step_that_a_signal_can_overtake_is_named() {
    let (cluster, run) = start(|cx, ()| async move {
        let after_step = async {
            Ok::<_, Fail>(
                cx.step(PAY, cx.step(LOOK_UP, "gym".to_owned()).await?)
                    .await?,
            )
        };
        let after_signal = async { Ok(cx.step(PAY, cx.wait(DUE).await?).await?) };
        futures::future::try_join(after_step, after_signal).await?;
        Ok(())
    })
    .await;
    run.signal(DUE, "tax".to_owned()).await.unwrap();
    run.result().await.unwrap();
    cluster.check_keys().await;
}

#[tokio::test]
async fn a_sequence_with_signals_timers_a_map_and_random_inputs_passes() {
    let (cluster, run) = start(|cx, ()| async move {
        cx.wait(DUE).await?;
        cx.step(PAY, cx.random().to_string()).await?;
        cx.wait(APPROVAL).await?;
        cx.step(PAY, cx.random().to_string()).await?;
        cx.sleep(DAY).await?;
        cx.map(LOOK_UP, (0..20).map(|bill| bill.to_string()))
            .await?;
        cx.join_all(["gym", "tax"].map(|bill| cx.step(PAY, bill.to_owned())))
            .await?;
        Ok(())
    })
    .await;
    run.signal(DUE, "gym".to_owned()).await.unwrap();
    run.signal(APPROVAL, true).await.unwrap();
    run.result().await.unwrap();
    assert_eq!(cluster.check_keys().await, 24);
}

#[tokio::test]
async fn the_check_executes_no_step() {
    let (cluster, attempts) = (TestCluster::new(), Attempts::default());
    let client = cluster.client();
    cluster
        .spawn(orders(&client).app(Arc::clone(&attempts)))
        .await;
    client
        .start(ORDER, "order-1", "ada".to_owned())
        .result()
        .await
        .unwrap();
    assert_eq!(cluster.check_keys().await, 1);
    assert_eq!(attempts.lock().len(), 1);
}

#[tokio::test]
#[should_panic(expected = "no step to compare")]
async fn a_test_without_steps_does_not_pass() {
    let (cluster, _) = order_cluster().await;
    cluster.check_keys().await;
}

#[tokio::test]
async fn a_loop_with_key_names_from_its_data_passes() {
    let (cluster, run) = start(|cx, ()| async move {
        while let Some(bill) = cx.wait(DUE).timeout(DAY).await? {
            cx.step(PAY, "ada".to_owned()).key_name(bill).await?;
        }
        Ok(())
    })
    .await;
    send_two_bills(&run).await;
    assert_eq!(cluster.check_keys().await, 2);
}

#[tokio::test]
#[should_panic(expected = "step pay of run bills")]
async fn a_key_name_from_a_counter_is_named() {
    let (cluster, run) = start(|cx, ()| async move {
        for count in 0..2 {
            cx.step(PAY, cx.wait(DUE).await?).key_name(count).await?;
        }
        Ok(())
    })
    .await;
    send_two_bills(&run).await;
    cluster.check_keys().await;
}

async fn send_two_bills(run: &holdfast::Run<()>) {
    for bill in ["gym", "tax"] {
        run.signal(DUE, bill.to_owned()).await.unwrap();
    }
    run.result().await.unwrap();
}

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Voucher {
    is_used: bool,
}

const VOUCHER: Entity<Voucher> = Entity::new("voucher");
const REDEEM: Handler<Voucher, String, ()> = VOUCHER.handler("redeem");

impl Voucher {
    async fn redeem(&mut self, cx: Cx, customer: String) -> Result<(), Fail> {
        if !std::mem::replace(&mut self.is_used, true) {
            cx.step(PAY, customer).await?;
        }
        Ok(())
    }
}

#[tokio::test]
async fn a_handler_passes_although_another_order_lets_another_request_pay() {
    let (cluster, _) = start(request_loop).await;
    let voucher = cluster.client().entity(VOUCHER, "voucher-1");
    for _ in 0..2 {
        voucher.request(REDEEM, "ada".to_owned()).await.unwrap();
    }
    assert_eq!(cluster.check_keys().await, 1);
}

#[tokio::test]
#[should_panic(expected = "step request.redeem of run bills")]
async fn a_request_that_a_loop_sends_is_named() {
    let (cluster, run) = start(|cx, ()| async move {
        for _ in 0..2 {
            cx.request("voucher-1", REDEEM, cx.wait(DUE).await?).await?;
        }
        Ok(())
    })
    .await;
    send_two_bills(&run).await;
    cluster.check_keys().await;
}

#[tokio::test]
async fn a_step_that_was_retried_until_it_lost_its_race_loses_it_again() {
    let (cluster, run) = start(|cx, ()| async move {
        cx.wait(APPROVAL).await?;
        let look_up = cx.step(LOOK_UP, "gym".to_owned());
        if let holdfast::Either::Right(_) = cx.race(look_up, cx.sleep(Duration::from_secs(2))).await
        {
            cx.step(PAY, "gym".to_owned()).await?;
        }
        Ok(())
    })
    .await;
    cluster.fail_times(LOOK_UP, 1_000, holdfast::StepError::retryable("no answer"));
    run.signal(APPROVAL, true).await.unwrap();
    run.result().await.unwrap();
    assert_eq!(cluster.check_keys().await, 2);
}
