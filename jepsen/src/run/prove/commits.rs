//! Follows the log while the nodes write it: which entries record something of a run, and the status of the run.

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;

use parking_lot::Mutex;

use crate::checker::log::run_of_event;
use crate::records::{AppliedEntry, TapEvent};
use crate::store::read_complete_lines;

/// A node writes an entry to its file before it sends any message about it. So a message about a commit never comes
/// before the commit is found here.
#[derive(Debug)]
pub(super) struct Commits {
    /// The files to which the nodes write what they apply.
    taps: Vec<PathBuf>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// How far each file has been read.
    offsets: HashMap<PathBuf, u64>,
    runs: HashMap<String, RunLog>,
}

#[derive(Debug, Default)]
struct RunLog {
    /// The log indexes of the entries that record something of the run or of its children.
    entries: BTreeSet<u64>,
    /// The newest status, and the log index at which the run reached it.
    status: Option<(u64, String)>,
}

impl Commits {
    pub(super) fn new(taps: Vec<PathBuf>) -> Self {
        Self {
            taps,
            state: Mutex::default(),
        }
    }

    /// How many log entries record something of a run so far.
    pub(super) fn count(&self, run: &str) -> usize {
        let state = self.read();
        state.runs.get(run).map_or(0, |run| run.entries.len())
    }

    /// The status of a run, such as `COMPLETED`. It is empty before the run has started.
    pub(super) fn status(&self, run: &str) -> String {
        let state = self.read();
        let status = state.runs.get(run).and_then(|run| run.status.as_ref());
        status.map_or_else(String::new, |(_, status)| status.clone())
    }

    /// The run and its children, as far as they are quarantined. A run waits for its children.
    pub(super) fn quarantined(&self, run: &str) -> Vec<String> {
        let state = self.read();
        let family = state.runs.iter().filter(|(id, _)| root_of(id) == run);
        let quarantined = family.filter(|(_, log)| {
            let status = log.status.as_ref();
            status.is_some_and(|(_, status)| status == "QUARANTINED")
        });
        quarantined.map(|(id, _)| id.clone()).collect()
    }

    /// Reads what the nodes have written since the last call.
    fn read(&self) -> parking_lot::MutexGuard<'_, State> {
        let mut state = self.state.lock();
        for tap in &self.taps {
            let offset = state.offsets.get(tap).copied().unwrap_or_default();
            // A file that cannot be read now is read the next time.
            let Ok((text, offset)) = read_complete_lines(tap, offset) else {
                continue;
            };
            state.offsets.insert(tap.clone(), offset);
            for line in text.lines() {
                if let Ok(entry) = serde_json::from_str::<AppliedEntry>(line) {
                    state.add(&entry);
                }
            }
        }
        state
    }
}

/// The id of a child begins with that of its parent.
fn root_of(run: &str) -> &str {
    run.split('~').next().unwrap_or(run)
}

impl State {
    fn add(&mut self, entry: &AppliedEntry) {
        let commands = entry.commands.iter();
        let applied = commands.filter(|command| command.answer == "ok");
        let runs = applied.filter_map(|command| command.run.as_deref());
        let changed = entry.events.iter().filter_map(run_of_event);
        for run in runs.chain(changed) {
            let log = self.runs.entry(root_of(run).to_owned()).or_default();
            log.entries.insert(entry.index);
        }
        for event in &entry.events {
            let TapEvent::Run { run, status } = event else {
                continue;
            };
            let log = self.runs.entry(run.clone()).or_default();
            // A node that was restarted applies old entries again.
            if log.status.as_ref().is_none_or(|(at, _)| *at <= entry.index) {
                log.status = Some((entry.index, status.clone()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;
    use std::io::Write as _;
    use std::path::Path;

    use super::*;
    use crate::records::AppliedCommand;

    fn append(tap: &Path, index: u64, run: &str, status: &str) {
        let entry = AppliedEntry {
            t: index,
            group: 1,
            index,
            epoch: 1,
            in_force: 1,
            now: index,
            commands: vec![AppliedCommand {
                run: Some(run.to_owned()),
                answer: "ok".to_owned(),
                ..AppliedCommand::default()
            }],
            events: vec![TapEvent::Run {
                run: run.to_owned(),
                status: status.to_owned(),
            }],
            digest: String::new(),
        };
        let mut file = OpenOptions::new()
            .create(true)
            .append(true)
            .open(tap)
            .unwrap();
        writeln!(file, "{}", serde_json::to_string(&entry).unwrap()).unwrap();
    }

    #[test]
    fn each_entry_about_a_run_counts_once_whichever_node_wrote_it() {
        let folder = tempfile::tempdir().unwrap();
        let taps = [1, 2].map(|node| folder.path().join(format!("tap.n{node}.jsonl")));
        let commits = Commits::new(taps.to_vec());
        assert_eq!(
            (commits.count("a"), commits.status("a")),
            (0, String::new())
        );
        append(&taps[0], 5, "a", "READY");
        append(&taps[1], 5, "a", "READY");
        append(&taps[1], 6, "a", "RUNNING");
        append(&taps[1], 7, "b", "READY");
        assert_eq!(commits.count("a"), 2);
        append(&taps[0], 5, "a", "READY");
        append(&taps[0], 8, "a~0", "COMPLETED");
        assert_eq!(commits.count("a"), 3);
        assert_eq!(commits.status("a"), "RUNNING");
    }

    #[test]
    fn a_run_whose_child_is_quarantined_cannot_go_on_before_that_is_resumed() {
        let folder = tempfile::tempdir().unwrap();
        let tap = folder.path().join("tap.n1.jsonl");
        let commits = Commits::new(vec![tap.clone()]);
        append(&tap, 5, "a", "WAITING");
        append(&tap, 6, "a~ship", "QUARANTINED");
        append(&tap, 7, "ab", "QUARANTINED");
        assert_eq!(commits.quarantined("a"), ["a~ship"]);
        append(&tap, 8, "a~ship", "READY");
        assert!(commits.quarantined("a").is_empty());
    }
}
