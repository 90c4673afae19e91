//! Stands in for a node of release 0.5.0: it takes part in consensus and writes entries of its level, but has no API.

use std::{net::TcpListener, sync::Arc, time::Duration};

use bytes::Bytes;
use holdfast_node::{
    machine::{Engine, Proposal},
    settings::Settings,
    time::clock::{SystemClock, SystemEntropy},
};
use holdfast_raft::{
    Applied, Clock, Encoded, EntryStamp, Environment, Fault, Groups, InitMember, Machine, NodeId,
    Overlay, Replica, RowSnapshot, StampSource, platform,
};
use holdfast_scheduler::{effect::Effect, levels, reply::Reply};
use tokio::runtime::{Builder, Runtime};

pub const LEVEL: u32 = levels::RELEASE_0_5_0.0;

/// The engine, which claims to support no newer level.
pub struct OldEngine(Engine);

impl Machine for OldEngine {
    type Command = Proposal;
    type Reply = Reply;
    type Effect = Effect;
    type Dirty = ();

    const LEVEL_MIN: u32 = levels::FIRST.0;
    const LEVEL_MAX: u32 = LEVEL;

    fn encode(command: &Proposal) -> Encoded {
        Engine::encode(command)
    }

    fn entry(stamp: EntryStamp, items: &[Bytes]) -> Bytes {
        Engine::entry(stamp, items)
    }

    fn apply(
        &mut self,
        rows: &mut Overlay<'_>,
        at: u64,
        entry: &Bytes,
    ) -> Result<Applied<Reply, Effect>, Fault> {
        self.0.apply(rows, at, entry)
    }

    fn rebuild(&mut self, rows: &RowSnapshot<'_>) {
        self.0.rebuild(rows);
    }

    fn dirty(_: &Effect) {}
}

struct OldStamps;

impl StampSource for OldStamps {
    fn stamp(&self) -> EntryStamp {
        EntryStamp {
            epoch: 0,
            at_ms: SystemClock::new(Duration::ZERO).wall_ms(),
            level: LEVEL,
        }
    }
}

pub struct OldNode {
    groups: Arc<Groups<OldEngine>>,
    runtime: Option<Runtime>,
    peer_address: String,
}

impl OldNode {
    pub async fn start(settings: Settings) -> Self {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let listener = platform::listener(TcpListener::bind(settings.listen.peer).unwrap());
        let peer_address = settings.listen.peer.to_string();
        let settings = holdfast_raft::Settings {
            node: NodeId(settings.node),
            folder: settings.data,
            profile: settings.profile,
            lease_term: settings.lease.term,
            takeover: settings.takeover,
            log_retention: settings.keep,
            sync: settings.sync,
            peer_address: peer_address.clone(),
            api_address: settings.listen.api.to_string(),
            cluster_name: None,
            seeds: Vec::new(),
            tls: None,
            users: settings.listen.users,
            holds_level: false,
            reserves_log: false,
        };
        let environment = Environment {
            clock: Arc::new(SystemClock::new(Duration::ZERO)),
            entropy: Arc::new(SystemEntropy),
        };
        let machines = Arc::new(|_| {
            let stamps: Arc<dyn StampSource> = Arc::new(OldStamps);
            (OldEngine(Engine::default()), stamps)
        });
        let opening = Groups::open(
            settings,
            environment,
            machines,
            listener,
            runtime.handle().clone(),
        );
        Self {
            groups: opening.await.unwrap(),
            runtime: Some(runtime),
            peer_address,
        }
    }

    /// Forms a cluster of these nodes.
    pub async fn form(nodes: &[Self], partitions: u32) {
        let members = nodes.iter().map(|node| InitMember {
            node: None,
            peer_address: node.peer_address.clone(),
            api_address: None,
        });
        nodes[0]
            .groups
            .init("test", partitions, members.collect())
            .await
            .unwrap();
    }

    pub fn replicas(&self) -> Vec<Replica<OldEngine>> {
        self.groups.replicas().borrow().clone()
    }
}

/// Stops the node in order, and waits until its folder and its port are free.
impl Drop for OldNode {
    fn drop(&mut self) {
        let (groups, runtime) = (Arc::clone(&self.groups), self.runtime.take().unwrap());
        // A runtime cannot be blocked on inside another one.
        drop(std::thread::spawn(move || runtime.block_on(groups.shutdown())).join());
    }
}
