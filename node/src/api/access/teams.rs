//! Keeps teams apart: which workflows a key that is limited to queues may serve, and which names a limited key may see.

use std::collections::BTreeSet;

use tonic::Status;

use holdfast_proto::{codes, v1};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    ids::{LimitName, Name},
    reply::Rejected,
    rows::{Fault, ReadRows, TypedRows},
    views,
};

use super::Caller;
use crate::{
    api::{Api, Hop, status},
    partitions::Partition,
};

impl Api {
    /// Refuses a worker whose key is limited to queues if one of its workflows belongs to another queue. It would get the
    /// runs of that queue, because workers of all queues drive a workflow.
    ///
    /// A key that names the workflow may serve it on any of its queues.
    pub(in crate::api) async fn verify_workflows_of_worker(
        &self,
        partition: &Partition,
        caller: &Caller,
        hello: &v1::Hello,
    ) -> Result<(), Status> {
        if !caller.has_queue_limits() || caller.has_workflow_limits() {
            return Ok(());
        }
        let workflows = hello.workflows.iter();
        let workflows: Vec<Name> = workflows
            .map(|workflow| Name::from_stored(&workflow.name))
            .collect();
        let worker = caller.clone();
        let read = self.read(partition, Freshness::Linear, move |rows| {
            for workflow in workflows {
                let queue = queue_of(rows, &workflow)?;
                if queue.is_some_and(|queue| !worker.permits_queue(queue.as_str())) {
                    return Ok(Some(workflow));
                }
            }
            Ok(None)
        });
        let (Some(workflow), _) = read.await? else {
            return Ok(());
        };
        let key = caller.key_name().map_or_default(Name::as_str);
        let message = format!(
            "the workflow {workflow} belongs to a queue that the API key {key} is not meant for; give your workflow another name, or if it is the same one, use a key that also has `--workflow {workflow}`"
        );
        Err(status::with_code(codes::OUTSIDE_LIMITS, message))
    }

    /// Refuses a workflow that no worker has registered. The state machine would do that too, but it suggests workflows
    /// of all teams.
    pub(in crate::api) async fn verify_registered(
        &self,
        partition: &Partition,
        workflow: &Name,
    ) -> Result<(), Status> {
        // A workflow stays registered, so old rows are enough to accept it.
        for freshness in [Freshness::Stale, Freshness::Linear] {
            let name = workflow.clone();
            let read = self.read(partition, freshness, move |rows| rows.workflow(&name));
            if let (Some(_), _) = read.await? {
                return Ok(());
            }
        }
        Err(status::rejected(&Rejected::UnknownWorkflow {
            name: workflow.clone(),
            registered: Vec::new(),
        }))
    }

    /// The queues of the workflows to which the caller's key is limited. `None` if it has no such limit.
    pub(in crate::api) async fn queues_of_caller(
        &self,
    ) -> Result<Option<BTreeSet<String>>, Status> {
        let Some(own) = Caller::current().workflow_limits() else {
            return Ok(None);
        };
        let mut queues = BTreeSet::new();
        for partition in self.partitions_for(Hop::First)? {
            let read = self.read(&partition, Freshness::Stale, |rows| {
                Ok((views::workflows(rows)?, views::sessions(rows)?))
            });
            let ((workflows, sessions), _) = read.await?;
            let workflows = workflows
                .iter()
                .filter(|workflow| own.contains(&workflow.name));
            let versions = workflows.flat_map(|workflow| &workflow.versions);
            queues.extend(versions.map(|(version, _)| version.queue.to_string()));
            let drivers = sessions
                .iter()
                .filter(|session| session.workflows.iter().any(|(name, _)| own.contains(name)));
            queues.extend(drivers.map(|session| session.queue.to_string()));
        }
        Ok(Some(queues))
    }

    /// The limits that the open steps of the caller's workflows use. `None` if its key is not limited to workflows.
    pub(in crate::api) async fn limits_of_caller(
        &self,
        partition: &Partition,
    ) -> Result<Option<BTreeSet<LimitName>>, Status> {
        let reader = Caller::current().reader();
        if reader.workflows.is_none() {
            return Ok(None);
        }
        let read = self.read(partition, Freshness::Stale, move |rows| {
            views::limits_of_open_steps(rows, &reader)
        });
        Ok(Some(read.await?.0))
    }
}

/// The queue on which the current version of a workflow was first registered.
fn queue_of<R: ReadRows + ?Sized>(rows: &R, workflow: &Name) -> Result<Option<Name>, Fault> {
    let Some(known) = rows.workflow(workflow)? else {
        return Ok(None);
    };
    let version = rows.version(workflow, known.current)?;
    Ok(version.map(|version| version.queue.clone()))
}

/// A worker as a caller sees it whose workflows have these queues. `None` if it works only for others.
pub(in crate::api) fn visible_worker(
    caller: &Caller,
    queues: &BTreeSet<String>,
    mut worker: v1::WorkerInfo,
) -> Option<v1::WorkerInfo> {
    let all = worker.workflows.len();
    worker
        .workflows
        .retain(|workflow| caller.permits_workflow(&workflow.name));
    if worker.workflows.len() < all {
        worker.steps.clear(); // some belong to the other workflows
    }
    worker.holds.clear(); // these are runs of any workflow
    let has_only_steps = all == 0 && queues.contains(&worker.queue);
    (has_only_steps || !worker.workflows.is_empty()).then_some(worker)
}
