//! `holdfast schedule create` and `holdfast schedule update`: define a schedule, and print its next time.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use holdfast::{Client, NewSchedule};
use holdfast_proto::forms;

use super::{Named, show::print_item};
use crate::{
    output::{self, Failure, Format, shell_operand},
    parse::{self, NamedAttribute},
};

#[derive(clap::Args)]
#[command(
    mut_arg("overlap", |option| option.default_value("skip")),
    mut_arg("priority", |option| option.default_value("0"))
)]
pub struct Create {
    /// Name of the schedule, with which the ids of its runs begin
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// Workflow to run
    #[arg(long)]
    workflow: String,
    #[command(flatten)]
    fields: Fields,
    /// Replace the definition of a schedule that exists
    #[arg(long, hide_short_help = true)]
    or_update: bool,
}

#[derive(clap::Args)]
pub struct Update {
    #[command(flatten)]
    schedule: Named,
    /// Workflow to run
    #[arg(long, hide_short_help = true)]
    workflow: Option<String>,
    #[command(flatten)]
    fields: Fields,
    /// Remove a value (repeatable)
    #[arg(long, value_enum, ignore_case = true, value_name = "OPTION")]
    unset: Vec<Removable>,
}

#[derive(clap::Args)]
struct Fields {
    /// Input of each run: JSON, @FILE, or - for stdin
    #[arg(long, allow_negative_numbers = true)]
    input: Option<String>,
    /// As --input, with the time of each run in place of {{time}}, {{date}} and {{month}}
    #[arg(
        long,
        hide_short_help = true,
        conflicts_with = "input",
        value_name = "INPUT"
    )]
    input_template: Option<String>,
    /// Times: minute, hour, day of the month, month, day of the week
    #[arg(long, conflicts_with_all = ["every", "from"])]
    cron: Option<String>,
    /// Interval between two times, e.g. 15m
    #[arg(long, value_parser = forms::duration)]
    every: Option<Duration>,
    /// First time of --every, e.g. '2027-01-08 09:00'
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    from: Option<String>,
    /// Time zone of --cron or --from, e.g. Europe/Berlin; a new schedule has UTC
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    zone: Option<String>,
    /// What to do while an earlier run is open
    #[arg(long, value_enum, ignore_case = true)]
    overlap: Option<Overlap>,
    /// How late a run may start, e.g. after a failure; a new schedule has 10m
    #[arg(long, value_parser = forms::duration)]
    catch_up: Option<Duration>,
    /// Longest random delay of each run, e.g. 5m
    #[arg(long, hide_short_help = true, value_parser = forms::duration)]
    jitter: Option<Duration>,
    /// Timeout of each run, e.g. 3d; 0 for none
    #[arg(long, hide_short_help = true, value_parser = forms::duration)]
    timeout: Option<Duration>,
    /// Attribute of each run, e.g. customer=ada (repeatable)
    #[arg(long, hide_short_help = true, value_parser = parse::attribute)]
    attr: Vec<NamedAttribute>,
    /// Runs with the same key run one after the other, e.g. customer-7
    #[arg(long, hide_short_help = true, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    serial_key: Option<String>,
    /// From -100 to 100; the highest gets workers first
    #[arg(long, hide_short_help = true, allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(-100..=100))]
    priority: Option<i32>,
    /// Customer or team of the runs; tenants take turns
    #[arg(long, hide_short_help = true, value_parser = NonEmptyStringValueParser::new())]
    tenant: Option<String>,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Removable {
    From,
    Attr,
    SerialKey,
    Tenant,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Overlap {
    /// Start no run
    Skip,
    /// Start one run after it
    Queue,
    /// Start the run at the same time
    Allow,
    /// Cancel it, and start the next run once its steps are undone
    Cancel,
}

impl From<Overlap> for holdfast::Overlap {
    fn from(typed: Overlap) -> Self {
        match typed {
            Overlap::Skip => Self::Skip,
            Overlap::Queue => Self::Queue,
            Overlap::Allow => Self::Allow,
            Overlap::Cancel => Self::Cancel,
        }
    }
}

impl Create {
    pub async fn call(self, client: &Client, format: Format) -> Result<(), Failure> {
        if self.fields.cron.is_none() && self.fields.every.is_none() {
            return Err(Failure::usage("a schedule needs --cron or --every"));
        }
        let mut schedule = client.create_schedule_text(&self.workflow, self.name, "null");
        if self.or_update {
            schedule = schedule.or_update();
        }
        self.fields.send(schedule, format).await
    }
}

impl Update {
    pub async fn call(self, client: &Client, format: Format) -> Result<(), Failure> {
        let mut update = client.schedule(self.schedule.name).update();
        if let Some(workflow) = &self.workflow {
            update = update.workflow(workflow);
        }
        for option in self.unset {
            update = update.unset(match option {
                Removable::From => "from",
                Removable::Attr => "attributes",
                Removable::SerialKey => "serial_key",
                Removable::Tenant => "tenant",
            });
        }
        self.fields.send(update, format).await
    }
}

impl Fields {
    async fn send(self, schedule: NewSchedule, format: Format) -> Result<(), Failure> {
        let input = self.input.clone();
        let sent = self.set(schedule)?.send().await;
        let (_, schedule) =
            sent.map_err(|error| parse::with_quotes_hint(error, input.as_deref()))?;
        let name = &schedule.name;
        output::eprint(match schedule.next.first() {
            Some(time) => format!("Schedule {name} is active. Its next time is {}", time.local),
            None => format!(
                "Schedule {name} is paused. Resume it with: holdfast schedule resume {}",
                shell_operand(name)
            ),
        });
        if format != Format::Table {
            print_item(&schedule, format);
        }
        Ok(())
    }

    /// Sets the fields whose options were typed.
    fn set(self, mut schedule: NewSchedule) -> Result<NewSchedule, Failure> {
        if self.input_template.is_some() {
            schedule = schedule.input_is_template();
        }
        if let Some(input) = self.input.or(self.input_template) {
            schedule = schedule.input_text(&parse::optional_json(Some(&input))?);
        }
        if let Some(cron) = self.cron {
            schedule = schedule.cron(cron, "");
        }
        if let Some(interval) = self.every {
            schedule = schedule.every(interval);
        }
        if let Some(from) = self.from {
            schedule = schedule.starting(from, "");
        }
        if let Some(zone) = self.zone {
            schedule = schedule.zone(zone);
        }
        if let Some(overlap) = self.overlap {
            schedule = schedule.overlap(overlap.into());
        }
        if let Some(window) = self.catch_up {
            schedule = schedule.catch_up(window);
        }
        if let Some(longest) = self.jitter {
            schedule = schedule.jitter(longest);
        }
        schedule = match self.timeout {
            Some(Duration::ZERO) => schedule.unset("timeout"),
            Some(timeout) => schedule.timeout(timeout),
            None => schedule,
        };
        if let Some(key) = self.serial_key {
            schedule = schedule.serial_key(key);
        }
        if let Some(priority) = self.priority {
            schedule = schedule.priority(priority);
        }
        if let Some(tenant) = self.tenant {
            schedule = schedule.tenant(tenant);
        }
        let attributes = self.attr.into_iter();
        Ok(attributes.fold(schedule, |schedule, attribute| {
            schedule.attribute(&attribute.name, attribute.value)
        }))
    }
}
