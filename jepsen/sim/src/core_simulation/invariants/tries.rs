//! The invariant of second tries: a call inherits from the same call of an earlier try, and from no other.
//!
//! The model keeps the steps and requests of all tries with their keys and outcomes, and reads no leftovers.

use std::collections::BTreeMap;

use holdfast_scheduler::{
    entry::{Certainty, ChangeRun, Choice, ClientCommand, Operation, RunAction, StepSpec},
    ids::{Digest, Generation, OperationNo, RequestId, RunId},
    reply::{JournalRow, Outcome, Reply},
    rows::{Key, Row},
    values::{outgoing::FailureOrigin, run::KeySource},
};

use super::{
    super::{
        coverage::Milestone,
        violation::{Violation, require},
    },
    InvariantChecker, Observation,
};

/// The run that owns the keys, and the request if it is an entity.
type Subject = (RunId, Option<RequestId>);

#[derive(Debug, Default)]
pub(super) struct ObservedTries {
    subjects: BTreeMap<Subject, Calls>,
    /// The request that each entity has begun last, with its try.
    handled: BTreeMap<RunId, (RequestId, Try)>,
    /// The first attempt of each child that follows one.
    first_attempts: BTreeMap<RunId, RunId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Try {
    run: RunId,
    generation: Generation,
    /// The operation with which a handler has begun.
    first: Option<OperationNo>,
}

#[derive(Debug, Default)]
struct Calls {
    list: Vec<Call>,
    tries_of_handler: u32,
    /// Whether a person has said which call another one repeats, whatever their inputs are.
    has_choice: bool,
}

#[derive(Debug)]
struct Call {
    by: Try,
    number: OperationNo,
    step: StepSpec,
    digest: Digest,
    /// `None` if the step has ended before anything showed its key.
    key: Option<KeySource>,
    outcome: Option<Outcome>,
    /// Whether it has completed with an effect that has no undo, and no later call has taken its place.
    stands: bool,
}

impl Call {
    fn repeats(&self, earlier: &Self) -> bool {
        let target = |call: &Self| {
            let request = call.step.request.as_ref();
            request.map(|spec| (spec.run.clone(), spec.send_after.is_some()))
        };
        let is_same = match (&self.step.key_name, &earlier.step.key_name) {
            (Some(name), Some(earlier_name)) => name == earlier_name,
            _ => self.digest == earlier.digest || self.step.input == earlier.step.input,
        };
        is_same && self.step.step == earlier.step.step && target(self) == target(earlier)
    }

    fn shares_key_with(&self, other: &Self) -> bool {
        match (&self.key, &other.key) {
            (Some(key), Some(other)) if key.named.is_some() => key.named == other.named,
            (key, other) => key.is_some() && key == other,
        }
    }

    /// `keys` says when a key name gets another key. A request that no function has received may get one as well.
    fn may_share_key_with(&self, earlier: &Self) -> bool {
        let (Some(key), Some(earlier_key)) = (&self.key, &earlier.key) else {
            return true;
        };
        let name = |key: &KeySource| key.named.map(|named| named.name);
        let has_same_name = key.named.is_some() && name(key) == name(earlier_key);
        let may_be_withdrawn = earlier.step.request.is_some()
            && matches!(
                earlier.outcome,
                None | Some(Outcome::Failed {
                    origin: FailureOrigin::NotReceived,
                    ..
                })
            );
        // The undo has retired the key. The caught failure is left with the next one, which no attempt has had.
        let takes_undone_failure = earlier.step.undo.is_some()
            && matches!(self.outcome, Some(Outcome::Failed { .. }))
            && self.outcome == earlier.outcome;
        let may_change =
            earlier.step.key_name.is_some() || may_be_withdrawn || takes_undone_failure;
        self.shares_key_with(earlier) || (may_change && has_same_name)
    }
}

impl Calls {
    /// The calls of other tries from which this one may inherit.
    fn sources_of(&self, call: &Call) -> impl Iterator<Item = &Call> {
        self.list.iter().filter(move |earlier| {
            let is_chosen = self.has_choice && earlier.step.step == call.step.step;
            earlier.by != call.by
                && (is_chosen || call.repeats(earlier))
                && call.may_share_key_with(earlier)
        })
    }

    fn check_inheritance(&self, call: &Call) -> Result<(), Violation> {
        let (id, number) = (&call.by.run, call.number);
        let inherits = call.step.inherited_key.is_some() || is_tried_again(&call.step);
        require!(
            !inherits || self.sources_of(call).next().is_some(),
            "tries",
            "operation {number} of run {id} has inherited {:?}, which no equal call of an earlier try had",
            call.key
        );
        require!(
            call.outcome.is_none()
                || self
                    .sources_of(call)
                    .any(|earlier| earlier.outcome == call.outcome),
            "tries",
            "operation {number} of run {id} has taken {:?}, which no equal call of an earlier try had",
            call.outcome
        );
        Ok(())
    }

    /// What a handler has left standing keeps its key, and gives it to no other call.
    fn check_standing(&self, call: &Call) -> Result<(), Violation> {
        if self.has_choice || call.step.key_name.is_some() {
            return Ok(());
        }
        let (id, number) = (&call.by.run, call.number);
        for earlier in self.list.iter().filter(|earlier| earlier.stands) {
            if earlier.by != call.by && call.repeats(earlier) {
                require!(
                    self.sources_of(call).next().is_some(),
                    "tries",
                    "operation {number} of run {id} has a new key, although it repeats {earlier:?}"
                );
            } else {
                require!(
                    !call.shares_key_with(earlier),
                    "tries",
                    "operation {number} of run {id} has the key of another effect, {earlier:?}"
                );
            }
        }
        Ok(())
    }

    fn add(&mut self, call: Call) {
        for earlier in &mut self.list {
            let is_replaced =
                earlier.by != call.by && call.repeats(earlier) && call.may_share_key_with(earlier);
            earlier.stands &= !is_replaced;
        }
        self.list.push(call);
    }
}

pub(super) fn is_tried_again(step: &StepSpec) -> bool {
    step.request
        .as_ref()
        .is_some_and(|spec| spec.this_try.number > 0)
}

impl ObservedTries {
    /// The attempts of a child share their named keys.
    pub(super) fn key_owner<'a>(&'a self, id: &'a RunId) -> &'a RunId {
        self.first_attempts.get(id).unwrap_or(id)
    }

    pub(super) fn is_attempt_of_retried_child(&self, id: &RunId) -> bool {
        self.first_attempts
            .values()
            .any(|first| first == self.key_owner(id))
    }

    pub(super) fn is_handled_again(&self, id: &RunId, request: &RequestId) -> bool {
        let calls = self.subjects.get(&(id.clone(), Some(request.clone())));
        calls.is_some_and(|calls| calls.tries_of_handler > 1)
    }

    pub(super) fn begin_handler(
        &mut self,
        id: &RunId,
        generation: Generation,
        first: OperationNo,
        request: &RequestId,
    ) {
        let this_try = Try {
            run: id.clone(),
            generation,
            first: Some(first),
        };
        self.handled.insert(id.clone(), (request.clone(), this_try));
        self.calls_of(id, generation).0.tries_of_handler += 1;
    }

    fn calls_of(&mut self, id: &RunId, generation: Generation) -> (&mut Calls, Try) {
        let (request, this_try) = match self.handled.get(id) {
            Some((request, this_try)) => (Some(request.clone()), this_try.clone()),
            None => (
                None,
                Try {
                    run: id.clone(),
                    generation,
                    first: None,
                },
            ),
        };
        let subject = (self.key_owner(id).clone(), request);
        (self.subjects.entry(subject).or_default(), this_try)
    }
}

impl Observation<'_> {
    /// The outcome that an operation has got from the command that has recorded it, if that is the one of this row.
    pub(super) fn outcome_at_once(
        &self,
        id: &RunId,
        row: &JournalRow,
        number: OperationNo,
    ) -> Option<&Outcome> {
        let rows = || {
            let all = self.new_journal_rows();
            all.filter_map(|(run, _, other)| {
                (run == id && other.position == row.position).then_some(other)
            })
        };
        let mut operations = rows().flat_map(|row| &row.operations);
        let mut outcomes = rows().flat_map(|row| &row.outcomes);
        operations.find(|operation| operation.number == number)?;
        outcomes.find_map(|(of, outcome)| (*of == number).then_some(outcome))
    }
}

impl InvariantChecker {
    /// This needs the runs as they were before the entry.
    pub(super) fn follow_tries(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        for write in entry.writes {
            match (&write.key, &write.before, &write.after) {
                (Key::Request(run, id), _, None) => {
                    self.tries.subjects.remove(&(run.clone(), Some(id.clone())));
                }
                (_, None, Some(Row::Run(run))) => {
                    if let Some(first) =
                        run.tries.key_owner.clone().filter(|first| *first != run.id)
                    {
                        self.tries.first_attempts.insert(run.id.clone(), first);
                        self.reached.push(Milestone::AttemptFollowed);
                    } else {
                        self.tries.first_attempts.remove(&run.id);
                    }
                }
                (_, _, Some(Row::Run(run))) if run.tries.unmatched.is_some() => {
                    self.reached.push(Milestone::CallUnmatched);
                }
                _ => {}
            }
        }
        if let Some((ClientCommand::ChangeRun(RunAction::Resume, change), Reply::Changed(_))) =
            entry.client_commands().next()
            && entry.has_new_call()
        {
            self.follow_choice(change)?;
        }
        Ok(())
    }

    fn follow_choice(&mut self, change: &ChangeRun) -> Result<(), Violation> {
        let (Some(choice), Some(run)) = (change.choice, self.open_runs.get(&change.run)) else {
            return Ok(());
        };
        require!(
            run.tries.unmatched.is_some(),
            "tries",
            "run {} has accepted {choice:?}, but has asked about no call",
            run.id
        );
        self.tries.calls_of(&run.id, run.generation).0.has_choice |= choice != Choice::New;
        self.reached.push(match choice {
            Choice::SameAs(_) => Milestone::ChosenAsSame,
            Choice::New => Milestone::ChosenAsNew,
        });
        Ok(())
    }

    /// `taken` is the outcome that the step has got without an attempt or a request.
    pub(super) fn check_call(
        &mut self,
        (id, generation): (&RunId, Generation),
        (operation, step): (&Operation, &StepSpec),
        key: Option<&KeySource>,
        taken: Option<&Outcome>,
    ) -> Result<(), Violation> {
        let (calls, by) = self.tries.calls_of(id, generation);
        let call = Call {
            by,
            number: operation.number,
            step: step.clone(),
            digest: operation.digest,
            key: key.or(step.inherited_key.as_deref()).cloned(),
            outcome: taken.cloned(),
            stands: false,
        };
        calls.check_inheritance(&call)?;
        calls.check_standing(&call)?;
        calls.add(call);
        self.reached
            .extend(step.inherited_key.as_ref().map(|_| Milestone::KeyInherited));
        self.reached.extend(taken.map(|_| Milestone::OutcomeTaken));
        Ok(())
    }

    pub(super) fn follow_outcomes_of_calls(
        &mut self,
        id: &RunId,
        generation: Generation,
        row: &JournalRow,
    ) {
        for (number, outcome) in &row.outcomes {
            let observed = self.runs.get(id).and_then(|run| run.operations.get(number));
            let has_read_key = observed.is_some_and(|operation| operation.has_read_key);
            let key = observed.and_then(|operation| operation.key);
            if matches!(outcome, Outcome::Failed { .. }) {
                self.note_failed_key(id, key);
            }
            let (calls, by) = self.tries.calls_of(id, generation);
            if let Some(call) = calls
                .list
                .iter_mut()
                .rfind(|call| call.number == *number && call.by == by)
            {
                let step = &call.step;
                let has_effect = has_read_key
                    || step.request.is_some()
                    || step.certainty != Certainty::AtLeastOnce;
                // A restart repeats completed work, and `keys` follows key names.
                call.stands = outcome.is_done()
                    && has_effect
                    && step.undo.is_none()
                    && step.key_name.is_none()
                    && by.first.is_some();
                call.outcome = Some(outcome.clone());
            }
        }
    }
}
