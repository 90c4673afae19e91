//! The routes for the state, the members and the leaders of the cluster.

mod settings;

use std::{collections::BTreeMap, sync::Arc};

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    resources::{
        cluster::{DiskMark, Group, Snapshot},
        cluster_warnings::{self, ClusterWarning},
    },
    v1,
};

use crate::api::http::{
    Http,
    extract::{Body, Id, IdempotencyKey},
    format::{self, TextOrLiteral},
    response::{ApiResult, JsonResponse, Problem},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .merge(settings::routes())
        .merge(crate::api::demo::routes())
        .routes(routes!(cluster))
        .routes(routes!(nodes, add))
        .routes(routes!(remove))
        .routes(routes!(set_address))
        .routes(routes!(transfer_leader))
        .routes(routes!(snapshot))
}

/// State of the cluster.
#[derive(Debug, Serialize, ToSchema)]
pub struct Cluster {
    /// Cluster ID.
    cluster: String,
    /// Number of partitions.
    partitions: u32,
    /// Holdfast version of the node that answered.
    version: String,
    /// Whether that node accepts connections from other machines, without authentication or encryption.
    insecure: bool,
    /// Whether this is a cluster of `holdfast demo`, whose leader may be killed.
    demo: bool,
    /// IDs of the nodes on which `upgrade.hold` keeps the feature level as it is.
    level_held_by: Vec<String>,
    /// Time of the last backup. `null` if there is none.
    last_backup: Option<String>,
    /// Site that leaders prefer. `null` if none is set.
    preferred_site: Option<String>,
    /// What needs the attention of an operator, the most urgent first. `holdfast cluster status` has the same list.
    warnings: Vec<ClusterWarning>,
    groups: Vec<Group>,
}

/// Show the state of the cluster.
#[utoipa::path(get, path = "/cluster", tag = "cluster", responses((status = 200, body = Cluster)))]
async fn cluster(State(http): State<Arc<Http>>) -> ApiResult<Cluster> {
    let request = tonic::Request::new(v1::ClusterStatusRequest::default());
    let status = http.cluster.status(request).await?.into_inner();
    let holders = status.level_held_by.iter();
    let body = Cluster {
        warnings: cluster_warnings::of(&status),
        level_held_by: holders.map(ToString::to_string).collect(),
        last_backup: format::optional_time(status.last_backup_unix_ms()),
        groups: status.groups.into_iter().map(Group::from).collect(),
        preferred_site: format::optional_text(status.preferred_site),
        cluster: status.cluster,
        partitions: status.partitions,
        version: status.version,
        insecure: http.is_insecure && !http.api.access.needs_key(),
        demo: http.api.is_demo,
    };
    Ok(JsonResponse::new([], body))
}

/// The nodes of the cluster.
#[derive(Debug, Serialize, ToSchema)]
pub struct Nodes {
    nodes: Vec<Node>,
}

/// A node of the cluster.
#[derive(Debug, Serialize, ToSchema)]
pub struct Node {
    /// Node ID.
    node: String,
    /// Address for clients.
    api: String,
    /// Address for other nodes.
    peer: String,
    /// Data centre or zone of the node, also while it is down. `null` if it names none.
    site: Option<String>,
    voter: bool,
    /// Whether the node answered within a second.
    reachable: bool,
    /// Why a replica of the node has stopped, and what to do. `null` if none has.
    failure: Option<String>,
    /// What is slow on the node: `log`, `state`, `network`, `scheduling` or `api`. `null` if nothing is.
    slow_stage: Option<&'static str>,
    /// Holdfast version.
    version: Option<String>,
    /// Newest feature level that the node supports.
    feature_level: Option<u32>,
    /// Partitions that the node leads.
    leads: Vec<u32>,
    applied: Vec<Applied>,
    disk_free_percent: Option<u32>,
    /// Mark that the free disk space is below. `null` if there is enough space.
    disk_mark: Option<DiskMark>,
    /// 99th percentile of the duration of log syncs since the node started.
    fsync_p99: Option<String>,
}

/// Progress of a replica.
#[derive(Debug, Serialize, ToSchema)]
pub struct Applied {
    partition: u32,
    /// Index of the last applied log entry.
    index: String,
}

impl Node {
    /// `status` is what the node reported about itself, if it answered.
    fn new(
        node: v1::NodeInfo,
        failure: Option<String>,
        status: Option<&v1::ClusterStatusReply>,
    ) -> Self {
        let groups = || status.into_iter().flat_map(|status| &status.groups);
        let led = groups().filter(|group| group.leader == node.node);
        let applied = groups().map(|group| Applied {
            partition: group.group,
            index: group.applied.to_string(),
        });
        let fsync_p99_ms = status.map_or(0, |status| status.fsync_p99_ms);
        Self {
            leads: led.map(|group| group.group).collect(),
            applied: applied.collect(),
            reachable: status.is_some(),
            failure,
            slow_stage: node.slowness.map(|slowness| slowness.stage().name()),
            version: status.map(|status| status.version.clone()),
            feature_level: status.map(|status| status.newest_level),
            disk_free_percent: status.map(|status| status.disk_free_percent),
            disk_mark: status.and_then(|status| DiskMark::new(status.disk_mark())),
            fsync_p99: format::optional_duration(fsync_p99_ms.into()),
            node: node.node.to_string(),
            api: node.api,
            peer: node.peer,
            site: format::optional_text(node.site),
            voter: node.voter,
        }
    }
}

/// List the nodes of the cluster with their state.
#[utoipa::path(get, path = "/cluster/nodes", tag = "cluster", responses((status = 200, body = Nodes)))]
async fn nodes(State(http): State<Arc<Http>>) -> ApiResult<Nodes> {
    let cluster = super::ClusterApi(Arc::clone(&http.api));
    let own = cluster.own_status().await?;
    let this = own.answering_node;
    let others = own.nodes.iter().filter(|node| node.node != this);
    let mut statuses = cluster.node_statuses(others).await;
    let members = own.nodes.clone();
    let replicas = own.groups.iter().flat_map(|group| &group.replicas);
    let stopped = replicas.filter(|replica| !replica.failure.is_empty());
    let failures = stopped.map(|replica| (replica.node, replica.failure.clone()));
    let failures: BTreeMap<u64, String> = failures.collect();
    statuses.insert(this, Some(own));
    let nodes = members.into_iter().map(|member| {
        let status = statuses.get(&member.node).and_then(Option::as_ref);
        let failure = failures.get(&member.node).cloned();
        Node::new(member, failure, status)
    });
    let nodes = nodes.collect();
    Ok(JsonResponse::new([], Nodes { nodes }))
}

/// A node that is running and has no data yet.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NodeRequest {
    /// Address for other nodes.
    peer: String,
    /// Address for clients. Defaults to the address that the node itself announces.
    api: Option<String>,
    /// ID of the member that the node replaces. By default, the cluster gets one more member.
    #[schema(value_type = Option<String>)]
    replaces: Option<TextOrLiteral>,
}

/// Add a node to the cluster. It votes as soon as it has caught up.
#[utoipa::path(
    post, operation_id = "add_node", path = "/cluster/nodes", tag = "cluster",
    params(("Idempotency-Key" = Option<String>, Header)),
    request_body = NodeRequest, responses((status = 200, body = Done))
)]
async fn add(
    State(http): State<Arc<Http>>,
    key: IdempotencyKey,
    Body(request): Body<NodeRequest>,
) -> ApiResult<Done> {
    let (peer, api) = (request.peer, request.api.unwrap_or_default());
    let reply = match request.replaces {
        Some(old) => {
            let old = parse_node("replaces", &old)?;
            let message = v1::ReplaceNodeRequest {
                old,
                peer,
                api,
                within_ms: 0,
                request_id: key.repeatable(),
            };
            http.cluster.replace(tonic::Request::new(message)).await?
        }
        None => {
            let message = v1::AddNodeRequest {
                peer,
                api,
                within_ms: 0,
                request_id: key.repeatable(),
            };
            http.cluster.add(tonic::Request::new(message)).await?
        }
    };
    Ok(done(reply))
}

/// Remove a node from the cluster.
#[utoipa::path(
    delete, operation_id = "remove_node", path = "/cluster/nodes/{node}", tag = "cluster",
    params(("node" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = Done))
)]
async fn remove(
    State(http): State<Arc<Http>>,
    Id(node): Id,
    key: IdempotencyKey,
) -> ApiResult<Done> {
    let message = v1::RemoveNodeRequest {
        node: parse_node("node", &node)?,
        within_ms: 0,
        request_id: key.repeatable(),
    };
    let reply = http.cluster.remove(tonic::Request::new(message)).await?;
    Ok(done(reply))
}

/// The new addresses of a node.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddressRequest {
    /// Address for other nodes.
    peer: String,
    /// Address for clients. Defaults to the address that the node itself announces.
    api: Option<String>,
}

/// Change the addresses at which the cluster reaches a node.
#[utoipa::path(
    put, operation_id = "set_node_address", path = "/cluster/nodes/{node}/address", tag = "cluster",
    params(("node" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = AddressRequest, responses((status = 200, body = Done))
)]
async fn set_address(
    State(http): State<Arc<Http>>,
    Id(node): Id,
    key: IdempotencyKey,
    Body(request): Body<AddressRequest>,
) -> ApiResult<Done> {
    let message = v1::SetAddressRequest {
        node: parse_node("node", &node)?,
        peer: request.peer,
        api: request.api.unwrap_or_default(),
        request_id: key.repeatable(),
    };
    let reply = http
        .cluster
        .set_address(tonic::Request::new(message))
        .await?;
    Ok(done(reply))
}

fn parse_node(field: &str, text: &str) -> Result<u64, Problem> {
    let node = text.parse::<u64>().ok().filter(|node| *node > 0);
    node.ok_or_else(|| Problem::field(field, "must be the ID of a node as text, such as \"3\""))
}

/// The leaders to change.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferRequest {
    /// Partition. Defaults to all partitions.
    partition: Option<u32>,
    /// ID of the new leader. Defaults to any other node.
    #[schema(value_type = Option<String>)]
    to: Option<TextOrLiteral>,
}

/// A completed change.
#[derive(Debug, Serialize, ToSchema)]
pub struct Done {
    /// What has changed, in one sentence.
    done: String,
}

fn done(reply: tonic::Response<v1::ClusterChangeReply>) -> JsonResponse<Done> {
    let done = reply.into_inner().done;
    JsonResponse::new([], Done { done })
}

/// Transfer leadership to another node.
#[utoipa::path(
    post, path = "/cluster/transfer-leader", tag = "cluster",
    params(("Idempotency-Key" = Option<String>, Header)),
    request_body = Option<TransferRequest>, responses((status = 200, body = Done))
)]
async fn transfer_leader(
    State(http): State<Arc<Http>>,
    key: IdempotencyKey,
    Body(request): Body<TransferRequest>,
) -> ApiResult<Done> {
    let to = request.to.as_deref().map(|to| parse_node("to", to));
    let message = v1::TransferLeaderRequest {
        partition: request.partition.unwrap_or_default(),
        to: to.transpose()?.unwrap_or_default(),
        request_id: key.repeatable(),
    };
    let reply = http.cluster.transfer_leader(tonic::Request::new(message));
    Ok(done(reply.await?))
}

/// Snapshots of all replicas.
#[derive(Debug, Serialize, ToSchema)]
pub struct Snapshots {
    snapshots: Vec<Snapshot>,
}

/// Write the state of all nodes to disk. After a restart, a node then applies only newer log entries.
#[utoipa::path(post, path = "/cluster/snapshot", tag = "cluster", responses((status = 200, body = Snapshots)))]
async fn snapshot(State(http): State<Arc<Http>>) -> ApiResult<Snapshots> {
    let request = tonic::Request::new(v1::SnapshotRequest::default());
    let reply = http.cluster.snapshot(request).await?.into_inner();
    let snapshots = reply.snapshots.into_iter().map(Snapshot::from).collect();
    Ok(JsonResponse::new([], Snapshots { snapshots }))
}
