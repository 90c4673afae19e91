//! Tests that the beginning of each fault is paired with its end, also in the folders of earlier releases.

use holdfast_jepsen::checker::test_run::TestRun;

use super::generator::MS;
use super::steady_cluster::{END, SteadyCluster};

/// The seconds in which each fault was active. A line is `ID SECOND NAME TARGETS STATUS`, with `-` for no ID.
fn windows(lines: &[&str]) -> Vec<(u64, u64)> {
    let mut recorded = SteadyCluster::new().recorded;
    for line in lines {
        let words: Vec<&str> = line.split(' ').collect();
        let mut json = serde_json::json!({
            "t": words[1].parse::<u64>().unwrap() * 1000 * MS,
            "fault": words[2],
            "targets": words[3].split(',').collect::<Vec<_>>(),
            "status": words[4],
            "note": "",
        });
        if let Ok(id) = words[0].parse::<u64>() {
            json["id"] = id.into();
        }
        recorded.faults.push(serde_json::from_value(json).unwrap());
    }
    let windows = TestRun::new(&recorded).fault_windows.into_iter();
    let seconds = |t: u64| t / (1000 * MS);
    windows.map(|w| (seconds(w.from), seconds(w.to))).collect()
}

#[test]
fn the_id_decides_which_fault_has_ended() {
    let lines = [
        "1 1 kill-worker w1 installed",
        "2 2 kill-worker w1 installed",
        "2 3 kill-worker w1 healed",
        "1 4 kill-worker w2 healed",
    ];
    assert_eq!(windows(&lines), [(1, 4), (2, 3)]);
}

#[test]
fn a_fault_that_could_not_be_ended_lasts_until_everything_is_repaired() {
    let lines = ["1 1 kill n2 installed", "1 2 kill n2 unrepaired"];
    assert_eq!(windows(&lines), [(1, END / 1000)]);
}

#[test]
fn faults_without_ids_end_as_well() {
    let lines = [
        "- 1 wipe n2 installed",
        "- 2 wipe n2,n4 healed",
        "- 3 membership n5 installed",
        "- 4 membership n5,n3 healed",
        "- 5 transfer n1,n4 indeterminate",
        "- 6 storm n1,n4,n5 installed",
        "- 7 storm n1,n4,n5 installed",
        "- 8 storm n1,n4,n5 healed",
    ];
    assert_eq!(windows(&lines), [(1, 2), (3, 4), (5, 5), (6, 8)]);
}
