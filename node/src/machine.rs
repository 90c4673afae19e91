//! The state machine of a group: it applies log entries, and stores the rows that they change.

mod cache;
mod rows;
mod run_index;
pub mod stopped;
pub mod tap;
#[cfg(test)]
pub(crate) mod test_commands;

use std::{cell::RefCell, fmt, mem, sync::Arc};

use bytes::Bytes;
use parking_lot::RwLock;

use holdfast_codec::{keys, log};
use holdfast_raft::{
    Applied, Encoded, EntryStamp, Fault, IndexChanges, Machine, Overlay, RowSnapshot,
};
use holdfast_scheduler::{
    apply::apply,
    effect::{Effect, EndedRun},
    entry::{BecomeLeader, Body, ClientCommand, Command, Entry, LeaderCommand, Work},
    ids::{Epoch, FeatureLevel, LogIndex, RunId, SessionId},
    levels,
    memory_indexes::MemoryIndexes,
    reply::{Reply, Status},
    rows::{Key, TypedRows},
    time::Timestamp,
};

use self::{
    cache::Cache,
    rows::{OverlayRows, RewrittenRows},
    run_index::RunIndex,
};
use crate::{
    events::{Change, Ring, changes::ChangeRecorder},
    machine::tap::GroupTap,
    partitions::input_shapes::InputShapes,
    storage::release,
};

pub use self::rows::SnapshotRows;

/// Something that this node writes to the log of a group.
#[derive(Debug, Clone)]
#[allow(
    clippy::large_enum_variant,
    reason = "nearly all proposals are commands"
)]
pub enum Proposal {
    Command(Command),
    /// Makes this node the leader of the group. It is an entry of its own, without other commands.
    BecomeLeader(BecomeLeader),
}

impl From<ClientCommand> for Proposal {
    fn from(command: ClientCommand) -> Self {
        Self::Command(Command::Client(command))
    }
}

impl From<LeaderCommand> for Proposal {
    fn from(command: LeaderCommand) -> Self {
        Self::Command(Command::Leader(command))
    }
}

/// What the leader task has to read from rows, because effects about it were dropped when their queue was full.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Dirty {
    Epoch,
    /// A run, and everything that is open in it.
    Run(RunId),
    /// A run that has ended, with what metrics need. Its rows do not say whether it was counted.
    Ended(RunId, Status, EndedRun),
    Session(SessionId),
    /// The queues of limits, and the times at which something is due.
    Indexes,
    /// Something that only callers wait for: the outcome of a request, a batch or a view.
    Callers,
}

/// The engine of one group.
#[derive(Debug, Default)]
pub struct Engine {
    indexes: Arc<RwLock<MemoryIndexes>>,
    input_shapes: Arc<InputShapes>,
    run_index: RunIndex,
    cache: RefCell<Cache>,
    tap: Option<GroupTap>,
    events: Option<EventLog>,
}

/// The event ring of the group, and the changes of the entry that is being applied.
struct EventLog {
    ring: Arc<Ring>,
    changes: ChangeRecorder,
    clock: Timestamp,
}

impl fmt::Debug for EventLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.changes.fmt(f)
    }
}

impl Engine {
    /// An engine without rows. It writes events to `ring`, and what it applies to `tap`. Other tasks may read
    /// `indexes`. While they hold the lock, nothing is applied.
    pub fn new(
        ring: Arc<Ring>,
        indexes: Arc<RwLock<MemoryIndexes>>,
        input_shapes: Arc<InputShapes>,
        tap: Option<GroupTap>,
    ) -> Self {
        let events = EventLog {
            ring,
            changes: ChangeRecorder::default(),
            clock: Timestamp::default(),
        };
        Self {
            indexes,
            input_shapes,
            tap,
            events: Some(events),
            ..Self::default()
        }
    }
}

impl Machine for Engine {
    type Command = Proposal;
    type Reply = Reply;
    type Effect = Effect;
    type Dirty = Dirty;

    const LEVEL_MIN: u32 = levels::OLDEST_SERVED.0;
    const LEVEL_MAX: u32 = levels::NEWEST.0;

    fn encode(proposal: &Proposal) -> Encoded {
        match proposal {
            Proposal::Command(command) => Encoded::Item(log::encode_command(command)),
            Proposal::BecomeLeader(claim) => Encoded::Entry(log::encode(&Entry {
                // This keeps the stored level, because only a batch runs the hooks of a rising one.
                level: levels::FIRST,
                body: Body::BecomeLeader(claim.clone()),
            })),
        }
    }

    fn entry(stamped: EntryStamp, items: &[Bytes]) -> Bytes {
        let level = FeatureLevel(stamped.level);
        log::encode_batch(level, Epoch(stamped.epoch), Timestamp(stamped.at_ms), items)
    }

    fn apply(
        &mut self,
        overlay: &mut Overlay<'_>,
        at: u64,
        entry: &Bytes,
    ) -> Result<Applied<Reply, Effect>, Fault> {
        let entry = log::decode(entry.clone()).map_err(|cause| Fault(cause.to_string()))?;
        let changes = self.events.as_mut();
        let changes = changes.map(|events| mem::take(&mut events.changes));
        let mut rows = OverlayRows {
            log_index: at,
            overlay,
            cache: &self.cache,
            admitted: self.tap.is_some().then(Vec::new),
            changes,
            indexed: Vec::new(),
            rewritten: RewrittenRows::default(),
            changes_inputs: false,
        };
        let applied = apply(&mut rows, &mut self.indexes.write(), LogIndex(at), &entry)
            .map_err(|fault| Fault(fault.0))?;
        if let (Some(events), Some(mut changes)) = (&mut self.events, rows.changes.take()) {
            if let Body::BecomeLeader(claim) = &entry.body {
                changes
                    .changes
                    .push(Change::LeaderChanged { node: claim.node });
            }
            events.changes = changes;
            let group = rows.partition().map_err(|fault| Fault(fault.0))?;
            events.clock = group.unwrap_or_default().clock;
        }
        if let Some(tap) = &mut self.tap {
            let admitted = rows.admitted.take().unwrap_or_default();
            tap.entry(&rows, LogIndex(at), &entry, &applied, &admitted)
                .map_err(|fault| Fault(fault.0))?;
        }
        self.run_index.add(mem::take(&mut rows.indexed));
        if rows.changes_inputs {
            self.input_shapes.mark_changed(at);
        }
        Ok(Applied {
            replies: applied.replies,
            effects: applied.effects,
        })
    }

    fn applied(&mut self, at: u64, digest: u128) {
        if let Some(tap) = &mut self.tap {
            tap.applied(at, digest);
        }
        if let Some(events) = &mut self.events {
            let changes = events.changes.changes.drain(..);
            events.ring.append(at, events.clock, changes);
            let deleted = events.changes.take_deleted_runs();
            if !deleted.is_empty() {
                events.ring.forget(&deleted);
                #[cfg(not(holdfast_sim))]
                crate::diagnostics::recent_log::forget(&deleted);
            }
        }
    }

    /// A newer release may have raised the feature level of the data, which is the first byte of the group's row.
    fn verify(rows: &RowSnapshot<'_>) -> Result<(), Fault> {
        let group = rows.get(&keys::encode(&Key::Partition));
        let group = group.map_err(|fault| Fault(fault.to_string()))?;
        let level = group.and_then(|row| row.first().copied());
        let level = level.map_or(levels::FIRST, |level| FeatureLevel(level.into()));
        if level > levels::NEWEST {
            return Err(Fault(format!(
                "its data has feature level {level}, and this release, {}, knows only levels up to {}; start the newer release again",
                release::name(),
                levels::NEWEST
            )));
        }
        Ok(())
    }

    fn rebuild(&mut self, rows: &RowSnapshot<'_>) {
        self.cache = RefCell::default();
        self.input_shapes.mark_changed(rows.applied());
        if let Some(events) = &self.events {
            events.ring.reset(rows.applied());
        }
        if let Some(tap) = &mut self.tap {
            tap.rebuilt(&SnapshotRows(rows));
        }
        let (run_index, indexes) = RunIndex::load(rows).unwrap_or_else(|fault| {
            // Without indexes this replica would apply entries differently from the others, so the node must stop.
            panic!("the rows of this replica cannot be read, replace this node: {fault}")
        });
        self.run_index = run_index;
        *self.indexes.write() = indexes;
    }

    fn take_index_changes(&mut self) -> IndexChanges {
        self.run_index.take_changes()
    }

    /// A driver that goes from one step to the next needs nothing from the leader, unless the step can expire.
    fn is_urgent(effect: &Effect) -> bool {
        !matches!(
            effect,
            Effect::LeaseEnded {
                work: Work::Step(..),
                ..
            } | Effect::LeaseBegan {
                work: Work::Step(..),
                timeout: None,
                heartbeat: None,
                ..
            }
        )
    }

    fn dirty(effect: &Effect) -> Dirty {
        match effect {
            Effect::EpochStarted { .. } => Dirty::Epoch,
            Effect::Ready(work, _)
            | Effect::NotReady(work)
            | Effect::Granted { work, .. }
            | Effect::LeaseBegan { work, .. }
            | Effect::Progressed { work, .. }
            | Effect::LeaseEnded { work, .. }
            | Effect::Stop { work, .. } => Dirty::Run(work.run().clone()),
            Effect::RunChanged {
                run,
                status,
                ended: Some(ended),
            } => Dirty::Ended(run.clone(), *status, ended.clone()),
            Effect::DriveAdvanced { run, .. }
            | Effect::JournalGrew { run, .. }
            | Effect::RunChanged { run, .. } => Dirty::Run(run.clone()),
            Effect::AttemptFailed(failed) => Dirty::Run(failed.retry.run().clone()),
            Effect::MissedCancel(run) => Dirty::Run(run.id.clone()),
            Effect::SessionAttached { session, .. }
            | Effect::CapacityChanged(session, _)
            | Effect::SessionEnded(session) => Dirty::Session(*session),
            Effect::Due(_)
            | Effect::LimitWaits { .. }
            | Effect::ScheduleDue { .. }
            | Effect::WorkflowPaused { .. }
            | Effect::ConfirmStop { .. } => Dirty::Indexes,
            Effect::RequestSettled { .. }
            | Effect::Emitted(_)
            | Effect::Outgoing(_)
            | Effect::Published(_) => Dirty::Callers,
        }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::{
        ids::{Name, NodeId},
        time::Millis,
    };

    use super::*;

    #[test]
    fn a_become_leader_is_an_entry_by_itself() {
        let name = |text| Name::new(text).unwrap();
        let claim = BecomeLeader {
            node: NodeId(1),
            incarnation: name("i"),
            boot: name("b"),
            levels: (levels::RELEASE_0_1_0, levels::NEWEST),
            anchor: Timestamp(7),
        };
        let proposal = Proposal::BecomeLeader(claim.clone());
        let Encoded::Entry(bytes) = Engine::encode(&proposal) else {
            panic!("it is encoded as one item of an entry");
        };
        let entry = log::decode(bytes).unwrap();
        assert_eq!(entry.body, Body::BecomeLeader(claim));
    }

    #[test]
    fn a_dropped_effect_leaves_what_metrics_need_to_count_a_run_that_has_ended() {
        let run = RunId::from_stored("order-1");
        let ended = EndedRun {
            workflow: Name::from_stored("order"),
            duration: Millis(1_500),
            journal_rows: 4,
        };
        let changed = |status, ended| Effect::RunChanged {
            run: run.clone(),
            status,
            ended,
        };
        let dropped = Engine::dirty(&changed(Status::Completed, Some(ended.clone())));
        let expected = Dirty::Ended(run.clone(), Status::Completed, ended);
        assert_eq!(dropped, expected);
        let dropped = Engine::dirty(&changed(Status::Waiting, None));
        assert_eq!(dropped, Dirty::Run(run.clone()));
    }
}
