//! `bench overload`: offers a cluster several times the load that it can complete, and watches a bystander.
//!
//! Each measurement has a new cluster, because a load leaves a backlog.

mod bystander;
mod load;
mod sender;

use std::{path::PathBuf, time::Duration};

use holdfast::{Client, wire};
use holdfast_local::cgroup::{Group, Limit};
use serde::Serialize;

use self::{
    bystander::{Bystander, Experience},
    load::{Kind, Load},
};
use super::{
    Bench,
    local::Local,
    required,
    workload::{self, Serving},
};
use crate::{
    local_cluster::sum_metric,
    output::{self, Failure, Format},
    progress::Progress,
};

/// The bystander has to be normal this long after the end of a load.
const RECOVERY: Duration = Duration::from_secs(5);
/// How long the bystander is watched before a load, and after the recovery.
const CALM: Duration = Duration::from_secs(3);
/// It is short, so that a confined node is slow, and does not stand still for long.
const PERIOD_US: u32 = 10_000;

#[derive(clap::Args)]
pub struct Overload {
    /// Kinds of load, separated by commas [default: all]
    #[arg(
        long,
        value_enum,
        ignore_case = true,
        value_delimiter = ',',
        value_name = "KIND"
    )]
    load: Vec<Kind>,
    /// Let this `holdfast` offer the starts, such as that of an earlier release
    #[arg(long, value_name = "PROGRAM", conflicts_with = "load")]
    sender: Option<PathBuf>,
    /// Multiples of the best rate that are offered, separated by commas
    #[arg(long, value_delimiter = ',', default_value = "1,3,10", value_parser = clap::value_parser!(u32).range(1..=100))]
    times: Vec<u32>,
    /// Share of a core for each node in percent, from 10; needs root, unless it is 0 for no limit
    #[arg(long, default_value_t = 20, value_name = "PERCENT", value_parser = clap::value_parser!(u32).range(..=10_000))]
    cpu: u32,
}

/// What one multiple of the best rate has done to a cluster.
#[derive(Serialize)]
struct Report {
    bench: String,
    best_per_s: f64,
    completed_per_s: f64,
    errors: u64,
    elections: u64,
    lost_leases: f64,
    usual_mib: u64,
    most_mib: u64,
    usual: Experience,
    under_load: Experience,
    afterwards: Experience,
    paused_payments: usize,
}

impl Overload {
    pub async fn measure(&self, bench: &Bench, format: Format) -> Result<(), Failure> {
        let kinds = match &self.load[..] {
            [] if self.sender.is_some() => &[Kind::Starts],
            [] => clap::ValueEnum::value_variants(),
            chosen => chosen,
        };
        for &kind in kinds {
            let progress = Progress::spinner(&format!("finding the best rate of {kind}"));
            let warm_up = Duration::from_secs(bench.warm_up);
            let best =
                async |_: &Local, load: &Load| load.best_rate(warm_up, bench.duration()).await;
            let best = self.with_cluster(bench, format, kind, best).await?;
            drop(progress);
            for &times in &self.times {
                let progress = Progress::spinner(&format!("offering {times} times as much"));
                let name = format!("overload {kind} x{times}");
                let overload = async |local: &Local, load: &Load| {
                    let (rate, duration) = (best * f64::from(times), bench.duration());
                    let offer = async {
                        match &self.sender {
                            Some(program) => sender::offer(program, local, rate, duration).await,
                            None => Ok(load.offer(rate, duration).await),
                        }
                    };
                    watch(local, name, best, offer).await
                };
                let report = self.with_cluster(bench, format, kind, overload).await?;
                drop(progress);
                report.print(bench.json)?;
            }
        }
        Ok(())
    }

    /// Calls `measure` with new nodes that are confined, and a load that is ready to begin.
    async fn with_cluster<T>(
        &self,
        bench: &Bench,
        format: Format,
        kind: Kind,
        measure: impl AsyncFnOnce(&Local, &Load) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let local = Local::start(required(bench.local)?, bench.partitions).await?;
        let cluster = local.globals(format);
        let client = Client::connect(&cluster.endpoints).await?;
        let with_load = async |_: &_| {
            let load = Load::prepare(kind, &local).await?;
            let _groups = self.confine(&local)?;
            Box::pin(measure(&local, &load)).await
        };
        workload::with_worker(&client, &cluster, Serving::Workflows, with_load).await
    }

    fn confine(&self, local: &Local) -> Result<Vec<Group>, Failure> {
        if self.cpu == 0 {
            return Ok(Vec::new());
        }
        let limit = Limit::Cpu {
            time_us: self.cpu * (PERIOD_US / 100),
            period_us: PERIOD_US,
        };
        let nodes = local.cluster.ids().map(|id| local.cluster.node(id));
        let groups = nodes.filter_map(|node| Some(Group::confine(node.name(), node.pid()?, limit)));
        groups.collect::<Result<_, _>>().map_err(|error| {
            Failure::error(format!(
                "cannot confine the nodes to {} % of a core ({error}); choose at least 10, or 0 for no limit",
                self.cpu
            ))
        })
    }
}

/// Watches the nodes and the bystander before, during and after a load.
async fn watch(
    local: &Local,
    name: String,
    best_per_s: f64,
    offer: impl Future<Output = Result<load::Outcome, Failure>>,
) -> Result<Report, Failure> {
    let client = Client::connect(&local.cluster.endpoints()).await?;
    let bystander = Bystander::start(local.cluster.endpoints()).await?;
    let (usual, ()) = bystander.during(tokio::time::sleep(CALM)).await?;
    let (usual_mib, first_terms) = (local.most_mib(), sum_of_terms(&client).await?);
    let mut most_mib = usual_mib;
    let watch_memory = async {
        loop {
            tokio::time::sleep(Duration::from_millis(200)).await;
            most_mib = most_mib.max(local.most_mib());
        }
    };
    let (under_load, outcome) = tokio::select! {
        watched = bystander.during(offer) => watched?,
        never = watch_memory => never,
    };
    let outcome = outcome?;
    tokio::time::sleep(RECOVERY).await;
    let (afterwards, ()) = bystander.during(tokio::time::sleep(CALM)).await?;
    let pages = local.metrics().await?;
    let expired = |page: &String| sum_metric(page, "holdfast_leases_expired_total", "");
    Ok(Report {
        bench: name,
        best_per_s,
        completed_per_s: outcome.completed_per_s,
        errors: outcome.errors,
        elections: sum_of_terms(&client).await?.saturating_sub(first_terms),
        lost_leases: pages.iter().map(expired).fold(0.0, f64::max),
        usual_mib,
        most_mib,
        usual,
        under_load,
        afterwards,
        paused_payments: bystander.stop().await?,
    })
}

/// Each election raises it.
async fn sum_of_terms(client: &Client) -> Result<u64, Failure> {
    let status = client.cluster_status(wire::ClusterStatusRequest::default());
    Ok(status.await?.groups.iter().map(|group| group.term).sum())
}

impl Report {
    fn print(&self, as_json: bool) -> Result<(), Failure> {
        if as_json {
            output::print(serde_json::to_string(self).map_err(Failure::error)?);
            return Ok(());
        }
        let (completed, best) = (self.completed_per_s, self.best_per_s);
        output::print(format!(
            "{}: {completed:.0} of {best:.0} per second ({:.0} %), errors {}",
            self.bench,
            100.0 * completed / best,
            self.errors
        ));
        output::print(format!(
            "    elections {}, lost leases {}, paused payments {}, memory {} MiB (usual {})",
            self.elections, self.lost_leases, self.paused_payments, self.most_mib, self.usual_mib
        ));
        output::print(format!("    bystander, usual:      {}", self.usual));
        output::print(format!("    bystander, under load: {}", self.under_load));
        output::print(format!("    bystander, afterwards: {}", self.afterwards));
        Ok(())
    }
}
