//! What the leader task does once a second, such as collecting expired runs and checking open ones.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use holdfast_proto::{
    forms::{duration, format_duration},
    shell,
};
use holdfast_raft::{StampSource, Verdict, failpoints};
use holdfast_scheduler::{
    bounds,
    commands::{calls::store_part, runs::collect_expired_runs},
    entry::{ClientCommand, CollectExpiredRuns, LeaderCommand, WorkflowCutoff},
    explain,
    ids::{FeatureLevel, Fence, Name, RunId},
    leader::{Input, LeaderCore, LeaseTimes},
    limit_families,
    reply::Reply,
    rows::TypedRows,
    time::Timestamp,
};
use tokio::{sync::mpsc, task::JoinSet};

use super::{LeaderTask, open_run_check, stalled::StalledRun};
use crate::{
    machine::{Proposal, SnapshotRows},
    settings::{
        at_start,
        cluster::{self, EffectiveRetention, Notice},
        workflow_retention::{self, WorkflowRetention},
    },
    time::clock::millis,
};

/// A follower keeps about this many times that have passed. They take some megabytes.
const PASSED_TIMES_MAX: usize = 100_000;

impl LeaderTask {
    pub(super) async fn run_periodic_tasks(&mut self) {
        self.publish_gauges();
        self.check_dispute().await;
        if self.must_reload {
            self.retry_rebuild().await;
        }
        self.check_lease_terms().await;
        self.watch_load().await;
        if self.core.epoch().is_none() {
            self.drop_passed_times().await;
            return self.handle_input(Input::Tick).await;
        }
        self.correct_clock().await;
        self.raise_level();
        self.collect_expired_runs().await;
        self.tidy_limits().await;
        self.check_open_runs().await;
        self.check_stopping_attempts().await;
        self.replay_missed_cancel().await;
    }

    /// Frees the memory of times that have passed. Only a leader takes them one by one.
    async fn drop_passed_times(&mut self) {
        let current = {
            let indexes = self.partition.indexes.read();
            indexes.deadlines.count() + indexes.limit_queues.len()
        };
        if self.core.view().time_count() > 2 * current + PASSED_TIMES_MAX {
            self.rebuild().await;
        }
    }

    /// Corrects the group clock. If most nodes are far ahead, it jumps once their clocks are known to be right.
    #[expect(clippy::cast_precision_loss, reason = "a gauge")]
    pub(super) async fn correct_clock(&self) {
        let Some(median_ms) = self.median_wall_ms() else {
            return;
        };
        let clock = &self.partition.clock;
        let ahead_ms = clock.slew_toward(median_ms);
        let group = self.partition.number.to_string();
        metrics::gauge!("holdfast_group_clock_ahead_seconds", "group" => group)
            .set(ahead_ms as f64 / 1000.0);
        if clock.gap_ms().is_none() {
            return;
        }
        let accepted = self.read_rows(|rows| {
            failpoints::reach("lead::before-jump");
            cluster::accepted_jump(rows)
        });
        let accepted = accepted.await;
        let Some(to) = clock.confirmed_jump(accepted.unwrap_or_default()) else {
            return;
        };
        tracing::warn!(
            group = self.partition.number,
            behind_ms = -ahead_ms,
            "the group clock jumps forward to the clocks of most nodes, as after a suspend; overdue timers fire now"
        );
        let clock = Arc::clone(clock);
        let jump = LeaderCommand::JumpClock(to).into();
        self.partition.replica.propose_with(jump, move |result| {
            if let Ok((Reply::Done, _)) = result {
                clock.jump_to(to);
            }
        });
    }

    async fn check_open_runs(&mut self) {
        let (mono_ms, now) = (self.node.clock.mono_ms(), self.now());
        let Some(start) = self.open_run_check.next_part(mono_ms) else {
            return;
        };
        let part = self.read_rows(move |rows| open_run_check::check_part(rows, &start, now));
        let Some(part) = part.await else { return };
        let findings = self.open_run_check.record(part, mono_ms, now);
        self.report_stalled(findings.to_report, now).await;
        let count = self.open_run_check.without_wake_source();
        self.partition
            .without_wake_source
            .store(count, Ordering::Relaxed);
        for run in findings.to_repair {
            self.repair(run);
        }
    }

    fn repair(&self, run: RunId) {
        tracing::warn!(%run, "repairing a run that nothing would wake up; please report this bug");
        let repair = LeaderCommand::Repair(run).into();
        self.partition.replica.propose_with(repair, |_| {});
    }

    /// Stops acting as leader while no majority of the replicas agrees, because the rows of this node may be the wrong
    /// ones.
    async fn check_dispute(&mut self) {
        let is_disputed = matches!(self.partition.replica.verdict(), Verdict::Disputed(_));
        let was_disputed = std::mem::replace(&mut self.is_disputed, is_disputed);
        match (was_disputed, is_disputed) {
            (false, true) => self.step_down(),
            (true, false) => self.rebuild().await,
            _ => {}
        }
    }

    /// Makes the leader wait for a silent worker as long as any member may have promised it.
    ///
    /// Each node takes a new lease term when it starts, so members can give different terms to their workers. With a
    /// shorter wait, a step could start elsewhere while its silent worker still executes it. The wait does not become
    /// shorter before this process ends.
    async fn check_lease_terms(&mut self) {
        if self.hint.is_self && self.core.epoch().is_none() {
            return; // The claim of this node is under way.
        }
        let members = cluster::notices(&self.partition.replica);
        let found = self.read_rows(move |rows| {
            let stored = at_start::stored(rows)?;
            let longest = at_start::longest_term(&stored, &members);
            Ok((longest, at_start::lease_term(&stored).unwrap_or_default()))
        });
        let (longest, cluster_term) = found.await.unwrap_or_default();
        let term_ms = millis(longest);
        if term_ms <= self.lease_times.term_ms {
            return self.offer_lease_term(cluster_term);
        }
        let (group, before_ms) = (self.partition.number, self.lease_times.term_ms);
        tracing::info!(
            group,
            term_ms,
            before_ms,
            "the leader waits longer for silent workers"
        );
        let lease_times = LeaseTimes {
            term_ms,
            ..self.lease_times
        };
        self.change_lease_times(lease_times, cluster_term).await;
    }

    /// Starts over with other lease times. Decisions under the old ones are void, so a leader claims its group again,
    /// and its workers attach again.
    async fn change_lease_times(&mut self, lease_times: LeaseTimes, cluster_term: Duration) {
        self.step_down();
        self.lease_times = lease_times;
        self.core = LeaderCore::new(lease_times);
        self.offer_lease_term(cluster_term);
        // Drops the results of commands that the old `core` has proposed.
        (self.results_sender, self.results) = mpsc::unbounded_channel();
        (self.fired_sender, self.fired) = mpsc::unbounded_channel();
        self.searches = JoinSet::new();
        self.reload().await;
        self.claim();
    }

    /// Gives the term that is set in the cluster to workers that attach from now on, as far as this node waits that
    /// long. A term shorter than the one that this node has given before takes effect when the node starts again.
    fn offer_lease_term(&self, cluster_term: Duration) {
        let offered_ms = millis(cluster_term).min(self.lease_times.term_ms);
        let term_ms = &self.partition.lease_term_ms;
        if term_ms.fetch_max(offered_ms, Ordering::Relaxed) < offered_ms {
            self.announce();
        }
    }

    /// Raises the feature level when every member supports a newer one, and no operator holds it. Members cannot return
    /// to an older release after that. Data below the oldest served level rises to that one without any condition.
    pub(super) fn raise_level(&self) {
        let partition = &self.partition;
        let current = partition.clock.stamp().level;
        let common = partition.replica.common_level();
        if let Some(level) = common.filter(|level| *level > current) {
            tracing::info!(
                group = partition.number,
                "feature level raised from {current} to {level}, which every member supports; older releases cannot read the data any more"
            );
            partition.clock.raise_level(FeatureLevel(level));
        } else if partition.is_served() {
            return;
        }
        // This entry carries the level. If it is lost, the next command carries it. A partition that is not served gets
        // no commands, so it comes here again.
        let carrier = Proposal::from(ClientCommand::Noop(Bytes::new()));
        partition.replica.propose_with(carrier, |_| {});
    }

    /// Logs which runs are stalled, and why. Errors of users stay out of the log, because they may repeat payloads.
    async fn report_stalled(&self, stalled: Vec<StalledRun>, now: Timestamp) {
        if stalled.is_empty() {
            return;
        }
        let queues = self.partition.queues();
        let explain = move |rows: &SnapshotRows<'_, '_>| {
            let mut explained = Vec::new();
            for stalled in stalled {
                // It may have ended since.
                if let Some(why) = explain::for_log(rows, &queues, &stalled.run, now)? {
                    explained.push((stalled, why));
                }
            }
            Ok(explained)
        };
        let (node, group, term) = (self.node.node.0, self.partition.number, self.claimed_term);
        for (stalled, why) in self.read_rows(explain).await.unwrap_or_default() {
            let attempt = stalled.attempt.as_ref();
            tracing::warn!(
                node, group, term, run = %stalled.run,
                step = attempt.map(|attempt| attempt.step.as_str()),
                attempt = attempt.map(|attempt| attempt.number),
                fence = attempt.and_then(|attempt| attempt.fence).map(Fence::number),
                code = stalled.code.as_deref(),
                "run is stuck: {why}; `holdfast run explain {}` has the details",
                shell::operand(stalled.run.as_str())
            );
        }
    }

    /// Sends the other members the settings of this node that a cluster can decide.
    pub(super) fn announce(&self) {
        let mut settings = self.node.settings.clone();
        if let Some(term) = settings.get_mut("lease.term") {
            let offered_ms = self.partition.lease_term_ms.load(Ordering::Relaxed);
            *term = format_duration(Duration::from_millis(offered_ms));
        }
        let notice = Notice::new(self.started_unix_ms, settings);
        self.partition.replica.announce(notice.bytes());
    }

    /// Deletes runs whose retention period has passed, and large payloads whose run has not started.
    async fn collect_expired_runs(&mut self) {
        let now = self.now();
        let members = cluster::notices(&self.partition.replica);
        let find_expired = move |rows: &SnapshotRows<'_, '_>| {
            let retention = EffectiveRetention::read(rows, &members)?;
            let jumped = rows.partition()?.unwrap_or_default().jumped;
            let steady_now = Timestamp(now.0.saturating_sub(jumped.0));
            // An unknown retention deletes nothing, because no run ended before the time 0.
            let ended_before = |period: Option<Duration>| {
                let period_ms = period.map_or(u64::MAX, millis);
                Timestamp(steady_now.0.saturating_sub(period_ms))
            };
            let own = workflow_retention::stored(rows)?;
            let own = own.iter().filter_map(|(name, period)| {
                let own = WorkflowRetention::of(name.as_str())?;
                Some(WorkflowCutoff {
                    class: own.class,
                    workflow: Name::from_stored(own.workflow),
                    before: ended_before(duration(period).ok()),
                })
            });
            let expired = CollectExpiredRuns {
                of_workflows: own.collect(),
                completed_before: ended_before(retention.completed),
                failed_before: ended_before(retention.failed),
                ids_before: ended_before(retention.ids),
                max_runs: u32::try_from(bounds::RUNS_PER_COMMAND_MAX).unwrap_or(u32::MAX),
            };
            let is_due = !collect_expired_runs::due_keys(rows, &expired, steady_now, 1)?.is_empty()
                || store_part::has_abandoned(rows, steady_now)?;
            Ok(is_due.then_some(expired))
        };
        if let Some(Some(expired)) = self.read_rows(find_expired).await {
            self.handle_input(Input::ExpiredRuns(expired)).await;
        }
    }

    /// Deletes limits with a key that nothing uses any more. Each call checks a part of the limits.
    async fn tidy_limits(&mut self) {
        let (after, now) = (self.tidied_limit.take(), self.now());
        let find =
            move |rows: &SnapshotRows<'_, '_>| limit_families::untidy(rows, after.as_ref(), now);
        let Some((untidy, next)) = self.read_rows(find).await else {
            return;
        };
        self.tidied_limit = next;
        if !untidy.is_empty() {
            let tidy = LeaderCommand::TidyLimits(untidy).into();
            self.partition.replica.propose_with(tidy, |_| {});
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "gauges")]
    pub(super) fn publish_gauges(&self) {
        self.publish_worker_trouble();
        let group = || self.partition.number.to_string();
        metrics::gauge!("holdfast_runs_without_wake_source", "group" => group())
            .set(self.open_run_check.without_wake_source() as f64);
        let is_leader = self.core.epoch().is_some();
        let level = if is_leader {
            self.partition.clock.stamp().level
        } else {
            0
        };
        metrics::gauge!("holdfast_feature_level", "group" => group()).set(f64::from(level));
        if !is_leader {
            metrics::gauge!("holdfast_group_clock_ahead_seconds", "group" => group()).set(0.0);
        }
        metrics::gauge!("holdfast_node_clock_synchronized")
            .set(f64::from(u8::from(self.partition.clock.is_synchronized())));
        let totals = if is_leader {
            self.open_run_check.totals()
        } else {
            open_run_check::Totals::default()
        };
        metrics::gauge!("holdfast_timers_pending", "group" => group()).set(totals.timers as f64);
        metrics::gauge!("holdfast_signals_buffered", "group" => group()).set(totals.signals as f64);
    }

    fn publish_worker_trouble(&self) {
        let workers = self.core.worker_trouble().into_values();
        let troubled = workers.map(|worker| {
            u32::from(worker.is_failing || worker.is_stalled || !worker.failing_steps.is_empty())
        });
        let count = if self.core.epoch().is_some() {
            troubled.sum()
        } else {
            0
        };
        self.partition
            .troubled_workers
            .store(count, Ordering::Relaxed);
        metrics::gauge!("holdfast_workers_troubled", "group" => self.partition.number.to_string())
            .set(count);
    }
}
