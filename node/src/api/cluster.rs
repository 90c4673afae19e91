//! Implements the `Cluster` service: forming the cluster, its members and leadership.

mod addresses;
pub mod advertised;
mod cluster_status;
pub mod diagnose;
pub mod members;
pub mod membership_check;
mod noop;
pub(super) mod routes;
mod settings;
pub(crate) mod sites;

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use prost::Message;
use rustix::process::{Signal, getpid, kill_process};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use holdfast_proto::{address, codes, v1};
use holdfast_raft::{
    CATCH_UP_MAX, CHANGE_MAX, ChangeError, FormError, Freshness, GroupId, Groups, InitMember,
    MemberError, NewMember, NodeId,
};

use super::{
    Api, Call, Hop,
    access::Caller,
    audit,
    change_once::{NodeChange, Outcome},
    status,
};
use crate::{
    machine::Engine,
    partitions::{FIRST_PARTITION, Partition},
};

pub(crate) use settings::record_setting;

/// The time between the reply to `CrashLeader` and the crash. On a busy machine, the reply needs it
/// to leave the process.
const CRASH_DELAY: Duration = Duration::from_millis(200);
/// How long a call waits for snapshots of this node. Writing them continues afterwards.
const SNAPSHOT_MAX: Duration = Duration::from_secs(8);
/// How long a call waits for snapshots of another node.
const REMOTE_SNAPSHOT_MAX: Duration = Duration::from_secs(9);

pub struct ClusterApi(pub Arc<Api>);

pub(super) fn form_error(error: &FormError) -> Status {
    match error {
        // Clients must not retry this: other nodes cannot reach the node either, and an operator waits for the
        // answer.
        FormError::Unreachable { .. } => status::precondition(codes::NO_LEADER, error.to_string()),
        FormError::Refused(_) | FormError::Taken { .. } | FormError::Open(_) => {
            status::precondition(codes::INVALID_INPUT, error.to_string())
        }
    }
}

fn member_error(error: &MemberError, partition: &Partition) -> Status {
    match error {
        MemberError::Change(ChangeError::NotLeader { group, .. }) => {
            status::not_leader(group.0, partition.other_leader_address())
        }
        MemberError::Form(error) => form_error(error),
        MemberError::Change(ChangeError::Stopped) => status::retry_soon(error.to_string()),
        MemberError::Change(ChangeError::Unknown) => status::unknown_outcome(error.to_string()),
        MemberError::Change(ChangeError::Raced(_)) => Status::aborted(error.to_string()),
        // A client repeats a call that it takes for unavailable, and would wait as long once more.
        MemberError::Change(ChangeError::Refused(_))
        | MemberError::Refused(_)
        | MemberError::Slow { .. } => status::precondition(codes::INVALID_INPUT, error.to_string()),
    }
}

fn timeout_or(requested_ms: u64, default: Duration) -> Duration {
    match requested_ms {
        0 => default,
        ms => Duration::from_millis(ms),
    }
}

/// Finishes a change even if its client does not wait for it any more. The members would change in any case, but no
/// record would say who has changed them.
async fn finish<T: Send + 'static>(
    change: impl Future<Output = Result<T, MemberError>> + Send + 'static,
) -> Result<T, MemberError> {
    let changing = tokio::spawn(Caller::current().scope(change));
    changing
        .await
        .map_err(|cause| MemberError::Refused(format!("the change was interrupted: {cause}")))?
}

/// Logs a change of members, records who has made it, and describes it to the client.
async fn changed(partition: &Partition, node: u64, done: String) -> v1::ClusterChangeReply {
    // The members of all partitions change together.
    if partition.number == FIRST_PARTITION.0 {
        audit::record_change(partition, done.clone()).await;
    } else {
        audit::log_change(partition, &done);
    }
    v1::ClusterChangeReply { node, done }
}

/// Logs a transfer of the leadership, and records who has requested it. Afterwards, this node cannot record anything.
async fn record_transfer(partition: &Partition, this: NodeId, to: Option<NodeId>) {
    let status = partition.replica.status();
    let mut voters = status.voters.iter().flatten();
    let is_possible = voters.any(|voter| *voter != this && to.is_none_or(|to| to == *voter));
    if !status.is_leader || !is_possible {
        return;
    }
    let to = to.map_or_else(|| "another node".to_owned(), |to| format!("node {}", to.0));
    let change = format!(
        "the leader of partition {} is to hand over to {to}",
        partition.number
    );
    audit::record_change(partition, change).await;
}

/// Refuses addresses that are not complete before a node is called there. Repeating such a request does not help.
fn parse_addresses(peer: &mut String, api: &mut String) -> Result<(), Status> {
    let parsed = address::parse_complete(peer, address::PEER_PORT);
    *peer = parsed.map_err(|error| status::invalid("peer", error))?;
    // Without an API address, the node announces its own.
    if !api.is_empty() {
        let parsed = address::parse_complete(api, address::API_PORT);
        *api = parsed.map_err(|error| status::invalid("api", error))?;
    }
    Ok(())
}

pub(super) fn optional(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

pub(super) fn init_member(member: v1::InitMember) -> InitMember {
    InitMember {
        node: (member.node != 0).then_some(NodeId(member.node)),
        peer_address: member.peer,
        api_address: optional(&member.api),
    }
}

impl ClusterApi {
    /// Makes a change on the leader of each partition that the call is for, and forwards the call to the leaders on
    /// other nodes. `identify` returns the idempotency key of a request, and what the request changes.
    async fn change_on_leaders<M, F>(
        &self,
        request: Request<M>,
        identify: impl Fn(&M) -> (&str, String),
        change: impl Fn(Arc<Groups<Engine>>, Arc<Partition>, M) -> F,
    ) -> Result<Response<v1::ClusterChangeReply>, Status>
    where
        M: Message + Clone + 'static,
        F: Future<Output = Result<v1::ClusterChangeReply, MemberError>> + Send + 'static,
    {
        let call = Call::new(request);
        let (key, what) = identify(&call.message);
        let node_change = NodeChange::new(&call, key, &what)?;
        let changing = Box::pin(async move {
            let mut reply = v1::ClusterChangeReply::default();
            for partition in self.0.partitions_for(call.hop)? {
                let groups = Arc::clone(&self.0.groups);
                let changing = change(groups, Arc::clone(&partition), call.message.clone());
                let changed = match finish(changing).await {
                    Ok(changed) => changed,
                    Err(MemberError::Change(ChangeError::NotLeader { .. }))
                        if call.hop == Hop::First =>
                    {
                        let leader = partition.other_leader_address();
                        let Some(leader) = leader.filter(|address| !address.is_empty()) else {
                            return Err(status::not_leader(partition.number, None));
                        };
                        let (group, call) = (partition.number, call.clone());
                        let forwarded = self.0.forwarder.call_long(&leader, group, call);
                        forwarded.await?.into_inner()
                    }
                    Err(error) => return Err(member_error(&error, &partition)),
                };
                // The reply of a partition that the change does not concern is empty.
                if !changed.done.is_empty() {
                    reply = changed;
                }
            }
            Ok(Outcome {
                reply,
                is_complete: true,
            })
        });
        self.0.change_once(node_change, changing).await
    }

    /// Has all replicas of this node write their state to disk.
    async fn own_snapshots(&self) -> Vec<v1::SnapshotInfo> {
        let node = self.0.groups.this().id.0;
        let partitions = self.0.partitions.all();
        let snapshots = partitions.iter().map(|partition| async move {
            let index = partition.replica.snapshot(SNAPSHOT_MAX).await;
            v1::SnapshotInfo {
                node,
                partition: partition.number,
                index: index.unwrap_or_default(),
            }
        });
        join_all(snapshots).await
    }
}

pub(super) type NoopStream = ReceiverStream<Result<v1::NoopReply, Status>>;

grpc_service! {
    cluster_server::Cluster for ClusterApi with NoopStream {
        topology(v1::TopologyRequest) -> v1::TopologyReply;
        init(v1::InitRequest) -> v1::InitReply;
        status(v1::ClusterStatusRequest) -> v1::ClusterStatusReply;
        set(v1::SetSettingRequest) -> v1::SetSettingReply;
        settings(v1::SettingsRequest) -> v1::SettingsReply;
        add(v1::AddNodeRequest) -> v1::ClusterChangeReply;
        replace(v1::ReplaceNodeRequest) -> v1::ClusterChangeReply;
        remove(v1::RemoveNodeRequest) -> v1::ClusterChangeReply;
        set_address(v1::SetAddressRequest) -> v1::ClusterChangeReply;
        abort_change(v1::AbortChangeRequest) -> v1::ClusterChangeReply;
        transfer_leader(v1::TransferLeaderRequest) -> v1::ClusterChangeReply;
        snapshot(v1::SnapshotRequest) -> v1::SnapshotReply;
        diagnose(v1::DiagnoseRequest) -> v1::DiagnoseReply;
        crash_leader(v1::CrashRequest) -> v1::CrashReply;
        noop(Streaming<v1::NoopRequest>) -> NoopStream;
    }
}

impl ClusterApi {
    #[expect(clippy::unused_async, reason = "the service awaits all methods")]
    async fn topology(
        &self,
        _: Request<v1::TopologyRequest>,
    ) -> Result<Response<v1::TopologyReply>, Status> {
        let nodes = self.nodes();
        let reservation = self.0.groups.reservation();
        let is_formed = reservation.is_some() && !nodes.is_empty();
        let (cluster, partitions) = reservation
            .map_or_default(|reservation| (reservation.cluster_id, reservation.partitions));
        Ok(Response::new(v1::TopologyReply {
            formed: is_formed,
            cluster,
            partitions,
            nodes,
            leaders: self.leaders(),
            answering_node: Some(self.0.groups.this().id.0),
        }))
    }

    async fn init(
        &self,
        request: Request<v1::InitRequest>,
    ) -> Result<Response<v1::InitReply>, Status> {
        let request = request.into_inner();
        let groups = &self.0.groups;
        if request.abandon {
            let abandoned = groups.abandon().await;
            abandoned.map_err(|error| form_error(&error))?;
            return Ok(Response::new(v1::InitReply::default()));
        }
        let members = request.members.into_iter().map(init_member);
        let (partitions, members) = (request.partitions.max(1), members.collect());
        let formed = groups.init(&request.name, partitions, members).await;
        let formed = formed.map_err(|error| form_error(&error))?;
        if !formed.already {
            self.wait_for_newest_level().await;
        }
        Ok(Response::new(v1::InitReply {
            cluster_id: formed.reservation.cluster_id,
            formed: !formed.already,
        }))
    }

    async fn status(
        &self,
        request: Request<v1::ClusterStatusRequest>,
    ) -> Result<Response<v1::ClusterStatusReply>, Status> {
        let mut status = if request.get_ref().own {
            self.own_status().await?
        } else {
            self.cluster_status().await?
        };
        cluster_status::hide_other_workflows(&mut status, &super::access::Caller::current());
        Ok(Response::new(status))
    }

    async fn add(
        &self,
        mut request: Request<v1::AddNodeRequest>,
    ) -> Result<Response<v1::ClusterChangeReply>, Status> {
        let message = request.get_mut();
        parse_addresses(&mut message.peer, &mut message.api)?;
        self.change_on_leaders(
            request,
            |message| {
                let what = format!("the new node at {}", message.peer);
                (message.request_id.as_str(), what)
            },
            |groups, partition, message: v1::AddNodeRequest| async move {
                let new = NewMember {
                    peer_address: message.peer,
                    api_address: optional(&message.api),
                    replaces: None,
                };
                let timeout = timeout_or(message.within_ms, CATCH_UP_MAX);
                let group = GroupId(partition.number);
                let added = groups.add_within(group, new, timeout).await?;
                let node = added.node.0;
                if added.was_voter {
                    let done = format!("node {node} is already a voting member");
                    return Ok(v1::ClusterChangeReply { node, done });
                }
                let done = format!("node {node} is now a voting member");
                Ok(changed(&partition, node, done).await)
            },
        )
        .await
    }

    async fn replace(
        &self,
        mut request: Request<v1::ReplaceNodeRequest>,
    ) -> Result<Response<v1::ClusterChangeReply>, Status> {
        let message = request.get_mut();
        parse_addresses(&mut message.peer, &mut message.api)?;
        self.change_on_leaders(
            request,
            |message| {
                let what = format!("the replacement of node {}", message.old);
                (message.request_id.as_str(), what)
            },
            |groups, partition, message: v1::ReplaceNodeRequest| async move {
                let old = message.old;
                let new = NewMember {
                    peer_address: message.peer,
                    api_address: optional(&message.api),
                    replaces: Some(NodeId(old)),
                };
                let timeout = timeout_or(message.within_ms, CATCH_UP_MAX);
                let group = GroupId(partition.number);
                let node = groups.add_within(group, new, timeout).await?.node.0;
                let done = format!("node {node} has replaced node {old}");
                Ok(changed(&partition, node, done).await)
            },
        )
        .await
    }

    async fn remove(
        &self,
        request: Request<v1::RemoveNodeRequest>,
    ) -> Result<Response<v1::ClusterChangeReply>, Status> {
        self.change_on_leaders(
            request,
            |message| {
                let what = format!("the removal of node {}", message.node);
                (message.request_id.as_str(), what)
            },
            |groups, partition, message: v1::RemoveNodeRequest| async move {
                let node = message.node;
                let timeout = timeout_or(message.within_ms, CHANGE_MAX);
                let group = GroupId(partition.number);
                groups.remove_within(group, NodeId(node), timeout).await?;
                let done = format!("node {node} is no longer a member; stop it");
                Ok(changed(&partition, node, done).await)
            },
        )
        .await
    }

    async fn set_address(
        &self,
        mut request: Request<v1::SetAddressRequest>,
    ) -> Result<Response<v1::ClusterChangeReply>, Status> {
        let message = request.get_mut();
        parse_addresses(&mut message.peer, &mut message.api)?;
        self.change_on_leaders(
            request,
            |message| {
                let what = format!("the address of node {}", message.node);
                (message.request_id.as_str(), what)
            },
            |groups, partition, message: v1::SetAddressRequest| async move {
                let v1::SetAddressRequest {
                    node, peer, api, ..
                } = message;
                let group = GroupId(partition.number);
                groups
                    .set_address(group, NodeId(node), &peer, optional(&api))
                    .await?;
                let done = format!("the other nodes now reach node {node} at {peer}");
                Ok(changed(&partition, node, done).await)
            },
        )
        .await
    }

    async fn abort_change(
        &self,
        request: Request<v1::AbortChangeRequest>,
    ) -> Result<Response<v1::ClusterChangeReply>, Status> {
        let hop = Hop::of(request.metadata());
        let aborted = self.change_on_leaders(
            request,
            |message| {
                let what = "the abort of a change of members".to_owned();
                (message.request_id.as_str(), what)
            },
            |groups, partition, _| async move {
                if !groups.abort_change(GroupId(partition.number)).await? {
                    return Ok(v1::ClusterChangeReply::default());
                }
                let done = "the change was aborted; the members are the same as before".to_owned();
                Ok(changed(&partition, 0, done).await)
            },
        );
        let mut reply = aborted.await?;
        let done = &mut reply.get_mut().done;
        if done.is_empty() && hop == Hop::First {
            "no change of the members is in progress".clone_into(done);
        }
        Ok(reply)
    }

    async fn transfer_leader(
        &self,
        request: Request<v1::TransferLeaderRequest>,
    ) -> Result<Response<v1::ClusterChangeReply>, Status> {
        let partition = request.get_ref().partition;
        self.0.numbered_partition("partition", partition)?;
        let to = NodeId(request.get_ref().to);
        let note = sites::note_on_transfer(&self.0, to)
            .filter(|_| Hop::of(request.metadata()) == Hop::First);
        let transferred = self.change_on_leaders(
            request,
            |message| {
                let what = "a transfer of the leadership".to_owned();
                (message.request_id.as_str(), what)
            },
            |groups, partition, message: v1::TransferLeaderRequest| async move {
                let node = message.to;
                if message.partition != 0 && message.partition != partition.number {
                    let done = String::new();
                    return Ok(v1::ClusterChangeReply { node, done });
                }
                let to = (node != 0).then_some(NodeId(node));
                record_transfer(&partition, groups.this().id, to).await;
                groups.transfer(GroupId(partition.number), to).await?;
                let done = match node {
                    0 => "another node is now leader".to_owned(),
                    node => format!("node {node} is now leader"),
                };
                Ok(v1::ClusterChangeReply { node, done })
            },
        );
        let mut reply = transferred.await?;
        if let Some(note) = note {
            let done = &mut reply.get_mut().done;
            *done = format!("{done}; {note}");
        }
        Ok(reply)
    }

    async fn snapshot(
        &self,
        request: Request<v1::SnapshotRequest>,
    ) -> Result<Response<v1::SnapshotReply>, Status> {
        let partitions = self.0.partitions_for(Hop::First)?;
        let own = self.own_snapshots();
        if request.get_ref().own {
            let snapshots = own.await;
            return Ok(Response::new(v1::SnapshotReply { snapshots }));
        }
        let (this, nodes) = (self.0.groups.this().id.0, self.nodes());
        let others = nodes.iter().filter(|node| node.node != this);
        let mut call = Call::new(request);
        call.message.own = true;
        let others = self.call_nodes(others, &call, REMOTE_SNAPSHOT_MAX);
        let (mut snapshots, others) = tokio::join!(own, others);
        for (node, reply) in others {
            match reply {
                Some(v1::SnapshotReply { snapshots: written }) => snapshots.extend(written),
                // An index of 0 says that the node did not answer.
                None => snapshots.extend(partitions.iter().map(|partition| v1::SnapshotInfo {
                    node,
                    partition: partition.number,
                    index: 0,
                })),
            }
        }
        snapshots.sort_by_key(|snapshot| (snapshot.node, snapshot.partition));
        Ok(Response::new(v1::SnapshotReply { snapshots }))
    }

    async fn diagnose(
        &self,
        request: Request<v1::DiagnoseRequest>,
    ) -> Result<Response<v1::DiagnoseReply>, Status> {
        let node = request.into_inner().node;
        Ok(Response::new(self.diagnose_node(node).await?))
    }

    async fn crash_leader(
        &self,
        request: Request<v1::CrashRequest>,
    ) -> Result<Response<v1::CrashReply>, Status> {
        if !self.0.is_demo {
            let message = "only a node of `holdfast demo` can be killed by a request";
            return Err(status::precondition(codes::FORBIDDEN, message));
        }
        let call = Call::new(request);
        let partitions = self.0.partitions_for(Hop::First)?;
        let first = partitions.first().ok_or_else(status::not_formed)?;
        if let Some(leader) = self.0.forward_address(first, call.hop, Freshness::Linear)? {
            return self.0.forwarder.call(&leader, first.number, call).await;
        }
        std::thread::spawn(|| {
            std::thread::sleep(CRASH_DELAY);
            let killed = kill_process(getpid(), Signal::KILL);
            tracing::error!(?killed, "this node could not kill itself");
        });
        let node = self.0.groups.this().id.0;
        Ok(Response::new(v1::CrashReply { node }))
    }

    #[expect(clippy::unused_async, reason = "the service awaits all methods")]
    async fn noop(
        &self,
        request: Request<Streaming<v1::NoopRequest>>,
    ) -> Result<Response<NoopStream>, Status> {
        let (replies, stream) = noop::replies();
        // The task ends when either side closes the stream.
        let inbound = request.into_inner();
        tokio::spawn(noop::run(Arc::clone(&self.0), inbound, replies));
        Ok(Response::new(stream))
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_change_of_members_is_recorded_even_if_its_client_has_gone() {
        let address = ([10, 0, 0, 9], 4_000).into();
        let (caught_up, catches_up) = oneshot::channel::<()>();
        let (record, recorded) = oneshot::channel();
        let change = async move {
            drop(catches_up.await);
            drop(record.send(Caller::current()));
            Ok::<_, MemberError>(())
        };
        let mut call = Box::pin(Caller::at(address).scope(finish(change)));
        assert!(futures::poll!(call.as_mut()).is_pending());
        drop(call);
        drop(caught_up);
        assert_eq!(recorded.await.unwrap().address(), Some(address));
    }
}
