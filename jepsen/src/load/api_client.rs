//! Makes single calls to a given node, and decides what is known about their outcome.
//!
//! A call is attempted once and never repeated here. It counts as failed only if it certainly had no effect; otherwise
//! its outcome is unknown.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast::wire as v1;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};
use tonic::transport::Channel;
use tonic::{Code, Request, Status};
use tonic_types::StatusExt;
use v1::runs_client::RunsClient;

use super::NodeClient;
use super::generator::{order_of, tenant_of};
use crate::clock::monotonic_ns;
use crate::records::{Answer, Call, Outcome, Position};

/// How long a node holds a request for the result of a run that has not ended.
const RESULT_WAIT: Duration = Duration::from_millis(1500);
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub struct CallResult {
    pub outcome: Outcome,
    pub answer: Option<Answer>,
    /// The error code, or a text if there is none.
    pub error: Option<String>,
    /// Where the call took effect, or how fresh the read was.
    pub position: Option<Position>,
}

impl CallResult {
    fn ok(answer: Answer, position: Option<v1::Position>) -> Self {
        Self {
            outcome: Outcome::Ok,
            answer: Some(answer),
            error: None,
            position: position.map(|position| Position {
                group: position.group,
                index: position.index,
                slot: position.slot,
            }),
        }
    }

    fn error(outcome: Outcome, error: String) -> Self {
        Self {
            outcome,
            answer: None,
            error: Some(error),
            position: None,
        }
    }
}

/// Clients for nodes by address. Each `ApiClient` has its own connections.
#[derive(Debug, Default)]
pub struct ApiClient {
    nodes: Mutex<BTreeMap<String, NodeClient>>,
}

impl ApiClient {
    pub(super) fn node(&self, address: &str) -> Result<NodeClient, Status> {
        let mut nodes = self.nodes.lock();
        if let Some(node) = nodes.get(address) {
            return Ok(node.clone());
        }
        let node = NodeClient::new(address).map_err(Status::invalid_argument)?;
        nodes.insert(address.to_string(), node.clone());
        Ok(node)
    }

    /// Makes one call. `input` is the input of a start, or the payload of a signal if that is not its serial.
    pub async fn call(&self, address: &str, call: &Call, input: Option<&str>) -> CallResult {
        let deadline = Instant::now() + CALL_TIMEOUT;
        let answer = timeout_at(deadline, self.send(address, call, input)).await;
        if Instant::now() >= deadline {
            // TCP doubles its pause after each lost packet, also from one fault to the next. Later calls on this
            // connection could wait for that without ever reaching the node.
            self.nodes.lock().remove(address);
        }
        match answer {
            Ok(Ok(result)) => result,
            Ok(Err(status)) => result_of_error(call, &status),
            Err(_) => CallResult::error(outcome_without_answer(call), "timeout".to_string()),
        }
    }

    async fn send(
        &self,
        address: &str,
        call: &Call,
        input: Option<&str>,
    ) -> Result<CallResult, Status> {
        let node = self.node(address)?;
        match call {
            Call::Start { .. } | Call::Result { .. } | Call::Get { .. } => {
                start_or_read_run(node.runs(), call, input).await
            }
            Call::Signal { .. } | Call::Cancel { .. } | Call::Terminate { .. } => {
                change_run(node.runs(), call, input).await
            }
            Call::SetCurrent { workflow, version } => {
                let request = v1::SetCurrentRequest {
                    name: workflow.clone(),
                    version: *version,
                    request_id: new_request_id(),
                };
                let reply = node.workflows().set_current(with_deadline(request)).await?;
                let reply = reply.into_inner();
                let answer = Answer::Version {
                    version: reply.previous,
                };
                Ok(CallResult::ok(answer, reply.positions.first().copied()))
            }
            Call::GetCurrent { workflow } => {
                let request = with_deadline(v1::ListWorkflowsRequest {});
                let reply = node.workflows().list(request).await?;
                Ok(current_version(&reply.into_inner(), workflow))
            }
            Call::SetLimit {
                limit,
                rate,
                burst,
                concurrency,
                whole_cluster,
            } => {
                let spec = v1::LimitSpec {
                    rate_count: rate.unwrap_or_default(),
                    rate_per_ms: rate.map_or(0, |_| 1000),
                    burst: burst.unwrap_or_default(),
                    concurrency: concurrency.unwrap_or_default(),
                    whole_cluster: *whole_cluster,
                };
                let request = v1::SetLimitRequest {
                    name: limit.clone(),
                    spec: Some(spec),
                    request_id: new_request_id(),
                };
                let reply = node.limits().set(with_deadline(request)).await?;
                let position = reply.into_inner().positions.first().copied();
                Ok(CallResult::ok(Answer::Done { already: false }, position))
            }
        }
    }
}

/// Adds a header with the time for which the client will wait.
fn with_deadline<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(CALL_TIMEOUT);
    request
}

async fn start_or_read_run(
    mut client: RunsClient<Channel>,
    call: &Call,
    input: Option<&str>,
) -> Result<CallResult, Status> {
    match call {
        Call::Start { run, workflow, .. } => {
            let (serial_key, priority) = order_of(run).unwrap_or_default();
            let request = v1::StartRequest {
                workflow: workflow.clone(),
                run_id: run.clone(),
                input: input.unwrap_or("null").to_string().into_bytes().into(),
                serial_key,
                priority,
                tenant: tenant_of(run).map(str::to_owned),
                ..Default::default()
            };
            let reply = client.start(with_deadline(request)).await?.into_inner();
            let answer = Answer::Started {
                created: reply.created,
                generation: reply.generation,
            };
            Ok(CallResult::ok(answer, reply.position))
        }
        Call::Result { run } => {
            let request = v1::ResultRequest {
                run_id: run.clone(),
                wait_ms: u64::try_from(RESULT_WAIT.as_millis()).unwrap_or_default(),
                at_least: None,
            };
            let reply = client.result(with_deadline(request)).await?.into_inner();
            Ok(CallResult::ok(described_run(&reply), reply.position))
        }
        Call::Get {
            run,
            stale,
            at_least,
        } => {
            let request = v1::GetRequest {
                run_id: run.clone(),
                stale: *stale,
                at_least: at_least.map(|position| v1::Position {
                    group: position.group,
                    index: position.index,
                    slot: position.slot,
                }),
                ..v1::GetRequest::default()
            };
            let reply = client.get(with_deadline(request)).await?.into_inner();
            Ok(CallResult::ok(described_run(&reply), reply.position))
        }
        _ => Err(Status::invalid_argument("neither a start nor a read")),
    }
}

async fn change_run(
    mut client: RunsClient<Channel>,
    call: &Call,
    payload: Option<&str>,
) -> Result<CallResult, Status> {
    let change = |run: &str, request_id: &str| {
        with_deadline(v1::ChangeRequest {
            run_id: run.to_string(),
            reason: "requested by the test load".to_string(),
            request_id: request_id.to_string(),
            as_new: false,
            same_as: 0,
        })
    };
    let reply = match call {
        Call::Signal {
            run,
            name,
            signal_id,
            serial,
        } => {
            let payload = payload.map_or_else(|| serial.to_string(), str::to_owned);
            let request = v1::SignalRequest {
                run_id: run.clone(),
                name: name.clone(),
                signal_id: signal_id.clone(),
                payload: payload.into_bytes().into(),
            };
            client.signal(with_deadline(request)).await?
        }
        Call::Cancel { run, request } => client.cancel(change(run, request)).await?,
        Call::Terminate { run, request } => client.terminate(change(run, request)).await?,
        _ => return Err(Status::invalid_argument("not a change of a run")),
    };
    // The reply does not say whether the request was a repetition.
    let answer = Answer::Done { already: false };
    Ok(CallResult::ok(answer, reply.into_inner().position))
}

fn current_version(reply: &v1::ListWorkflowsReply, workflow: &str) -> CallResult {
    let versions = reply.workflows.iter().filter(|w| w.name == workflow);
    let version = versions
        .min_by_key(|workflow| workflow.partition)
        .map_or(0, |workflow| workflow.current);
    let positions = reply.positions.iter();
    let position = positions.min_by_key(|position| position.group).copied();
    CallResult::ok(Answer::Version { version }, position)
}

fn described_run(reply: &v1::GetReply) -> Answer {
    let description = reply.run.clone().unwrap_or_default();
    let summary = description.summary.unwrap_or_default();
    Answer::Run {
        status: status_name(summary.status()),
        generation: summary.generation,
        serial: serial_in_output(&description.output),
    }
}

/// The serial in the output of a run of the load.
pub(crate) fn serial_in_output(output: &[u8]) -> Option<u64> {
    let json: serde_json::Value = serde_json::from_slice(output).ok()?;
    json.get("serial")?.as_u64()
}

/// The name of a status without its prefix, such as `WAITING`.
pub(crate) fn status_name(status: v1::RunStatus) -> String {
    let name = status.as_str_name();
    name.strip_prefix("RUN_STATUS_").unwrap_or(name).to_string()
}

fn new_request_id() -> String {
    format!("load-{}-{}", std::process::id(), monotonic_ns())
}

/// A change without an answer may still have happened. A read changes nothing, so it simply failed.
fn outcome_without_answer(call: &Call) -> Outcome {
    match call {
        Call::Get { .. } | Call::Result { .. } | Call::GetCurrent { .. } => Outcome::Fail,
        _ => Outcome::Info,
    }
}

fn result_of_error(call: &Call, status: &Status) -> CallResult {
    let info = status.get_details_error_info();
    let code = info.as_ref().map(|info| info.reason.as_str());
    let text = match code {
        Some(code) => code.to_string(),
        None => format!("{:?}: {}", status.code(), status.message()),
    };
    let failed = CallResult::error(Outcome::Fail, text.clone());
    let without_answer = CallResult::error(outcome_without_answer(call), text);
    let outcome = info.as_ref().and_then(|info| info.metadata.get("outcome"));
    if outcome.is_some_and(|outcome| outcome == "unknown") {
        return without_answer;
    }
    match code {
        Some("HF3003") if !matches!(call, Call::Start { .. }) && call.run().is_some() => {
            CallResult::ok(Answer::NoRun, None)
        }
        Some("HF2002") => match final_status(status.message()) {
            Some(status) => CallResult::ok(Answer::Ended { status }, None),
            None => failed,
        },
        // The node knows no leader, so it has proposed nothing.
        Some("HF1001") if status.message().contains("has no leader that this node") => failed,
        Some("HF1001" | "HF1003" | "HF9001") => without_answer,
        Some(_) => failed,
        None if was_never_sent(status) || status.code() == Code::InvalidArgument => failed,
        None => without_answer,
    }
}

/// Whether the connection was refused.
fn was_never_sent(status: &Status) -> bool {
    let mut cause = std::error::Error::source(status);
    while let Some(error) = cause {
        if let Some(io) = error.downcast_ref::<std::io::Error>() {
            return io.kind() == std::io::ErrorKind::ConnectionRefused;
        }
        cause = error.source();
    }
    false
}

/// Reads `TIMED_OUT` from `run X has ended as timed out`.
fn final_status(message: &str) -> Option<String> {
    let (_, name) = message.split_once(" has ended as ")?;
    let mut words = name.split(|letter: char| !letter.is_alphanumeric() && letter != ' ');
    Some(words.next()?.to_uppercase().replace(' ', "_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_final_status_is_read_from_the_message_of_a_refusal() {
        let timed_out = final_status("run r has ended as timed out");
        assert_eq!(timed_out.as_deref(), Some("TIMED_OUT"));
        let completed = final_status("run r has ended as completed; look at it");
        assert_eq!(completed.as_deref(), Some("COMPLETED"));
        assert_eq!(final_status("run r is paused: no"), None);
    }

    #[test]
    fn after_a_lost_connection_a_change_is_unknown_and_a_read_has_failed() {
        let lost = Status::unavailable("connection reset");
        let cancel = Call::Cancel {
            run: "r".to_string(),
            request: "q".to_string(),
        };
        let get = Call::Get {
            run: "r".to_string(),
            stale: false,
            at_least: None,
        };
        assert_eq!(result_of_error(&cancel, &lost).outcome, Outcome::Info);
        assert_eq!(result_of_error(&get, &lost).outcome, Outcome::Fail);
    }

    #[test]
    fn a_serial_is_read_only_from_the_output_of_the_load() {
        assert_eq!(serial_in_output(br#"{"serial":12}"#), Some(12));
        assert_eq!(serial_in_output(b""), None);
        assert_eq!(serial_in_output(b"\"text\""), None);
    }
}
