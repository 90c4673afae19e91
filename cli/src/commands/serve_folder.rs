//! `holdfast serve-folder`: the node that a client starts for an endpoint such as `file:./shop-data`.
//!
//! `holdfast_proto::folder` describes how the two work together.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Duration,
};

use holdfast_cli_lib::{
    output::{self, Failure},
    signals,
};
use holdfast_node::{
    diagnostics::logs,
    serve::{self, Node, ServeError},
    settings::{
        Overrides, Settings,
        kept::{self, Changes},
    },
};
use holdfast_proto::{
    folder::{self, Announcement},
    forms,
};
use rustix::process::{Signal, getpid, kill_process, setsid};

use super::dev;

const ANY_PORT: &str = "127.0.0.1:0";
/// With less, a node would fill the disk soon after its start, end, and be started again without a word.
const FREE_BYTES_MIN: u64 = 16 << 20;
/// A log that is larger at a start is begun again.
const LOG_BYTES_MAX: u64 = 8 << 20;
const CHECK_FOLDER_EVERY: Duration = Duration::from_millis(100);
const CLUSTER_NAME_CHARS_MAX: usize = 25;

#[derive(clap::Args)]
pub struct ServeFolder {
    folder: PathBuf,
    /// End after this time without a client
    #[arg(long, env = "HOLDFAST_FOLDER_IDLE", default_value = "1m", value_parser = forms::duration)]
    folder_idle: Duration,
    /// Start no node, and only let the folder keep the settings in the environment
    #[arg(long = folder::KEEP_OPTION)]
    only_keeps: bool,
}

impl ServeFolder {
    pub fn call(self) -> Result<(), Failure> {
        if self.only_keeps {
            return self.keep_for_running_node();
        }
        // Neither Ctrl-C nor the end of a terminal is meant for the node. The call fails if it has no terminal to leave.
        let _ = setsid();
        verify_space(&self.folder)?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .enable_all()
            .build()?;
        runtime.block_on(self.serve())
    }

    fn keep_for_running_node(&self) -> Result<(), Failure> {
        let read = || kept::read(&self.folder.join(kept::FILE)).map_err(Failure::usage);
        let before = read()?;
        let notes = serve::keep_settings(&self.given(ANY_PORT)?, Changes::Longer)
            .map_err(Failure::error)?;
        notes.iter().for_each(output::eprint);
        if read()? != before {
            output::eprint(
                "the node of the folder runs already, and applies this at its next start; a longer retention applies now",
            );
        }
        Ok(())
    }

    async fn serve(&self) -> Result<(), Failure> {
        let stopped = signals::end_requested()?;
        let node = self.start().await?;
        let announced = self.announce(&node).await;
        if let Ok(announcement) = &announced {
            tokio::select! {
                () = stopped => {}
                () = node.unused_for(self.folder_idle) => {}
                () = removal_of(announcement, &self.folder) => exit_without_writing(),
            }
        }
        // Clients that come from now on wait for the end of this process, and start another one.
        let served = announced.map(drop);
        node.stop().await;
        served
    }

    /// Prefers the port of the last start, so that the console keeps its address.
    async fn start(&self) -> Result<Node, Failure> {
        let last = Announcement::of_last(&self.folder).filter(|last| last.is_on_demand);
        if let Some(last) = last {
            match Node::start(self.settings(&last.api)?).await {
                Err(ServeError::Listen { .. }) => {}
                started => return started.map_err(not_started),
            }
        }
        let started = Node::start(self.settings(ANY_PORT)?).await;
        started.map_err(not_started)
    }

    fn settings(&self, api: &str) -> Result<Settings, Failure> {
        let given = self.given(api)?;
        given
            .with_kept(kept::FILE, Changes::All)
            .map_err(Failure::usage)
    }

    /// The settings without those that the folder keeps.
    fn given(&self, api: &str) -> Result<Settings, Failure> {
        let overrides = dev::on_this_machine(Overrides::from_environment(), &self.folder)
            .set("listen.api", api)
            .set("listen.peer", ANY_PORT)
            .set("listen.admin", ANY_PORT)
            .set("listen.private", true)
            .set("advertise.api", "")
            .set("advertise.peer", "")
            .set("testing.unsynced", false)
            .set("telemetry.format", "text");
        let settings = Settings::load(&overrides).map_err(Failure::usage)?;
        logs::init_logs(&settings).map_err(Failure::error)?;
        // If `holdfast serve` has had the folder, its retention stays.
        settings
            .with_kept(folder::REGULAR_MARK, Changes::Longer)
            .map_err(Failure::usage)
    }

    /// Makes the node ready, and lets clients find it until the returned file is closed.
    async fn announce(&self, node: &Node) -> Result<File, Failure> {
        let formed = node.form_alone(&self.cluster_name()).await;
        formed.map_err(not_started)?;
        node.store_own_addresses().await.map_err(not_started)?;
        let members = node.member_count();
        if members > 1 {
            return Err(Failure::error(format!(
                "it belongs to a cluster of {members} nodes; start its node with `holdfast serve`, and use the addresses of the nodes as endpoints"
            )));
        }
        let given = self.given(ANY_PORT)?;
        let notes = node.keep_settings(&given).await.map_err(not_started)?;
        notes.iter().for_each(output::eprint);
        let log = folder::open_log(&self.folder)?;
        if log.metadata()?.len() > LOG_BYTES_MAX {
            log.set_len(0)?;
        }
        let announcement = Announcement {
            api: node.api().to_string(),
            process: std::process::id(),
            is_on_demand: true,
        };
        let file = announcement.publish(&self.folder)?;
        // This also closes the pipe on which the client waits.
        rustix::stdio::dup2_stderr(log).map_err(io::Error::from)?;
        Ok(file)
    }

    fn cluster_name(&self) -> String {
        let name = self.folder.file_name().unwrap_or("local".as_ref());
        let name = name.to_string_lossy();
        name.chars().take(CLUSTER_NAME_CHARS_MAX).collect()
    }
}

/// The client names the folder, and its user has no `--data` to correct.
fn not_started(error: ServeError) -> Failure {
    match error {
        ServeError::Folder { cause, .. } => {
            Failure::error(format!("it cannot be written: {cause}"))
        }
        error => Failure::error(error),
    }
}

fn verify_space(folder: &Path) -> Result<(), Failure> {
    let disk = rustix::fs::statvfs(folder).map_err(io::Error::from)?;
    let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
    // Some file systems report no size at all.
    if disk.f_blocks == 0 || free_bytes >= FREE_BYTES_MIN {
        return Ok(());
    }
    Err(Failure::error(format!(
        "its disk is full: {} MiB are free, and a node needs {}; free some space, and all runs continue",
        free_bytes >> 20,
        FREE_BYTES_MIN >> 20
    )))
}

/// Completes when the folder no longer has this file: the folder was deleted, or `holdfast serve` wants it.
async fn removal_of(announcement: &File, folder: &Path) {
    let path = folder.join(folder::ADDRESS_FILE);
    let own = announcement.metadata().map(|file| file.ino()).ok();
    loop {
        match fs::metadata(&path) {
            Ok(file) if Some(file.ino()) != own => return,
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => return,
            Ok(_) | Err(_) => tokio::time::sleep(CHECK_FOLDER_EVERY).await,
        }
    }
}

/// An orderly stop writes files, and the path may lead to the new folder of another node by now. Everything that the node
/// has acknowledged is on its disk.
fn exit_without_writing() {
    kill_process(getpid(), Signal::KILL).expect("a process may signal itself");
}
