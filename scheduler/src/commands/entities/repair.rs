//! `RepairEntity`: an operator replaces the state of an entity, or refuses one of its requests.

use bytes::Bytes;

use super::{begin_journal, commit, entity_of, prepare_next, state};
use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        calls::{idempotency::CallIdentity, store_part},
        leases::lost_lease::lose_driver_lease,
        requests::{dead_letters::Refusal, open_requests},
        runs::change_run::{self, change_once},
    },
    entry::{EntityRepair, RepairEntity, StateChange},
    ids::{PayloadId, RequestId},
    large_payload,
    reply::{End, Rejected, Reply},
    rows::{Fault, Rows},
    values::{
        note::Note,
        run::{Mode, Run},
        step::truncated,
    },
};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &RepairEntity,
    call: CallIdentity,
) -> Result<Reply, Fault> {
    let reason = truncated(&command.reason);
    change_once(context, call, |context, run| match &command.repair {
        _ if run.entity.is_none() => Ok(not_now(&run, "it is no entity with handlers")),
        EntityRepair::ReplaceState { state, revision } => {
            replace_state(context, run, state, *revision, &reason)
        }
        EntityRepair::RefuseRequest(id) => refuse_request(context, run, id, reason),
    })
}

pub fn not_now(run: &Run, why: &str) -> Reply {
    let (status, why) = (run.status(), why.to_owned());
    let run = run.id.clone();
    Rejected::NotNow { run, status, why }.into()
}

fn replace_state<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    mut run: Run,
    new: &Bytes,
    revision: u64,
    reason: &str,
) -> Result<Reply, Fault> {
    if entity_of(&mut run).state.revision != revision {
        return Ok(not_now(
            &run,
            "its state has changed since it was read; read it again",
        ));
    }
    if !run.is_between_requests() {
        return Ok(not_now(
            &run,
            "a request is in progress; wait for its end, or refuse it",
        ));
    }
    let size = large_payload::whole_size(new);
    if size > bounds::ENCODED_STATE_BYTES_MAX {
        return Ok(Reply::from(Rejected::TooLarge {
            what: "bytes of the state".to_owned(),
            size: size as u64,
            max: bounds::ENCODED_STATE_BYTES_MAX as u64,
            advice: "store a part of it elsewhere".to_owned(),
        }));
    }
    if let Some(rejected) = store_part::find_incomplete(context, &run.id, PayloadId::parse(new))? {
        return Ok(rejected.into());
    }
    let reason = reason.to_owned();
    context.append_note(&mut run, Note::StateReplaced { reason });
    entity_of(&mut run).layout.clear();
    state::change(context, &mut run, &StateChange::Whole(new.clone()))?;
    continue_repaired(context, run)
}

fn refuse_request<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    mut run: Run,
    id: &RequestId,
    reason: String,
) -> Result<Reply, Fault> {
    let Some(number) = commit::open_number(context, &run, id)? else {
        return Ok(not_now(
            &run,
            &format!("it has no open request with the ID {id}"),
        ));
    };
    if !run.open_requests.is_queued(number) {
        return change_run::cancel_open(context, run, reason);
    }
    if run.is_between_requests() {
        commit::refuse(context, &mut run, number, &End::Cancelled(reason))?;
        return continue_repaired(context, run);
    }
    // The journal belongs to another request now.
    open_requests::refuse(
        context,
        &mut run,
        number,
        Refusal::decided("CANCELLED", &reason),
    )?;
    change_run::store(context, run)
}

/// Discards what a driver computes from the old state or queue, and ends a quarantine that they may have caused.
fn continue_repaired<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    mut run: Run,
) -> Result<Reply, Fault> {
    if run.driver.lease.is_some() {
        lose_driver_lease(context, &mut run, "the entity was repaired")?;
    }
    if matches!(run.mode, Mode::Quarantined { .. }) {
        run.resume(context.now);
    }
    run.worker_failures.forget_all();
    begin_journal(context, &mut run)?;
    prepare_next(context, &mut run)?;
    change_run::store(context, run)
}
