//! Writes the trace spans of runs that did not end by their function.
//!
//! Such a run was cancelled or terminated, has timed out, or had a step that gave up. The node that was leader when the
//! run ended writes the span, once. Other spans are written by the worker whose function returned. Spans are sent to
//! the collector that `OTEL_EXPORTER_OTLP_ENDPOINT` names, and nowhere without one. Nothing waits for them.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use tokio::sync::watch;

use holdfast_proto::{
    spans::{RunSpan, Spans},
    trace::{SpanContext, TraceOrigin},
};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    entry::OperationKind,
    ids::{Generation, RunId, Seq},
    reply::{End, Status},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    time::Timestamp,
    values::run::FinishedRun,
};

use crate::{
    events::{Change, Events},
    machine::SnapshotRows,
    metrics::counters::LeaderEvents,
    partitions::{Partition, Partitions},
    stop::continues_after,
};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The error code of a step that gave up. A function can fail its run with the same code.
const GAVE_UP: &str = "GAVE_UP";

/// Writes spans until `stop` is set, and then those of the last runs.
pub(crate) async fn follow(
    partitions: Arc<Partitions>,
    events: Arc<Events>,
    mut stop: watch::Receiver<bool>,
) {
    let Some(spans) = Spans::from_env("holdfast", |problem| tracing::error!("{problem}")) else {
        return;
    };
    let mut readers: BTreeMap<u32, LeaderEvents> = BTreeMap::new();
    let mut is_stopped = false;
    while !is_stopped {
        is_stopped = !continues_after(CHECK_INTERVAL, &mut stop).await;
        for partition in partitions.all() {
            let mut ended = Vec::new();
            let reader = readers.entry(partition.number).or_default();
            reader.read(&partition, &events, |event| {
                if let Change::Status {
                    run,
                    generation,
                    status:
                        Status::Failed | Status::Cancelled | Status::Terminated | Status::TimedOut,
                    ..
                } = &event.change
                {
                    ended.push((run.id.clone(), *generation));
                }
            });
            for (run, ended_at, status) in read_ended_runs(&partition, ended).await {
                spans.send_run(&run, system_time(ended_at), status);
            }
        }
    }
    drop(tokio::task::spawn_blocking(move || spans.finish()).await); // It returns nothing.
}

/// A run with the time and the status of its end.
type EndedRun = (RunSpan, Timestamp, &'static str);

async fn read_ended_runs(partition: &Partition, ended: Vec<(RunId, Generation)>) -> Vec<EndedRun> {
    if ended.is_empty() {
        return Vec::new();
    }
    let read = partition.replica.read(Freshness::Stale, move |rows| {
        let rows = SnapshotRows(rows);
        let runs = ended.iter();
        let runs =
            runs.filter_map(|(run, generation)| ended_run(&rows, run, *generation).transpose());
        runs.collect::<Result<Vec<_>, Fault>>()
    });
    match read.await {
        Ok((Ok(runs), _)) => runs,
        _ => Vec::new(), // The leader task needs the same rows, and logs the error.
    }
}

/// Returns nothing if the function ended its run, or if the run was started again.
fn ended_run<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    generation: Generation,
) -> Result<Option<EndedRun>, Fault> {
    let run = rows.finished(id)?;
    let Some(run) = run.filter(|run| run.generation == generation && !run.forgotten) else {
        return Ok(None);
    };
    let status = match &run.end {
        End::Completed(_) => return Ok(None),
        End::Failed { code, .. } if code != GAVE_UP || was_failed_by_function(rows, &run)? => {
            return Ok(None);
        }
        End::Failed { .. } => "failed",
        End::Cancelled(_) => "cancelled",
        End::Terminated { .. } => "terminated",
        End::TimedOut(_) => "timed_out",
    };
    let origin = TraceOrigin {
        generation: generation.0,
        parent: run
            .parent_span
            .map(|parent| SpanContext::from_bytes(parent.0)),
        is_in_handler: false,
    };
    let span = RunSpan {
        run: id.to_string(),
        origin,
        workflow: run.workflow.to_string(),
        version: run.version.0,
        started_unix_ms: run.started.0,
    };
    Ok(Some((span, run.ended, status)))
}

fn was_failed_by_function<R: ReadRows + ?Sized>(
    rows: &R,
    run: &FinishedRun,
) -> Result<bool, Fault> {
    let mut is_found = false;
    let journal = Key::Journal(run.id.clone(), run.generation, Seq(0));
    rows.scan(
        &KeyRange::starting_at(journal, PrefixDepth::Two),
        &mut |_, row| {
            if let Row::Journal(row) = row {
                let mut operations = row.operations.iter();
                is_found |= operations
                    .any(|operation| matches!(operation.kind, OperationKind::Fail { .. }));
            }
            !is_found
        },
    )?;
    Ok(is_found)
}

fn system_time(time: Timestamp) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(time.0)
}
