//! What a restart adds for a run whose journal begins with a fold.

use super::plan::scan_journal;
use crate::{
    apply_context::ApplyContext,
    entry::{Operation, Warning},
    ids::Name,
    reply::End,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows},
    values::{
        kept_journal::KeptJournal,
        run::{FinishedRun, Run},
    },
};

/// Lets the journal of the new generation begin at the last fold of the earlier one, if that has folded.
pub(super) fn continue_from(run: &mut Run, earlier: &FinishedRun, journal: &KeptJournal) {
    let Some(fold) = earlier.last_fold() else {
        return;
    };
    let first_row = fold.journal.first_row;
    let rows = journal.rows.iter().map(|row| row.seq);
    run.journal.keep_fold(first_row, rows);
    if fold.has_undoable_children {
        run.children.set_undoable(true);
    }
    run.recent.forget_tokens(); // they were deleted with their generation
    if run.version != earlier.version || fold.journal.guards_state {
        run.journal.guard_state();
    }
    let had_undos = !fold.journal.kept_rows.is_empty() || fold.has_undoable_children;
    if had_undos && !matches!(earlier.end, End::Terminated { .. }) {
        let undos = format!("undos of generation {}", earlier.generation);
        let reason = "its end has undone steps or child runs that the folded state may still count; compare the state with their effects";
        run.add_warnings(&[Warning::new(&undos, reason)]);
    }
}

/// The views of a run that has folded. Its journal lacks those that it had published before.
pub(super) fn views(rows: &impl ReadRows, run: &FinishedRun) -> Result<Vec<(Key, Row)>, Fault> {
    let mut views = Vec::new();
    if run.last_fold().is_some() {
        let first = Key::View(run.id.clone(), Name::from_stored(""));
        rows.scan(
            &KeyRange::starting_at(first, PrefixDepth::One),
            &mut |key, row| {
                views.push((key, row));
                true
            },
        )?;
    }
    Ok(views)
}

/// Deletes the tokens of a generation that a restart passes over. Later they would look like those of kept waits.
pub(super) fn delete_tokens<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &FinishedRun,
) -> Result<(), Fault> {
    let mut tokens = Vec::new();
    scan_journal(context, run, &mut |row| {
        tokens.extend(row.operations.iter().filter_map(Operation::token));
        true
    })?;
    for token in tokens {
        context.delete(Key::Token(token));
    }
    Ok(())
}
