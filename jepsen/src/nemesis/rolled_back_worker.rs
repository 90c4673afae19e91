//! One worker has the code from before a change, while runs are open that have the change.
//!
//! The other workers are killed in turn, so the runs meet the old code. It cannot replay them, and no person helps: they
//! have to continue at the other workers.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;

use super::FaultKind;
use super::fault_client::FaultClient;
use super::process::kill_worker;
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::load::{Action, Clients, PATCHED};
use crate::records::FaultStatus::{Healed, Indeterminate, Installed};
use crate::run::{Injection, Testbed};

const FAULT: &str = "rolled-back-worker";
const RUNS: usize = 12;
/// Each run wakes up this often, and may then get another worker.
const SLEEPS: usize = 10;
const SLEEP_MS: u64 = 700;
const KILLS: usize = 3;
/// The runs of killed workers continue only when their sessions have expired.
const RUN_TIMEOUT: Duration = Duration::from_secs(60);
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn connect_old_worker(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    clients: &Arc<Clients>,
    dice: &mut Dice,
) {
    let sleeps = |_| vec![Action::Sleep { ms: SLEEP_MS }; SLEEPS];
    let mut runs = FaultClient::start_programs(clients, PATCHED.name(), RUNS, sleeps).await;
    let t = monotonic_ns();
    let worker = match testbed.start_rolled_back_worker(FAULT) {
        Ok(worker) => worker,
        Err(cause) => return fault.record(&[], Indeterminate, &cause.to_string()),
    };
    for _ in 0..KILLS {
        kill_worker(
            testbed,
            &testbed.injection(FaultKind::KillWorker.name()),
            dice,
        )
        .await;
    }
    // The checkers find runs that do not end.
    join_all(runs.iter_mut().map(|run| run.wait_for_end(RUN_TIMEOUT))).await;
    let (status, note) = match worker.log_tail(1) {
        log if log.is_empty() => (Indeterminate, "no run has met the old code"),
        _ => (Installed, "runs have met the old code"),
    };
    fault.record_at(t, &[], status, note);
    // Nothing depends on how it ends.
    let _ = worker.stop(STOP_TIMEOUT).await;
    fault.record(&[], Healed, "");
}
