//! The invariant of requests: a function gets each one once and in order, and its caller learns what has happened to it.
//!
//! A model follows the commands of callers, the operations that journals have accepted, and the ends of runs. After each
//! entry, functions have got exactly what the model has handed out, and callers read exactly its outcomes.

mod inbox;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_scheduler::{
    bounds,
    effect::Effect,
    entry::{
        ClientCommand, EntityRepair, IfEnded, OperationKind, RunAction, SendRequest, StateChange,
    },
    ids::{RequestId, RunId},
    reply::{JournalRow, Outcome, Reply, Status},
    rows::{Key, Row},
    time::{Millis, Timestamp},
    values::{note::Note, request::RequestOutcome},
    views::{self, AnyRun},
};

use self::inbox::Inbox;
use super::{
    super::{
        accounts,
        coverage::Milestone,
        violation::{Violation, require},
    },
    InvariantChecker, Observation,
    entities::begins_request_again,
};

const DAY: Millis = Millis::from_secs(24 * 3600);

/// What the model knows about the requests of all runs.
#[derive(Debug, Default)]
pub(super) struct ObservedRequests {
    inboxes: BTreeMap<RunId, Inbox>,
    /// How far the group clock has jumped. Nothing becomes older by that.
    jumped: Millis,
}

impl InvariantChecker {
    /// This needs the runs as they were before the entry.
    pub(super) fn check_requests(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        for (id, inbox) in &mut self.requests.inboxes {
            inbox.begin_entry(self.open_runs.get(id));
            inbox.keeps_letters = keeps_letters(id);
        }
        for (command, reply) in entry.client_commands() {
            match (command, reply) {
                (_, Reply::Quarantined) => {}
                (ClientCommand::SendRequest(send), _) => self.follow_request(send, reply)?,
                (ClientCommand::WithdrawRequest(withdrawal), Reply::Done) => {
                    self.inbox(&withdrawal.run).withdraw(withdrawal);
                }
                _ => {}
            }
        }
        if let Some(repair) = entry.repair()
            && let EntityRepair::RefuseRequest(id) = &repair.repair
        {
            self.inbox(&repair.run).refuse_if_queued(id, &repair.reason);
        }
        for (id, _, row) in entry.new_journal_rows() {
            if let Some(inbox) = self.requests.inboxes.get_mut(id) {
                follow_row(inbox, row, entry);
            }
        }
        for id in accounts::IDS.map(RunId::from_stored) {
            if let Some(letter) = entry.undelivered_letter(&id) {
                self.inbox(&id).keep_undelivered(letter);
            }
        }
        self.follow_ends(entry);
        self.check_received(entry)?;
        let steady_now = Timestamp(self.now.0 - self.requests.jumped.0);
        for (id, inbox) in &mut self.requests.inboxes {
            if inbox.keeps_letters {
                inbox.follow_letters(id, entry, steady_now)?;
            }
            inbox.end_entry(steady_now);
            self.reached.append(&mut inbox.reached);
            check_callers_are_woken(id, inbox, entry)?;
        }
        self.follow_forgotten(entry, steady_now)?;
        for write in entry.writes {
            if let Some(Row::Partition(group)) = &write.after {
                self.requests.jumped = group.jumped;
            }
        }
        let mut inboxes = self.requests.inboxes.iter();
        inboxes.try_for_each(|(id, inbox)| check_states(id, inbox, entry))
    }

    pub(super) fn inbox(&mut self, id: &RunId) -> &mut Inbox {
        let inbox = self.requests.inboxes.entry(id.clone());
        inbox.or_insert_with(|| {
            let mut inbox = Inbox::default();
            inbox.begin_entry(self.open_runs.get(id));
            inbox.keeps_letters = keeps_letters(id);
            inbox
        })
    }

    fn follow_request(&mut self, send: &SendRequest, reply: &Reply) -> Result<(), Violation> {
        let (run, id) = (&send.run, &send.id);
        // An earlier request of the same entry may have started the run.
        let is_open =
            self.open_runs.contains_key(run) || self.inbox(run).open_requests().next().is_some();
        let ended = self.runs.get(run).and_then(|run| run.ended);
        let inbox = self.inbox(run);
        let is_repeat = inbox.is_repeat(send);
        let is_acceptable = send.input.len() <= bounds::INLINE_PAYLOAD_BYTES_MAX
            && !inbox.has_other_request_with_id_of(send)
            && (is_repeat || inbox.has_room_for(send));
        if let Reply::Rejected(rejected) = reply {
            // There are many reasons to refuse a start.
            let has_no_excuse = is_acceptable && send.start.is_none() && (is_open || is_repeat);
            require!(
                !has_no_excuse,
                "requests",
                "request {id} to run {run} was refused: {rejected}"
            );
            return Ok(());
        }
        let has_started_run = matches!(reply, Reply::Started { .. });
        require!(
            is_acceptable && !(is_repeat && has_started_run),
            "requests",
            "request {id} to run {run} got the reply {reply:?}"
        );
        if is_repeat {
            inbox.note_repeat(send);
            return Ok(());
        }
        if has_started_run {
            inbox.queue_with_start(send);
        } else if is_open {
            inbox.queue(send);
        } else {
            let if_ended = send.start.as_ref().map(|start| start.if_ended);
            let may_stay_ended = inbox.keeps_letters || if_ended != Some(IfEnded::NewGeneration);
            let Some(status) = ended.filter(|_| may_stay_ended) else {
                let description = format!("request {id} was accepted, but run {run} has not begun");
                return Err(Violation::new("requests", description));
            };
            if inbox.keeps_letters {
                inbox.arrive_at_stopped_entity(send, status);
            } else {
                inbox.arrive_after_end(send, status);
            }
        }
        Ok(())
    }

    fn follow_ends(&mut self, entry: &Observation<'_>) {
        for write in entry.writes {
            if let (Key::Finished(id), None) = (&write.key, &write.before)
                && let Some(inbox) = self.requests.inboxes.get_mut(id)
            {
                inbox.leave_all_to_person();
                inbox.end(match &write.after {
                    Some(Row::Finished(run)) => run.end.status(),
                    _ => status_of_unwritten_end(id, entry),
                });
            }
        }
    }

    /// The journals have exactly the requests that the model has handed to receives.
    fn check_received(&self, entry: &Observation<'_>) -> Result<(), Violation> {
        let mut received = Vec::new();
        for (id, _, row) in entry.new_journal_rows() {
            let outcomes = row.outcomes.iter();
            let requests = outcomes.filter(|(_, got)| matches!(got, Outcome::Request { .. }));
            received.extend(requests.map(|(receive, request)| (id, receive, request)));
        }
        received.sort_by_key(|(id, receive, _)| (*id, *receive));
        let mut expected = Vec::new();
        for (id, inbox) in &self.requests.inboxes {
            let handed = inbox.received_requests();
            expected.extend(handed.map(|(receive, request)| (id, receive, request)));
        }
        expected.sort_by_key(|(id, receive, _)| (*id, *receive));
        let describe = |list: &[(&RunId, _, &Outcome)]| -> Vec<String> {
            let lines = list.iter().map(|(run, receive, outcome)| match outcome {
                Outcome::Request { id, .. } => format!("{id} by operation {receive} of {run}"),
                _ => String::new(),
            });
            lines.collect()
        };
        require!(
            received == expected,
            "requests",
            "functions have received the requests {:?} instead of {:?}",
            describe(&received),
            describe(&expected)
        );
        Ok(())
    }

    /// An outcome is forgotten only after a day, or with the data of its run.
    fn follow_forgotten(
        &mut self,
        entry: &Observation<'_>,
        steady_now: Timestamp,
    ) -> Result<(), Violation> {
        let is_delete =
            |command| matches!(command, &ClientCommand::ChangeRun(RunAction::Delete, _));
        let deletes_data =
            entry.has_collect(|_| true) || entry.client_commands().any(|(c, _)| is_delete(c));
        for write in entry.writes {
            let (Key::Request(run, id), None) = (&write.key, &write.after) else {
                continue;
            };
            let settled_at = self.inbox(run).forget(id);
            let is_old = settled_at.is_some_and(|at| at.after(DAY) <= steady_now);
            let is_open = matches!(entry.run(run), Some(AnyRun::Live(_)));
            require!(
                is_old || (deletes_data && !is_open),
                "requests",
                "request {id} to run {run} was forgotten at {steady_now}, and got its outcome at {settled_at:?}"
            );
            self.reached
                .extend(is_old.then_some(Milestone::OutcomeExpired));
        }
        Ok(())
    }
}

fn keeps_letters(id: &RunId) -> bool {
    accounts::IDS.contains(&id.as_str())
}

fn follow_row(inbox: &mut Inbox, row: &JournalRow, entry: &Observation<'_>) {
    for operation in &row.operations {
        match &operation.kind {
            OperationKind::Receive { names, .. } => inbox.receive(operation.number, names.clone()),
            OperationKind::Reply { id, reply } => inbox.reply(id, reply),
            OperationKind::Withdraw(withdrawal) => inbox.withdraw_receives(&withdrawal.waits),
            OperationKind::Fold(_) => inbox.fold(),
            OperationKind::Handle(request) => inbox.handle(&request.id, operation.number),
            OperationKind::Commit(commit) => {
                if entry
                    .sent_commit(row, operation)
                    .is_some_and(|sent| sent.state == Some(StateChange::Delete))
                {
                    inbox.leave_all_to_person();
                }
                for request in &commit.requests {
                    if let Some(reply) = &request.reply {
                        inbox.reply(&request.id, reply);
                    }
                }
            }
            _ => {}
        }
    }
    if begins_request_again(row) {
        inbox.begin_again();
    }
    // A note shows that the report of an unreadable input has counted. The generator makes at most one in an Advance.
    if let Some(ClientCommand::Advance(advance)) = entry.command_of(row)
        && let [(receive, why)] = &advance.unreadable[..]
        && matches!(row.note.as_deref(), Some(Note::UnreadableRequest { error }) if error == why)
    {
        inbox.refuse_unreadable(*receive, why);
    }
}

/// If a child ends and is open again after the same command, only its requests say how it has ended.
fn status_of_unwritten_end(id: &RunId, entry: &Observation<'_>) -> Status {
    let status = entry.writes.iter().rev().find_map(|write| {
        let (Key::Request(run, _), Some(Row::Request(record))) = (&write.key, &write.after) else {
            return None;
        };
        match record.outcome.as_ref().filter(|_| run == id)? {
            RequestOutcome::NotReceived(status) | RequestOutcome::Unanswered(status) => {
                Some(*status)
            }
            _ => None,
        }
    });
    status.unwrap_or(Status::Completed)
}

fn check_callers_are_woken(
    id: &RunId,
    inbox: &Inbox,
    entry: &Observation<'_>,
) -> Result<(), Violation> {
    let effects = entry.applied.effects.iter();
    let woken = effects.filter_map(|effect| match effect {
        Effect::RequestSettled { run, id: request } if run == id => Some(request),
        _ => None,
    });
    let woken: BTreeSet<&RequestId> = woken.collect();
    let settled: BTreeSet<&RequestId> = inbox.settled.iter().collect();
    require!(
        woken == settled,
        "requests",
        "run {id} has woken the callers of {woken:?}, but {settled:?} have got an outcome"
    );
    Ok(())
}

/// A run has the open requests of the model, and callers read its outcomes.
fn check_states(id: &RunId, inbox: &Inbox, entry: &Observation<'_>) -> Result<(), Violation> {
    let Some(run) = entry.run(id) else {
        return Ok(());
    };
    let open = match &run {
        AnyRun::Live(run) => &run.open_requests.list[..],
        AnyRun::Final(_) => &[],
    };
    let open = open.iter().map(|open| (&open.name, open.received_by));
    require!(
        open.clone().eq(inbox.open_requests()),
        "requests",
        "run {id} has the open requests {:?} instead of {:?}",
        open.collect::<Vec<_>>(),
        inbox.open_requests().collect::<Vec<_>>()
    );
    let written = entry.writes.iter().filter_map(|write| match &write.key {
        Key::Request(run, request) if run == id => Some(request),
        _ => None,
    });
    for request in written.chain(&inbox.settled) {
        let view = views::request(entry.rows, (id, &run), request);
        let view = view.ok().flatten();
        let outcome = view.as_ref().map(|view| view.record.outcome.as_ref());
        let known = inbox.known.get(request);
        let expected = known.map(|known| known.outcome.as_ref());
        require!(
            outcome == expected,
            "requests",
            "request {request} to run {id} has the outcome {outcome:?} instead of {expected:?}"
        );
        require!(
            view.is_some_and(|view| view.record.is_dead_letter)
                == known.is_some_and(|known| known.is_dead_letter),
            "dead letters",
            "run {id} and the model differ in whether they keep request {request}: {known:?}"
        );
    }
    Ok(())
}
