//! The example of docs/operate/trouble.md: one message for many runs in trouble.

use std::collections::BTreeMap;

use holdfast::{Client, Cx, Fail, Step, StepCx, StepResult, TroubleNotice, Worker, Workflow};

const CONSOLE: &str = "https://holdfast.example.com";
const REPORT_TROUBLE: Workflow<Vec<TroubleNotice>, ()> = Workflow::new("report-trouble");
const POST_MESSAGE: Step<String, ()> = Step::new("post-message");

async fn report_trouble(cx: Cx, notices: Vec<TroubleNotice>) -> Result<(), Fail> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for notice in &notices {
        let mut cause = vec![notice.status.as_str()];
        cause.extend(notice.step.as_deref());
        cause.extend(notice.code.as_deref());
        groups.entry(cause.join(", ")).or_default().push(notice);
    }
    let workflow = &notices[0].workflow; // the same in all notices
    let mut lines = vec![format!("Runs of {workflow} are in trouble:")];
    for (cause, group) in groups {
        let (count, run, message) = (group.len(), &group[0].run_id, &group[0].message);
        lines.push(format!("- {count} {cause}; for example {run}: {message}"));
    }
    lines.push(format!("{CONSOLE}/runs?workflow={workflow}"));
    // Slack would read <!channel> in an ID as a mention.
    let text = lines.join("\n").replace('&', "&amp;");
    let text = text.replace('<', "&lt;").replace('>', "&gt;");
    Ok(cx.step(POST_MESSAGE, text).await?)
}

async fn post_message(_: StepCx, _text: String) -> StepResult<()> {
    Ok(()) // post the text to the webhook of your chat here
}

fn worker(client: &Client) -> Worker {
    Worker::new(client, "trouble")
        .workflow(REPORT_TROUBLE, report_trouble)
        .step(POST_MESSAGE, post_message)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::faults::{RECOVERY, under_faults};

    const TRIP: Workflow<(), ()> = Workflow::new("trip");

    // trouble.md: Post a message
    #[tokio::test]
    async fn three_runs_that_time_out_are_one_message() {
        under_faults(async |play| {
            let trip = async |cx: Cx, ()| Ok(cx.sleep(10 * RECOVERY).await?);
            play.serve(worker(&play.client).workflow(TRIP, trip), &[])
                .await;
            let chat = play.stand_in("post-message", ());
            play.cluster.on_trouble("report-trouble", None);
            for id in ["trip-1", "trip-2", "trip-3"] {
                play.client
                    .start(TRIP, id, ())
                    .timeout(RECOVERY)
                    .await
                    .unwrap();
            }
            play.cluster.advance(Duration::from_secs(600)).await;
            let message = chat.only_effect();
            let lines: Vec<&str> = message.as_str().unwrap().lines().collect();
            assert!(
                lines[1].starts_with("- 3 timed_out; for example trip-"),
                "{message}"
            );
            assert_eq!(lines[2], "https://holdfast.example.com/runs?workflow=trip");
        })
        .await;
    }
}
