//! The rows with the state of an entity.
//!
//! They belong to no generation, so a restart continues with them.

use bytes::Bytes;

use super::entity_of;
use crate::{
    apply_context::ApplyContext,
    commands::{requests::dead_letters::retries, runs::fold_journal::delete_payloads},
    entry::StateChange,
    ids::{PayloadId, RunId},
    rows::{Fault, Key, ReadRows, Row, Rows, TypedRows},
    values::{
        entity::StoredState,
        run::{FinishedRun, Run},
    },
};

/// The whole state and its patches. The first part may refer to a large payload.
pub fn read<R: ReadRows + ?Sized>(
    rows: &R,
    run: &RunId,
    state: StoredState,
) -> Result<Vec<Bytes>, Fault> {
    let read_part = |number| {
        let part = rows.state(run, number)?;
        part.ok_or_else(|| Fault(format!("entity {run} lacks part {number} of its state")))
    };
    (0..state.parts).map(read_part).collect()
}

/// The large payload that has the state, if there is one.
pub fn large_payload<R: ReadRows>(rows: &R, run: &Run) -> Result<Option<PayloadId>, Fault> {
    if run
        .entity
        .as_ref()
        .is_none_or(|entity| entity.state.parts == 0)
    {
        return Ok(None);
    }
    Ok(rows
        .state(&run.id, 0)?
        .and_then(|whole| PayloadId::parse(&whole)))
}

/// Call it after the journal has been written, because it deletes large payloads to which no row refers.
pub fn change<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    change: &StateChange,
) -> Result<(), Fault> {
    let mut state = entity_of(run).state;
    let mut replaced = None;
    if !matches!(change, StateChange::Patch(_)) {
        replaced = large_payload(context, run)?;
        delete(context, &run.id, state);
        state.parts = 0;
    }
    match change {
        StateChange::Whole(part) | StateChange::Patch(part) => {
            context.put(
                Key::State(run.id.clone(), state.parts),
                Row::Bytes(part.clone()),
            );
            state.parts += 1;
        }
        StateChange::Delete => entity_of(run).is_ending = true,
    }
    let place = context.next_place();
    if *change == StateChange::Delete {
        retries::end_all(run, place);
    }
    state.revision = place.0;
    entity_of(run).state = state;
    match replaced {
        Some(payload) => delete_payloads(context, run, &[payload].into()),
        None => Ok(()),
    }
}

pub fn delete<R: Rows>(context: &mut ApplyContext<'_, R>, run: &RunId, state: StoredState) {
    for number in 0..state.parts {
        context.delete(Key::State(run.clone(), number));
    }
}

/// Lets a new generation of an entity continue with the state of the one before.
pub fn inherit<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run, earlier: &FinishedRun) {
    let Some(state) = earlier.entity_state else {
        return;
    };
    match &mut run.entity {
        Some(entity) if run.workflow == earlier.workflow => entity.state = state,
        Some(_) | None => delete(context, &run.id, state),
    }
}
