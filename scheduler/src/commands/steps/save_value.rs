//! `SaveValue`: saves a value in the middle of an attempt, which later attempts at the step receive.

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::steps::progress::update_attempt,
    entry::SaveValue,
    reply::{Rejected, Reply},
    rows::{Fault, Rows},
    values::step::SavedValue,
};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &SaveValue,
) -> Result<Reply, Fault> {
    if command.value.len() > bounds::SAVED_BYTES_MAX {
        return Ok(Rejected::TooLarge {
            what: "the saved value of a step".to_owned(),
            size: command.value.len() as u64,
            max: bounds::SAVED_BYTES_MAX as u64,
            advice: "save only what the next attempt needs to find the work again".to_owned(),
        }
        .into());
    }
    let (run, operation, fence) = (&command.run, command.operation, command.fence);
    update_attempt(context, run, operation, fence, |attempts| {
        attempts.save(SavedValue {
            value: command.value.clone(),
            fence,
            number: command.number,
        });
    })
}
