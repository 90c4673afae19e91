//! Faults on the disk of a node: full, failing and slow.
//!
//! Only a file system of the node's own is filled, and only system calls of the node's process are changed. A node
//! whose sync has failed must end.

use std::fs;
use std::io::{self, Write as _};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use rustix::fs::statvfs;

use super::hangs;
use super::process::{ExitPermission, restart};
use super::targets::{reserve, reserve_node};
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::records::FaultStatus::{Healed, Indeterminate, Installed, Skipped, Unrepaired};
use crate::run::{Injection, Testbed};
use holdfast_local::cluster::{Hindrance, Strace};

/// How often a node whose disk fails is a leader.
const LEADER_PERCENT: u64 = 50;
/// The time for which a disk is full or slow, in milliseconds.
const FAULT_TIME_MS: (u64, u64) = (2000, 8000);
/// What remains free on a full disk. It is less than a node wants, but enough for the file system to work.
const FREE_PERCENT: u64 = 2;
const CHUNK_BYTES: u64 = 1 << 20;
/// A node under load syncs many times a second, so it ends soon.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// A process that is ending needs this time at most.
const EXIT_TIME: Duration = Duration::from_millis(500);

pub(super) fn has_strace() -> bool {
    let output = Command::new("strace").arg("-V").output();
    output.is_ok_and(|output| output.status.success())
}

fn random_time(dice: &mut Dice) -> Duration {
    Duration::from_millis(dice.between(FAULT_TIME_MS.0, FAULT_TIME_MS.1))
}

pub(super) async fn fill(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let mut members = testbed.members();
    members.retain(|member| member.has_small_disk);
    if members.is_empty() {
        fault.record(&[], Skipped, "no node has a small disk of its own");
        return;
    }
    let member = dice.pick(&members);
    let Some(_reservation) = reserve(testbed, fault, member) else {
        return;
    };
    let targets = [member.name.as_str()];
    let _permission = ExitPermission::grant(member);
    let filler = member.data.join("filler");
    let (disk, file) = (member.data.clone(), filler.clone());
    let t = monotonic_ns();
    // Writing may take seconds, and must not block the clients of this test run.
    let filled = tokio::task::spawn_blocking(move || fill_disk(&disk, &file)).await;
    match filled.unwrap_or_else(|panic| Err(panic.into())) {
        Ok(free) => fault.record_at(t, &targets, Installed, &format!("{free} % free")),
        Err(cause) => fault.record_at(t, &targets, Indeterminate, &cause.to_string()),
    }
    let time = random_time(dice);
    testbed.sleep_in_fault_phase(time).await;
    let removed = fs::remove_file(&filler);
    if !member.process.is_running() {
        restart(testbed, fault, member).await;
        return;
    }
    match removed {
        Ok(()) => fault.record(&targets, Healed, "space freed"),
        Err(cause) => fault.record(&targets, Unrepaired, &cause.to_string()),
    }
}

/// Fills a disk with a file, and returns how many percent remain free.
fn fill_disk(disk: &Path, file: &Path) -> io::Result<u64> {
    let before = statvfs(disk)?;
    let keep = before.f_blocks * FREE_PERCENT / 100;
    let mut rest = before.f_bavail.saturating_sub(keep) * before.f_frsize;
    // Zeros have to be written, because a sparse file would take no space.
    let chunk = vec![0; usize::try_from(CHUNK_BYTES).unwrap_or_default()];
    let mut file = fs::File::create(file)?;
    while rest > 0 {
        let length = usize::try_from(rest.min(CHUNK_BYTES)).unwrap_or(chunk.len());
        file.write_all(&chunk[..length])?;
        rest -= length as u64;
    }
    let after = statvfs(disk)?;
    Ok(after.f_bavail * 100 / after.f_blocks.max(1))
}

pub(super) async fn fail_sync(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let node = reserve_node(testbed, dice, fault, LEADER_PERCENT).await;
    let Some((member, _, _reservation)) = node else {
        return;
    };
    let targets = [member.name.as_str()];
    let _permission = ExitPermission::grant(&member);
    let t = monotonic_ns();
    let strace = match Strace::attach(&member.process, Hindrance::FailingSyncs).await {
        Ok(strace) => Some(strace),
        // The node may have ended before strace was seen attached.
        Err(_) if member.process.wait_exit(EXIT_TIME).await.is_ok() => None,
        Err(error) => {
            fault.record(&targets, Skipped, &error.to_string());
            return;
        }
    };
    let ended = member.process.wait_exit(EXIT_TIMEOUT).await;
    if let Some(strace) = strace {
        drop(strace.detach().await); // The node has ended, or is killed below.
    }
    match ended {
        Ok(status) => {
            let note = format!("a sync failed with EIO, and the node ended with {status}");
            fault.record_at(t, &targets, Installed, &note);
        }
        Err(cause) => {
            fault.record_at(t, &targets, Indeterminate, &cause.to_string());
            // A sync may have failed without ending the node, so its answers would prove nothing.
            let _ = member.process.kill9();
        }
    }
    restart(testbed, fault, &member).await;
}

pub(super) async fn slow_down(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let time = random_time(dice);
    let slow = Hindrance::SlowSyncs(Duration::from_millis(150));
    hangs::hinder(testbed, fault, dice, slow, time).await;
}
