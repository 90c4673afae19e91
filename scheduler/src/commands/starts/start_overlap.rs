//! What a start with a rule for overlaps does: another run takes it, or it creates a run that may take later ones.
//!
//! A rule concerns only the last run of the same workflow in the queue of the serial key. So the starts of a workflow
//! keep their order, and a caller cannot touch the runs of a workflow that it may not start. Only a run that was started
//! with the same rule is changed or cancelled.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    commands::{
        calls::store_part,
        runs::{change_run, fold_journal::delete_payloads},
        starts::{merged_starts, open_input},
    },
    entry::{Start, StartOverlap, Warning},
    ids::{PayloadId, Protocol},
    reply::{Rejected, Reply},
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::run::{Run, VersionRow},
};

/// Lets an open run take a start with a new ID. `None` if the start has to create a run, which gets `version`.
pub fn merge<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &Start,
    rule: StartOverlap,
    version: &VersionRow,
) -> Result<Option<Reply>, Fault> {
    if version.entity.is_some() {
        let why = format!(
            "{} is an entity, whose starts cannot have a rule for overlaps; send it a request",
            command.workflow
        );
        return Ok(Some(Rejected::Invalid(why).into()));
    }
    let Some(mut row) = last_run(context, command)? else {
        return Ok(None);
    };
    let is_open = rule.is_like(row.order.overlap) && open_input::can_change(context, &row);
    let run = Arc::make_mut(&mut row);
    match rule {
        StartOverlap::Skip => {}
        StartOverlap::Latest | StartOverlap::Cancel | StartOverlap::Debounce { .. } if is_open => {
            replace_start(context, run, command, version)?;
            open_input::wait_until(run, rule.waits_until(run.started, context.now), context.now);
        }
        StartOverlap::Collect { max_items, .. }
            if is_open && fits_list(run, command, version, max_items) =>
        {
            add_item(context, run, command, max_items);
            warn_of_other_attributes(run, command);
        }
        StartOverlap::Latest
        | StartOverlap::Cancel
        | StartOverlap::Debounce { .. }
        | StartOverlap::Collect { .. } => return Ok(None),
    }
    merged_starts::remember(context, run, command)?;
    let reply = Reply::Merged {
        run: run.id.clone(),
        generation: run.generation,
        version: run.version,
        status: run.status(),
    };
    context.store_run(row);
    Ok(Some(reply))
}

/// Applies the rule to a new run that has not joined its queue yet, and to the run before it.
pub fn prepare<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    command: &Start,
) -> Result<(), Fault> {
    if let Some(last) = last_run(context, command)? {
        follow(context, run, last)?;
    }
    let Some(rule) = run.order.overlap.filter(|rule| *rule != StartOverlap::Skip) else {
        return Ok(());
    };
    run.open_input = Some(Box::new(open_input::open(context)));
    open_input::wait_until(run, rule.waits_until(context.now, context.now), context.now);
    if let StartOverlap::Collect { max_items, .. } = rule {
        run.journal.require(Protocol::COLLECTED_ITEMS);
        add_item(context, run, command, max_items);
    }
    Ok(())
}

/// A run that is ending does not count, because it will not do the work of a further start.
fn last_run<R: Rows>(
    context: &ApplyContext<'_, R>,
    command: &Start,
) -> Result<Option<Arc<Run>>, Fault> {
    let key = command.order.serial_key.as_ref();
    let Some(id) = key.and_then(|key| context.indexes().last_of_workflow(key, &command.workflow))
    else {
        return Ok(None);
    };
    Ok(context.run(id)?.filter(|run| !run.is_ending()))
}

/// Cancels the run before a new one, or ends its wait for further starts, which cannot reach it any more.
fn follow<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    mut last: Arc<Run>,
) -> Result<(), Fault> {
    if run.order.overlap == Some(StartOverlap::Cancel) {
        if last.order.overlap == run.order.overlap {
            return change_run::cancel_replaced(context, last.id.clone(), &run.id);
        }
        let reason = "the run before this one was started without the rule cancel, so this one waits for its end";
        run.add_warnings(&[Warning::new("cancellation", reason)]);
    }
    if last.starts_at().is_some() {
        open_input::wait_until(Arc::make_mut(&mut last), context.now, context.now);
        context.store_run(last);
    }
    Ok(())
}

/// Gives a run the input and the options of a newer start. It keeps the digests, which recognize a repeat of its own.
fn replace_start<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    command: &Start,
    version: &VersionRow,
) -> Result<(), Fault> {
    let replaced = context.input(&run.id, run.generation)?.unwrap_or_default();
    context.put(
        Key::Input(run.id.clone(), run.generation),
        Row::Bytes(command.input.clone()),
    );
    store_part::copy(context, (&command.run, &run.id), &command.input)?;
    store_part::require_protocol(run, &command.input, context.level);
    if let Some(large) = PayloadId::parse(&replaced) {
        delete_payloads(context, run, &[large].into())?;
    }
    run.version = version.version;
    run.queue = version.queue.clone();
    run.order = command.order.clone();
    run.time_limit.set_timeout(command.timeout);
    run.attributes = command.attributes.iter().cloned().collect();
    run.parent_span = command.parent;
    run.add_warnings(&command.warnings);
    Ok(())
}

/// The items of a list have the same options, and were checked against the same version.
fn fits_list(run: &Run, command: &Start, version: &VersionRow, max_items: u32) -> bool {
    run.version == version.version
        && run.order == command.order
        && run.time_limit.timeout == command.timeout
        && open_input::has_room(run, max_items, command.input.len())
}

fn add_item<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    command: &Start,
    max_items: u32,
) {
    let number = open_input::count_item(run, &command.input);
    context.put(
        Key::Item(run.id.clone(), number),
        Row::Bytes(command.input.clone()),
    );
    if !open_input::has_room(run, max_items, 1) {
        open_input::wait_until(run, context.now, context.now);
    }
}

fn warn_of_other_attributes(run: &mut Run, command: &Start) {
    run.add_warnings(&command.warnings);
    for (name, value) in &command.attributes {
        if run.attributes.get(name) != Some(value) {
            let reason =
                "a later item has another value, and the run has the attributes of its first one";
            run.add_warnings(&[Warning::of_attribute(name.as_str(), reason)]);
        }
    }
}
