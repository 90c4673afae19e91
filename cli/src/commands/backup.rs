//! `holdfast backup`: makes backups of a cluster, lists them, and verifies them.

use std::{path::PathBuf, pin::pin, sync::atomic::Ordering, time::Duration};

use holdfast::{Client, wire};
use holdfast_cli_lib::{
    commands::{
        backup::{create, part},
        client,
    },
    output::{self, Failure, Format},
    parse,
    progress::Progress,
    settings::Globals,
    time,
    words::size,
};
use holdfast_node::backup::{self, BackupError, BackupLocation, Manifest, Repository, S3Settings};
use serde_json::{Value, json};

const POLL_EVERY: Duration = Duration::from_millis(500);
/// After a failure, `verify --every` tries again this soon, because there may be no backup yet.
const RETRY_AFTER: Duration = Duration::from_hours(1);
/// The setting of the cluster with the place of its backups.
const PLACE_SETTING: &str = "backup.to";

#[derive(clap::Subcommand)]
pub enum Backup {
    /// Make a backup while the cluster works; only new data is stored
    #[command(
        after_help = "Examples:\n  holdfast backup create --to /mnt/backups\n  holdfast backup create --to s3://backups/orders"
    )]
    Create {
        /// Folder or s3://BUCKET/PREFIX, as the node reaches it [default: backup.to of the cluster]
        #[arg(long, value_name = "PLACE", value_parser = place)]
        to: Option<BackupLocation>,
        /// Id of the node that makes the backup; 0 for any
        #[arg(long, default_value_t = 0)]
        node: u64,
    },
    /// List backups
    #[command(
        after_help = "Examples:\n  holdfast backup list\n  holdfast backup list --from /mnt/backups -o json"
    )]
    List {
        #[command(flatten)]
        from: Source,
    },
    /// Restore a backup into a temporary folder, and check all data
    #[command(
        after_help = "Examples:\n  holdfast backup verify --from /mnt/backups\n  holdfast backup verify --backup 20261220T150000Z-1a2b3c4d"
    )]
    Verify {
        #[command(flatten)]
        from: Source,
        /// Id of the backup [default: the newest]
        #[arg(long, value_name = "ID")]
        backup: Option<String>,
        /// Folder for the temporary copy [default: that of the system]
        #[arg(long, value_name = "DIR")]
        temp: Option<PathBuf>,
        /// Repeat the check at this interval, for containers without cron; a failed check is retried within an hour
        #[arg(long, value_name = "DURATION", value_parser = parse::time_limit)]
        every: Option<Duration>,
    },
}

#[derive(Clone, clap::Args)]
pub struct Source {
    /// Folder or s3://BUCKET/PREFIX [default: backup.to of the cluster]
    #[arg(long, value_name = "PLACE", value_parser = place)]
    from: Option<BackupLocation>,
}

impl Source {
    async fn open(self, globals: &Globals) -> Result<Repository, Failure> {
        let place = match self.from {
            Some(place) => place,
            None => place_of_cluster(&client(globals).await?).await?,
        };
        open(&place)
    }
}

/// Reads a place. A relative folder is one on this machine.
pub fn place(text: &str) -> Result<BackupLocation, String> {
    if text.contains("://") {
        return text.parse();
    }
    // As a folder, `s3:/backups` would keep the backups on the disk of the node.
    if text.to_ascii_lowercase().starts_with("s3:") {
        return Err(format!(
            "{text:?} lacks a slash; expected s3://BUCKET/PREFIX"
        ));
    }
    let folder = std::path::absolute(holdfast_proto::path::parse(text)?)
        .map_err(|cause| cause.to_string())?;
    Ok(BackupLocation::Folder(folder))
}

pub fn open(place: &BackupLocation) -> Result<Repository, Failure> {
    let opened = place.open(&S3Settings::from_environment());
    opened.map_err(Failure::error)
}

async fn place_of_cluster(client: &Client) -> Result<BackupLocation, Failure> {
    let settings = client.cluster_settings(wire::SettingsRequest {}).await?;
    let mut settings = settings.settings.into_iter();
    let setting = settings.find(|setting| setting.name == PLACE_SETTING && setting.is_set);
    let setting = setting.ok_or_else(|| {
        Failure::usage(
            "name a place with --from, or set it with `holdfast cluster set backup.to=…`",
        )
    })?;
    setting.value.parse().map_err(Failure::error)
}

impl Backup {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        match self {
            Self::Create { to, node } => {
                let client = client(globals).await?;
                let to = to.map_or_default(|to| to.to_string());
                let made = create(&client, to, node).await?;
                print_made(&made, globals.output);
            }
            Self::List { from } => {
                let repository = from.open(globals).await?;
                let listed = backup::list(&repository).await;
                let (backups, damaged) = listed.map_err(Failure::error)?;
                let header = ["BACKUP", "CLUSTER", "DATA UP TO", "SIZE", "NEW", "NODE"];
                output::print_rows_as(globals.output, &header, &backups, to_json, cells);
                if backups.is_empty() && damaged.is_empty() {
                    let place = repository.place();
                    output::eprint(format!("There are no backups in {place}"));
                }
                let damaged: Vec<String> = damaged.iter().map(ToString::to_string).collect();
                if !damaged.is_empty() {
                    return Err(Failure::error(damaged.join("\n")));
                }
            }
            Self::Verify {
                from,
                backup,
                temp,
                every,
            } => loop {
                let verifying = async {
                    let repository = from.clone().open(globals).await?;
                    verify(&repository, backup.clone(), temp.clone(), globals.output).await
                };
                let verified = verifying.await;
                let Some(every) = every else { return verified };
                let wait = match verified {
                    Ok(()) => every,
                    Err(failure) => {
                        output::eprint(failure.message);
                        every.min(RETRY_AFTER)
                    }
                };
                tokio::time::sleep(wait).await;
            },
        }
        Ok(())
    }
}

fn print_made(made: &wire::CreateBackupReply, format: Format) {
    let until = time::rfc3339(made.until_unix_ms).unwrap_or_default();
    if format == Format::Table {
        output::print(format!(
            "Backup {} in {}: {}, of which {} are new, up to {until}",
            made.backup,
            made.place,
            size(made.total_bytes),
            size(made.new_bytes)
        ));
        return;
    }
    let value = json!({
        "id": made.backup, "place": made.place, "node": made.node, "until": until,
        "bytes": made.total_bytes, "new_bytes": made.new_bytes,
    });
    output::print_item(format, &made.backup, &value);
}

fn to_json(manifest: &Manifest) -> Value {
    let positions = manifest.groups.iter();
    let positions = positions.map(|at| json!({ "partition": at.group, "index": at.index }));
    json!({
        "id": manifest.id, "cluster": manifest.cluster, "node": manifest.node, "release": manifest.release,
        "until": time::rfc3339(manifest.made_unix_ms), "bytes": manifest.total_bytes(),
        "new_bytes": manifest.new_bytes, "positions": positions.collect::<Vec<_>>(),
    })
}

fn cells(manifest: &Manifest) -> Vec<String> {
    vec![
        manifest.id.clone(),
        manifest.cluster.clone(),
        time::display(manifest.made_unix_ms),
        size(manifest.total_bytes()),
        size(manifest.new_bytes),
        manifest.node.to_string(),
    ]
}

async fn verify(
    repository: &Repository,
    backup: Option<String>,
    temporary: Option<PathBuf>,
    format: Format,
) -> Result<(), Failure> {
    let wanted = backup::Wanted {
        backup,
        ..backup::Wanted::default()
    };
    let temporary = temporary.unwrap_or_else(std::env::temp_dir);
    let progress = backup::Progress::default();
    let verifying = backup::verify(repository, &wanted, &temporary, &progress);
    let verified = with_progress("verifying", &progress, verifying).await?;
    let id = &verified.manifest.id;
    let until = time::rfc3339(verified.restored.until_unix_ms).unwrap_or_default();
    if format == Format::Table {
        output::print(format!(
            "Backup {id} is intact: {} in {} rows, and the log up to {until} in {} objects",
            size(verified.manifest.total_bytes()),
            verified.rows,
            verified.segments
        ));
        return Ok(());
    }
    let value = json!({
        "id": id, "until": until, "rows": verified.rows, "segments": verified.segments,
        "bytes": verified.manifest.total_bytes(), "open_runs": verified.restored.open_runs,
    });
    output::print_item(format, id, &value);
    Ok(())
}

/// Shows how many bytes are done while `work` continues.
pub(crate) async fn with_progress<T>(
    what: &str,
    progress: &backup::Progress,
    work: impl Future<Output = Result<T, BackupError>>,
) -> Result<T, Failure> {
    let line = Progress::spinner(what);
    let mut work = pin!(work);
    loop {
        tokio::select! {
            done = &mut work => return done.map_err(Failure::error),
            () = tokio::time::sleep(POLL_EVERY) => {
                let done = progress.done_bytes.load(Ordering::Relaxed);
                let total = progress.total_bytes.load(Ordering::Relaxed);
                line.set_message(format!("{what}: {}", part(done, total)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relative_folder_is_one_on_this_machine() {
        let here = std::env::current_dir().unwrap().join("backups");
        assert_eq!(place("backups"), Ok(BackupLocation::Folder(here)));
        assert!(place("ftp://x").is_err());
    }

    #[test]
    fn a_bucket_with_a_missing_slash_is_no_folder() {
        for typo in ["s3:/backups/orders", "S3:backups"] {
            let refused = place(typo).unwrap_err();
            assert!(refused.contains("s3://BUCKET/PREFIX"), "{refused}");
        }
        assert!(place("./s3:").is_ok());
    }
}
