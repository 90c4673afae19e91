//! A person says whether the call for which a second try is paused repeats a leftover.
//!
//! The choice only changes the leftovers, so that the call has a match when the function requests it again.

use super::{Tried, claim::candidates};
use crate::{
    apply_context::ApplyContext,
    entry::Choice,
    rows::{Fault, Rows},
    values::{
        leftover::{Inheritance, Leftover, Signature},
        note::Note,
        run::Run,
    },
};

/// Returns a note for the journal, or why the choice is refused.
pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    choice: Choice,
) -> Result<Result<Note, String>, Fault> {
    let Some(call) = run.tries.unmatched.as_deref() else {
        return Ok(Err(
            "it is not paused for a call that may repeat a leftover; resume it without a choice"
                .to_owned(),
        ));
    };
    let tried = Tried::by(context, run)?;
    let candidates = candidates(context, &tried, call)?;
    let Choice::SameAs(number) = choice else {
        // Nobody can tell more about the other calls either.
        for (number, _) in candidates
            .iter()
            .filter(|(_, leftover)| leftover.inheritance == Inheritance::Unknown)
        {
            context.delete(tried.key(&Leftover::any_name(), *number));
        }
        tried.put(context, 0, Leftover::nothing(call.clone()));
        return Ok(Ok(Note::ChosenAsNew(call.call_name())));
    };
    let Some((_, leftover)) = candidates
        .iter()
        .find(|(found, leftover)| *found == number && leftover.can_be_same_as(call))
    else {
        let what = call.describe();
        return Ok(Err(format!(
            "{what} cannot repeat leftover {number}; `holdfast run explain` lists those that it may repeat"
        )));
    };
    let note = Note::ChosenAsRepeat {
        call: call.call_name(),
        leftover: number,
    };
    let call = Signature {
        key_name: leftover.call.key_name.clone(),
        ..call.clone()
    };
    tried.put(
        context,
        number,
        Leftover {
            call,
            ..Leftover::clone(leftover)
        },
    );
    Ok(Ok(note))
}
