//! Sends inputs, signals and answers of the wrong type during the load, each followed by a correct one.
//!
//! The correct value must count: each run has to end soon by itself, and must not be quarantined.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use holdfast::wire as v1;
use tokio::time::Instant;
use tonic::{Code, Status};

use super::fault_client::FaultClient;
use crate::clock::monotonic_ns;
use crate::load::{
    Action, ApiClient, CALL_TIMEOUT, Clients, NodeClient, PLAY, SIGNALS, with_timeout,
};
use crate::records::FaultStatus::{Healed, Indeterminate, Installed};
use crate::records::{Call, Outcome};
use crate::run::{Injection, Testbed};

const RUNS: usize = 6;
/// Programs are objects, and signals are numbers.
const WRONG: &str = "\"neither a program nor a number\"";
/// Runs wait much longer for a value than they have time to end, so a run that still waits has not received the correct
/// value.
const WAIT_MS: u64 = 40_000;
/// Other faults may stop nodes or workers for some of this time.
const RUN_TIMEOUT: Duration = Duration::from_secs(25);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// What happened to wrong values.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
struct WrongValues {
    refused: u32,
    ignored: u32,
}

impl WrongValues {
    fn add(&mut self, is_refused: bool) {
        if is_refused {
            self.refused += 1;
        } else {
            self.ignored += 1;
        }
    }
}

pub(super) async fn send(testbed: &Arc<Testbed>, fault: &Injection, clients: &Arc<Clients>) {
    let t = monotonic_ns();
    let api = Arc::new(ApiClient::default());
    let runs = (0..RUNS).map(|_| send_to_one_run(testbed, clients, &api));
    let mut total = WrongValues::default();
    let mut last_error = String::new();
    for result in join_all(runs).await {
        match result {
            Ok(values) => {
                total.refused += values.refused;
                total.ignored += values.ignored;
            }
            Err(error) => last_error = error,
        }
    }
    if total == WrongValues::default() {
        fault.record_at(t, &[], Indeterminate, &last_error);
        return;
    }
    let note = format!("{} refused, {} ignored", total.refused, total.ignored);
    fault.record_at(t, &[], Installed, &note);
    fault.record(&[], Healed, &last_error);
}

/// Sends a wrong and then a correct input, signal and answer. An error says which call was not answered.
async fn send_to_one_run(
    testbed: &Testbed,
    clients: &Arc<Clients>,
    api: &Arc<ApiClient>,
) -> Result<WrongValues, String> {
    let mut client = FaultClient::new(clients, api, "payload");
    let mut values = WrongValues::default();
    let start = client.start_call(PLAY.name());
    let result = client.call_until_answered(&start, Some(WRONG)).await;
    let result = result.ok_or("a start with a wrong input was not answered")?;
    let is_refused = result.outcome == Outcome::Fail;
    values.add(is_refused);
    if !is_refused {
        // Nodes accept every input while different programs serve the workflow, such as the workers of `herd`. That
        // run fails, so the correct input needs another one.
        client = FaultClient::new(clients, api, "payload");
    }
    let actions = vec![
        Action::Wait {
            signal: 0,
            timeout_ms: WAIT_MS,
        },
        Action::Ask {
            signal: 1,
            timeout_ms: WAIT_MS,
        },
    ];
    if !client.start_program(PLAY.name(), actions).await {
        return Err(format!("{} was not started", client.run));
    }
    send_signals(testbed, &mut client, &mut values).await?;
    answer_question(testbed, clients, &client, &mut values).await?;
    let run = client.run.clone();
    match client.wait_for_end(RUN_TIMEOUT).await.as_deref() {
        Some("QUARANTINED") => {
            testbed.report_violation(&format!("{run} was quarantined because of a payload"));
        }
        Some("WAITING") => testbed.report_violation(&format!(
            "{run} still waits, although it was sent the correct values"
        )),
        _ => {}
    }
    Ok(values)
}

/// Sends two wrong signals and a correct one. The first may arrive before the run waits, and then only the workflow can
/// refuse it.
async fn send_signals(
    testbed: &Testbed,
    client: &mut FaultClient,
    values: &mut WrongValues,
) -> Result<(), String> {
    for (number, payload) in [(1, Some(WRONG)), (2, Some(WRONG)), (3, None)] {
        let call = Call::Signal {
            run: client.run.clone(),
            name: SIGNALS[0].to_owned(),
            signal_id: format!("{}-{number}", client.run),
            serial: client.serial + number,
        };
        let result = client.call_until_answered(&call, payload).await;
        let result = result.ok_or_else(|| format!("signal {number} was not answered"))?;
        let is_refused = result.outcome == Outcome::Fail;
        if payload.is_some() {
            values.add(is_refused);
        } else if is_refused {
            let run = &client.run;
            let error = result.error.unwrap_or_default();
            testbed.report_violation(&format!(
                "{run} refused the correct signal after a wrong one: {error}"
            ));
        }
    }
    Ok(())
}

/// Answers the question of a run with a wrong value and then with a correct one, both with the same token.
async fn answer_question(
    testbed: &Testbed,
    clients: &Clients,
    client: &FaultClient,
    values: &mut WrongValues,
) -> Result<(), String> {
    let deadline = Instant::now() + ANSWER_TIMEOUT;
    let serial = client.serial + 4; // the signals have the serials before it
    let mut wrong = Some(WRONG);
    let mut was_sent = false;
    while Instant::now() < deadline {
        tokio::time::sleep(RETRY_DELAY).await;
        let (token, node) = match open_question(testbed, &client.run).await {
            Ok(Some(question)) => question,
            Ok(None) if was_sent => return Ok(()), // the answer arrived, but its confirmation was lost
            Ok(None) | Err(_) => continue,
        };
        let payload = wrong.map_or_else(|| serial.to_string(), str::to_owned);
        let t = monotonic_ns();
        let result = resolve(&node, &token, payload).await;
        if wrong.is_some() {
            match result {
                Ok(()) => values.add(false),
                Err(Code::InvalidArgument) => values.add(true),
                Err(_) => continue, // for example because there is no leader
            }
            wrong = None;
            continue;
        }
        // A wait receives answers in the same way as signals, and the checkers know signals.
        let call = Call::Signal {
            run: client.run.clone(),
            name: SIGNALS[1].to_owned(),
            signal_id: token,
            serial,
        };
        clients.record_call(client.number, call, (t, monotonic_ns()), None);
        if result.is_ok() {
            return Ok(());
        }
        was_sent = true;
    }
    Err(format!("the question of {} was not answered", client.run))
}

async fn resolve(node: &NodeClient, token: &str, payload: String) -> Result<(), Code> {
    let answer = v1::resolve_request::Answer::Payload(payload.into_bytes().into());
    let request = v1::ResolveRequest {
        token: token.to_owned(),
        by: "jepsen".to_owned(),
        answer: Some(answer),
    };
    let reply = with_timeout(CALL_TIMEOUT, node.waits().resolve(request)).await;
    reply.map(drop).map_err(|status| status.code())
}

/// The token of a run's open question, and the node that returned it. `None` if the run has no open
/// question.
async fn open_question(
    testbed: &Testbed,
    run: &str,
) -> Result<Option<(String, NodeClient)>, Status> {
    let leader = testbed.leader(1).await;
    let leader = leader.ok_or_else(|| Status::unavailable("there is no leader"))?;
    let node = leader.member.client.clone();
    let request = v1::ListWaitsRequest {
        page_size: 500,
        ..Default::default()
    };
    let page = with_timeout(CALL_TIMEOUT, node.waits().list(request)).await?;
    let mut waits = page.waits.into_iter();
    let wait = waits.find(|wait| wait.run_id == run && !wait.token.is_empty());
    Ok(wait.map(|wait| (wait.token, node)))
}
