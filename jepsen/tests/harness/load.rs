//! Tests of the load: its calls follow from the seed, and its programs end by themselves.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use holdfast_jepsen::load::{
    Action, ApiClient, Clients, Generator, PlannedCall, Program, StepAction, WORKLOADS, Workload,
};
use holdfast_jepsen::records::{Call, HISTORY, Op, Outcome};
use holdfast_jepsen::store::JsonLines;
use holdfast_local::cluster::free_port;
use tokio::net::TcpListener;

fn calls(seed: u64, workload: &'static Workload, client: u32, count: usize) -> Vec<PlannedCall> {
    let mut generator = Generator::new(seed, workload, client, 5);
    (0..count).map(|_| generator.next_call()).collect()
}

fn mix() -> &'static Workload {
    Workload::by_name("mix").unwrap()
}

/// The run, the serial and the program of each start.
fn starts(calls: &[PlannedCall]) -> Vec<(String, u64, Program)> {
    let start = |planned: &PlannedCall| match &planned.call {
        Call::Start { run, serial, .. } => {
            let program = serde_json::from_str(planned.input.as_ref().unwrap()).unwrap();
            Some((run.clone(), *serial, program))
        }
        _ => None,
    };
    calls.iter().filter_map(start).collect()
}

#[test]
fn the_same_seed_makes_the_same_calls() {
    for workload in WORKLOADS {
        assert_eq!(calls(42, workload, 3, 100), calls(42, workload, 3, 100));
        assert_ne!(calls(42, workload, 3, 100), calls(43, workload, 3, 100));
        assert_ne!(calls(42, workload, 3, 100), calls(42, workload, 4, 100));
    }
}

#[test]
fn the_mix_contains_every_kind_of_call() {
    let calls = calls(1, mix(), 0, 2000);
    let kind = |planned: &PlannedCall| std::mem::discriminant(&planned.call);
    let kinds: HashSet<_> = calls.iter().map(kind).collect();
    assert_eq!(kinds.len(), 9);
}

#[test]
fn a_repeated_start_has_the_same_input_and_a_conflicting_one_another_serial() {
    let mut programs: BTreeMap<String, BTreeMap<u64, Program>> = BTreeMap::new();
    for (run, serial, program) in starts(&calls(7, mix(), 1, 800)) {
        assert_eq!(program.serial, serial);
        let of_run = programs.entry(run).or_default();
        let first = of_run.entry(serial).or_insert_with(|| program.clone());
        assert_eq!(*first, program);
    }
    let has_conflict = |programs: &BTreeMap<u64, Program>| programs.len() == 2;
    assert!(programs.values().any(has_conflict));
    assert!(programs.values().all(|programs| programs.len() <= 2));
}

fn collect_serials(action: &Action, serials: &mut Vec<u64>) {
    match action {
        Action::Step(step) => serials.push(step.serial),
        Action::Child { program, .. } => {
            serials.push(program.serial);
            for action in &program.actions {
                collect_serials(action, serials);
            }
        }
        Action::Parallel { actions } | Action::Settle { actions } | Action::Undo { actions } => {
            for action in actions {
                collect_serials(action, serials);
            }
        }
        Action::Race { actions, next } => {
            for action in actions {
                collect_serials(action, serials);
            }
            serials.extend(next.iter().map(|step| step.serial));
        }
        Action::Map { steps } => serials.extend(steps.iter().map(|step| step.serial)),
        Action::Large { step, .. } => serials.push(step.serial),
        Action::Wait { .. }
        | Action::Ask { .. }
        | Action::Sleep { .. }
        | Action::Fold
        | Action::Fail => {}
    }
}

#[test]
fn runs_steps_and_signals_never_share_a_serial() {
    for workload in WORKLOADS {
        let mut run_of_serial = BTreeMap::new();
        let mut signal_of_serial = BTreeMap::new();
        for client in 0..5 {
            let calls = calls(11, workload, client, 150);
            for (run, serial, program) in starts(&calls) {
                let mut serials = vec![serial];
                for action in &program.actions {
                    collect_serials(action, &mut serials);
                }
                for serial in serials {
                    let first = run_of_serial.entry(serial).or_insert_with(|| run.clone());
                    assert_eq!(*first, run, "serial {serial}");
                }
            }
            for planned in &calls {
                if let Call::Signal {
                    signal_id, serial, ..
                } = &planned.call
                {
                    assert!(!run_of_serial.contains_key(serial));
                    let first = signal_of_serial.entry(*serial);
                    assert_eq!(first.or_insert_with(|| signal_id.clone()), signal_id);
                }
            }
        }
    }
}

/// The longest time that an action takes without signals, in milliseconds, and the number of actions that it contains.
fn cost(action: &Action) -> (u64, u64) {
    let duration = |step: &StepAction| step.duration_ms * (1 + step.attempts.len() as u64);
    let costs = |actions: &[Action]| -> Vec<(u64, u64)> { actions.iter().map(cost).collect() };
    let count = |costs: &[(u64, u64)]| costs.iter().map(|(_, count)| count).sum::<u64>();
    match action {
        Action::Step(step) => (duration(step), 1),
        Action::Large { step, .. } => (duration(step), 2),
        Action::Map { steps } => {
            let longest = steps.iter().map(duration).max();
            let all: u64 = steps.iter().map(duration).sum();
            let ms = longest.unwrap_or_default() + all / 20; // the number of items in flight
            (ms, steps.len() as u64)
        }
        Action::Wait { timeout_ms, .. } | Action::Ask { timeout_ms, .. } => (*timeout_ms, 1),
        Action::Sleep { ms } => (*ms, 1),
        Action::Fold | Action::Fail => (0, 1),
        Action::Child {
            program: Program { actions, .. },
            ..
        }
        | Action::Undo { actions } => {
            let costs = costs(actions);
            let ms = costs.iter().map(|(ms, _)| ms).sum();
            (ms, 1 + count(&costs))
        }
        Action::Parallel { actions } | Action::Settle { actions } => {
            let costs = costs(actions);
            let longest = costs.iter().map(|(ms, _)| *ms).max();
            (longest.unwrap_or_default(), count(&costs))
        }
        Action::Race { actions, next } => {
            let costs = costs(actions);
            let shortest = costs.iter().map(|(ms, _)| *ms).min();
            let longest_next = next.iter().map(duration).max();
            let ms = shortest.unwrap_or_default() + longest_next.unwrap_or_default();
            (ms, 1 + count(&costs))
        }
    }
}

#[test]
fn every_program_ends_soon_by_itself() {
    for workload in WORKLOADS {
        for (run, _, program) in starts(&calls(5, workload, 0, 150)) {
            let costs: Vec<_> = program.actions.iter().map(cost).collect();
            let ms: u64 = costs.iter().map(|(ms, _)| ms).sum();
            let count: u64 = costs.iter().map(|(_, count)| count).sum();
            assert!(ms < 25_000, "{run} takes {ms} ms");
            assert!(count < 1000, "{run} has {count} actions");
        }
    }
}

#[test]
fn workloads_contain_the_actions_that_they_are_named_after() {
    let has = |name: &str, is_wanted: fn(&Action) -> bool| {
        let calls = calls(3, Workload::by_name(name).unwrap(), 0, 300);
        let starts = starts(&calls).into_iter();
        let mut actions = starts.flat_map(|(_, _, program)| program.actions);
        assert!(actions.any(|action| is_wanted(&action)), "{name}");
    };
    has("races", |action| matches!(action, Action::Race { .. }));
    has("races", |action| matches!(action, Action::Settle { .. }));
    has("races", |action| matches!(action, Action::Undo { .. }));
    has("children", |action| {
        matches!(action, Action::Child { detached: true, .. })
    });
    has("jobs", |action| matches!(action, Action::Large { .. }));
    has(
        "jobs",
        |action| matches!(action, Action::Step(step) if step.saves),
    );
    has(
        "priorities",
        |action| matches!(action, Action::Step(step) if step.is_queued),
    );
}

#[test]
fn short_programs_never_wait() {
    let mut generator = Generator::new(5, mix(), 0, 5).with_short_programs();
    let calls: Vec<PlannedCall> = (0..300).map(|_| generator.next_call()).collect();
    let starts = starts(&calls);
    assert!(!starts.is_empty());
    for (run, _, program) in starts {
        let ms: u64 = program.actions.iter().map(|action| cost(action).0).sum();
        assert!(ms < 500, "{run} takes {ms} ms");
    }
}

/// The outcome of one call to a node at this port, and the recorded operations.
async fn make_call(port: u16, call: Call) -> (Outcome, Vec<Op>) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(HISTORY);
    let nodes = Arc::new(move || vec![("n1".to_string(), format!("127.0.0.1:{port}"))]);
    let clients = Clients::new(nodes, JsonLines::open(&path).unwrap(), 1);
    let planned = PlannedCall {
        node: 0,
        call,
        input: None,
        needs_fresh_read: false,
    };
    let api = ApiClient::default();
    let result = clients.call(&api, 0, planned, &mut BTreeMap::new()).await;
    let history = std::fs::read_to_string(&path).unwrap();
    let operations = history
        .lines()
        .map(|line| serde_json::from_str(line).unwrap());
    (result.outcome, operations.collect())
}

fn cancel() -> Call {
    Call::Cancel {
        run: "r".to_string(),
        request: "q".to_string(),
    }
}

#[tokio::test]
async fn a_call_to_a_node_that_is_down_has_failed() {
    let (outcome, operations) = make_call(free_port().unwrap(), cancel()).await;
    assert_eq!(outcome, Outcome::Fail);
    assert_eq!(operations.len(), 1);
    let operation = &operations[0];
    assert_eq!(operation.outcome, Outcome::Fail);
    assert_eq!(operation.node, "n1");
    assert!(operation.t_inv <= operation.t_ret && operation.error.is_some());
}

#[tokio::test]
async fn after_a_broken_connection_a_change_is_unknown_and_a_read_has_failed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let breaking = tokio::spawn(async move {
        loop {
            drop(listener.accept().await.unwrap());
        }
    });
    assert_eq!(make_call(port, cancel()).await.0, Outcome::Info);
    let get = Call::Get {
        run: "r".to_string(),
        stale: false,
        at_least: None,
    };
    assert_eq!(make_call(port, get).await.0, Outcome::Fail);
    breaking.abort();
}

#[tokio::test]
async fn a_connection_on_which_a_call_has_timed_out_is_not_used_again() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (api, call) = (ApiClient::default(), cancel());
    let (first, _silent) = tokio::join!(api.call(&address, &call, None), listener.accept());
    assert_eq!(first.outcome, Outcome::Info);
    tokio::select! {
        second = api.call(&address, &call, None) => panic!("no new connection: {second:?}"),
        _ = listener.accept() => {}
    }
}
