//! Commands that need no cluster.

use std::{
    io::{BufRead, BufReader},
    process::Stdio,
};

use crate::support::{CommandOutput, call_args, holdfast};

#[test]
fn a_command_without_a_node_soon_says_what_it_waits_for() {
    let mut command = holdfast(&["--endpoints", "127.0.0.1:1", "run", "list"]);
    let mut waiting = command.stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(waiting.stderr.take().unwrap()).lines();
    let line = lines.next().unwrap().unwrap();
    waiting.kill().unwrap();
    waiting.wait().unwrap();
    assert!(line.contains("127.0.0.1:1: Connection refused"), "{line}");
    assert!(
        line.contains("trying again for about 20 s. `holdfast config explain`"),
        "{line}"
    );
}

#[test]
fn a_time_in_an_unknown_time_zone_is_refused() {
    for zone in ["CET-1CEST", "Europe/Atlantis"] {
        let mut command = holdfast(&["run", "start", "order", "x", "--at", "2100-01-05T10:00"]);
        let output = command.env("TZ", zone).output().unwrap();
        let refusal = format!("the time zone TZ={zone} is unknown");
        CommandOutput::of(&output).exits_with(2, &[&refusal]);
    }
}

#[test]
fn a_flag_or_a_command_that_other_programs_have_gets_a_tip() {
    for (typed, tip) in [
        ("run list --json", "tip: for JSON, use '-o json'"),
        (
            "start order",
            "tip: did you mean 'holdfast run start', 'holdfast batch start'?",
        ),
        ("list", "'holdfast run list', 'holdfast step list'"),
        ("run show -dash-7", "use '-- -dash-7'"),
        ("limit set erp --concurrency -1", "need a positive number"),
        ("run list --since -2h", "use \"2h ago\""),
        (
            "schedule edit daily",
            "\n\n  tip: to change a schedule, use 'holdfast schedule update'\n\n",
        ),
        ("cluster remove n1", "tip: type a whole number"),
        (
            "cluster set retention.completed 3d",
            "tip: type KEY=VALUE without spaces",
        ),
        (
            "run start hello --wait world",
            "tip: type the input of the run before --wait",
        ),
    ] {
        let args: Vec<&str> = typed.split(' ').collect();
        call_args(&args).exits_with(2, &[tip]);
    }
}

#[test]
fn an_error_about_arguments_names_variables_only_if_they_are_the_cause() {
    let call = |args: &[&str], output: &str| {
        let mut command = holdfast(args);
        command.env("HOLDFAST_ENDPOINTS", "127.0.0.1:1");
        let command = command.env("HOLDFAST_OUTPUT", output);
        CommandOutput::of(&command.output().unwrap())
    };
    call(&["run"], "").exits_with(2, &["<COMMAND>\n\n  start "]);
    call(&["run", "show"], "").exits_with(2, &["Usage: holdfast run show <ID>\n"]);
    call(&["run", "list"], "yaml").exits_with(2, &["tip: this is the variable HOLDFAST_OUTPUT"]);
}

#[test]
fn completions_and_manual_pages_are_generated() {
    for (shell, text) in [
        ("bash", "complete -o nospace"),
        ("zsh", "#compdef holdfast"),
        ("fish", "complete --keep-order"),
    ] {
        call_args(&["completions", shell]).exits_with(0, &[text, "HOLDFAST_COMPLETE"]);
    }
    let folder = tempfile::tempdir().unwrap();
    let pages = folder.path().join("man1").display().to_string();
    call_args(&["man", &pages]).exits_with(0, &[]);
    let page = std::fs::read_to_string(format!("{pages}/holdfast-run-start.1")).unwrap();
    assert!(page.contains(".TH"), "{page}");
    assert!(page.contains("Start no earlier than this"), "{page}");
}

#[test]
fn settings_of_a_node_are_checked_and_printed_with_their_source() {
    let serve = ["serve", "--node-id", "1"];
    let call = |args: &[&str]| call_args(&[&serve[..], args].concat());
    call(&["--check-config"]).exits_with(0, &["Settings are valid"]);
    call(&["--check-config", "--set", "advertise.api=0.0.0.0:7300"])
        .exits_with(2, &["no other machine can connect to it"]);
    call(&["--dump-config"]).exits_with(0, &["id = 1  # flag", "term = \"5s\"  # default"]);
    call(&["--set", "lease.trem=9s", "--set", "disk.soft=400"])
        .exits_with(2, &["did you mean lease.term?", "disk.soft"]);
}

#[test]
fn a_variable_of_a_setting_with_one_underscore_is_refused_with_its_right_name() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().to_str().unwrap();
    for args in [
        &["serve", "--node-id", "1", "--check-config"][..],
        &["serve-folder", folder, "--folder-idle", "1ms"],
    ] {
        let output = holdfast(args).env("HOLDFAST_LEASE_TERM", "9s").output();
        CommandOutput::of(&output.unwrap()).exits_with(2, &["HOLDFAST_LEASE__TERM"]);
    }
}
