//! The core under test: applies entries to one group, and runs all checks after each of them.

use std::{
    any::Any,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use holdfast_codec as codec;
use holdfast_scheduler::{
    apply::{Applied, apply},
    entry::{Body, ClientCommand, Command, Entry, ExpireLeases, LeaderCommand},
    ids::LogIndex,
    invariants,
    memory_indexes::MemoryIndexes,
    reply::Reply,
    rows::{Fault, MemRows, Row},
    values::step::{Phase, Step},
};

use super::{
    coverage::{Coverage, Milestone},
    invariants::{InvariantChecker, Observation},
    recording_rows::{RecordingRows, Write},
    violation::{Violation, require},
};

/// Which checks run, and how often the expensive ones.
#[derive(Debug, Clone, Copy)]
pub struct Checks {
    /// The same as in [`Swarm`](super::Swarm).
    pub full_check_every: u32,
    /// The same as in [`Swarm`](super::Swarm).
    pub encode_every: u32,
}

/// An entry with its replies and effects.
#[derive(Debug, Clone)]
pub struct AppliedEntry {
    pub index: LogIndex,
    pub entry: Arc<Entry>,
    pub applied: Arc<Applied>,
    /// The read at which its command had to panic.
    pub panic_at_read: Option<u32>,
}

#[derive(Debug)]
pub struct Group {
    pub(super) rows: RecordingRows,
    pub(super) indexes: MemoryIndexes,
    invariants: InvariantChecker,
    checks: Checks,
    pub coverage: Coverage,
    /// All entries that were applied, in order.
    pub log: Vec<AppliedEntry>,
}

impl Group {
    pub fn new(checks: Checks) -> Self {
        Self {
            rows: RecordingRows::default(),
            indexes: MemoryIndexes::default(),
            invariants: InvariantChecker::default(),
            checks,
            coverage: Coverage::default(),
            log: Vec::new(),
        }
    }

    pub fn rows(&self) -> &MemRows {
        self.rows.rows()
    }

    pub fn indexes(&self) -> &MemoryIndexes {
        &self.indexes
    }

    pub fn next_index(&self) -> LogIndex {
        LogIndex(self.log.last().map_or(1, |last| last.index.0 + 1))
    }

    /// Applies an entry and runs the checks.
    ///
    /// With `panic_choice` the command of the entry panics at one of its reads. The number chooses
    /// the read. If the command has no suitable read, it is applied without a panic.
    pub fn apply(
        &mut self,
        index: LogIndex,
        entry: Arc<Entry>,
        panic_choice: Option<u64>,
    ) -> Result<Arc<Applied>, Violation> {
        let panic_at_read =
            panic_choice.and_then(|choice| self.choose_panic(index, &entry, choice));
        let applied = apply_entry(
            &mut self.rows,
            &mut self.indexes,
            (index, &entry),
            panic_at_read,
        )
        .map_err(|violation| violation.after(index))?;
        let applied = Arc::new(applied);
        self.log.push(AppliedEntry {
            index,
            entry: entry.clone(),
            applied: applied.clone(),
            panic_at_read,
        });
        self.check(index, &entry, &applied, panic_at_read.is_some())
            .map_err(|violation| violation.after(index))?;
        Ok(applied)
    }

    /// Chooses the read at which the only command of an entry panics, if it has one inside its
    /// savepoint.
    fn choose_panic(&self, index: LogIndex, entry: &Entry, choice: u64) -> Option<u32> {
        let Body::Batch { commands, .. } = &entry.body else {
            return None;
        };
        let [command] = commands.as_slice() else {
            return None;
        };
        if !may_panic(command) {
            return None;
        }
        let (mut rows, mut indexes) = (self.rows.clone(), self.indexes.clone());
        apply_entry(&mut rows, &mut indexes, (index, entry), None).ok()?;
        let reads = u64::from(rows.reads_in_savepoint());
        (reads > 0).then(|| u32::try_from(choice % reads).unwrap_or(0))
    }

    fn check(
        &mut self,
        index: LogIndex,
        entry: &Entry,
        applied: &Applied,
        has_panicked: bool,
    ) -> Result<(), Violation> {
        self.coverage
            .add_entry(entry, &applied.replies, &applied.effects);
        if has_panicked {
            self.coverage.reach(Milestone::InjectedPanic);
        }
        let is_quarantined = applied.replies.contains(&Reply::Quarantined);
        require!(
            !is_quarantined || has_panicked,
            "savepoint",
            "a command panicked: {:?}",
            entry.body
        );
        self.invariants.check(&Observation {
            index: index.0,
            entry,
            applied,
            writes: self.rows.writes(),
            rows: self.rows.rows(),
            has_injected_panic: has_panicked && !is_fire_due(entry),
        })?;
        for milestone in self.invariants.reached.drain(..) {
            self.coverage.reach(milestone);
        }
        self.check_changed_runs()?;
        let number = u32::try_from(self.log.len()).unwrap_or(u32::MAX);
        if number.is_multiple_of(self.checks.encode_every) {
            self.coverage.reach(Milestone::Encoded);
            check_encoding(entry, self.rows.writes())?;
        }
        if number.is_multiple_of(self.checks.full_check_every) {
            self.check_full_state()?;
        }
        Ok(())
    }

    /// Checks that each run that has changed will be woken by something.
    fn check_changed_runs(&mut self) -> Result<(), Violation> {
        for write in self.rows.writes() {
            self.coverage
                .add_children(write.before.as_ref(), write.after.as_ref());
            let run = match &write.after {
                Some(Row::Run(run)) => run,
                Some(Row::Schedule(schedule)) => {
                    for past in &schedule.history {
                        self.coverage.add_past_time(past.outcome);
                    }
                    continue;
                }
                Some(Row::StoppingAttempt(_)) => {
                    self.coverage.reach(Milestone::AttemptStopping);
                    continue;
                }
                Some(Row::Signal(signal)) => {
                    if signal.id.as_str() == "returned" {
                        self.coverage.reach(Milestone::SignalGivenBack);
                    }
                    continue;
                }
                _ => continue,
            };
            let is_probed =
                |step: &Step| step.phase == Phase::Probe && step.attempts.lease().is_some();
            if run.steps().any(|(_, step)| is_probed(step)) {
                self.coverage.reach(Milestone::ProbeStarted);
            }
            match run.wake_source() {
                Some(source) => self.coverage.add_wake_source(source),
                None => require!(
                    false,
                    "W1",
                    "run {} is {:?}, and nothing will wake it",
                    run.id,
                    run.status()
                ),
            }
        }
        Ok(())
    }

    /// Runs the core's own consistency check.
    pub fn check_full_state(&self) -> Result<(), Violation> {
        let problems = invariants::check(self.rows.rows(), &self.indexes);
        let problems = problems.map_err(|Fault(text)| Violation::new("fault", text))?;
        let Some(first) = problems.first() else {
            return Ok(());
        };
        let invariant = if first.contains("wake source") {
            "W1"
        } else if first.contains("rebuild") {
            "S20"
        } else {
            "whole"
        };
        Err(Violation::new(invariant, problems.join("; ")))
    }

    /// Restarts the process: the rows are those of a snapshot, and the indexes are rebuilt from
    /// them.
    pub fn restart(&mut self) -> Result<(), Violation> {
        self.coverage.reach(Milestone::Restarted);
        self.rows.restart();
        let rebuilt = rebuild_indexes(self.rows.rows())?;
        require!(
            rebuilt == self.indexes,
            "S20",
            "the indexes rebuilt from the rows differ from those that were updated with them"
        );
        self.indexes = rebuilt;
        Ok(())
    }

    /// Applies the same log to an empty replica that restarts after this many entries, and compares
    /// the replicas.
    pub fn check_replay(&self, restart_every: usize) -> Result<(), Violation> {
        let (mut rows, mut indexes) = (RecordingRows::default(), MemoryIndexes::default());
        for (number, first) in self.log.iter().enumerate() {
            if number % restart_every == 0 {
                rows.restart();
                indexes = rebuild_indexes(rows.rows())?;
            }
            let entry = (first.index, &*first.entry);
            let second = apply_entry(&mut rows, &mut indexes, entry, first.panic_at_read)?;
            if second != *first.applied {
                let description = format!(
                    "a replica that restarts every {restart_every} entries answers {second:?}, this one answers {:?}",
                    first.applied
                );
                return Err(Violation::new("S15", description).after(first.index));
            }
        }
        require!(
            rows.rows() == self.rows.rows(),
            "S15",
            "a replica that restarts every {restart_every} entries has other rows"
        );
        require!(
            indexes == self.indexes,
            "S20",
            "a replica that restarts every {restart_every} entries has other indexes"
        );
        Ok(())
    }
}

fn rebuild_indexes(rows: &MemRows) -> Result<MemoryIndexes, Violation> {
    MemoryIndexes::rebuild(rows).map_err(|Fault(text)| Violation::new("fault", text))
}

/// Applies an entry. A panic that the core does not catch is a violation of its own.
fn apply_entry(
    rows: &mut RecordingRows,
    indexes: &mut MemoryIndexes,
    (index, entry): (LogIndex, &Entry),
    panic_at_read: Option<u32>,
) -> Result<Applied, Violation> {
    rows.begin_entry();
    if let Some(read) = panic_at_read {
        rows.panic_at_read(read);
    }
    match catch_unwind(AssertUnwindSafe(|| apply(rows, indexes, index, entry))) {
        Ok(Ok(applied)) => Ok(applied),
        Ok(Err(Fault(text))) => Err(Violation::new("fault", text)),
        Err(panic) => {
            let description = format!("apply panicked: {}", panic_message(&*panic));
            Err(Violation::new("fault", description))
        }
    }
}

pub fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(ToString::to_string);
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
    text.unwrap_or_else(|| "no message".to_owned())
}

/// Whether the command has exactly one savepoint, and reads nothing before it.
fn may_panic(command: &Command) -> bool {
    match command {
        Command::Client(ClientCommand::ReturnLeases(leases)) => {
            leases.runs.len() + leases.steps.len() == 1
                && leases.rest_of.is_none()
                && leases.stopped.is_empty()
        }
        Command::Client(
            ClientCommand::Attach(_)
            | ClientCommand::Detach(_)
            | ClientCommand::SetShare(_)
            | ClientCommand::Deploy(_)
            | ClientCommand::RampVersion(_)
            | ClientCommand::PauseWorkflow(_)
            | ClientCommand::MarkCause(_)
            | ClientCommand::RetireVersion(_)
            | ClientCommand::SetLimit(_)
            | ClientCommand::SetSetting(_)
            | ClientCommand::ChangeKeys(_)
            | ClientCommand::ChangeSchedule(_)
            | ClientCommand::RememberCall(_),
        )
        | Command::Audited(_) => false,
        Command::Client(_) => true,
        Command::Leader(
            LeaderCommand::AdmitWaiters(_)
            | LeaderCommand::ExpireLeases(ExpireLeases::Session { .. })
            | LeaderCommand::CollectExpiredRuns(_)
            | LeaderCommand::RunSchedule(_)
            | LeaderCommand::TidyLimits(_)
            | LeaderCommand::RecordDurations(_)
            | LeaderCommand::JumpClock(_),
        ) => false,
        Command::Leader(_) => true,
    }
}

/// Whether the only command of the entry is a `FireDue`, which has a savepoint for each run.
fn is_fire_due(entry: &Entry) -> bool {
    match &entry.body {
        Body::Batch { commands, .. } => {
            matches!(
                commands.as_slice(),
                [Command::Leader(LeaderCommand::FireDue { .. })]
            )
        }
        Body::BecomeLeader(_) => false,
    }
}

/// Checks that an entry, and the keys and rows that it wrote, are the same after they were encoded
/// and decoded.
fn check_encoding(entry: &Entry, writes: &[Write]) -> Result<(), Violation> {
    let decoded = codec::log::decode(codec::log::encode(entry));
    require!(
        decoded.as_ref() == Ok(entry),
        "codec",
        "the entry {entry:?} is decoded as {decoded:?}"
    );
    for Write { key, after, .. } in writes {
        let decoded = codec::keys::decode(&codec::keys::encode(key));
        require!(
            decoded.as_ref() == Ok(key),
            "codec",
            "the key {key:?} is decoded as {decoded:?}"
        );
        if let Some(row) = after {
            let decoded = codec::rows::decode(key, &codec::rows::encode(row));
            require!(
                decoded.as_ref() == Ok(row),
                "codec",
                "the row {row:?} is decoded as {decoded:?}"
            );
        }
    }
    Ok(())
}
