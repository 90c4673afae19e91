//! Measures runs and attempts from events, and records their durations in the log every few seconds.
//!
//! Each command says up to which entry it has measured, and counts only in the epoch of its leader. All nodes have the same
//! events, so the next leader continues there, and counts nothing twice. What a node has no events of any more is missing:
//! the last seconds before a restart of all nodes, and what overflows the ring between two reads.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::sync::watch;

use holdfast_raft::Freshness;
use holdfast_scheduler::{
    entry::{LeaderCommand, RecordDurations},
    ids::{LogIndex, Name},
    reply::Status,
    rows::TypedRows,
    time::Timestamp,
    values::durations::{Span, WorkflowDurations},
};

use super::counters::Outcome;
use crate::{
    events::{Change, Event, EventPosition, Events, Ring},
    machine::SnapshotRows,
    partitions::{Partition, Partitions},
    stop::continues_after,
};

/// The ring has the events of about 30,000 steps.
const READ_INTERVAL: Duration = Duration::from_millis(500);
const READS_PER_RECORD: u32 = 10;
/// Each rewrites three rows, while no other command is applied.
const WORKFLOWS_PER_COMMAND_MAX: usize = 20;

/// Records durations until `stop` is set.
pub(crate) async fn follow(
    partitions: Arc<Partitions>,
    events: Arc<Events>,
    mut stop: watch::Receiver<bool>,
) {
    let mut recorders: BTreeMap<u32, Recorder> = BTreeMap::new();
    while continues_after(READ_INTERVAL, &mut stop).await {
        for partition in partitions.all() {
            let earlier = recorders.remove(&partition.number);
            let recorder =
                match earlier.filter(|known| Some(known.epoch) == partition.clock.epoch()) {
                    Some(known) => Some(known),
                    None => Recorder::begin(&partition).await,
                };
            if let Some(mut recorder) = recorder {
                recorder.read(&events.ring(partition.number));
                recorder.record_if_due(&partition);
                recorders.insert(partition.number, recorder);
            }
        }
    }
}

/// What the leader of one epoch has measured, and not proposed yet.
struct Recorder {
    epoch: u64,
    read_to: EventPosition,
    reads: u32,
    /// By workflow and minute.
    measured: BTreeMap<(Name, Timestamp), WorkflowDurations>,
}

impl Recorder {
    /// `None` unless this node leads.
    async fn begin(partition: &Partition) -> Option<Self> {
        let epoch = partition.clock.epoch()?;
        // The entry that began the epoch is applied, and so are all commands of earlier leaders that count.
        let read = partition.replica.read(Freshness::Stale, |rows| {
            SnapshotRows(rows).durations_up_to()
        });
        let (recorded, _) = read.await.ok()?;
        // The log of a restored cluster may be shorter than the one that was measured.
        let recorded = recorded.ok()?.map_or(0, |index| index.0.min(epoch));
        Some(Self::after(epoch, recorded))
    }

    fn after(epoch: u64, index: u64) -> Self {
        Self {
            epoch,
            read_to: EventPosition::after_entry(index),
            reads: 0,
            measured: BTreeMap::new(),
        }
    }

    /// Ends after a whole entry, because the next leader can only continue there.
    fn read(&mut self, ring: &Ring) {
        let end = ring.latest();
        while self.read_to < end {
            let position = self.read_to.max(ring.oldest());
            let visited = ring.visit(position, |event| {
                if event.position <= end {
                    self.measure(event);
                }
            });
            self.read_to = visited.unwrap_or(position).min(end);
        }
        self.reads += 1;
    }

    fn measure(&mut self, event: &Event) {
        match &event.change {
            Change::Status {
                run,
                status,
                started,
                ..
            } => {
                let has_failed = matches!(status, Status::Failed | Status::TimedOut);
                if has_failed || *status == Status::Completed {
                    let runs = &mut self.of(&run.workflow, event.at).runs;
                    runs.record(event.at.since(*started));
                    runs.failed += u64::from(has_failed);
                }
            }
            Change::Attempt {
                run,
                step,
                queue,
                state,
                previous: Some(previous),
                ending,
                ..
            } if previous.state == "leased" => {
                let has_failed = match Outcome::of(state, *ending) {
                    Outcome::Completed | Outcome::NotYet => false,
                    Outcome::Failed | Outcome::Retried | Outcome::Held => true,
                    Outcome::Withdrawn | Outcome::Returned => return, // it has not run to its end
                };
                let workflow = self.of(&run.workflow, event.at);
                workflow.add_queue(queue);
                let attempts = workflow.of_step(step);
                attempts.record(event.at.since(previous.since));
                attempts.failed += u64::from(has_failed);
            }
            Change::Attempt { .. }
            | Change::View { .. }
            | Change::Wait { .. }
            | Change::TimerFired { .. }
            | Change::LeaderChanged { .. }
            | Change::LimitClosed { .. }
            | Change::Worker { .. } => {}
        }
    }

    fn of(&mut self, workflow: &Name, at: Timestamp) -> &mut WorkflowDurations {
        let minute = Span::Hour.interval_of(at);
        let entry = self.measured.entry((workflow.clone(), minute));
        entry.or_insert_with(|| WorkflowDurations::starting_at(minute))
    }

    /// A command that fails is not repeated, because it may have been applied.
    fn record_if_due(&mut self, partition: &Partition) {
        if self.reads.is_multiple_of(READS_PER_RECORD) {
            for command in self.take_commands() {
                let command = LeaderCommand::RecordDurations(command);
                partition.replica.propose_with(command.into(), |_| {});
            }
        }
    }

    fn take_commands(&mut self) -> Vec<RecordDurations> {
        let measured = std::mem::take(&mut self.measured).into_iter();
        let measured: Vec<_> = measured.map(|((name, _), one)| (name, one)).collect();
        let up_to = LogIndex(self.read_to.index);
        measured
            .chunks(WORKFLOWS_PER_COMMAND_MAX)
            .map(|part| RecordDurations {
                measured: part.to_vec(),
                up_to,
            })
            .collect()
    }
}
