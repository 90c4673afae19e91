//! The invariant of serial keys: once a run has begun to work, no other run of its key does until it has ended.

use holdfast_scheduler::rows::{Key, Row};

use super::{
    super::violation::{Violation, require},
    InvariantChecker, Observation,
};

impl InvariantChecker {
    pub(super) fn check_turns(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        for write in entry.writes {
            let Key::Run(id) = &write.key else { continue };
            match (&write.before, &write.after) {
                (_, Some(Row::Run(run))) => {
                    let Some(key) = &run.order.serial_key else {
                        continue;
                    };
                    if run.leases().is_empty() {
                        continue;
                    }
                    let working = self.working_runs.entry(key.clone());
                    let working = working.or_insert_with(|| id.clone());
                    require!(
                        working == id,
                        "turns",
                        "run {id} began before {working} had ended, which has the same serial key"
                    );
                }
                (Some(Row::Run(run)), None) => {
                    if let Some(key) = &run.order.serial_key
                        && self.working_runs.get(key) == Some(id)
                    {
                        self.working_runs.remove(key);
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
