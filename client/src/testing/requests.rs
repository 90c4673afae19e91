//! Answers the calls that send requests to the runs of a test cluster, wait for their replies and withdraw them.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use holdfast_codec::wire::run_requests;
use holdfast_proto::{codes, v1};
use holdfast_scheduler::{
    entry::ClientCommand,
    ids::{Fence, RequestId, RunId},
    time::{Millis, Timestamp},
    views::{self, RequestView},
};
use tonic::Status;

use super::{
    calls::{bad_request, refused},
    node::{Node, Ready},
    state::{READABLE, State},
};

/// A caller that waits for the outcome of a request.
struct Waiter {
    run: RunId,
    id: RequestId,
    /// The fence of the attempt that makes the call. `None` if the test itself makes it.
    attempt: Option<Fence>,
    /// When the wait is over, in real time.
    end: Instant,
    /// The wait moves the clock of the cluster no further than this, so that it fires no timeout of an idle run.
    latest: Timestamp,
}

impl Node {
    pub(super) async fn send_request(
        self: &Arc<Self>,
        message: v1::SendRequest,
        attempt: Option<Fence>,
    ) -> Result<v1::RequestStatus, Status> {
        let request = run_requests::send(&message).map_err(bad_request)?;
        let (run, id) = (request.run.clone(), request.id.clone());
        let waiter = self.waiter(run, id, message.wait_ms, attempt);
        loop {
            let stored = self.with(|state| {
                if let Some(start) = &request.start {
                    state.check_start(start)?;
                }
                state.apply_change(ClientCommand::SendRequest(request.clone()))?;
                state.request(&waiter.run, &waiter.id)
            })?;
            if stored.record.outcome.is_some() {
                break;
            }
            self.wait_for_outcome(&waiter).await?;
            // With a start, a request whose run has ended without it goes to the next generation.
            let found = self.with(|state| state.request(&waiter.run, &waiter.id))?;
            if request.start.is_none() || !found.record.can_be_sent_again() {
                break;
            }
        }
        self.with(|state| state.request_status(&waiter.run, &waiter.id))
    }

    pub(super) async fn get_reply(
        self: &Arc<Self>,
        message: v1::GetReplyRequest,
        attempt: Option<Fence>,
    ) -> Result<v1::RequestStatus, Status> {
        let identity = run_requests::identity(&message.run_id, &message.request_id);
        let (run, id) = identity.map_err(bad_request)?;
        let waiter = self.waiter(run, id, message.wait_ms, attempt);
        self.wait_for_outcome(&waiter).await?;
        self.with(|state| state.request_status(&waiter.run, &waiter.id))
    }

    fn waiter(
        self: &Arc<Self>,
        run: RunId,
        id: RequestId,
        wait_ms: u64,
        attempt: Option<Fence>,
    ) -> Waiter {
        Waiter {
            run,
            id,
            attempt,
            end: Instant::now() + Duration::from_millis(wait_ms),
            latest: self.with(|state| state.now.after(Millis(wait_ms))),
        }
    }

    async fn wait_for_outcome(self: &Arc<Self>, waiter: &Waiter) -> Result<(), Status> {
        let (run, id) = (waiter.run.clone(), waiter.id.clone());
        let is_settled: Ready = Arc::new(move |state| {
            let found = state.request(&run, &id).ok();
            found.is_none_or(|request| request.record.outcome.is_some())
        });
        let waited = self.long_poll(waiter.attempt, waiter.end, |_| waiter.latest, is_settled);
        match waited.await {
            Err(why) if !self.with(|state| state.is_at_rest()) => {
                Err(Status::failed_precondition(why))
            }
            // If nothing can happen any more, the time of the caller would pass without an outcome.
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

impl State {
    pub(super) fn withdraw_request(
        &mut self,
        message: &v1::WithdrawRequest,
    ) -> Result<v1::RequestStatus, Status> {
        let request = run_requests::withdraw(message).map_err(bad_request)?;
        self.apply_change(ClientCommand::WithdrawRequest(request.clone()))?;
        self.request_status(&request.run, &request.id)
    }

    pub(super) fn request(&self, run: &RunId, id: &RequestId) -> Result<RequestView, Status> {
        let found = views::request(&self.rows, (run, &self.run(run)?), id).expect(READABLE);
        found.ok_or_else(|| refused(codes::NOT_FOUND, format!("run {run} has no request {id}")))
    }

    fn request_status(&self, run: &RunId, id: &RequestId) -> Result<v1::RequestStatus, Status> {
        let request = self.request(run, id)?;
        let mut status = run_requests::status(run, id, &request);
        status.position = Some(self.position());
        if request.record.outcome.is_none() {
            let explanation = self.explain_run(&self.run(run)?).expect(READABLE);
            status.explanation = explanation.sentence;
        }
        Ok(status)
    }
}
