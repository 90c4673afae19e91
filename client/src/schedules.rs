//! `Schedule`: starts runs at certain times.

mod scheduled_time;

use std::{
    collections::BTreeSet,
    time::{Duration, SystemTime},
};

use holdfast_proto::v1::{self, schedules_client::SchedulesClient};
use parking_lot::Mutex;

pub use self::scheduled_time::ScheduledTime;
use crate::{
    attribute::Attribute,
    call::{CallFuture, new_request_id},
    client::{Client, check_text_below, encode_below},
    debug::show_fields,
    digest::{Encoded, SCHEDULE_INPUT_BYTES_MAX},
    error::ClientError,
    names::{Data, Workflow},
    time::{millis, unix_ms},
};

/// What happens to a time that comes while the run of an earlier one is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = ScheduleOverlap))]
#[serde(rename_all = "snake_case")]
pub enum Overlap {
    /// The time starts no run. This is the default.
    Skip,
    /// Its run starts once the open one has ended. Further times start no run until then.
    Queue,
    /// Its run starts at once.
    Allow,
    /// The open run is cancelled. The next one starts once that has undone its steps.
    Cancel,
}

impl Client {
    /// Creates a schedule, which starts runs of a workflow at certain times.
    ///
    /// The id of a run consists of the name of the schedule and the time, as in `report/2026-12-21T09:00:00+01:00`. So
    /// each time starts one run, whatever fails. If a schedule with this name and the same definition exists, the call
    /// has no effect. [`or_update`](NewSchedule::or_update) lets it replace another definition.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Overlap, Workflow};
    /// # const REPORT: Workflow<String, ()> = Workflow::new("report");
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// let schedule = client.create_schedule(REPORT, "daily-report", "sales".to_string());
    /// schedule.cron("0 9 * * MON-FRI", "Europe/Berlin").overlap(Overlap::Queue).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `Refused` if the times are malformed, or if the name belongs to a schedule with another definition,
    /// `NotFound` if no worker has ever registered the workflow, and `Unavailable` if no node answers: call again then.
    pub fn create_schedule<I: Data, O: Data>(
        &self,
        workflow: Workflow<I, O>,
        name: impl Into<String>,
        input: I,
    ) -> NewSchedule {
        let input = encode_below("the input", &input, SCHEDULE_INPUT_BYTES_MAX);
        NewSchedule::new(self, workflow.name(), name.into()).with_input(input)
    }

    /// Creates a schedule by the name of its workflow, with JSON text as input. Use this in tools that do not know the
    /// types.
    pub fn create_schedule_text(
        &self,
        workflow: &str,
        name: impl Into<String>,
        input: &str,
    ) -> NewSchedule {
        NewSchedule::new(self, workflow, name.into()).input_text(input)
    }

    /// Returns a handle for a schedule that exists. This makes no call.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError};
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// client.schedule("daily-report").pause("holidays").await?;
    /// # Ok(()) }
    /// ```
    pub fn schedule(&self, name: impl Into<String>) -> Schedule {
        Schedule {
            client: self.clone(),
            name: name.into(),
            request_id: None,
        }
    }

    /// Lists all schedules, each with its next time.
    ///
    /// # Errors
    /// Returns `Unavailable` if no node answers.
    pub async fn schedules(&self) -> Result<Vec<v1::ScheduleInfo>, ClientError> {
        const PAGE_SIZE: u32 = 500;
        let send =
            |channel, request| async move { SchedulesClient::new(channel).list(request).await };
        let (mut schedules, mut page_token) = (Vec::new(), String::new());
        loop {
            let request = v1::ListSchedulesRequest {
                page_size: PAGE_SIZE,
                page_token,
                ..v1::ListSchedulesRequest::default()
            };
            let page = self.caller().call(None, request, send).await?;
            schedules.extend(page.schedules);
            page_token = page.next_page_token;
            if page_token.is_empty() {
                return Ok(schedules);
            }
        }
    }
}

/// A schedule that is about to be created or changed. Await it to send it. See [`Client::create_schedule`] and
/// [`Schedule::update`].
///
/// A new schedule needs either [`cron`](NewSchedule::cron) or [`every`](NewSchedule::every).
#[must_use = "nothing is created or changed until it is awaited"]
pub struct NewSchedule {
    client: Client,
    request: v1::CreateScheduleRequest,
    start: v1::StartRequest,
    /// The fields that an update changes. `None` if the schedule is created.
    changed: Option<BTreeSet<String>>,
    /// Why the schedule cannot be created.
    error: Option<ClientError>,
}

show_fields!(NewSchedule, |schedule| name: schedule.request.name, workflow: schedule.start.workflow);

impl NewSchedule {
    fn new(client: &Client, workflow: &str, name: String) -> Self {
        Self {
            client: client.clone(),
            request: v1::CreateScheduleRequest {
                name,
                request_id: new_request_id(),
                ..Default::default()
            },
            start: v1::StartRequest {
                workflow: workflow.to_owned(),
                ..Default::default()
            },
            changed: None,
            error: None,
        }
    }

    fn changes(mut self, field: &str) -> Self {
        if let Some(changed) = &mut self.changed {
            changed.insert(field.to_owned());
        }
        self
    }

    fn with_input(mut self, input: Result<Encoded, ClientError>) -> Self {
        match input {
            Ok(input) => {
                self.start.input = input.json;
                self.start.digest = input.digest;
                self.start.exact_digest = input.exact.unwrap_or_default();
            }
            Err(error) => self.error = Some(error),
        }
        self
    }

    /// Sets the workflow of the runs by its name.
    pub fn workflow(mut self, name: &str) -> Self {
        name.clone_into(&mut self.start.workflow);
        self.changes("workflow")
    }

    /// Sets the input of the runs as JSON text.
    pub fn input_text(mut self, input: &str) -> Self {
        match check_text_below("the input", input, SCHEDULE_INPUT_BYTES_MAX) {
            Ok(input) => self.start.input = input,
            Err(error) => self.error = Some(error),
        }
        (self.start.digest, self.start.exact_digest) = (0, 0); // the node computes them
        self.changes("input")
    }

    /// Gives each run its time in place of `{{time}}`, `{{date}}` and `{{month}}` in the texts of the input, as in
    /// `2026-12-21T09:00:00+01:00`, `2026-12-21` and `2026-12`. Nodes cannot do that for an input that a
    /// [`Codec`](crate::Codec) has encoded: use [`Cx::scheduled_for`](crate::Cx::scheduled_for) then.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Workflow};
    /// # const INVOICES: Workflow<String, ()> = Workflow::new("invoices");
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// let monthly = client.create_schedule(INVOICES, "invoices", "{{month}}".to_owned());
    /// monthly.input_is_template().cron("@monthly", "Europe/Berlin").await?;
    /// # Ok(()) }
    /// ```
    pub fn input_is_template(mut self) -> Self {
        self.request.input_is_template = true;
        self.changes("input")
    }

    /// Gives the schedule this definition if it exists with another one, as [`Schedule::update`] would. Fields that are
    /// not set get their defaults.
    pub fn or_update(mut self) -> Self {
        self.request.or_update = true;
        self
    }

    /// Lets an update give a field its default: `timeout`, `attributes`, `serial_key`, `tenant`, `from` or `jitter`, for example.
    pub fn unset(self, field: &str) -> Self {
        self.changes(field)
    }

    /// Sets the times by a cron expression, on the clock of a time zone: minute, hour, day of the month, month and day
    /// of the week.
    ///
    /// If a clock change skips the hour of a fixed time, the run starts at the end of the gap. If it repeats the hour,
    /// the run starts once.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Workflow};
    /// # const CLEANUP: Workflow<(), ()> = Workflow::new("cleanup");
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// client.create_schedule(CLEANUP, "nightly-cleanup", ()).cron("30 2 * * *", "UTC").await?;
    /// # Ok(()) }
    /// ```
    pub fn cron(mut self, text: impl Into<String>, zone: impl Into<String>) -> Self {
        self.request.cron = text.into();
        self.changes("cron").zone(zone)
    }

    /// Sets the time zone of the cron expression or of the first time. An empty name leaves it as it is, which is UTC for
    /// a new schedule.
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        let zone = zone.into();
        if zone.is_empty() {
            return self;
        }
        self.request.zone = zone;
        self.changes("zone")
    }

    /// Sets the interval between two times. It has whole seconds, and is counted from 1970-01-01 UTC: with 15 minutes,
    /// runs start at each quarter of an hour. [`starting`](NewSchedule::starting) sets another first time.
    pub fn every(mut self, interval: Duration) -> Self {
        self.request.every_ms = millis(interval).max(1);
        self.changes("every")
    }

    /// Sets the first time of the interval, on the clock of a time zone. An interval of whole days keeps this time of day
    /// when clocks change.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # use holdfast::{Client, ClientError, Workflow};
    /// # const PAYROLL: Workflow<(), ()> = Workflow::new("payroll");
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// let payroll = client.create_schedule(PAYROLL, "payroll", ()).every(Duration::from_secs(14 * 86_400));
    /// payroll.starting("2027-01-08 09:00", "Europe/Berlin").await?; // every second Friday
    /// # Ok(()) }
    /// ```
    pub fn starting(mut self, from: impl Into<String>, zone: impl Into<String>) -> Self {
        self.request.from = from.into();
        self.changes("from").zone(zone)
    }

    /// Sets what happens to a time that comes while the run of an earlier one is open.
    pub fn overlap(mut self, overlap: Overlap) -> Self {
        self.request.overlap = match overlap {
            Overlap::Skip => v1::Overlap::Skip,
            Overlap::Queue => v1::Overlap::Queue,
            Overlap::Allow => v1::Overlap::Allow,
            Overlap::Cancel => v1::Overlap::Cancel,
        }
        .into();
        self.changes("overlap")
    }

    /// Sets how long after its time a run may still start, for example because the cluster was down. The default is 10
    /// minutes.
    pub fn catch_up(mut self, window: Duration) -> Self {
        self.request.catch_up_ms = millis(window).max(1);
        self.changes("catch_up")
    }

    /// Starts each run up to this much later than its time, so that many schedules do not start at once.
    pub fn jitter(mut self, longest: Duration) -> Self {
        self.request.jitter_ms = millis(longest);
        self.changes("jitter")
    }

    /// Limits the duration of each run. See [`Start::timeout`](crate::Start::timeout).
    pub fn timeout(mut self, d: Duration) -> Self {
        self.start.timeout_ms = millis(d).max(1);
        self.changes("timeout")
    }

    /// Sets an attribute of each run. See [`Start::attribute`](crate::Start::attribute). Those of an update replace all others.
    pub fn attribute(mut self, name: &str, value: impl Into<Attribute>) -> Self {
        let attribute = value.into().into_wire(name);
        self.start.attributes.push(attribute);
        self.changes("attributes")
    }

    /// Lets the runs wait for each other, and for all other runs with this key. See
    /// [`Start::serial_key`](crate::Start::serial_key).
    pub fn serial_key(mut self, key: impl Into<String>) -> Self {
        self.start.serial_key = Some(key.into());
        self.changes("serial_key")
    }

    /// Sets the priority of each run. See [`Start::priority`](crate::Start::priority).
    pub fn priority(mut self, priority: i32) -> Self {
        self.start.priority = priority;
        self.changes("priority")
    }

    /// Sets the tenant of each run. See [`Start::tenant`](crate::Start::tenant).
    pub fn tenant(mut self, tenant: impl Into<String>) -> Self {
        self.start.tenant = Some(tenant.into());
        self.changes("tenant")
    }

    /// Creates or changes the schedule, and returns it as the cluster describes it, with its next ten times.
    ///
    /// # Errors
    /// Returns the errors of [`Client::create_schedule`] or [`Schedule::update`].
    pub async fn send(self) -> Result<(Schedule, v1::ScheduleInfo), ClientError> {
        let Self {
            client,
            mut request,
            mut start,
            changed,
            error,
        } = self;
        if let Some(error) = error {
            return Err(error);
        }
        if !start.input.is_empty() {
            client.caller().payloads().encode_start(&mut start)?;
        }
        request.start = Some(start);
        let schedule = client.schedule(request.name.clone());
        let reply = if let Some(changed) = changed {
            let request = v1::UpdateScheduleRequest {
                schedule: Some(request),
                fields: changed.into_iter().collect(),
            };
            let send = |channel, request| async move {
                SchedulesClient::new(channel).update(request).await
            };
            client.caller().call(None, request, send).await?
        } else {
            let send = |channel, request| async move {
                SchedulesClient::new(channel).create(request).await
            };
            client.caller().call(None, request, send).await?
        };
        Ok((schedule, decoded(&client, reply)))
    }
}

impl IntoFuture for NewSchedule {
    type Output = Result<Schedule, ClientError>;
    type IntoFuture = CallFuture<Self::Output>;
    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.send().await.map(|(schedule, _)| schedule) })
    }
}

fn decoded(client: &Client, reply: v1::ScheduleReply) -> v1::ScheduleInfo {
    let mut schedule = reply.schedule.unwrap_or_default();
    client.caller().payloads().decode(&mut schedule.input);
    schedule
}

/// A schedule of the cluster. See [`Client::schedule`].
#[derive(Clone)]
pub struct Schedule {
    client: Client,
    name: String,
    request_id: Option<String>,
}

show_fields!(Schedule, |schedule| name: schedule.name);

impl Schedule {
    /// The name of the schedule.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Sets the key of the next change. A repeat of the change with the same key has no effect for 24 hours, even if
    /// the schedule has changed since. By default each change has its own key. A [`trigger`](Schedule::trigger) always
    /// has its own key.
    ///
    /// ```no_run
    /// # async fn demo(client: holdfast::Client) -> Result<(), holdfast::ClientError> {
    /// client.schedule("daily-report").under("ticket-4711").pause("holidays").await?;
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn under(mut self, request: impl Into<String>) -> Self {
        self.request_id = Some(request.into());
        self
    }

    fn request_id(&self) -> String {
        self.request_id.clone().unwrap_or_else(new_request_id)
    }

    /// Returns the definition of the schedule, its next ten times, and what became of the last ten.
    ///
    /// ```no_run
    /// # async fn demo(client: holdfast::Client) -> Result<(), holdfast::ClientError> {
    /// let schedule = client.schedule("daily-report").describe().await?;
    /// schedule.next.iter().for_each(|time| println!("{}", time.local));
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such schedule, and `Unavailable` if no node answers.
    pub async fn describe(&self) -> Result<v1::ScheduleInfo, ClientError> {
        let name = self.name.clone();
        let request = v1::GetScheduleRequest { name };
        let send =
            |channel, request| async move { SchedulesClient::new(channel).get(request).await };
        let reply = self.client.caller().call(None, request, send).await?;
        Ok(decoded(&self.client, reply))
    }

    /// Changes the fields that are set on the result, and leaves the others as they are. The schedule keeps its pause, its
    /// waiting runs and its history, and loses no time that has passed.
    ///
    /// ```no_run
    /// # async fn demo(client: holdfast::Client) -> Result<(), holdfast::ClientError> {
    /// client.schedule("daily-report").update().priority(10).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `Refused` if nothing is set or a value is malformed, `NotFound` if there is no such schedule, and
    /// `Unavailable` if no node answers: call again then.
    pub fn update(&self) -> NewSchedule {
        let mut update = NewSchedule::new(&self.client, "", self.name.clone());
        update.request.request_id = self.request_id();
        update.changed = Some(BTreeSet::new());
        update
    }

    /// Pauses the schedule: its times start no runs until it is resumed. Its open run continues, and a run that waits
    /// for it does not start. If the schedule is paused already, it gets the new reason.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such schedule, and `Unavailable` if no node answers: call again then.
    pub async fn pause(&self, reason: &str) -> Result<(), ClientError> {
        let request = v1::PauseScheduleRequest {
            name: self.name.clone(),
            reason: reason.to_owned(),
            request_id: self.request_id(),
        };
        let send =
            |channel, request| async move { SchedulesClient::new(channel).pause(request).await };
        let reply = self.client.caller().call(None, request, send);
        reply.await.map(drop)
    }

    /// Continues with the next time. Times during the pause are not caught up.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such schedule, and `Unavailable` if no node answers: call again then.
    pub async fn resume(&self) -> Result<(), ClientError> {
        let request = v1::ResumeScheduleRequest {
            name: self.name.clone(),
            request_id: self.request_id(),
        };
        let send =
            |channel, request| async move { SchedulesClient::new(channel).resume(request).await };
        let reply = self.client.caller().call(None, request, send);
        reply.await.map(drop)
    }

    /// Starts a run now, and returns its id. Each call starts one. If an earlier run is open and the schedule does not
    /// allow overlap, the new one starts after it.
    ///
    /// ```no_run
    /// # use holdfast::{Client, RunError, Workflow};
    /// # const REPORT: Workflow<String, String> = Workflow::new("report");
    /// # async fn demo(client: Client) -> Result<(), RunError> {
    /// let id = client.schedule("daily-report").trigger().await?;
    /// println!("{}", client.run(REPORT, &id).result().await?);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such schedule, and `Unavailable` if no node answers.
    pub async fn trigger(&self) -> Result<String, ClientError> {
        loop {
            let request = v1::TriggerScheduleRequest {
                name: self.name.clone(),
                at_unix_ms: new_request_ms(),
                request_id: new_request_id(),
                must_be_new: true,
            };
            let send = |channel, request| async move {
                SchedulesClient::new(channel).trigger(request).await
            };
            match self.client.caller().call(None, request, send).await {
                // Another process has requested a run in the same millisecond.
                Err(ClientError::IdConflict { .. }) => {}
                reply => return Ok(reply?.run_ids.pop().unwrap_or_default()),
            }
        }
    }

    /// Starts a run for each time from the first to the last moment, at most 1,000, and returns their ids. Times whose
    /// run exists start no other one.
    ///
    /// # Errors
    /// Returns `Refused` if there are too many times or none, `NotFound` if there is no such schedule, and
    /// `Unavailable` if no node answers: call again then.
    pub async fn backfill(
        &self,
        from: SystemTime,
        to: SystemTime,
    ) -> Result<Vec<String>, ClientError> {
        Ok(self.backfill_with_reply(from, to).await?.run_ids)
    }

    /// Does the same as [`backfill`](Schedule::backfill), and returns the reply of the cluster as well: which of the
    /// runs existed before (`existing`), and their statuses. They are not started again, even if they have failed.
    ///
    /// # Errors
    /// Returns the errors of [`backfill`](Schedule::backfill).
    pub async fn backfill_with_reply(
        &self,
        from: SystemTime,
        to: SystemTime,
    ) -> Result<v1::RequestedRunsReply, ClientError> {
        self.request_past_times(from, to, false).await
    }

    /// Returns the runs that [`backfill`](Schedule::backfill) would start, and those of them that exist. Starts
    /// nothing.
    ///
    /// # Errors
    /// Returns the errors of [`backfill`](Schedule::backfill).
    pub async fn preview_backfill(
        &self,
        from: SystemTime,
        to: SystemTime,
    ) -> Result<v1::RequestedRunsReply, ClientError> {
        self.request_past_times(from, to, true).await
    }

    async fn request_past_times(
        &self,
        from: SystemTime,
        to: SystemTime,
        dry_run: bool,
    ) -> Result<v1::RequestedRunsReply, ClientError> {
        let request = v1::BackfillScheduleRequest {
            name: self.name.clone(),
            from_unix_ms: unix_ms(from),
            to_unix_ms: unix_ms(to),
            request_id: self.request_id(),
            dry_run,
        };
        let send =
            |channel, request| async move { SchedulesClient::new(channel).backfill(request).await };
        self.client.caller().call(None, request, send).await
    }

    /// Deletes the schedule. Runs that it has started continue.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such schedule, and `Unavailable` if no node answers: call again then. If the
    /// first call was made nevertheless, the second one returns `NotFound`, unless both have the same
    /// [key](Schedule::under).
    pub async fn delete(&self) -> Result<(), ClientError> {
        let request = v1::DeleteScheduleRequest {
            name: self.name.clone(),
            request_id: self.request_id(),
        };
        let send =
            |channel, request| async move { SchedulesClient::new(channel).delete(request).await };
        let reply = self.client.caller().call(None, request, send);
        reply.await.map(drop)
    }
}

/// The time of a request for a run. No two requests of this process have the same one, because it identifies the run.
fn new_request_ms() -> u64 {
    static LAST: Mutex<u64> = Mutex::new(0);
    let mut last = LAST.lock();
    *last = unix_ms(SystemTime::now()).max(*last + 1);
    *last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_at_the_same_moment_have_different_times() {
        let times = [new_request_ms(), new_request_ms(), new_request_ms()];
        assert!(times.is_sorted_by(|earlier, later| earlier < later));
    }
}
