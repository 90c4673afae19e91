//! The options of `holdfast run start` for starts that overlap, and how a run's rule is shown.

use std::time::Duration;

use clap::ValueEnum;
use holdfast::{StartOverlap, wire::RunSummary};
use holdfast_proto::forms::{self, format_duration};

use crate::output::Failure;

#[derive(clap::Args)]
pub struct Overlap {
    /// What to do if a run of this workflow and serial key is open
    #[arg(
        long,
        value_enum,
        ignore_case = true,
        hide_short_help = true,
        requires = "serial_key",
        value_name = "RULE"
    )]
    overlap: Option<Rule>,
    /// With debounce: begin once no start has come for this time
    #[arg(long, value_parser = forms::duration, requires = "overlap", hide_short_help = true)]
    quiet_time: Option<Duration>,
    /// With debounce or collect: wait for further starts at most this long
    #[arg(long, value_parser = forms::duration, requires = "overlap", hide_short_help = true)]
    max_wait: Option<Duration>,
    /// With collect: begin once the list has this many items
    #[arg(long, requires = "overlap", hide_short_help = true)]
    max_items: Option<u32>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Rule {
    /// Wait for its end
    Wait,
    /// Start nothing, and return the open run
    Skip,
    /// Replace the input of the run that has not begun
    Latest,
    /// Cancel the open run, and begin after its undos
    Cancel,
    /// As latest, and begin after a quiet time
    Debounce,
    /// Add the input to the list of the run that has not begun
    Collect,
}

impl Overlap {
    pub fn rule(&self) -> Result<StartOverlap, Failure> {
        let rule = self.overlap.unwrap_or(Rule::Wait);
        let refuse = |message: &str| Err(Failure::usage(message));
        match (rule, self.quiet_time, self.max_wait, self.max_items) {
            (Rule::Wait, None, None, None) => Ok(StartOverlap::Wait),
            (Rule::Skip, None, None, None) => Ok(StartOverlap::Skip),
            (Rule::Latest, None, None, None) => Ok(StartOverlap::Latest),
            (Rule::Cancel, None, None, None) => Ok(StartOverlap::Cancel),
            (Rule::Debounce, Some(quiet), Some(max_wait), None) => {
                Ok(StartOverlap::Debounce { quiet, max_wait })
            }
            (Rule::Collect, None, Some(max_wait), Some(max_items)) => Ok(StartOverlap::Collect {
                max_items,
                max_wait,
            }),
            (Rule::Debounce, ..) => {
                refuse("debounce needs --quiet-time and --max-wait, and has no --max-items")
            }
            (Rule::Collect, ..) => {
                refuse("collect needs --max-items and --max-wait, and has no --quiet-time")
            }
            _ => refuse("only debounce and collect have --quiet-time, --max-wait or --max-items"),
        }
    }
}

/// A line each for the rule of a run and for the number of its starts, as far as it has them.
pub fn lines(run: &RunSummary) -> Vec<String> {
    let rule = match StartOverlap::of(run.overlap) {
        StartOverlap::Skip => Some("skip".to_owned()),
        StartOverlap::Latest => Some("latest".to_owned()),
        StartOverlap::Cancel => Some("cancel".to_owned()),
        StartOverlap::Debounce { quiet, max_wait } => Some(format!(
            "debounce for {}, at most {}",
            format_duration(quiet),
            format_duration(max_wait)
        )),
        StartOverlap::Collect {
            max_items,
            max_wait,
        } => Some(format!(
            "collect up to {max_items} items, at most {}",
            format_duration(max_wait)
        )),
        _ => None,
    };
    let rule = rule.map(|rule| format!("overlap  {rule}"));
    let count =
        (run.merged_starts > 0).then(|| format!("stands for  {} starts", run.merged_starts + 1));
    rule.into_iter().chain(count).collect()
}
