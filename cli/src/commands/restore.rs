//! `holdfast restore`: restores the data of a node from a backup, before the node starts.

use std::{path::PathBuf, time::SystemTime};

use holdfast_cli_lib::{
    output::{self, Failure, Format, shell_word},
    parse,
    settings::Globals,
    time, words,
};
use holdfast_node::{
    backup::{self, BackupLocation, RestoreReport},
    storage::recovery::IfAtRisk,
};
use serde_json::json;

use super::{
    backup::{open, place, with_progress},
    recover::at_risk,
};

#[derive(clap::Args)]
#[command(
    after_help = "Examples:\n  holdfast restore --from /mnt/backups --data /var/lib/holdfast --pause-at-risk\n  holdfast restore --from s3://backups/orders --data /var/lib/holdfast --at 2026-12-20T15:00:00Z"
)]
pub struct Restore {
    /// Folder or s3://BUCKET/PREFIX with backups
    #[arg(long, value_name = "PLACE", value_parser = place)]
    from: BackupLocation,
    /// Data folder of the node; it must be empty
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Leave out all later changes [default: as late as possible]
    #[arg(long, value_name = "TIME", value_parser = parse::past_time)]
    at: Option<SystemTime>,
    /// Id of the backup to begin with [default: the newest]
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// Do nothing if the folder has data already, for containers that start again
    #[arg(long)]
    if_empty: bool,
    /// Pause the open runs whose steps may get other idempotency keys than before
    #[arg(long)]
    pause_at_risk: bool,
}

impl Restore {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        let if_at_risk = if self.pause_at_risk {
            IfAtRisk::Pause
        } else {
            IfAtRisk::Continue
        };
        let wanted = backup::Wanted {
            backup: self.backup,
            at_unix_ms: self.at.map(time::to_unix_ms),
            if_at_risk,
        };
        let data = std::path::absolute(&self.data)?;
        if self.if_empty && backup::has_data(&data).map_err(Failure::error)? {
            let data = data.display();
            output::eprint(format_args!(
                "Nothing was restored, because {data} has data"
            ));
            return Ok(());
        }
        let outside = self.from.verify_restore(&data);
        outside.map_err(Failure::error)?;
        let repository = open(&self.from)?;
        let progress = backup::Progress::default();
        let restoring = backup::restore(&repository, &wanted, &data, &progress);
        let report = with_progress("restoring", &progress, restoring).await?;
        print_report(globals.output, &report);
        let how_to_pause = "empty the data folder, and repeat the restore with --pause-at-risk";
        at_risk::warn(&report.at_risk, if_at_risk, how_to_pause);
        if globals.output != Format::Table {
            return Ok(());
        }
        let until = time::rfc3339(report.summary.until_unix_ms).unwrap_or_default();
        let pause = match if_at_risk {
            IfAtRisk::Pause => " --pause-at-risk",
            IfAtRisk::Continue => "",
        };
        output::eprint(format!(
            "For each other node:  holdfast restore --from {} --data DIR --backup {} --at {until}{pause}\n\
             Then start the nodes, and form a new cluster:  holdfast cluster init --from-restore --peers …",
            shell_word(&self.from.to_string()),
            report.summary.backup
        ));
        Ok(())
    }
}

fn print_report(format: Format, report: &RestoreReport) {
    let restored = &report.summary;
    let until = time::rfc3339(restored.until_unix_ms).unwrap_or_default();
    let partitions = report.until_unix_ms.iter();
    let partitions = partitions.map(|(partition, until)| (partition, time::rfc3339(*until)));
    if format != Format::Table {
        let partitions =
            partitions.map(|(partition, until)| json!({ "partition": partition, "until": until }));
        let value = json!({
            "backup": restored.backup, "cluster": restored.cluster, "until": until,
            "open_runs": restored.open_runs, "steps": restored.steps_total,
            "partitions": partitions.collect::<Vec<_>>(), "at_risk": at_risk::json(&report.at_risk),
        });
        return output::print_item(format, &restored.backup, &value);
    }
    let runs = usize::try_from(restored.open_runs).unwrap_or(usize::MAX);
    output::print(format!(
        "Restored backup {} of cluster {} up to {until}, with {}",
        restored.backup,
        restored.cluster,
        words::count(runs, "open run")
    ));
    for (partition, until) in partitions {
        let until = until.as_deref().unwrap_or("its creation");
        output::print(format_args!(
            "partition {partition}: kept everything up to {until}"
        ));
    }
    at_risk::print(&report.at_risk);
}
