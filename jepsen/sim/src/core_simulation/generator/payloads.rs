//! Large payloads: their parts, and the references that take their place.

use bytes::Bytes;
use holdfast_scheduler::{
    bounds,
    entry::{ClientCommand, StorePart},
    ids::PayloadId,
};

use super::{Generator, payload};

/// A payload with two parts. Here the parts are small.
pub(super) fn large_payload() -> PayloadId {
    let bytes = u32::try_from(bounds::PART_BYTES + 1);
    PayloadId {
        digest: 7,
        bytes: bytes.expect("a part is small"),
    }
}

impl Generator {
    /// The first or the second part of a payload. There is no third one. Most parts may come before their run.
    pub(super) fn store_part(&mut self) -> ClientCommand {
        let index = self.group().next_index().0;
        ClientCommand::StorePart(StorePart {
            run: self.random_run(),
            payload: large_payload(),
            number: *self.dice.pick(&[0, 0, 0, 1, 1, 1, 2]),
            bytes: payload("part"),
            of_client: !index.is_multiple_of(5),
        })
    }

    /// What a client sends, or a run returns. The dice do not decide whether it is large, so that fewer
    /// seeds change their meaning.
    pub(super) fn run_payload(&self, text: &str) -> Bytes {
        let index = self.group().next_index().0;
        if self.swarm.has_large_payloads() && index % 3 == 1 {
            large_payload().reference()
        } else {
            payload(text)
        }
    }

    /// What a step takes or returns. In some seeds it is sometimes large, and its parts may be missing.
    pub(super) fn step_payload(&mut self, text: &str) -> Bytes {
        if self.swarm.has_large_payloads() && self.dice.chance(15) {
            large_payload().reference()
        } else {
            payload(text)
        }
    }
}
