//! Which runs the filters of lists select, and how these are counted.

use holdfast_scheduler::{
    error_report::ErrorReport,
    ids::Name,
    index_rows,
    rows::{NewestFirst, StatusClass},
    time::Timestamp,
    values::{attribute::Attribute, run::FinishedRun},
    views::{AnyRun, Counter, Counts, ErrorFilter, Filter, Reader, TimeRange},
};

use super::{
    causes::{attempt, by_error, failure, only_retrying, retrying, terminal},
    *,
};

fn listed_in_pages(story: &Story, filter: &Filter, page_size: usize) -> Vec<String> {
    let (mut ids, mut from) = (Vec::new(), None);
    for _ in 0..99 {
        let (page, next) = views::list(&story.rows, filter, &from, page_size).unwrap();
        ids.extend(page.into_iter().map(|run| run.id.to_string()));
        from = next;
        if from.is_none() {
            return ids;
        }
    }
    panic!("the list does not end: {ids:?}")
}

fn counted(story: &Story, filter: &Filter) -> Counts {
    let mut counter = Counter::new(&story.rows, filter.clone(), Counts::default()).unwrap();
    while !counter.is_done() {
        counter.advance(&story.rows).unwrap();
    }
    counter.into_counts()
}

fn count_of(counts: &Counts, is_meant: impl Fn(Status) -> bool) -> u64 {
    let statuses = counts
        .versions
        .values()
        .flat_map(|version| &version.statuses);
    let meant = statuses.filter(|(status, _)| is_meant(**status));
    meant.map(|(_, count)| count).sum()
}

/// The IDs of the runs that match. Pages of any size and the count agree with them.
pub fn listed(story: &Story, filter: &Filter) -> String {
    let ids = listed_in_pages(story, filter, 100);
    assert_eq!(listed_in_pages(story, filter, 1), ids, "{filter:?}");
    let counts = counted(story, filter);
    assert_eq!(count_of(&counts, |_| true), ids.len() as u64, "{filter:?}");
    let is_retrying = |id: &&String| story.run(&run_id(id)).summary().is_retrying;
    let retrying: u64 = counts
        .versions
        .values()
        .map(|version| version.retrying)
        .sum();
    assert_eq!(
        retrying,
        ids.iter().filter(is_retrying).count() as u64,
        "{filter:?}"
    );
    assert!(counts.inexact.is_empty(), "{filter:?}");
    ids.join(" ")
}

fn with(change: impl FnOnce(&mut Filter)) -> Filter {
    let mut filter = Filter::default();
    change(&mut filter);
    filter
}

fn with_text(text: &str) -> Filter {
    with(|filter| filter.text = Some(text.to_owned()))
}

fn range(from: Option<Timestamp>, until: Option<Timestamp>) -> TimeRange {
    TimeRange { from, until }
}

fn completed(story: &mut Story, id: &str) -> RunId {
    let done = AttemptOutcome::Done(bytes("1"));
    attempt(story, id, step("ship"), done, vec![complete()])
}

fn failed(story: &mut Story, id: &str, step_name: &str, code: &str) -> RunId {
    let fails = vec![failure(code, &format!("{step_name}: Card Expired"))];
    attempt(
        story,
        id,
        step(step_name),
        terminal(code, "Card Expired"),
        fails,
    )
}

/// Adds newer runs that have ended like this one. Executing them would take seconds.
fn add_copies(story: &mut Story, id: &RunId, count: u64) {
    let AnyRun::Final(original) = story.run(id) else {
        panic!("run {id} has not ended");
    };
    for number in 0..count {
        let (id, now) = (run_id(&format!("{id}-{number}")), story.wait(1).now);
        let run = FinishedRun {
            id: id.clone(),
            started: now,
            ended: now,
            ..(*original).clone()
        };
        let started = NewestFirst::from_time(now);
        for key in [
            Key::ByClass(run.end.status().into(), started, id.clone()),
            Key::ByWorkflow(run.workflow.clone(), run.version, started, id.clone()),
            Key::ByTime(started, id.clone()),
            index_rows::end_key(&run),
        ] {
            story.rows.put(key, Row::Mark);
        }
        story
            .rows
            .put(Key::Finished(id), Row::Finished(Arc::new(run)));
    }
}

/// Five runs, and the times before the third and before the last of them.
fn runs_of_each_kind(customer: (Name, Attribute)) -> (Story, [Option<Timestamp>; 2]) {
    let mut story = Story::new();
    story.worker("w1");
    story.send(ClientCommand::Start(Start {
        attributes: vec![customer],
        ..start("Ready-Ada", "1")
    }));
    completed(&mut story, "done");
    failed(&mut story, "declined", "charge", "DECLINED");
    let middle = Some(story.now);
    failed(&mut story, "lost", "ship", "LOST");
    let late = Some(story.now);
    retrying(&mut story, "retries", "Connection refused");
    (story, [middle, late])
}

#[test]
fn lists_and_counts_have_the_runs_that_match_all_filters() {
    let customer = (name("customer"), Attribute::text("ada").unwrap());
    let (story, [middle, late]) = runs_of_each_kind(customer.clone());
    let error = |step: Option<&str>, code: Option<&str>| {
        by_error(ErrorFilter {
            step: step.map(name),
            code: code.map(str::to_owned),
            ..ErrorFilter::default()
        })
    };
    let and = |statuses: &[Status], filter| Filter {
        statuses: statuses.to_vec(),
        ..filter
    };
    let permitted = |workflow| Reader {
        workflows: Some([name(workflow)].into()),
        ..Reader::default()
    };
    let all = "retries lost declined done Ready-Ada";
    for (filter, expected) in [
        (Filter::default(), all),
        (
            and(&[Status::Ready, Status::Failed], Filter::default()),
            "lost declined Ready-Ada",
        ),
        (only_retrying(), "retries"),
        (and(&[Status::Failed], only_retrying()), ""),
        (error(Some("charge"), None), "retries declined"),
        (
            and(&[Status::Failed], error(Some("charge"), None)),
            "declined",
        ),
        (error(None, Some("LOST")), "lost"),
        (error(Some("charge"), Some("LOST")), ""),
        (
            with(|filter| filter.started = range(middle, None)),
            "retries lost declined",
        ),
        (
            with(|filter| filter.started = range(None, middle)),
            "done Ready-Ada",
        ),
        (
            with(|filter| filter.started = range(middle, late)),
            "declined",
        ),
        (
            with(|filter| filter.ended = range(middle, None)),
            "lost declined",
        ),
        (with(|filter| filter.ended = range(None, middle)), "done"),
        (
            with(|filter| filter.ended = range(middle, late)),
            "declined",
        ),
        (with_text("y-ad"), "Ready-Ada"),
        (with_text("card exp"), "lost declined"),
        (with_text("connection"), "retries"),
        (with_text("re"), "retries lost declined Ready-Ada"),
        (
            with(|filter| filter.attributes = vec![customer]),
            "Ready-Ada",
        ),
        (with(|filter| filter.workflow = Some(name("order"))), all),
        (with(|filter| filter.reader = permitted("order")), all),
        (with(|filter| filter.reader = permitted("refund")), ""),
    ] {
        assert_eq!(listed(&story, &filter), expected, "{filter:?}");
    }
}

#[test]
fn a_listed_run_has_the_error_that_the_filter_selects() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let id = story.start("order-1");
    let mut driver = story.drive(&id, worker);
    story.advance(
        &mut driver,
        vec![],
        vec![charge(), OperationKind::Step(step("ship"))],
    );
    let results = vec![driver.failed(0), driver.failed(1)];
    story.advance(&mut driver, results, vec![]);
    for (selected, expected) in [(None, "charge"), (Some("ship"), "ship")] {
        let filter = with(|filter| filter.error.step = selected.map(name));
        let (mut page, _) = views::list(&story.rows, &filter, &None, 9).unwrap();
        assert_eq!(page.remove(0).error.unwrap().step, Some(name(expected)));
    }
}

#[test]
fn a_few_old_runs_are_found_and_counted_exactly_behind_thousands_of_newer_ones() {
    let mut story = Story::new();
    completed(&mut story, "Needle");
    failed(&mut story, "declined", "charge", "DECLINED");
    let slow = story.start("slow");
    let hay = completed(&mut story, "hay");
    add_copies(&mut story, &hay, 6_000);
    let minute = Some(story.wait(1).now);
    story.cancel(&slow);
    let (page, next) = views::list(&story.rows, &with_text("needle"), &None, 9).unwrap();
    assert_eq!((page.len(), next), (1, None), "in one request");
    assert_eq!(listed(&story, &with_text("needle")), "Needle");
    let ended = with(|filter| filter.ended.from = minute);
    assert_eq!(listed(&story, &ended), "slow");
    let seconds: Vec<_> = counted(&story, &ended).seconds.into_iter().collect();
    assert!(
        matches!(seconds[..], [(second, runs)] if second == story.now.0 / 1_000 && runs.other == 1)
    );

    let counts = counted(&story, &Filter::default());
    assert_eq!(count_of(&counts, |status| status == Status::Failed), 1);
    assert_eq!(
        count_of(&counts, |status| status == Status::Completed),
        1_001
    );
    assert_eq!(counts.inexact, [StatusClass::Completed].into());
}

#[test]
fn a_count_is_exact_up_to_1000_and_says_if_it_has_not_checked_all_runs() {
    let mut story = Story::new();
    let old = failed(&mut story, "old", "ship", "LOST");
    let new = failed(&mut story, "new", "charge", "DECLINED");
    add_copies(&mut story, &old, 999);
    let lost = with(|filter| filter.error.code = Some("LOST".to_owned()));
    let count = |story: &Story| {
        let counts = counted(story, &lost);
        (count_of(&counts, |_| true), counts.inexact.is_empty())
    };
    assert_eq!(count(&story), (1_000, true));
    add_copies(&mut story, &new, 4_990);
    assert_eq!(count(&story), (10, false));
    let (page, next) = views::list(&story.rows, &lost, &None, 500).unwrap();
    assert_eq!(
        (page.len(), next.is_some()),
        (10, true),
        "a page is bounded, too"
    );
    assert_eq!(listed_in_pages(&story, &lost, 500).len(), 1_000);
}

#[test]
fn an_old_run_that_retries_is_found_behind_thousands_of_open_ones() {
    let mut story = Story::new();
    retrying(&mut story, "old", "503");
    let starts = (0..5_001).map(|number| start(&format!("order-{number}"), "1"));
    let starts = starts.map(|start| Command::Client(ClientCommand::Start(start)));
    story.wait(1);
    story.apply_commands(story.epoch, starts.collect());
    assert_eq!(listed(&story, &only_retrying()), "old");
    let report = ErrorReport::read(&story.rows, &Filter::default()).unwrap();
    assert_eq!((report.groups.len(), report.has_more), (1, false));
    let counts = counted(&story, &Filter::default());
    assert_eq!(
        (count_of(&counts, |_| true), counts.inexact.len()),
        (5_002, 0)
    );
}

#[test]
fn a_run_is_found_by_its_end_after_a_jump_of_the_clock_and_with_a_retention_of_its_own() {
    let mut story = Story::new();
    let to = story.now.after(Millis(3_600_000));
    story.propose(LeaderCommand::JumpClock(to));
    story.now = to;
    let id = completed(&mut story, "done");
    let ended = with(|filter| filter.ended.from = Some(story.now));
    assert_eq!(listed(&story, &ended), "done");
    let run = story.rows.finished(&id).unwrap().unwrap();
    story.rows.delete(index_rows::end_key(&run));
    story
        .rows
        .put(index_rows::workflow_end_key(&run), Row::Mark);
    assert_eq!(listed(&story, &ended), "done");
}

#[test]
fn a_search_finds_the_value_of_any_attribute_in_any_letter_case_and_a_text_does_not() {
    let mut story = Story::new();
    story.worker("w1");
    for (id, attribute, value) in [
        ("a", "customer", "ACME Corp"),
        ("b", "buyer", "acme"),
        ("c", "acme", "other"),
    ] {
        let attributes = vec![(name(attribute), Attribute::text(value).unwrap())];
        story.wait(1).send(ClientCommand::Start(Start {
            attributes,
            ..start(id, "1")
        }));
    }
    retrying(&mut story, "d", "Acme does not answer");
    story.wait(1).start("acme-1");
    let acme = Some("acme".to_owned());
    let search = Filter {
        search: acme.clone(),
        ..Filter::default()
    };
    assert_eq!(listed(&story, &search), "acme-1 d b a");
    let text = Filter {
        text: acme,
        ..Filter::default()
    };
    assert_eq!(listed(&story, &text), "acme-1 d");
}
