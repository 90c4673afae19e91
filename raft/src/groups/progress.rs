//! Reads the meters of this node regularly, and judges all nodes by their reports (`fitness`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use holdfast_proto::{peer::Delay, v1::Stage};

use super::Groups;
use crate::error::ReadError;
use crate::fitness::{
    Limits,
    meter::Meter,
    probes::{self, ApiProbe},
    verdict::{Reports, Slowness, log_delay},
};
use crate::log::wait_for_sync;
use crate::machine::Machine;
use crate::peer::connections::Peers;
use crate::replica::Replica;
use crate::types::NodeId;

const CHECK_EVERY: Duration = Duration::from_millis(100);
/// A log without work is synced after this time, so that its delay is known.
const IDLE_SYNC_AFTER: Duration = Duration::from_millis(400);

impl<M: Machine> Groups<M> {
    /// Why this or another node is slow, if it is.
    pub fn slowness(&self, node: NodeId) -> Option<Slowness> {
        let voters = || self.voters_of_all_groups();
        slowness(&self.peers, self.settings.node, node, voters)
    }

    /// Makes a node wait longer until it is steady, because it has not kept the leadership.
    pub fn note_setback(&self, node: NodeId) {
        self.peers.fitness.note_setback(node);
    }

    /// The meter of the tasks that act on the effects of the groups.
    pub fn scheduling_meter(&self) -> &Meter {
        &self.scheduling
    }

    /// Says whether this node gets more work than it can do, and commits all the same. The next leader would get it, too.
    pub fn set_overloaded(&self, is_overloaded: bool) {
        let flag = &self.peers.fitness.is_overloaded;
        flag.store(is_overloaded, Ordering::Relaxed);
    }

    /// Probes the APIs of the other nodes, until the future is dropped.
    pub fn probe_apis(&self, probe: ApiProbe) -> BoxFuture<'static, ()> {
        Box::pin(probes::of_apis(
            Arc::clone(&self.peers),
            probe,
            self.limits(),
        ))
    }

    pub(super) fn limits(&self) -> Limits {
        Limits::new(self.settings.profile, self.settings.lease_term)
    }

    pub(super) fn follow_progress(self: &Arc<Self>) {
        let (peers, clock) = (Arc::clone(&self.peers), Arc::clone(&self.environment.clock));
        self.spawn(probes::of_networks(peers, clock, self.limits()));
        self.spawn(Arc::clone(self).sync_while_idle());
        self.spawn(Arc::clone(self).judge_regularly());
    }

    /// A single node is compared with no other one, so it leaves its disk alone.
    async fn sync_while_idle(self: Arc<Self>) {
        loop {
            sleep(CHECK_EVERY).await;
            let first = self.replicas.borrow().first().map(Replica::group);
            if let Some(group) = first
                && self.log.meter().is_idle_for(IDLE_SYNC_AFTER)
                && !self.peers.all().is_empty()
            {
                drop(wait_for_sync(self.log.as_ref(), group).await); // an error ends the process
            }
        }
    }

    async fn judge_regularly(self: Arc<Self>) {
        loop {
            let slept_at = Instant::now();
            sleep(CHECK_EVERY).await;
            // This process was frozen, or got no processor. The other nodes have measured that.
            if slept_at.elapsed() > CHECK_EVERY + self.limits().patience / 2 {
                self.visit_meters(|_, _, meter| meter.restart());
            }
            self.publish(self.measure());
            let reports = reports(&self.peers, self.settings.node);
            self.judge(&reports);
            for peer in reports.0.keys().filter_map(|node| self.peers.find(*node)) {
                peer.set_judged();
            }
            for replica in self.replicas.borrow().iter() {
                replica.consensus.pace_elections(&reports);
                replica.check_if_left_behind();
            }
        }
    }

    fn visit_meters(&self, mut visit: impl FnMut(NodeId, Stage, &Meter)) {
        let this = self.settings.node;
        visit(this, Stage::Log, self.log.meter());
        visit(this, Stage::Scheduling, &self.scheduling);
        for replica in self.replicas.borrow().iter() {
            visit(this, Stage::State, replica.state.meter());
        }
        for peer in self.peers.all().iter().filter(|peer| peer.is_connected()) {
            visit(peer.node.id, Stage::Network, &peer.network);
            visit(peer.node.id, Stage::Api, &peer.api);
        }
    }

    /// Of the states of all groups, the slowest one counts.
    fn measure(&self) -> Vec<Delay> {
        let limits = self.limits();
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let mut delays = BTreeMap::new();
        self.visit_meters(|node, stage, meter| {
            let reading = meter.read(limits.of(stage));
            let delay = delays.entry((node, stage)).or_insert(Delay {
                node: node.0,
                stage: stage.into(),
                is_overloaded: self.peers.fitness.is_overloaded.load(Ordering::Relaxed),
                ..Delay::default()
            });
            delay.delay_ms = delay.delay_ms.max(millis(reading.delay));
            delay.unfinished_ms = delay.unfinished_ms.max(millis(reading.unfinished));
            delay.is_slow |= reading.slow_for >= limits.patience;
        });
        delays.into_values().collect()
    }

    /// The others have to learn at once that a stage is slow. They also need each change of a slow log, or the first node
    /// to meet a fault of all disks would seem to be the only one.
    fn publish(&self, delays: Vec<Delay>) {
        let is_log_slow = log_delay(&delays, self.settings.node) >= self.limits().of(Stage::Log);
        self.peers.fitness.measured.send_if_modified(|published| {
            let is_slow = |delay: &Delay| delay.is_slow;
            let has_changed = !published.iter().map(is_slow).eq(delays.iter().map(is_slow));
            *published = delays;
            has_changed || is_log_slow
        });
    }

    fn judge(&self, reports: &Reports) {
        let fitness = &self.peers.fitness;
        let mut nodes = vec![self.settings.node];
        for peer in self.peers.all() {
            if peer.is_connected() {
                nodes.push(peer.node.id);
            } else {
                fitness.note_absence(peer.node.id);
            }
        }
        if !reports.has_slow_stage() && fitness.slow.borrow().is_empty() {
            return;
        }
        let voters = self.voters_of_all_groups();
        let slow = nodes
            .into_iter()
            .filter_map(|node| Some((node, reports.judge(node, &voters)?)));
        let slow: BTreeMap<NodeId, Slowness> = slow.collect();
        for (node, _) in slow.iter().filter(|(_, slowness)| slowness.is_unfit) {
            fitness.note_setback(*node);
        }
        fitness.slow.send_replace(slow);
    }

    fn voters_of_all_groups(&self) -> Vec<BTreeSet<NodeId>> {
        let replicas = self.replicas.borrow();
        let mut sets: Vec<_> = replicas
            .iter()
            .flat_map(|replica| replica.consensus.voters())
            .collect();
        sets.dedup();
        sets
    }
}

impl<M: Machine> Replica<M> {
    /// Why this or another node is slow, if it is.
    pub fn slowness(&self, node: NodeId) -> Option<Slowness> {
        let consensus = &self.consensus;
        let voters = || consensus.voters();
        slowness(&consensus.peers, consensus.this, node, voters)
    }

    /// Whether the disk of this node keeps its rows behind those of the others, so that readers should go there.
    pub fn is_left_behind(&self) -> bool {
        *self.is_left_behind.borrow()
    }

    /// Completes when callers would wait in vain for changes of this replica: it has stopped, or is left behind.
    pub async fn out_of_service(&self) -> ReadError {
        let mut is_left_behind = self.is_left_behind.subscribe();
        tokio::select! {
            biased;
            () = self.stopped() => ReadError::Stopped,
            _ = is_left_behind.wait_for(|is_behind| *is_behind) => ReadError::Unfit,
        }
    }

    fn check_if_left_behind(&self) {
        let own = self.consensus.peers.fitness.unfit(self.consensus.this);
        let has_old_rows = own.is_some_and(|own| matches!(own.stage, Stage::Log | Stage::State));
        let is_behind = has_old_rows && !self.leader.borrow().is_self;
        self.is_left_behind
            .send_if_modified(|was_behind| std::mem::replace(was_behind, is_behind) != is_behind);
    }
}

/// A peer counts as up with its first report. It is judged here until the next check, or it would seem to be well.
fn slowness(
    peers: &Peers,
    this: NodeId,
    node: NodeId,
    voters: impl FnOnce() -> Vec<BTreeSet<NodeId>>,
) -> Option<Slowness> {
    if peers.find(node).is_some_and(|peer| peer.awaits_verdict()) {
        return reports(peers, this).judge(node, &voters());
    }
    peers.fitness.slowness(node)
}

fn reports(peers: &Peers, this: NodeId) -> Reports {
    let own = peers.fitness.measured.borrow().clone();
    let all = peers.all();
    let others = all
        .iter()
        .filter_map(|peer| Some((peer.node.id, peer.delays()?)));
    Reports(others.chain([(this, own)]).collect())
}
