//! Checks the invariants that follow from commands, replies and changed rows.
//!
//! The checker keeps its own record of what has happened, and calls no function of the core that
//! decides anything. The state is known only between entries. If an entry has several commands, it
//! may be unclear which of them came before a change; the core then gets the benefit of the doubt.

mod capacity;
mod children;
mod entities;
mod journal;
mod keys;
mod leases;
mod limits;
mod maps;
mod order;
mod outgoing;
mod overlaps;
mod payloads;
mod replies;
mod requests;
mod results;
mod schedules;
mod streams;
mod tries;
mod trouble;
mod turns;
mod workers;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use bytes::Bytes;
use holdfast_scheduler::{
    apply::Applied,
    commands::runs::change_run::delete::digest_of,
    entry::{
        Body, ClientCommand, CollectExpiredRuns, Command, CompleteStep, Entry, LeaderCommand,
        RunAction, Start, StepSpec,
    },
    ids::{
        Digest, Epoch, Fence, Generation, LimitName, Name, OperationNo, PayloadId, RequestId,
        RunId, SerialKey, SessionId, StepKey, Token,
    },
    reply::{Advanced, End, JournalRow, Reply, Status},
    rows::{Key, MemRows, RetentionClass, Row},
    time::Timestamp,
    values::{
        capacity::Capacity,
        named_key::NamedKey,
        run::{FinishedRun, Run, Session},
        step::SavedValue,
    },
    views::{self, AnyRun},
};

use super::{
    coverage::Milestone,
    recording_rows::Write,
    violation::{Violation, require},
};

/// What the invariants see of an applied entry.
#[derive(Debug, Clone, Copy)]
pub struct Observation<'a> {
    pub index: u64,
    pub entry: &'a Entry,
    pub applied: &'a Applied,
    /// The writes in the order in which they were made.
    pub writes: &'a [Write],
    /// All rows after the entry.
    pub rows: &'a MemRows,
    /// Whether the only command of the entry had to panic.
    pub has_injected_panic: bool,
}

impl Observation<'_> {
    fn commands(&self) -> &[Command] {
        match &self.entry.body {
            Body::Batch { commands, .. } => commands,
            Body::BecomeLeader(_) => &[],
        }
    }

    /// The commands of clients and workers with their replies.
    fn client_commands(&self) -> impl Iterator<Item = (&ClientCommand, &Reply)> {
        let commands = self.commands().iter().zip(&self.applied.replies);
        commands.filter_map(|(command, reply)| Some((command.of_client()?, reply)))
    }

    /// The journal rows that a command has written.
    fn rows_of(&self, command: usize) -> Vec<&JournalRow> {
        let rows = self.writes.iter().filter_map(|write| match &write.after {
            Some(Row::Journal(row)) => Some(&**row),
            _ => None,
        });
        let is_of_command =
            |row: &&JournalRow| row.position.0 == self.index && row.position.1 as usize == command;
        rows.filter(is_of_command).collect()
    }

    /// The journal rows that the entry has added, except for those with which a restart begins a generation.
    fn new_journal_rows(&self) -> impl Iterator<Item = (&RunId, Generation, &JournalRow)> {
        self.writes.iter().filter_map(|write| {
            let (Key::Journal(id, generation, _), Some(Row::Journal(row))) =
                (&write.key, &write.after)
            else {
                return None;
            };
            let is_new = row.position.0 == self.index
                && !matches!(self.command_of(row), Some(ClientCommand::RestartRun(_)));
            is_new.then_some((id, *generation, &**row))
        })
    }

    /// The command of a client or a worker that has written this row of the entry.
    fn command_of(&self, row: &JournalRow) -> Option<&ClientCommand> {
        self.commands().get(row.position.1 as usize)?.of_client()
    }

    /// The run that has this id after the entry.
    fn run(&self, id: &RunId) -> Option<AnyRun> {
        views::run(self.rows, id).ok().flatten()
    }

    /// The generations that commands have begun, with their runs.
    fn new_generations(&self) -> impl Iterator<Item = (&RunId, Generation)> {
        let of_clients = self.client_commands().filter_map(|(command, reply)| {
            let Reply::Started {
                generation,
                created: true,
                ..
            } = reply
            else {
                return None;
            };
            match command {
                ClientCommand::Start(start) => Some((&start.run, *generation)),
                ClientCommand::SendRequest(send) => Some((&send.run, *generation)),
                ClientCommand::RestartRun(restart) => Some((&restart.run, *generation)),
                _ => None,
            }
        });
        let children = self.started_children();
        let children = children.map(|(_, child)| (&child.id, child.generation));
        let entity = self.entity_begun_by_retry();
        let entity = entity.map(|run| (&run.id, run.generation));
        of_clients.chain(children).chain(entity)
    }

    /// Whether this write deletes the last trace of a run, so that its id can be used for a new
    /// run.
    fn deletes_run_id(&self, write: &Write) -> bool {
        let (Key::Finished(id), Some(Row::Finished(finished)), None) =
            (&write.key, &write.before, &write.after)
        else {
            return false;
        };
        if self.deletes_by_hand(id) {
            return true;
        }
        let mut new_generations = self.new_generations().filter(|(run, _)| *run == id);
        let continues = new_generations
            .next()
            .is_some_and(|(_, generation)| generation.0 > 1);
        !continues && self.may_collect_id(finished)
    }

    /// Whether the entry collects ids as old as that of this run.
    pub(super) fn may_collect_id(&self, finished: &FinishedRun) -> bool {
        let is_expired = |collect: &CollectExpiredRuns| {
            finished.ended_steadily() < collect.cutoff(RetentionClass::Id, &finished.workflow)
        };
        finished.forgotten && self.has_collect(is_expired)
    }

    /// Whether a person deletes this run or one above it, and the digest of its id stays.
    fn deletes_by_hand(&self, id: &RunId) -> bool {
        let digest = || Key::Deleted(digest_of(id.as_str()));
        self.has_delete() && self.writes.iter().any(|write| write.key == digest())
    }

    fn has_delete(&self) -> bool {
        self.client_commands()
            .any(|(command, _)| matches!(command, ClientCommand::ChangeRun(RunAction::Delete, _)))
    }

    /// Whether the entry deletes everything about a run except its final status.
    fn deletes_details_of(&self, id: &RunId) -> bool {
        let has_no_details = |row: &Row| matches!(row, Row::Finished(run) if run.forgotten);
        let is_of_run = |write: &&Write| matches!(&write.key, Key::Finished(of) if of == id);
        let mut writes = self.writes.iter().filter(is_of_run);
        writes.any(|write| write.after.as_ref().is_some_and(has_no_details))
    }

    fn deletes_data_of(&self, id: &RunId) -> bool {
        self.deletes_details_of(id) || self.deletes_by_hand(id)
    }

    /// Whether the run exists after the entry, with more than its final status.
    fn has_data(&self, id: &RunId) -> bool {
        self.run(id)
            .is_some_and(|run| !matches!(run, AnyRun::Final(run) if run.forgotten))
    }

    fn is_terminated(&self, id: &RunId) -> bool {
        self.run(id).is_some_and(|run| match run {
            AnyRun::Live(run) => is_terminating(&run),
            AnyRun::Final(run) => run.end.status() == Status::Terminated,
        })
    }

    /// A repeated call changes nothing, and is not remembered again.
    fn has_new_call(&self) -> bool {
        self.writes
            .iter()
            .any(|write| matches!(write.key, Key::Call(..)))
    }

    /// Whether the start creates a run with an id whose last trace the same entry deletes.
    fn reuses_deleted_id(&self, start: &Start, reply: &Reply) -> bool {
        let is_first_generation = matches!(
            reply,
            Reply::Started {
                generation: Generation(1),
                created: true,
                ..
            }
        );
        let deletes_id = |write: &Write| {
            matches!(&write.key, Key::Finished(id) if *id == start.run)
                && self.deletes_run_id(write)
        };
        is_first_generation && self.writes.iter().any(deletes_id)
    }

    fn has_collect(&self, is_wanted: impl Fn(&CollectExpiredRuns) -> bool) -> bool {
        self.commands().iter().any(|command| match command {
            Command::Leader(LeaderCommand::CollectExpiredRuns(collect)) => is_wanted(collect),
            Command::Leader(_) | Command::Client(_) | Command::Audited(_) => false,
        })
    }
}

/// Whether the run was terminated, and is open only until its children have ended.
fn is_terminating(run: &Run) -> bool {
    matches!(run.planned_end(), Some(End::Terminated { .. }))
}

/// The history of a group, as far as the invariants need it.
#[derive(Debug, Default)]
pub struct InvariantChecker {
    epoch: Epoch,
    /// The group clock.
    now: Timestamp,
    /// The largest fence before the current entry.
    newest_fence: Fence,
    /// The leases that the current entry has begun.
    new_leases: BTreeSet<Fence>,
    /// The leases that existed at the beginning of the current entry, or began in it.
    leases: BTreeMap<Fence, LeaseKind>,
    /// The leases that the current entry has ended.
    ended_leases: BTreeSet<Fence>,
    /// The leases that ended in earlier entries without a result.
    lost_leases: BTreeMap<Fence, LeaseKind>,
    /// The attempts for which the current entry has a result.
    attempts_with_result: BTreeSet<Fence>,
    /// The same attempts, and those that a worker has stopped without a result.
    reported_attempts: BTreeSet<Fence>,
    runs: BTreeMap<RunId, ObservedRun>,
    /// The rows of all open runs.
    open_runs: BTreeMap<RunId, Arc<Run>>,
    /// The open runs that have IDs of schedules, whoever has started them.
    open_scheduled_runs: BTreeSet<RunId>,
    /// For each serial key the open run that has had a lease.
    working_runs: BTreeMap<SerialKey, RunId>,
    /// Cancels and settled steps that were acknowledged. Their repetitions change nothing.
    acknowledged_changes: BTreeSet<(RunId, RequestId)>,
    /// The limits that were set, with the keys of the calls. Their repetitions change nothing either.
    acknowledged_limits: BTreeSet<(LimitName, RequestId)>,
    /// The outcomes that people have set in the current entry, with the numbers of the commands.
    settled: Vec<(usize, CompleteStep)>,
    /// For each token the first accepted answer to the newest wait that has it.
    answers: BTreeMap<Token, Bytes>,
    limits: BTreeMap<LimitName, limits::ObservedLimit>,
    /// The parts of large payloads that are stored.
    parts: BTreeSet<(RunId, PayloadId, u32)>,
    sessions: BTreeMap<SessionId, Arc<Session>>,
    /// What the workers with a capacity have said last.
    capacities: BTreeMap<SessionId, Capacity>,
    /// The digests of the ids that people have deleted.
    deleted: BTreeSet<RunId>,
    /// What completed runs have returned.
    outputs_of_runs: BTreeSet<(RunId, Bytes)>,
    requests: requests::ObservedRequests,
    streams: BTreeMap<RunId, streams::ObservedStreams>,
    overlaps: overlaps::ObservedOverlaps,
    trouble: trouble::ObservedTrouble,
    entities: BTreeMap<RunId, entities::ObservedEntity>,
    outgoing: outgoing::ObservedOutgoing,
    keys: BTreeMap<RunId, keys::ObservedKeys>,
    tries: tries::ObservedTries,
    /// The situations that only the models of the invariants recognize, until they are counted.
    pub reached: Vec<Milestone>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LeaseKind {
    Drive,
    /// An attempt at a step itself.
    Body(OperationNo),
    Probe(OperationNo),
    Undo(OperationNo),
}

/// The last generation of a run.
#[derive(Debug)]
struct ObservedRun {
    generation: Generation,
    digest: Digest,
    workflow: Name,
    ended: Option<Status>,
    /// Whether a cancel was acknowledged in an earlier entry.
    is_cancelled: bool,
    last_advance: Option<(Fence, Advanced)>,
    next_seq: u32,
    /// The operation with which it has folded its journal last.
    last_fold: Option<OperationNo>,
    next_operation: u32,
    step_keys: BTreeSet<StepKey>,
    operations: BTreeMap<OperationNo, ObservedOperation>,
    /// The number of the last delivery in the newest drive.
    last_delivery: u32,
    drive: Option<Fence>,
    /// The position at which its workflow function ended.
    ending: Option<(u64, u32)>,
    received_signals: BTreeSet<(Name, RequestId)>,
    buffered_signals: BTreeMap<Name, VecDeque<Bytes>>,
    /// The number of signals that waits have received.
    signals_taken: usize,
    /// The last entry in which a person resumed or retried it.
    resumed_at: u64,
    /// The number of rows with which a restart has begun this generation.
    kept_rows: u32,
    /// The first of them that comes after a fold. 0 if the kept journal is whole.
    first_row_after_fold: u32,
    /// A restart has kept the operations before this one.
    kept_below: OperationNo,
    /// A restart from a failure leaves out operations, and later restarts keep these gaps.
    may_have_gaps: bool,
    /// The operations of the earlier generation that the kept rows may contain.
    earlier_operations: BTreeMap<OperationNo, ObservedOperation>,
    /// The signals that the earlier generation was not seen to receive. Its last rows may be deleted in their own entry.
    earlier_signals: BTreeMap<Name, VecDeque<Bytes>>,
    /// The run that waits for it.
    parent: Option<(RunId, Generation)>,
    /// What its workflow function has returned.
    output: Option<Bytes>,
    /// The outputs of steps that people have stated.
    stated_outputs: Vec<Bytes>,
    /// The ends that people have requested.
    requested_ends: Vec<Status>,
}

#[derive(Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a fact of its own about the operation"
)]
struct ObservedOperation {
    request: OperationRequest,
    /// The position of its outcome in the journal.
    outcome: Option<(u64, u32)>,
    is_done: bool,
    lease: Option<Fence>,
    attempts: u32,
    newest_fence: Fence,
    /// Whether a lease was lost after the step may have begun, and its result is still unknown.
    may_have_happened: bool,
    needs_undo: bool,
    /// The operation that has withdrawn this one, after a race or to undo it.
    withdrawn_by: Option<OperationNo>,
    /// Whether its undo runs while the run continues.
    is_undo_requested: bool,
    undo_attempts: u32,
    /// Its idempotency key, if this follows from a name or from the request of a handler.
    key: Option<NamedKey>,
    /// Whether the attempt that has completed it has read its key.
    has_read_key: bool,
    /// The newest value that an attempt at the step has saved.
    saved: Option<SavedValue>,
    /// The newest progress that an attempt has recorded.
    progress: Option<Bytes>,
    /// What attempts have returned.
    outputs: Vec<Bytes>,
    /// The next attempt may not begin earlier.
    retry_at: Timestamp,
    /// The signal that a wait has received, with the number of signals before it.
    received: Option<(usize, Bytes)>,
    /// Whether that signal was buffered again, because this operation has withdrawn the wait.
    given_back_by: Option<OperationNo>,
}

/// What the workflow function requested.
#[derive(Debug)]
enum OperationRequest {
    Step(Box<StepSpec>),
    /// A map with this number of items, and the number of outputs that are enough.
    Map(u32, Option<u32>),
    Timer(Timestamp),
    Wait(Name, Option<Timestamp>, Option<Token>),
    /// A receive with the time at which it times out.
    Receive(Option<Timestamp>),
    Child(RunId),
    /// The steps since this operation are to be undone.
    UndoTo(OperationNo),
    Other,
}

impl InvariantChecker {
    pub fn check(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        self.check_clock(entry)?;
        self.follow_tries(entry)?;
        self.check_entities(entry)?;
        self.check_requests(entry)?;
        self.follow_undone_keys(entry);
        self.check_settled(entry)?;
        self.check_streams(entry)?;
        self.check_deleted_ids(entry)?;
        self.check_turns(entry)?;
        self.check_overlaps(entry)?;
        self.check_trouble(entry)?;
        self.check_order(entry)?;
        self.check_payloads(entry)?;
        self.new_leases = entry.writes.iter().flat_map(leases::new_leases).collect();
        self.check_replies(entry)?;
        self.check_schedules(entry)?;
        if entry.has_injected_panic {
            check_savepoint(entry)?;
        }
        self.observe_stopping_attempts(entry);
        self.observe_reopened_children(entry)?;
        self.observe_outputs_of_runs(entry);
        for write in entry.writes {
            // If the run has not ended, a new run with the same id has begun in this entry.
            if let Key::Finished(id) = &write.key
                && entry.deletes_run_id(write)
                && self.runs.get(id).is_some_and(|run| run.ended.is_some())
            {
                self.runs.remove(id);
            }
        }
        for write in entry.writes {
            match &write.key {
                Key::Run(id) => self.check_run(id, write, entry)?,
                Key::Journal(id, generation, _) => {
                    self.check_journal_row((id, *generation), write, entry)?;
                }
                Key::Limit(name) => self.update_limit(name, write),
                Key::Session(id) => self.update_session(*id, write),
                _ => {}
            }
        }
        self.apply_settled(entry.index);
        // Rows are written in the order of their keys, so the final state of a run comes before the
        // rows that belong to its end.
        for write in entry.writes {
            if let Key::Finished(id) = &write.key {
                self.check_final_state(id, write, entry)?;
            }
        }
        self.check_outgoing(entry)?;
        self.check_undos_of_entities(entry)?;
        self.check_ready_runs()?;
        self.check_capacities(entry)?;
        self.check_ends_of_parents(entry)?;
        self.check_buffered_signals(entry)?;
        self.check_acknowledged_change(entry)?;
        self.end_entry(entry);
        Ok(())
    }

    /// The group clock never goes back. It begins at the anchor of the first leader, and becomes the time of the
    /// proposer if that is later, or that to which a command moves it.
    fn check_clock(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        let proposed = match &entry.entry.body {
            Body::BecomeLeader(leader) if self.now == Timestamp::default() => leader.anchor,
            Body::BecomeLeader(_) => self.now,
            Body::Batch { proposed_at, .. } => *proposed_at,
        };
        let commands = entry.commands().iter().zip(&entry.applied.replies);
        let jumps = commands.filter_map(|(command, reply)| match (command, reply) {
            (Command::Leader(LeaderCommand::JumpClock(to)), Reply::Done) => Some(*to),
            _ => None,
        });
        let expected = jumps.fold(self.now.max(proposed), Timestamp::max);
        let mut clock = self.now;
        for write in entry.writes {
            if let (Key::Partition, Some(Row::Partition(group))) = (&write.key, &write.after) {
                require!(
                    group.clock >= clock,
                    "S26",
                    "the group clock went back from {clock} to {}",
                    group.clock
                );
                clock = group.clock;
            }
        }
        require!(
            clock == expected,
            "S26",
            "the group clock is {clock}, but should be {expected}"
        );
        self.now = self.now.max(proposed);
        Ok(())
    }

    /// Forgets what is only true during an entry.
    fn end_entry(&mut self, entry: &Observation<'_>) {
        for write in entry.writes {
            if let Some(Row::Partition(group)) = &write.after {
                self.now = group.clock; // it may have jumped
            }
        }
        if matches!(entry.entry.body, Body::BecomeLeader(_)) {
            self.epoch = Epoch(entry.index);
        }
        // An earlier command of the entry may have ended the lease, and then the result did not count.
        let is_certain = entry.commands().len() == 1;
        for fence in std::mem::take(&mut self.ended_leases) {
            let kind = self.leases.remove(&fence);
            let has_result = is_certain && self.attempts_with_result.contains(&fence);
            if let Some(kind) = kind.filter(|_| !has_result) {
                self.lost_leases.insert(fence, kind);
            }
        }
        let newest = self.new_leases.last().copied().unwrap_or_default();
        self.newest_fence = self.newest_fence.max(newest);
        self.record_cancels(entry);
        self.attempts_with_result.clear();
        self.reported_attempts.clear();
    }

    /// No run begins with the id of one that a person has deleted, until that id has expired.
    fn check_deleted_ids(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        for write in entry.writes {
            match (&write.key, &write.after) {
                (Key::Deleted(digest), Some(_)) => self.deleted.insert(digest.clone()),
                (Key::Deleted(digest), None) => self.deleted.remove(digest),
                _ => continue,
            };
        }
        for (id, _) in entry.new_generations().filter(|_| !self.deleted.is_empty()) {
            let is_deleted = self.deleted.contains(&digest_of(id.as_str()));
            require!(!is_deleted, "S3", "run {id} was deleted, and began again");
        }
        Ok(())
    }

    /// Records acknowledged cancels. From the next entry on, these runs get no new work.
    fn record_cancels(&mut self, entry: &Observation<'_>) {
        let created: BTreeSet<&RunId> = entry.new_generations().map(|(run, _)| run).collect();
        for (command, reply) in entry.client_commands() {
            let ClientCommand::ChangeRun(RunAction::Cancel, change) = command else {
                continue;
            };
            let id = (change.run.clone(), change.request.clone());
            if matches!(reply, Reply::Changed(_))
                && self.acknowledged_changes.insert(id)
                && let Some(run) = self.runs.get_mut(&change.run)
            {
                // If the run was created in the same entry, the cancel may belong to the generation
                // before it.
                run.is_cancelled |= !created.contains(&change.run);
                // Of an entity it cancels only one request, which may be over already.
                run.is_cancelled &= !self
                    .open_runs
                    .get(&change.run)
                    .is_some_and(|run| run.is_between_requests());
            }
        }
    }

    fn run_mut(&mut self, id: &RunId, generation: Generation) -> Option<&mut ObservedRun> {
        let run = self.runs.get_mut(id);
        run.filter(|run| run.generation == generation)
    }
}

/// A command that panicked may only mark its run, and change what depends on the status of the run.
fn check_savepoint(entry: &Observation<'_>) -> Result<(), Violation> {
    // The notice of the quarantine is written last, beginning with the run that gets it. `trouble` checks it.
    let begins_notice =
        |write: &Write| matches!(&write.key, Key::Run(id) if entry.adds_notice_to(id));
    for write in entry
        .writes
        .iter()
        .take_while(|write| !begins_notice(write))
    {
        match (&write.key, &write.before, &write.after) {
            (Key::Run(_), Some(Row::Run(before)), Some(Row::Run(after))) => {
                let mut expected = (**before).clone();
                expected.mode = after.mode.clone();
                expected.driver.end_lease();
                expected.worker_failures.forget_refusals();
                require!(
                    expected == **after && after.status() == Status::Quarantined,
                    "savepoint",
                    "a command that panicked changed more than the status of run {}",
                    after.id
                );
            }
            (Key::Partition | Key::Version(..) | Key::ByClass(..), _, _) => {}
            (Key::Limit(_), before, after) => {
                require!(
                    use_of_limit(before.as_ref()) == use_of_limit(after.as_ref()),
                    "savepoint",
                    "a command that panicked changed {:?}",
                    write.key
                );
            }
            _ => require!(
                false,
                "savepoint",
                "a command that panicked wrote {:?}",
                write.key
            ),
        }
    }
    Ok(())
}

/// The state of a limit, without the steps that wait for it. A run that is quarantined leaves the
/// queue of its limits, and a limit without a setting of its own is deleted if nothing waits for it.
fn use_of_limit(row: Option<&Row>) -> Option<(u64, u32, Option<Timestamp>)> {
    match row {
        Some(Row::Limit(limit)) if limit.own_spec().is_some() || limit.held > 0 => {
            Some((limit.tokens_milli, limit.held, limit.closed_until))
        }
        _ => None,
    }
}
