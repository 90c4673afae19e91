//! Adds up what waits in each queue of a partition, and what its workers have in use.

use std::{cmp::Reverse, collections::BTreeMap};

use tonic::Status;

use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    commands::leases::room::places_of,
    effect::Needs,
    ids::{Name, SessionId, Version},
    leader::QueueOverview,
    memory_indexes::{ReadyIndex, UsedSlots},
    values::run::Session,
    views::{self, WorkflowView},
};

use super::leader_view;
use crate::{api::Api, partitions::Partition};

const TENANTS_SHOWN: usize = 5;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum QueueDetail {
    Totals,
    /// Its cost grows with the number of tenants that wait.
    LargestTenants,
}

impl Api {
    /// The queues of a partition, with the work that waits in each and the workers that serve it.
    pub(crate) async fn queues(
        &self,
        partition: &Partition,
        freshness: Freshness,
        detail: QueueDetail,
    ) -> Result<v1::ListQueuesReply, Status> {
        let read = self.read(partition, freshness, |rows| {
            Ok((views::sessions(rows)?, views::workflows(rows)?))
        });
        let ((sessions, workflows), position) = read.await?;
        let leader_view = leader_view(partition).await?;
        let mut queues = QueueInfos {
            partition: partition.number,
            ..QueueInfos::default()
        };
        for workflow in workflows {
            queues.add_workflow(workflow);
        }
        let indexes = partition.indexes.read();
        for session in &sessions {
            queues.add_worker(session, places_of(&indexes, session.id));
        }
        for (needs, count) in indexes.limited_steps.counts() {
            if let Some(queue) = queues.entry_for(needs) {
                queue.steps_at_limits += count;
            }
        }
        if detail == QueueDetail::LargestTenants {
            queues.add_tenants(&indexes.ready);
        }
        drop(indexes);
        for waiting in &leader_view.queues {
            queues.add_waiting(waiting);
        }
        Ok(v1::ListQueuesReply {
            positions: vec![position],
            queues: queues.by_name.into_values().collect(),
        })
    }
}

/// The queues of one partition, sorted by name.
#[derive(Default)]
struct QueueInfos {
    partition: u32,
    by_name: BTreeMap<Name, v1::QueueInfo>,
    of_version: BTreeMap<(Name, Version), Name>,
    of_session: BTreeMap<SessionId, Name>,
}

impl QueueInfos {
    fn add_workflow(&mut self, workflow: WorkflowView) {
        for (row, _) in workflow.versions {
            self.entry(&row.queue);
            if row.version == workflow.current {
                let pending = (row.name.clone(), Version::PENDING);
                self.of_version.insert(pending, row.queue.clone());
            }
            self.of_version.insert((row.name, row.version), row.queue);
        }
    }

    fn add_worker(&mut self, session: &Session, places: UsedSlots) {
        self.of_session.insert(session.id, session.queue.clone());
        if session.leaving {
            return;
        }
        let queue = self.entry(&session.queue);
        queue.workers += 1;
        queue.slots += u64::from(session.slots);
        *queue.places_in_use.get_or_insert(0) += u64::from(places.in_use(session.capacity));
        match session.capacity {
            Some(capacity) => queue.capacity += u64::from(capacity.total),
            None => queue.workers_without_capacity += 1,
        }
    }

    fn add_waiting(&mut self, waiting: &QueueOverview) {
        let Some(queue) = self.entry_for(&waiting.needs) else {
            return;
        };
        queue.depth += waiting.count as u64;
        if matches!(waiting.needs, Needs::Session(_)) {
            queue.local_steps += waiting.count as u64;
        }
        queue.oldest_ready_unix_ms = match queue.oldest_ready_unix_ms {
            0 => waiting.oldest.0,
            oldest => oldest.min(waiting.oldest.0),
        };
    }

    fn add_tenants(&mut self, ready: &ReadyIndex) {
        let mut depths: BTreeMap<String, BTreeMap<&str, u64>> = BTreeMap::new();
        for (needs, classes) in ready.classes() {
            let Some(queue) = self.entry_for(needs) else {
                continue;
            };
            let tenants = depths.entry(queue.name.clone()).or_default();
            for (class, count) in classes {
                if let Some(tenant) = &class.tenant {
                    *tenants.entry(tenant.as_str()).or_default() += u64::from(*count);
                }
            }
        }
        for queue in self.by_name.values_mut() {
            let mut tenants = Vec::from_iter(depths.remove(&queue.name).unwrap_or_default());
            tenants.sort_by_key(|(_, depth)| Reverse(*depth));
            for (tenant, depth) in tenants.into_iter().take(TENANTS_SHOWN) {
                let tenant = tenant.to_owned();
                queue
                    .largest_tenants
                    .push(v1::TenantDepth { tenant, depth });
            }
        }
    }

    /// `None` for a workflow that no worker has registered.
    fn entry_for(&mut self, needs: &Needs) -> Option<&mut v1::QueueInfo> {
        let name = match needs {
            Needs::Workflow(name, version, _) => self.of_version.get(&(name.clone(), *version))?,
            Needs::Step { queue, .. } => queue,
            Needs::Session(id) => self.of_session.get(id)?,
        };
        let name = name.clone();
        Some(self.entry(&name))
    }

    fn entry(&mut self, name: &Name) -> &mut v1::QueueInfo {
        let partition = self.partition;
        let new_queue = || v1::QueueInfo {
            partition,
            name: name.to_string(),
            places_in_use: Some(0),
            ..v1::QueueInfo::default()
        };
        self.by_name.entry(name.clone()).or_insert_with(new_queue)
    }
}
