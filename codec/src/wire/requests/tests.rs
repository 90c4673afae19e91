//! Requests that are refused, with the field that is named, and requests that leave something out.

use holdfast_scheduler::entry::{AttemptOutcome, OperationKind, RetryPolicy};

use super::{operations::retry_policy, *};

#[test]
fn a_refused_run_id_is_named_in_the_error() {
    let request = |id: &str| v1::StartRequest {
        workflow: "order".into(),
        run_id: id.into(),
        ..v1::StartRequest::default()
    };
    for id in ["", " ", "a\tb", "x~y", &"x".repeat(201)] {
        let refused = start(&request(id)).unwrap_err();
        assert!(refused.to_string().contains("run_id"), "{refused}");
    }
    for id in [
        "orders/1001",
        "Käse 7",
        "signup/ada+shop@example.com",
        "nightly-2026-03-01T02:00:00+01:00",
    ] {
        assert!(start(&request(id)).is_ok(), "{id}");
    }
}

#[test]
fn a_worker_with_one_bad_name_among_many_learns_which_one_it_is() {
    let steps = ["fetch", "charge card", "ship"];
    let hello = v1::Hello {
        process: "p1".into(),
        name: "w1".into(),
        queue: "orders".into(),
        steps: steps.map(str::to_owned).into(),
        ..v1::Hello::default()
    };
    let refused = attach(&hello, Protocol::FIRST).unwrap_err().to_string();
    assert!(refused.starts_with("steps: "), "{refused}");
    assert!(
        refused.ends_with("but no ' ': \"charge card\""),
        "{refused}"
    );
}

#[test]
fn a_step_is_named_without_the_number_of_its_call() {
    let request = |from: &str| v1::RestartRequest {
        run_id: "order-7".into(),
        from: Some(from.into()),
        request_id: "click-1".into(),
        from_failure: false,
        earlier: false,
    };
    assert!(restart(request("charge")).is_ok());
    assert!(restart(request("#3")).is_ok());
    let refused = restart(request("charge#0")).unwrap_err().to_string();
    assert!(refused.contains("use the name alone"), "{refused}");
}

#[test]
fn an_output_of_null_differs_from_one_that_a_person_has_left_out() {
    use v1::settle_step_request::Outcome;
    for output in ["null", ""] {
        let request = v1::SettleStepRequest {
            run_id: "order-7".into(),
            step: "#3".into(),
            outcome: Some(Outcome::Output(output.into())),
            request_id: "click-1".into(),
            ..v1::SettleStepRequest::default()
        };
        let outcome = complete_step(request).unwrap().outcome;
        assert_eq!(outcome, StatedOutcome::Done(output.into()));
    }
}

#[test]
fn a_refused_serial_key_or_priority_is_named_in_the_error() {
    let request = |serial_key: Option<&str>, priority| v1::StartRequest {
        workflow: "order".into(),
        run_id: "1".into(),
        serial_key: serial_key.map(str::to_owned),
        priority,
        ..v1::StartRequest::default()
    };
    for (key, priority, field) in [
        (Some("customer\n7"), 0, "serial_key"),
        (Some(""), 0, "serial_key"),
        (None, 101, "priority"),
        (None, -101, "priority"),
    ] {
        let refused = start(&request(key, priority)).unwrap_err();
        assert!(refused.to_string().contains(field), "{refused}");
    }
    let order = start(&request(Some("customer-7"), -100)).unwrap().order;
    let key = order.serial_key.unwrap();
    assert_eq!((key.as_str(), order.priority.0), ("customer-7", -100));
    assert_eq!(start(&request(None, 0)).unwrap().order.serial_key, None);
}

#[test]
fn a_payload_that_a_client_leaves_out_is_null() {
    let request = |input: &'static str| v1::StartRequest {
        workflow: "order".into(),
        run_id: "1".into(),
        input: input.into(),
        ..v1::StartRequest::default()
    };
    let (left_out, null) = (
        start(&request("")).unwrap(),
        start(&request("null")).unwrap(),
    );
    assert_eq!(left_out.input, "null");
    assert_eq!(left_out.value_digest, null.value_digest);
    let signal_without_payload = v1::SignalRequest {
        run_id: "1".into(),
        name: "go".into(),
        signal_id: "s1".into(),
        ..v1::SignalRequest::default()
    };
    assert_eq!(signal(signal_without_payload).unwrap().payload, "null");
}

#[test]
fn an_attribute_that_cannot_be_stored_is_left_out_with_a_warning_and_the_run_starts() {
    use v1::attribute::Value;
    let attribute = |name: &str, value| v1::Attribute {
        name: name.into(),
        value: Some(value),
    };
    let mut attributes = vec![
        attribute("coupon", Value::Text(String::new())),
        attribute("note", Value::Text("x".repeat(201))),
        attribute("a=b", Value::Flag(true)),
    ];
    let numbered = (0..9).map(|n| attribute(&format!("a{n}"), Value::Number(n)));
    attributes.extend(numbered);
    let request = v1::StartRequest {
        workflow: "order".into(),
        run_id: "1".into(),
        attributes,
        warnings: vec![v1::Warning {
            left_out: "attribute gift".into(),
            reason: "the client has left it out".into(),
        }],
        ..v1::StartRequest::default()
    };
    let command = start(&request).unwrap();
    let names: Vec<&str> = command.attributes.iter().map(|(n, _)| n.as_str()).collect();
    assert_eq!(names, ["a0", "a1", "a2", "a3", "a4", "a5", "a6", "a7"]);
    let left_out = command.warnings.iter().map(|w| w.left_out.as_str());
    let expected = ["gift", "coupon", "note", "a=b", "a8"].map(|name| format!("attribute {name}"));
    assert_eq!(left_out.collect::<Vec<_>>(), expected);
    assert_eq!(command.warnings[4].reason, "a run has at most 8 attributes");
}

#[test]
fn too_large_payloads_and_unknown_enum_values_are_refused() {
    let mut request = v1::StartRequest {
        workflow: "order".into(),
        run_id: "1".into(),
        input: vec![b'x'; bounds::LARGE_PAYLOAD_BYTES_MAX + 1].into(),
        ..v1::StartRequest::default()
    };
    assert!(matches!(start(&request), Err(BadRequest::TooLarge { .. })));
    request.input = Bytes::from_static(b"1");
    request.if_ended = 77;
    assert!(matches!(
        start(&request),
        Err(BadRequest::Invalid {
            field: "if_ended",
            ..
        })
    ));
}

#[test]
fn payloads_that_are_nested_too_deeply_are_refused() {
    let nested = |levels: usize| Bytes::from("[".repeat(levels) + &"]".repeat(levels));
    let send = |payload: Bytes| {
        let started = start(&v1::StartRequest {
            workflow: "order".into(),
            run_id: "1".into(),
            input: payload.clone(),
            ..v1::StartRequest::default()
        });
        let signalled = signal(v1::SignalRequest {
            run_id: "1".into(),
            name: "go".into(),
            signal_id: "s1".into(),
            payload,
        });
        (started.map(|_| ()), signalled.map(|_| ()))
    };
    assert_eq!(send(nested(json::DEPTH_MAX)), (Ok(()), Ok(())));
    let (started, signalled) = send(nested(json::DEPTH_MAX + 1));
    for (refused, field) in [(started, "input"), (signalled, "payload")] {
        let why = refused.unwrap_err().to_string();
        let expected = format!("{field}: its arrays and objects are nested 101 levels deep");
        assert!(why.starts_with(&expected), "{why}");
    }
}

#[test]
fn an_attempt_is_over_even_if_its_outcome_cannot_be_recorded() {
    use v1::attempt_outcome::Kind;
    let outcome_of = |kind| {
        let outcome = Some(v1::AttemptOutcome {
            kind: Some(kind),
            traceback: String::new(),
            read_key: false,
        });
        let reported = report(v1::Report {
            run: "order-7".into(),
            entry: 1,
            fence: 9,
            outcome,
        });
        reported.unwrap().result.outcome
    };
    let large = vec![b'1'; bounds::LARGE_PAYLOAD_BYTES_MAX + 1];
    assert!(matches!(
        outcome_of(Kind::Done(large.into())),
        AttemptOutcome::Unsure(why) if why.contains("33554433 bytes")
    ));
    let throttled = Kind::Throttled(v1::Throttled {
        limit: "stripe\naccount".into(),
        after_ms: 30_000,
        message: "429 Too Many Requests".into(),
    });
    assert!(matches!(
            outcome_of(throttled),
            AttemptOutcome::Retryable { message, after: Some(Millis(30_000)),
    not_yet: false,
    }
                if message.starts_with("429 Too Many Requests")
        ));
    let page = "<p>ä</p>".repeat(500_000);
    let failure = v1::Failure {
        code: page.clone(),
        message: page,
    };
    let AttemptOutcome::Terminal { code, message } = outcome_of(Kind::Terminal(failure)) else {
        panic!("the outcome has changed");
    };
    assert!(code.len().max(message.len()) <= bounds::ERROR_TEXT_BYTES_MAX);
    assert!(message.starts_with("<p>ä</p><p>"));
}

#[test]
fn a_question_with_a_whole_document_is_cut() {
    let asked = |ask: String| {
        let kind = v1::intent::Kind::Wait(v1::WaitIntent {
            signal: "approval".into(),
            ask,
            ..v1::WaitIntent::default()
        });
        let read = operation(v1::Intent {
            key: Some(v1::StepKey::default()),
            kind: Some(kind),
            ..v1::Intent::default()
        });
        match read.unwrap().kind {
            OperationKind::Wait { ask, .. } => ask,
            other => panic!("{other:?} is no wait"),
        }
    };
    assert_eq!(asked("Ship it?".into()).as_deref(), Some("Ship it?"));
    let cut = asked("Approve this? ".repeat(100_000)).unwrap();
    assert!(cut.len() < bounds::QUESTION_BYTES_MAX + 4, "{}", cut.len());
    assert!(cut.starts_with("Approve this? ") && cut.ends_with('…'));
}

#[test]
fn a_policy_with_a_number_of_attempts_has_no_default_time_limit() {
    let limit = |max_attempts, give_up_after_ms| {
        let policy = v1::RetryPolicy {
            max_attempts,
            give_up_after_ms,
            ..v1::RetryPolicy::default()
        };
        retry_policy(policy).unwrap().give_up_after
    };
    assert_eq!(limit(7, 0), Millis(u64::MAX));
    assert_eq!(limit(7, 1_000), Millis(1_000));
    assert_eq!(limit(0, 0), RetryPolicy::default().give_up_after);
}

#[test]
fn a_long_first_delay_is_not_shortened_to_the_default_limit() {
    let policy = |initial_ms, cap_ms| {
        let policy = v1::RetryPolicy {
            initial_ms,
            cap_ms,
            ..v1::RetryPolicy::default()
        };
        retry_policy(policy).unwrap()
    };
    assert_eq!(policy(600_000, 0).cap, Millis(600_000));
    assert_eq!(policy(600_000, 1_000).cap, Millis(1_000));
    assert_eq!(policy(200, 0).cap, RetryPolicy::default().cap);
}
