//! Every workload of `holdfast bench` prints its measurements and costs.
//!
//! The tests do not judge how fast it is.

use std::process::Command;

use serde_json::Value;

use crate::support::RAFT_TIMES;

/// Runs a workload for one second on its own cluster and returns the lines that it printed.
fn bench(workload: &[&str], nodes: &str) -> Vec<Value> {
    bench_for(workload, nodes, "1")
}

fn bench_for(workload: &[&str], nodes: &str, secs: &str) -> Vec<Value> {
    let options = ["--local", nodes, "--secs", secs, "--warm-up", "0", "--json"];
    let output = Command::new(env!("CARGO_BIN_EXE_holdfast"))
        .arg("bench")
        .args(workload)
        .args(options)
        .envs(RAFT_TIMES) // which the nodes inherit
        .output()
        .unwrap();
    assert!(output.status.success(), "{workload:?}: {output:?}");
    let stdout = String::from_utf8(output.stdout).unwrap();
    let lines = stdout.lines();
    lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

fn number(measured: &Value, path: &str) -> f64 {
    let found = measured.pointer(path).and_then(Value::as_f64);
    found.unwrap_or_else(|| panic!("no {path} in {measured}"))
}

#[test]
fn every_workload_reports_throughput_latencies_and_costs() {
    let workloads: [&[&str]; 12] = [
        &["raft", "--conc", "8"],
        &["steps", "--steps", "3", "--conc", "4"],
        &["latency", "--rate", "20"],
        &["signals", "--conc", "4", "--pause-ms", "20"],
        &["requests", "--entities", "100", "--conc", "4"],
        &["requests", "--handlers", "--entities", "3", "--conc", "8"],
        &["timers", "--conc", "4", "--sleep-ms", "100"],
        &["payload", "--conc", "2", "--steps", "2"],
        &["fanout", "--conc", "1", "--steps", "10"],
        &["map", "--items", "50", "--in-flight", "10"],
        &["children", "--children", "20"],
        &["long", "--steps", "30", "--fold", "10"],
    ];
    for workload in workloads {
        let measured = &bench(workload, "1")[0];
        assert!(number(measured, "/runs_per_s") > 0.0, "{measured}");
        assert!(
            number(measured, "/p50_ms") <= number(measured, "/p99_ms"),
            "{measured}"
        );
        assert!(number(measured, "/errors").abs() < 0.5, "{measured}");
        assert!(number(measured, "/spent/cpu_us") > 0.0, "{measured}");
        let syncs = number(measured, "/spent/disks/0/syncs_per_s");
        assert!(syncs > 0.0, "{measured}");
        for stage in ["queued", "synced", "committed", "applied"] {
            let ms = number(measured, &format!("/spent/stages_ms/{stage}"));
            assert!(ms > 0.0, "{stage} of {workload:?}: {measured}");
        }
    }
}

#[test]
fn streams_reports_that_each_piece_has_arrived_once_and_the_bytes_that_are_stored() {
    let measured = &bench(&["streams", "--streams", "3", "--rate", "20"], "1")[0];
    let streams = &measured["streams"];
    let counts = ["pieces", "lost", "repeated"].map(|name| &streams[name]);
    assert_eq!(counts, [60, 0, 0], "{measured}");
    assert!(streams["rate_reached"].is_boolean(), "{measured}");
    for path in [
        "/p50_ms",
        "/spent/commits_per_s",
        "/streams/stored_bytes_per_piece",
    ] {
        assert!(number(measured, path) > 0.0, "{path}: {measured}");
    }
}

#[test]
fn repeats_are_reported_one_by_one_and_as_a_median() {
    let workload = ["steps", "--steps", "1", "--conc", "2", "--repeats", "3"];
    let measured = &bench(&workload, "1")[0];
    let repeats = measured["each"].as_array().unwrap().iter();
    let mut runs_per_s: Vec<f64> = repeats.map(|r| number(r, "/runs_per_s")).collect();
    runs_per_s.sort_by(f64::total_cmp);
    assert_eq!(runs_per_s.len(), 3);
    let median = number(measured, "/median/runs_per_s");
    assert!((runs_per_s[1] - median).abs() < 1e-9, "{measured}");
}

#[test]
fn scale_measures_each_part_of_a_growing_store_then_a_failover_and_then_the_removal_of_runs() {
    let workload = [
        "scale",
        "--finished",
        "60",
        "--waiting",
        "20",
        "--parts",
        "2",
    ];
    let lines = bench(&workload, "3");
    let names: Vec<&str> = lines.iter().filter_map(|l| l["bench"].as_str()).collect();
    let expected = [
        "scale 0 finished, 0 waiting",
        "scale",
        "scale 30 finished, 10 waiting",
        "scale",
        "scale 60 finished, 20 waiting",
        "scale",
        "scale",
        "scale",
    ];
    assert_eq!(names, expected);
    for part in 0..3 {
        assert!(number(&lines[part * 2], "/steps_per_s") > 0.0, "{lines:?}");
        let disk = number(&lines[part * 2 + 1], "/nodes/2/disk_bytes");
        assert!(disk > 0.0, "{lines:?}");
    }
    assert!(number(&lines[6], "/takeover_first_step_ms") > 0.0);
    assert!(number(&lines[6], "/restart_ready_ms") > 0.0);
    assert!(number(&lines[7], "/forgotten_s") > 0.0);
    assert!(number(&lines[7], "/nodes/0/disk_bytes") > 0.0);
}

#[test]
fn large_compares_latencies_with_an_empty_and_a_full_store_and_then_restarts_and_replaces_a_node() {
    let mut workload = vec!["large", "--finished", "60", "--waiting", "20"];
    workload.extend(["--bytes", "2000", "--rate", "20"]);
    let lines = bench(&workload, "3");
    let [empty, filled, full, ratio, restarted, replaced] = &lines[..] else {
        panic!("{lines:?}");
    };
    assert_eq!(empty["bench"], "large 0 finished, 0 waiting");
    assert_eq!(full["bench"], "large 60 finished, 20 waiting");
    assert!(number(filled, "/nodes/2/disk_bytes") > 60.0 * 2000.0);
    let expected = number(full, "/p99_ms") / number(empty, "/p99_ms");
    assert!((number(ratio, "/p99_ratio") - expected).abs() < 1e-6);
    assert!(number(restarted, "/stopped_ready_ms") > 0.0);
    assert!(number(restarted, "/killed_ready_ms") > 0.0);
    assert!(number(replaced, "/replaced_s") > 0.0);
    assert!(number(replaced, "/longest_run_ms") > 0.0);
}

#[test]
fn backlog_reports_the_spread_over_workers_the_turn_of_a_small_tenant_and_a_failover() {
    let args = "backlog --slow-runs 200 --step-ms 100 --runs 200";
    let lines = bench(&args.split(' ').collect::<Vec<_>>(), "3");
    let [spread, movable, backlog, small_tenant, draining, failover] = &lines[..] else {
        panic!("{lines:?}");
    };
    for part in [spread, movable] {
        // More than the ideal rate would mean that a worker has exceeded its capacity.
        assert!(number(part, "/percent_of_ideal") <= 100.0, "{part}");
    }
    assert!(number(backlog, "/rss_mib/2") > 0.0);
    // One run may have been on its way to the worker.
    assert!(
        number(small_tenant, "/steps_ahead") <= 1.0,
        "{small_tenant}"
    );
    assert!(draining["runs_per_s"].is_number());
    assert!(number(failover, "/urgent_ms") > 0.0);
}

#[test]
fn sleepers_reports_the_memory_of_waiting_runs_and_how_late_a_burst_of_timers_fires() {
    let lines = bench(&["sleepers", "--runs", "50", "--due", "20"], "1");
    let [waiting, burst] = &lines[..] else {
        panic!("{lines:?}");
    };
    assert!(number(waiting, "/nodes/0/rss_mib") > number(waiting, "/nodes/0/added_rss_mib"));
    assert_eq!(burst["early"], 0);
    let (fired, ended) = (
        number(burst, "/last_fired_ms"),
        number(burst, "/last_ended_ms"),
    );
    assert!(fired <= ended, "{burst}");
}

#[test]
fn backup_reports_its_time_its_sizes_and_the_load_without_and_with_it() {
    let lines = bench(&["backup", "--runs", "200"], "3");
    for load in &lines[..2] {
        assert!(number(load, "/p99_ms") > 0.0, "{lines:?}");
        assert!(number(load, "/errors").abs() < 0.5, "{lines:?}");
    }
    let made = &lines[2];
    for path in ["/backup_s", "/bytes", "/next_backup_s", "/restore_s"] {
        assert!(number(made, path) > 0.0, "{made}");
    }
    let (total, new) = (number(made, "/bytes"), number(made, "/next_new_bytes"));
    assert!(new < total, "{made}");
}

#[test]
fn events_compares_plain_starts_with_events_that_a_waiting_run_takes() {
    // Each caller sends one event of each kind.
    let lines = bench_for(&["events", "--keys", "5", "--conc", "4"], "1", "0");
    assert_eq!(lines.len(), 10);
    for line in &lines {
        let name = line["bench"].as_str().unwrap();
        let creates_runs = name.starts_with("start") || name.ends_with("first of a key");
        assert_eq!(
            line["merged_percent"],
            if creates_runs { 0.0 } else { 100.0 },
            "{line}"
        );
        assert!(number(line, "/events_per_s") > 0.0, "{line}");
        assert!(line["nodes_cpu_us"].is_number(), "{line}");
    }
}

#[test]
fn a_bad_deploy_is_measured_before_during_and_after_its_bug() {
    let phases = bench(&["bad-deploy", "--entities", "20", "--sends", "5"], "1");
    let names: Vec<&Value> = phases.iter().map(|phase| &phase["bench"]).collect();
    assert_eq!(names, ["right code", "bug", "rollback"]);
    assert!(number(&phases[2], "/requests_per_s") > 0.0);
}

#[test]
fn an_overload_is_measured_with_what_it_does_to_a_bystander() {
    let options = ["overload", "--load", "starts", "--times", "2", "--cpu", "0"];
    let measured = &bench_for(&options, "1", "2")[0];
    assert_eq!(measured["bench"], "overload starts x2");
    for figure in [
        "/best_per_s",
        "/most_mib",
        "/usual/p99_ms",
        "/under_load/p99_ms",
    ] {
        assert!(number(measured, figure) > 0.0, "{measured}");
    }
}

#[test]
fn another_program_can_offer_the_overload() {
    let sender = env!("CARGO_BIN_EXE_holdfast");
    let options = ["overload", "--sender", sender, "--times", "1", "--cpu", "0"];
    let measured = &bench_for(&options, "1", "1")[0];
    assert!(number(measured, "/completed_per_s") > 0.0, "{measured}");
}
