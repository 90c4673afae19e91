//! Waits for signals, their timeouts and tokens, and payloads that the function cannot read.

use holdfast_proto::HIDDEN_TOKEN;

use super::*;
use crate::notice::tests::events_of;

fn wait_intent(advance: &v1::Advance) -> &v1::WaitIntent {
    match &advance.intents[0].kind {
        Some(intent::Kind::Wait(wait)) => wait,
        other => panic!("{other:?} is not a wait"),
    }
}

#[test]
fn a_wait_returns_the_signal_or_none_after_its_timeout() {
    let wait = async |cx: Cx| Ok(cx.wait(GO).timeout(Duration::from_secs(60)).await?);
    let first = start(&mut driver_of(wait));
    let intent = wait_intent(&first);
    assert_eq!((intent.signal.as_str(), intent.timeout_ms), ("go", 60_000));
    let ends = [
        (EntryOutcome::Done(r#""yes""#.into()), r#""yes""#),
        (EntryOutcome::TimedOut(v1::Empty {}), "null"),
    ];
    for (end, expected) in ends {
        let rows = vec![row_of(&first), delivery(1, vec![outcome(0, end)])];
        assert_eq!(run_output(&replay(wait, rows)), expected);
    }
}

#[test]
fn a_wait_for_no_time_ends_at_once_and_not_never() {
    // Programs pass the rest of a computed time, which may be used up.
    let wait = async |cx: Cx| Ok(cx.wait(GO).timeout(Duration::ZERO).await?);
    let first = start(&mut driver_of(wait));
    assert_eq!(wait_intent(&first).timeout_ms, 1);
}

#[test]
fn a_token_is_recorded_together_with_the_step_that_uses_it_and_replayed() {
    const MAIL: Step<String, u32> = Step::new("mail");
    let asks = async |cx: Cx| {
        let wait = cx.wait(GO).ask("ship it?");
        let (token, answer) = wait.timeout(Duration::from_secs(60)).token();
        cx.step(MAIL, token.clone()).await?;
        Ok((token, answer.await?))
    };
    let first = start(&mut driver_of(asks));
    assert_eq!(requested(&first), ["wait go#0", "step mail#0"]);
    let token = wait_intent(&first).token.clone();
    assert_eq!(token.len(), 32);
    let rows = vec![
        row_of(&first),
        delivery(1, vec![json_outcome(0, r#""yes""#)]),
        delivery(2, vec![json_outcome(1, "1")]),
    ];
    let last = replay(asks, rows);
    assert_eq!(run_output(&last), format!(r#"["{token}","yes"]"#));
    let other_run = start(&mut driver_of(asks));
    assert_ne!(wait_intent(&other_run).token, token);
}

#[test]
fn an_input_with_the_hidden_token_of_an_exported_journal_is_not_compared() {
    const MAIL: Step<String, u32> = Step::new("mail");
    let mails = |page: &'static str| {
        async move |cx: Cx| {
            let (token, answer) = cx.wait(GO).ask("ship it?").token();
            let url = if page.is_empty() {
                page.to_owned()
            } else {
                format!("{page}/{token}")
            };
            cx.step(MAIL, url).await?;
            Ok(answer.await?)
        }
    };
    let mut row = row_of(&start(&mut driver_of(mails("approve"))));
    let Some(intent::Kind::Wait(wait)) = &mut row.intents[0].kind else {
        panic!("the function waits first");
    };
    wait.token = HIDDEN_TOKEN.to_owned();
    let misfit = |page| driver_of(mails(page)).find_misfit(drive(vec![row.clone()], vec![]));
    assert!(misfit("approve").is_none());
    let diverged = misfit("").unwrap().diverged.unwrap();
    assert_contains(&diverged.got, &["step mail with a different input"]);
}

#[test]
fn a_wait_that_was_recorded_without_a_token_cannot_get_one() {
    let before = async |cx: Cx| Ok(cx.wait(GO).await?);
    let after = async |cx: Cx| Ok(cx.wait(GO).token().1.await?);
    let first = start(&mut driver_of(before));
    let diverged = divergence(&replay(after, vec![row_of(&first)]));
    assert_eq!(diverged.expected, "a wait without a token");
}

#[test]
fn a_yes_or_no_answers_an_approval_if_the_type_of_its_signal_can_be_read_from_it() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Approval {
        by: String,
        approved: bool,
    }
    const APPROVAL: Signal<Approval> = Signal::new("approval");
    const APPROVED: Signal<bool> = Signal::new("approved");
    const PRICE: Signal<u32> = Signal::new("price");
    let with_struct = async |cx: Cx| Ok(cx.wait(APPROVAL).ask("?").await?);
    let with_bool = async |cx: Cx| Ok(cx.wait(APPROVED).ask("?").await?);
    let with_number = async |cx: Cx| Ok(cx.wait(PRICE).ask("?").await?);
    let verdict = r#"{"approved":true,"by":"ada","reason":""}"#;
    let rows = |first: &v1::Advance| {
        let answer = delivery(1, vec![json_outcome(0, verdict)]);
        vec![row_of(first), answer]
    };
    let first = start(&mut driver_of(with_struct));
    assert!(wait_intent(&first).yes_or_no);
    let last = replay(with_struct, rows(&first));
    assert_eq!(run_output(&last), r#"{"by":"ada","approved":true}"#);
    let first = start(&mut driver_of(with_bool));
    assert!(wait_intent(&first).yes_or_no);
    assert_eq!(run_output(&replay(with_bool, rows(&first))), "true");
    let first = start(&mut driver_of(with_number));
    assert!(!wait_intent(&first).yes_or_no);
}

async fn wait_for_number(cx: Cx) -> Result<u32, Fail> {
    const NUMBER: Signal<u32> = Signal::new("go");
    Ok(cx.wait(NUMBER).await?)
}

#[test]
fn an_unreadable_signal_is_reported_and_the_next_one_counts_also_in_a_replay() {
    let mut driver = driver_of(wait_for_number);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![]));
    let signal = |number, json| delivery(number, vec![json_outcome(0, json)]);
    let unreadable = signal(1, r#""many""#);
    let second = sent(driver.handle_news(news(vec![unreadable.clone()], vec![])));
    assert_eq!(second.unreadable.len(), 1);
    assert_eq!(second.unreadable[0].entry, 0);
    assert!(second.panicked.is_none() && second.intents.is_empty());
    driver.handle_advanced(accepted(&second, vec![]));
    let readable = signal(2, "7");
    let third = sent(driver.handle_news(news(vec![readable.clone()], vec![])));
    assert_eq!(run_output(&third), "7");

    let mut rows = vec![row_of(&first), unreadable];
    let waiting = replay(wait_for_number, rows.clone());
    assert_eq!(waiting.unreadable.len(), 1, "the report may have been lost");
    rows.push(readable);
    let ended = replay(wait_for_number, rows);
    assert_eq!(run_output(&ended), "7");
    assert!(ended.unreadable.is_empty());
}

#[test]
fn an_unreadable_signal_is_announced_but_not_again_in_a_replay() {
    let wait_twice = async |cx: Cx| {
        wait_for_number(cx.clone()).await?;
        wait_for_number(cx).await
    };
    let mut driver = driver_of(wait_twice);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![]));
    let signal = |number, json| delivery(number, vec![json_outcome(0, json)]);
    let (unreadable, readable) = (signal(1, r#""many""#), signal(2, "7"));
    let announced = events_of(|| {
        let report = sent(driver.handle_news(news(vec![unreadable.clone()], vec![])));
        driver.handle_advanced(accepted(&report, vec![]));
    });
    let parts = [RUN, "ignores signal go", "invalid type"];
    assert_contains(&announced.concat(), &parts);
    let second = sent(driver.handle_news(news(vec![readable.clone()], vec![])));
    let rows = vec![row_of(&first), unreadable, readable, row_of(&second)];
    let repeated = events_of(|| {
        driver_of(wait_twice).drive(drive(rows, vec![]));
    });
    assert!(!repeated.concat().contains("ignores"), "{repeated:?}");
}

#[test]
fn the_report_about_an_unreadable_signal_does_not_repeat_a_long_payload() {
    let mut driver = driver_of(wait_for_number);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![]));
    let payload = format!("\"{}\"", "many ".repeat(50_000));
    let signal = outcome(0, EntryOutcome::Done(payload.into()));
    let report = sent(driver.handle_news(news(vec![delivery(1, vec![signal])], vec![])));
    let why = &report.unreadable[0].why;
    assert!(why.len() <= 2_048, "{}", why.len());
    assert!(why.starts_with("invalid type: string"), "{why}");
}

#[test]
fn a_signal_that_a_worker_cannot_decode_stops_the_run_and_stays_for_one_with_the_right_codec() {
    let wait = async |cx: Cx| Ok(cx.wait(GO).await?);
    let mut driver = driver_of(wait);
    let first = start(&mut driver);
    driver.handle_advanced(accepted(&first, vec![]));
    let encoded = delivery(1, vec![json_outcome(0, "\0secret")]);
    let report = sent(driver.handle_news(news(vec![encoded], vec![])));
    assert!(report.unreadable.is_empty(), "the node would ignore it");
    let why = ["signal go cannot be read", "encoded by a codec"];
    assert_contains(&panic_message(&report), &why);

    let decoded = delivery(1, vec![json_outcome(0, r#""yes""#)]);
    let last = replay(wait, vec![row_of(&first), decoded]);
    assert_eq!(run_output(&last), r#""yes""#);
}

/// Waits for a signal and a step at the same time, and for another signal once the step has failed.
async fn waits_again(cx: Cx) -> Result<String, Fail> {
    let signal = async { Ok::<_, Fail>(cx.wait(GO).await?) };
    let step = async { Ok::<_, Fail>(cx.step(A, 1).await?) };
    match futures::future::try_join(signal, step).await {
        Ok((signal, _)) => Ok(signal),
        Err(_) => Ok(cx.wait(GO).await?),
    }
}

/// The failure of the step, and the Advances before and after it.
fn dropped_wait(driver: &mut Driver) -> (v1::JournalRow, [v1::Advance; 2]) {
    let first = start(driver);
    assert_eq!(requested(&first), ["wait go#0", "step a#0"]);
    driver.handle_advanced(accepted(&first, vec![]));
    let failed = EntryOutcome::Failed(v1::StepFailed::default());
    let failed = delivery(1, vec![outcome(1, failed)]);
    let second = sent(driver.handle_news(news(vec![failed.clone()], vec![])));
    (failed, [first, second])
}

fn closed_waits(advance: &v1::Advance) -> Vec<u32> {
    let closed = advance.intents.iter().filter_map(|intent| {
        let Some(intent::Kind::Withdraw(closed)) = &intent.kind else {
            return None;
        };
        Some(closed.waits.clone())
    });
    closed.flatten().collect()
}

#[test]
fn a_wait_that_the_function_has_dropped_is_closed_once_so_that_the_next_wait_gets_the_signal() {
    let (failed, [first, second]) = dropped_wait(&mut driver_of(waits_again));
    // In the other order, a newer signal could reach the next wait first.
    assert_eq!(requested(&second), ["race cx.drop#0", "wait go#1"]);
    assert_eq!(closed_waits(&second), [0]);
    let rows = vec![row_of(&first), failed, row_of(&second)];
    let next = sent(driver_of(waits_again).drive(drive(rows.clone(), vec![])));
    assert!(next.intents.is_empty() && next.diverged.is_none());

    let signal = delivery(2, vec![json_outcome(3, r#""yes""#)]);
    let rows = [rows, vec![signal]].concat();
    let last = sent(driver_of(waits_again).drive(drive(rows, vec![])));
    assert_eq!(requested(&last), ["complete end#0"]);
    assert_eq!(run_output(&last), r#""yes""#);
}

#[test]
fn a_replay_closes_a_wait_that_an_earlier_release_has_left_open_and_leaves_old_signals_alone() {
    let (failed, [first, mut second]) = dropped_wait(&mut driver_of(waits_again));
    // The first releases have not closed the wait, so the next one has that entry.
    second.intents.remove(0);
    second.intents[0].entry -= 1;
    assert_eq!(requested(&second), ["wait go#1"]);
    let rows = vec![row_of(&first), failed, row_of(&second)];
    let next = sent(driver_of(waits_again).drive(drive(rows.clone(), vec![])));
    assert_eq!(closed_waits(&next), [0]);

    let lost = delivery(2, vec![json_outcome(0, r#""early""#)]);
    let rows = [rows, vec![lost]].concat();
    let next = sent(driver_of(waits_again).drive(drive(rows, vec![])));
    assert!(next.intents.is_empty() && next.diverged.is_none());
}
