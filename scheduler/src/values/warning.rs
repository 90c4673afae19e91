//! Warnings on runs: which attribute, view or signal was left out, and why.

use std::collections::BTreeMap;

use crate::{
    bounds,
    entry::{HandledRequest, RequestReply},
    ids::{Name, RunId},
    values::step::truncated,
    values::{attribute::Attribute, dead_letter::is_mistake, run::Run, step::truncated_to},
};

/// Begins the name of a signal that was left out.
const SIGNAL: &str = "signal ";
/// Begins the name of signals that were still buffered when their run ended.
const UNREAD_SIGNAL: &str = "unread signal ";

/// The beginnings of what is left out, each with the code of its loss. All others have the code `LEFT_OUT`. Those without
/// a code lose nothing, or their losses are recorded with more details.
const LOSS_CODES: [(&str, Option<&str>); 12] = [
    (SIGNAL, Some("UNREADABLE_SIGNAL")),
    (UNREAD_SIGNAL, Some("UNREAD_SIGNAL")),
    ("reply to request ", Some("NO_REPLY")),
    ("reply of ", Some("UNSEEN_REPLY")),
    ("undo of ", Some("NOT_UNDONE")),
    ("earlier run ", Some("STARTED_AGAIN")),
    ("order of step ", Some("KEY_BY_POSITION")),
    ("request ", None),
    ("sent request ", None),
    ("move to v", None),
    ("cancellation", None),
    ("outcome of an old request", None),
];

/// Warns users that a run has left out a value that could not be stored or read, or an operation that its function
/// requested after the run was cancelled or had timed out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// For example `attribute coupon`. A run has one warning for each.
    pub left_out: String,
    pub reason: String,
}

impl Warning {
    /// Cuts both texts at `WARNING_TEXT_BYTES_MAX`.
    pub fn new(left_out: &str, reason: &str) -> Self {
        let cut = |text: &str| truncated_to(text, bounds::WARNING_TEXT_BYTES_MAX);
        Self {
            left_out: cut(left_out),
            reason: cut(reason),
        }
    }

    pub fn of_attribute(name: &str, reason: &str) -> Self {
        Self::new(&format!("attribute {name}"), reason)
    }

    pub fn too_many_attributes(name: &str) -> Self {
        let max = bounds::ATTRIBUTES_PER_RUN_MAX;
        Self::of_attribute(name, &format!("a run has at most {max} attributes"))
    }

    pub fn of_unreadable_signal(name: &Name, why: &str) -> Self {
        let reason = format!("its function cannot read it: {why}");
        Self::new(&format!("{SIGNAL}{name}"), &reason)
    }

    /// The warnings of a run that ends with these numbers of unread signals: one for each of the first names.
    pub fn of_unread_signals(counts: &BTreeMap<Name, u32>) -> Vec<Self> {
        let named = counts.len().min(bounds::WARNINGS_PER_RUN_MAX);
        let unnamed: u32 = counts.values().skip(named).sum();
        let warning = |((name, count), number): ((&Name, &u32), usize)| {
            let signals = if *count == 1 { "signal" } else { "signals" };
            let others = if number == named && unnamed > 0 {
                format!(", and {unnamed} with further names")
            } else {
                String::new()
            };
            let reason =
                format!("the run ended without reading {count} {signals} with this name{others}");
            Self::new(&format!("{UNREAD_SIGNAL}{name}"), &reason)
        };
        counts.iter().zip(1..=named).map(warning).collect()
    }

    pub fn of_unreadable_request(name: &Name, why: &str) -> Self {
        let reason = format!("it was refused, because its function cannot read it: {why}");
        Self::new(&format!("request {name}"), &reason)
    }

    /// The warning of an entity that has refused a request for a mistake in a program.
    pub fn of_refusal(request: &HandledRequest) -> Option<Self> {
        let Some(RequestReply::Refusal { code, message }) = &request.reply else {
            return None;
        };
        if !is_mistake(code) {
            return None;
        }
        let (id, traceback) = (&request.id, &request.traceback);
        let reason = format!("{id} was refused: [{code}] {message}\n{traceback}");
        Some(Self {
            left_out: format!("request {}", request.name),
            reason: truncated(reason.trim_end()),
        })
    }

    /// `verb` says how the function has ended.
    pub fn of_missing_reply(name: &Name, verb: &str) -> Self {
        let reason = format!("the function has received the request, and {verb} without a reply");
        Self::new(&format!("reply to request {name}"), &reason)
    }

    pub fn too_many_streams(name: &Name) -> Self {
        let max = bounds::STREAMS_PER_RUN_MAX;
        let reason = format!("a run has at most {max} streams");
        Self::new(&format!("stream {name}"), &reason)
    }

    pub fn of_unseen_reply(target: &RunId, name: &Name) -> Self {
        let reason = "it was handled after the function had stopped waiting for it, and has no undo; give it one, or use its own timeout";
        Self::new(&format!("reply of {target} to request {name}"), reason)
    }

    pub fn of_lasting_child(child: &RunId) -> Self {
        let reason = "a handler has detached this run, and its request was refused afterwards; use cx.start, which starts a run with the commit";
        Self::new(&format!("undo of {child}"), reason)
    }

    pub fn of_repeated_child(child: &RunId) -> Self {
        let reason = "a handler has detached it again, with new idempotency keys; use cx.start, which starts an ID only once";
        Self::new(&format!("earlier run {child}"), reason)
    }

    /// `repeated` is the first thing that the next attempt may do again.
    pub fn of_retried_child(child: &RunId, repeated: &str) -> Self {
        let reason = format!(
            "its next attempt has new idempotency keys, so {repeated} may happen twice; give it a key name"
        );
        Self::new(&format!("earlier run {child}"), &reason)
    }

    pub fn of_child_with_other_input(child: &RunId) -> Self {
        let reason = "the next attempt starts a child with another input, which has new idempotency keys, also under key names";
        Self::new(&format!("earlier run {child}"), reason)
    }

    pub fn of_key_by_position(step: &Name) -> Self {
        let reason = "a second try can tell its calls apart only by their order, so one may get the key of another; give it an input or a key name";
        Self::new(&format!("order of step {step}"), reason)
    }

    /// The code under which this warning is reported as a loss.
    pub fn loss_code(&self) -> Option<&'static str> {
        let known = LOSS_CODES
            .iter()
            .find(|(beginning, _)| self.left_out.starts_with(beginning));
        known.map_or(Some("LEFT_OUT"), |(_, code)| *code)
    }

    pub fn is_about_signal(&self) -> bool {
        self.signal().is_some() || self.left_out.starts_with(UNREAD_SIGNAL)
    }

    /// The name of the signal that the function could not read. `None` for all other warnings.
    pub fn signal(&self) -> Option<&str> {
        self.left_out.strip_prefix(SIGNAL)
    }
}

/// Adds the first warnings of a run. A workflow that leaves out the same value again and again gets one.
pub fn add_warnings(known: &mut Vec<Warning>, new: &[Warning]) {
    for warning in new {
        let is_known = known.iter().any(|known| known.left_out == warning.left_out);
        if !is_known && known.len() < bounds::WARNINGS_PER_RUN_MAX {
            known.push(warning.clone());
        }
    }
}

impl Run {
    pub fn add_warnings(&mut self, warnings: &[Warning]) {
        if self.entity.is_none() {
            return add_warnings(&mut self.warnings, warnings);
        }
        // An entity lives for years, so it keeps the newest ones.
        for warning in warnings {
            self.warnings
                .retain(|known| known.left_out != warning.left_out);
            if self.warnings.len() >= bounds::WARNINGS_PER_RUN_MAX {
                self.warnings.remove(0);
            }
            self.warnings.push(warning.clone());
        }
    }

    /// Adds the warnings about unread signals, also if the run has no room for other warnings.
    pub fn add_unread_signals(&mut self, counts: &BTreeMap<Name, u32>) {
        for warning in Warning::of_unread_signals(counts) {
            // A completed child ends again after it has undone its steps.
            self.warnings
                .retain(|known| known.left_out != warning.left_out);
            self.warnings.push(warning);
        }
    }

    /// Sets an attribute, or adds a warning if the run has no room for another one.
    pub fn set_attribute(&mut self, name: &Name, value: &Attribute) {
        let has_room = self.attributes.len() < bounds::ATTRIBUTES_PER_RUN_MAX;
        if has_room || self.attributes.contains_key(name) {
            self.attributes.insert(name.clone(), value.clone());
        } else {
            self.add_warnings(&[Warning::too_many_attributes(name.as_str())]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_texts_of_a_warning_are_cut_at_the_end_of_a_character() {
        let warning = Warning::new("view stage", &format!("x{}", "ä".repeat(200)));
        assert_eq!(warning.left_out, "view stage");
        assert_eq!(warning.reason, format!("x{}", "ä".repeat(99)));
    }
}
