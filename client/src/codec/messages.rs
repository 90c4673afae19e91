//! Applies the codec to the messages between a worker and a node.
//!
//! The digest of an operation is hidden as well. A replay compares it, so it can be restored: a mask is added that
//! follows from the place of the operation in its run.

use bytes::Bytes;
use holdfast_proto::v1::{self, attempt_outcome, intent, outcome, reply_intent};

use super::{Encoder, MARK, Payloads, check_encoded_size, is_encoded};
use crate::{
    digest::VALUE_BYTES_MAX,
    journal::{self, REPLY_TOO_LARGE},
};

impl Payloads {
    pub(crate) fn encode_advance(&self, advance: &mut v1::Advance) {
        let Some(encoder) = &self.0 else {
            return;
        };
        for result in &mut advance.results {
            encoder.encode_outcome(result.outcome.as_mut());
        }
        for intent in &mut advance.intents {
            let digest = intent.digest;
            encoder.encode_intent(&advance.run, intent);
            if intent.kind.as_mut().is_some_and(replace_if_too_large) {
                intent.digest = digest; // the replacement is not encoded
                advance.warnings.extend(journal::warning_of(intent));
            }
        }
    }

    /// Decodes the input and the journal of a run. Fails if the input or an operation cannot be decoded. Any other
    /// payload then stays as it is, and a function that reads it stops with an explanation. The journal keeps it for a
    /// worker with the right codec.
    pub(crate) fn decode_drive(&self, drive: &mut v1::Drive) -> Result<(), String> {
        self.decode_input(&mut drive.input)?;
        if let Some(entity) = &mut drive.entity {
            entity
                .state
                .iter_mut()
                .try_for_each(|part| self.decode_input(part))?;
            for request in &mut entity.requests {
                self.decode(&mut request.input);
            }
        }
        self.decode_rows(&drive.run, &mut drive.rows);
        check_operations(&mut drive.rows)
    }

    /// Decodes rows of the journal of a run.
    pub(crate) fn decode_rows(&self, run: &str, rows: &mut [v1::JournalRow]) {
        let Some(encoder) = &self.0 else {
            return;
        };
        for row in rows {
            let items = row.items.iter_mut().flat_map(|items| &mut items.outcomes);
            for outcome in row.outcomes.iter_mut().chain(items) {
                match &mut outcome.kind {
                    Some(outcome::Kind::Done(output)) => self.decode(output),
                    Some(outcome::Kind::Request(request)) => self.decode(&mut request.input),
                    _ => {}
                }
            }
            for intent in &mut row.intents {
                for payload in payloads_of_entity(intent) {
                    self.decode(payload);
                }
                let payload = intent.kind.as_mut().and_then(payload_of);
                if let Some(payload) = payload.filter(|payload| payload.first() == Some(&MARK)) {
                    self.decode(payload);
                    intent.digest ^= encoder.mask(run, intent.key.as_ref());
                }
            }
        }
    }
}

impl Encoder {
    fn encode_outcome(&self, outcome: Option<&mut v1::AttemptOutcome>) {
        let kind = outcome.and_then(|outcome| outcome.kind.as_mut());
        if let Some(attempt_outcome::Kind::Done(output)) = kind {
            self.encode(output);
        }
    }

    fn encode_intent(&self, run: &str, intent: &mut v1::Intent) {
        for payload in payloads_of_entity(intent) {
            self.encode(payload);
        }
        let payload = intent.kind.as_mut().and_then(payload_of);
        if let Some(payload) = payload.filter(|payload| !payload.is_empty()) {
            self.encode(payload);
            intent.digest ^= self.mask(run, intent.key.as_ref());
        }
    }

    /// Hides the digest of an operation, and restores it when it is applied again.
    fn mask(&self, run: &str, key: Option<&v1::StepKey>) -> u64 {
        let Some(key) = key else {
            return 0;
        };
        // No name contains a zero byte.
        let place = [run, key.scope.as_str(), key.name.as_str()].join("\0");
        self.digest_of(&[place.as_bytes(), &key.occurrence.to_le_bytes()])
    }
}

/// Replaces a reply or a batch that the codec has made too large, as if it had been too large before. Returns whether
/// it has done so.
fn replace_if_too_large(kind: &mut intent::Kind) -> bool {
    match kind {
        intent::Kind::Reply(reply) => {
            let Some(reply_intent::Kind::Value(value)) = &reply.kind else {
                return false;
            };
            let Err(message) = check_encoded_size("the reply", value, VALUE_BYTES_MAX) else {
                return false;
            };
            let code = REPLY_TOO_LARGE.to_owned();
            reply.kind = Some(reply_intent::Kind::Refusal(v1::Failure { code, message }));
        }
        intent::Kind::Emit(emit) => {
            let Err(reason) = check_encoded_size("it", &emit.pieces, VALUE_BYTES_MAX) else {
                return false;
            };
            *kind = journal::placeholder_of_label(&reason);
        }
        _ => return false,
    }
    true
}

/// Fails if an operation is still encoded. Its digest is hidden then, so the code would seem to have changed.
fn check_operations(rows: &mut [v1::JournalRow]) -> Result<(), String> {
    let intents = rows.iter_mut().flat_map(|row| &mut row.intents);
    let mut payloads = intents.filter_map(|intent| payload_of(intent.kind.as_mut()?));
    if payloads.any(|payload| is_encoded(payload)) {
        return Err("the journal was encoded by another codec".to_owned());
    }
    Ok(())
}

/// The payloads of the intents that begin and end requests. These have no digests.
fn payloads_of_entity(intent: &mut v1::Intent) -> Vec<&mut Bytes> {
    use v1::{commit_intent::State, handled_request::Outcome};
    let (requests, state) = match &mut intent.kind {
        Some(intent::Kind::Handle(request)) => (std::slice::from_mut(request), None),
        Some(intent::Kind::Commit(commit)) => (&mut commit.requests[..], commit.state.as_mut()),
        _ => return Vec::new(),
    };
    let mut payloads = Vec::new();
    if let Some(State::Whole(part) | State::Patch(part)) = state {
        payloads.push(part);
    }
    for request in requests {
        payloads.push(&mut request.input);
        payloads.extend(request.sends.iter_mut().map(|step| &mut step.input));
        if let Some(Outcome::Reply(reply)) = &mut request.outcome {
            payloads.push(reply);
        }
    }
    payloads
}

fn payload_of(kind: &mut intent::Kind) -> Option<&mut Bytes> {
    match kind {
        intent::Kind::Step(step) => Some(&mut step.input),
        intent::Kind::Child(child) => Some(&mut child.input),
        intent::Kind::Map(map) => map.step.as_mut().map(|step| &mut step.input),
        intent::Kind::Record(value) => Some(value),
        intent::Kind::Publish(publish) => Some(&mut publish.value),
        intent::Kind::Reply(reply) => match reply.kind.as_mut()? {
            reply_intent::Kind::Value(value) => Some(value),
            reply_intent::Kind::Refusal(_) => None,
        },
        intent::Kind::Emit(emit) => Some(&mut emit.pieces),
        intent::Kind::Fold(state) => Some(state),
        intent::Kind::Complete(output) => Some(output),
        intent::Kind::Timer(_)
        | intent::Kind::Wait(_)
        | intent::Kind::Receive(_)
        | intent::Kind::Fail(_)
        | intent::Kind::SetAttribute(_)
        | intent::Kind::Withdraw(_)
        | intent::Kind::Handle(_)
        | intent::Kind::Commit(_)
        | intent::Kind::UndoTo(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::codec::tests::{Inverted, WithSecondKey};

    const SECRET: &str = "\"secret\"";

    fn step(occurrence: u32) -> v1::Intent {
        v1::Intent {
            entry: occurrence,
            key: Some(v1::StepKey {
                scope: "0".to_owned(),
                name: "charge".to_owned(),
                occurrence,
            }),
            digest: 17,
            kind: Some(intent::Kind::Step(v1::StepIntent {
                step: "charge".to_owned(),
                input: SECRET.into(),
                ..Default::default()
            })),
        }
    }

    fn done() -> v1::AttemptOutcome {
        v1::AttemptOutcome {
            kind: Some(attempt_outcome::Kind::Done(SECRET.into())),
            traceback: String::new(),
            read_key: false,
        }
    }

    /// The journal row of a step, as a worker with the first key sends it.
    fn encoded_row(run: &str) -> v1::JournalRow {
        let mut advance = v1::Advance {
            run: run.to_owned(),
            intents: vec![step(0)],
            ..Default::default()
        };
        Payloads::with_codec(Inverted(1)).encode_advance(&mut advance);
        v1::JournalRow {
            intents: advance.intents,
            ..Default::default()
        }
    }

    #[test]
    fn a_journal_comes_back_as_the_worker_has_sent_it() {
        let payloads = Payloads::with_codec(Inverted(1));
        let run = "order-1".to_owned();
        let mut advance = v1::Advance {
            run: run.clone(),
            results: vec![v1::StepResult {
                outcome: Some(done()),
                ..Default::default()
            }],
            intents: vec![step(0), step(1)],
            ..Default::default()
        };
        payloads.encode_advance(&mut advance);
        let bytes = advance.encode_to_vec();
        assert!(!bytes.windows(6).any(|part| part == b"secret"));
        let [first, second] = &advance.intents[..] else {
            panic!("{advance:?}")
        };
        assert!(first.digest != 17 && first.digest != second.digest);
        let row = v1::JournalRow {
            intents: advance.intents,
            ..Default::default()
        };
        let mut drive = v1::Drive {
            run,
            rows: vec![row],
            ..Default::default()
        };
        payloads.decode_drive(&mut drive).unwrap();
        assert_eq!(drive.rows[0].intents, [step(0), step(1)]);
    }

    #[test]
    fn a_journal_from_before_a_new_key_has_the_same_digests() {
        let (first, second) = (Inverted(1), Inverted(2));
        let mut rows = [encoded_row("order-1")];
        let payloads = Payloads::with_codec(WithSecondKey { first, second });
        payloads.decode_rows("order-1", &mut rows);
        assert_eq!(rows[0].intents, [step(0)]);
    }

    #[test]
    fn a_journal_from_before_the_codec_stays_as_it_is() {
        let payloads = Payloads::with_codec(Inverted(1));
        let mut rows = [v1::JournalRow {
            intents: vec![step(0)],
            ..Default::default()
        }];
        payloads.decode_rows("order-1", &mut rows);
        assert_eq!(rows[0].intents, [step(0)]);
    }

    #[test]
    fn a_journal_of_another_codec_is_an_error_also_without_a_codec() {
        let drive = v1::Drive {
            rows: vec![encoded_row("")],
            ..Default::default()
        };
        for other in [Payloads::default(), Payloads::with_codec(Inverted(2))] {
            assert!(other.decode_drive(&mut drive.clone()).is_err());
        }
        let same = Payloads::with_codec(Inverted(1));
        assert!(same.decode_drive(&mut drive.clone()).is_ok());
    }

    #[test]
    fn an_input_of_another_codec_is_an_error_also_without_a_codec() {
        let mut input = Bytes::from(SECRET);
        let payloads = Payloads::with_codec(Inverted(1));
        payloads.encode("the input", &mut input).unwrap();
        for other in [Payloads::default(), Payloads::with_codec(Inverted(2))] {
            assert!(other.decode_input(&mut input.clone()).is_err());
        }
    }
}
