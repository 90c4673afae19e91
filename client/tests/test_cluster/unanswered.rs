//! An at-most-once step without a retry policy is not repeated after a timeout or a broken connection.

use std::{
    io::{self, ErrorKind},
    sync::atomic::{AtomicU32, Ordering},
};

use holdfast::{Call, ResultExt, Retry, StepError};

use super::*;

const PAYOUT: Workflow<(), ()> = Workflow::new("payout");
const TRANSFER: Step<(), ()> = Step::new("transfer");
const SOON: Duration = Duration::from_millis(200);

type Options = fn(Call<(), ()>) -> Call<(), ()>;

#[derive(Clone, Copy)]
enum FirstAttempt {
    Fails(fn() -> StepResult<()>),
    Hangs,
    LosesResponse,
}

/// Returns the number of transfers, and the reason if the run has paused.
async fn pay(options: Options, first: FirstAttempt) -> (u32, Option<String>) {
    let cluster = TestCluster::new();
    let client = cluster.client();
    let transfers = Arc::new(AtomicU32::new(0));
    for queue in ["payouts", "bank"] {
        let transfers = Arc::clone(&transfers);
        let transfer = move |_: StepCx, (): ()| {
            let is_first = transfers.fetch_add(1, Ordering::Relaxed) == 0;
            async move {
                match first {
                    FirstAttempt::Fails(fail) if is_first => fail(),
                    FirstAttempt::Hangs if is_first => std::future::pending().await,
                    _ => Ok(()),
                }
            }
        };
        let mut worker = Worker::new(&client, queue).step(TRANSFER, transfer);
        if queue == "payouts" {
            let payout = async move |cx: Cx, (): ()| Ok(options(cx.step(TRANSFER, ())).await?);
            worker = worker.workflow(PAYOUT, payout);
        }
        cluster.spawn(worker).await;
    }
    if matches!(first, FirstAttempt::LosesResponse) {
        cluster.fail_after(TRANSFER);
    }
    let ended = client.start(PAYOUT, "p-1", ()).result_unless_held().await;
    let reason = ended.err().map(|held| held.to_string());
    (transfers.load(Ordering::Relaxed), reason)
}

const TIMED_OUT: FirstAttempt =
    FirstAttempt::Fails(|| Err(io::Error::from(ErrorKind::TimedOut).into()));

#[tokio::test]
async fn a_step_that_is_at_most_once_pauses_after_a_timeout_or_a_broken_connection() {
    let attempts = [
        TIMED_OUT,
        FirstAttempt::Fails(|| {
            let reset = io::Error::from(ErrorKind::ConnectionReset);
            Err(anyhow::Error::new(reset).context("the bank")).with_causes()
        }),
        FirstAttempt::Hangs,
        FirstAttempt::LosesResponse,
    ];
    let places: [Options; 2] = [
        |call| call.at_most_once().timeout(SOON),
        |call| call.at_most_once().timeout(SOON).queue("bank"),
    ];
    for options in places {
        for first in attempts {
            let (transfers, reason) = pay(options, first).await;
            let reason = reason.unwrap();
            assert_eq!(transfers, 1);
            assert!(reason.contains("attempt 1 may have happened"), "{reason}");
        }
    }
}

#[tokio::test]
async fn an_answer_or_a_refused_connection_or_a_requested_delay_lets_it_be_repeated() {
    let errors: [fn() -> StepResult<()>; 3] = [
        || Err(StepError::retryable("504 Gateway Timeout: try again")),
        || Err(io::Error::from(ErrorKind::ConnectionRefused).into()),
        || Err("timed out").retry_after(DAY),
    ];
    for error in errors {
        let paid = pay(Call::at_most_once, FirstAttempt::Fails(error)).await;
        assert_eq!(paid, (2, None));
    }
}

#[tokio::test]
async fn a_policy_of_its_own_repeats_it_after_a_timeout_like_any_other_step() {
    let cases: [Options; 3] = [
        |call| call,
        |call| call.at_most_once().retry(Retry::fixed(DAY)),
        |call| call.at_most_once().retry(Retry::fixed(DAY)).queue("bank"),
    ];
    for options in cases {
        assert_eq!(pay(options, TIMED_OUT).await, (2, None));
    }
}
