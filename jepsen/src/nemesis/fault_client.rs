//! A client with which a fault makes its own calls, about one workflow run of its own.
//!
//! Its calls are recorded like those of the load, and judged together with them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::time::Instant;

use crate::checker::log::is_final;
use crate::load::{Action, ApiClient, CallResult, Clients, PlannedCall, Program, first_serial};
use crate::records::{Answer, Call, Outcome};

/// Another fault may prevent answers for some of this time.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// A cluster that serves no calls for longer than this is not waited for.
const DOWN_TIME_MAX: Duration = Duration::from_mins(1);
/// A larger burst of starts would overload slow nodes, although only the faults of overload lengthen the time limits.
const STARTS_AT_ONCE: usize = 16;

pub(super) struct FaultClient {
    clients: Arc<Clients>,
    api: Arc<ApiClient>,
    /// The client number under which its next call is recorded.
    pub(super) number: u32,
    /// The index of the next node, modulo the number of nodes.
    node: usize,
    /// The id of its run.
    pub(super) run: String,
    /// The serial of its run. The ones after it are free for signals.
    pub(super) serial: u64,
}

impl FaultClient {
    /// The id of its run begins with `prefix`.
    pub(super) fn new(clients: &Arc<Clients>, api: &Arc<ApiClient>, prefix: &str) -> Self {
        let number = clients.new_client();
        Self {
            clients: Arc::clone(clients),
            api: Arc::clone(api),
            number,
            node: usize::try_from(number).unwrap_or_default(),
            run: format!("{prefix}-{number}"),
            serial: first_serial(number),
        }
    }

    /// Starts this many runs, each with a client of its own. `actions` gets the serial of a run.
    pub(super) async fn start_programs(
        clients: &Arc<Clients>,
        workflow: &str,
        count: usize,
        actions: impl Fn(u64) -> Vec<Action>,
    ) -> Vec<Self> {
        let api = Arc::new(ApiClient::default());
        let new_client = |_| Self::new(clients, &api, workflow);
        let mut run_clients: Vec<Self> = (0..count).map(new_client).collect();
        let mut starts = Vec::new();
        for client in &mut run_clients {
            starts.push(client.start_program(workflow, actions(client.serial)));
        }
        let starts = stream::iter(starts).buffer_unordered(STARTS_AT_ONCE);
        starts.count().await;
        run_clients
    }

    /// Makes a call once, at the next node. `input` is the input of a start, or the payload of a signal if that is not
    /// its serial.
    async fn call(&mut self, call: &Call, input: Option<&str>) -> CallResult {
        let planned = PlannedCall {
            node: self.node,
            call: call.clone(),
            input: input.map(str::to_owned),
            needs_fresh_read: false,
        };
        let mut seen = BTreeMap::new();
        let result = self
            .clients
            .call(&self.api, self.number, planned, &mut seen);
        let result = result.await;
        self.node += 1;
        if result.outcome == Outcome::Info {
            // The call may still take effect, and operations of one client must not overlap.
            self.number = self.clients.new_client();
        }
        result
    }

    /// Repeats a call until a node carries it out or refuses its content. `None`: that did not happen in time.
    pub(super) async fn call_until_answered(
        &mut self,
        call: &Call,
        input: Option<&str>,
    ) -> Option<CallResult> {
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        loop {
            let result = self.call(call, input).await;
            if is_answer(&result) {
                return Some(result);
            }
            if Instant::now() > deadline {
                return None;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Starts its run with these actions. Returns whether that succeeded.
    pub(super) async fn start_program(&mut self, workflow: &str, actions: Vec<Action>) -> bool {
        let program = Program {
            serial: self.serial,
            actions,
        };
        // The keys of a `Value` are sorted, so the same program always has the same text.
        let input = serde_json::to_value(&program).unwrap_or_default();
        let input = input.to_string();
        let call = self.start_call(workflow);
        let result = self.call_until_answered(&call, Some(&input)).await;
        result.is_some_and(|result| result.outcome == Outcome::Ok)
    }

    pub(super) fn start_call(&self, workflow: &str) -> Call {
        Call::Start {
            run: self.run.clone(),
            workflow: workflow.to_owned(),
            serial: self.serial,
        }
    }

    /// Waits until its run has ended. Returns the last known status, or `NONE` if there is no such run. The
    /// time in which other faults keep the cluster from answering does not count.
    pub(super) async fn wait_for_end(&mut self, timeout: Duration) -> Option<String> {
        let mut limit = TimeLimit::new(Instant::now(), timeout);
        let call = Call::Result {
            run: self.run.clone(),
        };
        let mut last_status = None;
        loop {
            let answer = self.call(&call, None).await.answer;
            limit.count_call(Instant::now(), answer.as_ref());
            match answer {
                Some(Answer::Run { status, .. }) if is_final(&status) => return Some(status),
                Some(Answer::Run { status, .. }) => last_status = Some(status),
                Some(Answer::NoRun) => return Some("NONE".to_owned()),
                _ => {}
            }
            if limit.is_over() {
                return last_status;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

/// A time limit that runs only while the cluster answers.
struct TimeLimit {
    up_time_left: Duration,
    down_time_left: Duration,
    counted_until: Instant,
}

impl TimeLimit {
    fn new(now: Instant, timeout: Duration) -> Self {
        Self {
            up_time_left: timeout,
            down_time_left: DOWN_TIME_MAX,
            counted_until: now,
        }
    }

    /// Counts the time since the end of the call before this one.
    fn count_call(&mut self, ended_at: Instant, answer: Option<&Answer>) {
        let left = match answer {
            Some(_) => &mut self.up_time_left,
            None => &mut self.down_time_left,
        };
        *left = left.saturating_sub(ended_at - self.counted_until);
        self.counted_until = ended_at;
    }

    fn is_over(&self) -> bool {
        self.up_time_left.is_zero() || self.down_time_left.is_zero()
    }
}

/// Whether another attempt would have the same result: the call was carried out, or its content was refused.
fn is_answer(result: &CallResult) -> bool {
    let error = result.error.as_deref().unwrap_or_default();
    match result.outcome {
        Outcome::Ok => true,
        Outcome::Fail => error.starts_with("HF2") || error.starts_with("HF3"),
        Outcome::Info => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_in_which_the_cluster_is_down_does_not_count_for_a_run() {
        let began = Instant::now();
        let at = |seconds| began + Duration::from_secs(seconds);
        let mut limit = TimeLimit::new(began, Duration::from_secs(40));
        limit.count_call(at(36), None);
        limit.count_call(at(75), Some(&Answer::NoRun));
        assert!(!limit.is_over());
        limit.count_call(at(76), Some(&Answer::NoRun));
        assert!(limit.is_over());

        let mut limit = TimeLimit::new(began, Duration::from_secs(40));
        limit.count_call(began + DOWN_TIME_MAX, None);
        assert!(limit.is_over(), "the cluster stays down");
    }

    #[test]
    fn a_call_is_repeated_until_it_succeeds_or_its_content_is_refused() {
        let is_answer = |outcome, error: Option<&str>| {
            is_answer(&CallResult {
                outcome,
                answer: None,
                error: error.map(str::to_owned),
                position: None,
            })
        };
        assert!(is_answer(Outcome::Ok, None));
        assert!(is_answer(Outcome::Fail, Some("HF3002")));
        assert!(!is_answer(Outcome::Fail, Some("HF1002")));
        assert!(!is_answer(Outcome::Info, Some("timeout")));
    }
}
