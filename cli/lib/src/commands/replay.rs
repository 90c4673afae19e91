//! `holdfast replay`: checks whether the code of a worker fits exported runs, without a cluster.

mod node;

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use clap::builder::NonEmptyStringValueParser;
use holdfast::{run_export, wire};
use holdfast_proto::json;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::{
    process::{Child, Command},
    time::{sleep, timeout},
};

use super::diverging;
use crate::{
    output::{self, Exit, Failure, Format},
    parse, signals, words,
};
use node::Node;

/// A program may start several workers. This is the longest time between two of them.
const NEXT_WORKER_MAX: Duration = Duration::from_secs(5);
/// How long the command may take to end once its workers have stopped.
const END_MAX: Duration = Duration::from_secs(10);
/// Variables that configure how a worker connects to a cluster. The worker under test must not have them.
pub const CLUSTER_VARIABLES: [&str; 5] = [
    "HOLDFAST_PROFILE",
    "HOLDFAST_CA",
    "HOLDFAST_CERTIFICATE",
    "HOLDFAST_KEY",
    "HOLDFAST_KEY_FILE",
];

#[derive(clap::Args)]
#[command(
    after_help = "Examples:\n  holdfast replay --worker 'cargo run' order-17.json\n  holdfast replay --worker ./orders --as v3 journals/*.json"
)]
pub struct Replay {
    /// Documents of `holdfast run export`
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Shell command that starts the worker
    #[arg(long, value_name = "COMMAND", value_parser = NonEmptyStringValueParser::new())]
    worker: String,
    /// Replay with this version instead of the one that each run uses, e.g. v3
    #[arg(long = "as", value_name = "VERSION", value_parser = parse::version_number)]
    version: Option<u32>,
    /// Maximum time for the worker to start and to replay
    #[arg(long, default_value = "5m", value_parser = parse::time_limit)]
    within: Duration,
}

impl Replay {
    pub async fn call(self, format: Format) -> Result<(), Failure> {
        let end_requested = signals::end_requested()?;
        tokio::select! {
            result = self.check(format) => result,
            // Ctrl-C on a terminal does not reach the worker, which is killed here.
            () = end_requested => Err(Failure::error("interrupted")),
        }
    }

    async fn check(&self, format: Format) -> Result<(), Failure> {
        let runs = self.files.iter().map(|file| read_export(file));
        let runs: Vec<wire::Drive> = runs.collect::<Result<_, Failure>>()?;
        let mut node = Node::start().await?;
        let mut command = self.start_worker(&node.address)?;
        let replayed = tokio::select! {
            replayed = self.replay(&mut node, &runs) => replayed,
            ended = command.0.wait() => {
                let how = ended.map_or_else(|cause| cause.to_string(), |status| status.to_string());
                Err(Failure::error(format!("the worker command ended before the runs were replayed: {how}")))
            }
            () = sleep(self.within) => {
                let message = format!("no worker has replayed the runs within {:?}; does the command start one?", self.within);
                Err(Failure::new(Exit::GaveUp, message))
            }
        };
        stop(&mut node, command).await;
        let misfits = replayed?;
        diverging::print(format, &misfits);
        let all = words::count(runs.len(), "run");
        if misfits.is_empty() {
            output::eprint(format!("The code fits {all}"));
            return Ok(());
        }
        let message = format!("the code does not fit {} of {all}", misfits.len());
        Err(Failure::new(Exit::Conflict, message))
    }

    /// Starts the command. Its output goes to stderr.
    fn start_worker(&self, address: &str) -> std::io::Result<WorkerCommand> {
        let mut command = Command::new("sh");
        command.args(["-c", &self.worker]);
        command.env("HOLDFAST_ENDPOINTS", address);
        for variable in CLUSTER_VARIABLES {
            command.env_remove(variable);
        }
        command.stdin(Stdio::null()).stdout(std::io::stderr());
        WorkerCommand::start(command)
    }

    /// Lets each run be replayed by the first worker that has registered its version. Returns those that do not fit.
    async fn replay(
        &self,
        node: &mut Node,
        runs: &[wire::Drive],
    ) -> Result<Vec<wire::DivergingRun>, Failure> {
        let with_version = |run: &wire::Drive| wire::Drive {
            version: self.version.unwrap_or(run.version),
            ..run.clone()
        };
        let mut left: Vec<wire::Drive> = runs.iter().map(with_version).collect();
        let (mut misfits, mut registered) = (Vec::new(), BTreeSet::new());
        let mut patience = Duration::MAX; // the caller limits the wait for the first worker
        while let Some(first) = left.first() {
            let Ok(next) = timeout(patience, node.next_worker()).await else {
                return Err(not_registered(first, &registered));
            };
            let Some(worker) = next else {
                return Err(Failure::error("workers cannot connect any more"));
            };
            registered.extend(worker.versions());
            let (ready, others) = left.into_iter().partition(|run| worker.can_replay(run));
            misfits.extend(worker.replay(ready).await?);
            left = others;
            patience = NEXT_WORKER_MAX;
        }
        let misfits = misfits.into_iter().map(|misfit| {
            let run = runs.iter().find(|run| run.run == misfit.run);
            wire::DivergingRun {
                run_id: misfit.run.clone(),
                version: run.map_or(0, |run| run.version),
                reason: Some(misfit),
            }
        });
        Ok(misfits.collect())
    }
}

/// Reads a run that `holdfast run export` has written.
fn read_export(path: &Path) -> Result<wire::Drive, Failure> {
    let refused = |why: String| Failure::usage(format!("{}: {why}", path.display()));
    let bytes = std::fs::read(path).map_err(|cause| refused(cause.to_string()))?;
    let text = json::decode(&bytes).map_err(refused)?;
    run_export::read(&text).map_err(|cause| refused(cause.to_string()))
}

fn not_registered(run: &wire::Drive, registered: &BTreeSet<String>) -> Failure {
    let (id, workflow, version) = (&run.run, &run.workflow, run.version);
    let mut names = registered.iter().filter_map(|name| name.rsplit_once("@v"));
    let has_workflow = names.any(|(name, _)| name == workflow);
    let registered: Vec<&str> = registered.iter().map(String::as_str).collect();
    let registered = match registered.as_slice() {
        [] => "no workflows".to_owned(),
        some => format!("only {}", some.join(", ")),
    };
    let advice = if has_workflow {
        "choose another version with --as"
    } else {
        "does --worker start the right program?"
    };
    let message = format!(
        "run {id} needs {workflow}@v{version}, but the worker has registered {registered}; {advice}"
    );
    Failure::new(Exit::NotFound, message)
}

/// Stops the workers, and then the command if it does not end by itself, for example because the program is also a web server.
async fn stop(node: &mut Node, mut command: WorkerCommand) {
    // A command that has started no worker does not know that it should end.
    let patience = if node.has_worker() {
        END_MAX
    } else {
        Duration::ZERO
    };
    let ended = timeout(patience, async {
        node.stop_workers().await;
        command.0.wait().await
    });
    drop(ended.await);
}

/// A shell command in a process group of its own. The whole group is killed when this is dropped, because the shell may have
/// started the worker as another process.
struct WorkerCommand(Child);

impl WorkerCommand {
    fn start(mut command: Command) -> std::io::Result<Self> {
        let child = command.process_group(0).kill_on_drop(true).spawn()?;
        Ok(Self(child))
    }
}

impl Drop for WorkerCommand {
    fn drop(&mut self) {
        // There is no id any more if the end of the command was awaited.
        let id = self.0.id().and_then(|id| i32::try_from(id).ok());
        if let Some(group) = id.and_then(Pid::from_raw) {
            let _ = kill_process_group(group, Signal::KILL); // fails if all have ended
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read};

    use super::*;

    #[test]
    fn another_version_is_suggested_only_if_the_worker_has_one() {
        let run = wire::Drive {
            run: "order-1".to_owned(),
            workflow: "order".to_owned(),
            version: 1,
            ..Default::default()
        };
        let message_for = |registered: &str| {
            let registered = BTreeSet::from([registered.to_owned()]);
            not_registered(&run, &registered).message
        };
        assert!(message_for("order@v2").ends_with("choose another version with --as"));
        assert!(message_for("hello@v1").ends_with("does --worker start the right program?"));
    }

    #[tokio::test]
    async fn the_processes_of_the_worker_command_end_with_it() {
        let (output, stdout) = std::io::pipe().unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-c", "sleep 600 & echo started; wait"]);
        shell.stdout(stdout);
        let command = WorkerCommand::start(shell).unwrap();
        let mut output = BufReader::new(output);
        let mut line = String::new();
        output.read_line(&mut line).unwrap();
        assert_eq!(line, "started\n");
        drop(command);
        let rest = output.read_to_string(&mut line);
        assert_eq!(rest.unwrap(), 0, "no process has the pipe any more");
    }
}
