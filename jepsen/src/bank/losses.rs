//! Restores and recoveries that lose acknowledged payments.
//!
//! Workers and callers keep running, and find the new cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::conduct::{Bank, PATIENCE, POLL_INTERVAL};
use super::records::Loss;
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::nemesis::{recover, remove_contents};
use crate::run::{Member, Reservation};

/// Other faults release their nodes only for moments.
const RESERVE_INTERVAL: Duration = Duration::from_millis(5);

impl Bank {
    pub(super) async fn restore(&self) -> Result<String, String> {
        let members = self.testbed.members();
        let _reservation = self.reserve(&members).await?;
        self.wait_for_credits().await?;
        let from = monotonic_ns();
        // Each cluster needs a place of its own.
        let place = self.testbed.store.path(&format!("backups-{from}"));
        let place = place.display().to_string();
        self.command_with_retries(&["backup", "create", "--to", &place])
            .await?;
        self.wait_for_outcomes().await;
        destroy(&members)?;
        for member in &members {
            let data = member.data.display().to_string();
            self.command(&["restore", "--from", &place, "--data", &data])
                .await?;
            self.start_node(member).await?;
        }
        let note = self.record_loss(from);
        let peers: Vec<String> = members.iter().map(|member| member.peer()).collect();
        let peers = peers.join(",");
        self.command_with_retries(&[
            "cluster",
            "init",
            "--from-restore",
            "--yes",
            "--peers",
            &peers,
        ])
        .await?;
        self.wait_for_outcomes().await;
        Ok(note)
    }

    pub(super) async fn recover(&self, dice: &mut Dice) -> Result<String, String> {
        let mut members = self.testbed.members();
        let _reservation = self.reserve(&members).await?;
        self.wait_for_credits().await?;
        let survivor = members.remove(dice.index(members.len()));
        let from = monotonic_ns();
        let caught_up = tokio::time::timeout(PATIENCE, catch_up(&survivor, &members)).await;
        caught_up.map_err(|_| format!("{} does not catch up", survivor.name))??;
        survivor
            .process
            .kill9()
            .map_err(|cause| cause.to_string())?;
        self.wait_for_outcomes().await;
        destroy(&members)?;
        recover(&self.testbed, &survivor).await?;
        let note = self.record_loss(from);
        self.start_node(&survivor).await?;
        for member in &members {
            self.start_node(member).await?;
            let (peer, api) = (member.peer(), survivor.direct_api());
            self.command_with_retries(&["cluster", "add", "--peer", &peer, "--endpoints", &api])
                .await?;
        }
        self.wait_for_outcomes().await;
        Ok(note)
    }

    /// Waits until no other fault has a node, and keeps those faults away. Faults of workers go on.
    async fn reserve(&self, members: &[Arc<Member>]) -> Result<Reservation, String> {
        let ids: Vec<u16> = members.iter().map(|member| member.id).collect();
        let reserved = async {
            loop {
                if let Some(reservation) = self.testbed.reserve_alone(&ids) {
                    return reservation;
                }
                tokio::time::sleep(RESERVE_INTERVAL).await;
            }
        };
        let reserved = tokio::time::timeout(PATIENCE, reserved).await;
        reserved.map_err(|_| "other faults do not release the nodes".to_owned())
    }

    async fn start_node(&self, member: &Member) -> Result<(), String> {
        let started = self.testbed.restart_member(member).await;
        started.map_err(|cause| cause.to_string())
    }

    /// Tells the callers which time is lost, so that they repeat its payments.
    fn record_loss(&self, from: u64) -> String {
        let mut books = self.books.lock();
        let open = books.open_payments().count();
        let until = monotonic_ns();
        books.losses.push(Loss { from, until });
        let lost = books.open_payments().count() - open;
        format!("{lost} payments may have lost their outcome, and {open} were open")
    }
}

fn destroy(members: &[Arc<Member>]) -> Result<(), String> {
    for member in members {
        member.process.kill9().map_err(|cause| cause.to_string())?;
    }
    for member in members {
        remove_contents(&member.data).map_err(|cause| format!("{}: {cause}", member.name))?;
    }
    Ok(())
}

/// Waits until a node has everything that was acknowledged before this call.
async fn catch_up(member: &Member, others: &[Arc<Member>]) -> Result<(), String> {
    for other in others {
        let goal = applied_by_group(other).await?;
        loop {
            let applied = applied_by_group(member).await?;
            if goal
                .iter()
                .all(|(group, index)| applied.get(group) >= Some(index))
            {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

async fn applied_by_group(member: &Member) -> Result<BTreeMap<u32, u64>, String> {
    // A node that has just restarted may not have applied again what it had acknowledged.
    while !member.answers_ok("/readyz").await {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let status = member.client.status(PATIENCE).await;
    let status = status.map_err(|status| format!("{}: {}", member.name, status.message()))?;
    Ok(status.groups.iter().map(|g| (g.group, g.applied)).collect())
}
