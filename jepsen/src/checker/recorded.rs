//! Reads every file of a recorded test run into memory.
//!
//! The last line of a file may be incomplete after a crash and is then ignored. Any other line that
//! cannot be parsed is reported with its file and number, and makes the verdict on the whole test
//! run "unknown".

use std::collections::BTreeMap;
use std::path::Path;

use serde::de::DeserializeOwned;

use crate::checker::status::GroupStatus;
use crate::load::{FLOOD, tenant_of};
use crate::records::{
    AppliedEntry, AttemptEvent, EFFECTS, EVENTS, Effect, EventCall, Fault, FinalRun, HEALTH,
    HISTORY, HealthSample, JOURNAL_PREFIX, NEMESIS, Op, PROOF, ProofPlan, READS, REQUESTS,
    RESTORED, RequestCall, RestoredBackup, SETUP, Setup, StreamRead, TAP_PREFIX, WORKERS_PREFIX,
};

/// The status of all groups on all nodes, once a second: CSV with a header.
const GROUPS: &str = "groups.csv";

#[derive(Debug, Clone, Default)]
pub struct Records {
    pub setup: Setup,
    /// Operations of clients, in the order sent.
    pub history: Vec<Op>,
    /// Calls about requests to counters, in the order sent.
    pub request_calls: Vec<RequestCall>,
    /// Calls of the readers of streams, in the order in which they returned.
    pub stream_reads: Vec<StreamRead>,
    /// Starts with a rule for overlaps, in the order sent.
    pub event_calls: Vec<EventCall>,
    /// Calls that the sink received, in the order in which it handled them.
    pub effects: Vec<Effect>,
    /// Attempts at steps on all workers, in time order.
    pub attempt_events: Vec<AttemptEvent>,
    /// What each node applied, in the order written, by the name of the node (`n1`).
    pub taps: BTreeMap<String, Vec<AppliedEntry>>,
    pub faults: Vec<Fault>,
    /// All runs as each node had them after the faults ended, by the name of the node.
    pub journals: BTreeMap<String, Vec<FinalRun>>,
    /// Clusters that were restored from a backup; empty if the file does not exist.
    pub restored: Vec<RestoredBackup>,
    /// The reports in time order; empty if the file does not exist.
    pub groups: Vec<GroupStatus>,
    /// In time order; empty if the file does not exist.
    pub health: Vec<HealthSample>,
    /// Only `jepsen prove` writes one.
    pub proof: Option<ProofPlan>,
    /// Files that are missing and lines that cannot be parsed.
    pub unreadable: Vec<String>,
}

impl Records {
    /// The history without the calls of floods. These are meant to be more than the nodes can serve, and are repeated until
    /// they succeed.
    pub fn operations_of_load(&self) -> impl Iterator<Item = &Op> {
        let is_of_flood = |op: &Op| op.call.run().and_then(tenant_of) == Some(FLOOD);
        self.history.iter().filter(move |op| !is_of_flood(op))
    }

    /// Reads a folder. Problems are listed in `unreadable`.
    pub fn read(folder: &Path) -> Self {
        let mut records = Self::default();
        let mut names: Vec<String> = match std::fs::read_dir(folder) {
            Ok(entries) => entries
                .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
                .collect(),
            Err(cause) => {
                let problem = format!("{} cannot be read: {cause}", folder.display());
                records.unreadable.push(problem);
                return records;
            }
        };
        names.sort();
        for required in [SETUP, HISTORY, EFFECTS, NEMESIS] {
            if !names.iter().any(|name| name == required) {
                records.unreadable.push(format!("{required} is missing"));
            }
        }
        for prefix in [TAP_PREFIX, JOURNAL_PREFIX] {
            if !names.iter().any(|name| name.starts_with(prefix)) {
                let problem = format!("{prefix}N.jsonl is missing for every node");
                records.unreadable.push(problem);
            }
        }
        for name in &names {
            records.read_file(folder, name);
        }
        if names.iter().any(|name| name == SETUP) && records.setup.phases[3] == 0 {
            let problem = format!("{SETUP}: the test run was interrupted before its end");
            records.unreadable.push(problem);
        }
        records.sort();
        records
    }

    fn read_file(&mut self, folder: &Path, name: &str) {
        let node = |prefix: &str| {
            let number = name.strip_prefix(prefix)?.strip_suffix(".jsonl")?;
            Some(format!("n{number}"))
        };
        let path = folder.join(name);
        let problems = &mut self.unreadable;
        match name {
            SETUP => self.setup = json(&path, name, problems).unwrap_or_default(),
            PROOF => self.proof = json(&path, name, problems),
            HISTORY => self.history = json_lines(&path, name, problems),
            REQUESTS => self.request_calls = json_lines(&path, name, problems),
            READS => self.stream_reads = json_lines(&path, name, problems),
            EVENTS => self.event_calls = json_lines(&path, name, problems),
            EFFECTS => self.effects = json_lines(&path, name, problems),
            NEMESIS => self.faults = json_lines(&path, name, problems),
            RESTORED => self.restored = json_lines(&path, name, problems),
            HEALTH => self.health = json_lines(&path, name, problems),
            GROUPS => self.groups = group_statuses(&path, name, problems),
            _ => {
                if let Some(node) = node(TAP_PREFIX) {
                    self.taps.insert(node, json_lines(&path, name, problems));
                } else if let Some(node) = node(JOURNAL_PREFIX) {
                    let runs = json_lines(&path, name, problems);
                    self.journals.insert(node, runs);
                } else if node(WORKERS_PREFIX).is_some() {
                    self.attempt_events
                        .extend(json_lines(&path, name, problems));
                }
            }
        }
    }

    /// Sorts everything as the fields say. Tests call this after they have changed something.
    pub fn sort(&mut self) {
        self.history.sort_by_key(|op| (op.t_inv, op.id));
        self.request_calls.sort_by_key(|call| call.t_inv);
        self.stream_reads.sort_by_key(|read| read.t);
        self.event_calls.sort_by_key(|call| call.t_inv);
        self.effects.sort_by_key(|effect| effect.seq);
        self.attempt_events.sort_by_key(|event| event.t);
        self.faults.sort_by_key(|fault| fault.t);
        self.groups.sort_by_key(|status| status.t);
    }
}

fn json<T: DeserializeOwned>(path: &Path, name: &str, problems: &mut Vec<String>) -> Option<T> {
    let text = std::fs::read(path);
    let value = text.and_then(|text| Ok(serde_json::from_slice(&text)?));
    value
        .map_err(|cause| problems.push(format!("{name}: {cause}")))
        .ok()
}

fn json_lines<T: DeserializeOwned>(path: &Path, name: &str, problems: &mut Vec<String>) -> Vec<T> {
    let bytes = match std::fs::read(path) {
        Ok(bytes) => bytes,
        Err(cause) => {
            problems.push(format!("{name}: {cause}"));
            return Vec::new();
        }
    };
    let mut values = Vec::new();
    let lines: Vec<&[u8]> = bytes.split(|byte| *byte == b'\n').collect();
    for (number, line) in (1..).zip(&lines) {
        if line.is_empty() {
            continue;
        }
        match serde_json::from_slice(line) {
            Ok(value) => values.push(value),
            // Text after the last line break is a line that was not written completely.
            Err(_) if number == lines.len() => {}
            Err(cause) => problems.push(format!("{name}:{number}: {cause}")),
        }
    }
    values
}

fn group_statuses(path: &Path, name: &str, problems: &mut Vec<String>) -> Vec<GroupStatus> {
    let text = match std::fs::read_to_string(path) {
        Ok(text) => text,
        Err(cause) => {
            problems.push(format!("{name}: {cause}"));
            return Vec::new();
        }
    };
    let complete_lines = text.rfind('\n').map_or("", |end| &text[..end]);
    let mut statuses = Vec::new();
    for (number, line) in (1..).zip(complete_lines.lines()).skip(1) {
        match GroupStatus::parse(line) {
            Some(status) => statuses.push(status),
            None => problems.push(format!("{name}:{number}: not a line of this table")),
        }
    }
    statuses
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> (Vec<u64>, Vec<String>) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("x.jsonl");
        std::fs::write(&path, text).unwrap();
        let mut problems = Vec::new();
        (json_lines(&path, "x.jsonl", &mut problems), problems)
    }

    #[test]
    fn only_the_last_line_may_be_incomplete() {
        assert_eq!(read("1\n2\n3\n"), (vec![1, 2, 3], vec![]));
        assert_eq!(read("1\n2\n{\"a"), (vec![1, 2], vec![]));
        let (values, problems) = read("1\n{\"a\n3\n");
        assert_eq!(values, [1, 3]);
        assert!(problems[0].starts_with("x.jsonl:2: "), "{problems:?}");
    }

    #[test]
    fn a_malformed_last_line_with_a_line_break_is_reported() {
        let (_, problems) = read("1\nx\n");
        assert_eq!(problems.len(), 1);
    }

    #[test]
    fn missing_files_are_reported() {
        let folder = tempfile::tempdir().unwrap();
        let problems = Records::read(folder.path()).unreadable;
        assert!(problems.contains(&"history.jsonl is missing".to_owned()));
        let no_tap = "tap.nN.jsonl is missing for every node";
        assert!(problems.contains(&no_tap.to_owned()), "{problems:?}");
    }
}
