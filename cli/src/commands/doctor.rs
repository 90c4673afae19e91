//! `holdfast doctor`: checks this machine and its cluster for problems, and prints nothing if there are none.

#[cfg(feature = "server")]
mod disk;

use std::{
    io::Write,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use holdfast::ClientError;
use holdfast_cli_lib::{
    commands::{client_without_notice, cluster::status},
    output::{self, Exit, Failure},
    settings::Globals,
};
use holdfast_proto::resources::cluster_warnings::{self, ClusterWarning, WarningKind};

/// A node that does not respond for this long is not healthy.
const HEALTHY_WITHIN: Duration = Duration::from_secs(4);
/// Without a node, the other checks are enough. A node waits a second for one that does not answer.
const STATUS_WITHIN: Duration = Duration::from_secs(2);
/// An attempt that takes longer has failed because no answer came, and not because the connection was refused.
const SILENT_FOR: Duration = Duration::from_millis(400);
/// A slower sync makes every step slow.
const SYNC_MS_MAX: u128 = 20;
const SYNCS: usize = 9;
/// A busy node has thousands of connections and files.
const OPEN_FILES_MIN: u64 = 4_096;
/// Any of these can build RocksDB.
const COMPILERS: [&str; 3] = ["clang++", "g++", "c++"];
/// Where distributions install libclang, besides the folders of each LLVM version in `/usr/lib`.
const LIBRARY_FOLDERS: [&str; 5] = [
    "/usr/lib/x86_64-linux-gnu",
    "/usr/lib/aarch64-linux-gnu",
    "/usr/lib64",
    "/usr/lib",
    "/usr/local/lib",
];

#[derive(clap::Args)]
#[command(
    after_help = "Examples:\n  holdfast doctor --data /var/lib/holdfast\n  holdfast doctor healthcheck"
)]
pub struct Doctor {
    #[command(subcommand)]
    check: Option<Check>,
    /// Data folder of the node; the folder for temporary files if omitted
    #[arg(long)]
    data: Option<PathBuf>,
    /// First of the node's three ports
    #[arg(long, default_value_t = 7100)]
    port: u16,
}

#[derive(clap::Subcommand)]
enum Check {
    /// Check that a node responds, for container health checks
    #[command(
        after_help = "Examples:\n  holdfast doctor healthcheck\n  holdfast doctor healthcheck --endpoints 10.0.0.1:7100"
    )]
    Healthcheck,
    #[cfg(feature = "server")]
    Disk(disk::Disk),
}

impl Doctor {
    pub async fn call(self, globals: &Globals) -> Result<(), Failure> {
        match self.check {
            Some(Check::Healthcheck) => return check_health(globals).await,
            #[cfg(feature = "server")]
            Some(Check::Disk(disk)) => return disk.call(globals.output),
            None => {}
        }
        let data = self.data.clone().map_or_else(std::env::temp_dir, existing);
        let mut problems = vec![
            check_sync(&data),
            check_open_files(),
            check_clock_synchronized(),
        ];
        if is_source_folder() {
            problems.extend([check_compiler(), check_libclang()]);
        }
        #[cfg(feature = "server")]
        {
            // Without a data folder, this is a machine for development, whose disk is mostly used for other things.
            if self.data.is_some() {
                problems.push(check_free_space(&data));
            }
            problems.push(check_ports(self.port));
        }
        let problems: Vec<String> = problems.into_iter().flatten().collect();
        problems.iter().for_each(output::print);
        let warnings = warnings_of_cluster(globals, self.port)
            .await
            .unwrap_or_default();
        for warning in &warnings {
            output::print(format!("warning: {}", warning.message));
        }
        // Scripts check a machine before its node starts, so most warnings about the cluster do not fail the command.
        let is_clock_wrong = warnings
            .iter()
            .any(|warning| warning.kind == WarningKind::ClusterClock);
        if problems.is_empty() && !is_clock_wrong {
            Ok(())
        } else {
            Err(Failure::new(Exit::Error, ""))
        }
    }
}

/// Asks the nodes for the members of the cluster. A busy node may miss the first attempt, and is healthy all the same.
async fn check_health(globals: &Globals) -> Result<(), Failure> {
    let client = client_without_notice(globals).await?;
    let until = Instant::now() + HEALTHY_WITHIN;
    loop {
        let asked_at = Instant::now();
        match client.topology().await {
            // A node that needs an API key responds as well.
            Ok(_) | Err(ClientError::NotAllowed(_)) => return Ok(()),
            Err(ClientError::Unavailable(_))
                if asked_at.elapsed() > SILENT_FOR && Instant::now() < until => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// The data folder, or the folder in which the node will create it.
fn existing(folder: PathBuf) -> PathBuf {
    let is_missing = !folder.exists();
    let parent = folder.parent().filter(|parent| parent.exists());
    let parent = parent.filter(|_| is_missing).map(Path::to_owned);
    parent.unwrap_or(folder)
}

fn check_sync(folder: &Path) -> Option<String> {
    let path = folder.join(format!("holdfast-doctor-{}", std::process::id()));
    let times = sync_times_ms(&path);
    let _ = std::fs::remove_file(&path); // It may not have been created.
    let folder = folder.display();
    match times {
        Err(cause) if cause.kind() == std::io::ErrorKind::PermissionDenied => Some(format!(
            "cannot write to {folder}: {cause}; call this as root or as the user of the node, or choose another folder with --data"
        )),
        Err(cause) => Some(format!(
            "cannot write to {folder}: {cause}; choose a writable folder with --data"
        )),
        Ok(times) => {
            let median = times[SYNCS / 2];
            (median > SYNC_MS_MAX).then(|| {
                format!(
                    "a sync in {folder} takes {median} ms, and every step waits for one; use a faster disk"
                )
            })
        }
    }
}

/// The durations of several syncs, in ascending order.
fn sync_times_ms(path: &Path) -> std::io::Result<Vec<u128>> {
    let mut file = std::fs::File::create(path)?;
    let mut times = Vec::new();
    for _ in 0..SYNCS {
        let started = Instant::now();
        file.write_all(&[0; 4096])?;
        file.sync_data()?;
        times.push(started.elapsed().as_millis());
    }
    times.sort_unstable();
    Ok(times)
}

/// Compares the free space with the marks of a node whose environment is the same.
#[cfg(feature = "server")]
fn check_free_space(folder: &Path) -> Option<String> {
    use holdfast_node::{
        settings::{Overrides, Settings},
        storage::disk::Disk,
    };
    let mut overrides = Overrides::from_environment();
    let variables = &mut overrides.environment;
    variables.retain(|(name, _)| name.starts_with("HOLDFAST_DISK__"));
    let overrides = overrides.set("node.id", 1);
    let settings = Settings::load(&overrides.set("node.data", folder.display()));
    let marks = match settings {
        Ok(settings) => settings.disk,
        Err(invalid) => return Some(invalid.to_string()),
    };
    let disk = Disk::new(folder, marks);
    let low = disk
        .verify_proposals()
        .and_then(|()| disk.verify_starts())
        .err()?;
    Some(format!(
        "{} % of the disk of {} is free, less than the threshold of {} %: {} refused by a node; free space there",
        low.free_percent,
        folder.display(),
        low.threshold_percent,
        low.refused
    ))
}

/// Checks the hard limit, because a node raises its soft limit by itself.
fn check_open_files() -> Option<String> {
    let limits = std::fs::read_to_string("/proc/self/limits").ok()?;
    let line = limits
        .lines()
        .find(|line| line.starts_with("Max open files"))?;
    let hard_limit: u64 = line.split_whitespace().nth(4)?.parse().ok()?;
    (hard_limit < OPEN_FILES_MIN)
        .then(|| format!("the limit of open files is {hard_limit}; raise it with: ulimit -n 65536"))
}

/// Leaders use the median of the nodes' clocks, so one wrong clock does little harm, but a majority of them does.
fn check_clock_synchronized() -> Option<String> {
    let output = Command::new("timedatectl")
        .args(["show", "--property=NTPSynchronized", "--value"])
        .output();
    // Without systemd nothing is known.
    let output = output.ok().filter(|output| output.status.success())?;
    (output.stdout.trim_ascii() == b"no").then(|| {
        "the clock is not synchronized, and timers of runs depend on it; enable it with: timedatectl set-ntp true"
            .to_owned()
    })
}

/// Asks the cluster, or otherwise the node of this machine, for its warnings. `None` if no node answers.
async fn warnings_of_cluster(globals: &Globals, port: u16) -> Option<Vec<ClusterWarning>> {
    let mut globals = globals.clone();
    if globals.endpoints.is_empty() {
        globals.endpoints.push(format!("127.0.0.1:{port}"));
    }
    let client = client_without_notice(&globals).await.ok()?;
    let reading = tokio::time::timeout(STATUS_WITHIN, status::read(&client));
    Some(cluster_warnings::of(&reading.await.ok()?.ok()?))
}

/// Whether Holdfast may be built here; on other machines no compiler is needed.
fn is_source_folder() -> bool {
    let folder = std::env::current_dir().unwrap_or_default();
    folder
        .ancestors()
        .any(|folder| folder.join("Cargo.toml").exists())
}

fn check_compiler() -> Option<String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_installed = std::env::split_paths(&path)
        .any(|folder| COMPILERS.iter().any(|name| folder.join(name).exists()));
    (!is_installed)
        .then(|| "no C++ compiler found, which RocksDB needs; run: scripts/setup".to_owned())
}

fn check_libclang() -> Option<String> {
    let folders: Vec<PathBuf> = match std::env::var_os("LIBCLANG_PATH") {
        Some(folder) => vec![folder.into()],
        None => {
            let llvm = entries(Path::new("/usr/lib"))
                .filter(|entry| entry.file_name().to_string_lossy().starts_with("llvm"));
            let llvm = llvm.map(|entry| entry.path().join("lib"));
            llvm.chain(LIBRARY_FOLDERS.iter().map(PathBuf::from))
                .collect()
        }
    };
    let is_libclang = |file: std::fs::DirEntry| {
        let name = file.file_name().to_string_lossy().into_owned();
        name.starts_with("libclang") && name.contains(".so")
    };
    let is_installed = folders
        .iter()
        .any(|folder| entries(folder).any(is_libclang));
    (!is_installed).then(|| {
        "no libclang found, which the RocksDB bindings need; run: scripts/setup, or set LIBCLANG_PATH".to_owned()
    })
}

/// The readable entries of a folder; none if it does not exist.
fn entries(folder: &Path) -> impl Iterator<Item = std::fs::DirEntry> + use<> {
    std::fs::read_dir(folder).into_iter().flatten().flatten()
}

/// Ports in use by another program than a node.
#[cfg(feature = "server")]
fn check_ports(first: u16) -> Option<String> {
    use holdfast_local::cluster::claim_ports;
    let claim = claim_ports(first, 1);
    let busy = match &claim {
        Ok(claim) => claim.busy.first()?,
        Err(cause) => return Some(cause.to_string()),
    };
    let holder = busy.holder.as_ref();
    let is_node = holder.is_some_and(|(_, name)| name.starts_with("holdfast"));
    (!is_node)
        .then(|| format!("{busy}; stop that process, or set listen.* to other ports for the node"))
}
