//! Implements `Workflows.Check`: replays open runs on a worker, and lists those that its code does not fit.
//!
//! A call handles a part of one partition and returns the token of the next part. Few journals are in memory at a time,
//! and the worker replays one batch while this node reads others.
//! The stored values of a partition follow its runs.

mod values;

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::{ids::RunId, rows::Key};

use super::{Target, WorkflowsApi, batch::Batch, candidate::Candidate};
use crate::{
    api::{Api, Call, Hop, pages, status},
    partitions::Partition,
};

/// Batches that are read or replayed at the same time.
const BATCHES_MAX: usize = 4;
/// No batch begins later than this after the call.
const PAGE_TIME: Duration = Duration::from_secs(3);
/// No batch begins once the reply lists so many runs.
const LISTED_MAX: usize = 500;

impl WorkflowsApi {
    pub(super) async fn check(
        &self,
        request: Request<v1::CheckVersionRequest>,
    ) -> Result<Response<v1::CheckVersionReply>, Status> {
        let call = Call::new(request);
        let message = &call.message;
        let target = Target::new(&message.name, message.version)?.accepting(message.accept);
        let (first, next) = if let Some((first, after)) = pages::values_start(&message.page_token)?
        {
            (first, NextBatch::Values(after))
        } else {
            let (first, after) = pages::replays_start(&message.page_token)?;
            (first, NextBatch::After(after))
        };
        let mut partitions = self.0.partitions_for(Hop::First)?.into_iter();
        let Some(partition) = partitions.find(|partition| partition.number >= first) else {
            let problem = format!("there is no partition {first}");
            return Err(status::invalid("page_token", problem));
        };
        let leader = self
            .0
            .forward_address(&partition, call.hop, Freshness::Linear)?;
        if let Some(leader) = leader {
            let forwarded = self.0.forwarder.call_long(&leader, partition.number, call);
            return forwarded.await;
        }
        let page = Page {
            api: Arc::clone(&self.0),
            candidate: Candidate::find(&self.0, &partition, &target).await?,
            partition,
            target,
            ends_at: Instant::now() + PAGE_TIME,
            next: tokio::sync::Mutex::new(next),
            reply: Mutex::default(),
        };
        let replays = (0..BATCHES_MAX).map(|_| page.replay_batches());
        for replayed in join_all(replays).await {
            replayed?;
        }
        Box::pin(page.check_values()).await?;
        let following = partitions.next().map(|partition| partition.number);
        Ok(Response::new(page.into_reply(following)))
    }
}

/// Where the next batch begins.
enum NextBatch {
    /// After this run. `None` stands for the first run of the partition.
    After(Option<RunId>),
    /// With the stored values after this row.
    Values(Option<Key>),
    /// There is none, because all of the partition was read.
    End,
}

/// A part of the runs of one partition.
struct Page {
    api: Arc<Api>,
    partition: Arc<Partition>,
    candidate: Candidate,
    target: Target,
    ends_at: Instant,
    next: tokio::sync::Mutex<NextBatch>,
    reply: Mutex<v1::CheckVersionReply>,
}

impl Page {
    /// Replays one batch after the other until the page ends.
    async fn replay_batches(&self) -> Result<(), Status> {
        while let Some(batch) = self.next_batch().await? {
            let replayed = self.candidate.replay(batch.drives).await?;
            let diverging = replayed.misfits.into_iter().map(|misfit| {
                let run = batch.runs.iter().find(|run| run.id.as_str() == misfit.run);
                v1::DivergingRun {
                    run_id: misfit.run.clone(),
                    version: run.map_or(0, |run| run.version.0),
                    reason: Some(misfit),
                }
            });
            let mut reply = self.reply.lock();
            reply.diverging.extend(diverging);
            reply.changed_prompts.extend(replayed.changed_prompts);
            reply.replayed += batch.runs.len() as u64;
            for (effect, entities) in batch.option_effects {
                match reply
                    .option_effects
                    .iter_mut()
                    .find(|known| known.effect == effect)
                {
                    Some(known) => known.entities += entities,
                    None => reply
                        .option_effects
                        .push(v1::OptionEffect { effect, entities }),
                }
            }
        }
        Ok(())
    }

    fn is_over(&self) -> bool {
        let reply = self.reply.lock();
        let listed =
            reply.diverging.len() + reply.changed_prompts.len() + reply.unreadable_values.len();
        listed >= LISTED_MAX || Instant::now() >= self.ends_at
    }

    async fn next_batch(&self) -> Result<Option<Batch>, Status> {
        let mut next = self.next.lock().await;
        let NextBatch::After(after) = &*next else {
            return Ok(None);
        };
        if self.is_over() {
            return Ok(None);
        }
        let (partition, target, after) = (
            Arc::clone(&self.partition),
            self.target.clone(),
            after.clone(),
        );
        // The search for the worker has waited until this replica was up to date.
        let read = self
            .api
            .read(&self.partition, Freshness::Stale, move |rows| {
                Batch::read_next(rows, &partition, &target, after.as_ref())
            });
        let ((batch, last), position) = read.await?;
        *next = last.map_or(NextBatch::Values(None), |last| NextBatch::After(Some(last)));
        self.reply.lock().positions = vec![position];
        Ok(Some(batch))
    }

    /// `following` is the partition after this one.
    fn into_reply(self, following: Option<u32>) -> v1::CheckVersionReply {
        let next_page_token = match (self.next.into_inner(), following) {
            (NextBatch::After(last), _) => {
                pages::replays_token(self.partition.number, last.as_ref())
            }
            (NextBatch::Values(last), _) => {
                pages::values_token(self.partition.number, last.as_ref())
            }
            (NextBatch::End, Some(following)) => pages::replays_token(following, None),
            (NextBatch::End, None) => String::new(),
        };
        let mut reply = self.reply.into_inner();
        reply.diverging.sort_by(|a, b| a.run_id.cmp(&b.run_id));
        reply.changed_prompts.sort();
        v1::CheckVersionReply {
            worker: self.candidate.name(),
            next_page_token,
            ..reply
        }
    }
}
