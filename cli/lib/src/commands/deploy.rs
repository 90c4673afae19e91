//! `holdfast deploy`: lists workflow versions, and changes which ones new and open runs use.

mod check;
mod move_runs;

use std::collections::{BTreeMap, BTreeSet};

use clap::builder::NonEmptyStringValueParser;
use holdfast::{Client, wire};
use holdfast_proto::resources::workflows::Workflow;

use crate::{
    output::{self, Failure, Format},
    parse,
    settings::Globals,
    terminal::{self, Mark},
};

#[derive(clap::Subcommand)]
pub enum Deploy {
    /// Set the default version for new runs and entities; other runs keep theirs
    #[command(
        after_help = "Examples:\n  holdfast deploy set order@v2 --ramp 10%\n  holdfast deploy set order@v2"
    )]
    Set {
        /// Workflow and version, e.g. order@v2
        #[arg(value_parser = parse::version)]
        version: (String, u32),
        /// Use the version for this share of new runs only, e.g. 10%
        #[arg(long, value_name = "PERCENT", value_parser = parse::percent)]
        ramp: Option<u32>,
    },
    /// Replay open runs with the code of a version, and list those that do not fit
    #[command(
        after_help = "Examples:\n  holdfast deploy check order@v2\n  holdfast deploy check order@v2 -o json"
    )]
    Check {
        /// Workflow and version of a connected worker, e.g. order@v2
        #[arg(value_parser = parse::version)]
        version: (String, u32),
        #[command(flatten)]
        accept: check::Accept,
    },
    /// Move open runs to another version, if its code fits them
    #[command(
        after_help = "Examples:\n  holdfast deploy move order-17 order@v2\n  holdfast deploy move - order@v2 --yes"
    )]
    Move {
        /// Full run ids, or - to read them from stdin
        #[arg(required = true, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
        ids: Vec<String>,
        /// Workflow and version of a connected worker, e.g. order@v2
        #[arg(value_parser = parse::version)]
        version: (String, u32),
        #[command(flatten)]
        options: move_runs::MoveOptions,
    },
    /// Remove a version that no open run uses
    #[command(after_help = "Examples:\n  holdfast deploy retire order@v1\n  holdfast deploy list")]
    Retire {
        /// Workflow and version, e.g. order@v1
        #[arg(value_parser = parse::version)]
        version: (String, u32),
    },
    /// List workflow versions with their open runs
    #[command(after_help = "Examples:\n  holdfast deploy list\n  holdfast deploy list -o json")]
    List,
}

impl Deploy {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        match self {
            Self::Set { version, ramp } => set(&client, version, ramp).await,
            Self::Check { version, accept } => {
                check::check(&client, version, &accept, globals.output).await
            }
            Self::Move {
                ids,
                version,
                options,
            } => move_runs::move_runs(&client, ids, version, &options, globals.output).await,
            Self::Retire {
                version: (name, version),
            } => {
                let retired = format!("{name}@v{version}");
                let request = wire::RetireVersionRequest {
                    name,
                    version,
                    request_id: Client::request_id(),
                };
                client.retire_version(request).await?;
                output::eprint(format!(
                    "Retired {retired}. A worker that connects with it registers it again"
                ));
                Ok(())
            }
            Self::List => list(&client, globals.output).await,
        }
    }
}

/// A share of the new runs, and the version that they use.
#[derive(Clone, Copy)]
struct Ramp {
    version: u32,
    percent: u32,
}

async fn set(
    client: &Client,
    (name, version): (String, u32),
    ramp: Option<u32>,
) -> Result<(), Failure> {
    let ended = ramp_of_another_version(client, &name, version).await?;
    let has_handlers = has_handlers(client, &name, version).await?;
    if let Some(percent) = ramp {
        let request = wire::SetRampRequest {
            name: name.clone(),
            version,
            percent,
            request_id: Client::request_id(),
        };
        let current = client.set_ramp(request).await?.current;
        let runs = if has_handlers { "entities" } else { "new runs" };
        let change =
            format!("{percent}% of the {runs} of {name} use v{version}, the others v{current}");
        let previous = ended.is_none().then_some(current);
        output::eprint(describe_change(&name, change, previous, ended));
        return Ok(());
    }
    let request = wire::SetCurrentRequest {
        name: name.clone(),
        version,
        request_id: Client::request_id(),
    };
    let previous = client.set_current(request).await?.previous;
    let change = if has_handlers {
        format!("Entities of {name} use v{version} from their next request on")
    } else {
        format!("New runs of {name} use v{version}")
    };
    let previous = Some(previous).filter(|previous| *previous != version);
    output::eprint(describe_change(&name, change, previous, ended));
    Ok(())
}

/// Whether the runs of a version are entities.
async fn has_handlers(client: &Client, name: &str, version: u32) -> Result<bool, Failure> {
    let reply = client.list_workflows(wire::ListWorkflowsRequest {}).await?;
    let workflows = reply.workflows.iter().filter(|known| known.name == name);
    let mut versions = workflows.flat_map(|workflow| &workflow.versions);
    Ok(versions.any(|known| known.version == version && known.entity))
}

/// The ramp that ends when this version gets new runs.
async fn ramp_of_another_version(
    client: &Client,
    name: &str,
    version: u32,
) -> Result<Option<Ramp>, Failure> {
    let reply = client.list_workflows(wire::ListWorkflowsRequest {}).await?;
    let mut ramps = reply.workflows.iter().filter(|workflow| {
        workflow.name == name && workflow.ramp_percent > 0 && workflow.ramp_version != version
    });
    Ok(ramps.next().map(|workflow| Ramp {
        version: workflow.ramp_version,
        percent: workflow.ramp_percent,
    }))
}

/// Adds the ramp that has ended with a change, and the commands that restore the default version and the ramp.
fn describe_change(
    name: &str,
    mut change: String,
    previous: Option<u32>,
    ended: Option<Ramp>,
) -> String {
    let mut revert = Vec::new();
    if let Some(version) = previous {
        revert.push(format!("holdfast deploy set {name}@v{version}"));
    }
    if let Some(Ramp { version, percent }) = ended {
        change = format!("{change}, and the ramp of v{version} has ended");
        revert.push(format!(
            "holdfast deploy set {name}@v{version} --ramp {percent}%"
        ));
    }
    if revert.is_empty() {
        return change;
    }
    format!("{change}. Revert with: {}", revert.join(" && "))
}

async fn list(client: &Client, format: Format) -> Result<(), Failure> {
    let reply = client.list_workflows(wire::ListWorkflowsRequest {}).await?;
    let workflows = reply.workflows;
    if matches!(format, Format::Json | Format::Jsonl) {
        output::print_resources::<Workflow, _>(format, &[], &workflows, |_| Vec::new());
        return Ok(());
    }
    let rows = rows(&workflows);
    let header = ["WORKFLOW", "NEW RUNS", "OPEN RUNS", "STATUS", "PARTITION"];
    output::print_rows(format, &header, &rows, Clone::clone);
    if format == Format::Table {
        warn_of_shared_versions(client).await;
    }
    Ok(())
}

/// Two programs may have different workflows of the same name by mistake, and would execute each other's runs.
async fn warn_of_shared_versions(client: &Client) {
    let Ok(reply) = client.list_workers(wire::ListWorkersRequest {}).await else {
        return; // the list is complete without a warning
    };
    for (version, queues) in shared_versions(&reply.workers) {
        let queues: Vec<&str> = queues.into_iter().collect();
        output::eprint(format!(
            "workers of the queues {} have {version}, and any of them may get its runs; if their code differs, rename one of the workflows",
            queues.join(", ")
        ));
    }
}

/// The versions that connected workers of several queues have registered, with these queues.
fn shared_versions(workers: &[wire::WorkerInfo]) -> BTreeMap<String, BTreeSet<&str>> {
    let mut queues: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for worker in workers.iter().filter(|worker| worker.connected) {
        for workflow in &worker.workflows {
            let version = format!("{}@v{}", workflow.name, workflow.version);
            queues.entry(version).or_default().insert(&worker.queue);
        }
    }
    queues.retain(|_, queues| queues.len() > 1);
    queues
}

fn losses(version: &wire::VersionInfo) -> String {
    let counts = [
        ("dead letters", version.dead_letters),
        ("dropped", version.dropped),
    ];
    let parts = counts.map(|(what, count)| {
        if count > 0 {
            format!(", {what}: {count}")
        } else {
            String::new()
        }
    });
    parts.concat()
}

/// One row for each version. It has several only while partitions differ in which new runs get it.
fn rows(workflows: &[wire::WorkflowInfo]) -> Vec<Vec<String>> {
    let mut versions: BTreeMap<_, (wire::VersionInfo, Vec<String>)> = BTreeMap::new();
    for workflow in workflows {
        for version in &workflow.versions {
            let key = (
                &workflow.name,
                version.version,
                new_runs(workflow, version.version),
            );
            let (sum, partitions) = versions.entry(key).or_default();
            sum.open_runs += version.open_runs;
            sum.dead_letters += version.dead_letters;
            sum.dropped += version.dropped;
            sum.served |= version.served;
            sum.stranded |= version.stranded;
            partitions.push(workflow.partition.to_string());
        }
    }
    let is_paused = |name: &str| {
        let mut parts = workflows.iter().filter(|workflow| workflow.name == name);
        parts.any(|workflow| workflow.paused_since_unix_ms > 0)
    };
    let rows = versions
        .into_iter()
        .map(|((name, number, new_runs), (sum, partitions))| {
            let status = if is_paused(name) {
                terminal::marked(Mark::Paused, "paused")
            } else {
                status(&sum)
            };
            vec![
                format!("{name}@v{number}"),
                new_runs,
                sum.open_runs.to_string(),
                status + &losses(&sum),
                partitions.join(","),
            ]
        });
    rows.collect()
}

fn new_runs(workflow: &wire::WorkflowInfo, version: u32) -> String {
    if version == workflow.current {
        "default".to_owned()
    } else if version == workflow.ramp_version {
        format!("{}%", workflow.ramp_percent)
    } else {
        String::new()
    }
}

fn status(version: &wire::VersionInfo) -> String {
    match (version.served, version.stranded) {
        (_, true) => terminal::marked(Mark::NeedsAttention, "no worker"),
        (true, _) => terminal::marked(Mark::Done, "active"),
        (false, false) => terminal::marked(Mark::Waiting, "inactive"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_that_ends_the_ramp_of_another_version_says_how_to_restore_it() {
        let describe = |previous, ended| {
            let change = "New runs of order use v3".to_owned();
            describe_change("order", change, previous, ended)
        };
        let ramp = Some(Ramp {
            version: 2,
            percent: 10,
        });
        assert_eq!(describe(None, None), "New runs of order use v3");
        let set = "New runs of order use v3. Revert with: holdfast deploy set order@v1";
        assert_eq!(describe(Some(1), None), set);
        let ended = "New runs of order use v3, and the ramp of v2 has ended. Revert with:";
        let restore = "holdfast deploy set order@v2 --ramp 10%";
        assert_eq!(describe(None, ramp), format!("{ended} {restore}"));
        let both = format!("{ended} holdfast deploy set order@v1 && {restore}");
        assert_eq!(describe(Some(1), ramp), both);
    }

    #[test]
    fn a_version_is_shared_if_connected_workers_of_several_queues_have_it() {
        let worker = |queue: &str, workflow: &str, connected| wire::WorkerInfo {
            queue: queue.to_owned(),
            workflows: vec![wire::WorkflowRegistration {
                name: workflow.to_owned(),
                version: 1,
                ..Default::default()
            }],
            connected,
            ..Default::default()
        };
        let workers = [
            worker("shop", "order", true),
            worker("orders", "order", true),
            worker("shop", "refund", true),
            worker("shop", "refund", true),
            worker("orders", "refund", false),
        ];
        let shared: Vec<_> = shared_versions(&workers).into_iter().collect();
        let queues = BTreeSet::from(["orders", "shop"]);
        assert_eq!(shared, [("order@v1".to_owned(), queues)]);
    }
}
