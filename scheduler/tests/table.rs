//! Applies every event to every state of a run and of a step, and compares the results with reviewed tables.
//!
//! The tables are `runs.txt`, `steps.txt` and `overlaps.txt` in `table/`. A new state or event breaks the build or
//! a test until it has a scene. `UPDATE=1 cargo test -p holdfast-scheduler --test table` writes the
//! tables. Review every changed line.

#![allow(
    clippy::wildcard_imports,
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    clippy::unused_self,
    clippy::assigning_clones,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    dead_code,
    reason = "tests"
)]

/// Defines a function that returns the name of a variant, and the list of all names.
macro_rules! named {
    ($names:ident, $name_of:ident($type:ty), $($pattern:pat => $name:literal,)*) => {
        pub const $names: &[&str] = &[$($name),*];
        pub fn $name_of(value: &$type) -> &'static str {
            match value { $($pattern => $name,)* }
        }
    };
}

#[path = "stories/counted_rows.rs"]
#[allow(dead_code, reason = "the stories use the rest")]
mod counted_rows;
#[path = "table/entities.rs"]
mod entities;
#[path = "table/events.rs"]
mod events;
#[path = "table/overlaps.rs"]
mod overlaps;
#[path = "table/scene.rs"]
mod scene;
#[path = "table/scenes.rs"]
mod scenes;
#[path = "stories/story.rs"]
mod story;

use std::{collections::BTreeSet, fmt::Write as _};

use events::{COMMANDS, Event, attempts, command_name, event, events, outcomes};
use holdfast_scheduler::{
    entry::*,
    ids::*,
    reply::*,
    rows::TypedRows,
    time::{Millis, Timestamp},
    values::{
        run::{Mode, ResumeState, Run},
        step::{AttemptState, Attempts, Phase},
    },
    views::{self, AnyRun},
};
use scene::*;
use scenes::*;
use story::*;

named!(RUN_STATES, run_state((Option<&Mode>, Option<Status>)),
    (None, None) => "none",
    (Some(Mode::Scheduled { .. }), _) => "scheduled",
    (Some(Mode::Live), Some(Status::Ready)) => "ready",
    (Some(Mode::Live), Some(Status::Running)) => "running",
    (Some(Mode::Live), _) => "waiting",
    (Some(Mode::Undoing { .. }), _) => "undoing",
    (Some(Mode::Paused { resume_state: ResumeState::Scheduled { .. }, .. }), _) => "paused before its time",
    (Some(Mode::Paused { resume_state: ResumeState::Live, .. }), _) => "paused",
    (Some(Mode::Paused { resume_state: ResumeState::Undoing { .. }, .. }), _) => "paused while undoing",
    (Some(Mode::Quarantined { resume_state: ResumeState::Scheduled { .. }, .. }), _) => "quarantined before its time",
    (Some(Mode::Quarantined { resume_state: ResumeState::Live, .. }), _) => "quarantined",
    (Some(Mode::Quarantined { resume_state: ResumeState::Undoing { .. }, .. }), _) => "quarantined while undoing",
    (None, Some(Status::Completed)) => "completed",
    (None, Some(Status::Failed)) => "failed",
    (None, Some(Status::Cancelled)) => "cancelled",
    (None, Some(Status::Terminated)) => "terminated",
    (None, Some(Status::TimedOut)) => "timed out",
    (None, Some(Status::Scheduled | Status::Ready | Status::Running | Status::Waiting | Status::Paused
        | Status::Quarantined | Status::Undoing)) => "final and live at once",
);
/// Only a bug in Holdfast leads to the first state, and nothing to the second.
const UNREACHED: [&str; 2] = ["quarantined before its time", "final and live at once"];

named!(OUTCOMES, outcome_name(AttemptOutcome),
    AttemptOutcome::Done(_) => "done",
    AttemptOutcome::Retryable { .. } => "retryable",
    AttemptOutcome::Terminal { .. } => "terminal",
    AttemptOutcome::Throttled { .. } => "throttled",
    AttemptOutcome::Panicked(_) => "panicked",
    AttemptOutcome::Stopped => "stopped",
    AttemptOutcome::Absent => "absent",
    AttemptOutcome::Unsure(_) => "unsure",
);

named!(ATTEMPT_STATES, attempt_state_name(AttemptState),
    AttemptState::WaitingForLimit { .. } => "at its limit",
    AttemptState::Scheduled { .. } => "scheduled",
    AttemptState::Leased(_) => "leased",
    AttemptState::Backoff { .. } => "in backoff",
    AttemptState::Held => "held",
    AttemptState::Sent(_) => "sent",
);

/// What an attempt can be for.
const ATTEMPT_KINDS: [&str; 4] = ["local step", "step of a queue", "probe", "undo"];
/// Probes and undos have no limits. A request to another run counts as a step of a queue, and has no probe.
const IMPOSSIBLE: [(&str, &str); 4] = [
    ("probe", "at its limit"),
    ("undo", "at its limit"),
    ("local step", "sent"),
    ("probe", "sent"),
];

fn short_reply(reply: &Reply) -> String {
    match reply {
        Reply::Done => "done".into(),
        Reply::WrongEpoch => "wrong epoch".into(),
        Reply::NothingToDo => "nothing to do".into(),
        Reply::Started { created: true, .. } => "created".into(),
        Reply::Started { created: false, .. } => "exists".into(),
        Reply::Merged { .. } => "merged".into(),
        Reply::Changed(_) => "changed".into(),
        Reply::Attached { .. } => "attached".into(),
        Reply::Advanced(advanced) if advanced.grants.is_empty() => {
            format!("{:?}", advanced.outcome)
        }
        Reply::Advanced(advanced) => {
            format!("{:?}, {} granted", advanced.outcome, advanced.grants.len())
        }
        Reply::Reported(outcome) => format!("{outcome:?}"),
        Reply::Processed { count, .. } => format!("did {count}"),
        Reply::Deployed { .. } => "deployed".into(),
        Reply::LimitSet { .. } => "limit set".into(),
        Reply::Rejected(rejected) => {
            let text = format!("{rejected:?}");
            let end = text.find(|c: char| !c.is_alphanumeric());
            text[..end.unwrap_or(text.len())].to_owned()
        }
        Reply::Quarantined => "QUARANTINED".into(),
    }
}

/// Writes a line for each event that changes the run, and then a list of the events that do not.
fn write_scene(title: &str, scene: &Scene, events: &[Event], text: &mut String) {
    let before = scene.describe();
    writeln!(text, "\n## {title}: {before}").unwrap();
    let mut without_effect: Vec<String> = Vec::new();
    for (event, command) in events {
        let mut scene = scene.clone();
        // After this time all timers are due, so that the event `fire due` has an effect.
        scene.story.wait(120_000);
        let row = scene.live_run();
        let command = command(&scene);
        let reply = scene.apply(command);
        assert_ne!(reply, Reply::Quarantined, "{title}: {event}");
        let reply = short_reply(&reply);
        if scene.describe() == before && scene.live_run() == row {
            without_effect.push(format!("{event} ({reply})"));
        } else {
            writeln!(text, "{event:<22} {reply:<24} {}", scene.describe()).unwrap();
        }
    }
    let mut line = String::from("  nothing:");
    for item in without_effect {
        if line.len() + item.len() > 140 {
            writeln!(text, "{line}").unwrap();
            line = String::from("          ");
        }
        write!(line, " {item};").unwrap();
    }
    writeln!(text, "{}", line.trim_end_matches(';')).unwrap();
}

/// Compares a table with the reviewed one, line by line.
fn compare_with_reviewed(file: &str, text: &str) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/table");
    let path = format!("{folder}/{file}");
    if std::env::var("UPDATE").is_ok() {
        std::fs::create_dir_all(folder).unwrap();
        std::fs::write(&path, text).unwrap();
    }
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    let mut title = "";
    for (n, (found, expected)) in text.lines().zip(expected.lines()).enumerate() {
        if found.starts_with("##") {
            title = found;
        }
        assert_eq!(
            found,
            expected,
            "{file}:{} under {title}; if the change is intended: UPDATE=1 cargo test -p holdfast-scheduler --test table",
            n + 1
        );
    }
    assert_eq!(text.lines().count(), expected.lines().count(), "{file}");
}

#[test]
fn every_state_of_a_run_meets_every_event_as_reviewed() {
    let mut text = String::from(
        "Every state of a run x every event. A line: event, reply, the run after it. (attempts/failures)\n",
    );
    let events: Vec<Event> = events()
        .into_iter()
        .chain(attempts())
        .chain(entities::events())
        .collect();
    let mut states = BTreeSet::new();
    for (title, scene) in runs().into_iter().chain(entities::scenes()) {
        states.insert(scene.state());
        write_scene(title, &scene, &events, &mut text);
    }
    let expected = RUN_STATES.iter().filter(|state| !UNREACHED.contains(state));
    assert_eq!(states, expected.copied().collect());
    let scene = Scene::started();
    let sent = events
        .iter()
        .map(|(_, command)| command_name(&command(&scene)));
    assert_eq!(
        sent.collect::<BTreeSet<_>>(),
        COMMANDS.iter().copied().collect()
    );
    compare_with_reviewed("runs.txt", &text);
}

#[test]
fn every_state_of_a_step_meets_every_event_as_reviewed() {
    let mut text = String::from(
        "Every state of a step, a probe and an undo x every event. A line: event, reply, the run after it. (attempts/failures)\n",
    );
    let events: Vec<Event> = attempts()
        .into_iter()
        .chain(events())
        .chain(entities::events())
        .collect();
    let mut states = BTreeSet::new();
    for (title, scene) in steps().into_iter().chain(entities::sent_requests()) {
        states.insert(attempt_state(&scene));
        write_scene(title, &scene, &events, &mut text);
    }
    let all = ATTEMPT_KINDS
        .iter()
        .flat_map(|kind| ATTEMPT_STATES.iter().map(move |state| (*kind, *state)));
    let expected: BTreeSet<_> = all.filter(|state| !IMPOSSIBLE.contains(state)).collect();
    assert_eq!(states, expected);
    let outcomes: BTreeSet<_> = outcomes().iter().map(outcome_name).collect();
    assert_eq!(outcomes, OUTCOMES.iter().copied().collect());
    compare_with_reviewed("steps.txt", &text);
}

#[test]
fn runs_with_a_rule_for_overlaps_meet_every_event_as_reviewed() {
    let mut text = String::from(
        "Runs with a rule for overlaps x every event. A line: event, reply, the run after it. (attempts/failures)\n",
    );
    let events: Vec<Event> = overlaps::events().into_iter().chain(events()).collect();
    for (title, scene) in overlaps::scenes() {
        write_scene(title, &scene, &events, &mut text);
    }
    compare_with_reviewed("overlaps.txt", &text);
}

/// Returns what the attempt of a scene is for, and its state.
fn attempt_state(scene: &Scene) -> (&'static str, &'static str) {
    let run = scene.live_run().unwrap();
    let Some(step) = run.step(OperationNo(0)) else {
        let attempts = run.undos[0].attempts.as_ref().unwrap();
        return ("undo", attempt_state_name(&attempts.state));
    };
    let kind = match (step.phase, step.is_local()) {
        (Phase::Body, true) => "local step",
        (Phase::Body, false) => "step of a queue",
        (Phase::Probe, _) => "probe",
    };
    (kind, attempt_state_name(&step.attempts.state))
}
