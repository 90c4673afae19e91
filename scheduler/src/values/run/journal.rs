//! `Journal`: what a run knows about its journal without reading it: its ends, its size, and who can replay it.
//!
//! Rows and operations have growing numbers, except that an entity begins again at 0 before it runs out of them.

use super::{FoldedJournal, part};
use crate::{
    entry::Operation,
    ids::{DeliveryNo, FeatureLevel, OperationNo, Protocol, Seq, Version},
    large_payload, levels,
    reply::JournalRow,
    values::step::PendingUndo,
};

part!(Journal(JournalFields));

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalFields {
    pub next_operation: OperationNo,
    pub next_seq: Seq,
    /// The size in the memory of a worker. Rows from before level `JOURNAL_COUNTED` do not count.
    pub bytes: u64,
    /// The number of the newest delivery, maybe to an earlier driver. 0 after a row that was written while there was no
    /// driver, and below level `JOURNAL_COUNTED`.
    pub last_delivery: DeliveryNo,
    pub folded: FoldedJournal,
    /// The protocol that a worker needs to replay the journal.
    pub protocol: Protocol,
    /// Whether workers withdraw what the function drops after a race. The first driver decides it, so that open runs
    /// go on as they have begun.
    pub withdraws_dropped: bool,
}

impl Default for JournalFields {
    fn default() -> Self {
        Self {
            next_operation: OperationNo(0),
            next_seq: Seq(0),
            bytes: 0,
            last_delivery: DeliveryNo(0),
            folded: FoldedJournal::default(),
            protocol: Protocol::FIRST,
            withdraws_dropped: false,
        }
    }
}

impl Journal {
    pub fn append(&mut self, row: &JournalRow, level: FeatureLevel) {
        debug_assert_eq!(row.seq, self.next_seq, "a row is out of order");
        self.0.next_seq.0 += 1;
        if level >= levels::JOURNAL_COUNTED {
            self.0.bytes += large_payload::replayed_bytes(row);
            if row.seen.is_none() {
                self.0.last_delivery = row.delivery.unwrap_or(DeliveryNo(0));
            }
        }
    }

    pub fn accept(&mut self, operation: &Operation) {
        debug_assert_eq!(
            operation.number, self.next_operation,
            "an operation is out of order"
        );
        self.0.next_operation = operation.next_number();
    }

    pub fn note_first_driver(&mut self, protocol: Protocol) {
        self.0.withdraws_dropped = protocol >= Protocol::WITHDRAWS_DROPPED;
    }

    /// From now on, only workers with at least this protocol can replay the journal.
    pub fn require(&mut self, protocol: Protocol) {
        self.0.protocol = self.protocol.max(protocol);
    }

    /// The run is paused with so many replayed rows. After a resume, the journal may grow by the same amount again.
    pub fn note_pause_for_size(&mut self, rows: u32) {
        self.0.folded.rows_at_pause = rows;
        self.0.folded.bytes_at_pause = self.bytes;
    }
}

/// Folds.
impl Journal {
    /// As `FoldedJournal::begin_at`. `end_fold` follows once the dropped rows have been read.
    pub fn begin_fold(&mut self, row: Seq, undos: &[PendingUndo], inputs: Vec<Seq>) -> Vec<Seq> {
        debug_assert!(row <= self.next_seq, "a fold is beyond the journal");
        self.0.folded.begin_at(row, undos, inputs)
    }

    /// `has_awaited` says whether the function has awaited anything since the fold before.
    pub fn end_fold(&mut self, bytes_left: u64, has_awaited: bool) {
        self.0.bytes = bytes_left;
        self.0.folded.idle_folds = if has_awaited {
            0
        } else {
            self.folded.idle_folds + 1
        };
    }

    pub fn forget_idle_folds(&mut self) {
        self.0.folded.idle_folds = 0;
    }
}

/// Moves to other versions.
impl Journal {
    /// Sets the version that the run takes at its next fold.
    pub fn plan_move(&mut self, version: Option<Version>) {
        self.0.folded.next_version = version;
    }

    pub fn take_planned_move(&mut self) -> Option<Version> {
        self.0.folded.next_version.take()
    }

    /// Forgets what operators have decided about the version that the run had so far.
    pub fn leave_version(&mut self) {
        self.0.folded.next_version = None;
        self.0.folded.outcomes_accepted_below = OperationNo(0);
    }

    /// Lets the code turn the refusals so far into replies, or the reverse.
    pub fn accept_other_outcomes(&mut self) {
        self.0.folded.outcomes_accepted_below = self.next_operation;
    }

    /// Lets only code continue the run that reads all fields of its state. Workers with an older protocol do not check that.
    pub fn guard_state(&mut self) {
        self.0.folded.guards_state = true;
        self.require(Protocol::ENTITIES);
    }

    pub fn note_checked_state(&mut self) {
        self.0.folded.guards_state = false;
    }
}

/// Entities, whose workers replay only the rows of one request.
impl Journal {
    /// What the rows of a workflow function have needed does not matter any more.
    pub fn become_entity(&mut self) {
        self.0.protocol = Protocol::ENTITIES;
    }

    pub fn begin_request(&mut self) {
        self.0.last_delivery = DeliveryNo(0);
        self.0.folded.rows_at_pause = 0;
        self.0.folded.bytes_at_pause = 0;
    }

    /// A fold has deleted old requests. The size counts from here, and says when the next one is due.
    pub fn note_cut(&mut self) {
        self.0.bytes = 0;
        self.forget_idle_folds();
    }

    pub fn renumber(&mut self) {
        debug_assert_eq!(self.folded.first_row, self.next_seq, "rows are left");
        self.0.next_seq = Seq(0);
        self.0.next_operation = OperationNo(0);
        self.0.folded.first_row = Seq(0);
    }
}

/// Runs that open again after their end.
impl Journal {
    /// The journal of a finished child, which only executes its undos.
    pub fn reopened(next_seq: Seq, protocol: Protocol) -> Self {
        Self(JournalFields {
            next_seq,
            protocol,
            ..JournalFields::default()
        })
    }

    /// A restart keeps the operations before this one. `copy` gets their rows.
    pub fn keep_operations(&mut self, next: OperationNo, protocol: Protocol) {
        debug_assert_eq!(self.next_seq, Seq(0), "the new generation has begun");
        self.0.next_operation = next;
        self.0.protocol = protocol;
    }

    /// A restart continues from the fold in `first_row`. `rows` are all that it keeps.
    pub fn keep_fold(&mut self, first_row: Seq, rows: impl Iterator<Item = Seq>) {
        self.0.folded.kept_rows = rows.take_while(|seq| *seq < first_row).collect();
        self.0.folded.first_row = first_row;
    }

    /// Takes a row of an earlier generation, with its number.
    pub fn copy(&mut self, row: &JournalRow) {
        debug_assert!(row.seq >= self.next_seq, "a row is copied out of order");
        if row.seq >= self.folded.first_row {
            self.0.bytes += large_payload::replayed_bytes(row);
        }
        self.0.next_seq = Seq(row.seq.0 + 1);
    }
}
