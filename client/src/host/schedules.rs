//! The calls of a guest's client that create, read and change schedules.

use std::collections::BTreeMap;

use holdfast_proto::{codes, resources::schedules as resource};
use serde::Deserialize;

use super::{
    error::{Answer, answer, answer_list},
    values::{Ms, Payload, With},
};
use crate::{Attribute, Client, ClientError, NewSchedule, Overlap, Schedule, notice};

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = ScheduleCall))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Call {
    /// Creates the schedule, or replaces the settings of the one that exists.
    Set(Box<Settings>),
    /// Changes only these settings, and gives those in `unset` their defaults.
    Update {
        settings: Box<Settings>,
        unset: Vec<String>,
    },
    Describe {},
    Pause {
        reason: String,
    },
    Resume {},
    Trigger {},
    Backfill {
        from_ms: Ms,
        to_ms: Ms,
    },
    PreviewBackfill {
        from_ms: Ms,
        to_ms: Ms,
    },
    Delete {},
}

#[derive(Clone, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = ScheduleSettings))]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    workflow: Option<String>,
    input: Option<Payload>,
    #[serde(default)]
    input_is_template: bool,
    cron: Option<String>,
    every_ms: Option<Ms>,
    starting: Option<String>,
    zone: Option<String>,
    overlap: Option<Overlap>,
    catch_up_ms: Option<Ms>,
    jitter_ms: Option<Ms>,
    timeout_ms: Option<Ms>,
    #[serde(default)]
    attributes: BTreeMap<String, Attribute>,
    serial_key: Option<String>,
    priority: Option<i32>,
    #[serde(default, deserialize_with = "holdfast_proto::json::optional_id")]
    tenant: Option<String>,
}

impl Call {
    pub(super) async fn perform(self, client: &Client, schedule: Schedule) -> Answer {
        match self {
            Self::Set(settings) => set(client, schedule.name(), *settings).await,
            Self::Update { settings, unset } => {
                let update = schedule
                    .update()
                    .with_each(unset, |update, field| update.unset(&field));
                let (_, updated) = settings.apply(update).send().await?;
                answer(resource::Schedule::from(updated))
            }
            Self::Describe {} => answer(resource::Schedule::from(schedule.describe().await?)),
            Self::Pause { reason } => answer(schedule.pause(&reason).await?),
            Self::Resume {} => answer(schedule.resume().await?),
            Self::Trigger {} => answer(schedule.trigger().await?),
            Self::Backfill { from_ms, to_ms } => {
                answer(schedule.backfill(from_ms.into(), to_ms.into()).await?)
            }
            Self::PreviewBackfill { from_ms, to_ms } => {
                let preview = schedule.preview_backfill(from_ms.into(), to_ms.into());
                answer(resource::RequestedRuns::from(preview.await?))
            }
            Self::Delete {} => answer(schedule.delete().await?),
        }
    }
}

/// A program that sets its schedule at each start reverts what an operator has changed, so it says when it replaces one.
async fn set(client: &Client, name: &str, settings: Settings) -> Answer {
    let new = |settings: Settings| settings.apply(client.create_schedule_text("", name, "null"));
    match new(settings.clone()).await {
        Err(ClientError::Refused { code, .. }) if code == codes::SCHEDULE_CONFLICT.id => {
            let replaced = new(settings).or_update().await?;
            notice::warning(&format!(
                "schedule {name} had another definition, which this program has replaced"
            ));
            answer(replaced.name())
        }
        created => answer(created?.name()),
    }
}

pub(super) async fn list(client: &Client) -> Answer {
    answer_list::<_, resource::Schedule>(client.schedules().await?)
}

impl Settings {
    fn apply(self, new: NewSchedule) -> NewSchedule {
        new.with(self.workflow.as_deref(), NewSchedule::workflow)
            .with(
                self.input.as_ref().map(Payload::text),
                NewSchedule::input_text,
            )
            .with(self.zone, NewSchedule::zone)
            .with(self.overlap, NewSchedule::overlap)
            .with_if(self.input_is_template, NewSchedule::input_is_template)
            .with(self.cron, |new, cron| new.cron(cron, ""))
            .with(self.starting, |new, from| new.starting(from, ""))
            .with_ms(self.every_ms, NewSchedule::every)
            .with_ms(self.catch_up_ms, NewSchedule::catch_up)
            .with_ms(self.jitter_ms, NewSchedule::jitter)
            .with_ms(self.timeout_ms, NewSchedule::timeout)
            .with(self.serial_key, NewSchedule::serial_key)
            .with(self.priority, NewSchedule::priority)
            .with(self.tenant, NewSchedule::tenant)
            .with_each(self.attributes, |new, (name, value)| {
                new.attribute(&name, value)
            })
    }
}
