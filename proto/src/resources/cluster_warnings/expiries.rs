//! Warnings about certificates, keys and backups that are getting too old.

use super::{date, in_two_units};
use crate::v1;

const BACKUP_AGE_MAX_MS: u64 = 86_400_000;

/// `owner` is, for example, `node 2`.
pub fn certificate(owner: &str, expires_unix_ms: u64) -> String {
    format!(
        "the certificate of {owner}, or its CA, is valid only until {}; replace its files, which needs no restart",
        date(expires_unix_ms)
    )
}

pub(super) fn of_node(node: &v1::NodeInfo) -> Option<String> {
    let expires_unix_ms = node.certificate_expires_unix_ms;
    (expires_unix_ms > 0).then(|| certificate(&format!("node {}", node.node), expires_unix_ms))
}

pub(super) fn of_clients(node: &v1::NodeInfo) -> Option<String> {
    let id = node.node;
    node.has_expiring_client
        .then(|| format!("the certificate of a client expires soon; the log of node {id} names it"))
}

pub(super) fn of_keys(status: &v1::ClusterStatusReply) -> Option<String> {
    let keys = match status.expiring_keys {
        0 => return None,
        1 => "an API key that is in use expires".to_owned(),
        count => format!("{count} API keys that are in use expire"),
    };
    Some(format!("{keys} soon; `holdfast key list` shows when"))
}

pub(super) fn of_last_backup(status: &v1::ClusterStatusReply) -> Option<String> {
    let made_unix_ms = status.last_backup_unix_ms.filter(|made| *made > 0)?;
    let age_ms = status
        .groups
        .first()?
        .clock_unix_ms
        .saturating_sub(made_unix_ms);
    (age_ms > BACKUP_AGE_MAX_MS).then(|| {
        format!(
            "the last backup is {} old; check the settings backup.to and backup.every",
            in_two_units(age_ms)
        )
    })
}
