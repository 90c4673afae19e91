//! Reads what a try has left standing from its journal, without writing anything.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::Tried;
use crate::{
    commands::steps::named_keys::{self, Occurrence},
    entry::{Certainty, ChildSpec, MapSpec, Operation, OperationKind, StepSpec},
    ids::{Generation, Name, OperationNo, PayloadId, RequestId, RunId, Seq, StepKey},
    levels,
    reply::{End, JournalRow, Outcome},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    values::{
        child_id,
        ended_operations::{EffectState, EndedOperation, EndedOperations},
        leftover::{Inheritance, ItemKeys, Leftover, SecondTry, Signature, SignatureKind},
        outgoing::{FailureOrigin, RequestTry, UNANSWERED},
        run::{FinishedRun, KeptOperations, KeySource, Run, UnansweredStep},
        step::PendingUndo,
    },
};

/// The row of a run has the ranges of each open map. With more, failed items keep their keys like unclear ones.
const ITEM_RANGES_MAX: usize = 1_000;

/// A generation of a run, or one try of a request, whose function has ended.
pub struct EndedTry<'a> {
    run: &'a RunId,
    generation: Generation,
    request: Option<&'a RequestId>,
    first_row: Seq,
    /// The row in which the function has folded last.
    fold_row: Option<Seq>,
    /// Whether the journal still says what was undone.
    is_known: bool,
    undos: &'a [PendingUndo],
    kept: &'a [KeptOperations],
    unanswered: &'a [UnansweredStep],
    keyed_steps: &'a [Name],
    key_owner: Option<&'a RunId>,
    /// The code with which it has failed.
    code: Option<&'a str>,
}

impl<'a> EndedTry<'a> {
    pub fn of_run(run: &'a FinishedRun) -> Self {
        let data = run.restart.as_ref();
        Self {
            run: &run.id,
            generation: run.generation,
            request: None,
            first_row: Seq(0),
            fold_row: run.last_fold().map(|fold| fold.journal.first_row),
            is_known: data.is_some(),
            undos: data.map_or(&[], |data| &data.undos),
            kept: run.kept_operations(),
            unanswered: data.map_or(&[], |data| &data.unanswered),
            keyed_steps: data.map_or(&[], |data| &data.keyed_steps),
            key_owner: run.key_owner.as_ref(),
            code: match &run.end {
                End::Failed { code, .. } => Some(code),
                End::Completed(_)
                | End::Cancelled(_)
                | End::Terminated { .. }
                | End::TimedOut(_) => None,
            },
        }
    }

    pub fn of_handler(run: &'a Run, request: &'a RequestId, code: Option<&'a str>) -> Self {
        Self {
            run: &run.id,
            generation: run.generation,
            request: Some(request),
            first_row: run.first_replayed_row(),
            fold_row: None,
            is_known: true,
            undos: &run.undos,
            kept: &[],
            unanswered: &[],
            keyed_steps: &run.tries.keyed_steps,
            key_owner: None,
            code,
        }
    }

    fn scan<R: ReadRows + ?Sized>(
        &self,
        rows: &R,
        each: &mut dyn FnMut(&JournalRow),
    ) -> Result<(), Fault> {
        let first = Key::Journal(self.run.clone(), self.generation, self.first_row);
        let journal = KeyRange::starting_at(first, PrefixDepth::Two);
        rows.scan(&journal, &mut |_, row| {
            let Row::Journal(row) = row else { return false };
            each(&row);
            true
        })
    }

    /// How its steps, maps and children have ended.
    pub fn operations<R: ReadRows + ?Sized>(&self, rows: &R) -> Result<EndedOperations, Fault> {
        let mut operations = EndedOperations::default();
        self.scan(rows, &mut |row| {
            operations.add(row);
            if self.fold_row == Some(row.seq) {
                operations.begin_at_fold();
            }
        })?;
        if rows.partition()?.unwrap_or_default().level >= levels::RESTART_KEEPS_HANDLED_FAILURES {
            operations.keep_handled_failures();
        }
        let mut children = BTreeSet::new();
        for (operation, child) in operations.completed_children() {
            if is_undone_child(rows, self.run, (operation, child))? {
                children.insert(operation);
            }
        }
        let pending = self.undos.iter().filter(|undo| undo.attempts.is_none());
        let pending = pending.map(|undo| undo.operation).collect();
        operations.note_undone(&pending, &children);
        Ok(operations)
    }

    /// All that it leaves, followed by what it has not claimed itself. `Leftover::for_second_try` selects from this.
    pub fn leftovers<R: ReadRows + ?Sized>(
        &self,
        rows: &R,
        second_try: SecondTry,
        is_requested_again: impl Fn(OperationNo) -> bool,
    ) -> Result<Vec<Leftover>, Fault> {
        let mut collector = Collector {
            ended: self,
            operations: self.operations(rows)?,
            keeps_all_results: second_try == SecondTry::Resume,
            found: BTreeMap::new(),
            children: BTreeMap::new(),
            outcomes: BTreeMap::new(),
        };
        let mut requested = Vec::new();
        if self.is_known {
            self.scan(rows, &mut |row| collector.read_row(row, &mut requested))?;
        }
        for (operation, call) in requested {
            collector.add(rows, &operation, call)?;
        }
        collector.keep_caught_failures();
        let found = collector.found.into_iter();
        let found = found.filter(|(operation, _)| is_requested_again(*operation));
        let mut leftovers: Vec<Leftover> = found.map(|(_, leftover)| leftover).collect();
        let not_requested = self.unanswered.iter().filter(|step| step.again.is_none());
        leftovers.extend(not_requested.map(of_earlier_release));
        let tried = self
            .request
            .map_or(Tried::run(self.run), |id| Tried::request(self.run, id));
        leftovers.extend(tried.unclaimed_list(rows)?);
        Ok(leftovers)
    }

    /// The key that an operation had.
    fn key_of<R: ReadRows + ?Sized>(
        &self,
        rows: &R,
        operation: OperationNo,
        spec: &StepSpec,
        occurrence: Occurrence,
    ) -> Result<KeySource, Fault> {
        if let Some(inherited) = &spec.inherited_key {
            return Ok(KeySource::clone(inherited));
        }
        let name = named_keys::name_of(spec, self.request, occurrence);
        let named = name.map(|name| named_keys::current(rows, self.run, name));
        Ok(KeySource {
            owner: name.and(self.key_owner).cloned(),
            named: named.transpose()?,
            ..KeySource::find(self.generation, self.kept, self.unanswered, operation)
        })
    }
}

pub fn is_undone_child<R: ReadRows + ?Sized>(
    rows: &R,
    parent: &RunId,
    (entry, id): (OperationNo, &RunId),
) -> Result<bool, Fault> {
    let child = rows.finished(id)?;
    let link = child.as_ref().and_then(|child| child.parent_run.as_ref());
    let is_same =
        link.is_some_and(|link| link.run == *parent && link.operation == entry && !link.detached);
    Ok(is_same && child.is_some_and(|child| matches!(child.end, End::Cancelled(_))))
}

/// Before level `SECOND_TRIES`, a restart kept only the name and the digest of an unclear step.
fn of_earlier_release(step: &UnansweredStep) -> Leftover {
    let name = Name::from_stored(&step.key.name);
    let call = Signature::new(SignatureKind::Step, name, step.digest, &Bytes::new());
    Leftover {
        state: EffectState::Unclear,
        has_effect: true,
        inheritance: Inheritance::Key(step.source.clone()),
        ..Leftover::nothing(call)
    }
}

struct Collector<'a> {
    ended: &'a EndedTry<'a>,
    operations: EndedOperations,
    keeps_all_results: bool,
    found: BTreeMap<OperationNo, Leftover>,
    /// The operation of each child, by its key in the code.
    children: BTreeMap<StepKey, OperationNo>,
    /// Those that a second try may take.
    outcomes: BTreeMap<OperationNo, Option<Outcome>>,
}

impl Collector<'_> {
    /// Keeps no inputs and only the outputs that are needed, because a journal can be larger than the memory.
    fn read_row(&mut self, row: &JournalRow, requested: &mut Vec<(Operation, Signature)>) {
        for (operation, outcome) in &row.outcomes {
            let is_large =
                matches!(outcome, Outcome::Done(output) if PayloadId::parse(output).is_some());
            if let Some(kept) = self.outcomes.get_mut(operation).filter(|_| !is_large) {
                *kept = Some(outcome.clone());
            }
        }
        for operation in &row.operations {
            let call = Signature::of(operation, self.ended.run);
            let Some(call) = call.filter(|_| self.operations.get(operation.number).is_some())
            else {
                continue;
            };
            let mut operation = operation.clone();
            let has_result = match &mut operation.kind {
                OperationKind::Step(spec) => {
                    spec.input.clear();
                    self.keeps_all_results
                        || spec.certainty == Certainty::AtMostOnce
                        || spec.request.is_some()
                }
                OperationKind::Child(spec) => {
                    spec.input.clear();
                    true
                }
                _ => false,
            };
            if has_result {
                self.outcomes.insert(operation.number, None);
            }
            requested.push((operation, call));
        }
    }

    fn add<R: ReadRows + ?Sized>(
        &mut self,
        rows: &R,
        operation: &Operation,
        call: Signature,
    ) -> Result<(), Fault> {
        let number = operation.number;
        let known = self
            .operations
            .get(number)
            .expect("only known operations are read");
        let outcome = self.outcomes.get(&number).cloned().flatten();
        let leftover = Leftover {
            state: known.result,
            has_effect: true,
            outcome: outcome.filter(|_| known.result == EffectState::Done),
            ..Leftover::nothing(call)
        };
        match &operation.kind {
            OperationKind::Step(_) if known.result == EffectState::Undone => {
                self.forget_name(&leftover.call)
            }
            OperationKind::Step(spec) => {
                let occurrence = Occurrence::Step(operation.key.occurrence);
                let key = self.ended.key_of(rows, number, spec, occurrence)?;
                let leftover = self.of_step(leftover, spec, known, key);
                self.found
                    .extend(leftover.map(|leftover| (number, leftover)));
            }
            OperationKind::Map(spec) => {
                let leftover = self.of_map(rows, leftover, operation, spec)?;
                self.found
                    .extend(leftover.map(|leftover| (number, leftover)));
            }
            OperationKind::Child(spec) => self.add_child(leftover, operation, spec),
            _ => {}
        }
        Ok(())
    }

    /// An undo takes back the one effect of a key name, also if an earlier call has caused it.
    fn forget_name(&mut self, undone: &Signature) {
        if undone.key_name.is_some() {
            self.found.retain(|_, earlier| {
                earlier.call.key_name.is_none()
                    || earlier.call.name != undone.name
                    || !undone.repeats(&earlier.call)
            });
        }
    }

    fn has_effect(&self, spec: &StepSpec) -> bool {
        spec.certainty != Certainty::AtLeastOnce
            || spec.key_name.is_some()
            || spec.undo.is_some()
            || self.ended.keyed_steps.contains(&spec.step)
    }

    /// In a handler, a step without an effect gets its key from its position again, which does no harm.
    fn is_needed(&self, has_effect: bool, inherits: bool) -> bool {
        has_effect || inherits || self.ended.request.is_none() || self.keeps_all_results
    }

    fn of_step(
        &self,
        leftover: Leftover,
        spec: &StepSpec,
        known: &EndedOperation,
        key: KeySource,
    ) -> Option<Leftover> {
        let Some(request) = &spec.request else {
            let has_effect = self.has_effect(spec);
            return self
                .is_needed(has_effect, spec.inherited_key.is_some())
                .then(|| Leftover {
                    has_effect,
                    inheritance: Inheritance::Key(key),
                    ..leftover
                });
        };
        if request.send_after.is_some() && spec.key_name.is_some() {
            return None; // its receiver recognizes it, and takes it now if it was terminated then
        }
        let origin = known.failure.as_ref().map(|(_, origin)| *origin);
        let was_received = origin.is_some_and(|origin| origin != FailureOrigin::NotReceived);
        let is_refused = known
            .failure
            .as_ref()
            .is_some_and(|(code, _)| code != UNANSWERED);
        let last = RequestTry {
            was_received: was_received || request.this_try.was_received,
            ..request.this_try
        };
        Some(Leftover {
            state: if is_refused {
                EffectState::Failed
            } else {
                leftover.state
            },
            has_effect: origin.is_none() || last.was_received || last.number > 0,
            inheritance: Inheritance::Request { key, last },
            ..leftover
        })
    }

    fn of_map<R: ReadRows + ?Sized>(
        &self,
        rows: &R,
        leftover: Leftover,
        operation: &Operation,
        spec: &MapSpec,
    ) -> Result<Option<Leftover>, Fault> {
        let has_effect = self.has_effect(&spec.step);
        if !self.is_needed(has_effect, !spec.inherited_keys.is_empty()) {
            return Ok(None);
        }
        let (number, call) = (operation.number, operation.key.occurrence);
        let own = self
            .ended
            .key_of(rows, number, &spec.step, Occurrence::Map(call))?;
        let known = self
            .operations
            .get(number)
            .expect("only known operations are read");
        let item = |position: u32| {
            let item = OperationNo(number.0 + 1 + position);
            let generation =
                KeySource::find(self.ended.generation, self.ended.kept, &[], item).generation;
            // A restart has given the item a new key if its generation is not that of the map.
            let inherited = spec
                .keys_of_item(position)
                .filter(|_| generation == own.generation);
            ItemKeys {
                first: position,
                end: position + 1,
                state: known.state_of_item(position),
                source: inherited.map_or(
                    KeySource {
                        generation,
                        ..own.clone()
                    },
                    |keys| keys.source.clone(),
                ),
                call: inherited.map_or(call, |keys| keys.call),
            }
        };
        let mut ranges = merged((0..spec.items).map(item));
        let has_state = |state| ranges.iter().any(|range| range.state == state);
        let state = match (
            has_state(EffectState::Unclear),
            has_state(EffectState::Done),
        ) {
            (true, _) => EffectState::Unclear,
            (false, true) => EffectState::Done,
            (false, false) => EffectState::Failed,
        };
        if ranges.len() > ITEM_RANGES_MAX {
            let state = EffectState::Unclear;
            ranges = merged(ranges.into_iter().map(|range| ItemKeys { state, ..range }));
        }
        Ok(Some(Leftover {
            state,
            has_effect,
            inheritance: Inheritance::Items(ranges),
            ..leftover
        }))
    }

    /// Of a child with a retry policy, only the last attempt is left. It has inherited from the others.
    fn add_child(&mut self, leftover: Leftover, operation: &Operation, spec: &ChildSpec) {
        if spec.detached && leftover.state != EffectState::Done {
            return;
        }
        let before = child_id::key_of_attempt_before(&operation.key);
        let before = before.and_then(|key| self.found.remove(self.children.get(&key)?));
        self.children
            .insert(operation.key.clone(), operation.number);
        let leftover = Leftover {
            call: before.map_or(leftover.call, |before| before.call),
            inheritance: Inheritance::Child(spec.run.clone()),
            ..leftover
        };
        self.found.insert(operation.number, leftover);
    }

    /// A request or a child stays failed if the function has seen that, and has then done something that may stand. It may
    /// have paid in another way. This does not hold for the failure with which the try has ended.
    fn keep_caught_failures(&mut self) {
        let last = self.operations.last_seen_failure();
        let ending = last
            .filter(|(_, code)| Some(*code) == self.ended.code)
            .map(|(operation, _)| operation);
        let standing = self
            .found
            .iter()
            .rfind(|(_, leftover)| leftover.may_stand());
        let last_standing = standing.map(|(operation, _)| *operation);
        for (operation, leftover) in &mut self.found {
            let seen_before = self
                .operations
                .get(*operation)
                .and_then(EndedOperation::seen_before);
            let is_caught =
                seen_before.is_some() && last_standing >= seen_before && Some(*operation) != ending;
            // A step is asked again with its key, and its service gives the same answer.
            let is_kept =
                is_caught && (leftover.call.kind != SignatureKind::Step || self.keeps_all_results);
            if let Some(Some(failure @ Outcome::Failed { attempts: 1.., .. })) =
                self.outcomes.get(operation).filter(|_| is_kept)
            {
                leftover.outcome = Some(failure.clone());
            }
        }
    }
}

fn merged(items: impl Iterator<Item = ItemKeys>) -> Vec<ItemKeys> {
    let mut ranges: Vec<ItemKeys> = Vec::new();
    for next in items {
        match ranges.last_mut() {
            Some(last)
                if (last.state, &last.source, last.call)
                    == (next.state, &next.source, next.call) =>
            {
                last.end = next.end;
            }
            Some(_) | None => ranges.push(next),
        }
    }
    ranges
}
