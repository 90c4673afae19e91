//! Reads the states and the dead letters of entities in a test cluster, and delivers the requests that its workflows send.

use std::{collections::BTreeSet, sync::Arc};

use holdfast_codec::wire::{
    self, dead_letters, entities,
    relay::{self, Answer, CallFailed, Next},
    run_requests,
};
use holdfast_proto::{codes, v1};
use holdfast_scheduler::{
    entry::{ClientCommand, Command, Deploy, LetterAction, SettleOutgoing},
    ids::{RequestId, RunId, Version},
    leader::Input,
    reply::Reply,
    time::Timestamp,
    values::outgoing::{OutgoingKey, OutgoingRequest},
    views,
};
use tonic::Status;
use tonic_types::StatusExt;

use super::{
    TestCluster,
    calls::{bad_request, refused_by_core},
    state::{NAMESPACE, READABLE, State},
};

impl TestCluster {
    /// Makes a version of a workflow or an entity the current one, as `holdfast deploy set` does.
    ///
    /// # Panics
    /// No worker has registered this version.
    pub fn deploy(&self, name: &str, version: u32) {
        if let Err(why) = self.try_deploy(name, version) {
            panic!("{why}");
        }
    }

    pub(crate) fn try_deploy(&self, name: &str, version: u32) -> Result<(), String> {
        let deploy = ClientCommand::Deploy(Deploy {
            workflow: wire::name("name", name).map_err(|bad| bad.to_string())?,
            version: Version(version),
            request: RequestId::from_stored(&crate::Client::request_id()),
        });
        let deployed = self.node.with(|state| state.apply_change(deploy));
        deployed
            .map(drop)
            .map_err(|refused| refused.message().to_owned())
    }
}

impl State {
    pub(super) fn get_state(
        &self,
        request: &v1::GetStateRequest,
    ) -> Result<v1::EntityState, Status> {
        let id = wire::run_id(&request.run_id).map_err(bad_request)?;
        let state = entities::read_state(&self.rows, &id, &self.run(&id)?).expect(READABLE);
        state.map_err(|rejected| refused_by_core(&rejected))
    }

    pub(super) fn list_dead_letters(
        &self,
        request: &v1::ListDeadLettersRequest,
    ) -> Result<v1::ListDeadLettersReply, Status> {
        let filter =
            dead_letters::filter(request, views::Reader::default()).map_err(bad_request)?;
        let (mut reply, mut after) = (v1::ListDeadLettersReply::default(), None);
        loop {
            let (page, next) =
                views::dead_letters(&self.rows, &filter, after, usize::MAX).expect(READABLE);
            reply.dead_letters.extend(
                page.iter()
                    .map(|letter| dead_letters::describe(letter, request)),
            );
            if next.is_none() {
                return Ok(reply);
            }
            after = next;
        }
    }

    pub(super) fn change_dead_letters(
        &mut self,
        request: &v1::ChangeDeadLettersRequest,
        action: LetterAction,
    ) -> Result<v1::ChangeDeadLettersReply, Status> {
        let change = dead_letters::change(request, action).map_err(bad_request)?;
        let (Reply::Processed { count, .. }, _) =
            self.apply_change(ClientCommand::ChangeDeadLetters(change))?
        else {
            unreachable!("the command counts what it has changed");
        };
        Ok(v1::ChangeDeadLettersReply {
            changed: count,
            ..Default::default()
        })
    }

    fn outgoing(&self) -> Vec<(OutgoingKey, Arc<OutgoingRequest>)> {
        let mut all = Vec::new();
        let scanned = views::scan_outgoing(&self.rows, OutgoingKey::default(), |key, request| {
            all.push((key, request));
            true
        });
        scanned.expect(READABLE);
        all
    }

    /// When requests have to be sent or withdrawn.
    pub(super) fn outgoing_times(&self) -> impl Iterator<Item = Timestamp> {
        let all = self.outgoing().into_iter();
        all.flat_map(|(key, request)| request.withdraw_at.into_iter().chain([key.due]))
    }

    /// Does what the relay of a node would do by now.
    pub(super) fn deliver_requests(&mut self) {
        let mut has_settled = true;
        while std::mem::take(&mut has_settled) {
            let mut blocked = BTreeSet::new();
            for (key, request) in self.outgoing() {
                let pair = (request.sender.clone(), request.spec.run.clone());
                let is_given_up = request.withdraw_at.is_some_and(|at| at <= self.now);
                if key.due > self.now || (blocked.contains(&pair) && !is_given_up) {
                    continue;
                }
                let sent = self.send_due(&request);
                let is_dead_letter = relay::is_dead_letter(&sent);
                match self.after_send(&request, sent) {
                    Next::Settle(reply, origin) => {
                        let sender = request.sender.clone();
                        let settle = ClientCommand::SettleOutgoing(SettleOutgoing {
                            sender,
                            key,
                            reply,
                            is_dead_letter,
                            origin,
                        });
                        has_settled |= self.relay(settle) == Reply::Done;
                    }
                    Next::Repeat => _ = blocked.insert(pair),
                    Next::Wait | Next::Withdraw(_) => {}
                }
            }
        }
    }

    fn send_due(&mut self, request: &OutgoingRequest) -> Answer {
        let message = relay::message(NAMESPACE, request);
        if !request.spec.only_starts {
            self.record_sent(&message.request_id, request);
        }
        answer(self.send_outgoing(&message))
    }

    fn after_send(&mut self, request: &OutgoingRequest, sent: Answer) -> Next {
        let next = relay::after_send(request, sent, self.now);
        let Next::Withdraw(refusal) = next else {
            return next;
        };
        let message = relay::message(NAMESPACE, request);
        let (run, id) = (
            &request.spec.run,
            RequestId::from_stored(&message.request_id),
        );
        let withdrawal = run_requests::withdraw(&relay::withdrawal(&message)).map_err(bad_request);
        let withdrawn = withdrawal
            .and_then(|command| self.call(ClientCommand::WithdrawRequest(command), run, &id));
        relay::after_withdrawal(answer(withdrawn), refusal)
    }

    fn send_outgoing(&mut self, message: &v1::SendRequest) -> Result<v1::RequestStatus, Status> {
        let send = run_requests::send(message).map_err(bad_request)?;
        let (run, id) = (&send.run.clone(), &send.id.clone());
        if message
            .sender
            .as_ref()
            .is_some_and(|sender| sender.only_starts)
        {
            return match self.relay(ClientCommand::SendRequest(send)) {
                Reply::Rejected(rejected) => Err(refused_by_core(&rejected)),
                _ => Ok(relay::started()),
            };
        }
        if let Ok(known) = self.request(run, id)
            && known.record.digest == send.digest
            && known.record.try_number
                == message
                    .sender
                    .as_ref()
                    .map_or(0, |sender| sender.try_number)
            && known.record.outcome.is_none()
        {
            return Ok(run_requests::status(run, id, &known));
        }
        if let Some(start) = &send.start {
            self.check_start(start)?;
        }
        self.call(ClientCommand::SendRequest(send), run, id)
    }

    fn call(
        &mut self,
        command: ClientCommand,
        run: &RunId,
        id: &RequestId,
    ) -> Result<v1::RequestStatus, Status> {
        if let Reply::Rejected(rejected) = self.relay(command) {
            return Err(refused_by_core(&rejected));
        }
        Ok(run_requests::status(run, id, &self.request(run, id)?))
    }

    fn relay(&mut self, command: ClientCommand) -> Reply {
        let (reply, effects) = self.append(Command::Client(command));
        self.follow(Input::Effects(effects));
        reply
    }
}

fn answer(result: Result<v1::RequestStatus, Status>) -> Answer {
    result.map_err(|failed| CallFailed {
        code: failed
            .get_details_error_info()
            .and_then(|info| codes::by_id(&info.reason).copied()),
        message: failed.message().to_owned(),
    })
}
