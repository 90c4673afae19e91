//! Records faults in `nemesis.jsonl`, so that each one has an ID, a beginning and an end.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::ProgressFn;
use crate::clock::monotonic_ns;
use crate::records::{Fault, FaultStatus};
use crate::store::JsonLines;

/// The file with the faults of a test run.
pub(super) struct FaultLog {
    file: JsonLines,
    next_id: AtomicU64,
    /// How often each kind of fault was installed, by its name.
    installed: Mutex<BTreeMap<String, u32>>,
    on_progress: ProgressFn,
}

impl FaultLog {
    pub(super) fn new(file: JsonLines, on_progress: ProgressFn) -> Arc<Self> {
        Arc::new(Self {
            file,
            next_id: AtomicU64::new(1),
            installed: Mutex::default(),
            on_progress,
        })
    }

    pub(super) fn times_installed(&self, name: &str) -> u32 {
        self.installed.lock().get(name).copied().unwrap_or_default()
    }

    fn append(&self, line: &Fault) {
        if line.status == FaultStatus::Installed {
            *self.installed.lock().entry(line.fault.clone()).or_default() += 1;
        }
        let written = self.file.append(line);
        let prefix = match line.status {
            FaultStatus::Installed => "",
            FaultStatus::Healed => "repaired  ",
            FaultStatus::Unrepaired => "not repaired  ",
            FaultStatus::Skipped => "skipped  ",
            FaultStatus::Indeterminate => "unclear  ",
        };
        let targets = line.targets.join(",");
        (self.on_progress)(&format!("{prefix}{} {targets}  {}", line.fault, line.note));
        if let Err(cause) = written {
            (self.on_progress)(&format!("nemesis.jsonl cannot be written: {cause}"));
        }
    }
}

/// One turn of a kind of fault, and the only way to record it.
///
/// A fault begins with the first record that says that it took effect, or may have. All records up to its end have the
/// same ID. A turn may have several faults, one after the other. If one has no end when this value is dropped, it ends
/// then, so no kind of fault can stay open.
pub struct Injection {
    log: Arc<FaultLog>,
    name: &'static str,
    /// The first record of the fault that has not ended yet.
    active: Mutex<Option<Fault>>,
}

impl Injection {
    pub(super) fn new(log: &Arc<FaultLog>, name: &'static str) -> Self {
        Self {
            log: Arc::clone(log),
            name,
            active: Mutex::new(None),
        }
    }

    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Records and logs what happened to the fault.
    pub fn record(&self, targets: &[&str], status: FaultStatus, note: &str) {
        self.record_at(monotonic_ns(), targets, status, note);
    }

    /// Like `record`, for a fault that began before it could be confirmed.
    pub fn record_at(&self, t: u64, targets: &[&str], status: FaultStatus, note: &str) {
        let mut active = self.active.lock();
        let id = match (&*active, status) {
            (_, FaultStatus::Skipped) => None,
            (Some(first), _) => first.id,
            (None, _) => Some(self.log.next_id.fetch_add(1, Ordering::Relaxed)),
        };
        let line = Fault {
            id,
            t,
            fault: self.name.to_owned(),
            targets: targets.iter().map(ToString::to_string).collect(),
            status,
            note: note.to_owned(),
        };
        self.log.append(&line);
        match status {
            FaultStatus::Installed | FaultStatus::Indeterminate => {
                active.get_or_insert(line);
            }
            FaultStatus::Healed | FaultStatus::Unrepaired => *active = None,
            FaultStatus::Skipped => {}
        }
    }
}

impl Drop for Injection {
    fn drop(&mut self) {
        if let Some(first) = self.active.get_mut().take() {
            self.log.append(&Fault {
                t: monotonic_ns(),
                status: FaultStatus::Healed,
                note: "nothing is left to repair".to_owned(),
                ..first
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::FaultStatus::{Healed, Indeterminate, Installed, Skipped, Unrepaired};

    /// The ID and the status of each line that these calls write.
    fn recorded(inject: impl FnOnce(&Arc<FaultLog>)) -> Vec<(Option<u64>, FaultStatus)> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("nemesis.jsonl");
        let file = JsonLines::open(&path).unwrap();
        inject(&FaultLog::new(file, Arc::new(|_| {})));
        let text = std::fs::read_to_string(path).unwrap();
        let lines = text.lines().map(|line| serde_json::from_str(line).unwrap());
        lines.map(|line: Fault| (line.id, line.status)).collect()
    }

    #[test]
    fn a_fault_that_records_no_end_ends_with_its_turn() {
        for status in [Installed, Indeterminate] {
            let lines = recorded(|log| Injection::new(log, "transfer").record(&[], status, ""));
            assert_eq!(lines, [(Some(1), status), (Some(1), Healed)]);
        }
    }

    #[test]
    fn faults_of_the_same_kind_on_the_same_target_have_their_own_ids() {
        let lines = recorded(|log| {
            let [one, other] = ["kill-worker"; 2].map(|name| Injection::new(log, name));
            one.record(&["w1"], Installed, "");
            other.record(&["w1"], Installed, "");
            other.record(&["w1"], Unrepaired, "");
            one.record(&["w1", "w2"], Healed, "");
            one.record(&["w1"], Skipped, "");
            one.record(&["w1"], Installed, "");
        });
        let expected = [
            (Some(1), Installed),
            (Some(2), Installed),
            (Some(2), Unrepaired),
            (Some(1), Healed),
            (None, Skipped),
            (Some(3), Installed),
            (Some(3), Healed),
        ];
        assert_eq!(lines, expected);
    }
}
