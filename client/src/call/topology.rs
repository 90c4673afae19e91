//! The topology of a cluster: its nodes, and the leader of each partition.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use futures::stream::{FuturesUnordered, StreamExt};
use holdfast_proto::v1;
use tonic::Response;

use super::{CALL_WITHIN, Caller, is_same_address};
use crate::{backoff::Backoff, error::ClientError};

/// The time to connect to a node that is asked for the topology. A slow name server must not delay the answer.
const CONNECT_WITHIN: Duration = Duration::from_secs(1);
/// How long a topology is used. A failed call discards it earlier.
const TOPOLOGY_FOR: Duration = Duration::from_secs(2);
const ASK_FOR_SUCCESSOR_EVERY: Duration = Duration::from_millis(250);

pub(super) type Topology = Result<Arc<v1::TopologyReply>, ClientError>;

impl Caller {
    /// The nodes and leaders of the cluster, by the first node that answers.
    pub(crate) async fn topology(&self) -> Topology {
        if let Some((at, topology)) = &*self.shared.topology.lock()
            && at.elapsed() < TOPOLOGY_FOR
        {
            return Ok(topology.clone());
        }
        let called_at = Instant::now();
        let mut request = self.shared.topology_request.lock().await;
        if let Some((started_at, answer)) = &*request
            && *started_at >= called_at
        {
            return answer.clone();
        }
        let started_at = Instant::now();
        let answer = Box::pin(self.request_topology()).await; // few calls need this large future
        *request = Some((started_at, answer.clone()));
        answer
    }

    pub(super) fn forget_topology(&self) {
        *self.shared.topology.lock() = None;
    }

    /// Asks all nodes at once, so that one that hangs does not delay the answer. While there is no leader, those that
    /// have answered are asked again until all others have answered too.
    async fn request_topology(&self) -> Topology {
        let mut last_error = ClientError::Unavailable("no endpoint is known".to_owned());
        let mut incomplete: Option<Arc<v1::TopologyReply>> = None;
        let (addresses, backoff) = (self.addresses_to_ask(), Backoff::start());
        let mut silent: Vec<&str> = addresses.iter().map(String::as_str).collect();
        let mut answers: FuturesUnordered<_> = addresses
            .iter()
            .map(|address| self.topology_after(None, address))
            .collect();
        while !silent.is_empty()
            && let Some((address, answer)) = answers.next().await
        {
            silent.retain(|other| *other != address);
            match answer {
                Ok(topology) if has_all_leaders(&topology) => {
                    self.shared.windows.set_partitions(topology.partitions);
                    let cached = (Instant::now(), Arc::clone(&topology));
                    *self.shared.topology.lock() = Some(cached);
                    return Ok(topology);
                }
                Ok(topology) => {
                    if incomplete.as_ref().is_none_or(|known| !known.formed) {
                        incomplete = Some(topology);
                    }
                    if !silent.is_empty() {
                        answers.push(self.topology_after(Some(&backoff), address));
                    }
                }
                Err(error) if self.speaks_for_cluster(address) => last_error = error,
                Err(_) => {}
            }
        }
        if incomplete.is_none() {
            self.shared.connections.note_silence(backoff.elapsed());
        }
        incomplete.ok_or(last_error)
    }

    /// Asks a node for the topology, after a pause if there is one. Returns its address as well.
    async fn topology_after<'a>(
        &'a self,
        pause: Option<&'a Backoff>,
        address: &'a str,
    ) -> (&'a str, Topology) {
        if let Some(pause) = pause {
            pause.wait().await;
        }
        (address, self.topology_of(address).await)
    }

    /// Whether an error from this address is worth reporting. Another cluster would refuse the API key, for example.
    fn speaks_for_cluster(&self, address: &str) -> bool {
        self.is_local() || !self.shared.nodes.lock().is_out_of_reach(address)
    }

    /// Asks a node for the topology, and remembers the nodes in it.
    async fn topology_of(&self, address: &str) -> Topology {
        let answer = self.ask_member(address).await;
        if let Ok(topology) = &answer {
            self.shared.nodes.lock().remember(address, topology);
            self.check_in_background();
        }
        let knows_leaders = answer
            .as_ref()
            .is_ok_and(|topology| has_all_leaders(topology));
        if !knows_leaders && !self.is_local() && !self.is_advertised(address) {
            // A load balancer may have chosen a node that is cut off from the others.
            self.shared.connections.discard_if_old(address);
        }
        answer
    }

    /// Asks for the topology at an address, and notes whether a member of the cluster has answered.
    pub(super) async fn ask_member(&self, address: &str) -> Topology {
        let answer = self.ask(address).await.and_then(|topology| {
            if self.shared.nodes.lock().note_answer(address, &topology) || self.is_local() {
                return Ok(topology);
            }
            Err(ClientError::Unavailable(format!(
                "the node at {address} does not belong to this cluster"
            )))
        });
        answer.inspect_err(|error| self.note_failure(address, error.to_string()))
    }

    async fn ask(&self, address: &str) -> Topology {
        let connections = &self.shared.connections;
        let silent = |_| ClientError::no_answer(format_args!("{address} has timed out"));
        let connected = tokio::time::timeout(CONNECT_WITHIN, connections.get(address)).await;
        let connection = connected.map_err(silent)??;
        let mut grpc = v1::cluster_client::ClusterClient::new(connection.channel.clone());
        let started_at = Instant::now();
        let reply = grpc.topology(self.request(v1::TopologyRequest {}));
        let reply = tokio::time::timeout(connection.patience, reply).await;
        let took = started_at.elapsed();
        if matches!(reply, Ok(Ok(_))) {
            connections.note_answer(took);
        }
        connections.measure(address, &connection, took);
        let reply = reply.map_err(silent)?;
        if reply.is_err()
            && let Some(refused) = connection.refused()
        {
            connections.discard(address, &connection, Duration::ZERO);
            return Err(refused);
        }
        let topology = reply
            .map(Response::into_inner)
            .map_err(|status| self.classify(address, &status).into_error())?;
        Ok(Arc::new(topology))
    }

    /// Whether all nodes that answer belong to no cluster. While one is being formed, its nodes already know its name.
    pub(super) async fn is_unformed(&self) -> bool {
        let topology = self.topology().await;
        topology.is_ok_and(|topology| !topology.formed && topology.cluster.is_empty())
    }

    /// Waits until the cluster is formed. Returns the number of its partitions.
    pub(crate) async fn wait_until_formed(&self) -> Result<u32, ClientError> {
        let (until, backoff) = (Instant::now() + CALL_WITHIN, Backoff::start());
        loop {
            match self.topology().await {
                Ok(topology) if topology.formed => return Ok(topology.partitions.max(1)),
                Ok(_) if Instant::now() > until => {
                    let why = "the cluster is not formed; run `holdfast cluster init`".to_owned();
                    return Err(ClientError::Unavailable(why));
                }
                Err(refused @ ClientError::NotAllowed(_)) => return Err(refused),
                Err(error) if Instant::now() > until => return Err(error),
                Ok(_) | Err(_) => backoff.wait().await,
            }
        }
    }

    /// Waits until a node knows the leader of a partition. Returns its address.
    pub(crate) async fn wait_for_leader(&self, partition: u32, backoff: &Backoff) -> String {
        loop {
            self.forget_topology();
            if let Ok(topology) = self.topology().await
                && let Some(address) = leader_of(&topology, partition)
            {
                return address;
            }
            backoff.wait().await;
        }
    }

    /// The address of the leader with the newest term, by the answers of all nodes. A leader that was cut off still
    /// names itself, but with an older term.
    pub(crate) async fn newest_leader(&self, partition: u32) -> Option<String> {
        let addresses = self.addresses_to_ask();
        let answers = addresses.iter().map(|address| self.topology_of(address));
        let answers = futures::future::join_all(answers).await;
        let leaders = answers.iter().flatten().flat_map(|answer| &answer.leaders);
        leaders
            .filter(|leader| leader.partition == partition && !leader.api.is_empty())
            .max_by_key(|leader| leader.term)
            .map(|leader| leader.api.clone())
    }

    /// Waits until the other nodes have replaced the leader at this address because it is unfit. Returns the new one.
    pub(crate) async fn successor_of_unfit(&self, partition: u32, address: &str) -> String {
        let is_unfit = |node: &v1::NodeInfo| {
            is_same_address(&node.api, address)
                && node.slowness.is_some_and(|slowness| slowness.unfit)
        };
        loop {
            tokio::time::sleep(ASK_FOR_SUCCESSOR_EVERY).await;
            let mut others = self.addresses_to_ask();
            others.retain(|other| !is_same_address(other, address));
            let answers =
                futures::future::join_all(others.iter().map(|other| self.topology_of(other))).await;
            let informed = answers
                .iter()
                .flatten()
                .filter(|answer| answer.nodes.iter().any(is_unfit));
            let mut leaders = informed.filter_map(|answer| leader_of(answer, partition));
            if let Some(leader) = leaders.find(|leader| !is_same_address(leader, address)) {
                return leader;
            }
        }
    }
}

fn has_all_leaders(topology: &v1::TopologyReply) -> bool {
    topology.formed && topology.leaders.iter().all(|leader| leader.node != 0)
}

pub(super) fn leader_of(topology: &v1::TopologyReply, partition: u32) -> Option<String> {
    let mut leaders = topology.leaders.iter();
    let leader = leaders.find(|leader| leader.partition == partition)?;
    Some(leader.api.clone()).filter(|address| !address.is_empty())
}
