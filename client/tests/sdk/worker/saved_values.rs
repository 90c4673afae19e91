//! Values that steps save, also if the connection is lost meanwhile.

use super::*;

/// Saves a value, unless an earlier attempt has saved one.
async fn render(cx: StepCx, n: u32) -> StepResult<u32> {
    if cx.saved::<String>()?.is_none() {
        cx.save("job-1").await?;
    }
    Ok(n)
}

async fn next_save(stream: &mut WorkStream) -> wire::Save {
    match stream.next().await {
        Some(From::Save(save)) => save,
        other => panic!("{other:?} is not a Save"),
    }
}

fn answer_save(stream: &WorkStream, save: &wire::Save, outcome: wire::SaveOutcome) {
    stream.send(To::Saved(wire::Saved {
        run: save.run.clone(),
        entry: save.entry,
        fence: save.fence,
        number: save.number,
        outcome: outcome.into(),
        ..Default::default()
    }));
}

#[tokio::test]
async fn a_value_is_sent_again_unchanged_until_the_cluster_has_saved_it() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, render));
    let mut stream = node.attached().await;
    stream.welcome(3);
    stream.send(execute("charge", 9, 1));
    let first = next_save(&mut stream).await;
    assert_eq!((first.fence, first.number), (9, 1));
    assert_eq!(first.value, "\"job-1\"");
    answer_save(&stream, &first, wire::SaveOutcome::Unknown);
    assert_eq!(next_save(&mut stream).await, first);
    drop(stream);

    let mut stream = node.attached().await;
    stream.welcome(3);
    assert_eq!(next_save(&mut stream).await, first);
    answer_save(&stream, &first, wire::SaveOutcome::Saved);
    let report = stream.report().await;
    assert_eq!(kind(report.outcome.clone()), done("7"));
    stream.answer_report(&report, ReportOutcome::Accepted);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn an_attempt_that_was_replaced_is_stopped_when_it_saves_a_value() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let (report, mut reported) = mpsc::unbounded_channel();
    let running = RunningWorker::start(worker(&client, move |cx: StepCx, n| {
        let report = report.clone();
        async move {
            let saved = cx.save(&n).await;
            cx.cancelled().await;
            report.send(saved.is_err()).unwrap();
            saved.map(|()| n)
        }
    }));
    let mut stream = node.attached().await;
    stream.welcome(3);
    stream.send(execute("charge", 9, 1));
    let save = next_save(&mut stream).await;
    answer_save(&stream, &save, wire::SaveOutcome::Stale);
    assert_eq!(timeout(PATIENCE, reported.recv()).await, Ok(Some(true)));
    let report = stream.report().await;
    assert_eq!(kind(report.outcome.clone()), stopped());
    stream.answer_report(&report, ReportOutcome::Stale);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn the_last_progress_is_sent_again_before_the_failure_if_the_connection_breaks() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |cx: StepCx, _| {
        cx.heartbeat(40).await?;
        Err(holdfast::StepError::retryable("row 41 is too long"))
    }));
    let mut stream = node.welcomed(3).await;
    stream.send(execute("charge", 9, 1));
    let progress = stream.next().await;
    assert!(matches!(&progress, Some(From::Progress(sent)) if sent.progress == "40"));
    let report = stream.report().await;
    drop(stream);

    let mut stream = node.welcomed(3).await;
    assert_eq!(stream.next().await, progress);
    assert_eq!(stream.report().await, report);
    stream.answer_report(&report, ReportOutcome::Accepted);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}
