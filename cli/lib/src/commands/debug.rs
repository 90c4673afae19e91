//! `holdfast debug`: collects what helps to find the cause of a problem into one file.

use std::{
    io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use futures::future::join_all;
use holdfast::{Client, ClientError, wire};
use holdfast_proto::resources::cluster::ClusterSetting;
use serde_json::{Value, json};

use super::{create_private, not_created};
use crate::{
    archive::Archive,
    json,
    output::{self, Failure, Format},
    progress::Progress,
    settings::Globals,
    time,
};

/// Without a quorum, the client would wait longer for an answer about the whole cluster.
const ANSWER_MAX: Duration = Duration::from_secs(5);

#[derive(clap::Subcommand)]
pub enum Debug {
    /// Write logs, settings, metrics and states of all nodes to a file, without payloads and secrets
    #[command(
        after_help = "Examples:\n  holdfast debug bundle\n  holdfast debug bundle --to holdfast-debug.tar.gz"
    )]
    Bundle {
        /// File to create [default: holdfast-debug-TIME.tar.gz]
        #[arg(long, value_name = "FILE")]
        to: Option<PathBuf>,
    },
}

impl Debug {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let Self::Bundle { to } = self;
        let client = super::client(globals).await?;
        let progress = Progress::spinner("asking all nodes");
        let bundle = Box::pin(Bundle::collect(&client)).await?;
        drop(progress);
        let path = to.unwrap_or_else(|| format!("{}.tar.gz", bundle.name()).into());
        create_private(&path, &bundle.archive()?).map_err(|cause| not_created(&path, &cause))?;
        bundle.print(globals.output, &path);
        Ok(())
    }
}

/// What the nodes have answered.
struct Bundle {
    at_unix_ms: u64,
    /// The cluster as its leaders see it, or why it is unknown.
    cluster: Result<wire::ClusterStatusReply, String>,
    settings: Result<wire::SettingsReply, String>,
    nodes: Vec<Node>,
}

struct Node {
    node: u64,
    /// Why the node is missing, if it did not answer.
    diagnosis: Result<wire::DiagnoseReply, String>,
}

impl Bundle {
    /// Fails only if no node answers.
    async fn collect(client: &Client) -> Result<Self, Failure> {
        let request = wire::ClusterStatusRequest::default();
        let (first, cluster, settings) = futures::join!(
            client.cluster_diagnose(wire::DiagnoseRequest { node: 0 }),
            answer(client.cluster_status(request)),
            answer(client.cluster_settings(wire::SettingsRequest {})),
        );
        let first = first?;
        let members = first.status.iter().flat_map(|status| &status.nodes);
        let others = members.map(|member| member.node);
        let others = others.filter(|node| *node != first.node);
        let others = others.map(|node| diagnose(client, node));
        let mut nodes = join_all(others).await;
        nodes.push(Node {
            node: first.node,
            diagnosis: Ok(first),
        });
        nodes.sort_by_key(|node| node.node);
        Ok(Self {
            at_unix_ms: time::to_unix_ms(SystemTime::now()),
            cluster,
            settings,
            nodes,
        })
    }

    /// The name of the folder in the archive, as in `holdfast-debug-2026-05-04T10-00-00`.
    fn name(&self) -> String {
        let at = time::rfc3339(self.at_unix_ms).unwrap_or_default();
        let seconds = at.split('.').next().unwrap_or_default();
        format!("holdfast-debug-{}", seconds.replace(':', "-"))
    }

    fn archive(&self) -> io::Result<Vec<u8>> {
        let folder = self.name();
        let mut archive = Archive::new(self.at_unix_ms / 1_000);
        archive.add(&format!("{folder}/README.txt"), &self.readme())?;
        if let Ok(cluster) = &self.cluster {
            let text = pretty(&json::cluster(cluster));
            archive.add(&format!("{folder}/cluster.json"), &text)?;
        }
        if let Ok(settings) = &self.settings {
            let settings = settings.settings.iter();
            let settings: Value = settings.map(json::resource::<ClusterSetting, _>).collect();
            let path = format!("{folder}/cluster-settings.json");
            archive.add(&path, &pretty(&settings))?;
        }
        for node in &self.nodes {
            let Ok(diagnosis) = &node.diagnosis else {
                continue;
            };
            let folder = format!("{folder}/n{}", node.node);
            if let Some(status) = &diagnosis.status {
                let text = pretty(&json::cluster(status));
                archive.add(&format!("{folder}/status.json"), &text)?;
            }
            archive.add(&format!("{folder}/settings.toml"), &diagnosis.settings)?;
            archive.add(&format!("{folder}/metrics.txt"), &diagnosis.metrics)?;
            archive.add(&format!("{folder}/log.txt"), &diagnosis.log)?;
            let leaders = leaders(&diagnosis.leader_changes);
            archive.add(&format!("{folder}/leaders.txt"), &leaders)?;
        }
        archive.finish()
    }

    fn readme(&self) -> String {
        let at = time::rfc3339(self.at_unix_ms).unwrap_or_default();
        let version = env!("CARGO_PKG_VERSION");
        let mut lines = vec![
            format!("Collected at {at} by `holdfast debug bundle` of release {version}."),
            String::new(),
            "Payloads, keys and passwords are not in these files. Addresses, and names of workflows, runs and workers are: read the \
             files before you pass them on."
                .to_owned(),
            String::new(),
        ];
        lines.extend(self.nodes.iter().map(|node| {
            let state = match &node.diagnosis {
                Ok(diagnosis) => release(diagnosis),
                Err(problem) => format!("missing: {problem}"),
            };
            format!("node {}  {state}", node.node)
        }));
        let cluster = self.cluster.as_ref().err();
        lines.extend(cluster.map(|cause| format!("cluster.json  missing: {cause}")));
        let settings = self.settings.as_ref().err();
        lines.extend(settings.map(|cause| format!("cluster-settings.json  missing: {cause}")));
        lines.join("\n") + "\n"
    }

    fn print(&self, format: Format, path: &Path) {
        let path = path.display().to_string();
        if format == Format::Table {
            output::print(&path);
        } else {
            let nodes = self.nodes.iter().map(|node| {
                json!({ "node": node.node.to_string(), "problem": node.diagnosis.as_ref().err() })
            });
            let item = json!({ "file": path, "nodes": nodes.collect::<Vec<_>>() });
            output::print_item(format, &path, &item);
        }
        for node in &self.nodes {
            if let Err(problem) = &node.diagnosis {
                output::eprint(format_args!("node {} is missing: {problem}", node.node));
            }
        }
    }
}

/// The answer, or why there is none.
async fn answer<T>(call: impl Future<Output = Result<T, ClientError>>) -> Result<T, String> {
    let answer = tokio::time::timeout(ANSWER_MAX, call).await;
    let answer = answer.unwrap_or(Err(ClientError::TimedOut));
    answer.map_err(output::one_line)
}

async fn diagnose(client: &Client, node: u64) -> Node {
    let reply = client.cluster_diagnose(wire::DiagnoseRequest { node });
    let diagnosis = match reply.await {
        Ok(reply) if reply.problem.is_empty() => Ok(reply),
        Ok(reply) => Err(output::one_line(reply.problem)),
        Err(cause) => Err(output::one_line(cause)),
    };
    Node { node, diagnosis }
}

/// The release and the newest feature level of a node, as it reports them.
fn release(diagnosis: &wire::DiagnoseReply) -> String {
    match &diagnosis.status {
        Some(status) => format!(
            "release {}, feature level {}",
            status.version, status.newest_level
        ),
        None => "belongs to no cluster".to_owned(),
    }
}

fn leaders(changes: &[wire::LeaderChange]) -> String {
    let line = |change: &wire::LeaderChange| {
        let at = time::rfc3339(change.at_unix_ms).unwrap_or_default();
        let leader = match change.leader {
            0 => "no leader".to_owned(),
            node => format!("leader {node}"),
        };
        format!(
            "{at}  partition {}  term {}  {leader}\n",
            change.partition, change.term
        )
    };
    changes.iter().map(line).collect()
}

fn pretty(value: &Value) -> String {
    format!("{value:#}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bundle_names_nodes_that_are_missing_and_why() {
        let status = wire::ClusterStatusReply {
            version: "0.2.0".to_owned(),
            newest_level: 3,
            ..Default::default()
        };
        let answer = wire::DiagnoseReply {
            node: 1,
            status: Some(status.clone()),
            ..Default::default()
        };
        let bundle = Bundle {
            at_unix_ms: 1_800_000_000_000,
            cluster: Ok(status),
            settings: Err("no leader".to_owned()),
            nodes: vec![
                Node {
                    node: 1,
                    diagnosis: Ok(answer),
                },
                Node {
                    node: 2,
                    diagnosis: Err("it did not answer within 5 s".to_owned()),
                },
            ],
        };
        assert_eq!(bundle.name(), "holdfast-debug-2027-01-15T08-00-00");
        let readme = bundle.readme();
        for line in [
            "node 1  release 0.2.0, feature level 3\n",
            "node 2  missing: it did not answer within 5 s\n",
            "cluster-settings.json  missing: no leader\n",
        ] {
            assert!(readme.contains(line), "{readme}");
        }
    }

    #[test]
    fn changes_of_leadership_are_listed_with_their_time() {
        let change = wire::LeaderChange {
            at_unix_ms: 1_800_000_000_000,
            partition: 1,
            term: 4,
            leader: 2,
        };
        let line = "2027-01-15T08:00:00.000Z  partition 1  term 4  leader 2\n";
        assert_eq!(leaders(&[change]), line);
    }
}
