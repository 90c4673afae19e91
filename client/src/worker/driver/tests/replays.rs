//! Replays: they repeat what the journal has, and detect code that does not fit it.

use std::{
    cell::RefCell,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use super::*;
use crate::cx::Retry;

#[test]
fn a_replay_repeats_what_is_recorded_and_continues_where_it_stopped() {
    let mut original = driver_of(two_steps);
    let first = start(&mut original);
    original.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    original.add_result(done(0, 10, "2"));
    let second = next_advance(&mut original);

    let mut replayed = driver_of(two_steps);
    let rows = vec![row_of(&first), row_of(&second)];
    let actions = replayed.drive(drive(rows, vec![grant(1, 20)]));
    let fences: Vec<u64> = actions.start.iter().map(|(grant, _)| grant.fence).collect();
    assert_eq!(fences, [20], "only the open step starts");
    let next = sent(actions);
    assert!(next.intents.is_empty() && next.diverged.is_none());
    replayed.handle_advanced(accepted(&next, vec![]));
    replayed.add_result(done(1, 20, "3"));
    assert_eq!(run_output(&next_advance(&mut replayed)), "5");
}

#[test]
fn a_check_names_the_operation_that_the_code_does_not_request_any_more() {
    let both = async |cx: Cx| {
        let (a, b) = futures::join!(cx.step(A, 1), cx.step(B, 1));
        Ok((a?, b?))
    };
    let only_a = async |cx: Cx| Ok(cx.step(A, 1).await?);
    let first = start(&mut driver_of(both));
    let journal = || drive(vec![row_of(&first)], vec![]);
    assert!(driver_of(both).find_misfit(journal()).is_none());
    // A drive would notice this only after the end of step a.
    assert!(sent(driver_of(only_a).drive(journal())).diverged.is_none());
    let misfit = driver_of(only_a).find_misfit(journal()).unwrap();
    let diverged = misfit.diverged.unwrap();
    let texts = (diverged.expected.as_str(), diverged.got.as_str());
    assert_eq!(
        (misfit.run.as_str(), texts),
        (RUN, ("step b", "nothing more"))
    );
}

#[test]
fn a_check_of_an_ended_run_names_what_the_code_does_behind_the_recorded_end() {
    async fn one_step(cx: Cx) -> Result<u32, Fail> {
        Ok(cx.step(A, 1).await?)
    }
    let mut original = driver_of(one_step);
    let first = start(&mut original);
    original.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    original.add_result(done(0, 10, "2"));
    let last = next_advance(&mut original);
    assert_eq!(run_output(&last), "2");
    let journal = || drive(vec![row_of(&first), row_of(&last)], vec![]);
    assert!(driver_of(one_step).find_misfit(journal()).is_none());
    let misfit = driver_of(two_steps).find_misfit(journal()).unwrap();
    let diverged = misfit.diverged.unwrap();
    assert_eq!(diverged.expected, "the end of the function");
    assert_eq!(diverged.got, "step b");
}

#[test]
fn a_check_of_a_run_that_fits_reports_nothing_about_what_the_code_would_do_next() {
    let mut original = driver_of(two_steps);
    let first = start(&mut original);
    original.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    original.add_result(done(0, 10, "2"));
    let second = next_advance(&mut original);
    let rows = vec![row_of(&first), row_of(&second)];
    assert!(
        driver_of(two_steps)
            .find_misfit(drive(rows, vec![]))
            .is_none()
    );
    let never_began = drive(vec![], vec![]);
    assert!(driver_of(two_steps).find_misfit(never_began).is_none());
}

#[test]
fn independent_steps_may_change_places_in_the_code() {
    let a_first = async |cx: Cx| {
        let (a, b) = futures::join!(cx.step(A, 1), cx.step(B, 1));
        Ok((a?, b?))
    };
    let b_first = async |cx: Cx| {
        let (b, a) = futures::join!(cx.step(B, 1), cx.step(A, 1));
        Ok((a?, b?))
    };
    let first = start(&mut driver_of(a_first));
    assert_eq!(requested(&first), ["step a#0", "step b#0"]);
    let outputs = vec![json_outcome(0, "10"), json_outcome(1, "20")];
    let next = replay(b_first, vec![row_of(&first), delivery(1, outputs)]);
    assert!(next.diverged.is_none());
    assert_eq!(run_output(&next), "[10,20]");
}

#[test]
fn two_calls_of_one_step_are_distinguished_by_their_order_in_the_code() {
    let twice = async |cx: Cx| {
        let (first, second) = (cx.step(A, 1), cx.step(A, 2));
        let (second, first) = futures::join!(second, first); // polled in another order than built
        Ok((first?, second?))
    };
    let first = start(&mut driver_of(twice));
    assert_eq!(requested(&first), ["step a#1", "step a#0"]);
}

#[test]
fn a_renamed_step_diverges_with_both_names() {
    let first = start(&mut driver_of(two_steps));
    let changed = async |cx: Cx| Ok(cx.step(B, 1).await?);
    let replayed = driver_of(changed).drive(drive(vec![row_of(&first)], vec![grant(0, 20)]));
    let next = sent(replayed);
    let diverged = divergence(&next);
    assert_eq!(diverged.expected, "step a");
    assert_eq!(diverged.got, "step b; register this code as a new version");
    assert_eq!(diverged.key.unwrap().name, "a");
    assert!(next.intents.is_empty());
    assert_eq!(next.results, [stopped(0, 20)], "its grant is returned");
}

#[test]
fn another_input_or_another_kind_of_operation_diverges() {
    let first = start(&mut driver_of(two_steps));
    let rows = vec![row_of(&first)];
    let other_input = async |cx: Cx| Ok(cx.step(A, 2).await?);
    let diverged = divergence(&replay(other_input, rows.clone()));
    assert_eq!(diverged.expected, "step a");
    assert_contains(&diverged.got, &["step a with a different input"]);
    let other_kind = async |cx: Cx| Ok(cx.wait(Signal::<u32>::new("a")).await?);
    let diverged = divergence(&replay(other_kind, rows));
    assert_contains(&diverged.got, &["a wait for signal a"]);
}

#[test]
fn another_input_is_explained_with_its_likely_cause_and_the_part_that_differs() {
    const MAIL: Step<String, u32> = Step::new("mail");
    let mail = |text: String| async move |cx: Cx| Ok(cx.step(MAIL, text.clone()).await?);
    let page = "<p>ä</p>".repeat(50);
    let first = start(&mut driver_of(mail(format!("{page}at noon{page}"))));
    let diverged = divergence(&replay(
        mail(format!("{page}at six{page}")),
        vec![row_of(&first)],
    ));
    let inputs = ["</p>at noon<p>", "</p>at six<p>"];
    assert_contains(
        &diverged.got,
        &["cx.now()", "new version", inputs[0], inputs[1]],
    );
    let (open, hidden) = diverged.got.split_once('`').unwrap();
    assert!(
        !open.contains("noon") && hidden.len() < 300,
        "{}",
        diverged.got
    );
}

#[test]
fn calls_in_another_order_are_explained_by_a_loop_over_a_hash_set() {
    let both = |numbers: [u32; 2]| {
        async move |cx: Cx| {
            Ok(cx
                .join_all(numbers.map(|number| cx.step(A, number)))
                .await?)
        }
    };
    let first = start(&mut driver_of(both([1, 2])));
    let diverged = divergence(&replay(both([2, 1]), vec![row_of(&first)]));
    let parts = [
        "HashSet",
        "BTreeSet",
        "journal has `1`",
        "code requests `2`",
    ];
    assert_contains(&diverged.got, &parts);
}

#[test]
fn with_a_codec_no_input_is_a_part_of_an_explanation() {
    let first = start(&mut driver_of(two_steps));
    let other_input = async |cx: Cx| Ok(cx.step(A, 22).await?);
    let payloads = Payloads::with_codec(crate::codec::tests::Inverted(1));
    let mut driver = driver_with(payloads, other_input);
    let next = sent(driver.drive(drive(vec![row_of(&first)], vec![])));
    let got = divergence(&next).got;
    assert!(got.contains("cx.now()") && !got.contains("22"), "{got}");
}

#[test]
fn a_changed_duration_does_not_diverge() {
    let waits = |days: u32| {
        async move |cx: Cx| {
            let day = Duration::from_secs(86_400);
            let wait = cx.wait(GO).timeout(day * days);
            let (slept, signal) = futures::join!(cx.sleep(day * days), wait);
            slept?;
            Ok(signal?)
        }
    };
    let first = start(&mut driver_of(waits(3)));
    let outcomes = vec![
        outcome(0, EntryOutcome::Fired(v1::Empty {})),
        json_outcome(1, r#""yes""#),
    ];
    let next = replay(waits(5), vec![row_of(&first), delivery(1, outcomes)]);
    assert_eq!(run_output(&next), r#""yes""#);
}

#[test]
fn a_run_stops_if_a_wait_times_out_for_which_the_code_has_no_timeout_any_more() {
    let with_timeout = async |cx: Cx| Ok(cx.wait(GO).timeout(Duration::from_secs(60)).await?);
    let without = async |cx: Cx| Ok(cx.wait(GO).await?);
    let first = start(&mut driver_of(with_timeout));
    let journal = |event| vec![row_of(&first), delivery(1, vec![event])];
    let answered = replay(without, journal(json_outcome(0, r#""yes""#)));
    assert_eq!(run_output(&answered), r#""yes""#);

    let timeout = outcome(0, EntryOutcome::TimedOut(v1::Empty {}));
    let stopped = replay(without, journal(timeout));
    assert!(stopped.intents.is_empty(), "a failure would undo its steps");
    let diverged = divergence(&stopped);
    assert_eq!(diverged.expected, "a wait for signal go that has timed out");
    assert_contains(&diverged.got, &["one without a timeout", "register this"]);
}

#[test]
fn the_options_of_a_step_may_change_while_a_run_is_open() {
    let first = start(&mut driver_of(two_steps));
    let tuned = async |cx: Cx| {
        let call = cx.step(A, 1).retry(Retry::never());
        let call = call.timeout(Duration::from_secs(9)).limit("api");
        Ok(call.await?)
    };
    let next = replay(tuned, vec![row_of(&first)]);
    assert!(next.diverged.is_none() && next.panicked.is_none());
}

#[test]
fn an_input_may_have_been_recorded_with_its_keys_in_either_order() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Charge {
        order: u32,
        cents: u32,
    }
    const CHARGE: Step<Charge, u32> = Step::new("charge");
    const INPUT: Charge = Charge {
        order: 7,
        cents: 420,
    };
    let charge = async |cx: Cx| Ok(cx.step(CHARGE, INPUT).await?);
    let encoded = crate::digest::encode(&INPUT).unwrap();
    assert_ne!(encoded.digest, encoded.digest_in_written_order);
    let first = start(&mut driver_of(charge));
    assert_eq!(first.intents[0].digest, encoded.digest);
    let mut row = row_of(&first);
    row.intents[0].digest = encoded.digest_in_written_order;
    assert_eq!(replay(charge, vec![row.clone()]).diverged, None);
    let other = async |cx: Cx| Ok(cx.step(CHARGE, Charge { cents: 1, ..INPUT }).await?);
    assert!(replay(other, vec![row]).diverged.is_some());
}

#[test]
fn a_function_that_returns_before_its_recorded_steps_diverges() {
    let first = start(&mut driver_of(two_steps));
    let next = replay(async |_| Ok(1), vec![row_of(&first)]);
    assert_contains(&divergence(&next).got, &["the end of the function"]);
    assert!(next.intents.is_empty());
    let unreadable = async |_: Cx| Err::<u32, _>(Fail::new("INPUT_TYPE", "expected a string"));
    let next = replay(unreadable, vec![row_of(&first)]);
    let reason = "which cannot read its input: expected a string";
    assert_contains(&divergence(&next).got, &[reason]);
}

#[test]
fn an_open_step_that_was_removed_from_the_code_diverges_once_the_function_continues() {
    let both = async |cx: Cx| {
        let (a, b) = futures::join!(cx.step(A, 1), cx.step(B, 1));
        Ok(a? + b?)
    };
    let first = start(&mut driver_of(both));
    let mut changed = driver_of(async |cx: Cx| {
        let a = cx.step(A, 1).await?;
        Ok(a + cx.step(ELSEWHERE, 1).await?)
    });
    let grants = vec![grant(0, 20), grant(1, 21)];
    let waiting = sent(changed.drive(drive(vec![row_of(&first)], grants)));
    assert!(waiting.diverged.is_none(), "it may still request the step");
    changed.handle_advanced(accepted(&waiting, vec![]));
    changed.add_result(done(0, 20, "1"));
    let next = next_advance(&mut changed);
    let diverged = divergence(&next);
    assert_eq!(diverged.expected, "step b");
    assert_contains(&diverged.got, &["step elsewhere"]);
    let last = sent(changed.handle_advanced(answer(&next, v1::AdvanceOutcome::Interrupted)));
    assert_eq!(last.results, [stopped(1, 21)], "its grant is returned");
}

#[test]
fn a_result_that_was_recorded_before_a_cancellation_is_replayed_before_it() {
    let observe = async |cx: Cx| {
        let a = cx.step(A, 1).await;
        let b = cx.step(B, 1).await;
        Ok((a.is_ok(), b.is_err_and(|error| error.is_cancelled())))
    };
    let first = start(&mut driver_of(observe));
    let second = v1::Advance {
        results: vec![done(0, 10, "1")],
        number: 2,
        ..Default::default()
    };
    let rows = vec![row_of(&first), row_of(&second), cancellation(1)];
    assert_eq!(run_output(&replay(observe, rows)), "[true,true]");
}

#[test]
fn a_replay_shows_events_in_their_original_order() {
    let order = Rc::new(RefCell::new(Vec::new()));
    let seen = Rc::clone(&order);
    let both = async move |cx: Cx| {
        let step = async {
            let output = cx.step(A, 1).await;
            seen.borrow_mut().push("step");
            output
        };
        let wait = async {
            let signal = cx.wait(GO).await;
            seen.borrow_mut().push("signal");
            signal
        };
        let (output, _) = futures::join!(step, wait);
        Ok(output?)
    };
    let mut original = driver_of(both.clone());
    let first = start(&mut original);
    // The node records the signal first, but the Advance with the result is made before the driver learns of the
    // signal.
    original.handle_advanced(accepted(&first, vec![grant(0, 10)]));
    original.add_result(done(0, 10, "1"));
    let second = next_advance(&mut original);
    let signal = delivery(1, vec![json_outcome(1, r#""go""#)]);
    let answer = v1::Advanced {
        deliveries: vec![signal.clone()],
        ..accepted(&second, vec![])
    };
    let third = sent(original.handle_advanced(answer));
    assert_eq!((second.delivery, third.delivery), (0, 1));
    assert_eq!(*order.borrow(), ["step", "signal"]);
    order.borrow_mut().clear();
    replay(both, vec![row_of(&first), signal, row_of(&second)]);
    assert_eq!(*order.borrow(), ["step", "signal"]);
}

/// Counts log events.
struct EventCounter(Arc<AtomicUsize>);

impl tracing::Subscriber for EventCounter {
    fn enabled(&self, _: &tracing::Metadata<'_>) -> bool {
        true
    }
    fn new_span(&self, _: &tracing::span::Attributes<'_>) -> tracing::span::Id {
        tracing::span::Id::from_u64(1)
    }
    fn record(&self, _: &tracing::span::Id, _: &tracing::span::Record<'_>) {}
    fn record_follows_from(&self, _: &tracing::span::Id, _: &tracing::span::Id) {}
    fn event(&self, _: &tracing::Event<'_>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
    fn enter(&self, _: &tracing::span::Id) {}
    fn exit(&self, _: &tracing::span::Id) {}
}

#[test]
fn a_replay_does_not_log_again() {
    let count = Arc::new(AtomicUsize::new(0));
    let take_count = || count.swap(0, Ordering::Relaxed);
    let logs = async |cx: Cx| {
        tracing::info!("before the step");
        let a = cx.step(A, 1).await?;
        tracing::info!(a, "after the step");
        Ok(cx.step(B, a).await?)
    };
    tracing::subscriber::with_default(EventCounter(Arc::clone(&count)), || {
        let first = start(&mut driver_of(logs));
        assert_eq!(take_count(), 1);
        let output = delivery(1, vec![json_outcome(0, "1")]);
        let second = replay(logs, vec![row_of(&first), output.clone()]);
        assert_eq!(take_count(), 1, "only the second line is new");
        let rows = vec![row_of(&first), output, row_of(&second)];
        driver_of(logs).drive(drive(rows, vec![]));
        assert_eq!(take_count(), 0);
    });
}
