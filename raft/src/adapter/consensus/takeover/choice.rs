//! Chooses the follower that starts an election after the leader has died.
//!
//! A follower with a shorter log must not try. It cannot win, and its vote for itself makes it refuse the one that can.

use std::{cmp::Reverse, collections::BTreeSet};

use crate::{
    adapter::types::{CoreLogId, CoreVote},
    types::NodeId,
};

/// A new leader applies this many entries without a noticeable delay.
const BACKLOG_MAX: u64 = 64;

/// What a voter has answered.
#[derive(Debug, Clone, Copy)]
pub(super) struct Voter {
    pub(super) node: NodeId,
    pub(super) vote: CoreVote,
    pub(super) last: Option<CoreLogId>,
    pub(super) applied: u64,
    pub(super) is_slow: bool,
}

impl Voter {
    /// The longest log is best. Among equal logs, a slow voter comes last, and so does one with much to apply, since it
    /// could not lead before that is done. Then the lowest id is best.
    fn rank(&self) -> impl Ord + use<> {
        let last = self.last.map_or(0, |id| id.index);
        let is_ready = last.saturating_sub(self.applied) <= BACKLOG_MAX;
        (self.last, !self.is_slow, is_ready, Reverse(self.node))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Choice {
    /// Another node has been elected.
    Replaced,
    /// Too few voters have answered, or an election runs that can succeed.
    Wait,
    /// This voter should start an election, if it still has this vote.
    Elect { candidate: NodeId, vote: CoreVote },
}

/// `dead` is the vote of the dead leader. `sets` are the sets of all voters, of which a candidate needs a majority each.
pub(super) fn choose(dead: CoreVote, voters: &[Voter], sets: &[BTreeSet<NodeId>]) -> Choice {
    let votes = voters.iter().map(|voter| voter.vote);
    let newest = votes.max_by_key(|vote| (vote.leader_id, vote.committed));
    let best = voters.iter().max_by_key(|voter| voter.rank());
    let (Some(newest), Some(best)) = (newest, best) else {
        return Choice::Wait;
    };
    let has_election = newest > dead;
    if has_election && newest.committed {
        return Choice::Replaced;
    }
    let candidate = NodeId(newest.leader_id.node_id);
    if !is_quorum(sets, voters) || (has_election && can_win(candidate, voters, sets)) {
        return Choice::Wait;
    }
    Choice::Elect {
        candidate: best.node,
        vote: best.vote,
    }
}

/// A candidate that has not answered may have the longest log.
fn can_win(candidate: NodeId, voters: &[Voter], sets: &[BTreeSet<NodeId>]) -> bool {
    let Some(candidate) = voters.iter().find(|voter| voter.node == candidate) else {
        return true;
    };
    let mut supporters = voters.to_vec();
    supporters.retain(|voter| voter.last <= candidate.last);
    is_quorum(sets, &supporters)
}

pub(super) fn has_longest_log(node: NodeId, voters: &[Voter]) -> bool {
    let longest = voters.iter().map(|voter| voter.last).max();
    voters
        .iter()
        .any(|voter| voter.node == node && Some(voter.last) == longest)
}

pub(super) fn is_quorum(sets: &[BTreeSet<NodeId>], voters: &[Voter]) -> bool {
    sets.iter().all(|set| {
        let members = voters.iter().filter(|voter| set.contains(&voter.node));
        members.count() > set.len() / 2
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dead() -> CoreVote {
        CoreVote::new_committed(7, 1)
    }

    /// A follower of the dead leader that has applied its whole log.
    fn follower(node: u64, last: u64) -> Voter {
        let vote = dead();
        Voter {
            node: NodeId(node),
            vote,
            last: Some(CoreLogId::new(vote.leader_id, last)),
            applied: last,
            is_slow: false,
        }
    }

    fn candidate(node: u64, last: u64) -> Voter {
        Voter {
            vote: CoreVote::new(8, node),
            ..follower(node, last)
        }
    }

    fn choose_among(count: u64, voters: &[Voter]) -> Choice {
        choose(dead(), voters, &[(1..=count).map(NodeId).collect()])
    }

    fn elect(voter: Voter) -> Choice {
        Choice::Elect {
            candidate: voter.node,
            vote: voter.vote,
        }
    }

    #[test]
    fn the_follower_with_the_longer_log_goes_first_whatever_its_id_and_its_backlog() {
        for (longer, shorter) in [(2, 3), (3, 2)] {
            let longer = Voter {
                applied: 0,
                ..follower(longer, 901)
            };
            let voters = [follower(shorter, 900), longer];
            assert_eq!(choose_among(3, &voters), elect(longer));
        }
    }

    #[test]
    fn among_equal_logs_the_lowest_id_goes_first_unless_it_has_much_to_apply() {
        let (mut low, high) = (follower(2, 900), follower(3, 900));
        low.applied -= BACKLOG_MAX;
        assert_eq!(choose_among(3, &[high, low]), elect(low));
        low.applied -= 1;
        assert_eq!(choose_among(3, &[high, low]), elect(high));
    }

    #[test]
    fn a_slow_follower_goes_first_only_with_the_longer_log() {
        let slow = |last| Voter {
            is_slow: true,
            ..follower(2, last)
        };
        let quick = follower(3, 900);
        assert_eq!(choose_among(3, &[slow(900), quick]), elect(quick));
        assert_eq!(choose_among(3, &[slow(901), quick]), elect(slow(901)));
    }

    #[test]
    fn an_election_that_can_succeed_is_not_disturbed() {
        let equal = [follower(2, 900), candidate(3, 900)];
        assert_eq!(choose_among(3, &equal), Choice::Wait);
        let has_voted = Voter {
            vote: candidate(5, 900).vote,
            ..follower(2, 900)
        };
        let without_candidate = [has_voted, follower(3, 900), follower(4, 900)];
        assert_eq!(choose_among(5, &without_candidate), Choice::Wait);
    }

    #[test]
    fn a_candidate_with_a_shorter_log_is_followed_by_another_election() {
        let longer = candidate(2, 901);
        assert_eq!(choose_among(3, &[longer, candidate(3, 900)]), elect(longer));
    }

    #[test]
    fn no_election_begins_without_a_majority_of_each_set_of_voters() {
        assert_eq!(choose_among(3, &[follower(2, 900)]), Choice::Wait);
        let joint = [[1, 2, 3], [1, 2, 4]].map(|set| set.map(NodeId).into());
        let voters = [follower(2, 900), follower(3, 900)];
        assert_eq!(choose(dead(), &voters, &joint), Choice::Wait);
    }

    #[test]
    fn a_follower_that_notices_the_death_late_leaves_the_new_leader_alone() {
        let leader = Voter {
            vote: CoreVote::new_committed(8, 3),
            ..follower(3, 900)
        };
        let voters = [follower(2, 900), leader];
        assert_eq!(choose_among(3, &voters), Choice::Replaced);
    }
}
