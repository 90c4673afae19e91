//! Writes what this node applies to a file, one JSON line for each log entry, for `--chaos-tap`.
//!
//! A line is in the file before the effects of its entry are visible, so a killed process loses no line that others
//! have acted on. After a restart the node applies some entries again, and their lines are repeated. Without
//! `--chaos-tap` this costs nothing.

mod command;
mod line;

use std::{
    fs::{File, OpenOptions},
    io::{self, Write},
    path::Path,
    sync::Arc,
};

use rustix::time::{ClockId, clock_gettime};

use holdfast_scheduler::{
    apply::Applied,
    entry::Entry,
    ids::{LogIndex, OperationNo, RunId},
    rows::{self, ReadRows, TypedRows},
};

use line::Line;

/// The file, to which all groups of the node write.
#[derive(Debug, Clone)]
pub struct Tap(Arc<File>);

impl Tap {
    /// Opens the file, or creates it.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().create(true).append(true).open(path)?;
        Ok(Self(Arc::new(file)))
    }

    /// The writer of one group.
    pub fn of(&self, group: u32) -> GroupTap {
        GroupTap {
            file: Arc::clone(&self.0),
            group,
            epoch: 0,
            clock: 0,
            pending: None,
            has_failed: false,
        }
    }
}

#[derive(Debug)]
pub struct GroupTap {
    file: Arc<File>,
    group: u32,
    /// The epoch and the clock of the group after the last entry.
    epoch: u64,
    clock: u64,
    /// The line of the entry that is being applied.
    pending: Option<Line>,
    has_failed: bool,
}

impl GroupTap {
    /// Starts with the rows of this process's start, or of an installed snapshot.
    pub fn rebuilt(&mut self, rows: &dyn ReadRows) {
        let group = rows.partition().ok().flatten().unwrap_or_default();
        (self.epoch, self.clock) = (group.epoch, group.clock.0);
    }

    /// Prepares the line of an entry that the engine has applied. `admitted` are the steps that have passed their
    /// limits by it.
    pub fn entry(
        &mut self,
        rows: &dyn ReadRows,
        at: LogIndex,
        entry: &Entry,
        applied: &Applied,
        admitted: &[(RunId, OperationNo)],
    ) -> Result<(), rows::Fault> {
        let group = rows.partition()?.unwrap_or_default();
        (self.epoch, self.clock) = (group.epoch, group.clock.0);
        self.pending = Some(line::describe(rows, at, entry, applied, admitted)?);
        Ok(())
    }

    /// Writes the line of the entry at `at`. An entry that is not for the engine has a line as well. `digest` is the
    /// running digest after it.
    pub fn applied(&mut self, at: u64, digest: u128) {
        let mut line = self.pending.take().unwrap_or_default();
        line.t = monotonic_ns();
        line.group = self.group;
        line.index = at;
        line.in_force = self.epoch;
        line.now = self.clock;
        line.digest = format!("{digest:032x}");
        if self.has_failed {
            return; // Lines after a gap would mislead the checkers.
        }
        let mut text = serde_json::to_vec(&line).expect("plain values have a JSON form");
        text.push(b'\n');
        // Each line is one system call, so that the lines of several groups do not mix.
        if let Err(cause) = (&*self.file).write_all(&text) {
            self.has_failed = true;
            tracing::error!(%cause, group = self.group, "cannot write to the file of --chaos-tap; it ends here");
        }
    }
}

/// The time since the machine started. Tests that move the clock of the node do not change it.
fn monotonic_ns() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    let seconds = u64::try_from(now.tv_sec).unwrap_or_default();
    seconds * 1_000_000_000 + u64::try_from(now.tv_nsec).unwrap_or_default()
}
