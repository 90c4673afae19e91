//! Makes the backups that the cluster settings ask for, and archives the log between them.
//!
//! One node does it: the one that made the last backup while it is up, because it need not upload everything again.
//! Otherwise a follower, which has the time.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::{sync::watch, task::JoinSet, time::Instant};

use holdfast_raft::{Freshness, NodeId};
use holdfast_scheduler::{
    rows::{Fault, ReadRows, TypedRows},
    time::Timestamp,
};

use super::{
    BackupError, BackupLocation, Manifest, Occasion, S3Settings,
    archive::Archive,
    blocking, hangs,
    jobs::{Backups, Job, Outcome, Problems},
    prune::{Times, prune},
    reserve, trial,
};
use crate::{
    api::{
        Api,
        cluster::{members::Members, record_setting},
    },
    machine::SnapshotRows,
    partitions::Partition,
    settings::backups::{self, BackupSchedule},
    stop::stopped,
};

/// If all disks of a cluster are lost, so are the changes of this period. It is longer if the storage is slow.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const RETRY_AFTER: Duration = Duration::from_mins(1);

/// What the cluster remembers about its last backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastBackup {
    pub id: String,
    pub place: String,
    pub node: u64,
    /// When the backup began. The last entry in it is older if the cluster was idle.
    pub made_unix_ms: u64,
}

impl LastBackup {
    pub(super) fn new(manifest: &Manifest, place: &BackupLocation, begun: Timestamp) -> Self {
        Self {
            id: manifest.id.clone(),
            place: place.to_string(),
            node: manifest.node,
            made_unix_ms: begun.0,
        }
    }

    /// `None` if there is no backup, or if only a newer release can read its description.
    pub fn read<R: ReadRows + ?Sized>(rows: &R) -> Result<Option<Self>, Fault> {
        let last = backups::last(rows)?;
        Ok(last.and_then(|last| serde_json::from_str(&last).ok()))
    }

    /// The last backup, as far as this node knows. `None` if it has no partition, or cannot read it.
    pub async fn of_cluster(api: &Api) -> Option<Option<Self>> {
        let first = api.partitions.all().first().cloned()?;
        let read = first
            .replica
            .read(Freshness::Stale, |rows| Self::read(&SnapshotRows(rows)));
        let (last, _) = read.await.ok()?;
        last.ok()
    }

    /// `now` is the time of the group clock. A backup from the future comes from a node with a wrong clock, and counts
    /// as old, too.
    pub fn age(&self, now: Timestamp) -> Duration {
        Duration::from_millis(now.0.abs_diff(self.made_unix_ms))
    }
}

/// Stores the description of a backup in the cluster.
pub(super) async fn record(api: &Arc<Api>, last: &LastBackup) {
    let last = serde_json::to_string(last).expect("all keys are texts");
    if let Err(error) = record_setting(api, backups::LAST, last).await {
        tracing::warn!(
            error = error.message(),
            "the cluster does not know of its last backup, so holdfast_backup_age_seconds is too large"
        );
    }
}

fn count_failures(count: u64) {
    metrics::counter!("holdfast_backup_failures_total").increment(count);
}

pub(super) fn show_place_failed(problems: &Problems) {
    let has_failed = problems.place.is_some() || problems.hang.is_some();
    metrics::gauge!("holdfast_backup_place_failed").set(u8::from(has_failed));
}

/// Follows the settings of the cluster until `stop` is set.
pub(crate) async fn follow(api: Arc<Api>, mut stop: watch::Receiver<bool>) {
    count_failures(0); // the metrics exist before the first failure
    show_place_failed(&Problems::default());
    let round_began = Mutex::new(None);
    let mut scheduler = Scheduler {
        api: Arc::clone(&api),
        tried: None,
        try_again_at: None,
        archive: None,
        job: None,
        deletion: JoinSet::new(),
        last: None,
        needs_backup: false,
        not_before: None,
    };
    tokio::select! {
        () = scheduler.run(&round_began) => {}
        () = hangs::report(&api.backups, &round_began) => {}
        () = reserve::follow(&api.groups) => {}
        () = stopped(&mut stop) => {}
    }
}

struct Scheduler {
    api: Arc<Api>,
    /// The place that this node has tried successfully, with the newest backup in it.
    tried: Option<(BackupLocation, Option<String>)>,
    try_again_at: Option<Instant>,
    archive: Option<(BackupLocation, Archive)>,
    /// The backup that is being made.
    job: Option<Arc<Job>>,
    /// The deletion of old backups. It can take minutes, in which the log has to be archived.
    deletion: JoinSet<bool>,
    /// The last backup of this node. The rows may not show it yet.
    last: Option<LastBackup>,
    /// Whether the last one failed, or entries are missing in the archive.
    needs_backup: bool,
    not_before: Option<Instant>,
}

impl Scheduler {
    async fn run(&mut self, round_began: &Mutex<Option<Instant>>) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            *round_began.lock() = Some(Instant::now());
            let checked = self.check().await;
            *round_began.lock() = None;
            self.api.backups.problems.lock().archive =
                checked.as_ref().err().map(ToString::to_string);
            if let Err(error) = checked {
                count_failures(1);
                tracing::warn!(%error, "the log cannot be archived; this node tries again in a minute");
                tokio::time::sleep(RETRY_AFTER).await;
            }
        }
    }

    async fn check(&mut self) -> Result<(), BackupError> {
        let partitions = self.api.partitions.all();
        let Some(first) = partitions.first() else {
            return Ok(());
        };
        let read = first.replica.read(Freshness::Stale, |rows| {
            let rows = SnapshotRows(rows);
            let substitute = backups::substitute(&rows)?;
            let group = rows.partition()?.unwrap_or_default();
            Ok::<_, Fault>((
                backups::schedule(&rows)?,
                LastBackup::read(&rows)?,
                substitute,
                group.steady_clock(),
            ))
        });
        let Ok((Ok((schedule, last, substitute, steady_now)), _)) = read.await else {
            return Ok(()); // The leader task needs the same rows, and logs the error.
        };
        let this = self.api.groups.this().id;
        let is_responsible = || responsible(first, last.as_ref(), substitute) == Some(this);
        if self.archive.is_none() {
            // Until the place can be read, any entry may be missing there.
            let archived = (schedule.is_some() && is_responsible()).then_some(0);
            for partition in &partitions {
                self.api
                    .groups
                    .keep_log_after(partition.replica.group(), archived);
            }
        }
        self.try_place(schedule.as_ref(), last.as_ref()).await;
        let Some(schedule) = schedule.filter(|_| is_responsible()) else {
            self.archive = None;
            self.api.backups.problems.lock().backup = None;
            return Ok(());
        };
        trial::verify_folder(&schedule.to).await?;
        let now = first.approximate_now();
        self.follow_job(&schedule, Times { now, steady_now });
        self.back_up(&schedule, last.as_ref(), now);
        let known = [last.map(|last| last.node), substitute];
        if self.job.is_some() && !known.contains(&Some(this.0)) {
            Box::pin(self.announce(this)).await;
        }
        self.archive(&schedule.to).await
    }

    /// Tells the other nodes that this one makes the backups from now on. Otherwise another one would begin from
    /// scratch when the leader changes.
    async fn announce(&self, this: NodeId) {
        let node = this.0.to_string();
        if let Err(error) = record_setting(&self.api, backups::SUBSTITUTE, node).await {
            tracing::debug!(error = error.message(), "the next check tries again");
        }
    }

    /// Reports if this node cannot use the place of the cluster, or does not find there what other nodes have stored. Only
    /// some nodes may have the folder or the credentials.
    async fn try_place(&mut self, schedule: Option<&BackupSchedule>, last: Option<&LastBackup>) {
        let place = schedule.map(|schedule| schedule.to.clone());
        let wanted = place.map(|place| {
            let name = place.to_string();
            let last = last.filter(|last| last.place == name);
            (place, last.map(|last| last.id.clone()))
        });
        let is_early = self.try_again_at.is_some_and(|time| Instant::now() < time);
        let tried = match &wanted {
            None => Ok(()),
            Some(_) if is_early => return,
            Some((place, last)) if wanted == self.tried => {
                trial::still_mounted(&self.api, place, last.as_deref()).await
            }
            Some((place, last)) => trial::known_place(&self.api, place, last.as_deref()).await,
        };
        self.api.backups.problems.lock().place = tried.as_ref().err().map(ToString::to_string);
        show_place_failed(&self.api.backups.problems.lock());
        self.try_again_at = tried.is_err().then(|| Instant::now() + RETRY_AFTER);
        match tried {
            Ok(()) => self.tried = wanted,
            Err(error) => {
                tracing::warn!(%error, "this node cannot make the backups of the cluster");
            }
        }
    }

    /// Handles the end of a backup, and that of a deletion.
    fn follow_job(&mut self, schedule: &BackupSchedule, times: Times) {
        while let Some(ended) = self.deletion.try_join_next() {
            self.needs_backup |= ended.unwrap_or_default();
        }
        let Some(job) = self.job.take() else { return };
        let Some(outcome) = job.outcome() else {
            self.job = Some(job);
            return;
        };
        self.api.backups.problems.lock().backup = outcome.as_ref().err().map(ToString::to_string);
        match &outcome {
            Ok(manifest) => self.last = Some(LastBackup::new(manifest, &job.to, job.begun)),
            Err(_) => {
                count_failures(1);
                self.needs_backup = true;
                self.not_before = Some(Instant::now() + RETRY_AFTER);
            }
        }
        if let Some(keep) = schedule.keep
            && may_delete_old_backups(&outcome)
        {
            let (place, s3) = (schedule.to.clone(), self.api.backups.s3.clone());
            let deleting = delete_old_backups(place, s3, keep, times);
            self.deletion.spawn(deleting);
        }
    }

    /// Starts a backup if it is due.
    fn back_up(&mut self, schedule: &BackupSchedule, last: Option<&LastBackup>, now: Timestamp) {
        let may_start = self.not_before.is_none_or(|time| time <= Instant::now());
        let place = schedule.to.to_string();
        let mut known = last.into_iter().chain(&self.last);
        let is_recent = |last: &LastBackup| last.place == place && last.age(now) < schedule.every;
        let is_due = self.needs_backup || !known.any(is_recent);
        let is_busy = self.job.is_some() || !self.deletion.is_empty();
        if is_busy || !is_due || !may_start {
            return;
        }
        let request = format!("schedule-{}", uuid::Uuid::new_v4());
        // An error means that another backup is in progress. The next check tries again.
        if let Ok(job) = Backups::start(&self.api, &request, &schedule.to, Occasion::Scheduled) {
            self.job = Some(job);
            self.needs_backup = false;
        }
    }

    async fn archive(&mut self, to: &BackupLocation) -> Result<(), BackupError> {
        let current = self.archive.take().filter(|(place, _)| place == to);
        let mut archive = match current {
            Some((_, archive)) => archive,
            None => {
                let (place, s3) = (to.clone(), self.api.backups.s3.clone());
                let repository = blocking(move || place.create(&s3)).await??;
                Archive::open(Arc::clone(&self.api.groups), repository).await?
            }
        };
        let caught_up = archive.catch_up().await;
        // It is kept after an error, too, so that the log is.
        self.archive = Some((to.clone(), archive));
        self.needs_backup |= !caught_up?;
        Ok(())
    }
}

/// Returns whether a new backup of another node had to be deleted, too.
async fn delete_old_backups(
    place: BackupLocation,
    s3: S3Settings,
    keep: Duration,
    times: Times,
) -> bool {
    let deleting = async {
        let repository = blocking(move || place.open(&s3)).await??;
        prune(&repository, keep, times).await
    };
    deleting.await.unwrap_or_else(|error| {
        tracing::warn!(%error, "old backups cannot be deleted; this node tries again after the next backup");
        false
    })
}

/// Old backups are deleted only after another one was made. If the disk is full, that would never happen.
fn may_delete_old_backups(outcome: &Outcome) -> bool {
    match outcome {
        Ok(_) => true,
        Err(error) => matches!(**error, BackupError::DiskFull { .. }),
    }
}

/// The node that makes the next backup, as far as this node can tell.
pub fn responsible(
    partition: &Partition,
    last: Option<&LastBackup>,
    substitute: Option<u64>,
) -> Option<NodeId> {
    let members = Members::of(&partition.replica).all;
    let up = members.into_iter().filter(|(_, member)| member.is_up);
    let up: BTreeSet<NodeId> = up.map(|(node, _)| node).collect();
    let known = [last.map(|last| last.node), substitute];
    let known = known.map(|node| node.map(NodeId));
    choose(&up, partition.known_leader(), known)
}

/// `known` are the nodes that have uploaded most of their data before.
fn choose(
    up: &BTreeSet<NodeId>,
    leader: Option<NodeId>,
    known: [Option<NodeId>; 2],
) -> Option<NodeId> {
    let mut known = known.into_iter().flatten();
    let known = known.find(|node| up.contains(node));
    let follower = up.iter().find(|node| Some(**node) != leader);
    known.or(follower.copied()).or(up.first().copied())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backup_of_an_idle_cluster_is_as_old_as_its_beginning_and_not_as_its_last_entry() {
        let hours = |hours: u64| Timestamp(hours * 3_600_000);
        let manifest = Manifest {
            made_unix_ms: hours(1).0,
            ..Manifest::default()
        };
        let place = BackupLocation::Folder("/mnt/backups".into());
        let last = LastBackup::new(&manifest, &place, hours(9));
        assert_eq!(last.age(hours(10)), Duration::from_hours(1));
        let before = last.age(hours(2));
        assert_eq!(before, Duration::from_hours(7), "its clock was wrong");
    }

    #[test]
    fn a_full_disk_lets_old_backups_be_deleted_and_other_failures_do_not() {
        let full: Outcome = Err(Arc::new(BackupError::DiskFull {
            place: "/mnt/backups".to_owned(),
            file_bytes: None,
        }));
        let refused: Outcome = Err(Arc::new(BackupError::Refused("no quorum".to_owned())));
        assert!(may_delete_old_backups(&full) && !may_delete_old_backups(&refused));
        assert!(may_delete_old_backups(&Ok(Arc::default())));
    }

    const ONE: NodeId = NodeId(1);
    const TWO: NodeId = NodeId(2);
    const THREE: NodeId = NodeId(3);

    #[test]
    fn the_node_of_the_last_backup_makes_the_next_one_and_a_follower_replaces_it() {
        let choose = |up: &[NodeId], leader, last| {
            let up = up.iter().copied().collect();
            choose(&up, leader, [last, None])
        };
        let all = [ONE, TWO, THREE];
        assert_eq!(choose(&all, Some(ONE), None), Some(TWO));
        assert_eq!(choose(&all, Some(ONE), Some(THREE)), Some(THREE));
        assert_eq!(choose(&[ONE, TWO], Some(ONE), Some(THREE)), Some(TWO));
        assert_eq!(choose(&[ONE], Some(ONE), None), Some(ONE));
        assert_eq!(choose(&[], None, Some(ONE)), None);
    }

    #[test]
    fn a_node_that_has_begun_the_first_backup_continues_whoever_becomes_the_leader() {
        let up = BTreeSet::from([ONE, TWO, THREE]);
        for leader in [None, Some(ONE), Some(TWO), Some(THREE)] {
            assert_eq!(choose(&up, leader, [None, Some(TWO)]), Some(TWO));
        }
        // The node of the last backup has less to upload.
        let known = [Some(THREE), Some(TWO)];
        assert_eq!(choose(&up, Some(ONE), known), Some(THREE));
    }
}
