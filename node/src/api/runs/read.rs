//! Reads runs from the rows of a partition.

use tonic::Status;

use holdfast_codec::wire::{self, history, large, run_details};
use holdfast_proto::{codes, v1};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    audit_log,
    ids::{Generation, RunId},
    reply::Status as RunStatus,
    rows::{Fault, ReadRows, TypedRows},
    time::Timestamp,
    views::{self, AnyRun},
};

use super::RunsApi;
use crate::{
    api::{
        access::Caller, after_entry, audit, describe, freshness, lost_positions, memory::Memory,
        run_id, status,
    },
    machine::SnapshotRows,
    partitions::Partition,
};

/// Recorded changes in the description of a run.
const CHANGES_MAX: usize = 20;

impl RunsApi {
    /// Reads something about a run. Fails if the run does not exist, or if only its status is left.
    pub(in crate::api) async fn read_run<T: Send + 'static>(
        &self,
        partition: &Partition,
        id: &RunId,
        freshness: Freshness,
        read: impl FnOnce(&SnapshotRows<'_, '_>, &AnyRun) -> Result<T, Fault> + Send + 'static,
    ) -> Result<(T, v1::Position), Status> {
        self.read_generation(partition, (id, 0), freshness, read)
            .await
    }

    /// Works like `read_run`, for the generation that a request names. 0 is the current one.
    pub(super) async fn read_generation<T: Send + 'static>(
        &self,
        partition: &Partition,
        (id, generation): (&RunId, u32),
        freshness: Freshness,
        read: impl FnOnce(&SnapshotRows<'_, '_>, &AnyRun) -> Result<T, Fault> + Send + 'static,
    ) -> Result<(T, v1::Position), Status> {
        let (run_id, caller) = (id.clone(), Caller::current());
        let read = self.0.read(partition, freshness, move |rows| {
            with_run(rows, (&run_id, generation), &caller, read)
        });
        let (found, position) = read.await?;
        let found = found.map_err(|missing| missing.into_status(id))?;
        Ok((found, position))
    }

    pub(super) async fn describe(
        &self,
        partition: &Partition,
        id: &RunId,
        freshness: Freshness,
    ) -> Result<v1::GetReply, Status> {
        let (run_id, memory) = (id.clone(), memory_for_payloads());
        let read = self.read_run(partition, id, freshness, move |rows, run| {
            let request = v1::GetRequest::default();
            describe_whole(rows, &run_id, run, &request, memory.as_ref())
        });
        let (run, position) = read.await?;
        Ok(get_reply(run?, position))
    }

    /// Describes a run with the input and the recorded changes.
    pub(super) async fn describe_for(
        &self,
        request: v1::GetRequest,
    ) -> Result<v1::GetReply, Status> {
        let id = run_id(&request.run_id)?;
        let partition = self.0.partition_of(&id)?;
        let freshness = freshness(partition.number, request.stale, request.at_least);
        if let Freshness::AtLeast(index) = freshness {
            lost_positions::wait_for_entry(&partition, index).await?;
        }
        let (run_id, memory) = (id.clone(), memory_for_payloads());
        let (generation, reader) = ((&id, request.generation), Caller::current().reader());
        let read = self.read_generation(&partition, generation, freshness, move |rows, run| {
            let mut changes = audit_log::of_run(rows, &run_id, CHANGES_MAX)?;
            if request.generation > 0 && !is_current(rows, &run_id, run)? {
                changes.clear(); // they are recorded for the ID, and not for a generation
            }
            let mut description = describe_whole(rows, &run_id, run, &request, memory.as_ref())?;
            if let Ok(description) = &mut description {
                run_details::add(rows, &run_id, run, &reader, description)?;
            }
            Ok((description, changes))
        });
        let ((run, changes), position) = read.await?;
        let mut run = v1::RunDescription {
            changes: changes.into_iter().map(audit::to_wire).collect(),
            ..run?
        };
        for other in self
            .0
            .partitions
            .all()
            .iter()
            .filter(|other| other.number != partition.number)
        {
            let added = other
                .replica
                .look(|rows| run_details::add_delayed(&SnapshotRows(rows), &id, &mut run));
            if let Err(fault) = added {
                tracing::warn!(%fault, group = other.number, "requests for later cannot be read");
            }
        }
        Ok(get_reply(run, position))
    }

    /// Describes a run from the rows that this replica has, without a large output. Runs on the calling
    /// thread, because those rows are still in memory.
    pub(super) fn describe_local(
        &self,
        partition: &Partition,
        id: &RunId,
    ) -> Result<v1::GetReply, Status> {
        let (run, position) =
            self.look_at_run(partition, id, |rows, run| describe::run(rows, run))?;
        Ok(get_reply(run, position))
    }

    /// Works like `read_run`, on the calling thread. This is for rows that this replica has just written.
    pub(in crate::api) fn look_at_run<T>(
        &self,
        partition: &Partition,
        id: &RunId,
        read: impl FnOnce(&SnapshotRows<'_, '_>, &AnyRun) -> Result<T, Fault>,
    ) -> Result<(T, v1::Position), Status> {
        let caller = Caller::current();
        let (found, index) = partition.replica.look(|rows| {
            let found = with_run(&SnapshotRows(rows), (id, 0), &caller, read);
            (found, rows.applied())
        });
        let found = found.map_err(|fault| status::fault(&fault))?;
        let found = found.map_err(|missing| missing.into_status(id))?;
        Ok((found, after_entry(partition, index)))
    }

    /// The status of this generation of a run, even if nothing else of it is left. It is unspecified if a later one has
    /// begun.
    pub(super) async fn status_of_generation(
        &self,
        partition: &Partition,
        id: &RunId,
        generation: Generation,
        freshness: Freshness,
    ) -> Result<v1::RunStatus, Status> {
        let id = id.clone();
        let read = self
            .0
            .read(partition, freshness, move |rows| views::run(rows, &id));
        let (run, _) = read.await?;
        let run = run.filter(|run| run.generation() == generation);
        Ok(run.map_or(v1::RunStatus::Unspecified, |run| {
            wire::status_to_wire(run.status())
        }))
    }
}

fn is_current(rows: &SnapshotRows<'_, '_>, id: &RunId, run: &AnyRun) -> Result<bool, Fault> {
    let current = views::run(rows, id)?;
    Ok(current.is_some_and(|current| current.generation() == run.generation()))
}

/// The time that durations are computed with:
/// the node's, or the time of the newest entry if that is later.
pub(in crate::api) fn latest_time(
    rows: &SnapshotRows<'_, '_>,
    now: Timestamp,
) -> Result<Timestamp, Fault> {
    Ok(now.max(rows.partition()?.unwrap_or_default().clock))
}

/// `None` if the caller may not see payloads. Then they are not read.
fn memory_for_payloads() -> Option<Memory> {
    let sees_payloads = Caller::current().sees_payloads();
    sees_payloads.then(Memory::current)
}

/// Describes a run with its large payloads, if there is enough memory for them.
fn describe_whole<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    run: &AnyRun,
    request: &v1::GetRequest,
    memory: Option<&Memory>,
) -> Result<Result<v1::RunDescription, Status>, Fault> {
    let mut description = describe::requested_run(rows, id, run, request)?;
    if let Some(memory) = memory {
        if let Err(refusal) = memory.reserve(large::missing_in_run(&description)) {
            return Ok(Err(refusal));
        }
        large::restore_run(rows, id, &mut description)?;
    }
    Ok(Ok(description))
}

/// Replies with a run, as far as the caller may see it.
fn get_reply(mut run: v1::RunDescription, position: v1::Position) -> v1::GetReply {
    let caller = Caller::current();
    caller.hide(&mut run.input);
    caller.hide(&mut run.output);
    run.open
        .iter_mut()
        .for_each(|step| caller.hide(&mut step.saved));
    run.undos
        .iter_mut()
        .for_each(|undo| caller.hide(&mut undo.saved));
    let of_leftovers = run.leftovers.iter_mut().map(|leftover| &mut leftover.input);
    let of_call = run.unmatched.iter_mut().map(|call| &mut call.input);
    of_leftovers
        .chain(of_call)
        .for_each(|input| caller.hide(input));
    caller.hide_quotes(&mut run);
    v1::GetReply {
        position: Some(position),
        run: Some(run),
    }
}

/// Why a run cannot be described.
enum Missing {
    Unknown,
    /// The ID is that of a start which this run has taken.
    TakenBy(RunId),
    /// The caller's API key is not meant for the workflow of the run.
    Refused(Status),
    /// The run ended with this status, and its retention period has passed.
    Forgotten(RunStatus),
    /// The requested generation is not kept. The text says which ones are.
    Generation(String),
}

impl Missing {
    fn into_status(self, id: &RunId) -> Status {
        match self {
            Self::Unknown => describe::no_such_run(id),
            Self::TakenBy(run) => status::start_was_taken(id, &run),
            Self::Refused(refusal) => refusal,
            Self::Forgotten(status) => status::forgotten(id, status),
            Self::Generation(why) => status::with_code(codes::NOT_FOUND, why),
        }
    }
}

/// Reads something about a run, if more than its status is left.
fn with_run<R: ReadRows + ?Sized, T>(
    rows: &R,
    (id, generation): (&RunId, u32),
    caller: &Caller,
    read: impl FnOnce(&R, &AnyRun) -> Result<T, Fault>,
) -> Result<Result<T, Missing>, Fault> {
    let Some(run) = views::run(rows, id)? else {
        let taking = history::taking_run(rows, id)?;
        let visible = taking.filter(|run| caller.permits_workflow(run.workflow.as_str()));
        return Ok(Err(
            visible.map_or(Missing::Unknown, |run| Missing::TakenBy(run.id))
        ));
    };
    if let Err(refusal) = caller.verify_workflow_of(format_args!("run {id}"), run.workflow()) {
        return Ok(Err(Missing::Refused(refusal)));
    }
    match run {
        AnyRun::Final(run) if run.forgotten => Ok(Err(Missing::Forgotten(run.end.status()))),
        // A generation is only kept if it has the workflow of the current one, so the key may read it as well.
        run => match history::generation(rows, id, run, generation)? {
            Ok(run) => read(rows, &run).map(Ok),
            Err(why) => Ok(Err(Missing::Generation(why))),
        },
    }
}
