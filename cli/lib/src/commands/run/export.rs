//! `holdfast run export`: prints a run with its journal as one JSON document, to keep or to share.

use std::collections::BTreeMap;

use holdfast::wire;
use holdfast_proto::resources::{entities::EntityState, journal::JournalRow, runs::Run};
use serde::Serialize;
use serde_json::{Value, json};

use super::redact::Redactor;
use crate::{
    commands::run_id::AnyRun,
    json,
    output::{self, Failure, Format},
};

#[derive(Serialize)]
struct Document {
    version: &'static str,
    redacted: bool,
    run: Run,
    journal: Vec<JournalRow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stored_state: Option<EntityState>,
    /// Test kits that compare the arguments of operations read the digests here.
    digests: BTreeMap<u32, String>,
}

pub(crate) async fn export(run: &AnyRun, redact: bool, format: Format) -> Result<(), Failure> {
    let description = run.describe_with_input().await?;
    let rows = run.journal(!redact).await?;
    // A document has no table.
    let format = match format {
        Format::Jsonl => Format::Jsonl,
        Format::Table | Format::Json | Format::Id => Format::Json,
    };
    if redact {
        output::print_item(format, run.id(), &json::Sorted(redacted(description, rows)));
    } else {
        let is_entity = description.entity.is_some();
        let mut document = document(description, rows);
        if is_entity {
            document.stored_state = Some(run.raw_state().await?.into());
        }
        output::print_item(format, run.id(), &json::Sorted(document));
    }
    Ok(())
}

fn document(run: wire::RunDescription, rows: Vec<wire::JournalRow>) -> Document {
    let intents = rows.iter().flat_map(|row| &row.intents);
    let digests = intents.map(|intent| (intent.entry, intent.digest.to_string()));
    Document {
        version: env!("CARGO_PKG_VERSION"),
        redacted: false,
        digests: digests.collect(),
        run: run.into(),
        stored_state: None,
        journal: rows.into_iter().map(JournalRow::from).collect(),
    }
}

/// The document without anything that may have come from data. The journal is requested without payloads.
fn redacted(mut run: wire::RunDescription, mut rows: Vec<wire::JournalRow>) -> Value {
    run.input.clear();
    run.output.clear();
    run.open.iter_mut().for_each(|step| step.saved.clear());
    run.undos.iter_mut().for_each(|undo| undo.saved.clear());
    for intent in rows.iter_mut().flat_map(|row| &mut row.intents) {
        intent.digest = 0; // it could confirm a guess of the input
    }
    let mut document = json!(Document {
        redacted: true,
        digests: BTreeMap::new(),
        ..document(run, rows)
    });
    Redactor::default().redact(&mut document);
    document
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redacted_document_has_no_data_of_users() {
        let attribute = || wire::Attribute {
            name: "secret".to_owned(),
            value: Some(wire::attribute::Value::Text("secret".to_owned())),
        };
        let unreadable =
            "its function cannot read it: invalid type: string \"secret\", expected u32";
        let run = wire::RunDescription {
            summary: Some(wire::RunSummary {
                attributes: vec![attribute()],
                serial_key: "secret".to_owned(),
                tenant: "secret".to_owned(),
                ..Default::default()
            }),
            input: b"\"secret\"".as_slice().into(),
            output: b"\"secret\"".as_slice().into(),
            open: vec![wire::OpenStep {
                saved: b"\"secret\"".as_slice().into(),
                ..Default::default()
            }],
            undos: vec![wire::OwedUndo {
                saved: b"\"secret\"".as_slice().into(),
                ..Default::default()
            }],
            answers: vec![wire::Answer {
                by: "secret".to_owned(),
                ..Default::default()
            }],
            changes: vec![wire::AuditRecord {
                by: "secret".to_owned(),
                detail: "secret".to_owned(),
                ..Default::default()
            }],
            warnings: vec![wire::Warning {
                left_out: "signal paid".to_owned(),
                reason: unreadable.to_owned(),
            }],
            ..Default::default()
        };
        let wait = wire::WaitIntent {
            ask: "Does secret accept?".to_owned(),
            ..Default::default()
        };
        let intent = |kind| wire::Intent {
            kind: Some(kind),
            ..Default::default()
        };
        let set_attribute = wire::intent::Kind::SetAttribute(attribute());
        let row = wire::JournalRow {
            intents: vec![
                intent(set_attribute),
                intent(wire::intent::Kind::Wait(wait)),
            ],
            note: "step charge was completed by secret: secret said so".to_owned(),
            ..Default::default()
        };
        let ignored = wire::JournalRow {
            note: format!("paid was ignored, {unreadable}"),
            ..Default::default()
        };
        let rows = vec![row, ignored];
        let whole = json!(document(run.clone(), rows.clone())).to_string();
        let redacted = redacted(run, rows).to_string();
        let secrets = [whole, redacted].map(|text| text.matches("secret").count());
        assert_eq!(secrets, [18, 0]);
    }
}
