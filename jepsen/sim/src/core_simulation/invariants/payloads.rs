//! Invariants of large payloads: all parts are stored before a row refers to them.

use std::collections::BTreeMap;

use holdfast_scheduler::{
    ids::{PayloadId, RunId},
    large_payload,
    rows::{Key, Row},
};

use super::{
    super::{
        recording_rows::Write,
        violation::{Violation, require},
    },
    InvariantChecker, Observation,
};

impl InvariantChecker {
    pub(super) fn check_payloads(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        // Rows are written in the order of their keys, so those of one command come before its parts. Only the
        // last write of each row counts.
        let is_relevant = |write: &&Write| {
            matches!(
                write.key,
                Key::Part(..) | Key::Journal(..) | Key::Input(..) | Key::Signal(..)
            )
        };
        let writes = entry.writes.iter().filter(is_relevant);
        let newest: BTreeMap<&Key, Option<&Row>> = writes
            .map(|write| (&write.key, write.after.as_ref()))
            .collect();
        for (key, row) in &newest {
            if let Key::Part(run, payload, number) = key {
                let part = (run.clone(), *payload, *number);
                if row.is_some() {
                    self.parts.insert(part);
                } else {
                    self.parts.remove(&part);
                }
            }
        }
        for (key, row) in newest {
            match (key, row) {
                (Key::Journal(run, ..), Some(Row::Journal(row))) => {
                    self.check_parts(run, large_payload::referred_to_by(row))?;
                }
                (Key::Input(run, _), Some(Row::Bytes(input))) => {
                    self.check_parts(run, PayloadId::parse(input))?;
                }
                (Key::Signal(run, ..), Some(Row::Signal(signal))) => {
                    self.check_parts(run, PayloadId::parse(&signal.payload))?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn check_parts(
        &self,
        run: &RunId,
        payloads: impl IntoIterator<Item = PayloadId>,
    ) -> Result<(), Violation> {
        for payload in payloads {
            let is_stored = |number| self.parts.contains(&(run.clone(), payload, number));
            require!(
                (0..payload.parts()).all(is_stored),
                "S33",
                "a row of {run} refers to a payload whose parts are not all stored"
            );
        }
        Ok(())
    }
}
