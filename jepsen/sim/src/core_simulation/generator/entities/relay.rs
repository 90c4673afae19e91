//! Delivers the requests that workflows have sent, with the code that decides this in a node.
//!
//! Calls and their answers are lost, arrive late and overtake each other. One request may have several deliveries at a
//! time, as after a change of leader.

use std::sync::Arc;

use holdfast_codec::wire::{
    error_code,
    relay::{self, Answer, CallFailed, Next},
    run_requests,
};
use holdfast_scheduler::{
    entry::{ClientCommand, SettleOutgoing},
    ids::{RequestId, RunId},
    reply::Reply,
    values::outgoing::{OutgoingKey, OutgoingRequest},
    views,
};

use super::{Generator, Violation, accounts::NAMESPACE, remember};

#[derive(Debug, Default)]
pub(super) struct Relay {
    /// The deliveries that have stopped between two calls.
    paused: Vec<Delivery>,
    /// The calls that may still arrive, for the first time or again.
    late: Vec<ClientCommand>,
}

#[derive(Debug)]
pub(super) struct Delivery {
    key: OutgoingKey,
    request: Arc<OutgoingRequest>,
    pub(super) next: Next,
    is_dead_letter: bool,
}

impl Delivery {
    pub(super) fn new(key: OutgoingKey, request: Arc<OutgoingRequest>) -> Self {
        Self {
            key,
            request,
            next: Next::Repeat,
            is_dead_letter: false,
        }
    }
}

impl Generator {
    pub(super) fn relay_with_faults(&mut self) -> Result<(), Violation> {
        if self.dice.chance(15)
            && let Some(late) = self.dice.choose(&self.entities.relay.late).cloned()
        {
            self.apply_client_command(late)?;
        }
        let mut deliveries = self.due_deliveries();
        let paused = &mut self.entities.relay.paused;
        if !paused.is_empty() && self.dice.chance(30) {
            deliveries = vec![paused.remove(self.dice.index(paused.len()))];
        }
        for _ in 0..deliveries.len().min(2) {
            let delivery = deliveries.remove(self.dice.index(deliveries.len()));
            self.deliver(delivery, 8)?;
        }
        Ok(())
    }

    pub(in crate::core_simulation) fn relay_without_faults(&mut self) -> Result<(), Violation> {
        let mut deliveries = self.due_deliveries().into_iter();
        deliveries.try_for_each(|delivery| self.deliver(delivery, 0))
    }

    pub(in crate::core_simulation) fn outgoing(&self) -> Vec<(OutgoingKey, Arc<OutgoingRequest>)> {
        let mut all = Vec::new();
        views::scan_outgoing(
            self.group().rows(),
            OutgoingKey::default(),
            |key, request| {
                all.push((key, request));
                true
            },
        )
        .expect("memory can be read");
        all
    }

    fn due_deliveries(&self) -> Vec<Delivery> {
        let due = self
            .outgoing()
            .into_iter()
            .filter(|(key, _)| key.due <= self.now);
        due.map(|(key, request)| Delivery::new(key, request))
            .collect()
    }

    /// Makes the calls of a delivery until it has to wait. Each kind of fault hits `fault_percent` of them.
    pub(super) fn deliver(
        &mut self,
        delivery: Delivery,
        fault_percent: u64,
    ) -> Result<(), Violation> {
        let delivery = self.make_call(delivery, fault_percent)?;
        let goes_on = |delivery: &Delivery| !matches!(delivery.next, Next::Repeat | Next::Wait);
        let Some(delivery) = delivery.filter(goes_on) else {
            return Ok(());
        };
        if self.dice.chance(fault_percent) {
            self.entities.relay.paused.push(delivery);
            return Ok(());
        }
        self.deliver(delivery, fault_percent)
    }

    /// Returns the delivery with its next call, unless this one was its last.
    pub(super) fn make_call(
        &mut self,
        delivery: Delivery,
        fault_percent: u64,
    ) -> Result<Option<Delivery>, Violation> {
        let Delivery {
            key,
            request,
            next,
            mut is_dead_letter,
        } = delivery;
        let message = relay::message(NAMESPACE, &request);
        let send = run_requests::send(&message).expect("the relay sends valid requests");
        let (run, id) = (send.run.clone(), send.id.clone());
        let next = match next {
            Next::Repeat | Next::Wait => {
                let reply = self.transmit(ClientCommand::SendRequest(send), fault_percent)?;
                let answer = self.answer(reply, &run, &id);
                is_dead_letter = relay::is_dead_letter(&answer);
                relay::after_send(&request, answer, self.now)
            }
            Next::Withdraw(planned) => {
                let withdrawal = run_requests::withdraw(&relay::withdrawal(&message));
                let withdrawal = withdrawal.expect("the relay sends valid withdrawals");
                let reply =
                    self.transmit(ClientCommand::WithdrawRequest(withdrawal), fault_percent)?;
                relay::after_withdrawal(self.answer(reply, &run, &id), planned)
            }
            Next::Settle(reply, origin) => {
                let sender = request.sender.clone();
                let settle = ClientCommand::SettleOutgoing(SettleOutgoing {
                    sender,
                    key,
                    reply,
                    is_dead_letter,
                    origin,
                });
                return self.transmit(settle, fault_percent).map(|_| None);
            }
        };
        Ok(Some(Delivery {
            key,
            request,
            next,
            is_dead_letter,
        }))
    }

    /// Returns the reply, unless it or the call is lost.
    fn transmit(
        &mut self,
        call: ClientCommand,
        fault_percent: u64,
    ) -> Result<Option<Reply>, Violation> {
        let is_delayed = self.dice.chance(fault_percent);
        if is_delayed || self.dice.chance(fault_percent) {
            remember(&mut self.entities.relay.late, call.clone());
        }
        if is_delayed {
            return Ok(None);
        }
        let reply = self.apply_client_command(call)?;
        Ok((!self.dice.chance(fault_percent)).then_some(reply))
    }

    /// What the API of a node answers after this reply of the core.
    fn answer(&self, reply: Option<Reply>, run: &RunId, id: &RequestId) -> Answer {
        let (code, message) = match reply {
            None | Some(Reply::Quarantined) => (None, "no answer".to_owned()),
            Some(Reply::Rejected(rejected)) => (Some(error_code(&rejected)), rejected.to_string()),
            Some(_) => {
                let rows = self.group().rows();
                let found = views::run(rows, run).ok().flatten();
                let view = found.and_then(|found| views::request(rows, (run, &found), id).ok()?);
                let view = view.expect("an accepted request has a row");
                return Ok(run_requests::status(run, id, &view));
            }
        };
        Err(CallFailed { code, message })
    }
}
