//! Lets a replay accept an input that differs from the recorded one only because its type has changed.
//!
//! Both inputs are read with today's type, and written again. They fit if the results are equal, and no value in which
//! the two differ gets lost on the way. The receiver then gets the same value from either one.
//!
//! Invariant: `Operation::take_changed_input` hides a mismatch from the journal, so its result must reach
//! `WorkflowState::check_input`.

mod items;
mod json;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use holdfast_proto::v1::intent;

use self::json::Json;
pub(super) use self::json::{ChangedField, changed_field};
use super::{
    StepBody, WorkflowState, builtin_steps, map_items::MapItems, operation::Operation,
    payloads::has_hidden_token,
};
use crate::{
    digest,
    journal::{self, Digests, Divergence},
    marks,
    names::Data,
};

/// The type that the code has for an input today.
#[derive(Clone, Copy)]
pub(super) struct InputType {
    /// Reads an input, and writes it again.
    reread: fn(&[u8]) -> Option<Bytes>,
    /// Does the same, but writes the numbers from which a digest is computed.
    widen: fn(&[u8]) -> Option<Bytes>,
}

impl InputType {
    pub(super) fn of<I: Data>() -> Self {
        Self {
            reread: |json| Some(digest::text(&marks::read::<I>(json).ok()?).ok()?.json),
            widen: |json| digest::widened(&marks::read::<I>(json).ok()?).ok(),
        }
    }
}

/// An operation that the code requests with another input than the journal has.
#[must_use]
pub(crate) struct ChangedInput {
    /// Of a map, these are the first items.
    pub(super) inputs: Inputs,
    /// What is reported unless the inputs fit.
    pub(super) divergence: Divergence,
    /// The requested items, if it is a map.
    items: Option<MapItems>,
    /// Whether a body on this worker gets the input. A closure has its own values.
    is_registered_step: bool,
    entry: u32,
    recorded_digest: u64,
    requested_digests: Digests,
    input_type: InputType,
}

pub(super) struct Inputs {
    pub(super) recorded: Bytes,
    pub(super) requested: Bytes,
}

impl Inputs {
    /// `reread` has the two after today's type has read and written them.
    fn fit(&self, reread: &Self) -> bool {
        let texts = [self, reread].map(|inputs| [&inputs.recorded, &inputs.requested]);
        let [[Some(recorded), Some(requested)], [Some(old), Some(new)]] =
            texts.map(|pair| pair.map(|text| Json::parse(text)))
        else {
            return false;
        };
        old == new
            && recorded.is_kept(Some(&requested), Some(&old))
            && requested.is_kept(Some(&recorded), Some(&new))
    }

    fn reread(&self, input_type: InputType) -> Option<Self> {
        Some(Self {
            recorded: (input_type.reread)(&self.recorded)?,
            requested: (input_type.reread)(&self.requested)?,
        })
    }
}

impl Operation {
    /// Call this before the operation starts. If only its input differs from the journal, it then starts as recorded.
    pub(super) fn take_changed_input(&mut self, items: Option<&MapItems>) -> Option<ChangedInput> {
        let input_type = self.input_type?;
        let (inner, kind) = (self.state.inner.borrow(), self.kind.as_ref()?);
        let journal = &inner.journal;
        if !journal.is_replaying() {
            return None;
        }
        let (recorded, name) = (journal.intents.get(&self.key)?, journal::kind_name(kind));
        let divergence = recorded.find_divergence(&self.key, name, self.digests)?;
        if recorded.kind != name
            || recorded.target != journal::Target::of(kind)
            || (journal.hides_tokens && has_hidden_token(kind))
        {
            return None;
        }
        Some(ChangedInput {
            inputs: Inputs {
                recorded: recorded.input.clone(),
                requested: journal::input_of(kind),
            },
            divergence,
            items: items.cloned(),
            is_registered_step: matches!(
                kind,
                intent::Kind::Step(step) if !step.inline || step.step == builtin_steps::SIGNAL
            ),
            entry: recorded.entry,
            recorded_digest: recorded.digest,
            requested_digests: std::mem::replace(&mut self.digests, recorded.digest.into()),
            input_type,
        })
    }
}

impl WorkflowState {
    /// Call this once the operation has started. Only a guest knows its types, so its function has to ask it.
    pub(super) fn check_input(&self, changed: ChangedInput) {
        if let Some(guest) = &mut self.inner.borrow_mut().guest {
            return guest.changed_inputs.push(changed);
        }
        let reread = self.convert(|| changed.inputs.reread(changed.input_type));
        self.settle_input(changed, reread.as_ref());
    }

    /// Gives an open operation its recorded input, so that one key has one body, or notes the divergence. `reread` is
    /// `None` if the type cannot read the inputs.
    pub(super) fn settle_input(&self, changed: ChangedInput, reread: Option<&Inputs>) {
        let fits = self.convert(|| {
            reread.is_some_and(|reread| changed.inputs.fit(reread))
                && self.restore_input(&changed).is_some()
        });
        if fits || self.inner.borrow().findings.has_diverged() {
            return;
        }
        let (mut divergence, inputs) = (changed.divergence, changed.inputs);
        let is_other_call = {
            let journal = &self.inner.borrow().journal;
            journal.has_other_call(&divergence.key, changed.requested_digests)
        };
        let inputs = [&inputs.recorded, &inputs.requested];
        divergence.cause = Some(self.explain_other_input(is_other_call, inputs));
        self.inner.borrow_mut().findings.diverge(divergence);
    }

    /// Returns `None` if the other items of a map are not the recorded ones.
    fn restore_input(&self, changed: &ChangedInput) -> Option<()> {
        let (step, entry) = (&changed.divergence.key.name, changed.entry);
        if let Some(requested) = &changed.items {
            let inputs = items::restore(changed, &requested.inputs)?;
            let items = MapItems {
                inputs,
                ..requested.clone()
            };
            self.inner.borrow_mut().attach(entry, None, Some(items));
        } else if changed.is_registered_step
            && let Some(body) = self.step_body(entry)
            && let Some(recorded) = (self.find_step_body)(step, changed.inputs.recorded.clone())
        {
            let body = StepBody {
                start: recorded.start,
                ..body
            };
            self.inner.borrow_mut().attach(entry, Some(body), None);
        }
        Some(())
    }
}
