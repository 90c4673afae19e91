//! A request changes the state wholly or not at all.

use super::*;

#[tokio::test]
async fn a_refusal_keeps_the_state_and_sends_nothing() {
    let bank = Bank::open().await;
    for script in ["send:bob refuse", "send:bob sleep end refuse"] {
        assert_eq!(bank.spend(script).await.unwrap_err(), "NO");
    }
    bank.settle().await;
    assert_eq!((bank.cents("ada").await, bank.cents("bob").await), (100, 0));
}

#[tokio::test]
async fn a_failed_step_undoes_only_its_own_request_and_the_entity_goes_on() {
    let bank = Bank::open().await;
    assert_eq!(bank.spend("wire child").await, Ok(90));
    assert_eq!(
        bank.spend("wire child decline").await.unwrap_err(),
        "DECLINED"
    );
    assert_eq!((bank.cents("ada").await, bank.wired()), (90, 20));
    assert_eq!(bank.spend("wire").await, Ok(80));
}

#[tokio::test]
async fn money_is_conserved_wherever_the_worker_crashes() {
    let moments = crash_everywhere(async |cluster| {
        let bank = Bank::on(cluster, ACCOUNT).await;
        assert_eq!(bank.spend("wire").await, Ok(90));
        assert_eq!(
            bank.spend("credit:bob wire decline").await.unwrap_err(),
            "DECLINED"
        );
        assert_eq!(bank.spend("send:bob").await, Ok(80));
        bank.cluster.advance(HOUR).await;
        assert_eq!((bank.cents("bob").await, bank.wired()), (10, 10));
    });
    assert!(moments.await >= 20);
}

#[tokio::test]
async fn a_bug_before_the_first_operation_refuses_that_request_with_a_warning() {
    let bank = Bank::open().await;
    assert_eq!(bank.spend("bug").await.unwrap_err(), "HANDLER_BUG");
    assert!(bank.warnings().await.contains("a bug"));
    assert_eq!(bank.spend("wire").await, Ok(90));
}

#[tokio::test]
async fn a_bug_after_it_quarantines_the_entity_until_a_person_refuses_that_request() {
    let bank = Bank::open().await;
    bank.begin("wire bug").await;
    bank.begin("wire").await;
    let run = bank.ada.run();
    assert_eq!(run.status().await.unwrap(), Status::Quarantined);
    run.refuse_request("wire-bug", "it is broken")
        .await
        .unwrap();
    assert_eq!(bank.spend("wire bug").await.unwrap_err(), "CANCELLED");
    assert_eq!(bank.spend("wire").await, Ok(90));
    assert_eq!(bank.wired(), 10);
}

#[tokio::test]
async fn a_backlog_is_handled_in_its_order_with_few_commits() {
    let bank = Bank::open().await;
    bank.begin("sleep").await;
    let mut sent = Vec::new();
    for number in 0..40 {
        let request = match number {
            20 => bank.ada.request(SPEND, "wire".to_owned()),
            _ => bank.ada.request(DEPOSIT, -10),
        };
        sent.push(request.send().await.unwrap());
    }
    assert!(sent.remove(3).withdraw().await.unwrap());
    for (request, number) in sent.iter().zip(1..) {
        assert_eq!(request.reply_within(DAY).await.unwrap(), 90 - 10 * number);
    }
    assert_eq!(bank.wired(), 10);
    let commits = bank.cluster.journal("ada").matches("commit ").count();
    assert!(commits < 20, "{commits}");
}

#[tokio::test]
async fn an_input_of_another_type_is_refused() {
    let bank = Bank::open().await;
    let refused = bank.ada.run().request_text("deposit", r#""ten""#).await;
    assert_eq!(code(refused.unwrap_err()), "INPUT_TYPE");
}

#[tokio::test]
async fn past_the_limit_of_the_state_the_request_is_refused_and_the_old_state_stays() {
    let bank = Bank::open().await;
    let note = |bytes| bank.ada.request(NOTE, ("x".to_owned(), bytes));
    for bytes in [300_000, 5, 1_000_000, 7] {
        note(bytes).await.unwrap();
    }
    assert_eq!(code(note(800_000).await.unwrap_err()), "STATE_TOO_LARGE");
    let notes = bank.ada.state().await.unwrap().notes;
    assert_eq!(
        notes.iter().map(String::len).collect::<Vec<_>>(),
        [300_000, 5, 1_000_000, 7]
    );
}

#[tokio::test]
async fn a_state_that_has_not_changed_is_not_written() {
    let bank = Bank::open().await;
    let revision = async || bank.ada.run().state_text().await.unwrap().revision;
    let before = revision().await;
    bank.ada.request(DEPOSIT, 0).await.unwrap();
    assert_eq!(revision().await, before);
}

#[tokio::test]
async fn a_long_list_stays_whole_while_the_history_keeps_only_the_last_requests() {
    let bank = Bank::open().await;
    let notes: Vec<String> = (0..350).map(|number| format!("{number:0>100}")).collect();
    for note in &notes {
        bank.ada.request(NOTE, (note.clone(), 1)).await.unwrap();
    }
    assert_eq!(bank.ada.state().await.unwrap().notes, notes);
    let rows = bank.ada.run().journal(false).await.unwrap().len();
    assert!((50..=100).contains(&rows), "{rows}");
}
