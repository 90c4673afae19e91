//! Faults on the links between processes, which work with both kinds of network.
//!
//! A cut counts as installed once bytes or packets met it and, where that can be tried, a connection across it fails as
//! expected. Every fault removes what it has set.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;

use super::targets::{LEADER_PERCENT, find_leader, find_node, reserve, reserve_node};
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::network::{CLIENTS, ConnectOutcome, Link, LinkFault};
use crate::records::FaultStatus::{Healed, Indeterminate, Installed, Skipped, Unrepaired};
use crate::records::SUSPECTED;
use crate::run::{Injection, Leader, Member, Testbed};

/// The durations of cuts, from a fraction of an election to more than a session's term.
const CUT_TIMES_MS: [u64; 5] = [300, 1000, 2500, 5000, 8000];
/// Nodes exchange heartbeats at least twice a second, so a working fault is met within this time.
const HIT_TIMEOUT: Duration = Duration::from_millis(1500);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// On a busy machine a connection may fail although the link works.
const CONNECT_ATTEMPTS: usize = 4;
/// An election that begins when a cut is repaired is over after this time.
const ELECTION_TIME: Duration = Duration::from_secs(2);
const FLAP_TIME: Duration = Duration::from_secs(5);
const FLAP_INTERVAL_MS: (u64, u64) = (50, 500);
const SLOW_DELAY_MS: (u64, u64) = (20, 200);
const SLOW_BYTES_PER_S: [u64; 3] = [25_000, 250_000, 2_500_000];
const TRUNCATE_TIME_MS: (u64, u64) = (500, 3000);

pub(super) fn link(from: &str, to: &str) -> Link {
    (from.to_string(), to.to_string())
}

fn both_ways(one: &str, other: &str) -> [Link; 2] {
    [link(one, other), link(other, one)]
}

/// The direction of links, seen from the node that a fault hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Outgoing,
    Incoming,
    Both,
}

/// The links between a node and all other nodes.
pub(super) fn links_to_nodes(
    testbed: &Testbed,
    member: &Member,
    direction: Direction,
) -> Vec<Link> {
    let mut links = Vec::new();
    for other in testbed.members() {
        if other.id == member.id {
            continue;
        }
        if direction != Direction::Incoming {
            links.push(link(&member.name, &other.name));
        }
        if direction != Direction::Outgoing {
            links.push(link(&other.name, &member.name));
        }
    }
    links
}

/// The links between a node and all other processes.
pub(super) fn links_to_everyone(testbed: &Testbed, member: &Member) -> Vec<Link> {
    let mut links = links_to_nodes(testbed, member, Direction::Both);
    for worker in testbed.workers() {
        links.extend(both_ways(worker.name(), &member.name));
    }
    links.extend(both_ways(CLIENTS, &member.name));
    links
}

/// Sets a fault on these links, confirms that it works, and records it with the time at which it was set.
pub(super) async fn install(
    testbed: &Testbed,
    fault: &Injection,
    targets: &[&str],
    links: &[Link],
    link_fault: LinkFault,
) {
    let t = monotonic_ns();
    let (status, note) = match set_and_confirm(testbed, links, link_fault).await {
        Ok(()) => (Installed, names_of(links)),
        Err(error) => (Indeterminate, error),
    };
    fault.record_at(t, targets, status, &note);
}

pub(super) async fn set_and_confirm(
    testbed: &Testbed,
    links: &[Link],
    fault: LinkFault,
) -> Result<(), String> {
    let set = testbed.network.set_fault(links, fault).await;
    set.map_err(|cause| cause.to_string())?;
    confirm(testbed, links, fault).await
}

/// Waits until a fault has had an effect, and checks that connections across it fail as expected.
pub(super) async fn confirm(
    testbed: &Testbed,
    links: &[Link],
    fault: LinkFault,
) -> Result<(), String> {
    let deadline = Instant::now() + HIT_TIMEOUT;
    while testbed.network.hits(links).await == 0 {
        if Instant::now() > deadline {
            return Err("it had no effect".to_string());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let expected = match fault {
        LinkFault::Cut => ConnectOutcome::NoAnswer,
        LinkFault::Reset => ConnectOutcome::Refused,
        _ => return Ok(()),
    };
    let outcomes = join_all(links.iter().map(|link| testbed.network.try_connect(link))).await;
    for ((from, to), outcome) in links.iter().zip(outcomes) {
        if let Some(outcome) = outcome.filter(|outcome| *outcome != expected) {
            return Err(format!("a connection from {from} to {to} was {outcome:?}"));
        }
    }
    Ok(())
}

fn names_of(links: &[Link]) -> String {
    let names: Vec<String> = links
        .iter()
        .map(|(from, to)| format!("{from}->{to}"))
        .collect();
    names.join(" ")
}

/// Removes the faults of these links, and records the result.
pub(super) async fn repair(
    testbed: &Testbed,
    fault: &Injection,
    targets: &[&str],
    links: &[Link],
    note: &str,
) {
    match clear_and_confirm(testbed, links).await {
        Ok(()) => fault.record(targets, Healed, note),
        Err(error) => fault.record(targets, Unrepaired, &error),
    }
}

/// Removes the faults of these links, and records whether the leader was replaced, which sometimes happens only now.
pub(super) async fn repair_and_check_leader(
    testbed: &Testbed,
    fault: &Injection,
    targets: &[&str],
    links: &[Link],
    leader: Option<&Leader>,
) {
    let cleared = clear_and_confirm(testbed, links).await;
    let t = monotonic_ns();
    if leader.is_some() {
        testbed.sleep_in_fault_phase(ELECTION_TIME).await;
    }
    match cleared {
        Ok(()) => {
            let note = fate_of_leader(testbed, leader).await;
            fault.record_at(t, targets, Healed, &note);
        }
        Err(error) => fault.record_at(t, targets, Unrepaired, &error),
    }
}

/// Removes the faults of these links, and checks that the links work again.
pub(super) async fn clear_and_confirm(testbed: &Testbed, links: &[Link]) -> Result<(), String> {
    let cleared = testbed.network.clear(links).await;
    cleared.map_err(|cause| cause.to_string())?;
    if testbed.network.has_fault(links).await {
        return Err("a link still has a fault".to_string());
    }
    let broken = join_all(links.iter().map(|link| is_broken(testbed, link))).await;
    match links.iter().zip(broken).find(|(_, is_broken)| *is_broken) {
        Some(((from, to), _)) => Err(format!("{from} still cannot connect to {to}")),
        None => Ok(()),
    }
}

/// Whether connections get no answer, although no other fault is set on the link.
async fn is_broken(testbed: &Testbed, link: &Link) -> bool {
    let both_ways = both_ways(&link.0, &link.1);
    for _ in 0..CONNECT_ATTEMPTS {
        if testbed.network.try_connect(link).await != Some(ConnectOutcome::NoAnswer)
            || testbed.network.has_fault(&both_ways).await
        {
            return false;
        }
    }
    true
}

/// Keeps a fault on these links for some time.
async fn apply_for(
    testbed: &Testbed,
    fault: &Injection,
    targets: &[&str],
    links: &[Link],
    link_fault: LinkFault,
    time: Duration,
) {
    install(testbed, fault, targets, links, link_fault).await;
    testbed.sleep_in_fault_phase(time).await;
    repair(testbed, fault, targets, links, "").await;
}

pub(super) fn random_cut_time(dice: &mut Dice) -> Duration {
    Duration::from_millis(*dice.pick(&CUT_TIMES_MS))
}

/// Whether a leader that was alive during a fault has been replaced.
pub(super) async fn fate_of_leader(testbed: &Testbed, leader: Option<&Leader>) -> String {
    let Some(before) = leader else {
        return String::new();
    };
    let name = &before.member.name;
    match testbed.leader(before.group).await {
        Some(now) if now.epoch <= before.epoch => format!("{name} is still the leader"),
        Some(now) if now.member.id == before.member.id => {
            format!("{SUSPECTED}: {name} was alive, and was elected again")
        }
        Some(now) => format!(
            "{SUSPECTED}: {name} was alive, {} leads now",
            now.member.name
        ),
        None => "there is no leader".to_string(),
    }
}

/// Cuts the links between a node and the other nodes.
pub(super) async fn cut_off(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    dice: &mut Dice,
    direction: Direction,
) {
    let time = random_cut_time(dice);
    let node = reserve_node(testbed, dice, fault, LEADER_PERCENT).await;
    let Some((member, leader, _reservation)) = node else {
        return;
    };
    let links = links_to_nodes(testbed, &member, direction);
    let targets = [member.name.as_str()];
    install(testbed, fault, &targets, &links, LinkFault::Cut).await;
    testbed.sleep_in_fault_phase(time).await;
    repair_and_check_leader(testbed, fault, &targets, &links, leader.as_ref()).await;
}

pub(super) async fn ring(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let time = random_cut_time(dice);
    let members = testbed.members();
    if members.len() < 3 {
        fault.record(&[], Skipped, "needs three nodes");
        return;
    }
    let first = Arc::clone(dice.pick(&members));
    let others: Vec<_> = members
        .into_iter()
        .filter(|member| member.id != first.id)
        .collect();
    let second = dice.pick(&others);
    // Both nodes still reach a majority. The reservation only prevents a second cut of this kind.
    let Some(_reservation) = reserve(testbed, fault, &first) else {
        return;
    };
    let targets = [first.name.as_str(), second.name.as_str()];
    let links = both_ways(&first.name, &second.name);
    apply_for(testbed, fault, &targets, &links, LinkFault::Cut, time).await;
}

pub(super) async fn flap(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let node = reserve_node(testbed, dice, fault, LEADER_PERCENT).await;
    let Some((member, _, _reservation)) = node else {
        return;
    };
    let targets = [member.name.as_str()];
    let links = links_to_nodes(testbed, &member, Direction::Both);
    install(testbed, fault, &targets, &links, LinkFault::Cut).await;
    let (shortest, longest) = FLAP_INTERVAL_MS;
    let end = Instant::now() + FLAP_TIME;
    while Instant::now() < end && testbed.is_fault_phase() {
        let cut_time = Duration::from_millis(dice.between(shortest, longest));
        testbed.sleep_in_fault_phase(cut_time).await;
        // Errors are ignored here, because the repair below checks the links.
        let _ = testbed.network.clear(&links).await;
        let connected_time = Duration::from_millis(dice.between(shortest, longest));
        testbed.sleep_in_fault_phase(connected_time).await;
        let _ = testbed.network.set_fault(&links, LinkFault::Cut).await;
    }
    repair(testbed, fault, &targets, &links, "").await;
}

pub(super) async fn cut_clients(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let Some(member) = find_node(testbed, dice, fault, LEADER_PERCENT).await else {
        return;
    };
    let time = random_cut_time(dice);
    let targets = [CLIENTS, member.name.as_str()];
    let links = both_ways(CLIENTS, &member.name);
    apply_for(testbed, fault, &targets, &links, LinkFault::Cut, time).await;
}

pub(super) async fn cut_workers(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let Some(leader) = find_leader(testbed, dice, fault).await else {
        return;
    };
    let time = random_cut_time(dice);
    let name = leader.member.name.as_str();
    let workers = testbed.workers();
    let links = workers
        .iter()
        .flat_map(|worker| both_ways(worker.name(), name));
    let links: Vec<Link> = links.collect();
    let targets = ["workers", name];
    apply_for(testbed, fault, &targets, &links, LinkFault::Cut, time).await;
}

pub(super) async fn slow_down(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let node = reserve_node(testbed, dice, fault, LEADER_PERCENT).await;
    let Some((member, _, _reservation)) = node else {
        return;
    };
    let slow = LinkFault::Slow {
        delay_ms: dice.between(SLOW_DELAY_MS.0, SLOW_DELAY_MS.1),
        bytes_per_s: *dice.pick(&SLOW_BYTES_PER_S),
    };
    let time = random_cut_time(dice);
    let links = links_to_nodes(testbed, &member, Direction::Both);
    apply_for(testbed, fault, &[&member.name], &links, slow, time).await;
}

pub(super) async fn reset_connections(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let Some(member) = find_node(testbed, dice, fault, LEADER_PERCENT).await else {
        return;
    };
    let t = monotonic_ns();
    let count = testbed.network.reset_connections(&member.name).await;
    let status = if count > 0 { Installed } else { Indeterminate };
    let note = format!("{count} connections reset");
    fault.record_at(t, &[&member.name], status, &note);
    // New connections work at once, so there is nothing to repair.
    fault.record(&[&member.name], Healed, "");
}

pub(super) async fn truncate(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let node = reserve_node(testbed, dice, fault, LEADER_PERCENT).await;
    let Some((member, _, _reservation)) = node else {
        return;
    };
    let mut links = links_to_nodes(testbed, &member, Direction::Both);
    links.push(link(CLIENTS, &member.name));
    let bytes = dice.between(1, 20_000);
    let time = Duration::from_millis(dice.between(TRUNCATE_TIME_MS.0, TRUNCATE_TIME_MS.1));
    let truncated = LinkFault::BreakAfter { bytes };
    apply_for(testbed, fault, &[&member.name], &links, truncated, time).await;
}
