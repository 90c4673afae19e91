//! Decides when a request goes to a follower, so that followers work only as often as commits need them.
//!
//! A commit waits for the fastest followers. The others are *spare*: they get their entries in batches, and sync once for
//! each batch. A spare follower that is the first to have an entry is needed again, so a follower that stalls delays a
//! commit by [`BATCH_EVERY`] at most. For Raft, all of this is only a slow network.

use std::time::Duration;

use futures::stream::Fuse;
use futures::{FutureExt, Stream, StreamExt};
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::adapter::types::{CoreEntry, Types};

/// How often a spare follower gets entries, and how often any follower learns of commits while entries follow.
const BATCH_EVERY: Duration = Duration::from_millis(10);

/// How long a request without entries waits for the next one. The timers of tokio cannot do less than a millisecond.
const NOTICE_DELAY: Duration = Duration::from_millis(2);

/// A request with this many entries or bytes is a batch already. A follower that catches up gets such requests.
const BATCH_ENTRIES: usize = 64;
const BATCH_BYTES: usize = 256 << 10;

type Request = AppendEntriesRequest<Types>;

/// Learns from the replies of a follower whether it is spare.
pub(super) struct Replies {
    is_spare: watch::Sender<bool>,
    /// The last entry that the follower has acknowledged.
    matching: Option<u64>,
}

impl Replies {
    /// The follower has all entries up to `matching`. Before its reply, those up to `committed` were committed.
    pub(super) fn acknowledged(&mut self, matching: Option<u64>, committed: Option<u64>) {
        if matching > self.matching {
            self.matching = matching;
            let is_spare = matching <= committed;
            self.is_spare
                .send_if_modified(|was_spare| std::mem::replace(was_spare, is_spare) != is_spare);
        }
    }
}

/// Returns the requests of one stream at their times. Some of them are joined. `reads` changes when a read on a follower
/// begins, which waits for all committed entries.
pub(super) fn pace<S>(
    requests: S,
    reads: watch::Receiver<()>,
) -> (impl Stream<Item = Request> + Send + Unpin, Replies)
where
    S: Stream<Item = Request> + Send + Unpin,
{
    let (sender, is_spare) = watch::channel(false);
    let pacer = Pacer {
        requests: requests.fuse(),
        is_spare,
        reads,
        next_batch: Instant::now(),
        next_commit: Instant::now(),
    };
    let paced = futures::stream::unfold(pacer, |mut pacer| async move {
        let request = pacer.next().await?;
        Some((request, pacer))
    });
    let replies = Replies {
        is_spare: sender,
        matching: None,
    };
    (Box::pin(paced), replies)
}

struct Pacer<S> {
    requests: Fuse<S>,
    is_spare: watch::Receiver<bool>,
    reads: watch::Receiver<()>,
    /// When the follower gets its next request if it is spare.
    next_batch: Instant,
    /// When it learns of commits again, unless the entries end before.
    next_commit: Instant,
}

impl<S: Stream<Item = Request> + Unpin> Pacer<S> {
    async fn next(&mut self) -> Option<Request> {
        let mut request = self.requests.next().await?;
        // Such a request only reports a commit, which the next entry can do as well.
        let notice_at = Instant::now() + NOTICE_DELAY;
        while request.entries.is_empty()
            && let Ok(Some(next)) = timeout_at(notice_at, self.requests.next()).await
        {
            request = next;
        }
        if *self.is_spare.borrow() && !is_batch(&request) && Instant::now() < self.next_batch {
            tokio::select! {
                biased;
                Ok(()) = self.reads.changed() => self.reads.mark_changed(),
                _ = self.is_spare.wait_for(|is_spare| !is_spare) => {}
                () = sleep_until(self.next_batch) => {}
            }
            // openraft puts all entries that were added meanwhile into one request.
            if let Some(Some(next)) = self.requests.next().now_or_never() {
                request.entries.extend(next.entries);
                request.leader_commit = next.leader_commit;
            }
        }
        let now = Instant::now();
        self.next_batch = now + BATCH_EVERY;
        // The follower then applies several entries at once. It learns of the commit together with that of the last entry.
        let last = request.entries.last().map(|entry| entry.log_id);
        let is_read = self.reads.borrow_and_update().has_changed();
        if !is_read && now < self.next_commit && request.leader_commit < last {
            request.leader_commit = None;
        } else {
            self.next_commit = now + BATCH_EVERY;
        }
        Some(request)
    }
}

fn is_batch(request: &Request) -> bool {
    let bytes = |entry: &CoreEntry| match &entry.payload {
        EntryPayload::Normal(batch) => batch.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    };
    let entries = &request.entries;
    entries.len() >= BATCH_ENTRIES || entries.iter().map(bytes).sum::<usize>() >= BATCH_BYTES
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use futures::channel::mpsc;
    use futures::stream::BoxStream;

    use super::*;
    use crate::adapter::types::{BatchBytes, CoreLogId, CoreVote, LeaderId};

    /// The indexes of the entries of a request, and its commit.
    type Sent = (Vec<u64>, Option<u64>);

    struct Follower {
        requests: mpsc::UnboundedSender<Request>,
        paced: BoxStream<'static, Sent>,
        replies: Replies,
        reads: watch::Sender<()>,
        entry_bytes: usize,
    }

    impl Follower {
        fn new() -> Self {
            let (requests, received) = mpsc::unbounded();
            let reads = watch::Sender::new(());
            let (paced, replies) = pace(received, reads.subscribe());
            let paced = paced.map(|request| {
                let entries = request.entries.iter().map(|entry| entry.log_id.index);
                (entries.collect(), request.leader_commit.map(|id| id.index))
            });
            Self {
                requests,
                paced: paced.boxed(),
                replies,
                reads,
                entry_bytes: 1,
            }
        }

        /// It has just got entry 1, and another follower was faster.
        fn spare() -> Self {
            let mut follower = Self::new();
            follower.add(1..2, 0);
            assert_eq!(follower.at_once(), Some((vec![1], Some(0))));
            follower.replies.acknowledged(Some(1), Some(1));
            follower
        }

        fn add(&self, entries: Range<u64>, commit: u64) {
            let leader_id = LeaderId {
                term: 1,
                node_id: 1,
            };
            let id = |index| CoreLogId::new(leader_id, index);
            let entry = |index| CoreEntry {
                log_id: id(index),
                payload: EntryPayload::Normal(BatchBytes(vec![0; self.entry_bytes].into())),
            };
            let request = Request {
                vote: CoreVote {
                    leader_id,
                    committed: true,
                },
                prev_log_id: Some(id(entries.start - 1)),
                entries: entries.map(entry).collect(),
                leader_commit: Some(id(commit)),
            };
            self.requests.unbounded_send(request).unwrap();
        }

        fn at_once(&mut self) -> Option<Sent> {
            self.paced.next().now_or_never().flatten()
        }

        /// The next request, and how long it has waited.
        async fn later(&mut self) -> (Sent, Duration) {
            let began = Instant::now();
            (self.paced.next().await.unwrap(), began.elapsed())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_notice_of_a_commit_is_sent_only_if_no_entry_follows_soon() {
        let mut follower = Follower::new();
        follower.add(2..2, 1);
        assert_eq!(follower.at_once(), None);
        follower.add(2..3, 1);
        assert_eq!(follower.at_once(), Some((vec![2], Some(1))));
        follower.add(3..3, 2);
        assert_eq!(follower.later().await, ((vec![], Some(2)), NOTICE_DELAY));

        follower.add(3..3, 2);
        follower.requests.close_channel();
        assert_eq!(follower.at_once(), Some((vec![], Some(2))), "the last one");
        assert_eq!(follower.paced.next().await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_needed_follower_gets_each_entry_at_once_and_commits_in_batches() {
        let mut follower = Follower::new();
        for (index, commit) in [(1, Some(0)), (2, None), (3, None)] {
            follower.add(index..index + 1, index - 1);
            assert_eq!(follower.at_once(), Some((vec![index], commit)));
            follower.replies.acknowledged(Some(index), Some(index - 1));
        }
        tokio::time::advance(BATCH_EVERY).await;
        follower.add(4..5, 3);
        assert_eq!(follower.at_once(), Some((vec![4], Some(3))));
        follower.add(5..6, 5);
        assert_eq!(
            follower.at_once(),
            Some((vec![5], Some(5))),
            "no notice follows"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_spare_follower_gets_its_entries_in_one_request_after_a_short_time() {
        let mut follower = Follower::spare();
        follower.add(2..3, 1);
        assert_eq!(follower.at_once(), None);
        follower.add(3..6, 4);
        let all = (vec![2, 3, 4, 5], Some(4));
        assert_eq!(follower.later().await, (all, BATCH_EVERY));

        tokio::time::advance(BATCH_EVERY).await;
        follower.add(6..7, 5);
        assert!(follower.at_once().is_some(), "after a quiet time");
    }

    #[tokio::test(start_paused = true)]
    async fn a_spare_follower_waits_no_longer_once_it_is_the_first_to_have_an_entry() {
        let mut follower = Follower::spare();
        follower.add(2..3, 1);
        follower.later().await;
        follower.add(3..4, 1);
        assert_eq!(follower.at_once(), None);
        follower.replies.acknowledged(Some(2), Some(1));
        // The reply to a notice adds no entry, and says nothing about who is faster.
        follower.replies.acknowledged(Some(2), Some(2));
        assert_eq!(follower.at_once(), Some((vec![3], None)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_on_a_follower_does_not_wait_for_the_next_batch() {
        let mut follower = Follower::spare();
        follower.add(2..4, 2);
        assert_eq!(follower.at_once(), None);
        follower.reads.send_replace(());
        assert_eq!(follower.at_once(), Some((vec![2, 3], Some(2))));
        follower.add(4..5, 3);
        assert_eq!(follower.at_once(), None, "the read has its entries");
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_that_catches_up_does_not_wait() {
        let mut follower = Follower::spare();
        follower.add(2..2 + BATCH_ENTRIES as u64, 900);
        assert!(follower.at_once().is_some(), "many entries");

        let mut follower = Follower::spare();
        follower.entry_bytes = BATCH_BYTES;
        follower.add(2..3, 900);
        assert!(follower.at_once().is_some(), "a large entry");
    }
}
