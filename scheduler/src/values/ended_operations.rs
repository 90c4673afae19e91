//! How the steps, maps and child runs of a finished run ended.
//!
//! From this follows which of them a restart repeats.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    entry::{MapSpec, Operation, OperationKind},
    ids::{DeliveryNo, Digest, Name, OperationNo, RunId, Seq, StepKey},
    reply::{JournalRow, Outcome},
    values::{
        map::Map,
        outgoing::{FailureOrigin, UNANSWERED},
    },
};

/// Codes of failures after which the step may have happened nevertheless.
const UNCLEAR_CODES: [&str; 5] = [
    "GAVE_UP",
    OUTCOME_UNKNOWN,
    "OUTPUT_TYPE",
    "PANICKED",
    "UNSURE",
];
/// The code of a step that must not be repeated, and whose worker was lost.
pub const OUTCOME_UNKNOWN: &str = "OUTCOME_UNKNOWN";

/// A preview names this many failed items of a map.
const ITEMS_NAMED_MAX: usize = 10;

/// Collects the operations from the rows of a journal in their order.
#[derive(Debug, Default)]
pub struct EndedOperations {
    all: BTreeMap<OperationNo, EndedOperation>,
    /// The rows with operations, by the number of their first one.
    rows: BTreeMap<OperationNo, Seq>,
    /// The number of the operation that the function requests next.
    next: OperationNo,
    /// Requests to undo steps while the run went on that were not finished.
    unfinished_undos: BTreeSet<OperationNo>,
    /// What ended in deliveries that the function has not seen yet.
    unseen: BTreeMap<DeliveryNo, Vec<OperationNo>>,
    last_delivery: DeliveryNo,
    /// Whether the journal begins with a fold. Then each wait for a signal begins a round of a loop, as a receive does.
    is_folded: bool,
    /// The operation with which the last round of a loop has begun.
    last_round: Option<OperationNo>,
}

#[derive(Debug)]
pub struct EndedOperation {
    key: StepKey,
    digest: Digest,
    kind: Kind,
    pub result: EffectState,
    /// The code with which it has failed.
    pub failure: Option<(String, FailureOrigin)>,
    /// The first operation that the function requested after it had seen the result.
    next_after_result: Option<OperationNo>,
    /// The operation with which the function gave this one up.
    given_up_by: Option<OperationNo>,
    /// It has failed in an earlier round of a loop, and the function has dealt with that.
    is_handled: bool,
}

#[derive(Debug)]
enum Kind {
    Step {
        step: Name,
        has_undo: bool,
        is_request: bool,
    },
    Child {
        workflow: Name,
        run: RunId,
    },
    Map {
        spec: Box<MapSpec>,
        items: Vec<EffectState>,
    },
}

/// What is known about the effect of a step, an item or a child run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EffectState {
    Done,
    /// It has no clear answer, so it may have happened.
    Unclear,
    /// It was refused for good.
    Failed,
    /// It happened, and was undone.
    Undone,
}

impl EffectState {
    pub fn may_have_happened(self) -> bool {
        matches!(self, Self::Done | Self::Unclear)
    }
}

/// Something that happens again after a restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RepeatedEffect {
    /// The step, or the workflow of a child run.
    pub name: Name,
    pub state: EffectState,
    /// The first operation of this name in this state.
    pub first: OperationNo,
    pub count: u32,
    /// The child run that belongs to `first`.
    pub child: Option<RunId>,
    /// If `first` is a map: the positions of its first items that have failed.
    pub failed_items: Vec<u32>,
}

impl EndedOperations {
    pub fn add(&mut self, row: &JournalRow) {
        for (item, outcome) in row.items.iter().flat_map(|items| &items.outcomes) {
            self.end_item(*item, outcome);
        }
        for (operation, outcome) in &row.outcomes {
            self.end(*operation, outcome);
        }
        let ended = row.outcomes.iter().map(|(operation, _)| *operation);
        if let Some(delivery) = row.delivery {
            if delivery <= self.last_delivery {
                self.show_until(None); // to another driver, which has replayed everything before
            }
            self.last_delivery = delivery;
            self.unseen.insert(delivery, ended.collect());
        } else {
            self.show_until(row.seen);
            self.show(ended);
            if row.seen.is_none() {
                self.last_delivery = DeliveryNo(0);
            }
        }
        if let Some(first) = row.operations.first() {
            self.rows.insert(first.number, row.seq);
        }
        for operation in &row.operations {
            if !matches!(
                operation.kind,
                OperationKind::Complete(_) | OperationKind::Fail { .. }
            ) {
                self.next = operation.next_number();
                self.begin(operation);
            }
        }
    }

    /// Forgets the operations so far, because the function has begun again after them.
    pub fn begin_at_fold(&mut self) {
        self.all.clear();
        self.unfinished_undos.clear();
        self.last_round = None;
        self.is_folded = true;
    }

    /// Keeps the failures in earlier rounds of a loop. Repeating them would drop all requests since, and carry out what
    /// their callers know as refused.
    pub fn keep_handled_failures(&mut self) {
        for known in self.all.values_mut() {
            let is_earlier = known
                .next_after_result
                .is_some_and(|next| Some(next) <= self.last_round);
            known.is_handled = is_earlier && !known.is_done();
        }
    }

    pub fn handled_failures(&self) -> BTreeSet<OperationNo> {
        let handled = self.all.iter().filter(|(_, known)| known.is_handled);
        handled.map(|(operation, _)| *operation).collect()
    }

    /// Whether a loop loses its last round if everything from this operation on is dropped.
    pub fn drops_round(&self, first: OperationNo) -> bool {
        self.last_round.is_some_and(|round| first <= round)
    }

    /// The function sees all deliveries up to this one, or all that there are.
    fn show_until(&mut self, last: Option<DeliveryNo>) {
        while let Some(first) = self.unseen.first_entry()
            && last.is_none_or(|last| *first.key() <= last)
        {
            let ended = first.remove();
            self.show(ended.into_iter());
        }
    }

    fn show(&mut self, ended: impl Iterator<Item = OperationNo>) {
        for operation in ended {
            if let Some(known) = self.all.get_mut(&operation) {
                known.next_after_result = Some(self.next);
            }
        }
    }

    fn begin(&mut self, requested: &Operation) {
        let is_wait = matches!(requested.kind, OperationKind::Wait { .. });
        if matches!(requested.kind, OperationKind::Receive { .. }) || (is_wait && self.is_folded) {
            self.last_round = Some(requested.number);
        }
        let kind = match &requested.kind {
            OperationKind::Step(spec) => Kind::Step {
                step: spec.step.clone(),
                has_undo: spec.undo.is_some(),
                is_request: spec.request.is_some(),
            },
            OperationKind::Child(spec) => Kind::Child {
                workflow: spec.workflow.clone(),
                run: spec.run.clone(),
            },
            OperationKind::Map(spec) => Kind::Map {
                spec: spec.clone(),
                items: Vec::new(),
            },
            OperationKind::Withdraw(withdrawal) => {
                return self.give_up(withdrawal.all(), requested.number);
            }
            OperationKind::UndoTo(mark) => {
                self.unfinished_undos.insert(requested.number);
                let undone = self.all.range(*mark..).map(|(undone, _)| *undone);
                let undone: Vec<OperationNo> = undone.collect();
                return self.give_up(undone.into_iter(), requested.number);
            }
            OperationKind::Timer(_)
            | OperationKind::Wait { .. }
            | OperationKind::Record(_)
            | OperationKind::Publish { .. }
            | OperationKind::Receive { .. }
            | OperationKind::Reply { .. }
            | OperationKind::Emit { .. }
            | OperationKind::SetAttribute { .. }
            | OperationKind::Fold(_)
            | OperationKind::Complete(_)
            | OperationKind::Handle(_)
            | OperationKind::Commit(_)
            | OperationKind::Fail { .. } => return,
        };
        let known = EndedOperation {
            key: requested.key.clone(),
            digest: requested.digest,
            kind,
            result: EffectState::Unclear,
            failure: None,
            next_after_result: None,
            given_up_by: None,
            is_handled: false,
        };
        self.all.insert(requested.number, known);
    }

    fn give_up(&mut self, operations: impl Iterator<Item = OperationNo>, by: OperationNo) {
        for operation in operations {
            if let Some(known) = self.all.get_mut(&operation) {
                known.given_up_by.get_or_insert(by);
            }
        }
    }

    fn end(&mut self, operation: OperationNo, outcome: &Outcome) {
        self.unfinished_undos.remove(&operation);
        let Some(known) = self.all.get_mut(&operation) else {
            return;
        };
        known.result = state_after(outcome);
        if let Outcome::Failed { code, origin, .. } = outcome {
            known.failure = Some((code.clone(), *origin));
        }
        if let Kind::Step {
            has_undo,
            is_request: true,
            ..
        } = &mut known.kind
            && let Outcome::Failed { code, .. } = outcome
        {
            *has_undo = false; // only a request with a reply is undone
            if code == UNANSWERED {
                known.result = EffectState::Unclear;
            }
        }
    }

    /// Notes which effects do not exist any more. `pending` are the undos that had not begun when the run ended.
    pub fn note_undone(
        &mut self,
        pending: &BTreeSet<OperationNo>,
        children: &BTreeSet<OperationNo>,
    ) {
        for (operation, known) in &mut self.all {
            let is_undone = match &known.kind {
                Kind::Step { has_undo, .. } => *has_undo && !pending.contains(operation),
                Kind::Child { .. } => children.contains(operation),
                Kind::Map { .. } => false,
            };
            if is_undone {
                known.result = EffectState::Undone;
            }
        }
    }

    /// The attached child runs that have completed.
    pub fn completed_children(&self) -> impl Iterator<Item = (OperationNo, &RunId)> {
        self.all
            .iter()
            .filter_map(|(operation, known)| match &known.kind {
                Kind::Child { run, .. } if known.result == EffectState::Done => {
                    Some((*operation, run))
                }
                Kind::Child { .. } | Kind::Step { .. } | Kind::Map { .. } => None,
            })
    }

    /// The first operation that the function requested after it had seen a result that is lost. Everything from there
    /// on is requested again.
    pub fn first_dropped(&self) -> OperationNo {
        let unfinished = self.unfinished_undos.first();
        let mut first = unfinished.map_or(self.next, |undo| *undo);
        loop {
            // Without the operations that are dropped, the function has given up fewer others.
            let lost = self.lost(first);
            let after = lost.filter_map(|(_, known)| known.next_after_result);
            match after.min().filter(|after| *after < first) {
                Some(after) => first = after,
                None => return first,
            }
        }
    }

    /// The row with the last operation before this one.
    pub fn last_row_before(&self, first: OperationNo) -> Seq {
        let last = self.rows.range(..first).next_back();
        last.map_or(Seq(0), |(_, row)| *row)
    }

    /// The operations before `first` whose results cannot be kept, although the function needs them.
    fn lost(&self, first: OperationNo) -> impl Iterator<Item = (OperationNo, &EndedOperation)> {
        let operations = self.all.range(..first);
        operations
            .filter(move |(_, known)| {
                let is_given_up = known.given_up_by.is_some_and(|by| by < first);
                !is_given_up && !known.is_done()
            })
            .map(|(operation, known)| (*operation, known))
    }

    pub fn get(&self, operation: OperationNo) -> Option<&EndedOperation> {
        self.all.get(&operation)
    }

    /// The operation whose failure the function has seen last, with its code.
    pub fn last_seen_failure(&self) -> Option<(OperationNo, &str)> {
        let failures = self.all.iter().filter_map(|(operation, known)| {
            let (code, _) = known
                .failure
                .as_ref()
                .filter(|_| known.given_up_by.is_none())?;
            Some((known.next_after_result?, *operation, code.as_str()))
        });
        failures.max().map(|(_, operation, code)| (operation, code))
    }

    pub fn last_call(&self) -> Option<OperationNo> {
        self.all.last_key_value().map(|(operation, _)| *operation)
    }

    /// The numbers of the operations before `first` that have to be repeated, at least in part.
    pub fn lost_before(&self, first: OperationNo) -> BTreeSet<OperationNo> {
        self.lost(first).map(|(operation, _)| operation).collect()
    }

    /// The maps before `first` that go on: only the items without a result are executed again.
    pub fn open_maps(&self, first: OperationNo) -> Vec<Map> {
        let operations = self.all.range(..first);
        operations
            .filter_map(|(operation, known)| {
                let Kind::Map { spec, items } = &known.kind else {
                    return None;
                };
                let is_given_up = known.given_up_by.is_some_and(|by| by < first);
                let is_used = known.next_after_result.is_some_and(|next| next < first);
                let is_over = is_given_up || (is_used && known.is_done());
                (!is_over).then(|| reopen(*operation, known.key.clone(), spec, items))
            })
            .collect()
    }

    /// The items of maps that were refused for good. They get new idempotency keys.
    pub fn refused_items(&self, first: OperationNo) -> impl Iterator<Item = OperationNo> {
        self.all.range(..first).flat_map(|(map, known)| {
            let items: &[EffectState] = match &known.kind {
                Kind::Map { items, .. } => items,
                Kind::Step { .. } | Kind::Child { .. } => &[],
            };
            let refused = (map.0 + 1..).zip(items);
            let refused = refused.filter(|(_, state)| **state == EffectState::Failed);
            refused.map(|(item, _)| OperationNo(item))
        })
    }

    /// The steps without a clear answer that the function may request again, as releases before `SECOND_TRIES` find them.
    pub fn unanswered(&self, first: OperationNo) -> Vec<(OperationNo, StepKey, Digest)> {
        let dropped = self.all.range(first..);
        let dropped = dropped.map(|(operation, known)| (*operation, known));
        self.lost(first)
            .chain(dropped)
            .filter(|(_, known)| {
                let is_step = matches!(known.kind, Kind::Step { .. });
                let is_unknown = known
                    .failure
                    .as_ref()
                    .is_some_and(|(code, _)| code == OUTCOME_UNKNOWN);
                is_step && known.result == EffectState::Unclear && !is_unknown
            })
            .map(|(operation, known)| (operation, known.key.clone(), known.digest))
            .collect()
    }

    /// What happens again if these operations are repeated. A map before `first` keeps its completed items.
    pub fn repeated(
        &self,
        first: OperationNo,
        is_repeated: impl Fn(OperationNo) -> bool,
    ) -> Vec<RepeatedEffect> {
        let mut repeated: Vec<RepeatedEffect> = Vec::new();
        let mut positions = BTreeMap::new();
        for (operation, known) in &self.all {
            if !is_repeated(*operation) {
                continue;
            }
            let (name, child) = match &known.kind {
                Kind::Step { step, .. } => (step, None),
                Kind::Child { workflow, run } => (workflow, Some(run)),
                Kind::Map { spec, .. } => (&spec.step.step, None),
            };
            for (state, count) in known.effects(*operation >= first) {
                let position = positions.entry((name, child.is_some(), state));
                let position = *position.or_insert(repeated.len());
                if let Some(earlier) = repeated.get_mut(position) {
                    earlier.count += count;
                    continue;
                }
                repeated.push(RepeatedEffect {
                    name: name.clone(),
                    state,
                    first: *operation,
                    count,
                    child: child.cloned(),
                    failed_items: known.failed_items(state),
                });
            }
        }
        repeated
    }

    fn end_item(&mut self, item: OperationNo, outcome: &Outcome) {
        let map = self.all.range_mut(..item).next_back();
        let Some((map, Kind::Map { items, .. })) = map.map(|(map, known)| (map, &mut known.kind))
        else {
            return;
        };
        let position = (item.0 - map.0 - 1) as usize;
        if items.len() <= position {
            items.resize(position + 1, EffectState::Unclear);
        }
        items[position] = match outcome {
            // No item is at most once, so this code is that of its own error.
            Outcome::Failed { code, .. } if code == OUTCOME_UNKNOWN => EffectState::Failed,
            _ => state_after(outcome),
        };
    }
}

impl EndedOperation {
    /// The first operation that the function has requested after it had seen the result.
    pub fn seen_before(&self) -> Option<OperationNo> {
        self.next_after_result
    }

    /// An item without an outcome counts as unclear, because the journal does not say whether it has begun.
    pub fn state_of_item(&self, position: u32) -> EffectState {
        match &self.kind {
            Kind::Map { items, .. } => items
                .get(position as usize)
                .copied()
                .unwrap_or(EffectState::Unclear),
            Kind::Step { .. } | Kind::Child { .. } => self.result,
        }
    }

    fn is_done(&self) -> bool {
        let is_item_done = match &self.kind {
            // The function has said that it does not need all items.
            Kind::Map { spec, .. } if spec.enough.or(spec.tolerated).is_some() => true,
            Kind::Map { items, .. } => items.iter().all(|item| *item == EffectState::Done),
            Kind::Step { .. } | Kind::Child { .. } => true,
        };
        self.is_handled || (is_item_done && self.result == EffectState::Done)
    }

    /// The positions of the first failed items of a map, for the effect that counts them.
    fn failed_items(&self, state: EffectState) -> Vec<u32> {
        let (Kind::Map { items, .. }, EffectState::Failed) = (&self.kind, state) else {
            return Vec::new();
        };
        let failed = (0..).zip(items).filter(|(_, item)| **item == state);
        let positions = failed.map(|(position, _)| position);
        positions.take(ITEMS_NAMED_MAX).collect()
    }

    /// The effects that happen again, with their numbers.
    fn effects(&self, is_dropped: bool) -> Vec<(EffectState, u32)> {
        let Kind::Map { spec, items } = &self.kind else {
            return vec![(self.result, 1)];
        };
        let count = |state| {
            let items = items.iter().filter(|item| **item == state);
            u32::try_from(items.count()).unwrap_or(u32::MAX)
        };
        let (done, failed) = (count(EffectState::Done), count(EffectState::Failed));
        // The others have not begun.
        let begun = if self.result == EffectState::Done && spec.enough.is_none() {
            spec.items
        } else {
            spec.items.min(done + failed + spec.in_flight_max)
        };
        let effects = [
            (EffectState::Done, if is_dropped { done } else { 0 }),
            (EffectState::Unclear, begun - done - failed),
            (EffectState::Failed, failed),
        ];
        effects
            .into_iter()
            .filter(|(_, count)| *count > 0)
            .collect()
    }
}

fn state_after(outcome: &Outcome) -> EffectState {
    match outcome {
        Outcome::Done(_) | Outcome::Request { .. } => EffectState::Done,
        Outcome::Failed { code, .. } if !UNCLEAR_CODES.contains(&code.as_str()) => {
            EffectState::Failed
        }
        Outcome::Failed { .. } | Outcome::Fired | Outcome::TimedOut | Outcome::Cancelled(_) => {
            EffectState::Unclear
        }
    }
}

fn reopen(operation: OperationNo, key: StepKey, spec: &MapSpec, items: &[EffectState]) -> Map {
    let positions = (0..).zip(items);
    let again = positions.filter(|(_, state)| **state != EffectState::Done);
    let again: Vec<u32> = again.map(|(position, _)| position).collect();
    let begun = u32::try_from(items.len()).unwrap_or(u32::MAX);
    Map {
        begun,
        done: begun - u32::try_from(again.len()).unwrap_or(begun),
        again,
        ..Map::new(operation, key, spec.clone())
    }
}
