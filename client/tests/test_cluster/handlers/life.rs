//! How an entity ends, and what operators can do to it.

use super::*;

#[tokio::test]
async fn an_entity_that_ends_itself_begins_again_with_the_initial_state() {
    let bank = Bank::open().await;
    assert_eq!(bank.spend("end").await, Ok(90));
    assert_eq!(bank.ada.run().status().await.unwrap(), Status::Completed);
    assert_eq!(bank.ada.request(DEPOSIT, 1).await.unwrap(), 1);
    assert_eq!(bank.spend("end").await, Ok(90), "a repeat");
    assert_eq!(bank.cents("ada").await, 1);
}

#[tokio::test]
async fn a_request_that_is_queued_at_the_end_is_handled_without_its_caller() {
    let bank = Bank::open().await;
    bank.begin("sleep end").await;
    bank.ada.request(DEPOSIT, 7).send().await.unwrap();
    bank.cluster.advance(DAY).await;
    assert_eq!(bank.cents("ada").await, 7);
}

#[tokio::test]
async fn the_idle_time_counts_from_the_last_request() {
    let bank = Bank::on(TestCluster::new(), ACCOUNT.idle_timeout(DAY)).await;
    bank.cluster.advance(DAY / 2).await;
    bank.spend("sleep").await.unwrap();
    bank.cluster.advance(23 * HOUR).await;
    assert_eq!(bank.cents("ada").await, 90);
    bank.cluster.advance(HOUR).await;
    assert_eq!(bank.cents("ada").await, 0);
    assert_eq!(bank.ada.run().status().await.unwrap(), Status::Completed);
}

#[tokio::test]
async fn a_cancellation_takes_back_only_the_request_in_progress() {
    let bank = Bank::open().await;
    bank.spend("wire").await.unwrap();
    assert!(bank.ada.run().cancel("nothing to cancel").await.is_err());
    bank.begin("wire credit:bob sleep").await;
    bank.ada.run().cancel("too slow").await.unwrap();
    assert_eq!(
        bank.spend("wire credit:bob sleep").await.unwrap_err(),
        "CANCELLED"
    );
    assert_eq!(
        (
            bank.cents("ada").await,
            bank.cents("bob").await,
            bank.wired()
        ),
        (90, 0, 10)
    );
}

#[tokio::test]
async fn a_terminated_entity_takes_no_request_until_a_restart_continues_with_its_state() {
    let bank = Bank::open().await;
    bank.ada
        .request(NOTE, ("x".to_owned(), 300_000))
        .await
        .unwrap();
    bank.ada.run().terminate("fraud").await.unwrap();
    let refused = bank.spend("wire").await.unwrap_err();
    assert!(refused.contains("holdfast run restart"), "{refused}");
    assert_eq!(bank.cents("ada").await, 100);
    bank.ada.run().restart().await.unwrap();
    assert_eq!(bank.spend("wire").await, Ok(90));
}

#[tokio::test]
async fn a_state_is_replaced_only_if_it_is_unchanged_and_no_request_is_in_progress() {
    let bank = Bank::open().await;
    let run = bank.ada.run();
    let replace = async |revision| {
        run.replace_state(r#"{"cents":7}"#, revision, "a correction")
            .await
            .map_err(|refused| refused.to_string())
    };
    let read = run.state_text().await.unwrap();
    bank.begin("sleep").await;
    assert!(
        replace(read.revision)
            .await
            .unwrap_err()
            .contains("in progress")
    );
    bank.spend("sleep").await.unwrap();
    assert!(
        replace(read.revision)
            .await
            .unwrap_err()
            .contains("has changed")
    );
    replace(run.state_text().await.unwrap().revision)
        .await
        .unwrap();
    assert_eq!(bank.ada.request(DEPOSIT, 1).await.unwrap(), 8);
}

#[tokio::test]
async fn a_start_of_another_workflow_does_not_delete_the_state_of_a_terminated_entity() {
    let bank = Bank::open().await;
    bank.ada.run().terminate("fraud").await.unwrap();
    let start = bank.client.start(WIRING, "ada", ());
    assert!(
        start
            .if_ended(holdfast::Ended::NewGeneration)
            .await
            .is_err()
    );
    assert_eq!(bank.cents("ada").await, 100);
}

#[tokio::test]
async fn a_parent_cannot_wait_for_an_entity_as_its_child() {
    const PARENT: Workflow<(), ()> = Workflow::new("parent");
    const AS_WORKFLOW: Workflow<(), ()> = Workflow::new("account");
    let bank = Bank::open().await;
    let worker = bank
        .worker()
        .workflow(PARENT, async |cx, ()| Ok(cx.child(AS_WORKFLOW, ()).await?));
    bank.cluster.spawn(worker).await;
    let failed = bank
        .client
        .start(PARENT, "p", ())
        .result()
        .await
        .unwrap_err();
    assert!(failed.to_string().contains("send it a request"), "{failed}");
}
