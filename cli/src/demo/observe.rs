//! Reads the state of the cluster and the shop's ledger, for the demo and for `demo audit`.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use holdfast::{Client, RunSummary, Status};
use holdfast_cli_lib::{
    local_cluster::sum_metric,
    output::{self, Exit, Failure},
};
use holdfast_local::http;
use holdfast_local::shop::{Audit as Effects, read_ledger};

use super::{
    audit::{Audit, Runs, audit},
    order,
};

const POLL_EVERY: Duration = Duration::from_millis(100);

/// `demo audit`: waits for the orders to end, and audits them.
pub(crate) async fn wait_and_audit(
    client: &Client,
    orders: u32,
    ledger: &Path,
    admins: &[String],
    within: Duration,
) -> Result<(), Failure> {
    let started = Instant::now();
    loop {
        // An error may mean that the cluster is electing a leader, so it counts only at the end.
        match have_ended(client, orders).await {
            Ok(true) => break,
            Ok(false) | Err(_) if started.elapsed() < within => {
                tokio::time::sleep(POLL_EVERY).await;
            }
            Ok(false) => {
                explain_open_orders(client, orders).await;
                let message = format!("not all orders ended within {within:?}");
                return Err(Failure::error(message));
            }
            Err(failure) => return Err(failure),
        }
    }
    print_audit(&audit_orders(client, orders, ledger, admins).await?)
}

/// Whether one order has failed, one waits for approval, and all others are completed.
pub(crate) async fn have_ended(client: &Client, orders: u32) -> Result<bool, Failure> {
    let counts = count_orders(client).await?;
    let is_rest_completed = counts.completed + 2 == orders as usize;
    Ok(is_rest_completed && counts.failed == 1 && counts.waiting == 1)
}

#[derive(Default)]
pub struct Counts {
    pub completed: usize,
    pub failed: usize,
    pub waiting: usize,
    /// A worker drives them, so each has a step that is running.
    pub running: usize,
}

pub(crate) async fn count_orders(client: &Client) -> Result<Counts, Failure> {
    let mut counts = Counts::default();
    for run in list_orders(client).await? {
        match run.status {
            Status::Completed => counts.completed += 1,
            Status::Failed => counts.failed += 1,
            Status::Waiting => counts.waiting += 1,
            Status::Running => counts.running += 1,
            _ => {}
        }
    }
    Ok(counts)
}

async fn list_orders(client: &Client) -> Result<Vec<RunSummary>, Failure> {
    list_all(client.runs().workflow(order::ORDER.name())).await
}

pub(crate) async fn list_all(runs: holdfast::Runs) -> Result<Vec<RunSummary>, Failure> {
    let mut pages = runs.page_size(500);
    let mut runs = Vec::new();
    while let Some(page) = pages.page().await? {
        runs.extend(page);
    }
    Ok(runs)
}

/// Prints why each order that is not completed is in its current state.
pub(crate) async fn explain_open_orders(client: &Client, orders: u32) {
    for id in (1..=orders).map(order::id) {
        let run = client.run(order::ORDER, &id);
        if let Ok(explanation) = run.explain().await
            && !explanation.starts_with("completed")
        {
            output::eprint(format!("{id}: {explanation}"));
        }
    }
}

/// Compares the orders in the cluster with the ledger. `admins` are the admin addresses of the nodes.
pub(crate) async fn audit_orders(
    client: &Client,
    orders: u32,
    ledger: &Path,
    admins: &[String],
) -> Result<Audit, Failure> {
    let found = list_orders(client).await?;
    let mut runs = Runs {
        unexpected: found.len().saturating_sub(orders as usize),
        ..Runs::default()
    };
    for number in 1..=orders {
        let id = order::id(number);
        let run = found.iter().find(|run| run.id == id);
        runs.status.insert(number, run.map(|run| run.status));
    }
    for admin in admins {
        let stuck = metric(admin, "holdfast_runs_without_wake_source", "").await;
        runs.without_wake_source += stuck.unwrap_or_default();
    }
    let lines = read_ledger(ledger).map_err(Failure::error)?;
    Ok(audit(orders, &Effects::of(&lines), &runs))
}

pub fn print_audit(audit: &Audit) -> Result<(), Failure> {
    output::print(&audit.summary);
    if audit.problems.is_empty() {
        return Ok(());
    }
    for problem in &audit.problems {
        output::eprint(format!("  {problem}"));
    }
    Err(Failure::new(Exit::Error, "the audit failed"))
}

/// The sum of a metric over its samples with this label; `None` if the node does not answer.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "counts in a text format of floats"
)]
pub(crate) async fn metric(admin: &str, name: &str, label: &str) -> Option<u64> {
    let page = http::text(admin, "/metrics", Duration::from_secs(5)).await;
    Some(sum_metric(&page.ok()?, name, label) as u64)
}
