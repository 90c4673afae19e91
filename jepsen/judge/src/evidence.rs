//! `Evidence`: what a play has observed, for the laws.

use std::collections::{BTreeMap, BTreeSet};

use holdfast::{Status, wire as v1};

use crate::{
    bank::Ledger,
    case::Label,
    interpreter::{Booking, Receipts},
};

/// A run as a client sees it.
#[derive(Debug, Clone)]
pub struct SeenRun {
    pub id: String,
    pub status: Status,
    /// That of the operation that has started it. `None` for an entity.
    pub label: Option<Label>,
    pub description: v1::RunDescription,
    pub letters: Vec<Letter>,
}

#[derive(Debug, Clone)]
pub struct Letter {
    pub id: String,
    pub label: Label,
    pub code: String,
    pub is_automatic: bool,
}

/// A request that was refused for a mistake, although its try has made a payment that stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RefusedMistake {
    pub request: Label,
    pub payment: Label,
}

/// Why an effect may happen again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Announcement {
    DroppedWork,
    FromBeginning,
    OtherInput,
    InterruptedUndo,
    FoldedChild,
}

#[derive(Debug, Default)]
pub struct Evidence {
    pub ledger: Ledger,
    /// At the end of the play.
    pub runs: Vec<SeenRun>,
    /// Also those of states that have ended.
    pub bookings: Vec<Booking>,
    /// Those of the runs that no parent waits for, by their IDs and generations.
    pub completed: BTreeMap<(String, u32), (Label, Receipts)>,
    /// Whether each request of a client has its reply.
    pub replies: BTreeMap<Label, bool>,
    /// The codes of the losses that each run has had at some time. Effects that a termination has left count as `NOT_UNDONE`.
    pub reports: BTreeMap<String, BTreeSet<String>>,
    pub refused_mistakes: BTreeSet<RefusedMistake>,
    /// One entry for each restart whose preview has said that this label may happen again.
    pub announced: Vec<(Label, Announcement)>,
    /// The runs that the operator has restarted.
    pub restarted: BTreeSet<Label>,
    pub has_person_acted: bool,
    /// What a person could not do, or what never came to rest.
    pub trouble: Option<String>,
}

impl Evidence {
    /// The bookings of a request, without those that were undone.
    pub fn booked(&self, label: Label) -> usize {
        let count = |label| {
            let bookings = self.bookings.iter();
            bookings.filter(|booking| booking.label == label).count()
        };
        count(label).saturating_sub(count(-label))
    }

    pub fn was_ever_booked(&self, label: Label) -> bool {
        self.bookings.iter().any(|booking| booking.label == label)
    }

    pub fn has_run(&self, label: Label) -> bool {
        self.runs.iter().any(|run| run.label == Some(label))
    }

    /// How often a child with a retry policy has begun a further attempt.
    pub fn retries_of(&self, label: Label) -> usize {
        let attempts = self.runs.iter().filter(|run| run.label == Some(label));
        let is_further = |run: &&SeenRun| {
            run.id
                .rsplit('~')
                .next()
                .is_some_and(|last| last.contains("+try"))
        };
        let summaries = attempts
            .filter(is_further)
            .filter_map(|run| run.description.summary.as_ref());
        summaries.map(|summary| summary.generation as usize).sum()
    }

    pub fn is_dead_letter(&self, label: Label) -> bool {
        let mut letters = self.runs.iter().flat_map(|run| &run.letters);
        letters.any(|letter| letter.label == label)
    }

    /// The receipts of completed runs and handled requests, with the label of their owner.
    pub fn receipts(&self) -> impl Iterator<Item = (Label, Label)> {
        let of_runs = self
            .completed
            .values()
            .map(|(owner, receipts)| (*owner, receipts));
        let bookings = self.bookings.iter();
        let all = of_runs.chain(bookings.map(|booking| (booking.label, &booking.receipts)));
        all.flat_map(|(owner, receipts)| receipts.iter().map(move |receipt| (owner, *receipt)))
    }

    /// Whether this run or one above it has reported such a loss.
    pub fn is_reported_at(&self, run: &str, code: &str) -> bool {
        let mut reports = self.reports.iter();
        reports.any(|(id, codes)| is_at_or_below(run, id) && codes.contains(code))
    }

    pub fn is_reported(&self, code: &str) -> bool {
        self.reports.values().any(|codes| codes.contains(code))
    }
}

fn is_at_or_below(run: &str, above: &str) -> bool {
    let rest = run.strip_prefix(above);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['~', '+']))
}
