//! Idempotency keys of starts that would return an existing run.

use holdfast_scheduler::{
    commands::{
        calls::idempotency::CallIdentity,
        starts::start::{begins_generation, digest_of},
    },
    levels,
    values::attribute::Attribute,
};

use super::{
    repeats::{finish, started},
    *,
};

#[test]
fn a_start_that_would_return_the_run_cannot_be_repeated_under_its_key_with_another_option() {
    let first = Start {
        request: Some(request_id("click-7")),
        timeout: Some(Millis(5_000)),
        ..start("order-1", "1")
    };
    let urgent = RunOrder {
        priority: Priority(5),
        ..RunOrder::default()
    };
    let others = [
        Start {
            timeout: Some(Millis(6_000)),
            ..first.clone()
        },
        Start {
            order: urgent,
            ..first.clone()
        },
        Start {
            attributes: vec![(name("express"), Attribute::Flag(true))],
            ..first.clone()
        },
    ];
    for (level, is_refused) in [
        (levels::RELEASE_0_1_0, false),
        (levels::RELEASE_0_1_1, true),
    ] {
        let mut story = Story::with_level(level);
        story.worker("w1");
        let mut send = |start: &Start| story.send(ClientCommand::Start(start.clone()));
        assert_eq!(started(&send(&first)), (1, true));
        assert_eq!(started(&send(&first)), (1, false));
        for other in &others {
            let reply = send(other);
            let is_reused = matches!(reply, Reply::Rejected(Rejected::KeyReused { .. }));
            assert_eq!(is_reused, is_refused, "{reply:?}");
        }
    }
}

/// The HTTP API makes the key the id of the run if there is no other id.
#[test]
fn another_input_under_the_key_of_a_start_is_a_conflict_of_the_id_or_a_correction() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let with_key = |input: &str| {
        ClientCommand::Start(Start {
            request: Some(request_id("order-1")),
            ..start("order-1", input)
        })
    };
    story.send(with_key("1"));
    let conflict = story.send(with_key("2"));
    assert!(matches!(conflict, Reply::Rejected(Rejected::IdConflict(_))));
    finish(&mut story, worker, fail("INPUT_TYPE"));
    assert_eq!(started(&story.send(with_key("2"))), (2, true));
    assert_eq!(started(&story.send(with_key("2"))), (2, false));
}

/// Only these have an input that the workflow will read.
#[test]
fn a_node_recognizes_the_starts_that_would_begin_a_new_generation() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let with_key = |key: &str| Start {
        if_ended: IfEnded::NewGeneration,
        request: Some(request_id(key)),
        ..start("order-1", "1")
    };
    story.send(ClientCommand::Start(with_key("first")));
    finish(&mut story, worker, complete());
    let is_repeat = |key: &str| {
        let again = with_key(key);
        let digest = digest_of(&again, &again.order);
        let call = CallIdentity::of_start(&again.run, &request_id(key), digest);
        call.is_remembered(&story.rows).unwrap()
    };
    assert!(is_repeat("first") && !is_repeat("second"));
    let earlier = story.rows.finished(&run_id("order-1")).unwrap().unwrap();
    let begins = |start: &Start| begins_generation(start, &earlier, story.level);
    assert!(begins(&with_key("second")) && !begins(&start("order-1", "1")));
}

#[test]
fn a_start_writes_a_row_about_its_call_only_if_it_has_a_key_and_begins_a_run() {
    let mut story = Story::new();
    story.worker("w1");
    let calls = |story: &Story| {
        let keys = story.rows.iter().map(|(key, _)| key);
        keys.filter(|key| matches!(key, Key::Call(..))).count()
    };
    let with_key = |id: &str, key: &str| {
        ClientCommand::Start(Start {
            request: Some(request_id(key)),
            ..start(id, "1")
        })
    };
    story.start("order-1");
    story.send(with_key("order-1", "click-7"));
    assert_eq!(calls(&story), 0);
    story.send(with_key("order-2", "click-8"));
    assert_eq!(calls(&story), 1);
}

#[test]
fn a_tenant_is_stored_and_belongs_to_the_key_of_a_start_only_if_all_nodes_know_tenants() {
    let start_for = |tenant| {
        ClientCommand::Start(Start {
            request: Some(request_id("click-7")),
            order: RunOrder {
                tenant: Some(Tenant::new(tenant).unwrap()),
                ..RunOrder::default()
            },
            ..start("order-1", "1")
        })
    };
    for (level, stored) in [
        (levels::RELEASE_0_3_0, None),
        (levels::RELEASE_0_4_0, Some("acme")),
    ] {
        let mut story = Story::with_level(level);
        story.worker("w1");
        assert_eq!(started(&story.send(start_for("acme"))), (1, true));
        assert_eq!(started(&story.send(start_for("acme"))), (1, false));
        let reply = story.send(start_for("globex"));
        let is_reused = matches!(reply, Reply::Rejected(Rejected::KeyReused { .. }));
        assert_eq!(is_reused, stored.is_some(), "{reply:?}");
        let run = story.live_run(&run_id("order-1"));
        assert_eq!(run.order.tenant.as_ref().map(Tenant::as_str), stored);
    }
}
