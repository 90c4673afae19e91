//! Checks that replicas agree (S15, S20), and epochs (S19) and clocks (S26) of groups.
//!
//! Entries that a node applies again after a restart are compared, too. No file has the votes of
//! Raft, so they are not checked.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::checker::clock_rates::{elapsed_on_leader_ms, is_tolerated, rates_of_leader};
use crate::checker::excuses;
use crate::checker::findings::Findings;
use crate::checker::log::{LogEntry, is_final, new_leader};
use crate::checker::status;
use crate::checker::test_run::TestRun;
use crate::records::{AppliedCommand, AppliedEntry, FinalRun, Verdict};

/// How far the group clock may differ from the clock of its leader, in addition to 1 % while it
/// is corrected.
const CLOCK_DRIFT_MAX_MS: u64 = 2_000;
/// Commands of an entry that a description lists.
const LISTED_MAX: usize = 12;

/// A log entry as one node recorded it.
#[derive(Clone, Copy)]
struct Recorded<'a> {
    node: &'a str,
    record: &'a AppliedEntry,
}

/// For each entry the first record of it, by group and index. All other records are compared with
/// it.
struct FirstRecords<'a>(BTreeMap<(u32, u64), Recorded<'a>>);

impl<'a> FirstRecords<'a> {
    fn of(test: &TestRun<'a>) -> Self {
        let mut first_records = BTreeMap::new();
        for (node, records) in &test.recorded.taps {
            for record in records {
                let key = (record.group, record.index);
                let recorded = Recorded { node, record };
                first_records.entry(key).or_insert(recorded);
            }
        }
        Self(first_records)
    }

    /// The first record of the same entry, unless this is the first one.
    fn other_than(&self, record: &AppliedEntry) -> Option<Recorded<'a>> {
        let first = self.0[&(record.group, record.index)];
        (!std::ptr::eq(first.record, record)).then_some(first)
    }
}

fn describe_difference(test: &TestRun<'_>, first: Recorded<'_>, other: Recorded<'_>) -> String {
    let (group, index) = (other.record.group, other.record.index);
    let mut text = format!(
        "{} and {} differ at log entry {index} of group {group}:",
        first.node, other.node
    );
    for Recorded { node, record } in [first, other] {
        let commands = record.commands.iter().take(LISTED_MAX);
        let commands: Vec<String> = commands
            .map(|command| {
                let run = command.run.as_deref().unwrap_or_default();
                format!("{} {run} {}", command.kind, command.answer)
            })
            .collect();
        let _ = write!(
            text,
            "\n    {node} at {}: digest {}, epoch {}, group clock {} ms, commands: {}",
            test.time(record.t),
            record.digest,
            record.in_force,
            record.now,
            commands.join("; ")
        );
    }
    text
}

/// S15: all nodes have the same digest after each entry, even after restarts, and the same journals
/// at the end.
pub fn s15(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    let first_records = FirstRecords::of(test);
    for (node, records) in &test.recorded.taps {
        let mut has_differed = false;
        for record in records {
            let Some(first) = first_records.other_than(record) else {
                continue;
            };
            findings.checked();
            // Each digest includes the one before it, so after the first difference all later ones
            // differ as well.
            let is_same = record.digest == first.record.digest && record.now == first.record.now;
            if !is_same && !has_differed {
                has_differed = true;
                let other = Recorded { node, record };
                findings.violation(|| format!("S15: {}", describe_difference(test, first, other)));
            }
        }
    }
    let mut first_runs: BTreeMap<(&str, u32), (&str, &FinalRun)> = BTreeMap::new();
    // The nodes are read one after the other, and an open run may change in between.
    for (node, run) in test.final_runs().filter(|(_, run)| is_final(&run.status)) {
        let key = (run.run.as_str(), run.generation);
        let (first_node, first) = *first_runs.entry(key).or_insert((node, run));
        if std::ptr::eq(run, first) {
            continue;
        }
        findings.checked();
        if run != first {
            let part = first_different_part(first, run);
            findings.violation(|| {
                format!(
                    "S15: {} differs between {first_node} and {node}: {part}",
                    run.run
                )
            });
        }
    }
    findings.verdict()
}

fn first_different_part(one: &FinalRun, other: &FinalRun) -> String {
    if one.status != other.status {
        return format!("its status is {} and {}", one.status, other.status);
    }
    if one.result != other.result || one.serial != other.serial {
        return "its input or its result".to_owned();
    }
    let mut rows = one.journal.iter().zip(&other.journal);
    if let Some(row) = rows.position(|(one, other)| one != other) {
        return format!("row {row} of its journal");
    }
    let (rows, other_rows) = (one.journal.len(), other.journal.len());
    if rows != other_rows {
        return format!("its journal has {rows} and {other_rows} rows");
    }
    "its workflow or version".to_owned()
}

/// S20: what a node applies after a restart or from a snapshot on has the same digests as on the
/// other nodes.
pub fn s20(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    let first_records = FirstRecords::of(test);
    for (node, records) in &test.recorded.taps {
        let mut last_indexes: BTreeMap<u32, u64> = BTreeMap::new();
        // Whether the node has restarted or installed a snapshot, by group: the indexes then have a
        // jump.
        let mut has_jumped: BTreeMap<u32, bool> = BTreeMap::new();
        for record in records {
            let last = last_indexes.insert(record.group, record.index);
            let has_jumped = has_jumped.entry(record.group).or_default();
            *has_jumped |= last.is_some_and(|last| last + 1 != record.index);
            let Some(first) = first_records.other_than(record).filter(|_| *has_jumped) else {
                continue;
            };
            findings.checked();
            if record.digest != first.record.digest {
                let other = Recorded { node, record };
                findings.violation(|| format!("S20: {}", describe_difference(test, first, other)));
                break;
            }
        }
    }
    findings.verdict()
}

/// The parts that identify a command.
fn identity(command: &AppliedCommand) -> impl PartialEq + '_ {
    (
        &command.kind,
        &command.run,
        &command.request,
        &command.name,
        command.number,
    )
}

/// Whether only a leader proposes commands of this kind.
fn is_leader_command(command: &AppliedCommand) -> bool {
    matches!(
        command.kind.as_str(),
        "grant" | "admit" | "expire" | "fire" | "repair"
    )
}

/// S19: all nodes have the same entry at each log index, only the entry of a new leader changes the
/// epoch, and a command of a leader counts only in its own epoch.
pub fn s19(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    let first_records = FirstRecords::of(test);
    for (node, records) in &test.recorded.taps {
        for record in records {
            let Some(first) = first_records.other_than(record) else {
                continue;
            };
            findings.checked();
            if !is_same_entry(record, first.record) {
                let other = Recorded { node, record };
                findings.violation(|| format!("S19: {}", describe_difference(test, first, other)));
                break;
            }
        }
    }
    for (group, entries) in &test.log.groups {
        check_epochs(*group, entries, &mut findings);
    }
    status::check_nothing_falls(test, &mut findings);
    findings.verdict()
}

fn is_same_entry(one: &AppliedEntry, other: &AppliedEntry) -> bool {
    let mut commands = one.commands.iter().zip(&other.commands);
    one.epoch == other.epoch
        && one.commands.len() == other.commands.len()
        && commands.all(|(one, other)| identity(one) == identity(other))
}

fn check_epochs(group: u32, entries: &BTreeMap<u64, LogEntry<'_>>, findings: &mut Findings) {
    let mut epoch_before: Option<u64> = None;
    for (index, entry) in entries {
        let record = entry.record;
        let epoch = record.in_force;
        if new_leader(record).is_some() {
            findings.checked();
            if epoch != *index {
                findings.violation(|| {
                    format!(
                        "S19: a leader of group {group} was elected at log index {index}, but the epoch after that is {epoch}, not {index}"
                    )
                });
            }
        } else if let Some(before) = epoch_before {
            if before != epoch {
                findings.violation(|| {
                    format!(
                        "S19: the epoch of group {group} changed from {before} to {epoch} at log index {index}, but no leader was elected there"
                    )
                });
            }
            for command in record
                .commands
                .iter()
                .filter(|command| is_leader_command(command))
            {
                findings.checked();
                let was_ignored = command.answer == "void";
                let is_outdated = record.epoch != before;
                if was_ignored != is_outdated {
                    findings.violation(|| {
                        format!(
                            "S19: at log index {index} of group {group}, a {} from epoch {} was applied in epoch {before} with the answer {}",
                            command.kind, record.epoch, command.answer
                        )
                    });
                }
            }
        }
        epoch_before = Some(epoch);
    }
}

/// S26: the clock of a group never goes back. Within an epoch it runs like the monotonic clock of the
/// leader, unless a fault makes the group wait. The wall clock of a single node has no influence on it.
pub fn s26(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    for (group, entries) in &test.log.groups {
        let stalls = excuses::of_stalled_leader(test, *group);
        let mut last: Option<(u64, u64)> = None;
        // Epoch, real time and group clock at the first undisturbed entry of the current epoch.
        let mut reference: Option<(u64, u64, u64)> = None;
        for (index, entry) in entries {
            let record = entry.record;
            let clock_ms = record.now;
            if let Some((last_index, last_ms)) = last
                && clock_ms < last_ms
            {
                findings.violation(|| {
                    format!(
                        "S26: the clock of group {group} went back from {last_ms} ms at log index {last_index} to {clock_ms} ms at index {index}"
                    )
                });
            }
            last = Some((*index, clock_ms));
            // Only commands of the leader move the clock.
            let moves_clock =
                record.epoch == record.in_force && record.commands.iter().any(is_leader_command);
            if moves_clock && stalls.overlaps(entry.applied_at, entry.applied_at) {
                findings.excused();
                continue;
            }
            let mut rates = rates_of_leader(test, *group, entry.applied_at, entry.applied_at);
            if !moves_clock || rates.all(is_tolerated) {
                findings.checked();
            } else {
                findings.excused();
            }
            if !moves_clock {
                continue;
            }
            let in_epoch = reference.filter(|(epoch, ..)| *epoch == record.in_force);
            let Some((epoch, t, reference_ms)) = in_epoch else {
                reference = Some((record.in_force, entry.applied_at, clock_ms));
                continue;
            };
            let elapsed_ms = elapsed_on_leader_ms(test, *group, t, entry.applied_at);
            let moved_ms = clock_ms.saturating_sub(reference_ms);
            if moved_ms.abs_diff(elapsed_ms) > CLOCK_DRIFT_MAX_MS + elapsed_ms / 100 {
                findings.violation(|| {
                    format!(
                        "S26: in epoch {epoch}, the clock of group {group} moved by {moved_ms} ms up to log index {index}, but {elapsed_ms} ms passed"
                    )
                });
            }
        }
    }
    findings.verdict()
}
