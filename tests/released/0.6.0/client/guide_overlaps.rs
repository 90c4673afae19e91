//! The examples of docs/workflows/overlaps.md: many events, few runs.

use std::time::Duration;

use holdfast::{Client, ClientError, Cx, Fail, Run, StartOverlap, Step, Undo, Worker, Workflow};

type Started<O> = Result<Run<O>, ClientError>;

const SYNC_ACCOUNT: Workflow<String, ()> = Workflow::new("sync-account");

async fn request_sync(client: &Client, account: &str, event_id: &str) -> Started<()> {
    let id = format!("{account}~{event_id}");
    let start = client.start(SYNC_ACCOUNT, id, account.to_owned());
    start.serial_key(account).overlap(StartOverlap::Skip).await
}

const REBUILD_INDEX: Workflow<u32, u32> = Workflow::new("rebuild-index");

async fn request_rebuild(client: &Client, index: &str, revision: u32) -> Started<u32> {
    let start = client.start(REBUILD_INDEX, format!("{index}~{revision}"), revision);
    start.serial_key(index).overlap(StartOverlap::Latest).await
}

const DEPLOY: Workflow<String, ()> = Workflow::new("deploy");
const ROLL_OUT: Step<String, ()> = Step::new("roll-out");
const ROLL_BACK: Step<Undo<String, ()>, ()> = Step::new("roll-back");

async fn deploy(cx: Cx, commit: String) -> Result<(), Fail> {
    cx.step(ROLL_OUT, commit).undo(ROLL_BACK).await?;
    Ok(cx.sleep(Duration::from_secs(600)).await?) // stands for the health checks
}

async fn request_deploy(client: &Client, app: &str, event_id: &str, commit: &str) -> Started<()> {
    let start = client.start(DEPLOY, format!("{app}~{event_id}"), commit.to_owned());
    start.serial_key(app).overlap(StartOverlap::Cancel).await
}

const SAVE_DRAFT: Workflow<String, String> = Workflow::new("save-draft");

async fn on_edit(client: &Client, draft: &str, event_id: &str, text: &str) -> Started<String> {
    let rule = StartOverlap::Debounce {
        quiet: Duration::from_secs(2),
        max_wait: Duration::from_secs(30),
    };
    let start = client.start(SAVE_DRAFT, format!("{draft}~{event_id}"), text.to_owned());
    start.serial_key(draft).overlap(rule).await
}

const EXPORT_ROWS: Workflow<Vec<String>, ()> = Workflow::new("export-rows");
const SEND_ROWS: Step<Vec<String>, ()> = Step::new("send-rows");

async fn export_rows(cx: Cx, rows: Vec<String>) -> Result<(), Fail> {
    Ok(cx.step(SEND_ROWS, rows).await?) // one call for the whole list
}

async fn on_row(client: &Client, table: &str, event_id: &str, row: &str) -> Started<()> {
    let id = format!("{table}~{event_id}");
    let start = client.collect(EXPORT_ROWS, id, row.to_owned(), 100, Duration::from_secs(5));
    start.serial_key(table).await
}

/// Stands for work that takes a minute.
async fn work(cx: &Cx) -> Result<(), Fail> {
    Ok(cx.sleep(Duration::from_secs(60)).await?)
}

fn worker(client: &Client) -> Worker {
    Worker::new(client, "overlaps")
        .workflow(SYNC_ACCOUNT, async |cx: Cx, _: String| work(&cx).await)
        .workflow(REBUILD_INDEX, async |cx: Cx, revision: u32| {
            work(&cx).await.map(|()| revision)
        })
        .workflow(DEPLOY, deploy)
        .workflow(SAVE_DRAFT, async |_: Cx, text: String| Ok(text))
        .workflow(EXPORT_ROWS, export_rows)
        .step(ROLL_OUT, async |_, _| Ok(()))
        .step(ROLL_BACK, async |_, _| Ok(()))
        .step(SEND_ROWS, async |_, _| Ok(()))
}

#[cfg(test)]
mod tests {
    use holdfast::{Status, testing::TestCluster};
    use serde_json::json;

    use super::*;
    use crate::faults::{RECOVERY, under_faults};

    async fn cluster() -> (TestCluster, Client) {
        let cluster = TestCluster::new();
        let client = cluster.client();
        cluster.spawn(worker(&client)).await;
        (cluster, client)
    }

    #[tokio::test]
    async fn a_second_click_gets_the_sync_that_is_running() {
        let (_cluster, client) = cluster().await;
        request_sync(&client, "acme", "1").await.unwrap();
        let run = request_sync(&client, "acme", "2").await.unwrap();
        assert_eq!(run.id(), "acme~1");
        run.result().await.unwrap();
    }

    #[tokio::test]
    async fn the_next_rebuild_has_the_newest_revision() {
        let (cluster, client) = cluster().await;
        let first = request_rebuild(&client, "books", 1).await.unwrap();
        cluster.advance(Duration::from_secs(1)).await;
        let next = request_rebuild(&client, "books", 2).await.unwrap();
        request_rebuild(&client, "books", 3).await.unwrap();
        assert_eq!(first.result().await.unwrap(), 1);
        assert_eq!(next.result().await.unwrap(), 3);
    }

    #[tokio::test]
    async fn the_last_text_of_a_draft_is_saved() {
        let (_cluster, client) = cluster().await;
        let run = on_edit(&client, "mail", "1", "He").await.unwrap();
        on_edit(&client, "mail", "2", "Hello").await.unwrap();
        assert_eq!(run.result().await.unwrap(), "Hello");
    }

    #[tokio::test]
    async fn a_newer_deploy_rolls_the_open_one_back_once() {
        under_faults(async |play| {
            play.serve(worker(&play.client), &[]).await;
            let rolled_out = play.stand_in("roll-out", ());
            let rolled_back = play.stand_in("roll-back", ());
            let old = request_deploy(&play.client, "shop", "1", "a1")
                .await
                .unwrap();
            play.cluster.advance(RECOVERY).await;
            let new = request_deploy(&play.client, "shop", "2", "b2")
                .await
                .unwrap();
            new.result().await.unwrap();
            assert_eq!(old.status().await.unwrap(), Status::Cancelled);
            assert_eq!(rolled_out.effects(), ["a1", "b2"]);
            assert_eq!(rolled_back.only_effect()["input"], "a1");
        })
        .await;
    }

    // overlaps.md: Collect items
    #[tokio::test]
    async fn rows_are_sent_in_one_call_and_a_repeated_one_only_once() {
        under_faults(async |play| {
            play.serve(worker(&play.client), &[]).await;
            let sent = play.stand_in("send-rows", ());
            let run = on_row(&play.client, "crm", "1", "Ada").await.unwrap();
            for _ in 0..2 {
                on_row(&play.client, "crm", "2", "Eve").await.unwrap();
            }
            run.result().await.unwrap();
            assert_eq!(sent.only_effect(), json!(["Ada", "Eve"]));
        })
        .await;
    }
}
