//! Follows a stream in the rows of this node, page by page.
//!
//! A reader with a position needs no linearizable read: rows that have reached the position lack at most newer batches.

use std::sync::Arc;

use futures::FutureExt;
use tokio::time::Instant;
use tonic::Status;

use holdfast_codec::wire;
use holdfast_proto::{codes, v1};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    ids::{BatchPlace, LogIndex, StreamPosition},
    rows::{Fault, TypedRows},
    views::{self, AnyRun, Gone, StreamPage},
};

use crate::{
    api::{
        Api,
        access::{Caller, stream_token::StreamName},
        runs::RunsApi,
        status,
        wait_permits::WaitPermit,
    },
    machine::SnapshotRows,
    partitions::{
        Partition,
        watchers::{NextChange, Watch},
    },
};

/// The batches of this many last log entries are most likely in memory, so reading them needs no other thread.
const RECENT_ENTRIES: u64 = 256;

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
    watch: Watch,
    /// What follows the last batches, if they were the newest. It saves reading the rows until they change.
    empty_page: Option<WatchedPage>,
    _place: WaitPermit,
}

struct WatchedPage {
    page: StreamPage,
    position: v1::Position,
    /// The first change since before the page was read.
    next_change: NextChange,
}

impl Reader {
    pub(super) async fn open(
        api: &Arc<Api>,
        stream: StreamName,
        offset: Offset,
    ) -> Result<Self, Status> {
        let place = api.places.readers.take()?;
        let partition = api.partition_of(&stream.run)?;
        let reader = Self {
            runs: RunsApi(Arc::clone(api)),
            watch: partition.stream_watchers.watch(&stream.run),
            partition,
            stream,
            offset,
            empty_page: None,
            _place: place,
        };
        if let Offset::After(_) = offset {
            reader.verify_contact().await?;
        }
        Ok(reader)
    }

    /// A node that is cut off would say forever that there is nothing new, and one far behind would delay its readers.
    pub(super) async fn verify_contact(&self) -> Result<(), Status> {
        let contact = self.partition.contact.verify(&self.partition.replica).await;
        contact.map_err(|error| status::read(&error))
    }

    /// Returns the next batches. If there are none, this waits for one or for the end of the stream.
    pub(super) async fn next(
        &mut self,
        deadline: Option<Instant>,
    ) -> Result<v1::ReadStreamReply, Status> {
        let WatchedPage {
            mut page,
            mut position,
            mut next_change,
        } = self.current_page().await?;
        while page.batches.is_empty() && !page.has_ended {
            let has_changed = self
                .runs
                .0
                .changes_before(&self.partition, next_change, deadline);
            if !has_changed.await? {
                self.offset = Offset::After(page.next);
                return Ok(reply(page, position));
            }
            next_change = self.watch.subscribe();
            (page, position) = self.look(page.next)?;
        }
        self.offset = Offset::After(page.next);
        self.empty_page = page.is_up_to_date.then(|| WatchedPage {
            page: StreamPage {
                batches: Vec::new(),
                is_truncated: false,
                ..page
            },
            position,
            next_change,
        });
        Ok(reply(page, position))
    }

    async fn current_page(&mut self) -> Result<WatchedPage, Status> {
        if let Some(mut empty) = self.empty_page.take()
            && empty.next_change.as_mut().now_or_never().is_none()
        {
            return Ok(empty);
        }
        let next_change = self.watch.subscribe();
        let (page, position) = self.first_page().await?;
        Ok(WatchedPage {
            page,
            position,
            next_change,
        })
    }

    /// Old rows may lack the run, its generation or the position, so only fresh ones can refuse a reader.
    async fn first_page(&self) -> Result<(StreamPage, v1::Position), Status> {
        if let Offset::After(after) = self.offset
            && let Ok(found) = self.read_stale(after).await
        {
            return Ok(found);
        }
        Box::pin(self.read(Freshness::Linear)).await
    }

    async fn read_stale(
        &self,
        after: StreamPosition,
    ) -> Result<(StreamPage, v1::Position), Status> {
        let replica = &self.partition.replica;
        let applied = *replica.applied().borrow();
        if applied.saturating_sub(after.place.log_index().0) > RECENT_ENTRIES {
            return Box::pin(self.read(Freshness::Stale)).await;
        }
        // This refuses rows that differ from those of the other replicas.
        let usable = replica.wait_until_fresh(Freshness::Stale).await;
        usable.map_err(|error| status::read(&error))?;
        self.look(after)
    }

    /// Reads on the calling thread.
    fn look(&self, after: StreamPosition) -> Result<(StreamPage, v1::Position), Status> {
        let (runs, stream) = (&self.runs, &self.stream);
        let (page, position) = runs.look_at_run(&self.partition, &stream.run, |rows, run| {
            read_page(rows, run, stream, Offset::After(after))
        })?;
        Ok((page.map_err(|why| self.refusal(&why))?, position))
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

/// Replies with a page, as far as the caller may see it.
fn reply(page: StreamPage, position: v1::Position) -> v1::ReadStreamReply {
    let mut reply = v1::ReadStreamReply {
        position: Some(position),
        can_follow: true,
        ..wire::streams::page(page)
    };
    if !Caller::current().sees_payloads() {
        for batch in &mut reply.batches {
            batch.pieces.clear();
        }
    }
    reply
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
    let place = stream.map_or_default(|stream| stream.last);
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
