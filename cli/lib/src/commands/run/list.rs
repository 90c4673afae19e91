//! `holdfast run list`: lists runs, once or as a table that refreshes.

use std::collections::BTreeMap;

use holdfast::{Client, ClientError, Status, wire};
use holdfast_proto::resources::runs::RunSummary;

use crate::{
    commands::listing::{Filter, Limit},
    output::{self, Failure, Format},
    parse::{self, Since},
    terminal, time, words,
};

const STUCK: [Status; 2] = [Status::Quarantined, Status::Paused];
const HEADER: [&str; 5] = ["RUN", "WORKFLOW", "STATUS", "STARTED", "ERROR"];

#[derive(clap::Args)]
pub struct List {
    #[command(flatten)]
    filter: Filter,
    /// Only stuck runs: quarantined, paused, at a stalled worker, or with a full queue of requests
    #[arg(long, conflicts_with = "status")]
    stuck: bool,
    /// Only runs that have dead letters, or have dropped something in the last 7 days
    #[arg(long, conflicts_with = "stuck")]
    losses: bool,
    /// Only runs started within this time, e.g. 24h, or since this date
    #[arg(long, conflicts_with = "started_after", value_parser = parse::since)]
    since: Option<Since>,
    #[command(flatten)]
    limit: Limit,
    /// Refresh every second until Ctrl-C
    #[arg(short, long)]
    watch: bool,
}

impl List {
    pub async fn call(mut self, client: &Client, format: Format) -> Result<(), Failure> {
        if self.stuck {
            self.filter.status = STUCK.to_vec();
        }
        self.filter.resolve_types(client).await?;
        let shows_errors = self.stuck || self.losses || self.filter.is_about_errors();
        let columns = HEADER.len() - usize::from(!shows_errors);
        let header = &HEADER[..columns];
        let cells = |run: &wire::RunSummary| cells(run).into_iter().take(columns).collect();
        if self.watch {
            let lines = async || {
                let mut runs = self.find(client).await?;
                let has_more = self.limit.truncate(&mut runs);
                let mut lines = output::table(header, &runs, cells);
                lines.extend(has_more.then(|| self.limit.more()));
                Ok::<_, Failure>(lines)
            };
            return terminal::refresh(lines).await;
        }
        let mut runs = self.find(client).await?;
        let has_more = self.limit.truncate(&mut runs);
        output::print_resources::<RunSummary, _>(format, header, &runs, cells);
        if has_more {
            self.limit.report_more();
        } else if runs.is_empty() {
            self.filter.report_unknown_workflow(client).await;
        }
        Ok(())
    }

    /// All matching runs, or at least one more than the limit.
    async fn find(&self, client: &Client) -> Result<Vec<wire::RunSummary>, Failure> {
        let mut found = self.read(self.filter.runs(client), |_| true).await?;
        if self.stuck {
            let mut others = self.filter.clone();
            others.status = vec![Status::Waiting, Status::Ready, Status::Running];
            let full = others.runs(client).queue_full();
            found.extend(self.read(full, |_| true).await?);
            found.extend(self.at_stalled_workers(client, others.runs(client)).await?);
            found.sort_by_key(|run| std::cmp::Reverse(run.started_unix_ms));
        }
        Ok(found)
    }

    /// Those of `runs` on which a stalled worker has a lease, with that as their error.
    async fn at_stalled_workers(
        &self,
        client: &Client,
        runs: holdfast::Runs,
    ) -> Result<Vec<wire::RunSummary>, Failure> {
        let workers = match client.list_workers(wire::ListWorkersRequest {}).await {
            Err(ClientError::NotAllowed(_)) => return Ok(Vec::new()), // The key may see runs, but no workers.
            listed => listed?.workers,
        };
        let mut holders = BTreeMap::new();
        for worker in workers.iter().filter(|worker| worker.stalled) {
            holders.extend(
                worker
                    .holds
                    .iter()
                    .map(|lease| (&lease.run_id, &worker.name)),
            );
        }
        if holders.is_empty() {
            return Ok(Vec::new());
        }
        let mut found = self
            .read(runs, |run| {
                !run.queue_full && holders.contains_key(&run.run_id)
            })
            .await?;
        for run in &mut found {
            run.error = Some(wire::RunError {
                message: format!("its worker {} is stalled", holders[&run.run_id]),
                ..wire::RunError::default()
            });
        }
        Ok(found)
    }

    async fn read(
        &self,
        runs: holdfast::Runs,
        is_wanted: impl Fn(&wire::RunSummary) -> bool,
    ) -> Result<Vec<wire::RunSummary>, Failure> {
        let mut runs = runs.page_size(self.limit.page_size());
        if self.losses {
            runs = runs.with_losses();
        }
        if let Some(since) = self.since {
            runs = runs.started_after(since.time());
        }
        let mut found = Vec::new();
        while !self.limit.is_exceeded_by(found.len())
            && let Some(page) = runs.raw_page().await?
        {
            found.extend(page.into_iter().filter(&is_wanted));
        }
        Ok(found)
    }
}

fn cells(run: &wire::RunSummary) -> Vec<String> {
    vec![
        run.run_id.clone(),
        words::workflow(&run.workflow, run.version),
        terminal::status(Status::of(run.status())),
        match run.starts_unix_ms {
            0 => time::display(run.started_unix_ms),
            starts => format!("starts {}", time::date(starts)),
        },
        match &run.error {
            Some(error) => words::short_error(&error.step, &error.code, &error.message),
            None if run.queue_full => "its queue of requests is full".to_owned(),
            None => String::new(),
        },
    ]
}
