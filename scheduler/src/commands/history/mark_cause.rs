//! `MarkCause`: dismisses a cause of errors, marks it as expected, or removes its mark, and changes no run.

use crate::{
    apply_context::ApplyContext,
    bounds,
    entry::MarkCause,
    reply::{Rejected, Reply},
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::cause_mark::{CauseMark, Mark},
    views,
};

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &MarkCause,
) -> Result<Reply, Fault> {
    let (workflow, cause) = (&command.workflow, command.cause);
    if context.workflow(workflow)?.is_none() {
        return Ok(views::unknown_workflow(context, workflow)?.into());
    }
    let mut marks = context.cause_marks(workflow)?.unwrap_or_default();
    marks.retain(|marked| !marked.cause.matches(cause));
    if let Some(mark) = command.mark {
        if marks.len() >= bounds::CAUSE_MARKS_MAX {
            // The runs of the oldest dismissal are the most likely to be deleted by now.
            let is_dismissed = |marked: &CauseMark| marked.mark == Mark::Dismissed;
            let Some(oldest) = marks.iter().position(is_dismissed) else {
                return Ok(too_many_expected(command).into());
            };
            marks.remove(oldest);
        }
        let at = context.now;
        marks.push(CauseMark { cause, mark, at });
    }
    let key = Key::CauseMarks(workflow.clone());
    if marks.is_empty() {
        context.delete(key);
    } else {
        context.put(key, Row::CauseMarks(marks));
    }
    Ok(Reply::Done)
}

fn too_many_expected(command: &MarkCause) -> Rejected {
    Rejected::TooLarge {
        what: format!("marked causes of workflow {}", command.workflow),
        size: bounds::CAUSE_MARKS_MAX as u64 + 1,
        max: bounds::CAUSE_MARKS_MAX as u64,
        advice: "remove the mark of another cause, or give similar errors one code".to_owned(),
    }
}
