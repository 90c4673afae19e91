//! `holdfast cluster`: forms, inspects and changes a cluster.

mod from_restore;
mod settings;
pub mod status;
mod survey;
mod transfer;

use std::{convert::Infallible, time::Duration};

use clap::builder::NonEmptyStringValueParser;
use holdfast::{Client, ClientError, wire};
use holdfast_proto::resources::cluster::Snapshot;

use crate::{
    output::{self, Exit, Failure, Format},
    parse,
    progress::Progress,
    settings::Globals,
    terminal, time, words,
};

const POLL_EVERY: Duration = Duration::from_secs(1);

#[derive(clap::Subcommand)]
pub enum Cluster {
    /// Form a cluster from running nodes; safe to repeat
    #[command(
        after_help = "Examples:\n  holdfast cluster init --peers 10.0.0.1:7101,10.0.0.2:7101,10.0.0.3:7101\n  holdfast cluster init --abandon\n  holdfast cluster init --from-restore"
    )]
    Init(Init),
    /// Show nodes, leaders and replication lag; exits with 7 without a quorum
    #[command(
        after_help = "Examples:\n  holdfast cluster status\n  holdfast cluster status -o json"
    )]
    Status {
        /// Refresh every second until Ctrl-C
        #[arg(short, long)]
        watch: bool,
    },
    /// Change a setting on all nodes
    #[command(
        after_help = "Examples:\n  holdfast cluster set retention.completed=7d\n  holdfast cluster set lease.term=10s"
    )]
    Set {
        /// E.g. retention.completed=7d
        #[arg(value_name = "KEY=VALUE")]
        setting: String,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Remove a setting from the cluster; the nodes then use their own values
    #[command(
        after_help = "Examples:\n  holdfast cluster unset retention.completed\n  holdfast cluster settings"
    )]
    Unset {
        /// E.g. retention.completed
        #[arg(value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
        setting: String,
    },
    /// List the settings that all nodes share
    #[command(
        after_help = "Examples:\n  holdfast cluster settings\n  holdfast cluster settings -o json"
    )]
    Settings,
    /// Add a running, empty node; it becomes a voter once it has caught up
    #[command(
        after_help = "Examples:\n  holdfast cluster add --peer 10.0.0.4:7101 --api 10.0.0.4:7100\n  holdfast cluster status"
    )]
    Add(NewNode),
    /// Replace a node with a running, empty one
    #[command(
        after_help = "Examples:\n  holdfast cluster replace 2 --peer 10.0.0.4:7101 --api 10.0.0.4:7100\n  holdfast cluster status"
    )]
    Replace {
        /// Id of the node to replace
        old: u64,
        #[command(flatten)]
        new: NewNode,
    },
    /// Remove a node
    #[command(
        after_help = "Examples:\n  holdfast cluster remove 3\n  holdfast cluster remove --abort"
    )]
    Remove {
        /// Id of the node to remove
        #[arg(required_unless_present = "abort")]
        node: Option<u64>,
        /// Maximum time for the other nodes to confirm [default: 30s]
        #[arg(long, value_parser = parse::time_limit)]
        timeout: Option<Duration>,
        /// Abort a stuck membership change and restore the previous voters
        #[arg(long, conflicts_with_all = ["node", "timeout"])]
        abort: bool,
    },
    /// Update the addresses of a node that has moved
    #[command(
        after_help = "Examples:\n  holdfast cluster set-address 3 --peer 10.0.0.9:7101 --api 10.0.0.9:7100\n  holdfast cluster status"
    )]
    SetAddress {
        /// Id of the node
        node: u64,
        /// Peer address of the node
        #[arg(long, value_parser = parse::peer_address)]
        peer: String,
        /// API address of the node; the node reports it if omitted
        #[arg(long, default_value = "", hide_default_value = true, value_parser = parse::api_address)]
        api: String,
    },
    /// Write a snapshot on every node, for faster restarts
    #[command(
        after_help = "Examples:\n  holdfast cluster snapshot\n  holdfast cluster snapshot -o json"
    )]
    Snapshot,
    /// Transfer leadership to another node
    #[command(
        after_help = "Examples:\n  holdfast cluster transfer-leader --to 2\n  holdfast cluster transfer-leader --from 3"
    )]
    TransferLeader(transfer::Transfer),
}

#[derive(clap::Args)]
pub struct Init {
    /// Name of the cluster
    #[arg(long, default_value = "holdfast")]
    name: String,
    /// Number of partitions; cannot be changed later
    #[arg(long, default_value_t = 1)]
    partitions: u32,
    /// Peer addresses of all nodes, comma-separated; a single-node cluster if omitted
    #[arg(long, value_delimiter = ',', value_parser = parse::peer_address)]
    peers: Vec<String>,
    /// Cancel an init that did not complete, on nodes without data
    #[arg(long)]
    abandon: bool,
    /// Use the data of `holdfast restore`; without --name the cluster keeps its name
    #[arg(long, conflicts_with_all = ["abandon", "partitions"])]
    from_restore: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(clap::Args)]
pub struct NewNode {
    /// Peer address of the new node
    #[arg(long, value_parser = parse::peer_address)]
    peer: String,
    /// API address of the new node; the node reports it if omitted
    #[arg(long, default_value = "", hide_default_value = true, value_parser = parse::api_address)]
    api: String,
    /// Maximum time for the node to catch up; the default runs only without progress [default: 10m]
    #[arg(long, value_parser = parse::time_limit)]
    timeout: Option<Duration>,
}

impl Cluster {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        let reply = match self {
            Self::Init(init) => return init.call(&client, globals).await,
            Self::Status { watch: true } => return status::watch(&client, globals).await,
            Self::Status { watch: false } => return status::print(&client, globals).await,
            Self::Set { setting, yes } => return settings::set(&client, &setting, yes).await,
            Self::Unset { setting } => return settings::unset(&client, setting).await,
            Self::Settings => return settings::print(&client, globals.output).await,
            Self::Add(NewNode { peer, api, timeout }) => {
                let add = client.cluster_add(wire::AddNodeRequest {
                    peer,
                    api,
                    within_ms: timeout_ms(timeout),
                    request_id: Client::request_id(),
                });
                with_progress(&client, add).await?
            }
            Self::Replace {
                old,
                new: NewNode { peer, api, timeout },
            } => {
                let replace = client.cluster_replace(wire::ReplaceNodeRequest {
                    old,
                    peer,
                    api,
                    within_ms: timeout_ms(timeout),
                    request_id: Client::request_id(),
                });
                with_progress(&client, replace).await?
            }
            Self::Remove {
                node: Some(node),
                timeout,
                ..
            } => {
                let remove = client.cluster_remove(wire::RemoveNodeRequest {
                    node,
                    within_ms: timeout_ms(timeout),
                    request_id: Client::request_id(),
                });
                with_progress(&client, remove).await?
            }
            Self::Remove { node: None, .. } => {
                let request_id = Client::request_id();
                let abort = client.cluster_abort_change(wire::AbortChangeRequest { request_id });
                abort.await?
            }
            Self::SetAddress { node, peer, api } => {
                let request = wire::SetAddressRequest {
                    node,
                    peer,
                    api,
                    request_id: Client::request_id(),
                };
                client.cluster_set_address(request).await?
            }
            Self::Snapshot => return snapshot(&client, globals.output).await,
            Self::TransferLeader(transfer) => return transfer.call(&client).await,
        };
        output::eprint(reply.done);
        Ok(())
    }
}

/// 0 stands for the default of the node.
fn timeout_ms(timeout: Option<Duration>) -> u64 {
    timeout.map_or(0, time::to_ms)
}

pub fn init_request(
    name: String,
    partitions: u32,
    peers: Vec<String>,
    abandon: bool,
) -> wire::InitRequest {
    let members = peers.into_iter().map(|peer| wire::InitMember {
        peer,
        ..Default::default()
    });
    wire::InitRequest {
        name,
        partitions,
        members: members.collect(),
        abandon,
    }
}

impl Init {
    async fn call(self, client: &Client, globals: &Globals) -> Result<(), Failure> {
        let nodes = words::count(self.peers.len().max(1), "node");
        let endpoints = globals.endpoints.len();
        let leaves_out_nodes = self.peers.is_empty() && !self.abandon && endpoints > 1;
        if leaves_out_nodes
            && !self.yes
            && terminal::is_interactive()
            && !belongs_to_cluster(globals).await?
        {
            let question = format!(
                "Without --peers, this forms a cluster of {nodes}, but {endpoints} endpoints are set. Continue?"
            );
            if !terminal::confirm(&question)? {
                return Err(Failure::new(Exit::GaveUp, "")); // the user knows why
            }
        }
        let request = init_request(self.name, self.partitions, self.peers, self.abandon);
        let reply = if self.from_restore {
            from_restore::form(client, request, self.yes, globals.output).await?
        } else {
            client.cluster_init(request).await?
        };
        let id = reply.cluster_id;
        output::eprint(match (self.abandon, reply.formed) {
            (true, _) => "Cancelled the init that did not complete".to_owned(),
            (false, true) if leaves_out_nodes => {
                format!(
                    "Formed cluster {id} of {nodes}; add the others with `holdfast cluster add`"
                )
            }
            (false, true) => format!("Formed cluster {id} of {nodes}"),
            (false, false) => format!("Cluster {id} already exists"),
        });
        if self.from_restore && reply.formed {
            output::eprint(
                "It makes no backups yet: set a new place with `holdfast cluster set backup.to=PLACE`",
            );
        }
        Ok(())
    }
}

/// Whether the node that receives the calls of this command belongs to a cluster, and so cannot form another one. It is
/// the first one that answers.
async fn belongs_to_cluster(globals: &Globals) -> Result<bool, Failure> {
    for endpoint in &globals.endpoints {
        let only = Globals {
            endpoints: vec![endpoint.clone()],
            ..globals.clone()
        };
        let node = super::client_without_notice(&only).await?;
        match node.topology().await {
            Ok(topology) => return Ok(!topology.cluster.is_empty()),
            Err(ClientError::NotAllowed(_)) => return Ok(true), // only clusters have API keys
            Err(_) => {}
        }
    }
    Ok(false)
}

/// Shows how far a new node is behind while members change, because copying the data may take long.
pub(crate) async fn with_progress<T>(
    client: &Client,
    change: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    let progress = Progress::spinner("changing members");
    tokio::select! {
        changed = change => changed,
        never = show_lag(client, &progress) => match never {},
    }
}

async fn show_lag(client: &Client, progress: &Progress) -> Infallible {
    loop {
        tokio::time::sleep(POLL_EVERY).await;
        // The membership change itself reports any error.
        let Ok(status) = status::read(client).await else {
            continue;
        };
        if let Some(problem) = holdfast_proto::resources::cluster_warnings::silent_new_node(&status)
        {
            progress.set_message(problem);
            continue;
        }
        for learner in status.nodes.iter().filter(|node| !node.voter) {
            let node = learner.node;
            let replicas = status.groups.iter().flat_map(|group| &group.replicas);
            let replicas = || replicas.clone().filter(move |replica| replica.node == node);
            if let Some(copy) = replicas().find_map(|replica| replica.copy.as_ref()) {
                progress.set_message(format!("node {node} is {}", words::copying(copy)));
                continue;
            }
            let lag: u64 = replicas().map(|replica| replica.lag).sum();
            progress.set_message(format!("node {node} is catching up: {lag} entries behind"));
        }
    }
}

async fn snapshot(client: &Client, format: Format) -> Result<(), Failure> {
    let reply = client.cluster_snapshot(wire::SnapshotRequest::default());
    let snapshots = reply.await?.snapshots;
    let header = ["NODE", "PARTITION", "LAST ENTRY"];
    output::print_resources::<Snapshot, _>(format, &header, &snapshots, |snapshot| {
        let index = match snapshot.index {
            0 => "-".to_owned(),
            index => index.to_string(),
        };
        let (node, partition) = (snapshot.node, snapshot.partition);
        vec![node.to_string(), partition.to_string(), index]
    });
    if snapshots.iter().any(|snapshot| snapshot.index == 0) {
        return Err(Failure::error(
            "some nodes did not respond or are still writing; run the command again",
        ));
    }
    Ok(())
}
