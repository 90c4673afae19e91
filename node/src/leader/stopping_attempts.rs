//! Limits how long an attempt that has to stop keeps its place at a limit.

use holdfast_scheduler::{
    commands::limits::stopping_attempts,
    entry::{ClientCommand, ReturnLeases},
    leader::Output,
    time::Millis,
};

use super::{LeaderTask, dispatch::Offer};
use crate::machine::Proposal;

impl LeaderTask {
    /// Frees the places of attempts whose leases have expired. The workers of the others are asked again, because the
    /// request or its answer may have been lost with a stream.
    pub(super) async fn check_stopping_attempts(&mut self) {
        let attempts = self.read_rows(|rows| stopping_attempts::all(rows)).await;
        let (now, term) = (self.now(), Millis(self.lease_times.term_ms));
        let (mut stopped, mut requests) = (Vec::new(), Vec::new());
        for (fence, attempt) in attempts.unwrap_or_default() {
            let session = attempt.session;
            if attempt.has_expired(now, term) {
                stopped.push(fence);
            } else if attempt.can_be_confirmed && self.core.sessions().is_open(session) {
                requests.push(Offer::Output(Output::ConfirmStop { session, fence }));
            }
        }
        if !stopped.is_empty() {
            let expired = ClientCommand::ReturnLeases(ReturnLeases {
                stopped,
                ..ReturnLeases::default()
            });
            let replica = &self.partition.replica;
            replica.propose_with(Proposal::from(expired), |_| {}); // the next check finds them again
        }
        self.dispatch(requests).await;
    }
}
