//! Simulates random histories of the core, and checks the core after each log entry.
//!
//! A seed determines its whole history. `swarm` draws the configuration of the seed, `generator`
//! chooses what happens next, and `group` applies it. After each entry `invariants` checks commands,
//! replies and changed rows. `nodes` gives the same entries to the scheduling code of leaders. If a
//! seed fails, `shrink` shortens its history and `describe` prints the rest.

mod accounts;
mod campaign;
pub mod command;
mod coverage;
mod describe;
mod finish;
mod generator;
mod group;
mod hunt;
mod invariants;
mod node_events;
mod nodes;
mod recording_rows;
mod seeds;
mod shrink;
mod swarm;
mod violation;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use holdfast_scheduler::{
    apply::Applied,
    entry::{Body, Entry},
    ids::LogIndex,
    memory_indexes::MemoryIndexes,
};

pub use campaign::{Campaign, CampaignResult, processor_count, run_campaign};
pub use coverage::{Coverage, MILESTONES, Milestone};
pub use describe::{describe_history, describe_seed};
pub use group::AppliedEntry;
pub use hunt::{HuntResult, hunt};
pub use recording_rows::RecordingRows;
pub use seeds::{kept_seeds, seeds_file, seeds_in};
pub use shrink::shrink;
pub use swarm::Swarm;
pub use violation::{INVARIANTS, Violation};

use crate::dice::Dice;
use generator::Generator;
use group::{Checks, Group};
use nodes::{NodeEvent, Nodes};

/// Something that happens in a history.
#[derive(Debug, Clone)]
pub enum Event {
    Apply {
        /// An entry keeps its log index, even if `shrink` leaves out entries before it.
        index: LogIndex,
        entry: Arc<Entry>,
        /// If there is a number, the command panics at one of its reads. The number chooses which.
        panic_choice: Option<u64>,
    },
    /// The process restarts from a snapshot.
    Restart,
    /// A node, or a worker that is connected to it, does something that is not in the log.
    Node(NodeEvent),
}

/// The events so far, with the group and the nodes that they happened to.
#[derive(Debug)]
pub struct History {
    group: Group,
    nodes: Nodes,
    events: Vec<Event>,
}

impl History {
    fn new(group: Group) -> Self {
        Self {
            group,
            nodes: Nodes::default(),
            events: Vec::new(),
        }
    }

    pub fn events(&self) -> &[Event] {
        &self.events
    }

    pub fn log(&self) -> &[AppliedEntry] {
        &self.group.log
    }

    pub fn indexes(&self) -> &MemoryIndexes {
        self.group.indexes()
    }

    /// Plays an event. Only entries have replies and effects.
    fn play(&mut self, event: Event) -> Result<Arc<Applied>, Violation> {
        self.events.push(event.clone());
        match event {
            Event::Apply {
                index,
                entry,
                panic_choice,
            } => {
                let applied = self.group.apply(index, entry, panic_choice)?;
                let group = &mut self.group;
                let (rows, indexes) = (group.rows.rows(), &group.indexes);
                let result = self
                    .nodes
                    .apply(&applied.effects, rows, indexes, &mut group.coverage);
                result.map_err(|violation| violation.after(index))?;
                Ok(applied)
            }
            Event::Restart => {
                self.group.restart()?;
                let group = &mut self.group;
                let (rows, indexes) = (group.rows.rows(), &group.indexes);
                self.nodes.rebuild(rows, indexes, &mut group.coverage)?;
                Ok(no_replies())
            }
            Event::Node(event) => {
                let last = LogIndex(self.group.next_index().0.saturating_sub(1));
                let group = &mut self.group;
                let (rows, indexes) = (group.rows.rows(), &group.indexes);
                let result = self.nodes.play(&event, rows, indexes, &mut group.coverage);
                result.map_err(|violation| violation.after(last))?;
                Ok(no_replies())
            }
        }
    }
}

fn no_replies() -> Arc<Applied> {
    Arc::new(Applied {
        replies: Vec::new(),
        effects: Vec::new(),
    })
}

/// The history of a seed and its result.
#[derive(Debug)]
pub struct PlayedSeed {
    pub violation: Option<Violation>,
    /// What happened until the violation or the end.
    pub events: Vec<Event>,
    /// The number of commands that were applied.
    pub commands: u64,
    pub coverage: Coverage,
    /// The same as in [`Swarm`].
    pub replay_every: usize,
}

/// Plays the history of a seed.
pub fn play_seed(seed: u64) -> PlayedSeed {
    play_changed_seed(seed, |_| {})
}

/// Plays the history of a seed, and then lets every run end, whatever the seed says.
pub fn play_until_all_runs_end(seed: u64) -> PlayedSeed {
    play_changed_seed(seed, |swarm| swarm.finishes_all_runs = true)
}

fn play_changed_seed(seed: u64, change: impl FnOnce(&mut Swarm)) -> PlayedSeed {
    let mut dice = Dice::new(seed);
    let mut swarm = Swarm::draw(&mut dice);
    change(&mut swarm);
    let checks = Checks {
        full_check_every: swarm.full_check_every,
        encode_every: swarm.encode_every,
    };
    let replay_every = swarm.replay_every;
    let mut generator = Generator::new(dice, swarm, Group::new(checks));
    let result = catch_unwind(AssertUnwindSafe(|| generate_history(&mut generator)));
    let violation = violation_of(result);
    let group = &generator.history.group;
    PlayedSeed {
        violation,
        commands: count_commands(group),
        coverage: group.coverage.clone(),
        events: generator.history.events,
        replay_every,
    }
}

/// The violation with which a history ended. A panic is one as well.
fn violation_of(result: std::thread::Result<Result<(), Violation>>) -> Option<Violation> {
    match result {
        Ok(Ok(())) => None,
        Ok(Err(violation)) => Some(violation),
        Err(panic) => Some(Violation::new("harness", group::panic_message(&*panic))),
    }
}

fn generate_history(generator: &mut Generator) -> Result<(), Violation> {
    generator.begin()?;
    for _ in 0..generator.swarm.entries {
        generator.add_entry()?;
    }
    if generator.swarm.has_requests_and_streams() {
        generator.history.group.check_full_state()?;
        generator.add_second_part()?;
    }
    if generator.swarm.finishes_all_runs {
        generator.finish_all_runs()?;
    } else if generator.swarm.has_capacities() {
        generator.history.group.check_full_state()?;
        generator.add_part_with_capacities()?;
    } else if generator.swarm.has_overlaps() {
        generator.history.group.check_full_state()?;
        generator.add_part_with_overlaps()?;
    } else if generator.swarm.has_entities() {
        check_at_end(&generator.history.group, generator.swarm.replay_every)?;
        generator.add_part_with_entities()?;
    } else if generator.swarm.has_calling_worker() {
        generator.history.group.check_full_state()?;
        generator.add_part_with_calling_worker()?;
    }
    check_at_end(&generator.history.group, generator.swarm.replay_every)
}

fn check_at_end(group: &Group, replay_every: usize) -> Result<(), Violation> {
    group.check_full_state()?;
    if replay_every > 0 {
        group.check_replay(replay_every)?;
    }
    Ok(())
}

fn count_commands(group: &Group) -> u64 {
    let count = |body: &Body| match body {
        Body::Batch { commands, .. } => commands.len() as u64,
        Body::BecomeLeader(_) => 1,
    };
    group
        .log
        .iter()
        .map(|applied| count(&applied.entry.body))
        .sum()
}

/// Plays events again and makes every check after each of them.
pub fn replay(events: &[Event], replay_every: usize) -> (Option<Violation>, History) {
    let checks = Checks {
        full_check_every: 1,
        encode_every: 1,
    };
    let mut history = History::new(Group::new(checks));
    let result = catch_unwind(AssertUnwindSafe(|| {
        for event in events {
            history.play(event.clone())?;
        }
        check_at_end(&history.group, replay_every)
    }));
    (violation_of(result), history)
}

/// Checks that the log of a seed gives the same rows, replies and effects on a replica that
/// restarts after this many entries, for each of these numbers.
pub fn check_replays(seed: u64, restart_every: &[usize]) -> Result<(), Violation> {
    let (violation, history) = play_without_checks(seed);
    if let Some(violation) = violation {
        return Err(violation);
    }
    restart_every
        .iter()
        .try_for_each(|every| history.group.check_replay(*every))
}

/// Plays the history of a seed without the expensive checks.
pub fn play_without_checks(seed: u64) -> (Option<Violation>, History) {
    let mut dice = Dice::new(seed);
    let swarm = Swarm::draw(&mut dice);
    let checks = Checks {
        full_check_every: u32::MAX,
        encode_every: u32::MAX,
    };
    let mut generator = Generator::new(dice, swarm, Group::new(checks));
    let result = catch_unwind(AssertUnwindSafe(|| {
        generator.begin()?;
        (0..generator.swarm.entries).try_for_each(|_| generator.add_entry())?;
        if generator.swarm.has_requests_and_streams() {
            generator.add_second_part()?;
        } else if generator.swarm.has_overlaps() && !generator.swarm.finishes_all_runs {
            generator.add_part_with_overlaps()?;
        } else if generator.swarm.has_entities() && !generator.swarm.finishes_all_runs {
            generator.add_part_with_entities()?;
        }
        Ok(())
    }));
    (violation_of(result), generator.history)
}
