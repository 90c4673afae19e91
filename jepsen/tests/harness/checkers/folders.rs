//! Tests with whole folders of records: verdicts, reports and exit codes.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use serde::Serialize;

use holdfast_jepsen::checker::recorded::Records;
use holdfast_jepsen::checker::{Overall, Report, check, check_folder};
use holdfast_jepsen::records::{
    Answer, AppliedCommand, Call, FaultStatus, Op, Outcome, Position, Setup, SinkResponse, Verdict,
};
use holdfast_jepsen::report;

use super::generator::{MS, correct_test_run};
use super::mutations::last_index;

fn write_lines<T: Serialize>(folder: &Path, name: &str, records: &[T]) {
    let mut text = String::new();
    for record in records {
        let _ = writeln!(text, "{}", serde_json::to_string(record).unwrap());
    }
    std::fs::write(folder.join(name), text).unwrap();
}

/// Writes the files that a test run leaves.
fn write(recorded: &Records, folder: &Path) {
    let setup = serde_json::to_string_pretty(&recorded.setup).unwrap();
    std::fs::write(folder.join("setup.json"), setup).unwrap();
    write_lines(folder, "history.jsonl", &recorded.history);
    write_lines(folder, "effects.jsonl", &recorded.effects);
    write_lines(folder, "nemesis.jsonl", &recorded.faults);
    write_lines(folder, "workers.w1.jsonl", &recorded.attempt_events);
    for (node, records) in &recorded.taps {
        write_lines(folder, &format!("tap.{node}.jsonl"), records);
    }
    for (node, runs) in &recorded.journals {
        write_lines(folder, &format!("journal.{node}.jsonl"), runs);
    }
}

fn folder_with(recorded: &Records) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    write(recorded, folder.path());
    folder
}

fn violated_invariants(report: &Report) -> Vec<&str> {
    let invariants = report.invariants.iter();
    invariants
        .filter(|invariant| matches!(invariant.verdict, Verdict::Violated { .. }))
        .map(|invariant| invariant.id.as_str())
        .collect()
}

/// Expects an unknown verdict with this reason before all others.
fn assert_unknown(report: &Report, reason: &str) {
    let reasons = &report.reasons;
    assert_eq!(report.overall, Overall::Unknown, "{reasons:?}");
    assert!(reasons[0].contains(reason), "{reasons:?}");
}

#[test]
fn a_folder_gets_the_same_verdicts_as_the_records_written_into_it() {
    let recorded = correct_test_run(1, "idempotent");
    let folder = folder_with(&recorded);
    assert_eq!(check_folder(folder.path()), check(&recorded));
}

#[test]
fn an_incomplete_last_line_is_ignored_and_any_other_makes_the_verdict_unknown() {
    let recorded = correct_test_run(2, "idempotent");
    let folder = folder_with(&recorded);
    let path = folder.path().join("tap.n3.jsonl");
    let text = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, &text[..text.len() - 20]).unwrap();
    assert_eq!(check_folder(folder.path()).overall, Overall::Valid);
    std::fs::write(&path, text.replacen("\"group\"", "\"gro", 1)).unwrap();
    assert_unknown(&check_folder(folder.path()), "tap.n3.jsonl:1: ");
}

#[test]
fn a_missing_file_makes_the_verdict_unknown() {
    for name in [
        "setup.json",
        "history.jsonl",
        "effects.jsonl",
        "nemesis.jsonl",
    ] {
        let folder = folder_with(&correct_test_run(3, "idempotent"));
        std::fs::remove_file(folder.path().join(name)).unwrap();
        let report = check_folder(folder.path());
        assert_unknown(&report, &format!("{name} is missing"));
    }
}

#[test]
fn an_error_of_the_harness_makes_the_verdict_unknown_even_if_an_invariant_is_violated() {
    let mut recorded = correct_test_run(3, "idempotent");
    recorded.journals.get_mut("n2").unwrap().pop();
    assert_eq!(check(&recorded).overall, Overall::Violated);
    let trouble = "n2: its journals could not be read";
    recorded.setup.harness_errors.push(trouble.into());
    assert_unknown(&check(&recorded), "harness: n2");
}

#[test]
fn an_interrupted_test_run_makes_the_verdict_unknown() {
    let mut recorded = correct_test_run(3, "idempotent");
    recorded.setup.phases[3] = 0;
    let report = check_folder(folder_with(&recorded).path());
    assert_unknown(&report, "was interrupted");
}

#[test]
fn a_required_invariant_with_too_few_judged_cases_makes_the_verdict_unknown() {
    let with_requirement = |name: &str, count| {
        let mut recorded = correct_test_run(4, "idempotent");
        // The loss of both workers would excuse the failover.
        recorded.faults.retain(|fault| fault.fault == "kill");
        recorded.setup.require.clear();
        recorded.setup.require.push((name.into(), count));
        check(&recorded)
    };
    assert_eq!(with_requirement("L1", 1).overall, Overall::Valid);
    assert_unknown(&with_requirement("L1", 2), "L1 was judged in 1 cases");
    assert_unknown(&with_requirement("liveness", 1), "L4 was judged in 0 cases");
}

#[test]
fn every_report_shows_judged_and_excused_cases_apart() {
    let mut recorded = correct_test_run(4, "idempotent");
    for fault in recorded.faults.iter_mut().filter(|f| f.fault == "kill") {
        fault.fault = "kill-all".into();
    }
    let folder = folder_with(&recorded);
    let (_, text) = jepsen("report", folder.path());
    assert!(text.contains("\n  L1   0 judged · 1 excused\n"), "{text}");
    assert!(text.contains("all cases excused: L1"), "{text}");
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    let row = "in the time limit</td><td class=\"unknown\">not judged</td><td>0</td><td>1</td>";
    assert!(read("report.html").contains(row));
    let results: String = read("results.json").split_whitespace().collect();
    assert!(results.contains(r#"{"verdict":"not-judged","excused":1}"#));
}

#[test]
fn a_required_fault_that_was_not_seen_to_take_effect_makes_the_verdict_unknown() {
    for status in [
        FaultStatus::Skipped,
        FaultStatus::Indeterminate,
        FaultStatus::Healed,
    ] {
        let mut recorded = correct_test_run(4, "idempotent");
        let faults = recorded.faults.iter_mut();
        for fault in faults.filter(|fault| fault.fault == "kill-worker") {
            fault.status = status;
        }
        let report = check(&recorded);
        let reasons = &report.reasons;
        assert!(reasons[0].contains("kill-worker"), "{reasons:?}");
        assert_ne!(report.overall, Overall::Valid);
    }
}

fn failed_read(id: u64) -> Op {
    Op {
        id,
        client: 0,
        node: "n1".into(),
        call: Call::Get {
            run: "r".into(),
            stale: false,
            at_least: None,
        },
        t_inv: id * MS,
        t_ret: id * MS + 1,
        outcome: Outcome::Fail,
        answer: None,
        error: Some("HF1001".into()),
        position: None,
    }
}

#[test]
fn a_cluster_that_returns_only_errors_makes_the_verdict_unknown() {
    let recorded = Records {
        setup: Setup {
            nodes: 3,
            ..Setup::default()
        },
        history: (0..200).map(failed_read).collect(),
        ..Records::default()
    };
    assert_unknown(&check(&recorded), "only 0 of 200 operations");
    assert_unknown(&check(&Records::default()), "only 0 of 0 operations");
}

#[test]
fn the_refused_calls_of_a_flood_do_not_make_the_verdict_unknown() {
    let unserved_share = |run: &str| {
        let mut recorded = correct_test_run(5, "idempotent");
        let count = recorded.history.len() as u64;
        let refused = (count..3 * count).map(|id| Op {
            call: Call::Result { run: run.into() },
            ..failed_read(id)
        });
        recorded.history.extend(refused);
        let mut reasons = check(&recorded).reasons.into_iter();
        reasons.find(|reason| reason.ends_with("operations were answered"))
    };
    assert_eq!(unserved_share("flood-7"), None);
    assert!(unserved_share("mix-7-1").is_some());
}

#[test]
fn a_node_that_hardly_answers_after_the_faults_makes_the_verdict_unknown() {
    let mut recorded = correct_test_run(5, "idempotent");
    let healed = recorded.setup.phases[2];
    let mut count = 0;
    recorded.history.retain(|op| {
        let is_last_phase_on_n3 = op.t_inv > healed && op.node == "n3";
        count += u32::from(is_last_phase_on_n3);
        !is_last_phase_on_n3 || count < 15
    });
    assert_unknown(&check(&recorded), "n3 answered only 14 operations");
}

#[test]
fn a_log_entry_that_no_node_recorded_makes_the_verdict_unknown_and_violates_nothing() {
    let mut recorded = correct_test_run(6, "idempotent");
    for records in recorded.taps.values_mut() {
        records.retain(|record| record.index != 9);
    }
    let report = check(&recorded);
    let gap = "no node recorded log entry 9 of group 1";
    assert!(report.reasons.contains(&gap.to_owned()));
    let violated = violated_invariants(&report);
    assert!(!violated.contains(&"S1") && !violated.contains(&"S12"));
}

/// A test run in which the answer to a start was lost, and a later read gets this answer.
fn with_lost_answer(was_applied: bool, answer_of_read: Answer) -> Records {
    let mut recorded = correct_test_run(7, "idempotent");
    let end = recorded.setup.phases[3];
    let last = last_index(&recorded);
    if was_applied {
        for records in recorded.taps.values_mut() {
            let mut records_of_last = records.iter().filter(|record| record.index == last);
            let mut record = records_of_last.next().unwrap().clone();
            (record.t, record.index) = (end + 10 * MS, last + 1);
            record.now += 1_000;
            record.events.clear();
            record.commands = vec![AppliedCommand {
                kind: "start".into(),
                answer: "ok".into(),
                run: Some("late".into()),
                ..AppliedCommand::default()
            }];
            records.push(record);
        }
    }
    let start = Op {
        call: Call::Start {
            run: "late".into(),
            workflow: "play".into(),
            serial: 9_999,
        },
        outcome: Outcome::Info,
        t_inv: end + MS,
        t_ret: end + 2 * MS,
        error: Some("timeout".into()),
        ..failed_read(9_001)
    };
    let read = Op {
        call: Call::Get {
            run: "late".into(),
            stale: false,
            at_least: None,
        },
        outcome: Outcome::Ok,
        t_inv: end + 20 * MS,
        t_ret: end + 21 * MS,
        answer: Some(answer_of_read),
        error: None,
        position: Some(Position {
            group: 1,
            index: last + u64::from(was_applied),
            slot: 0,
        }),
        ..failed_read(9_002)
    };
    recorded.history.extend([start, read]);
    recorded.sort();
    recorded
}

#[test]
fn the_log_decides_whether_a_start_with_a_lost_answer_happened() {
    let violates_s11 = |recorded: &Records| violated_invariants(&check(recorded)).contains(&"S11");
    let found = Answer::Run {
        status: "READY".into(),
        generation: 1,
        serial: None,
    };
    assert!(!violates_s11(&with_lost_answer(false, Answer::NoRun)));
    assert!(violates_s11(&with_lost_answer(false, found.clone())));
    assert!(!violates_s11(&with_lost_answer(true, found)));
}

#[test]
fn a_violation_comes_with_everything_that_was_recorded_about_the_run_in_time_order() {
    let mut recorded = correct_test_run(8, "naive");
    let mut effects = recorded.effects.iter();
    let effect = effects.find(|effect| effect.response == SinkResponse::Acted);
    let mut duplicate = effect.unwrap().clone();
    (duplicate.t, duplicate.seq) = (duplicate.t + 1, 10_000);
    let run = duplicate.run.clone();
    recorded.effects.push(duplicate);
    let report = check(&recorded);
    let mut invariants = report.invariants.iter();
    let s8 = invariants.find(|invariant| invariant.id == "S8").unwrap();
    let Verdict::Violated { descriptions } = &s8.verdict else {
        panic!("{:?}", s8.verdict);
    };
    let (headline, evidence) = descriptions[0].split_once('\n').unwrap();
    assert!(
        headline.contains(&run) && headline.contains("took effect twice"),
        "{headline}"
    );
    for part in ["client ", "log 1:", "worker w", "sink: ", "was granted"] {
        assert!(
            evidence.contains(part),
            "{part:?} is missing in\n{evidence}"
        );
    }
    let times: Vec<f64> = evidence
        .lines()
        .filter_map(|line| line.split_whitespace().next()?.parse().ok())
        .collect();
    assert!(times.len() > 8 && times.is_sorted(), "{evidence}");
}

#[test]
fn a_report_is_one_page_with_a_timeline_that_loads_nothing() {
    let folder = folder_with(&correct_test_run(9, "idempotent"));
    let report = report::write(folder.path()).unwrap();
    assert_eq!(report.overall, Overall::Valid);
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    let page = read("report.html");
    assert!(page.contains("S26") && page.contains("kill on n1"));
    assert!(!page.contains("http") && !page.contains("<script"));
    let (_, timeline) = page.split_once("<h2>Timeline").unwrap();
    assert!(timeline.contains("n2 in group 1"), "{timeline}");
    // Each operation is in one row, whose second cell counts the successful ones.
    let rows = timeline.split("<tr><td>").skip(1);
    let ok = rows.map(|row| row.split("</td><td>").nth(1).unwrap());
    let ok: usize = ok.map(|cell| cell.parse::<usize>().unwrap()).sum();
    assert_eq!(ok, report.totals.ok);
    // With so few samples there is no 99th percentile.
    assert!(timeline.contains("p50") && !timeline.contains("p99"));
    let failovers = read("failover.csv");
    assert_eq!(failovers.lines().count(), 2, "{failovers}");
    let results: Report = serde_json::from_str(&read("results.json")).unwrap();
    assert_eq!(results, report);
}

fn jepsen(command: &str, folder: &Path) -> (i32, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_jepsen"))
        .arg(command)
        .arg(folder)
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    (output.status.code().unwrap(), text)
}

#[test]
fn the_exit_code_is_0_if_valid_1_if_violated_2_if_unknown_and_254_after_a_typo() {
    let mut recorded = correct_test_run(10, "idempotent");
    let folder = folder_with(&recorded);
    let (code, text) = jepsen("check", folder.path());
    assert_eq!(code, 0, "{text}");
    assert!(
        text.trim_end().ends_with("VALID") && text.contains("FAILOVER p50"),
        "{text}"
    );

    recorded.journals.get_mut("n2").unwrap().pop();
    write(&recorded, folder.path());
    let (code, text) = jepsen("report", folder.path());
    assert_eq!(code, 1, "{text}");
    assert!(
        text.contains("S1 VIOLATED") && text.contains("report.html"),
        "{text}"
    );

    for node in ["n1", "n2", "n3"] {
        let journal = format!("journal.{node}.jsonl");
        std::fs::remove_file(folder.path().join(journal)).unwrap();
    }
    assert_eq!(jepsen("check", folder.path()).0, 2);
    assert_eq!(jepsen("chekc", folder.path()).0, 254);
}

#[test]
fn an_operation_is_not_late_if_only_the_harness_stalled() {
    let mut recorded = correct_test_run(5, "idempotent");
    let deadline_ms = recorded.setup.deadline_ms;
    let op = recorded.history.last_mut().unwrap();
    let sent = op.t_inv;
    op.t_ret = sent + (deadline_ms + 9_000) * MS;
    assert_eq!(violated_invariants(&check(&recorded)), ["L6"]);
    recorded.setup.stalls = vec![(sent + MS, sent + 8_001 * MS)];
    assert_eq!(violated_invariants(&check(&recorded)), [""; 0]);
}
