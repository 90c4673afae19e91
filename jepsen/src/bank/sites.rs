//! The bank in three sites, which are lost one at a time with their nodes and workers.
//!
//! A site stays away until work has gone on without it, and the next one is lost when the leaders have returned.

mod records;
mod timing;
mod timing_worker;

use std::str::FromStr;
use std::time::Instant;

use futures::future::join_all;
use holdfast_local::cluster::ProcessError;
use tokio::time::sleep;

pub(super) use self::records::{Outage, SiteRecords};
pub(super) use self::timing_worker::Holds;
pub use self::timing_worker::run_timing_worker;
use super::conduct::{Bank, PATIENCE, POLL_INTERVAL, wait_until};
use crate::clock::monotonic_ns;
use crate::load::CALL_TIMEOUT;
use crate::nemesis::keep_leaders;
use crate::network::{CLIENTS, ConnectOutcome, SITES, Site};
use crate::records::FaultStatus::{Healed, Installed};
use crate::run::repair_everything;

const PREFERRED: &Site = &SITES[0];
const MOVE_LEADERS_SOON: &str = "leaders.spread_after=1s";
/// How many new payments have to be accepted while a site is away.
const PAYMENTS_PER_OUTAGE: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    /// Its processes go on, and still reach each other and the outside bank.
    Cut,
    PowerLoss,
}

/// The loss of a site, written as `cut-a` or `kill-b`.
#[derive(Debug, Clone, Copy)]
pub struct SiteFault {
    cause: Cause,
    site: &'static Site,
}

impl FromStr for SiteFault {
    type Err = &'static str;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let expected = "expected cut-SITE or kill-SITE, with the site a, b or c";
        let (cause, name) = match text.split_once('-') {
            Some(("cut", name)) => (Cause::Cut, name),
            Some(("kill", name)) => (Cause::PowerLoss, name),
            _ => return Err(expected),
        };
        let site = SITES
            .iter()
            .find(|site| site.name == name)
            .ok_or(expected)?;
        Ok(Self { cause, site })
    }
}

impl Bank {
    /// Brings the leaders to the preferred site, and measures the cluster before it has any load.
    pub(super) async fn prepare_sites(&self, timing_command: &str) -> Result<(), String> {
        for site in SITES {
            let command = format!("{timing_command} {}", site.name);
            let started = self.testbed.add_worker(site.timing_worker, Some(&command));
            started.map_err(|cause| cause.to_string())?;
        }
        let preference = format!("leaders.site={}", PREFERRED.name);
        for setting in [preference.as_str(), MOVE_LEADERS_SOON] {
            self.command_with_retries(&["cluster", "set", setting])
                .await?;
        }
        if !self.wait_for_preferred_leaders().await {
            return Err(format!("the leaders do not follow {preference}"));
        }
        self.measure_round_trips().await?;
        self.measure_steps().await
    }

    pub(super) async fn lose_sites(&self) -> Result<(), String> {
        self.wait_for_outcomes().await;
        for (round, fault) in self.site_faults.iter().enumerate() {
            let outage = Box::pin(self.lose_site(*fault, round)).await?;
            let has_failed = !outage.has_work_gone_on() || outage.leaders_back_us.is_none();
            self.books.lock().sites.outages.push(outage);
            if has_failed {
                break;
            }
        }
        Ok(())
    }

    async fn lose_site(&self, fault: SiteFault, round: usize) -> Result<Outage, String> {
        let (testbed, SiteFault { cause, site }) = (&self.testbed, fault);
        let network = testbed.network.between_sites();
        let network = network.ok_or("the network has no sites")?;
        let injection = testbed.injection(match cause {
            Cause::Cut => "cut-site",
            Cause::PowerLoss => "kill-site",
        });
        let held = self.hold_runs_in_all_sites(round).await?;
        if !self.wait_for_preferred_leaders().await {
            return Err("the leaders have left the preferred site without a fault".to_owned());
        }
        // Each new leader begins the leases of the lost workers again. With the default setting, none would move so soon.
        keep_leaders(testbed).await;

        let first_payment = self.books.lock().payments.len();
        let lost_at = monotonic_ns();
        network.cut_off(site);
        let strike = async {
            if cause == Cause::PowerLoss {
                self.cut_power(site).await.map_err(|e| e.to_string())?;
            }
            self.confirm_silence(site).await?;
            injection.record_at(lost_at, &site.processes(), Installed, "");
            Ok(())
        };
        let failover = self.measure_failover(site, lost_at, &held);
        let ((), mut outage) = tokio::try_join!(strike, failover)?;
        wait_until(PATIENCE, || {
            self.accepted_from(first_payment) >= PAYMENTS_PER_OUTAGE
        })
        .await;
        outage.accepted_payments = self.accepted_from(first_payment);

        outage.dropped_packets = network.reconnect();
        let reconnected_at = monotonic_ns();
        if let Some(error) = repair_everything(testbed).await.pop() {
            return Err(error);
        }
        self.command_with_retries(&["cluster", "set", MOVE_LEADERS_SOON])
            .await?;
        let are_back = self.wait_for_preferred_leaders().await;
        outage.leaders_back_us = are_back.then(|| us_since(reconnected_at));
        injection.record(&site.processes(), Healed, &outage.to_string());
        Ok(outage)
    }

    /// All processes stop before the first one dies, and the kernel forgets their connections.
    async fn cut_power(&self, site: &Site) -> Result<(), ProcessError> {
        let (members, workers) = (self.testbed.members(), self.testbed.workers());
        let nodes = members.iter().map(|member| &member.process);
        let all = nodes.chain(workers.iter().map(|worker| &**worker));
        let processes: Vec<_> = all
            .filter(|p| site.has(p.name()) && p.is_running())
            .collect();
        for process in &processes {
            process.pause()?;
        }
        for process in processes {
            self.testbed.network.reset_connections(process.name()).await;
            process.kill9()?;
        }
        Ok(())
    }

    /// Confirms that no host of the site answers the clients or another site, not even with a reset.
    async fn confirm_silence(&self, site: &Site) -> Result<(), String> {
        let others = SITES.iter().filter(|other| *other != site);
        let mut links = Vec::new();
        for from in others.map(|other| other.nodes[0]).chain([CLIENTS]) {
            let hosts = site.processes().into_iter();
            links.extend(hosts.map(|to| (from.to_owned(), to.to_owned())));
        }
        let attempts = links
            .iter()
            .map(|link| self.testbed.network.try_connect(link));
        for ((from, to), outcome) in links.iter().zip(join_all(attempts).await) {
            if outcome != Some(ConnectOutcome::NoAnswer) {
                return Err(format!("{to} is not cut off from {from}: {outcome:?}"));
            }
        }
        Ok(())
    }

    fn accepted_from(&self, first_payment: usize) -> usize {
        let books = self.books.lock();
        let newer = books.payments[first_payment..].iter();
        newer
            .filter(|record| record.is_accepted(&books.losses))
            .count()
    }

    /// Returns false if the leaders do not come to the preferred site.
    async fn wait_for_preferred_leaders(&self) -> bool {
        let began = Instant::now();
        while began.elapsed() < PATIENCE {
            if self.are_leaders_preferred().await {
                return true;
            }
            sleep(POLL_INTERVAL).await;
        }
        false
    }

    /// All nodes have to say so, because one that was cut off may still believe that it leads.
    async fn are_leaders_preferred(&self) -> bool {
        for member in self.testbed.members() {
            let status = member.client.status(CALL_TIMEOUT).await;
            let groups = status.map_or_default(|status| status.groups);
            let is_preferred = |partition: u32| {
                let group = groups.iter().find(|group| group.group == partition);
                group.is_some_and(|group| PREFERRED.has(&format!("n{}", group.leader)))
            };
            if !(1..=self.testbed.options.partitions).all(is_preferred) {
                return false;
            }
        }
        true
    }
}

fn us_between(earlier_ns: u64, later_ns: u64) -> u64 {
    later_ns.saturating_sub(earlier_ns) / 1000
}

fn us_since(earlier_ns: u64) -> u64 {
    us_between(earlier_ns, monotonic_ns())
}
