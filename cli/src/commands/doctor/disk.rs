//! `holdfast doctor disk`: checks the data folder of a stopped node, and changes nothing in it.

use std::{
    fmt::Display,
    io::{BufRead, ErrorKind},
    path::{Path, PathBuf},
};

use holdfast_cli_lib::output::{self, Exit, Failure, Format};
use holdfast_node::storage::folder_check::{self, FolderReport, GroupReport, Stage};
use serde::Serialize;

/// Check the data folder of a stopped node
#[derive(clap::Args)]
#[command(
    after_help = "Examples:\n  holdfast doctor disk --node-id 1 /var/lib/holdfast\n  holdfast doctor disk --node-id 1 /var/lib/holdfast -o json"
)]
pub struct Disk {
    /// Id of the node
    #[arg(long)]
    node_id: u64,
    /// Data folders
    #[arg(required_unless_present = "stdin")]
    folders: Vec<PathBuf>,
    /// For tests: read folders from standard input, open each as a start of the node would, and answer with JSON
    #[arg(long, hide = true)]
    stdin: bool,
}

#[derive(Serialize)]
struct Report {
    folder: String,
    /// Where a start would fail: `log`, `state`, or `reading`.
    #[serde(skip_serializing_if = "Option::is_none")]
    refused_at: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    refused: Option<String>,
    #[serde(flatten)]
    contents: Option<Contents>,
}

#[derive(Serialize)]
struct Contents {
    node: u64,
    cluster: Option<String>,
    synced: u64,
    recovered: u64,
    groups: Vec<Group>,
}

#[derive(Serialize)]
struct Group {
    group: u32,
    purged: Option<u64>,
    last: Option<u64>,
    term: Option<u64>,
    vote: Option<(u64, u64, bool)>,
    committed: Option<u64>,
    entries: Vec<(u64, u32)>,
    applied: Option<u64>,
    digest: String,
    rows: u64,
    rows_digest: String,
}

impl Disk {
    pub fn call(self, format: Format) -> Result<(), Failure> {
        if self.stdin {
            for folder in std::io::stdin().lock().lines() {
                let folder = PathBuf::from(folder?);
                let found = folder_check::check_as_at_start(&folder, self.node_id);
                output::print_item(Format::Jsonl, "", &describe(&folder, found));
            }
            return Ok(());
        }
        let mut is_intact = true;
        for folder in &self.folders {
            let shown = folder.display();
            match folder.join("WATERMARK").try_exists() {
                Ok(true) => {}
                Err(cause) if cause.kind() == ErrorKind::PermissionDenied => {
                    return Err(Failure::error(format!(
                        "reading {shown}: {cause}; call this as the user of the node or as root"
                    )));
                }
                Ok(false) | Err(_) => {
                    let message = format!(
                        "{shown} is not the data folder of a node, since it has no file WATERMARK"
                    );
                    return Err(Failure::usage(message));
                }
            }
            let report = describe(folder, folder_check::check(folder, self.node_id));
            is_intact &= report.refused.is_none();
            match format {
                Format::Table => print(&report),
                Format::Json | Format::Jsonl | Format::Id => {
                    output::print_item(format, &report.folder, &report);
                }
            }
        }
        if is_intact {
            Ok(())
        } else {
            Err(Failure::new(Exit::Error, ""))
        }
    }
}

fn describe(folder: &Path, found: Result<FolderReport, (Stage, impl Display)>) -> Report {
    let name = folder.display().to_string();
    match found {
        Ok(found) => Report {
            folder: name,
            refused_at: None,
            refused: None,
            contents: Some(contents(&found)),
        },
        Err((stage, fault)) => Report {
            folder: name,
            refused_at: Some(match stage {
                Stage::OpeningLog => "log",
                Stage::OpeningState => "state",
                Stage::Reading => "reading",
            }),
            refused: Some(fault.to_string()),
            contents: None,
        },
    }
}

fn contents(found: &FolderReport) -> Contents {
    let reservation = found.reservation.as_ref();
    Contents {
        node: found.ident.node.0,
        cluster: reservation.map(|reservation| reservation.cluster_id.clone()),
        synced: found.synced,
        recovered: found.recovered,
        groups: found.groups.iter().map(group).collect(),
    }
}

fn group(found: &GroupReport) -> Group {
    Group {
        group: found.group.0,
        purged: found.purged.map(|id| id.index),
        last: found.last.map(|id| id.index),
        term: found.last.map(|id| id.term),
        vote: found
            .vote
            .map(|vote| (vote.term, vote.node.0, vote.committed)),
        committed: found.committed.map(|id| id.index),
        entries: found.entries.clone(),
        applied: found.applied.map(|id| id.index),
        digest: format!("{:032x}", found.digest),
        rows: found.rows,
        rows_digest: format!("{:032x}", found.rows_digest),
    }
}

fn print(report: &Report) {
    let folder = &report.folder;
    if let Some(refused) = &report.refused {
        output::print(format!("{folder}: {refused}"));
    }
    let found = report.contents.as_ref();
    if found.is_some_and(|found| found.groups.is_empty()) {
        output::print(format!(
            "{folder} is intact, and its node belongs to no cluster yet"
        ));
    }
    let index = |index: Option<u64>| index.map_or_else(|| "none".to_owned(), |n| n.to_string());
    for group in found.iter().flat_map(|found| &found.groups) {
        output::print(format!(
            "{folder}: partition {} is intact: {} log entries up to {}, {} rows up to entry {}",
            group.group,
            group.entries.len(),
            index(group.last),
            group.rows,
            index(group.applied)
        ));
    }
}
