//! Asks a guest to read and write changed inputs with its types, which the host does not know.

use bytes::Bytes;

use super::{Function, messages::ToGuest};
use crate::{
    cx::{
        builtin_steps::{Message, SIGNAL},
        changed_input::{ChangedInput, Inputs},
    },
    host::values::{Payload, Raw},
};

impl Function {
    /// Takes the changed inputs that the host has found while it has worked on this operation of the guest.
    pub(super) fn note_changed_inputs(&mut self, op: u64) {
        if let Some(guest) = &mut self.state.inner.borrow_mut().guest {
            let changed = guest.changed_inputs.drain(..);
            self.changed_inputs
                .extend(changed.map(|changed| (op, changed)));
        }
    }

    /// The driver waits for the guest meanwhile, so it sends nothing and starts no step.
    pub(super) async fn settle_changed_inputs(&mut self) {
        while let Some((op, changed)) = self.changed_inputs.pop_front() {
            let reread = Box::pin(self.reread(op, &changed)).await;
            self.state.settle_input(changed, reread.as_ref());
        }
    }

    async fn reread(&self, op: u64, changed: &ChangedInput) -> Option<Inputs> {
        let Inputs {
            recorded,
            requested,
        } = &changed.inputs;
        let is_signal = changed.divergence.key.name == SIGNAL;
        let value_of = |input: &[u8]| {
            let value = if is_signal {
                message_of(input)?.value
            } else {
                serde_json::from_slice(input).ok()?
            };
            Some(Payload(value))
        };
        let question = ToGuest::Reread {
            function: self.remote.id,
            op,
            inputs: vec![value_of(recorded)?, value_of(requested)?],
        };
        let [old, new]: [Payload; 2] = self.call::<Option<_>>(&question).await?;
        let with_value = |input: &[u8], Payload(value)| {
            let text = if is_signal {
                serde_json::to_vec(&Message {
                    value,
                    ..message_of(input)?
                })
            } else {
                serde_json::to_vec(&value)
            };
            text.ok().map(Bytes::from)
        };
        Some(Inputs {
            recorded: with_value(recorded, old)?,
            requested: with_value(requested, new)?,
        })
    }
}

/// The host puts the value of a signal into the input of a step of its own.
fn message_of(input: &[u8]) -> Option<Message<Raw>> {
    serde_json::from_slice(input).ok()
}
