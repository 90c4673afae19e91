//! Implements the `Audit` service, which lists who has changed what, and records changes that no other command makes.

pub(super) mod routes;

use std::{cmp::Reverse, sync::Arc, time::Duration};

use tokio::time::timeout;
use tonic::{Request, Response, Status};

use holdfast_proto::v1;
use holdfast_scheduler::{
    audit_log,
    entry::{ClientCommand, Command},
    ids::Name,
    values::audit::AuditRecord,
};

use super::{Api, Call, Hop, access::Caller, pages, propose::audited, requested_freshness};
use crate::{
    backup::schedule::LastBackup, machine::Proposal, partitions::Partition, settings::backups,
};

/// A change does not wait longer for its record. Without a quorum, the record is written later or never.
const RECORD_MAX: Duration = Duration::from_secs(2);

/// Logs a change of the cluster, with the client that asked for it.
pub fn log_change(partition: &Partition, change: &str) {
    let caller = Caller::current();
    let by = caller.address().map(|address| address.to_string());
    let key = caller.key_name().map(Name::as_str);
    let certificate = caller.certificate();
    tracing::info!(group = partition.number, by, key, certificate, "{change}");
}

/// Logs a change that is not made with a command, and records who has made it. This node has to lead the partition.
pub async fn record_change(partition: &Partition, change: String) {
    log_change(partition, &change);
    let command = audited(partition, ClientCommand::RecordChange(change));
    // Without a record, the command does nothing.
    if !matches!(command, Command::Audited(_)) {
        return;
    }
    let recorded = partition.replica.propose(Proposal::Command(command));
    match timeout(RECORD_MAX, recorded).await {
        Ok(Ok(_)) => {}
        Ok(Err(error)) => {
            tracing::warn!(%error, "the audit records do not contain this change");
        }
        Err(_) => tracing::warn!("the audit records may not contain this change"),
    }
}

pub struct AuditApi(pub Arc<Api>);

grpc_service! {
    audit_server::Audit for AuditApi {
        list(v1::ListAuditRequest) -> v1::ListAuditReply;
        remember_call(v1::RememberCallRequest) -> v1::RememberCallReply;
    }
}

impl AuditApi {
    async fn list(
        &self,
        request: Request<v1::ListAuditRequest>,
    ) -> Result<Response<v1::ListAuditReply>, Status> {
        let freshness = requested_freshness(&request);
        let request = request.into_inner();
        let limit = pages::page_size(request.page_size);
        // Every partition has a part of the records. The last one of each that was listed decides
        // where the next page begins.
        let mut last = pages::audit_positions(&request.page_token)?;
        let mut reply = v1::ListAuditReply::default();
        let mut found = Vec::new();
        for partition in self.0.partitions_for(Hop::First)? {
            let (group, after) = (partition.number, last.get(&partition.number).copied());
            let read = self.0.scan(&partition, freshness, move |rows| {
                audit_log::list(rows, after, limit)
            });
            let (page, position) = read.await?;
            reply.positions.push(position);
            found.extend(
                page.into_iter()
                    .map(|(place, record)| (group, place, record)),
            );
        }
        found.sort_by_key(|(group, _, record)| (Reverse(record.at), *group));
        if found.len() >= limit {
            found.truncate(limit);
            last.extend(found.iter().map(|(group, place, _)| (*group, *place)));
            reply.next_page_token = pages::audit_token(&last);
        }
        let records = found.into_iter().map(|(_, _, record)| to_wire(record));
        reply.records = records.collect();
        Ok(Response::new(reply))
    }

    async fn remember_call(
        &self,
        request: Request<v1::RememberCallRequest>,
    ) -> Result<Response<v1::RememberCallReply>, Status> {
        self.0.remember_call(Call::new(request)).await
    }
}

pub fn to_wire(record: AuditRecord) -> v1::AuditRecord {
    let (action, subject, detail) = match backup_in(&record) {
        Some(backup) => ("create-backup".to_owned(), backup.id, backup.place),
        None => (record.action, record.subject, record.detail),
    };
    v1::AuditRecord {
        at_unix_ms: record.at.0,
        by: record.requester.by,
        from: record.requester.from,
        action,
        subject,
        detail,
    }
}

/// A backup that was requested by hand. It is recorded as a change of the setting in which the cluster stores its last
/// backup.
fn backup_in(record: &AuditRecord) -> Option<LastBackup> {
    if record.action != "set-setting" || record.subject != backups::LAST {
        return None;
    }
    serde_json::from_str(&record.detail).ok()
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::{entry::Requester, time::Timestamp};

    use super::*;

    #[test]
    fn a_backup_is_listed_as_such_and_not_as_the_setting_that_remembers_it() {
        let listed = |subject: &str, detail: &str| {
            let requester = Requester {
                by: "ada".to_owned(),
                from: "10.0.0.9:4000".to_owned(),
            };
            let record = to_wire(AuditRecord {
                at: Timestamp(1),
                requester,
                action: "set-setting".to_owned(),
                subject: subject.to_owned(),
                detail: detail.to_owned(),
            });
            [record.action, record.subject, record.detail].join("|")
        };
        let last = r#"{"id":"20261220T150000Z-1a2b3c4d","place":"/mnt/backups","node":2,"made_unix_ms":1}"#;
        let expected = "create-backup|20261220T150000Z-1a2b3c4d|/mnt/backups";
        assert_eq!(listed("backup.last", last), expected);
        let other = listed("backup.every", "1h");
        assert_eq!(other, "set-setting|backup.every|1h");
    }
}
