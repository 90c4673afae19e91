//! Informs workers how many of their places this partition needs, so that they can divide them among all partitions.

use super::{LeaderCore, Output};
use crate::ids::SessionId;

/// The demand changes with each run, so it is sent no more often than this.
const PAUSE_MS: u64 = 5;
/// The pause is a millisecond longer for this many workers, because the leader looks at each of them.
const WORKERS_PER_MS: u64 = 10;
/// If partitions take turns at a place, the worker asks for it as soon as it is in use. So it does not learn that for up to
/// this long, in which the run can request its first step.
const FIRST_STEP_MS: u64 = 200;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Demand {
    /// The number of the worker's share. Under it, the partition never has more attempts than its places or `used`.
    pub share: u64,
    pub used: u32,
    /// The work that the worker would get with more places, up to its capacity.
    pub waiting: u32,
}

impl LeaderCore {
    /// When `send_demand` has something to check.
    pub(super) fn demand_due(&self) -> Option<u64> {
        let mut loads = self.view.transient.loads.values();
        let is_needed = self.is_demand_outdated && loads.any(|load| load.capacity.is_divided());
        is_needed.then_some(self.demand_paused_until)
    }

    pub(super) fn send_demand(&mut self, mono: u64) {
        if self.demand_due().is_none_or(|due| mono < due) {
            return;
        }
        let sessions = self.view.transient.loads.keys().copied();
        let open: Vec<SessionId> = sessions.filter(|id| self.sessions.is_open(*id)).collect();
        self.is_demand_outdated = false;
        self.demand_paused_until = mono + PAUSE_MS + open.len() as u64 / WORKERS_PER_MS;
        for session in open {
            let waiting = self.view.waiting_for(session, &self.sessions);
            let proposed = self.view.transient.reserved.count(session);
            let Some(load) = self.view.transient.loads.get_mut(&session) else {
                continue;
            };
            if load.is_about_to_use_only_place(proposed)
                && mono < *load.withheld_since.get_or_insert(mono) + FIRST_STEP_MS
            {
                self.is_demand_outdated = true;
                continue;
            }
            load.withheld_since = None;
            let demand = Demand {
                share: load.capacity.share.number,
                used: load.used() + proposed,
                waiting: u32::try_from(waiting)
                    .unwrap_or(u32::MAX)
                    .min(load.capacity.total),
            };
            if load.reported.replace(demand) != Some(demand) {
                self.outputs.push(Output::Demand { session, demand });
            }
        }
    }
}
