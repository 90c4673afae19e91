//! Background tasks of a group: flushes, purges, comparisons with other replicas, and changes of leadership.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;

use crate::divergence::Verdict;
use crate::error::StorageFault;
use crate::log::LogBackend;
use crate::machine::Machine;
use crate::peer::watch::PeerDied;
use crate::replica::Replica;

use super::idle_flush::QuietWatch;
use super::purge::{limit_size_until_next_check, maintain_log};
use super::{Groups, unfit_leader};

/// A runtime that shuts down drops its tasks within this time.
const RUNTIME_ENDS_WITHIN: Duration = Duration::from_millis(100);
/// How often this replica is compared with the others.
const COMPARE_EVERY: Duration = Duration::from_millis(200);
/// A dispute counts only if it is found this often in a row: the digest of a third replica may arrive later.
const DISPUTES_TO_REPORT: u32 = 10;

/// Starts an election at once when the process of a leader has died.
pub(super) async fn take_over<M: Machine>(
    groups: Arc<Groups<M>>,
    mut deaths: mpsc::Receiver<PeerDied>,
) {
    while let Some(died) = deaths.recv().await {
        if !groups.settings.takeover {
            continue;
        }
        let replicas = groups.replicas.borrow().clone();
        for replica in replicas {
            if replica.leader.borrow().leader != Some(died.node) {
                continue;
            }
            let consensus = Arc::clone(&replica.consensus);
            groups.spawn(async move { consensus.take_over(died.node, died.at).await });
        }
    }
}

/// Runs all maintenance of one group until it stops. If openraft fails, this ends the process, since a process with a
/// dead group would not answer and would not report anything.
pub(super) async fn maintain<M: Machine>(groups: Arc<Groups<M>>, replica: Replica<M>) {
    let maintaining_log = async {
        let mut flushed_bytes = groups.log.appended_bytes(replica.group());
        let mut quiet = QuietWatch::new(flushed_bytes);
        let every = groups.settings.log_retention.every;
        loop {
            // A group that has just started does not know yet what is applied.
            replica
                .consensus
                .wait_until(every, |status| status.applied.is_some())
                .await;
            // This also happens at the start: the entries that were applied again are not flushed yet, and the next
            // start would have to apply them once more.
            maintain_log(&groups, &replica, &mut flushed_bytes).await;
            quiet.check(&groups, &replica).await;
            limit_size_until_next_check(&groups, &replica, &mut flushed_bytes).await;
        }
    };
    let updating_members = replica
        .consensus
        .watch_members(|members| groups.update_members(replica.group(), &members));
    let replacing_leaders = unfit_leader::replace_each(&replica, groups.limits());
    let maintaining = async { tokio::join!(updating_members, maintaining_log, replacing_leaders) };
    tokio::select! {
        _ = maintaining => {}
        index = wait_for_divergence(&replica) => {
            let fault = replica.state.mark_diverged(index).await;
            stop(&replica, &fault).await;
        }
        fault = replica.state.damage() => stop(&replica, &fault).await,
        fault = replica.consensus.must_stop() => stop(&replica, &fault).await,
        ended = replica.consensus.ended() => if let Some(cause) = ended {
            handle_dead_consensus(&replica, &cause).await;
        },
        () = groups.stop.cancelled() => {}
    }
}

/// Compares this replica with the others regularly. Returns the index at which its rows
/// differ from those of a majority.
async fn wait_for_divergence<M: Machine>(replica: &Replica<M>) -> u64 {
    let mut disputes = 0;
    loop {
        tokio::time::sleep(COMPARE_EVERY).await;
        let before = replica.verdict();
        let verdict = replica
            .compare()
            .after(before, |node| replica.may_differ_from(node));
        let is_disputed = matches!(verdict, Verdict::Disputed(_));
        if !is_disputed {
            disputes = 0;
        } else if hears_of_others(replica) {
            disputes += 1;
        }
        let counts = !is_disputed || disputes >= DISPUTES_TO_REPORT;
        if counts && verdict != before {
            replica.verdict.send_replace(verdict);
            report(replica, before, verdict);
        }
        if let Verdict::ThisDiverged(index) = verdict {
            return index;
        }
    }
}

/// Whether new digests can have arrived since the last comparison. They come with the messages of a leader.
fn hears_of_others<M: Machine>(replica: &Replica<M>) -> bool {
    let silent_for = replica.leader_silent_for();
    replica.consensus.status().is_leader || silent_for.is_some_and(|silent| silent < COMPARE_EVERY)
}

fn report<M: Machine>(replica: &Replica<M>, before: Verdict, now: Verdict) {
    let group = replica.group().0;
    match (before, now) {
        (Verdict::OtherDiverged(one, _), Verdict::OtherDiverged(other, _)) if one == other => {}
        (Verdict::Disputed(_), Verdict::Disputed(_)) | (_, Verdict::ThisDiverged(_)) => {}
        (_, Verdict::Consistent) => tracing::info!(group, "all replicas have the same rows again"),
        (_, Verdict::OtherDiverged(node, index)) => tracing::error!(
            group,
            node = node.0,
            index,
            "HF6002: the rows of another node differ from those of a majority; replace that node under a new id"
        ),
        (_, Verdict::Disputed(index)) => tracing::error!(
            group,
            index,
            "HF6002: replicas have different rows, and there is no majority; workers get no more work"
        ),
    }
}

/// Stops this replica, which must not take part any more.
async fn stop<M: Machine>(replica: &Replica<M>, fault: &StorageFault) {
    let group = replica.group().0;
    tracing::error!(group, %fault, "this replica has stopped, the other groups continue");
    let consensus = &replica.consensus;
    consensus.stop_because(fault.clone()); // so that the status names the reason
    consensus.peers.report_stopped(replica.group(), fault);
    replica.end_consensus().await;
}

/// An entry that cannot be applied stops this replica only. After any other error the
/// process ends, and can be started again.
async fn handle_dead_consensus<M: Machine>(replica: &Replica<M>, cause: &str) {
    let group = replica.group().0;
    if let Some(fault) = replica.state.fault() {
        tracing::error!(group, %fault, "this replica has stopped, the other groups continue; upgrade or replace this node");
        let peers = &replica.consensus.peers;
        peers.report_stopped(replica.group(), fault);
        return;
    }
    // If the whole runtime is shutting down, this task ends here.
    tokio::time::sleep(RUNTIME_ENDS_WITHIN).await;
    tracing::error!(
        group,
        cause,
        "a group of this node has died, so the process ends; check the disk if it happens again"
    );
    crate::platform::abort();
}
