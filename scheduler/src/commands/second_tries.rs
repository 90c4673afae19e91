//! The one rule for retries of dead letters, restarts and retries of children:
//!
//! > A second try inherits what the first has left standing, and does not recognize it by position alone.
//!
//! The first try of anything stores and reads none of the rows that this needs.
//!
//! # Why it is safe
//!
//! No effect that stands is repeated under a new key, and no two calls share one key:
//!
//! 1. When a try has ended, `collect` reads its *leftovers* from its journal, and they are stored as rows.
//! 2. The next try `claim`s a leftover only with a call that repeats it. If a call may repeat one that it does not match, the
//!    run pauses until a person says which (`choice`).
//! 3. A claim uses up the row and writes the inherited key or ID into the journal, in one command. So nothing is inherited twice.
//! 4. The journal of that try says everything that it leaves in turn, and what it has not claimed is simply still there.

pub mod children;
pub mod choice;
pub mod claim;
pub mod collect;
pub mod handlers;
pub mod standing;

use std::sync::Arc;

use self::collect::EndedTry;
use crate::{
    apply_context::ApplyContext,
    bounds,
    entry::OperationKind,
    ids::{Name, RequestId, RunId, Seq},
    levels, losses,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, Rows, TypedRows},
    values::{
        leftover::{Inheritance, Leftover, SecondTry},
        run::{FinishedRun, Run},
    },
};

/// How many leftovers a preview, a dead letter or a run lists.
const SHOWN_MAX: usize = 20;

/// What is tried: a request of an entity, or the function of any other run.
#[derive(Debug, Clone)]
pub struct Tried {
    run: RunId,
    request: RequestId,
}

/// A leftover with its number, by which people name it.
pub type Numbered = (u32, Arc<Leftover>);

impl Tried {
    pub fn run(run: &RunId) -> Self {
        Self::request(run, &Leftover::no_request())
    }

    pub fn request(run: &RunId, request: &RequestId) -> Self {
        let (run, request) = (run.clone(), request.clone());
        Self { run, request }
    }

    /// What this run tries now.
    pub fn by<R: ReadRows + ?Sized>(rows: &R, run: &Run) -> Result<Self, Fault> {
        Ok(match handlers::request_in_progress(rows, run)? {
            Some(request) => Self::request(&run.id, &request),
            None => Self::run(&run.id),
        })
    }

    fn key(&self, name: &Name, number: u32) -> Key {
        Key::Leftover(self.run.clone(), self.request.clone(), name.clone(), number)
    }

    fn range(&self, first: &Name) -> KeyRange {
        KeyRange::starting_at(self.key(first, 0), PrefixDepth::Two)
    }

    /// Calls `each` for the leftovers with this name in their order, until it returns false.
    fn scan<R: ReadRows + ?Sized>(
        &self,
        rows: &R,
        name: &Name,
        mut each: impl FnMut(u32, Arc<Leftover>) -> bool,
    ) -> Result<(), Fault> {
        rows.scan(&self.range(name), &mut |key, row| match (key, row) {
            (Key::Leftover(_, _, found, number), Row::Leftover(leftover)) => {
                found == *name && each(number, leftover)
            }
            _ => false,
        })
    }

    /// Up to this many leftovers that no try has claimed, in their order.
    pub fn unclaimed<R: ReadRows + ?Sized>(
        &self,
        rows: &R,
        count_max: usize,
    ) -> Result<Vec<Numbered>, Fault> {
        let mut all = Vec::new();
        rows.scan(&self.range(&Leftover::any_name()), &mut |key, row| {
            if let (Key::Leftover(.., number), Row::Leftover(leftover)) = (key, row) {
                all.push((number, leftover));
            }
            all.len() < count_max
        })?;
        all.sort_by_key(|(number, _)| *number);
        Ok(all)
    }

    /// The first of them, for people.
    pub fn shown<R: ReadRows + ?Sized>(&self, rows: &R) -> Result<Vec<Numbered>, Fault> {
        self.unclaimed(rows, 5 * SHOWN_MAX).map(shown)
    }

    fn unclaimed_list<R: ReadRows + ?Sized>(&self, rows: &R) -> Result<Vec<Leftover>, Fault> {
        let all = self.unclaimed(rows, usize::MAX)?.into_iter();
        Ok(all
            .map(|(_, leftover)| Arc::unwrap_or_clone(leftover))
            .collect())
    }

    fn put<R: Rows>(&self, context: &mut ApplyContext<'_, R>, number: u32, leftover: Leftover) {
        let key = self.key(&leftover.call.name, number);
        context.put(key, Row::Leftover(Arc::new(leftover)));
    }

    /// Replaces all leftovers. Returns whether there are any.
    pub fn replace<R: Rows>(
        &self,
        context: &mut ApplyContext<'_, R>,
        leftovers: Vec<Leftover>,
    ) -> Result<bool, Fault> {
        self.delete(context)?;
        let has_any = !leftovers.is_empty();
        for (number, leftover) in (1..).zip(within_bounds(leftovers)) {
            self.put(context, number, leftover);
        }
        Ok(has_any)
    }

    /// Returns the number of rows.
    pub fn delete<R: Rows>(&self, context: &mut ApplyContext<'_, R>) -> Result<u64, Fault> {
        let all = self.unclaimed(context, usize::MAX)?;
        for (number, leftover) in &all {
            context.delete(self.key(&leftover.call.name, *number));
        }
        Ok(all.len() as u64)
    }
}

/// The first leftovers for people. What may have had an effect comes first.
pub fn shown(mut leftovers: Vec<Numbered>) -> Vec<Numbered> {
    leftovers.retain(|(_, leftover)| leftover.inheritance != Inheritance::Nothing);
    leftovers.sort_by_key(|(number, leftover)| (!leftover.may_stand(), *number));
    leftovers.truncate(SHOWN_MAX);
    leftovers.sort_by_key(|(number, _)| *number);
    leftovers
}

/// Those that an open run has not claimed, or that the call may repeat for which it is paused.
pub fn shown_of<R: ReadRows + ?Sized>(rows: &R, run: &Run) -> Result<Vec<Numbered>, Fault> {
    if !run.tries.is_second {
        return Ok(Vec::new());
    }
    let tried = Tried::by(rows, run)?;
    match &run.tries.unmatched {
        Some(call) => claim::candidates(rows, &tried, call).map(shown),
        None => tried.shown(rows),
    }
}

/// Without its outcome, an operation runs with the same key, or pauses if it must not be repeated.
fn within_bounds(mut leftovers: Vec<Leftover>) -> Vec<Leftover> {
    if leftovers.len() > bounds::LEFTOVERS_MAX {
        leftovers.retain(Leftover::is_essential);
    }
    if let Some(first_dropped) = leftovers.get(bounds::LEFTOVERS_MAX) {
        let unknown = Leftover::unknown().for_second_try(first_dropped.second_try);
        leftovers.truncate(bounds::LEFTOVERS_MAX);
        leftovers.extend(unknown);
    }
    let mut bytes = 0;
    for leftover in &mut leftovers {
        bytes += leftover.bytes();
        if bytes > bounds::LEFTOVER_BYTES_MAX {
            leftover.call.input.clear();
            leftover.outcome.take_if(|outcome| outcome.is_done());
        }
    }
    leftovers
}

/// What the next generation of a finished run inherits, if its function requests all operations again.
pub fn of_generation<R: ReadRows + ?Sized>(
    rows: &R,
    ended: &FinishedRun,
    second_try: SecondTry,
) -> Result<Vec<Leftover>, Fault> {
    if rows.partition()?.unwrap_or_default().level < levels::SECOND_TRIES {
        return Ok(Vec::new());
    }
    let mut leftovers = EndedTry::of_run(ended).leftovers(rows, second_try, |_| true)?;
    if has_forgotten_rounds(rows, ended)? {
        leftovers.push(Leftover::unknown());
    }
    Ok(for_second_try(leftovers, second_try))
}

/// Whether the journal of a run may lack what it has done, or has a fold. One in its first row leaves no other trace.
fn has_forgotten_rounds<R: ReadRows + ?Sized>(
    rows: &R,
    ended: &FinishedRun,
) -> Result<bool, Fault> {
    let first_row = rows.journal_row(&ended.id, ended.generation, Seq(0))?;
    let mut operations = first_row.iter().flat_map(|row| &row.operations);
    Ok(ended.restart.is_none()
        || ended.last_fold().is_some()
        || operations.any(|operation| matches!(operation.kind, OperationKind::Fold(_))))
}

pub fn for_second_try(leftovers: Vec<Leftover>, second_try: SecondTry) -> Vec<Leftover> {
    let all = leftovers.into_iter();
    all.filter_map(|leftover| leftover.for_second_try(second_try))
        .collect()
}

/// Gives a new generation these leftovers, in place of all that its ID had.
pub fn begin_generation<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
    earlier: Option<&FinishedRun>,
    leftovers: Vec<Leftover>,
) -> Result<(), Fault> {
    if context.level < levels::SECOND_TRIES || run.entity.is_some() {
        return Ok(());
    }
    if let Some(owner) = earlier.and_then(|earlier| earlier.key_owner.clone()) {
        run.tries.set_key_owner(Some(owner));
    }
    let is_second = Tried::run(&run.id).replace(context, leftovers)?;
    run.tries.set_second(is_second);
    Ok(())
}

/// Reports what a try has not claimed, because it has completed or folded, and no other one follows.
pub fn finish<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    tried: &Tried,
    request: Option<&Name>,
) -> Result<(), Fault> {
    let mut unclaimed = tried.unclaimed_list(context)?;
    unclaimed.retain(|leftover| leftover.second_try != SecondTry::Afresh);
    if let Some(names) = standing::names(context, &unclaimed)? {
        let message = format!(
            "an earlier try may have left this standing, and the last one has not requested it again: {names}"
        );
        losses::add_dropped(context, run.into(), request, standing::NOT_UNDONE, &message)?;
    }
    tried.delete(context).map(drop)
}

/// The same for the function of a run.
pub fn finish_run<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run) -> Result<(), Fault> {
    if run.tries.is_second {
        finish(context, run, &Tried::run(&run.id), None)?;
        run.tries.set_second(false);
    }
    Ok(())
}

/// The same at a fold. Only a restart from the failure begins in the round of its leftovers, and other tries have yet to reach it.
pub fn finish_round<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &mut Run,
) -> Result<(), Fault> {
    if !run.tries.is_second {
        return Ok(());
    }
    let first = Tried::run(&run.id).unclaimed(context, SHOWN_MAX)?;
    if first.is_empty()
        || first
            .iter()
            .any(|(_, leftover)| leftover.second_try == SecondTry::Restart)
    {
        finish_run(context, run)?;
    }
    Ok(())
}

/// Deletes the leftovers of a run and of all its requests.
pub fn delete_all<R: Rows>(context: &mut ApplyContext<'_, R>, run: &RunId) -> Result<(), Fault> {
    let first = Tried::run(run).key(&Leftover::any_name(), 0);
    context.delete_range(&KeyRange::starting_at(first, PrefixDepth::One))
}
