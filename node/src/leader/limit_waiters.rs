//! Finds the steps that may pass a limit, so that the command of the leader can name them.
//!
//! Without the names every replica would have to search for them, behind any number of steps whose workers are away.
//! The result is a hint, because `apply` checks each step again.
//!
//! `core` requests one search at a time for each limit. If something changes meanwhile, it requests the next one
//! afterwards.

use std::sync::Arc;

use holdfast_raft::Freshness;
use holdfast_scheduler::{
    bounds::RUNS_PER_COMMAND_MAX,
    commands::limits::waiter_search::{AdmissibleWaiters, WaiterSearch},
    effect::Effect,
    entry::{AdmitWaiters, LeaderCommand},
    ids::LimitName,
    leader::{CommandOutcome, Input},
    reply::Reply,
    time::Timestamp,
};

use super::{LeaderTask, ProposalEnd, ProposalResult};
use crate::{machine::SnapshotRows, partitions::Partition};

pub(super) struct SearchResult {
    /// The id of the command for which `core` needs the result.
    id: u64,
    limit: LimitName,
    /// `None` if the rows could not be read.
    found: Option<AdmissibleWaiters>,
}

impl LeaderTask {
    pub(super) fn search_waiters(&mut self, id: u64, limit: LimitName) {
        let (partition, now) = (Arc::clone(&self.partition), self.now());
        self.searches.spawn(async move {
            let found = search(&partition, &limit, now).await;
            SearchResult { id, limit, found }
        });
    }

    /// Proposes to admit the steps that were found.
    pub(super) async fn search_ended(&mut self, result: SearchResult) {
        let SearchResult { id, limit, found } = result;
        let Some(found) = found else {
            let outcome = CommandOutcome::Refused;
            return self.handle_input(Input::CommandDone { id, outcome }).await;
        };
        let reopening = found.reopening.into_iter();
        let reopening = reopening.map(|(limit, at)| Effect::LimitWaits { limit, at });
        self.handle_input(Input::Effects(reopening.collect())).await;
        let waiters = found.waiters;
        if waiters.is_empty() {
            let outcome = CommandOutcome::Done;
            self.handle_input(Input::CommandDone { id, outcome }).await;
        } else {
            self.admit(id, AdmitWaiters { limit, waiters });
        }
    }

    fn admit(&self, id: u64, admit: AdmitWaiters) {
        let is_full = admit.waiters.len() >= RUNS_PER_COMMAND_MAX;
        let results = self.results_sender.clone();
        let ended = move |result: ProposalResult| {
            let result = match result {
                // More steps may be waiting behind these.
                Ok((Reply::Processed { count, .. }, at)) if is_full => Ok((
                    Reply::Processed {
                        count,
                        has_more: true,
                    },
                    at,
                )),
                result => result,
            };
            drop(results.send(ProposalEnd::Command(id, result))); // The task may have ended.
        };
        let replica = &self.partition.replica;
        replica.propose_with(LeaderCommand::AdmitWaiters(admit).into(), ended);
    }
}

/// No entry is applied during a read, so a long search takes several.
async fn search(
    partition: &Partition,
    limit: &LimitName,
    now: Timestamp,
) -> Option<AdmissibleWaiters> {
    let (indexes, limit) = (Arc::clone(&partition.indexes), limit.clone());
    let read = partition.replica.read(Freshness::Stale, move |rows| {
        WaiterSearch::begin(&SnapshotRows(rows), &indexes.read(), limit, now)
    });
    let mut search = read.await.ok()?.0.ok()?;
    while !search.is_over() {
        let indexes = Arc::clone(&partition.indexes);
        let read = partition.replica.read(Freshness::Stale, move |rows| {
            let checked = search.check_more(&SnapshotRows(rows), &indexes.read());
            checked.map(|()| search)
        });
        search = read.await.ok()?.0.ok()?;
    }
    Some(search.found)
}
