//! The journal that a restarted run begins with.
//!
//! It has everything before the step from which the run is repeated, or everything that does not follow from a failure.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::{
    entry::{Operation, OperationKind, StepSpec},
    ids::{Name, OperationNo, RunId, Seq},
    reply::{ItemOutcomes, JournalRow, Outcome},
    values::step::PendingUndo,
};

/// Collects what a restart keeps, from the rows of the finished generation in their order.
#[derive(Debug)]
pub struct KeptJournal {
    /// The first operation from which on nothing is kept.
    pub first: OperationNo,
    /// No later row is kept.
    last_row: Seq,
    /// Earlier steps and child runs that are left out, so that the workflow requests them again.
    lost: BTreeSet<OperationNo>,
    /// Kept maps that go on. Only the outputs of their items are kept.
    open_maps: BTreeSet<OperationNo>,
    /// Kept steps that have failed, so that it does not matter whether they were undone.
    pub handled_failures: BTreeSet<OperationNo>,
    /// The numbers of the rows stay the same.
    pub rows: Vec<JournalRow>,
    /// Results of kept operations that came after the last kept row.
    pub late_results: Vec<(OperationNo, Outcome)>,
    /// The same for the items of maps that go on.
    pub late_items: Vec<ItemOutcomes>,
    /// Kept steps, children, timers and waits that have no result.
    pub open: BTreeMap<OperationNo, Operation>,
    /// Kept waits. One that got an unreadable signal or answer can have several results.
    waits: BTreeSet<OperationNo>,
    /// Kept operations that the workflow did not await any more.
    pub withdrawn: BTreeSet<OperationNo>,
    /// Kept steps that have an undo and whose results the workflow has used, with the names of the step
    /// and of its undo.
    pub undoable: BTreeMap<OperationNo, (Name, Name)>,
    /// Kept children that have completed, and whose results the workflow has used.
    pub completed_children: BTreeMap<OperationNo, RunId>,
    /// The number after that of the last kept operation.
    pub next_operation: OperationNo,
    /// The size of all payloads in the kept rows and in the late results.
    pub bytes: usize,
}

impl KeptJournal {
    pub fn new(first: OperationNo, last_row: Seq) -> Self {
        Self {
            first,
            last_row,
            lost: BTreeSet::new(),
            open_maps: BTreeSet::new(),
            handled_failures: BTreeSet::new(),
            rows: Vec::new(),
            late_results: Vec::new(),
            late_items: Vec::new(),
            open: BTreeMap::new(),
            waits: BTreeSet::new(),
            withdrawn: BTreeSet::new(),
            undoable: BTreeMap::new(),
            completed_children: BTreeMap::new(),
            next_operation: OperationNo(0),
            bytes: 0,
        }
    }

    /// Leaves out some steps and child runs, and lets some maps go on.
    #[must_use]
    pub fn repeating(self, lost: BTreeSet<OperationNo>, open_maps: BTreeSet<OperationNo>) -> Self {
        Self {
            lost,
            open_maps,
            ..self
        }
    }

    pub fn keeps(&self, operation: OperationNo) -> bool {
        operation < self.first && !self.lost.contains(&operation)
    }

    /// The operations and the items of maps whose outcomes are kept, so that they are not executed again.
    pub fn operations_with_outcome(&self) -> BTreeSet<OperationNo> {
        let items = self.rows.iter().flat_map(|row| &row.items);
        let items = items.chain(&self.late_items);
        let outcomes = self.rows.iter().flat_map(|row| &row.outcomes);
        let outcomes = outcomes.chain(&self.late_results);
        let outcomes = outcomes.chain(items.flat_map(|items| &items.outcomes));
        outcomes.map(|(operation, _)| *operation).collect()
    }

    /// The maps that were withdrawn, and whose end is not kept.
    pub fn stopping_maps(&self) -> Vec<OperationNo> {
        let ended = self.operations_with_outcome();
        let operations = self.rows.iter().flat_map(|row| &row.operations);
        let maps = operations.filter(|operation| matches!(operation.kind, OperationKind::Map(_)));
        maps.map(|map| map.number)
            .filter(|map| self.withdrawn.contains(map) && !ended.contains(map))
            .collect()
    }

    pub fn add(&mut self, row: &JournalRow) {
        if row.seq > self.last_row {
            return self.add_late_results(row);
        }
        let mut row = row.clone();
        row.operations
            .retain(|operation| self.keeps(operation.number));
        row.outcomes
            .retain(|(operation, _)| self.keeps_outcome(*operation));
        row.items = row.items.and_then(|items| self.kept_items(items));
        for (operation, outcome) in &row.outcomes {
            self.close(*operation, outcome);
        }
        for operation in &row.operations {
            self.next_operation = operation.next_number();
            self.add_operation(operation);
        }
        self.bytes += payload_bytes(&row);
        self.rows.push(row);
    }

    /// The function has begun again after the rows so far, so it needs none of their results.
    pub fn begin_at_fold(&mut self, undos: &[PendingUndo]) {
        self.open.clear();
        self.waits.clear();
        self.undoable.clear();
        self.completed_children.clear();
        let earlier = undos
            .iter()
            .filter(|undo| undo.operation < self.next_operation);
        let given_up = earlier.filter(|undo| undo.withdrawn || undo.requested);
        self.withdrawn = given_up.map(|undo| undo.operation).collect();
    }

    fn keeps_outcome(&self, operation: OperationNo) -> bool {
        !self.lost.contains(&operation) && !self.open_maps.contains(&operation)
    }

    /// If the map goes on, its items that have failed are executed again.
    fn kept_items(&self, mut items: ItemOutcomes) -> Option<ItemOutcomes> {
        if self.open_maps.contains(&items.map) {
            let is_done = |outcome: &Outcome| matches!(outcome, Outcome::Done(_));
            items.outcomes.retain(|(_, outcome)| is_done(outcome));
        }
        (!items.outcomes.is_empty()).then_some(items)
    }

    /// Returns whether the operation was open.
    fn close(&mut self, operation: OperationNo, outcome: &Outcome) -> bool {
        let opened = self.open.remove(&operation);
        if let (Some(OperationKind::Child(spec)), Outcome::Done(_)) =
            (opened.as_ref().map(|opened| &opened.kind), outcome)
        {
            self.completed_children.insert(operation, spec.run.clone());
        }
        if let (Some(OperationKind::Step(spec)), Outcome::Failed { .. }) =
            (opened.as_ref().map(|opened| &opened.kind), outcome)
            && spec.request.is_some()
        {
            self.undoable.remove(&operation); // only a request with a reply is undone
        }
        opened.is_some()
    }

    fn add_operation(&mut self, operation: &Operation) {
        if operation.opens() && !self.open_maps.contains(&operation.number) {
            self.open.insert(operation.number, operation.clone());
        }
        if matches!(
            operation.kind,
            OperationKind::Wait { .. } | OperationKind::Receive { .. }
        ) {
            self.waits.insert(operation.number);
        }
        match &operation.kind {
            OperationKind::Step(StepSpec {
                step,
                undo: Some(undo),
                ..
            }) => {
                let names = (step.clone(), undo.clone());
                self.undoable.insert(operation.number, names);
            }
            OperationKind::Withdraw(withdrawal) => {
                let withdrawn: BTreeSet<OperationNo> = withdrawal.all().collect();
                self.undoable
                    .retain(|number, _| !withdrawn.contains(number));
                self.completed_children
                    .retain(|number, _| !withdrawn.contains(number));
                // Undos that had begun were finished.
                self.open.retain(|number, open| {
                    matches!(open.kind, OperationKind::UndoTo(_)) || !withdrawn.contains(number)
                });
                self.withdrawn.extend(withdrawn);
            }
            OperationKind::UndoTo(mark) => {
                let undone = *mark..operation.number;
                self.undoable.retain(|number, _| !undone.contains(number));
                self.completed_children
                    .retain(|number, _| !undone.contains(number));
                // The workflow has withdrawn its child runs before.
                self.open.retain(|number, open| {
                    let is_undone = matches!(open.kind, OperationKind::Step(_) | OperationKind::Map(_));
                    !is_undone || !undone.contains(number)
                });
            }
            OperationKind::Step(_)
            | OperationKind::Child(_)
            | OperationKind::Map(_)
            | OperationKind::Timer(_)
            | OperationKind::Wait { .. }
            | OperationKind::Record(_)
            | OperationKind::Publish { .. }
| OperationKind::Receive { .. }
| OperationKind::Reply { .. }
| OperationKind::Emit { .. }
            | OperationKind::SetAttribute { .. }
            | OperationKind::Fold(_) // see `begin_at_fold`
            | OperationKind::Handle(_)
            | OperationKind::Commit(_)
            | OperationKind::Complete(_)
            | OperationKind::Fail { .. } => {}
        }
    }

    /// Keeps only successful results. Any other outcome may be the reason for the restart.
    fn add_late_results(&mut self, row: &JournalRow) {
        let items = row.items.as_ref();
        let items = items.filter(|items| self.open_maps.contains(&items.map));
        if let Some(items) = items.and_then(|items| self.kept_items(items.clone())) {
            let outputs = items.outcomes.iter();
            self.bytes += outputs
                .map(|(_, output)| output_bytes(output))
                .sum::<usize>();
            self.late_items.push(items);
        }
        for (operation, outcome) in &row.outcomes {
            if self.lost.contains(operation) {
                continue;
            }
            let is_result = matches!(
                outcome,
                Outcome::Done(_) | Outcome::Request { .. } | Outcome::Fired
            );
            // The outcomes of the items of a map are in several rows, which are not kept.
            let opened = self.open.get(operation);
            let is_map = opened.is_some_and(|opened| matches!(opened.kind, OperationKind::Map(_)));
            let mut is_needed = || {
                // The undo of a withdrawn step needs its output.
                self.close(*operation, outcome)
                    || self.withdrawn.contains(operation)
                    || self.waits.contains(operation)
            };
            if is_result && !is_map && is_needed() {
                let unreadable = self
                    .late_results
                    .extract_if(.., |(earlier, _)| earlier == operation);
                let unreadable: usize = unreadable.map(|(_, answer)| output_bytes(&answer)).sum();
                self.bytes = self.bytes + output_bytes(outcome) - unreadable;
                self.late_results.push((*operation, outcome.clone()));
            }
        }
    }
}

fn payload_bytes(row: &JournalRow) -> usize {
    let items = row.items.iter().flat_map(|items| &items.outcomes);
    let outputs = row.outcomes.iter().chain(items);
    let outputs = outputs.map(|(_, outcome)| output_bytes(outcome));
    let inputs = row.operations.iter().filter_map(Operation::payload);
    outputs.chain(inputs.map(Bytes::len)).sum()
}

fn output_bytes(outcome: &Outcome) -> usize {
    match outcome {
        Outcome::Done(output) | Outcome::Request { input: output, .. } => output.len(),
        Outcome::Failed { .. } | Outcome::Fired | Outcome::TimedOut | Outcome::Cancelled(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        entry::{TimerSpec, Withdrawal},
        ids::{Digest, StepKey},
        time::{Millis, Timestamp},
    };

    fn row(seq: u32, operations: &[u32], outcomes: Vec<(OperationNo, Outcome)>) -> JournalRow {
        let operation = |number: &u32| Operation {
            number: OperationNo(*number),
            key: StepKey {
                scope: "0".into(),
                name: "cx.sleep".into(),
                occurrence: *number,
            },
            digest: Digest(0),
            kind: OperationKind::Timer(TimerSpec::After(Millis(1))),
        };
        JournalRow {
            seq: Seq(seq),
            at: Timestamp(0),
            position: (1, 0),
            signal_ticket: (0, 0),
            delivery: None,
            seen: None,
            outcomes,
            items: None,
            operations: operations.iter().map(operation).collect(),
            cancel: None,
            note: None,
        }
    }

    #[test]
    fn what_has_lost_a_race_or_was_undone_does_not_begin_again() {
        let named = |number, kind| {
            let mut row = row(number, &[number], vec![]);
            row.operations[0].kind = kind;
            row
        };
        let mut kept = KeptJournal::new(OperationNo(9), Seq(9));
        kept.add(&row(0, &[0, 1], vec![]));
        let lost = Withdrawal {
            operations: vec![OperationNo(0)],
            waits: vec![],
            children: vec![],
        };
        kept.add(&named(2, OperationKind::Withdraw(lost)));
        kept.add(&named(3, OperationKind::UndoTo(OperationNo(1))));
        let open: Vec<OperationNo> = kept.open.keys().copied().collect();
        assert_eq!(
            open,
            [OperationNo(1), OperationNo(3)],
            "a timer and the undos"
        );
        let output = || (OperationNo(0), Outcome::Done(Bytes::from_static(b"1")));
        kept.add(&row(10, &[], vec![output()]));
        assert_eq!(kept.late_results, [output()], "for the undo of the step");
    }

    #[test]
    fn the_answer_that_a_wait_got_after_an_unreadable_one_is_kept() {
        let answer = |json: &'static str| (OperationNo(0), Outcome::Done(json.into()));
        for unreadable_row in [1, 3] {
            let mut asked = row(0, &[0], vec![]);
            asked.operations[0].kind = OperationKind::Wait {
                signal: Name::from_stored("approval"),
                timeout: None,
                ask: None,
                token: None,
                yes_or_no: false,
                shape: None,
                fallible: None,
            };
            let mut kept = KeptJournal::new(OperationNo(1), Seq(2));
            kept.add(&asked);
            kept.add(&row(unreadable_row, &[], vec![answer("{}")]));
            kept.add(&row(4, &[], vec![answer("true")]));
            assert_eq!(kept.late_results, [answer("true")]);
        }
    }

    #[test]
    fn results_are_kept_whenever_they_came_and_everything_else_begins_again() {
        let done = || Outcome::Done(Bytes::from_static(b"1"));
        let mut kept = KeptJournal::new(OperationNo(3), Seq(1));
        kept.add(&row(0, &[0], vec![]));
        kept.add(&row(1, &[1, 2, 3, 4], vec![(OperationNo(0), done())]));
        kept.add(&row(
            2,
            &[5],
            vec![(OperationNo(1), done()), (OperationNo(3), done())],
        ));
        kept.add(&row(3, &[], vec![(OperationNo(2), Outcome::TimedOut)]));
        let numbers = kept.rows.iter().map(|row| row.operations.len());
        assert!(numbers.eq([1, 2]), "intents from 3 on are not kept");
        assert_eq!(kept.late_results, [(OperationNo(1), done())]);
        assert!(kept.open.keys().eq(&[OperationNo(2)]));
    }
}
