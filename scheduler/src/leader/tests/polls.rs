//! Tests of workers that have no stream, and ask for steps instead.

use super::*;

/// A leader with a worker that has registered the step `resize`, and this number of such steps.
fn leader_with_steps(steps: u32) -> LeaderCore {
    let attached = Effect::SessionAttached {
        session: SESSION,
        queue: Name::from_stored("images"),
        workflows: Vec::new(),
        steps: vec![Name::from_stored("resize")],
        slots: 4,
        protocol: Protocol(3),
    };
    let effects = std::iter::once(attached).chain((0..steps).map(ready));
    let mut core = LeaderCore::new(TIMES);
    step(&mut core, Input::Effects(effects.collect()), 0);
    step(&mut core, Input::BecameLeader(Epoch(1)), 1);
    core
}

fn ready(operation: u32) -> Effect {
    Effect::Ready(
        resize(operation),
        WorkClass::new(
            Name::from_stored("album"),
            Needs::Step {
                queue: Name::from_stored("images"),
                step: Name::from_stored("resize"),
            },
        )
        .ready_since(Timestamp(operation.into())),
    )
}

fn resize(operation: u32) -> Work {
    Work::Step(run(), OperationNo(operation))
}

fn poll(held: &[u64], steps: u64) -> Input {
    Input::Polled {
        session: SESSION,
        held: held.iter().copied().map(Fence::from_wire).collect(),
        steps,
    }
}

/// The effects of the lease on a step, whose fence is 100 more than its number.
fn leased(operation: u32) -> Input {
    let fence = 100 + u64::from(operation);
    Input::Effects(vec![
        Effect::NotReady(resize(operation)),
        lease_began(resize(operation), fence),
    ])
}

#[test]
fn a_worker_that_polls_gets_as_many_steps_as_it_wants() {
    let mut core = leader_with_steps(4);
    let grants = granted(&step(&mut core, poll(&[], 2), 2));
    assert_eq!(grants.len(), 2);
    let outputs = step(&mut core, poll(&[], 2), 3);
    assert_eq!(granted(&outputs), [], "both are proposed already");
    for (operation, (id, _)) in (0..).zip(&grants) {
        step(&mut core, leased(operation), 4);
        let outputs = step(&mut core, done(*id, CommandOutcome::Done), 4);
        assert_eq!(granted(&outputs), []);
    }
    let outputs = step(&mut core, poll(&[100, 101], 1), 5);
    assert_eq!(granted(&outputs).len(), 1);
    // The worker has this step already, although the outcome of the grant is not known here.
    step(&mut core, leased(2), 6);
    let outputs = step(&mut core, poll(&[100, 101, 102], 1), 7);
    assert_eq!(granted(&outputs).len(), 1);
}

#[test]
fn a_worker_gets_no_step_between_two_polls() {
    let mut core = leader_with_steps(1);
    assert_eq!(granted(&step(&mut core, poll(&[], 3), 2)).len(), 1);
    step(&mut core, poll(&[], 0), 3);
    let next = Input::Effects(vec![ready(1)]);
    assert_eq!(granted(&step(&mut core, next, 4)), []);
    assert_eq!(granted(&step(&mut core, poll(&[], 3), 5)).len(), 1);
}

#[test]
fn a_worker_that_polls_is_offered_the_leases_that_it_lacks_and_they_count_as_wanted() {
    let mut core = leader_with_steps(3);
    step(&mut core, leased(0), 2);
    step(&mut core, leased(1), 2);
    let outputs = step(&mut core, poll(&[100], 1), 3);
    let reoffer = Output::Reoffer {
        session: SESSION,
        leases: vec![(resize(1), Fence::from_wire(101))],
    };
    assert_eq!(outputs, [reoffer]);
    let outputs = step(&mut core, poll(&[100, 101], 1), 4);
    assert_eq!(granted(&outputs).len(), 1, "{outputs:?}");
}

#[test]
fn a_worker_whose_session_has_ended_learns_it_from_its_next_poll() {
    let mut core = leader_with_steps(1);
    let ended = Input::Effects(vec![Effect::SessionEnded(SESSION)]);
    step(&mut core, ended, 2);
    let outputs = step(&mut core, poll(&[], 1), 3);
    assert_eq!(outputs, [Output::SessionEnded(SESSION)]);
    let mut follower = LeaderCore::new(TIMES);
    assert_eq!(step(&mut follower, poll(&[], 1), 3), []);
}

#[test]
fn a_worker_needs_heartbeats_only_while_it_has_leases() {
    let mut core = leader_with_steps(0);
    // The worker has named the lease 99 when it began to wait, and has reported the step since.
    for mono in [4_000, 8_000] {
        let outputs = step(&mut core, poll(&[99], 1), mono);
        assert_eq!(session_expiry(&outputs), None);
    }
    step(&mut core, leased(0), 8_000);
    let outputs = step(&mut core, poll(&[100], 1), 12_000);
    assert_eq!(session_expiry(&outputs), None);
    let outputs = step(&mut core, poll(&[100], 1), 13_001);
    assert!(session_expiry(&outputs).is_some(), "{outputs:?}");
}
