//! Waits until a run has ended.

use tokio::time::{Instant, timeout_at};
use tonic::Status;

use holdfast_proto::v1;
use holdfast_raft::{Freshness, ProposeError, ReadError};
use holdfast_scheduler::{
    ids::{PayloadId, RunId},
    reply::Status as RunStatus,
};

use super::{RunsApi, filters::parse_status};
use crate::{
    api::{access::Caller, status},
    partitions::{
        Partition,
        watchers::{NextChange, Watch},
    },
};

impl RunsApi {
    /// Waits until the run has ended, the deadline has passed, or the API key of the client does not count any more.
    /// Returns the run as it was read last.
    pub(super) async fn wait_for_end(
        &self,
        partition: &Partition,
        id: &RunId,
        watch: &Watch,
        mut next_change: NextChange,
        mut last_read: Option<v1::GetReply>,
        deadline: Instant,
    ) -> Result<Option<v1::GetReply>, Status> {
        let mut out_of_service = std::pin::pin!(partition.replica.out_of_service());
        let key = Caller::current().key().cloned();
        let mut refusal = std::pin::pin!(self.0.access.keyring.refusal(key.as_deref()));
        while !last_read.as_ref().is_some_and(is_final) {
            let changed = tokio::select! {
                changed = timeout_at(deadline, next_change) => changed,
                // This replica will see no more changes. The client has to call another node.
                error = &mut out_of_service => return Err(match error {
                    ReadError::Stopped => status::propose(&ProposeError::Stopped, None),
                    error => status::read(&error),
                }),
                // The client learns the reason from its next call. This one may have started the run.
                _ = &mut refusal => break,
            };
            if changed.is_err() {
                break;
            }
            next_change = watch.subscribe();
            // A local read is enough: this replica has just applied the end of the run, and a final
            // status never changes.
            last_read = Some(self.describe_local(partition, id)?);
        }
        if last_read.as_ref().is_some_and(has_large_output) {
            let described = self.describe(partition, id, Freshness::Stale);
            last_read = Some(Box::pin(described).await?);
        }
        Ok(last_read)
    }
}

/// Whether a description still has the reference to an output that is stored in parts.
fn has_large_output(reply: &v1::GetReply) -> bool {
    let run = reply.run.as_ref();
    run.is_some_and(|run| PayloadId::parse(&run.output).is_some())
}

fn status_of(reply: &v1::GetReply) -> i32 {
    let summary = reply.run.as_ref().and_then(|run| run.summary.as_ref());
    summary.map_or(0, |summary| summary.status)
}

pub(super) fn is_final(reply: &v1::GetReply) -> bool {
    let status = parse_status(status_of(reply)).ok().flatten();
    status.is_some_and(RunStatus::is_final)
}
