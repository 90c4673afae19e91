//! Tests which readings of clocks cause a warning.

use super::*;

const HOUR_MS: u64 = 3_600_000;

/// A reading without a delay, if the clock of this node has this rate.
fn reading(round: u64, permille: u64) -> ClockReading {
    ClockReading {
        wall_ms: 1_000 * HOUR_MS + round * 2_000,
        asked_at_ms: round * 2 * permille,
        answered_at_ms: round * 2 * permille,
    }
}

/// The rounds, out of 30, after which the node warns. `read` gets the round and the number of another node.
fn warnings(others: u64, read: impl Fn(u64, u64) -> ClockReading) -> Vec<u64> {
    let mut rate = ClockRate::default();
    let warns = |round: &u64| {
        let readings = (0..others).map(|node| (NodeId(node), read(*round, node)));
        rate.record(readings.collect());
        rate.wrong_permille().is_some()
    };
    (0..30).filter(warns).collect()
}

#[test]
fn a_node_warns_only_if_its_rate_differs_by_more_than_a_tenth() {
    for permille in [910, 1_000, 1_100] {
        assert!(warnings(2, |round, _| reading(round, permille)).is_empty());
    }
    for permille in [500, 905, 1_105, 2_000] {
        let rounds = warnings(2, |round, _| reading(round, permille));
        assert_eq!(rounds, (6..30).collect::<Vec<_>>(), "{permille}");
    }
}

#[test]
fn a_node_warns_only_if_it_differs_from_most_other_nodes() {
    let warns = |others, differing| {
        let read = |round, node| reading(round, if node < differing { 1_500 } else { 1_000 });
        !warnings(others, read).is_empty()
    };
    assert!(warns(1, 1) && warns(4, 3));
    assert!(!warns(0, 0) && !warns(2, 1) && !warns(4, 2));
}

#[test]
fn wall_clocks_that_jump_and_a_suspended_machine_cause_no_warning() {
    for jump_ms in [-3_600_000, -500, 500, 3_600_000] {
        let rounds = warnings(2, |round, _| {
            let mut reading = reading(round, 1_000);
            let jumps = round.div_ceil(2).cast_signed();
            reading.wall_ms = reading.wall_ms.strict_add_signed(jumps * jump_ms);
            reading
        });
        assert!(rounds.is_empty(), "{jump_ms}: {rounds:?}");
    }
}

#[test]
fn delays_that_keep_growing_in_either_direction_cause_no_warning() {
    for percent_before_reading in [0, 50, 100] {
        let rounds = warnings(2, |round, _| {
            let delay_ms = 100 << round;
            let asked_at_ms = round * 2_000 + delay_ms;
            ClockReading {
                wall_ms: asked_at_ms + delay_ms * percent_before_reading / 100,
                asked_at_ms,
                answered_at_ms: asked_at_ms + delay_ms,
            }
        });
        assert!(rounds.is_empty(), "{percent_before_reading}: {rounds:?}");
    }
}

#[test]
fn one_slow_answer_does_not_interrupt_a_warning() {
    let rounds = warnings(2, |round, _| {
        let mut reading = reading(round, 1_200);
        if round == 15 {
            reading.answered_at_ms += 1_000;
        }
        reading
    });
    assert_eq!(rounds, (6..30).collect::<Vec<_>>());
}
