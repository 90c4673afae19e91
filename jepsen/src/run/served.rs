//! Waits until the workers of a testbed serve their workflow, and says why they do not.

use std::time::{Duration, Instant};

use holdfast::wire as v1;

use super::testbed::{START_TIMEOUT, SetupError, Testbed};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A program with several workers registers their workflows one after the other, which takes a moment.
const REGISTRATION_TIME: Duration = Duration::from_secs(5);
/// Lines of a worker's log that an error contains.
const LOG_LINES: usize = 8;

/// Waits until workers serve the workflow of the load in every partition.
pub(super) async fn wait_until_served(testbed: &Testbed) -> Result<(), SetupError> {
    let deadline = Instant::now() + START_TIMEOUT;
    let workflow = match &testbed.options.user_workflow {
        Some((workflow, _)) => workflow.as_str(),
        None => "play",
    };
    let partitions = testbed.options.partitions as usize;
    // When workers were first seen to serve something, but not this workflow.
    let mut others_since: Option<Instant> = None;
    loop {
        let served = served_workflows(testbed).await;
        if served.iter().filter(|name| *name == workflow).count() >= partitions {
            return Ok(());
        }
        let workers = testbed.workers();
        if !workers.is_empty() && workers.iter().all(|worker| worker.exited_unexpectedly()) {
            let log = workers[0].log_tail(LOG_LINES);
            let message = format!("the workers ended before they served {workflow}:\n{log}");
            return Err(SetupError::NotReady(message));
        }
        if !served.is_empty() {
            let since = others_since.get_or_insert_with(Instant::now);
            if since.elapsed() > REGISTRATION_TIME && !served.iter().any(|name| name == workflow) {
                let message = format!(
                    "no worker registers the workflow {workflow}; use one of these: {}",
                    served.join(", ")
                );
                return Err(SetupError::NotReady(message));
            }
        }
        if Instant::now() > deadline {
            let logs: Vec<String> = workers.iter().map(|w| w.log_tail(3)).collect();
            let message = format!("no worker serves {workflow}: {}", logs.join(" | "));
            return Err(SetupError::NotReady(message));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The workflows that connected workers serve. Each is listed once for each partition.
async fn served_workflows(testbed: &Testbed) -> Vec<String> {
    let Some(leader) = testbed.leader(1).await else {
        return Vec::new();
    };
    let mut client = leader.member.client.workflows();
    let Ok(reply) = client.list(v1::ListWorkflowsRequest {}).await else {
        return Vec::new();
    };
    let workflows = reply.into_inner().workflows.into_iter();
    let served = workflows.filter(|w| w.versions.iter().any(|version| version.served));
    served.map(|workflow| workflow.name).collect()
}
