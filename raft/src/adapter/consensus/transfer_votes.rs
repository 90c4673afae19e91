//! Decides whether a voter ignores the lease of its leader, because the candidate was asked to take over.
//!
//! openraft does so only if the request names exactly the vote of the voter. But the second election of a takeover names
//! that of the first, which some voters have refused.

use openraft::raft::VoteRequest;

use super::Consensus;
use crate::adapter::types::{CoreVote, Types};

impl Consensus {
    /// Names the vote of this node in the request of a transfer, unless the transfer is late. If that vote changes before
    /// openraft reads the request, the lease counts. Other requests stay as they are.
    pub(crate) async fn authorize_transfer(&self, request: &mut VoteRequest<Types>) {
        let Some(asking) = request.leadership_transfer_from else {
            return;
        };
        // This fails only if openraft has ended, and then nothing is granted.
        let own = self.raft.with_raft_state(|state| *state.vote_ref()).await;
        request.leadership_transfer_from = own.ok().filter(|own| !is_late(asking, *own));
    }
}

/// Whether the vote `own` is newer than the one under which the candidate was asked.
fn is_late(asking: CoreVote, own: CoreVote) -> bool {
    own > asking
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_election_of_a_takeover_is_late_only_if_the_first_has_succeeded() {
        let first_election = CoreVote::new(8, 2);
        assert!(!is_late(first_election, CoreVote::new_committed(7, 1)));
        assert!(is_late(first_election, CoreVote::new_committed(8, 2)));
    }
}
