//! What a bad deploy does to requests, and how each loss is reported.

use super::*;

/// Sends these deposits to Ada.
const PAYROLL: Workflow<Vec<i64>, ()> = Workflow::new("payroll");

impl Bank {
    /// Version 2 is the current one, and panics at each deposit of an odd amount.
    async fn with_bug() -> Self {
        let bank = Self::open().await;
        let broken = ACCOUNT
            .version(2)
            .on(SPEND, spend)
            .on(DEPOSIT, async |account, _, cents| {
                assert!(cents % 2 == 0, "a bug");
                account.cents += cents;
                Ok(account.cents)
            });
        let worker = bank
            .worker()
            .entity(broken)
            .workflow(PAYROLL, async |cx, amounts| {
                for cents in amounts {
                    cx.request("ada", DEPOSIT, cents).send();
                }
                Ok(())
            });
        bank.cluster.spawn(worker).await;
        bank.cluster.deploy("account", 2);
        bank
    }

    async fn send_salaries(&self, sender: &str, amounts: &[i64]) {
        self.client
            .start(PAYROLL, sender, amounts.to_vec())
            .result()
            .await
            .unwrap();
        self.settle().await;
    }

    async fn roll_back(&self) {
        self.cluster.deploy("account", 1);
        self.cluster.advance(HOUR).await;
    }

    async fn letters(&self) -> Vec<String> {
        let letters = self.ada.run().dead_letters().await.unwrap();
        letters.into_iter().map(|letter| letter.id).collect()
    }

    async fn retry_all(&self) {
        self.ada
            .run()
            .retry_dead_letters(&self.letters().await)
            .await
            .unwrap();
        self.settle().await;
    }

    async fn losses(&self) -> Vec<String> {
        let losses = self.ada.run().describe().await.unwrap().losses;
        losses.into_iter().map(|loss| loss.code).collect()
    }
}

#[tokio::test]
async fn sends_that_met_a_bug_are_handled_once_after_a_rollback() {
    let bank = Bank::with_bug().await;
    bank.send_salaries("march", &[1; 300]).await;
    assert_eq!(
        (bank.cents("ada").await, bank.letters().await.len()),
        (100, 300)
    );
    bank.roll_back().await;
    assert_eq!(bank.cents("ada").await, 400);
    assert!(bank.losses().await.is_empty());
}

#[tokio::test]
async fn a_send_waits_for_a_person_if_a_later_one_of_its_sender_was_handled() {
    let bank = Bank::with_bug().await;
    bank.send_salaries("other", &[5]).await;
    bank.send_salaries("march", &[1, 20, 3]).await;
    bank.roll_back().await;
    assert_eq!(bank.cents("ada").await, 128);
    bank.retry_all().await;
    assert_eq!(bank.cents("ada").await, 129);
}

#[tokio::test]
async fn a_send_waits_for_a_person_if_its_entity_has_ended_since() {
    let bank = Bank::with_bug().await;
    bank.send_salaries("march", &[1]).await;
    bank.spend("end").await.unwrap();
    bank.roll_back().await;
    assert_eq!(bank.cents("ada").await, 0);
    bank.retry_all().await;
    assert_eq!(bank.cents("ada").await, 1);
}

#[tokio::test]
async fn the_refusal_that_a_client_has_got_changes_only_if_a_person_retries_it() {
    let bank = Bank::with_bug().await;
    let click = async |id| bank.ada.request(DEPOSIT, 7).id(id).await.map_err(code);
    for id in ["first", "second", "third"] {
        click(id).await.unwrap_err();
    }
    bank.roll_back().await;
    assert_eq!(click("first").await.unwrap_err(), "HANDLER_BUG");
    let run = bank.ada.run();
    assert_eq!(run.discard_dead_letters(&["second"]).await.unwrap(), 1);
    for changed in [1, 0] {
        assert_eq!(
            run.retry_dead_letters(&["first", "second"]).await.unwrap(),
            changed
        );
    }
    assert_eq!(click("first").await, Ok(107));
    assert_eq!(click("second").await.unwrap_err(), "HANDLER_BUG");
    assert_eq!(bank.letters().await, ["third"]);
}

#[tokio::test]
async fn a_caller_cannot_withdraw_the_retry_of_its_request() {
    let bank = Bank::with_bug().await;
    let sent = bank.ada.request(DEPOSIT, 7).send().await.unwrap();
    bank.begin("sleep sleep").await;
    bank.retry_all().await;
    assert!(!sent.withdraw().await.unwrap());
    bank.roll_back().await;
    assert_eq!(sent.reply_within(DAY).await.unwrap(), 97);
}

#[tokio::test]
async fn an_awaited_request_that_meets_a_bug_is_reported_and_never_retried() {
    let bank = Bank::with_bug().await;
    let caller = Workflow::<(), i64>::new("caller");
    bank.cluster
        .spawn(bank.worker().workflow(caller, async |cx, ()| {
            Ok(cx.request("ada", DEPOSIT, 1).await?)
        }))
        .await;
    bank.client
        .start(caller, "caller-1", ())
        .result()
        .await
        .unwrap_err();
    bank.roll_back().await;
    assert_eq!(
        (bank.cents("ada").await, bank.letters().await.len()),
        (100, 0)
    );
    assert_eq!(bank.losses().await, ["HANDLER_BUG"]);
}

#[tokio::test]
async fn a_state_that_is_too_large_holds_an_entity_only_after_an_effect_that_stays() {
    let bank = Bank::open().await;
    for script in ["grow", "wire grow", "query grow"] {
        assert_eq!(bank.spend(script).await.unwrap_err(), "STATE_TOO_LARGE");
    }
    let letters = bank.ada.run().dead_letters().await.unwrap();
    assert_eq!(letters[2].lasting_steps, ["query"]);
    bank.begin("pay grow").await;
    bank.begin("grow pay").await;
    assert_eq!(bank.ada.run().status().await.unwrap(), Status::Quarantined);
    assert_eq!(bank.wired(), 10);
}

#[tokio::test]
async fn a_start_leaves_only_with_its_commit_and_starts_an_id_once() {
    let bank = Bank::open().await;
    for (script, wired) in [
        ("start:out sleep refuse", 0),
        ("start:out end", 10),
        ("start:out", 10),
    ] {
        bank.begin(script).await;
        bank.cluster.advance(DAY).await;
        assert_eq!(bank.wired(), wired, "{script}");
    }
    assert!(bank.losses().await.is_empty());
}

#[tokio::test]
async fn a_detached_run_is_reported_if_its_request_is_refused_or_it_starts_again() {
    for (scripts, loss) in [
        (["query", "detach:out refuse"], "NOT_UNDONE"),
        (["detach:out end", "detach:out"], "STARTED_AGAIN"),
    ] {
        let bank = Bank::open().await;
        for script in scripts {
            bank.begin(script).await;
        }
        assert_eq!(bank.losses().await, [loss]);
    }
}
