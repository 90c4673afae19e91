//! Describes what a run has lost, and its requests for later.

use super::Queues;
use crate::{
    ids::RunId,
    rows::{Fault, ReadRows},
    shell,
    time::{Timestamp, format_span},
    views::{self, Reader},
};

const DELAYED_SHOWN_MAX: usize = 5;

pub(super) fn lost<R: ReadRows + ?Sized>(
    rows: &R,
    run: &RunId,
    reader: &Reader,
    now: Timestamp,
) -> Result<Vec<String>, Fault> {
    let losses = views::losses(rows, run, reader)?;
    let mut lines = Vec::new();
    for loss in &losses {
        let request = loss
            .step
            .as_ref()
            .map_or(String::new(), |name| format!(" of request {name}"));
        let (code, ago) = (
            loss.code.as_deref().unwrap_or_default(),
            format_span(now.since(loss.last)),
        );
        for (count, one, many) in [
            (loss.dead_letters, "dead letter", "dead letters"),
            (loss.dropped, "loss", "losses"),
        ] {
            let what = if count == 1 { one } else { many };
            lines.extend((count > 0).then(|| {
                format!(
                    "{count} {what}{request}, last {ago} ago: [{code}] {}",
                    loss.message
                )
            }));
        }
    }
    if losses.iter().any(|loss| loss.dead_letters > 0) {
        lines.push(format!(
            "to see its dead letters: holdfast dead-letter list {}",
            shell::operand(run.as_str())
        ));
    }
    Ok(lines)
}

pub(super) fn delayed<R: ReadRows + ?Sized>(
    rows: &R,
    queues: &dyn Queues,
    run: &RunId,
    now: Timestamp,
) -> Result<Vec<String>, Fault> {
    let mut requests = views::delayed_requests(rows, run, DELAYED_SHOWN_MAX)?;
    queues.visit_other_partitions(&mut |rows, _| {
        requests.extend(views::delayed_requests(rows, run, DELAYED_SHOWN_MAX)?);
        Ok(())
    })?;
    requests.sort_by_key(|(key, _)| *key);
    let lines = requests
        .iter()
        .take(DELAYED_SHOWN_MAX)
        .map(|(key, request)| {
            let (name, sender, target) = (&request.spec.name, &request.sender, &request.spec.run);
            let due = if key.due > now {
                format!("is due in {}", format_span(key.due.since(now)))
            } else {
                format!("has been due for {}", format_span(now.since(key.due)))
            };
            format!("request {name} from {sender} to {target} {due}")
        });
    Ok(lines.collect())
}
