//! Faults that need packet rules: lost or duplicated packets, half-open connections, and hosts that disappear.

use std::sync::Arc;
use std::time::Duration;

use super::network::{
    Direction, clear_and_confirm, confirm, install, links_to_everyone, links_to_nodes,
    random_cut_time, repair, repair_and_check_leader, set_and_confirm,
};
use super::process::{is_gone, restart};
use super::targets::{LEADER_PERCENT, reserve_leader, reserve_node};
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::network::LinkFault;
use crate::records::FaultStatus::{Indeterminate, Installed, Unrepaired};
use crate::run::{Injection, Testbed};

/// From a bad connection to one on which hardly anything works.
const LOSS_PERCENT: [u64; 4] = [1, 5, 15, 30];
/// How long a host stays away, in milliseconds.
const AWAY_TIME_MS: (u64, u64) = (1000, 8000);

pub(super) async fn lose(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let percent = *dice.pick(&LOSS_PERCENT);
    let time = random_cut_time(dice);
    let node = reserve_node(testbed, dice, fault, LEADER_PERCENT).await;
    let Some((member, _, _reservation)) = node else {
        return;
    };
    let targets = [member.name.as_str()];
    let links = links_to_everyone(testbed, &member);
    let t = monotonic_ns();
    let lossy = LinkFault::Lose { percent };
    let (status, note) = match set_and_confirm(testbed, &links, lossy).await {
        Ok(()) => (Installed, format!("{percent} % of packets")),
        Err(error) => (Indeterminate, error),
    };
    fault.record_at(t, &targets, status, &note);
    testbed.sleep_in_fault_phase(time).await;
    let note = format!("{} packets lost", testbed.network.hits(&links).await);
    repair(testbed, fault, &targets, &links, &note).await;
}

pub(super) async fn duplicate(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let time = random_cut_time(dice);
    let node = reserve_node(testbed, dice, fault, LEADER_PERCENT).await;
    let Some((member, _, _reservation)) = node else {
        return;
    };
    let targets = [member.name.as_str()];
    let links = links_to_nodes(testbed, &member, Direction::Both);
    install(testbed, fault, &targets, &links, LinkFault::Duplicate).await;
    testbed.sleep_in_fault_phase(time).await;
    let note = format!("{} packets duplicated", testbed.network.hits(&links).await);
    repair(testbed, fault, &targets, &links, &note).await;
}

/// To one or all other nodes a leader looks as if its process had died: everything that they send to it is answered
/// with a reset. The leader does not notice, and keeps its connections.
pub(super) async fn half_open(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let time = random_cut_time(dice);
    let Some((leader, _reservation)) = reserve_leader(testbed, dice, fault).await else {
        return;
    };
    let name = leader.member.name.as_str();
    let mut links = links_to_nodes(testbed, &leader.member, Direction::Incoming);
    if dice.chance(50) {
        links = vec![dice.pick(&links).clone()];
    }
    let t = monotonic_ns();
    let confirmed = set_and_confirm(testbed, &links, LinkFault::Reset).await;
    let mut connections = 0;
    for (other, _) in &links {
        connections += testbed.network.half_open_connections(name, other).await;
    }
    let (status, note) = match confirmed {
        Ok(()) if connections > 0 => {
            let others: Vec<&str> = links.iter().map(|(other, _)| other.as_str()).collect();
            let others = others.join(" and ");
            (
                Installed,
                format!("{connections} half-open connections with {others}"),
            )
        }
        Ok(()) => (Indeterminate, "no connection is half-open".to_string()),
        Err(error) => (Indeterminate, error),
    };
    fault.record_at(t, &[name], status, &note);
    testbed.sleep_in_fault_phase(time).await;
    repair_and_check_leader(testbed, fault, &[name], &links, Some(&leader)).await;
}

/// Cuts all links of a node and then kills its process. The others see neither the end nor a reset of their
/// connections, as when a machine loses power.
pub(super) async fn vanish(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let away_time = Duration::from_millis(dice.between(AWAY_TIME_MS.0, AWAY_TIME_MS.1));
    let node = reserve_node(testbed, dice, fault, LEADER_PERCENT).await;
    let Some((member, _, _reservation)) = node else {
        return;
    };
    let targets = [member.name.as_str()];
    let links = links_to_everyone(testbed, &member);
    let t = monotonic_ns();
    if let Err(cause) = testbed.network.set_fault(&links, LinkFault::Cut).await {
        fault.record_at(t, &targets, Indeterminate, &cause.to_string());
        return repair(testbed, fault, &targets, &links, "").await;
    }
    let pid = member.process.pid();
    let killed = member.process.kill9();
    let confirmed = confirm(testbed, &links, LinkFault::Cut).await;
    let (status, note) = match (killed, confirmed) {
        (Err(cause), _) => (Indeterminate, cause.to_string()),
        (Ok(()), Err(error)) => (Indeterminate, error),
        (Ok(()), Ok(())) if is_gone(pid) => (Installed, "cut off, then kill -9".to_string()),
        (Ok(()), Ok(())) => (Indeterminate, "its process still exists".to_string()),
    };
    fault.record_at(t, &targets, status, &note);
    testbed.sleep_in_fault_phase(away_time).await;
    match clear_and_confirm(testbed, &links).await {
        Ok(()) => restart(testbed, fault, &member).await,
        Err(error) => fault.record(&targets, Unrepaired, &error),
    }
}
