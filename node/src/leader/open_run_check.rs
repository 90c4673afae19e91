//! Checks every open run regularly: whether something will wake it, and whether it is stalled.
//!
//! Every open run has a wake source. A run without one is a bug of Holdfast, and the leader repairs it with a command.

use holdfast_scheduler::{
    ids::RunId,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row},
    time::Timestamp,
    values::run::{OpenKind, Run},
};

use super::stalled::{self, Reports, StalledRun};

/// A part takes some milliseconds, in which no entry is applied.
const RUNS_PER_PART: usize = 500;
/// The pause between two rounds over all runs.
const PAUSE_MS: u64 = 60_000;

/// The last run that was checked in this round. A round starts without one.
#[derive(Debug, Clone, Default)]
pub(super) struct Cursor(Option<RunId>);

#[derive(Debug, Default)]
pub(super) struct OpenRunCheck {
    cursor: Cursor,
    next_round_ms: u64,
    reports: Reports,
    current: Totals,
    /// The totals of the last complete round.
    last: Totals,
}

/// Numbers about all runs together.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub(super) without_wake_source: usize,
    /// Timers that have not fired.
    pub(super) timers: u64,
    /// Signals that no run has waited for yet.
    pub(super) signals: u64,
}

impl Totals {
    fn add(&mut self, run: &Run) {
        self.without_wake_source += usize::from(run.wake_source().is_none());
        let open = run.open.values();
        let timers = open.filter(|open| matches!(open.kind, OpenKind::Timer { .. }));
        self.timers += timers.count() as u64;
        self.signals += u64::from(run.signals.buffered);
    }
}

/// What was found in one part of a round.
pub(super) struct Part {
    without_wake_source: Vec<RunId>,
    stalled: Vec<StalledRun>,
    totals: Totals,
    /// The end of the part, or nothing at the end of the round.
    end: Cursor,
}

/// What the leader has to do after a part.
pub(super) struct Findings {
    pub(super) to_repair: Vec<RunId>,
    pub(super) to_report: Vec<StalledRun>,
}

impl OpenRunCheck {
    /// Returns where the next part starts, if it is time for it.
    pub(super) fn next_part(&self, mono_ms: u64) -> Option<Cursor> {
        (mono_ms >= self.next_round_ms).then(|| self.cursor.clone())
    }

    pub(super) fn record(&mut self, part: Part, mono_ms: u64, now: Timestamp) -> Findings {
        self.current.without_wake_source += part.totals.without_wake_source;
        self.current.timers += part.totals.timers;
        self.current.signals += part.totals.signals;
        let to_report = self.reports.due(part.stalled, now);
        if part.end.0.is_none() {
            self.last = std::mem::take(&mut self.current);
            self.reports.end_round();
            self.next_round_ms = mono_ms + PAUSE_MS;
        }
        self.cursor = part.end;
        Findings {
            to_repair: part.without_wake_source,
            to_report,
        }
    }

    /// The totals of the last complete round.
    pub(super) fn totals(&self) -> Totals {
        self.last
    }

    /// The number of runs without a wake source in the last complete round, or in this one if there are already more.
    pub(super) fn without_wake_source(&self) -> usize {
        let (last, current) = (self.last, self.current);
        last.without_wake_source.max(current.without_wake_source)
    }
}

/// Checks the runs after `start`.
pub(super) fn check_part<R: ReadRows + ?Sized>(
    rows: &R,
    start: &Cursor,
    now: Timestamp,
) -> Result<Part, Fault> {
    let mut part = Part {
        without_wake_source: Vec::new(),
        stalled: Vec::new(),
        totals: Totals::default(),
        end: Cursor(None),
    };
    let mut left = RUNS_PER_PART;
    let range = match &start.0 {
        None => KeyRange::starting_at(Key::Run(RunId::from_stored("")), PrefixDepth::Kind),
        Some(run) => KeyRange::after(Key::Run(run.clone()), PrefixDepth::Kind),
    };
    rows.scan(&range, &mut |_, row| {
        let Row::Run(run) = row else { return false };
        if run.wake_source().is_none() {
            part.without_wake_source.push(run.id.clone());
        }
        part.stalled.extend(stalled::check(&run, now));
        part.totals.add(&run);
        left -= 1;
        part.end = Cursor((left == 0).then(|| run.id.clone()));
        left > 0
    })?;
    Ok(part)
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::{
        apply::apply,
        entry::{BecomeLeader, Body, ChangeRun, Command, Entry, RunAction},
        ids::{Epoch, LogIndex, NodeId, RequestId},
        levels,
        memory_indexes::MemoryIndexes,
        rows::MemRows,
        time::Millis,
    };

    use super::*;
    use crate::machine::test_commands::{attach, name, start};

    /// Two runs that were started at second 10, without a worker that takes them. A person has paused the second one.
    fn rows_of_two_runs() -> MemRows {
        let pause = RunAction::Pause.command(ChangeRun {
            run: RunId::from_stored("paused"),
            reason: "lunch".to_owned(),
            request: RequestId::from_stored("1"),
            choice: None,
        });
        let commands = [attach(), start("ready", None), start("paused", None), pause];
        let bodies = [
            Body::BecomeLeader(BecomeLeader {
                node: NodeId(1),
                incarnation: name("i"),
                boot: name("b"),
                levels: (levels::RELEASE_0_1_0, levels::NEWEST),
                anchor: Timestamp(0),
            }),
            Body::Batch {
                epoch: Epoch(1),
                proposed_at: Timestamp(10_000),
                commands: commands.map(Command::Client).to_vec(),
            },
        ];
        let (mut rows, mut indexes) = (MemRows::default(), MemoryIndexes::default());
        for (at, body) in (1..).zip(bodies) {
            let level = levels::NEWEST;
            let entry = Entry { level, body };
            apply(&mut rows, &mut indexes, LogIndex(at), &entry).unwrap();
        }
        rows
    }

    #[test]
    fn a_run_that_no_worker_takes_is_stalled_and_one_that_a_person_paused_is_not() {
        let rows = rows_of_two_runs();
        let stalled_at = |now| {
            let part = check_part(&rows, &Cursor::default(), Timestamp(now));
            part.unwrap().stalled
        };
        assert_eq!(stalled_at(69_999), []);
        let expected = StalledRun {
            run: RunId::from_stored("ready"),
            duration: Some(Millis(60_000)),
            attempt: None,
            code: None,
        };
        assert_eq!(stalled_at(70_000), [expected]);
    }
}
