//! `holdfast schedule backfill`: starts a run for each time in a range, and reports the runs that existed before.

use std::time::SystemTime;

use holdfast::{Client, Status, wire};
use holdfast_proto::resources::schedules::ExistingRun;
use serde_json::json;

use super::Named;
use crate::{
    json,
    output::{self, Exit, Failure, Format, shell_operand},
    parse, terminal, words,
};

#[derive(clap::Args)]
pub struct Backfill {
    #[command(flatten)]
    schedule: Named,
    /// First time, e.g. 2026-12-01T09:00; without an offset, in the time zone of the schedule
    #[arg(long)]
    from: String,
    /// Last time, which is included; a date stands for its beginning
    #[arg(long)]
    to: String,
    /// List the runs without starting them
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

impl Backfill {
    pub async fn call(self, client: &Client, format: Format) -> Result<(), Failure> {
        let schedule = client.schedule(self.schedule.name);
        let zone = schedule.describe().await?.zone;
        let from = past_time("--from", &self.from, &zone)?;
        let to = past_time("--to", &self.to, &zone)?;
        let planned = schedule.preview_backfill(from, to).await?;
        output::eprint(describe_backfill(&planned));
        if self.dry_run {
            print_ids(&planned.run_ids, &planned.existing, format);
            return Ok(());
        }
        let count = planned.run_ids.len() - planned.existing.len();
        let is_confirmed = self.yes || count <= 1;
        if !is_confirmed && !terminal::confirm_runs("start", count, "--dry-run")? {
            print_ids(&[], &[], format);
            return Ok(());
        }
        let reply = schedule.backfill_with_reply(from, to).await?;
        let existing = reply.existing;
        print_runs(&schedule, &reply.run_ids, &existing, format).await;
        report_existing(&existing)
    }
}

/// A time on the clock of the schedule, so that the same command starts the same runs on each machine.
pub(super) fn past_time(option: &str, typed: &str, zone: &str) -> Result<SystemTime, Failure> {
    let zone = if zone.is_empty() { "UTC" } else { zone }; // an interval without a first time has none
    let time = parse::past_time_in(typed, zone);
    time.map_err(|why| Failure::usage(format!("{option}: {why}")))
}

/// Writes a line such as `backfill: 2 runs, from daily/2026-12-01T09:00:00+01:00 to daily/2026-12-02T09:00:00+01:00`.
fn describe_backfill(planned: &wire::RequestedRunsReply) -> String {
    let runs = words::count(planned.run_ids.len(), "run");
    let mut line = match planned.run_ids.as_slice() {
        [first, .., last] => format!("backfill: {runs}, from {first} to {last}"),
        [only] => format!("backfill: {runs}, {only}"),
        [] => format!("backfill: {runs}"),
    };
    if !planned.existing.is_empty() {
        let existing = words::count(planned.existing.len(), "existing run");
        line = format!("{line}, including {existing}");
    }
    line
}

/// Prints the ids of requested runs, and says if there are some that have not started yet.
pub(crate) async fn print_runs(
    schedule: &holdfast::Schedule,
    runs: &[String],
    existing: &[wire::ExistingRun],
    format: Format,
) {
    print_ids(runs, existing, format);
    if let Ok(schedule) = schedule.describe().await {
        let waiting = count_waiting(runs.len(), existing.len(), schedule.waiting);
        if waiting > 0 {
            let waiting = words::count(waiting, "run");
            output::eprint(format!("Waiting for the end of an earlier run: {waiting}"));
        }
    }
}

/// How many requested runs have to wait. The times of existing runs are in the queue of the schedule for a moment, too.
fn count_waiting(requested: usize, existing: usize, in_queue: u32) -> usize {
    let in_queue = usize::try_from(in_queue).unwrap_or(usize::MAX);
    in_queue.min(requested.saturating_sub(existing))
}

fn print_ids(runs: &[String], existing: &[wire::ExistingRun], format: Format) {
    match format {
        Format::Table | Format::Id => runs.iter().for_each(output::print),
        Format::Json | Format::Jsonl => {
            let existing = existing.iter().map(json::resource::<ExistingRun, _>);
            let value = json!({ "runs": runs, "existing": existing.collect::<Vec<_>>() });
            output::print_item(format, "", &value);
        }
    }
}

/// Says how many runs existed before. It is an error if some of them have not completed, because they must not look like runs
/// that were just started.
pub(super) fn report_existing(existing: &[wire::ExistingRun]) -> Result<(), Failure> {
    if existing.is_empty() {
        return Ok(());
    }
    output::eprint(format!(
        "Not started again: {}",
        words::count(existing.len(), "existing run")
    ));
    let status = |run: &wire::ExistingRun| Status::of(run.status());
    let mut ended = existing.iter().filter(|run| status(run).is_final());
    let Some(first) = ended.find(|run| status(run) != Status::Completed) else {
        return Ok(());
    };
    let exit = Exit::from_status(status(first));
    let (id, status) = (&first.run_id, words::status(status(first)));
    let operand = shell_operand(id);
    let message = format!(
        "run {id} was not started again: {status}; to start it again: holdfast run restart {operand}"
    );
    Err(Failure::new(exit, message))
}

pub fn backfill_command(
    name: &str,
    from: &wire::ScheduledTime,
    to: &wire::ScheduledTime,
) -> String {
    let (name, from, to) = (shell_operand(name), &from.local, &to.local);
    format!("holdfast schedule backfill --from {from} --to {to} {name}")
}

#[cfg(test)]
mod tests {
    use std::slice;

    use super::*;

    #[test]
    fn a_backfill_is_described_by_its_number_of_runs_and_their_times() {
        let planned = |times: &[&str], existing: usize| {
            let runs = times.iter().map(|time| format!("daily/{time}"));
            describe_backfill(&wire::RequestedRunsReply {
                run_ids: runs.collect(),
                existing: vec![wire::ExistingRun::default(); existing],
                ..Default::default()
            })
        };
        assert_eq!(planned(&["1"], 0), "backfill: 1 run, daily/1");
        assert_eq!(
            planned(&["1", "2", "3"], 1),
            "backfill: 3 runs, from daily/1 to daily/3, including 1 existing run"
        );
    }

    #[test]
    fn runs_that_exist_do_not_count_as_waiting() {
        assert_eq!(count_waiting(6, 6, 5), 0);
        assert_eq!(count_waiting(3, 1, 2), 2);
        assert_eq!(count_waiting(1, 0, 0), 0);
    }

    #[test]
    fn a_requested_run_that_has_failed_before_is_an_error() {
        let run = |id: &str, status: wire::RunStatus| wire::ExistingRun {
            run_id: id.to_owned(),
            status: status.into(),
        };
        let completed = run("daily/1", wire::RunStatus::Completed);
        assert!(report_existing(slice::from_ref(&completed)).is_ok());
        let failed = run("daily/2", wire::RunStatus::Failed);
        let failure = report_existing(&[completed, failed]).unwrap_err();
        assert_eq!(failure.exit, Exit::RunFailed);
        let advice = "failed; to start it again: holdfast run restart daily/2";
        assert!(failure.message.ends_with(advice), "{}", failure.message);
    }
}
