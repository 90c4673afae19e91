//! Requests from workflows and handlers: their outcome is the truth.

use super::*;

const CALLER: Workflow<String, i64> = Workflow::new("caller");
const REFUND: Handler<Account, String, i64> = ACCOUNT.handler("refund");

/// Starts a workflow that lets Ada spend 10 cents in an hour, and has a minute of patience.
async fn call(bank: &Bank, how: &str) -> holdfast::Run<i64> {
    let refunding = handlers(ACCOUNT.version(2)).on(REFUND, async |account, _, _| {
        account.cents += 10;
        Ok(account.cents)
    });
    let worker = bank
        .worker()
        .entity(refunding)
        .workflow(CALLER, async |cx, how: String| {
            let request = cx.request("ada", SPEND, "sleep".to_owned()).undo(REFUND);
            if how == "race" {
                cx.race(request, cx.sleep(HOUR / 60)).await;
                return Ok(0);
            }
            Ok(request.timeout(HOUR / 60).await?)
        });
    bank.cluster.spawn(worker).await;
    bank.cluster.deploy("account", 2);
    let run = bank
        .client
        .start(CALLER, "caller", how.to_owned())
        .await
        .unwrap();
    bank.settle().await;
    run
}

#[tokio::test]
async fn a_received_request_outlasts_its_timeout_and_occupies_no_worker() {
    let bank = Bank::open().await;
    let run = call(&bank, "wait").await;
    assert_eq!(run.status().await.unwrap(), Status::Waiting);
    assert!(
        run.explain()
            .await
            .unwrap()
            .contains("the reply of ada to request spend")
    );
    assert_eq!(run.result().await.unwrap(), 90);
}

#[tokio::test]
async fn a_request_that_is_given_up_is_withdrawn_or_else_undone() {
    for (how, is_queued) in [
        ("wait", true),
        ("race", true),
        ("cancel", true),
        ("race", false),
        ("cancel", false),
    ] {
        let bank = Bank::open().await;
        if is_queued {
            bank.begin("sleep refuse").await;
        }
        let run = call(&bank, how).await;
        if how == "cancel" {
            run.cancel("no need").await.unwrap();
        }
        assert_eq!(run.result().await.is_ok(), how == "race");
        assert_eq!(bank.cents("ada").await, 100, "at the end of the caller");
        bank.cluster.advance(DAY).await;
        let journal = bank.cluster.journal("ada");
        assert_eq!(
            journal.contains("reply refund"),
            !is_queued,
            "{how}: {journal}"
        );
        assert_eq!(bank.cents("ada").await, 100, "{how}: {journal}");
    }
}

#[tokio::test]
async fn two_accounts_that_pay_each_other_are_shown_as_a_cycle_and_create_no_money() {
    let bank = Bank::open().await;
    let bob = bank.client.entity(ACCOUNT, "bob");
    bob.request(DEPOSIT, 100).await.unwrap();
    bob.request(SPEND, "sleep credit:ada".to_owned())
        .send()
        .await
        .unwrap();
    bank.begin("sleep credit:bob").await;
    bank.cluster.advance(HOUR).await;
    let why = bob.run().explain().await.unwrap();
    assert!(why.contains("bob → ada → bob"), "{why}");
    bank.cluster.advance(HOUR).await;
    assert_eq!(bank.cents("ada").await + bank.cents("bob").await, 200);
    assert_eq!(
        bank.spend("sleep credit:bob").await.unwrap_err(),
        "TIMED_OUT"
    );
}

#[tokio::test]
async fn a_refused_undo_holds_up_the_sender_until_it_succeeds() {
    let bank = Bank::open().await;
    let bob = bank.client.entity(ACCOUNT, "bob");
    bank.begin("credit:bob sleep refuse").await;
    bob.request(WITHDRAW, 10).await.unwrap();
    bank.cluster.advance(DAY).await;
    assert_eq!(bank.ada.run().status().await.unwrap(), Status::Paused);
    bob.request(DEPOSIT, 15).await.unwrap();
    bank.ada.run().retry(None).await.unwrap();
    assert_eq!(
        bank.spend("credit:bob sleep refuse").await.unwrap_err(),
        "NO"
    );
    assert_eq!(bank.cents("bob").await, 5);
}

#[tokio::test]
async fn sent_requests_keep_their_order_and_a_refusal_warns_the_sender() {
    let bank = Bank::open().await;
    bank.begin("charge:bob send:bob send:bob charge:bob").await;
    assert_eq!(bank.cents("bob").await, 10);
    assert!(bank.warnings().await.contains("NO_FUNDS"));
}

#[tokio::test]
async fn a_request_for_later_arrives_at_its_time_also_after_the_end_of_its_sender() {
    let bank = Bank::open().await;
    bank.spend("later:ada end").await.unwrap();
    bank.cluster.advance(23 * HOUR).await;
    assert_eq!(bank.cents("ada").await, 0);
    bank.cluster.advance(HOUR).await;
    assert_eq!(bank.cents("ada").await, 10);
}

#[tokio::test]
async fn a_workflow_sends_each_request_once_over_folds_and_crashes() {
    crash_everywhere(async |cluster| {
        let bank = Bank::on(cluster, ACCOUNT).await;
        let worker = bank.worker().workflow(CALLER, async |cx, _| {
            cx.request("ada", DEPOSIT, 1).send_after(HOUR);
            match cx.folded::<bool>() {
                None => cx.fold(true).await,
                Some(_) => Ok(0),
            }
        });
        bank.cluster.spawn(worker).await;
        bank.client
            .start(CALLER, "caller", String::new())
            .result()
            .await
            .unwrap();
        bank.cluster.advance(DAY).await;
        assert_eq!(bank.cents("ada").await, 102);
    })
    .await;
}

#[tokio::test]
async fn a_request_that_cannot_be_received_fails_with_the_reason() {
    let bank = Bank::open().await;
    assert_eq!(bank.spend("credit:ada").await.unwrap_err(), "REFUSED");
    assert_eq!(bank.spend("credit:").await.unwrap_err(), "NAME_INVALID");
    bank.spend("credit:bob").await.unwrap();
    bank.client
        .entity(ACCOUNT, "bob")
        .run()
        .terminate("fraud")
        .await
        .unwrap();
    assert_eq!(
        bank.spend("wire credit:bob").await.unwrap_err(),
        "RUN_ENDED"
    );
}

#[tokio::test]
async fn a_restart_does_not_repeat_a_request_whose_undo_was_refused() {
    const GIFT: Workflow<(), i64> = Workflow::new("gift");
    let bank = Bank::open().await;
    let worker = bank.worker().workflow(GIFT, async |cx, ()| {
        cx.request("bob", DEPOSIT, 10).undo(WITHDRAW).await?;
        cx.sleep(HOUR).await?;
        Ok(cx.request("ada", WITHDRAW, 200).await?)
    });
    bank.cluster.spawn(worker).await;
    let run = bank.client.start(GIFT, "gift", ()).await.unwrap();
    bank.settle().await;
    let bob = bank.client.entity(ACCOUNT, "bob");
    bob.request(WITHDRAW, 10).await.unwrap();
    bank.cluster.advance(DAY).await;
    assert_eq!(run.status().await.unwrap(), Status::Paused);
    run.terminate("Bob has spent it").await.unwrap();
    bank.ada.request(DEPOSIT, 100).await.unwrap();
    run.restart_from_failure().await.unwrap();
    bank.cluster.advance(DAY).await;
    assert_eq!((bank.cents("ada").await, bank.cents("bob").await), (0, 0));
}

#[tokio::test]
async fn a_restart_needs_the_outcome_of_a_request_that_has_lost_a_race() {
    let bank = Bank::open().await;
    let run = call(&bank, "race").await;
    bank.cluster.advance(HOUR / 2).await;
    run.terminate("too slow").await.unwrap();
    let refused = run.restart_from_failure().await.err().unwrap();
    assert!(refused.to_string().contains("no outcome yet"), "{refused}");
    bank.cluster.advance(HOUR).await;
    run.restart_from_failure().await.unwrap();
    bank.cluster.advance(DAY).await;
    assert_eq!(bank.cents("ada").await, 100);
}

#[tokio::test]
async fn a_send_that_met_a_terminated_entity_does_not_use_up_its_key_name() {
    const SENDER: Workflow<(), ()> = Workflow::new("sender");
    let bank = Bank::open().await;
    let worker = bank.worker().workflow(SENDER, async |cx, ()| {
        for _ in 0..3 {
            cx.request("ada", DEPOSIT, 10).key_name("bonus").send();
            cx.sleep(HOUR).await?;
        }
        Ok(())
    });
    bank.cluster.spawn(worker).await;
    bank.ada.run().terminate("fraud").await.unwrap();
    let run = bank.client.start(SENDER, "sender", ()).await.unwrap();
    bank.settle().await;
    bank.ada.run().restart().await.unwrap();
    run.result().await.unwrap();
    assert_eq!(bank.cents("ada").await, 110);
}

#[tokio::test]
async fn a_handler_that_sends_too_many_requests_is_refused_and_sends_none() {
    let bank = Bank::open().await;
    let refused = bank.spend("flood:bob").await.unwrap_err();
    assert_eq!(refused, "SENDS_TOO_LARGE");
    bank.settle().await;
    assert_eq!((bank.cents("ada").await, bank.cents("bob").await), (100, 0));
}
