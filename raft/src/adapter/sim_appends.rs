//! Lets the simulation choose what a leader sends to a follower, for orders of messages that hardly ever occur.

use openraft::raft::AppendEntriesRequest;

use crate::{
    adapter::{
        codec,
        types::{core_entry, core_log_id, core_vote},
    },
    machine::Machine,
    peer::identity::addressed,
    replica::Replica,
    types::{LogId, NodeId},
};

impl<M: Machine> Replica<M> {
    /// On a leader: sends the `count` entries after `previous`, as openraft does when it searches for the end of a
    /// follower's log. Returns once the follower has replied.
    ///
    /// # Panics
    /// If the entries cannot be read, or `to` is no member.
    pub async fn send_entries(&self, to: NodeId, previous: LogId, count: u64) {
        let (consensus, group) = (&self.consensus, self.group());
        let first = previous.index + 1;
        let entries = match count {
            0 => Ok(Vec::new()),
            _ => consensus.log.read(group, first..first + count, usize::MAX),
        };
        let entries = entries.and_then(|entries| entries.into_iter().map(core_entry).collect());
        let vote = consensus.log.state(group).vote;
        let request = AppendEntriesRequest {
            vote: core_vote(vote.expect("a leader has a vote")),
            prev_log_id: Some(core_log_id(previous)),
            entries: entries.expect("the log has the entries"),
            leader_commit: None,
        };
        let request = codec::append_to_wire(request, consensus.pulses.own());
        let peer = consensus.peers.find(to).expect("the node is a member");
        let address = peer.address(group).expect("the cluster is formed");
        drop(
            peer.consensus()
                .heartbeat(addressed(request, address))
                .await,
        );
    }
}
