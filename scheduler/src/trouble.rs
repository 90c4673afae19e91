//! Starts a workflow when runs fail, time out, are paused or quarantined by the system, or have losses.
//!
//! Notices follow from the runs that a command has changed, so no command can forget them. They are the items of a
//! collected list (`commands::starts::open_input`), and a list is about one workflow. The runs that get these lists have no
//! serial key: if one of them is stuck, the next one still begins.

mod notice;

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    apply_context::{ApplyContext, RunChange},
    bounds,
    commands::{
        runs::change_run::{cancel_run, delete::status_of_deleted},
        starts::{open_input, start::version_for},
    },
    ids::{Generation, Name, RunId},
    large_payload, levels,
    reply::{Reply, Status},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    time::{Millis, Timestamp},
    values::{
        attribute::Attribute,
        loss::Loss,
        run::{FinishedRun, Run, VersionRow},
        start_overlap::OpenInput,
    },
    views::{self, AnyRun},
};

/// The cluster setting that names the workflow for all notices. `trouble.workflow.order` replaces it for `order`.
pub const SETTING: &str = "trouble.workflow";
/// The cluster setting that lists the workflows which also get notices about losses. Others may not expect these.
pub const LOSSES_SETTING: &str = "trouble.losses";
/// The value of a setting for runs that are not reported.
pub const NONE: &str = "none";

/// The workflow that a setting such as `trouble.workflow.order` is about.
pub fn watched_by(setting: &str) -> Option<&str> {
    setting.strip_prefix(SETTING)?.strip_prefix('.')
}

pub fn is_setting(name: &str) -> bool {
    name == SETTING || name == LOSSES_SETTING || watched_by(name).is_some()
}

/// The names and values of all settings for trouble.
pub fn settings<R: ReadRows + ?Sized>(rows: &R) -> Result<Vec<(Name, String)>, Fault> {
    let mut found = Vec::new();
    let first = Key::Setting(Name::from_stored("trouble."));
    rows.scan(
        &KeyRange::starting_at(first, PrefixDepth::Kind),
        &mut |key, row| {
            if let (Key::Setting(name), Row::Bytes(value)) = (key, row)
                && is_setting(name.as_str())
            {
                found.push((name, String::from_utf8_lossy(&value).into_owned()));
            }
            true
        },
    )?;
    Ok(found)
}

/// While the trouble of a workflow goes on, the time between its lists grows. So a long outage is a few messages, too.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct NoticePace {
    /// When the newest list is due, or was.
    pub due: Timestamp,
    /// The shortest time from then until the next one.
    pub gap: Millis,
}

impl NoticePace {
    const FIRST_WAIT: Millis = Millis::from_secs(10);
    const FIRST_GAP: Millis = Millis::from_secs(60);
    const GAP_FACTOR: u64 = 5;
    const GAP_MAX: Millis = Millis::from_secs(3_600);

    /// The pace after a further list has begun.
    fn next(self, now: Timestamp) -> Self {
        let earliest = self.due.after(self.gap);
        if now < self.due {
            self // the last list is full
        } else if now < earliest {
            Self {
                due: earliest,
                gap: Millis(self.gap.0 * Self::GAP_FACTOR).min(Self::GAP_MAX),
            }
        } else {
            Self {
                due: now.after(Self::FIRST_WAIT),
                gap: Self::FIRST_GAP,
            }
        }
    }
}

/// Adds a notice for each run that a command has got into trouble. The command is stored already.
pub fn report<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    changes: &[RunChange],
) -> Result<(), Fault> {
    if context.level < levels::TROUBLE_WORKFLOWS {
        return Ok(());
    }
    for (run, loss) in std::mem::take(&mut context.new_losses) {
        report_loss(context, &run, &loss)?;
    }
    for change in changes {
        let Some(before) = change
            .before
            .as_ref()
            .filter(|run| !run.order.handles_trouble)
        else {
            continue;
        };
        if let Some(troubled) = in_new_trouble(context, before, change)?
            && let Some(handler) = handler_of(context, &before.workflow)?
        {
            context.with_savepoint(|context| {
                let notice = notice::json(&troubled, context.now, context.level).into();
                let subject = Subject {
                    id: &before.id,
                    workflow: &before.workflow,
                    queue: &before.queue,
                };
                add_notice(context, subject, &handler, notice)
            })?;
        }
    }
    Ok(())
}

/// The run that a notice is about.
#[derive(Clone, Copy)]
struct Subject<'a> {
    id: &'a RunId,
    workflow: &'a Name,
    /// Where the notice waits until a worker has registered its workflow.
    queue: &'a Name,
}

/// The workflows in the value of a setting.
pub fn receivers(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim).filter(|name| *name != NONE)
}

fn report_loss<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    id: &RunId,
    loss: &Loss,
) -> Result<(), Fault> {
    if let Some(asking) = context.setting(&Name::from_stored(LOSSES_SETTING))?
        && let Some(run) = views::run(context, id)?.map(|run| run.summary())
        && !run.order.handles_trouble
        && let Some(handler) = handler_of(context, &run.workflow)?
        && receivers(&String::from_utf8_lossy(&asking)).any(|name| name == handler.as_str())
        && let Some(version) = version_for(context, &run.workflow, id)?
    {
        let subject = Subject {
            id,
            workflow: &run.workflow,
            queue: &version.queue,
        };
        let notice = notice::of_loss(&run, loss).into();
        context.with_savepoint(|context| add_notice(context, subject, &handler, notice))?;
    }
    Ok(())
}

/// What a person has decided is no trouble: a pause by hand, a cancellation, a termination.
fn in_new_trouble<R: ReadRows>(
    rows: &R,
    before: &Run,
    change: &RunChange,
) -> Result<Option<AnyRun>, Fault> {
    let Some(after) = &change.after else {
        let has_failed =
            |run: &Arc<FinishedRun>| matches!(run.end.status(), Status::Failed | Status::TimedOut);
        return Ok(rows
            .finished(&change.id)?
            .filter(has_failed)
            .map(AnyRun::Final));
    };
    let trouble_of = |run: &Run| {
        Some(run.status())
            .filter(|status| *status == Status::Quarantined || run.is_paused_by_system())
    };
    let is_new = trouble_of(after).is_some() && trouble_of(after) != trouble_of(before);
    Ok(is_new.then(|| AnyRun::Live(Arc::clone(after))))
}

/// The workflow that gets the notices about this one. A workflow that gets notices itself has none.
fn handler_of<R: ReadRows>(rows: &R, workflow: &Name) -> Result<Option<Name>, Fault> {
    if rows.partition_count()?.is_none() {
        return Ok(None); // there has never been such a setting
    }
    let mut settings = settings(rows)?;
    settings.retain(|(name, _)| name.as_str() != LOSSES_SETTING);
    if settings
        .iter()
        .any(|(_, handler)| handler == workflow.as_str())
    {
        return Ok(None);
    }
    let setting_for = |watched| {
        settings
            .iter()
            .find(|(name, _)| watched_by(name.as_str()) == watched)
    };
    let setting = setting_for(Some(workflow.as_str())).or_else(|| setting_for(None));
    let handler = setting.map(|(_, handler)| handler.as_str());
    Ok(handler
        .filter(|handler| *handler != NONE)
        .map(Name::from_stored))
}

fn add_notice<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    troubled: Subject<'_>,
    handler: &Name,
    notice: Bytes,
) -> Result<Reply, Fault> {
    let lists = context.indexes().notice_runs.get(troubled.workflow);
    let newest = match lists.and_then(|lists| lists.last()) {
        Some((_, id)) => context.run(id)?,
        None => None,
    };
    let takes_notice = |run: &Arc<Run>| {
        run.workflow == *handler
            && !run.is_paused_or_quarantined()
            && open_input::can_change(context, run)
            && open_input::has_room(run, bounds::COLLECTED_ITEMS_MAX, notice.len())
    };
    let mut run = match newest.filter(takes_notice) {
        Some(run) => Arc::unwrap_or_clone(run),
        None => new_run(context, troubled, handler)?,
    };
    take_current_version(context, &mut run)?;
    let number = open_input::count_item(&mut run, &notice);
    context.put(
        Key::Notice(run.id.clone(), troubled.id.clone(), number),
        Row::Bytes(notice),
    );
    context.store_run(run);
    Ok(Reply::Done)
}

/// A list follows deploys while it waits. Notices have the same form for all versions, and the workers of an earlier one
/// may be gone.
pub fn take_current_version<R: ReadRows>(rows: &R, run: &mut Run) -> Result<(), Fault> {
    if run.collects_notices()
        && let Some(version) = version_for(rows, &run.workflow, &run.id)?
        && version.entity.is_none()
    {
        run.version = version.version;
        run.queue = version.queue.clone();
    }
    Ok(())
}

fn new_run<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    troubled: Subject<'_>,
    handler: &Name,
) -> Result<Run, Fault> {
    let (workflow, now) = (troubled.workflow, context.now);
    let version = VersionRow::pending(handler, troubled.queue);
    let mut run = Run::new(unused_id(context, troubled)?, Generation(1), &version, now);
    run.order.handles_trouble = true;
    run.journal.require(large_payload::PROTOCOL);
    run.set_attribute(
        &Name::from_stored("workflow"),
        &Attribute::Text(workflow.as_str().into()),
    );
    run.open_input = Some(Box::new(OpenInput {
        notices_of: Some(workflow.clone()),
        ..open_input::open(context)
    }));
    context.put(
        Key::Input(run.id.clone(), run.generation),
        Row::Bytes(Bytes::from_static(b"[]")),
    );

    let pace = context.notice_pace(workflow)?.unwrap_or_default().next(now);
    context.put(Key::NoticePace(workflow.clone()), Row::NoticePace(pace));
    open_input::wait_until(&mut run, pace.due, now);
    Ok(run)
}

/// An ID that belongs to this partition. It has nothing of the troubled run's ID, which a person may delete.
fn unused_id<R: Rows>(
    context: &ApplyContext<'_, R>,
    troubled: Subject<'_>,
) -> Result<RunId, Fault> {
    let partitions = context.partition_count()?.unwrap_or(1);
    let mut number = 0_u64;
    loop {
        number += 1;
        let id = RunId::from_stored(&format!(
            "trouble-{}-{}-{number:03}",
            troubled.workflow, context.now.0
        ));
        if id.partition(partitions) == troubled.id.partition(partitions)
            && views::run(context, &id)?.is_none()
            && status_of_deleted(context, &id)?.is_none()
        {
            return Ok(id);
        }
    }
}

/// Removes the notices about a run that no worker has got yet. A run that is left without any is cancelled.
pub fn delete_notices<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    deleted: &FinishedRun,
) -> Result<(), Fault> {
    let lists = context
        .indexes()
        .notice_runs
        .get(&deleted.workflow)
        .cloned();
    for (_, id) in lists.into_iter().flatten() {
        let Some(run) = context.run(&id)? else {
            continue;
        };
        let first = Key::Notice(id.clone(), deleted.id.clone(), 0);
        context.delete_range(&KeyRange::starting_at(first, PrefixDepth::Two))?;
        if !has_notices(context, id)? {
            let reason = "the runs of all of its notices were deleted".to_owned();
            cancel_run(context, Arc::unwrap_or_clone(run), reason)?;
        }
    }
    Ok(())
}

fn has_notices<R: ReadRows>(rows: &R, run: RunId) -> Result<bool, Fault> {
    let first = Key::Notice(run, RunId::from_stored(""), 0);
    let mut is_found = false;
    rows.scan(
        &KeyRange::starting_at(first, PrefixDepth::One),
        &mut |_, _| {
            is_found = true;
            false
        },
    )?;
    Ok(is_found)
}
