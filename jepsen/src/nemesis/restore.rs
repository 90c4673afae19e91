//! A drill for the loss of all nodes: a backup is made under load, and another cluster is restored from it.
//!
//! The cluster of the test run continues. The checkers compare both clusters: the restored one may lack only what
//! happened after the position of the backup, and it has to list the steps that this cluster executes again.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use holdfast::wire as v1;
use holdfast_local::cluster::{Cluster, ClusterSpec};
use serde_json::Value;
use tokio::process::Command;
use tokio::time::timeout;

use crate::clock::monotonic_ns;
use crate::load::{NodeClient, status_name, with_timeout};
use crate::records::FaultStatus::{Healed, Indeterminate, Installed};
use crate::records::{RESTORED, RestoredBackup, Work};
use crate::run::{Injection, Testbed};

/// A backup waits for a quorum, which other faults may prevent.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(60);
const RESTORE_TIMEOUT: Duration = Duration::from_secs(60);
const START_TIMEOUT: Duration = Duration::from_secs(60);
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const PAGE_SIZE: u32 = 500;

pub(super) async fn drill(testbed: &Arc<Testbed>, fault: &Injection) {
    let t = monotonic_ns();
    let place = testbed.store.path("backups");
    let made = match back_up(testbed, &place).await {
        Ok(made) => made,
        Err(error) => return fault.record_at(t, &[], Indeterminate, &error),
    };
    fault.record_at(t, &[], Installed, &format!("backup {}", made.backup));
    let folder = testbed.store.path(&format!("restored-{}", made.backup));
    let restored = restore(testbed, &place, &folder, &made.backup).await;
    let _ = std::fs::remove_dir_all(&folder); // a later drill has a folder of its own
    match restored {
        Ok(restored) => {
            let note = format!("{} runs restored", restored.runs.len());
            let line = RestoredBackup {
                t,
                runs: restored.runs,
                steps: Some(restored.steps),
                ..made
            };
            let file = testbed.store.json_lines(RESTORED);
            if let Err(cause) = file.and_then(|file| file.append(&line)) {
                testbed.log(&format!("{RESTORED} cannot be written: {cause}"));
            }
            fault.record(&[], Healed, &note);
        }
        Err(error) => {
            testbed.report_violation(&format!(
                "backup {} cannot be restored: {error}",
                made.backup
            ));
            fault.record(&[], Indeterminate, &error);
        }
    }
}

/// Executes `holdfast` and returns what it printed.
pub(crate) async fn holdfast(
    testbed: &Testbed,
    args: &[&str],
    within: Duration,
) -> Result<String, String> {
    let mut command = Command::new(&testbed.options.holdfast);
    let output = command.args(args).kill_on_drop(true).output();
    let output = timeout(within, output).await;
    let output = output.map_err(|_| format!("`holdfast {}` took too long", args.join(" ")))?;
    let output = output.map_err(|cause| cause.to_string())?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    Err(String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Makes a backup. Returns it without its runs and steps.
async fn back_up(testbed: &Testbed, place: &Path) -> Result<RestoredBackup, String> {
    let members = testbed.members();
    let endpoints: Vec<String> = members.iter().map(|member| member.direct_api()).collect();
    let (endpoints, place) = (endpoints.join(","), place.display().to_string());
    let create = [
        "backup",
        "create",
        "--to",
        &place,
        "-o",
        "id",
        "--endpoints",
        &endpoints,
    ];
    let id = holdfast(testbed, &create, BACKUP_TIMEOUT).await?;
    let list = ["backup", "list", "--from", &place, "-o", "json"];
    let list = holdfast(testbed, &list, BACKUP_TIMEOUT).await?;
    let list: Vec<Value> = serde_json::from_str(&list).map_err(|cause| cause.to_string())?;
    let mut backups = list.iter();
    let made = backups.find(|backup| backup["id"] == id.trim());
    let made = made.ok_or_else(|| format!("backup {} is not listed", id.trim()))?;
    let positions = made["positions"].as_array().into_iter().flatten();
    let positions = positions.filter_map(|position| {
        let group = u32::try_from(position["partition"].as_u64()?).ok()?;
        Some((group, position["index"].as_u64()?))
    });
    Ok(RestoredBackup {
        t: 0,
        backup: id.trim().to_owned(),
        positions: positions.collect(),
        runs: Vec::new(),
        steps: None,
    })
}

struct Restored {
    /// Each run with its generation and its status.
    runs: Vec<(String, u32, String)>,
    /// The steps and undos that may run again.
    steps: Vec<Work>,
}

/// Restores a cluster of one node.
async fn restore(
    testbed: &Testbed,
    place: &Path,
    folder: &Path,
    backup: &str,
) -> Result<Restored, String> {
    let (from, data) = (
        place.display().to_string(),
        folder.join("n1").display().to_string(),
    );
    let restore = [
        "restore", "--from", &from, "--data", &data, "--backup", backup,
    ];
    holdfast(testbed, &restore, RESTORE_TIMEOUT).await?;
    let spec = ClusterSpec::new(&testbed.options.holdfast, folder);
    let cluster = Cluster::start(spec.nodes(1));
    let cluster = cluster.map_err(|cause| cause.to_string())?;
    let live = cluster.wait_live(START_TIMEOUT).await;
    live.map_err(|cause| cause.to_string())?;
    let address = format!("127.0.0.1:{}", cluster.ports(1).api);
    let init = [
        "cluster",
        "init",
        "--from-restore",
        "--yes",
        "-o",
        "json",
        "--endpoints",
        &address,
    ];
    let steps = parse_steps(&holdfast(testbed, &init, START_TIMEOUT).await?)?;
    let leader = cluster.wait_leader(START_TIMEOUT).await;
    leader.map_err(|cause| cause.to_string())?;
    let runs = list_runs(&address).await?;
    Ok(Restored { runs, steps })
}

/// Reads the steps that `holdfast cluster init --from-restore` lists. Without any, it prints no list.
fn parse_steps(printed: &str) -> Result<Vec<Work>, String> {
    if printed.trim().is_empty() {
        return Ok(Vec::new());
    }
    let listed: Vec<Value> = serde_json::from_str(printed).map_err(|cause| cause.to_string())?;
    let work = |step: &Value| {
        let run = step["run_id"].as_str()?.to_owned();
        let entry = u32::try_from(step["entry"].as_u64()?).ok()?;
        Some(match &step["undoes"] {
            Value::Null => Work::Step { run, entry },
            _ => Work::Undo { run, entry },
        })
    };
    let steps = listed.iter().map(work).collect::<Option<Vec<Work>>>();
    steps.ok_or_else(|| format!("the list of steps has an unknown form: {printed}"))
}

async fn list_runs(address: &str) -> Result<Vec<(String, u32, String)>, String> {
    let mut client = NodeClient::new(address)?.runs();
    let mut request = v1::ListRequest {
        page_size: PAGE_SIZE,
        stale: true,
        ..Default::default()
    };
    let mut runs = Vec::new();
    loop {
        let page = with_timeout(CALL_TIMEOUT, client.list(request.clone())).await;
        let page = page.map_err(|status| status.message().to_owned())?;
        let found = page.runs.iter();
        runs.extend(found.map(|run| {
            let status = status_name(run.status());
            (run.run_id.clone(), run.generation, status)
        }));
        if page.next_page_token.is_empty() {
            return Ok(runs);
        }
        request.page_token = page.next_page_token;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_steps_and_undos_are_told_apart() {
        let printed = r#"[{"run_id":"r-1","entry":3,"undoes":null},{"run_id":"r-2","entry":4,"undoes":"act"}]"#;
        let step = Work::Step {
            run: "r-1".into(),
            entry: 3,
        };
        let undo = Work::Undo {
            run: "r-2".into(),
            entry: 4,
        };
        assert_eq!(parse_steps(printed), Ok(vec![step, undo]));
        assert_eq!(parse_steps(""), Ok(Vec::new()));
        assert!(parse_steps("[{}]").is_err());
    }
}
