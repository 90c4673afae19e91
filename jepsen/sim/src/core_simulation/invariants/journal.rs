//! Invariants of journals, final states and signals.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use holdfast_scheduler::{
    entry::{
        Audited, Body, ClientCommand, CollectExpiredRuns, Command, LeaderCommand, Operation,
        OperationKind, TimerSpec, Withdrawal,
    },
    ids::{Fence, Generation, OperationNo, RunId, Token},
    reply::{End, JournalRow, Outcome},
    rows::{Key, RetentionClass, Row},
    time::Timestamp,
    values::run::{FinishedRun, Run},
};

use super::{
    super::{
        coverage::Milestone,
        recording_rows::Write,
        violation::{Violation, require},
    },
    InvariantChecker, Observation, ObservedOperation, ObservedRun, OperationRequest,
    maps::{check_end_of_map, check_items, end_of_map_with},
    results::{check_cause, check_source},
};

impl InvariantChecker {
    pub(super) fn check_journal_row(
        &mut self,
        (id, generation): (&RunId, Generation),
        write: &Write,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        let Some(Row::Journal(row)) = &write.after else {
            return self.check_deleted_row(id, generation, &write.key, entry);
        };
        require!(
            write.before.is_none(),
            "S16",
            "{:?} was overwritten",
            write.key
        );
        let (now, answers, outputs) = (self.now, &self.answers, &self.outputs_of_runs);
        let run = self.runs.get_mut(id);
        let Some(run) = run.filter(|run| run.generation == generation) else {
            return Ok(());
        };
        require!(
            run.ended.is_none(),
            "S2",
            "the journal of {id} grew after the end of the run"
        );
        if row.seq.0 < run.first_row_after_fold {
            return Ok(());
        }
        require!(
            row.seq.0 == run.next_seq,
            "S16",
            "the journal of {id} has row {} in place of row {}",
            row.seq,
            run.next_seq
        );
        run.next_seq += 1;
        if row.seq.0 < run.kept_rows {
            return keep_row(run, id, row);
        }
        require!(
            row.at == now,
            "S26",
            "row {} of {id} has the time {}, but the group clock is {now}",
            row.seq,
            row.at
        );
        check_deliveries(run, id, row)?;
        let is_settled = !self.settled.is_empty();
        if let Some(items) = &row.items {
            check_items(run, id, items, row)?;
        }
        for (operation, outcome) in &row.outcomes {
            check_end_of_map(run, id, (*operation, outcome))?;
            if entry.outcome_at_once(id, row, *operation).is_some() {
                follow_taken(run, *operation, outcome);
            }
            check_source(run, id, (*operation, outcome), outputs)?;
            check_outcome(run, answers, id, (*operation, outcome), row)?;
            if !is_settled {
                check_undone(run, id, *operation)?;
            }
        }
        for operation in &row.operations {
            check_operation(run, id, operation, row)?;
        }
        Ok(())
    }

    fn check_deleted_row(
        &mut self,
        id: &RunId,
        generation: Generation,
        key: &Key,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        if self.is_history_of_entity(key) {
            self.reached.push(Milestone::HistoryCut);
            return Ok(());
        }
        // The journal may be deleted with everything else about an old generation. The next
        // generation may begin in the same entry.
        let is_over = |run: &ObservedRun| run.ended.is_some() || run.generation > generation;
        let may_be_deleted = self.runs.get(id).is_none_or(is_over)
            || entry.deletes_details_of(id)
            || self.has_folded(id, entry);
        require!(
            may_be_deleted,
            "S16",
            "{key:?} was deleted before the run ended"
        );
        Ok(())
    }

    /// Whether this journal row belongs to a request that an open entity has finished.
    fn is_history_of_entity(&self, key: &Key) -> bool {
        let Key::Journal(id, generation, seq) = key else {
            return false;
        };
        let run = self
            .open_runs
            .get(id)
            .filter(|run| run.generation == *generation);
        run.and_then(|run| run.entity.as_ref())
            .is_some_and(|entity| *seq < entity.first_row)
    }

    /// Whether a run has dropped a part of its journal. Rows that undos need stay until the run ends.
    fn has_folded(&self, id: &RunId, entry: &Observation<'_>) -> bool {
        let is_fold = |operation: &Operation| matches!(operation.kind, OperationKind::Fold(_));
        let folds = |command: &ClientCommand| match command {
            ClientCommand::Advance(advance) => {
                advance.run == *id && advance.operations.iter().any(is_fold)
            }
            _ => false,
        };
        let mut commands = entry.client_commands();
        let ends = |write: &Write| matches!(&write.key, Key::Finished(of) if of == id);
        let had_folded = self.runs.get(id).is_some_and(|run| run.last_fold.is_some());
        commands.any(|(command, _)| folds(command)) || (had_folded && entry.writes.iter().any(ends))
    }

    pub(super) fn check_final_state(
        &mut self,
        id: &RunId,
        write: &Write,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        let Some(Row::Finished(finished)) = &write.after else {
            return self.check_deleted_final_state(id, write, entry);
        };
        if let Some(Row::Finished(before)) = &write.before {
            let is_being_deleted = entry.has_delete() && has_fewer_starts(before, finished);
            if is_being_deleted
                || is_same_end(before, finished)
                || is_entity_kept_longer(before, finished)
                || has_dropped_undo(before, finished, entry)
                || is_adopted(before, finished, entry)
            {
                return Ok(());
            }
            let is_expired = entry.has_collect(|collect| has_expired(before, collect));
            let is_same = before.end.status() == finished.end.status()
                && (before.generation, before.digest) == (finished.generation, finished.digest)
                && before.ended == finished.ended;
            require!(
                is_expired && !before.forgotten && finished.forgotten && is_same,
                "S2",
                "the final state of run {id} was overwritten"
            );
            return Ok(());
        }
        let status = finished.end.status();
        let had_running_step = self.had_running_step(id, entry);
        let Some(run) = self.run_mut(id, finished.generation) else {
            return Ok(());
        };
        require!(
            run.ended.is_none(),
            "S2",
            "run {id} ended twice, as {:?} and as {status:?}",
            run.ended
        );
        run.ended = Some(status);
        run.buffered_signals.clear(); // They are deleted, even if a child is open again later.
        check_cause(run, finished)?;
        if matches!(finished.end, End::Terminated { .. }) {
            return Ok(());
        }
        require!(
            !had_running_step,
            "S2",
            "run {id} ended as {status:?} while a step was running"
        );
        let is_completed = matches!(finished.end, End::Completed(_));
        let ending = run.ending;
        let needs_undo = |operation: &ObservedOperation| {
            operation.needs_undo && (!is_completed || operation.was_withdrawn(ending))
        };
        let not_undone = run
            .operations
            .iter()
            .find(|(_, operation)| needs_undo(operation));
        if let Some((operation, _)) = not_undone {
            require!(
                false,
                "S23",
                "run {id} ended as {status:?}, but operation {operation} was not undone"
            );
        }
        Ok(())
    }

    fn check_deleted_final_state(
        &mut self,
        id: &RunId,
        write: &Write,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        // If a child completes and begins to undo its steps in one entry, its final state is written and deleted.
        if write.before.is_none() {
            if let Some(run) = self.runs.get_mut(id) {
                run.buffered_signals.clear();
            }
            return Ok(());
        }
        let is_replaced = entry.new_generations().any(|(run, _)| run == id);
        require!(
            is_replaced
                || entry.has_scheduled(id)
                || entry.deletes_run_id(write)
                || entry.reopened_children().any(|child| child.id == *id),
            "S2",
            "the final state of run {id} was deleted"
        );
        Ok(())
    }

    /// Whether the end of a run ended the lease of a step that no worker had reported.
    fn had_running_step(&self, id: &RunId, entry: &Observation<'_>) -> bool {
        let [command] = entry.commands() else {
            return false;
        };
        let can_end_runs = match command {
            Command::Client(command) | Command::Audited(Audited { command, .. }) => {
                matches!(
                    command,
                    ClientCommand::Advance(_) | ClientCommand::Report(_)
                )
            }
            Command::Leader(command) => matches!(command, LeaderCommand::FireDue { .. }),
        };
        let is_batch = matches!(entry.entry.body, Body::Batch { .. });
        let Some(run) = self.runs.get(id) else {
            return false;
        };
        let is_of_step = |fence: &Fence| {
            let mut operations = run.operations.values();
            operations.any(|operation| operation.newest_fence == *fence)
        };
        let ended = self.ended_leases.iter();
        let mut unreported = ended.filter(|fence| !self.reported_attempts.contains(fence));
        can_end_runs && is_batch && unreported.any(is_of_step)
    }

    /// The row of a run counts exactly the acknowledged signals that it has not received yet.
    pub(super) fn check_buffered_signals(&self, entry: &Observation<'_>) -> Result<(), Violation> {
        let mut checked = BTreeSet::new();
        for write in entry.writes.iter().rev() {
            if let Key::Run(id) = &write.key
                && checked.insert(id)
                && let Some(Row::Run(run)) = &write.after
            {
                self.check_buffered_signals_of(run)?;
            }
        }
        Ok(())
    }

    fn check_buffered_signals_of(&self, run: &Run) -> Result<(), Violation> {
        let observed = self.runs.get(&run.id);
        let Some(observed) = observed.filter(|observed| observed.generation == run.generation)
        else {
            return Ok(());
        };
        let expected: usize = observed.buffered_signals.values().map(VecDeque::len).sum();
        let counted = run.signals.buffered as usize;
        require!(
            expected == counted,
            "S12",
            "run {} has {expected} acknowledged signals that it has not received, but counts {counted}",
            run.id
        );
        Ok(())
    }
}

/// A step that takes the output of an earlier try also takes its undo. `tries` checks where the output comes from.
fn follow_taken(run: &mut ObservedRun, number: OperationNo, outcome: &Outcome) {
    if let (Some(operation), Outcome::Done(output)) = (run.operations.get_mut(&number), outcome) {
        operation.outputs.push(output.clone());
        operation.needs_undo = operation.has_undo();
    }
}

/// Deliveries are numbered without gaps in each drive, and a run does not end before its workflow
/// function has seen all of them.
fn check_deliveries(run: &mut ObservedRun, id: &RunId, row: &JournalRow) -> Result<(), Violation> {
    if let Some(number) = row.delivery {
        let last = run.last_delivery;
        require!(
            number.0 == last + 1,
            "S24",
            "delivery {number} of run {id} comes after delivery {last}"
        );
        run.last_delivery = number.0;
    }
    let is_end = |operation: &Operation| {
        matches!(
            operation.kind,
            OperationKind::Complete(_) | OperationKind::Commit(_) | OperationKind::Fail { .. }
        )
    };
    if let Some(seen) = row.seen
        && row.operations.iter().any(is_end)
    {
        require!(
            run.last_delivery <= seen.0,
            "S24",
            "run {id} ended after its function had seen {seen} of {} deliveries",
            run.last_delivery
        );
        run.ending = Some(row.position);
    }
    Ok(())
}

/// Each operation has one outcome, no timer and no timeout is early, and a wait gets the first signal
/// or the answer to its token.
fn check_outcome(
    run: &mut ObservedRun,
    answers: &BTreeMap<Token, Bytes>,
    id: &RunId,
    (number, outcome): (OperationNo, &Outcome),
    row: &JournalRow,
) -> Result<(), Violation> {
    use OperationRequest::{Child, Map, Other, Receive, Step, Timer, UndoTo, Wait};
    let Some(operation) = run.operations.get_mut(&number) else {
        require!(
            false,
            "S4",
            "run {id} got an outcome of operation {number}, which does not exist"
        );
        return Ok(());
    };
    // A receive continues after a request that its function cannot read. The model of requests follows that.
    require!(
        operation.outcome.is_none() || matches!(operation.request, Receive(_)),
        "S5a",
        "run {id} got a second outcome of operation {number}"
    );
    operation.outcome = Some(row.position);
    operation.is_done |= matches!(outcome, Outcome::Done(_));
    let is_early = |due: Timestamp| row.at < due;
    match (&operation.request, outcome) {
        (Timer(due), Outcome::Fired) => {
            require!(
                !is_early(*due),
                "S13",
                "timer {number} of run {id} fired at {}, but is due at {due}",
                row.at
            );
        }
        (Wait(_, Some(due), _) | Receive(Some(due)), Outcome::TimedOut) => {
            require!(
                !is_early(*due),
                "S13",
                "wait {number} of run {id} timed out at {}, but is due at {due}",
                row.at
            );
        }
        (Wait(_, _, Some(token)), Outcome::Done(payload)) if answers.contains_key(token) => {
            require!(
                answers[token] == *payload,
                "S12",
                "wait {number} of run {id} got another answer than its token"
            );
        }
        (Wait(name, ..), Outcome::Done(payload)) => {
            let signals = run.buffered_signals.get_mut(name);
            let first = signals.and_then(VecDeque::pop_front);
            require!(
                first.as_ref() == Some(payload),
                "S12",
                "run {id} did not get the oldest signal {name}"
            );
            operation.received = Some((run.signals_taken, payload.clone()));
            run.signals_taken += 1;
        }
        (Step(_) | Child(_) | Map(..) | Wait(..), _)
        | (Receive(_), Outcome::Request { .. })
        | (UndoTo(_), Outcome::Done(_)) => {}
        (Timer(_) | Receive(_) | UndoTo(_) | Other, other) => {
            require!(
                false,
                "S4",
                "operation {number} of run {id} has the impossible outcome {other:?}"
            );
        }
    }
    Ok(())
}

/// A function that undoes steps continues only after the last undo.
fn check_undone(run: &ObservedRun, id: &RunId, number: OperationNo) -> Result<(), Violation> {
    let Some(OperationRequest::UndoTo(mark)) =
        run.operations.get(&number).map(|undo| &undo.request)
    else {
        return Ok(());
    };
    let mut undone = run.operations.range(*mark..number);
    let left = undone.find(|(_, operation)| operation.needs_undo);
    require!(
        left.is_none(),
        "S23",
        "run {id} continued after undo request {number}, but not all of its steps were undone"
    );
    Ok(())
}

/// Takes over a row with which a restart has begun the generation. No undo of its steps may have
/// begun, because the workflow function will use their results.
fn keep_row(run: &mut ObservedRun, id: &RunId, row: &JournalRow) -> Result<(), Violation> {
    for operation in &row.operations {
        let number = operation.number;
        if run.may_have_gaps {
            run.next_operation = run.next_operation.max(number.0);
        }
        let earlier = run.earlier_operations.remove(&number);
        let has_begun_undo = |earlier: &ObservedOperation| {
            // A loop keeps a failure that an earlier round has dealt with.
            let is_unused = (earlier.outcome.is_some() && !earlier.is_done)
                || earlier.withdrawn_by.is_some_and(|by| by < run.kept_below);
            earlier.undo_attempts > 0 && (earlier.needs_undo || !is_unused)
        };
        require!(
            !earlier.as_ref().is_some_and(has_begun_undo),
            "S23",
            "a restart of run {id} has kept operation {number}, whose undo has begun"
        );
        check_operation(run, id, operation, row)?;
        if let (Some(earlier), Some(kept)) = (earlier, run.operations.get_mut(&number)) {
            (kept.attempts, kept.needs_undo) = (earlier.attempts, earlier.needs_undo);
            kept.newest_fence = earlier.newest_fence;
            kept.received = earlier.received;
            kept.key = earlier.key;
            let given_back_by = earlier.given_back_by;
            kept.given_back_by = given_back_by.filter(|by| *by < run.kept_below);
        }
    }
    // A map may go on with the outputs that it has.
    let items = row.items.iter().flat_map(|items| &items.outcomes);
    for (item, _) in items.clone() {
        run.operations
            .insert(*item, ObservedOperation::new(OperationRequest::Other));
    }
    for (number, outcome) in row.outcomes.iter().chain(items) {
        if let Some(operation) = run.operations.get_mut(number) {
            operation.outcome = Some(row.position);
            operation.is_done |= matches!(outcome, Outcome::Done(_));
            if let (OperationRequest::Wait(name, ..), Outcome::Done(payload), None) =
                (&operation.request, outcome, &operation.received)
                && let Some(signals) = run.earlier_signals.get_mut(name)
                && signals.front() == Some(payload)
            {
                operation.received = signals
                    .pop_front()
                    .map(|signal| (run.signals_taken, signal));
                run.signals_taken += 1;
            }
        }
    }
    Ok(())
}

/// Notes what a function has withdrawn. Signals that the waits had received are buffered again,
/// except in a row that a restart has kept.
fn withdraw(run: &mut ObservedRun, by: OperationNo, withdrawal: &Withdrawal, row: &JournalRow) {
    for number in &withdrawal.operations {
        let is_item = end_of_map_with(run, *number).is_some(); // only whole maps are withdrawn
        if let Some(operation) = run.operations.get_mut(number).filter(|_| !is_item) {
            operation.withdrawn_by.get_or_insert(by);
        }
    }
    let mut given_back = Vec::new();
    let last_fold = run.last_fold;
    let since_fold = |wait: &&OperationNo| last_fold.is_none_or(|fold| **wait > fold);
    for number in withdrawal.waits.iter().filter(since_fold) {
        let wait = run.operations.get_mut(number);
        if let Some(wait) = wait.filter(|wait| wait.given_back_by.is_none())
            && let (Some(received), OperationRequest::Wait(name, ..)) =
                (&wait.received, &wait.request)
        {
            given_back.push((received.clone(), name.clone()));
            wait.given_back_by = Some(by);
        }
    }
    if row.seq.0 < run.kept_rows {
        return;
    }
    given_back.sort();
    for ((_, payload), name) in given_back.into_iter().rev() {
        let signals = run.buffered_signals.entry(name).or_default();
        signals.push_front(payload);
    }
}

/// Operations are numbered without gaps, except for the items of maps, and each has its own key.
fn check_operation(
    run: &mut ObservedRun,
    id: &RunId,
    operation: &Operation,
    row: &JournalRow,
) -> Result<(), Violation> {
    require!(
        operation.number.0 == run.next_operation,
        "S25",
        "run {id} has operation {} in place of operation {}",
        operation.number,
        run.next_operation
    );
    run.next_operation += 1;
    if let OperationKind::Fold(_) = &operation.kind {
        run.last_fold = Some(operation.number);
    }
    if let OperationKind::Complete(output) = &operation.kind {
        run.output = Some(output.clone());
    }
    if let OperationKind::Map(spec) = &operation.kind {
        run.next_operation += spec.items;
    }
    if let OperationKind::Handle(_) = &operation.kind {
        run.step_keys.clear(); // a resumed handler begins again without a commit
    }
    require!(
        run.step_keys.insert(operation.key.clone()),
        "S25",
        "run {id} uses key {} twice",
        operation.key
    );
    if let OperationKind::Commit(_) = &operation.kind {
        run.step_keys.clear();
    }
    if let OperationKind::Withdraw(withdrawal) = &operation.kind {
        withdraw(run, operation.number, withdrawal, row);
    }
    if let OperationKind::UndoTo(mark) = &operation.kind {
        // The items of a map that began before the mark continue.
        let first = end_of_map_with(run, *mark).unwrap_or(*mark);
        for (_, undone) in run.operations.range_mut(first..operation.number) {
            undone.withdrawn_by.get_or_insert(operation.number);
            undone.is_undo_requested = true;
        }
    }
    let observed = run.operations.entry(operation.number);
    observed
        .or_insert_with(|| ObservedOperation::new(OperationRequest::Other))
        .set_request(request_of(operation, row));
    Ok(())
}

fn request_of(operation: &Operation, row: &JournalRow) -> OperationRequest {
    match &operation.kind {
        OperationKind::Step(spec) => OperationRequest::Step(Box::new(spec.clone())),
        OperationKind::Child(spec) => OperationRequest::Child(spec.run.clone()),
        OperationKind::Map(spec) => OperationRequest::Map(spec.items, spec.enough),
        OperationKind::Timer(TimerSpec::After(delay)) => {
            OperationRequest::Timer(row.at.after(*delay))
        }
        OperationKind::Timer(TimerSpec::At(at)) => OperationRequest::Timer(*at),
        OperationKind::Wait {
            signal,
            timeout,
            token,
            ..
        } => {
            let due = timeout.map(|timeout| row.at.after(timeout));
            OperationRequest::Wait(signal.clone(), due, *token)
        }
        OperationKind::Receive { timeout, .. } => {
            OperationRequest::Receive(timeout.map(|timeout| row.at.after(timeout)))
        }
        OperationKind::Record(_)
        | OperationKind::Publish { .. }
        | OperationKind::Reply { .. }
        | OperationKind::Emit { .. }
        | OperationKind::SetAttribute { .. }
        | OperationKind::Withdraw(_)
        | OperationKind::Fold(_)
        | OperationKind::Complete(_)
        | OperationKind::Handle(_)
        | OperationKind::Commit(_)
        | OperationKind::Fail { .. } => OperationRequest::Other,
        OperationKind::UndoTo(mark) => OperationRequest::UndoTo(*mark),
    }
}

fn has_expired(run: &FinishedRun, collect: &CollectExpiredRuns) -> bool {
    let class = match run.end {
        // An entity is kept like a failed run, for the IDs of its requests.
        End::Completed(_) if run.entity_state.is_none() => RetentionClass::Completed,
        _ => RetentionClass::Failed,
    };
    run.ended_steadily() < collect.cutoff(class, &run.workflow)
}

/// Whether an ended run has only forgotten merged starts, with which a deletion that needs several commands begins.
fn has_fewer_starts(before: &FinishedRun, after: &FinishedRun) -> bool {
    let rest = FinishedRun {
        merged_starts: after.merged_starts,
        ..before.clone()
    };
    after.merged_starts < before.merged_starts && rest == *after
}

/// Whether a terminated run has only learned that a request needs no undo after a restart.
fn has_dropped_undo(before: &FinishedRun, after: &FinishedRun, entry: &Observation<'_>) -> bool {
    let mut rest = before.clone();
    if let (Some(data), Some(left)) = (&mut rest.restart, &after.restart) {
        data.undos
            .retain(|undo| !undo.is_request || left.undos.contains(undo));
    }
    let mut commands = entry.client_commands();
    commands.any(|(command, _)| matches!(command, ClientCommand::SettleOutgoing(_)))
        && rest == *after
}

/// Whether a completed child has only become that of an operation of a second try, which takes its output.
fn is_adopted(before: &FinishedRun, after: &FinishedRun, entry: &Observation<'_>) -> bool {
    let adopted = FinishedRun {
        parent_run: after.parent_run.clone(),
        kept_for_parent: after.kept_for_parent,
        ..before.clone()
    };
    let mut operations = entry
        .new_journal_rows()
        .flat_map(|(_, _, row)| &row.operations);
    matches!(before.end, End::Completed(_))
        && adopted == *after
        && operations.any(|operation| matches!(&operation.kind, OperationKind::Child(spec) if spec.run == after.id))
}

/// Whether an ended run differs only as it may: the data of its parent was deleted, or its function has requested
/// something after the cancellation.
fn is_same_end(before: &FinishedRun, after: &FinishedRun) -> bool {
    let released = FinishedRun {
        kept_for_parent: false,
        ..before.clone()
    };
    let warned = FinishedRun {
        warnings: after.warnings.clone(),
        ..before.clone()
    };
    (before.kept_for_parent && released == *after) || warned == *after
}

fn is_entity_kept_longer(before: &FinishedRun, after: &FinishedRun) -> bool {
    let kept = FinishedRun {
        kept_longer: after.kept_longer,
        ..before.clone()
    };
    before.entity_state.is_some() && before.kept_longer < after.kept_longer && kept == *after
}
