//! Violations in replicas, leaders, clocks and liveness.

use holdfast_jepsen::checker::recorded::Records;
use holdfast_jepsen::checker::status::GroupStatus;
use holdfast_jepsen::checker::{Overall, check};
use holdfast_jepsen::dice::Dice;
use holdfast_jepsen::records::{
    AppliedEntry, Fault, FaultStatus, Op, Outcome, TapEvent, Verdict, Work,
};

use super::builders::lease_began;
use super::generator::{MS, correct_test_run};
use super::mutations::{
    any, change_entry, change_run, entries_with_command, grants_step, keeps, last_index, ops, runs,
    violates,
};
use super::steady_cluster::SteadyCluster;

fn elections(recorded: &Records) -> Vec<u64> {
    entries_with_command(recorded, |command| command.kind == "become-leader")
}

/// The beginning and the end of a fault on one node.
fn fault_on(node: &str, fault: &str, from: u64, to: u64) -> [Fault; 2] {
    [(from, FaultStatus::Installed), (to, FaultStatus::Healed)].map(|(t, status)| Fault {
        id: Some(1),
        t,
        fault: fault.into(),
        targets: vec![node.into()],
        status,
        note: String::new(),
    })
}

#[test]
fn a_replica_with_another_digest_violates_s15() {
    violates("S15", "idempotent", |recorded, dice| {
        let records = recorded.taps.get_mut("n3")?;
        let record = dice.index(records.len());
        records[record].digest = "ff".into();
        Some(())
    });
}

#[test]
fn a_finished_run_with_a_shorter_journal_on_one_node_violates_s15() {
    violates("S15", "idempotent", |recorded, _| {
        let mut runs = recorded.journals.get_mut("n3")?.iter_mut();
        let run = runs.find(|run| run.status == "COMPLETED")?;
        run.journal.pop().map(drop)
    });
}

#[test]
fn a_run_that_ends_while_the_nodes_are_read_keeps_s15() {
    keeps("S15", "idempotent", |recorded, _| {
        let mut runs = recorded.journals.get_mut("n1")?.iter_mut();
        let run = runs.find(|run| run.status == "COMPLETED")?;
        run.status = "RUNNING".into();
        run.journal.pop().map(drop)
    });
}

#[test]
fn another_digest_after_a_restart_violates_s20() {
    violates("S20", "idempotent", |recorded, _| {
        let mut faults = recorded.faults.iter();
        let killed = &faults.find(|fault| fault.fault == "kill")?.targets[0];
        recorded.taps.get_mut(killed)?.last_mut()?.digest = "ff".into();
        Some(())
    });
}

#[test]
fn two_leaders_of_one_epoch_violate_s19() {
    violates("S19", "idempotent", |recorded, dice| {
        let index = any(dice, elections(recorded))?;
        let mut records = recorded.taps.get_mut("n3")?.iter_mut();
        let record = records.find(|record| record.index == index)?;
        record.commands[0].number = Some(9);
        Some(())
    });
}

#[test]
fn a_command_of_a_deposed_leader_that_counts_violates_s19() {
    violates("S19", "idempotent", |recorded, dice| {
        let elections = elections(recorded);
        let (first, last) = (*elections.first()?, *elections.last()?);
        let grants = entries_with_command(recorded, |command| command.kind == "grant");
        let grants = grants.into_iter().filter(|index| *index > last);
        let index = any(dice, grants.collect())?;
        change_entry(recorded, index, |record| record.epoch = first);
        (first != last).then_some(())
    });
}

#[test]
fn a_group_clock_that_goes_back_violates_s26() {
    violates("S26", "idempotent", |recorded, dice| {
        let index = 2 + dice.below(last_index(recorded) - 2);
        change_entry(recorded, index, |record| record.now -= 60_000);
        Some(())
    });
}

#[test]
fn a_group_clock_that_jumps_with_the_clock_of_the_leader_violates_s26() {
    violates("S26", "idempotent", |recorded, _| {
        let moves_clock = ["grant", "fire"];
        let last_election = *elections(recorded).last()?;
        let entries = entries_with_command(recorded, |command| {
            moves_clock.contains(&command.kind.as_str())
        });
        let in_epoch = entries.into_iter().filter(|index| *index > last_election);
        let in_epoch: Vec<u64> = in_epoch.collect();
        // In the middle of the last epoch, the clock of the leader jumps by an hour.
        let from = *in_epoch.get(in_epoch.len() / 2)?;
        let records = recorded.taps.values_mut().flatten();
        for record in records.filter(|record| record.index >= from) {
            record.now += 3_600_000;
        }
        (in_epoch.len() > 2).then_some(())
    });
}

#[test]
fn a_group_clock_that_stops_violates_s26() {
    violates("S26", "idempotent", |recorded, _| {
        recorded.faults.clear();
        let stopped_at = recorded.taps["n1"].first()?.now;
        for record in recorded.taps.values_mut().flatten() {
            record.t += record.index * 1_000 * MS;
            record.now = stopped_at;
        }
        Some(())
    });
}

#[test]
fn a_late_first_step_after_a_leader_was_killed_violates_l1() {
    violates("L1", "idempotent", |recorded, _| {
        recorded.faults.retain(|fault| fault.fault == "kill");
        let killed_at = recorded.faults.first()?.t;
        let records = recorded.taps.values_mut().flatten();
        for record in records.filter(|record| record.t > killed_at) {
            record.t += 6_000 * MS;
        }
        let mut records = recorded.taps["n1"].iter();
        let grants_later_step =
            |record: &AppliedEntry| record.t > killed_at && record.events.iter().any(grants_step);
        records.any(grants_later_step).then_some(())
    });
}

/// The verdict on L1 if the other nodes stop hearing the leader seven seconds before it is
/// replaced. The leader either keeps completing steps until then, or it completes none. Returns
/// `None` if the test run of this seed does not allow the change.
fn verdict_on_unheard_leader(seed: u64, completes_steps: bool) -> Option<Verdict> {
    let delay = 7_000 * MS;
    let mut recorded = correct_test_run(seed, "idempotent");
    let mut faults = recorded.faults.iter();
    let kill = faults.find(|fault| fault.fault == "kill")?.clone();
    let leader = &kill.targets[0];
    let is_election = |record: &&AppliedEntry| record.commands[0].kind == "become-leader";
    let election = recorded.taps[leader].iter().find(is_election)?;
    let (elected_at, elected) = (election.t, election.commands[0].number?);
    if format!("n{elected}") != *leader {
        return None;
    }
    let records = recorded.taps.values_mut().flatten();
    for record in records.filter(|record| record.t > elected_at) {
        record.t += delay;
    }
    let replaced_at = kill.t + delay;
    let mut completed_steps = 0;
    let records = recorded.taps.get_mut(leader)?.iter_mut();
    for record in records.filter(|record| record.t < replaced_at) {
        for command in &mut record.commands {
            let results = command.results.iter();
            completed_steps += results.filter(|result| result.outcome == "done").count();
            if !completes_steps {
                command.results.clear();
            }
        }
    }
    if completed_steps == 0 {
        return None;
    }
    recorded.faults = fault_on(leader, "half-open", elected_at + 1, replaced_at).into();
    let mut results = check(&recorded).invariants.into_iter();
    let l1 = results.find(|result| result.id == "L1")?;
    Some(l1.verdict)
}

#[test]
fn a_leader_that_works_during_a_fault_is_lost_with_its_last_step() {
    let verdict = |completes_steps| {
        (1..20)
            .find_map(|seed| verdict_on_unheard_leader(seed, completes_steps))
            .unwrap()
    };
    let working = verdict(true);
    assert!(matches!(working, Verdict::Valid { .. }), "{working:?}");
    let idle = verdict(false);
    assert!(matches!(idle, Verdict::Violated { .. }), "{idle:?}");
}

fn fail(op: &mut Op, outcome: Outcome, error: &str) {
    (op.outcome, op.answer, op.error) = (outcome, None, Some(error.into()));
}

#[test]
fn a_healthy_node_that_fails_while_a_follower_is_cut_off_violates_l4() {
    violates("L4", "idempotent", |recorded, dice| {
        let last_election = *elections(recorded).last()?;
        let mut records = recorded.taps["n1"].iter();
        let election = records.find(|record| record.index == last_election)?;
        let follower = format!("n{}", election.commands[0].number? % 3 + 1);
        // The last phase has no other fault.
        let (from, to) = (recorded.setup.phases[2] + 1, recorded.setup.phases[3]);
        recorded.faults = fault_on(&follower, "partition", from, to).into();
        let elsewhere = ops(recorded, |op| {
            op.t_inv > from && op.t_ret < to && op.node != follower
        });
        let failed = any(dice, elsewhere)?;
        fail(&mut recorded.history[failed], Outcome::Fail, "HF1001");
        Some(())
    });
}

/// Adds the status that the nodes would have reported in the last 30 seconds. All nodes are
/// healthy.
fn add_statuses(recorded: &mut Records) {
    let end = recorded.setup.phases[3];
    recorded.groups.clear();
    for second in 0..30_u64 {
        for node in 1..=3 {
            recorded.groups.push(GroupStatus {
                t: end - (29 - second) * 1_000 * MS,
                node,
                group: 1,
                leader: 2,
                term: 3,
                committed: 100 + second,
                applied: 100 + second,
                without_wake_source: 0,
            });
        }
    }
}

/// Adds the statuses and expects that this change of them violates the invariant.
fn violates_with_status(invariant: &str, change: impl Fn(&mut Records, &mut Dice)) {
    violates(invariant, "idempotent", |recorded, dice| {
        add_statuses(recorded);
        change(recorded, dice);
        Some(())
    });
}

#[test]
fn healthy_statuses_violate_nothing() {
    let mut recorded = correct_test_run(1, "idempotent");
    recorded.faults.retain(|fault| fault.fault == "kill-worker");
    add_statuses(&mut recorded);
    assert_eq!(check(&recorded).overall, Overall::Valid);
}

#[test]
fn an_open_run_without_a_wake_source_violates_w1() {
    violates_with_status("W1", |recorded, dice| {
        let status = dice.index(recorded.groups.len());
        recorded.groups[status].without_wake_source = 1;
    });
}

#[test]
fn a_term_that_goes_back_violates_s19() {
    violates_with_status("S19", |recorded, dice| {
        let status = 3 + dice.index(recorded.groups.len() - 3);
        recorded.groups[status].term = 2;
    });
}

#[test]
fn nodes_that_name_different_leaders_at_the_end_violate_l2() {
    violates_with_status("L2", |recorded, dice| {
        let status = recorded.groups.len() - 1 - dice.index(3);
        recorded.groups[status].leader = 1;
    });
}

#[test]
fn a_node_that_does_not_apply_committed_entries_violates_l3() {
    violates_with_status("L3", |recorded, _| {
        recorded.faults.clear();
        for status in recorded.groups.iter_mut().filter(|status| status.node == 3) {
            status.applied = 100;
        }
    });
}

#[test]
fn a_run_that_never_ends_violates_l2() {
    violates("L2", "idempotent", |recorded, dice| {
        let run = any(dice, runs(recorded, |_| true))?;
        change_run(recorded, &run, |run| run.status = "WAITING".into());
        Some(())
    });
}

#[test]
fn a_node_that_applies_entries_late_violates_l3() {
    violates("L3", "idempotent", |recorded, _| {
        recorded.faults.clear();
        let records = recorded.taps.get_mut("n3")?;
        let half = records.len() / 2;
        for record in &mut records[half..] {
            record.t += 9_000 * MS;
        }
        Some(())
    });
}

#[test]
fn a_node_that_stops_serving_violates_l5() {
    violates("L5", "idempotent", |recorded, _| {
        let last = recorded.history.iter_mut().rfind(|op| op.node == "n2")?;
        fail(last, Outcome::Info, "timeout");
        Some(())
    });
}

#[test]
fn an_operation_that_exceeds_its_deadline_violates_l6() {
    violates("L6", "idempotent", |recorded, dice| {
        let op = dice.index(recorded.history.len());
        recorded.history[op].t_ret += 9_000 * MS;
        Some(())
    });
}

#[test]
fn a_violation_that_the_harness_observed_violates_h1() {
    violates("H1", "idempotent", |recorded, _| {
        let observed = "n2 served after its disk was wiped";
        recorded.setup.observed_violations.push(observed.into());
        Some(())
    });
}

#[test]
fn urgent_work_that_is_overtaken_violates_priorities() {
    let work = |run: &str| Work::Drive { run: run.into() };
    let ready = |run, priority| TapEvent::Ready {
        work: work(run),
        needs: "play".into(),
        priority,
        exclusive: false,
        refused_by: Vec::new(),
    };
    SteadyCluster::new()
        .with_event(1_000, &ready("urgent", 50))
        .with_event(1_000, &ready("other", 0))
        .with_event(4_000, &lease_began(work("other"), 40 << 16, None, 1))
        .assert_violates("priorities", "had waited for a worker for 3000 ms");
}
