//! The workflow that starts when runs are in trouble, and the notices that it gets.

use holdfast_scheduler::{
    commands::starts::open_input,
    levels,
    values::{attribute::Attribute, run::RunPart},
};

use super::{
    deletion::rows_with,
    overlaps::{change, execute, status_after},
    *,
};

const WORKFLOWS: [(&str, u32); 5] = [
    ("order", 1),
    ("billing", 1),
    ("report", 1),
    ("report", 2),
    ("page", 1),
];

fn set(story: &mut Story, setting: &str, handler: &str, partitions: u32) {
    let reply = story.send(ClientCommand::SetSetting(SetSetting {
        name: name(setting),
        value: handler.to_owned(),
        request: story.next_request(),
        partitions,
    }));
    assert_eq!(reply, Reply::Done);
}

fn deploy(story: &mut Story, workflow: &str, version: u32) {
    story.send(ClientCommand::Deploy(Deploy {
        workflow: name(workflow),
        version: Version(version),
        request: story.next_request(),
    }));
}

/// `report` gets the notices about all workflows.
fn watched() -> (Story, SessionId) {
    let mut story = Story::new();
    let worker = story.worker_with_protocol(Protocol::ENTITIES, "w1", &WORKFLOWS);
    deploy(&mut story, "report", 1);
    set(&mut story, "trouble.workflow", "report", 1);
    (story, worker)
}

fn drive_and_fail(story: &mut Story, id: &RunId, worker: SessionId) {
    let mut driver = story.drive(id, worker);
    story.advance(&mut driver, vec![], vec![fail("NO")]);
    assert_eq!(story.status(id), Status::Failed);
}

/// The ID begins with the name of the workflow.
fn start_and_fail(story: &mut Story, id: &str, worker: SessionId) {
    let workflow = name(id.split('-').next().unwrap());
    story.send(ClientCommand::Start(Start {
        workflow,
        ..start(id, "1")
    }));
    drive_and_fail(story, &run_id(id), worker);
}

/// The runs whose notices no worker has got yet.
fn lists(story: &Story) -> Vec<RunId> {
    let lists = story.indexes.notice_runs.values().flatten();
    lists.map(|(_, id)| id.clone()).collect()
}

fn only_list(story: &Story) -> RunId {
    let [list] = lists(story).try_into().unwrap();
    list
}

fn notices(story: &Story, list: &RunId) -> String {
    let input = open_input::current(&story.rows, &story.live_run(list)).unwrap();
    String::from_utf8(input.to_vec()).unwrap()
}

/// The strings that notices have in this field.
fn values<'a>(notices: &'a str, field: &str) -> Vec<&'a str> {
    let before = format!("\"{field}\":\"");
    let rests = notices.split(&before).skip(1);
    rests.filter_map(|rest| rest.split('"').next()).collect()
}

/// The handler of each list, and the runs that it is about.
fn reported(story: &Story) -> Vec<String> {
    let line = |list: &RunId| {
        let runs = values(&notices(story, list), "run_id").join(" ");
        format!("{}: {runs}", story.live_run(list).workflow)
    };
    lists(story).iter().map(line).collect()
}

/// These bytes are replicated state, so a change needs a new feature level.
#[test]
fn the_handler_gets_exactly_these_bytes_ten_seconds_after_a_failure() {
    let (mut story, worker) = watched();
    let attributes = vec![
        (name("customer"), Attribute::text("\"Zoë\"\\\n").unwrap()),
        (name("cents"), Attribute::Number(-5)),
        (name("gift"), Attribute::Flag(true)),
    ];
    story.send(ClientCommand::Start(Start {
        attributes,
        ..start("order-1", "\"secret\"")
    }));
    drive_and_fail(&mut story, &run_id("order-1"), worker);
    let list = run_id("trouble-order-1000000-001");
    assert_eq!(
        story.explain(&list),
        "collecting notices about runs of order, starts in 10 s"
    );
    assert_eq!(status_after(&mut story, 9_999, &list), Status::Scheduled);
    story.wait(1).fire_timers();
    let expected = concat!(
        r#"[{"run_id":"order-1","generation":1,"workflow":"order","version":1,"status":"failed","#,
        r#""at_unix_ms":1000000,"step":null,"code":"NO","message":"no","#,
        r#""attributes":{"cents":-5,"customer":"\"Zoë\"\\\u000a","gift":true}}]"#,
    );
    assert_eq!(execute(&mut story, &list, worker), expected);
}

#[test]
fn a_message_is_short_and_ends_before_anything_that_it_quotes() {
    let message_for = |message: &str| {
        let (mut story, worker) = watched();
        let id = story.start("order-1");
        let mut driver = story.drive(&id, worker);
        let failure = OperationKind::Fail {
            code: "NO".into(),
            message: message.into(),
        };
        story.advance(&mut driver, vec![], vec![failure]);
        values(&notices(&story, &only_list(&story)), "message").concat()
    };
    for quoted in ["'4242'", "\"4242\"", "`4242`"] {
        assert_eq!(
            message_for(&format!("can't charge {quoted}")),
            "can't charge …"
        );
    }
    assert!((290..310).contains(&message_for(&"ä".repeat(900)).len()));
}

#[test]
fn each_pause_by_the_system_is_reported_once_with_its_step() {
    let (mut story, worker) = watched();
    let id = story.start("order-1");
    let mut spec = step("charge");
    spec.retry.max_attempts = Some(1);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![OperationKind::Step(spec)]);
    for count in [1, 2] {
        let failed = driver.failed(0);
        story.advance(&mut driver, vec![failed], vec![]);
        story.signal(&id, "news", &count.to_string());
        let notices = notices(&story, &only_list(&story));
        for (field, value) in [("status", "paused"), ("step", "charge"), ("message", "503")] {
            assert_eq!(values(&notices, field), vec![value; count]);
        }
        change(&mut story, RunAction::Resume, &id);
        driver = story.drive(&id, worker);
    }
}

#[test]
fn a_run_is_reported_if_a_command_on_it_panics() {
    let (mut story, worker) = watched();
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    // With this row, the next step gets the number of the first one, which is still open.
    let mut run = Arc::unwrap_or_clone(story.live_run(&id));
    run.journal
        .forge(|journal| journal.next_operation = OperationNo(0));
    story.rows.put(Key::Run(id), Row::Run(Arc::new(run)));
    driver.next_operation = 0;
    assert_eq!(
        story.advance(&mut driver, vec![], vec![charge()]),
        Reply::Quarantined
    );
    assert_eq!(
        values(&notices(&story, &only_list(&story)), "status"),
        ["quarantined"]
    );
}

#[test]
fn a_failed_run_is_reported_after_its_undos_and_again_if_its_restart_fails() {
    let (mut story, worker) = watched();
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![fail("NO")]);
    assert_eq!(lists(&story), []);
    story.undo(&id, 0, worker);
    restarts::restart(&mut story, &id, None, "again");
    drive_and_fail(&mut story, &id, worker);
    assert_eq!(reported(&story), ["report: order-1 order-1"]);
}

#[test]
fn a_completion_and_what_a_person_does_are_no_trouble() {
    let (mut story, worker) = watched();
    for action in [RunAction::Pause, RunAction::Cancel, RunAction::Terminate] {
        let id = story.start(action.name());
        change(&mut story, action, &id);
    }
    let id = story.start("order-1");
    execute(&mut story, &id, worker);
    assert_eq!(lists(&story), []);
}

#[test]
fn each_workflow_has_a_list_of_its_own_and_may_have_another_handler_or_none() {
    for (handler, of_billing) in [
        ("", Some("report: billing-1")),
        ("page", Some("page: billing-1")),
        ("none", None),
    ] {
        let (mut story, worker) = watched();
        set(&mut story, "trouble.workflow.billing", handler, 1);
        for id in ["order-2", "billing-1", "order-1"] {
            start_and_fail(&mut story, id, worker);
        }
        let expected: Vec<_> = of_billing
            .into_iter()
            .chain(["report: order-2 order-1"])
            .collect();
        assert_eq!(reported(&story), expected);
    }
}

#[test]
fn a_changed_setting_applies_to_later_notices() {
    let (mut story, worker) = watched();
    for (handler, id) in [("report", "order-1"), ("page", "order-2"), ("", "order-3")] {
        set(&mut story, "trouble.workflow", handler, 1);
        start_and_fail(&mut story, id, worker);
    }
    assert_eq!(reported(&story), ["report: order-1", "page: order-2"]);
}

#[test]
fn neither_a_handler_nor_its_children_are_reported() {
    let (mut story, worker) = watched();
    start_and_fail(&mut story, "report-by-hand", worker);
    start_and_fail(&mut story, "order-1", worker);
    let list = only_list(&story);
    set(&mut story, "trouble.workflow", "page", 1);
    story.wait(10_000).fire_timers();
    for (parent, id) in [(list.as_str(), "child"), ("child", "grandchild")] {
        let mut driver = story.drive(&run_id(parent), worker);
        story.advance(&mut driver, vec![], vec![child(id)]);
    }
    for id in ["grandchild", "child", list.as_str()] {
        drive_and_fail(&mut story, &run_id(id), worker);
    }
    restarts::restart(&mut story, &list, None, "again");
    drive_and_fail(&mut story, &list, worker);
    assert_eq!(lists(&story), []);
}

#[test]
fn ten_thousand_runs_that_time_out_are_in_two_lists() {
    let (mut story, _) = watched();
    let ids: Vec<String> = (0..10_000)
        .map(|number| format!("order-{number:012}"))
        .collect();
    let starts = ids.iter().map(|id| {
        let timeout = Some(Millis(0));
        Command::Client(ClientCommand::Start(Start {
            timeout,
            ..start(id, "1")
        }))
    });
    let fire = Command::Leader(LeaderCommand::FireDue {
        up_to: story.now,
        max_runs: 100,
    });
    story.apply_commands(story.epoch, starts.chain(vec![fire; 100]).collect());
    let [first, second] = lists(&story).try_into().unwrap();
    assert_eq!(
        story.live_run(&first).starts_at(),
        story.live_run(&second).starts_at()
    );
    let all = notices(&story, &first) + &notices(&story, &second);
    assert_eq!(values(&all, "run_id"), ids);
    assert_eq!(values(&all, "status")[0], "timed_out");
    assert_eq!(
        values(&all, "message")[0],
        "timed out after 0 ms, waiting for a worker"
    );
}

#[test]
fn the_gaps_between_lists_grow_during_an_outage_and_are_short_again_after_it() {
    let (mut story, worker) = watched();
    let mut gaps_s = Vec::new();
    for round in 0..8 {
        if round == 6 {
            story.wait(3_600_000);
        }
        let ids = [format!("order-{round}-a"), format!("order-{round}-b")];
        start_and_fail(&mut story, &ids[0], worker);
        let list = only_list(&story);
        let gap = story.live_run(&list).starts_at().unwrap().since(story.now);
        story.wait(gap.0).fire_timers();
        start_and_fail(&mut story, &ids[1], worker);
        assert_eq!(values(&execute(&mut story, &list, worker), "run_id"), ids);
        gaps_s.push(gap.0 / 1_000);
    }
    assert_eq!(gaps_s, [10, 60, 300, 1_500, 3_600, 3_600, 10, 60]);
}

#[test]
fn a_list_that_is_running_or_paused_does_not_hold_up_the_next_one() {
    let (mut running, worker) = watched();
    start_and_fail(&mut running, "order-1", worker);
    let first = only_list(&running);
    running.wait(10_000).fire_timers();
    let mut paused = running.clone();
    running.drive(&first, worker);
    change(&mut paused, RunAction::Pause, &first);
    for mut story in [running, paused] {
        start_and_fail(&mut story, "order-2", worker);
        let next = lists(&story).pop().unwrap();
        story.wait(60_000).fire_timers();
        assert_eq!(
            values(&execute(&mut story, &next, worker), "run_id"),
            ["order-2"]
        );
    }
}

#[test]
fn a_list_has_an_id_of_the_partition_of_its_runs() {
    for number in 0..8 {
        let (mut story, worker) = watched();
        set(&mut story, "trouble.workflow", "report", 16);
        let id = format!("order-{number}");
        start_and_fail(&mut story, &id, worker);
        assert_eq!(only_list(&story).partition(16), run_id(&id).partition(16));
    }
}

#[test]
fn deleting_a_run_removes_its_notices_and_a_list_without_any_is_cancelled() {
    let (mut story, worker) = watched();
    for id in ["order-ada", "order-adam"] {
        start_and_fail(&mut story, id, worker);
    }
    let list = only_list(&story);
    change(&mut story, RunAction::Delete, &run_id("order-ada"));
    assert_eq!(reported(&story), ["report: order-adam"]);
    change(&mut story, RunAction::Delete, &run_id("order-adam"));
    assert_eq!(story.status(&list), Status::Cancelled);
    assert_eq!(rows_with(&story, "order-ada"), [""; 0]);
    start_and_fail(&mut story, "order-bob", worker);
    assert_eq!(reported(&story), ["report: order-bob"]);
}

#[test]
fn a_notice_outlasts_the_retention_of_its_run_and_the_loss_of_entries() {
    let (mut story, worker) = watched();
    start_and_fail(&mut story, "order-1", worker);
    payloads::collect(&mut story);
    recovery::recover(&mut story);
    let worker = story.worker("w2");
    start_and_fail(&mut story, "order-2", worker);
    assert_eq!(reported(&story), ["report: order-1", "report: order-2"]);
}

#[test]
fn a_list_gets_the_version_that_was_deployed_while_it_waited() {
    let (mut story, worker) = watched();
    start_and_fail(&mut story, "order-1", worker);
    deploy(&mut story, "report", 2);
    story.wait(10_000).fire_timers();
    assert_eq!(story.live_run(&only_list(&story)).version, Version(2));
}

#[test]
fn a_list_whose_handler_has_become_an_entity_is_paused_and_keeps_its_notices() {
    let (mut story, worker) = watched();
    set(&mut story, "trouble.workflow", "account", 1);
    let of_entities = story.entity_worker("w2");
    start_and_fail(&mut story, "order-1", worker);
    let list = only_list(&story);
    story.wait(10_000).fire_timers();
    story.grant(Work::Run(list.clone()), of_entities);
    assert!(story.explain(&list).contains("account is an entity"));

    let worker = story.worker_with_protocol(Protocol::ENTITIES, "w3", &[("account", 3)]);
    deploy(&mut story, "account", 3);
    change(&mut story, RunAction::Resume, &list);
    assert_eq!(
        values(&execute(&mut story, &list, worker), "run_id"),
        ["order-1"]
    );
}

#[test]
fn below_its_level_the_setting_is_only_stored() {
    let [with_count, without] = [1, 0].map(|partitions| {
        let mut story = Story::with_level(levels::RELEASE_0_3_0);
        let worker = story.worker_for("w1", &WORKFLOWS);
        set(&mut story, "trouble.workflow", "report", partitions);
        start_and_fail(&mut story, "order-1", worker);
        story
    });
    assert_eq!(lists(&with_count), []);
    assert_eq!(with_count.rows, without.rows);
}
