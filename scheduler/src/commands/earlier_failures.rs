//! Lets the journal of a new generation say how its run had failed before, because the earlier journals are deleted.

use crate::{
    apply_context::ApplyContext,
    ids::{OperationNo, Seq},
    levels,
    reply::End,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows},
    values::{
        run::{FinishedRun, Run},
        step::truncated,
    },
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
    if context.level < levels::THIRD || earlier.forgotten {
        return Ok(());
    }
    let first = first_note(context, earlier)?;
    let first = first.filter(|(seq, _)| *seq >= copied_rows);
    let first = first.map(|(_, note)| note);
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

/// The first of these notes in the journal of a run. All of them come before the operations that it has not kept.
fn first_note<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &FinishedRun,
) -> Result<Option<(Seq, String)>, Fault> {
    let kept = run.restart.as_ref().and_then(|data| data.kept.last());
    let first_new = kept.map_or(OperationNo(0), |kept| kept.below);
    let mut found = None;
    let first = Key::Journal(run.id.clone(), run.generation, Seq(0));
    let journal = KeyRange::starting_at(first, PrefixDepth::Two);
    context.scan(&journal, &mut |_, row| {
        let Row::Journal(row) = row else { return false };
        let note = row.note.as_ref().filter(|note| note.starts_with(NOTE));
        found = note.map(|note| (row.seq, note.clone()));
        let mut operations = row.operations.iter();
        found.is_none() && operations.all(|operation| operation.number < first_new)
    })?;
    Ok(found)
}
