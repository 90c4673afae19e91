//! Lists and shows schedules with their rules, next times and last runs, and lists what starts next.

use holdfast::{Client, Status, wire};
use holdfast_proto::resources::schedules::{Schedule, UpcomingStart};

use super::backfill::backfill_command;
use crate::{
    commands::listing::Limit,
    json,
    output::{self, Failure, Format, escaped},
    terminal::{self, Mark},
    time, words,
};

pub(crate) async fn list(client: &Client, format: Format) -> Result<(), Failure> {
    let schedules = client.schedules().await?;
    let header = [
        "SCHEDULE",
        "WORKFLOW",
        "TIMES",
        "NEXT TIME",
        "WAITING",
        "STATUS",
        "LAST RUN",
    ];
    output::print_resources::<Schedule, _>(format, &header, &schedules, cells);
    Ok(())
}

fn cells(schedule: &wire::ScheduleInfo) -> Vec<String> {
    let next = schedule.next.first();
    vec![
        schedule.name.clone(),
        schedule.workflow.clone(),
        times(schedule),
        next.map_or_else(|| "-".to_owned(), |time| time.local.clone()),
        schedule.waiting.to_string(),
        status(schedule),
        last_run(schedule),
    ]
}

fn last_run(schedule: &wire::ScheduleInfo) -> String {
    match &schedule.last_run {
        Some(run) if run.retrying => terminal::marked(Mark::NeedsAttention, "retrying"),
        Some(run) => terminal::status(Status::of(run.status())),
        None => "-".to_owned(),
    }
}

pub(crate) async fn upcoming(
    client: &Client,
    limit: &Limit,
    format: Format,
) -> Result<(), Failure> {
    let (mut starts, mut page_token) = (Vec::new(), String::new());
    loop {
        let page_size = limit.page_size();
        let request = wire::ListUpcomingRequest {
            page_size,
            page_token,
        };
        let page = client.list_upcoming(request).await?;
        starts.extend(page.starts);
        page_token = page.next_page_token;
        if page_token.is_empty() || limit.is_exceeded_by(starts.len()) {
            break;
        }
    }
    let has_more = limit.truncate(&mut starts);
    let header = ["RUN", "WORKFLOW", "STARTS", "REPEATS"];
    output::print_resources::<UpcomingStart, _>(format, &header, &starts, |start| {
        vec![
            start.run_id.clone(),
            start.workflow.clone(),
            time::date(start.at_unix_ms),
            start.schedule.as_ref().map_or("-".to_owned(), times),
        ]
    });
    if has_more {
        limit.report_more();
    }
    Ok(())
}

/// `0 9 * * MON-FRI in Europe/Berlin`, `every 15m`, or `every 14d from 2027-01-08T09:00:00 in Europe/Berlin`.
fn times(schedule: &wire::ScheduleInfo) -> String {
    let (from, zone) = (&schedule.from, &schedule.zone);
    match schedule.every_ms {
        0 => format!("{} in {zone}", schedule.cron),
        ms if from.is_empty() => format!("every {}", time::exact(ms)),
        ms => format!("every {} from {from} in {zone}", time::exact(ms)),
    }
}

fn status(schedule: &wire::ScheduleInfo) -> String {
    if schedule.paused {
        terminal::marked(Mark::Paused, "paused")
    } else {
        terminal::marked(Mark::Done, "active")
    }
}

pub fn show(schedule: &wire::ScheduleInfo, format: Format) {
    if format == Format::Table {
        let (name, workflow) = (&schedule.name, &schedule.workflow);
        output::print(format!("{name}  {workflow}  {}", status(schedule)));
        lines(schedule).iter().for_each(output::print);
    } else {
        print_item(schedule, format);
    }
}

fn lines(schedule: &wire::ScheduleInfo) -> Vec<String> {
    let mut lines = vec![format!("times  {}", times(schedule)), rules(schedule)];
    if !schedule.pause_reason.is_empty() {
        lines.push(format!("reason  {}", schedule.pause_reason));
    }
    if !schedule.input.is_empty() {
        let label = if schedule.input_is_template {
            "input template"
        } else {
            "input"
        };
        lines.push(format!("{label}  {}", json::payload_text(&schedule.input)));
    }
    for attribute in &schedule.attributes {
        if let Some(value) = holdfast::Attribute::of(attribute) {
            lines.push(format!("attribute  {}={value}", attribute.name));
        }
    }
    lines.extend(words::run_order(
        &schedule.serial_key,
        schedule.priority,
        &schedule.tenant,
    ));
    if schedule.waiting > 0 {
        lines.push(format!("waiting  {}", waiting_runs(schedule)));
    }
    lines.extend(overdue(schedule));
    let next = schedule.next.iter();
    lines.extend(next.map(|time| format!("next  {}", time.local)));
    for past in &schedule.recent {
        let outcome = match past.run_status() {
            wire::RunStatus::Unspecified => outcome(past).to_owned(),
            status => words::status(Status::of(status)),
        };
        lines.push(format!("run  {}  {outcome}", past.run_id));
        lines.extend(also_missed(&schedule.name, past));
    }
    lines.iter().map(|line| escaped(line)).collect()
}

/// Says why a run that should have started has not.
fn overdue(schedule: &wire::ScheduleInfo) -> Option<String> {
    let since = Some(schedule.overdue_since_unix_ms).filter(|since| *since > 0);
    let since = time::rfc3339(since?)?;
    Some(match schedule.blocking_run_id.as_str() {
        "" => format!("overdue  since {since}. To see why: holdfast doctor"),
        run => format!(
            "overdue  since {since}, because the last run is open. To see why: holdfast run explain {}",
            output::shell_operand(run)
        ),
    })
}

/// `1 run`, `3 runs`.
pub fn waiting_runs(schedule: &wire::ScheduleInfo) -> String {
    let count = usize::try_from(schedule.waiting).unwrap_or(usize::MAX);
    words::count(count, "run")
}

/// Only the first of several times that were missed together has a line of its own.
fn also_missed(name: &str, past: &wire::PastTime) -> Option<String> {
    let (first, last) = (past.time.as_ref()?, past.last_missed.as_ref()?);
    let backfill = backfill_command(name, first, last);
    Some(format!(
        "missed  all times up to {}. To start their runs: {backfill}",
        last.local
    ))
}

/// `rules  overlap skip, catch-up 10m, jitter 5m`.
fn rules(schedule: &wire::ScheduleInfo) -> String {
    let overlap = schedule.overlap().as_str_name();
    let overlap = overlap.trim_start_matches("OVERLAP_").to_lowercase();
    let mut rules = format!(
        "rules  overlap {overlap}, catch-up {}",
        time::exact(schedule.catch_up_ms)
    );
    for (name, ms) in [
        ("jitter", schedule.jitter_ms),
        ("timeout", schedule.timeout_ms),
    ] {
        if ms > 0 {
            rules = format!("{rules}, {name} {}", time::exact(ms));
        }
    }
    rules
}

fn outcome(past: &wire::PastTime) -> &'static str {
    match past.outcome() {
        wire::TimeOutcome::Unspecified | wire::TimeOutcome::Started => "started",
        wire::TimeOutcome::Overlapped => "not started: an earlier run was open",
        wire::TimeOutcome::Missed if past.superseded => {
            "not started: it was late, and a newer time was due as well"
        }
        wire::TimeOutcome::Missed => "not started: its time had passed too long ago",
        wire::TimeOutcome::Paused => "not started: the schedule was paused",
        wire::TimeOutcome::Refused => "not started: another run has this id",
    }
}

pub fn print_item(schedule: &wire::ScheduleInfo, format: Format) {
    let value = json::Sorted(Schedule::from(schedule.clone()));
    output::print_item(format, &schedule.name, &value);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::schedule::tests::scheduled;

    #[test]
    fn times_that_were_missed_together_have_a_line_with_their_backfill() {
        let missed = |last: Option<&str>| {
            let past = wire::PastTime {
                time: Some(scheduled("1")),
                last_missed: last.map(scheduled),
                ..Default::default()
            };
            also_missed("daily", &past)
        };
        assert_eq!(missed(None), None);
        let backfill = "holdfast schedule backfill --from 1 --to 6 daily";
        let line = format!("missed  all times up to 6. To start their runs: {backfill}");
        assert_eq!(missed(Some("6")), Some(line));
    }
}
