//! Views, attributes, times and random numbers: each is recorded once, and the same in every replay.

use super::*;

#[test]
fn a_published_value_is_recorded_once() {
    let publish = async |cx: Cx| {
        cx.publish(STAGE, "charging".to_owned());
        Ok(cx.step(A, 1).await?)
    };
    let first = start(&mut driver_of(publish));
    assert_eq!(requested(&first), ["publish view.stage#0", "step a#0"]);
    let next = replay(publish, vec![row_of(&first)]);
    assert!(next.intents.is_empty() && next.diverged.is_none());
}

#[test]
fn a_view_or_attribute_with_another_value_in_a_replay_does_not_stop_the_run() {
    let of_customer = |customer: &'static str, stage: &'static str| {
        async move |cx: Cx| {
            cx.set_attribute("customer", customer);
            cx.set_attribute("cents", 4_200);
            cx.publish(STAGE, stage.to_owned()); // such as a time, or a struct with a new field
            Ok(cx.step(A, 1).await?)
        }
    };
    let first = start(&mut driver_of(of_customer("ada", "charging")));
    let expected = [
        "set attribute attribute.customer#0",
        "set attribute attribute.cents#0",
        "publish view.stage#0",
        "step a#0",
    ];
    assert_eq!(requested(&first), expected);
    for (customer, stage) in [("ada", "charging"), ("eve", "paying")] {
        let next = replay(of_customer(customer, stage), vec![row_of(&first)]);
        assert!(next.intents.is_empty(), "each value is recorded once");
        assert_eq!(next.diverged, None);
    }
}

#[test]
fn a_view_or_attribute_that_cannot_be_recorded_is_left_out_and_the_run_continues() {
    let labels = async |cx: Cx| {
        cx.set_attribute("coupon", "");
        cx.publish(STAGE, "x".repeat(300_000));
        for nth in 0..9 {
            cx.set_attribute(&format!("a{nth}"), nth);
        }
        Ok(cx.step(A, 1).await?)
    };
    let first = start(&mut driver_of(labels));
    let requested = requested(&first);
    let expected = [
        (0, "record attribute.coupon#0"),
        (1, "record view.stage#0"),
        (2, "set attribute attribute.a0#0"),
        (9, "set attribute attribute.a7#0"),
        (10, "record attribute.a8#0"),
        (11, "step a#0"),
    ];
    for (nth, name) in expected {
        assert_eq!(requested[nth], name);
    }
    let Some(intent::Kind::Record(reason)) = &first.intents[0].kind else {
        panic!("{first:?}");
    };
    let reason = String::from_utf8_lossy(reason);
    assert_contains(&reason, &["left out: its text must not be empty"]);
    // Corrected code, whose values can be recorded, fits the same journal.
    let corrected = async |cx: Cx| {
        cx.set_attribute("coupon", "SPRING");
        cx.publish(STAGE, "charging".to_owned());
        for nth in 0..9 {
            cx.set_attribute(&format!("a{nth}"), nth);
        }
        Ok(cx.step(A, 1).await?)
    };
    let next = replay(corrected, vec![row_of(&first)]);
    assert!(next.intents.is_empty() && next.diverged.is_none());
}

#[test]
fn a_value_that_is_left_out_is_reported_once_and_not_in_a_replay() {
    const MISNAMED: View<u32> = View::new("the stage");
    let labels = async |cx: Cx| {
        cx.set_attribute("coupon", "");
        cx.set_attribute("coupon", "");
        cx.publish(MISNAMED, 1);
        cx.publish(STAGE, "charging".to_owned());
        Ok(cx.step(A, 1).await?)
    };
    let first = start(&mut driver_of(labels));
    let left_out = first.warnings.iter().map(|w| w.left_out.as_str());
    let expected = ["attribute coupon", "view the stage"];
    assert_eq!(left_out.collect::<Vec<_>>(), expected);
    let reason = &first.warnings[0].reason;
    assert_contains(reason, &["its text must not be empty"]);
    let replayed = replay(labels, vec![row_of(&first)]);
    assert!(replayed.warnings.is_empty() && replayed.diverged.is_none());
}

#[test]
fn times_random_numbers_and_uuids_are_the_same_in_every_replay() {
    let values = async |cx: Cx| {
        let values = (cx.now(), cx.random(), cx.uuid().to_string(), cx.random());
        cx.step(A, 1).await?;
        Ok(values)
    };
    let first = start(&mut driver_of(values));
    let expected = [
        "record cx.now#0",
        "record cx.random#0",
        "record cx.uuid#0",
        "record cx.random#1",
        "step a#0",
    ];
    assert_eq!(requested(&first), expected);
    let output = delivery(1, vec![json_outcome(4, "1")]);
    let rows = vec![row_of(&first), output];
    let one = run_output(&replay(values, rows.clone()));
    let two = run_output(&replay(values, rows));
    assert_eq!(one, two);
    let other_run = start(&mut driver_of(values));
    assert_ne!(other_run.intents[1].kind, first.intents[1].kind);
}
