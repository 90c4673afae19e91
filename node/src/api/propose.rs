//! Proposes the commands of clients to the log, here or at the node that leads their partition.
//!
//! `holdfast_raft` collects the commands that arrive at the leader into log entries.

use std::sync::Arc;

use prost::Message;
use tokio::sync::oneshot;
use tonic::{Response, Status};

use holdfast_proto::v1;
use holdfast_raft::ProposeError;
use holdfast_scheduler::{
    entry::{Audited, ClientCommand, Command, StorePart},
    ids::RunId,
    large_payload,
    leader::Input,
    reply::{Rejected, Reply},
    rows::TypedRows,
    views,
};

use super::{Api, access::Caller, forward::Call, position, status};
use crate::{
    leader::{ProposalResult, ToLeader},
    machine::{Proposal, SnapshotRows},
    partitions::{
        FIRST_PARTITION, Partition,
        gate::{Source, WorkName},
    },
};

/// How often a call stores its payloads before the client has to repeat it.
const UPLOADS_PER_CALL: usize = 3;

/// Each request to an entity has a start, but only the first one begins a run.
fn is_request_to_open_run(partition: &Partition, command: &ClientCommand) -> bool {
    let ClientCommand::SendRequest(send) = command else {
        return false;
    };
    let run = partition
        .replica
        .look(|rows| SnapshotRows(rows).run(&send.run));
    matches!(run, Ok(Some(_)))
}

impl Api {
    /// Proposes a command and converts its reply. If another node leads the partition, that node
    /// answers the whole call.
    ///
    /// A command that the state machine rejects is an error here.
    pub(super) async fn propose<M, T>(
        &self,
        partition: &Partition,
        mut command: ClientCommand,
        call: &Call<M>,
        convert: impl FnOnce(Reply, v1::Position) -> Result<T, Status>,
    ) -> Result<Response<T>, Status>
    where
        M: Message + Clone + 'static,
        T: Message + Default + 'static,
    {
        self.verify_proposal(partition, &command)?;
        let parts = large_payload::take_parts(&mut command);
        let proposed = if parts.is_empty() {
            propose_through_gate(self, partition, command).await?
        } else {
            propose_with_parts(partition, command, &parts).await
        };
        let error = match proposed {
            Ok((Reply::Rejected(rejected), _)) => return Err(status::rejected(&rejected)),
            Ok((Reply::Quarantined, _)) => return Err(status::quarantined()),
            Ok((reply, at)) => return convert(reply, position(at)).map(Response::new),
            Err(error) => error,
        };
        let is_forwarded = matches!(error, ProposeError::NotLeader { .. });
        let leader = self.other_leader(partition, call.hop);
        let Some(leader) = leader.filter(|_| is_forwarded) else {
            return Err(status::propose(&error, partition.other_leader_address()));
        };
        let is_large = !parts.is_empty();
        let forwarded = self.forward(partition, &leader, call.clone(), is_large);
        Box::pin(forwarded).await
    }

    /// Proposes a command without large payloads, and fails if this node does not lead the partition.
    pub(super) async fn propose_here(
        &self,
        partition: &Partition,
        command: ClientCommand,
    ) -> Result<Reply, Status> {
        self.verify_proposal(partition, &command)?;
        match propose_through_gate(self, partition, command).await? {
            Ok((Reply::Rejected(rejected), _)) => Err(status::rejected(&rejected)),
            Ok((Reply::Quarantined, _)) => Err(status::quarantined()),
            Ok((reply, _)) => Ok(reply),
            Err(error) => Err(status::propose(&error, partition.other_leader_address())),
        }
    }

    /// Proposes a command that concerns the whole cluster to each of these partitions, one after the other, and returns
    /// their replies. After an error, the client has to repeat the call if some partitions have applied the command.
    pub(super) async fn propose_to_each<M, T>(
        &self,
        partitions: &[Arc<Partition>],
        command: &ClientCommand,
        call: &Call<M>,
        convert: impl Fn(Reply, v1::Position) -> Result<T, Status>,
    ) -> Result<Vec<T>, Status>
    where
        M: Message + Clone + 'static,
        T: Message + Default + 'static,
    {
        let mut replies = Vec::new();
        for partition in partitions {
            let proposed = self.propose(partition, command.clone(), call, &convert);
            let reply = proposed
                .await
                .map_err(|error| status::partly_changed(replies.len(), error))?;
            replies.push(reply.into_inner());
        }
        Ok(replies)
    }

    /// Refuses a command that this node could not propose.
    fn verify_proposal(
        &self,
        partition: &Partition,
        command: &ClientCommand,
    ) -> Result<(), Status> {
        self.access.verify_answered_by(command)?;
        // Another leader checks its own disk. Below the soft mark, this node has given its leadership away.
        if partition.replica.watch_leader().borrow().is_self {
            match self.disk.verify_command(command) {
                Err(_) if is_request_to_open_run(partition, command) => {
                    self.disk.verify_proposals()?;
                }
                verdict => verdict?,
            }
        }
        if partition.replica.is_cut_off() {
            return Err(status::not_leader(partition.number, None));
        }
        Ok(())
    }

    /// Lets the leader answer a call. `is_long` stands for one that may take longer, for example with a large payload.
    pub(super) async fn forward<M, T>(
        &self,
        partition: &Partition,
        leader: &str,
        call: Call<M>,
        is_long: bool,
    ) -> Result<Response<T>, Status>
    where
        M: Message + 'static,
        T: Message + Default + 'static,
    {
        let (forwarder, group) = (&self.forwarder, partition.number);
        let new_term = new_term(partition);
        let forwarded = async {
            if is_long {
                forwarder.call_long(leader, group, call).await
            } else {
                forwarder.call(leader, group, call).await
            }
        };
        tokio::select! {
            answer = forwarded => answer,
            // The old leader may be frozen. If the client repeats the call, it reaches the new one.
            () = new_term => Err(status::propose(&ProposeError::Unknown, None)),
        }
    }
}

/// Proposes a command. If it is new work, it first needs a place at the gate of the leader.
async fn propose_through_gate(
    api: &Api,
    partition: &Partition,
    command: ClientCommand,
) -> Result<ProposalResult, Status> {
    let name = name_of_new_work(&command).filter(|_| partition.is_led_here());
    let pass = match name {
        Some(name) => {
            let source = sending_workflow(api, &command).unwrap_or_else(|| Source {
                host: Caller::current().address().map(|address| address.ip()),
                name,
            });
            let pass = partition.gate.enter(source).await;
            Some(pass.ok_or_else(|| status::too_much_work(partition.number))?)
        }
        None => None,
    };
    let proposed = propose_command(partition, command).await;
    if let Some(pass) = pass.filter(|_| proposed.is_ok()) {
        pass.committed();
    }
    Ok(proposed)
}

/// `None` unless a run has sent the command, and the replica on this node knows that run.
fn sending_workflow(api: &Api, command: &ClientCommand) -> Option<Source> {
    let ClientCommand::SendRequest(send) = command else {
        return None;
    };
    let sender = &send.sender.as_ref()?.run;
    let replica = &api.partition_of(sender).ok()?.replica;
    let run = replica.look(|rows| views::run(&SnapshotRows(rows), sender));
    let name = WorkName::Workflow(run.ok()??.workflow().clone());
    Some(Source { host: None, name })
}

/// `None` for the commands that finish work or end it, and for those of operators.
fn name_of_new_work(command: &ClientCommand) -> Option<WorkName> {
    Some(match command {
        ClientCommand::Start(start) => WorkName::Workflow(start.workflow.clone()),
        ClientCommand::Signal(signal) => WorkName::Message(signal.name.clone()),
        ClientCommand::SendRequest(send) => match &send.start {
            Some(start) => WorkName::Workflow(start.workflow.clone()),
            None => WorkName::Message(send.name.clone()),
        },
        _ => return None,
    })
}

/// Proposes a command whose large payloads are in these parts. They are stored only if the state machine misses
/// them, so that a call that is repeated or refused stores nothing. `Partition::uploads` bounds these calls.
async fn propose_with_parts(
    partition: &Partition,
    command: ClientCommand,
    parts: &[StorePart],
) -> ProposalResult {
    let propose = || propose_command(partition, command.clone());
    let store = || Box::pin(partition.store_parts(parts));
    store_while_missing(propose, store).await
}

/// Stores payloads until the state machine has all of them. If another run with the same ID ends in the meantime, some
/// are deleted.
async fn store_while_missing<P, S>(propose: impl Fn() -> P, store: impl Fn() -> S) -> ProposalResult
where
    P: Future<Output = ProposalResult>,
    S: Future<Output = Result<(), ProposeError>>,
{
    for _ in 0..UPLOADS_PER_CALL {
        let result = propose().await;
        let Ok((Reply::Rejected(Rejected::PayloadMissing(_)), _)) = result else {
            return result;
        };
        store().await?;
    }
    propose().await
}

/// Proposes a command. One that starts or wakes a run goes through the leader task, which can grant the run to a
/// worker in the same log entry.
pub(super) async fn propose_command(
    partition: &Partition,
    command: ClientCommand,
) -> ProposalResult {
    partition.end_of_claim().await;
    let command = audited(partition, command);
    // If the inbox of the leader task is full, skip the early grant.
    if partition.is_led_here()
        && let Some(expected) = command
            .of_client()
            .and_then(|command| expected_of(partition, command))
        && let Ok(slot) = partition.leader.try_reserve()
    {
        let (reply, replied) = oneshot::channel();
        slot.send(ToLeader::Propose {
            command,
            expected,
            reply,
        });
        return replied.await.unwrap_or(Err(ProposeError::Unknown));
    }
    partition.replica.propose(Proposal::Command(command)).await
}

/// Tells the leader which run will need a worker after a command. If the run cannot be read, applying the command
/// reports that.
fn expected_of(partition: &Partition, command: &ClientCommand) -> Option<Input> {
    let read = |id: &RunId| {
        partition
            .replica
            .look(|rows| SnapshotRows(rows).run(id).ok()?)
    };
    Input::before(command, read)
}

/// Adds the current caller to a command whose change is recorded.
pub(super) fn audited(partition: &Partition, command: ClientCommand) -> Command {
    let Some(requester) = Caller::current().requester() else {
        return Command::Client(command);
    };
    // A change of the whole cluster is made in every partition. The first one records it.
    let is_made_once = partition.number == FIRST_PARTITION.0
        || matches!(
            command,
            ClientCommand::RecordChange(_) | ClientCommand::ChangeSchedule(_)
        );
    let is_recorded = command.info().detail.is_some();
    if is_recorded && (command.run().is_some() || is_made_once) {
        Command::Audited(Audited { requester, command })
    } else {
        Command::Client(command)
    }
}

/// Completes when this node sees a newer term than at the time of the call.
fn new_term(partition: &Partition) -> impl Future<Output = ()> + use<> {
    let mut hints = partition.replica.watch_leader();
    let term = hints.borrow_and_update().term;
    async move {
        if hints.wait_for(|hint| hint.term != term).await.is_err() {
            std::future::pending::<()>().await; // the node shuts down and ends its calls
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::ready};

    use futures::FutureExt;
    use holdfast_raft::{GroupId, Position};
    use holdfast_scheduler::ids::PayloadId;

    use super::*;

    #[test]
    fn a_payload_is_stored_again_if_the_end_of_another_run_with_its_id_has_deleted_it() {
        let uploads = Cell::new(0);
        let propose = || {
            let reply = match uploads.get() {
                0 | 1 => Reply::Rejected(Rejected::PayloadMissing(PayloadId::default())),
                _ => Reply::Done,
            };
            let (group, index, slot) = (GroupId(1), 1, 0);
            ready(Ok((reply, Position { group, index, slot })))
        };
        let store = || {
            uploads.set(uploads.get() + 1);
            ready(Ok(()))
        };
        let proposed = store_while_missing(propose, store).now_or_never();
        assert!(matches!(proposed, Some(Ok((Reply::Done, _)))));
    }
}
