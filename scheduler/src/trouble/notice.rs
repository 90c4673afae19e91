//! Writes the notice about a run as JSON.
//!
//! Its bytes are replicated state. So they depend neither on a library nor on the tables of Unicode, which both differ
//! between releases.

use std::fmt::Write;

use crate::{
    details,
    ids::{FeatureLevel, Name},
    levels,
    reply::End,
    time::Timestamp,
    values::{
        attribute::{Attribute, Attributes},
        loss::Loss,
        run::Mode,
        step::truncated_to,
    },
    views::{self, AnyRun, Summary},
};

const MESSAGE_BYTES_MAX: usize = 300;

pub(super) fn json(run: &AnyRun, now: Timestamp, level: FeatureLevel) -> String {
    let summary = run.summary();
    let status = summary.status.to_string().replace(' ', "_");
    let mut cause = Cause::of(run);
    if level >= levels::NOTICES_WITHOUT_DETAILS {
        cause.message = details::for_people(&cause.message).into_owned();
    }
    write_notice(&summary, &status, &cause, now)
}

pub(super) fn of_loss(run: &Summary, loss: &Loss) -> String {
    let status = if loss.dead_letters > 0 {
        "dead_letter"
    } else {
        "dropped"
    };
    let cause = Cause {
        step: loss.request.clone(),
        code: Some(loss.code.clone()),
        message: details::for_people(&loss.message).into_owned(),
    };
    write_notice(
        &Summary {
            version: loss.version,
            ..run.clone()
        },
        status,
        &cause,
        loss.last,
    )
}

fn write_notice(summary: &Summary, status: &str, cause: &Cause, now: Timestamp) -> String {
    let optional = |text: Option<&str>| text.map_or_else(|| "null".to_owned(), string);
    object([
        ("run_id", string(summary.id.as_str())),
        ("generation", summary.generation.to_string()),
        ("workflow", string(summary.workflow.as_str())),
        ("version", summary.version.to_string()),
        ("status", string(status)),
        ("at_unix_ms", now.0.to_string()),
        ("step", optional(cause.step.as_ref().map(Name::as_str))),
        ("code", optional(cause.code.as_deref())),
        ("message", string(&up_to_quote(&cause.message))),
        ("attributes", attributes(&summary.attributes)),
    ])
}

#[derive(Default)]
struct Cause {
    step: Option<Name>,
    code: Option<String>,
    message: String,
}

impl Cause {
    fn of(run: &AnyRun) -> Self {
        let mut errors = views::errors(run, false).into_iter();
        let (error, reason) = match run {
            AnyRun::Final(run) => match &run.end {
                End::TimedOut(activity) => (None, format!("timed out {activity}")),
                _ => (errors.next(), String::new()),
            },
            AnyRun::Live(run) => match &run.mode {
                Mode::Paused { reason, .. } => {
                    let held = run.failing().position(|(_, attempts)| attempts.is_held());
                    (held.and_then(|nth| errors.nth(nth)), reason.to_string())
                }
                Mode::Quarantined { evidence, .. } => (None, evidence.to_string()),
                Mode::Scheduled { .. } | Mode::Live | Mode::Undoing { .. } => (None, String::new()),
            },
        };
        match error {
            Some(error) => Self {
                step: error.step,
                code: error.code,
                message: error.message,
            },
            None => Self {
                message: reason,
                ..Self::default()
            },
        }
    }
}

/// What a message quotes may be a part of a payload. This cuts no later than `cause::first_quote`.
fn up_to_quote(message: &str) -> String {
    let message = truncated_to(message, MESSAGE_BYTES_MAX);
    let is_apostrophe = |at: usize, mark| {
        mark == "'" && message[..at].ends_with(|c: char| c.is_ascii_alphanumeric())
    };
    let quote = message
        .match_indices(['"', '`', '\''])
        .find(|(at, mark)| !is_apostrophe(*at, *mark));
    quote.map_or_else(|| message.clone(), |(at, _)| format!("{}…", &message[..at]))
}

fn attributes(attributes: &Attributes) -> String {
    object(attributes.iter().map(|(name, value)| match value {
        Attribute::Text(text) => (name.as_str(), string(text)),
        Attribute::Flag(_) | Attribute::Number(_) => (name.as_str(), value.to_string()),
    }))
}

/// The values are JSON already.
fn object<'a>(fields: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let fields = fields
        .into_iter()
        .map(|(name, value)| format!("{}:{value}", string(name)));
    format!("{{{}}}", fields.collect::<Vec<_>>().join(","))
}

fn string(text: &str) -> String {
    let mut json = String::from('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => json.extend(['\\', character]),
            '\0'..' ' => write!(json, "\\u{:04x}", u32::from(character)).expect("a text can grow"),
            _ => json.push(character),
        }
    }
    json + "\""
}
