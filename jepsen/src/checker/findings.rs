//! What a checker found out about one invariant, and the verdict that follows.

use crate::checker::spans::Timing;
use crate::records::Verdict;

/// Violations that a report describes for each invariant; the others are only counted.
const DESCRIBED_MAX: usize = 5;

/// Collects the findings of one checker. An invariant is valid only if some of its cases were judged.
#[derive(Debug, Default)]
pub struct Findings {
    checked: u64,
    excused: u64,
    violations: Vec<String>,
    omitted: usize,
    undecided: Option<String>,
}

impl Findings {
    /// Counts one more case in which the invariant was checked.
    pub fn checked(&mut self) {
        self.checked += 1;
    }

    pub fn checked_many(&mut self, count: usize) {
        self.checked += u64::try_from(count).unwrap_or(u64::MAX);
    }

    /// Counts a case in which a violation would have had an excuse. Such a case is never also checked.
    pub fn excused(&mut self) {
        self.excused += 1;
    }

    /// Counts a case with a time limit. `describe` is called if it was late.
    pub fn timed(&mut self, timing: Timing, describe: impl FnOnce() -> String) {
        match timing {
            Timing::InTime => self.checked(),
            Timing::Excused => self.excused(),
            Timing::Late { .. } => self.violation(describe),
        }
    }

    /// Adds a violation. `describe` is called only while there are few of them, because a
    /// description is costly.
    pub fn violation(&mut self, describe: impl FnOnce() -> String) {
        if self.violations.len() < DESCRIBED_MAX {
            self.violations.push(describe());
        } else {
            self.omitted += 1;
        }
    }

    /// Records why a case could not be decided. This makes the verdict unknown unless there is a
    /// violation.
    pub fn undecided(&mut self, reason: impl Into<String>) {
        self.undecided.get_or_insert(reason.into());
    }

    pub fn verdict(mut self) -> Verdict {
        if !self.violations.is_empty() {
            self.violations.sort_by_key(String::len);
            if self.omitted > 0 {
                let omitted = self.omitted;
                self.violations
                    .push(format!("further violations: {omitted}"));
            }
            return Verdict::Violated {
                descriptions: self.violations,
            };
        }
        match (self.undecided, self.checked, self.excused) {
            (Some(why), ..) => Verdict::Unknown { why },
            (None, 0, 0) => Verdict::NotExercised,
            (None, 0, excused) => Verdict::NotJudged { excused },
            (None, judged, excused) => Verdict::Valid { judged, excused },
        }
    }
}
