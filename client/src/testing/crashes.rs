//! `crash_everywhere`: plays a scenario again and again, each time with a worker that dies at another moment.

use std::{panic::AssertUnwindSafe, sync::Arc};

use futures::FutureExt;

use super::{TestCluster, commits::Moment};
use crate::error::panic_text;

/// Plays a scenario once for each moment at which a worker can die, and returns the number of these moments.
///
/// A worker records its work in *commits*: the results of steps, and what the workflow function does next. The scenario
/// is played with the worker killed right before each of them, so that the work is lost, and right after it, so that
/// the worker never learns that it is recorded. A new worker then continues. The scenario has to check its result,
/// which must be the same each time, and has to create everything that it changes.
///
/// ```
/// # use holdfast::{Client, Cx, Fail, Step, Worker, Workflow};
/// use holdfast::testing::crash_everywhere;
/// # const HELLO: Workflow<String, String> = Workflow::new("hello");
/// # const GREET: Step<String, String> = Step::new("greet");
/// # async fn hello(cx: Cx, name: String) -> Result<String, Fail> { Ok(cx.step(GREET, name).await?) }
/// # fn worker(client: &Client) -> Worker {
/// #     Worker::new(client, "greetings").workflow(HELLO, hello).step(GREET, async |_, name: String| Ok(format!("hello, {name}")))
/// # }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// let moments = crash_everywhere(async |cluster| {
///     let client = cluster.client();
///     cluster.spawn(worker(&client)).await;
///     let run = client.start(HELLO, "hello-1", "ada".to_owned());
///     assert_eq!(run.result().await.unwrap(), "hello, ada");
/// });
/// assert_eq!(moments.await, 4);
/// # }
/// ```
///
/// # Panics
/// The scenario panics, with or without a crash. The message names the moment. It also panics if no worker records
/// anything.
pub async fn crash_everywhere(scenario: impl AsyncFn(TestCluster)) -> usize {
    let calm = play(&scenario, None).await;
    assert!(
        calm.commits > 0,
        "no worker has recorded anything in this scenario; spawn a worker in it, and wait for the result of a run"
    );
    let mut moments = 0;
    for moment in [Moment::Before, Moment::After] {
        for commit in 1.. {
            if !play(&scenario, Some((commit, moment))).await.has_crashed {
                break;
            }
            moments += 1;
        }
    }
    moments
}

struct Played {
    commits: usize,
    has_crashed: bool,
}

impl TestCluster {
    /// Kills the worker that makes this commit, counted from 1.
    pub(crate) fn crash_at(&self, commit: usize, moment: Moment) {
        let node = &self.node;
        node.with(|state| state.commits.crash_at(commit, moment));
    }

    /// What the worker recorded when it was killed.
    #[cfg(feature = "host")]
    pub(crate) fn crashed_at(&self) -> Option<String> {
        self.node.with(|state| state.commits.crashed_at.clone())
    }
}

async fn play(scenario: &impl AsyncFn(TestCluster), crash: Option<(usize, Moment)>) -> Played {
    let cluster = TestCluster::new();
    let node = Arc::clone(&cluster.node);
    if let Some((commit, moment)) = crash {
        cluster.crash_at(commit, moment);
    }
    let ended = AssertUnwindSafe(scenario(cluster)).catch_unwind().await;
    let (commits, crashed_at) =
        node.with(|state| (state.commits.count, state.commits.crashed_at.clone()));
    if let Err(panic) = ended {
        let panic = panic_text(&*panic);
        let when = match (crash, &crashed_at) {
            (Some((commit, moment)), Some(what)) => {
                let moment = match moment {
                    Moment::Before => "before",
                    Moment::After => "after",
                };
                format!("with a worker that was killed right {moment} commit {commit} ({what})")
            }
            _ => "without any crash".to_owned(),
        };
        panic!("the scenario fails {when}: {panic}");
    }
    Played {
        commits,
        has_crashed: crashed_at.is_some(),
    }
}
