//! Implements the `Schedules` service, which creates, shows and changes schedules and starts runs of them by hand.

mod definition;
mod list;
mod requested_runs;
pub(super) mod routes;
mod upcoming;

use std::sync::Arc;

use prost::Message;
use tonic::{Code, Request, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    entry::{ChangeSchedule, ClientCommand, ScheduleChange, ScheduledTime, Timing},
    ids::{Name, RequestId, RunId},
    reply::{Rejected, Reply},
    rows::{Fault, ReadRows, TypedRows},
    values::schedule::{Schedule, ScheduleState, TimeOutcome},
    views,
};

use super::{Api, Call, access::Caller, freshness, requested_freshness, status};
use crate::{
    partitions::Partition,
    time::schedule_times::{BadTiming, Overdue, ScheduleTimes, last_missed},
};

/// The next times in a reply about one schedule.
const NEXT_TIMES: usize = 10;

pub struct SchedulesApi(pub Arc<Api>);

grpc_service! {
    schedules_server::Schedules for SchedulesApi {
        create(v1::CreateScheduleRequest) -> v1::ScheduleReply;
        update(v1::UpdateScheduleRequest) -> v1::ScheduleReply;
        list(v1::ListSchedulesRequest) -> v1::ListSchedulesReply;
        list_upcoming(v1::ListUpcomingRequest) -> v1::ListUpcomingReply;
        get(v1::GetScheduleRequest) -> v1::ScheduleReply;
        pause(v1::PauseScheduleRequest) -> v1::ScheduleReply;
        resume(v1::ResumeScheduleRequest) -> v1::ScheduleReply;
        trigger(v1::TriggerScheduleRequest) -> v1::RequestedRunsReply;
        backfill(v1::BackfillScheduleRequest) -> v1::RequestedRunsReply;
        delete(v1::DeleteScheduleRequest) -> v1::DeleteScheduleReply;
    }
}

impl SchedulesApi {
    async fn get(
        &self,
        request: Request<v1::GetScheduleRequest>,
    ) -> Result<Response<v1::ScheduleReply>, Status> {
        let freshness = requested_freshness(&request);
        let name = name(&request.get_ref().name)?;
        let partition = self.partition_of(&name)?;
        let reply = self.describe(&partition, name, freshness).await?;
        Ok(Response::new(reply))
    }

    async fn pause(
        &self,
        request: Request<v1::PauseScheduleRequest>,
    ) -> Result<Response<v1::ScheduleReply>, Status> {
        let call = Call::new(request);
        let schedule = name(&call.message.name)?;
        let partition = self.partition_of(&schedule)?;
        let reason = call.message.reason.clone();
        let paused = v1::ScheduleInfo {
            name: schedule.to_string(),
            paused: true,
            pause_reason: reason.clone(),
            ..Default::default()
        };
        let change = ChangeSchedule {
            change: ScheduleChange::Pause { schedule, reason },
            request: key(&call.message.request_id)?,
        };
        self.find_for(&partition, &change).await?;
        self.change(&partition, change, paused, &call).await
    }

    async fn resume(
        &self,
        request: Request<v1::ResumeScheduleRequest>,
    ) -> Result<Response<v1::ScheduleReply>, Status> {
        let call = Call::new(request);
        let (name, request) = (name(&call.message.name)?, key(&call.message.request_id)?);
        let partition = self.partition_of(&name)?;
        let now = partition.approximate_now();
        let resume = |next| ChangeSchedule {
            change: ScheduleChange::Resume {
                schedule: name.clone(),
                next,
            },
            request: request.clone(),
        };
        // A repeated call is recognized whatever the next time is.
        let mut next = ScheduledTime {
            at: now,
            offset_min: 0,
        };
        if let Some(schedule) = self.find_for(&partition, &resume(next)).await? {
            let after = times(&schedule.spec.timing)?.after(now);
            next = after.map_err(|error| invalid(&error))?;
        }
        let resumed = v1::ScheduleInfo {
            name: name.to_string(),
            ..Default::default()
        };
        self.change(&partition, resume(next), resumed, &call).await
    }

    async fn delete(
        &self,
        request: Request<v1::DeleteScheduleRequest>,
    ) -> Result<Response<v1::DeleteScheduleReply>, Status> {
        let call = Call::new(request);
        let name = name(&call.message.name)?;
        let partition = self.partition_of(&name)?;
        let change = ChangeSchedule {
            change: ScheduleChange::Delete(name),
            request: key(&call.message.request_id)?,
        };
        self.find_for(&partition, &change).await?;
        let command = ClientCommand::ChangeSchedule(change);
        let convert = |reply, position| match reply {
            Reply::Done => Ok(v1::DeleteScheduleReply {
                position: Some(position),
            }),
            _ => Err(status::unexpected_reply("the deletion of a schedule")),
        };
        self.0.propose(&partition, command, &call, convert).await
    }

    /// The partition of a schedule, which is also that of its runs.
    fn partition_of(&self, schedule: &Name) -> Result<Arc<Partition>, Status> {
        self.0.partition_of(&RunId::from_stored(schedule.as_str()))
    }

    fn is_partitioned(&self) -> bool {
        self.0.partitions.all().len() > 1
    }

    /// Returns the schedule if it exists and the caller's API key is meant for its workflow.
    async fn find(
        &self,
        partition: &Partition,
        name: &Name,
        freshness: Freshness,
    ) -> Result<(Arc<Schedule>, v1::Position), Status> {
        let wanted = name.clone();
        let read = self
            .0
            .read(partition, freshness, move |rows| rows.schedule(&wanted));
        let (schedule, position) = read.await?;
        let missing = || status::rejected(&Rejected::NoSuchSchedule(name.clone()));
        let schedule = schedule.ok_or_else(missing)?;
        verify_access(&schedule)?;
        Ok((schedule, position))
    }

    /// Returns the schedule that a change is about. `None` if it was deleted after the same call had changed it. The
    /// repeat of such a call succeeds.
    async fn find_for(
        &self,
        partition: &Partition,
        change: &ChangeSchedule,
    ) -> Result<Option<Arc<Schedule>>, Status> {
        let name = Name::from_stored(change.change.schedule());
        let missing = match self.find(partition, &name, Freshness::Linear).await {
            Ok((schedule, _)) => return Ok(Some(schedule)),
            Err(error) if error.code() == Code::NotFound => error,
            Err(error) => return Err(error),
        };
        let command = ClientCommand::ChangeSchedule(change.clone());
        match self.0.first_call(partition, &command).await? {
            Some(_) => Ok(None),
            None => Err(missing),
        }
    }

    async fn describe(
        &self,
        partition: &Partition,
        name: Name,
        freshness: Freshness,
    ) -> Result<v1::ScheduleReply, Status> {
        let (schedule, position) = self.find(partition, &name, freshness).await?;
        let (found, now) = (Arc::clone(&schedule), partition.approximate_now());
        let read = self.0.read(partition, Freshness::Stale, move |rows| {
            let mut info = with_last_run(rows, &found, Overdue::find(rows, &found, now)?)?;
            add_statuses(rows, &mut info.recent)?;
            Ok(info)
        });
        let (info, _) = read.await?;
        Ok(v1::ScheduleReply {
            position: Some(position),
            schedule: Some(details(&schedule, info)),
        })
    }

    /// Proposes a change, and replies with the schedule after it. If the change was made before, and the schedule was
    /// deleted since, the reply is `changed`: what the call itself says about the schedule.
    async fn change<M: Message + Clone + 'static>(
        &self,
        partition: &Partition,
        change: ChangeSchedule,
        changed: v1::ScheduleInfo,
        call: &Call<M>,
    ) -> Result<Response<v1::ScheduleReply>, Status> {
        let name = Name::from_stored(change.change.schedule());
        let convert = |reply, position| match reply {
            Reply::Done => Ok(v1::ScheduleReply {
                position: Some(position),
                schedule: None,
            }),
            _ => Err(status::unexpected_reply("a change of a schedule")),
        };
        let command = ClientCommand::ChangeSchedule(change);
        let proposed = self.0.propose(partition, command, call, convert);
        let response = proposed.await?;
        if response.get_ref().schedule.is_some() {
            return Ok(response); // the leader has answered the whole call
        }
        let position = response.get_ref().position;
        let freshness = freshness(partition.number, false, position);
        match self.describe(partition, name, freshness).await {
            Ok(reply) => Ok(Response::new(reply)),
            Err(error) if error.code() == Code::NotFound => Ok(Response::new(v1::ScheduleReply {
                position,
                schedule: Some(changed),
            })),
            Err(error) => Err(error),
        }
    }
}

/// Refuses a schedule of a workflow that the caller's API key is not meant for.
fn verify_access(schedule: &Schedule) -> Result<(), Status> {
    let what = format_args!("schedule {}", schedule.name());
    Caller::current().verify_workflow_of(what, &schedule.spec.start.workflow)
}

fn name(text: &str) -> Result<Name, Status> {
    wire::name("name", text).map_err(status::bad_request)
}

/// The idempotency key of a call, if it has one.
fn key(text: &str) -> Result<Option<RequestId>, Status> {
    wire::optional_request_id(text).map_err(status::bad_request)
}

fn times(timing: &Timing) -> Result<ScheduleTimes, Status> {
    ScheduleTimes::new(timing).map_err(|error| invalid(&error))
}

fn invalid(error: &BadTiming) -> Status {
    status::invalid(error.field, &error.problem)
}

/// A schedule with the input of its runs and its next times.
fn details(schedule: &Schedule, mut info: v1::ScheduleInfo) -> v1::ScheduleInfo {
    info.input = schedule.spec.start.input.clone();
    let caller = Caller::current().for_workflow(schedule.spec.start.workflow.as_str());
    caller.hide(&mut info.input);
    if let ScheduleState::Active(next) = schedule.state
        && let Ok(times) = ScheduleTimes::new(&schedule.spec.timing)
    {
        let later = times.next(next.at, NEXT_TIMES - 1);
        info.next.extend(later.iter().map(time_to_wire));
    }
    info
}

/// A schedule in a list, without the input of its runs.
fn with_last_run<R: ReadRows + ?Sized>(
    rows: &R,
    schedule: &Schedule,
    overdue: Option<Overdue>,
) -> Result<v1::ScheduleInfo, Fault> {
    let newest = schedule
        .newest
        .map(|newest| views::run(rows, &schedule.run_id(newest.time)));
    // The schedule may have had another workflow then, which is not for everybody who sees it now.
    let run = newest.transpose()?.flatten();
    let run = run.filter(|run| *run.workflow() == schedule.spec.start.workflow);
    Ok(v1::ScheduleInfo {
        last_run: run.map(|run| wire::describe::summary(&run.summary())),
        ..summary(schedule, overdue)
    })
}

fn add_statuses<R: ReadRows + ?Sized>(rows: &R, times: &mut [v1::PastTime]) -> Result<(), Fault> {
    for past in times {
        if past.outcome() == v1::TimeOutcome::Started
            && let Some(run) = views::run(rows, &RunId::from_stored(&past.run_id))?
        {
            past.set_run_status(wire::status_to_wire(run.status()));
        }
    }
    Ok(())
}

/// What the row of a schedule says, without the input of its runs.
fn summary(schedule: &Schedule, overdue: Option<Overdue>) -> v1::ScheduleInfo {
    let spec = &schedule.spec;
    let (next, pause_reason) = match &schedule.state {
        ScheduleState::Active(next) => (vec![time_to_wire(next)], None),
        ScheduleState::Paused(reason) => (Vec::new(), Some(reason.clone())),
    };
    let attributes = spec.start.attributes.iter();
    let recent = schedule.history.iter().rev().map(|past| v1::PastTime {
        time: Some(time_to_wire(&past.time)),
        run_id: schedule.run_id(past.time).to_string(),
        outcome: outcome_to_wire(past.outcome).into(),
        last_missed: last_missed(&spec.timing, past).as_ref().map(time_to_wire),
        superseded: past.outcome == TimeOutcome::Superseded,
        run_status: v1::RunStatus::Unspecified.into(),
    });
    let waiting = schedule.waiting.len() + schedule.requested.len();
    v1::ScheduleInfo {
        name: schedule.name().to_string(),
        workflow: spec.start.workflow.to_string(),
        input: bytes::Bytes::new(),
        timeout_ms: spec.start.timeout.map_or(0, |timeout| timeout.0),
        attributes: attributes
            .map(|(name, value)| wire::attribute_to_wire((name, value)))
            .collect(),
        input_is_template: spec.input_is_template,
        cron: spec.timing.cron().to_owned(),
        zone: spec.timing.zone().to_owned(),
        every_ms: spec.timing.interval().0,
        from: spec.timing.first_time().to_owned(),
        overlap: wire::overlap_to_wire(spec.overlap).into(),
        catch_up_ms: spec.catch_up.0,
        jitter_ms: spec.jitter.0,
        created_unix_ms: schedule.created.0,
        paused: pause_reason.is_some(),
        pause_reason: pause_reason.unwrap_or_default(),
        next,
        waiting: u32::try_from(waiting).unwrap_or(u32::MAX),
        recent: recent.collect(),
        last_run: None,
        serial_key: wire::describe::serial_key(&spec.start.order),
        priority: spec.start.order.priority.0,
        tenant: wire::describe::tenant(&spec.start.order),
        overdue_since_unix_ms: overdue.as_ref().map_or(0, |overdue| overdue.since.0),
        blocking_run_id: overdue
            .and_then(|overdue| overdue.blocking_run)
            .map_or_default(|run| run.to_string()),
    }
}

fn time_to_wire(time: &ScheduledTime) -> v1::ScheduledTime {
    v1::ScheduledTime {
        unix_ms: time.at.0,
        local: time.to_string(),
    }
}

fn outcome_to_wire(outcome: TimeOutcome) -> v1::TimeOutcome {
    match outcome {
        TimeOutcome::Started => v1::TimeOutcome::Started,
        TimeOutcome::Overlapped => v1::TimeOutcome::Overlapped,
        // Released clients would show an outcome that they do not know as started.
        TimeOutcome::Missed | TimeOutcome::Superseded => v1::TimeOutcome::Missed,
        TimeOutcome::Paused => v1::TimeOutcome::Paused,
        TimeOutcome::Refused => v1::TimeOutcome::Refused,
    }
}
