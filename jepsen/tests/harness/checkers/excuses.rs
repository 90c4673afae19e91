//! Tests that a fault excuses only what it can explain, and that excused cases do not count as judged.

use holdfast_jepsen::records::{
    Answer, AppliedCommand, Call, FinalRun, JournalLine, Op, Outcome, Position, TapEvent, Verdict,
    Work,
};

use super::builders::command;
use super::generator::MS;
use super::steady_cluster::{END, SteadyCluster};

/// The leader is killed after 10 s, and n2 takes over.
fn with_failover() -> SteadyCluster {
    let cluster = SteadyCluster::new().fault("kill-leader", "n1", 10_000..12_000);
    cluster.elect(2, 10_500)
}

fn time_out(op: &mut Op) {
    op.t_ret = op.t_inv + 5_000 * MS;
    fail(op);
}

fn fail(op: &mut Op) {
    (op.outcome, op.answer, op.position) = (Outcome::Info, None, None);
}

#[test]
fn a_failover_in_time_is_one_judged_case_of_l1() {
    let expected = Verdict::Valid {
        judged: 1,
        excused: 0,
    };
    assert_eq!(with_failover().verdict("L1"), expected);
}

#[test]
fn steps_that_never_complete_after_a_failover_violate_l1() {
    let cluster = with_failover().without_results(10_000..END + 1);
    cluster.assert_violates("L1", "no step completed");
}

#[test]
fn a_failover_without_steps_violates_l1_only_if_there_was_work() {
    let idle = || with_failover().without_steps(10_000..END + 1);
    assert_eq!(idle().verdict("L1"), Verdict::NotJudged { excused: 1 });
    let ready = TapEvent::Ready {
        work: Work::Drive { run: "r".into() },
        needs: String::new(),
        priority: 0,
        exclusive: false,
        refused_by: Vec::new(),
    };
    let waiting = idle().with_event(11_000, &ready);
    waiting.assert_violates("L1", "no step completed");
    let refusing = idle().request("n2", 11_000, |op| {
        op.call = Call::Start {
            run: "r".into(),
            workflow: "play".into(),
            serial: 1,
        };
        fail(op);
    });
    refusing.assert_violates("L1", "no step completed");
}

#[test]
fn a_start_that_waits_at_a_node_with_a_fault_is_no_work_for_the_new_leader() {
    let with_start_at = |node| {
        let idle = with_failover().without_steps(10_000..END + 1);
        let mut cluster = idle.request(node, 11_000, |op| {
            op.call = Call::Start {
                run: "r".into(),
                workflow: "play".into(),
                serial: 1,
            };
            op.t_ret = 15_510 * MS;
            op.position.as_mut().unwrap().index = 155;
        });
        let run = serde_json::json!({
            "run": "r", "generation": 1, "workflow": "play", "version": 1, "status": "RUNNING", "journal": [],
        });
        let mut run: FinalRun = serde_json::from_value(run).unwrap();
        run.journal.push(JournalLine {
            intents: vec![(0, "step".into(), String::new())],
            ..JournalLine::default()
        });
        cluster.recorded.journals.insert("n2".into(), vec![run]);
        cluster
    };
    with_start_at("n2").assert_violates("L1", "no step completed");
    with_start_at("n1").assert_excuses("L1");
}

#[test]
fn a_lost_leader_that_no_node_replaces_violates_l1() {
    for fault in ["kill-leader", "partition", "pause"] {
        let cluster = SteadyCluster::new().fault(fault, "n1", 10_000..18_000);
        cluster.assert_violates("L1", "no other node became leader");
    }
    let short_pause = SteadyCluster::new().fault("pause", "n1", 10_000..10_200);
    assert_eq!(short_pause.verdict("L1"), Verdict::NotExercised);
}

#[test]
fn a_slow_failover_is_excused_only_by_the_loss_of_the_majority_or_of_all_workers() {
    let slow = || with_failover().without_results(10_000..17_000);
    let one_worker = || slow().fault("kill-worker", "w1", 10_000..13_000);
    one_worker().assert_violates("L1", "only after 7000 ms");
    let all_workers = one_worker().fault("kill-worker", "w2", 10_000..13_000);
    all_workers.assert_excuses("L1");
    let deploy = slow().fault("deploy", "", 5_000..20_000);
    deploy.assert_violates("L1", "only after 7000 ms");
    slow()
        .fault("pause", "n3", 11_000..13_000)
        .assert_excuses("L1");
}

#[test]
fn a_slow_leader_that_commits_is_not_lost_while_no_worker_can_complete_a_step() {
    let without_steps = || {
        let cluster = SteadyCluster::new().fault("slow-net", "n1", 10_000..17_000);
        cluster.without_results(10_000..17_000).elect(2, 17_000)
    };
    without_steps().assert_violates("L1", "n2 became leader after 7000 ms");
    let without_workers = without_steps().fault("cut-workers", "workers", 9_000..18_000);
    without_workers.assert_excuses("L1");
}

#[test]
fn the_limit_of_l1_begins_again_when_the_majority_has_returned() {
    let restarted = || {
        let cluster = SteadyCluster::new().fault("kill-all", "n1", 10_000..14_000);
        cluster.elect(2, 14_500)
    };
    let soon = restarted().without_results(10_000..17_000);
    assert_eq!(soon.verdict("L1"), Verdict::NotJudged { excused: 1 });
    let late = restarted().without_results(10_000..22_000);
    late.assert_violates("L1", "only after 12000 ms");
}

#[test]
fn a_lagging_node_is_excused_only_by_a_fault_that_reaches_it() {
    let lagging = |fault, target| {
        let cluster = SteadyCluster::new().fault(fault, target, 10_000..18_000);
        cluster.lag("n3", 10_000..18_000)
    };
    lagging("pause", "n3").assert_excuses("L3");
    lagging("slow-net", "n1").assert_excuses("L3");
    for (fault, target) in [
        ("pause", "n2"),
        ("kill-worker", "w1"),
        ("cut-clients", "n3"),
    ] {
        lagging(fault, target).assert_violates("L3", "n3 applied log entry");
    }
}

#[test]
fn a_node_that_has_caught_up_has_no_excuse_any_more() {
    let cluster = SteadyCluster::new().fault("pause", "n3", 10_000..12_000);
    let cluster = cluster.lag("n3", 10_000..12_000).lag("n3", 14_000..20_000);
    cluster.assert_violates("L3", "n3 applied log entry");
}

#[test]
fn a_node_has_a_limited_time_to_catch_up() {
    let catches_up_at = |end| {
        let cluster = SteadyCluster::new().fault("kill", "n3", 10_000..12_000);
        cluster.lag("n3", 10_000..end)
    };
    catches_up_at(21_000).assert_excuses("L3");
    catches_up_at(28_000).assert_violates("L3", "n3 applied log entry");
}

#[test]
fn a_check_whose_cases_are_all_excused_is_not_judged() {
    let cluster = SteadyCluster::new().fault("slow-disk", "n1", 0..END);
    // n1 applies each of the 600 entries first, so only the two other nodes can lag.
    assert_eq!(cluster.verdict("L3"), Verdict::NotJudged { excused: 1_200 });
}

#[test]
fn a_follower_whose_fault_deposes_the_leader_violates_l4() {
    let cluster = SteadyCluster::new().fault("partition", "n3", 10_000..18_000);
    let cluster = cluster.elect(2, 15_000).request("n1", 14_900, fail);
    cluster.assert_violates("L4", "n1 failed to serve");
}

#[test]
fn a_failed_request_is_excused_from_l4_only_while_another_node_recovers() {
    let after = |fault, target, time| {
        let cluster = SteadyCluster::new().fault("kill", "n3", 10_000..18_000);
        let cluster = cluster.fault(fault, target, time);
        cluster.request("n1", 10_100, fail)
    };
    after("pause", "n2", 8_000..9_900).assert_excuses("L4");
    after("pause", "n2", 6_000..8_000).assert_violates("L4", "n1 failed");
    after("kill-worker", "w1", 9_000..12_000).assert_violates("L4", "n1 failed");
}

#[test]
fn a_starved_node_excuses_only_the_requests_of_that_time_from_l4() {
    let fails_at = |at| {
        let mut cluster = SteadyCluster::new().fault("kill", "n3", 10_000..18_000);
        cluster.recorded.setup.starvation = vec![(11_000 * MS, 12_000 * MS)];
        cluster.request("n1", at, fail)
    };
    fails_at(11_500).assert_excuses("L4");
    let mut patient = fails_at(11_500);
    patient.recorded.setup.raft_profile = Some("wan".into());
    patient.assert_violates("L4", "n1 failed");
    fails_at(14_000).assert_violates("L4", "n1 failed");
}

#[test]
fn a_request_that_times_out_violates_l6_unless_a_fault_reaches_it() {
    let during = |fault, target| {
        let cluster = SteadyCluster::new().fault(fault, target, 10_000..18_000);
        cluster.request("n2", 11_000, time_out)
    };
    during("cut-clients", "n2").assert_excuses("L6");
    during("slow-disk", "n1").assert_excuses("L6");
    during("pause", "n3").assert_violates("L6", "n2 did not serve");
}

#[test]
fn a_stale_read_may_go_back_only_while_its_node_recovers_from_a_restart() {
    let goes_back = |fault, at| {
        let cluster = SteadyCluster::new().fault(fault, "n3", 10_000..12_000);
        let cluster = cluster.lag("n3", 10_000..14_000);
        cluster.request("n3", at, |op| op.position.as_mut().unwrap().index = 5)
    };
    goes_back("kill", 13_000).assert_excuses("S11");
    goes_back("kill", 16_000).assert_violates("S11", "older index 5");
    goes_back("partition", 13_000).assert_violates("S11", "older index 5");
}

#[test]
fn only_a_stale_read_at_a_recovered_node_may_have_a_position_of_another_log() {
    let is_ahead = |fault, node| {
        let cluster = SteadyCluster::new().fault(fault, "n3", 10_000..12_000);
        let cluster = cluster.request(node, 11_000, |op| {
            op.position.as_mut().unwrap().index = 1 << 40;
        });
        let cluster = cluster.request("n1", 20_000, |op| {
            if let Call::Get { stale, .. } = &mut op.call {
                *stale = false;
            }
        });
        format!("{:?}", cluster.verdict("S11")).contains("returned log position")
    };
    assert!(!is_ahead("needless-recovery", "n3"));
    assert!(is_ahead("needless-recovery", "n2"));
    assert!(is_ahead("partition", "n3"));
}

#[test]
fn a_recovered_node_may_show_an_old_state_only_to_a_read_that_names_no_position() {
    let status = |status: &str| Answer::Run {
        status: status.into(),
        generation: 1,
        serial: None,
    };
    let shows_old_state = |fault, at_least| {
        let cluster = SteadyCluster::new().fault(fault, "n3", 10_000..END);
        let read = |at_least| Call::Get {
            run: "order".into(),
            stale: true,
            at_least,
        };
        let started = cluster.request("n1", 5_000, |op| {
            op.call = Call::Start {
                run: "order".into(),
                workflow: "play".into(),
                serial: 1,
            };
            op.answer = Some(Answer::Started {
                created: true,
                generation: 1,
            });
        });
        let completed = started.request("n1", 11_000, |op| {
            op.call = read(None);
            op.answer = Some(status("COMPLETED"));
        });
        completed.request("n3", 12_000, |op| {
            op.call = read(at_least);
            op.answer = Some(status("WAITING"));
            op.position.as_mut().unwrap().index = 1 << 40;
        })
    };
    let position = Position {
        group: 1,
        index: 110,
        slot: 0,
    };
    shows_old_state("needless-recovery", None).assert_excuses("S11");
    shows_old_state("needless-recovery", Some(position)).assert_violates("S11", "is impossible");
    shows_old_state("kill", None).assert_violates("S11", "is impossible");
}

#[test]
fn a_session_may_expire_only_soon_after_a_fault() {
    let expires_at = |at| {
        let cluster = SteadyCluster::new().fault("kill-worker", "w1", 10_000..11_000);
        cluster.change(at..at + 1, |record| {
            record.commands.push(AppliedCommand {
                answer: "ok".into(),
                session: Some(7),
                ..command("expire")
            });
        })
    };
    assert!(expires_at(15_000).verdict("S6").cases().is_some());
    expires_at(40_000).assert_violates("S6", "no fault explains");
}

#[test]
fn a_group_clock_that_stands_still_is_excused_only_by_a_fault_of_its_leader() {
    let during = |fault, target| {
        let cluster = SteadyCluster::new().fault(fault, target, 10_000..18_000);
        let cluster = cluster.change(200..END, |record| record.commands[0].kind = "grant".into());
        cluster.change(10_000..18_000, |record| record.now = 10_000)
    };
    during("slow-disk", "n1").assert_excuses("S26");
    during("partition", "n3").assert_violates("S26", "the clock of group 1 moved");
    during("pause-worker", "w1").assert_violates("S26", "the clock of group 1 moved");
}
