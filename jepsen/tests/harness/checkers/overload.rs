//! Tests the checkers of capacity and room, and the time limits of a throttled or flooded cluster.

use std::ops::Range;

use holdfast_jepsen::records::{
    AppliedCommand, AppliedEntry, AttemptEvent, AttemptEventKind, Outcome, TapEvent, Verdict, Work,
};

use super::builders::{command, lease_began, lease_ended};
use super::mutations::{any, keeps, violates};
use super::steady_cluster::{END, SteadyCluster};

const SESSION: u64 = 7;

fn step(run: &str) -> Work {
    Work::Step {
        run: run.into(),
        entry: 0,
    }
}

fn ready(needs: &str, refused_by: &[u64]) -> TapEvent {
    TapEvent::Ready {
        work: step("waiting"),
        needs: needs.into(),
        priority: 0,
        exclusive: false,
        refused_by: refused_by.to_vec(),
    }
}

/// Two groups, in each of which the idle worker w1 has a session with a capacity of 2.
fn with_worker() -> SteadyCluster {
    let mut cluster = SteadyCluster::new();
    for entries in cluster.recorded.taps.values_mut() {
        let copies = entries.clone().into_iter();
        entries.extend(copies.map(|entry| AppliedEntry { group: 2, ..entry }));
    }
    let session = SESSION;
    cluster.change(200..201, |entry| {
        entry.events.extend([
            TapEvent::SessionAttached {
                session,
                process: "w1".into(),
            },
            TapEvent::Serves {
                session,
                needs: vec!["act on load".into()],
                protocol: 7,
                slots: 64,
            },
            TapEvent::Capacity {
                session,
                total: 2,
                share: 1,
                stopping: 0,
            },
        ]);
    })
}

impl SteadyCluster {
    fn with_event_in(self, group: u32, at: u64, event: &TapEvent) -> Self {
        self.change(at..at + 1, |entry| {
            entry
                .events
                .extend((entry.group == group).then(|| event.clone()));
        })
    }

    fn lease(self, group: u32, time: Range<u64>) -> Self {
        let (work, fence) = (step(&format!("at-{}", time.start)), time.start);
        self.with_event_in(
            group,
            time.start,
            &lease_began(work.clone(), fence, Some(1), SESSION),
        )
        .with_event_in(group, time.end, &lease_ended(work, fence, SESSION))
    }

    /// A step waits in the first group.
    fn wait(self, time: Range<u64>) -> Self {
        let work = step("waiting");
        self.with_event_in(1, time.start, &ready("act on load", &[]))
            .with_event_in(1, time.end, &TapEvent::NotReady { work })
    }

    /// Expects judged cases, and no others.
    #[track_caller]
    fn assert_keeps(self, invariant: &str) {
        let verdict = self.verdict(invariant);
        assert!(
            matches!(verdict, Verdict::Valid { excused: 0, .. }),
            "{verdict:#?}"
        );
    }
}

#[test]
fn a_worker_that_executes_more_attempts_than_its_capacity_is_found() {
    keeps("capacity", "idempotent", |recorded, _| {
        recorded.setup.capacity = Some(10);
        Some(())
    });
    violates("capacity", "idempotent", |recorded, dice| {
        recorded.setup.capacity = Some(10);
        let events = recorded.attempt_events.iter();
        let began = events.filter(|event| event.what == AttemptEventKind::Began);
        let first = any(dice, began.cloned().collect())?;
        let others = (0..10).map(|fence| AttemptEvent {
            fence,
            ..first.clone()
        });
        recorded.attempt_events.extend(others);
        Some(())
    });
}

#[test]
fn the_leases_of_all_groups_count_against_a_capacity() {
    let full = || with_worker().lease(1, 1_000..9_000).lease(1, 2_000..9_000);
    full().lease(2, 9_100..9_500).assert_keeps("capacity");
    let beyond = |group, fault| {
        full()
            .lease(group, 5_000..6_000)
            .fault(fault, "n1", 3_000..8_000)
    };
    beyond(2, "throttle").assert_violates("capacity", "on 2 in other groups");
    beyond(2, "cut-workers").assert_excuses("capacity");
    let returned = TapEvent::SessionAttached {
        session: SESSION,
        process: "w1".into(),
    };
    beyond(2, "throttle")
        .with_event_in(1, 8_000, &returned)
        .assert_excuses("capacity");
    beyond(1, "cut-workers").assert_violates("capacity", "on 3 attempts in group 1");
}

#[test]
fn work_may_wait_for_three_seconds_beside_a_free_place() {
    let half_full = || with_worker().lease(1, 1_000..END);
    half_full().wait(10_000..13_000).assert_keeps("room");
    half_full()
        .wait(10_000..13_100)
        .assert_violates("room", "w1 had room");
    let local = TapEvent::WaitsForRoom {
        work: step("waiting"),
        session: SESSION,
    };
    half_full()
        .with_event_in(1, 10_000, &local)
        .assert_violates("room", "for 50000 ms");
}

#[test]
fn work_may_wait_while_the_worker_is_full_or_takes_other_work_of_its_group() {
    let waiting = || with_worker().wait(10_000..15_000);
    let full_until = |end| waiting().lease(2, 1_000..END).lease(2, 2_000..end);
    full_until(12_000).assert_keeps("room");
    full_until(11_000).assert_violates("room", "w1 had room");
    waiting().lease(1, 12_500..12_600).assert_keeps("room");
    waiting()
        .lease(2, 12_500..12_600)
        .assert_violates("room", "w1 had room");
}

#[test]
fn the_room_of_a_worker_that_cannot_get_the_work_does_not_count() {
    for event in [
        ready("other on load", &[]),
        ready("act on load", &[SESSION]),
    ] {
        with_worker()
            .with_event_in(1, 10_000, &event)
            .assert_excuses("room");
    }
    let paused = |worker| {
        with_worker()
            .wait(10_000..15_000)
            .fault("pause-worker", worker, 9_000..14_000)
    };
    paused("w1").assert_excuses("room");
    paused("w2").assert_violates("room", "w1 had room");
}

#[test]
fn a_long_lease_term_gives_a_worker_no_more_time_to_find_the_leader() {
    let waiting_until = |end| {
        let mut cluster = with_worker().fault("pause", "n1", 5_000..6_000);
        cluster.recorded.setup.term_ms = 12_000;
        cluster.wait(5_000..end)
    };
    waiting_until(14_000).assert_excuses("room");
    waiting_until(18_000).assert_violates("room", "w1 had room");
}

#[test]
fn time_limits_are_three_times_as_long_under_throttle_and_flood() {
    for fault in ["throttle", "flood"] {
        let slow = || with_worker().fault(fault, "n2", 5_000..40_000);
        slow().wait(10_000..19_000).assert_keeps("room");
        slow()
            .wait(10_000..19_100)
            .assert_violates("room", "w1 had room");
        slow().lag("n2", 10_000..25_000).assert_keeps("L3");
        slow()
            .lag("n2", 10_000..25_100)
            .assert_violates("L3", "15100 ms");
    }
}

#[test]
fn a_throttled_node_that_fails_a_request_has_to_serve_another_one_in_time() {
    let failing = |time: Range<u64>| {
        let slow = SteadyCluster::new().fault("throttle", "n2", 5_000..40_000);
        time.step_by(100).fold(slow, |cluster, at| {
            cluster.request("n2", at, |op| {
                (op.outcome, op.answer, op.position) = (Outcome::Info, None, None);
            })
        })
    };
    failing(10_000..23_000).assert_keeps("L6");
    failing(10_000..24_000).assert_violates("L6", "n2 did not serve");
}

#[test]
fn throttling_does_not_explain_an_expired_session() {
    let slow = SteadyCluster::new().fault("throttle", "w1", 5_000..40_000);
    let expired = slow.change(20_000..20_001, |entry| {
        entry.commands.push(AppliedCommand {
            session: Some(SESSION),
            answer: "ok".into(),
            ..command("expire")
        });
    });
    expired.assert_violates("S6", "no fault explains that");
}

#[test]
fn a_session_may_expire_without_a_fault_only_if_its_worker_has_replaced_it_unused() {
    let attached = |session, process: &str| TapEvent::SessionAttached {
        session,
        process: process.into(),
    };
    let unused = || SteadyCluster::new().with_event_in(1, 200, &attached(SESSION, "w1"));
    let expires = |cluster: SteadyCluster, process: &str, attached_at| {
        let cluster = cluster.with_event_in(1, attached_at, &attached(SESSION + 1, process));
        cluster.change(20_000..20_001, |entry| {
            entry.commands.push(AppliedCommand {
                session: Some(SESSION),
                answer: "ok".into(),
                ..command("expire")
            });
        })
    };
    expires(unused(), "w1", 16_000).assert_keeps("S6");
    expires(unused(), "w2", 16_000).assert_violates("S6", "no fault explains");
    expires(unused(), "w1", 21_000).assert_violates("S6", "no fault explains");
    let used = unused().lease(1, 1_000..2_000);
    expires(used, "w1", 16_000).assert_violates("S6", "no fault explains");
}
