//! Tests that a tolerated rate of the leader's clock excuses nothing, and that any other one counts as an excuse.

use holdfast_jepsen::records::{
    AppliedCommand, AttemptEvent, AttemptEventKind, FinalRun, IntentDetail, JournalLine, Verdict,
    Work,
};

use super::builders::{command, lease_ended};
use super::generator::MS;
use super::steady_cluster::{END, SteadyCluster};

/// The clock of this node is changed for 50 s, from right after the election of n1.
fn with_clock(node: &str, change: &str) -> SteadyCluster {
    let mut cluster = SteadyCluster::new().fault("clock", node, 200..50_200);
    cluster.recorded.faults[0].note = change.into();
    cluster
}

fn expire_session(cluster: SteadyCluster, at: u64) -> SteadyCluster {
    cluster.change(at..at + 1, |record| {
        record.commands.push(AppliedCommand {
            answer: "ok".into(),
            session: Some(7),
            ..command("expire")
        });
    })
}

#[track_caller]
fn assert_all_judged(cluster: SteadyCluster, invariant: &str) {
    let verdict = cluster.verdict(invariant);
    assert!(
        matches!(verdict, Verdict::Valid { excused: 0, .. }),
        "{verdict:?}"
    );
}

#[test]
fn a_session_may_expire_early_only_if_the_monotonic_clock_of_its_leader_is_that_fast() {
    let expires = |node, change, at| {
        let cluster = with_clock(node, change).fault("kill-worker", "w1", 200..300);
        expire_session(cluster, at)
    };
    assert_all_judged(expires("n1", "mono_rate=1.1", 4_700), "S6");
    expires("n1", "mono_rate=1.11", 4_700).assert_excuses("S6");
    expires("n1", "mono_rate=2", 3_000).assert_excuses("S6");
    expires("n1", "mono_rate=1.1", 4_600).assert_violates("S6", "a full lease term");
    expires("n1", "mono_rate=1.5", 3_000).assert_violates("S6", "a full lease term");
    expires("n2", "mono_rate=2", 3_000).assert_violates("S6", "a full lease term");
}

#[test]
fn a_tolerated_rate_does_not_explain_that_a_healthy_worker_is_lost() {
    for change in ["mono_rate=1.1", "mono_rate=0.91"] {
        expire_session(with_clock("n1", change), 20_000).assert_violates("S6", "no fault explains");
    }
}

#[test]
fn attempts_may_overlap_only_if_a_leader_that_is_too_fast_has_expired_the_first() {
    let event = |at: u64, granted_at: u64, what| AttemptEvent {
        t: at * MS,
        worker: "w1".into(),
        pid: 1,
        run: "r100".into(),
        step: "0".into(),
        attempt: 1,
        fence: (granted_at / 100) << 16,
        what,
        value: None,
    };
    let overlap = |node, change| {
        let work = Work::Step {
            run: "r100".into(),
            entry: 0,
        };
        let mut cluster =
            with_clock(node, change).with_event(13_000, &lease_ended(work, 100 << 16, 1));
        cluster.recorded.attempt_events = vec![
            event(10_000, 10_000, AttemptEventKind::Began),
            event(13_100, 13_100, AttemptEventKind::Began),
            event(14_000, 10_000, AttemptEventKind::Stopped),
        ];
        cluster
    };
    expire_session(overlap("n1", "mono_rate=2"), 13_000).assert_excuses("S5c");
    overlap("n1", "mono_rate=2").assert_violates("S5c", "at the same time");
    for (node, change) in [
        ("n1", "mono_rate=1.1"),
        ("n1", "mono_rate=0.5"),
        ("n2", "mono_rate=2"),
    ] {
        expire_session(overlap(node, change), 13_000).assert_violates("S5c", "at the same time");
    }
}

/// A timer of 44 s is set after one second. It is on time on the group clock.
fn fire_timer(mut cluster: SteadyCluster, at: u64) -> SteadyCluster {
    let timer = IntentDetail {
        delay_ms: Some(44_000),
        ..IntentDetail::default()
    };
    let set = JournalLine {
        at_ms: 1_000,
        position: Some((10, 0)),
        details: vec![timer],
        ..JournalLine::default()
    };
    let fired = JournalLine {
        at_ms: 45_000,
        position: Some((at / 100, 0)),
        outcomes: vec![(0, "fired".into())],
        ..JournalLine::default()
    };
    let run = FinalRun {
        run: "r10".into(),
        generation: 1,
        workflow: "play".into(),
        version: 1,
        status: "WAITING".into(),
        serial: None,
        result: None,
        serial_key: None,
        journal: vec![set, fired],
    };
    cluster.recorded.journals.insert("n1".into(), vec![run]);
    cluster
}

#[test]
fn a_timer_is_judged_at_a_tolerated_rate_and_excused_at_a_faster_one() {
    let fires = |change, at| fire_timer(with_clock("n1", change), at);
    assert_all_judged(fires("mono_rate=1.1", 41_000), "S13");
    fires("mono_rate=1.1", 38_000).assert_violates("S13", "of real time");
    fires("mono_rate=1.1", 55_000).assert_violates("S13", "fired only after");
    fires("mono_rate=2", 23_000).assert_excuses("S13");
}

#[test]
fn a_group_clock_may_run_only_as_fast_as_the_monotonic_clock_of_its_leader() {
    let gains = |percent: u64, node, change| {
        with_clock(node, change).change(200..END + 1, |record| {
            record.commands[0].kind = "grant".into();
            record.now += (record.now.min(50_200) - 200) * percent / 100;
        })
    };
    assert_all_judged(gains(10, "n1", "mono_rate=1.1"), "S26");
    gains(100, "n1", "mono_rate=2").assert_excuses("S26");
    for (percent, node, change) in [
        (20, "n1", "mono_rate=1.1"),
        (100, "n1", "mono_rate=1.5"),
        (100, "n1", "wall_offset_ms=3600000"),
        (100, "n2", "mono_rate=2"),
    ] {
        gains(percent, node, change).assert_violates("S26", "the clock of group 1 moved");
    }
}
