//! `holdfast schedule`: manages schedules, which start runs at certain times.

mod backfill;
mod define;
mod show;

use std::time::SystemTime;

use clap::builder::NonEmptyStringValueParser;
use holdfast::{Client, ClientError, wire};

use self::{
    backfill::{backfill_command, past_time, print_runs, report_existing},
    show::waiting_runs,
};
use crate::{
    commands::listing::Limit,
    output::{self, Failure, shell_operand},
    settings::Globals,
    time,
};

#[derive(clap::Subcommand)]
pub enum Schedule {
    /// Create a schedule
    #[command(
        after_help = "Examples:\n  holdfast schedule create daily --workflow report --cron '0 9 * * MON-FRI' --zone Europe/Berlin\n  holdfast schedule create payroll --workflow pay --every 2w --from '2027-01-08 09:00' --zone Europe/Berlin"
    )]
    Create(define::Create),
    /// Change some options of a schedule
    #[command(
        after_help = "Examples:\n  holdfast schedule update daily --cron '30 8 * * MON-FRI'\n  holdfast schedule update daily --priority 10 --unset serial-key"
    )]
    Update(define::Update),
    /// List schedules with their next time
    #[command(after_help = "Examples:\n  holdfast schedule list\n  holdfast schedule list -o json")]
    List,
    /// List what starts next, including runs that were started for later
    #[command(
        after_help = "Examples:\n  holdfast schedule upcoming\n  holdfast schedule upcoming --limit 10"
    )]
    Upcoming(Limit),
    /// Show a schedule with its next ten times and its last ten runs
    #[command(
        after_help = "Examples:\n  holdfast schedule show daily\n  holdfast schedule show daily -o json"
    )]
    Show(Named),
    /// Pause a schedule; open runs continue
    #[command(
        after_help = "Examples:\n  holdfast schedule pause daily --reason holidays\n  holdfast schedule resume daily"
    )]
    Pause {
        #[command(flatten)]
        schedule: Named,
        /// Reason, which `schedule show` prints
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
    },
    /// Resume a schedule with its next time
    #[command(
        after_help = "Examples:\n  holdfast schedule resume daily\n  holdfast schedule show daily"
    )]
    Resume(Named),
    /// Start a run now
    #[command(
        after_help = "Examples:\n  holdfast schedule trigger daily\n  holdfast schedule show daily"
    )]
    Trigger {
        #[command(flatten)]
        schedule: Named,
        /// Time in the run id, in the time zone of the schedule; calls with the same time start one run
        #[arg(long)]
        at: Option<String>,
    },
    /// Start a run for each time in a range, at most 1,000
    #[command(
        after_help = "Examples:\n  holdfast schedule backfill daily --from 2026-12-01 --to 2026-12-15\n  holdfast schedule backfill sync --from 2026-12-01T08:00Z --to 2026-12-01T12:00Z"
    )]
    Backfill(backfill::Backfill),
    /// Delete a schedule; open runs continue
    #[command(
        alias = "rm",
        after_help = "Examples:\n  holdfast schedule delete daily\n  holdfast schedule list"
    )]
    Delete(Named),
}

#[derive(clap::Args)]
pub struct Named {
    /// Name of the schedule
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: String,
}

impl Schedule {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        let format = globals.output;
        match self {
            Self::Create(create) => create.call(&client, format).await,
            Self::Update(update) => update.call(&client, format).await,
            Self::List => show::list(&client, format).await,
            Self::Upcoming(limit) => show::upcoming(&client, &limit, format).await,
            Self::Show(Named { name }) => {
                let schedule = client.schedule(name).describe().await?;
                show::show(&schedule, format);
                Ok(())
            }
            Self::Pause {
                schedule: Named { name },
                reason,
            } => pause(&client, &name, &reason).await,
            Self::Resume(Named { name }) => {
                client.schedule(&name).resume().await?;
                output::eprint(format!("Resumed schedule {name}"));
                Ok(())
            }
            Self::Trigger {
                schedule: Named { name },
                at,
            } => {
                let at = match at {
                    Some(at) => Some(past_time(
                        "--at",
                        &at,
                        &client.schedule(&name).describe().await?.zone,
                    )?),
                    None => None,
                };
                let reply = trigger(&client, &name, at).await?;
                let (runs, existing) = (reply.run_ids, reply.existing);
                print_runs(&client.schedule(name), &runs, &existing, format).await;
                report_existing(&existing)
            }
            Self::Backfill(backfill) => backfill.call(&client, format).await,
            Self::Delete(Named { name }) => {
                let schedule = client.schedule(name);
                let description = schedule.describe().await?;
                schedule.delete().await?;
                output::eprint(describe_deletion(&description));
                Ok(())
            }
        }
    }
}

/// Starts a run for this time. By default it is the current one, which no other run may have.
async fn trigger(
    client: &Client,
    name: &str,
    typed: Option<SystemTime>,
) -> Result<wire::RequestedRunsReply, Failure> {
    loop {
        let at_unix_ms = time::to_unix_ms(typed.unwrap_or_else(SystemTime::now));
        let request = wire::TriggerScheduleRequest {
            name: name.to_owned(),
            at_unix_ms,
            request_id: Client::request_id(),
            must_be_new: typed.is_none(),
        };
        match client.trigger_schedule(request).await {
            Ok(reply) => return Ok(reply),
            Err(error) if typed.is_some() => return Err(error.into()),
            // Another process has requested a run in the same millisecond.
            Err(ClientError::IdConflict { .. }) => {}
            Err(error) => {
                let at = time::rfc3339(at_unix_ms).unwrap_or_default();
                let failure = Failure::from(error);
                return Err(
                    failure.with_repeat_option("starting a second run", format!("--at {at}"))
                );
            }
        }
    }
}

async fn pause(client: &Client, name: &str, reason: &str) -> Result<(), Failure> {
    let schedule = client.schedule(name);
    let before = schedule.describe().await?;
    schedule.pause(reason).await?;
    output::eprint(format!(
        "Paused schedule {name}. Resume it with: holdfast schedule resume {}",
        shell_operand(name)
    ));
    if before.waiting > 0
        && let Ok(after) = schedule.describe().await
    {
        left_out(&before, &after).iter().for_each(output::eprint);
    }
    Ok(())
}

/// Names the runs that waited for an earlier one when the schedule was paused.
fn left_out(before: &wire::ScheduleInfo, after: &wire::ScheduleInfo) -> Vec<String> {
    let recent = after.recent.iter();
    let new = recent.filter(|past| !before.recent.contains(past));
    let left_out = new.filter(|past| past.outcome() == wire::TimeOutcome::Paused);
    let lines = left_out.map(|past| {
        let (run, time) = (&past.run_id, past.time.clone().unwrap_or_default());
        let backfill = backfill_command(&after.name, &time, &time);
        format!("{run} waited for an earlier run, and will not start. To start it: {backfill}")
    });
    lines.collect()
}

/// Names the runs that are lost with a schedule. A backfill may have requested hundreds.
fn describe_deletion(schedule: &wire::ScheduleInfo) -> String {
    let name = &schedule.name;
    if schedule.waiting == 0 {
        return format!("Deleted schedule {name}");
    }
    let waiting = waiting_runs(schedule);
    format!("Deleted schedule {name}, with {waiting} that had not started")
}

#[cfg(test)]
mod tests {
    use std::slice;

    use super::*;

    #[test]
    fn a_deleted_schedule_says_how_many_runs_will_not_start() {
        let deletion = |waiting| {
            describe_deletion(&wire::ScheduleInfo {
                name: "daily".to_owned(),
                waiting,
                ..Default::default()
            })
        };
        assert_eq!(deletion(0), "Deleted schedule daily");
        let lost = "Deleted schedule daily, with 57 runs that had not started";
        assert_eq!(deletion(57), lost);
    }

    #[test]
    fn a_pause_names_the_runs_that_it_leaves_out() {
        let past = |time: &str, outcome: wire::TimeOutcome| wire::PastTime {
            run_id: format!("daily/{time}"),
            time: Some(scheduled(time)),
            outcome: outcome.into(),
            ..Default::default()
        };
        let schedule = |recent: &[wire::PastTime]| wire::ScheduleInfo {
            name: "daily".to_owned(),
            recent: recent.to_vec(),
            ..Default::default()
        };
        let [old, started, new] = [
            past("1", wire::TimeOutcome::Paused),
            past("2", wire::TimeOutcome::Started),
            past("3", wire::TimeOutcome::Paused),
        ];
        let before = schedule(slice::from_ref(&old));
        let lines = left_out(&before, &schedule(&[new, started, old]));
        let [line] = lines.as_slice() else {
            panic!("{lines:?}")
        };
        assert!(line.starts_with("daily/3 waited for an earlier run"));
        assert!(line.ends_with("backfill --from 3 --to 3 daily"), "{line}");
    }

    pub(super) fn scheduled(local: &str) -> wire::ScheduledTime {
        wire::ScheduledTime {
            local: local.to_owned(),
            ..Default::default()
        }
    }
}
