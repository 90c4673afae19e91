//! Tests of the simulation itself, and of properties that no single entry shows.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use holdfast_scheduler::{
    apply::apply,
    effect::Effect,
    entry::{Body, ClientCommand, Command, Entry},
    ids::{FeatureLevel, LogIndex},
    memory_indexes::MemoryIndexes,
    reply::Reply,
    rows::MemRows,
};
use holdfast_sim::core_simulation::{
    Event, Milestone, Violation, describe_history, play_seed, play_until_all_runs_end,
    play_without_checks, replay, shrink,
};

#[test]
fn a_leader_learns_all_ready_work_and_all_leases_from_effects_alone() {
    for seed in 0..40 {
        let (violation, history) = play_without_checks(seed);
        assert_eq!(violation, None, "SEED={seed}");
        let mut ready = BTreeMap::new();
        let mut leases = BTreeSet::new();
        let log = history.log().iter();
        for effect in log.flat_map(|entry| &entry.applied.effects) {
            match effect {
                Effect::Ready(work, waiting) => {
                    let needs = &waiting.class.needs;
                    ready.insert(work.clone(), needs.clone());
                }
                Effect::NotReady(work) => {
                    ready.remove(work);
                }
                Effect::LeaseBegan { work, fence, .. } => {
                    assert!(leases.insert((work.clone(), *fence)), "SEED={seed}");
                }
                Effect::LeaseEnded { work, fence, .. } => {
                    assert!(leases.remove(&(work.clone(), *fence)), "SEED={seed}");
                }
                _ => {}
            }
        }
        let indexes = history.indexes();
        let expected = indexes.ready.work().iter();
        let expected: BTreeMap<_, _> = expected
            .map(|(work, ready)| (work, ready.class.needs.clone()))
            .collect();
        assert_eq!(ready, expected, "SEED={seed}");
        let expected = indexes.leases.values().flat_map(BTreeMap::values);
        let expected: BTreeSet<_> = expected
            .map(|(work, lease)| (work.clone(), lease.fence))
            .collect();
        assert_eq!(leases, expected, "SEED={seed}");
    }
}

/// Whether a repetition of the command has the same effect as a single one.
fn is_idempotent(command: &ClientCommand) -> bool {
    // Without its session, an attach opens another one.
    !matches!(command, ClientCommand::Attach(attach) if attach.session.is_none())
}

#[test]
fn a_repeated_command_changes_nothing() {
    let mut repeated = 0;
    for seed in 0..40 {
        let (_, history) = play_without_checks(seed);
        let (mut rows, mut indexes) = (MemRows::default(), MemoryIndexes::default());
        let log = history.log().iter();
        for first in log.take_while(|entry| entry.panic_at_read.is_none()) {
            let (index, entry) = (first.index, &first.entry);
            apply(&mut rows, &mut indexes, index, entry).expect("it was applied before");
            if let Body::Batch { commands, .. } = &entry.body
                && let Some(Command::Client(command)) = commands.last()
                && is_idempotent(command)
            {
                let (mut rows_after, mut indexes) = (rows.clone(), indexes.clone());
                let later = LogIndex(index.0 + 1_000_000);
                let repetition = with_only_command(entry, command);
                let second = apply(&mut rows_after, &mut indexes, later, &repetition)
                    .expect("it was applied before");
                assert_eq!(rows_after, rows, "SEED={seed}, {index}: {command:?}");
                let reply = first.applied.replies.last();
                assert_same_advance(reply, second.replies.first(), seed);
                repeated += u32::from(!matches!(reply, Some(Reply::Rejected(_))));
            }
        }
    }
    assert!(repeated > 0, "no accepted command was repeated");
}

fn with_only_command(entry: &Entry, command: &ClientCommand) -> Entry {
    let mut entry = entry.clone();
    if let Body::Batch { commands, .. } = &mut entry.body {
        *commands = vec![Command::Client(command.clone())];
    }
    entry
}

fn assert_same_advance(first: Option<&Reply>, second: Option<&Reply>, seed: u64) {
    let Some(Reply::Advanced(first)) = first else {
        return;
    };
    let Some(Reply::Advanced(second)) = second else {
        panic!("SEED={seed}: the reply to a repeated Advance is {second:?}");
    };
    assert_eq!(second.number, first.number, "SEED={seed}");
    assert_eq!(second.outcome, first.outcome, "SEED={seed}");
    assert_eq!(second.deliveries, first.deliveries, "SEED={seed}");
}

#[test]
fn every_run_ends_once_workers_people_and_leaders_do_their_part() {
    let mut finished = 0;
    for seed in 0..50 {
        let played = play_until_all_runs_end(seed);
        assert_eq!(played.violation, None, "SEED={seed}");
        finished += played.coverage.count(Milestone::AllRunsFinished);
    }
    assert_eq!(finished, 50);
}

#[test]
fn a_replayed_history_has_the_same_result() {
    for seed in 0..40 {
        let played = play_seed(seed);
        let (violation, history) = replay(&played.events, played.replay_every);
        assert_eq!(violation, None, "SEED={seed}");
        assert_eq!(history.events().len(), played.events.len());
    }
}

/// Gives an entry a feature level that the core does not know, in place of a real bug.
#[test]
fn a_failing_history_is_shortened_and_described() {
    let mut played = play_seed(3);
    let half = played.events.len() / 2;
    let mut events = played.events.iter_mut().skip(half);
    let entry = events.find_map(|event| match event {
        Event::Apply { entry, .. } => Some(entry),
        Event::Restart | Event::Node(_) => None,
    });
    Arc::make_mut(entry.expect("the second half has an entry")).level = FeatureLevel(99);
    played.violation = Some(Violation::new("fault", "the level is unknown"));
    let events = shrink(&played);
    assert_eq!(events.len(), 1, "one entry is enough");
    let (text, violation) = describe_history(&events, 0);
    assert!(text.contains("needs feature level 99"), "{text}");
    let invariant = violation.map(|violation| violation.invariant);
    assert_eq!(invariant, Some("fault"));
}
