//! The commands, one file each.

pub(crate) mod actor;
pub(crate) mod audit;
pub mod backup;
pub(crate) mod batch;
#[cfg(feature = "server")]
pub mod bench;
pub mod cert;
pub mod cluster;
pub(crate) mod completions;
pub mod config;
#[cfg(feature = "server")]
pub mod conformance;
pub(crate) mod dead_letter;
pub(crate) mod debug;
pub(crate) mod deploy;
pub(crate) mod diverging;
pub(crate) mod key;
mod leftovers;
pub(crate) mod limit;
pub(crate) mod listing;
pub mod new;
pub(crate) mod people;
pub(crate) mod queue;
pub(crate) mod replay;
pub(crate) mod run;
pub(crate) mod run_id;
pub(crate) mod run_order;
pub(crate) mod schedule;
pub(crate) mod step;
pub(crate) mod wait;
pub(crate) mod worker;
pub(crate) mod workflow;

use std::{
    fs::OpenOptions,
    io::{self, Write},
    path::Path,
    time::Duration,
};

use holdfast::{Client, ClientError};

use crate::{
    output::{self, Failure},
    settings::Globals,
};

/// The time between two checks whether a node answers.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Connects to the cluster of the settings, by default to the node on this machine. Soon prints if no node answers.
pub async fn client(globals: &Globals) -> Result<Client, Failure> {
    let client = client_without_notice(globals).await?;
    tokio::spawn(report_silence(client.clone(), globals.endpoints.clone()));
    Ok(client)
}

/// A client for commands that end before the time which the notice names.
pub async fn client_without_notice(globals: &Globals) -> Result<Client, Failure> {
    let mut builder = match globals.endpoints.as_slice() {
        [] => Client::builder().endpoints(&[Client::LOCAL]),
        endpoints => Client::builder().endpoints(endpoints),
    };
    if let Some(ca) = &globals.ca {
        builder = builder.ca_certificate(ca);
    }
    if let Some(certificate) = &globals.certificate {
        builder = builder.client_certificate(certificate);
    }
    if let Some(key) = globals.api_key()? {
        builder = builder.api_key(key.text());
    }
    Ok(builder.fail_unformed().connect().await?)
}

/// Prints after two seconds that no node answers, because calls are repeated for about 20 seconds. A busy node may miss
/// the first check.
async fn report_silence(client: Client, endpoints: Vec<String>) {
    let mut last_error = None;
    for _ in 0..2 {
        tokio::time::sleep(CHECK_EVERY).await;
        match client.topology().await {
            Err(error @ ClientError::Unavailable(_)) => last_error = Some(error),
            Ok(_) | Err(_) => return,
        }
    }
    let Some(error) = last_error.map(output::one_line) else {
        return;
    };
    let is_default = endpoints.iter().all(|endpoint| endpoint == Client::LOCAL);
    let advice = if is_default {
        "`holdfast dev` starts a node on this machine"
    } else {
        "`holdfast config explain` shows where the addresses come from"
    };
    output::eprint(format!("{error}; trying again for about 20 s. {advice}"));
}

/// Replaces a file in one step, so that readers never see a part of it.
pub fn write_atomically(file: &Path, text: &str) -> io::Result<()> {
    let mut temporary = file.as_os_str().to_owned();
    temporary.push(".new");
    std::fs::write(&temporary, text)?;
    std::fs::rename(temporary, file)
}

/// Creates a file that only its owner can read. An existing file stays as it is.
fn create_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let written = options.open(path)?.write_all(bytes);
    // For example, because the disk is full. The next attempt would refuse to replace the file.
    written.inspect_err(|_| drop(std::fs::remove_file(path)))
}

/// Why the file of `--to` could not be created.
fn not_created(path: &Path, cause: &io::Error) -> Failure {
    let path = path.display();
    Failure::error(format!(
        "cannot create {path}: {cause}; choose another file with --to"
    ))
}
