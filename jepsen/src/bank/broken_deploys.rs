//! Deploys broken code while accounts get payments and renew their standing orders, and then rolls it back or fixes it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::callers::request;
use super::conduct::{Bank, PATIENCE, wait_until};
use super::records::{Books, Payment, PaymentKind, Statement};
use crate::checker::findings::Findings;

/// Tells a worker which defect one version of its code has, as in `bug-before@2`.
pub(super) const DEFECT_VARIABLE: &str = "JEPSEN_DEFECT";
/// Begins the bookings of a standing order. The number of the renewal follows.
pub(super) const STANDING: &str = "standing-";
const REPORTED_WITHIN: Duration = Duration::from_secs(30);
/// The broken code stays until it has wired money, or for this long after the report.
const LINGERS_MAX: Duration = Duration::from_secs(2);
const RENEWED_WITHIN: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Defect {
    /// Handlers and a workflow raise an exception before their first step
    BugBefore,
    /// The same between two steps
    BugBetween,
    /// The same after the last step
    BugAfter,
    /// Handlers leave a state of another type
    StateType,
    /// Handlers reply with another type
    ReplyType,
    /// Handlers have other names
    RenamedHandler,
    /// A field of their input has another name
    RenamedInput,
    /// The worker ends at its start
    NoStart,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct DeployRecords {
    pub deploys: Vec<BrokenDeploy>,
    /// How often each account had renewed its standing order when the last deploy was repaired.
    pub renewals: BTreeMap<String, usize>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct BrokenDeploy {
    pub defect: Defect,
    pub is_reported: bool,
    /// What the product still reported after the operator had followed its advice.
    pub left: Option<String>,
}

impl Bank {
    /// The broken code has a version of its own and keeps that of the good code in turns.
    pub(super) async fn break_deploys(&self) -> Result<(), String> {
        self.begin_standing_orders().await?;
        for (turn, defect) in (self.testbed.options.seed..).zip(&self.defects) {
            self.wait_for_outcomes().await;
            self.break_deploy(*defect, if turn % 2 == 0 { 2 } else { 1 })
                .await?;
        }
        let before = self.count_renewals().await?;
        self.books.lock().broken.renewals.clone_from(&before);
        let began = Instant::now();
        while began.elapsed() < RENEWED_WITHIN
            && self
                .count_renewals()
                .await?
                .iter()
                .any(|(account, count)| *count == before[account])
        {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn begin_standing_orders(&self) -> Result<(), String> {
        for account in &self.accounts {
            let first = Payment {
                id: STANDING.to_owned(),
                kind: PaymentKind::Send,
                account: account.clone(),
                payee: account.clone(),
                cents: 1,
                declined: false,
            };
            let began = Instant::now();
            while let Err(cause) = request(&self.client, "renew", first.clone()).await {
                if began.elapsed() > PATIENCE {
                    return Err(format!("{account} gets no standing order: {cause}"));
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    async fn break_deploy(&self, defect: Defect, version: u32) -> Result<(), String> {
        let name = defect.to_possible_value().expect("no defect is hidden");
        let code = format!("{}@{version}", name.get_name());
        self.testbed.log(&format!("deploying {code}"));
        let losses = self.reported_losses().await;
        self.replace_workers(Some(&code)).await?;
        if version > 1 {
            self.set_versions(version).await?;
        }
        let (began, orders) = (Instant::now(), self.books.lock().orders.len());
        let mut is_reported = false;
        while !is_reported && began.elapsed() < REPORTED_WITHIN {
            sleep(POLL_INTERVAL).await;
            is_reported =
                self.reported_trouble().await.is_some() || self.reported_losses().await != losses;
        }
        wait_until(LINGERS_MAX, || self.books.lock().orders.len() > orders).await;
        if version > 1 {
            self.set_versions(1).await?;
        }
        if version == 1 || defect == Defect::NoStart {
            self.replace_workers(None).await?;
        }
        self.testbed.log("the right code is back");
        let left = self.follow_advice().await;
        self.books.lock().broken.deploys.push(BrokenDeploy {
            defect,
            is_reported,
            left,
        });
        Ok(())
    }

    async fn set_versions(&self, version: u32) -> Result<(), String> {
        self.deploy(version).await?;
        self.command_with_retries(&["deploy", "set", &format!("transfer@v{version}")])
            .await
            .map(drop)
    }

    /// One after the other, as a rolling deploy does.
    async fn replace_workers(&self, defect: Option<&str>) -> Result<(), String> {
        for worker in self.testbed.workers() {
            if worker.is_running() {
                worker
                    .stop(PATIENCE)
                    .await
                    .map_err(|cause| cause.to_string())?;
            }
            worker.set_env(DEFECT_VARIABLE, defect);
            worker.restart().map_err(|cause| cause.to_string())?;
        }
        Ok(())
    }

    async fn count_renewals(&self) -> Result<BTreeMap<String, usize>, String> {
        let statements = self.read_statements(RENEWED_WITHIN).await?.into_iter();
        Ok(statements
            .map(|(account, statement)| (account, renewals_in(&statement).len()))
            .collect())
    }
}

fn renewals_in(statement: &Statement) -> Vec<usize> {
    let numbers = statement
        .bookings
        .iter()
        .filter_map(|booking| booking.payment.strip_prefix(STANDING)?.parse().ok());
    numbers.collect()
}

pub(super) fn standing_orders_are_alive(books: &Books) -> Findings {
    let mut findings = Findings::default();
    for (account, statement) in books.statements.iter().flatten() {
        let Some(before) = books.broken.renewals.get(account) else {
            continue;
        };
        findings.checked();
        let renewals = renewals_in(statement);
        if !renewals.iter().copied().eq(1..=renewals.len()) {
            findings.violation(|| {
                format!("the standing order of {account} has the renewals {renewals:?}")
            });
        } else if renewals.len() <= *before {
            findings.violation(|| {
                format!("the standing order of {account} has ended after {before} renewals")
            });
        }
    }
    findings
}

pub(super) fn deploys_are_reported_and_repaired(books: &Books) -> Findings {
    let mut findings = Findings::default();
    for BrokenDeploy {
        defect,
        is_reported,
        left,
    } in &books.broken.deploys
    {
        findings.checked();
        if !is_reported {
            findings
                .violation(|| format!("{defect:?} was not reported within {REPORTED_WITHIN:?}"));
        }
        if let Some(left) = left {
            findings.violation(|| format!("after {defect:?}, the advice has left this: {left}"));
        }
    }
    findings
}
