//! Reads the state of a request from the rows of this node, and waits for its outcome.

use std::sync::Arc;

use tokio::time::Instant;
use tonic::Status;

use holdfast_codec::wire::run_requests;
use holdfast_proto::{codes, v1};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    commands::starts::start::begins_generation,
    entry::Start,
    explain,
    ids::{RequestId, RunId},
    rows::TypedRows,
    values::request::RequestRecord,
    views::{self, AnyRun, Reader, RequestView},
};

use crate::{
    api::{
        Api,
        access::Caller,
        after_entry, freshness,
        runs::{RunsApi, latest_time},
        status,
    },
    machine::SnapshotRows,
    partitions::Partition,
};

/// The request that a call is about.
pub(super) struct WatchedRequest<'a> {
    api: &'a Arc<Api>,
    partition: &'a Partition,
    key: (RunId, RequestId),
}

/// A request as it was read.
pub(super) struct Found {
    record: Arc<RequestRecord>,
    pub(super) status: v1::RequestStatus,
}

impl Found {
    pub(super) fn is_open(&self) -> bool {
        self.record.outcome.is_none()
    }
}

impl<'a> WatchedRequest<'a> {
    pub(super) fn new(
        api: &'a Arc<Api>,
        partition: &'a Partition,
        run: &RunId,
        id: &RequestId,
    ) -> Self {
        Self {
            api,
            partition,
            key: (run.clone(), id.clone()),
        }
    }

    /// Waits for the outcome of a request that this replica has. `None` if it has none by the deadline.
    ///
    /// This does not read the run, so the caller has to check the limits of the API key before.
    pub(super) async fn outcome(&self, deadline: Option<Instant>) -> Result<Option<Found>, Status> {
        let (partition, (run, id)) = (self.partition, &self.key);
        let watch = partition.request_watchers.watch(&self.key);
        loop {
            let next_change = watch.subscribe();
            let (record, index) = partition
                .replica
                .look(|rows| (SnapshotRows(rows).request(run, id), rows.applied()));
            let record = record.map_err(|fault| status::fault(&fault))?;
            let record = record.ok_or_else(|| self.unknown())?;
            if record.outcome.is_some() {
                let is_queued = false;
                let request = RequestView { record, is_queued };
                return Ok(Some(self.found(request, after_entry(partition, index))));
            }
            if !self
                .api
                .changes_before(partition, next_change, deadline)
                .await?
            {
                return Ok(None);
            }
        }
    }

    /// Reads the request. If it is open, this also explains what its run waits for.
    pub(super) async fn describe(&self, freshness: Freshness) -> Result<Found, Status> {
        let (partition, runs) = (self.partition, RunsApi(Arc::clone(self.api)));
        let (queues, now) = (partition.queues(), partition.approximate_now());
        let ((run_id, id), caller) = (self.key.clone(), Caller::current());
        let read = runs.read_run(partition, &self.key.0, freshness, move |rows, run| {
            let Some(request) = views::request(rows, (&run_id, run), &id)? else {
                return Ok(None);
            };
            let mut sentence = String::new();
            if request.record.outcome.is_none() {
                let (reader, now) = (reader_of(&caller, run), latest_time(rows, now)?);
                sentence = explain::sentence_for(&reader, rows, &queues, run, now)?;
            }
            Ok(Some((request, sentence)))
        });
        let (request, position) = read.await?;
        let (request, sentence) = request.ok_or_else(|| self.unknown())?;
        let mut found = self.found(request, position);
        found.status.explanation = sentence;
        Ok(found)
    }

    /// Replaces the explanation from the leader if the caller's API key is limited. It may name runs of other teams.
    pub(super) async fn limit_explanation(&self, request: &mut v1::RequestStatus) {
        if request.explanation.is_empty() || !Caller::current().is_limited() {
            return;
        }
        let freshness = freshness(self.partition.number, false, request.position);
        let own = Box::pin(self.describe(freshness)).await;
        // The state is true even if this node cannot explain it.
        request.explanation = own.map_or_default(|own| own.status.explanation);
    }

    /// Whether a repeat with this start would queue the request anew.
    pub(super) fn would_be_queued(&self, found: &Found, start: &Start) -> Result<bool, Status> {
        if !found.record.can_be_sent_again() {
            return Ok(false);
        }
        let runs = RunsApi(Arc::clone(self.api));
        let (is_taken, _) = runs.look_at_run(self.partition, &start.run, |rows, run| {
            let level = rows.partition()?.unwrap_or_default().level;
            Ok(match run {
                AnyRun::Live(_) => true,
                AnyRun::Final(run) => begins_generation(start, run, level),
            })
        })?;
        Ok(is_taken)
    }

    fn found(&self, request: RequestView, position: v1::Position) -> Found {
        let status = v1::RequestStatus {
            position: Some(position),
            ..run_requests::status(&self.key.0, &self.key.1, &request)
        };
        let record = request.record;
        Found { record, status }
    }

    fn unknown(&self) -> Status {
        let (run, id) = &self.key;
        let message = format!(
            "run {run} has no request with the ID {id}; it has not arrived, or its outcome is more than 24 hours old (for an entity with handlers, 30 days by default)"
        );
        status::with_code(codes::NOT_FOUND, message)
    }
}

/// A key that is limited to queues may send to runs of all workflows, but must not learn of runs that it has not named.
fn reader_of(caller: &Caller, run: &AnyRun) -> Reader {
    let mut reader = caller.reader();
    if caller.has_queue_limits() {
        reader
            .workflows
            .get_or_insert_with(|| [run.workflow().clone()].into());
    }
    reader
}
