//! The testbed of a test run: nodes, workers, the sink and the network, and which nodes faults have reserved.

mod start;

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use futures::stream::{FuturesUnordered, StreamExt};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use super::injection::{FaultLog, Injection};
use super::member::{Leader, Member, unmount};
use super::options::{Options, ProgressFn};
use crate::load::NodeAddresses;
use crate::network::Network;
use crate::store::RunStore;
use holdfast_local::cluster::{Process, ProcessError};

/// Long enough for a node of a debug build on a busy machine.
pub(crate) const START_TIMEOUT: Duration = Duration::from_secs(60);
/// A node that takes longer to answer counts as unreachable.
const STATUS_TIMEOUT: Duration = Duration::from_millis(1500);
/// Once one node has answered, the others get this much more time.
const OTHERS_TIMEOUT: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(200);
const WORKER_STOP_TIMEOUT: Duration = Duration::from_secs(15);
const SINK_STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Why the testbed could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error("{what}")]
    System {
        what: String,
        #[source]
        cause: io::Error,
    },
    #[error(transparent)]
    Process(#[from] ProcessError),
    /// A process ended, or did not do its part in time.
    #[error("{0}")]
    NotReady(String),
}

pub(crate) fn system_error(what: &str) -> impl FnOnce(io::Error) -> SetupError {
    let what = what.to_string();
    move |cause| SetupError::System { what, cause }
}

pub struct Testbed {
    pub options: Options,
    pub store: RunStore,
    pub network: Network,
    /// The failpoints of the nodes' binary. A released one has none.
    pub failpoints: Vec<String>,
    /// What the harness itself saw a node do that no node may do.
    pub violations: Mutex<Vec<String>>,
    /// When the harness itself did not run, although it had work.
    pub stalls: Mutex<Vec<(u64, u64)>>,
    /// When a healthy node waited long for a processor.
    pub starvation: Mutex<Vec<(u64, u64)>>,
    worker_exits: AtomicU32,
    members: Arc<RwLock<Vec<Arc<Member>>>>,
    workers: Arc<RwLock<Vec<Arc<Process>>>>,
    /// Also the nodes that have not joined yet or were removed. The network has to know their connections, and
    /// `tear_down` ends them.
    all_nodes: Arc<RwLock<Vec<Arc<Member>>>>,
    sink: Process,
    sink_address: SocketAddr,
    fault_log: Arc<FaultLog>,
    on_progress: ProgressFn,
    has_tap: bool,
    next_id: AtomicU16,
    /// The ids of nodes that faults have reserved.
    reserved: Mutex<BTreeSet<u16>>,
    fault_phase_over: watch::Sender<bool>,
}

/// Nodes that one fault may break. Dropping it releases them.
pub struct Reservation {
    testbed: Arc<Testbed>,
    ids: Vec<u16>,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut reserved = self.testbed.reserved.lock();
        for id in &self.ids {
            reserved.remove(id);
        }
    }
}

impl Testbed {
    /// The current members of the cluster.
    pub fn members(&self) -> Vec<Arc<Member>> {
        self.members.read().clone()
    }

    pub fn workers(&self) -> Vec<Arc<Process>> {
        self.workers.read().clone()
    }

    pub fn add_member(&self, member: Arc<Member>) {
        self.members.write().push(member);
    }

    pub fn remove_member(&self, id: u16, replacement: Option<Arc<Member>>) {
        let mut members = self.members.write();
        members.retain(|member| member.id != id);
        members.extend(replacement);
    }

    /// A function with which clients look up the current nodes.
    pub fn node_addresses(&self) -> NodeAddresses {
        let members = Arc::clone(&self.members);
        Arc::new(move || {
            let members = members.read();
            members
                .iter()
                .map(|member| (member.name.clone(), member.api()))
                .collect()
        })
    }

    /// The leader of a group: of all nodes that answer, the one with the highest term knows it.
    pub async fn leader(&self, group: u32) -> Option<Leader> {
        let members = self.members();
        let mut replies: FuturesUnordered<_> = members
            .iter()
            .filter(|member| member.process.is_running())
            .map(|member| member.client.status(STATUS_TIMEOUT))
            .collect();
        let mut newest: Option<(u64, u64)> = None;
        let mut epoch = 0;
        let mut timeout = STATUS_TIMEOUT;
        while let Ok(Some(status)) = tokio::time::timeout(timeout, replies.next()).await {
            let Ok(status) = status else {
                continue;
            };
            // A paused node never answers, so do not wait the full time for it.
            timeout = OTHERS_TIMEOUT;
            for state in status.groups.iter().filter(|state| state.group == group) {
                epoch = epoch.max(state.epoch);
                if state.leader != 0 && newest.is_none_or(|(term, _)| state.term > term) {
                    newest = Some((state.term, state.leader));
                }
            }
        }
        drop(replies);
        let (term, id) = newest?;
        let member = members
            .into_iter()
            .find(|member| u64::from(member.id) == id)?;
        Some(Leader {
            member,
            group,
            term,
            epoch,
        })
    }

    /// Reserves nodes for a fault, unless that would leave less than a majority of healthy nodes.
    pub fn reserve(self: &Arc<Self>, ids: &[u16]) -> Option<Reservation> {
        let reserved_max = self.members.read().len().saturating_sub(1) / 2;
        let mut reserved = self.reserved.lock();
        if reserved.len() + ids.len() > reserved_max || ids.iter().any(|id| reserved.contains(id)) {
            return None;
        }
        reserved.extend(ids);
        Some(self.reservation(ids))
    }

    /// Reserves any number of nodes, but only while no other fault has a reservation.
    pub fn reserve_alone(self: &Arc<Self>, ids: &[u16]) -> Option<Reservation> {
        let mut reserved = self.reserved.lock();
        if !reserved.is_empty() {
            return None;
        }
        reserved.extend(ids);
        Some(self.reservation(ids))
    }

    pub(super) fn is_reserved(&self, id: u16) -> bool {
        self.reserved.lock().contains(&id)
    }

    fn reservation(self: &Arc<Self>, ids: &[u16]) -> Reservation {
        Reservation {
            testbed: Arc::clone(self),
            ids: ids.to_vec(),
        }
    }

    /// Starts a node that was stopped, and waits until it is live.
    pub async fn restart_member(&self, member: &Member) -> Result<(), SetupError> {
        match member.restart() {
            Ok(()) | Err(ProcessError::StillRunning { .. }) => {}
            Err(cause) => return Err(cause.into()),
        }
        self.wait_until_ok(member, "/livez", START_TIMEOUT).await
    }

    /// Starts workers again that have ended by themselves, as a supervisor does. Never returns.
    pub(super) async fn restart_ended_workers(&self) {
        loop {
            tokio::time::sleep(EXIT_POLL_INTERVAL).await;
            for worker in self.workers() {
                // If it cannot be started now, the next round tries it again.
                if worker.exited_unexpectedly() && worker.restart().is_ok() {
                    self.worker_exits.fetch_add(1, Ordering::Relaxed);
                    self.log(&format!("{} ended by itself, restarted", worker.name()));
                }
            }
        }
    }

    /// How often `restart_ended_workers` has started one.
    pub(super) fn worker_exits(&self) -> u32 {
        self.worker_exits.load(Ordering::Relaxed)
    }

    /// Waits until a node answers a path of its admin port with 200.
    pub async fn wait_until_ok(
        &self,
        member: &Member,
        path: &str,
        timeout: Duration,
    ) -> Result<(), SetupError> {
        let deadline = Instant::now() + timeout;
        while !member.answers_ok(path).await {
            let has_ended = !member.process.is_running();
            if has_ended || Instant::now() > deadline {
                let problem = if has_ended {
                    "ended before it answered"
                } else {
                    "did not answer"
                };
                let log = member.process.log_tail(8);
                let message = format!("{} {problem} {path}:\n{log}", member.name);
                return Err(SetupError::NotReady(message));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Sleeps, but wakes up early when the fault phase ends.
    pub async fn sleep_in_fault_phase(&self, time: Duration) {
        let mut over = self.fault_phase_over.subscribe();
        tokio::select! {
            () = tokio::time::sleep(time) => {}
            _ = over.wait_for(|is_over| *is_over) => {}
        }
    }

    /// Ends the fault phase: no fault starts any more, and active faults are repaired.
    pub fn end_fault_phase(&self) {
        self.fault_phase_over.send_replace(true);
    }

    pub fn is_fault_phase(&self) -> bool {
        !*self.fault_phase_over.borrow()
    }

    /// Begins a turn of the kind of fault with this name.
    pub fn injection(&self, name: &'static str) -> Injection {
        Injection::new(&self.fault_log, name)
    }

    /// How often the kind of fault with this name has occurred.
    pub fn times_installed(&self, name: &str) -> u32 {
        self.fault_log.times_installed(name)
    }

    /// Whether the kind of fault with this name has occurred less often than the test run requires.
    pub fn lacks_fault(&self, name: &str) -> bool {
        let installed = self.times_installed(name);
        let mut requirements = self.options.requirements.iter();
        requirements.any(|required| required.name == name && installed < required.count)
    }

    /// Records that a node did something that no node may do. The same text is recorded once.
    pub fn report_violation(&self, text: &str) {
        let mut violations = self.violations.lock();
        if !violations.iter().any(|violation| violation == text) {
            violations.push(text.to_string());
        }
    }

    /// Prints a progress message with the time since the start.
    pub fn log(&self, text: &str) {
        (self.on_progress)(text);
    }

    /// Ends every process, whatever state it is in.
    pub async fn tear_down(&self) {
        // Broken links would only make the workers end more slowly.
        let _ = self.network.clear_all().await;
        let workers = self.workers();
        for worker in &workers {
            let _ = worker.resume();
            let _ = worker.terminate();
        }
        for worker in &workers {
            // It is killed if it does not end in time. Nothing depends on how it ends.
            let _ = worker.stop(WORKER_STOP_TIMEOUT).await;
        }
        self.kill_nodes();
        let _ = self.sink.stop(SINK_STOP_TIMEOUT).await;
        // The network refers to the processes and they refer to the network, so neither would ever be dropped.
        self.members.write().clear();
        self.workers.write().clear();
        self.network.tear_down();
    }

    /// Kills all nodes. All that they applied is in their taps by now, and a leader that is asked to stop would first
    /// try for seconds to hand over to nodes that are stopping as well.
    fn kill_nodes(&self) {
        let nodes = std::mem::take(&mut *self.all_nodes.write());
        // They are paused first, so that the last ones do not elect a leader while the others die.
        for node in &nodes {
            let _ = node.process.pause();
        }
        for node in &nodes {
            let _ = node.process.kill9(); // an error means that it has ended
            if node.has_small_disk {
                unmount(&node.data);
            }
        }
    }
}
