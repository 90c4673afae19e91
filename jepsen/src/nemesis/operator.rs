//! Mistakes of operators: restored copies, needless recoveries, removals of too many nodes, and settings that differ.
//!
//! Each of them hits one node, and waits until no other fault could disturb the other nodes.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use holdfast::wire as v1;

use super::fault_client::FaultClient;
use super::membership::{
    NO_LEADER, becomes_ready, is_member, remove_contents, replace, request_transfer,
    stop_and_forget,
};
use super::process::{
    ENDED_BEFORE, ExitPermission, RETENTION, has_env, restart, restart_with_original_settings, stop,
};
use super::restore::holdfast;
use super::targets::random_follower;
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::load::{ApiClient, Clients, PLAY, with_timeout};
use crate::records::FaultStatus::{Healed, Indeterminate, Installed, Skipped};
use crate::run::{Injection, Leader, Member, Reservation, SetupError, Testbed};

const RESERVE_INTERVAL: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// A restarted node catches up, and acknowledges new entries, within this time.
const ACKNOWLEDGE_TIMEOUT: Duration = Duration::from_secs(20);
/// A node queries its peers before it refuses. This is long enough for a debug build on a busy machine.
const REFUSE_TIMEOUT: Duration = Duration::from_secs(30);
const RECOVER_TIMEOUT: Duration = Duration::from_secs(30);
const READY_TIMEOUT: Duration = Duration::from_secs(5);
/// A node notes once a second that its cluster works.
const WORKING_TIME: Duration = Duration::from_secs(2);
/// How long a node that must not serve is watched.
const REFUSAL_TIME: Duration = Duration::from_secs(4);
/// A node waits for the others, which try the folder.
const SETTING_TIMEOUT: Duration = Duration::from_secs(30);
const REMOVE_TIMEOUT: Duration = Duration::from_secs(10);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
/// A leader checks once a second whether the retention of runs has passed.
const LEADER_TIME: Duration = Duration::from_secs(3);
/// The other nodes keep runs for days.
const SHORT_RETENTION: &str = "1s";

/// Reserves a random follower as soon as no other fault prevents that.
async fn wait_for_follower(
    testbed: &Arc<Testbed>,
    dice: &mut Dice,
    fault: &Injection,
) -> Option<(Arc<Member>, Reservation)> {
    let has_majority_without_one = testbed.members().len() > 2;
    while has_majority_without_one && testbed.is_fault_phase() {
        if let Some(member) = random_follower(testbed, dice).await
            && let Some(reservation) = testbed.reserve(&[member.id])
        {
            return Some((member, reservation));
        }
        testbed.sleep_in_fault_phase(RESERVE_INTERVAL).await;
    }
    fault.record(&[], Skipped, "too few other nodes are healthy");
    None
}

/// Copies the data of a node, lets the node acknowledge more entries, and then starts it with the copy. It must refuse
/// to start.
pub(super) async fn restore_copy(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let Some((member, _reservation)) = wait_for_follower(testbed, dice, fault).await else {
        return;
    };
    let targets = [member.name.as_str()];
    let _permission = ExitPermission::grant(&member);
    let copy = member.data.with_extension("copy");
    let t = monotonic_ns();
    let prepared = async {
        stop(&member.process).await?;
        copy_folder(&member.data, &copy).await?;
        let leader = acknowledge_more(testbed, &member).await?;
        stop(&member.process).await?;
        Ok::<Leader, String>(leader)
    };
    let leader = match prepared.await {
        Ok(leader) => leader,
        Err(error) => {
            fault.record_at(t, &targets, Indeterminate, &error);
            drop(fs::remove_dir_all(&copy)); // it may not exist
            restart(testbed, fault, &member).await;
            return;
        }
    };
    let (status, note) = match start_with_copy(testbed, &member, &copy, &leader).await {
        Ok(note) => (Installed, note),
        Err(error) => (Indeterminate, error),
    };
    fault.record_at(t, &targets, status, &note);
    let _ = member.process.kill9(); // it has ended already if it refused
    if let Err(cause) = remove_contents(&member.data) {
        testbed.log(&format!("{}: {cause}", member.name));
    }
    replace(testbed, fault, &member).await;
}

/// Lets the cluster make backups in a folder that each node has for itself. They would be lost with their machine.
pub(super) async fn back_up_to_own_folders(testbed: &Arc<Testbed>, fault: &Injection) {
    let members = testbed.members();
    let ids: Vec<u16> = members.iter().map(|member| member.id).collect();
    // Nodes that do not answer are asked later, so the setting may be accepted without them.
    let reservation = testbed.reserve_alone(&ids).filter(|_| members.len() > 1);
    let Some(_reservation) = reservation else {
        let reason = "another fault is active, or there is only one node";
        return fault.record(&[], Skipped, reason);
    };
    let endpoints: Vec<String> = members.iter().map(|member| member.direct_api()).collect();
    let endpoints = endpoints.join(",");
    let set = async |setting: &str| {
        let args = ["cluster", "set", setting, "--endpoints", &endpoints];
        holdfast(testbed, &args, SETTING_TIMEOUT).await
    };
    for member in &members {
        let ready = testbed
            .wait_until_ok(member, "/readyz", ACKNOWLEDGE_TIMEOUT)
            .await;
        let created = fs::create_dir_all(member.own_folder.join("backups"));
        if let Err(error) = ready
            .map_err(|cause| cause.to_string())
            .and(created.map_err(|cause| cause.to_string()))
        {
            return fault.record(&[], Indeterminate, &error);
        }
    }
    match set("backup.to=/proc/self/cwd/backups").await {
        Err(error) if error.contains("a folder of its own there") => {
            fault.record(&[], Installed, "refused");
            fault.record(&[], Healed, "");
        }
        Err(error) => fault.record(&[], Indeterminate, &error),
        Ok(_) => {
            testbed.report_violation("backups go to folders that the nodes do not share");
            let reset = set("backup.to=").await;
            let (status, note) =
                reset.map_or_else(|error| (Indeterminate, error), |_| (Healed, String::new()));
            fault.record(&[], status, &note);
        }
    }
}

/// Lets a node continue alone although the others work. It must not serve, because they continue the cluster.
pub(super) async fn recover_needlessly(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let Some((member, _reservation)) = wait_for_follower(testbed, dice, fault).await else {
        return;
    };
    let targets = [member.name.as_str()];
    if wait_until_cluster_has_worked(testbed).await.is_err() {
        return fault.record(&targets, Skipped, "a node is not ready");
    }
    let _permission = ExitPermission::grant(&member);
    let t = monotonic_ns();
    let leader = testbed.leader(1).await;
    let recovered = async {
        stop(&member.process).await?;
        recover(testbed, &member).await?;
        member.restart().map_err(|cause| cause.to_string())
    };
    let recovered = recovered.await;
    let is_ready = recovered.is_ok() && becomes_ready(&member, REFUSAL_TIME).await;
    let leader_after = testbed.leader(1).await;
    let is_stable = leader
        .zip(leader_after)
        .is_some_and(|(before, after)| is_same_leader(&before, &after));
    let (status, note) = match recovered {
        Err(error) => (Indeterminate, error),
        Ok(()) if !is_stable => (Indeterminate, "the leader changed meanwhile".to_owned()),
        Ok(()) => (Installed, "recovered while the others worked".to_owned()),
    };
    fault.record_at(t, &targets, status, &note);
    if is_ready && is_stable {
        testbed.report_violation(&format!(
            "{} serves as a second cluster beside the others",
            member.name
        ));
    }
    let _ = member.process.kill9();
    if let Err(cause) = remove_contents(&member.data) {
        testbed.log(&format!("{}: {cause}", member.name));
    }
    replace(testbed, fault, &member).await;
}

/// Restarted nodes name their last leader before they work again. A node that is recovered in that time rightly
/// continues the cluster, so its replacement would delete what it has acknowledged.
async fn wait_until_cluster_has_worked(testbed: &Testbed) -> Result<(), SetupError> {
    for member in testbed.members() {
        testbed
            .wait_until_ok(&member, "/readyz", READY_TIMEOUT)
            .await?;
    }
    tokio::time::sleep(WORKING_TIME).await;
    Ok(())
}

/// Calls `holdfast recover` for a stopped node, and names the addresses at which the others accept connections.
pub(crate) async fn recover(testbed: &Testbed, member: &Member) -> Result<(), String> {
    let data = member.data.display().to_string();
    let peers: Vec<String> = testbed.members().iter().map(|other| other.peer()).collect();
    let mut args = vec!["recover", "--data", &data, "--accept-loss"];
    for peer in &peers {
        args.extend(["--ignore-address", peer]);
    }
    holdfast(testbed, &args, RECOVER_TIMEOUT).await.map(drop)
}

/// Restarts a node, and waits until it has applied more than was committed before. Returns the leader of that time.
async fn acknowledge_more(testbed: &Testbed, member: &Member) -> Result<Leader, String> {
    let leader = testbed.leader(1).await.ok_or(NO_LEADER)?;
    let committed = last_committed(&leader.member).await;
    let committed = committed.ok_or("the leader does not report its last committed entry")?;
    let restarted = testbed.restart_member(member).await;
    restarted.map_err(|cause| cause.to_string())?;
    let deadline = Instant::now() + ACKNOWLEDGE_TIMEOUT;
    while Instant::now() < deadline {
        let status = member.client.status(STATUS_TIMEOUT).await;
        let groups = status.map_or_default(|status| status.groups);
        if groups.iter().any(|g| g.group == 1 && g.applied > committed) {
            return Ok(leader);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(format!("it applied nothing after entry {committed}"))
}

/// The index of the last committed entry of the first group, as far as a node knows.
async fn last_committed(member: &Member) -> Option<u64> {
    let groups = member.client.status(STATUS_TIMEOUT).await.ok()?.groups;
    let group = groups.iter().find(|group| group.group == 1)?;
    Some(group.committed.max(group.applied))
}

/// Starts a node with the older copy of its data. Returns how it reacted, or why that proves nothing. `leader` is the
/// one to which the node acknowledged more than the copy has.
async fn start_with_copy(
    testbed: &Testbed,
    member: &Member,
    copy: &Path,
    leader: &Leader,
) -> Result<String, String> {
    const RESTORED: &str = "an older copy of its data was restored";
    let name = &member.name;
    remove_contents(&member.data).map_err(|cause| cause.to_string())?;
    copy_folder(copy, &member.data).await?;
    fs::remove_dir_all(copy).map_err(|cause| cause.to_string())?;
    member.restart().map_err(|cause| cause.to_string())?;
    let is_ready = becomes_ready(member, REFUSE_TIMEOUT).await;
    let leader_after = testbed.leader(1).await;
    if is_ready {
        // Only nodes that are up can tell this one what it has acknowledged. If the leader changed, they may have been
        // down.
        if !leader_after.is_some_and(|after| is_same_leader(leader, &after)) {
            return Err(format!(
                "{RESTORED}, but the leader changed in the meantime"
            ));
        }
        testbed.report_violation(&format!(
            "{name} serves with older data than it had acknowledged"
        ));
        return Ok(format!("{RESTORED}, and the node serves"));
    }
    if member.process.is_running() {
        return Err(format!(
            "{RESTORED}, and the node is running, but not ready"
        ));
    }
    let log = member.process.log_tail(20);
    if !log.contains("HF6003") {
        testbed.report_violation(&format!(
            "{name} ended with older data than it had acknowledged, but not with HF6003:\n{log}"
        ));
    }
    Ok(format!("{RESTORED}, and the node refused to start"))
}

fn is_same_leader(before: &Leader, after: &Leader) -> bool {
    (before.member.id, before.term) == (after.member.id, after.term)
}

/// Copies a folder on a thread where that does not block the clients of this test run.
async fn copy_folder(from: &Path, to: &Path) -> Result<(), String> {
    let (from, to) = (from.to_owned(), to.to_owned());
    let copied = tokio::task::spawn_blocking(move || copy_contents(&from, &to)).await;
    let copied = copied.unwrap_or_else(|panic| Err(panic.into()));
    copied.map_err(|cause| format!("the data folder cannot be copied: {cause}"))
}

/// Copies everything in a folder into another one, which may exist.
fn copy_contents(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_contents(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// Kills a node and requests the removal of a live one. The cluster must refuse that, or continue to accept writes.
pub(super) async fn remove_while_down(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    clients: &Arc<Clients>,
    dice: &mut Dice,
) {
    let Some((dead, _reservation)) = wait_for_follower(testbed, dice, fault).await else {
        return;
    };
    let Some(leader) = testbed.leader(1).await else {
        fault.record(&[], Skipped, NO_LEADER);
        return;
    };
    let mut others = testbed.members();
    others.retain(|member| member.id != dead.id && member.id != leader.member.id);
    if others.is_empty() {
        fault.record(&[], Skipped, "there is no other node to remove");
        return;
    }
    let live = dice.pick(&others);
    let targets = [dead.name.as_str()];
    let t = monotonic_ns();
    if dead.process.kill9().is_err() {
        fault.record(&targets, Skipped, ENDED_BEFORE);
        return;
    }
    let refusal = request_removal(&leader, live).await.err();
    let is_removed = refusal.is_none() || !is_member(testbed, live.id).await;
    let (status, result) = match refusal {
        Some(error) if !is_removed && error.contains("would have to answer") => (Installed, error),
        // The request failed for another reason, for example because the leader has changed.
        Some(error) if !is_removed => (Indeterminate, error),
        _ => (Installed, "accepted".to_owned()),
    };
    let note = format!("kill -9; removal of {}: {result}", live.name);
    fault.record_at(t, &targets, status, &note);
    if is_removed {
        stop_and_forget(testbed, live, None).await;
    }
    if !accepts_writes(testbed, clients).await {
        testbed.report_violation(&format!(
            "the cluster accepts no writes after the removal of {} was requested while {} was down ({result})",
            live.name, dead.name
        ));
    }
    restart(testbed, fault, &dead).await;
}

async fn request_removal(leader: &Leader, live: &Member) -> Result<(), String> {
    let request = v1::RemoveNodeRequest {
        node: u64::from(live.id),
        within_ms: u64::try_from(REMOVE_TIMEOUT.as_millis()).unwrap_or_default(),
        ..v1::RemoveNodeRequest::default()
    };
    let mut cluster = leader.member.client.cluster();
    let removed = with_timeout(REMOVE_TIMEOUT * 2, cluster.remove(request));
    let removed = removed.await.map(drop);
    removed.map_err(|status| status.message().to_owned())
}

/// Whether the cluster starts a new run.
async fn accepts_writes(testbed: &Testbed, clients: &Arc<Clients>) -> bool {
    let api = Arc::new(ApiClient::default());
    let mut client = FaultClient::new(clients, &api, "written");
    match &testbed.options.user_workflow {
        None => client.start_program(PLAY.name(), Vec::new()).await,
        Some((workflow, input)) => {
            let call = client.start_call(workflow);
            client
                .call_until_answered(&call, Some(input))
                .await
                .is_some()
        }
    }
}

/// Restarts a node with a short retention, and makes it the leader. No run that was acknowledged may disappear.
pub(super) async fn change_setting(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let Some((member, _reservation)) = wait_for_follower(testbed, dice, fault).await else {
        return;
    };
    let targets = [member.name.as_str()];
    let t = monotonic_ns();
    for name in RETENTION {
        member.process.set_env(name, Some(SHORT_RETENTION));
    }
    if let Err(error) = stop(&member.process).await {
        testbed.log(&format!("{}: {error}", member.name));
    }
    let restarted = testbed.restart_member(&member).await;
    let has_setting = |name: &&str| has_env(&member.process, name, SHORT_RETENTION);
    let (status, note) = match restarted {
        Ok(()) if RETENTION.iter().all(has_setting) => {
            let role = if make_leader(testbed, &member).await {
                "is the leader"
            } else {
                "is a follower"
            };
            let note = format!("restarted with retention.completed={SHORT_RETENTION}, and {role}");
            (Installed, note)
        }
        Ok(()) => (Indeterminate, "the process lacks the setting".to_owned()),
        Err(cause) => (Indeterminate, cause.to_string()),
    };
    fault.record_at(t, &targets, status, &note);
    testbed.sleep_in_fault_phase(LEADER_TIME).await;
    restart_with_original_settings(testbed, fault, &member).await;
}

/// Hands leadership of the first group to a node. Returns whether that succeeded.
pub(super) async fn make_leader(testbed: &Testbed, member: &Member) -> bool {
    let deadline = Instant::now() + TRANSFER_TIMEOUT;
    while Instant::now() < deadline {
        if let Some(leader) = testbed.leader(1).await {
            if leader.member.id == member.id {
                return true;
            }
            // A node that was just restarted may lag behind, and then the request has to be repeated.
            let _ = request_transfer(&leader, member.id, STATUS_TIMEOUT).await;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restored_copy_has_the_files_of_the_time_when_it_was_made() {
        let root = tempfile::tempdir().unwrap();
        let (data, copy) = (root.path().join("n1"), root.path().join("n1.copy"));
        fs::create_dir_all(data.join("log")).unwrap();
        fs::write(data.join("log/000012.log"), "one").unwrap();
        fs::write(data.join("WATERMARK"), "1").unwrap();
        copy_contents(&data, &copy).unwrap();
        fs::write(data.join("log/000012.log"), "one two").unwrap();
        fs::write(data.join("log/000013.log"), "three").unwrap();

        remove_contents(&data).unwrap();
        copy_contents(&copy, &data).unwrap();
        let read = |name: &str| fs::read_to_string(data.join(name)).ok();
        assert_eq!(read("log/000012.log").as_deref(), Some("one"));
        assert_eq!(read("WATERMARK").as_deref(), Some("1"));
        assert_eq!(read("log/000013.log"), None);
    }
}
