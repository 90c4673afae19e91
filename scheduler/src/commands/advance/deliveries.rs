//! Finds the deliveries that a driver has not seen yet, which the reply to its Advance contains.

use std::sync::Arc;

use crate::{
    apply_context::ApplyContext,
    ids::{DeliveryNo, Generation, RunId, Seq},
    reply::JournalRow,
    rows::{Fault, Rows, TypedRows},
    values::run::Run,
};

/// Returns the deliveries that the driver has not seen. All earlier ones are confirmed from now on.
pub(super) fn unseen_deliveries<R: Rows>(
    context: &ApplyContext<'_, R>,
    run: &mut Run,
    seen: DeliveryNo,
) -> Result<Vec<JournalRow>, Fault> {
    let Some(drive) = run.driver.lease else {
        return Ok(Vec::new());
    };
    if drive.delivery <= seen {
        run.driver.confirm(seen, run.journal.next_seq);
        return Ok(Vec::new());
    }
    let rows = drive.unseen_from.0..run.journal.next_seq.0;
    let deliveries = read_deliveries(context, (&run.id, run.generation), rows, seen)?;
    let unseen_from = deliveries
        .first()
        .map_or(run.journal.next_seq, |row| row.seq);
    run.driver.confirm(seen, unseen_from);
    Ok(deliveries)
}

/// Reads the deliveries after `seen` from these rows of a journal. They were written a moment ago, and
/// for a scan, a replica has to look through all writes of the current log entry.
pub(super) fn read_deliveries<R: Rows>(
    context: &ApplyContext<'_, R>,
    (run, generation): (&RunId, Generation),
    rows: impl Iterator<Item = u32>,
    seen: DeliveryNo,
) -> Result<Vec<JournalRow>, Fault> {
    let mut deliveries = Vec::new();
    for seq in rows.map(Seq) {
        let row = context.journal_row(run, generation, seq)?;
        let is_unseen = |row: &Arc<JournalRow>| row.delivery.is_some_and(|number| number > seen);
        deliveries.extend(row.filter(is_unseen).map(Arc::unwrap_or_clone));
    }
    Ok(deliveries)
}
