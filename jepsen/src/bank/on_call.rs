//! The operator on call, who reads only what `holdfast` reports, and types the commands that it prints.

use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use super::conduct::Bank;

const REPAIRED_WITHIN: Duration = Duration::from_secs(90);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// Work that has begun with the broken code gets this long to be reported.
const QUIET_FOR: Duration = Duration::from_millis(750);
const STUCK_RUNS: &str = "holdfast run list --stuck -o id";

impl Bank {
    /// What needs attention, if anything does.
    pub(super) async fn reported_trouble(&self) -> Option<String> {
        let without_worker = r#"holdfast deploy list -o jsonl | grep '"stranded":true'"#;
        for line in [
            "holdfast dead-letter list -o id",
            STUCK_RUNS,
            without_worker,
        ] {
            let report = self.type_in(line).await;
            if !report.trim().is_empty() {
                return Some(format!("`{line}` prints {}", report.trim()));
            }
        }
        None
    }

    /// The figures of the versions. They stay after a repair, so only their change is news.
    pub(super) async fn reported_losses(&self) -> String {
        self.type_in(r#"holdfast deploy list -o jsonl | grep -o '"dropped":"[1-9][0-9]*"'"#)
            .await
    }

    /// Follows advice until nothing is reported. Returns what is left if that takes too long.
    pub(super) async fn follow_advice(&self) -> Option<String> {
        let began = Instant::now();
        loop {
            let mut trouble = self.reported_trouble().await;
            if trouble.is_none() {
                sleep(QUIET_FOR).await;
                trouble = self.reported_trouble().await;
            }
            if trouble.is_none() || began.elapsed() > REPAIRED_WITHIN {
                return trouble;
            }
            let stuck = self.type_in(STUCK_RUNS).await;
            join_all(stuck.lines().map(|run| self.follow_explanation(run))).await;
            while self.follow_list_of_letters().await && began.elapsed() < REPAIRED_WITHIN {}
        }
    }

    async fn follow_explanation(&self, run: &str) {
        let explanation = self.type_in(&format!("holdfast run explain {run}")).await;
        if let Some((_, command)) =
            advice_in(&explanation).find(|(purpose, _)| !purpose.contains("to see"))
        {
            self.follow(command).await;
        }
    }

    /// Returns whether there was any advice. Clients know of their refusals, and some have paid again, so theirs are discarded.
    async fn follow_list_of_letters(&self) -> bool {
        let letters = self.type_in("holdfast dead-letter list 2>&1").await;
        let advice = advice_in(&letters).filter(|(purpose, _)| !purpose.contains("its client"));
        !join_all(advice.map(|(_, command)| self.follow(command)))
            .await
            .is_empty()
    }

    async fn follow(&self, command: &str) {
        let answer = self.type_in(&format!("exec 2>&1; {command}")).await;
        self.testbed.log(&format!("{command}: {}", answer.trim()));
    }

    /// Returns what a shell prints to stdout for this line.
    async fn type_in(&self, line: &str) -> String {
        let endpoints: Vec<String> = self
            .testbed
            .members()
            .iter()
            .map(|member| member.direct_api())
            .collect();
        let mut shell = Command::new("sh");
        shell
            .arg("-c")
            .arg(format!(r#"holdfast() {{ command "$0" "$@"; }}; {line}"#))
            .arg(&self.testbed.options.holdfast);
        let output = shell
            .env("HOLDFAST_ENDPOINTS", endpoints.join(","))
            .kill_on_drop(true)
            .output();
        let output = timeout(COMMAND_TIMEOUT, output)
            .await
            .ok()
            .and_then(Result::ok);
        output.map_or_default(|output| String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// The lines that end with a command, each as its purpose and the command.
fn advice_in(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.lines()
        .filter_map(|line| Some(line.split_at(line.find(": holdfast ")? + ": ".len())))
}
