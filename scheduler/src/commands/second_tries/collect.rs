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
        leftover::{
            Continuation, Inheritance, ItemKeys, Leftover, SecondTry, Signature, SignatureKind,
        },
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
        let unclaimed = self.unclaimed(rows)?;
        let own = self
            .own_leftovers(rows, second_try, &unclaimed)?
            .into_iter();
        let own = own.filter(|(operation, _)| is_requested_again(*operation));
        let mut leftovers: Vec<Leftover> = own.map(|(_, leftover)| leftover).collect();
        let not_requested = self.unanswered.iter().filter(|step| step.again.is_none());
        leftovers.extend(not_requested.map(of_earlier_release));
        leftovers.extend(unclaimed);
        Ok(leftovers)
    }

    /// The steps and requests that have no second effect if this second try calls them again.
    pub fn not_repeated<R: ReadRows + ?Sized>(
        &self,
        rows: &R,
        second_try: SecondTry,
    ) -> Result<BTreeSet<OperationNo>, Fault> {
        let own = self.own_leftovers(rows, second_try, &self.unclaimed(rows)?)?;
        let operations = own.into_iter().filter_map(|(operation, leftover)| {
            let leftover = leftover.for_second_try(second_try)?;
            let is_settled = leftover.state == EffectState::Done
                || matches!(
                    leftover.continuation(),
                    Continuation::TakesResult | Continuation::Pauses
                );
            (is_settled && !leftover.call.is_child()).then_some(operation)
        });
        Ok(operations.collect())
    }

    fn unclaimed<R: ReadRows + ?Sized>(&self, rows: &R) -> Result<Vec<Leftover>, Fault> {
        let tried = self
            .request
            .map_or(Tried::run(self.run), |id| Tried::request(self.run, id));
        tried.unclaimed_list(rows)
    }

    fn own_leftovers<R: ReadRows + ?Sized>(
        &self,
        rows: &R,
        second_try: SecondTry,
        unclaimed: &[Leftover],
    ) -> Result<BTreeMap<OperationNo, Leftover>, Fault> {
        let mut collector = Collector {
            ended: self,
            operations: self.operations(rows)?,
            keeps_all_results: second_try == SecondTry::Resume,
            found: BTreeMap::new(),
            children: BTreeMap::new(),
            outcomes: BTreeMap::new(),
            with_results: BTreeSet::new(),
            undone_failures: Vec::new(),
        };
        let mut requested = Vec::new();
        if self.is_known {
            self.scan(rows, &mut |row| collector.read_row(row, &mut requested))?;
        }
        for (operation, call) in requested {
            collector.add(rows, &operation, call)?;
        }
        collector.keep_caught_failures(unclaimed);
        Ok(collector.found)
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
    outcomes: BTreeMap<OperationNo, Outcome>,
    /// The operations that are not executed again if they have completed.
    with_results: BTreeSet<OperationNo>,
    /// Failed steps whose undos have run. They are left only if their failures stay.
    undone_failures: Vec<(OperationNo, Leftover)>,
}

impl Collector<'_> {
    /// Keeps no inputs and only the outputs that are needed, because a journal can be larger than the memory.
    fn read_row(&mut self, row: &JournalRow, requested: &mut Vec<(Operation, Signature)>) {
        for (operation, outcome) in &row.outcomes {
            let is_kept = match outcome {
                Outcome::Done(output) => {
                    self.with_results.contains(operation) && PayloadId::parse(output).is_none()
                }
                _ => matches!(outcome, Outcome::Failed { .. }),
            };
            if is_kept {
                self.outcomes.insert(*operation, outcome.clone());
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
                self.with_results.insert(operation.number);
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
        let outcome = self.outcomes.get(&number).cloned();
        let leftover = Leftover {
            state: known.result,
            has_effect: true,
            outcome: outcome.filter(|_| known.result == EffectState::Done),
            ..Leftover::nothing(call)
        };
        match &operation.kind {
            OperationKind::Step(spec) if known.result == EffectState::Undone => {
                if known.failure.is_some() {
                    let key = self.ended.key_of(
                        rows,
                        number,
                        spec,
                        Occurrence::Step(operation.key.occurrence),
                    )?;
                    let failed = Leftover {
                        has_effect: false,
                        inheritance: Inheritance::Key(key),
                        ..leftover.clone()
                    };
                    self.undone_failures.push((number, failed));
                }
                self.forget_name(&leftover.call);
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
    fn needs_all_steps(&self) -> bool {
        self.ended.request.is_none() || self.keeps_all_results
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
            let is_needed = has_effect || spec.inherited_key.is_some() || self.needs_all_steps();
            return is_needed.then(|| Leftover {
                has_effect,
                inheritance: Inheritance::Key(key),
                ..leftover
            });
        };
        if request.send_after.is_some() && spec.key_name.is_some() {
            return None; // its receiver recognizes it, and takes it now if it was terminated then
        }
        let origin = known.failure.as_ref().map(|(_, origin)| *origin);
        let was_received = leftover.state == EffectState::Done
            || origin.is_some_and(|origin| origin != FailureOrigin::NotReceived);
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
        if !has_effect && spec.inherited_keys.is_empty() && !self.needs_all_steps() {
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
        let is_refused = matches!(
            self.outcomes.get(&operation.number),
            Some(Outcome::Failed { attempts: 0, .. })
        );
        if is_refused || (spec.detached && leftover.state != EffectState::Done) {
            return; // the ID may be that of another child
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

    /// An operation stays failed if the function has seen that, and has then done something that may stand. It may have paid
    /// in another way. This does not hold for the failure with which the try has ended.
    fn keep_caught_failures(&mut self, unclaimed: &[Leftover]) {
        let last = self.operations.last_seen_failure();
        let ending = last
            .filter(|(_, code)| Some(*code) == self.ended.code)
            .map(|(operation, _)| operation);
        let standing = self
            .found
            .iter()
            .rfind(|(_, leftover)| leftover.may_stand());
        let mut last_standing = standing.map(|(operation, _)| *operation);
        if unclaimed.iter().any(Leftover::may_stand) {
            last_standing = Some(OperationNo(u32::MAX)); // this try has not got as far as the one before it
        }
        let caught = |operation: OperationNo| {
            let seen_before = self.operations.get(operation)?.seen_before()?;
            let is_caught = last_standing >= Some(seen_before) && Some(operation) != ending;
            self.outcomes
                .get(&operation)
                .filter(|outcome| is_caught && !outcome.is_done())
                .cloned()
        };
        for (operation, leftover) in &mut self.found {
            // A map has the outcomes of its items besides.
            if leftover.outcome.is_none() && leftover.call.kind != SignatureKind::Map {
                leftover.outcome = caught(*operation);
            }
        }
        for (operation, mut leftover) in std::mem::take(&mut self.undone_failures) {
            leftover.outcome = caught(operation);
            if leftover.outcome.is_some() {
                self.found.insert(operation, leftover);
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
