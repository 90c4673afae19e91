//! The driver of an account.
//!
//! Like a real one, it computes with the state and the requests that it has got with its lease, which may be outdated.

use holdfast_scheduler::{
    entry::{Commit, HandledRequest, OperationKind, RequestReply, StateChange},
    ids::RunId,
    rows::TypedRows,
    values::{request::OpenRequest, run::Run},
};

use super::{Generator, accounts, handlers_of, payload};

#[derive(Debug, Clone, Default)]
pub(super) struct Offer {
    /// `None` for the initial state.
    balance: Option<i64>,
    pub(super) requests: Vec<HandledRequest>,
}

impl Generator {
    /// Notes what the new driver of a run gets, if the run is an entity.
    pub(in crate::core_simulation) fn note_offer(&mut self, id: &RunId) {
        let rows = self.group().rows();
        if let Ok(Some(run)) = rows.run(id)
            && run.entity.is_some()
        {
            let state = accounts::stored_state(rows, id);
            let requests = run.offered_requests();
            let offer = Offer {
                balance: (!state.is_empty()).then(|| accounts::balance(&state)),
                requests: requests.map(|open| self.read_request(id, open)).collect(),
            };
            self.entities.offers.insert(id.clone(), offer);
        }
    }

    fn read_request(&self, run: &RunId, open: &OpenRequest) -> HandledRequest {
        let stored = self.group().rows().open_request(run, open.number);
        let stored = stored.ok().flatten().expect("an open request has a row");
        HandledRequest {
            id: stored.id,
            name: open.name.clone(),
            reply: None,
            input: stored.input,
            arrived: stored.arrived,
            sends: Vec::new(),
            traceback: String::new(),
        }
    }

    /// The requests that the driver may end next.
    pub(super) fn offer_of(&self, run: &Run) -> Offer {
        let mut offer = self.entities.offers[&run.id].clone();
        if let Some(open) = run.request_in_progress() {
            offer.requests = vec![self.read_request(&run.id, open)];
        } else if run.is_ending() {
            offer.requests.clear();
        }
        offer
    }

    pub(super) fn operations_of_account(&mut self, run: &Run) -> Vec<OperationKind> {
        let mut offer = self.offer_of(run);
        let Some(first) = offer.requests.first() else {
            return Vec::new();
        };
        if run.request_in_progress().is_some() {
            if self.dice.chance(if run.awaits_nothing() { 20 } else { 65 }) {
                return self.with_more_operations(run, Vec::new());
            }
            if let Some(mistake) = self.mistake_in_progress(run) {
                return vec![mistake];
            }
            if self.dice.chance(35) {
                return vec![failure()];
            }
        } else if handlers_of(run.version).contains(&first.name) && self.dice.chance(30) {
            let handle = OperationKind::Handle(Box::new(first.clone()));
            return self.with_more_operations(run, vec![handle]);
        }
        offer.requests.truncate(1 + self.dice.index(6));
        let mut end = self.handle(run, offer);
        if let OperationKind::Commit(commit) = &mut end {
            for request in &mut commit.requests {
                if matches!(request.reply, Some(RequestReply::Value(_))) && self.dice.chance(25) {
                    request.sends = (0..=self.dice.below(2)).map(|_| self.send()).collect();
                }
            }
        }
        vec![end]
    }

    /// Ends the requests that the driver has, and sends no new ones.
    pub(in crate::core_simulation) fn end_requests(&mut self, run: &Run) -> Option<OperationKind> {
        let offer = self.offer_of(run);
        (!offer.requests.is_empty()).then(|| self.handle(run, offer))
    }

    fn handle(&mut self, run: &Run, offer: Offer) -> OperationKind {
        let before = offer.balance.unwrap_or(0);
        let (mut balance, mut commit) = (before, Commit::default());
        let is_in_progress = run.request_in_progress().is_some();
        for mut request in offer.requests {
            if !is_in_progress && !handlers_of(run.version).contains(&request.name) {
                commit.requests.push(request);
                continue;
            }
            if !is_in_progress && self.makes_mistake() {
                let (code, message) = ("HANDLER_BUG".to_owned(), "KeyError".to_owned());
                request.reply = Some(RequestReply::Refusal { code, message });
                commit.requests.push(request);
                continue;
            }
            let change = match request.name.as_str() {
                "close" => {
                    commit.state = Some(StateChange::Delete);
                    -balance
                }
                "withdraw" => -accounts::cents(&request.input),
                _ => accounts::cents(&request.input),
            };
            request.reply = Some(if balance + change >= 0 {
                balance += change;
                RequestReply::Value(payload(&change.to_string()))
            } else if is_in_progress {
                return failure();
            } else {
                RequestReply::Refusal {
                    code: "NO".to_owned(),
                    message: format!("the balance is {balance}"),
                }
            });
            commit.requests.push(request);
            if commit.state.is_some() {
                break;
            }
        }
        if commit.state.is_none() && balance != before {
            commit.state = Some(if offer.balance.is_some() && self.dice.chance(50) {
                StateChange::Patch(payload(&(balance - before).to_string()))
            } else {
                StateChange::Whole(payload(&balance.to_string()))
            });
        }
        OperationKind::Commit(Box::new(commit))
    }
}

fn failure() -> OperationKind {
    OperationKind::Fail {
        code: "NO".to_owned(),
        message: "no".to_owned(),
    }
}
