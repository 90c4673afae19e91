//! Follows what the applied entries have changed, and reads rows where it has missed changes.

use std::{collections::BTreeSet, path::Path, sync::Arc};

use holdfast_proto::v1::{self, to_worker::Message};
use holdfast_raft::{Freshness, failpoints, state::EffectBatch};
use holdfast_scheduler::{
    effect::{Effect, EndedRun},
    explain,
    ids::RunId,
    leader::{Input, LeaderView},
    reply::Status,
    rows::{Fault, TypedRows},
    schedules,
    values::run::{Mode, PartitionRow},
};

use super::LeaderTask;
use crate::{
    machine::{Dirty, Engine, SnapshotRows},
    workers::streams::Outgoing,
};

impl LeaderTask {
    pub(super) async fn take_batches(&mut self, batches: Vec<EffectBatch<Engine>>) {
        let mut pending = Vec::new();
        for batch in batches {
            match batch {
                EffectBatch::Effects(index, _) if index <= self.effects_index => {}
                EffectBatch::Effects(index, effects) => {
                    self.effects_index = index;
                    self.take_effects(effects, &mut pending).await;
                }
                EffectBatch::Dirty(_, dirty) => {
                    self.handle_input(Input::Effects(std::mem::take(&mut pending)))
                        .await;
                    self.let_workers_attach_again();
                    self.reread(dirty).await;
                }
                EffectBatch::Everything(_) => {
                    pending.clear(); // only metrics miss something: the runs that have ended in the meantime
                    self.let_workers_attach_again();
                    self.rebuild().await;
                }
            }
        }
        if !pending.is_empty() {
            self.handle_input(Input::Effects(pending)).await;
        }
    }

    /// Handles the effects that concern this task, and adds all to `pending`, which is for `core`.
    async fn take_effects(&mut self, mut effects: Vec<Effect>, pending: &mut Vec<Effect>) {
        for effect in &effects {
            match effect {
                Effect::EpochStarted { epoch, boot } => {
                    // It is the only effect of its entry.
                    self.handle_input(Input::Effects(std::mem::take(pending)))
                        .await;
                    self.start_epoch(*epoch, boot).await;
                }
                Effect::RunChanged { run, status, ended } => {
                    self.run_changed(run, *status, ended.as_ref());
                    if matches!(status, Status::Quarantined | Status::Paused)
                        && self.core.epoch().is_some()
                    {
                        self.announce_hold(run.clone()).await;
                    }
                }
                Effect::MissedCancel(run) => self.note_missed_cancel(run),
                Effect::RequestSettled { run, id } => {
                    let request = (run.clone(), id.clone());
                    self.partition.request_watchers.notify(&request);
                }
                Effect::Outgoing(key) => {
                    self.partition.outgoing_sent.notify_one();
                    self.partition.outgoing_watchers.notify(key);
                }
                Effect::Emitted(run) => self.partition.stream_watchers.notify(run),
                Effect::Published(run) => self.partition.view_watchers.notify(run),
                _ => {}
            }
        }
        if pending.is_empty() {
            *pending = effects; // usually there is only one entry, whose effects need not be copied
        } else {
            pending.append(&mut effects);
        }
    }

    fn run_changed(&self, run: &RunId, status: Status, ended: Option<&EndedRun>) {
        self.partition.watchers.notify(run);
        if status.is_final() {
            self.partition.wake_at_end(run);
        }
        // Only the leader counts a run that has ended, so that a sum over the nodes is right.
        if let Some(ended) = ended.filter(|_| self.core.epoch().is_some()) {
            self.partition.run_metrics.count_ended(status, ended);
        }
    }

    /// Notifies the workers of a run that it waits for a person. If its code is the cause, the worker has announced that itself.
    async fn announce_hold(&self, run: RunId) {
        let Some(Some(run)) = self.read_rows(move |rows| rows.run(&run)).await else {
            return;
        };
        let id = run.id.to_string();
        let (notice, workers_max) = match &run.mode {
            Mode::Quarantined { evidence, .. } if !run.worker_failures.suspects.is_empty() => {
                let reason = evidence.to_string();
                (
                    Message::Quarantined(v1::Quarantined { run: id, reason }),
                    usize::MAX,
                )
            }
            Mode::Paused {
                by_system: true, ..
            } => {
                let reason = explain::pause_reason(&run);
                (Message::Paused(v1::Paused { run: id, reason }), 1)
            }
            _ => return,
        };
        // The newest worker is the least likely one to have gone.
        let newest_first = self.partition.workers_with_code_of(&run).into_iter().rev();
        for session in newest_first.take(workers_max) {
            self.partition
                .streams
                .send(session.id, Outgoing::Message(notice.clone()));
        }
    }

    /// Reads rows about which effects were dropped. If they are about more than runs, all of the leader's state is read
    /// again.
    async fn reread(&mut self, dirty: BTreeSet<Dirty>) {
        let (mut ids, mut is_about_more) = (Vec::new(), false);
        for dirty in dirty {
            match dirty {
                Dirty::Run(run) => ids.push(run),
                Dirty::Ended(run, status, ended) => self.run_changed(&run, status, Some(&ended)),
                Dirty::Callers => self.partition.wake_all_callers(),
                Dirty::Epoch | Dirty::Session(_) | Dirty::Indexes => is_about_more = true,
            }
        }
        if is_about_more {
            return self.rebuild().await;
        }
        for run in &ids {
            self.partition.watchers.notify(run);
            self.partition.wake_at_end(run);
        }
        let runs = self.read_rows(move |rows| {
            let runs = ids.into_iter();
            runs.map(|id| rows.run(&id).map(|run| (id, run))).collect()
        });
        let runs: Option<Vec<_>> = runs.await;
        self.must_reload |= runs.is_none();
        for (id, run) in runs.into_iter().flatten() {
            self.handle_input(Input::ReloadRun(id, run)).await;
        }
    }

    /// Ends the streams of this leader, because messages to workers were lost with effects. A worker that attaches
    /// again names the leases and deliveries that it has, and gets the others. Call this before any later effect is
    /// handled, because a driver must not get a delivery without those before it.
    fn let_workers_attach_again(&self) {
        if self.core.epoch().is_none() {
            return; // nothing was sent
        }
        tracing::warn!(
            group = self.partition.number,
            "the leader has missed changes, so its workers attach again"
        );
        let moved = self.partition.moved_message();
        self.partition.streams.end_incomplete(&moved);
    }

    /// Builds the state of `core` from the rows and the memory indexes.
    ///
    /// If this process has begun the epoch in the rows, but does not act under it, it claims the group again. It may
    /// have given up that epoch, and then an expiry that it has proposed may still end the leases of a worker. If the
    /// epoch went on, it would echo the heartbeats of this worker.
    pub(super) async fn rebuild(&mut self) {
        let Some(group) = self.reload().await else {
            return;
        };
        let epoch = self.core.epoch().map(|epoch| epoch.0);
        if let Some(boot) = group.boot.filter(|_| epoch != Some(group.epoch)) {
            if boot == self.node.boot && self.hint.is_self {
                self.claim();
            } else if epoch.is_some() {
                self.step_down();
            }
        }
    }

    /// Tries again to read the rows, after they could not be read. Effects that they contain already are skipped from
    /// then on, with their messages to workers.
    pub(super) async fn retry_rebuild(&mut self) {
        let (was_leader, known_index) = (self.core.epoch().is_some(), self.effects_index);
        self.rebuild().await;
        if was_leader && self.effects_index > known_index {
            self.let_workers_attach_again();
        }
    }

    pub(super) async fn reload(&mut self) -> Option<PartitionRow> {
        self.must_reload = true; // unless the read succeeds
        let partition = Arc::clone(&self.partition);
        let read = self.partition.replica.read(Freshness::Stale, move |rows| {
            failpoints::reach_at("lead::before-reload", Path::new(""))
                .map_err(|fault| Fault(fault.to_string()))?;
            let rows = SnapshotRows(rows);
            // The indexes come first, because entries are applied again once many rows are read. They may have one entry
            // more than the rows. Its effects follow, and have no effect the second time.
            let indexes = partition.indexes.read();
            let sessions: Vec<_> = indexes.registry.sessions().cloned().collect();
            let view = LeaderView::rebuild(&indexes, &sessions, Vec::new());
            drop(indexes);
            let view = view.with_schedules(schedules::all_due(&rows)?);
            Ok::<_, Fault>((view, sessions, rows.partition()?.unwrap_or_default()))
        });
        let (view, sessions, group) = match read.await {
            Ok((Ok(state), position)) => {
                self.effects_index = self.effects_index.max(position.index);
                state
            }
            Ok((Err(fault), _)) => {
                self.log_fault(&fault);
                *self.partition.read_fault.lock() = Some(fault);
                return None;
            }
            Err(error) => {
                self.log_read_error(&error);
                return None;
            }
        };
        self.must_reload = false;
        *self.partition.read_fault.lock() = None;
        self.partition.wake_all_callers();
        let view = Box::new(view);
        self.handle_input(Input::Rebuild { view, sessions }).await;
        Some(group)
    }
}
