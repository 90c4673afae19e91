//! Reads what has happened in a run for replies: its generations, its failed attempts, and pages of its journal.

use holdfast_proto::v1;
use holdfast_scheduler::{
    bounds::TRACEBACKS_LISTED_MAX,
    commands::{restarts::earlier_generation, steps::failed_attempts},
    ids::{RunId, Seq},
    reply::JournalRow,
    rows::{Fault, ReadRows, TypedRows},
    values::failed_attempt::{AttemptKind, FailedAttempt},
    views::{self, AnyRun},
};

use super::BadRequest;

/// Journal rows in one reply.
const ROWS_MAX: u32 = 1_000;

/// The run that has taken the start with this ID by a rule for overlaps.
pub fn taking_run<R: ReadRows + ?Sized>(
    rows: &R,
    start: &RunId,
) -> Result<Option<views::Summary>, Fault> {
    let Some(merged) = rows.merged_start(start)? else {
        return Ok(None);
    };
    Ok(views::run(rows, &merged.run)?.map(|run| run.summary()))
}

/// Why there is no run with the ID of a start.
pub fn taken_by(start: &RunId, run: &RunId) -> String {
    format!("no run {start}: run {run} has taken the start with this ID; use the ID of that run")
}

/// The generation of a run that a request names, where 0 is the current one. The error says which ones exist.
pub fn generation<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    run: AnyRun,
    requested: u32,
) -> Result<Result<AnyRun, String>, Fault> {
    let current = run.generation().0;
    if requested == 0 || requested == current {
        return Ok(Ok(run));
    }
    let kept = match earlier_generation::before(rows, id, run.generation())? {
        Some(earlier) if earlier.run.generation.0 == requested => {
            return Ok(Ok(AnyRun::Final(earlier.run)));
        }
        Some(earlier) => format!("generations {} and {current}", earlier.run.generation.0),
        None => format!("generation {current}"),
    };
    Ok(Err(format!(
        "run {id} has no generation {requested}; only {kept} can be read"
    )))
}

/// The failed attempts of a generation: all of them, or those of one entry.
pub fn attempts<R: ReadRows + ?Sized>(
    rows: &R,
    run: &AnyRun,
    entry: Option<u32>,
) -> Result<Vec<v1::FailedAttempt>, Fault> {
    let mut attempts = failed_attempts::list(rows, run)?;
    attempts.retain(|attempt| entry.is_none_or(|entry| entry == attempt.operation.0));
    let mut listed: Vec<_> = attempts.iter().map(|attempt| to_wire(attempt)).collect();
    let mut newest_first: Vec<_> = listed.iter_mut().collect();
    newest_first.sort_by_key(|attempt| std::cmp::Reverse(attempt.ended_unix_ms));
    for older in newest_first.into_iter().skip(TRACEBACKS_LISTED_MAX) {
        older.traceback.clear();
    }
    Ok(listed)
}

fn to_wire(attempt: &FailedAttempt) -> v1::FailedAttempt {
    let kind = match attempt.kind {
        AttemptKind::Step => "step",
        AttemptKind::Probe => "probe",
        AttemptKind::Undo => "undo",
    };
    let worker = attempt.worker.as_ref().map(ToString::to_string);
    v1::FailedAttempt {
        entry: attempt.operation.0,
        kind: kind.to_owned(),
        name: attempt.name.to_string(),
        attempt: attempt.number,
        started_unix_ms: attempt.started.0,
        ended_unix_ms: attempt.ended.0,
        wait_ms: attempt.wait.map(|wait| wait.0),
        worker: worker.unwrap_or_default(),
        build: attempt.build.as_ref().map_or_default(ToString::to_string),
        logs_link: String::new(),
        code: attempt.code.clone(),
        message: attempt.message.clone(),
        traceback: attempt.traceback.clone(),
    }
}

/// The rows of a journal that a request asks for.
#[derive(Debug, Clone, Copy)]
pub struct JournalPart {
    from: Seq,
    before: Option<Seq>,
    size: u32,
}

impl JournalPart {
    pub fn new(request: &v1::JournalRequest) -> Result<Self, BadRequest> {
        if request.before_seq.is_some() && request.from_seq > 0 {
            let (field, why) = (
                "before_seq",
                "it cannot be combined with from_seq".to_owned(),
            );
            return Err(BadRequest::Invalid { field, why });
        }
        Ok(Self {
            from: Seq(request.from_seq),
            before: request.before_seq.map(Seq),
            size: match request.page_size {
                0 => ROWS_MAX,
                size => size.min(ROWS_MAX),
            },
        })
    }

    /// Reads the rows in the direction of the request, and converts them until `convert` declines one. It has to accept
    /// the first one.
    pub fn read<R: ReadRows + ?Sized>(
        self,
        rows: &R,
        id: &RunId,
        run: &AnyRun,
        convert: impl FnMut(&JournalRow) -> Option<v1::JournalRow>,
    ) -> Result<v1::JournalReply, Fault> {
        let (size, mut reply) = (self.size as usize, v1::JournalReply::default());
        let Some(before) = self.before else {
            let from = self.from.max(run.first_row());
            let found = views::journal(rows, id, run.generation(), from, size + 1)?;
            reply.rows = found.iter().take(size).map_while(convert).collect();
            reply.next_seq = found.get(reply.rows.len()).map_or(0, |next| next.seq.0);
            return Ok(reply);
        };
        let end = match run {
            AnyRun::Live(run) => run.journal.next_seq,
            AnyRun::Final(run) => run.journal_rows,
        };
        let found = rows_before(rows, id, run, before.min(end), self.size + 1)?;
        reply.rows = found.iter().rev().take(size).map_while(convert).collect();
        reply.rows.reverse();
        if found.len() > reply.rows.len() {
            reply.previous_seq = reply.rows.first().map_or(0, |first| first.seq);
        }
        if before < end {
            reply.next_seq = before.0;
        }
        Ok(reply)
    }
}

/// At least this many rows just before `end`, if the journal has them.
///
/// Rows can only be read forward. Their numbers tell where to begin, unless a fold has left gaps between them.
fn rows_before<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    run: &AnyRun,
    end: Seq,
    count: u32,
) -> Result<Vec<JournalRow>, Fault> {
    let (first, mut span) = (run.first_row().0, count);
    loop {
        let from = end.0.saturating_sub(span).max(first);
        let limit = end.0.saturating_sub(from) as usize;
        let mut found = views::journal(rows, id, run.generation(), Seq(from), limit)?;
        found.retain(|row| row.seq < end);
        if found.len() >= count as usize || from == first {
            return Ok(found);
        }
        span = span.saturating_mul(4);
    }
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::values::run::RunPart;
    use std::sync::Arc;

    use holdfast_scheduler::{
        ids::{Generation, Name},
        rows::{Key, MemRows, Row, Rows},
        time::Timestamp,
        values::run::{Run, VersionRow},
    };

    use super::*;

    #[test]
    fn pages_from_the_end_have_each_row_once_although_a_fold_has_left_gaps() {
        let (id, name) = (RunId::from_stored("r"), Name::from_stored("w"));
        let version = VersionRow::pending(&name, &name);
        let mut run = Run::new(id.clone(), Generation(1), &version, Timestamp(0));
        run.journal.forge(|journal| journal.next_seq = Seq(9_001));
        let mut rows = MemRows::default();
        for seq in [3, 4, 700, 8_999, 9_000].map(Seq) {
            let row = JournalRow {
                seq,
                at: Timestamp(0),
                position: (0, 0),
                signal_ticket: (0, 0),
                delivery: None,
                seen: None,
                outcomes: Vec::new(),
                items: None,
                operations: Vec::new(),
                cancel: None,
                note: None,
            };
            let key = Key::Journal(id.clone(), Generation(1), seq);
            rows.put(key, Row::Journal(Arc::new(row)));
        }
        let (run, mut before) = (AnyRun::Live(Arc::new(run)), u32::MAX);
        for expected in [&[8_999, 9_000][..], &[4, 700], &[3]] {
            let part = JournalPart {
                from: Seq(0),
                before: Some(Seq(before)),
                size: 2,
            };
            let convert =
                |row: &JournalRow| Some(crate::wire::journal_row_for_users(0, row, false));
            let page = part.read(&rows, &id, &run, convert).unwrap();
            assert_eq!(
                page.rows.iter().map(|row| row.seq).collect::<Vec<_>>(),
                expected
            );
            before = page.previous_seq;
        }
        assert_eq!(before, 0);
    }
}
