//! Tests of single parts of the simulations: the rows, the milestones, the swarm and the files of seeds.

use holdfast_scheduler::{
    ids::RunId,
    rows::{Key, ReadRows, Row, Rows},
};
use holdfast_sim::{
    cluster_simulation::command::kept_seeds,
    core_simulation::{Coverage, MILESTONES, Milestone, RecordingRows, Swarm, seeds_in},
    dice::Dice,
};

#[test]
fn an_injected_panic_happens_once_and_inside_the_savepoint() {
    let mut rows = RecordingRows::default();
    let key = Key::Run(RunId::from_stored("r"));
    rows.begin_entry();
    for _ in 0..3 {
        rows.get(&Key::Partition).expect("memory can be read");
    }
    rows.put(key, Row::Mark);
    assert_eq!(rows.reads_in_savepoint(), 2, "without the row of the group");
    rows.begin_entry();
    rows.panic_at_read(0);
    let panics = |rows: &RecordingRows| {
        let rows = std::panic::AssertUnwindSafe(rows);
        std::panic::catch_unwind(|| rows.get(&Key::Partition)).is_err()
    };
    assert!(!panics(&rows));
    assert!(panics(&rows));
    assert!(!panics(&rows));
}

#[test]
fn a_write_is_recorded_with_the_row_before_it() {
    let mut rows = RecordingRows::default();
    rows.put(Key::Partition, Row::Mark);
    rows.delete(Key::Partition);
    let existed: Vec<_> = rows
        .writes()
        .iter()
        .map(|write| write.before.is_some())
        .collect();
    assert_eq!(existed, [false, true]);
}

#[test]
fn milestones_that_were_never_reached_are_listed() {
    let mut coverage = Coverage::default();
    coverage.reach(Milestone::HeartbeatEchoed);
    let missing = coverage.missing();
    assert_eq!(missing.len(), MILESTONES.len() - 1);
    assert!(!missing.contains(&"a heartbeat echoed"));
}

#[test]
fn exactly_the_operations_with_a_weight_are_drawn() {
    let mut dice = Dice::new(7);
    let swarm = Swarm::draw(&mut dice);
    for (action, weight) in swarm.actions.iter().zip(&swarm.weights) {
        let is_drawn = (0..50_000).any(|_| swarm.next_action(&mut dice) == *action);
        assert_eq!(is_drawn, *weight > 0, "{action:?}");
    }
}

#[test]
fn only_lines_of_the_core_simulation_are_read() {
    let text = "# comment\na 17 S12: a signal was lost\nb 4 S1: x\na 99 W1: y\n";
    let seeds: Vec<(u64, &str)> = seeds_in(text).collect();
    assert_eq!(seeds, [(17, "S12: a signal was lost"), (99, "W1: y")]);
}

#[test]
fn only_lines_of_the_cluster_simulation_are_read() {
    let text = "# comment\n\nb 17 S1: lost\nb 4\na 3 another simulation\n";
    assert_eq!(kept_seeds(text), [17, 4]);
}
