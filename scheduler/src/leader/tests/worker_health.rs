//! Work avoids workers that fail or stand still, as long as there is a better one.

use super::*;
use crate::effect::FailedLease;

/// Without failures, this worker is preferred.
const BROKEN: SessionId = SessionId(8);

fn leader_with_two_workers(credit_of_sound: u64) -> LeaderCore {
    let mut core = leader_with_worker(credit_of_sound);
    let mut second = attached();
    if let Effect::SessionAttached { session, .. } = &mut second {
        *session = BROKEN;
    }
    core.set_min_term(60_000);
    step(&mut core, Input::Effects(vec![second]), 0);
    step(&mut core, Input::StreamOpened(BROKEN), 0);
    step(
        &mut core,
        Input::Credit {
            session: BROKEN,
            drives: 100,
            steps: 0,
        },
        0,
    );
    core
}

fn attempt_ended(session: SessionId) -> Effect {
    Effect::LeaseEnded {
        work: Work::Step(run(), OperationNo(1)),
        session,
        fence: Fence::from_wire(1),
        step: Some(Name::from_stored("charge")),
    }
}

fn failures(session: SessionId, count: usize) -> Input {
    let failed = FailedLease {
        retry: Work::Run(run()),
        step: Name::from_stored("charge"),
        session,
        fence: Fence::from_wire(1),
    };
    Input::Effects(vec![[Effect::AttemptFailed(failed), attempt_ended(session)]; count].concat())
}

fn ready(runs: &[&str]) -> Input {
    Input::Effects(runs.iter().map(|run| ready_run(run, false)).collect())
}

/// The workers that get a lease after this input.
fn chosen(core: &mut LeaderCore, input: Input, mono: u64) -> Vec<SessionId> {
    let outputs = step(core, input, mono);
    let sessions = proposed(&outputs)
        .into_iter()
        .filter_map(|(_, command)| match command {
            LeaderCommand::GrantLease(grant) => Some(grant.session),
            _ => None,
        });
    sessions.collect()
}

#[test]
fn a_retry_goes_to_another_worker_if_one_has_room() {
    for (credit, run, expected) in [
        (1, "order-1", SESSION),
        (0, "order-1", BROKEN),
        (1, "other", BROKEN),
    ] {
        let mut core = leader_with_two_workers(credit);
        step(&mut core, failures(BROKEN, 1), 0);
        assert_eq!(chosen(&mut core, ready(&[run]), 0), [expected]);
    }
}

#[test]
fn a_worker_that_alone_keeps_failing_is_named_and_gets_only_trials_until_one_succeeds() {
    let mut core = leader_with_two_workers(0);
    step(&mut core, failures(BROKEN, 5), 0);
    assert!(core.worker_trouble()[&BROKEN].is_failing);
    assert_eq!(chosen(&mut core, ready(&["a", "b", "c"]), 0), []);
    assert_eq!(core.next_tick_in(0, Timestamp(0)), Some(5_000));
    assert_eq!(chosen(&mut core, Input::Tick, 5_000), [BROKEN]);
    let success = Input::Effects(vec![attempt_ended(BROKEN)]);
    assert_eq!(chosen(&mut core, success, 5_001), [BROKEN; 2]);
    let trouble = &core.worker_trouble()[&BROKEN];
    assert_eq!((trouble.failed_attempts, trouble.is_failing), (5, false));
}

#[test]
fn no_worker_is_avoided_once_the_others_fail_too_or_are_gone() {
    for change in [
        failures(SESSION, 1),
        Input::StreamClosed(SESSION),
        Input::Draining(SESSION),
    ] {
        let mut core = leader_with_two_workers(0);
        step(&mut core, failures(BROKEN, 5), 0);
        assert_eq!(chosen(&mut core, ready(&["a", "b"]), 0), []);
        assert_eq!(chosen(&mut core, change, 1), [BROKEN; 2]);
        assert!(!core.worker_trouble()[&BROKEN].is_failing);
    }
}

#[test]
fn a_stalled_worker_gets_no_work_until_its_steps_run_again() {
    let mut core = leader_with_two_workers(1);
    let stalled = |is_stalled| Input::Stalled {
        session: BROKEN,
        is_stalled,
    };
    step(&mut core, stalled(true), 0);
    assert_eq!(chosen(&mut core, ready(&["a", "b"]), 0), [SESSION]);
    assert_eq!(chosen(&mut core, Input::Tick, 20_000), []);
    assert_eq!(chosen(&mut core, stalled(false), 20_000), [BROKEN]);
}

#[test]
fn a_worker_whose_other_steps_work_is_named_for_the_one_that_fails_and_avoided_for_it() {
    let mut core = leader_with_two_workers(1);
    let attach = |session| {
        let mut attach = attached();
        if let Effect::SessionAttached {
            session: id, steps, ..
        } = &mut attach
        {
            (*id, *steps) = (session, ["charge", "mail"].map(Name::from_stored).into());
        }
        attach
    };
    step(
        &mut core,
        Input::Effects(vec![attach(SESSION), attach(BROKEN)]),
        0,
    );
    let credit = Input::Credit {
        session: BROKEN,
        drives: 0,
        steps: 100,
    };
    step(&mut core, credit, 0);
    for _ in 0..5 {
        step(&mut core, failures(BROKEN, 1), 0);
        let mail_sent = Effect::LeaseEnded {
            work: Work::Step(run(), OperationNo(2)),
            session: BROKEN,
            fence: Fence::from_wire(2),
            step: Some(Name::from_stored("mail")),
        };
        step(&mut core, Input::Effects(vec![mail_sent]), 0);
    }
    let trouble = &core.worker_trouble()[&BROKEN];
    assert!(!trouble.is_failing);
    assert_eq!(trouble.failing_steps, [Name::from_stored("charge")]);

    let ready_steps = |name: &str, count| {
        let needs = Needs::Step {
            queue: Name::from_stored("q"),
            step: Name::from_stored(name),
        };
        let ready = WorkClass::new(Name::from_stored("order"), needs).ready_since(Timestamp(0));
        let works = (0..count).map(|nth| Work::Step(RunId::from_stored(name), OperationNo(nth)));
        Input::Effects(
            works
                .map(|work| Effect::Ready(work, ready.clone()))
                .collect(),
        )
    };
    assert_eq!(chosen(&mut core, ready_steps("charge", 6), 0), [SESSION; 4]);
    assert_eq!(chosen(&mut core, ready_steps("mail", 2), 0), [BROKEN; 2]);
}
