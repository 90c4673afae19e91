//! The sessions of workers without a stream, and what their API keys permit.

use std::sync::Arc;

use tonic::Status;

use holdfast_codec::wire::steps::{LeaseName, SessionName};
use holdfast_proto::codes;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    ids::{Name, OperationNo, SessionId},
    rows::TypedRows,
    values::run::{Run, Session},
};

use super::StepsApi;
use crate::{
    api::{access::Caller, status},
    partitions::Partition,
};

impl StepsApi {
    /// The session that a call names, with its partition.
    pub(super) async fn session_of(
        &self,
        text: &str,
    ) -> Result<(Arc<Partition>, SessionName), Status> {
        let session = SessionName::parse(text).map_err(status::bad_request)?;
        let number = session.partition.0;
        let partition = self.0.numbered_partition("session", number)?;
        let caller = Caller::current();
        if caller.is_limited() {
            let id = session.id;
            let read = self
                .0
                .read(&partition, Freshness::Linear, move |rows| rows.session(id));
            if let (Some(known), _) = read.await? {
                caller.verify_queue_of("this session", &known.queue)?;
                caller.verify_steps_alone(None)?;
            }
        }
        Ok((partition, session))
    }

    /// Refuses a report about a step of a workflow or queue that the worker's API key is not meant for.
    pub(super) async fn verify_lease(
        &self,
        partition: &Partition,
        lease: &LeaseName,
    ) -> Result<(), Status> {
        let caller = Caller::current();
        if !caller.is_limited() {
            return Ok(());
        }
        let (run, operation) = (lease.run.clone(), lease.operation);
        let read = self.0.read(partition, Freshness::Linear, move |rows| {
            let run = rows.run(&run)?;
            Ok(run.and_then(|run| Some((run.workflow.clone(), queue_of(&run, operation)?))))
        });
        match read.await? {
            (Some((workflow, queue)), _) => {
                caller.verify_workflow_of("this step", &workflow)?;
                caller.verify_queue_of("this step", &queue)
            }
            (None, _) => Ok(()), // the report changes nothing
        }
    }

    /// Reads the session of a worker at the leader. `None` if it has ended.
    pub(super) async fn open_session(
        &self,
        partition: &Partition,
        session: &SessionName,
        freshness: Freshness,
    ) -> Result<Option<Arc<Session>>, Status> {
        let id = session.id;
        let read = self
            .0
            .read(partition, freshness, move |rows| rows.session(id));
        let (found, _) = read.await?;
        Ok(found.filter(|known| known.process == session.process && !known.leaving))
    }
}

/// The queue whose workers execute a step, or else its undo. `None` if neither is open.
fn queue_of(run: &Run, operation: OperationNo) -> Option<Name> {
    let step = run.step(operation);
    // Without a queue of its own, the worker that drives the run executes it.
    let of_step = step.map(|step| step.queue.as_ref().unwrap_or(&run.queue));
    let of_undo = || run.undo(operation).map(|undo| &undo.queue);
    of_step.or_else(of_undo).cloned()
}

pub(super) fn session_ended(session: SessionId) -> Status {
    let message = format!("the session {session} has ended; register again");
    status::with_code(codes::SESSION_ENDED, message)
}
