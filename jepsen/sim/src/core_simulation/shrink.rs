//! Shortens a failing history.
//!
//! It leaves out events, and then commands, as long as the same invariant is still violated.
//! Entries keep their log index, so fences, sessions and epochs keep their meaning in the rest.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use holdfast_scheduler::entry::{Body, Entry};

use super::{Event, PlayedSeed, replay};

const TIME_LIMIT: Duration = Duration::from_secs(60);

/// Returns the shortest history found that violates the same invariant.
///
/// If only the complete history shows the violation, nothing is left out.
pub fn shrink(played: &PlayedSeed) -> Vec<Event> {
    let Some(violation) = &played.violation else {
        return played.events.clone();
    };
    let end = Instant::now() + TIME_LIMIT;
    let still_fails = |events: &[Event]| {
        let (found, _) = replay(events, played.replay_every);
        found.is_some_and(|found| found.invariant == violation.invariant)
    };
    let mut events = played.events.clone();
    if !still_fails(&events) {
        return events;
    }
    events = remove_events(events, end, &still_fails);
    events = remove_commands(events, end, &still_fails);
    remove_events(events, end, &still_fails)
}

/// Tries to leave out large parts first, then smaller ones, and single events at last.
fn remove_events(
    mut events: Vec<Event>,
    end: Instant,
    still_fails: &impl Fn(&[Event]) -> bool,
) -> Vec<Event> {
    let mut part = events.len().div_ceil(2);
    while part > 0 {
        let mut from = events.len().saturating_sub(part);
        loop {
            if Instant::now() > end {
                return events;
            }
            let mut shorter = events.clone();
            shorter.drain(from..(from + part).min(events.len()));
            if still_fails(&shorter) {
                events = shorter;
            }
            if from == 0 {
                break;
            }
            from = from.saturating_sub(part);
        }
        part /= 2;
    }
    events
}

/// Tries to leave out single commands of entries.
fn remove_commands(
    mut events: Vec<Event>,
    end: Instant,
    still_fails: &impl Fn(&[Event]) -> bool,
) -> Vec<Event> {
    for at in 0..events.len() {
        let mut command = count_commands(&events[at]);
        while command > 0 && count_commands(&events[at]) > 1 && Instant::now() < end {
            command -= 1;
            let mut shorter = events.clone();
            shorter[at] = without_command(&events[at], command);
            if still_fails(&shorter) {
                events = shorter;
            }
        }
    }
    events
}

fn count_commands(event: &Event) -> usize {
    match event {
        Event::Apply { entry, .. } => match &entry.body {
            Body::Batch { commands, .. } => commands.len(),
            Body::BecomeLeader(_) => 0,
        },
        Event::Restart | Event::Node(_) => 0,
    }
}

fn without_command(event: &Event, command: usize) -> Event {
    let mut event = event.clone();
    if let Event::Apply { entry, .. } = &mut event {
        let mut shorter = Entry::clone(entry);
        if let Body::Batch { commands, .. } = &mut shorter.body {
            commands.remove(command);
        }
        *entry = Arc::new(shorter);
    }
    event
}
