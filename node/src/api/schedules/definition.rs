//! Creates schedules, and gives them other definitions.

use std::sync::Arc;

use prost::Message;
use tonic::{Request, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::{codes, v1};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    commands::starts::change_schedule::revision,
    entry::{
        ChangeSchedule, NewSchedule, ScheduleChange, ScheduleSpec, ScheduleUpdate, ScheduledTime,
        Timing,
    },
    ids::{Digest, Name},
    rows::TypedRows,
    schedules,
    values::schedule::Schedule,
};

use super::{SchedulesApi, details, invalid, key, name, summary, times, verify_access};
use crate::{
    api::{Call, access::Caller, status},
    partitions::Partition,
    time::schedule_times::{is_same_cron, normalize, time_in, times_of_update, verify_unambiguous},
};

/// How often a call computes an update again, because the schedule has changed since it was read.
const ATTEMPTS_MAX: usize = 5;

type Reply = Result<Response<v1::ScheduleReply>, Status>;

impl SchedulesApi {
    pub(super) async fn create(&self, request: Request<v1::CreateScheduleRequest>) -> Reply {
        let call = Call::new(request);
        if !call.message.or_update {
            return self.try_create(&call).await;
        }
        for _ in 0..ATTEMPTS_MAX {
            let reply = self.try_create(&call).await;
            if !is_outdated(&reply) {
                return reply;
            }
        }
        Err(changes_too_often())
    }

    pub(super) async fn update(&self, request: Request<v1::UpdateScheduleRequest>) -> Reply {
        let call = Call::new(request);
        for _ in 0..ATTEMPTS_MAX {
            let reply = self.try_update(&call).await;
            if !is_outdated(&reply) {
                return reply;
            }
        }
        Err(changes_too_often())
    }

    async fn try_create(&self, call: &Call<v1::CreateScheduleRequest>) -> Reply {
        let mut spec = wire::schedule(call.message.clone()).map_err(status::bad_request)?;
        Caller::current().verify_workflow(spec.start.workflow.as_str())?;
        spec.is_partitioned = self.is_partitioned();
        let name = Name::from_stored(spec.start.run.as_str());
        let partition = self.partition_of(&name)?;
        let existing = self.read_schedule(&partition, name).await?;
        prepare_timing(&mut spec.timing, existing.as_deref())?;
        let is_replaced =
            |existing: &Arc<Schedule>| call.message.or_update && !existing.spec.is_same(&spec);
        let change = if let Some(existing) = existing.filter(is_replaced) {
            verify_access(&existing)?;
            Self::plan_update(&partition, &existing, spec, None)?
        } else {
            self.plan_creation(&partition, spec).await?
        };
        self.define(&partition, change, &call.message.request_id, call)
            .await
    }

    async fn try_update(&self, call: &Call<v1::UpdateScheduleRequest>) -> Reply {
        let given = call.message.schedule.clone().unwrap_or_default();
        let name = name(&given.name)?;
        let changes = wire::schedule_changes_digest(&call.message).map_err(status::bad_request)?;
        let partition = self.partition_of(&name)?;
        let (existing, _) = self.find(&partition, &name, Freshness::Linear).await?;
        let spec = wire::updated_schedule(&existing.spec, &call.message);
        let mut spec = spec.map_err(status::bad_request)?;
        spec.is_partitioned = existing.spec.is_partitioned;
        Caller::current().verify_workflow(spec.start.workflow.as_str())?;
        prepare_timing(&mut spec.timing, Some(&existing))?;
        let change = Self::plan_update(&partition, &existing, spec, Some(changes))?;
        self.define(&partition, change, &given.request_id, call)
            .await
    }

    async fn plan_creation(
        &self,
        partition: &Partition,
        spec: ScheduleSpec,
    ) -> Result<Plan, Status> {
        let now = partition.approximate_now();
        let next = times(&spec.timing)?
            .after(now)
            .map_err(|error| invalid(&error))?;
        let schedule = Schedule::new(spec.clone(), next, now);
        let open_run = self.find_open_run(partition, spec.clone()).await?;
        let change = ScheduleChange::Create(Box::new(NewSchedule {
            spec,
            next,
            open_run,
        }));
        Ok(Plan {
            change,
            schedule,
            next,
        })
    }

    fn plan_update(
        partition: &Partition,
        existing: &Schedule,
        spec: ScheduleSpec,
        changes: Option<Digest>,
    ) -> Result<Plan, Status> {
        let times = times_of_update(existing, &spec, partition.approximate_now());
        let (passed, next) = times.map_err(|error| invalid(&error))?;
        let schedule = Schedule::new(spec.clone(), next, existing.created);
        let revision = revision(existing);
        let update = ScheduleUpdate {
            spec,
            revision,
            passed,
            next,
            changes,
        };
        let change = ScheduleChange::Update(Box::new(update));
        Ok(Plan {
            change,
            schedule,
            next,
        })
    }

    /// Proposes a definition, unless its runs could not start.
    async fn define<M: Message + Clone + 'static>(
        &self,
        partition: &Partition,
        plan: Plan,
        request_id: &str,
        call: &Call<M>,
    ) -> Reply {
        // A run may have the name of the schedule, so the input is checked as that of the next run.
        let first = plan.schedule.start_of(plan.next);
        self.0.verify_start(partition, &first).await?;
        let change = ChangeSchedule {
            change: plan.change,
            request: key(request_id)?,
        };
        let changed = details(&plan.schedule, summary(&plan.schedule, None));
        self.change(partition, change, changed, call).await
    }

    async fn read_schedule(
        &self,
        partition: &Partition,
        name: Name,
    ) -> Result<Option<Arc<Schedule>>, Status> {
        let read = self.0.read(partition, Freshness::Linear, move |rows| {
            rows.schedule(&name)
        });
        Ok(read.await?.0)
    }

    /// The time of the newest open run that a deleted schedule of this name has started. The new one must not overlap it.
    async fn find_open_run(
        &self,
        partition: &Partition,
        schedule: ScheduleSpec,
    ) -> Result<Option<ScheduledTime>, Status> {
        let read = self.0.read(partition, Freshness::Linear, move |rows| {
            schedules::open_runs(rows, &schedule)
        });
        let (runs, _) = read.await?;
        Ok(runs.iter().filter_map(time_in).max())
    }
}

/// A change that gives a schedule a definition.
struct Plan {
    change: ScheduleChange,
    /// A new schedule with this definition.
    schedule: Schedule,
    next: ScheduledTime,
}

/// Checks a timing, and writes it as the existing schedule does if both mean the same. The core compares texts.
fn prepare_timing(timing: &mut Timing, existing: Option<&Schedule>) -> Result<(), Status> {
    normalize(timing).map_err(|error| invalid(&error))?;
    times(timing)?;
    let Timing::Cron { text, .. } = timing else {
        return Ok(());
    };
    let stored = existing.map_or("", |existing| existing.spec.timing.cron());
    if is_same_cron(text, stored) {
        stored.clone_into(text);
        return Ok(());
    }
    verify_unambiguous(text).map_err(|error| invalid(&error))
}

fn is_outdated(reply: &Reply) -> bool {
    let code = reply.as_ref().err().and_then(status::code);
    code == Some(&codes::SCHEDULE_CONFLICT)
}

fn changes_too_often() -> Status {
    status::retry_soon("the schedule has changed again and again during this call; repeat it")
}
