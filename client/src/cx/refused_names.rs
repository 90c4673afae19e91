//! Lets a step fail if the name of its queue or of a limit is invalid, as it may be if it comes from data.

use std::task::Poll;

use holdfast_proto::{
    names,
    v1::{self, intent, outcome},
};

use super::operation::Operation;

/// The core has the same maximum.
const KEY_NAME_BYTES_MAX: usize = 1024;

impl Operation {
    /// Returns the failure of a step or a map that nodes would refuse, and `None` for any other operation. Call it before
    /// the operation starts.
    pub(super) fn poll_refusal(&mut self) -> Option<Poll<outcome::Kind>> {
        if self.has_begun() {
            return None;
        }
        let Some(kind) = &self.kind else {
            return Some(Poll::Pending); // no operation returns a second outcome
        };
        let reason = refusal(kind)?;
        if self.state.is_recorded(&self.key) {
            return None; // it has started with other options
        }
        self.kind = None;
        // The journal gets the reason in place of the step. It also stops a function that tries this again and again.
        let message = self.state.record("refused_step", || reason);
        Some(Poll::Ready(outcome::Kind::Failed(v1::StepFailed {
            code: "NAME_INVALID".to_owned(),
            message,
            attempts: 0,
        })))
    }
}

pub(super) fn refusal(operation: &intent::Kind) -> Option<String> {
    let step = match operation {
        intent::Kind::Step(step) => step,
        intent::Kind::Map(map) => map.step.as_ref()?,
        _ => return None,
    };
    if step.key_name.len() > KEY_NAME_BYTES_MAX {
        return Some(format!(
            "the name of a key has at most {KEY_NAME_BYTES_MAX} bytes"
        ));
    }
    let target = step
        .request
        .as_ref()
        .map(|target| ("the ID of a run", &target.run_id));
    let queue = Some(&step.queue).filter(|queue| !queue.is_empty());
    let queue = queue.map(|queue| ("the name of a queue", queue));
    let limits = step
        .limits
        .iter()
        .map(|limit| ("the name of a limit", limit));
    queue
        .into_iter()
        .chain(target)
        .chain(limits)
        .find_map(|(what, name)| {
            let why = names::parse(what, name).err()?;
            let shown = &name[..name.floor_char_boundary(names::BYTES_MAX)];
            Some(format!("{why}: {shown:?}"))
        })
}
