//! Records every workflow run with its journal, as each node has it after all faults were repaired.
//!
//! A node is read only once it has applied everything that was committed. Statuses and outputs then come from its own
//! rows, not from the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use futures::stream::{self, StreamExt};
use holdfast::wire as v1;
use tonic::transport::Channel;
use tonic::{Code, Status};
use v1::runs_client::RunsClient;
use v1::{intent, outcome};

use super::{ListOrder, Member, Testbed};
use crate::load::{serial_in_output, status_name, with_timeout};
use crate::records::{FinalRun, IntentDetail, JOURNAL_PREFIX, JournalLine};

const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const PAGE_SIZE: u32 = 200;
/// The number of runs read from each node at the same time.
const CONCURRENT_READS: usize = 4;
/// Calls may fail while the nodes elect a leader.
const ATTEMPTS: u32 = 20;
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Writes `journal.nN.jsonl` for each member, all at the same time. Returns what went wrong.
pub(super) async fn write_journals(testbed: &Arc<Testbed>) -> Vec<String> {
    let members = testbed.members();
    let results = join_all(members.iter().map(|member| write_journal(testbed, member))).await;
    let results = members.iter().zip(results);
    results
        .filter_map(|(member, result)| Some(format!("{}: {}", member.name, result.err()?)))
        .collect()
}

async fn write_journal(testbed: &Testbed, member: &Member) -> Result<(), String> {
    wait_until_caught_up(testbed, member).await?;
    // Runs that are missing from an incomplete file would look lost, so the file gets its name only at the end.
    let name = format!("{JOURNAL_PREFIX}{}.jsonl", member.id);
    let incomplete_name = format!("{name}.part");
    let file = testbed.store.json_lines(&incomplete_name);
    let file = file.map_err(|cause| cause.to_string())?;
    let client = member.client.runs();
    let (mut page_token, mut order) = (String::new(), ListOrder::default());
    loop {
        let request = v1::ListRequest {
            page_size: PAGE_SIZE,
            page_token,
            stale: true,
            ..Default::default()
        };
        let page = retry(|| {
            let (mut client, request) = (client.clone(), request.clone());
            async move { with_timeout(CALL_TIMEOUT, client.list(request)).await }
        })
        .await?;
        order.verify(testbed, &page.runs);
        let mut runs = stream::iter(page.runs)
            .map(|summary| read_run(client.clone(), summary))
            .buffered(CONCURRENT_READS);
        while let Some(run) = runs.next().await {
            file.append(&run?).map_err(|cause| cause.to_string())?;
        }
        if page.next_page_token.is_empty() {
            break;
        }
        page_token = page.next_page_token;
    }
    let path = |name: &str| testbed.store.path(name);
    std::fs::rename(path(&incomplete_name), path(&name)).map_err(|cause| cause.to_string())
}

fn message(status: Status) -> String {
    status.message().to_string()
}

async fn retry<T, F: Future<Output = Result<T, Status>>>(
    call: impl Fn() -> F,
) -> Result<T, String> {
    let mut attempt = 1;
    loop {
        match call().await {
            Ok(reply) => return Ok(reply),
            Err(status) if attempt == ATTEMPTS || status.code() == Code::InvalidArgument => {
                return Err(message(status));
            }
            Err(_) => tokio::time::sleep(RETRY_DELAY).await,
        }
        attempt += 1;
    }
}

/// Waits until a node has applied everything that any node knows as committed now.
async fn wait_until_caught_up(testbed: &Testbed, member: &Member) -> Result<(), String> {
    let mut committed = BTreeMap::new();
    for other in testbed.members() {
        let status = other.client.status(CALL_TIMEOUT).await;
        for group in status.map_err(message)?.groups {
            let newest = committed.entry(group.group).or_insert(0);
            *newest = group.committed.max(*newest);
        }
    }
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    loop {
        let status = member.client.status(CALL_TIMEOUT).await;
        let groups = status.map_err(message)?.groups;
        let has_applied = |group: u32, index: u64| {
            let state = groups.iter().find(|state| state.group == group);
            state.is_some_and(|state| state.applied >= index)
        };
        if committed
            .iter()
            .all(|(group, index)| has_applied(*group, *index))
        {
            return Ok(());
        }
        if Instant::now() > deadline {
            return Err(format!("it has not applied {committed:?} (index by group)"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn read_run(
    client: RunsClient<Channel>,
    summary: v1::RunSummary,
) -> Result<FinalRun, String> {
    let run = summary.run_id.clone();
    let request = v1::GetRequest {
        run_id: run.clone(),
        stale: true,
        ..v1::GetRequest::default()
    };
    let reply = retry(|| {
        let (mut client, request) = (client.clone(), request.clone());
        async move { with_timeout(CALL_TIMEOUT, client.get(request)).await }
    })
    .await?;
    let description = reply.run.unwrap_or_default();
    let summary = description.summary.unwrap_or(summary);
    let rows = read_journal(client, &run).await?;
    let wait_entries: BTreeSet<u32> = rows
        .iter()
        .flat_map(|row| &row.intents)
        .filter(|intent| matches!(intent.kind, Some(intent::Kind::Wait(_))))
        .map(|intent| intent.entry)
        .collect();
    Ok(FinalRun {
        serial: rows.iter().find_map(published_serial),
        journal: rows
            .iter()
            .map(|row| journal_line(row, &wait_entries))
            .collect(),
        status: status_name(summary.status()),
        generation: summary.generation,
        version: summary.version,
        result: serial_in_output(&description.output),
        serial_key: (!summary.serial_key.is_empty()).then_some(summary.serial_key),
        workflow: summary.workflow,
        run,
    })
}

async fn read_journal(
    client: RunsClient<Channel>,
    run: &str,
) -> Result<Vec<v1::JournalRow>, String> {
    let mut rows = Vec::new();
    let mut from_seq = 0;
    loop {
        let request = v1::JournalRequest {
            run_id: run.to_string(),
            payloads: true,
            from_seq,
            stale: true,
            ..v1::JournalRequest::default()
        };
        let page = retry(|| {
            let (mut client, request) = (client.clone(), request.clone());
            async move { with_timeout(CALL_TIMEOUT, client.journal(request)).await }
        })
        .await?;
        rows.extend(page.rows);
        if page.next_seq == 0 {
            return Ok(rows);
        }
        from_seq = page.next_seq;
    }
}

/// The serial of a run. The harness's workflow publishes it as the first thing it does.
fn published_serial(row: &v1::JournalRow) -> Option<u64> {
    row.intents.iter().find_map(|intent| match &intent.kind {
        Some(intent::Kind::Publish(view)) if view.view == "serial" => {
            serde_json::from_slice(&view.value).ok()
        }
        _ => None,
    })
}

fn journal_line(row: &v1::JournalRow, wait_entries: &BTreeSet<u32>) -> JournalLine {
    let received = row
        .outcomes
        .iter()
        .filter_map(|outcome| match &outcome.kind {
            Some(outcome::Kind::Done(payload)) if wait_entries.contains(&outcome.entry) => {
                Some((outcome.entry, serde_json::from_slice(payload).ok()?))
            }
            _ => None,
        });
    let outcomes = |outcomes: &[v1::Outcome]| -> Vec<(u32, String)> {
        let outcomes = outcomes.iter();
        outcomes
            .map(|outcome| (outcome.entry, outcome_name(outcome).to_string()))
            .collect()
    };
    let items = row.items.as_ref().map(|items| outcomes(&items.outcomes));
    JournalLine {
        seq: row.seq,
        intents: row.intents.iter().map(intent_parts).collect(),
        outcomes: outcomes(&row.outcomes),
        items: items.unwrap_or_default(),
        delivery: (row.delivery != 0).then_some(row.delivery),
        cancel: row.cancel.is_some(),
        at_ms: row.at_unix_ms,
        position: row.position.map(|position| (position.index, position.slot)),
        seen: row.seen,
        details: row.intents.iter().filter_map(intent_detail).collect(),
        received: received.collect(),
        misfit: row
            .note
            .starts_with("replay diverged")
            .then(|| row.note.clone()),
    }
}

/// The number, the kind and the name of an intent.
fn intent_parts(intent: &v1::Intent) -> (u32, String, String) {
    let (kind, name) = match &intent.kind {
        Some(intent::Kind::Step(step)) => ("step", step.step.as_str()),
        Some(intent::Kind::Child(child)) if child.detached => ("detached", child.run_id.as_str()),
        Some(intent::Kind::Child(child)) => ("child", child.run_id.as_str()),
        Some(intent::Kind::Map(_)) => ("map", ""),
        Some(intent::Kind::Timer(_)) => ("timer", ""),
        Some(intent::Kind::Wait(wait)) => ("wait", wait.signal.as_str()),
        Some(intent::Kind::Receive(_)) => ("receive", ""),
        Some(intent::Kind::Reply(reply)) => ("reply", reply.request_id.as_str()),
        Some(intent::Kind::Emit(emit)) => ("emit", emit.stream.as_str()),
        Some(intent::Kind::Record(_)) => ("record", ""),
        Some(intent::Kind::Publish(view)) => ("publish", view.view.as_str()),
        Some(intent::Kind::SetAttribute(attribute)) => ("attribute", attribute.name.as_str()),
        Some(intent::Kind::Withdraw(_)) => ("withdraw", ""),
        Some(intent::Kind::UndoTo(_)) => ("undo", ""),
        Some(intent::Kind::Fold(_)) => ("fold", ""),
        Some(intent::Kind::Handle(request)) => ("handle", request.request_id.as_str()),
        Some(intent::Kind::Commit(_)) => ("commit", ""),
        Some(intent::Kind::Complete(_)) => ("complete", ""),
        Some(intent::Kind::Fail(failure)) => ("fail", failure.code.as_str()),
        None => ("unknown", ""),
    };
    (intent.entry, kind.to_string(), name.to_string())
}

fn outcome_name(outcome: &v1::Outcome) -> &'static str {
    match &outcome.kind {
        Some(outcome::Kind::Done(_)) => "done",
        Some(outcome::Kind::Request(_)) => "request",
        Some(outcome::Kind::Failed(_)) => "failed",
        Some(outcome::Kind::Fired(_)) => "fired",
        Some(outcome::Kind::TimedOut(_)) => "timed-out",
        Some(outcome::Kind::Cancelled(_)) => "cancelled",
        None => "unknown",
    }
}

fn intent_detail(intent: &v1::Intent) -> Option<IntentDetail> {
    let entry = intent.entry;
    match &intent.kind {
        Some(intent::Kind::Step(step)) => Some(IntentDetail {
            entry,
            undo: (!step.undo.is_empty()).then(|| step.undo.clone()),
            certainty: Some(certainty_name(step.certainty()).to_string()),
            limits: step.limits.clone(),
            ..Default::default()
        }),
        Some(intent::Kind::Map(map)) => Some(IntentDetail {
            entry,
            items: Some(map.items),
            ..Default::default()
        }),
        Some(intent::Kind::Timer(timer)) => Some(IntentDetail {
            entry,
            delay_ms: (timer.at_unix_ms == 0).then_some(timer.delay_ms),
            due_ms: (timer.at_unix_ms != 0).then_some(timer.at_unix_ms),
            ..Default::default()
        }),
        Some(intent::Kind::UndoTo(mark)) => Some(IntentDetail {
            entry,
            mark: Some(*mark),
            ..Default::default()
        }),
        Some(intent::Kind::Withdraw(lost)) => Some(IntentDetail {
            entry,
            withdrawn: lost.operations.clone(),
            withdrawn_waits: lost.waits.clone(),
            ..Default::default()
        }),
        _ => None,
    }
}

fn certainty_name(certainty: v1::Certainty) -> &'static str {
    match certainty {
        v1::Certainty::Unspecified | v1::Certainty::AtLeastOnce => "at-least-once",
        v1::Certainty::AtMostOnce => "at-most-once",
        v1::Certainty::Reconcile => "reconcile",
    }
}
