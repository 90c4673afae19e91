//! Stores the lease term that this node gives to workers in the data folder.
//!
//! If all nodes restart with a shorter term, nothing else says how long a worker that is cut off continues its steps.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use holdfast_raft::Clock;
use holdfast_scheduler::leader::clock_rate::RATE_MAX_PERMILLE;
use tokio::sync::watch;

use crate::{
    diagnostics::problem_log::ProblemLog, leader::NodeContext, partitions::Partitions,
    stop::continues_after, workers::promised_terms::EarlierTerm,
};

const FILE: &str = "lease-term";
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The term is zero if the folder is new, or comes from an older release.
pub(super) fn read(folder: &Path, clock: &dyn Clock) -> EarlierTerm {
    let text = fs::read_to_string(folder.join(FILE)).unwrap_or_default();
    let term_ms: u64 = text.parse().unwrap_or_default();
    EarlierTerm {
        term: Duration::from_millis(term_ms),
        until_ms: clock.mono_ms() + term_ms.saturating_mul(RATE_MAX_PERMILLE) / 1_000,
    }
}

/// Keeps the file up to date until `stop` is set.
pub(super) async fn follow(
    node: Arc<NodeContext>,
    partitions: Arc<Partitions>,
    folder: PathBuf,
    mut stop: watch::Receiver<bool>,
) {
    let (mut saved, problems) = (node.earlier_term.term, ProblemLog::new());
    loop {
        let earlier = node.earlier_term.at(node.clock.mono_ms());
        let term = current_term(&node, &partitions).max(earlier.unwrap_or_default());
        if term != saved {
            match write(&folder, term) {
                Ok(()) => saved = term,
                Err(cause) if problems.is_due() => {
                    tracing::warn!(%cause, "cannot save the lease term for the next start");
                }
                Err(_) => {}
            }
        }
        if !continues_after(CHECK_INTERVAL, &mut stop).await {
            return;
        }
    }
}

fn current_term(node: &NodeContext, partitions: &Partitions) -> Duration {
    let partitions = partitions.all().into_iter();
    let terms = partitions.map(|partition| partition.lease_term_ms.load(Ordering::Relaxed));
    Duration::from_millis(terms.fold(node.lease_times.term_ms, u64::max))
}

fn write(folder: &Path, term: Duration) -> io::Result<()> {
    let new = folder.join("lease-term.new");
    fs::write(&new, term.as_millis().to_string())?;
    fs::rename(new, folder.join(FILE))
}
