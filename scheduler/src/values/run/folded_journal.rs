//! What remains of a journal after the workflow function has begun again with a smaller state.

use std::collections::BTreeSet;

use crate::{
    ids::{OperationNo, Seq, Version},
    values::step::PendingUndo,
};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FoldedJournal {
    /// The row with the last fold, or the first row if there was none. Replays begin there.
    pub first_row: Seq,
    /// Earlier rows with the inputs and outputs that undos and withdrawn steps need. Sorted.
    pub kept_rows: Vec<Seq>,
    /// The number of the last folds in a row before which the workflow function has awaited nothing.
    pub idle_folds: u32,
    /// The rows and the bytes that the journal had when the run was last paused for its size. 0 if there was
    /// no such pause since the last fold.
    pub rows_at_pause: u32,
    pub bytes_at_pause: u64,
    /// The version that an operator wants the run to take at its next fold.
    pub next_version: Option<Version>,
    /// Whether another version has folded the state, and nothing has checked that this one reads all of it.
    pub guards_state: bool,
    /// An operator has accepted that the code turns refusals before this operation into replies, or the reverse.
    pub outcomes_accepted_below: OperationNo,
}

/// What a restart needs to continue from the last fold of a run that has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastFold {
    /// Its kept rows are deleted unless undos were left.
    pub journal: FoldedJournal,
    /// As in `Children`.
    pub has_undoable_children: bool,
}

impl FoldedJournal {
    /// Moves the beginning to a row with a fold. `inputs` are the rows with the inputs of open steps.
    /// Returns the kept rows that nothing needs any more.
    pub fn begin_at(&mut self, row: Seq, undos: &[PendingUndo], inputs: Vec<Seq>) -> Vec<Seq> {
        let mut needed = rows_of(undos);
        needed.extend(inputs);
        needed.retain(|seq| *seq < row);
        let is_needed = |seq: &Seq| needed.contains(seq);
        let dropped = self.kept_rows.iter().copied();
        let dropped = dropped.filter(|seq| !is_needed(seq)).collect();
        self.kept_rows = needed.into_iter().collect();
        self.first_row = row;
        (self.rows_at_pause, self.bytes_at_pause) = (0, 0);
        self.guards_state = false;
        self.outcomes_accepted_below = OperationNo(0);
        dropped
    }

    pub fn keeps(&self, row: Seq) -> bool {
        self.kept_rows.binary_search(&row).is_ok()
    }
}

fn rows_of(undos: &[PendingUndo]) -> BTreeSet<Seq> {
    let rows = undos.iter();
    rows.flat_map(|undo| [Some(undo.input_seq), undo.output_seq])
        .flatten()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Name, OperationNo};

    fn undo(input_seq: u32, output_seq: Option<u32>) -> PendingUndo {
        PendingUndo {
            operation: OperationNo(input_seq),
            step: Name::from_stored("charge"),
            undo: Name::from_stored("refund"),
            queue: Name::from_stored("q"),
            input_seq: Seq(input_seq),
            output_seq: output_seq.map(Seq),
            withdrawn: false,
            requested: false,
            attempts: None,
            saved_by_step: None,
            is_request: false,
            key: None,
            inherited_key: None,
            is_unclear: false,
            limits: None,
        }
    }

    #[test]
    fn the_size_at_an_earlier_pause_does_not_count_after_a_fold() {
        let mut journal = FoldedJournal {
            rows_at_pause: 50_000,
            bytes_at_pause: 70_000,
            ..FoldedJournal::default()
        };
        journal.begin_at(Seq(60_000), &[], vec![]);
        assert_eq!((journal.rows_at_pause, journal.bytes_at_pause), (0, 0));
    }

    #[test]
    fn only_rows_that_undos_and_open_steps_need_are_kept() {
        let mut journal = FoldedJournal::default();
        let undos = [undo(2, Some(4)), undo(4, Some(9))];
        assert_eq!(journal.begin_at(Seq(9), &undos, vec![Seq(5)]), []);
        assert_eq!(journal.kept_rows, [Seq(2), Seq(4), Seq(5)]);
        assert!(journal.keeps(Seq(4)) && !journal.keeps(Seq(3)));
        let dropped = journal.begin_at(Seq(20), &undos[1..], vec![]);
        assert_eq!(dropped, [Seq(2), Seq(5)]);
        // The row with the first fold also has an output that an undo needs.
        assert_eq!(journal.kept_rows, [Seq(4), Seq(9)]);
        assert_eq!(journal.first_row, Seq(20));
    }
}
