//! Tests of the simulation of clusters: a seed always gives the same trace, and bugs are found.

use std::process::{Command, Output};

fn jepsen_sim(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_jepsen-sim"))
        .args(args)
        .output()
        .expect("the binary was built for this test")
}

#[cfg(not(holdfast_sim))]
#[test]
fn a_binary_without_simulated_disks_says_how_to_build_one_with_them() {
    for args in [["--seed", "1"], ["--seeds", "1..3"], ["--scenario", "all"]] {
        let output = jepsen_sim(&args);
        assert_eq!(output.status.code(), Some(254), "{args:?}");
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains("make sim"), "{text}");
    }
}

#[cfg(holdfast_sim)]
mod simulations {
    use std::path::Path;

    use super::*;

    /// Simulates a seed and returns its trace.
    fn trace(seed: u64, file: &Path) -> Vec<u8> {
        let name = file.to_str().expect("the path is valid UTF-8");
        let output = jepsen_sim(&["--seed", &seed.to_string(), "--trace", name]);
        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(0), "seed {seed}: {text}");
        std::fs::read(file).expect("the trace was written")
    }

    #[test]
    fn a_seed_gives_the_same_trace_in_two_processes() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        for seed in [1, 2, 3] {
            let first = trace(seed, &folder.path().join("first"));
            let second = trace(seed, &folder.path().join("second"));
            assert!(first.len() > 10_000, "the trace of seed {seed} is short");
            let difference = first.iter().zip(&second).position(|(a, b)| a != b);
            assert!(
                first == second,
                "the traces of seed {seed} differ from byte {difference:?} on"
            );
        }
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_seed_gives_the_same_trace_on_a_machine_that_is_much_slower() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let usual = trace(3, &folder.path().join("usual"));
        let file = folder.path().join("slow");
        let output = Command::new("faketime")
            .args(["-f", "+0 x10000", env!("CARGO_BIN_EXE_jepsen-sim")])
            .args(["--seed", "3", "--trace"])
            .arg(&file)
            .output()
            .expect("faketime is installed");
        assert!(output.status.success(), "{output:?}");
        let slow = std::fs::read(file).expect("the trace was written");
        assert!(usual == slow, "the traces differ");
    }

    #[test]
    fn two_seeds_give_different_traces() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let first = trace(1, &folder.path().join("first"));
        let second = trace(2, &folder.path().join("second"));
        assert_ne!(first, second);
    }

    #[test]
    fn disks_on_which_syncing_a_folder_has_no_effect_are_found() {
        let bug = "--bug=folder-sync-lies";
        let output = jepsen_sim(&[bug, "--seeds", "0..100", "--until-fail"]);
        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(1), "{text}");
    }

    #[test]
    fn each_check_for_liveness_finds_a_cluster_that_violates_it() {
        for (bug, violation) in [
            ("no-majority", "L1: a group has no leader"),
            (
                "follower-stays-behind",
                "0 runs have not ended; nodes: Some",
            ),
            ("workers-stall", "runs have not ended; nodes: None"),
            ("slow-log", "L3: the start of run"),
            ("answer-lost", "never answered request 1"),
        ] {
            let output = jepsen_sim(&["--scenario", "calm", "--bug", bug]);
            let text = String::from_utf8_lossy(&output.stdout);
            assert_eq!(output.status.code(), Some(1), "{bug}: {text}");
            assert!(text.contains(violation), "{bug}: {text}");
        }
    }

    #[test]
    fn every_scenario_has_the_expected_result() {
        let output = jepsen_sim(&["--scenario", "all"]);
        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(0), "{text}");
    }
}
