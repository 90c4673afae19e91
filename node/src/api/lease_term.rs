//! Checks the lease term that this node gives to workers.

use std::time::Duration;

use super::Api;
use crate::{
    partitions::FIRST_PARTITION,
    settings::{LeaseSettings, timings},
};

impl Api {
    /// Why the leases that workers get now do not fit the elections, and what to do.
    pub(super) fn timing_problem(&self) -> Option<String> {
        let first = self.partitions.get(FIRST_PARTITION)?;
        let term = Duration::from_millis(first.offered_term_ms());
        timings::problem(self.settings.profile, LeaseSettings { term, ..self.lease })
    }
}
