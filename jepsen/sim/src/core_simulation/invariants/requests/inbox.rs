//! The model of the requests to one run ID, through all of its generations.

mod dead_letters;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use holdfast_scheduler::{
    bounds,
    entry::{RequestReply, SendRequest, WithdrawRequest},
    ids::{Digest, Name, OperationNo, RequestId},
    reply::{Outcome, Status},
    time::Timestamp,
    values::{request::RequestOutcome, run::Run},
};

use self::dead_letters::Origin;
use crate::core_simulation::coverage::Milestone;

#[derive(Debug, Default)]
pub struct Inbox {
    /// The requests without an outcome, the oldest first.
    open: Vec<OpenRequest>,
    /// The size of their inputs.
    open_bytes: u64,
    pub known: BTreeMap<RequestId, KnownRequest>,
    /// The receives that wait, with the names that they accept.
    waiting: BTreeMap<OperationNo, Vec<Name>>,
    /// The same for those that have got a request.
    served: BTreeMap<OperationNo, Vec<Name>>,
    /// What callers have handed to waiting receives in the current entry. It is in the journal at once.
    delivered: BTreeMap<OperationNo, Outcome>,
    /// What the receives have got since then. The Advance in which they get it can still withdraw them.
    handed: BTreeMap<OperationNo, Outcome>,
    /// The requests that have got an outcome in the current entry.
    pub settled: BTreeSet<RequestId>,
    pub reached: Vec<Milestone>,
    /// Whether the run is an entity.
    pub keeps_letters: bool,
    arrivals: u64,
}

#[derive(Debug)]
struct OpenRequest {
    id: RequestId,
    name: Name,
    input: Bytes,
    /// The receive that has got it.
    receive: Option<OperationNo>,
}

#[derive(Debug, Default)]
pub struct KnownRequest {
    /// Its name and the digest of its input. `None` if it was withdrawn before it had arrived.
    content: Option<(Name, Digest)>,
    has_started_run: bool,
    pub outcome: Option<RequestOutcome>,
    /// When it got its outcome, on the steady clock.
    settled_at: Option<Timestamp>,
    origin: Origin,
    pub is_dead_letter: bool,
    /// The outcomes that it has had before its retries.
    pub earlier_refusals: Vec<RequestReply>,
    /// The highest try of its sender that has arrived.
    pub try_number: u32,
    /// The outcomes that a higher try has replaced, each with the highest try that could read it.
    earlier_tries: Vec<(u32, RequestOutcome)>,
    /// Whether its handler has begun, and a person has let it begin again.
    is_resumed: bool,
}

impl KnownRequest {
    /// Whether no function has kept it, and a start may bring it to another generation.
    pub fn may_be_sent_again(&self) -> bool {
        matches!(self.outcome, Some(RequestOutcome::NotReceived(_))) && !self.has_started_run
    }

    /// The replaced outcomes that the relay may have read for this try.
    pub fn outcomes_since(&self, try_number: u32) -> impl Iterator<Item = &RequestOutcome> {
        let earlier = self.earlier_tries.iter();
        earlier.filter_map(move |(last, outcome)| (try_number <= *last).then_some(outcome))
    }

    /// A higher try gets another outcome only if the first was no reply, and if nothing unknown may have happened.
    fn is_tried_again_by(&self, try_number: u32, is_entity: bool) -> bool {
        let may_change = match &self.outcome {
            None | Some(RequestOutcome::Replied(_) | RequestOutcome::UnansweredAtFold) => false,
            Some(RequestOutcome::Unanswered(_)) => is_entity,
            Some(
                RequestOutcome::Refused { .. }
                | RequestOutcome::Withdrawn
                | RequestOutcome::NotReceived(_),
            ) => true,
        };
        try_number > self.try_number && may_change && !self.is_dead_letter
    }

    fn end_try(&mut self) {
        let outcome = self.outcome.clone();
        self.earlier_tries
            .extend(outcome.map(|outcome| (self.try_number, outcome)));
    }
}

/// What callers do.
impl Inbox {
    pub fn is_repeat(&self, send: &SendRequest) -> bool {
        let known = self.known.get(&send.id);
        known.is_some_and(|known| {
            self.try_of(send) > known.try_number
                || send.start.is_none()
                || !known.may_be_sent_again()
        }) && !self.is_second_try(send)
    }

    fn try_of(&self, send: &SendRequest) -> u32 {
        let sender = send.sender.as_ref();
        sender.map_or(0, |sender| sender.this_try.number)
    }

    fn is_second_try(&self, send: &SendRequest) -> bool {
        let known = self.known.get(&send.id);
        known.is_some_and(|known| known.is_tried_again_by(self.try_of(send), self.keeps_letters))
    }

    /// A try that takes the outcome of an earlier one makes all lower ones late.
    pub fn note_repeat(&mut self, send: &SendRequest) {
        let try_number = self.try_of(send);
        if let Some(known) = self.known.get_mut(&send.id) {
            self.reached
                .extend((try_number < known.try_number).then_some(Milestone::LateTry));
            known.try_number = known.try_number.max(try_number);
        }
    }

    pub fn has_other_request_with_id_of(&self, send: &SendRequest) -> bool {
        let known = self.known.get(&send.id);
        let Some(known) = known.filter(|known| self.try_of(send) <= known.try_number) else {
            return false;
        };
        // A person may have said that a second try with another input is the same request.
        known.content.as_ref().is_some_and(|(name, digest)| {
            *name != send.name || (*digest != send.digest && known.try_number == 0)
        })
    }

    pub fn has_room_for(&self, send: &SendRequest) -> bool {
        // Requests that the function ignores do not keep out one that it waits for.
        let is_awaited = self
            .waiting
            .values()
            .any(|names| names.contains(&send.name));
        let passes = is_awaited && self.open.iter().any(|open| open.receive.is_none());
        let factor = 1 + usize::from(passes);
        self.open.len() < factor * bounds::OPEN_REQUESTS_MAX
            && self.open_bytes + send.input.len() as u64
                <= factor as u64 * bounds::OPEN_REQUEST_BYTES_MAX
    }

    /// Returns what was known under this ID.
    fn note_arrival(&mut self, send: &SendRequest) -> Option<KnownRequest> {
        self.arrivals += 1;
        let mut earlier_tries = Vec::new();
        if self.is_second_try(send)
            && let Some(first) = self.known.get_mut(&send.id)
        {
            first.end_try();
            self.reached.push(Milestone::RequestTriedAgain);
        }
        if let Some(first) = self.known.get(&send.id) {
            earlier_tries.clone_from(&first.earlier_tries);
        }
        let known = KnownRequest {
            try_number: self.try_of(send),
            earlier_tries,
            content: Some((send.name.clone(), send.digest)),
            origin: Origin::of(send, self.arrivals, self.keeps_letters),
            ..KnownRequest::default()
        };
        self.known.insert(send.id.clone(), known)
    }

    pub fn queue(&mut self, send: &SendRequest) {
        if self.note_arrival(send).is_some() {
            self.reached.push(Milestone::RequestSentAgain);
        }
        self.open_bytes += send.input.len() as u64;
        self.open.push(OpenRequest {
            id: send.id.clone(),
            name: send.name.clone(),
            input: send.input.clone(),
            receive: None,
        });
        self.hand_out();
        self.delivered.append(&mut self.handed);
    }

    pub fn queue_with_start(&mut self, send: &SendRequest) {
        self.reached.push(Milestone::RequestStartedRun);
        self.queue(send);
        let known = self.known.entry(send.id.clone()).or_default();
        known.has_started_run = true;
    }

    pub fn arrive_after_end(&mut self, send: &SendRequest, status: Status) {
        if !self.known.contains_key(&send.id) || self.is_second_try(send) {
            self.note_arrival(send);
            self.settle(&send.id, RequestOutcome::NotReceived(status));
        }
    }

    /// A withdrawal counts only if the request could still reach a function.
    pub fn withdraw(&mut self, withdrawal: &WithdrawRequest) {
        let id = &withdrawal.id;
        let try_number = withdrawal.try_number;
        let is_waiting = self.is_queued(id) && !self.is_retry(id);
        let is_unknown = !self.known.contains_key(id);
        let known = self.known.entry(id.clone()).or_default();
        if try_number < known.try_number {
            self.reached.push(Milestone::LateTry);
            return;
        }
        let overtakes_try = known.is_tried_again_by(try_number, self.keeps_letters);
        if overtakes_try {
            known.end_try();
        }
        known.try_number = try_number;
        if is_unknown
            || overtakes_try
            || (is_waiting && !known.is_resumed)
            || known.may_be_sent_again()
        {
            self.settle(id, RequestOutcome::Withdrawn);
        }
    }

    /// An operator refuses a request to an entity. One that is in progress gets its refusal after its undos.
    pub fn refuse_if_queued(&mut self, id: &RequestId, reason: &str) {
        if self.is_queued(id) {
            let (code, message) = ("CANCELLED".to_owned(), reason.to_owned());
            self.settle(id, RequestOutcome::Refused { code, message });
            self.reached.push(Milestone::RefusedByOperator);
        }
    }

    fn is_queued(&self, id: &RequestId) -> bool {
        let mut open = self.open.iter();
        open.any(|open| open.id == *id && open.receive.is_none())
    }
}

/// What functions do.
impl Inbox {
    pub fn receive(&mut self, receive: OperationNo, names: Vec<Name>) {
        self.waiting.insert(receive, names);
        self.hand_out();
    }

    /// An entity begins a request.
    pub fn handle(&mut self, id: &RequestId, operation: OperationNo) {
        if let Some(open) = self.open.iter_mut().find(|open| open.id == *id) {
            open.receive = Some(operation);
            self.leave_to_person(id);
        }
    }

    /// The request in progress keeps its place, and waits for its handler again.
    pub fn begin_again(&mut self) {
        for open in &mut self.open {
            if open.receive.take().is_some() {
                self.known.entry(open.id.clone()).or_default().is_resumed = true;
            }
        }
    }

    /// Only the first reply counts.
    pub fn reply(&mut self, id: &RequestId, reply: &RequestReply) {
        if self.open.iter().any(|open| open.id == *id) {
            let outcome = match reply.clone() {
                RequestReply::Value(value) => RequestOutcome::Replied(value),
                RequestReply::Refusal { code, message } => {
                    RequestOutcome::Refused { code, message }
                }
            };
            self.settle(id, outcome);
        }
    }

    /// The requests that these receives have got keep their place, and go to the next ones.
    pub fn withdraw_receives(&mut self, receives: &[OperationNo]) {
        self.waiting
            .retain(|receive, _| !receives.contains(receive));
        for open in &mut self.open {
            if let Some(receive) = open.receive.take_if(|by| receives.contains(by)) {
                self.handed.remove(&receive);
                self.reached.push(Milestone::RequestGivenBack);
            }
        }
        self.hand_out();
    }

    /// The receive waits for the next request.
    pub fn refuse_unreadable(&mut self, receive: OperationNo, why: &str) {
        let mut open = self.open.iter();
        let unreadable = open.find(|open| open.receive == Some(receive));
        if let Some(id) = unreadable.map(|open| open.id.clone()) {
            let (code, message) = ("INPUT_TYPE".to_owned(), why.to_owned());
            self.settle(&id, RequestOutcome::Refused { code, message });
            self.reached.push(Milestone::RequestUnreadable);
        }
        if let Some(names) = self.served.remove(&receive) {
            self.receive(receive, names);
        }
    }

    /// The function has not seen what the receives of its last Advance have got. These requests stay, like queued ones.
    pub fn fold(&mut self) {
        self.waiting.clear();
        let unseen: Vec<OperationNo> = self.handed.keys().copied().collect();
        self.withdraw_receives(&unseen);
        let received = self.open.iter().filter(|open| open.receive.is_some());
        for id in received.map(|open| open.id.clone()).collect::<Vec<_>>() {
            self.settle(&id, RequestOutcome::UnansweredAtFold);
        }
    }

    pub fn end(&mut self, status: Status) {
        self.open_bytes = 0;
        for open in std::mem::take(&mut self.open) {
            let outcome = match open.receive {
                _ if self.is_kept_at_end(&open.id) => dead_letters::stopped(status),
                Some(_) => RequestOutcome::Unanswered(status),
                None if self.known[&open.id].is_resumed => RequestOutcome::Unanswered(status),
                None => RequestOutcome::NotReceived(status),
            };
            self.settle(&open.id, outcome);
        }
    }
}

impl Inbox {
    /// Timeouts, cancellations and restarts close and open receives as they do other waits, so the run says which are open.
    pub fn begin_entry(&mut self, run: Option<&Arc<Run>>) {
        let receives = run.iter().flat_map(|run| run.receives());
        self.waiting = receives.map(|(at, names)| (at, names.to_vec())).collect();
        self.delivered.clear();
        self.handed.clear();
        self.settled.clear();
    }

    pub fn end_entry(&mut self, steady_now: Timestamp) {
        for id in &self.settled {
            self.known.entry(id.clone()).or_default().settled_at = Some(steady_now);
        }
    }

    /// Returns when the request had got its outcome.
    pub fn forget(&mut self, id: &RequestId) -> Option<Timestamp> {
        self.known.remove(id)?.settled_at
    }

    /// The requests that the current entry has to write to the journal, each with its receive.
    pub fn received_requests(&self) -> impl Iterator<Item = (&OperationNo, &Outcome)> {
        self.delivered.iter().chain(&self.handed)
    }

    pub fn open_ids(&self) -> Vec<RequestId> {
        self.open.iter().map(|open| open.id.clone()).collect()
    }

    /// The name of each open request, and the receive that has got it.
    pub fn open_requests(&self) -> impl Iterator<Item = (&Name, Option<OperationNo>)> {
        let open = self.open.iter();
        open.map(|open| (&open.name, open.receive))
    }

    /// Each receive takes the oldest queued request that it accepts.
    fn hand_out(&mut self) {
        self.waiting.retain(|receive, names| {
            let mut queued = self.open.iter_mut().filter(|open| open.receive.is_none());
            let Some(oldest) = queued.find(|open| names.contains(&open.name)) else {
                return true;
            };
            oldest.receive = Some(*receive);
            self.served.insert(*receive, names.clone());
            let request = Outcome::Request {
                name: oldest.name.clone(),
                id: oldest.id.clone(),
                input: oldest.input.clone(),
            };
            self.handed.insert(*receive, request);
            false
        });
    }

    fn settle(&mut self, id: &RequestId, outcome: RequestOutcome) {
        for open in self.open.extract_if(.., |open| open.id == *id) {
            self.open_bytes -= open.input.len() as u64;
        }
        self.reached.push(match outcome {
            RequestOutcome::Replied(_) => Milestone::RequestReplied,
            RequestOutcome::Refused { .. } => Milestone::RequestRefused,
            RequestOutcome::Withdrawn => Milestone::RequestWithdrawn,
            RequestOutcome::NotReceived(_) => Milestone::RequestNotReceived,
            RequestOutcome::Unanswered(_) => Milestone::RequestUnanswered,
            RequestOutcome::UnansweredAtFold => Milestone::RequestUnansweredAtFold,
        });
        self.known.entry(id.clone()).or_default().outcome = Some(outcome);
        self.follow_outcome(id);
        self.settled.insert(id.clone());
    }
}
