//! Tests of the options of `jepsen-sim`, and of what it refuses.

use std::{
    ops::Range,
    process::{Command, Output},
    time::Duration,
};

use clap::{Args as _, FromArgMatches as _};
use holdfast_sim::{cluster_simulation, core_simulation};

fn simulate_core(args: &[&str]) -> Output {
    let mut program = Command::new(env!("CARGO_BIN_EXE_jepsen-sim"));
    program.arg("core").args(args).output().unwrap()
}

#[test]
fn ranges_and_the_usual_forms_of_durations_are_parsed() {
    let parse = |option, value| {
        let command = core_simulation::command::Args::augment_args(clap::Command::new("sim"));
        command.try_get_matches_from(["sim", option, value])
    };
    let parsed = parse("--seeds", "3..10").unwrap();
    assert_eq!(parsed.get_one::<Range<u64>>("seeds"), Some(&(3..10)));
    assert!(parse("--seeds", "3-10").is_err());
    let parsed = parse("--for", "1h30m").unwrap();
    let time_limit = parsed.get_one::<Duration>("at_most").copied();
    assert_eq!(time_limit, Some(Duration::from_secs(5_400)));
}

#[test]
fn the_command_for_the_core_plays_tier_a_and_says_what_plays_tier_b() {
    let output = simulate_core(&["--tier", "a", "--seed", "7"]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");

    let output = simulate_core(&["--tier", "b", "--seed", "7"]);
    assert_eq!(output.status.code(), Some(254), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("make sim"));
}

#[test]
fn a_build_without_simulated_disks_refuses_to_simulate_clusters() {
    use cluster_simulation::command::{Args, simulate};

    for [option, value] in [["--seed", "1"], ["--seeds", "1..3"], ["--scenario", "all"]] {
        let command = Args::augment_args(clap::Command::new("sim"));
        let parsed = command.try_get_matches_from(["sim", option, value]);
        let args = Args::from_arg_matches(&parsed.unwrap()).unwrap();
        let why = simulate(&args, None).unwrap_err();
        assert!(why.contains("make sim"), "{option}: {why}");
    }
}
