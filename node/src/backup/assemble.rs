//! Makes the state of a new cluster from the files of a backup and the archived log.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use bytes::Bytes;
use prost::Message;

use holdfast_proto::v1;
use holdfast_raft::{
    GroupId, Restored, StorageFault,
    state::{DetachedState, GroupState},
};
use holdfast_scheduler::{
    memory_indexes::MemoryIndexes,
    recovery::{
        Loss,
        keys_at_risk::{IfAtRisk, RunAtRisk},
    },
    rows::{Fault, ReadRows, TypedRows},
    steps::{self, StepFilter},
    views::{self, WorkflowView},
};

use super::{BackupError, Manifest, Repository, Wanted, blocking, replay::replay};
use crate::{
    api::describe,
    machine::{Engine, stopped},
    settings::backups,
};

/// A node answers with all listed steps in one message.
const STEPS_BYTES_MAX: usize = 2 << 20;
const STEPS_PER_READ: usize = 1_000;

/// What a restore has brought back.
#[derive(Debug, Default)]
pub struct RestoreReport {
    /// The part that the node keeps until its cluster is formed.
    pub summary: v1::RestoredReply,
    /// The time of the last entry of each partition.
    pub until_unix_ms: BTreeMap<u32, u64>,
    pub at_risk: Vec<RunAtRisk>,
}

/// Continues with the archived log as far as wanted, and ends what belongs to the old cluster. `folder` contains the
/// files of the backup in its subfolder `state`.
pub(super) async fn assemble(
    repository: &Repository,
    manifest: &Manifest,
    folder: PathBuf,
    wanted: &Wanted,
) -> Result<RestoreReport, BackupError> {
    let Wanted {
        at_unix_ms,
        if_at_risk,
        ..
    } = *wanted;
    let what = format!("backup {}", manifest.id);
    let failed = |fault| BackupError::of_backup(&what, fault);
    let namespace = manifest.namespace.parse::<uuid::Uuid>();
    let namespace = namespace.map_err(|cause| BackupError::damaged(&what, cause))?;
    let opened = blocking(move || DetachedState::open(&folder)).await?;
    let state = Arc::new(opened.map_err(failed)?);
    let summary = v1::RestoredReply {
        backup: manifest.id.clone(),
        cluster: manifest.cluster.clone(),
        ..v1::RestoredReply::default()
    };
    let mut report = RestoreReport {
        summary,
        ..RestoreReport::default()
    };
    for position in &manifest.groups {
        let id = GroupId(position.group);
        let opening = Arc::clone(&state);
        let opened = blocking(move || open_group(&opening, id)).await?;
        let group = opened.map_err(failed)?;
        let replayed = replay(repository, manifest, position, &group, at_unix_ms).await;
        // Also after an error, because the thread of the group keeps the database open.
        blocking(move || group.close()).await?;
        replayed?;

        let ending = Arc::clone(&state);
        let ended = blocking(move || end_old_cluster(&ending, id, if_at_risk, report)).await?;
        report = ended.map_err(failed)?;
    }
    let restored = Restored {
        backup: manifest.id.clone(),
        cluster_id: manifest.cluster.clone(),
        namespace,
        partitions: manifest.partitions,
        groups: BTreeMap::new(),
        summary: Bytes::from(report.summary.encode_to_vec()),
    };
    // This was the last user of the database, which is closed on return.
    let detached = blocking(move || state.detach(restored)).await?;
    detached.map_err(failed)?;
    Ok(report)
}

/// Opens a group to apply the archived log.
fn open_group(state: &DetachedState, id: GroupId) -> Result<GroupState<Engine>, StorageFault> {
    // The state machine stops the process if it cannot read its rows.
    let checked = state.with_rows(id, |rows| {
        stopped::read(rows, |rows| MemoryIndexes::rebuild(rows).map(drop))
    });
    checked?.map_err(|fault| StorageFault::corrupt("a row", fault))?;
    state.open_group(id, Engine::default())
}

/// Ends the leases and sessions of the old cluster, raises the incarnation, and adds the group to the report.
fn end_old_cluster(
    state: &DetachedState,
    id: GroupId,
    if_at_risk: IfAtRisk,
    mut report: RestoreReport,
) -> Result<RestoreReport, StorageFault> {
    state.change_rows(id, |at, rows| {
        let affected = stopped::begin_incarnation(rows, at - 1, at, Loss::Restore, if_at_risk)?;
        report.at_risk.extend(affected.at_risk);
        report
            .until_unix_ms
            .insert(id.0, stopped::stored_clock(rows)?.0);
        stopped::remove_settings(rows, &backups::OF_ONE_CLUSTER)
    })?;
    let described = state.with_rows(id, |rows| {
        let summary = stopped::read(rows, |rows| add_group(report.summary, rows));
        summary.map(|summary| RestoreReport { summary, ..report })
    });
    described?.map_err(|fault| StorageFault::corrupt("a row", fault))
}

/// Adds the open runs and steps of a group to the summary.
fn add_group<R: ReadRows + ?Sized>(
    mut summary: v1::RestoredReply,
    rows: &R,
) -> Result<v1::RestoredReply, Fault> {
    let clock = rows.partition()?.unwrap_or_default().clock;
    summary.until_unix_ms = summary.until_unix_ms.max(clock.0);
    let workflows = views::workflows(rows)?.into_iter();
    let versions = workflows.flat_map(|workflow| workflow.versions);
    let open_runs = versions.map(|(version, _)| WorkflowView::open_runs(&version));
    summary.open_runs += open_runs.sum::<u64>();
    let (mut bytes, mut after) = (summary.encoded_len(), None);
    loop {
        let (page, next) = steps::list(rows, StepFilter::All, clock, &after, STEPS_PER_READ)?;
        summary.steps_total += page.len() as u64;
        for step in page.into_iter().map(describe::step) {
            bytes += step.encoded_len();
            if bytes <= STEPS_BYTES_MAX {
                summary.steps.push(step);
            }
        }
        if next.is_none() {
            return Ok(summary);
        }
        after = next;
    }
}
