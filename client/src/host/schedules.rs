//! The calls of a guest's client that create, read and change schedules.

use std::collections::BTreeMap;

use holdfast_proto::resources::schedules as resource;
use serde::Deserialize;

use super::{
    error::{Answer, answer, answer_list},
    values::{Ms, Payload, With},
};
use crate::{Attribute, Client, NewSchedule, Overlap};

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Call {
    /// Creates the schedule, or replaces the settings of the one that exists.
    Set(Box<Settings>),
    Describe,
    Pause(String),
    Resume,
    Trigger,
    Backfill(Ms, Ms),
    Delete,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    workflow: String,
    input: Payload,
    input_is_template: bool,
    cron: Option<String>,
    every_ms: Option<Ms>,
    starting: Option<String>,
    zone: String,
    overlap: Overlap,
    catch_up_ms: Option<Ms>,
    jitter_ms: Option<Ms>,
    timeout_ms: Option<Ms>,
    attributes: BTreeMap<String, Attribute>,
    serial_key: Option<String>,
    priority: Option<i32>,
}

impl Call {
    pub(super) async fn perform(self, client: &Client, name: &str) -> Answer {
        let schedule = client.schedule(name);
        match self {
            Self::Set(settings) => answer(settings.create(client, name).await?.name()),
            Self::Describe => answer(resource::Schedule::from(schedule.describe().await?)),
            Self::Pause(reason) => answer(schedule.pause(&reason).await?),
            Self::Resume => answer(schedule.resume().await?),
            Self::Trigger => answer(schedule.trigger().await?),
            Self::Backfill(from, to) => answer(schedule.backfill(from.into(), to.into()).await?),
            Self::Delete => answer(schedule.delete().await?),
        }
    }
}

pub(super) async fn list(client: &Client) -> Answer {
    answer_list::<_, resource::Schedule>(client.schedules().await?)
}

impl Settings {
    fn create(self, client: &Client, name: &str) -> NewSchedule {
        let new = client.create_schedule_text(&self.workflow, name, self.input.text());
        new.or_update()
            .zone(self.zone)
            .overlap(self.overlap)
            .with_if(self.input_is_template, NewSchedule::input_is_template)
            .with(self.cron, |new, cron| new.cron(cron, ""))
            .with(self.starting, |new, from| new.starting(from, ""))
            .with_ms(self.every_ms, NewSchedule::every)
            .with_ms(self.catch_up_ms, NewSchedule::catch_up)
            .with_ms(self.jitter_ms, NewSchedule::jitter)
            .with_ms(self.timeout_ms, NewSchedule::timeout)
            .with(self.serial_key, NewSchedule::serial_key)
            .with(self.priority, NewSchedule::priority)
            .with_each(self.attributes, |new, (name, value)| {
                new.attribute(&name, value)
            })
    }
}
