//! Audit records: writes who has made a change, in the log entry that makes it, and lists the records for people.
//!
//! Records of a run are kept as long as its data. The others are kept for 90 days: each new record
//! deletes some that are older.

use std::collections::BTreeSet;

use crate::{
    apply_context::ApplyContext,
    bounds,
    command_table::{CommandInfo, Target, changes_run},
    commands::runs::change_run::delete::digest_of,
    entry::{Audited, ClientCommand, Requester, RunAction},
    ids::RunId,
    reply::Reply,
    rows::{CommandPosition, Fault, Key, KeyRange, NewestFirst, PrefixDepth, ReadRows, Row, Rows},
    time::{Millis, Timestamp},
    values::{audit::AuditRecord, step::truncated_to},
};

const KEPT_FOR: Millis = Millis::from_secs(90 * 24 * 3600);
/// How many old records a new one deletes. More than one, so that their number falls again.
const DELETED_MAX: usize = 4;

/// The time of a record on the steady clock, and its position. A page begins after it.
pub type RecordPosition = (Timestamp, CommandPosition);

/// Applies the command, and records its change if there is any.
pub fn apply_audited<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    audited: &Audited,
    apply: fn(&mut ApplyContext<'_, R>, &ClientCommand) -> Result<Reply, Fault>,
) -> Result<Reply, Fault> {
    context.requester = Some(audited.requester.clone());
    context.has_written = false;
    let reply = apply(context, &audited.command);
    context.requester = None;
    let reply = reply?;
    let is_only_recorded = matches!(audited.command, ClientCommand::RecordChange(_));
    let has_changed = context.has_written && !matches!(reply, Reply::Quarantined);
    let info = audited.command.info();
    if (has_changed || is_only_recorded)
        && let Some(detail) = info.detail.as_deref()
    {
        context.with_savepoint(|context| {
            record(context, &audited.requester, &info, detail)?;
            Ok(Reply::Done)
        })?;
    }
    Ok(reply)
}

fn record<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    requester: &Requester,
    change: &CommandInfo<'_>,
    detail: &str,
) -> Result<(), Fault> {
    let steady_now = context.steady_now;
    let position = (context.log_index.0, context.slot.0);
    let is_deletion = change.name == RunAction::Delete.name();
    let subject = change.target.name();
    let record = AuditRecord {
        at: context.now,
        requester: requester.clone(),
        action: change.name.to_owned(),
        subject: if is_deletion {
            digest_of(subject).to_string()
        } else {
            subject.to_owned()
        },
        detail: truncated_to(detail, bounds::AUDIT_TEXT_BYTES_MAX),
    };
    if let Target::Run(run) = change.target
        && !is_deletion
    {
        let key = Key::AuditOfRun(run.clone(), position);
        context.put(key, Row::Audit(record.clone()));
    }
    // Programs make these changes all the time. Only the run itself has their records.
    if !matches!(change.name, "start" | "signal") {
        delete_old_records(context)?;
        let key = Key::Audit(NewestFirst::from_time(steady_now), position);
        context.put(key, Row::Audit(record));
    }
    Ok(())
}

fn delete_old_records<R: Rows>(context: &mut ApplyContext<'_, R>) -> Result<(), Fault> {
    let oldest_kept = Timestamp(context.steady_now.0.saturating_sub(KEPT_FOR.0));
    let first = Key::Audit(NewestFirst::from_time(oldest_kept), (0, 0));
    let mut old = Vec::new();
    let records = KeyRange::starting_at(first, PrefixDepth::Kind);
    context.scan(&records, &mut |key, _| {
        old.push(key);
        old.len() < DELETED_MAX
    })?;
    for key in old {
        context.delete(key);
    }
    Ok(())
}

/// Deletes the records of a run whose data is deleted.
pub fn delete_records_of<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &RunId,
) -> Result<(), Fault> {
    let first = Key::AuditOfRun(run.clone(), (0, 0));
    context.delete_range(&KeyRange::starting_at(first, PrefixDepth::One))
}

/// Leaves only who has changed these runs, when and how. No index leads from a run to such records, so this reads all.
pub fn hide_runs<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    runs: &BTreeSet<&str>,
) -> Result<(), Fault> {
    let mut found = Vec::new();
    let first = Key::Audit(NewestFirst::from_number(0), (0, 0));
    context.scan(
        &KeyRange::starting_at(first, PrefixDepth::Kind),
        &mut |key, row| {
            if let Row::Audit(record) = row
                && runs.contains(record.subject.as_str())
                && changes_run(&record.action)
            {
                found.push((key, record));
            }
            true
        },
    )?;
    for (key, mut record) in found {
        record.subject = digest_of(&record.subject).to_string();
        record.detail.clear();
        context.put(key, Row::Audit(record));
    }
    Ok(())
}

/// A page of the changes of the cluster, and of runs by hand, with the newest first.
pub fn list<R: ReadRows + ?Sized>(
    rows: &R,
    after: Option<RecordPosition>,
    limit: usize,
) -> Result<Vec<(RecordPosition, AuditRecord)>, Fault> {
    let range = match after {
        Some((at, position)) => {
            let last = Key::Audit(NewestFirst::from_time(at), position);
            KeyRange::after(last, PrefixDepth::Kind)
        }
        None => {
            let first = Key::Audit(NewestFirst::from_number(0), (0, 0));
            KeyRange::starting_at(first, PrefixDepth::Kind)
        }
    };
    let mut page = Vec::new();
    rows.scan(&range, &mut |key, row| {
        if let (Key::Audit(newest, position), Row::Audit(record)) = (key, row) {
            page.push(((newest.time(), position), record));
        }
        page.len() < limit
    })?;
    Ok(page)
}

/// The first changes of a run, with the oldest first.
pub fn of_run<R: ReadRows + ?Sized>(
    rows: &R,
    run: &RunId,
    limit: usize,
) -> Result<Vec<AuditRecord>, Fault> {
    let first = Key::AuditOfRun(run.clone(), (0, 0));
    let mut records = Vec::new();
    rows.scan(
        &KeyRange::starting_at(first, PrefixDepth::One),
        &mut |_, row| {
            if let Row::Audit(record) = row {
                records.push(record);
            }
            records.len() < limit
        },
    )?;
    Ok(records)
}
