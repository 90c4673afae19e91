//! Pairs the beginning of each fault with its end, and finds out when its nodes had recovered.

use crate::checker::clock_rates::is_tolerated;
use crate::checker::impact::{Impact, Reach};
use crate::checker::log::Log;
use crate::checker::recorded::Records;
use crate::checker::test_run::MS;
use crate::nemesis::FaultKind;
use crate::records::{Fault, FaultStatus};

/// A node has caught up once it applies a new entry at most this long after the first node did.
const CAUGHT_UP_LAG_NS: u64 = 1_000 * MS;
/// The time in which connections and requests find a node that has caught up, or a new leader.
pub const SETTLE_NS: u64 = 1_000 * MS;
/// A fault explains nothing that happens later than this after its end, even if a node has not caught up.
const RECOVERY_MAX_NS: u64 = 10_000 * MS;

/// The time in which a fault was active.
#[derive(Debug, Clone)]
pub struct FaultWindow<'a> {
    id: Option<u64>,
    pub fault: &'a str,
    /// `None` if this release does not know the name.
    pub kind: Option<FaultKind>,
    pub impact: Impact,
    /// Everything that its records name, for example a node and then its replacement.
    pub targets: Vec<&'a str>,
    /// The rate that it gave to the monotonic clock of its node.
    pub clock_rate: Option<f64>,
    /// Whether the harness saw it take effect.
    pub is_confirmed: bool,
    pub from: u64,
    /// `u64::MAX` if the fault never ended.
    pub to: u64,
    /// When its nodes had caught up with the others; `u64::MAX` if one of them never did.
    pub caught_up_at: u64,
    /// The end of the time in which it explains anything.
    pub recovered_at: u64,
}

impl<'a> FaultWindow<'a> {
    fn beginning_with(record: &'a Fault) -> Self {
        let kind = record.fault.parse().ok();
        // The note of the fault `clock` is the line that it has written to the control file of the node.
        let clock_rate = record.note.strip_prefix("mono_rate=");
        let clock_rate = clock_rate.and_then(|rate| rate.parse().ok());
        let impact = if clock_rate.is_some_and(is_tolerated) {
            Impact::NONE
        } else {
            Impact::of(kind)
        };
        Self {
            id: record.id,
            fault: &record.fault,
            kind,
            impact,
            targets: Vec::new(),
            clock_rate,
            is_confirmed: false,
            from: record.t,
            to: u64::MAX,
            caught_up_at: u64::MAX,
            recovered_at: u64::MAX,
        }
    }

    /// Whether the fault hit this node or worker.
    pub fn hits(&self, name: &str) -> bool {
        self.targets.contains(&name)
    }

    /// Whether the fault hit the node with this number.
    pub fn hits_node(&self, number: u64) -> bool {
        self.hits(&format!("n{number}"))
    }

    /// The names of the nodes that the fault hit.
    pub fn nodes(&self) -> impl Iterator<Item = &'a str> {
        let targets = self.targets.iter().copied();
        targets.filter(|target| target.starts_with('n'))
    }

    /// Whether the fault was active between these times.
    pub fn overlaps(&self, from: u64, to: u64) -> bool {
        self.from <= to && from <= self.to
    }

    /// The time from its beginning until the cluster had recovered.
    pub fn span(&self) -> (u64, u64) {
        (self.from, self.recovered_at)
    }

    /// Whether the record belongs to this fault. Releases up to 0.2.0 wrote no IDs. There, the records of a fault have
    /// the same name and the same first target.
    fn has_record(&self, record: &Fault) -> bool {
        if record.id.is_some() {
            return self.id == record.id;
        }
        let first_target = record.targets.first().map(String::as_str);
        self.id.is_none()
            && self.to == u64::MAX
            && self.fault == record.fault
            && self.targets.first().copied() == first_target
    }

    fn add(&mut self, record: &'a Fault) {
        for target in &record.targets {
            if !self.hits(target) {
                self.targets.push(target);
            }
        }
        // These releases wrote no end for a transfer that failed.
        let is_old_transfer = self.id.is_none() && self.kind == Some(FaultKind::Transfer);
        match record.status {
            FaultStatus::Installed => self.is_confirmed = true,
            FaultStatus::Healed => self.to = record.t,
            FaultStatus::Indeterminate if is_old_transfer => self.to = record.t,
            FaultStatus::Indeterminate | FaultStatus::Unrepaired | FaultStatus::Skipped => {}
        }
    }

    fn find_recovery(&mut self, recorded: &Records, log: &Log<'_>) {
        let may_lag = self.impact.impairs_nodes() || self.impact.reach == Reach::Speed;
        let nodes = self.nodes().filter(|_| may_lag);
        let times = nodes.filter_map(|node| caught_up_at(recorded, log, node, self.to));
        self.caught_up_at = times.max().unwrap_or(self.to);
        // With real packets, a sender doubles the time between its attempts. So a connection may stay silent for as
        // long again as the fault has lasted.
        let silence_ns = match recorded.setup.net.as_str() {
            "netns" if self.kind.is_some_and(FaultKind::drops_packets) => self.to - self.from,
            _ => 0,
        };
        let working_at = self.caught_up_at.max(self.to.saturating_add(silence_ns));
        let latest = self.to.saturating_add(RECOVERY_MAX_NS);
        self.recovered_at = working_at.saturating_add(SETTLE_NS).min(latest);
    }
}

/// All faults of a test run, in the order of their beginnings.
pub fn fault_windows<'a>(recorded: &'a Records, log: &Log<'_>) -> Vec<FaultWindow<'a>> {
    let mut windows: Vec<FaultWindow<'a>> = Vec::new();
    for record in &recorded.faults {
        let known = windows.iter_mut().rfind(|window| window.has_record(record));
        match (known, record.status) {
            (_, FaultStatus::Skipped) | (None, FaultStatus::Healed) => {}
            (Some(window), _) => window.add(record),
            (None, _) => {
                let mut window = FaultWindow::beginning_with(record);
                window.add(record);
                windows.push(window);
            }
        }
    }
    let all_repaired_at = recorded.setup.phases[2];
    for window in &mut windows {
        if window.to == u64::MAX && all_repaired_at >= window.from {
            window.to = all_repaired_at;
        }
        window.find_recovery(recorded, log);
    }
    windows
}

/// When a node had caught up in all groups after this time; `u64::MAX` if it never did. `None` for a node that has left
/// the cluster without catching up.
fn caught_up_at(recorded: &Records, log: &Log<'_>, node: &str, after: u64) -> Option<u64> {
    let records = recorded.taps.get(node).map_or(&[][..], Vec::as_slice);
    let mut caught_up_at = after;
    for (group, entries) in &log.groups {
        let mut later = records.iter().filter(|r| r.t >= after && r.group == *group);
        let fresh = later.find(|record| {
            let first_applied_at = entries[&record.index].applied_at;
            first_applied_at >= after && record.t - first_applied_at <= CAUGHT_UP_LAG_NS
        });
        match fresh {
            Some(record) => caught_up_at = caught_up_at.max(record.t),
            None => return recorded.journals.contains_key(node).then_some(u64::MAX),
        }
    }
    Some(caught_up_at)
}
