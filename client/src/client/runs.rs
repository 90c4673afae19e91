//! `Runs`: a list of runs, page by page.

use std::{collections::BTreeMap, time::SystemTime};

use holdfast_proto::{
    codes,
    v1::{self, runs_client::RunsClient},
};

use super::payload::refused;
use crate::{
    StartOverlap,
    attribute::{self, Attribute},
    call::{CallKind, Caller},
    debug::show_fields,
    error::ClientError,
    status::Status,
    time::{from_unix_ms, unix_ms},
};

/// A list of runs, the newest first. See [`Client::runs`](crate::Client::runs).
#[must_use = "nothing is listed until a page is requested"]
pub struct Runs {
    caller: Caller,
    request: v1::ListRequest,
    /// A filter was set to an empty text or list. The cluster would then list all runs.
    has_empty_filter: bool,
    is_done: bool,
}

show_fields!(Runs, |runs| request: runs.request);

/// A run in a list.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct RunSummary {
    /// The id of the run.
    pub id: String,
    /// How often a run was started under this id, from 1. See [`Ended::NewGeneration`](crate::Ended::NewGeneration).
    pub generation: u32,
    /// The name of the workflow.
    pub workflow: String,
    /// The version of the workflow, which stays the same until the run ends. It is 0 for a child run that waits for the
    /// first worker of its workflow.
    pub version: u32,
    /// The status of the run.
    pub status: Status,
    /// When the run was started.
    pub started: SystemTime,
    /// When the run will start, if it is scheduled. See [`Start::at`](crate::Start::at).
    pub starts: Option<SystemTime>,
    /// When the run ended.
    pub ended: Option<SystemTime>,
    /// The attributes of the run.
    pub attributes: BTreeMap<String, Attribute>,
    /// The id of the run that has started this one as its child. See [`Cx::child`](crate::Cx::child).
    pub parent: Option<String>,
    /// The serial key of the run. See [`Start::serial_key`](crate::Start::serial_key).
    pub serial_key: Option<String>,
    /// The priority of the run. See [`Start::priority`](crate::Start::priority).
    pub priority: i32,
    /// The tenant of the run. See [`Start::tenant`](crate::Start::tenant).
    pub tenant: Option<String>,
    /// The rule with which the run was started. See [`Start::overlap`](crate::Start::overlap).
    pub overlap: StartOverlap,
    /// How many starts the run stands for, including its own.
    pub start_count: u64,
    /// Whether a step or an undo has failed and is retried. That includes the time of its next attempt.
    pub is_retrying: bool,
    /// The error that the run has now, or has failed with. Of several, it is one that the filters select.
    pub error: Option<ListedError>,
}

/// The error of a run in a list.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ListedError {
    /// The step or undo. It is `None` if the workflow function itself failed, or if the run is quarantined.
    pub step: Option<String>,
    /// The error code. It is `None` until a step has failed for good.
    pub code: Option<String>,
    /// The first 300 bytes of the message.
    pub message: String,
    /// The key with which [`Runs::cause`] lists the runs that have the same cause.
    pub cause: String,
    /// When the first attempt failed.
    pub since: SystemTime,
    /// When the next attempt is made, if it waits for that time.
    pub next_try: Option<SystemTime>,
}

impl Runs {
    pub(super) fn new(caller: Caller) -> Self {
        Self {
            caller,
            request: v1::ListRequest::default(),
            has_empty_filter: false,
            is_done: false,
        }
    }

    /// Lists only runs with this status.
    pub fn status(mut self, status: Status) -> Self {
        self.request.status = status.to_wire().into();
        self.with_filter(|filter| filter.statuses.clear())
    }

    /// Lists only runs with one of these statuses.
    pub fn statuses(mut self, statuses: impl IntoIterator<Item = Status>) -> Self {
        let statuses: Vec<Status> = statuses.into_iter().collect();
        if let [only] = statuses[..] {
            return self.status(only);
        }
        self.has_empty_filter |= statuses.is_empty();
        self.request.status = v1::RunStatus::Unspecified.into();
        let statuses = statuses.iter().map(|status| i32::from(status.to_wire()));
        self.with_filter(|filter| filter.statuses = statuses.collect())
    }

    pub(crate) fn has_status_filter(&self) -> bool {
        let filter = self.request.filter.as_ref();
        self.request.status != 0 || filter.is_some_and(|filter| !filter.statuses.is_empty())
    }

    /// Lists only runs in which a step or an undo has failed and is retried. That includes the time of its next attempt.
    pub fn retrying(self) -> Self {
        self.with_filter(|filter| filter.retrying = true)
    }

    /// Lists only runs whose queue is full of requests that their function does not receive.
    pub fn queue_full(self) -> Self {
        self.with_filter(|filter| filter.queue_full = true)
    }

    /// Lists only runs that have dead letters, or have dropped something in the last seven days.
    pub fn with_losses(self) -> Self {
        self.with_filter(|filter| filter.losses = true)
    }

    /// Lists only runs of this [tenant](crate::Start::tenant).
    pub fn tenant(self, tenant: &str) -> Self {
        self.with_filter(|filter| filter.tenant = Some(tenant.to_owned()))
    }

    /// Lists only runs in which this step or undo fails now, or that have failed because of it.
    pub fn step(self, name: &str) -> Self {
        self.with_filter(|filter| filter.step = Some(name.to_owned()))
    }

    /// Lists only runs that have failed with this error code, or that undo their steps before they do.
    pub fn code(self, code: &str) -> Self {
        self.with_filter(|filter| filter.code = Some(code.to_owned()))
    }

    /// Lists only runs whose error has this cause. See [`ListedError::cause`].
    pub fn cause(self, key: &str) -> Self {
        self.with_filter(|filter| filter.cause = Some(key.to_owned()))
    }

    /// Lists only runs that started at this time or later.
    pub fn started_after(self, time: SystemTime) -> Self {
        self.with_filter(|filter| filter.started_after_unix_ms = Some(unix_ms(time)))
    }

    /// Lists only runs that started before this time.
    pub fn started_before(self, time: SystemTime) -> Self {
        self.with_filter(|filter| filter.started_before_unix_ms = Some(unix_ms(time)))
    }

    /// Lists only runs that ended at this time or later.
    pub fn ended_after(self, time: SystemTime) -> Self {
        self.with_filter(|filter| filter.ended_after_unix_ms = Some(unix_ms(time)))
    }

    /// Lists only runs that ended before this time.
    pub fn ended_before(self, time: SystemTime) -> Self {
        self.with_filter(|filter| filter.ended_before_unix_ms = Some(unix_ms(time)))
    }

    /// Lists only runs with this text in their id or error message, in any letter case. If the API key does not permit to
    /// see payloads, a message is searched up to its first quotation mark.
    pub fn text(self, text: &str) -> Self {
        self.with_filter(|filter| filter.text = Some(text.to_owned()))
    }

    /// Works like [`text`](Self::text), and also finds a part of the tenant or of the value of any attribute.
    pub fn search(self, text: &str) -> Self {
        self.with_filter(|filter| filter.search = Some(text.to_owned()))
    }

    fn with_filter(mut self, change: impl FnOnce(&mut v1::RunFilter)) -> Self {
        let mut filter = self.request.filter.take().unwrap_or_default();
        change(&mut filter);
        self.request.filter = Some(filter).filter(|filter| *filter != v1::RunFilter::default());
        self
    }

    /// Lists only runs of this version. It needs [`workflow`](Self::workflow) as well.
    pub fn version(mut self, version: u32) -> Self {
        self.request.version = version;
        self.has_empty_filter |= version == 0;
        self
    }

    /// Lists only runs of this workflow.
    pub fn workflow(mut self, name: &str) -> Self {
        name.clone_into(&mut self.request.workflow);
        self.has_empty_filter |= name.is_empty();
        self
    }

    /// Lists only the children of this run, of all of its generations.
    pub fn parent(mut self, run: &str) -> Self {
        run.clone_into(&mut self.request.parent_run_id);
        self.has_empty_filter |= run.is_empty();
        self
    }

    /// Lists only runs with this attribute. With several attributes, a run needs all of them.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError};
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// let mut express_orders = client.runs().attribute("customer", "ada").attribute("express", true);
    /// # express_orders.page().await?;
    /// # Ok(()) }
    /// ```
    pub fn attribute(mut self, name: &str, value: impl Into<Attribute>) -> Self {
        let attribute = value.into().into_wire(name);
        self.request.attributes.push(attribute);
        self
    }

    /// Sets the number of runs on a page. The default is 50, and the maximum is 500.
    pub fn page_size(mut self, n: u32) -> Self {
        self.request.page_size = n;
        self
    }

    /// Reads from any node, without asking the leader. The list may be out of date.
    pub fn stale(mut self) -> Self {
        self.request.stale = true;
        self
    }

    /// Returns the next page, and `None` after the last one. A page may be short or empty although others follow.
    ///
    /// # Errors
    /// Returns `Unavailable` if no node answers: request the page again then. Returns `Refused` if a filter is invalid
    /// or empty, or if the node does not know it.
    pub async fn page(&mut self) -> Result<Option<Vec<RunSummary>>, ClientError> {
        let page = self.raw_page().await?;
        Ok(page.map(|runs| runs.into_iter().map(summary).collect()))
    }

    /// Works like [`page`](Self::page), and returns the raw messages, see [`wire`](crate::wire).
    ///
    /// # Errors
    /// Returns the errors of [`page`](Self::page).
    pub async fn raw_page(&mut self) -> Result<Option<Vec<v1::RunSummary>>, ClientError> {
        if self.is_done {
            return Ok(None);
        }
        if self.has_empty_filter {
            let why = "the name of the workflow or of the parent is empty, no status is given, or the version is 0, which would select all runs; leave the filter out if you mean them";
            return Err(refused(codes::INVALID_INPUT.id, why.to_owned()));
        }
        let place = &self.caller.take_place(CallKind::List, "", false).await?;
        let send = |channel, request| {
            place.attempt(async move { RunsClient::new(channel).list(request).await })
        };
        let page = self.caller.call(None, self.request.clone(), send).await?;
        verify_understood(self.request.filter.as_ref(), page.filter.as_ref())?;
        self.is_done = page.next_page_token.is_empty();
        self.request.page_token = page.next_page_token;
        Ok(Some(page.runs))
    }
}

/// A node ignores the filters that it does not know, and a batch would then change too many runs.
fn verify_understood(
    sent: Option<&v1::RunFilter>,
    understood: Option<&v1::RunFilter>,
) -> Result<(), ClientError> {
    if sent == understood {
        return Ok(());
    }
    let why = "the node does not know a filter of this list, and would select too many runs; upgrade it to the release of this SDK";
    Err(refused(codes::INVALID_INPUT.id, why.to_owned()))
}

fn summary(run: v1::RunSummary) -> RunSummary {
    RunSummary {
        status: Status::of(run.status()),
        started: from_unix_ms(run.started_unix_ms),
        starts: (run.starts_unix_ms > 0).then(|| from_unix_ms(run.starts_unix_ms)),
        ended: (run.ended_unix_ms > 0).then(|| from_unix_ms(run.ended_unix_ms)),
        id: run.run_id,
        generation: run.generation,
        workflow: run.workflow,
        version: run.version,
        attributes: attribute::by_name(&run.attributes),
        parent: (!run.parent_run_id.is_empty()).then_some(run.parent_run_id),
        serial_key: Some(run.serial_key).filter(|key| !key.is_empty()),
        priority: run.priority,
        tenant: Some(run.tenant).filter(|tenant| !tenant.is_empty()),
        overlap: StartOverlap::of(run.overlap),
        start_count: run.merged_starts + 1,
        is_retrying: run.retrying,
        error: run.error.map(|error| ListedError {
            step: Some(error.step).filter(|step| !step.is_empty()),
            code: Some(error.code).filter(|code| !code.is_empty()),
            message: error.message,
            cause: error.cause,
            since: from_unix_ms(error.since_unix_ms),
            next_try: (error.next_try_unix_ms > 0).then(|| from_unix_ms(error.next_try_unix_ms)),
        }),
    }
}
