//! Callers that take numbers from counters, repeat their requests, and withdraw some.

use std::time::Duration;

use futures::future::join_all;
use holdfast::wire as v1;

use super::{Audience, WAIT_MS};
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::load::NodeClient;
use crate::load::entities::{COUNTER, NEXT};
use crate::records::RequestAction::{Close, Count, Withdraw};
use crate::records::{RequestAction, RequestAnswer, RequestCall};

const CALLERS: u32 = 3;
const REQUESTS_PER_CALLER: u32 = 20;
/// The callers send at the same times, so that requests are queued while the counter folds.
const INTERVAL: Duration = Duration::from_millis(400);

impl Audience {
    /// Uses one counter after the other.
    pub(super) async fn call_counters(&self, dice: Dice) {
        while !self.is_stopped() {
            let run = self.start(COUNTER.name(), Into::into).await;
            let caller = |number: u32| Caller {
                audience: self,
                run: &run,
                number,
                node: number as usize,
                dice: dice.stream(&format!("{run}-{number}")),
            };
            let sent = join_all((0..CALLERS).map(|number| caller(number).take_numbers())).await;
            let mut last = caller(CALLERS);
            last.settle("close", Close).await;
            // The outcomes outlast the run.
            last.settle("close", Close).await;
            for request in sent.iter().filter_map(|requests| requests.first()) {
                last.settle(request, Count).await;
            }
        }
    }
}

struct Caller<'a> {
    audience: &'a Audience,
    run: &'a str,
    number: u32,
    node: usize,
    dice: Dice,
}

impl Caller<'_> {
    /// Returns the IDs of its requests, which all have their outcome.
    async fn take_numbers(mut self) -> Vec<String> {
        let mut sent = Vec::new();
        let mut interval = tokio::time::interval(INTERVAL);
        interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
        for count in 0..REQUESTS_PER_CALLER {
            interval.tick().await;
            if self.audience.is_stopped() {
                break;
            }
            let request = format!("{}-{count}", self.number);
            if self.dice.chance(15) {
                let mut other = Caller {
                    node: self.node + 1,
                    dice: self.dice.clone(),
                    ..self
                };
                // The withdrawal may overtake the request, find it queued, or come too late.
                tokio::join!(self.call(&request, Count), other.call(&request, Withdraw));
            }
            self.settle(&request, Count).await;
            sent.push(request);
            if self.dice.chance(25) {
                let earlier = self.dice.pick(&sent);
                self.settle(earlier, Count).await;
            }
        }
        sent
    }

    /// Repeats a call until it returns the outcome of its request.
    async fn settle(&mut self, request: &str, action: RequestAction) {
        while !self.call(request, action).await.is_outcome() {}
    }

    async fn call(&mut self, request: &str, action: RequestAction) -> RequestAnswer {
        let (run_id, request_id) = (self.run.to_owned(), request.to_owned());
        let call = |node: NodeClient| async move {
            if action == Withdraw {
                let withdrawal = v1::WithdrawRequest {
                    run_id,
                    request_id,
                    try_number: 0,
                };
                return node.requests().withdraw(withdrawal).await;
            }
            let request = v1::SendRequest {
                run_id,
                name: NEXT.name().to_owned(),
                request_id,
                input: (action == Close).to_string().into(),
                wait_ms: WAIT_MS,
                start: None,
                entity: String::new(),
                sender: None,
                traceparent: String::new(),
            };
            node.requests().send(request).await
        };
        let t_inv = monotonic_ns();
        let (node, status) = self.audience.call_next_node(&mut self.node, call).await;
        let call = RequestCall {
            run: self.run.to_owned(),
            request: request.to_owned(),
            action,
            node,
            t_inv,
            t_ret: monotonic_ns(),
            answer: status.map_or_else(RequestAnswer::Failed, |status| answer_in(&status)),
        };
        self.audience.record(&self.audience.requests, &call);
        call.answer
    }
}

fn answer_in(status: &v1::RequestStatus) -> RequestAnswer {
    match (status.state(), serde_json::from_slice(&status.reply)) {
        (v1::RequestState::Queued | v1::RequestState::Received, _) => RequestAnswer::Pending,
        (v1::RequestState::Replied, Ok(number)) => RequestAnswer::Replied(number),
        (v1::RequestState::Withdrawn, _) => RequestAnswer::Withdrawn,
        (state, _) => RequestAnswer::Unexpected(state.as_str_name().to_owned()),
    }
}
