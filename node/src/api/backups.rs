//! Implements the `Backups` service: backups, and clusters of nodes that were restored from one.

pub(super) mod routes;

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use prost::Message;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use holdfast_proto::{
    codes::{self, Code},
    v1,
};
use holdfast_raft::Freshness;
use holdfast_scheduler::{ids::RequestId, rows::Fault};

use super::{
    Api, Call, Hop,
    change_once::{NodeChange, Outcome},
    cluster::{self, ClusterApi},
    status,
};
use crate::{
    backup::{
        BackupError, BackupLocation, Occasion,
        jobs::{Backups, Job},
        schedule::{self, LastBackup},
        trial,
    },
    machine::SnapshotRows,
    partitions::Partition,
    settings::backups,
    storage::recovery::skipped_indexes,
};

/// How long a call waits for the end of a backup. The caller repeats it then.
const WAIT: Duration = Duration::from_secs(5);

pub struct BackupsApi(pub Arc<Api>);

fn backup_error(error: &BackupError) -> Status {
    status::precondition(error_code(error), error.to_string())
}

/// Only mistakes that the caller can correct in the request or in the settings count as invalid input.
pub(super) fn error_code(error: &BackupError) -> Code {
    match error {
        error if error.is_disk_full() => codes::DISK_WATERMARK,
        BackupError::Refused(_) | BackupError::NoCredentials { .. } | BackupError::Local { .. } => {
            codes::INVALID_INPUT
        }
        BackupError::NoQuorum(_) => codes::NO_LEADER,
        BackupError::Bug => codes::INVARIANT_BROKEN,
        BackupError::NotNow(_)
        | BackupError::DiskFull { .. }
        | BackupError::Incomplete { .. }
        | BackupError::Storage { .. }
        | BackupError::Damaged { .. }
        | BackupError::Node(_) => codes::BACKUP_FAILED,
    }
}

impl BackupsApi {
    /// The node that makes the backup, and the place in the settings of the cluster.
    async fn defaults(
        &self,
        partition: &Partition,
    ) -> Result<(u64, Option<BackupLocation>), Status> {
        let known = |rows: &SnapshotRows<'_, '_>| -> Result<_, Fault> {
            let substitute = backups::substitute(rows)?;
            Ok((
                backups::schedule(rows)?,
                LastBackup::read(rows)?,
                substitute,
            ))
        };
        // The node that made the newest backup need not upload everything again. Without a quorum, this replica
        // may know an older one only.
        let newest = self.0.read(partition, Freshness::Linear, known).await;
        let ((schedule, last, substitute), _) = match newest {
            Ok(newest) => newest,
            Err(_) => self.0.read(partition, Freshness::Stale, known).await?,
        };
        let node = schedule::responsible(partition, last.as_ref(), substitute);
        let node = node.unwrap_or(self.0.groups.this().id);
        Ok((node.0, schedule.map(|schedule| schedule.to)))
    }

    /// What this node was restored from, or an empty reply.
    fn summary(&self) -> Result<v1::RestoredReply, Status> {
        let restored = self.0.groups.restored();
        let summary = restored.map(|restored| v1::RestoredReply::decode(restored.summary));
        let summary = summary.transpose().map_err(|cause| {
            Status::internal(format!("the record of the backup is damaged: {cause}"))
        })?;
        Ok(summary.unwrap_or_default())
    }

    /// Tries the place first, so that an operator soon learns of a storage that does not answer. A backup repeats its
    /// requests for longer.
    async fn start(&self, request: &str, to: &BackupLocation) -> Result<Arc<Job>, Status> {
        let tried = trial::new_place(&self.0, to).await;
        let started =
            tried.and_then(|()| Backups::start(&self.0, request, to, Occasion::Requested));
        started.map_err(|error| backup_error(&error))
    }

    async fn create_here(
        &self,
        request: &str,
        to: &BackupLocation,
    ) -> Result<Response<v1::CreateBackupReply>, Status> {
        let request = RequestId::new(request);
        let request = request.map_err(|problem| status::invalid("request_id", problem))?;
        let began = Instant::now();
        let job = match self.0.backups.find(request.as_str()) {
            Some(job) => job,
            None => self.start(request.as_str(), to).await?,
        };
        let outcome = job.wait(WAIT.saturating_sub(began.elapsed())).await;
        let outcome = outcome.transpose().map_err(|error| backup_error(&error))?;
        let reply = v1::CreateBackupReply {
            node: self.0.groups.this().id.0,
            done: outcome.is_some(),
            done_bytes: job.progress.done_bytes.load(Ordering::Relaxed),
            total_bytes: job.progress.total_bytes.load(Ordering::Relaxed),
            place: to.to_string(),
            ..v1::CreateBackupReply::default()
        };
        Ok(Response::new(match outcome {
            Some(made) => v1::CreateBackupReply {
                backup: made.id.clone(),
                new_bytes: made.new_bytes,
                until_unix_ms: made.made_unix_ms,
                ..reply
            },
            None => reply,
        }))
    }
}

grpc_service! {
    backups_server::Backups for BackupsApi {
        create(v1::CreateBackupRequest) -> v1::CreateBackupReply;
        find_mark(v1::FindMarkRequest) -> v1::FindMarkReply;
        restored(v1::RestoredRequest) -> v1::RestoredReply;
        form(v1::FormRestoredRequest) -> v1::InitReply;
    }
}

impl BackupsApi {
    async fn create(
        &self,
        request: Request<v1::CreateBackupRequest>,
    ) -> Result<Response<v1::CreateBackupReply>, Status> {
        let call = Call::new(request);
        // A client names the node only when it repeats the request.
        let mut first = call.clone();
        first.message.node = 0;
        let node_change = NodeChange::new(&first, &first.message.request_id, "a backup")?;
        let creating = Box::pin(async {
            let reply = self.create_on_node(call).await?.into_inner();
            Ok::<_, Status>(Outcome {
                is_complete: reply.done,
                reply,
            })
        });
        self.0.change_once(node_change, creating).await
    }

    /// Starts a backup on the node that has to make it, or returns how far it is.
    async fn create_on_node(
        &self,
        mut call: Call<v1::CreateBackupRequest>,
    ) -> Result<Response<v1::CreateBackupReply>, Status> {
        let partitions = self.0.partitions_for(Hop::First)?;
        let first = partitions.first().ok_or_else(status::not_formed)?;
        let (node, known) = self.defaults(first).await?;
        let message = &mut call.message;
        let to = match message.to.as_str() {
            "" => known.clone().ok_or_else(|| {
                let problem = "name a place with --to, or set backup.to in the cluster";
                status::invalid("to", problem)
            })?,
            to => {
                let to = to.parse::<BackupLocation>();
                to.map_err(|problem| status::invalid("to", problem))?
            }
        };
        if message.node == 0 {
            message.node = node;
        }
        if message.node == self.0.groups.this().id.0 || call.hop != Hop::First {
            // Only a new place is created. If that of the cluster is missing, its disk is not mounted.
            if known.as_ref() == Some(&to) {
                let verified = trial::verify_folder(&to).await;
                verified.map_err(|error| backup_error(&error))?;
            }
            return self.create_here(&message.request_id, &to).await;
        }
        let nodes = ClusterApi(Arc::clone(&self.0)).nodes();
        let node = nodes.iter().find(|node| node.node == message.node);
        let node = node.ok_or_else(|| {
            let problem = format!(
                "the cluster has no node {}; `holdfast cluster status` lists its nodes",
                message.node
            );
            status::invalid("node", problem)
        })?;
        let mut members = first.replica.member_health().into_iter();
        if members.any(|member| member.node.0 == message.node && !member.is_up) {
            let problem = format!(
                "node {} is down, so it cannot make a backup; start it, or choose another node",
                message.node
            );
            return Err(status::precondition(codes::NO_LEADER, problem));
        }
        let forwarded = self.0.forwarder.call(&node.api, first.number, call);
        forwarded.await
    }

    async fn find_mark(
        &self,
        request: Request<v1::FindMarkRequest>,
    ) -> Result<Response<v1::FindMarkReply>, Status> {
        let v1::FindMarkRequest { place, mark } = request.into_inner();
        let place = place.parse::<BackupLocation>();
        let place = place.map_err(|problem| status::invalid("place", problem))?;
        let found = trial::find_mark(&self.0, &place, &mark).await;
        let problem = found.err().map(|error| error.to_string());
        Ok(Response::new(v1::FindMarkReply {
            problem: problem.unwrap_or_default(),
        }))
    }

    #[expect(clippy::unused_async, reason = "the service awaits all methods")]
    async fn restored(
        &self,
        _: Request<v1::RestoredRequest>,
    ) -> Result<Response<v1::RestoredReply>, Status> {
        Ok(Response::new(self.summary()?))
    }

    async fn form(
        &self,
        request: Request<v1::FormRestoredRequest>,
    ) -> Result<Response<v1::InitReply>, Status> {
        let v1::FormRestoredRequest { name, members } = request.into_inner();
        let members = members.into_iter().map(cluster::init_member).collect();
        let name = cluster::optional(&name);
        let skipped_indexes = skipped_indexes(self.summary()?.until_unix_ms);
        let groups = &self.0.groups;
        let formed = groups.init_restored(name, members, skipped_indexes).await;
        let formed = formed.map_err(|error| cluster::form_error(&error))?;
        Ok(Response::new(v1::InitReply {
            cluster_id: formed.reservation.cluster_id,
            formed: !formed.already,
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use holdfast_raft::StorageFault;

    use super::*;

    fn exit_code(error: BackupError) -> u8 {
        status::code(&backup_error(&error)).unwrap().exit
    }

    #[test]
    fn a_storage_that_does_not_answer_and_a_bug_are_not_reported_as_mistakes_in_the_request() {
        let storage = BackupError::Storage {
            what: "listing the place".to_owned(),
            place: "s3://backups/orders".to_owned(),
            cause: "connection refused".to_owned(),
        };
        for error in [
            storage,
            BackupError::Bug,
            BackupError::NotNow("busy".to_owned()),
        ] {
            assert_eq!(exit_code(error), 1);
        }
        let no_quorum = BackupError::NoQuorum("1 of 3 nodes".to_owned());
        assert_eq!(exit_code(no_quorum), 7);
    }

    #[test]
    fn a_full_disk_is_not_reported_as_a_mistake_in_the_request() {
        let on_place = BackupError::DiskFull {
            place: "/mnt/backups".to_owned(),
            file_bytes: None,
        };
        assert_eq!(exit_code(on_place), 1);
        let of_folder = BackupError::Local {
            what: "creating the folder /mnt/backups".to_owned(),
            cause: io::ErrorKind::StorageFull.into(),
        };
        assert_eq!(exit_code(of_folder), 1);
        let fault = StorageFault::io("making a checkpoint", "IO error: No space left on device");
        assert_eq!(exit_code(fault.into()), 1);
        let wrong_place = BackupError::Refused("/mnt/backups has other files".to_owned());
        assert_eq!(exit_code(wrong_place), 2);
    }
}
