//! `Cursor`: finds each outgoing request once, when it is due.

use std::collections::BTreeSet;

use super::Lane;
use crate::{
    rows::{Fault, ReadRows, TypedRows},
    time::Timestamp,
    values::outgoing::OutgoingKey,
    views,
};

/// A request that is due.
#[derive(Debug)]
pub struct Due {
    pub key: OutgoingKey,
    pub lane: Lane,
    /// Whether it may have to be withdrawn before its turn.
    pub can_be_given_up: bool,
}

/// The due requests of one read.
#[derive(Debug)]
pub struct Page {
    due: Vec<Due>,
    /// When the first request after them is due.
    next_due: Option<Timestamp>,
    clock_of_log: Timestamp,
}

impl Page {
    /// `now` may be ahead of the clock of the log, which only moves with entries.
    pub fn read<R: ReadRows + ?Sized>(
        rows: &R,
        first: OutgoingKey,
        now: Timestamp,
        size: usize,
    ) -> Result<Self, Fault> {
        let clock_of_log = rows.partition()?.unwrap_or_default().clock;
        let (mut due, mut next_due) = (Vec::new(), None);
        views::scan_outgoing(rows, first, |key, request| {
            // Rows after the clock of the log are read again, so they must not fill every page.
            let is_full = due.len() >= size && key.due <= clock_of_log;
            if is_full || key.due > now.max(clock_of_log) {
                next_due = Some(key.due);
                return false;
            }
            let (sender, target) = (request.sender.clone(), request.spec.run.clone());
            due.push(Due {
                key,
                lane: Lane { sender, target },
                can_be_given_up: request.spec.send_after.is_none() || request.withdraw_at.is_some(),
            });
            true
        })?;
        Ok(Self {
            due,
            next_due,
            clock_of_log,
        })
    }
}

#[derive(Debug, Default)]
pub struct Cursor {
    /// All rows before this key were returned, and no new row can come before it.
    first_unread: OutgoingKey,
    /// The rows from `first_unread` on that were returned, too.
    read_ahead: BTreeSet<OutgoingKey>,
    /// Until this time, no row becomes due. `None` if there are no further rows.
    quiet_until: Option<Timestamp>,
    has_seen_all_sent: bool,
}

impl Cursor {
    /// Requests were sent, or may have been.
    pub fn note_sent(&mut self) {
        self.has_seen_all_sent = false;
    }

    /// The key from which a page has to be read now, if one has to.
    pub fn next_read(&self, now: Timestamp) -> Option<OutgoingKey> {
        let is_due = self.quiet_until.is_some_and(|until| until <= now);
        (is_due || !self.has_seen_all_sent).then_some(self.first_unread)
    }

    /// Returns the requests of a page that no earlier one has had.
    pub fn advance(&mut self, page: Page) -> Vec<Due> {
        (self.quiet_until, self.has_seen_all_sent) = (page.next_due, true);
        let mut new = Vec::new();
        for due in page.due {
            debug_assert!(due.key >= self.first_unread, "the page is an old one");
            if due.key.due <= page.clock_of_log {
                self.first_unread = due.key;
            }
            if self.read_ahead.insert(due.key) {
                new.push(due);
            }
        }
        self.read_ahead = self.read_ahead.split_off(&self.first_unread);
        new
    }
}
