//! Says what may stand among leftovers, also inside of children, and reports what no undo and no second try takes care of.

use super::collect::EndedTry;
use crate::{
    apply_context::ApplyContext,
    ids::RunId,
    levels, losses,
    rows::{Fault, ReadRows, Rows, TypedRows},
    values::{
        child_id,
        leftover::{Leftover, SecondTry, SignatureKind},
        run::Run,
        step::PendingUndo,
    },
};

pub const NOT_UNDONE: &str = "NOT_UNDONE";
const NAMED_MAX: usize = 8;
/// One command reads the journals of this many children. Any further one counts as standing.
const CHILDREN_READ_MAX: usize = 128;

struct Search<'a, R: ?Sized> {
    rows: &'a R,
    children_left: usize,
}

impl<R: ReadRows + ?Sized> Search<'_, R> {
    /// The receiver of a refused request reports what its own handler has left.
    fn stands(&mut self, leftover: &Leftover) -> Result<bool, Fault> {
        match leftover
            .child()
            .filter(|_| leftover.call.kind == SignatureKind::Child)
        {
            Some(id) => self.stands_in_child(id),
            None => Ok(leftover.may_stand()),
        }
    }

    fn stands_in_child(&mut self, id: &RunId) -> Result<bool, Fault> {
        let child = self
            .rows
            .finished(id)?
            .filter(|child| child.restart.is_some());
        let Some(child) =
            child.filter(|child| self.children_left > 0 && child.last_fold().is_none())
        else {
            return Ok(true);
        };
        self.children_left -= 1;
        for inner in EndedTry::of_run(&child).leftovers(self.rows, SecondTry::Retry, |_| true)? {
            if self.stands(&inner)? {
                return Ok(true);
            }
        }
        // The next attempt of a child inherits only what has a key name.
        match child_id::of_attempt_before(id) {
            Some(before) if self.rows.finished(&before)?.is_some() => self.stands_in_child(&before),
            Some(_) | None => Ok(false),
        }
    }
}

pub fn stands_in_child(rows: &impl ReadRows, id: &RunId) -> Result<bool, Fault> {
    let children_left = CHILDREN_READ_MAX;
    Search {
        rows,
        children_left,
    }
    .stands_in_child(id)
}

/// The first names of what may stand. `None` if nothing does.
pub fn names(rows: &impl ReadRows, leftovers: &[Leftover]) -> Result<Option<String>, Fault> {
    let children_left = CHILDREN_READ_MAX;
    let (mut search, mut names) = (
        Search {
            rows,
            children_left,
        },
        Vec::new(),
    );
    for leftover in leftovers {
        let name = leftover.describe();
        if names.len() < NAMED_MAX && !names.contains(&name) && search.stands(leftover)? {
            names.push(name);
        }
    }
    Ok((!names.is_empty()).then(|| names.join(", ")))
}

/// Reports the steps that may have happened although the function has got their failure, and whose undos now never run.
/// They are not undone: the function may rely on their effects, and only it knows.
pub fn report_caught_failures<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    if context.level < levels::CAUGHT_FAILURES_REPORTED
        || !run.undos.iter().any(|undo| undo.is_unclear)
    {
        return Ok(());
    }
    // Another call with the same key name has made it clear.
    let is_settled = |undo: &PendingUndo| {
        let mut others = run.undos.iter();
        undo.key.is_some()
            && others.any(|other| other.key == undo.key && other.output_seq.is_some())
    };
    let stays = |undo: &&PendingUndo| {
        undo.is_unclear && !undo.withdrawn && !undo.requested && !is_settled(undo)
    };
    let request = run.request_in_progress().map(|request| &request.name);
    for undo in run.undos.iter().filter(stays) {
        let message = format!(
            "step {} may have happened, and the function has gone on after its failure; to let {} take it back, call cx.undo_to where the failure is caught",
            undo.step, undo.undo
        );
        losses::add_dropped(context, (&*run).into(), request, NOT_UNDONE, &message)?;
    }
    run.undos
        .iter_mut()
        .for_each(|undo| undo.is_unclear = false);
    Ok(())
}
