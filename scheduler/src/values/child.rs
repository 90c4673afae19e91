//! Child runs: which of them may start, and what their parent gets when they end.
//!
//! An attached child ends before its parent does. `apply` stores the texts of this file, so another
//! wording needs a new feature level.

use crate::{
    bounds,
    entry::{ChildSpec, Operation},
    ids::{Generation, OperationNo, RunId},
    reply::{End, Outcome},
    time::Timestamp,
    values::run::{FinishedRun, Run},
};

/// The run that has started another one as its child.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParentRun {
    pub run: RunId,
    pub generation: Generation,
    /// The operation of the parent that gets the result.
    pub operation: OperationNo,
    /// Whether the child continues without its parent, which gets no result.
    pub detached: bool,
    /// The number of runs above an attached child. 0 for a detached one.
    pub depth: u32,
    /// When the parent stopped awaiting the child, which is then cancelled.
    pub withdrawn: Option<Timestamp>,
}

impl ParentRun {
    pub fn new(parent: &Run, operation: OperationNo, detached: bool) -> Self {
        let depth = if detached { 0 } else { parent.depth() + 1 };
        Self {
            run: parent.id.clone(),
            generation: parent.generation,
            operation,
            detached,
            depth,
            withdrawn: None,
        }
    }

    /// For a generation that a person has begun. Its parent has the result of an earlier one.
    #[must_use]
    pub fn into_detached(self) -> Self {
        Self {
            detached: true,
            depth: 0,
            withdrawn: None,
            ..self
        }
    }

    /// Whether this run waits for the child.
    pub fn is_attached_to(&self, run: &Run) -> bool {
        !self.detached && self.run == run.id && self.generation == run.generation
    }
}

/// The children that a run has to end or to withdraw next, the newest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChildrenToEnd {
    /// Since when this is due.
    pub since: Timestamp,
    /// The last child that was looked at, and when it had started.
    pub after: Option<(Timestamp, RunId)>,
}

/// Why a child does not start. Its parent sees it as a failure of the child.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChildRefusal {
    pub code: String,
    pub message: String,
}

impl ChildRefusal {
    pub fn new(code: &str, message: impl Into<String>) -> Self {
        Self {
            code: code.to_owned(),
            message: message.into(),
        }
    }

    pub fn into_outcome(self) -> Outcome {
        Outcome::failed(&self.code, self.message, 0)
    }
}

/// What the id of a new child is used for already.
#[derive(Debug, Clone, Copy)]
pub enum IdUse<'a> {
    Unused,
    Open(&'a Run),
    Finished(&'a FinishedRun),
    Deleted,
    /// The parent itself, or a run above it.
    Ancestor,
}

/// What happens when a run wants to start a child.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChildStart {
    /// The child begins, as this generation of its id.
    Begins(Generation),
    /// An earlier generation of the parent has started the same detached child, which is still open.
    AlreadyStarted,
    /// A person has repaired the same child of an earlier generation, and the parent gets its output.
    Repaired,
    Refused(ChildRefusal),
}

pub fn decide_start(
    parent: &Run,
    operation: &Operation,
    spec: &ChildSpec,
    id_use: IdUse<'_>,
) -> ChildStart {
    let refusal = spec.refusal.clone();
    if let Some(refusal) = refusal.or_else(|| refuse_for_attached(parent, spec)) {
        return ChildStart::Refused(refusal);
    }
    let id = &spec.run;
    match id_use {
        IdUse::Unused => ChildStart::Begins(Generation(1)),
        IdUse::Finished(earlier)
            if was_started_before(parent, earlier.parent_run.as_ref(), earlier.started) =>
        {
            ChildStart::Begins(Generation(earlier.generation.0 + 1))
        }
        IdUse::Open(open) if is_same_detached_child(parent, operation, spec, open) => {
            ChildStart::AlreadyStarted
        }
        IdUse::Open(open) if was_started_before(parent, open.parent_run.as_ref(), open.started) => {
            let parent = &parent.id;
            let message = format!(
                "it has been open since before the restart of {parent}; wait for its end or cancel it, and restart {parent} again"
            );
            ChildStart::Refused(ChildRefusal::new("CHILD_ID_IN_USE", message))
        }
        IdUse::Open(_) | IdUse::Finished(_) => ChildStart::Refused(ChildRefusal::new(
            "CHILD_ID_IN_USE",
            format!("there is a run {id} already; give the child another id"),
        )),
        IdUse::Deleted => ChildStart::Refused(ChildRefusal::new(
            "CHILD_ID_IN_USE",
            format!("run {id} has ended and was deleted; give the child another id"),
        )),
        IdUse::Ancestor => ChildStart::Refused(ChildRefusal::new(
            "CHILD_CYCLE",
            format!(
                "run {} is run {id} or below it, so {id} cannot be its child; give the child another id",
                parent.id
            ),
        )),
    }
}

/// Detached children do not count, because their parent never waits for them.
pub fn refuse_for_attached(parent: &Run, spec: &ChildSpec) -> Option<ChildRefusal> {
    let (id, depth, open) = (&parent.id, parent.depth(), parent.children.open);
    if spec.detached {
        return None;
    }
    if depth >= bounds::CHILD_DEPTH_MAX {
        let message = format!(
            "run {id} has {depth} runs above it, which is the maximum; start the child detached, or from a run further up"
        );
        return Some(ChildRefusal::new("CHILD_TOO_DEEP", message));
    }
    (open >= bounds::CHILDREN_OPEN_MAX).then(|| {
        let message = format!(
            "run {id} has {open} open children, which is the maximum; await some before it starts more"
        );
        ChildRefusal::new("TOO_MANY_CHILDREN", message)
    })
}

/// Whether a child belongs to an earlier generation of this parent, or to a run that had its id before.
fn was_started_before(parent: &Run, link: Option<&ParentRun>, started: Timestamp) -> bool {
    link.is_some_and(|link| {
        let is_earlier = link.generation != parent.generation || started < parent.started;
        link.run == parent.id && is_earlier
    })
}

/// Whether a person has restarted the same child of an earlier generation, and it has completed since. Only such a
/// restart detaches a child that was attached before.
pub fn is_repaired(
    parent: &Run,
    operation: &Operation,
    spec: &ChildSpec,
    earlier: &FinishedRun,
) -> bool {
    let link = earlier.parent_run.as_ref().filter(|link| link.detached);
    let is_same = earlier.workflow == spec.workflow && earlier.digest == operation.digest;
    let has_output = matches!(earlier.end, End::Completed(_)) && !earlier.forgotten;
    !spec.detached
        && spec.refusal.is_none()
        && earlier.generation > Generation(1)
        && is_same
        && has_output
        && was_started_before(parent, link, earlier.started)
}

fn is_same_detached_child(
    parent: &Run,
    operation: &Operation,
    spec: &ChildSpec,
    open: &Run,
) -> bool {
    let link = open.parent_run.as_ref().filter(|link| link.detached);
    let is_same = open.workflow == spec.workflow && open.digest == operation.digest;
    spec.detached && is_same && was_started_before(parent, link, open.started)
}

/// What the parent of a run gets when the run has ended.
pub fn result_for_parent(end: &End) -> Outcome {
    let (code, message) = match end {
        End::Completed(output) => return Outcome::Done(output.clone()),
        End::Failed { code, message } => (code.as_str(), message.clone()),
        End::Cancelled(reason) => ("CHILD_CANCELLED", with_reason("it was cancelled", reason)),
        End::Terminated { reason, .. } => {
            let message = with_reason("it was terminated", reason);
            ("CHILD_TERMINATED", message)
        }
        End::TimedOut(activity) => ("CHILD_TIMED_OUT", format!("it timed out {activity}")),
    };
    Outcome::failed(code, message, 1)
}

/// Why the attached children of an ending run end, too.
pub fn reason_for_children(parent: &RunId, end: &End) -> String {
    let (what, reason) = match end {
        End::Completed(_) => ("has completed without it", ""),
        End::Failed { message, .. } => ("has failed", message.as_str()),
        End::Cancelled(reason) => ("was cancelled", reason.as_str()),
        End::Terminated { reason, .. } => ("was terminated", reason.as_str()),
        End::TimedOut(_) => ("has timed out", ""),
    };
    with_reason(&format!("its parent {parent} {what}"), reason)
}

/// Why a child ends although its parent goes on.
pub fn reason_for_withdrawn(parent: &RunId) -> String {
    format!("its parent {parent} does not need it any more")
}

fn with_reason(text: &str, reason: &str) -> String {
    if reason.trim().is_empty() {
        text.to_owned()
    } else {
        format!("{text}: {reason}")
    }
}

#[cfg(test)]
mod tests {
    use crate::values::run::RunPart;
    use std::collections::BTreeMap;

    use bytes::Bytes;

    use super::*;
    use crate::{
        entry::OperationKind,
        ids::{Digest, Name, StepKey, Version},
        values::run::VersionRow,
    };

    /// A run of the first generation.
    fn run(id: &str, started: u64) -> Run {
        let version = VersionRow {
            name: Name::from_stored("order"),
            version: Version(1),
            queue: Name::from_stored("default"),
            open: BTreeMap::new(),
            shape: "".into(),
            entity: None,
        };
        let id = RunId::from_stored(id);
        Run::new(id, Generation(1), &version, Timestamp(started))
    }

    /// Decides about a child with the id `ship`.
    fn decide(parent: &Run, detached: bool, id_use: IdUse<'_>) -> ChildStart {
        let spec = ChildSpec {
            run: RunId::from_stored("ship"),
            workflow: Name::from_stored("order"),
            input: Bytes::new(),
            detached,
            parent: None,
            refusal: None,
            timeout: None,
        };
        let operation = Operation {
            number: OperationNo(0),
            key: StepKey {
                scope: "0".into(),
                name: "child.order".into(),
                occurrence: 0,
            },
            digest: Digest(0),
            kind: OperationKind::Child(spec.clone()),
        };
        decide_start(parent, &operation, &spec, id_use)
    }

    #[test]
    fn a_run_with_the_maximum_of_open_children_starts_only_detached_ones() {
        let decide = |open_children, detached| {
            let mut parent = run("order-1", 1);
            parent
                .children
                .forge(|children| children.open = open_children);
            decide(&parent, detached, IdUse::Unused)
        };
        let begins = ChildStart::Begins(Generation(1));
        let max = bounds::CHILDREN_OPEN_MAX;
        assert_eq!(decide(max - 1, false), begins);
        assert_eq!(decide(max, true), begins);
        let ChildStart::Refused(refusal) = decide(max, false) else {
            panic!("one child too many")
        };
        assert_eq!(refusal.code, "TOO_MANY_CHILDREN");
    }

    #[test]
    fn only_the_same_detached_child_of_an_earlier_run_counts_as_started() {
        let parent = run("order-1", 5);
        let earlier = Run {
            parent_run: Some(ParentRun::new(&parent, OperationNo(0), true)),
            ..run("ship", 4)
        };
        let started = decide(&parent, true, IdUse::Open(&earlier));
        assert_eq!(started, ChildStart::AlreadyStarted);
        let attached = decide(&parent, false, IdUse::Open(&earlier));
        let ChildStart::Refused(refusal) = attached else {
            panic!("the parent would wait for a run that has another one")
        };
        let advice = "wait for its end or cancel it, and restart order-1 again";
        assert!(refusal.message.ends_with(advice), "{refusal:?}");
        let changes: [fn(&mut Run); 4] = [
            |open| open.started = Timestamp(5),
            |open| open.digest = Digest(1),
            |open| open.workflow = Name::from_stored("label"),
            |open| open.parent_run = None,
        ];
        for change in changes {
            let mut other = earlier.clone();
            change(&mut other);
            let refused = decide(&parent, true, IdUse::Open(&other));
            assert!(matches!(refused, ChildStart::Refused(_)), "{other:?}");
        }
    }

    #[test]
    fn all_releases_store_the_same_texts_about_the_end_of_a_run() {
        let failed = End::Failed {
            code: "NO".to_owned(),
            message: "out of stock".to_owned(),
        };
        let terminated = End::Terminated {
            reason: "late".to_owned(),
            not_undone: Vec::new(),
        };
        let cancelled = |reason: &str| End::Cancelled(reason.to_owned());
        for (end, for_parent, for_children) in [
            (failed, "NO: out of stock", "has failed: out of stock"),
            (
                cancelled("late"),
                "CHILD_CANCELLED: it was cancelled: late",
                "was cancelled: late",
            ),
            (
                cancelled(" "),
                "CHILD_CANCELLED: it was cancelled",
                "was cancelled",
            ),
            (
                terminated,
                "CHILD_TERMINATED: it was terminated: late",
                "was terminated: late",
            ),
            (
                End::TimedOut("after 8 s".to_owned()),
                "CHILD_TIMED_OUT: it timed out after 8 s",
                "has timed out",
            ),
        ] {
            let Outcome::Failed { code, message, .. } = result_for_parent(&end) else {
                panic!("{end:?} is a failure")
            };
            assert_eq!(format!("{code}: {message}"), for_parent);
            let reason = reason_for_children(&RunId::from_stored("order-1"), &end);
            assert_eq!(reason, format!("its parent order-1 {for_children}"));
        }
    }
}
