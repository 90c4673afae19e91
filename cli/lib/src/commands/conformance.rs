//! `holdfast conformance`: judges a worker that executes steps and is written in any language.

mod rules;
mod testbed;

use std::{path::PathBuf, time::Duration};

use clap::builder::NonEmptyStringValueParser;
use futures::future::join_all;
use serde_json::json;

use crate::{
    output::{self, Failure, Format},
    parse,
    runtime::block_on,
    words,
};
use rules::{Group, Rule};
use testbed::Testbed;

/// Lines of the worker's output that are shown if it breaks a rule.
const LOG_TAIL_LINES: usize = 20;

#[derive(clap::Args)]
#[command(
    after_help = "Examples:\n  holdfast conformance --worker 'python3 worker.py conformance'\n  holdfast conformance --worker ./worker --within 5m"
)]
pub struct Conformance {
    /// Shell command that starts the worker; it finds the nodes by `HOLDFAST_ENDPOINTS`
    #[arg(long, value_name = "COMMAND", value_parser = NonEmptyStringValueParser::new())]
    worker: String,
    /// Maximum time for the worker to start
    #[arg(long, default_value = "1m", value_parser = parse::time_limit)]
    within: Duration,
}

/// A rule, and how the worker breaks it, if it does.
struct JudgedRule {
    rule: Rule,
    problem: Option<String>,
}

impl Conformance {
    pub fn call(self, format: Format) -> Result<(), Failure> {
        block_on(self.judge_all(format))
    }

    async fn judge_all(self, format: Format) -> Result<(), Failure> {
        let folder = tempfile::Builder::new()
            .prefix("holdfast-conformance-")
            .tempdir()?;
        let groups = Rule::GROUPS.iter().enumerate().map(|(number, group)| {
            let folder = folder.path().join(number.to_string());
            Box::pin(self.judge_group(group, folder, format))
        });
        let mut judged = Vec::new();
        for (of_group, log) in join_all(groups).await {
            let is_kept = |judged: &JudgedRule| judged.problem.is_none();
            let are_kept = of_group
                .as_ref()
                .is_ok_and(|rules| rules.iter().all(is_kept));
            if !are_kept && !log.is_empty() {
                output::eprint(format!("The end of the worker's output:\n{log}\n"));
            }
            judged.extend(of_group?);
        }
        judged.sort_by_key(|judged| judged.rule);
        if format != Format::Table {
            let to_json = |judged: &JudgedRule| json!({ "rule": judged.rule.text(), "problem": judged.problem });
            output::print_rows_as(format, &[], &judged, to_json, |judged| {
                vec![judged.rule.text().to_owned()]
            });
        }
        let all = words::count(judged.len(), "rule");
        let broken = judged.iter().filter(|judged| judged.problem.is_some());
        match broken.count() {
            0 => {
                output::eprint(format!("The worker follows all {all}"));
                Ok(())
            }
            broken => {
                let message = format!("the worker breaks {broken} of {all}");
                Err(Failure::error(message))
            }
        }
    }

    /// Judges the rules of a group with a cluster and a process of the worker. Also returns the end of the worker's output.
    async fn judge_group(
        &self,
        group: &Group,
        folder: PathBuf,
        format: Format,
    ) -> (Result<Vec<JudgedRule>, Failure>, String) {
        let testbed = match Testbed::start(&self.worker, group.nodes, &folder).await {
            Ok(testbed) => testbed,
            Err(failure) => return (Err(failure), String::new()),
        };
        let judged = tokio::select! {
            judged = self.judge(&testbed, group.rules, format) => judged,
            ended = testbed.run_workflows() => {
                let cause = ended.map_or_else(|error| error.to_string(), |()| "it was stopped".to_owned());
                Err(Failure::error(format!("the workflow cannot run any more: {cause}")))
            }
        };
        let log = testbed.log_tail(LOG_TAIL_LINES);
        testbed.stop().await;
        (judged, log)
    }

    /// Judges one rule after the other, and prints the result of each.
    async fn judge(
        &self,
        testbed: &Testbed,
        rules: &[Rule],
        format: Format,
    ) -> Result<Vec<JudgedRule>, Failure> {
        testbed.wait_for_worker(self.within).await?;
        let mut judged: Vec<JudgedRule> = Vec::new();
        for &rule in rules {
            if judged.last().is_some_and(|last| last.problem.is_some()) {
                testbed.restart_worker(self.within).await?;
            }
            let problem = rule.judge(testbed).await.err().map(output::one_line);
            if format == Format::Table {
                output::print(match &problem {
                    None => format!("ok      {}", rule.text()),
                    Some(problem) => format!("BROKEN  {}: {problem}", rule.text()),
                });
            }
            judged.push(JudgedRule { rule, problem });
        }
        Ok(judged)
    }
}
