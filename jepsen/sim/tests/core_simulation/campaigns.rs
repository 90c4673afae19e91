//! Simulates random histories of the core: the seeds that failed before, and some hundred others.
//!
//! `SEED=n` tests a single seed, and `SEEDS=from..to` tests others.

use std::ops::Range;

use holdfast_sim::core_simulation::{
    Campaign, check_replays, describe_history, describe_seed, hunt, kept_seeds, play_seed,
    run_campaign, shrink,
};

/// The seeds from the environment, if there are any.
fn chosen_seeds() -> Option<Range<u64>> {
    if let Ok(seed) = std::env::var("SEED") {
        let seed: u64 = seed.parse().unwrap();
        return Some(seed..seed + 1);
    }
    let seeds = std::env::var("SEEDS").ok()?;
    let (from, to) = seeds.split_once("..").unwrap();
    Some(from.parse().unwrap()..to.parse().unwrap())
}

/// If the seed fails, this panics with the shortest history that still fails.
fn assert_valid(seed: u64) {
    let played = play_seed(seed);
    let Some(violation) = &played.violation else {
        return;
    };
    let events = shrink(&played);
    let (history, _) = describe_history(&events, played.replay_every);
    panic!(
        "{history}\nseed {seed} violates {violation}\nto repeat: SEED={seed} cargo test -p holdfast-sim --test core_simulation -- --include-ignored"
    );
}

#[test]
#[ignore = "slow; `make test-long` runs it, and `make sim-ci` plays the same seeds"]
fn seeds_that_failed_before_or_find_planted_bugs_are_valid() {
    let seeds = kept_seeds();
    assert!(seeds.len() > 30, "the files have too few seeds: {seeds:?}");
    seeds.into_iter().for_each(assert_valid);
}

#[test]
#[ignore = "slow; `make test-long` runs it"]
fn random_histories_violate_no_invariant_and_reach_every_state() {
    // The rarest state comes once in several hundred seeds. `make chaos` plays thousands, with an optimized program.
    let campaign = Campaign {
        seeds: chosen_seeds().unwrap_or(0..700),
        time_limit: None,
        threads: 2,
    };
    let result = run_campaign(&campaign, &|_| {});
    if let Some((seed, _)) = result.failed.first() {
        assert_valid(*seed);
    }
    assert_eq!(result.failed, []);
    let missing = result.coverage.missing();
    assert!(
        chosen_seeds().is_some() || missing.is_empty(),
        "never reached: {missing:?}"
    );
}

#[test]
fn the_same_log_gives_the_same_rows_replies_and_effects_with_any_restarts() {
    for seed in chosen_seeds().unwrap_or(1_000..1_050) {
        let result = check_replays(seed, &[1, 7, 64]);
        assert_eq!(result, Ok(()), "SEED={seed}");
    }
}

#[test]
fn a_hunt_for_a_violation_finds_nothing_without_a_planted_bug() {
    let result = hunt(&["S6".to_owned()], 0..20);
    assert_eq!((result.violated, result.seeds), (None, 20));
}

#[test]
fn a_seed_gives_the_same_history_each_time() {
    for seed in chosen_seeds().unwrap_or(0..30) {
        assert_eq!(describe_seed(seed), describe_seed(seed), "SEED={seed}");
    }
}
