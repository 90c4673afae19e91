//! Starts runs of schedules for times that a person has chosen: for now, or for a range in the past.

use prost::Message;
use tonic::{Request, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    commands::calls::idempotency::find_cluster_call,
    entry::{ChangeSchedule, ClientCommand, ScheduleChange, ScheduledTime, Timing},
    ids::{Name, RequestId, RunId},
    reply::{Rejected, Reply},
    rows::{Fault, ReadRows, TypedRows},
    time::Timestamp,
    values::{cluster_call::FirstReply, schedule::run_prefix},
    views,
};

use super::{SchedulesApi, invalid, key, name, times, verify_access};
use crate::{
    api::{Call, status},
    partitions::Partition,
};

/// How far the clock of a client may be ahead.
const CLOCK_DIFFERENCE_MAX_MS: u64 = 60_000;

/// What decides which runs a request is for.
struct Origin {
    timing: Timing,
    /// `None` if the call is repeated, and the schedule was deleted since.
    workflow: Option<Name>,
    /// When the same call was made first, if it is repeated.
    first_at: Option<Timestamp>,
}

/// Times for which a person requests runs.
#[derive(Clone)]
struct RequestedTimes {
    schedule: Name,
    times: Vec<ScheduledTime>,
    /// The first and the last moment, as the caller has given them.
    range: Option<(Timestamp, Timestamp)>,
    /// Whether no other request may have the same time.
    must_be_new: bool,
    /// The idempotency key.
    request: Option<RequestId>,
}

impl RequestedTimes {
    fn into_command(self) -> ClientCommand {
        ClientCommand::ChangeSchedule(ChangeSchedule {
            change: ScheduleChange::Request {
                schedule: self.schedule,
                times: self.times,
                range: self.range,
                must_be_new: self.must_be_new,
            },
            request: self.request,
        })
    }
}

impl SchedulesApi {
    pub(super) async fn trigger(
        &self,
        request: Request<v1::TriggerScheduleRequest>,
    ) -> Result<Response<v1::RequestedRunsReply>, Status> {
        let call = Call::new(request);
        let (schedule, request) = (name(&call.message.name)?, key(&call.message.request_id)?);
        let partition = self.partition_of(&schedule)?;
        let now = partition.approximate_now().0;
        let at_ms = match call.message.at_unix_ms {
            0 if request.is_some() => {
                let why = "the time identifies the run, and the idempotency key does not; send the same time with each repeat";
                return Err(status::invalid("at", why));
            }
            0 => now,
            ms if ms <= now.saturating_add(CLOCK_DIFFERENCE_MAX_MS) => ms,
            _ => {
                let why =
                    "this time is in the future; leave it out, or set the clock of this client";
                return Err(status::invalid("at", why));
            }
        };
        let at = Timestamp(at_ms);
        let mut requested = RequestedTimes {
            schedule,
            // A repeated call is recognized whatever the offset is.
            times: vec![ScheduledTime { at, offset_min: 0 }],
            range: None,
            must_be_new: call.message.must_be_new,
            request,
        };
        let origin = self.find_origin(&partition, &requested).await?;
        let time = times(&origin.timing)?.at(at);
        requested.times = vec![time.map_err(|error| invalid(&error))?];
        self.request_runs(&partition, origin, requested, &call)
            .await
    }

    pub(super) async fn backfill(
        &self,
        request: Request<v1::BackfillScheduleRequest>,
    ) -> Result<Response<v1::RequestedRunsReply>, Status> {
        let call = Call::new(request);
        let schedule = name(&call.message.name)?;
        let (from, to) = (call.message.from_unix_ms, call.message.to_unix_ms);
        let partition = self.partition_of(&schedule)?;
        let now = partition.approximate_now().0;
        for (field, time) in [("from", from), ("to", to)] {
            if time > now.saturating_add(CLOCK_DIFFERENCE_MAX_MS) {
                let why = "this time is in the future, and the schedule itself starts those runs";
                return Err(status::invalid(field, why));
            }
        }
        let (from, to) = (Timestamp(from), Timestamp(to));
        let is_dry_run = call.message.dry_run;
        let mut requested = RequestedTimes {
            schedule,
            times: Vec::new(),
            range: Some((from, to)),
            must_be_new: false,
            request: key(&call.message.request_id)?.filter(|_| !is_dry_run),
        };
        let origin = self.find_origin(&partition, &requested).await?;
        // If the key was used for another range before, the state machine refuses it.
        let first_at = origin.first_at.filter(|at| *at >= from);
        let last = to.min(first_at.unwrap_or(Timestamp(now)));
        let times = times(&origin.timing)?.between(from, last);
        requested.times = times.map_err(|error| invalid(&error))?;
        if is_dry_run {
            return self.preview_runs(&partition, &requested).await;
        }
        self.request_runs(&partition, origin, requested, &call)
            .await
    }

    /// What decides which runs are requested. A repeated call gets those of the first one, even if the schedule was
    /// deleted or replaced since.
    async fn find_origin(
        &self,
        partition: &Partition,
        requested: &RequestedTimes,
    ) -> Result<Origin, Status> {
        let name = requested.schedule.clone();
        let command = requested.clone().into_command();
        let read = self.0.read(partition, Freshness::Linear, move |rows| {
            Ok((rows.schedule(&name)?, find_cluster_call(rows, &command)?))
        });
        let ((schedule, first), _) = read.await?;
        let spec = schedule.as_ref().map(|schedule| &schedule.spec);
        let workflow = spec.map(|spec| spec.start.workflow.clone());
        if let Some(schedule) = &schedule {
            verify_access(schedule)?;
        }
        let first_at = first.as_ref().map(|first| first.at);
        let timing = match first.map(|first| first.reply) {
            Some(FirstReply::RunsRequested(timing)) => Some(timing),
            Some(
                FirstReply::Done
                | FirstReply::Deployed { .. }
                | FirstReply::LimitSet { .. }
                | FirstReply::OfNode(_),
            )
            | None => spec.map(|spec| spec.timing.clone()),
        };
        let missing = || status::rejected(&Rejected::NoSuchSchedule(requested.schedule.clone()));
        Ok(Origin {
            timing: timing.ok_or_else(missing)?,
            workflow,
            first_at,
        })
    }

    fn runs_of(&self, requested: &RequestedTimes) -> Vec<RunId> {
        let prefix = run_prefix(requested.schedule.as_str(), self.is_partitioned());
        requested
            .times
            .iter()
            .map(|time| time.run_id(&prefix))
            .collect()
    }

    /// Replies like `request_runs`, and requests nothing.
    async fn preview_runs(
        &self,
        partition: &Partition,
        requested: &RequestedTimes,
    ) -> Result<Response<v1::RequestedRunsReply>, Status> {
        let runs = self.runs_of(requested);
        let run_ids = runs.iter().map(RunId::to_string).collect();
        let read = self.0.read(partition, Freshness::Stale, move |rows| {
            existing_runs(rows, &runs, None)
        });
        let (existing, position) = read.await?;
        Ok(Response::new(v1::RequestedRunsReply {
            position: Some(position),
            run_ids,
            existing,
        }))
    }

    async fn request_runs<M: Message + Clone + 'static>(
        &self,
        partition: &Partition,
        origin: Origin,
        requested: RequestedTimes,
        call: &Call<M>,
    ) -> Result<Response<v1::RequestedRunsReply>, Status> {
        let Origin {
            workflow, first_at, ..
        } = origin;
        let runs = self.runs_of(&requested);
        let run_ids = runs.iter().map(RunId::to_string).collect();
        // The search for the schedule has waited until this replica was up to date.
        let read = self.0.read(partition, Freshness::Stale, move |rows| {
            // If the call is repeated, the runs that it has started are not reported as existing ones.
            existing_runs(rows, &runs, first_at)
        });
        let (existing, _) = read.await?;
        let command = requested.into_command();
        let convert = move |reply, position| {
            match (reply, &workflow) {
                (Reply::Started { created: true, .. }, Some(workflow)) => {
                    partition.run_metrics.count_started(workflow);
                }
                (Reply::Started { .. } | Reply::Done, _) => {}
                _ => return Err(status::unexpected_reply("a request for runs")),
            }
            Ok(v1::RequestedRunsReply {
                position: Some(position),
                run_ids,
                existing,
            })
        };
        self.0.propose(partition, command, call, convert).await
    }
}

/// Those of the runs that exist, with their statuses. If there is a time, the run must have started before it.
fn existing_runs<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[RunId],
    before: Option<Timestamp>,
) -> Result<Vec<v1::ExistingRun>, Fault> {
    let mut existing = Vec::new();
    for id in runs {
        if let Some(run) = views::run(rows, id)?
            && before.is_none_or(|before| run.summary().started < before)
        {
            existing.push(v1::ExistingRun {
                run_id: id.to_string(),
                status: wire::status_to_wire(run.status()).into(),
            });
        }
    }
    Ok(existing)
}
