//! Lets the journal of a new generation say how its run had failed before, because its first journals are deleted.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    ids::{Generation, OperationNo, RunId, Seq},
    levels,
    reply::{End, JournalRow},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows},
    time::Timestamp,
    values::{
        note::Note,
        run::{FinishedRun, KeptOperations, Run},
        step::truncated,
    },
    views::AnyRun,
};

/// Appends notes about the first failure of a run, and about that of the generation before this one. The new journal
/// begins with `copied_rows` rows of the earlier one.
pub fn note<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    earlier: &FinishedRun,
    copied_rows: Seq,
) -> Result<(), Fault> {
    if context.level < levels::EARLIER_FAILURES_NOTED || earlier.forgotten {
        return Ok(());
    }
    let first = first_note(
        context,
        (&earlier.id, earlier.generation),
        earlier.kept_operations(),
    )?;
    let first = first.filter(|row| row.seq >= copied_rows);
    let first = first.and_then(|row| row.note.as_deref().cloned());
    for note in first.into_iter().chain(describe_failure(earlier)) {
        context.append_note(run, note);
    }
    Ok(())
}

fn describe_failure(run: &FinishedRun) -> Option<Note> {
    let generation = run.generation;
    match &run.end {
        End::Failed { code, message } => Some(Note::EarlierFailure {
            generation,
            code: truncated(code),
            message: truncated(message),
        }),
        End::TimedOut(_) => Some(Note::EarlierTimeout { generation }),
        End::Completed(_) | End::Cancelled(_) | End::Terminated { .. } => None,
    }
}

/// The first failure of a run that was restarted since.
pub struct FirstFailure {
    pub code: String,
    pub message: String,
    pub restarted: Timestamp,
}

/// `None` if the run was not restarted after a failure, or if its journal has been folded or deleted since.
pub fn first_failure<R: ReadRows + ?Sized>(
    rows: &R,
    run: &AnyRun,
) -> Result<Option<FirstFailure>, Fault> {
    let row = match run {
        AnyRun::Live(run) => first_note(rows, (&run.id, run.generation), &run.inherited.kept)?,
        AnyRun::Final(run) => first_note(rows, (&run.id, run.generation), run.kept_operations())?,
    };
    Ok(
        row.and_then(|row| match row.note.as_ref()?.facts().into_owned() {
            Note::EarlierFailure { code, message, .. } => Some(FirstFailure {
                code,
                message,
                restarted: row.at,
            }),
            _ => None,
        }),
    )
}

/// The row with the first of these notes in the journal of a run. All of them come before the operations that it has not
/// kept.
fn first_note<R: ReadRows + ?Sized>(
    rows: &R,
    (id, generation): (&RunId, Generation),
    kept: &[KeptOperations],
) -> Result<Option<Arc<JournalRow>>, Fault> {
    if generation == Generation(1) {
        return Ok(None);
    }
    let first_new = kept.last().map_or(OperationNo(0), |kept| kept.below);
    let mut found = None;
    let first = Key::Journal(id.clone(), generation, Seq(0));
    let journal = KeyRange::starting_at(first, PrefixDepth::Two);
    rows.scan(&journal, &mut |_, row| {
        let Row::Journal(row) = row else { return false };
        let note = row.note.as_ref().map(|note| note.facts());
        let is_note = matches!(
            note.as_deref(),
            Some(Note::EarlierFailure { .. } | Note::EarlierTimeout { .. })
        );
        found = is_note.then(|| Arc::clone(&row));
        let mut operations = row.operations.iter();
        found.is_none() && operations.all(|operation| operation.number < first_new)
    })?;
    Ok(found)
}
