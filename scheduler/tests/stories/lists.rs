//! What users read about runs, open operations and workflows, and the pages of longer lists.

use holdfast_scheduler::{
    rows::NewestFirst,
    steps::{self, StepFilter, StepView},
    values::attribute::Attribute,
    views::{Filter, ItemCounts, OpenView, QuestionView, Summary, WorkflowView},
};

use super::{maps::map, *};

/// Returns the ids of all runs that match. It reads pages of this size.
fn listed(story: &Story, filter: &Filter, page_size: usize) -> Vec<String> {
    let (mut ids, mut from) = (Vec::new(), None);
    for _ in 0..9 {
        let (page, next) = views::list(&story.rows, filter, &from, page_size).unwrap();
        ids.extend(page.into_iter().map(|run| run.id.to_string()));
        from = next;
        if from.is_none() {
            return ids;
        }
    }
    panic!("the list does not end: {ids:?}")
}

/// Starts an invoice, an order of the first version, which completes, and two orders of the second
/// version. A worker drives the first of these.
fn story_with_four_runs() -> Story {
    let mut story = Story::new();
    let worker = story.worker_for("w1", &[("order", 1), ("order", 2), ("invoice", 1)]);
    let deploy = |version| {
        ClientCommand::Deploy(Deploy {
            workflow: name("order"),
            version: Version(version),
            request: RequestId::new(&format!("deploy-{version}")).unwrap(),
        })
    };
    story.send(ClientCommand::Start(Start {
        workflow: name("invoice"),
        ..start("invoice", "1")
    }));
    story.send(deploy(1));
    story.wait(1);
    let id = story.start("completed");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    story.send(deploy(2));
    story.wait(1);
    let id = story.start("running");
    story.drive(&id, worker);
    story.wait(1);
    story.start("ready");
    story
}

#[test]
fn a_list_has_the_runs_that_match_all_conditions_with_the_newest_first() {
    let story = story_with_four_runs();
    let all = Filter::default();
    let orders = Filter {
        workflow: Some(name("order")),
        ..Filter::default()
    };
    let version = |version, filter: &Filter| Filter {
        version: Some(Version(version)),
        ..filter.clone()
    };
    let status = |status, filter: &Filter| Filter {
        statuses: vec![status],
        ..filter.clone()
    };
    let newer_orders = version(2, &orders);
    for (filter, expected) in [
        (&all, "ready running completed invoice"),
        (&status(Status::Ready, &all), "ready invoice"),
        (&status(Status::Completed, &all), "completed"),
        (&orders, "ready running completed"),
        (&version(1, &all), "completed invoice"),
        (&newer_orders, "ready running"),
        (&status(Status::Running, &newer_orders), "running"),
        (&status(Status::Running, &version(1, &orders)), ""),
    ] {
        for page_size in [100, 1] {
            let ids = listed(&story, filter, page_size).join(" ");
            assert_eq!(ids, expected, "{filter:?} in pages of {page_size}");
        }
    }
    let (page, _) = views::list(&story.rows, &all, &None, 3).unwrap();
    assert_eq!(page.len(), 3);
}

#[test]
fn a_list_goes_on_after_a_page_without_matches() {
    let mut story = Story::new();
    story.worker_for("w1", &[("order", 1), ("invoice", 1)]);
    story.send(ClientCommand::Start(Start {
        workflow: name("invoice"),
        ..start("oldest", "1")
    }));
    let order = story.start("order");
    // In place of thousands of newer orders: one that is listed with many start times.
    for newer in 1..=5_000 {
        let started = NewestFirst::from_time(story.now.after(Millis(newer)));
        let key = Key::ByTime(started, order.clone());
        story.rows.put(key, Row::Mark);
    }
    let invoices = Filter {
        workflow: Some(name("invoice")),
        ..Filter::default()
    };
    let (page, next) = views::list(&story.rows, &invoices, &None, 10).unwrap();
    assert!(page.is_empty() && next.is_some());
    assert_eq!(listed(&story, &invoices, 10), ["oldest"]);
}

#[test]
fn a_list_shows_the_same_facts_of_a_run_before_and_after_its_end() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let customer = (name("customer"), Attribute::text("ada").unwrap());
    let order = RunOrder {
        serial_key: Some(SerialKey::new("ada").unwrap()),
        priority: Priority(5),
        tenant: Some(Tenant::new("acme").unwrap()),
        ..RunOrder::default()
    };
    story.send(ClientCommand::Start(Start {
        attributes: vec![customer.clone()],
        order: order.clone(),
        ..start("order-1", "1")
    }));
    let id = run_id("order-1");
    let mut expected = Summary {
        merged_starts: 0,
        id: id.clone(),
        generation: Generation(1),
        workflow: name("order"),
        version: Version(1),
        status: Status::Ready,
        is_retrying: false,
        has_diverged: false,
        has_full_queue: false,
        error: None,
        started: story.now,
        starts: None,
        ended: None,
        attributes: [customer].into(),
        parent: None,
        order,
    };
    assert_eq!(story.run(&id).summary(), expected);
    story.wait(5_000);
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![complete()]);
    (expected.status, expected.ended) = (Status::Completed, Some(story.now));
    assert_eq!(story.run(&id).summary(), expected);
}

#[test]
fn the_journal_of_each_generation_is_read_in_parts() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    for _ in 0..2 {
        let record = OperationKind::Record(bytes("1"));
        story.advance(&mut driver, vec![], vec![record, charge()]);
    }
    story.send(RunAction::Terminate.command(story.change(&id, "t")));
    story.send(ClientCommand::Start(Start {
        if_ended: IfEnded::NewGeneration,
        ..start("order-1", "1")
    }));
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let read = |generation, from, limit| {
        let rows = views::journal(&story.rows, &id, Generation(generation), Seq(from), limit);
        let rows = rows.unwrap().into_iter();
        rows.map(|row| row.seq.0).collect::<Vec<_>>()
    };
    assert_eq!(read(1, 0, 9), [0, 1]);
    assert_eq!(read(1, 0, 1), [0]);
    assert_eq!(read(1, 1, 9), [1]);
    assert!(read(1, 0, 0).is_empty());
    assert_eq!(read(2, 0, 9), [0]);
}

/// Returns an operation of which only this is known.
fn open_view(operation: u32, name: &str, state: &'static str) -> OpenView {
    OpenView {
        operation: OperationNo(operation),
        name: name.to_owned(),
        state,
        attempt: 0,
        due: None,
        last_error: String::new(),
        limits: vec![],
        queue: None,
        lease: None,
        shape: None,
        saved: None,
        items: None,
    }
}

#[test]
fn open_operations_are_shown_with_their_state_and_what_is_due() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let erp = LimitName::new("erp").unwrap();
    let mail = StepSpec {
        queue: Some(name("q")),
        limits: vec![erp.clone()],
        ..step("mail")
    };
    let approval = OperationKind::Wait {
        signal: name("approval"),
        timeout: Some(Millis(5_000)),
        ask: None,
        token: None,
        yes_or_no: false,
        shape: Some("{ by: string }".into()),
        fallible: None,
    };
    let ship = OperationKind::Step(step("ship"));
    let operations = vec![
        charge(),
        ship,
        OperationKind::Step(mail),
        sleep(1_000),
        approval,
    ];
    story.advance(&mut driver, vec![], operations);
    let failed = driver.failed(0);
    story.advance(&mut driver, vec![failed], vec![]);
    let expected = [
        OpenView {
            attempt: 1,
            due: Some(story.now.after(Millis(100))),
            last_error: "503".into(),
            ..open_view(0, "charge", "backoff")
        },
        OpenView {
            attempt: 1,
            lease: Some((worker, driver.grants[1].fence)),
            ..open_view(1, "ship", "leased")
        },
        OpenView {
            limits: vec![erp],
            queue: Some(name("q")),
            ..open_view(2, "mail", "waits-for-limit")
        },
        OpenView {
            due: Some(story.now.after(Millis(1_000))),
            ..open_view(3, "sleep", "timer")
        },
        OpenView {
            due: Some(story.now.after(Millis(5_000))),
            shape: Some("{ by: string }".into()),
            ..open_view(4, "approval", "wait")
        },
    ];
    assert_eq!(views::open_operations(&story.live_run(&id)), expected);
}

#[test]
fn a_map_is_shown_with_its_progress_and_the_next_retry_of_an_item() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let erp = LimitName::new("erp").unwrap();
    let mut mails = map(3, 3);
    mails.settle = true;
    mails.step.limits = vec![erp.clone()];
    let operations = vec![
        OperationKind::Record(bytes("1")),
        OperationKind::Map(Box::new(mails)),
    ];
    story.advance(&mut driver, vec![], operations);
    let refused = AttemptOutcome::Terminal {
        code: "NO".into(),
        message: "no address".into(),
    };
    let results = vec![driver.done(2), driver.result(3, refused), driver.failed(4)];
    story.advance(&mut driver, results, vec![]);
    let expected = OpenView {
        due: Some(story.now.after(Millis(100))),
        last_error: "item 2: 503".into(),
        limits: vec![erp],
        items: Some(ItemCounts {
            all: 3,
            done: 1,
            failed: 1,
            in_flight: 1,
            stuck: None,
        }),
        ..open_view(1, "mail", "map")
    };
    assert_eq!(views::open_operations(&story.live_run(&id)), [expected]);
}

#[test]
fn an_undo_in_progress_is_listed_with_its_queue_and_its_last_error() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![fail("REJECTED")]);
    story.grant(Work::Undo(id.clone(), OperationNo(0)), worker);
    let overloaded = AttemptOutcome::Retryable {
        message: "503".into(),
        after: Some(Millis(100)),
        not_yet: false,
    };
    let fence = story.granted_fence();
    story.report(&id, 0, fence, overloaded);
    let expected = StepView {
        run: id,
        workflow: name("order"),
        version: Version(1),
        open: OpenView {
            attempt: 1,
            due: Some(story.now.after(Millis(100))),
            last_error: "503".into(),
            queue: Some(name("q")),
            ..open_view(0, "refund", "backoff")
        },
        undoes: Some(name("charge")),
        item: None,
        since: Some(story.now),
        worker: None,
        build: None,
    };
    let (page, _) = steps::list(&story.rows, StepFilter::All, story.now, &None, 9).unwrap();
    assert_eq!(page, [expected]);
}

#[test]
fn a_question_is_shown_with_everything_that_an_answer_needs() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    let approval = OperationKind::Wait {
        signal: name("approval"),
        timeout: Some(Millis(5_000)),
        ask: Some("ship it?".into()),
        token: Some(Token::new(7)),
        yes_or_no: true,
        shape: Some("{ by: string }".into()),
        fallible: None,
    };
    story.advance(&mut driver, vec![], vec![sleep(1_000), approval]);
    let expected = QuestionView {
        fallible: false,
        run: id.clone(),
        workflow: name("order"),
        operation: OperationNo(1),
        signal: name("approval"),
        ask: "ship it?".into(),
        token: Some(Token::new(7)),
        yes_or_no: true,
        shape: Some("{ by: string }".into()),
        since: story.now,
        due: Some(story.now.after(Millis(5_000))),
    };
    let (page, _) = views::questions(&story.rows, &None, 9).unwrap();
    assert_eq!(page, std::slice::from_ref(&expected));
    let run = story.live_run(&id);
    let questions = [0, 1, 2].map(|operation| views::question(&run, OperationNo(operation)));
    assert_eq!(questions, [None, Some(expected), None]);
}

#[test]
fn workflows_are_listed_with_their_open_runs_and_the_versions_that_a_worker_serves() {
    let mut story = Story::new();
    let leaves = story.worker_for("w1", &[("order", 1), ("invoice", 1)]);
    story.worker_for("w2", &[("order", 2)]);
    story.start("order-1");
    let id = story.start("order-2");
    let mut driver = story.drive(&id, leaves);
    story.advance(&mut driver, vec![], vec![sleep(1_000)]);
    story.send(ClientCommand::Detach(leaves));
    let workflows = views::workflows(&story.rows).unwrap();
    let lines = workflows.iter().flat_map(|workflow| {
        let (name, current) = (&workflow.name, workflow.current);
        workflow.versions.iter().map(move |(version, is_served)| {
            let (number, open) = (version.version, WorkflowView::open_runs(version));
            format!("{name}@v{number} of v{current}: {open} open, served: {is_served}")
        })
    });
    let expected = [
        "invoice@v1 of v1: 0 open, served: false",
        "order@v1 of v1: 2 open, served: false",
        "order@v2 of v1: 0 open, served: true",
    ];
    assert_eq!(lines.collect::<Vec<_>>(), expected);
}

#[test]
fn the_newest_published_values_of_a_run_are_listed_by_name() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let publish = |view: &str, value: &str| OperationKind::Publish {
        view: name(view),
        value: bytes(value),
    };
    for (id, values) in [
        (
            "order-1",
            vec![("stage", "1"), ("cost", "9"), ("stage", "2")],
        ),
        ("order-2", vec![("weight", "3")]),
    ] {
        let id = story.start(id);
        let mut driver = story.drive(&id, worker);
        let values = values.into_iter().map(|(view, value)| publish(view, value));
        story.advance(&mut driver, vec![], values.collect());
    }
    let id = run_id("order-1");
    let (cost, stage) = ((name("cost"), bytes("9")), (name("stage"), bytes("2")));
    let published = |limit| views::published(&story.rows, &id, limit).unwrap();
    assert_eq!(published(9), [cost.clone(), stage.clone()]);
    assert_eq!(published(1), [cost]);
    let newest = views::view(&story.rows, &id, &stage.0).unwrap();
    assert_eq!(newest, Some(stage.1));
}

#[test]
fn runs_that_the_system_has_paused_are_counted_apart_from_those_of_people() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("awaits-nothing");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![]);
    for id in ["one", "two"] {
        story.wait(1);
        let id = story.start(id);
        story.send(RunAction::Pause.command(story.change(&id, "p")));
    }
    let count = |limit| views::count_paused(&story.rows, limit).unwrap();
    assert_eq!(count(9), (1, 2));
    assert_eq!(count(2), (0, 2), "the newest ones");
}
