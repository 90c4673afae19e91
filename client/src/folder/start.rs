//! Starts the program `holdfast` on a folder, unless another client is faster.

use std::{
    env,
    fs::File,
    io::{self, Read},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use holdfast_proto::folder::{self, Announcement};

use crate::notice;

/// A node usually starts within a second, but it may have to apply a long log first.
pub(super) const START_WITHIN: Duration = Duration::from_mins(2);
const POLL_EVERY: Duration = Duration::from_millis(20);
const PROGRAM: &str = "holdfast";
const PROGRAM_VARIABLE: &str = "HOLDFAST_BIN";

pub(super) struct Found {
    pub(super) node: Announcement,
    /// Its process, if this client has started it.
    pub(super) child: Option<Child>,
}

/// Blocks until the folder has a node. An error is a sentence in which "it" is the folder.
pub(super) fn start_or_join(path: &Path) -> Result<Found, String> {
    let deadline = Instant::now() + START_WITHIN;
    let mut has_announced_wait = false;
    while Instant::now() < deadline {
        if let Some(node) = running(path)? {
            return Ok(Found { node, child: None });
        }
        folder::verify_on_demand(path)?;
        if folder::expects_regular_node(path) {
            if !has_announced_wait {
                let (seconds, folder) = (folder::RESTART_WITHIN.as_secs(), path.display());
                notice::warning(&format!(
                    "waiting up to {seconds} s for the node of `holdfast serve` to restart on {folder}"
                ));
                has_announced_wait = true;
            }
            thread::sleep(POLL_EVERY);
            continue;
        }
        verify_owner(path)?;
        let lock = folder::try_lock(path).map_err(|cause| match cause.kind() {
            io::ErrorKind::NotFound => "it was deleted while this program was running".to_owned(),
            _ => format!("it cannot be written: {cause}"),
        })?;
        match lock {
            Some(lock) => return start(path, lock),
            None => thread::sleep(POLL_EVERY),
        }
    }
    Err(too_slow())
}

pub(super) fn too_slow() -> String {
    let minutes = START_WITHIN.as_secs() / 60;
    let lock = folder::LOCK_FILE;
    format!("the process that has locked its file {lock} was not ready within {minutes} minutes")
}

fn running(path: &Path) -> Result<Option<Announcement>, String> {
    Announcement::of_running(path).map_err(|cause| format!("it cannot be read: {cause}"))
}

/// The node inherits the lock, so no second one can start even if this process is killed now.
fn start(path: &Path, lock: File) -> Result<Found, String> {
    let program = find_program();
    let is_new = !path.join(folder::NODE_MARK).exists();
    let spawned = Command::new(&program)
        .arg(folder::COMMAND)
        .arg(path)
        .stdin(lock)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn();
    let mut child = spawned.map_err(|cause| not_executed(&program, &cause))?;
    let mut printed = Vec::new();
    let mut stderr = child.stderr.take().expect("it is a pipe");
    drop(stderr.read_to_end(&mut printed)); // The folder says whether the node is ready.
    let printed = String::from_utf8_lossy(&printed);
    if let Some(node) = running(path)? {
        if is_new {
            notice::store_created(path);
        }
        printed.lines().for_each(notice::warning);
        let child = Some(child);
        return Ok(Found { node, child });
    }
    let status = child.wait().map_err(|cause| cause.to_string())?;
    let program = program.display();
    // The reason of a failure is the last thing that the program prints, after lines of its log.
    match printed.rsplit_once("holdfast: ") {
        Some((_, reason)) => Err(reason.trim().to_owned()),
        None if printed.contains("unrecognized subcommand") => Err(format!(
            "the program {program} was built without the server; set {PROGRAM_VARIABLE} to another one"
        )),
        None => Err(format!("{program} has ended ({status}) {printed}")
            .trim()
            .to_owned()),
    }
}

/// Lets the folder keep the settings in the environment of this program, whose node another one has started.
pub(super) fn keep_settings(path: &Path) {
    let mut names = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    if !names.any(|name| name.starts_with("HOLDFAST_") && name.contains("__")) {
        return;
    }
    let program = find_program();
    let ended = Command::new(&program)
        .arg(folder::COMMAND)
        .arg(path)
        .arg(format!("--{}", folder::KEEP_OPTION))
        .output();
    let why = match &ended {
        Ok(ended) => match String::from_utf8_lossy(&ended.stderr) {
            printed if ended.status.success() => return printed.lines().for_each(notice::warning),
            printed => printed.trim().trim_start_matches("holdfast: ").to_owned(),
        },
        Err(cause) => not_executed(&program, cause),
    };
    let folder = path.display();
    notice::warning(&format!(
        "the settings in the environment of this program do not apply to the folder {folder}: {why}"
    ));
}

/// A node of root would leave files that the owner cannot use, for example after `sudo holdfast run list`.
fn verify_owner(path: &Path) -> Result<(), String> {
    let this_user = rustix::process::geteuid();
    match path.join(folder::NODE_MARK).metadata() {
        Ok(data) if this_user.is_root() && data.uid() != this_user.as_raw() => Err(format!(
            "it belongs to the user with the ID {}, who could not use the files of root; run the program as that user",
            data.uid()
        )),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// The variable, or else the program beside this one, which may be this one itself, or else the one on the `PATH`.
pub(super) fn find_program() -> PathBuf {
    let named = env::var_os(PROGRAM_VARIABLE).filter(|path| !path.is_empty());
    let beside = || {
        let path = env::current_exe().ok()?.with_file_name(PROGRAM);
        path.is_file().then_some(path)
    };
    let found = named.map(PathBuf::from).or_else(beside);
    found.unwrap_or_else(|| PROGRAM.into())
}

fn not_executed(program: &Path, cause: &io::Error) -> String {
    if program == Path::new(PROGRAM) && cause.kind() == io::ErrorKind::NotFound {
        return format!(
            "the program {PROGRAM} is not on the PATH; install it (for Python, the wheel holdfast_server; for TypeScript, the npm package), or set {PROGRAM_VARIABLE} to its path"
        );
    }
    let program = program.display();
    format!(
        "the program {program} cannot be started: {cause}; set {PROGRAM_VARIABLE} to the path of {PROGRAM}"
    )
}
