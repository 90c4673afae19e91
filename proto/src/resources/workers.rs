//! Workers with their leases, and queues.

use serde::Serialize;
use utoipa::ToSchema;

use super::format;
use crate::v1;

/// A worker process in one partition.
#[derive(Debug, Serialize, ToSchema)]
#[expect(clippy::struct_excessive_bools, reason = "the fields of a JSON object")]
pub struct Worker {
    partition: u32,
    /// Session ID.
    session: String,
    /// Name of the worker. Several processes may share it.
    pub name: String,
    /// ID of the process.
    pub process: String,
    /// The queue that the worker serves.
    queue: String,
    /// SDK and its version. `null` if the worker is not connected, or written in another language.
    sdk: Option<String>,
    /// Name of its code. `null` if it has none.
    build: Option<String>,
    /// Workflows that the worker can execute.
    workflows: Vec<WorkflowName>,
    /// Steps that the worker can execute.
    steps: Vec<String>,
    /// Steps from the queue that the worker executes at the same time. The steps of its own runs do not count.
    slots: u32,
    /// Attempts that the worker executes at the same time, in all partitions together. `null` if it has set none.
    capacity: Option<u32>,
    /// Attempts in progress in this partition.
    attempts: Option<u32>,
    /// Runs that the worker drives in this partition.
    runs: Option<u32>,
    /// When the worker connected first.
    #[schema(format = DateTime)]
    since: String,
    /// Whether the worker is connected to the leader.
    connected: bool,
    /// ID of the node that forwards the stream of the worker to the leader. `null` if there is none.
    forwarded_by: Option<String>,
    /// Its attempts in this partition that have failed with a retryable error, a panic or a timeout.
    failed_attempts: Option<String>,
    /// Whether its attempts keep failing, while those of another worker for the same work do not. It gets less work.
    failing: bool,
    /// Steps at which its attempts keep failing, while those of another worker do not. It is avoided for them.
    failing_steps: Vec<String>,
    /// Whether its steps cannot run, for example because its event loop is blocked. New work goes to other workers.
    stalled: bool,
    /// Last heartbeat.
    #[schema(format = DateTime)]
    last_beat: Option<String>,
    /// Whether the worker is shutting down. It gets no new work.
    leaving: bool,
    /// Number of leases that the worker holds.
    holding: u32,
    /// The leases, at most 100.
    holds: Vec<HeldLease>,
}

/// A version of a workflow.
#[derive(Debug, Serialize, ToSchema)]
pub struct WorkflowName {
    name: String,
    version: u32,
}

/// A lease that a worker holds.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Held)]
pub struct HeldLease {
    run_id: String,
    kind: HeldKind,
    /// Number of the step in the run. `null` for a lease on the run itself.
    entry: Option<u32>,
    fence: String,
}

/// What a lease allows.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum HeldKind {
    /// Execute the workflow code of a run.
    Run,
    /// Execute a step.
    Step,
    /// Undo a step.
    Undo,
}

impl From<v1::HeldLease> for HeldLease {
    fn from(lease: v1::HeldLease) -> Self {
        let (kind, entry) = match lease.kind() {
            v1::HeldKind::Run | v1::HeldKind::Unspecified => (HeldKind::Run, None),
            v1::HeldKind::Step => (HeldKind::Step, Some(lease.entry)),
            v1::HeldKind::Undo => (HeldKind::Undo, Some(lease.entry)),
        };
        Self {
            run_id: lease.run_id,
            kind,
            entry,
            fence: lease.fence.to_string(),
        }
    }
}

impl From<v1::WorkerInfo> for Worker {
    fn from(worker: v1::WorkerInfo) -> Self {
        let workflows = worker.workflows.into_iter();
        let workflows = workflows.map(|workflow| WorkflowName {
            name: workflow.name,
            version: workflow.version,
        });
        Self {
            partition: worker.partition,
            session: worker.session.to_string(),
            name: worker.name,
            process: worker.process,
            queue: worker.queue,
            sdk: format::optional_text(worker.sdk),
            build: format::optional_text(worker.build),
            workflows: workflows.collect(),
            steps: worker.steps,
            slots: worker.slots,
            capacity: worker.capacity,
            attempts: worker.attempts,
            runs: worker.runs,
            forwarded_by: worker.forwarded_by.map(|node| node.to_string()),
            failed_attempts: worker.failed_attempts.map(|count| count.to_string()),
            failing: worker.failing,
            failing_steps: worker.failing_steps,
            stalled: worker.stalled,
            since: format::time(worker.since_unix_ms),
            connected: worker.connected,
            last_beat: format::optional_time(worker.last_beat_unix_ms),
            leaving: worker.leaving,
            holding: worker.holding,
            holds: worker.holds.into_iter().map(HeldLease::from).collect(),
        }
    }
}

/// A queue of one partition.
#[derive(Debug, Serialize, ToSchema)]
pub struct Queue {
    partition: u32,
    name: String,
    /// Runs and steps that wait for a worker.
    depth: String,
    /// Since when the first of them has waited.
    #[schema(format = DateTime)]
    oldest_ready: Option<String>,
    /// Connected workers.
    workers: u32,
    /// Sum of the slots of these workers.
    slots: String,
    /// The part of `depth` that waits for room at the worker of its run. More workers do not help these steps.
    local_steps: String,
    /// Steps that wait at limits. They are not part of `depth`.
    steps_at_limits: String,
    /// Sum of the capacities of the workers. All partitions share it, so do not add it up.
    capacity: String,
    /// Workers that have set no capacity.
    workers_without_capacity: u32,
    /// Places that this partition uses, and its attempts at workers without a capacity.
    places_in_use: Option<String>,
    /// The tenants with the most waiting work, at most five, and the largest first.
    largest_tenants: Vec<TenantDepth>,
}

/// The part of a queue that belongs to one tenant.
#[derive(Debug, Serialize, ToSchema)]
pub struct TenantDepth {
    tenant: String,
    /// Its runs and steps that wait for a worker.
    depth: String,
}

impl From<v1::TenantDepth> for TenantDepth {
    fn from(v1::TenantDepth { tenant, depth }: v1::TenantDepth) -> Self {
        Self {
            tenant,
            depth: depth.to_string(),
        }
    }
}

impl From<v1::QueueInfo> for Queue {
    fn from(queue: v1::QueueInfo) -> Self {
        Self {
            partition: queue.partition,
            name: queue.name,
            depth: queue.depth.to_string(),
            oldest_ready: format::optional_time(queue.oldest_ready_unix_ms),
            workers: queue.workers,
            slots: queue.slots.to_string(),
            local_steps: queue.local_steps.to_string(),
            steps_at_limits: queue.steps_at_limits.to_string(),
            capacity: queue.capacity.to_string(),
            workers_without_capacity: queue.workers_without_capacity,
            places_in_use: queue.places_in_use.map(|places| places.to_string()),
            largest_tenants: queue.largest_tenants.into_iter().map(Into::into).collect(),
        }
    }
}
