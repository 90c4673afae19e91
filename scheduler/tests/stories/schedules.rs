//! Schedules: each time starts one run, and the overlap policy decides about those that come too early.

use holdfast_scheduler::{
    bounds,
    commands::starts::change_schedule::revision,
    leader::{Input, Output},
    levels, schedules,
    values::schedule::{Schedule, ScheduleState, TimeOutcome},
};

use super::{
    counted_rows::{CountedRows, Counts},
    deploys::deploy,
    *,
};

/// The schedule has a time every minute.
pub fn time(minutes: u64) -> ScheduledTime {
    ScheduledTime {
        at: Timestamp(1_200_000 + minutes * 60_000),
        offset_min: 0,
    }
}

pub fn new_schedule(overlap: Overlap) -> NewSchedule {
    NewSchedule {
        spec: ScheduleSpec {
            start: start("report", "1"),
            timing: Timing::Every(Millis(60_000)),
            overlap,
            catch_up: Millis(600_000),
            jitter: Millis(0),
            input_is_template: false,
            is_partitioned: false,
        },
        next: time(0),
        open_run: None,
    }
}

fn change(story: &mut Story, change: ScheduleChange) -> Reply {
    let request = None;
    story.send(ClientCommand::ChangeSchedule(ChangeSchedule {
        change,
        request,
    }))
}

/// Begins with a worker and a schedule.
fn scheduled(overlap: Overlap) -> (Story, SessionId) {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let create = ScheduleChange::Create(Box::new(new_schedule(overlap)));
    assert_eq!(change(&mut story, create), Reply::Done);
    (story, worker)
}

fn schedule(story: &Story) -> Schedule {
    let schedule = story.rows.schedule(&name("report")).unwrap().unwrap();
    Schedule::clone(&schedule)
}

fn run_of(story: &Story, minutes: u64) -> RunId {
    schedule(story).run_id(time(minutes))
}

/// What the leader proposes once a time has passed.
fn pass(story: &mut Story, minutes: u64) -> Reply {
    story.now = story.now.max(time(minutes).at);
    run_schedule(story, Some(minutes))
}

fn run_schedule(story: &mut Story, passed: Option<u64>) -> Reply {
    story.propose(LeaderCommand::RunSchedule(RunSchedule {
        schedule: name("report"),
        passed: passed.map(|minutes| PassedTime {
            time: time(minutes),
            next: time(minutes + 1),
            caught_up: Vec::new(),
        }),
    }))
}

fn has_started(reply: &Reply) -> bool {
    matches!(reply, Reply::Started { created: true, .. })
}

fn end_run(story: &mut Story, minutes: u64) {
    let id = run_of(story, minutes);
    let terminate = story.change(&id, "end");
    let reply = story.send(RunAction::Terminate.command(terminate));
    assert_eq!(reply, Reply::Changed(Status::Terminated));
}

fn outcomes(story: &Story) -> Vec<TimeOutcome> {
    let history = schedule(story).history;
    history.iter().map(|past| past.outcome).collect()
}

#[test]
fn a_time_starts_one_run_whatever_the_leader_repeats() {
    let (mut story, _) = scheduled(Overlap::Allow);
    assert_eq!(
        run_schedule(&mut story, Some(0)),
        Reply::NothingToDo,
        "too early"
    );
    assert!(has_started(&pass(&mut story, 0)));
    let id = run_id("report/1970-01-01T00:20:00+00:00");
    assert_eq!(story.status(&id), Status::Ready);
    let input = story.rows.input(&id, Generation(1)).unwrap();
    assert_eq!(input, Some(bytes("1")));

    assert_eq!(pass(&mut story, 0), Reply::NothingToDo);
    story.elect_leader();
    assert_eq!(pass(&mut story, 0), Reply::NothingToDo);
    assert!(has_started(&pass(&mut story, 1)));
    assert_eq!(outcomes(&story), [TimeOutcome::Started; 2]);
}

#[test]
fn a_run_that_a_person_has_started_with_the_same_id_counts_as_the_run_of_its_time() {
    let (mut story, _) = scheduled(Overlap::Skip);
    let id = run_of(&story, 0);
    story.start(id.as_str());
    let reply = pass(&mut story, 0);
    assert!(matches!(reply, Reply::Started { created: false, .. }));
    let other = run_of(&story, 1);
    story.start_with(other.as_str(), "another input");
    end_run(&mut story, 0);
    assert_eq!(pass(&mut story, 1), Reply::Done);
    assert_eq!(outcomes(&story), [TimeOutcome::Refused]);
}

#[test]
fn each_run_has_the_version_that_is_current_when_its_time_comes() {
    let (mut story, _) = scheduled(Overlap::Allow);
    pass(&mut story, 0);
    story.worker_for("w2", &[("order", 2)]);
    deploy(&mut story, 2);
    pass(&mut story, 1);
    let version = |minutes| story.live_run(&run_of(&story, minutes)).version;
    assert_eq!([version(0), version(1)], [Version(1), Version(2)]);
}

#[test]
fn a_time_is_left_out_while_the_run_of_an_earlier_one_is_open() {
    let (mut story, _) = scheduled(Overlap::Skip);
    assert!(has_started(&pass(&mut story, 0)));
    assert_eq!(pass(&mut story, 1), Reply::Done);
    end_run(&mut story, 0);
    assert_eq!(run_schedule(&mut story, None), Reply::NothingToDo);
    assert!(has_started(&pass(&mut story, 2)));
    let expected = [
        TimeOutcome::Started,
        TimeOutcome::Overlapped,
        TimeOutcome::Started,
    ];
    assert_eq!(outcomes(&story), expected);
}

#[test]
fn a_queued_run_starts_once_the_open_one_has_ended() {
    let (mut story, _) = scheduled(Overlap::Queue);
    assert!(has_started(&pass(&mut story, 0)));
    assert_eq!(pass(&mut story, 1), Reply::Done);
    assert_eq!(run_schedule(&mut story, None), Reply::NothingToDo);
    end_run(&mut story, 0);
    let wakes_leader = story.effects.contains(&Effect::ScheduleDue {
        schedule: name("report"),
        at: Some(Timestamp(0)),
    });
    assert!(wakes_leader, "{:?}", story.effects);
    assert!(has_started(&run_schedule(&mut story, None)));
    assert_eq!(story.status(&run_of(&story, 1)), Status::Ready);
}

#[test]
fn the_next_run_replaces_the_open_one_after_that_has_undone_its_steps() {
    let (mut story, worker) = scheduled(Overlap::Cancel);
    assert!(has_started(&pass(&mut story, 0)));
    let old = run_of(&story, 0);
    let mut driver = story.drive(&old, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![sleep(1_000_000)]);

    assert_eq!(pass(&mut story, 1), Reply::Done);
    assert_eq!(story.status(&old), Status::Undoing);
    assert_eq!(
        story.undo(&old, 0, worker),
        Reply::Reported(Reported::Accepted)
    );
    let views::AnyRun::Final(ended) = story.run(&old) else {
        panic!("{old} is open")
    };
    let next = run_of(&story, 1);
    assert_eq!(ended.end, End::Cancelled(format!("replaced by {next}")));
    assert!(has_started(&run_schedule(&mut story, None)));
    let replaces_at_once = has_started(&pass(&mut story, 2));
    assert!(replaces_at_once, "there was nothing to undo");
    assert_eq!(story.status(&next), Status::Cancelled);
}

fn pause(reason: &str) -> ScheduleChange {
    ScheduleChange::Pause {
        schedule: name("report"),
        reason: reason.to_owned(),
    }
}

#[test]
fn a_schedule_that_is_paused_again_has_the_newest_reason() {
    let (mut story, _) = scheduled(Overlap::Skip);
    for (reason, expected) in [
        ("", ""),
        ("holidays", "holidays"),
        ("inventory", "inventory"),
        ("", "inventory"),
    ] {
        assert_eq!(change(&mut story, pause(reason)), Reply::Done);
        let paused = ScheduleState::Paused(expected.to_owned());
        assert_eq!(schedule(&story).state, paused);
    }
}

#[test]
fn a_paused_schedule_starts_only_what_people_request() {
    let (mut story, _) = scheduled(Overlap::Skip);
    assert_eq!(change(&mut story, pause("holidays")), Reply::Done);
    assert_eq!(pass(&mut story, 0), Reply::NothingToDo);

    let request = ScheduleChange::Request {
        schedule: name("report"),
        times: vec![time(0), time(1)],
        range: None,
        must_be_new: false,
    };
    assert!(has_started(&change(&mut story, request.clone())));
    assert_eq!(change(&mut story, request), Reply::Done, "a repeat");
    assert_eq!(story.status(&run_of(&story, 0)), Status::Ready);
    assert_eq!(schedule(&story).requested, [time(1)], "after the first one");
    end_run(&mut story, 0);
    assert!(has_started(&run_schedule(&mut story, None)));

    let resume = ScheduleChange::Resume {
        schedule: name("report"),
        next: time(5),
    };
    assert_eq!(change(&mut story, resume), Reply::Done);
    assert_eq!(schedule(&story).state, ScheduleState::Active(time(5)));
}

#[test]
fn a_deleted_schedule_starts_nothing_and_its_runs_continue() {
    let (mut story, _) = scheduled(Overlap::Skip);
    pass(&mut story, 0);
    let id = run_of(&story, 0);
    let delete = ScheduleChange::Delete(name("report"));
    assert_eq!(change(&mut story, delete.clone()), Reply::Done);
    assert_eq!(pass(&mut story, 1), Reply::NothingToDo);
    assert_eq!(story.status(&id), Status::Ready);
    let missing = Reply::Rejected(Rejected::NoSuchSchedule(name("report")));
    assert_eq!(change(&mut story, delete), missing);
}

#[test]
fn a_schedule_that_is_created_again_awaits_the_open_run_of_the_earlier_one() {
    let (mut story, _) = scheduled(Overlap::Skip);
    pass(&mut story, 0);
    for other in ["report/0", "report/other", "reports"] {
        story.start(other);
    }
    let spec = schedule(&story).spec;
    let delete = ScheduleChange::Delete(name("report"));
    assert_eq!(change(&mut story, delete), Reply::Done);
    let id = run_id("report/1970-01-01T00:20:00+00:00");
    let open = schedules::open_runs(&story.rows, &spec).unwrap();
    assert_eq!(open, [id]);

    let again = NewSchedule {
        next: time(1),
        open_run: Some(time(0)),
        ..new_schedule(Overlap::Skip)
    };
    let create = ScheduleChange::Create(Box::new(again));
    assert_eq!(change(&mut story, create), Reply::Done);
    assert_eq!(pass(&mut story, 1), Reply::Done);
    assert_eq!(outcomes(&story), [TimeOutcome::Overlapped]);
    end_run(&mut story, 0);
    assert!(has_started(&pass(&mut story, 2)));
}

#[test]
fn a_search_for_the_open_runs_of_a_schedule_reads_a_limited_number_of_rows() {
    let mut story = Story::new();
    story.worker("w1");
    let id = story.start("report/other");
    let row = Row::Run(story.live_run(&id));
    for number in 0..10_000 {
        let id = run_id(&format!("report/{number}"));
        story.rows.put(Key::Run(id), row.clone());
    }
    let rows = CountedRows::new(&mut story.rows);
    let spec = new_schedule(Overlap::Allow).spec;
    let open = schedules::open_runs(&rows, &spec).unwrap();
    assert_eq!((open.len(), rows.reads()), (0, 10_000));
}

#[test]
fn a_schedule_that_is_created_again_does_not_cancel_a_run_that_a_person_has_requested() {
    let mut now = time(20);
    now.at.0 += 7;
    for requested in [now, time(0)] {
        let (mut story, _) = scheduled(Overlap::Cancel);
        story.now = now.at;
        let request = ScheduleChange::Request {
            schedule: name("report"),
            times: vec![requested],
            range: None,
            must_be_new: true,
        };
        assert!(has_started(&change(&mut story, request)));
        let delete = ScheduleChange::Delete(name("report"));
        assert_eq!(change(&mut story, delete), Reply::Done);
        let again = NewSchedule {
            next: time(21),
            open_run: Some(requested),
            ..new_schedule(Overlap::Cancel)
        };
        let create = ScheduleChange::Create(Box::new(again));
        assert_eq!(change(&mut story, create), Reply::Done);

        assert_eq!(pass(&mut story, 21), Reply::Done);
        let run = schedule(&story).run_id(requested);
        assert_eq!(story.status(&run), Status::Ready);
        assert_eq!(schedule(&story).waiting, [time(21)], "until it has ended");
    }
}

#[test]
fn a_request_for_a_new_run_is_refused_if_another_run_has_its_time() {
    let (mut story, _) = scheduled(Overlap::Skip);
    let trigger = |minutes| ScheduleChange::Request {
        schedule: name("report"),
        times: vec![time(minutes)],
        range: None,
        must_be_new: true,
    };
    let taken = |story: &Story, minutes| {
        let run = run_of(story, minutes);
        Reply::Rejected(Rejected::IdConflict(run))
    };
    assert!(has_started(&change(&mut story, trigger(0))));
    assert_eq!(change(&mut story, trigger(0)), taken(&story, 0), "open");
    assert_eq!(change(&mut story, trigger(1)), Reply::Done);
    assert_eq!(change(&mut story, trigger(1)), taken(&story, 1), "waiting");
    end_run(&mut story, 0);
    assert_eq!(change(&mut story, trigger(0)), taken(&story, 0), "ended");
}

#[test]
fn a_schedule_is_created_once_and_refused_with_another_definition() {
    let (mut story, _) = scheduled(Overlap::Skip);
    let create = |new: NewSchedule| ScheduleChange::Create(Box::new(new));
    let repeat = create(new_schedule(Overlap::Skip));
    pass(&mut story, 0);
    assert_eq!(change(&mut story, repeat), Reply::Done);
    assert_eq!(outcomes(&story).len(), 1, "it stays as it is");
    let other = create(new_schedule(Overlap::Allow));
    let exists = Rejected::ScheduleExists(name("report"));
    assert_eq!(change(&mut story, other), Reply::Rejected(exists));
}

#[test]
fn a_schedule_that_could_not_start_a_run_is_refused() {
    let mut story = Story::new();
    story.worker("w1");
    let mut refusal = |edit: fn(&mut Start)| {
        let mut new = new_schedule(Overlap::Skip);
        edit(&mut new.spec.start);
        let reply = change(&mut story, ScheduleChange::Create(Box::new(new)));
        let Reply::Rejected(rejected) = reply else {
            panic!("{reply:?}")
        };
        rejected.to_string()
    };
    let unknown = refusal(|start| start.workflow = name("ordre"));
    assert!(
        unknown.contains("ordre") && unknown.contains("order"),
        "{unknown}"
    );
    let too_large =
        refusal(|start| start.input = vec![b'1'; bounds::SCHEDULE_INPUT_BYTES_MAX + 1].into());
    assert!(too_large.contains("in bytes: 16385 exceeds"), "{too_large}");
    let mut largest = new_schedule(Overlap::Skip);
    largest.spec.start.input = vec![b'1'; bounds::SCHEDULE_INPUT_BYTES_MAX].into();
    let create = ScheduleChange::Create(Box::new(largest));
    assert_eq!(change(&mut story, create), Reply::Done);
}

#[test]
fn a_cluster_has_a_maximum_number_of_schedules() {
    for (level, count_max) in [
        (levels::RELEASE_0_5_0, bounds::FEW_SCHEDULES_MAX),
        (levels::NEWEST, bounds::SCHEDULES_MAX),
    ] {
        let mut story = Story::with_level(level);
        story.worker("w1");
        let first = Box::new(new_schedule(Overlap::Skip));
        change(&mut story, ScheduleChange::Create(first));
        let mut other = schedule(&story);
        for number in 2..count_max {
            other.spec.start.run = run_id(&format!("other-{number}"));
            let row = Row::Schedule(Arc::new(other.clone()));
            story.put_row(Key::Schedule(other.name()), row);
        }
        for (id, is_refused) in [("last", false), ("one-more", true)] {
            let mut new = new_schedule(Overlap::Skip);
            new.spec.start.run = run_id(id);
            let create = ClientCommand::ChangeSchedule(ChangeSchedule {
                change: ScheduleChange::Create(Box::new(new)),
                request: None,
            });
            let (reply, Counts { reads, .. }) = story.count_rows(Command::Client(create));
            let is_too_large = matches!(reply, Reply::Rejected(Rejected::TooLarge { .. }));
            assert_eq!(is_too_large, is_refused, "{reply:?}");
            assert!(reads < 20, "{reads} rows were read");
        }
    }
}

#[test]
fn a_request_for_too_many_runs_is_refused_and_leaves_the_schedule_as_it_is() {
    let (mut story, _) = scheduled(Overlap::Skip);
    let before = schedule(&story);
    let request = ScheduleChange::Request {
        schedule: name("report"),
        times: (0..=bounds::REQUESTED_TIMES_MAX as u64).map(time).collect(),
        range: None,
        must_be_new: false,
    };
    let reply = change(&mut story, request);
    let is_too_large = matches!(reply, Reply::Rejected(Rejected::TooLarge { .. }));
    assert!(is_too_large, "{reply:?}");
    assert_eq!(schedule(&story), before);
}

#[test]
fn every_leader_runs_a_schedule_once_its_next_time_has_passed() {
    let (story, _) = scheduled(Overlap::Skip);
    let mut leader = story.leader_from_rows();
    let mut proposals_at = |input: Input, now: Timestamp| {
        let outputs = leader.handle_input(input, 0, now);
        let proposals = outputs.iter().filter(|output| {
            let Output::Propose { command, .. } = output else {
                return false;
            };
            matches!(command, LeaderCommand::RunSchedule(_))
        });
        (proposals.count(), leader.next_tick_in(0, now))
    };
    let early = Timestamp(time(0).at.0 - 1);
    let became_leader = Input::BecameLeader(story.epoch);
    assert_eq!(proposals_at(became_leader, early), (0, Some(1)));
    let (proposals, _) = proposals_at(Input::Tick, time(0).at);
    assert_eq!(proposals, 1);
    let (proposals, _) = proposals_at(Input::Tick, time(0).at);
    assert_eq!(proposals, 0, "one is in progress");
}

/// An update to an hourly schedule with another input, as a node computes it while no time is due.
fn update_of(schedule: &Schedule) -> ScheduleUpdate {
    ScheduleUpdate {
        spec: ScheduleSpec {
            start: start("report", "2"),
            timing: Timing::Every(Millis(3_600_000)),
            ..schedule.spec.clone()
        },
        revision: revision(schedule),
        passed: None,
        next: time(40),
        changes: None,
    }
}

fn update(story: &mut Story, update: ScheduleUpdate) -> Reply {
    change(story, ScheduleChange::Update(Box::new(update)))
}

#[test]
fn an_update_keeps_the_pause_the_history_and_the_waiting_runs() {
    let (mut story, _) = scheduled(Overlap::Queue);
    pass(&mut story, 0);
    change(&mut story, pause("holidays"));
    let request = ScheduleChange::Request {
        schedule: name("report"),
        times: vec![time(1)],
        range: None,
        must_be_new: false,
    };
    change(&mut story, request);
    let before = schedule(&story);
    let new = update_of(&before);
    assert_eq!(update(&mut story, new.clone()), Reply::Done);
    let spec = new.spec;
    assert_eq!(schedule(&story), Schedule { spec, ..before });
    end_run(&mut story, 0);
    assert!(has_started(&run_schedule(&mut story, None)));
    let input = story.rows.input(&run_of(&story, 1), Generation(1));
    assert_eq!(input.unwrap(), Some(bytes("2")));
}

#[test]
fn an_update_loses_no_time_that_has_passed() {
    let (mut story, _) = scheduled(Overlap::Skip);
    let mut new = update_of(&schedule(&story));
    let outdated = Reply::Rejected(Rejected::ScheduleExists(name("report")));
    let passed = PassedTime {
        time: time(0),
        next: time(1),
        caught_up: Vec::new(),
    };
    let early = ScheduleUpdate {
        passed: Some(passed.clone()),
        ..new.clone()
    };
    assert_eq!(update(&mut story, early), outdated, "the time has not come");
    story.now = time(0).at;
    assert_eq!(
        update(&mut story, new.clone()),
        outdated,
        "it lacks the time"
    );
    new.passed = Some(passed);
    assert_eq!(update(&mut story, new), Reply::Done);
    assert_eq!(schedule(&story).state, ScheduleState::Active(time(40)));
    assert!(has_started(&run_schedule(&mut story, None)));
    assert_eq!(story.status(&run_of(&story, 0)), Status::Ready);
}

#[test]
fn an_update_does_not_undo_a_change_that_its_node_has_not_seen() {
    let (mut story, _) = scheduled(Overlap::Skip);
    let first = update_of(&schedule(&story));
    let mut second = first.clone();
    second.spec.overlap = Overlap::Allow;
    assert_eq!(update(&mut story, first.clone()), Reply::Done);
    let outdated = Rejected::ScheduleExists(name("report"));
    assert_eq!(update(&mut story, second), Reply::Rejected(outdated));
    assert_eq!(update(&mut story, first), Reply::Done, "a repeat");
}

#[test]
fn an_update_to_an_unknown_workflow_is_refused() {
    let (mut story, _) = scheduled(Overlap::Skip);
    let mut new = update_of(&schedule(&story));
    new.spec.start.workflow = name("ordre");
    let reply = update(&mut story, new);
    let is_refused = matches!(reply, Reply::Rejected(Rejected::UnknownWorkflow { .. }));
    assert!(is_refused, "{reply:?}");
}

#[test]
fn a_late_repeat_of_a_creation_that_may_update_does_not_undo_a_later_update() {
    let mut story = Story::new();
    story.worker("w1");
    let with_key = |change| {
        let request = Some(RequestId::from_stored("click-7"));
        ClientCommand::ChangeSchedule(ChangeSchedule { change, request })
    };
    let created = new_schedule(Overlap::Skip);
    story.send(with_key(ScheduleChange::Create(Box::new(created.clone()))));
    let later = update_of(&schedule(&story));
    update(&mut story, later.clone());
    let repeat = ScheduleUpdate {
        spec: created.spec,
        ..update_of(&schedule(&story))
    };
    let reply = story.send(with_key(ScheduleChange::Update(Box::new(repeat))));
    assert_eq!((reply, schedule(&story).spec), (Reply::Done, later.spec));
}
