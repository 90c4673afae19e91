//! Values that a workflow function records: times, random numbers, views, batches and attributes.

use std::collections::BTreeSet;

use bytes::Bytes;
use holdfast_proto::v1;
use serde::{Serialize, de::DeserializeOwned};

use super::WorkflowState;
use crate::{
    attribute::{self, ATTRIBUTES_MAX, Attribute},
    codec,
    digest::{self, Encoded},
    journal::{self, Digests, OperationKey},
    names, notice,
};

#[derive(Default)]
pub(super) struct Labels {
    /// The names of the attributes that the function has set.
    attributes: BTreeSet<String>,
    /// The views and attributes of which a value was left out. The log mentions each once.
    left_out: BTreeSet<String>,
}

impl WorkflowState {
    /// Records a value that the function created, such as the time, so that every replay gets the same one.
    pub(crate) fn record<T: Serialize + DeserializeOwned>(
        &self,
        name: &str,
        create: impl FnOnce() -> T,
    ) -> T {
        let key = self.next_key(&format!("cx.{name}"));
        let recorded = self
            .inner
            .borrow()
            .journal
            .intents
            .get(&key)
            .and_then(|intent| intent.value.clone());
        assert!(
            !recorded.as_deref().is_some_and(codec::is_encoded),
            "the recorded value of cx.{name} cannot be read: this worker does not have the codec that has encoded it"
        );
        if let Some(value) = recorded.and_then(|value| serde_json::from_slice(&value).ok()) {
            let empty = v1::intent::Kind::Record(Bytes::new());
            self.entry_of(&key, Digests::default(), empty);
            return value;
        }
        let value = create();
        let json = serde_json::to_vec(&value).expect("numbers, UUIDs and texts are always JSON");
        let record = v1::intent::Kind::Record(json.into());
        self.entry_of(&key, Digests::default(), record);
        value
    }

    /// Whether the journal has the value that the next call of `record` with this name returns.
    pub(crate) fn has_next_record(&self, name: &str) -> bool {
        let (inner, name) = (self.inner.borrow(), format!("cx.{name}"));
        let key = OperationKey {
            scope: inner.journal.scope(),
            occurrence: inner.keys.next_occurrence(&name),
            name,
        };
        inner.journal.intents.contains_key(&key)
    }

    pub(crate) fn publish<T: Serialize>(&self, view: &str, value: &T) {
        let key = self.next_key(&format!("view.{view}"));
        match self.encode_label(&key, view, value) {
            Ok(encoded) => {
                let digests = Digests::from(&encoded);
                let publish = v1::PublishIntent {
                    view: view.to_owned(),
                    value: encoded.json,
                };
                self.entry_of(&key, digests, v1::intent::Kind::Publish(publish));
            }
            Err(reason) => self.leave_out(&key, &reason),
        }
    }

    /// Adds a batch to a stream. `pieces` is a list.
    pub(crate) fn emit<T: Serialize>(&self, stream: &str, pieces: &T) {
        let key = self.next_key(&format!("stream.{stream}"));
        match self.encode_label(&key, stream, pieces) {
            Ok(encoded) => {
                let emit = v1::EmitIntent {
                    stream: stream.to_owned(),
                    pieces: encoded.json,
                };
                self.entry_of(&key, Digests::default(), v1::intent::Kind::Emit(emit));
            }
            Err(reason) => self.leave_out(&key, &reason),
        }
    }

    /// Encodes the value of a view or the pieces of a batch, or explains why this cannot be recorded.
    fn encode_label<T: Serialize>(
        &self,
        key: &OperationKey,
        name: &str,
        value: &T,
    ) -> Result<Encoded, String> {
        if !names::is_valid_name(name) {
            return Err(names::NAME_RULE.to_owned());
        }
        let hide = |cause: String| {
            let announce = |cause: String| self.announce_left_out(key, &cause);
            self.payloads.hide_cause(cause, announce)
        };
        let mut encoded = digest::encode(value).map_err(|cause| hide(cause.to_string()))?;
        encoded.loss = encoded.loss.take().map(hide);
        digest::check_recordable("it", &encoded)?;
        Ok(encoded)
    }

    /// Announces why a view is left out, if a codec hides it from the warning that the run gets.
    fn announce_left_out(&self, key: &OperationKey, cause: &str) {
        let inner = self.inner.borrow();
        // A replay finds again what the original execution has announced.
        if !inner.journal.is_replaying() && !inner.labels.left_out.contains(&key.name) {
            let (run, label) = (&self.run, &key.name);
            notice::warning(&format!("run {run} leaves out {label}: {cause}"));
        }
    }

    pub(crate) fn set_attribute(&self, name: &str, value: Attribute) {
        let key = self.next_key(&format!("attribute.{name}"));
        let checked = value
            .check(name)
            .and_then(|name| self.count_attribute(&name));
        if let Err(reason) = checked {
            return self.leave_out(&key, &reason);
        }
        let digest = digest::encode(&value).map_or(0, |encoded| encoded.digest);
        let set = v1::intent::Kind::SetAttribute(value.into_wire(name));
        self.entry_of(&key, digest, set);
    }

    fn count_attribute(&self, name: &str) -> Result<(), String> {
        let attributes = &mut self.inner.borrow_mut().labels.attributes;
        if attributes.len() >= ATTRIBUTES_MAX && !attributes.contains(name) {
            return Err(attribute::too_many());
        }
        attributes.insert(name.to_owned());
        Ok(())
    }

    /// Records the reason in place of a view, a batch or an attribute. These values are only displayed and searched,
    /// so a bad one must not stop the run. Every replay leaves it out as well. The run gets a warning: see
    /// `journal::warning_of`.
    pub(in crate::cx) fn leave_out(&self, key: &OperationKey, reason: &str) {
        let (run, label) = (&self.run, &key.name);
        let is_new = self
            .inner
            .borrow_mut()
            .labels
            .left_out
            .insert(label.clone());
        if is_new {
            tracing::warn!(run, label, reason, "left out, since it cannot be recorded");
        }
        let placeholder = journal::placeholder_of_label(reason);
        self.entry_of(key, Digests::default(), placeholder);
    }
}
