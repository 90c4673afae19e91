//! Follows a stream in the rows of this node, page by page.
//!
//! A reader with a position needs no linearizable read: rows that have reached the position lack at most newer batches.

use std::sync::Arc;

use tokio::time::Instant;
use tonic::Status;

use holdfast_codec::wire;
use holdfast_proto::{codes, v1};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    ids::{BatchPlace, LogIndex, StreamPosition},
    levels,
    rows::{Fault, TypedRows},
    views::{self, AnyRun, Gone, StreamPage},
};

use crate::{
    api::{
        Api,
        access::{Caller, stream_token::StreamName},
        places::Place,
        runs::RunsApi,
        status,
    },
    machine::SnapshotRows,
    partitions::Partition,
};

/// Where a read begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Offset {
    /// At the oldest batch that the current generation keeps.
    Oldest,
    /// After its newest batch.
    Tail,
    After(StreamPosition),
}

/// Why rows have no page for a position.
enum NoPage {
    Gone,
    /// The position is newer than the rows.
    Ahead,
    /// A restore or a recovery has lost the position.
    Lost,
}

pub(super) struct Reader {
    runs: RunsApi,
    partition: Arc<Partition>,
    stream: StreamName,
    offset: Offset,
    _place: Place,
}

/// The partition of a stream, once it has streams.
pub(super) async fn partition_of(api: &Api, stream: &StreamName) -> Result<Arc<Partition>, Status> {
    let (partition, level) = (api.partition_of(&stream.run)?, levels::RELEASE_0_3_0);
    api.verify_level(&partition, level, "streams need").await?;
    Ok(partition)
}

impl Reader {
    pub(super) async fn open(
        api: &Arc<Api>,
        stream: StreamName,
        offset: Offset,
    ) -> Result<Self, Status> {
        let place = api.places.readers.take()?;
        let partition = partition_of(api, &stream).await?;
        if let Offset::After(_) = offset {
            // A node that is cut off would say forever that there is nothing new.
            let contact = partition.contact.verify(&partition.replica).await;
            contact.map_err(|error| status::read(&error))?;
        }
        Ok(Self {
            runs: RunsApi(Arc::clone(api)),
            partition,
            stream,
            offset,
            _place: place,
        })
    }

    /// Returns the next batches. If there are none, this waits for one or for the end of the stream.
    pub(super) async fn next(
        &mut self,
        deadline: Option<Instant>,
    ) -> Result<v1::ReadStreamReply, Status> {
        let partition = Arc::clone(&self.partition);
        let watch = partition.stream_watchers.watch(&self.stream.run);
        let mut next_change = watch.subscribe();
        let (mut page, mut position) = self.first_page().await?;
        while page.batches.is_empty()
            && !page.has_ended
            && self
                .runs
                .0
                .changes_before(&partition, next_change, deadline)
                .await?
        {
            next_change = watch.subscribe();
            let offset = Offset::After(page.next);
            let (found, at) =
                self.runs
                    .look_at_run(&partition, &self.stream.run, |rows, run| {
                        read_page(rows, run, &self.stream, offset)
                    })?;
            (page, position) = (found.map_err(|why| self.refusal(&why))?, at);
        }
        self.offset = Offset::After(page.next);
        let mut page = wire::streams::page(page);
        page.position = Some(position);
        if !Caller::current().sees_payloads() {
            page.batches
                .iter_mut()
                .for_each(|batch| batch.pieces.clear());
        }
        Ok(page)
    }

    /// Old rows may lack the run, its generation or the position, so only fresh ones can refuse a reader.
    async fn first_page(&self) -> Result<(StreamPage, v1::Position), Status> {
        if let Offset::After(_) = self.offset
            && let Ok(found) = self.read(Freshness::Stale).await
        {
            return Ok(found);
        }
        Box::pin(self.read(Freshness::Linear)).await
    }

    async fn read(&self, freshness: Freshness) -> Result<(StreamPage, v1::Position), Status> {
        let (stream, offset) = (self.stream.clone(), self.offset);
        let read = self.runs.read_run(
            &self.partition,
            &self.stream.run,
            freshness,
            move |rows, run| read_page(rows, run, &stream, offset),
        );
        let (page, position) = read.await?;
        Ok((page.map_err(|why| self.refusal(&why))?, position))
    }

    fn refusal(&self, why: &NoPage) -> Status {
        let StreamName { run, name } = &self.stream;
        let message = match why {
            NoPage::Gone => wire::streams::gone(run, name),
            NoPage::Lost => format!(
                "a restore or a recovery has lost this position of stream {name} of run {run}; discard what you have read, and read it without a position"
            ),
            NoPage::Ahead => format!(
                "stream {name} of run {run} has never had this position, which may be of another cluster; read it without a position"
            ),
        };
        status::with_code(codes::POSITION_GONE, message)
    }
}

fn read_page(
    rows: &SnapshotRows<'_, '_>,
    run: &AnyRun,
    stream: &StreamName,
    offset: Offset,
) -> Result<Result<StreamPage, NoPage>, Fault> {
    let after = match offset {
        Offset::Oldest => None,
        Offset::Tail => Some(tail(rows, run, stream)?),
        Offset::After(after) => {
            let partition = rows.partition()?.unwrap_or_default();
            if partition.has_lost(after.place.log_index(), LogIndex(rows.0.applied())) {
                return Ok(Err(NoPage::Lost));
            }
            if is_ahead(after.place, partition.incarnation, rows.0.applied()) {
                return Ok(Err(NoPage::Ahead));
            }
            Some(after)
        }
    };
    let page = views::read_stream(rows, (&stream.run, run), &stream.name, after)?;
    Ok(page.map_err(|Gone| NoPage::Gone))
}

fn tail(
    rows: &SnapshotRows<'_, '_>,
    run: &AnyRun,
    stream: &StreamName,
) -> Result<StreamPosition, Fault> {
    let (streams, generation) = (
        rows.streams(&stream.run)?.unwrap_or_default(),
        run.generation(),
    );
    let stream = streams.get(generation, &stream.name);
    let place = stream.map(|stream| stream.last).unwrap_or_default();
    Ok(StreamPosition { generation, place })
}

/// A restore begins a new incarnation, whose log may be shorter than that in which the place was issued.
fn is_ahead(place: BatchPlace, incarnation: u8, applied: u64) -> bool {
    (place.incarnation(), place.log_index().0) > (incarnation, applied)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_from_before_a_restore_is_not_waited_for() {
        let place = BatchPlace(1 << 56 | 0x0500 << 16);
        assert!(is_ahead(place, 1, 0x04ff) && !is_ahead(place, 1, 0x0500));
        assert!(!is_ahead(place, 2, 7));
        assert!(is_ahead(place, 0, 0x9000));
    }
}
