//! Reads runs that `holdfast run export` has written, so that workers can replay them.
//!
//! Payloads stay as they were recorded, because the worker computes digests of them.

mod entity;

use std::collections::BTreeMap;

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use holdfast_proto::{
    HIDDEN_TOKEN,
    v1::{self, intent, outcome},
};
use serde::Deserialize;
use serde_json::value::RawValue;

/// Why an exported run cannot be replayed.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The text is not an exported run.
    #[error("not a document of this release's `holdfast run export`: {0}")]
    Malformed(String),
    /// The export was made with `--redact`.
    #[error("it has no payloads; export the run without --redact")]
    Redacted,
    /// The inputs of the steps cannot be compared.
    #[error(
        "its steps have no digests; export the run with this release, and with an API key that may see payloads"
    )]
    NoDigests,
    /// A newer release has exported the run.
    #[error("unknown kind {0:?}; use the release that has exported the run, or a newer one")]
    UnknownKind(String),
}

#[derive(Deserialize)]
struct Export {
    redacted: bool,
    run: Run,
    journal: Vec<Row>,
    /// The digests of the arguments, by the numbers of the operations. Older exports have them only here.
    #[serde(default)]
    digests: BTreeMap<u32, String>,
    stored_state: Option<entity::StoredState>,
}

#[derive(Deserialize)]
struct Run {
    id: String,
    workflow: String,
    version: u32,
    input: Payload,
    entity: Option<entity::Description>,
}

/// A payload as it was recorded. None: the payload is `null`.
type Payload = Option<Box<RawValue>>;

#[derive(Deserialize)]
struct Row {
    seq: u32,
    delivery: Option<u32>,
    seen: Option<u32>,
    outcomes: Vec<Outcome>,
    /// Released nodes do not export this.
    items: Option<Items>,
    intents: Vec<Intent>,
    cancel: Option<String>,
}

/// Items of a map that have ended.
#[derive(Deserialize)]
struct Items {
    entry: u32,
    outcomes: Vec<Outcome>,
}

#[derive(Deserialize)]
struct Outcome {
    entry: u32,
    kind: String,
    value: Payload,
    #[serde(default)]
    code: String,
    #[serde(default)]
    message: String,
    #[serde(default)]
    attempts: u32,
    /// The name, the ID and the input of a request.
    #[serde(default)]
    request: String,
    #[serde(default)]
    request_id: String,
    input: Payload,
}

#[derive(Deserialize)]
struct Intent {
    entry: u32,
    scope: String,
    name: String,
    occurrence: u32,
    digest: Option<String>,
    kind: String,
    /// The input of a step or a child run, or of the first item of a map.
    input: Payload,
    /// The value of a view or a reply, or a recorded time or random value.
    value: Payload,
    refusal: Option<Refusal>,
    /// The pieces of a batch.
    pieces: Payload,
    /// The state with which a folded run begins again.
    state: Payload,
    /// The id of a child run.
    #[serde(default)]
    run_id: String,
    /// The number of items of a map.
    #[serde(default)]
    items: u32,
    key_name: Option<String>,
    target: Option<entity::Target>,
    /// The request that an entity begins.
    request: Option<entity::Request>,
}

#[derive(Deserialize)]
struct Refusal {
    code: String,
}

/// A payload that is not JSON.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Encoded {
    #[serde(rename = "$base64")]
    base64: String,
}

/// Reads a run as a node would send it to a worker for a replay. `HIDDEN_TOKEN` stands for the tokens of waits, which
/// exports do not contain.
///
/// # Errors
/// The document is not an exported run, or does not have everything that a replay needs.
pub fn read(document: &str) -> Result<v1::Drive, ExportError> {
    // Some editors write a byte order mark at the beginning of a file.
    let document = document.strip_prefix('\u{feff}').unwrap_or(document);
    let mut export: Export = serde_json::from_str(document)
        .map_err(|cause| ExportError::Malformed(cause.to_string()))?;
    if export.redacted {
        return Err(ExportError::Redacted);
    }
    for intent in export.journal.iter_mut().flat_map(|row| &mut row.intents) {
        let digest = export.digests.get(&intent.entry);
        intent.digest = intent.digest.take().or_else(|| digest.cloned());
    }
    let entity = entity::prepare(&mut export)?;
    let rows = export.journal.into_iter().map(Row::into_wire);
    Ok(v1::Drive {
        run: export.run.id,
        workflow: export.run.workflow,
        version: export.run.version,
        entity,
        input: bytes_of(export.run.input),
        rows: rows.collect::<Result<_, _>>()?,
        ..v1::Drive::default()
    })
}

impl Row {
    fn into_wire(self) -> Result<v1::JournalRow, ExportError> {
        let intents = self.intents.into_iter().map(Intent::into_wire);
        Ok(v1::JournalRow {
            seq: self.seq,
            delivery: self.delivery.unwrap_or_default(),
            seen: self.seen,
            outcomes: outcomes_to_wire(self.outcomes)?,
            items: self.items.map(Items::into_wire).transpose()?,
            intents: intents.collect::<Result<_, _>>()?,
            cancel: self.cancel.map(|message| v1::Failure {
                code: "CANCELLED".to_owned(),
                message,
            }),
            ..v1::JournalRow::default()
        })
    }
}

impl Items {
    fn into_wire(self) -> Result<v1::ItemOutcomes, ExportError> {
        Ok(v1::ItemOutcomes {
            entry: self.entry,
            outcomes: outcomes_to_wire(self.outcomes)?,
            done: 0,
        })
    }
}

fn outcomes_to_wire(outcomes: Vec<Outcome>) -> Result<Vec<v1::Outcome>, ExportError> {
    outcomes.into_iter().map(Outcome::into_wire).collect()
}

impl Outcome {
    fn into_wire(self) -> Result<v1::Outcome, ExportError> {
        use outcome::Kind;
        let (code, message) = (self.code, self.message);
        let kind = match self.kind.as_str() {
            "done" => Kind::Done(bytes_of(self.value)),
            "failed" => Kind::Failed(v1::StepFailed {
                code,
                message,
                attempts: self.attempts,
            }),
            "request" => Kind::Request(v1::ReceivedRequest {
                name: self.request,
                request_id: self.request_id,
                input: bytes_of(self.input),
                traceparent: String::new(),
            }),
            "fired" => Kind::Fired(v1::Empty {}),
            "timed_out" => Kind::TimedOut(v1::Empty {}),
            "cancelled" => Kind::Cancelled(v1::Failure { code, message }),
            _ => return Err(ExportError::UnknownKind(self.kind)),
        };
        Ok(v1::Outcome {
            entry: self.entry,
            kind: Some(kind),
        })
    }
}

impl Intent {
    /// Returns what a replay compares, and what it gives to the workflow function. A worker with a codec can restore
    /// the digest of an operation only if it also gets the payload.
    fn into_wire(self) -> Result<v1::Intent, ExportError> {
        use intent::Kind;
        let step = |input| v1::StepIntent {
            input: bytes_of(input),
            key_name: self.key_name.unwrap_or_default(),
            request: self.target.map(Into::into),
            ..v1::StepIntent::default()
        };
        let kind = match self.kind.as_str() {
            "step" | "child" | "map" | "reply" if self.digest.is_none() => {
                return Err(ExportError::NoDigests);
            }
            "step" => Kind::Step(step(self.input)),
            "child" => Kind::Child(v1::ChildIntent {
                run_id: self.run_id,
                input: bytes_of(self.input),
                ..v1::ChildIntent::default()
            }),
            "map" => Kind::Map(v1::MapIntent {
                step: Some(step(self.input)),
                items: self.items,
                ..v1::MapIntent::default()
            }),
            "timer" => Kind::Timer(v1::TimerIntent::default()),
            "wait" => Kind::Wait(v1::WaitIntent {
                token: HIDDEN_TOKEN.to_owned(),
                ..v1::WaitIntent::default()
            }),
            "receive" => Kind::Receive(v1::ReceiveIntent::default()),
            "reply" => Kind::Reply(v1::ReplyIntent {
                kind: Some(match self.refusal {
                    Some(Refusal { code }) => v1::reply_intent::Kind::Refusal(v1::Failure {
                        code,
                        message: String::new(),
                    }),
                    None => v1::reply_intent::Kind::Value(bytes_of(self.value)),
                }),
                ..v1::ReplyIntent::default()
            }),
            "emit" => Kind::Emit(v1::EmitIntent {
                pieces: bytes_of(self.pieces),
                ..v1::EmitIntent::default()
            }),
            "record" => Kind::Record(bytes_of(self.value)),
            "publish" => Kind::Publish(v1::PublishIntent {
                value: bytes_of(self.value),
                ..v1::PublishIntent::default()
            }),
            "set_attribute" => Kind::SetAttribute(v1::Attribute::default()),
            "withdraw" => Kind::Withdraw(v1::WithdrawIntent::default()),
            "handle" => Kind::Handle(v1::HandledRequest::default()),
            "undo_to" => Kind::UndoTo(0),
            "fold" => Kind::Fold(bytes_of(self.state)),
            // The end of the function, which a replay has to reach by itself.
            "complete" => Kind::Complete(Bytes::new()),
            "fail" => Kind::Fail(v1::Failure::default()),
            _ => return Err(ExportError::UnknownKind(self.kind)),
        };
        let digest = self.digest.as_deref().map_or(Ok(0), str::parse::<u64>);
        Ok(v1::Intent {
            entry: self.entry,
            key: Some(v1::StepKey {
                scope: self.scope,
                name: self.name,
                occurrence: self.occurrence,
            }),
            digest: digest
                .map_err(|cause| ExportError::Malformed(format!("invalid digest: {cause}")))?,
            kind: Some(kind),
        })
    }
}

/// The bytes that were recorded.
fn bytes_of(payload: Payload) -> Bytes {
    let Some(payload) = payload else {
        return Bytes::from_static(b"null");
    };
    // Serde would also read a list with one text, such as `["test"]`, as this struct.
    let object = Some(payload.get()).filter(|json| json.starts_with('{'));
    let encoded = object.and_then(|json| serde_json::from_str::<Encoded>(json).ok());
    let decoded = encoded.and_then(|encoded| BASE64_STANDARD.decode(encoded.base64).ok());
    decoded.map_or_else(|| Bytes::from(payload.get().to_owned()), Bytes::from)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn document(kind: &str, digest: Option<&str>) -> Value {
        json!({
            "version": "1.0.0", "redacted": false,
            "run": {
                "id": "order-1", "generation": 2, "workflow": "order", "version": 3, "status": "completed",
                "started": "2026-03-01T09:30:00Z", "input": 1.50,
            },
            "journal": [{
                "seq": 0, "at": "2026-03-01T09:30:00Z", "delivery": null, "seen": 0, "note": null, "cancel": null,
                "outcomes": [{ "entry": 0, "kind": "done", "value": { "$base64": "/w==" } }],
                "intents": [{
                    "entry": 1, "scope": "0", "name": "pay", "occurrence": 0, "digest": digest, "kind": kind,
                    "input": { "$base64": "AP8=" },
                }],
            }],
        })
    }

    #[test]
    fn an_exported_run_is_read_with_its_payloads_and_digests() {
        let drive = read(&document("step", Some("18446744073709551615")).to_string()).unwrap();
        assert_eq!((drive.run.as_str(), drive.version), ("order-1", 3));
        assert_eq!(drive.input, "1.5");
        let row = &drive.rows[0];
        assert_eq!((row.seen, row.intents[0].digest), (Some(0), u64::MAX));
        let output = outcome::Kind::Done(vec![0xff].into());
        assert_eq!(row.outcomes[0].kind, Some(output));
        let Some(intent::Kind::Step(step)) = &row.intents[0].kind else {
            panic!("{row:?} has no step");
        };
        assert_eq!(step.input, b"\0\xff".as_slice());
        let wait = read(&document("wait", None).to_string()).unwrap();
        let Some(intent::Kind::Wait(wait)) = &wait.rows[0].intents[0].kind else {
            panic!("{wait:?} does not wait");
        };
        assert_eq!(wait.token, HIDDEN_TOKEN);
    }

    #[test]
    fn an_older_export_has_its_digests_at_the_end() {
        let mut document = document("step", None);
        document["digests"] = json!({ "1": "7" });
        let drive = read(&format!("\u{feff}{document}")).unwrap();
        assert_eq!(drive.rows[0].intents[0].digest, 7);
    }

    #[test]
    fn a_document_that_cannot_be_replayed_says_why() {
        let mut redacted = document("step", Some("1"));
        redacted["redacted"] = true.into();
        for (document, expected) in [
            (redacted, "without --redact"),
            (document("step", None), "no digests"),
            (document("step", Some("x")), "invalid digest"),
            (document("dance", None), "unknown kind \"dance\""),
            (json!({ "rows": [] }), "missing field"),
        ] {
            let error = read(&document.to_string()).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
