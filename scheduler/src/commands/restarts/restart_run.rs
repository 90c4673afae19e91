//! `RestartRun`: a new generation of a finished run, from the beginning, from one of its steps, or from what has failed.
//!
//! `plan` decides what is kept. These rows of the journal are copied under the new generation with their numbers, so
//! that the undos of kept steps find inputs and outputs there. Further rows have the results that came later. Timers and
//! waits that have none begin again. Everything else is requested again by the workflow.

mod children;
mod fold;
pub mod plan;
mod unreadable;

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    apply_context::ApplyContext,
    commands::second_tries,
    commands::{
        calls::{
            idempotency::{CallIdentity, CallLookup},
            store_part,
        },
        entities,
        restarts::{earlier_failures, earlier_generation},
        starts::start::{delete_earlier_generation, version_for},
        steps::failed_attempts,
        waits::answer_wait::register_token,
    },
    entry::{Operation, OperationKind, RestartRun, TimerSpec},
    ids::{Generation, OperationNo, Protocol, Seq},
    large_payload, levels,
    reply::{JournalRow, Outcome, Rejected, Reply},
    rows::{Fault, Key, Row, Rows, TypedRows},
    serial_queue,
    values::{
        child::ParentRun,
        note::Note,
        run::{
            FinishedRun, Inherited, KeptOperations, OpenKind, Run, TimeLimit, Tries, VersionRow,
        },
    },
    views,
};
use plan::{KeptSteps, RestartPlan};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &RestartRun,
    call: CallIdentity,
) -> Result<Reply, Fault> {
    let id = &command.run;
    match call.look_up(context)? {
        CallLookup::New => {}
        CallLookup::Repeat(first) => {
            return Ok(Reply::Started {
                generation: first.generation,
                version: first.version,
                created: false,
            });
        }
        CallLookup::Rejected(rejected) => return Ok(rejected.into()),
    }
    let plan = match plan::plan_restart(context, id, &command.from)? {
        Ok(plan) => plan,
        Err(rejected) => return Ok(rejected.into()),
    };
    let Some(mut version) = version_for(context, &plan.earlier.workflow, id)? else {
        return Ok(views::unknown_workflow(context, &plan.earlier.workflow)?.into());
    };
    let has_state = plan.ended.entity_state.is_some_and(|state| state.parts > 0);
    if (has_state || plan.kept.is_some()) && version.entity.is_some() != has_state {
        // An entity cannot replay a journal, and a workflow function would lose the state.
        version = context
            .version(&version.name, plan.earlier.version)?
            .unwrap_or(version);
    }
    if has_state && (version.entity.is_none() || plan.kept.is_some()) {
        let why = "the restart would delete its state; deploy a version with handlers, and restart it without options".to_owned();
        let (run, status) = (id.clone(), plan.ended.end.status());
        return Ok(Rejected::NotNow { run, status, why }.into());
    }
    let run = restart(context, plan, &version)?;
    let (generation, version) = (run.generation, run.version);
    context.store_run(run);
    call.remember(context, (generation, version))?;
    Ok(Reply::Started {
        generation,
        version,
        created: true,
    })
}

/// Writes the rows of the new generation, except for that of the run.
fn restart<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    plan: RestartPlan,
    version: &VersionRow,
) -> Result<Run, Fault> {
    let RestartPlan {
        ended,
        earlier,
        kept,
        leftovers,
    } = plan;
    let input = context.input(&earlier.id, earlier.generation)?;
    let input = input.unwrap_or_default();
    let is_same = ended.generation == earlier.generation;
    let views = if is_same && kept.is_some() {
        fold::views(context, &ended)?
    } else {
        Vec::new()
    };
    delete_earlier_generation(context, &ended)?;
    for (key, view) in views {
        context.put(key, view);
    }
    if !is_same {
        fold::delete_tokens(context, &ended)?;
    }
    let generation = Generation(ended.generation.0 + 1);
    let now = context.now;
    let warnings = earlier.warnings.iter();
    let warnings = warnings.filter(|warning| !warning.is_about_signal()); // signals have to be sent again
    let mut run = Run {
        digest: earlier.digest,
        value_digest: earlier.value_digest,
        time_limit: TimeLimit::new(earlier.timeout, now),
        attributes: earlier.attributes.clone(),
        warnings: warnings.cloned().collect(),
        parent_span: earlier.parent_span,
        parent_run: earlier.parent_run.clone().map(ParentRun::into_detached),
        order: earlier.order.clone(),
        merged_starts: ended.merged_starts,
        ..Run::new(earlier.id.clone(), generation, version, now)
    };
    entities::state::inherit(context, &mut run, &ended);
    let last_copied = kept.as_ref().and_then(|kept| kept.journal.rows.last());
    let copied_rows = last_copied.map_or(Seq(0), |row| Seq(row.seq.0 + 1));
    if let Some(kept) = kept {
        run.entity = None; // the journal is that of a workflow function
        failed_attempts::copy_kept(context, &mut run, &earlier, &kept.journal)?;
        keep_steps(context, &mut run, &earlier, kept);
    }
    second_tries::begin_generation(context, &mut run, Some(&earlier), leftovers)?;
    earlier_failures::note(context, &mut run, &earlier, copied_rows)?;
    store_part::require_protocol(&mut run, &input, context.level);
    if run.order.collects() {
        run.journal.require(Protocol::COLLECTED_ITEMS);
    }
    let input_key = Key::Input(run.id.clone(), generation);
    context.put(input_key, Row::Bytes(input));
    earlier_generation::replace(context, &run, &ended, true)?;
    serial_queue::join(context, &mut run)?;
    Ok(run)
}

fn keep_steps<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    earlier: &FinishedRun,
    kept: KeptSteps,
) {
    let KeptSteps {
        data,
        journal,
        repair,
    } = kept;
    let next = journal.next_operation;
    run.journal.keep_operations(next, data.protocol);
    run.recent.inherit_answers(earlier);
    run.children
        .set_undoable(!journal.completed_children.is_empty());
    let kept = kept_operations(earlier.generation, &data.kept, next);
    run.inherited = Inherited::new(kept, Vec::new());
    run.tries = Tries::of_ended_run(data.keyed_steps, None);
    run.undos = data.undos;
    run.undos.retain(|undo| journal.keeps(undo.operation));
    fold::continue_from(run, earlier, &journal);
    let stopping_maps = journal.stopping_maps();
    for row in journal.rows {
        copy_row(context, run, row);
    }
    let mut results = journal.late_results;
    if context.level >= levels::SECOND_TRIES {
        // The function folds only after their end.
        let ended = |map| (map, Outcome::Cancelled("it has lost a race".to_owned()));
        results.extend(stopping_maps.into_iter().map(ended));
    }
    for operation in journal.open.into_values() {
        results.extend(reopen(context, run, operation));
    }
    for items in journal.late_items {
        context.append_journal(run, |row| row.items = Some(items));
    }
    let mut note = Some(match repair {
        None => Note::Restarted { from: next },
        Some(repair) => {
            let kept = with_new_keys(&run.inherited.kept, &repair.refused_items, run.generation);
            run.inherited = Inherited::new(kept, repair.unanswered);
            run.maps = repair.maps;
            Note::RestartedFromFailures
        }
    });
    let mut late_rows = BTreeMap::new();
    for outcomes in large_payload::split_outcomes(results) {
        let row = context.append_journal(run, |row| {
            row.outcomes = outcomes;
            row.note = note.take().map(Box::new);
        });
        late_rows.extend(
            row.outcomes
                .iter()
                .map(|(operation, _)| (*operation, row.seq)),
        );
    }
    for undo in &mut run.undos {
        undo.output_seq = late_rows.get(&undo.operation).copied().or(undo.output_seq);
        undo.withdrawn = journal.withdrawn.contains(&undo.operation);
        undo.requested = false;
    }
}

/// Which kept operations come from which generation. Idempotency keys contain it.
fn kept_operations(
    earlier: Generation,
    kept_before: &[KeptOperations],
    first: OperationNo,
) -> Vec<KeptOperations> {
    let is_whole = |kept: &&KeptOperations| kept.below < first;
    let mut kept: Vec<KeptOperations> = kept_before.iter().take_while(is_whole).copied().collect();
    if first > OperationNo(0) {
        let rest = kept_before.get(kept.len());
        kept.push(KeptOperations {
            below: first,
            generation: rest.map_or(earlier, |rest| rest.generation),
        });
    }
    kept
}

/// Gives these items the idempotency keys of a new generation.
fn with_new_keys(
    kept: &[KeptOperations],
    refused_items: &[OperationNo],
    generation: Generation,
) -> Vec<KeptOperations> {
    let mut split: Vec<KeptOperations> = Vec::new();
    let mut refused = refused_items.iter().peekable();
    for part in kept {
        while let Some(item) = refused.next_if(|item| **item < part.below) {
            let (before, item) = (*item, OperationNo(item.0 + 1));
            split.push(KeptOperations {
                below: before,
                ..*part
            });
            split.push(KeptOperations {
                below: item,
                generation,
            });
        }
        split.push(*part);
    }
    split.dedup_by_key(|part| part.below); // a part without operations
    split
}

fn copy_row<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run, row: JournalRow) {
    // Only undos need the rows before a fold.
    if row.seq >= run.journal.folded.first_row {
        for operation in &row.operations {
            if let OperationKind::Publish { view, value } = &operation.kind {
                let key = Key::View(run.id.clone(), view.clone());
                context.put(key, Row::Bytes(value.clone()));
            }
        }
    }
    run.journal.copy(&row);
    let key = Key::Journal(run.id.clone(), run.generation, row.seq);
    context.put(key, Row::Journal(Arc::new(row)));
}

/// Begins a timer or a wait again. A wait keeps its token, because a kept step may have sent it to a
/// person. Returns the outcome of a timer that is due already.
fn reopen<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    operation: Operation,
) -> Option<(OperationNo, Outcome)> {
    let (number, now) = (operation.number, context.now);
    let kind = match operation.kind {
        OperationKind::Timer(TimerSpec::At(at)) if at <= now => {
            return Some((number, Outcome::Fired));
        }
        OperationKind::Timer(TimerSpec::At(due)) => OpenKind::Timer { due },
        OperationKind::Timer(TimerSpec::After(span)) => OpenKind::Timer {
            due: now.after(span),
        },
        OperationKind::Wait { token, .. } => {
            if let Some(token) = token {
                register_token(context, run, number, token);
            }
            OpenKind::wait(&operation.kind, now)?
        }
        OperationKind::Receive { .. } => OpenKind::wait(&operation.kind, now)?,
        OperationKind::Step(_)
        | OperationKind::Child(_)
        | OperationKind::Map(_)
        | OperationKind::Record(_)
        | OperationKind::Publish { .. }
        | OperationKind::Reply { .. }
        | OperationKind::Emit { .. }
        | OperationKind::SetAttribute { .. }
        | OperationKind::Withdraw(_)
        | OperationKind::UndoTo(_)
        | OperationKind::Fold(_)
        | OperationKind::Complete(_)
        | OperationKind::Handle(_)
        | OperationKind::Commit(_)
        | OperationKind::Fail { .. } => return None,
    };
    run.add_open_operation(number, operation.key, kind);
    None
}
