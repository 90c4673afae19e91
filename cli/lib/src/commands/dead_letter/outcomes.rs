//! Waits for the outcomes of dead letters that were retried by their ids, and prints them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use holdfast::{
    Client, Status,
    wire::{self, RequestState},
};
use holdfast_proto::resources::{format::optional_text, requests::RequestStatus};
use serde::Serialize;

use super::operands;
use crate::{
    commands::run_id::AnyRun,
    json,
    output::{self, Failure, Format, one_line, shell_operand},
    progress::Progress,
};

/// How often a wait checks whether the entity is held, in which case no outcome comes.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The largest page that nodes return.
const PAGE_SIZE: u32 = 500;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Outcome {
    Handled,
    Refused,
    Paused,
    Quarantined,
    Queued,
    InProgress,
    /// It was withdrawn, or its entity has ended.
    NoReply,
    SentAgain,
    NotRetried,
    Unknown,
}

#[derive(Serialize)]
struct RetriedJson<'a> {
    run_id: &'a str,
    id: &'a str,
    outcome: Outcome,
    target_run_id: Option<String>,
    request: Option<json::Sorted<RequestStatus>>,
}

struct Retried {
    id: String,
    outcome: Outcome,
    /// Empty unless it was sent again.
    target: String,
    request: Option<wire::RequestStatus>,
}

/// The requests of one entity that a person retries.
pub(super) struct Retries {
    run: AnyRun,
    ids: Vec<String>,
    /// The target of each one that is a dead letter. It is empty if the entity has refused the request.
    targets: BTreeMap<String, String>,
}

impl Retries {
    /// Reads the dead letters before their retry. Afterwards, one that was sent again looks like a final refusal.
    pub(super) async fn read(client: &Client, run: &str, ids: &[String]) -> Result<Self, Failure> {
        let mut wanted = BTreeSet::new();
        let ids = ids.iter().filter(|id| wanted.insert(id.as_str()));
        let ids: Vec<String> = ids.cloned().collect();
        let mut request = wire::ListDeadLettersRequest {
            run_id: run.to_owned(),
            page_size: PAGE_SIZE,
            ..Default::default()
        };
        let mut targets = BTreeMap::new();
        loop {
            let page = client.list_dead_letters(request.clone()).await?;
            let letters = page.dead_letters.into_iter();
            targets.extend(
                letters
                    .filter(|letter| wanted.contains(letter.request_id.as_str()))
                    .map(|letter| (letter.request_id, letter.target_run_id)),
            );
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() || targets.len() == ids.len() {
                let run = client.run_json(run);
                return Ok(Self { run, ids, targets });
            }
        }
    }

    /// The retries have taken effect, so an outcome that cannot be read is no error.
    pub(super) async fn print_outcomes(self, within: Duration, format: Format) {
        let (began, mut all) = (Instant::now(), Vec::new());
        let progress = Progress::spinner("Waiting for the outcomes");
        let mut is_readable = true;
        for id in &self.ids {
            let target = self.targets.get(id);
            let (outcome, request) = match target {
                None => (Outcome::NotRetried, None),
                Some(target) if !target.is_empty() => (Outcome::SentAgain, None),
                // Each further call would wait for its own timeout.
                Some(_) if !is_readable => (Outcome::Unknown, None),
                Some(_) => {
                    let found = self.wait(id, within.saturating_sub(began.elapsed())).await;
                    is_readable = found.is_some();
                    found.map_or((Outcome::Unknown, None), |(outcome, request)| {
                        (outcome, Some(request))
                    })
                }
            };
            all.push(Retried {
                id: id.clone(),
                outcome,
                target: target.cloned().unwrap_or_default(),
                request,
            });
        }
        drop(progress);
        let run = self.run.id();
        let resources: Vec<_> = all.iter().map(|retried| retried.resource(run)).collect();
        let rows: Vec<_> = all.iter().zip(&resources).collect();
        output::print_rows_as(
            format,
            &["REQUEST", "OUTCOME"],
            &rows,
            |(_, resource)| *resource,
            |(retried, _)| vec![retried.id.clone(), one_line(retried.describe(run))],
        );
    }

    async fn wait(&self, id: &str, within: Duration) -> Option<(Outcome, wire::RequestStatus)> {
        let (began, sent) = (Instant::now(), self.run.sent_request_text(id));
        loop {
            let held = match self.run.status().await.ok()? {
                Status::Paused => Some(Outcome::Paused),
                Status::Quarantined => Some(Outcome::Quarantined),
                _ => None,
            };
            let wait = match held {
                Some(_) => Duration::ZERO,
                None => within.saturating_sub(began.elapsed()).min(CHECK_INTERVAL),
            };
            let request = sent.status_within(wait).await.ok()?;
            let outcome = match request.state() {
                RequestState::Replied => Outcome::Handled,
                RequestState::Refused => Outcome::Refused,
                RequestState::Withdrawn | RequestState::NotReceived | RequestState::Unanswered => {
                    Outcome::NoReply
                }
                _ if !wait.is_zero() => continue,
                RequestState::Received => held.unwrap_or(Outcome::InProgress),
                RequestState::Queued | RequestState::Unspecified => held.unwrap_or(Outcome::Queued),
            };
            return Some((outcome, request));
        }
    }
}

impl Retried {
    fn resource<'a>(&'a self, run_id: &'a str) -> RetriedJson<'a> {
        let request = self.request.clone().map(RequestStatus::from);
        RetriedJson {
            run_id,
            id: &self.id,
            outcome: self.outcome,
            target_run_id: optional_text(self.target.clone()),
            request: request.map(json::Sorted),
        }
    }

    fn describe(&self, run: &str) -> String {
        let reply = format!("holdfast run reply {}", operands(run, &self.id));
        let (entity, target) = (shell_operand(run), &self.target);
        let explain = format!("to see why: holdfast run explain {entity}");
        match self.outcome {
            Outcome::Handled => "handled".to_owned(),
            Outcome::Refused => describe_refusal(self.request.clone().unwrap_or_default()),
            Outcome::Paused => format!("waits, because its entity is paused; {explain}"),
            Outcome::Quarantined => format!("waits, because its entity is quarantined; {explain}"),
            Outcome::Queued => format!("still queued; to wait for it: {reply}"),
            Outcome::InProgress => format!("still in progress; to wait for it: {reply}"),
            Outcome::NoReply => format!("ended without a reply; to see why: {reply}"),
            Outcome::SentAgain => format!(
                "sent to {target} again; if no run takes it, it becomes a new dead letter: holdfast dead-letter list {entity}"
            ),
            Outcome::NotRetried => format!("no dead letter any more; to see its outcome: {reply}"),
            Outcome::Unknown => format!("its outcome could not be read; to see it: {reply}"),
        }
    }
}

fn describe_refusal(request: wire::RequestStatus) -> String {
    let wire::Failure { code, message } = request.refusal.unwrap_or_default();
    let kept = if request.dead_letter {
        "kept"
    } else {
        "not kept"
    };
    let message = holdfast_proto::details::for_people(&message);
    format!("refused, and {kept} as a dead letter: [{code}] {message}")
}
