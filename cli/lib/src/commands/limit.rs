//! `holdfast limit`: manages named rate and concurrency limits.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use holdfast::{Client, ClientError, wire};
use holdfast_proto::{forms, resources::limits};

use crate::{
    output::{self, Exit, Failure, Format, shell_operand, shell_word},
    settings::Globals,
    terminal::{self, Mark},
    time,
};

/// Tells people who want to stop the steps of a limit what they can do.
const NO_CONCURRENCY: &str = "--concurrency must be at least 1; to hold the steps back for a while, set a low rate, e.g. --rate 1/d, or pause their runs";

const HEADER: [&str; 8] = [
    "LIMIT",
    "RATE",
    "IN USE",
    "WAITING",
    "OLDEST",
    "STATUS",
    "PARTITION",
    "SOURCE",
];

#[derive(clap::Subcommand)]
pub enum Limit {
    /// Add or replace a limit; a rate or concurrency that is left out is removed
    #[command(
        after_help = "Examples:\n  holdfast limit set netsuite --rate 10/s --burst 20 --concurrency 5\n  holdfast limit set erp --concurrency 2\n  holdfast limit set 'stripe:*' --rate 20/s"
    )]
    Set {
        /// Name of the limit; 'stripe:*' gives each key its own limit, e.g. stripe:acct_42
        name: String,
        /// Steps that may start per time, e.g. 10/s
        #[arg(long, value_parser = forms::rate)]
        rate: Option<(u32, Duration)>,
        /// Steps that may start at once after an idle period
        #[arg(
            long,
            default_value_t = 1,
            default_value_if("whole_cluster", "true", "0")
        )]
        burst: u32,
        /// Steps that may run at the same time
        #[arg(long)]
        concurrency: Option<u32>,
        /// Apply the limit to all partitions together; the default burst is then 1 for each
        #[arg(long)]
        whole_cluster: bool,
    },
    /// Remove the setting of a limit, so that the code of workers decides, and open it if steps have closed it
    #[command(
        alias = "delete",
        after_help = "Examples:\n  holdfast limit rm netsuite\n  holdfast limit list"
    )]
    Rm {
        /// Name of the limit
        name: String,
    },
    /// List limits with the steps that use them or wait for them
    #[command(after_help = "Examples:\n  holdfast limit list\n  holdfast limit list -o json")]
    List,
    /// Show one limit, even for a key that is not in use
    #[command(
        after_help = "Examples:\n  holdfast limit show netsuite\n  holdfast limit show stripe:acct_42"
    )]
    Show {
        /// Name of the limit
        name: String,
    },
}

impl Limit {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let client = super::client(globals).await?;
        match self {
            Self::Set {
                name,
                rate,
                burst,
                concurrency,
                whole_cluster,
            } => {
                // A concurrency of 0 would remove the limit, although it looks as if no step may run.
                match concurrency {
                    None if rate.is_none() => {
                        let problem = "a limit needs --rate, --concurrency above 0, or both";
                        return Err(Failure::usage(problem));
                    }
                    Some(0) if rate.is_none() => return Err(Failure::usage(NO_CONCURRENCY)),
                    None | Some(_) => {}
                }
                let spec = wire::LimitSpec {
                    rate_count: rate.map_or(0, |(count, _)| count),
                    rate_per_ms: rate.map_or(0, |(_, per)| time::to_ms(per)),
                    burst,
                    concurrency: concurrency.unwrap_or_default(),
                    whole_cluster,
                };
                set(&client, &name, spec).await
            }
            Self::Rm { name } => remove(&client, &name).await,
            Self::List => {
                let reply = client.list_limits(wire::ListLimitsRequest {}).await?;
                list(globals.output, &reply);
                Ok(())
            }
            Self::Show { name } => {
                let reply = client.get_limit(wire::GetLimitRequest { name }).await?;
                show(globals.output, &reply.limits);
                Ok(())
            }
        }
    }
}

fn request(name: &str, spec: wire::LimitSpec) -> wire::SetLimitRequest {
    wire::SetLimitRequest {
        name: name.to_owned(),
        spec: Some(spec),
        request_id: Client::request_id(),
    }
}

async fn set(client: &Client, name: &str, mut spec: wire::LimitSpec) -> Result<(), Failure> {
    let was_of_workers = declared_by_workers(&states_of(client, name).await?).is_some();
    let reply = client.set_limit(request(name, spec)).await?;
    let partitions = u32::try_from(reply.positions.len()).unwrap_or(u32::MAX);
    let applies_to_each = partitions > 1 && !spec.whole_cluster;
    if spec.whole_cluster && spec.burst == 0 {
        spec.burst = partitions;
    }
    let previous = reply.previous.filter(|_| reply.existed);
    let previous = previous.map(|previous| (describe(&previous), command(name, &previous)));
    if let Some(warning) = holdfast::LimitSpec::explain_small_burst(name, &spec) {
        output::eprint(warning);
    }
    let spec = describe(&spec);
    output::eprint(match previous {
        Some((previous, _)) if was_of_workers => format!(
            "Saved limit {name}: {spec} (was {previous}). It replaces the numbers in the code of workers. Revert with: holdfast limit rm {}",
            shell_operand(name)
        ),
        // Options that were not typed have lost their old values.
        Some((previous, command)) if previous != spec => {
            format!("Saved limit {name}: {spec} (was {previous}). Revert with: {command}")
        }
        Some((previous, _)) => format!("Saved limit {name}: {spec} (was {previous})"),
        None => format!("Saved limit {name}: {spec}"),
    });
    if let Some(family) = name.strip_suffix(":*") {
        output::eprint(format!(
            "The limit applies to each key separately, e.g. to {family}:a and {family}:b"
        ));
    }
    if applies_to_each {
        output::eprint(format!(
            "The limit applies to each partition separately, so the cluster admits {partitions} times as much; add --whole-cluster for one limit"
        ));
    }
    Ok(())
}

/// The state of a limit in each partition that has it.
async fn states_of(client: &Client, name: &str) -> Result<Vec<wire::LimitInfo>, ClientError> {
    let name = name.to_owned();
    match client.get_limit(wire::GetLimitRequest { name }).await {
        Ok(reply) => Ok(reply.limits),
        Err(error @ ClientError::Unavailable(_)) => Err(error),
        // There is no such limit, or the request that follows is refused for the same reason.
        Err(_) => Ok(Vec::new()),
    }
}

fn declared_by_workers(states: &[wire::LimitInfo]) -> Option<&wire::LimitInfo> {
    states.iter().find(|state| !state.declared_by.is_empty())
}

async fn remove(client: &Client, name: &str) -> Result<(), Failure> {
    let before = states_of(client, name).await?;
    // Steps can also close a limit that is not declared.
    let times = before.iter().map(|state| state.closed_until_unix_ms);
    let closed_until = times.max().filter(|until| *until > 0);
    let no_limits = wire::LimitSpec::default();
    let reply = client.set_limit(request(name, no_limits)).await?;
    if let Some(until) = closed_until {
        let until = time::date(until);
        output::eprint(format!(
            "Opened limit {name}, which steps had closed until {until}"
        ));
    }
    if let Some(previous) = reply
        .previous
        .filter(|_| declared_by_workers(&before).is_none())
    {
        let (was, command) = (describe(&previous), command(name, &previous));
        output::eprint(format!(
            "Removed limit {name} (was {was}). Revert with: {command}"
        ));
    }
    // The change is done, so a failure of this call only costs a remark.
    let after = states_of(client, name).await.unwrap_or_default();
    if let Some(state) = declared_by_workers(&after) {
        let (spec, worker) = (
            describe(&state.spec.unwrap_or_default()),
            &state.declared_by,
        );
        output::eprint(format!(
            "Limit {name} has the numbers in the code of worker {worker}: {spec}"
        ));
    } else if declared_by_workers(&before).is_some() {
        output::eprint(format!(
            "Removed limit {name}, until a worker declares it again"
        ));
    }
    if reply.previous.is_some() || closed_until.is_some() {
        return Ok(());
    }
    let why = if name.contains(':') {
        let operand = shell_operand(name);
        format!(
            "limit {name} has no setting of its own; `holdfast limit show {operand}` shows what applies to it"
        )
    } else {
        format!("there is no limit {name}; `holdfast limit list` lists them")
    };
    Err(Failure::new(Exit::NotFound, format!("not found: {why}")))
}

/// Writes the command that sets a limit to these numbers.
fn command(name: &str, spec: &wire::LimitSpec) -> String {
    let spec = limits::LimitSpec::from(*spec);
    let burst = spec.burst.max(1); // a node stores 0 as 1
    let rate = spec
        .rate
        .map(|rate| format!("--rate {rate} --burst {burst}"));
    let concurrency = spec
        .concurrency
        .map(|count| format!("--concurrency {count}"));
    let scope = spec.whole_cluster.then(|| "--whole-cluster".to_owned());
    let options: Vec<String> = rate.into_iter().chain(concurrency).chain(scope).collect();
    let name = shell_word(name);
    format!("holdfast limit set {name} {}", options.join(" "))
}

fn describe(spec: &wire::LimitSpec) -> String {
    limits::LimitSpec::from(*spec).to_string()
}

/// Prints a row for each limit. JSON has its state in each partition, as in the HTTP API.
fn list(format: Format, reply: &wire::ListLimitsReply) {
    if matches!(format, Format::Json | Format::Jsonl) {
        show(format, &reply.limits);
    } else {
        // A change that has not reached all partitions stays visible.
        let mut by_setting: BTreeMap<_, Vec<&wire::LimitInfo>> = BTreeMap::new();
        for limit in &reply.limits {
            let setting = (&limit.name, describe(&limit.spec.unwrap_or_default()));
            by_setting.entry(setting).or_default().push(limit);
        }
        let rows: Vec<Vec<String>> = by_setting.values().map(|states| cells(states)).collect();
        output::print_rows(format, &HEADER, &rows, Clone::clone);
    }
    if reply.left_out > 0 {
        let left_out = reply.left_out;
        output::eprint(format!(
            "{left_out} more keys are in use; `holdfast limit show NAME` shows one of them"
        ));
    }
}

/// Prints the state of each partition.
fn show(format: Format, limits: &[wire::LimitInfo]) {
    output::print_resources::<limits::Limit, _>(format, &HEADER, limits, |limit| cells(&[limit]));
}

/// Adds up the states of one limit in these partitions. It gets the longest wait and the worst status.
fn cells(states: &[&wire::LimitInfo]) -> Vec<String> {
    let states = || states.iter().copied();
    let worst =
        states().max_by_key(|state| (state.closed_until_unix_ms, Reverse(state.reopening_percent)));
    let Some(limit) = worst else {
        return Vec::new();
    };
    let oldest = match states()
        .map(|state| state.oldest_wait_ms)
        .max()
        .unwrap_or(0)
    {
        0 => "-".to_owned(),
        ms => time::rounded(ms),
    };
    let mut spec = describe(&limit.spec.unwrap_or_default());
    if limit.for_each_key {
        spec.push_str(" for each key");
    }
    if states().count() > 1 && limit.declared && limit.spec.is_some_and(|spec| !spec.whole_cluster)
    {
        spec.push_str(" in each partition");
    }
    let partitions: Vec<String> = states().map(|state| state.partition.to_string()).collect();
    vec![
        limit.name.clone(),
        spec,
        states().map(|state| state.held).sum::<u32>().to_string(),
        states().map(|state| state.waiting).sum::<u64>().to_string(),
        oldest,
        status(limit),
        partitions.join(","),
        source(limit),
    ]
}

/// Where the numbers of a limit come from.
fn source(limit: &wire::LimitInfo) -> String {
    if !limit.declared {
        "not declared".to_owned()
    } else if !limit.family.is_empty() {
        format!("limit {}", limit.family)
    } else if limit.declared_by.is_empty() {
        "limit set".to_owned()
    } else {
        format!("worker {}", limit.declared_by)
    }
}

fn status(limit: &wire::LimitInfo) -> String {
    if limit.closed_until_unix_ms > 0 {
        let until = time::date(limit.closed_until_unix_ms);
        return terminal::marked(Mark::Paused, &format!("closed until {until}"));
    }
    match limit.reopening_percent {
        100.. => terminal::marked(Mark::Done, "open"),
        percent => terminal::marked(Mark::Waiting, &format!("reopening, {percent} %")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_row_of_a_limit_adds_up_its_partitions_and_has_their_worst_status() {
        let state = |partition, reopening_percent| wire::LimitInfo {
            partition,
            held: partition,
            waiting: 10,
            reopening_percent,
            ..Default::default()
        };
        let row = cells(&[&state(1, 100), &state(2, 40), &state(3, 100)]);
        assert_eq!([&row[2], &row[3], &row[6]], ["6", "30", "1,2,3"]);
        assert!(row[5].contains("reopening, 40 %"), "{row:?}");
    }

    #[test]
    fn a_limit_is_described_as_it_is_stored() {
        let spec = wire::LimitSpec {
            rate_count: 5,
            rate_per_ms: 1_000,
            burst: 0,
            concurrency: 2,
            whole_cluster: false,
        };
        assert_eq!(describe(&spec), "5/s, burst 1, 2 at a time");
        assert_eq!(
            command("stripe:*", &spec),
            "holdfast limit set 'stripe:*' --rate 5/s --burst 1 --concurrency 2"
        );
    }
}
