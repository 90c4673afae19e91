//! `Loss`: work or data that a run has dropped without failing, such as a refused request or an unread signal.

use crate::{
    ids::{Name, Version},
    time::{Millis, Timestamp},
    values::{cause::Cause, dead_letter::LetterClass},
};

/// The losses of one run with one cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loss {
    pub workflow: Name,
    /// That of the newest loss, like the message.
    pub version: Version,
    /// The name of the request, if one was refused.
    pub request: Option<Name>,
    pub code: String,
    pub message: String,
    pub first: Timestamp,
    pub last: Timestamp,
    pub dead_letters: u64,
    /// How often something was not kept.
    pub dropped: u64,
}

impl Loss {
    pub fn cause(&self) -> Cause {
        Cause::of_loss(&self.workflow, self.request.as_ref(), &self.code)
    }

    pub fn has_same_cause(&self, other: &Self) -> bool {
        (&self.workflow, &self.request, &self.code)
            == (&other.workflow, &other.request, &other.code)
    }
}

/// The losses of all generations of a run. There is no row without any.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Losses {
    /// The newest last.
    pub list: Vec<Loss>,
    /// When the newest generation has started, for the index.
    pub started: Timestamp,
    /// When what was dropped is not reported any more, on the steady clock.
    pub expires: Option<Timestamp>,
}

impl Losses {
    pub fn dead_letters(&self) -> u64 {
        self.list.iter().map(|loss| loss.dead_letters).sum()
    }
}

/// The exact figures of the losses of one workflow in one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LossCounts {
    pub letters: Vec<LetterCount>,
    /// The newest last.
    pub dropped: Vec<DropCount>,
}

/// The dead letters of one class that one version has refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LetterCount {
    pub version: Version,
    pub class: LetterClass,
    pub count: u64,
    pub bytes: u64,
}

/// What one version has dropped since its last day without any loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DropCount {
    pub version: Version,
    pub count: u64,
    pub last: Timestamp,
}

impl DropCount {
    fn is_recent(&self, now: Timestamp) -> bool {
        now.since(self.last) <= Millis::from_secs(86_400)
    }
}

impl LossCounts {
    pub fn of_class(&self, class: LetterClass) -> impl Iterator<Item = &LetterCount> {
        self.letters
            .iter()
            .filter(move |letters| letters.class == class)
    }

    pub fn is_full(&self, class: LetterClass) -> bool {
        let (count_max, bytes_max) = class.bounds();
        self.of_class(class)
            .map(|letters| letters.count)
            .sum::<u64>()
            >= count_max
            || self
                .of_class(class)
                .map(|letters| letters.bytes)
                .sum::<u64>()
                >= bytes_max
    }

    pub fn dead_letters(&self, version: Version) -> u64 {
        let own = self
            .letters
            .iter()
            .filter(|letters| letters.version == version);
        own.map(|letters| letters.count).sum()
    }

    pub fn recently_dropped(&self, version: Version, now: Timestamp) -> u64 {
        let mut recent = self.dropped.iter().filter(|dropped| dropped.is_recent(now));
        recent
            .find(|dropped| dropped.version == version)
            .map_or(0, |dropped| dropped.count)
    }

    pub fn add_dropped(&mut self, version: Version, now: Timestamp) {
        let count = self.recently_dropped(version, now) + 1;
        self.dropped
            .retain(|dropped| dropped.version != version && dropped.is_recent(now));
        self.dropped.push(DropCount {
            version,
            count,
            last: now,
        });
    }

    pub fn letters_mut(&mut self, version: Version, class: LetterClass) -> &mut LetterCount {
        let known = self
            .letters
            .iter()
            .position(|own| (own.version, own.class) == (version, class));
        let position = known.unwrap_or_else(|| {
            self.letters.push(LetterCount {
                version,
                class,
                count: 0,
                bytes: 0,
            });
            self.letters.len() - 1
        });
        &mut self.letters[position]
    }
}
