//! The backups that this node makes, one at a time, each of which a caller can follow and find again by its request.

use std::{panic::AssertUnwindSafe, path::PathBuf, sync::Arc, time::Duration};

use futures::FutureExt;
use parking_lot::Mutex;
use tokio::{sync::watch, time::timeout};

use holdfast_scheduler::time::Timestamp;

use super::{
    BackupError, BackupLocation, Manifest, Occasion, Progress, S3Settings, blocking,
    create::create,
    prune::delete_partial_files,
    schedule::{self, LastBackup},
};
use crate::{
    api::{Api, access::Caller},
    settings::Settings,
    stop::stopped,
};

pub type Outcome = Result<Arc<Manifest>, Arc<BackupError>>;

pub struct Backups {
    pub(super) s3: S3Settings,
    /// The data folder of this node, which is no place for backups.
    pub(super) data: PathBuf,
    newest: Mutex<Option<Arc<Job>>>,
    pub(super) problems: Mutex<Problems>,
    stop: watch::Receiver<bool>,
}

/// What has failed when the schedule last tried it.
#[derive(Default)]
pub(super) struct Problems {
    /// An operation that neither succeeds nor fails.
    pub(super) hang: Option<String>,
    pub(super) place: Option<String>,
    pub(super) backup: Option<String>,
    pub(super) archive: Option<String>,
}

/// A backup that is being made, or that has ended.
pub struct Job {
    request: String,
    pub to: BackupLocation,
    occasion: Occasion,
    /// The group clock, as far as this node knows it.
    pub begun: Timestamp,
    pub progress: Progress,
    outcome: watch::Sender<Option<Outcome>>,
}

impl Job {
    /// `None` while the backup is being made.
    pub fn outcome(&self) -> Option<Outcome> {
        self.outcome.borrow().clone()
    }

    /// Waits for the end of the backup, but not longer than `within`.
    pub async fn wait(&self, within: Duration) -> Option<Outcome> {
        let mut outcome = self.outcome.subscribe();
        let ended = timeout(within, outcome.wait_for(Option::is_some)).await;
        drop(ended);
        self.outcome()
    }
}

impl Backups {
    /// Backups end when `stop` is set.
    pub fn new(settings: &Settings, stop: watch::Receiver<bool>) -> Self {
        Self {
            s3: settings.backup.clone(),
            data: settings.data.clone(),
            newest: Mutex::default(),
            problems: Mutex::default(),
            stop,
        }
    }

    /// Why this node cannot make the backups of the schedule.
    pub fn problem(&self) -> Option<String> {
        let problems = self.problems.lock();
        let all = [
            &problems.hang,
            &problems.place,
            &problems.backup,
            &problems.archive,
        ];
        all.into_iter().flatten().next().cloned()
    }

    /// How far the backup has come that is being made.
    pub(super) fn bytes_of_open_job(&self) -> Option<u64> {
        let job = self
            .newest
            .lock()
            .clone()
            .filter(|job| job.outcome().is_none())?;
        Some(
            job.progress
                .done_bytes
                .load(std::sync::atomic::Ordering::Relaxed),
        )
    }

    /// The backup that this request has started.
    pub fn find(&self, request: &str) -> Option<Arc<Job>> {
        let newest = self.newest.lock().clone();
        newest.filter(|job| job.request == request)
    }

    /// Starts a backup, or finds the one that the same request has started.
    pub fn start(
        api: &Arc<Api>,
        request: &str,
        to: &BackupLocation,
        occasion: Occasion,
    ) -> Result<Arc<Job>, BackupError> {
        let mut newest = api.backups.newest.lock();
        match &*newest {
            Some(job) if job.request == request => return Ok(Arc::clone(job)),
            Some(job) if job.outcome().is_none() => {
                return Err(BackupError::NotNow(
                    "this node is making another backup; run the command again when that has ended"
                        .to_owned(),
                ));
            }
            Some(_) | None => {}
        }
        let partitions = api.partitions.all();
        let begun = partitions.first().map(|first| first.approximate_now());
        let job = Arc::new(Job {
            request: request.to_owned(),
            to: to.clone(),
            occasion,
            begun: begun.unwrap_or_default(),
            progress: Progress::default(),
            outcome: watch::Sender::new(None),
        });
        *newest = Some(Arc::clone(&job));
        // The audit records name the client that has requested the backup.
        let making = run(Arc::clone(api), Arc::clone(&job));
        tokio::spawn(Caller::current().scope(making));
        Ok(job)
    }
}

async fn run(api: Arc<Api>, job: Arc<Job>) {
    let (to, mut stop) = (&job.to, api.backups.stop.clone());
    let outcome = tokio::select! {
        made = without_panic(make(&api, &job)) => made,
        () = stopped(&mut stop) => Err(BackupError::NotNow(
            "the node was stopped; run the command again, which continues with the files that are stored".to_owned(),
        )),
    };
    match &outcome {
        Ok(made) => tracing::info!(
            backup = made.id, %to, bytes = made.total_bytes(), new_bytes = made.new_bytes, "a backup was made"
        ),
        Err(error) => tracing::warn!(%to, %error, "a backup failed"),
    }
    let outcome = outcome.map(Arc::new).map_err(Arc::new);
    job.outcome.send_replace(Some(outcome));
}

/// Reports a panic as an error. Otherwise callers would wait forever, and this node would start no other backup.
async fn without_panic(
    making: impl Future<Output = Result<Manifest, BackupError>>,
) -> Result<Manifest, BackupError> {
    let made = AssertUnwindSafe(making).catch_unwind().await;
    made.unwrap_or(Err(BackupError::Bug))
}

async fn make(api: &Arc<Api>, job: &Job) -> Result<Manifest, BackupError> {
    let (place, node) = (job.to.clone(), Arc::clone(api));
    let repository = blocking(move || {
        place.verify_outside(&node.backups.data)?;
        place.create(&node.backups.s3)
    });
    let repository = repository.await??;
    delete_partial_files(&job.to, job.begun).await;
    let partitions = api.partitions.all();
    let manifest = create(
        &api.groups,
        &partitions,
        &repository,
        job.occasion,
        &job.progress,
    )
    .await?;
    schedule::record(api, &LastBackup::new(&manifest, &job.to, job.begun)).await;
    Ok(manifest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_backup_that_panics_ends_with_an_error() {
        fn fail() -> Result<Manifest, BackupError> {
            panic!("planned by this test")
        }
        let failed = without_panic(async { fail() }).await;
        let error = failed.unwrap_err().to_string();
        assert!(error.contains("report it"), "{error}");
        let made = without_panic(async { Ok(Manifest::default()) }).await;
        assert!(made.is_ok());
    }
}
