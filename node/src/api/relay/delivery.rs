//! Delivers one request of a workflow as a client would, and proposes its outcome to the partition of the sender.

use std::{sync::Arc, time::Duration};

use holdfast_codec::wire::{
    relay::{self, Answer, CallFailed, Next},
    run_requests,
};
use holdfast_proto::{
    codes,
    v1::{self, requests_server::Requests},
};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    entry::{ClientCommand, RequestSpec, SettleOutgoing},
    ids::RequestId,
    rows::{Fault, TypedRows},
    values::outgoing::{OutgoingKey, OutgoingRequest},
    views::{self, RequestView},
};
use tokio::{
    sync::{Semaphore, oneshot},
    time::{sleep, timeout},
};
use tonic::{Request, Response, Status};

use super::turns::Turn;
use crate::{
    api::{
        Api, describe,
        requests::{FromRelay, RequestsApi},
        status,
    },
    machine::SnapshotRows,
    partitions::Partition,
};

const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(2);
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// A request without an outcome is sent again after this time, because this node may not follow the other partition. The group
/// clock, which can jump, is read as often.
const WAIT_MAX: Duration = Duration::from_secs(60);

pub(super) struct Delivery {
    pub(super) api: Arc<Api>,
    pub(super) partition: Arc<Partition>,
    pub(super) calls: Arc<Semaphore>,
    pub(super) key: OutgoingKey,
}

impl Delivery {
    /// Very many deliveries may wait for their target, so they hold neither their input nor a large future until then.
    pub(super) async fn run(self, turn: Turn) {
        let permit = turn.wait_for_target().await;
        Box::pin(self.deliver((turn, permit))).await;
    }

    /// Works like `run` once the turn has come. A request that is given up before is withdrawn at once.
    pub(super) async fn run_unless_given_up(self, turn: oneshot::Receiver<Turn>) {
        let may_send = async {
            let turn = turn.await.ok()?;
            let permit = turn.wait_for_target().await;
            Some((turn, permit))
        };
        let held = tokio::select! {
            biased;
            Some(held) = may_send => Some(held),
            () = self.given_up() => None,
        };
        Box::pin(self.deliver(held)).await;
    }

    /// Returns when the row is gone. Drops `held` as soon as the other run has the request.
    async fn deliver<T>(&self, held: T) {
        let (mut held, mut pause, mut outcome) = (Some(held), PAUSE_MIN, None);
        loop {
            let request = match self.row() {
                Ok(Some(request)) => request,
                Ok(None) => return,
                Err(fault) => {
                    tracing::warn!(%fault, "a request of a workflow cannot be read");
                    sleep(WAIT_MAX).await;
                    continue;
                }
            };
            let message = relay::message(&self.partition.namespace, &request);
            let now = self.partition.approximate_now();
            let answer = match outcome.take() {
                Some(outcome) => Ok(outcome),
                None => self.call(self.send(&request.spec, message.clone())).await,
            };
            let is_dead_letter = relay::is_dead_letter(&answer);
            let mut next = relay::after_send(&request, answer, now);
            if let Next::Withdraw(planned) = next {
                let mut withdrawal = Request::new(relay::withdrawal(&message));
                withdrawal.extensions_mut().insert(FromRelay);
                let answer = self
                    .call(Requests::withdraw(&self.requests(), withdrawal))
                    .await;
                next = relay::after_withdrawal(answer, planned);
            }
            if next.ends_turn() {
                drop(held.take());
            }
            if next == Next::Wait {
                let may_give_up = request.withdraw_at.is_none_or(|at| at > now);
                outcome = tokio::select! {
                    Some(outcome) = self.outcome(&request.spec, &message.request_id) => Some(outcome),
                    () = self.given_up(), if may_give_up => None,
                    () = sleep(WAIT_MAX) => None,
                };
                continue;
            }
            if let Next::Settle(reply, origin) = next {
                let (sender, key) = (request.sender.clone(), self.key);
                if self
                    .settle(SettleOutgoing {
                        sender,
                        key,
                        reply,
                        is_dead_letter,
                        origin,
                    })
                    .await
                    .is_ok()
                {
                    return;
                }
            }
            sleep(pause).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }

    fn row(&self) -> Result<Option<Arc<OutgoingRequest>>, Fault> {
        self.partition
            .replica
            .look(|rows| SnapshotRows(rows).outgoing(self.key))
    }

    fn requests(&self) -> RequestsApi {
        RequestsApi(Arc::clone(&self.api))
    }

    async fn call(
        &self,
        call: impl Future<Output = Result<Response<v1::RequestStatus>, Status>>,
    ) -> Answer {
        let _permit = self.calls.acquire().await;
        let answer = timeout(CALL_TIMEOUT, call).await;
        let answer = answer.unwrap_or_else(|late| Err(Status::deadline_exceeded(late.to_string())));
        answer
            .map(Response::into_inner)
            .map_err(|failed| CallFailed {
                code: status::code(&failed).copied(),
                message: failed.message().to_owned(),
            })
    }

    async fn send(
        &self,
        spec: &RequestSpec,
        message: v1::SendRequest,
    ) -> Result<Response<v1::RequestStatus>, Status> {
        if !spec.permitted.is_empty() {
            Box::pin(self.verify_permitted(spec)).await?;
        }
        let mut request = Request::new(message);
        request.extensions_mut().insert(FromRelay);
        Requests::send(&self.requests(), request).await
    }

    /// The node itself may call every run, so it checks the limits of the key with which the request was sent.
    async fn verify_permitted(&self, spec: &RequestSpec) -> Result<(), Status> {
        let (partition, id) = (self.api.partition_of(&spec.run)?, spec.run.clone());
        let (run, _) = self
            .api
            .read(&partition, Freshness::Linear, move |rows| {
                views::run(rows, &id)
            })
            .await?;
        if run.is_none() && spec.workflow.is_none() {
            return Err(describe::no_such_run(&spec.run));
        }
        let mut workflows = run
            .iter()
            .map(views::AnyRun::workflow)
            .chain(&spec.workflow);
        if workflows.all(|workflow| spec.permitted.contains(workflow)) {
            return Ok(());
        }
        let message = format!(
            "the worker's API key is not meant for the workflow of run {}; give the worker a key without this limit",
            spec.run
        );
        Err(status::with_code(codes::OUTSIDE_LIMITS, message))
    }

    /// Waits until the replica on this node has the outcome. `None` if it cannot be read.
    async fn outcome(&self, spec: &RequestSpec, id: &str) -> Option<v1::RequestStatus> {
        let partition = self.api.partition_of(&spec.run).ok()?;
        let id = RequestId::from_stored(id);
        let watch = partition
            .request_watchers
            .watch(&(spec.run.clone(), id.clone()));
        loop {
            let next_change = watch.subscribe();
            let record = partition
                .replica
                .look(|rows| SnapshotRows(rows).request(&spec.run, &id));
            if let Some(record) = record.ok()?.filter(|record| record.outcome.is_some()) {
                let is_queued = false;
                return Some(run_requests::status(
                    &spec.run,
                    &id,
                    &RequestView { record, is_queued },
                ));
            }
            next_change.await;
        }
    }

    /// Waits until the request has to be withdrawn.
    async fn given_up(&self) {
        let watch = self.partition.outgoing_watchers.watch(&self.key);
        loop {
            let next_change = watch.subscribe();
            let at = self
                .row()
                .ok()
                .flatten()
                .and_then(|request| request.withdraw_at);
            let left =
                at.map(|at| Duration::from_millis(at.since(self.partition.approximate_now()).0));
            match left {
                Some(Duration::ZERO) => return,
                Some(left) => _ = timeout(left.min(WAIT_MAX), next_change).await,
                None => next_change.await,
            }
        }
    }

    async fn settle(&self, outcome: SettleOutgoing) -> Result<(), Status> {
        let command = ClientCommand::SettleOutgoing(outcome);
        let _permit = self.calls.acquire().await;
        self.api
            .propose_here(&self.partition, command)
            .await
            .map(drop)
    }
}
