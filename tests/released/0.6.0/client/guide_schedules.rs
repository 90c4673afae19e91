//! Examples of docs/workflows/schedules.md: a run that reads the time of its schedule, and an update of a schedule.

use holdfast::{Client, ClientError, Cx, Fail, Step, Worker, Workflow};

const INVOICES: Workflow<(), String> = Workflow::new("invoices");
const SEND_INVOICES: Step<String, String> = Step::new("send-invoices");

async fn invoices(cx: Cx, (): ()) -> Result<String, Fail> {
    let Some(time) = cx.scheduled_for() else {
        let why = "only a schedule starts this workflow";
        return Err(Fail::new("NO_MONTH", why));
    };
    Ok(cx.step(SEND_INVOICES, time.month().to_owned()).await?)
}

fn worker(client: &Client) -> Worker {
    Worker::new(client, "invoices")
        .workflow(INVOICES, invoices)
        .step(SEND_INVOICES, async |_, month| {
            Ok(format!("the invoices of {month} are sent"))
        })
}

async fn start_reports_earlier(client: &Client) -> Result<(), ClientError> {
    let update = client.schedule("sales-report").update();
    let update = update.cron("30 8 * * MON-FRI", "Europe/Berlin");
    update.priority(10).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use holdfast::testing::TestCluster;

    use super::*;
    use crate::faults::under_faults;

    #[tokio::test]
    async fn the_invoices_are_for_the_month_of_their_run() {
        let cluster = TestCluster::new();
        let client = cluster.client();
        cluster.spawn(worker(&client)).await;
        let run = client.start(INVOICES, "monthly/2026-12-01T00:00:00+01:00", ());
        let result = run.result().await.unwrap();
        assert_eq!(result, "the invoices of 2026-12 are sent");
    }

    #[tokio::test]
    async fn a_test_cluster_has_no_schedules() {
        let cluster = TestCluster::new();
        let refusal = start_reports_earlier(&cluster.client()).await.unwrap_err();
        let refusal = refusal.to_string();
        assert!(
            refusal.contains("a test cluster does not support"),
            "{refusal}"
        );
    }

    // schedules.md: Give a run its time
    #[tokio::test]
    async fn the_invoices_of_a_month_are_sent_once() {
        under_faults(async |play| {
            play.serve(worker(&play.client), &[]).await;
            let months = play.stand_in("send-invoices", "sent");
            let id = "monthly/2026-12-01T00:00:00+01:00";
            play.client.start(INVOICES, id, ()).result().await.unwrap();
            assert_eq!(months.effects(), ["2026-12"]);
        })
        .await;
    }
}
