//! `LookAhead`: lets a guest play many turns of a replay for one frame, with events that are guessed from the journal.
//!
//! Invariant: a guess decides nothing. The function in the host finds each event as it does without guesses, and uses a
//! turn that the guest has played only if that turn has had exactly this event. Otherwise the replay begins again. The
//! driver sends nothing and starts no step during a replay, so that costs only time.

use std::collections::{HashMap, VecDeque};

use holdfast_proto::v1::outcome::Kind;

use super::{
    messages::{Event, Failure, Guess, GuessedTurn, LookedAhead, Outcome, Request},
    operations::raw,
    receive,
};
use crate::{
    cx::{
        WorkflowState,
        call::failure_of,
        wait::{read_payload, read_signal_or_failure},
    },
    host::values::Raw,
    journal::{Journal, OperationKey},
};

const GUESSES_MAX: usize = 256;
/// A guest that stops early gets twice as many guesses as it has used, but at least these.
const GUESSES_MIN: usize = 4;
/// The size of the payloads in the guesses of one frame.
const GUESSED_BYTES_MAX: usize = 1024 * 1024;

pub(super) struct LookAhead {
    /// The journal as it was before the replay.
    journal: Box<Journal>,
    /// The outcomes that the function may still get, in their order.
    upcoming: VecDeque<Upcoming>,
    /// The guesses of the last frame.
    guesses: Vec<Guess>,
    /// The turns that the guest has played with them, and that the function in the host has not reached yet.
    played: VecDeque<GuessedTurn>,
    guesses_max: usize,
}

/// The function in the guest has got an event that it should not have got. Another one has to replay this journal.
pub(super) struct WrongGuess(pub(super) Box<Journal>);

struct Upcoming {
    entry: u32,
    key: OperationKey,
    /// The kind of the operation, as `journal::kind_name` has it.
    operation: &'static str,
    outcome: Kind,
    /// The number of batches of events behind that of this outcome.
    later_batches: usize,
}

impl LookAhead {
    /// None: the journal has nothing to guess.
    pub(super) fn of(journal: &Journal) -> Option<Self> {
        let intents = journal.intents.iter();
        let intents: HashMap<_, _> = intents
            .map(|(key, one)| (one.entry, (key, one.kind)))
            .collect();
        let mut upcoming = VecDeque::new();
        let before_cancel = journal
            .events
            .iter()
            .take_while(|batch| batch.cancel.is_none());
        for (number, batch) in before_cancel.enumerate() {
            // The items of a map have no intents, and are no events of their own.
            upcoming.extend(batch.outcomes.iter().filter_map(|outcome| {
                let &(key, operation) = intents.get(&outcome.entry)?;
                Some(Upcoming {
                    entry: outcome.entry,
                    key: key.clone(),
                    operation,
                    outcome: outcome.kind.clone()?,
                    later_batches: journal.events.len() - number - 1,
                })
            }));
        }
        (!upcoming.is_empty()).then(|| Self {
            journal: Box::new(journal.clone()),
            upcoming,
            guesses: Vec::new(),
            played: VecDeque::new(),
            guesses_max: GUESSES_MAX,
        })
    }

    /// Makes the guesses for the next frame, and returns whether there are any.
    pub(super) fn guess(&mut self, state: &WorkflowState) -> bool {
        let inner = state.inner.borrow();
        let is_ahead = |one: &Upcoming| {
            let has_arrived = one.later_batches >= inner.journal.events.len();
            !has_arrived || inner.operations.outcome(one.entry).is_some()
        };
        while self.upcoming.pop_front_if(|one| !is_ahead(one)).is_some() {}
        let mut bytes = 0;
        let upcoming = self.upcoming.iter().take(self.guesses_max);
        let upcoming = upcoming.filter(|one| is_ahead(one)).take_while(|one| {
            bytes += one.outcome.encoded_len();
            bytes <= GUESSED_BYTES_MAX
        });
        let guesses = upcoming.enumerate().map_while(|(id, one)| {
            Some(Guess {
                id,
                outcome: one.as_guest_gets_it()?,
                name: one.key.name.clone(),
                occurrence: one.key.occurrence,
            })
        });
        self.guesses = guesses.collect();
        !self.guesses.is_empty()
    }

    pub(super) fn guesses(&self) -> &[Guess] {
        &self.guesses
    }

    /// Keeps the guessed turns of an answer, and returns the requests of the turn before them.
    pub(super) fn keep_played(&mut self, answer: LookedAhead) -> Vec<Request> {
        self.guesses_max = (2 * answer.ahead.len()).clamp(GUESSES_MIN, GUESSES_MAX);
        self.played = answer.ahead;
        answer.actions
    }

    pub(super) fn has_played(&self) -> bool {
        !self.played.is_empty()
    }

    /// Returns the requests of the next turn that the guest has played. None: it has played another turn than this one.
    pub(super) fn take_played(&mut self, event: &Event, recorded: usize) -> Option<Vec<Request>> {
        let played = self.played.pop_front()?;
        let guessed = &self.guesses.get(played.id)?.outcome;
        let is_same =
            matches!(event, Event::Ended { op, outcome } if *op == played.op && outcome == guessed);
        (is_same && recorded == played.recorded).then_some(played.actions)
    }

    /// Checks that the guest has played no further turn, once the function has got all events of the journal.
    pub(super) fn end(self) -> Result<(), WrongGuess> {
        if self.has_played() {
            return Err(self.into());
        }
        Ok(())
    }
}

impl From<LookAhead> for WrongGuess {
    fn from(look_ahead: LookAhead) -> Self {
        Self(look_ahead.journal)
    }
}

impl Upcoming {
    /// None: that depends on more than the journal, so the guesses end here.
    fn as_guest_gets_it(&self) -> Option<Outcome> {
        let (name, outcome) = (&self.key.name, self.outcome.clone());
        match (self.operation, outcome) {
            // A detached child has no output, which is not JSON.
            ("step" | "child", Kind::Done(output)) => serde_json::from_slice::<Raw>(&output)
                .ok()
                .map(Outcome::from),
            ("step", failed @ Kind::Failed(_)) => {
                Some(Outcome::Failed(failure_of(name, failed).into()))
            }
            ("sleep", Kind::Fired(_)) => Some(raw(()).into()),
            ("wait", Kind::Done(payload)) if is_verdict(&payload) => None,
            ("wait", outcome) => Some(match read_signal_or_failure::<Raw>(name, outcome).ok()? {
                Ok(payload) => payload.into(),
                Err(failed) => Outcome::Failed(Failure::new(failed.code, failed.message)),
            }),
            ("receive", Kind::Request(request)) => receive::read(request).ok(),
            ("receive", Kind::TimedOut(_)) => Some(receive::timed_out()),
            _ => None,
        }
    }
}

/// The function gets a verdict as it is or as a flag, depending on what it can read.
fn is_verdict(payload: &[u8]) -> bool {
    read_payload::<bool>(payload).is_ok() && serde_json::from_slice::<bool>(payload).is_err()
}
