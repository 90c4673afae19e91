//! Checks what nodes report about their groups: wake sources (W1) and parts of S19, L2 and L3.
//!
//! The harness asks each node for its status once a second. A node that did not answer is not
//! judged.

use std::collections::BTreeMap;

use crate::checker::excuses;
use crate::checker::findings::Findings;
use crate::checker::spans::{Timing, Wait};
use crate::checker::test_run::{MS, TestRun};
use crate::records::Verdict;

/// How long committed entries may wait to be applied.
const APPLY_LAG_MAX_NS: u64 = 5_000 * MS;
/// The last status of a node counts only if it is at most this old at the end of the test run.
const LAST_STATUS_MAX_AGE_NS: u64 = 5_000 * MS;

/// The status of one group on one node: a line of `groups.csv`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct GroupStatus {
    pub t: u64,
    /// The number of the node that reported this.
    pub node: u64,
    pub group: u64,
    /// The number of the node that leads the group; 0 if none is known.
    pub leader: u64,
    pub term: u64,
    /// The last log index known as committed; 0 if none is known.
    pub committed: u64,
    pub applied: u64,
    /// Open runs that nothing will wake.
    pub without_wake_source: u64,
}

impl GroupStatus {
    /// Parses `t,node,group,leader,term,committed,applied,open_runs,without_wake_source`.
    pub fn parse(line: &str) -> Option<Self> {
        let cells: Vec<&str> = line.split(',').collect();
        let [t, node, numbers @ ..] = cells.as_slice() else {
            return None;
        };
        let numbers = numbers.iter().map_while(|cell| cell.parse().ok());
        let numbers: Vec<u64> = numbers.collect();
        let [
            group,
            leader,
            term,
            committed,
            applied,
            _,
            without_wake_source,
        ] = numbers[..]
        else {
            return None;
        };
        Some(Self {
            t: t.parse().ok()?,
            node: node.strip_prefix('n')?.parse().ok()?,
            group,
            leader,
            term,
            committed,
            applied,
            without_wake_source,
        })
    }
}

pub fn w1(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    for status in &test.recorded.groups {
        findings.checked();
        if status.without_wake_source > 0 {
            findings.violation(|| {
                format!(
                    "W1: at {}, n{} reported {} open runs of group {} that nothing will wake",
                    test.time(status.t),
                    status.node,
                    status.without_wake_source,
                    status.group
                )
            });
        }
    }
    findings.verdict()
}

/// The reports by node and group, in time order.
fn statuses<'t>(test: &'t TestRun<'_>) -> BTreeMap<(u64, u64), Vec<&'t GroupStatus>> {
    let mut statuses: BTreeMap<(u64, u64), Vec<&GroupStatus>> = BTreeMap::new();
    for status in &test.recorded.groups {
        let key = (status.node, status.group);
        statuses.entry(key).or_default().push(status);
    }
    statuses
}

/// Part of S19: the term of a node never falls, and its committed and applied index fall only if a
/// fault may have restarted it.
pub fn check_nothing_falls(test: &TestRun<'_>, findings: &mut Findings) {
    for ((node, group), statuses) in statuses(test) {
        let node = format!("n{node}");
        let restarts = excuses::of_restarts(test, &node);
        for pair in statuses.windows(2) {
            let (before, after) = (pair[0], pair[1]);
            let may_have_restarted = restarts.overlaps(before.t, after.t);
            if may_have_restarted {
                findings.excused();
            } else {
                findings.checked();
            }
            let mut report = |what: &str, from: u64, to: u64| {
                findings.violation(|| {
                    format!(
                        "S19: the {what} of group {group} on {node} went back from {from} to {to} before {}",
                        test.time(after.t)
                    )
                });
            };
            if after.term < before.term {
                report("term", before.term, after.term);
            }
            // A new leader reports 0 until it knows what is committed.
            if !may_have_restarted && after.committed > 0 && after.committed < before.committed {
                report("committed index", before.committed, after.committed);
            }
            if !may_have_restarted && after.applied < before.applied {
                report("applied index", before.applied, after.applied);
            }
        }
    }
}

/// Part of L3: a node applies what is committed, unless a fault keeps it from that.
pub fn check_committed_is_applied(test: &TestRun<'_>, findings: &mut Findings) {
    for ((node, group), statuses) in statuses(test) {
        let number = u32::try_from(group).unwrap_or(u32::MAX);
        let excuses = excuses::of_replica(test, &format!("n{node}"), number);
        // The first report in which the node had applied as much as now, but not everything.
        let mut behind_since: Option<&GroupStatus> = None;
        for status in statuses {
            let is_behind = status.applied < status.committed;
            behind_since = match behind_since {
                Some(first) if is_behind && first.applied == status.applied => Some(first),
                _ => is_behind.then_some(status),
            };
            let wait = Wait {
                from: behind_since.unwrap_or(status).t,
                until: status.t,
                limit_ns: APPLY_LAG_MAX_NS,
            };
            let timing = test.judge(wait, &excuses);
            findings.timed(timing, || {
                format!(
                    "L3: at {}, n{node} had stopped applying entries of group {group} at index {} for {} ms, although entries up to {} were committed",
                    test.time(status.t),
                    status.applied,
                    (status.t - wait.from) / MS,
                    status.committed
                )
            });
            if let Timing::Late { .. } = timing {
                behind_since = Some(status);
            }
        }
    }
}

/// Part of L2: at the end, all nodes name the same leader of each group.
pub fn check_leaders_agree(test: &TestRun<'_>, findings: &mut Findings) {
    let end = test.recorded.setup.phases[3];
    let mut leaders_by_group: BTreeMap<u64, BTreeMap<u64, u64>> = BTreeMap::new();
    for ((node, group), statuses) in statuses(test) {
        let last = statuses.last();
        if let Some(last) = last.filter(|last| last.t + LAST_STATUS_MAX_AGE_NS > end) {
            findings.checked();
            let leaders = leaders_by_group.entry(group).or_default();
            leaders.insert(node, last.leader);
        }
    }
    for (group, leaders) in leaders_by_group {
        let mut named = leaders.values();
        let first = named.next().copied().unwrap_or(0);
        if first == 0 || named.any(|leader| *leader != first) {
            let answers: Vec<String> = leaders
                .iter()
                .map(|(node, leader)| match leader {
                    0 => format!("n{node} knows no leader"),
                    leader => format!("n{node} names n{leader}"),
                })
                .collect();
            findings.violation(|| {
                format!(
                    "L2: the nodes do not agree on the leader of group {group} after the faults ended: {}",
                    answers.join(", ")
                )
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::GroupStatus;

    #[test]
    fn a_line_with_a_missing_or_bad_cell_is_rejected() {
        let status = GroupStatus::parse("5,n2,1,3,7,40,39,12,0").unwrap();
        assert_eq!((status.t, status.node), (5, 2));
        assert_eq!((status.group, status.leader, status.term), (1, 3, 7));
        assert_eq!((status.committed, status.applied), (40, 39));
        assert_eq!(GroupStatus::parse("5,n2,1,3,7,40"), None);
        assert_eq!(GroupStatus::parse("5,n2,1,3,7,40,x,12,0"), None);
    }
}
