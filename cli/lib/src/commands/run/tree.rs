//! Draws a run as a tree of its steps, waits, requests and timers, from its journal.

use std::collections::BTreeMap;

use holdfast::{
    Status,
    wire::{self, intent::Kind as Request, outcome::Kind as Outcome, reply_intent::Kind as Reply},
};

use super::journal;
use crate::{
    output::one_line,
    terminal::{self, Mark},
    time, words,
};

/// Lines beside the branches: the run itself, the number of hidden branches, and the explanation.
const OTHER_LINES: usize = 3;

#[derive(Default)]
pub struct Tree {
    /// The branches by the numbers of their journal entries.
    branches: BTreeMap<u32, Branch>,
    /// The entries that have received requests without a reply so far, by the IDs of these requests.
    received: BTreeMap<String, u32>,
    next_seq: u32,
}

struct Branch {
    name: String,
    /// Whether it is a step or a map. The workflow can undo only these.
    is_step: bool,
    /// Set once the entry has an outcome.
    outcome: Option<(Mark, String)>,
}

impl Tree {
    /// The first journal row that the tree has not seen yet.
    pub fn next_seq(&self) -> u32 {
        self.next_seq
    }

    pub fn add(&mut self, row: &wire::JournalRow) {
        self.next_seq = self.next_seq.max(row.seq + 1);
        for outcome in &row.outcomes {
            if let Some(branch) = self.branches.get_mut(&outcome.entry) {
                branch.outcome = outcome.kind.as_ref().map(describe_outcome);
                if let Some(Outcome::Request(request)) = &outcome.kind {
                    branch.name = request.name.clone();
                    let id = request.request_id.clone();
                    self.received.insert(id, outcome.entry);
                }
            }
        }
        for intent in &row.intents {
            match &intent.kind {
                Some(Request::Withdraw(lost)) => {
                    for entry in lost.operations.iter().chain(&lost.waits) {
                        if let Some(branch) = self.branches.get_mut(entry) {
                            let reason = journal::withdrawal_reason(intent).to_owned();
                            branch.outcome = Some((Mark::Failed, reason));
                        }
                    }
                }
                Some(Request::UndoTo(mark)) => {
                    let since_mark = self.branches.range_mut(*mark..);
                    let branches = since_mark.map(|(_, branch)| branch);
                    for step in branches.filter(|branch| branch.is_step) {
                        let undone = || (Mark::Failed, "undone".to_owned());
                        step.outcome.get_or_insert_with(undone);
                    }
                }
                Some(Request::Reply(reply)) => self.add_reply(reply),
                Some(Request::Commit(commit)) => self.add_commit(intent.entry, commit),
                Some(Request::Fold(_)) => {
                    self.branches.clear();
                    self.received.clear();
                }
                _ => {}
            }
            let is_branch = matches!(
                intent.kind,
                Some(
                    Request::Step(_)
                        | Request::Child(_)
                        | Request::Map(_)
                        | Request::Timer(_)
                        | Request::Wait(_)
                        | Request::Receive(_)
                        | Request::Handle(_)
                        | Request::UndoTo(_)
                )
            );
            if is_branch {
                let branch = Branch {
                    name: journal::name(intent).into_owned(),
                    is_step: matches!(intent.kind, Some(Request::Step(_) | Request::Map(_))),
                    outcome: None,
                };
                self.branches.insert(intent.entry, branch);
            }
        }
    }

    /// An entity never ends, so only its last request stays, and the one in progress.
    fn add_commit(&mut self, entry: u32, commit: &wire::CommitIntent) {
        let Some(last) = commit.requests.last() else {
            return;
        };
        let outcome = match &last.outcome {
            Some(wire::handled_request::Outcome::Refusal(refusal)) => describe_refusal(refusal),
            Some(wire::handled_request::Outcome::Reply(_)) | None => {
                (Mark::Done, "replied".to_owned())
            }
        };
        let branch = Branch {
            name: format!("request {}", last.name),
            is_step: false,
            outcome: Some(outcome),
        };
        self.branches = BTreeMap::from([(entry, branch)]);
    }

    /// A reply is drawn in the branch of its request.
    fn add_reply(&mut self, reply: &wire::ReplyIntent) {
        let entry = self.received.remove(&reply.request_id);
        let Some(branch) = entry.and_then(|entry| self.branches.get_mut(&entry)) else {
            return;
        };
        branch.outcome = Some(match &reply.kind {
            Some(Reply::Refusal(refusal)) => describe_refusal(refusal),
            Some(Reply::Value(_)) | None => (Mark::Done, "replied".to_owned()),
        });
    }

    /// Draws at most `lines_max` lines. The oldest branches are hidden if there is no room for all.
    pub fn draw(
        &self,
        run: &wire::RunDescription,
        explanation: &str,
        lines_max: usize,
    ) -> Vec<String> {
        let summary = run.summary.clone().unwrap_or_default();
        let status = terminal::status(Status::of(summary.status()));
        let started = time::display(summary.started_unix_ms);
        let workflow = words::workflow(&summary.workflow, summary.version);
        let id = &summary.run_id;
        let mut lines = vec![format!("{id}  {workflow}  {status}  started {started}")];
        let branches = self.branches.iter();
        let mut branches: Vec<String> = branches
            .map(|(entry, branch)| draw_branch(*entry, branch, run))
            .collect();
        let is_undoing = summary.status() == wire::RunStatus::Undoing;
        let has_begun = |undo: &wire::OwedUndo| {
            !["owed", "withdrawn", "waits-for-step"].contains(&undo.state.as_str())
        };
        let undos = run.undos.iter();
        let undos = undos.filter(|undo| is_undoing || has_begun(undo));
        branches.extend(undos.map(draw_undo));
        let room = lines_max.saturating_sub(OTHER_LINES).max(1);
        let hidden = branches.len().saturating_sub(room);
        if hidden > 0 {
            lines.push(format!("├ … {hidden} earlier"));
        }
        let last = branches.len().saturating_sub(1);
        for (index, text) in branches.iter().enumerate().skip(hidden) {
            let fork = if index == last { "└" } else { "├" };
            lines.push(format!("{fork} {text}"));
        }
        lines.push(explanation.to_owned());
        lines
    }
}

fn describe_refusal(refusal: &wire::Failure) -> (Mark, String) {
    let text = format!("refused [{}]: {}", refusal.code, refusal.message);
    (Mark::Failed, one_line(text))
}

fn describe_outcome(outcome: &Outcome) -> (Mark, String) {
    match outcome {
        Outcome::Done(_) | Outcome::Fired(_) => (Mark::Done, String::new()),
        Outcome::Request(_) => (Mark::Running, "received, no reply".to_owned()),
        Outcome::TimedOut(_) => (Mark::Failed, "timed out".to_owned()),
        Outcome::Cancelled(_) => (Mark::Failed, "cancelled".to_owned()),
        Outcome::Failed(failure) => {
            let text = format!("failed [{}]: {}", failure.code, failure.message);
            (Mark::Failed, one_line(text))
        }
    }
}

fn draw_branch(entry: u32, branch: &Branch, run: &wire::RunDescription) -> String {
    let open = run.open.iter().find(|open| open.entry == entry);
    let (mark, text) = match (&branch.outcome, open) {
        (Some((mark, text)), _) => (*mark, text.clone()),
        (None, Some(open)) => {
            let text = words::open(open);
            let saved = words::saved(open.saved_bytes, &open.saved);
            (state_mark(&open.state), text + &saved)
        }
        (None, None) => (Mark::Waiting, String::new()),
    };
    let text = format!("{}  {text}", terminal::marked(mark, &branch.name));
    text.trim_end().to_owned()
}

fn draw_undo(undo: &wire::OwedUndo) -> String {
    let state = words::undo(undo);
    let undo_name = terminal::marked(state_mark(&undo.state), &undo.undo);
    format!("{undo_name}  undoes {}: {state}", undo.step)
}

fn state_mark(state: &str) -> Mark {
    match state {
        "done" => Mark::Done,
        "leased" | "map" => Mark::Running,
        "held" => Mark::NeedsAttention,
        _ => Mark::Waiting,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(entry: u32, step: &str) -> wire::Intent {
        let step = wire::StepIntent {
            step: step.to_owned(),
            ..Default::default()
        };
        wire::Intent {
            entry,
            kind: Some(Request::Step(step)),
            ..Default::default()
        }
    }

    fn row(seq: u32, completed: &[u32], intents: Vec<wire::Intent>) -> wire::JournalRow {
        let outcomes = completed.iter().map(|entry| wire::Outcome {
            entry: *entry,
            kind: Some(Outcome::Done(Vec::new().into())),
        });
        wire::JournalRow {
            seq,
            outcomes: outcomes.collect(),
            intents,
            ..Default::default()
        }
    }

    /// A run that has fetched and retries to charge.
    fn order() -> (Tree, wire::RunDescription) {
        let mut tree = Tree::default();
        tree.add(&row(0, &[], vec![step(0, "fetch")]));
        tree.add(&row(1, &[0], vec![step(1, "charge")]));
        let open = wire::OpenStep {
            entry: 1,
            state: "backoff".into(),
            attempt: 3,
            last_error: "503".into(),
            ..Default::default()
        };
        let run = wire::RunDescription {
            open: vec![open],
            ..Default::default()
        };
        (tree, run)
    }

    #[test]
    fn steps_are_drawn_in_order_and_the_explanation_comes_last() {
        let (tree, run) = order();
        let lines = tree.draw(&run, "next in 4 s", 20);
        let expected = [
            "├ fetch",
            "└ charge  retry backoff, attempt 3: 503",
            "next in 4 s",
        ];
        assert_eq!(lines[1..], expected);
        assert_eq!(tree.next_seq(), 2);
    }

    #[test]
    fn the_loser_of_a_race_does_not_look_as_if_it_waited() {
        let (mut tree, run) = order();
        let lost = wire::WithdrawIntent {
            operations: vec![1],
            waits: vec![],
            ..Default::default()
        };
        let withdraw = wire::Intent {
            entry: 2,
            kind: Some(Request::Withdraw(lost)),
            ..Default::default()
        };
        tree.add(&row(2, &[], vec![withdraw]));
        assert_eq!(tree.draw(&run, "", 20)[2], "└ charge  lost the race");
    }

    #[test]
    fn a_step_that_is_undone_before_it_has_ended_does_not_look_as_if_it_waited() {
        let (mut tree, run) = order();
        let undo = wire::Intent {
            entry: 2,
            kind: Some(Request::UndoTo(0)),
            ..Default::default()
        };
        tree.add(&row(2, &[], vec![undo]));
        let lines = tree.draw(&run, "", 20);
        assert_eq!(lines[1..3], ["├ fetch", "├ charge  undone"]);
    }

    #[test]
    fn a_request_is_drawn_with_its_name_and_then_with_its_reply() {
        let intent = |entry, kind| wire::Intent {
            entry,
            kind: Some(kind),
            ..Default::default()
        };
        let receive = wire::ReceiveIntent {
            names: vec!["add".to_owned(), "checkout".to_owned()],
            timeout_ms: 0,
        };
        let mut tree = Tree::default();
        let branch = |tree: &Tree| {
            tree.draw(&wire::RunDescription::default(), "", 20)
                .remove(1)
        };
        tree.add(&row(0, &[], vec![intent(0, Request::Receive(receive))]));
        assert_eq!(branch(&tree), "└ add, checkout");
        let request = wire::ReceivedRequest {
            name: "checkout".to_owned(),
            request_id: "r-1".to_owned(),
            ..Default::default()
        };
        let mut received = row(1, &[0], vec![]);
        received.outcomes[0].kind = Some(Outcome::Request(request));
        tree.add(&received);
        assert_eq!(branch(&tree), "└ checkout  received, no reply");
        let refusal = wire::ReplyIntent {
            request_id: "r-1".to_owned(),
            kind: Some(Reply::Refusal(wire::Failure {
                code: "EMPTY".to_owned(),
                message: "no items".to_owned(),
            })),
        };
        tree.add(&row(2, &[], vec![intent(1, Request::Reply(refusal))]));
        assert_eq!(branch(&tree), "└ checkout  refused [EMPTY]: no items");
    }

    #[test]
    fn the_first_steps_of_a_long_run_are_hidden() {
        let (mut tree, run) = order();
        let mails = (2..50).map(|entry| step(entry, "mail"));
        tree.add(&row(2, &[1], mails.collect()));
        let lines = tree.draw(&run, "", 10);
        assert_eq!(lines.len(), 10);
        assert_eq!(lines[1], "├ … 43 earlier");
        assert!(lines[8].starts_with("└ mail"));
    }
}
