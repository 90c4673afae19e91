//! How the leader task claims the leadership of its group, starts an epoch, and steps down.

use std::{sync::atomic::Ordering, time::Duration};

use tokio::time::Instant;

use holdfast_raft::{LeaderHint, ProposeError, failpoints};
use holdfast_scheduler::{
    entry::BecomeLeader,
    ids::{Epoch, Name},
    leader::Input,
    levels,
    rows::TypedRows,
    time::Timestamp,
    views,
};

use super::{LeaderTask, ProposalEnd, ProposalResult, open_run_check::OpenRunCheck};
use crate::{
    machine::Proposal,
    settings::{STOP_MARGIN_ABOVE_LEASE, at_start, cluster},
    time::{clock::millis, group_clock::median_wall_ms},
    workers::promised_terms,
};

/// The wait before another claim, after one was refused or while there is no quorum.
const CLAIM_RETRY: Duration = Duration::from_millis(5);
/// How long a new leader waits until it knows the clocks of a quorum. They arrive on connections that are already open.
const CLOCKS_WAIT_MAX: Duration = Duration::from_secs(3);

/// Whether this node has lost the leadership since an earlier hint, even if it leads again by now. Then it does not
/// know which grants were lost, and how much work its workers accept, until they attach again.
fn has_lost_leadership(before: LeaderHint, hint: LeaderHint) -> bool {
    before.is_self && (!hint.is_self || hint.term != before.term)
}

impl LeaderTask {
    /// Follows a hint of `raft` about who leads.
    pub(super) fn follow_hint(&mut self) {
        let hint = *self.hints.borrow_and_update();
        let before = std::mem::replace(&mut self.hint, hint);
        if has_lost_leadership(before, hint) || (!hint.is_self && self.core.epoch().is_some()) {
            self.step_down();
        }
        if !hint.is_self {
            self.claimed_term = None;
            self.claim_again_at = None;
            self.partition.redirect_workers();
        } else if self.claimed_term != Some(hint.term) {
            self.claimed_term = Some(hint.term);
            self.claimed_at = Instant::now();
            self.claim();
        }
    }

    /// Steps down if the leader has lost its quorum, because another node may lead by now. Its workers look for the new
    /// leader. If there is none, they come back, and this task claims the leadership again once it has a quorum. The
    /// time in between does not count as silence of the workers.
    pub(super) fn check_quorum(&mut self) {
        if self.partition.replica.is_cut_off() {
            self.step_down();
            self.claim();
        }
    }

    /// From now on this task proposes nothing and confirms no heartbeat.
    pub(super) fn step_down(&mut self) {
        self.partition.clock.stop_leading();
        let awake_ms = self.awake_ms();
        drop(
            self.core
                .handle_input(Input::LostLeadership, awake_ms, Timestamp::default()),
        );
        self.partition.redirect_workers();
        // The next leader checks all runs by itself.
        self.open_run_check = OpenRunCheck::default();
        let without_wake_source = &self.partition.without_wake_source;
        without_wake_source.store(0, Ordering::Relaxed);
    }

    /// Proposes `BecomeLeader`, or sets a time to try again.
    pub(super) fn claim(&mut self) {
        self.claim_again_at = None;
        let Some(term) = self.claimed_term else {
            return;
        };
        if self.partition.replica.is_cut_off() {
            self.claimed_at = Instant::now(); // The other nodes have to send their clocks again.
            self.claim_again_at = Some(Instant::now() + CLAIM_RETRY);
            return;
        }
        failpoints::reach("lead::before-claim");
        let anchor_ms = match self.median_wall_ms() {
            Some(median_ms) => median_ms,
            None if self.claimed_at.elapsed() < CLOCKS_WAIT_MAX => {
                self.claim_again_at = Some(Instant::now() + CLAIM_RETRY);
                return;
            }
            None => {
                tracing::warn!(
                    group = self.partition.number,
                    "the group clock starts at the clock of this node, because too few other nodes have sent theirs"
                );
                self.node.clock.wall_ms()
            }
        };
        let claim = BecomeLeader {
            node: self.node.node,
            incarnation: self.node.incarnation.clone(),
            boot: self.node.boot.clone(),
            levels: (levels::FIRST, levels::NEWEST),
            anchor: Timestamp(anchor_ms),
        };
        let results = self.results_sender.clone();
        let replica = &self.partition.replica;
        replica.propose_with(Proposal::BecomeLeader(claim), move |result| {
            drop(results.send(ProposalEnd::Claim(term, result))); // The task may have ended.
        });
    }

    pub(super) fn claim_ended(&mut self, term: u64, result: ProposalResult) {
        if self.claimed_term != Some(term) {
            return;
        }
        match result {
            // If it was applied, the epoch starts with its effect.
            Ok(_) | Err(ProposeError::Stopped) => {}
            Err(error) => {
                tracing::debug!(group = self.partition.number, term, %error, "BecomeLeader was refused");
                self.claim_again_at = Some(Instant::now() + CLAIM_RETRY);
            }
        }
    }

    /// The median of the wall clocks of the nodes. It is not known before a quorum has sent its clocks, because one
    /// wrong clock must not move time.
    pub(super) fn median_wall_ms(&self) -> Option<u64> {
        let clock = &self.node.clock;
        let mono_ms = clock.mono_ms();
        let offsets = self.partition.replica.clock_offsets_ms().into_iter();
        let others = offsets.map(|offset| mono_ms.saturating_add_signed(offset));
        let voters = self.partition.replica.status().voters;
        let quorum = voters
            .iter()
            .map(|set| set.len() / 2 + 1)
            .max()
            .unwrap_or(1);
        (others.len() + 1 >= quorum).then(|| median_wall_ms(clock.wall_ms(), others))
    }

    /// How long before the end of its term a worker has to stop, if any member may still answer it as a deposed leader.
    fn longest_stop_margin(&self, members: &[Option<cluster::Notice>]) -> Duration {
        let notices = members.iter().flatten();
        let leases = notices.filter_map(|notice| notice.duration("raft.election_max"));
        let own = Duration::from_millis(self.lease_times.election_lease_ms);
        leases.fold(own, Duration::max) + STOP_MARGIN_ABOVE_LEASE
    }

    /// A `BecomeLeader` was applied. If it came from this process, the task acts as leader from now on.
    pub(super) async fn start_epoch(&mut self, epoch: u64, boot: &Name) {
        if *boot != self.node.boot || !self.hint.is_self || self.is_disputed {
            return self.step_down();
        }
        if self.core.epoch().is_some() {
            // It has claimed the group twice. Grants of the first epoch may be lost, so its workers attach again.
            self.step_down();
        }
        // The rows may be newer than the epoch. Their clock is at least its anchor, and no entry has a later time.
        let members = cluster::notices(&self.partition.replica);
        let stop_margin = self.longest_stop_margin(&members);
        let earlier = self.node.earlier_term.at(self.node.clock.mono_ms());
        let found = self.read_rows(move |rows| {
            let of_nodes = at_start::longest_term(&at_start::stored(rows)?, &members);
            let promised = views::sessions(rows)?.into_iter().filter_map(|session| {
                promised_terms::term_of(session.process.as_str(), stop_margin, earlier)
            });
            let longest_term = promised.fold(of_nodes, Duration::max);
            Ok((rows.partition()?.unwrap_or_default(), longest_term))
        });
        let Some((state, longest_term)) = found.await else {
            self.must_reload = true; // Then it claims the group again.
            return;
        };
        // The leader before this one may have given workers a longer lease term since this node last checked.
        self.lease_times.term_ms = self.lease_times.term_ms.max(millis(longest_term));
        self.core.set_min_term(self.lease_times.term_ms);
        failpoints::reach("lead::after-claim");
        let median_ms = self.median_wall_ms();
        self.partition
            .clock
            .start_leading(epoch, state.clock, median_ms, state.level);
        self.correct_clock().await;
        let group = self.partition.number;
        tracing::info!(group, epoch, "acts as leader");
        if state.level < levels::OLDEST_SERVED {
            let (stored, served) = (state.level, levels::OLDEST_SERVED);
            tracing::info!(
                group,
                "feature level raised from {stored} to {served}, the oldest that this release serves"
            );
        }
        metrics::counter!("holdfast_raft_leader_changes_total", "group" => group.to_string())
            .increment(1);
        metrics::counter!("holdfast_leases_carried_over_total", "group" => group.to_string())
            .increment(self.core.view().lease_count() as u64);
        self.handle_input(Input::BecameLeader(Epoch(epoch))).await;
        self.raise_level(); // Immediately, because calls wait for the first batch of old data and of a new cluster.
    }
}

#[cfg(test)]
mod tests {
    use holdfast_raft::NodeId;

    use super::*;

    #[test]
    fn a_leader_that_was_elected_again_has_lost_the_leadership_in_between() {
        let hint = |term, leader| LeaderHint {
            term,
            leader: Some(NodeId(leader)),
            is_self: leader == 1,
        };
        assert!(has_lost_leadership(hint(5, 1), hint(7, 1)));
        assert!(has_lost_leadership(hint(5, 1), hint(6, 2)));
        assert!(!has_lost_leadership(hint(5, 1), hint(5, 1)));
        assert!(!has_lost_leadership(hint(6, 2), hint(7, 1)));
    }
}
