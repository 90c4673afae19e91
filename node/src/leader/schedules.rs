//! Proposes to run schedules, with the times that only this task computes.

use std::{sync::Arc, time::Duration};

use holdfast_raft::{Freshness, ProposeError};
use holdfast_scheduler::{
    entry::{LeaderCommand, RunSchedule},
    ids::Name,
    reply::Reply,
    rows::TypedRows,
    values::schedule::Schedule,
};
use tokio::time::sleep;

use super::{LeaderTask, ProposalEnd, ProposalResult};
use crate::{machine::SnapshotRows, partitions::Partition, time::schedule_times::due_times};

/// The pause after a schedule could not run, because the disk is nearly full or this node does not know its time zone.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

impl LeaderTask {
    pub(super) fn run_schedule(&self, id: u64, name: Name) {
        let (partition, now) = (Arc::clone(&self.partition), self.now());
        let results = self.results_sender.clone();
        let disk = self.node.disk.as_ref();
        let may_start = disk.is_none_or(|disk| disk.verify_starts().is_ok());
        tokio::spawn(async move {
            let ended = move |result: ProposalResult| {
                drop(results.send(ProposalEnd::Command(id, result))); // The leader task may have ended.
            };
            if !may_start {
                sleep(RETRY_INTERVAL).await;
                return ended(Err(ProposeError::Unknown));
            }
            let Ok(schedule) = read(&partition, &name).await else {
                return ended(Err(ProposeError::Unknown)); // `core` proposes it again.
            };
            let passed = schedule.as_ref().map(|schedule| due_times(schedule, now));
            let passed = match passed.transpose() {
                Ok(passed) => passed.flatten(),
                Err(error) => {
                    tracing::warn!(schedule = %name, %error, "cannot compute the next time of a schedule; it starts no run");
                    sleep(RETRY_INTERVAL).await;
                    return ended(Err(ProposeError::Unknown));
                }
            };
            let workflow = schedule.map(|schedule| schedule.spec.start.workflow.clone());
            let run = RunSchedule {
                schedule: name,
                passed,
            };
            let command = LeaderCommand::RunSchedule(run).into();
            let replica = partition.replica.clone();
            replica.propose_with(command, move |result| {
                if let (Ok((Reply::Started { created: true, .. }, _)), Some(workflow)) =
                    (&result, &workflow)
                {
                    partition.run_metrics.count_started(workflow);
                }
                ended(result);
            });
        });
    }
}

async fn read(partition: &Partition, name: &Name) -> Result<Option<Arc<Schedule>>, ()> {
    let name = name.clone();
    let replica = &partition.replica;
    let read = replica.read(Freshness::Stale, move |rows| {
        SnapshotRows(rows).schedule(&name)
    });
    let (found, _) = read.await.map_err(|_| ())?;
    found.map_err(|_| ())
}
