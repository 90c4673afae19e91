//! Tests of `LeaderCore` with single inputs; crate `jepsen` simulates whole histories.

mod grants;
mod outputs;
mod polls;
mod views;
mod worker_health;

use std::sync::Arc;

use super::*;
use crate::{
    effect::{Effect, Needs},
    ids::{OperationNo, Priority, ProcessId, Protocol, RunId, Version},
    memory_indexes::MemoryIndexes,
    time::Millis,
    values::{
        ready_work::WorkClass,
        run::{LiveLease, Session},
    },
};

const TIMES: LeaseTimes = LeaseTimes {
    term_ms: 5_000,
    election_lease_ms: 400,
};
const SESSION: SessionId = SessionId(7);

/// Steps at the beginning of the group clock.
fn step(core: &mut LeaderCore, input: Input, mono: u64) -> Vec<Output> {
    core.handle_input(input, mono, Timestamp(0))
}

fn run() -> RunId {
    RunId::from_stored("order-1")
}

fn attached() -> Effect {
    Effect::SessionAttached {
        session: SESSION,
        queue: Name::from_stored("q"),
        workflows: vec![(Name::from_stored("order"), Version(1))],
        steps: Vec::new(),
        slots: 4,
        protocol: Protocol::FIRST,
    }
}

fn session() -> Session {
    let name = Name::from_stored("q");
    Session {
        id: SESSION,
        process: ProcessId::from_stored("p"),
        worker: name.clone(),
        queue: name,
        workflows: Vec::new(),
        steps: Vec::new(),
        slots: 4,
        since: Timestamp(0),
        leaving: false,
        protocol: Protocol::FIRST,
        limits: Vec::new(),
        capacity: None,
        build: None,
    }
}

fn lease_began(work: Work, fence: u64) -> Effect {
    let lease = LiveLease {
        session: SESSION,
        fence: Fence::from_wire(fence),
        timeout: None,
        heartbeat: None,
    };
    Effect::LeaseBegan {
        work,
        session: lease.session,
        fence: lease.fence,
        timeout: lease.timeout,
        heartbeat: lease.heartbeat,
    }
}

fn ready_run(run: &str, exclusive: bool) -> Effect {
    Effect::Ready(
        Work::Run(RunId::from_stored(run)),
        WorkClass {
            exclusive,
            ..WorkClass::new(
                Name::from_stored("order"),
                Needs::Workflow(Name::from_stored("order"), Version(1), Protocol::FIRST),
            )
        }
        .ready_since(Timestamp(0)),
    )
}

fn heartbeat(ack_age_ms: u64) -> Input {
    Input::Heartbeat {
        session: SESSION,
        number: 1,
        ack_age_ms,
    }
}

fn credit(drives: u64) -> Input {
    Input::Credit {
        session: SESSION,
        drives,
        steps: 4,
    }
}

fn starting(run: &str) -> Input {
    Input::RunStarting {
        run: RunId::from_stored(run),
        workflow: Name::from_stored("order"),
    }
}

fn done(id: u64, outcome: CommandOutcome) -> Input {
    Input::CommandDone { id, outcome }
}

/// A leader with one worker that accepts `drives` runs.
fn leader_with_worker(drives: u64) -> LeaderCore {
    let mut core = LeaderCore::new(TIMES);
    step(&mut core, Input::Effects(vec![attached()]), 0);
    step(&mut core, Input::BecameLeader(Epoch(1)), 1);
    step(&mut core, Input::StreamOpened(SESSION), 2);
    step(&mut core, credit(drives), 3);
    core
}

/// The proposed commands with their ids.
fn proposed(outputs: &[Output]) -> Vec<(u64, &LeaderCommand)> {
    let proposed = outputs.iter().filter_map(|output| match output {
        Output::Propose { id, command } => Some((*id, command)),
        _ => None,
    });
    proposed.collect()
}

/// The runs for which leases are proposed, with the ids of the commands.
fn granted(outputs: &[Output]) -> Vec<(u64, String)> {
    let proposed = proposed(outputs).into_iter();
    let granted = proposed.filter_map(|(id, command)| match command {
        LeaderCommand::GrantLease(grant) => Some((id, grant.work.run().to_string())),
        _ => None,
    });
    granted.collect()
}

/// The id of the command that expires the session.
fn session_expiry(outputs: &[Output]) -> Option<u64> {
    let mut proposed = proposed(outputs).into_iter();
    let expiry = proposed.find(|(_, command)| {
        matches!(
            command,
            LeaderCommand::ExpireLeases(ExpireLeases::Session { session, .. }) if *session == SESSION
        )
    });
    expiry.map(|(id, _)| id)
}

#[test]
fn leases_from_before_the_epoch_are_offered_on_open_streams_when_it_begins() {
    let mut core = LeaderCore::new(TIMES);
    step(&mut core, Input::Effects(vec![attached()]), 0);
    step(&mut core, Input::StreamOpened(SESSION), 1);
    let work = Work::Step(run(), OperationNo(0));
    let began = lease_began(work.clone(), 9);
    assert_eq!(step(&mut core, Input::Effects(vec![began]), 2), []);
    let outputs = step(&mut core, Input::BecameLeader(Epoch(3)), 3);
    let reoffer = Output::Reoffer {
        session: SESSION,
        leases: vec![(work, Fence::from_wire(9))],
    };
    assert!(outputs.contains(&reoffer), "{outputs:?}");
    assert_eq!(core.epoch(), Some(Epoch(3)));
}

#[test]
fn a_heartbeat_is_echoed_only_by_a_leader_with_a_fresh_quorum_and_before_the_expiry_is_proposed() {
    let mut core = LeaderCore::new(TIMES);
    step(&mut core, Input::Effects(vec![attached()]), 0);
    step(&mut core, Input::StreamOpened(SESSION), 0);
    let echo = Output::Echo {
        session: SESSION,
        number: 1,
    };
    let outputs = step(&mut core, heartbeat(0), 1);
    assert!(!outputs.contains(&echo), "not the leader");
    step(&mut core, Input::BecameLeader(Epoch(1)), 2);
    assert!(step(&mut core, heartbeat(399), 3).contains(&echo));
    let outputs = step(&mut core, heartbeat(400), 4);
    assert!(!outputs.contains(&echo), "no fresh quorum");
    let outputs = step(&mut core, Input::Tick, 5_004);
    assert!(session_expiry(&outputs).is_some(), "{outputs:?}");
    let outputs = step(&mut core, heartbeat(0), 5_005);
    assert!(!outputs.contains(&echo), "the expiry was proposed");
}

#[test]
fn no_heartbeat_is_echoed_while_an_expiry_is_in_progress_even_if_the_worker_attaches_again() {
    let mut core = LeaderCore::new(TIMES);
    step(&mut core, Input::Effects(vec![attached()]), 0);
    step(&mut core, Input::StreamOpened(SESSION), 0);
    step(&mut core, Input::BecameLeader(Epoch(1)), 0);
    let outputs = step(&mut core, Input::Tick, 5_001);
    let id = session_expiry(&outputs).expect("no heartbeat for a whole lease term");
    step(&mut core, Input::Effects(vec![attached()]), 5_002);
    let sessions = vec![Arc::new(session())];
    let view = LeaderView::rebuild(&MemoryIndexes::default(), &sessions, Vec::new());
    let view = Box::new(view);
    let rebuild = Input::Rebuild { view, sessions };
    step(&mut core, rebuild, 5_003);
    assert_eq!(step(&mut core, heartbeat(0), 5_004), []);
    let outputs = step(&mut core, done(id, CommandOutcome::Unknown), 5_005);
    assert_eq!(outputs, [], "without a pause it would fail again and again");
    step(&mut core, Input::Effects(vec![attached()]), 5_006);
    assert_eq!(step(&mut core, heartbeat(0), 5_007), []);
    let outputs = step(&mut core, Input::Tick, 5_005 + RETRY_AFTER_MS);
    assert_eq!(outputs.len(), 1, "the expiry is proposed again");
}

#[test]
fn a_worker_whose_session_ended_before_it_opened_its_stream_is_informed() {
    let ended = || Input::Effects(vec![Effect::SessionEnded(SESSION)]);
    let mut core = LeaderCore::new(TIMES);
    step(&mut core, Input::BecameLeader(Epoch(1)), 0);
    step(&mut core, Input::Effects(vec![attached()]), 1);
    step(&mut core, ended(), 1);
    let outputs = step(&mut core, Input::StreamOpened(SESSION), 2);
    assert_eq!(outputs, [Output::SessionEnded(SESSION)]);
    assert!(!core.sessions().is_open(SESSION));

    // A node that is not the leader informs the worker as soon as it becomes the leader.
    for inputs in [
        [ended(), Input::StreamOpened(SESSION)],
        [Input::StreamOpened(SESSION), ended()],
    ] {
        let mut core = LeaderCore::new(TIMES);
        step(&mut core, Input::Effects(vec![attached()]), 1);
        for input in inputs {
            assert_eq!(step(&mut core, input, 2), []);
        }
        let outputs = step(&mut core, Input::BecameLeader(Epoch(1)), 3);
        let informed = outputs.contains(&Output::SessionEnded(SESSION));
        assert!(informed, "{outputs:?}");
    }
}

#[test]
fn a_new_leader_gives_every_session_a_whole_lease_term() {
    let mut core = LeaderCore::new(TIMES);
    step(&mut core, Input::Effects(vec![attached()]), 0);
    let outputs = step(&mut core, Input::BecameLeader(Epoch(1)), 100_000);
    assert_eq!(session_expiry(&outputs), None);
    let outputs = step(&mut core, Input::Tick, 105_000);
    assert_eq!(session_expiry(&outputs), None);
    let outputs = step(&mut core, Input::Tick, 105_001);
    assert!(session_expiry(&outputs).is_some());
}

#[test]
fn a_new_leader_waits_for_the_longest_lease_term_that_a_worker_may_rely_on() {
    let mut core = LeaderCore::new(TIMES);
    step(&mut core, Input::Effects(vec![attached()]), 0);
    core.set_min_term(8_000);
    core.set_min_term(6_000);
    step(&mut core, Input::BecameLeader(Epoch(1)), 100_000);
    assert_eq!(step(&mut core, Input::Tick, 108_250), []);
    let outputs = step(&mut core, Input::Tick, 108_251);
    assert!(session_expiry(&outputs).is_some(), "{outputs:?}");
}

#[test]
fn deadlines_that_a_deposed_leader_has_taken_are_fired_when_it_leads_again() {
    let mut core = LeaderCore::new(TIMES);
    let limit = LimitName::from_stored("api");
    let at = Timestamp(500);
    let waits = Effect::LimitWaits {
        limit: limit.clone(),
        at,
    };
    core.handle_input(Input::Effects(vec![Effect::Due(at), waits]), 0, at);
    let firing = |outputs: &[Output]| {
        let mut proposed = proposed(outputs).into_iter();
        let fire = proposed.find(|(_, command)| matches!(command, LeaderCommand::FireDue { .. }));
        fire.map(|(id, _)| id)
    };
    let admits = |outputs: &[Output]| {
        proposed(outputs).iter().any(|(_, command)| {
            matches!(command, LeaderCommand::AdmitWaiters(waiters) if waiters.limit == limit)
        })
    };
    let outputs = core.handle_input(Input::BecameLeader(Epoch(1)), 1, Timestamp(600));
    assert!(firing(&outputs).is_some() && admits(&outputs));
    core.handle_input(Input::LostLeadership, 2, Timestamp(600));
    let earlier = Timestamp(400);
    let outputs = core.handle_input(Input::BecameLeader(Epoch(2)), 3, earlier);
    assert!(admits(&outputs));
    let id = firing(&outputs).expect("a new leader fires once, whatever the clock says");
    let outputs = core.handle_input(done(id, CommandOutcome::Done), 4, earlier);
    assert_eq!(firing(&outputs), None);
    let outputs = core.handle_input(Input::Tick, 5, at);
    assert!(firing(&outputs).is_some(), "the first one had no effect");
}

#[test]
fn a_ready_run_is_granted_once_to_a_worker_with_credit() {
    let mut core = LeaderCore::new(TIMES);
    let effects = vec![attached(), ready_run("order-1", false)];
    step(&mut core, Input::Effects(effects), 0);
    step(&mut core, Input::StreamOpened(SESSION), 0);
    let outputs = step(&mut core, Input::BecameLeader(Epoch(1)), 1);
    assert_eq!(granted(&outputs), [], "no credit");
    assert_eq!(granted(&step(&mut core, credit(1), 2)).len(), 1);
    let outputs = step(&mut core, Input::Tick, 3);
    assert_eq!(granted(&outputs), [], "the lease is proposed already");
}

#[test]
fn the_leases_of_a_worker_that_left_are_ended_in_parts_and_by_the_next_leader_too() {
    let mut core = LeaderCore::new(TIMES);
    let effects = vec![attached(), lease_began(Work::Run(run()), 9)];
    step(&mut core, Input::Effects(effects), 0);
    step(&mut core, Input::StreamOpened(SESSION), 0);
    step(&mut core, Input::BecameLeader(Epoch(1)), 1);
    let left = || Input::Effects(vec![Effect::SessionEnded(SESSION)]);
    let outputs = step(&mut core, left(), 2);
    assert!(outputs.contains(&Output::SessionEnded(SESSION)));
    let first = session_expiry(&outputs).expect("the first part");
    let outputs = step(&mut core, done(first, CommandOutcome::More), 3);
    let second = session_expiry(&outputs).expect("the second part");
    let outputs = step(&mut core, done(second, CommandOutcome::Done), 4);
    assert_eq!(session_expiry(&outputs), None);
    step(&mut core, Input::LostLeadership, 5);
    assert_eq!(step(&mut core, left(), 5), []);
    let outputs = step(&mut core, Input::BecameLeader(Epoch(2)), 6);
    assert!(session_expiry(&outputs).is_some());
}

#[test]
fn a_starting_run_is_granted_once() {
    let mut core = leader_with_worker(4);
    let grants = granted(&step(&mut core, starting("order-1"), 4));
    assert_eq!(grants.len(), 1);
    assert_eq!(granted(&step(&mut core, starting("order-1"), 5)), []);
    let ready = Input::Effects(vec![ready_run("order-1", false)]);
    assert_eq!(granted(&step(&mut core, ready, 6)), []);
    let work = Work::Run(run());
    let taken = vec![Effect::NotReady(work.clone()), lease_began(work, 9)];
    step(&mut core, Input::Effects(taken), 7);
    let outputs = step(&mut core, done(grants[0].0, CommandOutcome::Done), 8);
    assert_eq!(granted(&outputs), []);
    assert_eq!(granted(&step(&mut core, starting("order-1"), 9)), []);
}

#[test]
fn a_grant_without_effect_returns_the_workers_credit() {
    let mut core = leader_with_worker(1);
    let grants = granted(&step(&mut core, starting("order-0"), 4));
    step(&mut core, done(grants[0].0, CommandOutcome::Refused), 4);
    let grants = granted(&step(&mut core, starting("order-1"), 4));
    assert_eq!(granted(&step(&mut core, starting("order-2"), 5)), []);
    step(&mut core, done(grants[0].0, CommandOutcome::NothingToDo), 6);
    let grants = granted(&step(&mut core, starting("order-3"), 7));
    assert_eq!(grants.len(), 1);
    // The credit of an earlier stream is not returned to a later one.
    step(&mut core, Input::StreamOpened(SESSION), 8);
    step(&mut core, credit(1), 9);
    assert_eq!(granted(&step(&mut core, starting("order-4"), 10)).len(), 1);
    step(
        &mut core,
        done(grants[0].0, CommandOutcome::NothingToDo),
        11,
    );
    assert_eq!(granted(&step(&mut core, starting("order-5"), 12)), []);
}

#[test]
fn a_starting_run_does_not_overtake_waiting_runs_and_needs_a_leader() {
    let mut core = leader_with_worker(4);
    let grants = granted(&step(&mut core, starting("order-1"), 4));
    // After a failed command, ready runs wait for the end of a pause, although the worker has credit.
    step(&mut core, done(grants[0].0, CommandOutcome::Refused), 5);
    let ready = Input::Effects(vec![ready_run("order-2", false)]);
    assert_eq!(granted(&step(&mut core, ready, 6)), []);
    assert_eq!(granted(&step(&mut core, starting("order-3"), 7)), []);
    let rest_of_pause = core.next_tick_in(7, Timestamp(0));
    assert_eq!(rest_of_pause, Some(RETRY_AFTER_MS - 2));
    let grants = granted(&step(&mut core, Input::Tick, 5 + RETRY_AFTER_MS));
    let runs: Vec<&str> = grants.iter().map(|(_, run)| run.as_str()).collect();
    assert_eq!(runs, ["order-2"]);
    let grants = granted(&step(&mut core, starting("order-4"), 60));
    assert_eq!(grants.len(), 1, "a lease for the waiting run is proposed");
    // The worker has a stream and credit, but this node does not lead any more.
    step(&mut core, Input::LostLeadership, 61);
    step(&mut core, Input::StreamOpened(SESSION), 62);
    step(&mut core, credit(4), 63);
    assert_eq!(granted(&step(&mut core, starting("order-5"), 64)), []);
}

#[test]
fn two_exclusive_runs_never_share_a_worker() {
    let mut core = leader_with_worker(8);
    let both = vec![ready_run("order-1", true), ready_run("order-2", true)];
    let grants = granted(&step(&mut core, Input::Effects(both), 4));
    assert_eq!(grants.len(), 1, "{grants:?}");
    let work = Work::Run(run());
    let taken = vec![Effect::NotReady(work.clone()), lease_began(work.clone(), 9)];
    assert_eq!(granted(&step(&mut core, Input::Effects(taken), 5)), []);
    let outputs = step(&mut core, done(grants[0].0, CommandOutcome::Done), 6);
    assert_eq!(granted(&outputs), [], "the worker has the first run");
    let ended = Effect::LeaseEnded {
        work,
        session: SESSION,
        fence: Fence::from_wire(9),
        step: None,
    };
    let outputs = step(&mut core, Input::Effects(vec![ended]), 7);
    assert_eq!(granted(&outputs).len(), 1, "the second run");
}

#[test]
fn an_exclusive_run_that_has_to_wait_does_not_delay_the_others() {
    let mut core = leader_with_worker(8);
    step(&mut core, starting("order-1"), 4);
    let ready = vec![ready_run("order-2", true), ready_run("order-3", false)];
    let grants = granted(&step(&mut core, Input::Effects(ready), 5));
    let runs: Vec<&str> = grants.iter().map(|(_, run)| run.as_str()).collect();
    assert_eq!(runs, ["order-3"]);
}

#[test]
fn an_exclusive_run_waits_until_no_grant_is_in_progress_for_its_worker() {
    for outcome in [
        CommandOutcome::NothingToDo,
        CommandOutcome::Refused,
        CommandOutcome::Unknown,
        CommandOutcome::Done,
    ] {
        let mut core = leader_with_worker(8);
        let grants = granted(&step(&mut core, starting("order-1"), 4));
        let exclusive = Input::Effects(vec![ready_run("order-2", true)]);
        assert_eq!(granted(&step(&mut core, exclusive, 5)), []);
        let mut outputs = step(&mut core, done(grants[0].0, outcome), 6);
        outputs.extend(step(&mut core, Input::Tick, 6 + RETRY_AFTER_MS));
        assert_eq!(granted(&outputs).len(), 1, "{outcome:?}");
    }
}

#[test]
fn next_tick_in_is_the_time_until_a_tick_has_an_effect() {
    let mut core = LeaderCore::new(TIMES);
    step(&mut core, Input::Effects(vec![attached()]), 0);
    assert_eq!(core.next_tick_in(0, Timestamp(0)), None, "not the leader");
    core.handle_input(Input::BecameLeader(Epoch(3)), 0, Timestamp(1_000)); // proposes `FireDue` at once
    core.handle_input(done(1, CommandOutcome::Done), 0, Timestamp(1_000));
    let due = vec![
        Effect::Due(Timestamp(1_070)),
        Effect::Due(Timestamp(99_000)),
    ];
    core.handle_input(Input::Effects(due), 10, Timestamp(1_010));
    assert_eq!(core.next_tick_in(10, Timestamp(1_010)), Some(60));
    assert_eq!(core.handle_input(Input::Tick, 69, Timestamp(1_069)), []);
    assert_eq!(
        core.handle_input(Input::Tick, 70, Timestamp(1_070)).len(),
        1
    );
    // While this command is in progress, the session of the worker is the next to expire.
    assert_eq!(core.next_tick_in(70, Timestamp(1_070)), Some(4_931));
    core.handle_input(done(2, CommandOutcome::Refused), 100, Timestamp(1_100));
    let next = core.next_tick_in(100, Timestamp(1_100));
    assert_eq!(next, Some(RETRY_AFTER_MS), "a failed command pauses");
    assert_eq!(core.handle_input(Input::Tick, 149, Timestamp(1_149)), []);
    assert_eq!(
        core.handle_input(Input::Tick, 150, Timestamp(1_150)).len(),
        1
    );
}

/// The fences of the leases that the leader expires because an attempt or a driver took too long.
fn expired_leases(outputs: &[Output]) -> Vec<Fence> {
    let proposed = proposed(outputs).into_iter();
    let expired = proposed.filter_map(|(_, command)| match command {
        LeaderCommand::ExpireLeases(
            ExpireLeases::Attempt { fence, .. } | ExpireLeases::Drive { fence, .. },
        ) => Some(*fence),
        _ => None,
    });
    expired.collect()
}

/// A leader whose worker executes a step since 1,000 ms, with these times for the attempt.
fn leader_with_attempt(timeout: Option<Millis>, heartbeat: Option<Millis>) -> LeaderCore {
    let mut core = leader_with_worker(4);
    let began = Effect::LeaseBegan {
        work: Work::Step(run(), OperationNo(0)),
        session: SESSION,
        fence: Fence::from_wire(9),
        timeout,
        heartbeat,
    };
    step(&mut core, Input::Effects(vec![began]), 1_000);
    core
}

#[test]
fn a_leader_whose_clock_is_a_tenth_too_fast_expires_no_session_before_its_steps_have_stopped() {
    for term_ms in [5_000, 6_000, 60_000, 3_600_000] {
        let mut core = LeaderCore::new(TIMES);
        core.set_min_term(term_ms);
        step(&mut core, Input::Effects(vec![attached()]), 0);
        step(&mut core, Input::BecameLeader(Epoch(1)), 0);
        let stopped_at = (term_ms - 500) * 11 / 10;
        let outputs = step(&mut core, Input::Tick, stopped_at);
        assert_eq!(session_expiry(&outputs), None, "{term_ms}");
        let outputs = step(&mut core, Input::Tick, stopped_at.max(term_ms) + 1);
        assert!(session_expiry(&outputs).is_some(), "{term_ms}");
    }
}

#[test]
fn a_leader_whose_clock_is_a_tenth_too_fast_expires_no_attempt_before_it_has_stopped() {
    for timeout_ms in [30_000, 3_600_000] {
        let mut core = leader_with_attempt(Some(Millis(timeout_ms)), None);
        let stopped_at = 1_000 + (timeout_ms + 4_000) * 11 / 10;
        let outputs = step(&mut core, Input::Tick, stopped_at - 1);
        assert_eq!(expired_leases(&outputs), []);
        let outputs = step(&mut core, Input::Tick, stopped_at);
        assert_eq!(expired_leases(&outputs), [Fence::from_wire(9)]);
    }
}

#[test]
fn an_attempt_is_expired_five_seconds_after_its_timeout() {
    let mut core = leader_with_attempt(Some(Millis(3_000)), None);
    let outputs = step(&mut core, Input::Tick, 8_999);
    assert_eq!(expired_leases(&outputs), []);
    let outputs = step(&mut core, Input::Tick, 9_000);
    assert_eq!(expired_leases(&outputs), [Fence::from_wire(9)]);
    let outputs = step(&mut core, Input::Tick, 99_000);
    assert_eq!(expired_leases(&outputs), [], "proposed once");
}

/// The worker attaches again, after all nodes were upgraded.
fn attach_with_overdue_leases(core: &mut LeaderCore) {
    let mut effect = attached();
    if let Effect::SessionAttached { protocol, .. } = &mut effect {
        *protocol = Protocol::KEEPS_OVERDUE_LEASES;
    }
    step(core, Input::Effects(vec![effect]), 1_000);
}

#[test]
fn an_overdue_attempt_keeps_its_lease_until_its_own_worker_gives_it_up() {
    let mut core = leader_with_attempt(Some(Millis(3_000)), None);
    attach_with_overdue_leases(&mut core);
    let fence = Fence::from_wire(9);
    for mono in (2_000..99_000).step_by(1_000) {
        assert_eq!(beat(&mut core, false, mono), []);
    }
    let mut give_up = |session| {
        let input = Input::AttemptGivenUp(session, fence);
        expired_leases(&step(&mut core, input, 99_000))
    };
    assert_eq!(give_up(SessionId(8)), []);
    assert_eq!(give_up(SESSION), [fence]);
    assert_eq!(give_up(SESSION), [], "proposed once");
}

#[test]
fn an_overdue_attempt_still_needs_its_heartbeats() {
    let mut core = leader_with_attempt(Some(Millis(3_000)), Some(Millis(20_000)));
    attach_with_overdue_leases(&mut core);
    for mono in (2_000..22_000).step_by(1_000) {
        assert_eq!(beat(&mut core, false, mono), []);
    }
    assert_eq!(beat(&mut core, false, 22_000), [Fence::from_wire(9)]);
}

#[test]
fn a_lease_that_has_ended_does_not_expire() {
    let mut core = leader_with_attempt(Some(Millis(30_000)), None);
    let ended = Effect::LeaseEnded {
        work: Work::Step(run(), OperationNo(0)),
        session: SESSION,
        fence: Fence::from_wire(9),
        step: Some(Name::from_stored("charge")),
    };
    step(&mut core, Input::Effects(vec![ended]), 2_000);
    let outputs = step(&mut core, Input::Tick, 99_000);
    assert_eq!(expired_leases(&outputs), []);
}

#[test]
fn an_attempt_is_expired_one_second_after_its_heartbeat_is_due() {
    for timeout in [None, Some(Millis(30_000))] {
        let mut core = leader_with_attempt(timeout, Some(Millis(2_000)));
        assert_eq!(core.next_tick_in(1_000, Timestamp(0)), Some(3_000));
        let alive = Input::AttemptAlive(Fence::from_wire(9));
        assert_eq!(expired_leases(&step(&mut core, alive, 3_999)), []);
        let outputs = step(&mut core, Input::Tick, 6_998);
        assert_eq!(expired_leases(&outputs), []);
        let outputs = step(&mut core, Input::Tick, 6_999);
        assert_eq!(expired_leases(&outputs), [Fence::from_wire(9)]);
    }
}

#[test]
fn heartbeats_do_not_extend_the_timeout_of_an_attempt() {
    for heartbeat in [None, Some(Millis(2_000))] {
        let mut core = leader_with_attempt(Some(Millis(30_000)), heartbeat);
        for mono in (2_000..38_400).step_by(1_000) {
            let alive = Input::AttemptAlive(Fence::from_wire(9));
            assert_eq!(expired_leases(&step(&mut core, alive, mono)), []);
        }
        let outputs = step(&mut core, Input::Tick, 38_400);
        assert_eq!(expired_leases(&outputs), [Fence::from_wire(9)]);
    }
}

#[test]
fn a_driver_is_expired_after_ten_seconds_without_an_advance_or_a_running_step() {
    let mut core = leader_with_worker(4);
    let fence = Fence::from_wire(9);
    let advanced = |in_flight| {
        Input::Effects(vec![Effect::DriveAdvanced {
            run: run(),
            fence,
            in_flight,
        }])
    };
    let began = lease_began(Work::Run(run()), 9);
    step(&mut core, Input::Effects(vec![began]), 1_000);
    assert_eq!(expired_leases(&step(&mut core, advanced(1), 10_999)), []);
    let outputs = step(&mut core, Input::Tick, 900_000);
    assert_eq!(expired_leases(&outputs), [], "it executes a step");
    step(&mut core, advanced(0), 900_000);
    let outputs = step(&mut core, Input::Tick, 909_999);
    assert_eq!(expired_leases(&outputs), []);
    let outputs = step(&mut core, Input::Tick, 910_000);
    assert_eq!(expired_leases(&outputs), [fence]);
}

/// A heartbeat of the worker, while messages wait for a large one or not. Returns the leases that expire.
fn beat(core: &mut LeaderCore, is_delayed: bool, mono: u64) -> Vec<Fence> {
    let mut outputs = Vec::new();
    if is_delayed {
        outputs = step(core, Input::Delayed(SESSION), mono);
    }
    outputs.extend(step(core, heartbeat(0), mono));
    expired_leases(&outputs)
}

#[test]
fn a_worker_keeps_its_runs_and_steps_however_long_a_large_message_takes() {
    let mut core = leader_with_attempt(Some(Millis(30_000)), Some(Millis(2_000)));
    let driver = lease_began(Work::Run(run()), 10);
    step(&mut core, Input::Effects(vec![driver]), 1_000);
    for mono in (2_000..=60_000).step_by(1_000) {
        assert_eq!(beat(&mut core, true, mono), []);
    }
    for (mono, expired) in [(62_999, None), (63_000, Some(9)), (70_000, Some(10))] {
        let outputs = step(&mut core, Input::Tick, mono);
        let expired: Vec<Fence> = expired.map(Fence::from_wire).into_iter().collect();
        assert_eq!(expired_leases(&outputs), expired);
    }
}

#[test]
fn a_step_that_hangs_is_found_although_its_worker_gets_large_messages() {
    let mut core = leader_with_attempt(None, Some(Millis(2_000)));
    for mono in (2_000_u64..7_000).step_by(1_000) {
        let is_delayed = mono.is_multiple_of(2_000);
        assert_eq!(beat(&mut core, is_delayed, mono), []);
    }
    assert_eq!(beat(&mut core, false, 7_000), [Fence::from_wire(9)]);
}

#[test]
fn a_leader_whose_view_is_rebuilt_ends_each_lease_after_its_whole_time() {
    let mut core = leader_with_worker(4);
    let (fence, sessions) = (Fence::from_wire(9), vec![Arc::new(session())]);
    let lease = LiveLease {
        session: SESSION,
        fence,
        timeout: None,
        heartbeat: None,
    };
    let leases = BTreeMap::from([(fence, (Work::Run(run()), lease))]);
    let indexes = MemoryIndexes {
        leases: BTreeMap::from([(SESSION, leases)]),
        ..MemoryIndexes::default()
    };
    let view = Box::new(LeaderView::rebuild(&indexes, &sessions, Vec::new()));
    step(&mut core, Input::Rebuild { view, sessions }, 1_000);
    // The view was built after this entry, whose effects arrive only now.
    let began = lease_began(Work::Run(run()), 9);
    step(&mut core, Input::Effects(vec![began]), 1_500);
    let outputs = step(&mut core, Input::Tick, 6_000);
    assert_eq!(session_expiry(&outputs), None);
    let outputs = step(&mut core, Input::Tick, 6_001);
    assert!(session_expiry(&outputs).is_some(), "{outputs:?}");
    let outputs = step(&mut core, Input::Tick, 11_499);
    assert_eq!(expired_leases(&outputs), []);
    let outputs = step(&mut core, Input::Tick, 11_500);
    assert_eq!(expired_leases(&outputs), [fence]);
}

#[test]
fn a_schedule_runs_again_if_its_command_has_failed_and_at_its_next_time_if_not() {
    fn proposed_schedule(outputs: &[Output]) -> Option<u64> {
        outputs.iter().find_map(|output| match output {
            Output::Propose {
                id,
                command: LeaderCommand::RunSchedule(_),
            } => Some(*id),
            _ => None,
        })
    }
    let due = |at| {
        let schedule = Name::from_stored("report");
        Input::Effects(vec![Effect::ScheduleDue { schedule, at }])
    };
    let mut core = LeaderCore::new(TIMES);
    step(&mut core, Input::BecameLeader(Epoch(1)), 0);
    let outputs = step(&mut core, due(Some(Timestamp(0))), 1);
    let id = proposed_schedule(&outputs).expect("its time has passed");
    step(&mut core, done(id, CommandOutcome::Refused), 2);
    let outputs = step(&mut core, Input::Tick, 2 + RETRY_AFTER_MS);
    assert!(proposed_schedule(&outputs).is_some(), "nothing has changed");
    step(&mut core, Input::LostLeadership, 60);
    let outputs = step(&mut core, Input::BecameLeader(Epoch(2)), 61);
    let id = proposed_schedule(&outputs).expect("the last command may be lost");
    let next = Timestamp(1_000);
    step(&mut core, due(Some(next)), 100);
    let report = Name::from_stored("report");
    assert_eq!(core.view().schedule_times(), [(report, next)]);
    step(&mut core, done(id, CommandOutcome::Done), 100);
    assert_eq!(core.next_tick_in(100, Timestamp(0)), Some(1_000));
    assert_eq!(proposed_schedule(&step(&mut core, Input::Tick, 100)), None);
    assert!(proposed_schedule(&core.handle_input(Input::Tick, 100, next)).is_some());
    step(&mut core, due(None), 100);
    assert_eq!(core.next_tick_in(100, next), None, "it was deleted");
}
