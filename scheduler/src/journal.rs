//! The journal of a run: numbers its rows, writes them, and informs the driver.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    effect::Effect,
    ids::{OperationNo, Ticket},
    levels,
    reply::{ItemOutcomes, JournalRow, Outcome},
    rows::{Key, Row, Rows},
    values::{note::Note, run::Run},
};

impl<R: Rows> ApplyContext<'_, R> {
    /// Writes the next row of a run's journal.
    pub fn append_journal(
        &mut self,
        run: &mut Run,
        fill: impl FnOnce(&mut JournalRow),
    ) -> Arc<JournalRow> {
        let mut row = JournalRow {
            seq: run.journal.next_seq,
            at: self.now,
            position: (self.log_index.0, self.slot.0),
            signal_ticket: (0, 0),
            delivery: None,
            seen: None,
            outcomes: Vec::new(),
            items: None,
            operations: Vec::new(),
            cancel: None,
            note: None,
        };
        fill(&mut row);
        if let Some(note) = &mut row.note {
            **note = note.clone().into_stored(self.level);
        }
        run.journal.append(&row, self.level);
        let row = Arc::new(row);
        self.put(
            Key::Journal(run.id.clone(), run.generation, row.seq),
            Row::Journal(row.clone()),
        );
        row
    }

    /// Appends a note that the driver need not see.
    pub fn append_note(&mut self, run: &mut Run, note: Note) -> Arc<JournalRow> {
        self.append_journal(run, |row| row.note = Some(Box::new(note)))
    }

    /// Writes to the journal what happened outside of the run, and informs the driver. A run
    /// without a driver becomes ready.
    pub fn deliver(&mut self, run: &mut Run, delivery: Delivery) {
        let number = run.driver.next_delivery();
        let signal_ticket = delivery
            .signal_ticket
            .filter(|_| self.level >= levels::ORDER_OF_ARRIVAL);
        let row = self.append_journal(run, |row| {
            row.delivery = number;
            row.outcomes = delivery.outcomes;
            row.signal_ticket = signal_ticket.unwrap_or_default();
            row.items = delivery.items;
            row.cancel = delivery.cancel;
            row.note = delivery.note.map(Box::new);
        });
        match run.driver.lease {
            None => run.wake(self.now),
            Some(drive) => self.emit(Effect::JournalGrew {
                run: run.id.clone(),
                session: drive.session,
                fence: drive.fence,
                row,
            }),
        }
    }
}

/// The contents of a journal row that no driver wrote. The fields are those of `JournalRow`.
#[derive(Debug, Default)]
pub struct Delivery {
    pub outcomes: Vec<(OperationNo, Outcome)>,
    pub signal_ticket: Option<Ticket>,
    pub items: Option<ItemOutcomes>,
    pub cancel: Option<String>,
    pub note: Option<Note>,
}

impl Delivery {
    pub fn outcomes(outcomes: Vec<(OperationNo, Outcome)>) -> Self {
        Self {
            outcomes,
            ..Self::default()
        }
    }
    pub fn note(note: Note) -> Self {
        Self {
            note: Some(note),
            ..Self::default()
        }
    }
}
