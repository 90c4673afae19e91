//! Supervises one child process: starts, signals, waits for and restarts it.
//!
//! A signal is sent only to a child that has not been reaped yet, so it never reaches another process that got the same
//! pid. It also reaches what the child has started. Every child dies with this program, however that ends.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::OnceLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::process::{Pid, Signal};

use super::network_namespace::NetworkNamespace;

const POLL_EVERY: Duration = Duration::from_millis(5);

#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    #[error("cannot start {name} ({program}); check that the file exists and is executable")]
    Start {
        name: String,
        program: String,
        #[source]
        cause: io::Error,
    },
    #[error("{name} is not running; start it again before signalling it")]
    NotRunning { name: String },
    #[error("{name} is still running (pid {pid}); stop it before starting it again")]
    StillRunning { name: String, pid: u32 },
    #[error("{name} did not exit within {within:?}; its log is {log}")]
    DidNotEnd {
        name: String,
        within: Duration,
        log: String,
    },
    #[error("cannot signal {name} or wait for it")]
    System {
        name: String,
        #[source]
        cause: io::Error,
    },
}

/// The program to run with its arguments and environment. It is kept for restarts.
#[derive(Debug, Clone)]
pub struct ProcessSpec {
    name: String,
    program: PathBuf,
    args: Vec<OsString>,
    env: BTreeMap<String, String>,
    log: PathBuf,
    folder: Option<PathBuf>,
    network_namespace: Option<NetworkNamespace>,
}

impl ProcessSpec {
    /// `name` appears in error messages. The output of the program is appended to `log`.
    pub fn new(name: &str, program: impl Into<PathBuf>, log: impl Into<PathBuf>) -> Self {
        let (program, log) = (program.into(), log.into());
        Self {
            name: name.to_string(),
            program,
            args: Vec::new(),
            env: BTreeMap::new(),
            log,
            folder: None,
            network_namespace: None,
        }
    }

    #[must_use]
    pub fn arg(mut self, arg: impl Into<OsString>) -> Self {
        self.args.push(arg.into());
        self
    }

    #[must_use]
    pub fn args<I: IntoIterator<Item = A>, A: Into<OsString>>(mut self, args: I) -> Self {
        self.args.extend(args.into_iter().map(Into::into));
        self
    }

    /// Sets an environment variable; all others are inherited.
    #[must_use]
    pub fn env(mut self, key: &str, value: impl Into<String>) -> Self {
        self.env.insert(key.to_string(), value.into());
        self
    }

    /// Sets several environment variables.
    #[must_use]
    pub fn envs<'a>(self, variables: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let variables = variables.into_iter();
        variables.fold(self, |spec, (key, value)| spec.env(key, value))
    }

    /// The folder in which the program starts. Its own path has to be absolute then.
    #[must_use]
    pub fn folder(mut self, folder: impl Into<PathBuf>) -> Self {
        self.folder = Some(folder.into());
        self
    }

    #[must_use]
    pub fn network_namespace(mut self, namespace: Option<NetworkNamespace>) -> Self {
        self.network_namespace = namespace;
        self
    }
}

/// A supervised process. Dropping it kills it.
#[derive(Debug)]
pub struct Process {
    name: String,
    log: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    spec: ProcessSpec,
    child: Child,
    exit_status: Option<ExitStatus>,
    /// Whether SIGTERM or SIGKILL was sent by this program.
    stop_requested: bool,
    is_paused: bool,
}

impl Process {
    /// Starts the program. Its standard input is empty.
    pub fn start(spec: ProcessSpec) -> Result<Self, ProcessError> {
        let child = spawn(&spec)?;
        let (name, log) = (spec.name.clone(), spec.log.clone());
        Ok(Self {
            name,
            log,
            state: Mutex::new(State {
                spec,
                child,
                exit_status: None,
                stop_requested: false,
                is_paused: false,
            }),
        })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn log_path(&self) -> &Path {
        &self.log
    }

    /// The pid of a running process. A paused process counts as running.
    pub fn pid(&self) -> Option<u32> {
        let mut state = self.state.lock();
        reap(&mut state).is_none().then(|| state.child.id())
    }

    pub fn is_running(&self) -> bool {
        self.pid().is_some()
    }

    /// Whether the process exited although this program did not stop it: it crashed, or refused to start.
    pub fn exited_unexpectedly(&self) -> bool {
        let mut state = self.state.lock();
        reap(&mut state).is_some() && !state.stop_requested
    }

    /// Announces that this program will end the process in another way than by a signal to its whole group.
    pub fn expect_exit(&self) {
        self.state.lock().stop_requested = true;
    }

    /// Uses another program from the next [`restart`](Self::restart) on, for example a newer build.
    pub fn set_program(&self, program: impl Into<PathBuf>) {
        self.state.lock().spec.program = program.into();
    }

    /// Sets an environment variable, or removes it with `None`, from the next [`restart`](Self::restart) on.
    pub fn set_env(&self, key: &str, value: Option<&str>) {
        let env = &mut self.state.lock().spec.env;
        match value {
            Some(value) => env.insert(key.to_string(), value.to_string()),
            None => env.remove(key),
        };
    }

    /// Sends SIGKILL and waits until the process has exited, which takes milliseconds.
    pub fn kill9(&self) -> Result<(), ProcessError> {
        let mut state = self.state.lock();
        self.signal_locked(&mut state, Signal::KILL)?;
        state.stop_requested = true;
        let status = state.child.wait();
        state.exit_status = Some(status.map_err(|cause| self.system_error(cause))?);
        Ok(())
    }

    /// Sends SIGTERM and returns at once.
    pub fn terminate(&self) -> Result<(), ProcessError> {
        let mut state = self.state.lock();
        self.signal_locked(&mut state, Signal::TERM)?;
        state.stop_requested = true;
        Ok(())
    }

    /// Sends SIGSTOP: the process keeps its ports and locks but does not run.
    pub fn pause(&self) -> Result<(), ProcessError> {
        let mut state = self.state.lock();
        state.is_paused = true;
        self.signal_locked(&mut state, Signal::STOP)
    }

    /// Sends SIGCONT.
    pub fn resume(&self) -> Result<(), ProcessError> {
        let mut state = self.state.lock();
        state.is_paused = false;
        self.signal_locked(&mut state, Signal::CONT)
    }

    /// Stops the process while `during` runs. If it is [paused](Self::pause) before or meanwhile, it stays so.
    pub fn stop_during<T>(&self, during: impl FnOnce() -> T) -> Result<T, ProcessError> {
        self.signal(Signal::STOP)?;
        let result = during();
        let mut state = self.state.lock();
        if !state.is_paused {
            self.signal_locked(&mut state, Signal::CONT)?;
        }
        Ok(result)
    }

    /// Waits until the process exits. It keeps running if the time is over.
    pub async fn wait_exit(&self, within: Duration) -> Result<ExitStatus, ProcessError> {
        let deadline = Instant::now() + within;
        loop {
            if let Some(status) = reap(&mut self.state.lock()) {
                return Ok(status);
            }
            if Instant::now() >= deadline {
                return Err(ProcessError::DidNotEnd {
                    name: self.name.clone(),
                    within,
                    log: self.log.display().to_string(),
                });
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Sends SIGTERM, then SIGKILL if the process has not exited in time. Having to kill it is an error, so that
    /// callers notice.
    pub async fn stop(&self, within: Duration) -> Result<ExitStatus, ProcessError> {
        if let Some(status) = reap(&mut self.state.lock()) {
            return Ok(status);
        }
        // A paused process does not handle SIGTERM. Both signals may find the process gone, which the wait below
        // reports.
        let _ = self.resume();
        let _ = self.terminate();
        let outcome = self.wait_exit(within).await;
        if outcome.is_err() {
            let _ = self.kill9();
        }
        outcome
    }

    /// Starts the process again, with the program and variables set since, and appends to the same log.
    pub fn restart(&self) -> Result<(), ProcessError> {
        let mut state = self.state.lock();
        if reap(&mut state).is_none() {
            return Err(ProcessError::StillRunning {
                name: self.name.clone(),
                pid: state.child.id(),
            });
        }
        state.child = spawn(&state.spec)?;
        state.exit_status = None;
        state.stop_requested = false;
        state.is_paused = false;
        Ok(())
    }

    /// The last lines of the log, for error messages; empty if the log cannot be read.
    pub fn log_tail(&self, lines: usize) -> String {
        const TAIL_BYTES: u64 = 64 * 1024;
        let mut bytes = Vec::new();
        if let Ok(mut file) = File::open(&self.log) {
            let length = file.metadata().map_or(0, |meta| meta.len());
            let _ = file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)));
            let _ = file.read_to_end(&mut bytes);
        }
        let text = String::from_utf8_lossy(&bytes);
        let all: Vec<&str> = text.lines().collect();
        all[all.len().saturating_sub(lines)..].join("\n")
    }

    fn signal(&self, signal: Signal) -> Result<(), ProcessError> {
        self.signal_locked(&mut self.state.lock(), signal)
    }

    /// The caller holds the lock, so that the child cannot be reaped, and its pid reused, before the signal is sent.
    fn signal_locked(&self, state: &mut State, signal: Signal) -> Result<(), ProcessError> {
        if reap(state).is_some() {
            return Err(ProcessError::NotRunning {
                name: self.name.clone(),
            });
        }
        // Each child has a process group of its own, so the signal also reaches the programs that a script has started.
        rustix::process::kill_process_group(Pid::from_child(&state.child), signal)
            .map_err(|cause| self.system_error(cause.into()))
    }

    fn system_error(&self, cause: io::Error) -> ProcessError {
        ProcessError::System {
            name: self.name.clone(),
            cause,
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The only error for a child of this program is that it has already exited.
        let _ = self.kill9();
    }
}

fn reap(state: &mut State) -> Option<ExitStatus> {
    if state.exit_status.is_none() {
        state.exit_status = state.child.try_wait().ok().flatten();
    }
    state.exit_status
}

type SpawnRequest = (Command, SyncSender<io::Result<Child>>);

fn spawn(spec: &ProcessSpec) -> Result<Child, ProcessError> {
    let failed = |cause| ProcessError::Start {
        name: spec.name.clone(),
        program: spec.program.display().to_string(),
        cause,
    };
    let command = command(spec).map_err(failed)?;
    let (reply, spawned) = sync_channel(1);
    let no_thread = || io::Error::other("the thread that starts processes has exited");
    spawner()
        .send((command, reply))
        .map_err(|_| failed(no_thread()))?;
    spawned
        .recv()
        .map_err(|_| failed(no_thread()))?
        .map_err(failed)
}

/// The thread that forks all children. Linux sends the death signal when the *thread* that forked exits, and threads of
/// an async runtime come and go, while this one lives as long as the program.
fn spawner() -> &'static SyncSender<SpawnRequest> {
    static SPAWNER: OnceLock<SyncSender<SpawnRequest>> = OnceLock::new();
    SPAWNER.get_or_init(|| {
        let (requests, received) = sync_channel::<SpawnRequest>(16);
        std::thread::Builder::new()
            .name("spawner".to_string())
            .spawn(move || {
                while let Ok((mut command, reply)) = received.recv() {
                    // If the caller was cancelled, its child must not live on.
                    if let Err(unsent) = reply.send(command.spawn())
                        && let Ok(mut child) = unsent.0
                    {
                        let _ = child.kill();
                        let _ = child.wait();
                    }
                }
            })
            .expect("the system can start one more thread");
        requests
    })
}

fn command(spec: &ProcessSpec) -> io::Result<Command> {
    if let Some(folder) = spec.log.parent() {
        std::fs::create_dir_all(folder)?;
    }
    let log = OpenOptions::new()
        .create(true)
        .append(true)
        .open(&spec.log)?;
    let mut command = Command::new(&spec.program);
    command
        .args(&spec.args)
        .envs(&spec.env)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .process_group(0); // Ctrl-C on a terminal reaches this program alone, which then stops its children in order.
    if let Some(folder) = &spec.folder {
        command.current_dir(folder);
    }
    die_with_parent(&mut command);
    if let Some(namespace) = &spec.network_namespace {
        start_inside(&mut command, namespace.clone());
    }
    Ok(command)
}

fn start_inside(command: &mut Command, namespace: NetworkNamespace) {
    #[expect(
        unsafe_code,
        reason = "one system call, no allocation and no lock between fork and exec"
    )]
    unsafe {
        command.pre_exec(move || namespace.enter());
    }
}

#[cfg(target_os = "linux")]
fn die_with_parent(command: &mut Command) {
    let parent = rustix::process::getpid();
    let hook = move || {
        rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
        // If the parent died between the fork and the line above, no signal will come.
        if rustix::process::getppid() == Some(parent) {
            Ok(())
        } else {
            Err(io::Error::from(rustix::io::Errno::SRCH))
        }
    };
    #[expect(
        unsafe_code,
        reason = "two system calls, no allocation and no lock between fork and exec"
    )]
    unsafe {
        command.pre_exec(hook);
    }
}

/// On other systems only `Drop` kills children, so they survive a SIGKILL of this program.
#[cfg(not(target_os = "linux"))]
fn die_with_parent(_: &mut Command) {}
