//! The invariant of dead letters: exactly the right refusals are kept, and only a person retries one out of order.

use bytes::Bytes;
use holdfast_scheduler::{
    entry::{ClientCommand, LetterAction, RequestReply, SendRequest},
    ids::{RequestId, RunId},
    reply::{Reply, Status},
    rows::{Key, Row},
    time::{Millis, Timestamp},
    values::{
        dead_letter::DeadLetter,
        request::{RequestOutcome, Sender, SenderCall},
    },
    views::AnyRun,
};

use super::{Inbox, KnownRequest, OpenRequest};
use crate::core_simulation::{
    accounts,
    coverage::Milestone,
    invariants::Observation,
    violation::{Violation, require},
};

const KEPT_FOR: Millis = Millis::from_secs(30 * 24 * 3600);
const STOPPED: &str = "ENTITY_STOPPED";

/// Where a request comes from, and who may retry it.
#[derive(Debug, Default)]
pub(super) struct Origin {
    sender: Option<Sender>,
    input: Bytes,
    arrival: u64,
    needs_person: bool,
    /// Whether the entity has not received the request, but sent it.
    is_undelivered: bool,
}

impl Origin {
    pub(super) fn of(send: &SendRequest, arrival: u64, keeps_letters: bool) -> Self {
        Self {
            sender: send.sender.clone().filter(|_| keeps_letters),
            input: send.input.clone(),
            arrival,
            needs_person: false,
            is_undelivered: false,
        }
    }

    fn run(&self) -> Option<&RunId> {
        self.sender.as_ref().map(|sender| &sender.run)
    }

    fn is_send(&self) -> bool {
        self.sender
            .as_ref()
            .is_some_and(|sender| sender.call == SenderCall::Send)
    }
}

impl KnownRequest {
    fn is_send_with_mistake(&self) -> bool {
        self.origin.is_send()
            && matches!(&self.outcome, Some(RequestOutcome::Refused { code, .. }) if is_mistake(code))
    }
}

fn is_mistake(code: &str) -> bool {
    ["HANDLER_BUG", "NO_HANDLER", accounts::LATE_MISTAKE].contains(&code)
}

pub(super) fn stopped(status: Status) -> RequestOutcome {
    RequestOutcome::Refused {
        code: STOPPED.to_owned(),
        message: format!("the entity has ended as {status}"),
    }
}

impl Inbox {
    pub(super) fn is_retry(&self, id: &RequestId) -> bool {
        self.known
            .get(id)
            .is_some_and(|known| !known.earlier_refusals.is_empty())
    }

    pub(super) fn is_kept_at_end(&self, id: &RequestId) -> bool {
        self.is_retry(id) || self.known[id].origin.is_send()
    }

    /// Whether an entity lets this open request wait while it goes through its dead letters.
    pub fn waits_for_retries(&self, id: &RequestId) -> bool {
        !self.is_retry(id)
            && self
                .known
                .get(id)
                .is_some_and(|known| known.origin.sender.is_some())
    }

    pub fn arrive_at_stopped_entity(&mut self, send: &SendRequest, status: Status) {
        self.note_arrival(send);
        self.settle(&send.id, stopped(status));
    }

    /// `outgoing` checks which sends an entity keeps.
    pub fn keep_undelivered(&mut self, letter: &DeadLetter) {
        let (code, message) = (letter.code.clone(), letter.message.clone());
        let known = KnownRequest {
            outcome: Some(RequestOutcome::Refused { code, message }),
            is_dead_letter: true,
            origin: Origin {
                is_undelivered: true,
                ..Origin::default()
            },
            ..KnownRequest::default()
        };
        self.known.insert(letter.id.clone(), known);
        self.settled.insert(letter.id.clone());
        self.reached.push(Milestone::LetterUndelivered);
    }

    pub(super) fn leave_to_person(&mut self, id: &RequestId) {
        self.known
            .entry(id.clone())
            .or_default()
            .origin
            .needs_person = true;
    }

    /// The state for which the requests so far were meant is deleted, or the entity is stopped.
    pub fn leave_all_to_person(&mut self) {
        for known in self.known.values_mut() {
            known.origin.needs_person = true;
        }
    }

    pub(super) fn follow_outcome(&mut self, id: &RequestId) {
        let Some(known) = self.known.get_mut(id).filter(|_| self.keeps_letters) else {
            return;
        };
        match (&known.outcome, known.origin.run().cloned()) {
            (Some(RequestOutcome::Refused { code, .. }), sender) => {
                let stays = !known.earlier_refusals.is_empty();
                known.is_dead_letter = known.origin.is_send()
                    || (sender.is_none() && (is_mistake(code) || code == STOPPED || stays));
                self.reached
                    .extend(known.is_dead_letter.then_some(Milestone::LetterKept));
            }
            (Some(RequestOutcome::Replied(_)), Some(sender)) => {
                let arrival = known.origin.arrival;
                for KnownRequest { origin, .. } in self.known.values_mut() {
                    origin.needs_person |=
                        origin.arrival < arrival && origin.run() == Some(&sender);
                }
            }
            _ => {}
        }
    }

    /// Follows the retries, discards and expiries of an entry, after its refusals.
    pub(in super::super) fn follow_letters(
        &mut self,
        run: &RunId,
        entry: &Observation<'_>,
        now: Timestamp,
    ) -> Result<(), Violation> {
        let mut by_hand = self.named_letters(run, entry, LetterAction::Retry);
        let mut discarded = self.named_letters(run, entry, LetterAction::Discard);
        discarded.extend(by_hand.extract_if(.., |id| self.known[&*id].origin.is_undelivered));
        for id in discarded {
            self.discard(&id);
        }
        for (position, id) in queued_by(run, entry) {
            let Some(known) = self.known.get(id).filter(|known| known.is_dead_letter) else {
                continue;
            };
            if by_hand.extract_if(.., |named| named == id).count() > 0 {
                self.reached.push(Milestone::LetterRetriedByHand);
            } else if !is_sent_again_after_stop(known, id, entry) {
                require!(
                    known.is_send_with_mistake() && !known.origin.needs_person,
                    "dead letters",
                    "{run} has retried {id} without a person: {known:?}"
                );
                self.reached.push(Milestone::LetterRetried);
            }
            self.queue_again(id, position);
        }
        require!(
            by_hand.is_empty(),
            "dead letters",
            "{run} has not retried {by_hand:?}"
        );
        for write in entry.writes {
            if let (Key::DeadLetter(owner, _), Some(Row::DeadLetter(letter)), None) =
                (&write.key, &write.before, &write.after)
                && owner == run
                && entry.has_data(run)
                && let Some(known) = self
                    .known
                    .get(&letter.id)
                    .filter(|known| known.is_dead_letter)
            {
                let is_old = known.settled_at.is_some_and(|at| at.after(KEPT_FOR) <= now);
                require!(
                    is_old && !known.is_send_with_mistake(),
                    "dead letters",
                    "{run} has dropped {letter:?}"
                );
                self.discard(&letter.id);
            }
        }
        Ok(())
    }

    fn named_letters(
        &self,
        run: &RunId,
        entry: &Observation<'_>,
        action: LetterAction,
    ) -> Vec<RequestId> {
        match entry.client_commands().next() {
            Some((ClientCommand::ChangeDeadLetters(change), Reply::Processed { .. }))
                if change.run == *run && change.action == action =>
            {
                change
                    .ids
                    .iter()
                    .filter(|id| self.known[*id].is_dead_letter)
                    .cloned()
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    fn discard(&mut self, id: &RequestId) {
        self.known.entry(id.clone()).or_default().is_dead_letter = false;
        self.settled.insert(id.clone());
        self.reached.push(Milestone::LetterDiscarded);
    }

    fn queue_again(&mut self, id: &RequestId, position: usize) {
        let known = self.known.entry(id.clone()).or_default();
        let (Some(RequestOutcome::Refused { code, message }), Some((name, _))) =
            (known.outcome.take(), known.content.clone())
        else {
            unreachable!("a dead letter has arrived, and was refused");
        };
        known
            .earlier_refusals
            .push(RequestReply::Refusal { code, message });
        known.is_dead_letter = false;
        known.is_resumed = false;
        let (id, input) = (id.clone(), known.origin.input.clone());
        self.open_bytes += input.len() as u64;
        self.open.insert(
            position.min(self.open.len()),
            OpenRequest {
                id,
                name,
                input,
                receive: None,
            },
        );
    }
}

fn is_sent_again_after_stop(known: &KnownRequest, id: &RequestId, entry: &Observation<'_>) -> bool {
    known.origin.is_send()
        && known.outcome == Some(stopped(Status::Terminated))
        && matches!(entry.client_commands().next(), Some((ClientCommand::SendRequest(send), _)) if send.id == *id)
}

/// The requests that an entry has added to the queue of a run, each with its position.
fn queued_by<'a>(id: &RunId, entry: &'a Observation<'_>) -> Vec<(usize, &'a RequestId)> {
    let mut queued = Vec::new();
    for write in entry.writes {
        if let (Key::OpenRequest(run, number), Some(Row::OpenRequest(request))) =
            (&write.key, &write.after)
            && run == id
            && let Some(AnyRun::Live(run)) = entry.run(id)
        {
            queued.push((
                run.open_requests
                    .list
                    .partition_point(|open| open.number < *number),
                &request.id,
            ));
        }
    }
    queued.sort();
    queued
}
