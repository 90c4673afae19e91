//! The invariant of named keys: one effect has one key, until it is undone or withdrawn, and then a new one.
//!
//! The model does not compute keys. It only compares those that the core has given to steps and requests.

use std::collections::BTreeMap;

use holdfast_scheduler::{
    entry::{AttemptOutcome, ClientCommand, Operation, StepSelector, StepSpec},
    ids::{Name, OperationNo, RequestId, RunId},
    reply::{Reply, Reported},
    rows::Key,
    values::{named_key::NamedKey, run::KeySource},
};

use super::{
    super::{
        coverage::Milestone,
        violation::{Violation, require},
    },
    InvariantChecker, LeaseKind, Observation,
    leases::run_in,
    tries::is_tried_again,
};

/// Tells the effects of one step in one run apart.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Call {
    /// A key name, with the receiver if the step is a request.
    Named(String, Option<RunId>),
    /// A call in the handler of this request, with its occurrence.
    Step(RequestId, u32),
    Send(RequestId, usize),
}

impl Call {
    pub(super) fn named(step: &StepSpec) -> Option<Self> {
        let receiver = step.request.as_ref().map(|spec| spec.run.clone());
        Some(Self::Named(step.key_name.clone()?, receiver))
    }
}

/// The keys of one run ID, through all of its generations.
#[derive(Debug, Default)]
pub(super) struct ObservedKeys {
    /// The last key of each effect.
    current: BTreeMap<(Name, Call), NamedKey>,
    /// The keys that no further step may get.
    spent: Vec<NamedKey>,
    /// Those among them of requests that no function has received. A higher try of such a request may still have one.
    not_received: Vec<NamedKey>,
    /// The keys that may change, because a withdrawn step with an undo or a withdrawn request has them.
    withdrawn: Vec<NamedKey>,
    /// The keys of failed steps, which may change in the next attempt of a child.
    failed: Vec<NamedKey>,
}

impl InvariantChecker {
    /// Notes the keys that undos have spent. This needs the runs and the leases as they were before the entry.
    pub(super) fn follow_undone_keys(&mut self, entry: &Observation<'_>) {
        let mut undone = Vec::from_iter(self.completed_undo(entry));
        for write in entry.writes {
            // An undo that is in flight at a termination still takes effect.
            if let Some(run) = run_in(write.before.as_ref())
                && let Some(undo) = run.running_undo()
                && run_in(write.after.as_ref()).is_none_or(|after| super::is_terminating(after))
                && entry.is_terminated(&run.id)
            {
                undone.push((&run.id, undo.operation));
            }
            // For the next try of a request, every undo that has begun counts as done.
            if let Some(run) = run_in(write.before.as_ref())
                && run.entity.is_some()
                && entry.is_terminated(&run.id)
            {
                for undo in run.undos.iter().filter(|undo| undo.attempts.is_some()) {
                    self.allow_new_key(&run.id, undo.key);
                }
            }
            if let Key::Finished(id) = &write.key
                && entry.deletes_data_of(id)
            {
                self.keys.remove(id);
            }
        }
        for (id, number) in undone {
            let key = self
                .runs
                .get(id)
                .and_then(|run| run.operations.get(&number)?.key);
            self.spend_key(id, key, entry);
        }
    }

    /// The undo that a worker or a person has completed with this entry.
    fn completed_undo<'a>(&self, entry: &'a Observation<'_>) -> Option<(&'a RunId, OperationNo)> {
        match entry.client_commands().next()? {
            (ClientCommand::Report(report), Reply::Reported(Reported::Accepted)) => {
                let fence = &report.result.fence;
                let lease = self
                    .leases
                    .get(fence)
                    .or_else(|| self.lost_leases.get(fence))?;
                match (lease, &report.result.outcome) {
                    (LeaseKind::Undo(number), AttemptOutcome::Done(_)) => {
                        Some((&report.run, *number))
                    }
                    _ => None,
                }
            }
            (ClientCommand::CompleteStep(complete), Reply::Changed(_)) if entry.has_new_call() => {
                let run = self.open_runs.get(&complete.run)?;
                let mut due = run
                    .undos
                    .iter()
                    .filter(|undo| run.must_undo(undo) && run.step(undo.operation).is_none());
                let undo = due.find(|undo| match &complete.step {
                    StepSelector::Entry(number) => undo.operation == *number,
                    StepSelector::Name(name) => undo.undo == *name,
                })?;
                Some((&complete.run, undo.operation))
            }
            _ => None,
        }
    }

    pub(super) fn spend_key(&mut self, id: &RunId, key: Option<NamedKey>, entry: &Observation<'_>) {
        if let Some(key) = key.filter(|_| entry.has_data(id)) {
            self.keys_of(id).spent.push(key);
        }
    }

    pub(super) fn spend_key_of_request(
        &mut self,
        id: &RunId,
        key: Option<NamedKey>,
        entry: &Observation<'_>,
    ) {
        self.spend_key(id, key, entry);
        self.keys_of(id).not_received.extend(key);
    }

    pub(super) fn allow_new_key(&mut self, id: &RunId, key: Option<NamedKey>) {
        self.keys_of(id).withdrawn.extend(key);
    }

    pub(super) fn note_failed_key(&mut self, id: &RunId, key: Option<NamedKey>) {
        self.keys_of(id).failed.extend(key);
    }

    fn keys_of(&mut self, id: &RunId) -> &mut ObservedKeys {
        let owner = self.tries.key_owner(id).clone();
        self.keys.entry(owner).or_default()
    }

    /// `source` is `None` if the step has ended before a worker could get it, and needs no undo.
    pub(super) fn check_key_of_step(
        &mut self,
        id: &RunId,
        operation: &Operation,
        step: &StepSpec,
        source: Option<&KeySource>,
    ) -> Result<(), Violation> {
        let request = self
            .entities
            .get(id)
            .and_then(|entity| entity.in_progress.clone());
        let is_handled_again = request
            .as_ref()
            .is_some_and(|request| self.tries.is_handled_again(id, request));
        if step.inherited_key.is_some() || (is_handled_again && step.key_name.is_none()) {
            let source = source.or(step.inherited_key.as_deref());
            return source.map_or(Ok(()), |source| {
                self.check_key_of_second_try(id, operation.number, step, source)
            });
        }
        let of_handler = request.map(|request| Call::Step(request, operation.key.occurrence));
        let Some(call) = Call::named(step).or(of_handler) else {
            return Ok(());
        };
        self.note_withdrawn_keys(id, &call, step);
        let Some(source) = source else {
            return Ok(());
        };
        self.check_key(id, step, call, source)?;
        self.set_key(id, operation.number, source);
        Ok(())
    }

    /// A second try does not recognize a call by its position, so `tries` says whose key it may get.
    fn check_key_of_second_try(
        &mut self,
        id: &RunId,
        number: OperationNo,
        step: &StepSpec,
        source: &KeySource,
    ) -> Result<(), Violation> {
        let keys = self.keys_of(id);
        let is_usable = |key| {
            !keys.spent.contains(&key) || (is_tried_again(step) && keys.not_received.contains(&key))
        };
        require!(
            source.named.is_none_or(is_usable),
            "keys",
            "operation {number} of run {id} got a key that was undone or withdrawn"
        );
        self.set_key(id, number, source);
        Ok(())
    }

    fn set_key(&mut self, id: &RunId, number: OperationNo, source: &KeySource) {
        if let Some(operation) = self
            .runs
            .get_mut(id)
            .and_then(|run| run.operations.get_mut(&number))
        {
            operation.key = source.named;
        }
    }

    /// The undo of a withdrawn step would also take back another call with its key.
    pub(super) fn note_withdrawn_keys(&mut self, id: &RunId, call: &Call, step: &StepSpec) {
        let keys = self
            .keys
            .entry(self.tries.key_owner(id).clone())
            .or_default();
        let Some(key) = keys.current.get(&(step.step.clone(), call.clone())) else {
            return;
        };
        for operation in self.runs[id].operations.values() {
            if operation.key == Some(*key)
                && operation.withdrawn_by.is_some()
                && operation.has_undo()
            {
                keys.withdrawn.push(*key);
                keys.spent.extend(operation.needs_undo.then_some(*key));
            }
        }
    }

    pub(super) fn check_key(
        &mut self,
        id: &RunId,
        step: &StepSpec,
        call: Call,
        source: &KeySource,
    ) -> Result<(), Violation> {
        let effect = (step.step.clone(), call);
        let Some(key) = source.named else {
            return Err(Violation::new(
                "keys",
                format!("the key of {effect:?} in run {id} depends on its position"),
            ));
        };
        let is_attempt = self.tries.is_attempt_of_retried_child(id);
        let keys = self.keys_of(id);
        require!(
            !keys.spent.contains(&key),
            "keys",
            "{effect:?} in run {id} got a key that was undone or withdrawn"
        );
        let other = keys
            .current
            .iter()
            .find(|(other, used)| **other != effect && used.name == key.name);
        require!(
            other.is_none(),
            "keys",
            "{effect:?} in run {id} shares its keys with {other:?}"
        );
        match keys.current.insert(effect.clone(), key) {
            None => {}
            Some(last) if last == key => self.reached.push(Milestone::KeyKept),
            Some(last) => {
                // A request from before the deletion of the run may have a later round.
                let failed = keys.failed.iter().filter(|_| is_attempt);
                let mut ended = keys.spent.iter().chain(&keys.withdrawn).chain(failed);
                require!(
                    ended.any(|ended| ended.name == last.name && ended.round >= last.round),
                    "keys",
                    "{effect:?} in run {id} got a new key, but was neither undone nor withdrawn"
                );
                self.reached.push(Milestone::KeyChanged);
            }
        }
        Ok(())
    }
}
