//! `ApplyContext`: one log entry while it is applied, with its rows, clock, fences, effects and savepoints.
//!
//! The writes of a command are held back until it has succeeded. A command that panics leaves
//! nothing but a mark on its run. Index rows, memory indexes and counters are derived from the runs
//! that a command changed, so no command can forget them.

use std::{
    cmp::Reverse,
    ops::Bound,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use crate::{
    commands::second_tries,
    commands::{requests::open_requests, starts::open_input, waits::signal},
    effect::{Effect, Needs},
    entry::{Requester, Work},
    ids::{
        BatchPlace, FeatureLevel, Fence, LimitName, LogIndex, Name, RunId, Seq, SessionId, Slot,
        Ticket,
    },
    index_rows, levels,
    memory_indexes::MemoryIndexes,
    pending_rows::PendingRows,
    reply::{End, Reply},
    rows::{Fault, Key, KeyRange, ReadRows, Row, Rows, TypedRows},
    serial_queue,
    time::{Millis, Timestamp},
    trouble,
    values::{
        ended_runs::{EndedRuns, minute_of_day},
        limit::Limit,
        loss::Loss,
        reason::Reason,
        run::{FinishedRun, LastFold, Mode, PartitionRow, RestartData, Run, Session},
    },
};

pub struct ApplyContext<'a, R: Rows> {
    rows: &'a mut R,
    indexes: &'a mut MemoryIndexes,
    pub log_index: LogIndex,
    /// The position of the current command in the entry.
    pub slot: Slot,
    /// The group clock.
    pub now: Timestamp,
    /// The group clock without its jumps, for the age of what is deleted or forgotten.
    pub steady_now: Timestamp,
    /// The feature level of the partition.
    pub level: FeatureLevel,
    /// Who sent the current command, if the client has an API key or a certificate.
    pub requester: Option<Requester>,
    /// Whether a savepoint has written rows since this was set to false. Those that remember a call do not
    /// count.
    pub has_written: bool,
    /// The losses of the current command that are worth a notice of trouble.
    pub new_losses: Vec<(RunId, Loss)>,
    incarnation: u8,
    fences_minted: u32,
    tickets_issued: u32,
    places_issued: u32,
    /// What the current command has written.
    pending: PendingRows,
    /// The effects of all commands, including the current one.
    effects: Vec<Effect>,
}

impl<'a, R: Rows> ApplyContext<'a, R> {
    pub fn begin_entry(
        rows: &'a mut R,
        indexes: &'a mut MemoryIndexes,
        log_index: LogIndex,
        partition: &PartitionRow,
    ) -> Self {
        Self {
            rows,
            indexes,
            log_index,
            slot: Slot(0),
            now: partition.clock,
            steady_now: partition.steady_clock(),
            level: partition.level,
            requester: None,
            has_written: false,
            new_losses: Vec::new(),
            incarnation: partition.incarnation,
            fences_minted: 0,
            tickets_issued: 0,
            places_issued: 0,
            pending: PendingRows::default(),
            effects: Vec::new(),
        }
    }

    /// Makes room for the effects of this many commands.
    pub fn expect_commands(&mut self, count: usize) {
        const EFFECTS_PER_COMMAND: usize = 4;
        self.effects.reserve(count * EFFECTS_PER_COMMAND);
    }

    /// The indexes as they were before the current command.
    pub fn indexes(&self) -> &MemoryIndexes {
        self.indexes
    }

    /// Returns the effects of all commands, in order.
    pub fn finish_entry(self) -> Vec<Effect> {
        debug_assert!(
            self.pending.is_empty(),
            "a command wrote rows outside of a savepoint"
        );
        self.effects
    }

    /// Executes a command on one run. If the command panics, the run is quarantined.
    pub fn with_run_savepoint(
        &mut self,
        run: &RunId,
        command: impl FnOnce(&mut Self) -> Result<Reply, Fault>,
    ) -> Result<Reply, Fault> {
        let reply = self.with_savepoint(command)?;
        if matches!(reply, Reply::Quarantined) {
            self.quarantine_run(run)?;
        }
        Ok(reply)
    }

    /// Executes a command. Its writes and effects count only if it returns a reply without a panic.
    pub fn with_savepoint(
        &mut self,
        command: impl FnOnce(&mut Self) -> Result<Reply, Fault>,
    ) -> Result<Reply, Fault> {
        let (fences_minted, tickets_issued) = (self.fences_minted, self.tickets_issued);
        let earlier_effects = self.effects.len();
        let result = catch_unwind(AssertUnwindSafe(|| {
            let reply = command(self)?;
            if matches!(reply, Reply::Rejected(_)) {
                assert!(
                    self.pending.is_empty(),
                    "a command was rejected after it wrote rows"
                );
            }
            Ok((reply, index_rows::derive(self)?))
        }));
        match result {
            Ok(Ok((reply, changes))) => {
                self.commit(&changes);
                trouble::report(self, &changes)?;
                Ok(reply)
            }
            Ok(Err(fault)) => Err(fault),
            Err(_) => {
                self.pending.clear();
                self.new_losses.clear();
                self.effects.truncate(earlier_effects);
                (self.fences_minted, self.tickets_issued) = (fences_minted, tickets_issued);
                Ok(Reply::Quarantined)
            }
        }
    }

    /// The evidence does not contain the text of the panic, which may differ between replicas.
    fn quarantine_run(&mut self, id: &RunId) -> Result<(), Fault> {
        if let Some(run) = self.run(id)? {
            let mut run = Arc::unwrap_or_clone(run);
            let (log_index, slot) = (self.log_index.0, self.slot.0);
            self.quarantine(&mut run, Reason::BrokenRule { log_index, slot });
            self.store_run(run);
            let changes = index_rows::derive(self)?;
            self.commit(&changes);
            trouble::report(self, &changes)?;
        }
        Ok(())
    }

    /// Quarantines a run whose driver does not know the reason. The driver has to stop its steps, because a person may
    /// resume or cancel the run at any time.
    pub fn quarantine(&mut self, run: &mut Run, evidence: Reason) {
        if let Some(drive) = run.driver.lease {
            self.emit(Effect::Stop {
                work: Work::Run(run.id.clone()),
                session: drive.session,
                fence: drive.fence,
                why: "the run was quarantined",
            });
        }
        run.quarantine(evidence);
    }

    /// Stores what the current command wrote, and updates the memory indexes.
    fn commit(&mut self, changes: &[RunChange]) {
        for RunChange { before, after, .. } in changes {
            self.indexes
                .update(before.as_deref(), after.as_deref(), &mut self.effects);
        }
        let is_change = |key: &Key| {
            !matches!(
                key,
                Key::Call(..)
                    | Key::CallNumbers(_)
                    | Key::NumberedCall(..)
                    | Key::ClusterCall(..)
                    | Key::ClusterCallCount(..)
            )
        };
        for (key, row) in self.pending.take_all() {
            self.has_written |= is_change(&key);
            self.indexes.registry.update(&key, row.as_ref());
            match row {
                Some(row) => self.rows.put(key, row),
                None => self.rows.delete(key),
            }
        }
    }

    /// The sessions after what the current command has changed, the oldest first. No row is read.
    pub fn sessions(&self) -> Vec<&Session> {
        let stored = self.indexes.registry.sessions().map(Arc::as_ref);
        let mut sessions: Vec<&Session> = self.with_changed_sessions(stored).collect();
        sessions.sort_by_key(|session| session.id);
        sessions
    }

    /// Those of them that can take such work, in no particular order.
    pub fn sessions_for<'s>(&'s self, needs: &'s Needs) -> impl Iterator<Item = &'s Session> {
        self.with_changed_sessions(self.indexes.registry.serving(needs))
            .filter(|session| session.can_take(needs))
    }

    pub fn has_worker_for(&self, needs: &Needs) -> bool {
        self.sessions_for(needs).next().is_some()
    }

    fn with_changed_sessions<'s>(
        &'s self,
        stored: impl Iterator<Item = &'s Session>,
    ) -> impl Iterator<Item = &'s Session> {
        const FIRST: &Key = &Key::Session(SessionId(0));
        let changed = self
            .pending
            .range(Bound::Included(FIRST))
            .take_while(|(key, _)| matches!(key, Key::Session(_)))
            .filter_map(|(_, row)| match row {
                Some(Row::Session(session)) => Some(session.as_ref()),
                _ => None,
            });
        let is_unchanged =
            |session: &&Session| self.pending.get(&Key::Session(session.id)).is_none();
        changed.chain(stored.filter(is_unchanged))
    }

    /// Whether the run was open before the current command.
    pub fn was_open(&self, id: &RunId) -> Result<bool, Fault> {
        Ok(self.rows.run(id)?.is_some())
    }

    /// The runs that the current command has changed.
    pub fn changed_runs(&self) -> Result<Vec<RunChange>, Fault> {
        let mut changes = Vec::new();
        for (key, row) in self.pending.range(Bound::Unbounded) {
            if let Key::Run(id) = key {
                let after = match row {
                    Some(Row::Run(run)) => Some(run.clone()),
                    _ => None,
                };
                changes.push(RunChange {
                    id: id.clone(),
                    before: self.rows.run(id)?,
                    after,
                });
            }
        }
        Ok(changes)
    }

    /// Mints a fence that is larger than all earlier ones.
    pub fn next_fence(&mut self) -> Fence {
        let number =
            u16::try_from(self.fences_minted).expect("512 commands of 128 grants fit 16 bits");
        self.fences_minted += 1;
        Fence::mint(self.incarnation, self.log_index, number)
    }

    /// Grows whenever log entries were lost.
    pub fn incarnation(&self) -> u32 {
        self.incarnation.into()
    }

    /// Whether no log entries were lost since the lease with this fence was granted.
    pub fn knows_leases_since(&self, fence: Fence) -> bool {
        fence.incarnation() == self.incarnation
    }

    /// Issues the last place in a queue.
    pub fn next_ticket(&mut self) -> Ticket {
        let ticket = (self.log_index.0, self.tickets_issued);
        self.tickets_issued += 1;
        ticket
    }

    /// Issues a place that comes after those of all earlier batches.
    pub fn next_place(&mut self) -> BatchPlace {
        let number =
            u16::try_from(self.places_issued).expect("512 commands of 128 operations fit 16 bits");
        self.places_issued += 1;
        BatchPlace::mint(self.incarnation, self.log_index, number)
    }

    pub fn emit(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    pub fn put(&mut self, key: Key, row: Row) {
        self.pending.insert(key, Some(row));
    }

    pub fn delete(&mut self, key: Key) {
        self.pending.insert(key, None);
    }

    pub fn delete_range(&mut self, range: &KeyRange) -> Result<(), Fault> {
        let mut keys = Vec::new();
        self.scan(range, &mut |key, _| {
            keys.push(key);
            true
        })?;
        for key in keys {
            self.delete(key);
        }
        Ok(())
    }

    pub fn store_run(&mut self, run: impl Into<Arc<Run>>) {
        let mut run = run.into();
        debug_assert!(
            run.driver.lease.is_none() || !matches!(run.mode, Mode::Quarantined { .. }),
            "a quarantined run has a driver"
        );
        debug_assert!(
            run.undos.is_sorted_by_key(|undo| undo.operation),
            "undos are out of order"
        );
        if self.level >= levels::RETRYING_INDEX && run.has_outdated_marks() {
            Arc::make_mut(&mut run).mark_failing(self.now);
        }
        if self.level < levels::FACTS_IN_ROWS && run.is_paused_or_quarantined() {
            Arc::make_mut(&mut run).store_reason_at(self.level);
        }
        self.put(Key::Run(run.id.clone()), Row::Run(run));
    }

    /// Deletes the limit's row if it holds nothing worth keeping.
    pub fn store_limit(&mut self, name: LimitName, limit: Limit) {
        if limit.can_be_deleted(self.now) {
            self.delete(Key::Limit(name));
        } else {
            self.put(Key::Limit(name), Row::Limit(limit));
        }
    }

    /// Replaces the row of an open run by that of a finished one. This can change the row of the
    /// next run with the same serial key.
    pub fn finish_run(&mut self, mut run: Run, end: End) -> Result<(), Fault> {
        assert!(
            !run.has_leased_step(),
            "run {} ends while a step is leased",
            run.id
        );
        debug_assert_eq!(run.children.open, 0, "a run ends before its children");
        for mut map in std::mem::take(&mut run.maps) {
            if let Some(items) = map.take_outcomes() {
                self.append_journal(&mut run, |row| row.items = Some(items));
            }
        }
        open_input::close(self, &mut run)?;
        signal::delete_unread(self, &mut run)?;
        open_requests::settle_at_end(self, &mut run, end.status())?;
        if matches!(end, End::Completed(_)) {
            second_tries::finish_run(self, &mut run)?;
        }
        self.delete(Key::Run(run.id.clone()));
        serial_queue::begin_next(self, &run)?;
        self.count_end(&run.workflow, &end)?;
        self.store_finished(run, end);
        Ok(())
    }

    fn store_finished(&mut self, run: Run, end: End) {
        let kept_for_parent =
            self.level >= levels::COMPLETED_CHILDREN_UNDONE && run.is_undone_with_parent(&end);
        let has_function = run.entity.is_none();
        let is_whole = has_function && run.journal.folded.first_row == Seq(0);
        let keeps_fold = has_function
            && !is_whole
            && !matches!(end, End::Completed(_))
            && self.level >= levels::RESTARTS_FROM_FOLD;
        if kept_for_parent {
            self.keep_for_parent(&run);
        } else if !keeps_fold || run.undos.is_empty() {
            for seq in &run.journal.folded.kept_rows {
                self.delete(Key::Journal(run.id.clone(), run.generation, *seq));
            }
        }
        // A run that began below level `TIMEOUT_REMEMBERED` only remembers when it times out.
        let since_start = |due: Timestamp| due.since(run.started);
        let timeout = run
            .time_limit
            .timeout
            .or(run.time_limit.due.map(since_start));

        let failed_step = run.failed_step(&end).cloned();
        let restart = RestartData {
            undos: run.undos,
            kept: run.inherited.kept.clone(),
            unanswered: run.inherited.unanswered.clone(),
            protocol: run.journal.protocol,
            keyed_steps: run.tries.keyed_steps.clone(),
            fold: keeps_fold.then(|| LastFold {
                journal: run.journal.folded.clone(),
                has_undoable_children: run.children.has_undoable,
            }),
        };
        let (driver, recent) = (run.driver.into_fields(), run.recent.into_fields());
        let finished = FinishedRun {
            id: run.id.clone(),
            generation: run.generation,
            workflow: run.workflow,
            version: run.version,
            digest: run.digest,
            value_digest: run.value_digest,
            started: run.started,
            timeout: timeout.filter(|_| self.level >= levels::TIMEOUT_REMEMBERED),
            ended: self.now,
            jumped: self.now.since(self.steady_now),
            kept_longer: Millis(0),
            end,
            failed_step,
            failed_function: run.step_failures.function.clone(),
            journal_rows: run.journal.next_seq,
            failure_rows: run.step_failures.rows,
            // After a newer lease, not even a repeat of the old Advance gets its reply.
            last_advance: driver
                .last_advance
                .filter(|last| driver.newest_fence == Some(last.fence)),
            reports: recent.reports,
            answers: recent.answers,
            attributes: run.attributes,
            warnings: run.warnings,
            parent_span: run.parent_span,
            parent_run: run.parent_run,
            restart: ((is_whole || keeps_fold) && self.level >= levels::RESTARTS)
                .then_some(restart),
            order: run.order,
            merged_starts: run.merged_starts,
            kept_for_parent,
            forgotten: false,
            entity_state: run.entity.map(|entity| entity.state),
            key_owner: run.tries.key_owner.clone(),
        };
        self.put(Key::Finished(run.id), Row::Finished(Arc::new(finished)));
    }

    fn count_end(&mut self, workflow: &Name, end: &End) -> Result<(), Fault> {
        if self.level >= levels::ENDED_RUNS_COUNTED {
            let minute = minute_of_day(self.now);
            let runs = EndedRuns::with_end(self.ended_runs(minute, workflow)?, end, self.now);
            self.put(
                Key::EndedRuns(minute, workflow.clone()),
                Row::EndedRuns(runs),
            );
        }
        Ok(())
    }

    /// Keeps what a completed child needs to undo its steps.
    pub fn keep_for_parent(&mut self, child: &Run) {
        let Some(link) = &child.parent_run else {
            return;
        };
        let key = Key::UndoableChild(link.run.clone(), link.generation, Reverse(link.operation));
        let mut child = child.clone();
        child.signals.forget_buffered(); // the signals are deleted
        self.put(key, Row::UndoableChild(Arc::new(child)));
    }
}

/// The row of an open run before and after a command.
#[derive(Debug)]
pub struct RunChange {
    pub id: RunId,
    /// `None` if the command started the run.
    pub before: Option<Arc<Run>>,
    /// `None` if the command ended the run.
    pub after: Option<Arc<Run>>,
}

/// Reads include what the current command has written.
impl<R: Rows> ReadRows for ApplyContext<'_, R> {
    fn get(&self, key: &Key) -> Result<Option<Row>, Fault> {
        match self.pending.get(key) {
            Some(row) => Ok(row.clone()),
            None => self.rows.get(key),
        }
    }

    /// Merges stored and pending rows in key order.
    fn scan(&self, range: &KeyRange, each: &mut dyn FnMut(Key, Row) -> bool) -> Result<(), Fault> {
        let pending = self.pending.range(range.start());
        let mut pending = pending.take_while(|(key, _)| range.reaches(key)).peekable();
        let mut wants_more = true;
        self.rows.scan(range, &mut |key, row| {
            while let Some((pending_key, pending_row)) =
                pending.next_if(|(pending_key, _)| **pending_key < key)
            {
                if let Some(row) = pending_row {
                    wants_more = each(pending_key.clone(), row.clone());
                    if !wants_more {
                        return false;
                    }
                }
            }
            wants_more = match pending.next_if(|(pending_key, _)| **pending_key == key) {
                Some((_, Some(row))) => each(key, row.clone()),
                Some((_, None)) => true,
                None => each(key, row),
            };
            wants_more
        })?;
        for (key, row) in pending {
            if !wants_more {
                break;
            }
            if let Some(row) = row {
                wants_more = each(key.clone(), row.clone());
            }
        }
        Ok(())
    }
}
