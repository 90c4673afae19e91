//! Keeps the causes of errors from the cluster if they may contain a part of a value that a codec encrypts.

use std::{borrow::Cow, fmt};

use bytes::Bytes;

use super::WorkflowState;
use crate::{
    cx::changed_input::{ChangedField, changed_field},
    digest::{self, Encoded},
    notice,
};

/// The function requests the calls of a step in another order.
const OTHER_ORDER: &str = "the journal has this input for another call, so the function probably loops over a HashMap or a HashSet; use a BTreeMap or a BTreeSet";
const OTHER_VALUE: &str = "if its code was changed, register it as a new version; otherwise it depends on the clock, a random number or the order of a HashMap, so use cx.now(), cx.random() or a BTreeMap";
const OTHER_ORDER_IN_GUEST: &str = "the journal has this input for another call, so the function probably loops over a set; sort it first";
const OTHER_VALUE_IN_GUEST: &str = "if its code was changed, register it as a new version; otherwise it depends on the clock, a random number or the order of a set, so use cx.now(), cx.random() or a sorted list";
const NEW_FIELD: &str = "a new field fits only with the default that the type or the schema of the input gives it; pass another value only after cx.patched, or in a new version";
const DROPPED_FIELD: &str = "a field may be dropped or renamed only if it was empty; keep it until the runs that have recorded it have ended";
/// How much of an input an explanation shows, and how much of that comes before the first difference.
const SHOWN_BYTES: usize = 80;
const SHOWN_BEFORE: usize = 30;

impl WorkflowState {
    /// Explains why a replayed function requests an operation with another input than the recorded one.
    ///
    /// The inputs come last and in quotes, because nodes hide what texts quote from people who may not see payloads.
    pub(in crate::cx) fn explain_other_input(
        &self,
        is_other_call: bool,
        inputs: [&Bytes; 2],
    ) -> String {
        let field = changed_field(inputs[0], inputs[1]);
        let cause = match (is_other_call, &field, self.inner.borrow().guest.is_some()) {
            (true, _, false) => OTHER_ORDER,
            (true, _, true) => OTHER_ORDER_IN_GUEST,
            (false, Some(ChangedField::New(_)), _) => NEW_FIELD,
            (false, Some(ChangedField::Dropped(_)), _) => DROPPED_FIELD,
            (false, None, false) => OTHER_VALUE,
            (false, None, true) => OTHER_VALUE_IN_GUEST,
        };
        if inputs[0] == inputs[1] || inputs.iter().any(|input| input.is_empty()) {
            return cause.to_owned(); // the difference is elsewhere, such as in a later item of a map
        }
        // The keys of a dictionary are data, so the field is quoted too.
        let field = match field {
            Some(ChangedField::New(path)) => format!("the field `{path}` is new: "),
            Some(ChangedField::Dropped(path)) => format!("the field `{path}` is gone: "),
            None => String::new(),
        };
        let [recorded, requested] = excerpts(inputs.map(|input| String::from_utf8_lossy(input)));
        let quoted =
            format!("{field}the journal has `{recorded}`, the code requests `{requested}`");
        let quoted = self.hide_cause(format_args!("the inputs differ"), quoted);
        format!("{cause}; {quoted}")
    }

    /// Returns the cause of an error for a text that the cluster gets. `what` says what has failed.
    ///
    /// If a codec hides the cause, `announce_hidden_cause` writes it to the log. This is not done at once, because events
    /// are lost while a function is replayed.
    pub(crate) fn hide_cause(&self, what: fmt::Arguments<'_>, cause: String) -> String {
        self.payloads.hide_cause(cause, |cause| {
            let error = format!("{what}: {cause}");
            self.inner.borrow_mut().findings.hidden_cause = Some(error);
        })
    }

    /// Writes the last hidden cause to the log, because the function cannot continue.
    pub(crate) fn announce_hidden_cause(&self) {
        let hidden = self.inner.borrow_mut().findings.hidden_cause.take();
        if let Some(error) = hidden {
            let run = &self.run;
            notice::warning(&format!("run {run}: {error}"));
        }
    }

    /// Explains why the cluster cannot record a value that the function passes on.
    pub(crate) fn check_recordable(
        &self,
        what: fmt::Arguments<'_>,
        value: &Encoded,
        max: usize,
    ) -> Result<(), String> {
        digest::check_size_below(what, &value.json, max)?;
        match &value.loss {
            None => Ok(()),
            Some(loss) => Err(self.explain_unrecordable(what, loss)),
        }
    }

    pub(crate) fn explain_unrecordable(
        &self,
        what: fmt::Arguments<'_>,
        cause: &dyn fmt::Display,
    ) -> String {
        let what = format_args!("{what} cannot be recorded");
        let cause = self.hide_cause(what, cause.to_string());
        format!("{what}: {cause}")
    }
}

/// Cuts two texts to the part where they differ.
pub(crate) fn excerpts(texts: [Cow<'_, str>; 2]) -> [String; 2] {
    let pairs = texts[0].bytes().zip(texts[1].bytes());
    let same = pairs.take_while(|(one, other)| one == other).count();
    texts.map(|text| {
        let begin = text.floor_char_boundary(same.saturating_sub(SHOWN_BEFORE));
        let end = text.floor_char_boundary(begin + SHOWN_BYTES);
        let cut = |is_cut: bool| if is_cut { "…" } else { "" };
        let (before, after) = (cut(begin > 0), cut(end < text.len()));
        format!("{before}{}{after}", &text[begin..end])
    })
}
