//! Invariants of replies: run ids, repeated commands, signals, and commands of deposed leaders.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_scheduler::{
    entry::{
        Advance, AnswerKind, AnswerWait, AttemptOutcome, Audited, Body, ChangeRun, ClientCommand,
        Command, CompleteStep, IfEnded, Operation, RestartPoint, RestartRun, RetryNow, RunAction,
        SaveValue, Start, StatedOutcome, StepResult, StepSelector,
    },
    ids::{Digest, Fence, Generation, Name, OperationNo, RequestId, RunId, SessionId},
    reply::{Advanced, Rejected, Reply, Reported, Status},
    rows::Row,
    time::Timestamp,
    values::step::SavedValue,
};

use super::{
    super::violation::{Violation, require},
    InvariantChecker, LeaseKind, Observation, ObservedOperation, ObservedRun, OperationRequest,
    results::check_accepted,
};

impl InvariantChecker {
    pub(super) fn check_replies(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        let Body::Batch { epoch, .. } = &entry.entry.body else {
            return Ok(());
        };
        if let Some(run) = entry.entity_begun_by_retry() {
            self.check_new_generation(&run.id, IfEnded::NewGeneration, run.generation, true)?;
            let observed = ObservedRun::new(run.digest, run.workflow.clone(), run.generation);
            self.runs.insert(run.id.clone(), observed);
        }
        let commands = entry.commands().iter().zip(&entry.applied.replies);
        for (number, (command, reply)) in commands.enumerate() {
            self.observe_children(entry, number)?;
            self.check_scheduled_start(entry, number)?;
            match command {
                Command::Leader(command) => {
                    let is_void = *epoch != self.epoch;
                    require!(
                        is_void == matches!(reply, Reply::WrongEpoch),
                        "S19",
                        "in epoch {}, a leader's command from epoch {epoch} got the reply {reply:?}: {command:?}",
                        self.epoch
                    );
                }
                Command::Client(command) | Command::Audited(Audited { command, .. }) => {
                    self.check_reply(command, reply, entry, number)?;
                }
            }
        }
        Ok(())
    }

    fn check_answer(&mut self, resolve: &AnswerWait) -> Result<(), Violation> {
        let answer = match &resolve.kind {
            None => resolve.payload.clone(),
            Some(AnswerKind::Failure { message, .. }) => format!("failure {message}").into(),
            Some(AnswerKind::Heartbeat) => return Ok(()),
        };
        let first = self.answers.entry(resolve.token);
        require!(
            *first.or_insert_with(|| answer.clone()) == answer,
            "S12",
            "two answers to the same token of run {} were accepted",
            resolve.run
        );
        Ok(())
    }

    /// Checks the reply to a command of a client or a worker.
    ///
    /// `number` is that of the command in its entry. The state before the command is known only for the first
    /// one.
    fn check_reply(
        &mut self,
        command: &ClientCommand,
        reply: &Reply,
        entry: &Observation<'_>,
        number: usize,
    ) -> Result<(), Violation> {
        let has_other_commands = entry.commands().len() > 1;
        match (command, reply) {
            (ClientCommand::Start(start), _) => {
                if entry.reuses_deleted_id(start, reply) {
                    self.runs.remove(&start.run);
                }
                self.check_start(start, reply, number == 0)?;
            }
            (ClientCommand::SendRequest(send), _) => {
                if let Some(start) = &send.start {
                    self.check_start(start, reply, number == 0)?;
                }
            }
            (ClientCommand::RestartRun(restart), _) => {
                self.check_restart(restart, reply, entry)?;
            }
            (ClientCommand::ChangeRun(RunAction::Cancel, change), Reply::Changed(_)) => {
                self.request_end(&change.run, Status::Cancelled);
            }
            (ClientCommand::ChangeRun(RunAction::Terminate, change), Reply::Changed(_)) => {
                self.request_end(&change.run, Status::Terminated);
            }
            (ClientCommand::Signal(signal), Reply::Changed(_)) => {
                let (name, id) = (&signal.name, &signal.id);
                self.record_signal(&signal.run, name, id, &signal.payload);
            }
            (ClientCommand::AnswerWait(resolve), Reply::Changed(_)) => {
                self.check_answer(resolve)?;
            }
            (
                ClientCommand::ChangeRun(
                    RunAction::Cancel | RunAction::Terminate | RunAction::Pause,
                    change,
                ),
                Reply::Rejected(Rejected::RunEnded { status, .. }),
            ) if number == 0 => self.check_late_change(change, *status)?,
            (
                ClientCommand::ChangeRun(RunAction::Resume, ChangeRun { run, .. })
                | ClientCommand::RetryNow(RetryNow { run, .. }),
                Reply::Changed(_),
            ) => self.resume(run, entry.index),
            (ClientCommand::CompleteStep(settle), Reply::Changed(_)) => {
                self.settled.push((number, settle.clone()));
                self.record_stated_output(settle);
            }
            (ClientCommand::SetLimit(set), Reply::LimitSet { .. }) => {
                let id = (set.name.clone(), set.request.clone());
                if self.acknowledged_limits.insert(id) {
                    self.set_limit(&set.name, set.spec, has_other_commands);
                    self.open_limit(&set.name);
                }
            }
            _ => self.check_reply_to_worker(command, reply, entry, number)?,
        }
        Ok(())
    }

    fn check_reply_to_worker(
        &mut self,
        command: &ClientCommand,
        reply: &Reply,
        entry: &Observation<'_>,
        number: usize,
    ) -> Result<(), Violation> {
        match (command, reply) {
            (ClientCommand::Advance(advance), Reply::Advanced(advanced)) => {
                self.check_advance(advance, advanced, entry, number)?;
            }
            (ClientCommand::Report(report), Reply::Reported(Reported::Accepted)) => {
                let result = &report.result;
                require!(
                    self.has_lease(result.fence) || self.is_last_attempt(&report.run, result),
                    "S6",
                    "a report with fence {} was accepted after another attempt had begun",
                    result.fence
                );
                self.check_report(report, &entry.rows_of(number))?;
                self.record_result(&report.run, result);
                self.record_failure(&report.run, result);
            }
            (ClientCommand::Progress(progress), Reply::Done) => {
                require!(
                    self.leases.contains_key(&progress.fence),
                    "S6",
                    "progress with fence {} was accepted after the end of its lease",
                    progress.fence
                );
                if let Some(operation) =
                    self.leased_step(&progress.run, progress.operation, progress.fence)
                {
                    operation.progress = Some(progress.progress.clone());
                }
            }
            (ClientCommand::SaveValue(save), Reply::Done) => self.record_saved_value(save)?,
            (ClientCommand::Attach(attach), Reply::Attached { session, .. })
                if attach.session.is_none() =>
            {
                self.check_new_session(*session)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Sessions are numbered together with fences, so a new one is greater than all fences before.
    fn check_new_session(&mut self, session: SessionId) -> Result<(), Violation> {
        let fence = Fence::from_wire(session.0);
        require!(
            fence > self.newest_fence,
            "S7",
            "the new session {session} is not greater than {}",
            self.newest_fence
        );
        self.new_leases.insert(fence);
        Ok(())
    }

    /// Applies the outcomes that people have set. An undo with an outcome is no longer necessary;
    /// the outcome of a step is in the journal.
    ///
    /// This comes after the journal rows of the entry, because they may contain the operation.
    pub(super) fn apply_settled(&mut self, index: u64) {
        for (number, settle) in std::mem::take(&mut self.settled) {
            let id = (settle.run.clone(), settle.request.clone());
            if self.acknowledged_changes.insert(id) {
                self.settle_undo(&settle, (index, number));
            }
        }
    }

    /// The number of a step selects its undo once the step has ended. An undo has no output. `position` is that of the
    /// command in the log.
    fn settle_undo(&mut self, settle: &CompleteStep, position: (u64, usize)) {
        let Some(run) = self.runs.get_mut(&settle.run) else {
            return;
        };
        let has_no_output =
            matches!(&settle.outcome, StatedOutcome::Done(output) if output.is_empty());
        for (number, operation) in &mut run.operations {
            let is_settled = match (&settle.step, &operation.request) {
                (StepSelector::Entry(entry), _) => {
                    let ended_at = operation
                        .outcome
                        .map(|(index, slot)| (index, slot as usize));
                    entry == number && has_no_output && ended_at != Some(position)
                }
                (StepSelector::Name(name), OperationRequest::Step(spec)) => {
                    spec.undo.as_ref() == Some(name)
                }
                (StepSelector::Name(_), _) => false,
            };
            operation.needs_undo &= !is_settled;
        }
    }

    /// A person has resumed or retried the run, so its steps may be repeated. Only a probe is still
    /// necessary.
    fn resume(&mut self, run: &RunId, index: u64) {
        if let Some(run) = self.runs.get_mut(run) {
            run.resumed_at = index;
            for operation in run.operations.values_mut() {
                operation.may_have_happened &= operation.has_probe();
                operation.retry_at = Timestamp(0);
            }
        }
    }

    /// A change that comes after the end of a run is refused with the final status.
    fn check_late_change(&self, change: &ChangeRun, status: Status) -> Result<(), Violation> {
        let ended = self.runs.get(&change.run).and_then(|run| run.ended);
        require!(
            ended == Some(status),
            "S2",
            "a change of run {} was refused because it ended as {status:?}, but it ended as {ended:?}",
            change.run
        );
        Ok(())
    }

    /// One run id is one run: another input never joins it, and a new generation begins only after
    /// the last one has ended.
    fn check_start(
        &mut self,
        start: &Start,
        reply: &Reply,
        is_first: bool,
    ) -> Result<(), Violation> {
        let Reply::Started {
            generation,
            created,
            ..
        } = reply
        else {
            return Ok(());
        };
        if *created {
            self.check_new_generation(&start.run, start.if_ended, *generation, is_first)?;
            self.allow_cancel_by(start);
            let run = ObservedRun::new(start.digest, start.workflow.clone(), *generation);
            self.runs.insert(start.run.clone(), run);
        } else if start.request.is_some() {
            return Ok(()); // this may repeat the start of an earlier generation
        } else {
            self.check_attached(start, *generation)?;
        }
        if let Some((name, signal, payload)) = &start.signal {
            self.record_signal(&start.run, name, signal, payload);
        }
        Ok(())
    }

    /// A restart begins the next generation with rows of the earlier one.
    fn check_restart(
        &mut self,
        restart: &RestartRun,
        reply: &Reply,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        let id = &restart.run;
        let Reply::Started {
            generation,
            created: true,
            ..
        } = *reply
        else {
            return Ok(());
        };
        let Some(earlier) = self.runs.remove(id) else {
            return Ok(());
        };
        let last = earlier.generation;
        require!(
            generation.0 == last.0 + 1,
            "S3",
            "run {id} was restarted as generation {generation} after generation {last}"
        );
        let mut writes = entry.writes.iter();
        let kept = writes.find_map(|write| match &write.after {
            Some(Row::Run(run)) if run.id == *id && run.generation == generation => Some((
                run.journal.next_seq.0,
                run.journal.next_operation,
                run.journal.folded.first_row.0,
            )),
            _ => None,
        });
        let (kept_rows, kept_below, fold_row) = kept.unwrap_or_default();
        let mut restarted = ObservedRun {
            kept_rows,
            kept_below,
            may_have_gaps: restart.from == RestartPoint::Failure || earlier.may_have_gaps,
            signals_taken: earlier.signals_taken,
            earlier_operations: earlier.operations,
            earlier_signals: earlier.buffered_signals,
            ..ObservedRun::new(earlier.digest, earlier.workflow, generation)
        };
        if let Some(fold) = earlier.last_fold.filter(|_| fold_row > 0) {
            // Everything up to the fold stays as it was, although most of its rows are gone.
            let later = restarted.earlier_operations.split_off(&fold);
            restarted.operations = std::mem::replace(&mut restarted.earlier_operations, later);
            restarted.last_fold = Some(fold);
            restarted.next_operation = fold.0 + 1;
            restarted.next_seq = fold_row + 1;
            restarted.first_row_after_fold = fold_row + 1;
        }
        self.runs.insert(id.clone(), restarted);
        Ok(())
    }

    pub(super) fn check_new_generation(
        &self,
        id: &RunId,
        if_ended: IfEnded,
        generation: Generation,
        is_first: bool,
    ) -> Result<(), Violation> {
        let run = self.runs.get(id);
        let last = run.map_or(Generation(0), |run| run.generation);
        require!(
            generation.0 == last.0 + 1,
            "S3",
            "generation {generation} of run {id} comes after generation {last}"
        );
        let did_nothing = run.is_some_and(|run| run.next_seq <= 1);
        let is_requested = [IfEnded::NewGeneration, IfEnded::RetryFailed].contains(&if_ended)
            || run.is_some_and(|run| run.is_entity() && run.ended == Some(Status::Completed));
        require!(
            last.0 == 0 || did_nothing || is_requested,
            "S3",
            "run {id} got a new generation without a request"
        );
        let has_ended = run.is_none_or(|run| run.ended.is_some());
        require!(
            has_ended || !is_first,
            "S3",
            "run {id} got a new generation before the last one had ended"
        );
        Ok(())
    }

    fn check_attached(&self, start: &Start, generation: Generation) -> Result<(), Violation> {
        let id = &start.run;
        let run = self.runs.get(id);
        let is_same =
            run.is_none_or(|run| run.digest == start.digest && run.workflow == start.workflow);
        require!(
            is_same || start.signal.is_some(),
            "S3",
            "a start with another input joined run {id}"
        );
        let current = run.map_or(Generation(0), |run| run.generation);
        require!(
            generation == current,
            "S3",
            "a start joined generation {generation} of run {id}, but generation {current} is the last one"
        );
        Ok(())
    }

    fn record_signal(&mut self, run: &RunId, name: &Name, id: &RequestId, payload: &Bytes) {
        if let Some(run) = self.runs.get_mut(run)
            && run.received_signals.insert((name.clone(), id.clone()))
        {
            let signals = run.buffered_signals.entry(name.clone()).or_default();
            signals.push_back(payload.clone());
        }
    }

    /// A repeated Advance gets the first reply, with those grants whose lease has not ended.
    fn check_advance(
        &mut self,
        advance: &Advance,
        advanced: &Advanced,
        entry: &Observation<'_>,
        number: usize,
    ) -> Result<(), Violation> {
        for grant in &advanced.grants {
            let fence = grant.fence;
            require!(
                self.has_lease(fence),
                "S9",
                "a reply has a grant with fence {fence}, whose lease has ended"
            );
        }
        let has_lease = self.has_lease(advance.fence);
        let Some(run) = self.runs.get_mut(&advance.run) else {
            return Ok(());
        };
        let last = run.last_advance.as_ref();
        let first =
            last.filter(|(fence, last)| *fence == advance.fence && last.number == advance.number);
        if let Some((_, first)) = first {
            let is_same =
                first.outcome == advanced.outcome && first.deliveries == advanced.deliveries;
            let mut grants = advanced.grants.iter();
            let has_no_new_grants = grants.all(|grant| first.grants.contains(grant));
            require!(
                is_same && has_no_new_grants,
                "S9",
                "Advance {} of run {} first got the reply {first:?}, and then {advanced:?}",
                advance.number,
                advance.run
            );
            return Ok(());
        }
        require!(
            has_lease,
            "S6",
            "an Advance with fence {} was accepted after the end of its lease",
            advance.fence
        );
        // A restart in the same entry keeps only a part of the journal.
        if entry.new_generations().all(|(id, _)| *id != advance.run) {
            check_accepted(run, advance, advanced, &entry.rows_of(number))?;
        }
        run.last_advance = Some((advance.fence, advanced.clone()));
        // A token is only accepted again if the wait that had it is deleted.
        for token in advance.operations.iter().filter_map(Operation::token) {
            self.answers.remove(&token);
        }
        for result in &advance.results {
            if self.has_lease(result.fence) {
                self.record_result(&advance.run, result);
                // An earlier command of the entry may have ended the lease.
                if number == 0 {
                    self.record_failure(&advance.run, result);
                }
            }
        }
        Ok(())
    }

    fn record_saved_value(&mut self, save: &SaveValue) -> Result<(), Violation> {
        require!(
            self.leases.contains_key(&save.fence),
            "S6",
            "a value with fence {} was saved after the end of its lease",
            save.fence
        );
        let Some(operation) = self.leased_step(&save.run, save.operation, save.fence) else {
            return Ok(());
        };
        let newest = operation
            .saved
            .as_ref()
            .map(|last| (last.fence, last.number));
        if newest < Some((save.fence, save.number)) {
            operation.saved = Some(SavedValue {
                value: save.value.clone(),
                fence: save.fence,
                number: save.number,
            });
        }
        Ok(())
    }

    /// The step that an attempt with this fence executes or probes. `None` if it is an undo.
    pub(super) fn leased_step(
        &mut self,
        run: &RunId,
        operation: OperationNo,
        fence: Fence,
    ) -> Option<&mut ObservedOperation> {
        let kind = self.leases.get(&fence)?;
        let is_of_step = matches!(kind, LeaseKind::Body(_) | LeaseKind::Probe(_));
        let run = self.runs.get_mut(run).filter(|_| is_of_step);
        run?.operations.get_mut(&operation)
    }

    /// Whether the lease existed at any time during the current entry.
    fn has_lease(&self, fence: Fence) -> bool {
        self.leases.contains_key(&fence) || self.new_leases.contains(&fence)
    }

    /// Whether the worker of this attempt was lost, and no other attempt has begun since.
    fn is_last_attempt(&self, run: &RunId, result: &StepResult) -> bool {
        let run = self.runs.get(run);
        let operation = run.and_then(|run| run.operations.get(&result.operation));
        match self.lost_leases.get(&result.fence) {
            Some(LeaseKind::Body(_) | LeaseKind::Probe(_)) => {
                operation.is_some_and(|operation| operation.newest_fence == result.fence)
            }
            Some(LeaseKind::Undo(_)) => true,
            Some(LeaseKind::Drive) | None => false,
        }
    }

    fn record_result(&mut self, run: &RunId, result: &StepResult) {
        let StepResult {
            operation,
            fence,
            outcome,
            ..
        } = result;
        self.reported_attempts.insert(*fence);
        if !matches!(outcome, AttemptOutcome::Stopped) {
            self.attempts_with_result.insert(*fence);
        }
        let late = self.lost_leases.remove(fence);
        let kind = self.leases.get(fence).copied().or(late);
        let run = self.runs.get_mut(run);
        let Some(operation) = run.and_then(|run| run.operations.get_mut(operation)) else {
            return;
        };
        operation.may_have_happened &= !matches!(late, Some(LeaseKind::Body(_)));
        if let AttemptOutcome::Done(output) = outcome {
            operation.outputs.push(output.clone());
            operation.has_read_key = result.has_read_key;
        }
        match (kind, outcome) {
            (Some(LeaseKind::Probe(_)), AttemptOutcome::Absent) => {
                (operation.may_have_happened, operation.needs_undo) = (false, false);
            }
            (Some(LeaseKind::Undo(_)), AttemptOutcome::Done(_)) => operation.needs_undo = false,
            _ => {}
        }
    }
}

impl ObservedRun {
    pub(super) fn new(digest: Digest, workflow: Name, generation: Generation) -> Self {
        Self {
            generation,
            digest,
            workflow,
            ended: None,
            is_cancelled: false,
            last_advance: None,
            next_seq: 0,
            last_fold: None,
            next_operation: 0,
            step_keys: BTreeSet::new(),
            operations: BTreeMap::new(),
            last_delivery: 0,
            drive: None,
            ending: None,
            received_signals: BTreeSet::new(),
            buffered_signals: BTreeMap::new(),
            signals_taken: 0,
            resumed_at: 0,
            kept_rows: 0,
            first_row_after_fold: 0,
            earlier_signals: BTreeMap::new(),
            kept_below: OperationNo(0),
            may_have_gaps: false,
            earlier_operations: BTreeMap::new(),
            parent: None,
            output: None,
            stated_outputs: Vec::new(),
            requested_ends: Vec::new(),
        }
    }
}
