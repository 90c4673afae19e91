//! What a replay needs of an exported entity: its state, and the journal of its request in progress.

use holdfast_proto::v1;
use serde::Deserialize;

use super::{Export, ExportError, Intent, Payload, Row, bytes_of};

#[derive(Deserialize)]
pub(super) struct Description {
    revision: String,
    request_in_progress: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct StoredState {
    state: Payload,
    initial: bool,
    patches: Vec<Payload>,
    revision: String,
}

#[derive(Deserialize)]
pub(super) struct Request {
    id: String,
    name: String,
    input: Payload,
}

#[derive(Deserialize)]
pub(super) struct Target {
    run_id: String,
    workflow: Option<String>,
    request: String,
    send_after: Option<String>,
}

impl From<Target> for v1::RequestTarget {
    fn from(target: Target) -> Self {
        Self {
            run_id: target.run_id,
            workflow: target.workflow.unwrap_or_default(),
            name: target.request,
            send_after_ms: target.send_after.map(|_| 0), // a replay compares no durations
            only_starts: false,
        }
    }
}

/// Removes the rows of finished requests from the export of an entity, because these are never replayed.
pub(super) fn prepare(export: &mut Export) -> Result<Option<v1::EntityDrive>, ExportError> {
    let Some(entity) = export.run.entity.take() else {
        return Ok(None);
    };
    let Some(stored) = export.stored_state.take() else {
        return Err(ExportError::Malformed(
            "the entity has no `stored_state`".to_owned(),
        ));
    };
    let mut drive = v1::EntityDrive::default();
    if !stored.initial {
        let parts = std::iter::once(stored.state).chain(stored.patches);
        drive.state = parts.map(bytes_of).collect();
    }
    // Run, journal and state are read one after the other, so the request may have ended meanwhile.
    let in_progress = entity
        .request_in_progress
        .filter(|_| entity.revision == stored.revision);
    let mut rows = std::mem::take(&mut export.journal);
    let ends_request = |row: &Row| row.intents.iter().any(|intent| intent.kind == "commit");
    rows.drain(
        ..rows
            .iter()
            .rposition(ends_request)
            .map_or(0, |last| last + 1),
    );
    if let Some(first) = rows.iter().position(|row| begun_in(row).is_some())
        && let Some((intent, request)) = begun_in(&rows[first])
        && in_progress.as_ref() == Some(&request.id)
    {
        (drive.first_seq, drive.first_entry) = (rows[first].seq, intent.entry);
        drive.requests.push(v1::ReceivedRequest {
            name: request.name.clone(),
            request_id: request.id.clone(),
            input: bytes_of(request.input.clone()),
            traceparent: String::new(),
        });
        export.journal = rows.split_off(first);
    }
    Ok(Some(drive))
}

fn begun_in(row: &Row) -> Option<(&Intent, &Request)> {
    row.intents
        .iter()
        .find_map(|intent| Some((intent, intent.request.as_ref()?)))
}
