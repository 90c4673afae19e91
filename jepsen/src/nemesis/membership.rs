//! Faults that change the members of the cluster: nodes are added, removed, replaced, or lose their data.
//!
//! A node that has lost or damaged its data is always replaced by one with a new id.

use std::fs;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use holdfast::wire as v1;

use super::process::{ENDED_BEFORE, ExitPermission, restart};
use super::spreading::spread_leaders;
use super::targets::{find_leader, random_follower, reserve_follower};
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::load::with_timeout;
use crate::records::FaultStatus::{Healed, Indeterminate, Installed, Skipped, Unrepaired};
use crate::run::{Injection, Leader, Member, Testbed};

/// A change of members copies data, and waits for a majority.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// If the answer to an addition was lost, it has been carried out after this time or never will be.
const ADDITION_TIME: Duration = Duration::from_secs(5);
/// Workers learn of a new member within this time. One that knows only nodes which are gone cannot find the cluster.
const KNOWN_TO_WORKERS_AFTER: Duration = Duration::from_secs(12);
/// How long a node that must refuse to serve is watched.
const REFUSAL_TIME: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const RETRY_DELAY: Duration = Duration::from_millis(500);

pub(super) const NO_LEADER: &str = "there is no leader";

pub(super) async fn transfer_leadership(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    dice: &mut Dice,
) {
    let Some(leader) = find_leader(testbed, dice, fault).await else {
        return;
    };
    let from = &leader.member;
    let mut others = testbed.members();
    others.retain(|member| member.id != from.id && member.process.is_running());
    if others.is_empty() {
        fault.record(&[&from.name], Skipped, "there is no other node");
        return;
    }
    let to = dice.pick(&others);
    let targets = [from.name.as_str(), to.name.as_str()];
    let t = monotonic_ns();
    if let Err(error) = request_transfer(&leader, to.id, TRANSFER_TIMEOUT).await {
        fault.record_at(t, &targets, Indeterminate, &error);
        return;
    }
    let group = leader.group;
    match wait_for_other_leader(testbed, group, from.id).await {
        Some(name) => {
            let note = format!("{name} leads group {group}");
            fault.record_at(t, &targets, Installed, &note);
            spread_leaders(testbed).await;
            fault.record(&targets, Healed, "");
        }
        None => fault.record_at(t, &targets, Indeterminate, "it is still the leader"),
    }
}

/// Requests that a leader hands its group over to another node.
pub(super) async fn request_transfer(
    leader: &Leader,
    to: u16,
    timeout: Duration,
) -> Result<(), String> {
    let request = v1::TransferLeaderRequest {
        partition: leader.group,
        to: u64::from(to),
        ..v1::TransferLeaderRequest::default()
    };
    let mut cluster = leader.member.client.cluster();
    let reply = with_timeout(timeout, cluster.transfer_leader(request)).await;
    reply.map(drop).map_err(message)
}

/// Waits until a group is led by another node than this one, and returns the name of the new leader.
async fn wait_for_other_leader(testbed: &Testbed, group: u32, than: u16) -> Option<String> {
    let deadline = Instant::now() + TRANSFER_TIMEOUT;
    while Instant::now() < deadline {
        if let Some(leader) = testbed.leader(group).await
            && leader.member.id != than
        {
            return Some(leader.member.name.clone());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    None
}

/// Adds a node, and then removes another one.
pub(super) async fn change(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let Some(leader) = find_leader(testbed, dice, fault).await else {
        return;
    };
    let new = match start_new_member(testbed).await {
        Ok(new) => new,
        Err(error) => {
            fault.record(&[], Skipped, &error);
            return;
        }
    };
    let t = monotonic_ns();
    if let Err(error) = add(&leader, &new).await {
        fault.record_at(t, &[&new.name], Indeterminate, &error);
        // The node may have been added although the request failed.
        tokio::time::sleep(ADDITION_TIME).await;
        if is_member(testbed, new.id).await {
            testbed.add_member(new);
        } else {
            let _ = new.process.kill9();
        }
        return;
    }
    testbed.add_member(Arc::clone(&new));
    fault.record_at(t, &[&new.name], Installed, "added");
    tokio::time::sleep(KNOWN_TO_WORKERS_AFTER).await;
    let Some(old) = old_follower(testbed, &new, dice).await else {
        fault.record(&[&new.name], Indeterminate, NO_LEADER);
        return;
    };
    let targets = [new.name.as_str(), old.name.as_str()];
    match remove(testbed, &old).await {
        Ok(true) => fault.record(&targets, Healed, "the old node was removed"),
        Ok(false) => fault.record(&[&new.name], Healed, "another fault has removed a node"),
        Err(error) => fault.record(&targets, Indeterminate, &error),
    }
}

/// A random follower that is older than the new member.
async fn old_follower(testbed: &Testbed, new: &Member, dice: &mut Dice) -> Option<Arc<Member>> {
    let follower = random_follower(testbed, dice).await?;
    if follower.id != new.id {
        return Some(follower);
    }
    let leader = testbed.leader(1).await.map(|leader| leader.member.id);
    let mut members = testbed.members().into_iter();
    let other = members.find(|member| member.id != new.id && Some(member.id) != leader);
    Some(other.unwrap_or(follower))
}

async fn add(leader: &Leader, new: &Member) -> Result<(), String> {
    let request = v1::AddNodeRequest {
        peer: new.peer(),
        ..v1::AddNodeRequest::default()
    };
    let mut cluster = leader.member.client.cluster();
    let reply = with_timeout(CHANGE_TIMEOUT, cluster.add(request)).await;
    reply.map(drop).map_err(message)
}

/// Removes a member from the cluster and stops its process. Returns `false` if too few would remain.
async fn remove(testbed: &Testbed, old: &Arc<Member>) -> Result<bool, String> {
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    loop {
        if testbed.members().len() <= usize::from(testbed.options.nodes) {
            return Ok(false);
        }
        let leader = testbed.leader(1).await.ok_or(NO_LEADER)?;
        let request = v1::RemoveNodeRequest {
            node: u64::from(old.id),
            ..v1::RemoveNodeRequest::default()
        };
        let mut cluster = leader.member.client.cluster();
        match with_timeout(CHANGE_TIMEOUT, cluster.remove(request)).await {
            Ok(_) => break,
            Err(status) if Instant::now() > deadline => return Err(message(status)),
            // An earlier attempt may have succeeded although its answer was lost.
            Err(_) if !is_member(testbed, old.id).await => break,
            Err(_) => tokio::time::sleep(RETRY_DELAY).await,
        }
    }
    stop_and_forget(testbed, old, None).await;
    Ok(true)
}

/// Whether a node is a member. Other faults may keep the cluster without a leader, who alone knows that. If none answers
/// in time, the node counts as one.
pub(super) async fn is_member(testbed: &Testbed, id: u16) -> bool {
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    while Instant::now() < deadline {
        if let Some(leader) = testbed.leader(1).await
            && let Ok(status) = leader.member.client.status(STATUS_TIMEOUT).await
        {
            return status.nodes.iter().any(|node| node.node == u64::from(id));
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    true
}

/// Stops a node that is no longer a member.
pub(super) async fn stop_and_forget(
    testbed: &Testbed,
    old: &Arc<Member>,
    replacement: Option<Arc<Member>>,
) {
    let _permission = ExitPermission::grant(old);
    // A node that hangs is left to `tear_down`. While strace holds it, a kill would block the whole harness.
    let _ = old.process.resume();
    let _ = old.process.terminate();
    let _ = old.process.wait_exit(STOP_TIMEOUT).await;
    testbed.remove_member(old.id, replacement);
}

async fn start_new_member(testbed: &Testbed) -> Result<Arc<Member>, String> {
    let new = testbed.start_member().map_err(|cause| cause.to_string())?;
    let live = testbed.wait_until_ok(&new, "/livez", CHANGE_TIMEOUT).await;
    live.map_err(|cause| cause.to_string())?;
    Ok(new)
}

/// Replaces a node that must not serve again, and records that the fault is repaired.
pub(super) async fn replace(testbed: &Testbed, fault: &Injection, old: &Arc<Member>) {
    match replace_with_new_member(testbed, old).await {
        Ok(Some(new)) => {
            let targets = [old.name.as_str(), new.name.as_str()];
            fault.record(&targets, Healed, "replaced by a node with a new id");
        }
        Ok(None) => fault.record(&[&old.name], Healed, "removed by another fault"),
        Err(error) => fault.record(&[&old.name], Unrepaired, &error),
    }
}

/// Returns the new member, or `None` if the fault `membership` has removed the old one first.
async fn replace_with_new_member(
    testbed: &Testbed,
    old: &Arc<Member>,
) -> Result<Option<Arc<Member>>, String> {
    let new = start_new_member(testbed).await?;
    let request = v1::ReplaceNodeRequest {
        old: u64::from(old.id),
        peer: new.peer(),
        ..v1::ReplaceNodeRequest::default()
    };
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    loop {
        match request_replacement(testbed, request.clone()).await {
            Ok(()) => break,
            Err(error) if Instant::now() > deadline => return Err(error),
            // An earlier attempt may have succeeded although its answer was lost.
            Err(_) if !is_member(testbed, old.id).await => break,
            Err(_) => tokio::time::sleep(RETRY_DELAY).await,
        }
    }
    let has_joined = is_member(testbed, new.id).await;
    if !has_joined {
        let _ = new.process.kill9(); // an error means that it has ended
    }
    let new = has_joined.then_some(new);
    stop_and_forget(testbed, old, new.clone()).await;
    Ok(new)
}

async fn request_replacement(
    testbed: &Testbed,
    request: v1::ReplaceNodeRequest,
) -> Result<(), String> {
    let leader = testbed.leader(1).await.ok_or(NO_LEADER)?;
    let mut cluster = leader.member.client.cluster();
    let reply = with_timeout(CHANGE_TIMEOUT, cluster.replace(request)).await;
    reply.map(drop).map_err(message)
}

fn message(status: tonic::Status) -> String {
    status.message().to_string()
}

/// Restarts a node under its old id but without its data. The cluster must not accept it.
pub(super) async fn wipe(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let Some((member, _reservation)) = reserve_follower(testbed, dice, fault).await else {
        return;
    };
    let targets = [member.name.as_str()];
    let _permission = ExitPermission::grant(&member);
    let t = monotonic_ns();
    if member.process.kill9().is_err() {
        fault.record(&targets, Skipped, ENDED_BEFORE);
        return;
    }
    if let Err(cause) = remove_contents(&member.data) {
        fault.record_at(t, &targets, Indeterminate, &cause.to_string());
        restart(testbed, fault, &member).await;
        return;
    }
    if let Err(cause) = member.restart() {
        fault.record_at(t, &targets, Indeterminate, &cause.to_string());
        return replace(testbed, fault, &member).await;
    }
    let note = "restarted under its old id without data";
    fault.record_at(t, &targets, Installed, note);
    if becomes_ready(&member, REFUSAL_TIME).await {
        testbed.report_violation(&format!(
            "the cluster accepted {} under its old id without its data",
            member.name
        ));
    }
    let _ = member.process.kill9();
    replace(testbed, fault, &member).await;
}

/// Whether a node becomes ready within this time. Returns early if its process ends.
pub(super) async fn becomes_ready(member: &Member, timeout: Duration) -> bool {
    let deadline = Instant::now() + timeout;
    while Instant::now() < deadline && member.process.is_running() {
        if member.answers_ok("/readyz").await {
            return true;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    false
}

/// Removes everything in a folder. The folder itself may be a mount point, and stays.
pub(crate) fn remove_contents(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            fs::remove_dir_all(path)?;
        } else {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Damages a file of a stopped node, and starts the node. It must refuse to start if it reads the damaged part.
pub(super) async fn damage_files(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let Some((member, _reservation)) = reserve_follower(testbed, dice, fault).await else {
        return;
    };
    let targets = [member.name.as_str()];
    let _permission = ExitPermission::grant(&member);
    let t = monotonic_ns();
    if member.process.kill9().is_err() {
        fault.record(&targets, Skipped, ENDED_BEFORE);
        return;
    }
    match damage_random_file(&member.data, dice) {
        Ok(Some(damage)) => fault.record_at(t, &targets, Installed, &damage),
        Ok(None) => fault.record_at(t, &targets, Indeterminate, "it has no files to damage"),
        Err(cause) => fault.record_at(t, &targets, Indeterminate, &cause.to_string()),
    }
    // A node that starts has not read the damaged part yet. The checkers judge what it answers until it is replaced.
    let _ = member.restart();
    let is_ready = becomes_ready(&member, REFUSAL_TIME).await;
    let reaction = if !member.process.is_running() {
        format!("it refused to start: {}", member.process.log_tail(2))
    } else if is_ready {
        "it serves, and has not read the damaged part".to_string()
    } else {
        "it is running, but not ready".to_string()
    };
    testbed.log(&format!("{} {}: {reaction}", fault.name(), member.name));
    let _ = member.process.kill9();
    replace(testbed, fault, &member).await;
}

/// Flips one bit of a random file, or cuts off its end. Returns a description of the damage, or `None` if there are no
/// files.
fn damage_random_file(data: &Path, dice: &mut Dice) -> io::Result<Option<String>> {
    let mut files = Vec::new();
    find_data_files(data, &mut files)?;
    files.sort();
    if files.is_empty() {
        return Ok(None);
    }
    let path = dice.pick(&files);
    let name = path.strip_prefix(data).unwrap_or(path).display();
    let length = fs::metadata(path)?.len();
    let offset = dice.below(length);
    let mut file = fs::File::options().read(true).write(true).open(path)?;
    if dice.chance(25) {
        file.set_len(offset)?;
        let damage = format!("{name}: truncated from {length} to {offset} bytes");
        return Ok(Some(damage));
    }
    let mut byte = [0];
    file.seek(SeekFrom::Start(offset))?;
    file.read_exact(&mut byte)?;
    file.seek(SeekFrom::Start(offset))?;
    file.write_all(&[byte[0] ^ (1 << dice.below(8))])?;
    file.sync_all()?;
    let damage = format!("{name}: a bit of byte {offset} of {length} flipped");
    Ok(Some(damage))
}

/// Finds all files with data. The text logs and lock files of the database are none.
fn find_data_files(folder: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type()?.is_dir() {
            find_data_files(&entry.path(), files)?;
        } else if !name.starts_with("LOG") && name != "LOCK" && entry.metadata()?.len() > 0 {
            files.push(entry.path());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_flips_one_bit_or_truncates_one_file_and_names_it() {
        for seed in 0..50 {
            let folder = tempfile::tempdir().unwrap();
            fs::create_dir(folder.path().join("log")).unwrap();
            let path = folder.path().join("log/000012.log");
            fs::write(&path, [7; 100]).unwrap();
            fs::write(folder.path().join("log/LOG"), "text").unwrap();
            let damage = damage_random_file(folder.path(), &mut Dice::new(seed));
            let damage = damage.unwrap().unwrap();
            assert!(damage.contains("000012.log"), "{damage}");
            let bytes = fs::read(&path).unwrap();
            let changed = bytes.iter().filter(|byte| **byte != 7).count();
            assert!((bytes.len() == 100 && changed == 1) || (bytes.len() < 100 && changed == 0));
            assert_eq!(fs::read(folder.path().join("log/LOG")).unwrap(), b"text");
        }
        let empty = tempfile::tempdir().unwrap();
        let damage = damage_random_file(empty.path(), &mut Dice::new(1));
        assert_eq!(damage.unwrap(), None);
    }
}
