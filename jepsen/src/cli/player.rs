//! Plays the lines of a profile, each in a child process, and several at a time if that is wanted.
//!
//! Each process has its own block of ports, network namespaces, control groups and folders. Whatever happens to one
//! line, the others go on.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};

use futures::stream::{FuturesUnordered, StreamExt as _};
use holdfast_jepsen::nemesis::FaultKind;
use holdfast_jepsen::network::{self, NetworkKind};
use holdfast_jepsen::run::ChildCommand;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;
use tokio::sync::watch;

use super::run::{quote, worse};
use super::summary::{JudgedRun, Summary};
use super::verdict::TestRunVerdict;
use super::{HARNESS_FAILED, VALID, print_line};

pub struct ProfileLine {
    pub number: usize,
    /// The arguments of `jepsen run`.
    pub args: Vec<String>,
}

impl ProfileLine {
    fn command(&self) -> String {
        let words: Vec<String> = self.args.iter().map(|arg| quote(arg)).collect();
        format!("jepsen run {}", words.join(" "))
    }

    /// The workers of a herd have the lowest priority. Beside another line, they would freeze for longer than a lease.
    fn needs_whole_machine(&self) -> bool {
        let has_herd = |list: &str| list.split(',').any(|name| name == FaultKind::Herd.name());
        let mut pairs = self.args.windows(2);
        pairs.any(|pair| pair[0] == "--nemesis" && has_herd(&pair[1]))
    }

    /// What this machine lacks for the line, or `None`.
    fn missing_requirement(&self) -> Option<&'static str> {
        let namespaces = ["--net", NetworkKind::Namespaces.name()];
        let needs_namespaces = self.args.windows(2).any(|pair| pair == namespaces);
        needs_namespaces.then(network::missing_for_namespaces)?
    }
}

pub struct Player {
    pub profile: String,
    /// Starts `jepsen run`.
    pub child: ChildCommand,
    pub store: PathBuf,
    pub jobs: usize,
    pub stops_at_failure: bool,
    pub interrupted: watch::Receiver<bool>,
}

struct PlayedLine {
    line: ProfileLine,
    code: u8,
    summary: Summary,
}

impl PlayedLine {
    fn unknown(line: ProfileLine, mut summary: Summary, reason: &str) -> Self {
        summary.add_verdict(JudgedRun {
            line: None,
            command: line.command(),
            folder: None,
            verdict: TestRunVerdict::unknown(reason),
        });
        Self {
            line,
            code: HARNESS_FAILED,
            summary,
        }
    }
}

impl Player {
    /// Returns the worst exit code, and the summary of all lines.
    pub async fn play(&self, mut lines: Vec<ProfileLine>) -> (u8, Summary) {
        let (mut worst, mut summary) = (VALID, Summary::default());
        // Such lines come last, so that no other line begins beside them.
        lines.sort_by_key(ProfileLine::needs_whole_machine);
        let mut lines = lines.into_iter().peekable();
        let mut playing = FuturesUnordered::new();
        loop {
            let jobs = match lines.peek() {
                Some(line) if line.needs_whole_machine() => 1,
                _ => self.jobs,
            };
            let may_begin = playing.len() < jobs
                && !*self.interrupted.borrow()
                && (worst == VALID || !self.stops_at_failure);
            if may_begin && let Some(line) = lines.next() {
                print_line(&format!("line {} of profile {}", line.number, self.profile));
                if let Some(requirement) = line.missing_requirement() {
                    print_line(&format!("skipped: --net netns {requirement}"));
                    summary.add_unsupported_line(line.number, &line.command());
                } else {
                    playing.push(self.play_line(line));
                }
                continue;
            }
            let Some(played) = playing.next().await else {
                return (worst, summary);
            };
            let PlayedLine { line, code, .. } = played;
            worst = worse(worst, code);
            summary.add_line(line.number, code, &line.command(), played.summary);
        }
    }

    async fn play_line(&self, line: ProfileLine) -> PlayedLine {
        let name = format!("line-{}-{}.json", std::process::id(), line.number);
        let file = self.store.join(name);
        let status = self.run_child(&line, &file).await;
        let summary = Summary::read(&file);
        let _ = std::fs::remove_file(&file); // a child that has crashed wrote none
        let code = status.as_ref().ok().and_then(ExitStatus::code);
        let code = code.and_then(|code| u8::try_from(code).ok());
        match (code, summary) {
            // What was valid so far says nothing about the faults that had yet to come.
            (Some(VALID), _) if *self.interrupted.borrow() => {
                PlayedLine::unknown(line, Summary::default(), "the line was interrupted")
            }
            (Some(code), Ok(summary)) if code == VALID || summary.has_failure() => PlayedLine {
                line,
                code,
                summary,
            },
            (_, summary) => {
                let reason = match status {
                    Ok(status) => format!("the line ended without a verdict ({status})"),
                    Err(cause) => format!("the line could not be started: {cause}"),
                };
                PlayedLine::unknown(line, summary.unwrap_or_default(), &reason)
            }
        }
    }

    /// With several jobs, the output of a line is printed in one piece when it has ended.
    async fn run_child(&self, line: &ProfileLine, summary: &Path) -> io::Result<ExitStatus> {
        std::fs::create_dir_all(&self.store)?;
        let mut command = Command::new(&self.child.program);
        command.args(&self.child.args).args(&line.args);
        command.arg("--summary-to").arg(summary);
        if self.jobs > 1 {
            command.stdout(Stdio::piped()).stderr(Stdio::piped());
        }
        let child = command.spawn()?;
        let pid = child.id().and_then(|pid| Pid::from_raw(pid.cast_signed()));
        let mut interrupted = self.interrupted.clone();
        let mut ended = std::pin::pin!(child.wait_with_output());
        let output = tokio::select! {
            output = &mut ended => output?,
            // The result of the wait borrows the channel, and must not live while the child ends.
            () = async { drop(interrupted.wait_for(|is_interrupted| *is_interrupted).await) } => {
                if let Some(pid) = pid {
                    let _ = kill_process(pid, Signal::TERM); // an error means that it has ended
                }
                ended.await?
            }
        };
        if self.jobs > 1 {
            let text = [output.stdout, output.stderr].concat();
            let text = String::from_utf8_lossy(&text);
            print_line(&format!(
                "line {} has ended:\n{}",
                line.number,
                text.trim_end()
            ));
        }
        Ok(output.status)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Plays shell scripts instead of test runs. Each gets the file for its summary as `$2`, and can interrupt the
    /// profile by creating the file `interrupt`.
    async fn play(scripts: &[&str], jobs: usize) -> (u8, String) {
        let lines: Vec<_> = scripts.iter().map(|script| ("none", *script)).collect();
        play_with_faults(&lines, jobs).await
    }

    async fn play_with_faults(lines: &[(&str, &str)], jobs: usize) -> (u8, String) {
        let folder = tempfile::tempdir().unwrap();
        let store = folder.path().to_owned();
        Summary::default().write(&store.join("valid")).unwrap();
        let script = r#"cd "$0"; script=$1; shift 3; eval "$script""#;
        let child = ChildCommand {
            program: "sh".into(),
            args: vec!["-c".into(), script.into(), store.clone().into()],
        };
        let (sender, interrupted) = watch::channel(false);
        tokio::spawn(interrupt_when_created(store.join("interrupt"), sender));
        let player = Player {
            profile: "test".to_owned(),
            child,
            store,
            jobs,
            stops_at_failure: false,
            interrupted,
        };
        let lines = lines.iter().enumerate();
        let lines = lines.map(|(number, &(faults, script))| ProfileLine {
            number,
            args: [script, "--nemesis", faults].map(str::to_owned).to_vec(),
        });
        let (code, summary) = player.play(lines.collect()).await;
        (code, summary.text())
    }

    async fn interrupt_when_created(file: PathBuf, sender: watch::Sender<bool>) {
        while !file.exists() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        sender.send_replace(true);
    }

    #[tokio::test]
    async fn an_interrupted_profile_is_not_valid() {
        let cut_short =
            "trap 'cp valid $2; exit' TERM; : >interrupt; for _ in $(seq 200); do sleep 0.1; done";
        let (code, text) = play(&[cut_short, "cp valid $2"], 1).await;
        assert_eq!(code, HARNESS_FAILED, "{text}");
        assert!(text.ends_with("UNKNOWN the line was interrupted"), "{text}");
    }

    #[tokio::test]
    async fn a_profile_goes_on_after_a_line_that_crashes_and_names_its_command() {
        let (code, text) = play(&["exit 101", "cp valid $2"], 1).await;
        assert_eq!(code, HARNESS_FAILED);
        assert!(text.contains("\n0  line 1: "), "{text}");
        let end = "line 0, unknown: jepsen run 'exit 101' --nemesis none\n  UNKNOWN the line ended without a verdict (exit status: 101)";
        assert!(text.ends_with(end), "{text}");
    }

    #[tokio::test]
    async fn a_line_with_a_herd_has_the_machine_to_itself() {
        let alone = "mkdir busy && sleep 0.2 && rmdir busy && cp valid $2";
        let lines = [("herd", alone), ("kill", alone), ("kill,herd", alone)];
        let (code, text) = play_with_faults(&lines, 3).await;
        assert_eq!(code, VALID, "{text}");
    }

    #[tokio::test]
    async fn two_jobs_play_two_lines_at_the_same_time() {
        // A named pipe opens only when its other end does.
        let meet =
            |end: &str| format!("mkfifo pipe; timeout 20 sh -c ': {end} pipe' && cp valid $2");
        let (code, text) = play(&[&meet("<"), &meet(">")], 2).await;
        assert_eq!(code, VALID, "{text}");
    }
}
