//! Builds the messages with the state of an entity, and turns the repairs of operators into commands.

use holdfast_proto::{state, v1};
use holdfast_scheduler::{
    commands::entities,
    entry::{EntityRepair, RepairEntity},
    ids::RunId,
    large_payload,
    reply::Rejected,
    rows::{Fault, ReadRows, TypedRows},
    values::{
        entity::StoredState,
        request::OpenRequest,
        run::{FinishedRun, Run},
    },
    views::AnyRun,
};

use super::{
    BadRequest,
    requests::{Checked, given_payload, invalid, request_id},
    run_id,
};

/// After this size of inputs, a driver gets no further request. The journal repeats them in one row.
const INPUT_BYTES_MAX: usize = 256 * 1024;

/// What a worker gets of an entity: its request in progress, or else the first ones of `queued`.
pub(super) fn drive<'r, R: ReadRows + ?Sized>(
    rows: &R,
    run: &'r Run,
    queued: impl Iterator<Item = &'r OpenRequest>,
) -> Result<Option<v1::EntityDrive>, Fault> {
    let Some(entity) = &run.entity else {
        return Ok(None);
    };
    let offered = run
        .request_in_progress()
        .map_or_else(|| queued.collect(), |open| vec![open]);
    let (mut requests, mut bytes) = (Vec::new(), 0);
    for open in offered {
        let Some(request) = rows.open_request(&run.id, open.number)? else {
            return Err(Fault(format!(
                "run {} lacks its open request number {}",
                run.id, open.number
            )));
        };
        bytes += request.input.len();
        requests.push(v1::ReceivedRequest {
            name: open.name.to_string(),
            request_id: request.id.to_string(),
            input: request.input,
            traceparent: super::traceparent(open.parent),
        });
        if bytes >= INPUT_BYTES_MAX {
            break;
        }
    }
    Ok(Some(v1::EntityDrive {
        state: entities::state::read(rows, &run.id, entity.state)?,
        requests,
        first_seq: entity.first_row.0,
        first_entry: entity.first_operation.0,
        layout: entity.layout.clone(),
    }))
}

fn stored_state(run: &AnyRun) -> Option<StoredState> {
    match run {
        AnyRun::Live(run) => run.entity.as_ref().map(|entity| entity.state),
        AnyRun::Final(run) => run.entity_state,
    }
}

pub(super) fn describe<R: ReadRows + ?Sized>(
    rows: &R,
    run: &AnyRun,
) -> Result<Option<v1::EntityDescription>, Fault> {
    let Some(stored) = stored_state(run) else {
        return Ok(None);
    };
    let mut entity = v1::EntityDescription {
        revision: stored.revision,
        ..Default::default()
    };
    if let Some(version) = rows.version(run.workflow(), run.summary().version)?
        && let Some(spec) = &version.entity
    {
        entity.handlers = spec.handlers.iter().map(ToString::to_string).collect();
    }
    if let AnyRun::Live(run) = run
        && let Some(open) = run.request_in_progress()
        && let Some(request) = rows.open_request(&run.id, open.number)?
    {
        entity.request_in_progress = request.id.to_string();
    }
    Ok(Some(entity))
}

/// Refuses to read an entity whose state has expired. It would pass for one with the initial state.
pub fn refuse_expired(run: &FinishedRun) -> Option<Rejected> {
    entities::refuse_if_stopped(run).filter(|_| run.forgotten && run.entity_state.is_some())
}

/// Reads the state of the run that has this ID. The caller adds the position.
pub fn read_state<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    run: &AnyRun,
) -> Result<Result<v1::EntityState, Rejected>, Fault> {
    let Some(stored) = stored_state(run) else {
        let why = format!(
            "run {id} is no entity with handlers, so it has no stored state; read one of its views"
        );
        return Ok(Err(Rejected::Invalid(why)));
    };
    let mut parts = entities::state::read(rows, id, stored)?;
    if let Some((whole, patches)) = parts.split_first_mut() {
        large_payload::restore(rows, id, whole)?;
        // Only a client with the codec can assemble encoded parts.
        if let Some(assembled) = state::assemble(whole, patches) {
            parts = vec![assembled.into()];
        }
    }
    Ok(Ok(v1::EntityState {
        position: None,
        parts,
        revision: stored.revision,
        workflow: run.workflow().to_string(),
    }))
}

pub fn replace_state(request: &v1::ReplaceStateRequest) -> Checked<RepairEntity> {
    let (state, revision) = (request.state.clone(), request.revision);
    let is_encoded = state.first() == Some(&0);
    let (field, size, max) = ("state", state.len(), state::BYTES_MAX);
    if !is_encoded && size > max {
        return Err(BadRequest::TooLarge { field, size, max });
    }
    if !is_encoded {
        let json = serde_json::from_slice::<&serde_json::value::RawValue>(&state);
        json.map_err(|cause| invalid(field, format!("it is not JSON: {cause}")))?;
    }
    Ok(RepairEntity {
        run: run_id(&request.run_id)?,
        repair: EntityRepair::ReplaceState {
            state: given_payload(field, state)?,
            revision,
        },
        reason: request.reason.clone(),
        request: request_id(&request.request_id)?,
    })
}

pub fn refuse_request(request: &v1::RefuseRequestRequest) -> Checked<RepairEntity> {
    Ok(RepairEntity {
        run: run_id(&request.run_id)?,
        repair: EntityRepair::RefuseRequest(request_id(&request.refused_id)?),
        reason: request.reason.clone(),
        request: request_id(&request.request_id)?,
    })
}
