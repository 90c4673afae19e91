//! Sends a run to a client each time its summary changes, until it has ended.

use std::{sync::Arc, time::Duration};

use futures::stream::{self, BoxStream};
use tonic::Status;

use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::ids::RunId;

use super::{RunsApi, end::is_final};
use crate::partitions::Partition;

/// The run is read again after this time, because a notification may be lost when this replica
/// installs a snapshot.
const READ_AGAIN: Duration = Duration::from_secs(15);

/// One `Watch` call.
pub(super) struct RunWatch {
    runs: RunsApi,
    partition: Arc<Partition>,
    id: RunId,
    last_sent: Option<v1::RunSummary>,
    has_ended: bool,
}

impl RunWatch {
    pub(super) fn new(runs: RunsApi, partition: Arc<Partition>, id: RunId) -> Self {
        Self {
            runs,
            partition,
            id,
            last_sent: None,
            has_ended: false,
        }
    }

    pub(super) fn into_stream(self) -> BoxStream<'static, Result<v1::GetReply, Status>> {
        Box::pin(stream::unfold(self, |mut watch| async move {
            let item = watch.next().await?;
            Some((item, watch))
        }))
    }

    /// Waits until the summary differs from the last one that was sent.
    async fn next(&mut self) -> Option<Result<v1::GetReply, Status>> {
        if self.has_ended {
            return None;
        }
        let partition = Arc::clone(&self.partition);
        let watch = partition.watchers.watch(&self.id);
        loop {
            let next_change = watch.subscribe();
            let freshness = match self.last_sent {
                Some(_) if !partition.replica.is_left_behind() => Freshness::Stale,
                Some(_) | None => Freshness::Linear,
            };
            let reply = match self.runs.describe(&partition, &self.id, freshness).await {
                Ok(reply) => reply,
                Err(status) => {
                    self.has_ended = true;
                    return Some(Err(status));
                }
            };
            let summary = reply.run.as_ref().and_then(|run| run.summary.clone());
            if summary != self.last_sent {
                self.last_sent = summary;
                self.has_ended = is_final(&reply);
                return Some(Ok(reply));
            }
            drop(tokio::time::timeout(READ_AGAIN, next_change).await);
        }
    }
}
