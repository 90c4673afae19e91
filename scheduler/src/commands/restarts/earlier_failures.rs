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
        run::{FinishedRun, KeptOperations, Run},
        step::truncated,
    },
    views::AnyRun,
};

/// Begins each of these notes, and no other one.
const NOTE: &str = "generation ";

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
    let first = first.and_then(|row| row.note.clone());
    for note in first.into_iter().chain(describe_failure(earlier)) {
        context.append_journal(run, |row| row.note = Some(note));
    }
    Ok(())
}

fn describe_failure(run: &FinishedRun) -> Option<String> {
    let failure = match &run.end {
        End::Failed { code, message } => format!("failed [{code}]: {message}"),
        End::TimedOut(_) => "timed out".to_owned(),
        End::Completed(_) | End::Cancelled(_) | End::Terminated { .. } => return None,
    };
    let generation = run.generation.0;
    Some(truncated(&format!("{NOTE}{generation} had {failure}")))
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
    Ok(row.and_then(|row| {
        // Stored texts never change their form.
        let (_, failure) = row.note.as_ref()?.split_once(" had failed [")?;
        let (code, message) = failure.split_once("]: ")?;
        Some(FirstFailure {
            code: code.to_owned(),
            message: message.to_owned(),
            restarted: row.at,
        })
    }))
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
        let is_note = row.note.as_ref().is_some_and(|note| note.starts_with(NOTE));
        found = is_note.then(|| Arc::clone(&row));
        let mut operations = row.operations.iter();
        found.is_none() && operations.all(|operation| operation.number < first_new)
    })?;
    Ok(found)
}
