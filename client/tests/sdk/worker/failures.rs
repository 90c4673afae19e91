//! What a worker prints about steps that fail.

use holdfast::ResultExt;

use super::*;

fn next_try(fence: u64) -> wire::NextTry {
    wire::NextTry {
        fence,
        text: "next try in 12 s".to_owned(),
        ..Default::default()
    }
}

/// Runs in a process of its own, which has no subscriber for events. The next test starts it.
#[tokio::test]
#[ignore = "started by another test"]
async fn a_worker_whose_steps_fail() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let failing = worker(&client, async |_, _| Err("503").retryable());
    let running = RunningWorker::start(failing);
    let mut stream = node.welcomed(3).await;
    stream.send(execute("charge", 7, 1));
    let report = stream.report().await;
    stream.send(To::Reported(wire::Reported {
        run: report.run,
        fence: report.fence,
        outcome: ReportOutcome::Accepted.into(),
        next_try: Some(next_try(7)),
        ..Default::default()
    }));
    stream.send(execute("charge", 8, 2));
    let report = stream.report().await;
    stream.answer_report(&report, ReportOutcome::Accepted); // without a decision
    stream.send(To::Drive(drive("order-2", 5)));
    let first = stream.advance().await;
    stream.answer_advance(&first, AdvanceOutcome::GoesOn, vec![grant(0, 9)]);
    let failed = stream.advance().await;
    stream.send(To::Advanced(wire::Advanced {
        run: failed.run,
        fence: failed.fence,
        number: failed.number,
        outcome: AdvanceOutcome::Suspended.into(),
        next_tries: vec![next_try(9)],
        ..Default::default()
    }));
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[test]
fn a_worker_says_once_when_a_failed_step_is_tried_again_if_its_node_does() {
    let output = in_own_process("failures::a_worker_whose_steps_fail").output();
    let log = String::from_utf8(output.unwrap().stderr).unwrap();
    let is_about_failure = |line: &&str| line.contains(" failed, attempt ");
    let notices: Vec<&str> = log.lines().filter(is_about_failure).collect();
    let expected = [
        "holdfast: step charge of run order-1 failed, attempt 1: 503; next try in 12 s",
        "holdfast: step charge of run order-1 failed, attempt 2: 503; retrying if its policy allows it; `holdfast run explain` shows when",
        "holdfast: step charge of run order-2 failed, attempt 1: 503; next try in 12 s",
    ];
    assert_eq!(notices, expected, "{log}");
}
