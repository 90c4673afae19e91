//! Forms a cluster: stores it on all its nodes, and only then writes the first log entry.
//!
//! Each node stores one cluster and refuses any other. If two inits run at once, at most
//! one of the clusters gets a log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tonic::transport::Channel;
use tonic::{Code, Request, Status};
use uuid::Uuid;

use holdfast_proto::peer as wire;
use holdfast_proto::peer::peer_client::PeerClient;
use holdfast_proto::peer::reserve_reply::Result as Reserved;

use crate::error::StorageFault;
use crate::machine::Machine;
use crate::peer::connections::{client, endpoint};
use crate::peer::identity::{InvalidIdentity, Member, NodeRef, Reservation};
use crate::platform;
use crate::restored::Restored;
use crate::types::NodeId;

use super::{Groups, OpenError};

/// Short, because an operator waits for the result.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// A restored node reads all of its runs before its groups are open.
const INITIALIZE_TIMEOUT: Duration = Duration::from_mins(10);
/// More partitions would only add idle work.
const PARTITIONS_MAX: u32 = 256;

/// A node of a new cluster.
#[derive(Debug, Clone)]
pub struct InitMember {
    /// If given, the node at the address must have this id.
    pub node: Option<NodeId>,
    pub peer_address: String,
    /// The address for clients. `None`: the one in the settings of the node.
    pub api_address: Option<String>,
}

/// The result of an init.
#[derive(Debug, Clone)]
pub struct Formed {
    pub reservation: Reservation,
    /// Whether an earlier init has formed this cluster.
    pub already: bool,
}

/// Why no cluster was formed.
#[derive(Debug, thiserror::Error)]
pub enum FormError {
    #[error(
        "the node at {address} does not answer ({cause}); start it, or correct the address, and run the command again"
    )]
    Unreachable { address: String, cause: String },
    #[error("{0}")]
    Refused(String),
    #[error(
        "node {} belongs to cluster {cluster:?} already, which has another name, other nodes or another number of partitions; \
         `holdfast cluster status` shows that cluster, and only nodes with an empty data folder can form a new one", node.0
    )]
    Taken { node: NodeId, cluster: String },
    #[error(transparent)]
    Open(#[from] OpenError),
}

impl From<StorageFault> for FormError {
    fn from(fault: StorageFault) -> Self {
        Self::Open(OpenError::Storage(fault))
    }
}

fn unreachable(address: &str, cause: impl std::fmt::Display) -> FormError {
    FormError::Unreachable {
        address: address.to_owned(),
        cause: cause.to_string(),
    }
}

/// Another port of a node does answer, but does not know the call.
fn failed_probe(address: &str, status: &Status) -> FormError {
    if status.code() == Code::Unimplemented {
        return FormError::Refused(format!(
            "{address} is not an address for other nodes; use the port of `listen.peer`, which is 7101 by default"
        ));
    }
    unreachable(address, status.message())
}

/// What a node has reported about itself.
pub(super) struct Probed {
    pub(super) node: NodeRef,
    member: Member,
    pub(super) reservation: Option<Reservation>,
    pub(super) has_log: bool,
    /// The newest feature level that the node can apply.
    level: u32,
    /// The backup from which the node was restored, if it waits for its new cluster.
    pub(super) restored: Option<Restored>,
}

impl Probed {
    /// Refuses a node whose data would be lost in a new cluster, or contradict that of another one.
    fn verify_not_restored(&self) -> Result<(), FormError> {
        let Some(restored) = &self.restored else {
            return Ok(());
        };
        Err(FormError::Refused(format!(
            "node {} was restored from backup {}; form its cluster with `holdfast cluster init --from-restore`, or give it an empty data folder",
            self.node.id.0, restored.backup
        )))
    }
}

impl<M: Machine> Groups<M> {
    /// Forms a cluster of these nodes, or of this one if there are none. The number of partitions can never change.
    /// After an error, the same call continues where it stopped.
    pub async fn init(
        self: &Arc<Self>,
        name: &str,
        partitions: u32,
        nodes: Vec<InitMember>,
    ) -> Result<Formed, FormError> {
        let this = Arc::clone(self);
        let name = name.to_owned();
        let forming = self.runtime.spawn(async move {
            repeat_if_taken(|| this.init_cluster(&name, partitions, nodes.clone())).await
        });
        forming
            .await
            .map_err(|cause| FormError::Refused(format!("init was interrupted: {cause}")))?
    }

    async fn init_cluster(
        self: &Arc<Self>,
        name: &str,
        partitions: u32,
        nodes: Vec<InitMember>,
    ) -> Result<Formed, FormError> {
        let _changing = self.changing.lock().await;
        if partitions == 0 || partitions > PARTITIONS_MAX {
            return Err(FormError::Refused(format!(
                "choose 1 to {PARTITIONS_MAX} partitions; 1 is right for most clusters"
            )));
        }
        if name.is_empty() || name.len() > 100 {
            return Err(FormError::Refused(
                "give the cluster a name of 1 to 100 bytes".to_owned(),
            ));
        }
        let (probed, members) = self.probe_members(nodes).await?;
        probed.iter().try_for_each(Probed::verify_not_restored)?;
        let reservation = self.choose(name, partitions, None, members, &probed)?;
        let had_log = probed.iter().any(|node| node.has_log);
        for node in &probed {
            self.reserve_at(node, &reservation).await?;
        }
        let first = probed
            .iter()
            .min_by_key(|node| node.node.id)
            .expect("a cluster has a member");
        let already = self.initialize_at(first, &reservation).await?;
        Ok(Formed {
            reservation,
            already: already || had_log,
        })
    }

    /// Gets the identities and the states of these nodes, or of this one if there are none.
    pub(super) async fn probe_members(
        &self,
        mut nodes: Vec<InitMember>,
    ) -> Result<(Vec<Probed>, BTreeMap<NodeId, Member>), FormError> {
        if nodes.is_empty() {
            nodes.push(InitMember {
                node: Some(self.settings.node),
                peer_address: self.settings.peer_address.clone(),
                api_address: None,
            });
        }
        let mut probed = Vec::new();
        for node in &nodes {
            probed.push(self.probe(node).await?);
        }
        let members = members_of(&probed)?;
        let this = self.this();
        let own = members.get(&this.id);
        if own.is_none_or(|member| member.incarnation != this.incarnation) {
            return Err(FormError::Refused(format!(
                "node {} received this command, but is not one of the nodes in it; add its address, or send the command to one of \
                 them with --endpoints",
                this.id.0
            )));
        }
        Ok((probed, members))
    }

    fn client_of(
        &self,
        address: &str,
        timeout: Duration,
    ) -> Result<PeerClient<Channel>, FormError> {
        let endpoint = endpoint(address).map_err(|cause| unreachable(address, cause))?;
        let endpoint = endpoint.timeout(timeout);
        let channel = platform::connect_lazy(&endpoint, self.settings.tls.as_ref());
        Ok(client(channel))
    }

    /// Gets the identity and the state of a node.
    async fn probe(&self, node: &InitMember) -> Result<Probed, FormError> {
        let address = &node.peer_address;
        if address.contains("://") {
            return Err(FormError::Refused(format!(
                "{address} is a URL; name the address for other nodes as HOST:PORT"
            )));
        }
        let request = wire::ProbeRequest {
            from: Some(self.this().to_wire()),
            ..wire::ProbeRequest::default()
        };
        let reply = self
            .client_of(address, CALL_TIMEOUT)?
            .probe(Request::new(request))
            .await;
        let reply = reply
            .map_err(|status| failed_probe(address, &status))?
            .into_inner();
        let invalid = |cause: InvalidIdentity| unreachable(address, cause);
        let found = NodeRef::from_wire(reply.node.as_ref()).map_err(invalid)?;
        if let Some(id) = node.node.filter(|id| *id != found.id) {
            return Err(FormError::Refused(format!(
                "the node at {address} is node {}, not {}; correct the address or the id",
                found.id.0, id.0
            )));
        }
        if reply.level < M::LEVEL_MIN {
            return Err(FormError::Refused(format!(
                "the node at {address} runs a release that is too old to work with this one; start the release of this node there"
            )));
        }
        let api_address = node.api_address.clone().unwrap_or(reply.api_address);
        let member = Member {
            incarnation: found.incarnation,
            peer_address: address.clone(),
            api_address,
        };
        let reservation = reply
            .reservation
            .map(Reservation::from_wire)
            .transpose()
            .map_err(invalid)?;
        let restored = reply
            .restored
            .map(Restored::from_wire)
            .transpose()
            .map_err(invalid)?;
        Ok(Probed {
            node: found,
            member,
            reservation,
            has_log: reply.has_log,
            level: reply.level,
            restored,
        })
    }

    /// Creates a new cluster, or returns the one that an earlier init with the same nodes has stored. A restored
    /// cluster keeps its namespace.
    pub(super) fn choose(
        &self,
        name: &str,
        partitions: u32,
        namespace: Option<Uuid>,
        members: BTreeMap<NodeId, Member>,
        probed: &[Probed],
    ) -> Result<Reservation, FormError> {
        if let Some(why) = self.refuses_name(name) {
            return Err(FormError::Refused(why));
        }
        let stored = probed
            .iter()
            .find_map(|probed| Some((probed.node.id, probed.reservation.as_ref()?)));
        let Some((node, stored)) = stored else {
            return Ok(Reservation {
                genesis: Uuid::from_bytes(self.environment.entropy.bytes16()),
                cluster_id: name.to_owned(),
                namespace: namespace
                    .unwrap_or_else(|| Uuid::from_bytes(self.environment.entropy.bytes16())),
                members,
                partitions,
                skipped_indexes: 0,
                recovery: None,
            });
        };
        let has_same_nodes = stored.members.keys().eq(members.keys());
        if !has_same_nodes || stored.cluster_id != name || stored.partitions != partitions {
            return Err(FormError::Taken {
                node,
                cluster: stored.cluster_id.clone(),
            });
        }
        let is_formed = probed.iter().any(|node| node.has_log);
        match find_other_folder(&stored.members, &members) {
            Some((id, member)) if is_formed => Err(other_folder(stored, id, member)),
            // Without a log, the nodes can still form another cluster.
            Some((id, _)) => Err(FormError::Refused(format!(
                "node {} has another data folder than at the first attempt; run `holdfast cluster init --abandon` for each of the other \
                 nodes, with --endpoints, and then this command again",
                id.0
            ))),
            None => Ok(stored.clone()),
        }
    }

    pub(super) async fn reserve_at(
        self: &Arc<Self>,
        node: &Probed,
        reservation: &Reservation,
    ) -> Result<(), FormError> {
        let address = &node.member.peer_address;
        let result = if node.node == self.this() {
            self.reserve_here(reservation.clone()).await?
        } else {
            let reply = self
                .client_of(address, CALL_TIMEOUT)?
                .reserve(Request::new(reservation.to_wire()))
                .await;
            let reply = reply.map_err(|status| unreachable(address, status.message()))?;
            reply
                .into_inner()
                .result
                .ok_or_else(|| unreachable(address, "its reply was empty"))?
        };
        match result {
            Reserved::Reserved(_) => Ok(()),
            Reserved::OtherCluster(other) => Err(FormError::Taken {
                node: node.node.id,
                cluster: other.cluster_id,
            }),
            Reserved::WrongNode(_) => Err(FormError::Refused(format!(
                "the node at {address} has changed in the meantime; run the command again"
            ))),
        }
    }

    /// Stores the cluster on a node that joins.
    pub(super) async fn reserve_joiner(
        &self,
        address: &str,
        reservation: &Reservation,
    ) -> Result<(), FormError> {
        let reply = self
            .client_of(address, CALL_TIMEOUT)?
            .reserve(Request::new(reservation.to_wire()))
            .await;
        let reply = reply.map_err(|status| unreachable(address, status.message()))?;
        match reply.into_inner().result {
            Some(Reserved::Reserved(_)) => Ok(()),
            Some(Reserved::OtherCluster(other)) => Err(FormError::Refused(format!(
                "the node at {address} belongs to cluster {:?}; give it an empty data folder",
                other.cluster_id
            ))),
            Some(Reserved::WrongNode(_)) | None => {
                Err(unreachable(address, "another node has taken its place"))
            }
        }
    }

    /// Gets the identity of a node. Fails if its release does not support this feature level.
    pub(super) async fn identify(
        &self,
        address: &str,
        level: u32,
    ) -> Result<(NodeRef, Member), FormError> {
        let node = InitMember {
            node: None,
            peer_address: address.to_owned(),
            api_address: None,
        };
        let probed = self.probe(&node).await?;
        probed.verify_not_restored()?;
        if probed.level < level {
            return Err(FormError::Refused(format!(
                "the node at {address} runs an older release, which cannot read the data of this cluster (it needs feature level {level}, and that release has {}); start the release of the other nodes there",
                probed.level
            )));
        }
        Ok((probed.node, probed.member))
    }

    pub(super) async fn initialize_at(
        self: &Arc<Self>,
        first: &Probed,
        reservation: &Reservation,
    ) -> Result<bool, FormError> {
        let genesis = reservation.genesis;
        if first.node == self.this() {
            return self
                .initialize_here(genesis)
                .await
                .map_err(FormError::Refused);
        }
        let address = &first.member.peer_address;
        let request = wire::InitializeRequest {
            genesis: genesis.as_bytes().to_vec().into(),
        };
        let reply = self
            .client_of(address, INITIALIZE_TIMEOUT)?
            .initialize(Request::new(request))
            .await;
        let reply = reply.map_err(|status| unreachable(address, status.message()))?;
        match reply.into_inner().result {
            Some(wire::initialize_reply::Result::Initialized(reply)) => Ok(reply.was_initialized),
            Some(wire::initialize_reply::Result::Refused(why)) => Err(FormError::Refused(why)),
            None => Err(unreachable(address, "its reply was empty")),
        }
    }

    /// Fails if the data folder is empty and another node knows this id with another disk.
    pub(super) async fn verify_not_wiped(&self) -> Result<(), OpenError> {
        if self.reservation().is_some() {
            return Ok(());
        }
        // Most clusters have the same seeds on all nodes, and this node cannot answer itself yet.
        let own = &self.settings.peer_address;
        for seed in self.settings.seeds.iter().filter(|seed| *seed != own) {
            let Some(reply) = self.probe_seed(seed).await else {
                continue;
            };
            if reply.knows_caller
                && reply.known_incarnation.as_ref() != self.this().incarnation.as_bytes()
            {
                let node = self.settings.node;
                return Err(OpenError::Wiped {
                    node,
                    known_by: seed.clone(),
                });
            }
        }
        Ok(())
    }

    /// The state of the node at this address. `None` if it does not answer.
    pub(super) async fn probe_seed(&self, address: &str) -> Option<wire::ProbeReply> {
        self.ask(address, wire::ProbeRequest::default()).await
    }

    /// Like [`Groups::probe_seed`], with more in the request.
    pub(super) async fn ask(
        &self,
        address: &str,
        request: wire::ProbeRequest,
    ) -> Option<wire::ProbeReply> {
        let request = wire::ProbeRequest {
            from: Some(self.this().to_wire()),
            ..request
        };
        let mut peer = self.client_of(address, CALL_TIMEOUT).ok()?;
        let reply = peer.probe(Request::new(request)).await.ok()?;
        Some(reply.into_inner())
    }
}

/// If a node is slow, the client sends the same init to another one. Both may find the nodes empty, but only one can
/// store its cluster. At its second attempt, the other finds that cluster, and continues with it if it is the same.
pub(super) async fn repeat_if_taken<F>(attempt: impl Fn() -> F) -> Result<Formed, FormError>
where
    F: Future<Output = Result<Formed, FormError>>,
{
    match attempt().await {
        Err(FormError::Taken { .. }) => attempt().await,
        result => result,
    }
}

/// Finds a node that has lost its data folder since an earlier init.
fn find_other_folder<'a>(
    stored: &BTreeMap<NodeId, Member>,
    members: &'a BTreeMap<NodeId, Member>,
) -> Option<(NodeId, &'a Member)> {
    let mut members = members.iter().map(|(id, member)| (*id, member));
    members.find(|(id, member)| {
        let stored = stored.get(id);
        stored.is_some_and(|stored| stored.incarnation != member.incarnation)
    })
}

fn other_folder(stored: &Reservation, node: NodeId, member: &Member) -> FormError {
    let (id, address) = (node.0, &member.peer_address);
    FormError::Refused(format!(
        "cluster {:?} exists, and knows node {id} with another data folder; start this node with that folder, or with an empty one under \
         a new id, and then run `holdfast cluster replace {id} --peer {address}` for one of the other nodes",
        stored.cluster_id
    ))
}

fn members_of(probed: &[Probed]) -> Result<BTreeMap<NodeId, Member>, FormError> {
    let mut members = BTreeMap::new();
    for node in probed {
        let address = node.member.peer_address.clone();
        if members.insert(node.node.id, node.member.clone()).is_some() {
            return Err(FormError::Refused(format!(
                "node {} is named twice (the second time at {address}); every node needs its own id",
                node.node.id.0
            )));
        }
    }
    Ok(members)
}
