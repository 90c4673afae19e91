//! The gRPC services, and the HTTP/JSON API on top of them.
//!
//! Each resource has a module with its service, and its routes in `routes`. A service decodes a message, proposes a command or reads rows, and encodes the reply. Every
//! reply contains the log position that it reflects. Calls that need the leader are forwarded to it
//! once. What a command does is decided in `scheduler`.

#[macro_use]
mod service;

pub mod access;
pub mod audit;
pub mod backups;
mod blocking;
pub mod call_counters;
mod change_once;
pub mod cluster;
pub mod demo;
pub mod describe;
pub mod entities;
pub mod events;
pub mod forward;
pub mod http;
pub mod keys;
mod lease_term;
pub mod limits;
mod lost_positions;
pub mod memory;
mod outbound;
mod pages;
pub mod people;
pub(crate) mod probe;
mod propose;
pub mod relay;
pub mod requests;
pub mod runs;
pub mod scans;
pub mod schedules;
pub(crate) mod sign_in;
pub mod status;
pub mod steps;
pub mod streams;
pub(crate) mod upgrade_gate;
pub mod wait_permits;
mod waiting;
pub mod waits;
pub mod work;
pub mod workers;
pub mod workflows;

use std::sync::Arc;

use tonic::{Request, Status};

use holdfast_codec::wire;
use holdfast_proto::v1;
use holdfast_raft::{Clock, Freshness, Groups, Position};
use holdfast_scheduler::{
    commands::calls::idempotency::find_cluster_call,
    entry::ClientCommand,
    ids::{PartitionId, RunId},
    rows::Fault,
    values::cluster_call::ClusterCall,
    views,
};

pub(crate) use self::workers::queues::QueueDetail;
use crate::{
    backup::jobs::Backups,
    events::Events,
    machine::{Engine, SnapshotRows},
    partitions::{Partition, Partitions},
    settings::{LeaseSettings, Settings},
    storage::{disk::Disk, release::LevelHold},
    time::clock_rate::ClockRate,
};

use access::{Access, Caller};
use cluster::{diagnose::Diagnostics, membership_check::MembershipCheck};
use forward::{Forwarder, Hop};
use memory::WorkerMemory;
use scans::Scans;
use wait_permits::WaitingCalls;

pub use forward::Call;

/// What all gRPC and HTTP services of a node share.
pub struct Api {
    pub partitions: Arc<Partitions>,
    pub groups: Arc<Groups<Engine>>,
    pub forwarder: Forwarder,
    pub access: Arc<Access>,
    pub disk: Arc<Disk>,
    pub clock: Arc<dyn Clock>,
    pub clock_rate: parking_lot::Mutex<ClockRate>,
    /// The settings with which this node has started.
    pub settings: Settings,
    pub lease: LeaseSettings,
    pub worker_memory: WorkerMemory,
    pub places: WaitingCalls,
    pub scans: Scans,
    /// How long before the end of its lease a worker stops its steps.
    pub stop_margin: std::time::Duration,
    /// The address at which clients reach this node.
    pub api_address: String,
    pub events: Arc<Events>,
    pub diagnostics: Arc<Diagnostics>,
    pub membership: MembershipCheck,
    pub backups: Backups,
    pub level_hold: LevelHold,
    /// The URL with which the console decodes payloads.
    pub decoder: Option<String>,
    /// Whether this node is part of `holdfast demo`. Clients may then kill it.
    pub is_demo: bool,
    /// Where `holdfast demo` takes the requests for its show.
    pub demo_show: Option<std::net::SocketAddr>,
    /// Makes the API refuse new calls, and end those that follow a stream.
    pub closing: tokio::sync::watch::Sender<bool>,
}

impl Api {
    /// The partition that a run belongs to.
    fn partition_of(&self, run: &RunId) -> Result<Arc<Partition>, Status> {
        self.partitions.of(run).ok_or_else(status::not_formed)
    }

    /// The partition with this number, which a worker wants to serve. 0 stands for the first one.
    fn numbered_partition(&self, field: &str, number: u32) -> Result<Arc<Partition>, Status> {
        if let Some(partition) = self.partitions.get(PartitionId(number.max(1))) {
            return Ok(partition);
        }
        match self.partitions.all().len() {
            0 => Err(status::not_formed()),
            count => {
                let problem = format!("there is no partition {number}, only 1 to {count}");
                Err(status::invalid(field, problem))
            }
        }
    }

    /// The partitions that a call has to be answered for.
    fn partitions_for(&self, hop: Hop) -> Result<Vec<Arc<Partition>>, Status> {
        let mut partitions = self.partitions.all();
        if partitions.is_empty() {
            return Err(status::not_formed());
        }
        partitions.retain(|partition| hop.includes(partition.number));
        Ok(partitions)
    }

    /// The address of the leader, if it is another node and this call may still be forwarded.
    fn other_leader(&self, partition: &Partition, hop: Hop) -> Option<String> {
        if hop != Hop::First {
            return None;
        }
        let leader = partition.other_leader_address()?;
        (!leader.is_empty() && leader != self.api_address).then_some(leader)
    }

    /// The address of the node that has to answer a call about something that only the leader
    /// knows. `None` if this node can answer.
    fn forward_address(
        &self,
        partition: &Partition,
        hop: Hop,
        freshness: Freshness,
    ) -> Result<Option<String>, Status> {
        if freshness == Freshness::Stale || partition.is_led_here() {
            return Ok(None);
        }
        match self.other_leader(partition, hop) {
            Some(leader) => Ok(Some(leader)),
            None => Err(status::not_leader(partition.number, None)),
        }
    }

    /// Refuses to change a run of a workflow that the caller's API key is not meant for.
    async fn verify_run(&self, partition: &Partition, id: &RunId) -> Result<(), Status> {
        self.verify_run_as(partition, id, "this run").await
    }

    /// Works like `verify_run`, for a request that does not have the ID. The refusal names only `what`.
    async fn verify_run_as(
        &self,
        partition: &Partition,
        id: &RunId,
        what: &str,
    ) -> Result<(), Status> {
        let caller = Caller::current();
        if !caller.has_workflow_limits() {
            return Ok(());
        }
        let wanted = id.clone();
        let read = self.read(partition, Freshness::Linear, move |rows| {
            views::run(rows, &wanted)
        });
        match read.await? {
            (Some(run), _) => caller.verify_workflow_of(what, run.workflow()),
            (None, _) => Ok(()), // the change is refused anyway
        }
    }

    /// The call that has made this change of the cluster before. Its repeat must not be refused because the cluster has
    /// changed since.
    async fn first_call(
        &self,
        partition: &Partition,
        change: &ClientCommand,
    ) -> Result<Option<ClusterCall>, Status> {
        let change = change.clone();
        let read = self.read(partition, Freshness::Linear, move |rows| {
            find_cluster_call(rows, &change)
        });
        let (first, _) = read.await?;
        Ok(first)
    }

    /// Reads rows that are at least as fresh as requested.
    async fn read<T: Send + 'static>(
        &self,
        partition: &Partition,
        freshness: Freshness,
        read: impl FnOnce(&SnapshotRows<'_, '_>) -> Result<T, Fault> + Send + 'static,
    ) -> Result<(T, v1::Position), Status> {
        let (found, at) = partition
            .replica
            .read(freshness, |rows| read(&SnapshotRows(rows)))
            .await
            .map_err(|error| status::read(&error))?;
        Ok((found.map_err(|fault| status::fault(&fault))?, position(at)))
    }
}

fn run_id(text: &str) -> Result<RunId, Status> {
    wire::run_id(text).map_err(status::bad_request)
}

/// Converts a position to its wire form.
pub fn position(at: Position) -> v1::Position {
    v1::Position {
        group: at.group.0,
        index: at.index,
        slot: at.slot,
    }
}

/// The position that the rows of a partition reflect once this entry is applied.
fn after_entry(partition: &Partition, index: u64) -> v1::Position {
    v1::Position {
        group: partition.number,
        index,
        slot: 0,
    }
}

/// The freshness that the HTTP API has attached to a request.
/// Reads over gRPC are linearizable by default.
fn requested_freshness<M>(request: &Request<M>) -> Freshness {
    let requested = request.extensions().get::<Freshness>();
    requested.copied().unwrap_or(Freshness::Linear)
}

/// The freshness that a message asks for in its fields.
fn freshness(group: u32, is_stale_allowed: bool, at_least: Option<v1::Position>) -> Freshness {
    match at_least {
        // A position of another group says nothing about this one.
        Some(position) if position.index > 0 && position.group == group => {
            Freshness::AtLeast(position.index)
        }
        Some(_) | None if is_stale_allowed => Freshness::Stale,
        Some(_) | None => Freshness::Linear,
    }
}
