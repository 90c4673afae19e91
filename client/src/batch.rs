//! `Batch`: one change of many runs.
//!
//! Each run is changed under an id that follows from the id of the batch. A batch that is repeated therefore continues
//! where it stopped, and changes nothing twice. It stores nothing itself.

use std::collections::HashSet;

use futures::{Stream, StreamExt, stream};
use holdfast_proto::v1;

use crate::{
    client::{Client, RestartFrom, Run, Runs},
    debug::show_fields,
    error::ClientError,
    status::Status,
};

/// The number of changes that are made at the same time: enough to fill a commit, and too few to slow down other
/// clients.
const AT_ONCE: usize = 32;

/// What a batch does to each of its runs.
#[derive(Debug, Clone)]
pub enum Each {
    /// Cancels the run, for this reason.
    Cancel(String),
    /// Resumes the run if it is paused or quarantined, for this reason.
    Resume(String),
    /// Retries this step now, or all steps that wait for a retry.
    Retry(Option<String>),
    /// Sends the run a signal with this name and payload.
    Signal(String, serde_json::Value),
    /// Sends the run a signal with this name and JSON text.
    SignalText(String, String),
}

/// All changes that a batch can make. [`Each`] cannot get more variants, because programs may match on all of them.
#[derive(Debug)]
enum Change {
    Each(Each),
    Pause(String),
    Delete(String),
    RestartFromFailure,
    RestartEarlier,
    RestartFrom(String),
    Restart,
}

impl Change {
    fn restart_point(&self) -> Option<RestartFrom<'_>> {
        match self {
            Self::RestartFromFailure => Some(RestartFrom::Failure),
            Self::RestartFrom(step) => Some(RestartFrom::Step(step)),
            Self::RestartEarlier => Some(RestartFrom::Earlier),
            Self::Restart => Some(RestartFrom::Beginning),
            Self::Each(_) | Self::Pause(_) | Self::Delete(_) => None,
        }
    }
}

/// One change of many runs. See [`Client::batch`].
///
/// ```no_run
/// # use futures::StreamExt;
/// # use holdfast::{Client, ClientError, Each};
/// # async fn demo(client: Client) -> Result<(), ClientError> {
/// let batch = client.batch("erp-was-down", Each::Resume("the ERP is back".to_owned()));
/// let paused = batch.find(client.runs().workflow("order"), 10_000).await?;
/// let mut changes = batch.change(paused);
/// while let Some((run, result)) = changes.next().await {
///     println!("{run}: {result:?}");
/// }
/// # Ok(()) }
/// ```
pub struct Batch {
    client: Client,
    id: String,
    each: Change,
}

show_fields!(Batch, |batch| id: batch.id, each: batch.each);

impl Client {
    /// Creates a change of many runs. A batch that is repeated under the same id does not change a run twice.
    pub fn batch(&self, id: impl Into<String>, each: Each) -> Batch {
        self.batch_of(id.into(), Change::Each(each))
    }

    /// Creates a [batch](Self::batch) that pauses runs, for this reason.
    pub fn pause_batch(&self, id: impl Into<String>, reason: &str) -> Batch {
        self.batch_of(id.into(), Change::Pause(reason.to_owned()))
    }

    /// Creates a [batch](Self::batch) that deletes finished runs with their children, for this reason. It also selects
    /// open runs, which refuse the change, so that none of them is overlooked.
    pub fn delete_batch(&self, id: impl Into<String>, reason: &str) -> Batch {
        self.batch_of(id.into(), Change::Delete(reason.to_owned()))
    }

    /// Creates a [batch](Self::batch) that restarts finished runs.
    pub fn restart_batch(&self, id: impl Into<String>, from: RestartFrom<'_>) -> Batch {
        let change = match from {
            RestartFrom::Failure => Change::RestartFromFailure,
            RestartFrom::Step(step) => Change::RestartFrom(step.to_owned()),
            RestartFrom::Earlier => Change::RestartEarlier,
            RestartFrom::Beginning => Change::Restart,
        };
        self.batch_of(id.into(), change)
    }

    fn batch_of(&self, id: String, each: Change) -> Batch {
        let client = self.clone();
        Batch { client, id, each }
    }
}

impl Batch {
    /// Whether the change makes sense for a run with this status.
    pub fn fits(&self, status: Status) -> bool {
        match self.each {
            Change::Each(Each::Resume(_)) => matches!(status, Status::Paused | Status::Quarantined),
            Change::Pause(_) => {
                !status.is_final() && !matches!(status, Status::Paused | Status::Quarantined)
            }
            Change::RestartFromFailure
            | Change::RestartEarlier
            | Change::RestartFrom(_)
            | Change::Restart => status.is_final(),
            Change::Delete(_) => true,
            Change::Each(_) => !status.is_final(),
        }
    }

    /// Returns the ids of the runs in a list that the change makes sense for, up to this number.
    ///
    /// A restart selects only runs that have failed or timed out, unless the list is limited to other statuses. It leaves
    /// out a child whose parent it selects, because the parent starts its child again. So does a deletion, because the
    /// child is deleted with its parent.
    ///
    /// # Errors
    /// Returns the errors of [`Runs::page`].
    pub async fn find(&self, runs: Runs, at_most: usize) -> Result<Vec<String>, ClientError> {
        let is_restart = self.each.restart_point().is_some();
        let includes_children = is_restart || matches!(self.each, Change::Delete(_));
        let needs_failure = is_restart && !runs.has_status_filter();
        let mut runs = runs.page_size(500);
        if needs_failure {
            runs = runs.statuses([Status::Failed, Status::TimedOut]);
        }
        let (mut found, mut ids) = (Vec::new(), HashSet::new());
        // A parent is older than its children, so the list has to be read to its end.
        while (includes_children || found.len() < at_most)
            && let Some(page) = runs.page().await?
        {
            let fitting = page.into_iter().filter(|run| self.fits(run.status));
            for run in fitting.filter(|run| ids.insert(run.id.clone())) {
                found.push((run.id, run.parent.filter(|_| includes_children)));
            }
        }
        found.retain(|(_, parent)| parent.as_ref().is_none_or(|parent| !ids.contains(parent)));
        Ok(found.into_iter().take(at_most).map(|(id, _)| id).collect())
    }

    /// Says for each of these runs what its restart would repeat, or why it would be refused, and changes nothing. The
    /// stream is empty if the change is not a restart.
    pub fn preview_restarts(
        &self,
        runs: Vec<String>,
    ) -> impl Stream<Item = (String, Result<v1::RestartPreview, ClientError>)> + Unpin {
        let from = self.each.restart_point();
        let runs = runs.into_iter().filter_map(move |id| Some((id, from?)));
        let previews = stream::iter(runs).map(move |(id, from)| async move {
            let preview = self.client.run_json(&id).preview_restart(from).await;
            (id, preview)
        });
        Box::pin(previews.buffered(AT_ONCE))
    }

    /// Changes these runs, several at the same time. The stream returns each run when it is done, with its status
    /// afterwards. It changes nothing more once it is dropped, so read it to its end.
    pub fn change(
        &self,
        runs: Vec<String>,
    ) -> impl Stream<Item = (String, Result<Status, ClientError>)> + Unpin {
        let changes = stream::iter(runs).map(move |id| async move {
            let result = self.change_one(&id).await;
            (id, result)
        });
        Box::pin(changes.buffer_unordered(AT_ONCE))
    }

    async fn change_one(&self, id: &str) -> Result<Status, ClientError> {
        let run = |kind: &str| -> Run<serde_json::Value> {
            let request_id = format!("{kind}-{}", self.id);
            self.client.run_json(id).under(request_id)
        };
        match &self.each {
            Change::Each(Each::Cancel(reason)) => run("cancel").cancel(reason).await,
            Change::Each(Each::Resume(reason)) => run("resume").resume_because(reason).await,
            Change::Each(Each::Retry(step)) => run("retry").retry(step.as_deref()).await,
            Change::Each(Each::Signal(name, value)) => {
                let run = run(&format!("signal-{name}"));
                run.signal_json(name, value).send().await
            }
            Change::Each(Each::SignalText(name, value)) => {
                let run = run(&format!("signal-{name}"));
                run.signal_text(name, value).send().await
            }
            Change::Pause(reason) => run("pause").pause(reason).await,
            Change::Delete(reason) => run("delete").delete(reason).await,
            Change::RestartFromFailure => {
                status_after(run("restart").restart_from_failure().await?).await
            }
            Change::RestartFrom(step) => {
                status_after(run("restart").restart_from(step).await?).await
            }
            Change::RestartEarlier => status_after(run("restart").restart_earlier().await?).await,
            Change::Restart => status_after(run("restart").restart().await?).await,
        }
    }
}

async fn status_after(
    (run, reply): (Run<serde_json::Value>, v1::StartReply),
) -> Result<Status, ClientError> {
    match reply.status() {
        v1::RunStatus::Unspecified => run.status().await,
        status => Ok(Status::of(status)),
    }
}
