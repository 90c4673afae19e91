//! What the tests of this crate need besides its public interface.
//!
//! Nothing here changes how the crate behaves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

pub use crate::adapter::log_storage::LogStorage;
pub use crate::adapter::state_machine::StateMachine;
pub use crate::adapter::types::{BatchBytes, Types};

use crate::adapter::consensus::{Consensus, ConsensusParts};
use crate::adapter::pulse::Pulses;
use crate::adapter::settings::Profile;
use crate::adapter::snapshot_transfer::Transfers;
use crate::adapter::stages::Stages;
use crate::environment::{Clock, EntryStamp, StampSource};
use crate::groups::Groups;
use crate::log::{LogBackend, LogOp};
use crate::machine::Machine;
use crate::peer::connections::Peers;
use crate::peer::identity::{Identity, Member, NodeRef};
use crate::replica::Replica;
use crate::state::GroupState;
use crate::types::{GroupId, NodeId};

/// The log of a group as openraft sees it.
pub fn log_storage(group: GroupId, backend: Arc<dyn LogBackend>) -> LogStorage {
    LogStorage::new(group, backend, Stages::new(group))
}

/// The state of a group as openraft sees it.
pub fn state_machine<M: Machine>(
    group: GroupId,
    state: &GroupState<M>,
    backend: Arc<dyn LogBackend>,
) -> StateMachine {
    let (state, stages) = (Arc::new(state.clone()), Stages::new(group));
    StateMachine::new(group, state, backend, stages, Transfers::new())
}

/// The clock of a node that has no peers.
struct NoClock;

impl Clock for NoClock {
    fn wall_ms(&self) -> u64 {
        0
    }

    fn mono_ms(&self) -> u64 {
        0
    }
}

impl StampSource for NoClock {
    fn stamp(&self) -> EntryStamp {
        EntryStamp::default()
    }
}

/// Forms a cluster of one node with this log and this state. Returns whether the node applies its first own entry in
/// time.
pub fn commits_alone<M: Machine>(
    group: GroupId,
    profile: Profile,
    state: &GroupState<M>,
    log: Arc<dyn LogBackend>,
    within: Duration,
) -> BoxFuture<'static, bool> {
    let ident = log.ident();
    let this = NodeRef {
        id: ident.node,
        incarnation: ident.incarnation,
    };
    commits(
        ConsensusParts {
            group,
            this: this.id,
            cluster: "test".to_owned(),
            profile,
            peers: Peers::new(Arc::new(Identity::new(this, None)), None, 0),
            log,
            state: Arc::new(state.clone()),
            pulses: Arc::new(Pulses::new(
                Arc::new(NoClock),
                Arc::new(NoClock),
                this.id,
                state.digests(),
            )),
            transfers: Transfers::new(),
        },
        within,
    )
}

/// The future is boxed for the same reason as that of [`Consensus::build`].
fn commits(parts: ConsensusParts, within: Duration) -> BoxFuture<'static, bool> {
    Box::pin(async move {
        let consensus = Consensus::build(parts).await.expect("the log is empty");
        consensus.run();
        let members = BTreeMap::from([(consensus.this, Member::default())]);
        let formed = consensus.initialize(members).await;
        formed.expect("the group is new");
        // The membership is entry 0, and a leader begins its term with an entry.
        let has_committed = consensus.wait_until(within, |status| status.applied >= Some(1));
        let has_committed = has_committed.await;
        consensus.shutdown().await;
        has_committed
    })
}

impl<M: Machine> Replica<M> {
    pub async fn trigger_snapshot(&self) {
        self.consensus.trigger_snapshot().await;
    }

    pub async fn trigger_purge(&self, up_to: u64) {
        self.consensus.trigger_purge(up_to).await;
    }

    /// The last index whose rows would survive a loss of power now.
    pub async fn persisted(&self) -> u64 {
        let persisted = self.state.persisted().await;
        persisted.expect("the state of a test can be read")
    }

    /// Panics inside openraft's task of this group.
    pub async fn panic_in_consensus(&self) {
        self.consensus.panic().await;
    }

    /// Panics inside the task in which openraft applies the entries of this group.
    pub async fn panic_in_state_machine(&self) {
        self.consensus.panic_in_state_machine().await;
    }
}

impl<M: Machine> Groups<M> {
    /// Starts snapshots and purges as the regular maintenance would.
    pub async fn maintain_log(&self, replica: &Replica<M>) {
        let mut flushed_bytes = self.log.appended_bytes(replica.group());
        crate::groups::maintain_log(self, replica, &mut flushed_bytes).await;
    }

    /// The nodes that this one is connected to.
    pub fn connected(&self) -> BTreeSet<NodeId> {
        self.peers.all().iter().map(|peer| peer.node.id).collect()
    }

    /// Divides snapshots into smaller parts than the product does.
    pub fn set_snapshot_part_bytes(&self, part_bytes: usize) {
        self.transfers.set_part_bytes(part_bytes);
    }

    /// How often `node` has started, as far as this one knows.
    pub fn known_starts(&self, node: NodeId) -> u64 {
        self.peers.starts_of(node)
    }

    /// Whether this node has noted since its start that the cluster works.
    pub fn has_noted_work(&self) -> bool {
        self.working_times.lock().has_worked_since_start()
    }

    /// Waits until everything that was submitted to the log is in its files. Blocking.
    pub fn flush_log(&self) {
        let (done, completed) = std::sync::mpsc::channel();
        let done = Box::new(move |result| drop(done.send(result)));
        let submitted = self.log.submit(GroupId(0), LogOp::Barrier, done);
        futures::executor::block_on(submitted);
        completed
            .recv()
            .expect("the log completes the barrier")
            .expect("the log of a test can be written");
    }

    /// Closes the databases of a node whose runtime has ended. Blocking.
    pub fn close(&self) {
        for replica in self.replicas().borrow().iter() {
            replica.proposer.stop();
            replica.proposer.give_up();
            replica.state.close();
        }
        self.log.close();
    }
}
