//! Filters and limits that commands for lists and batches share.

use std::{fmt, io::IsTerminal, time::SystemTime};

use clap::{
    builder::{NonEmptyStringValueParser, TypedValueParser},
    value_parser,
};
use holdfast::{Attribute, Client, ClientError, Runs, Status, wire};

use crate::{
    json,
    output::{self, shell_word},
    parse::{self, NamedAttribute, Since},
    words,
};

const DEFAULT_ON_TERMINAL: usize = 50;
/// The largest page that nodes return.
const PAGE_SIZE_MAX: usize = 500;
/// How many workflows a hint names.
const WORKFLOWS_LISTED_MAX: usize = 10;

/// Which runs. Empty values are refused, because an unset shell variable must not select all runs.
#[derive(Clone, clap::Args)]
pub struct Filter {
    /// Only runs with this status (repeatable)
    #[arg(long, value_delimiter = ',', value_parser = parse::status)]
    pub status: Vec<Status>,
    /// Only runs in which a step has failed and is retried
    #[arg(long, value_name = "retrying", value_parser = ["retrying"], ignore_case = true, hide_possible_values = true)]
    activity: Option<String>,
    /// Only runs of this workflow
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    workflow: Option<String>,
    /// Only runs of this version of the workflow
    #[arg(long, hide_short_help = true, requires = "workflow", value_parser = value_parser!(u32).range(1..))]
    version: Option<u32>,
    /// Only runs with this attribute, e.g. customer=ada (repeatable)
    #[arg(long, value_parser = parse::attribute)]
    attr: Vec<NamedAttribute>,
    /// Only runs of this tenant
    #[arg(long, hide_short_help = true, value_parser = NonEmptyStringValueParser::new())]
    tenant: Option<String>,
    /// Only the children of this run
    #[arg(long, hide_short_help = true, value_name = "RUN", value_parser = NonEmptyStringValueParser::new())]
    parent: Option<String>,
    /// Only runs in which this step is failing, or that failed because of it
    #[arg(long, value_parser = NonEmptyStringValueParser::new().try_map(parse::step_name))]
    pub step: Option<String>,
    /// Only runs that have failed with this error code
    #[arg(long, hide_short_help = true, value_parser = NonEmptyStringValueParser::new())]
    code: Option<String>,
    /// Only runs whose error has this cause, as in -o json
    #[arg(long, hide_short_help = true, value_name = "KEY", value_parser = NonEmptyStringValueParser::new())]
    cause: Option<String>,
    /// Only runs started since this time, e.g. 24h or 2026-03-01
    #[arg(long, hide_short_help = true, value_name = "TIME", value_parser = past_time)]
    started_after: Option<PastTime>,
    /// Only runs started before this time
    #[arg(long, hide_short_help = true, value_name = "TIME", value_parser = past_time)]
    started_before: Option<PastTime>,
    /// Only runs ended since this time
    #[arg(long, hide_short_help = true, value_name = "TIME", value_parser = past_time)]
    ended_after: Option<PastTime>,
    /// Only runs ended before this time
    #[arg(long, hide_short_help = true, value_name = "TIME", value_parser = past_time)]
    ended_before: Option<PastTime>,
    /// Only runs with this text in their id or error message
    #[arg(long, hide_short_help = true, value_parser = NonEmptyStringValueParser::new())]
    text: Option<String>,
    /// Only runs with this text in their id, error message, tenant or any attribute
    #[arg(long, hide_short_help = true, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    search: Option<String>,
}

#[derive(Clone)]
struct PastTime {
    typed: String,
    time: Since,
}

fn past_time(text: &str) -> Result<PastTime, String> {
    let typed = text.to_owned();
    parse::since(text).map(|time| PastTime { typed, time })
}

/// Adds a filter to a list.
type AddFilter<T> = fn(Runs, T) -> Runs;

impl Filter {
    /// The flags with a text as their value.
    fn texts(&self) -> impl Iterator<Item = (&str, &str, AddFilter<&str>)> {
        let flags: [(_, _, AddFilter<&str>); 9] = [
            ("activity", &self.activity, |runs, _| runs.retrying()),
            ("workflow", &self.workflow, Runs::workflow),
            ("tenant", &self.tenant, Runs::tenant),
            ("parent", &self.parent, Runs::parent),
            ("step", &self.step, Runs::step),
            ("code", &self.code, Runs::code),
            ("cause", &self.cause, Runs::cause),
            ("text", &self.text, Runs::text),
            ("search", &self.search, Runs::search),
        ];
        let flags = flags.into_iter();
        flags.filter_map(|(flag, value, add)| Some((flag, value.as_deref()?, add)))
    }

    /// The flags with a time as their value.
    fn times(&self) -> impl Iterator<Item = (&str, &PastTime, AddFilter<SystemTime>)> {
        let flags: [(_, _, AddFilter<SystemTime>); 4] = [
            ("started-after", &self.started_after, Runs::started_after),
            ("started-before", &self.started_before, Runs::started_before),
            ("ended-after", &self.ended_after, Runs::ended_after),
            ("ended-before", &self.ended_before, Runs::ended_before),
        ];
        let flags = flags.into_iter();
        flags.filter_map(|(flag, value, add)| Some((flag, value.as_ref()?, add)))
    }

    pub fn is_empty(&self) -> bool {
        self.to_string().is_empty()
    }

    /// Whether runs are selected by their errors.
    pub fn is_about_errors(&self) -> bool {
        let flags = [
            &self.activity,
            &self.step,
            &self.code,
            &self.cause,
            &self.text,
            &self.search,
        ];
        flags.iter().any(|flag| flag.is_some())
    }

    /// Says why no run matches if the workflow is unknown. Its name may be misspelt, or have a version as in tables.
    pub async fn report_unknown_workflow(&self, client: &Client) {
        let Some(workflow) = &self.workflow else {
            return;
        };
        // The hint is not worth an error.
        let Ok(known) = client.list_workflows(wire::ListWorkflowsRequest {}).await else {
            return;
        };
        let names = known.workflows.into_iter().map(|known| known.name);
        let mut names: Vec<String> = names.collect();
        names.sort_unstable();
        names.dedup(); // each partition has reported them
        if names.is_empty() || names.contains(workflow) {
            return;
        }
        let correction = correct_workflow(workflow, &names);
        output::eprint(format!(
            "No worker has registered workflow {workflow}; {correction}"
        ));
    }

    /// The matching runs, newest first.
    pub fn runs(&self, client: &Client) -> Runs {
        let attributes = self.attr.iter();
        attributes.fold(self.without_attributes(client), |runs, attribute| {
            runs.attribute(&attribute.name, attribute.value.clone())
        })
    }

    fn without_attributes(&self, client: &Client) -> Runs {
        let mut runs = client.runs();
        if !self.status.is_empty() {
            runs = runs.statuses(self.status.iter().copied());
        }
        if let Some(version) = self.version {
            runs = runs.version(version);
        }
        let runs = self
            .texts()
            .fold(runs, |runs, (_, text, add)| add(runs, text));
        self.times()
            .fold(runs, |runs, (_, at, add)| add(runs, at.time.time()))
    }

    /// Uses the alternative of a value, such as a text that looks like a number, if only runs with that one exist. If there
    /// are runs with either, a hint says how to find the others.
    pub async fn resolve_types(&mut self, client: &Client) -> Result<(), ClientError> {
        for index in 0..self.attr.len() {
            let NamedAttribute {
                name,
                value,
                alternative: Some(text),
            } = self.attr[index].clone()
            else {
                continue;
            };
            if !self.exists(client, &name, &text).await? {
                continue;
            }
            if self.exists(client, &name, &value).await? {
                let alternative = NamedAttribute {
                    name,
                    value: text,
                    alternative: None,
                };
                output::eprint(format!(
                    "Other runs have this value with another type; they match --attr {}",
                    shell_word(&alternative.to_string())
                ));
            } else {
                self.attr[index].value = text;
            }
        }
        Ok(())
    }

    async fn exists(
        &self,
        client: &Client,
        name: &str,
        value: &Attribute,
    ) -> Result<bool, ClientError> {
        let runs = self.without_attributes(client).page_size(1);
        let mut runs = runs.attribute(name, value.clone());
        while let Some(page) = runs.page().await? {
            if !page.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl fmt::Display for Filter {
    /// Writes the flags as they have to be typed.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = self.status.iter();
        let status = status.map(|status| format!("--status {}", json::status(*status)));
        let texts = self.texts().map(|(flag, text, _)| (flag, text));
        let times = self
            .times()
            .map(|(flag, time, _)| (flag, time.typed.as_str()));
        let others = texts.chain(times);
        let others = others.map(|(flag, value)| format!("--{flag} {}", shell_word(value)));
        let version = self.version.map(|version| format!("--version {version}"));
        let attributes = self.attr.iter();
        let attributes = attributes.map(|attribute| shell_word(&attribute.to_string()));
        let attributes = attributes.map(|attribute| format!("--attr {attribute}"));
        let flags: Vec<String> = status
            .chain(others)
            .chain(version)
            .chain(attributes)
            .collect();
        f.write_str(&flags.join(" "))
    }
}

/// Says what to type instead of a workflow that is not registered.
pub(super) fn correct_workflow(typed: &str, registered: &[String]) -> String {
    let (name, has_version) = match parse::version(typed) {
        Ok((name, _)) => (name, true),
        Err(_) => (typed.to_owned(), false),
    };
    match most_similar(&name, registered) {
        Some(similar) if has_version => {
            format!("did you mean {similar}? --workflow selects the runs of all versions")
        }
        Some(similar) => format!("did you mean {similar}?"),
        None => {
            let names = words::first_names(registered, WORKFLOWS_LISTED_MAX);
            format!("registered workflows: {names}")
        }
    }
}

/// The name that was probably meant: in any letter case, and with less than half of the letters wrong.
fn most_similar<'a>(typed: &str, names: &'a [String]) -> Option<&'a String> {
    let typed = typed.to_lowercase();
    let distance = |name: &String| strsim::osa_distance(&name.to_lowercase(), &typed);
    let nearest = names.iter().min_by_key(|name| distance(name))?;
    let length = nearest.len().max(typed.len());
    (distance(nearest) * 2 < length).then_some(nearest)
}

#[derive(clap::Args)]
pub struct Limit {
    /// Maximum number of results [default: 50 on a terminal, all in a pipe]
    #[arg(long)]
    limit: Option<u32>,
}

impl Limit {
    fn max(&self) -> usize {
        match self.limit {
            Some(limit) => limit as usize,
            None if std::io::stdout().is_terminal() => DEFAULT_ON_TERMINAL,
            None => usize::MAX,
        }
    }

    /// Large enough to see whether there are more results than the limit.
    pub fn page_size(&self) -> u32 {
        let size = self.max().saturating_add(1).min(PAGE_SIZE_MAX);
        u32::try_from(size).unwrap_or(u32::MAX)
    }

    pub fn is_exceeded_by(&self, found: usize) -> bool {
        found > self.max()
    }

    /// Removes the results beyond the limit, and returns whether there were any.
    pub fn truncate<T>(&self, found: &mut Vec<T>) -> bool {
        let has_more = self.is_exceeded_by(found.len());
        found.truncate(self.max());
        has_more
    }

    pub fn report_more(&self) {
        output::eprint(self.more());
    }

    /// The line for a list that is cut.
    pub fn more(&self) -> String {
        let first = match self.max() {
            1 => "result".to_owned(),
            max => format!("{max} results"),
        };
        format!("Showing the first {first}; use --limit to see more")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_workflow_is_corrected_to_the_most_similar_one() {
        let registered = ["invoice", "order", "order-export"].map(str::to_owned);
        let correct = |typed| correct_workflow(typed, &registered);
        for typed in ["Order", "ordre", "orders"] {
            assert_eq!(correct(typed), "did you mean order?", "{typed}");
        }
        for typed in ["order@v3", "Order@3"] {
            let correction = correct(typed);
            assert!(
                correction.starts_with("did you mean order? --workflow selects"),
                "{correction}"
            );
        }
        let all = "registered workflows: invoice, order, order-export";
        assert_eq!(correct("mail"), all);
    }
}
