//! Checks that readers get each piece of a story once and in order, and the end only after all of them (`streams`).
//!
//! The pieces say which attempt has emitted them, and the workflow function adds which attempt has counted. So what one
//! reader has got shows by itself whether anything is missing.

use std::collections::BTreeMap;

use crate::checker::evidence::{self, describe_fence};
use crate::checker::findings::Findings;
use crate::checker::log::is_final;
use crate::checker::test_run::TestRun;
use crate::nemesis::FaultKind;
use crate::records::{Piece, ReadBatch, ReadResult, StreamRead, Verdict};

/// One case is a reader that has reached the end of its stream.
pub fn streams(test: &TestRun<'_>) -> Verdict {
    let mut findings = Findings::default();
    let mut readers: BTreeMap<(&str, u32), Vec<&StreamRead>> = BTreeMap::new();
    for read in &test.recorded.stream_reads {
        let reads = readers.entry((&read.run, read.reader));
        reads.or_default().push(read);
    }
    let runs = test.runs();
    // What the first reader of each run has got that has reached the end.
    let mut whole_streams: BTreeMap<&str, Vec<&ReadBatch>> = BTreeMap::new();
    for ((run, reader), reads) in readers {
        if reads.iter().any(|read| is_from_other_log(test, read)) {
            findings.excused();
            continue;
        }
        let status = runs.get(&(run, 1)).map(|run| run.status.as_str());
        let was_cut_short = status.is_some_and(|status| is_final(status) && status != "COMPLETED");
        let batches: Vec<&ReadBatch> = reads.iter().flat_map(|read| &read.batches).collect();
        let result = reads.last().map(|read| &read.result);
        let problem = match (Progress::after(&batches), result) {
            (Err(problem), _) => problem,
            (_, Some(ReadResult::Lost(why))) => format!("could not read some batches: {why}"),
            (Ok(progress), Some(ReadResult::Ended)) => {
                if !progress.has_ended && !was_cut_short {
                    format!("got the end of the stream in chapter {}", progress.chapter)
                } else if *whole_streams.entry(run).or_insert_with(|| batches.clone()) != batches {
                    "got other batches than an earlier reader".to_owned()
                } else {
                    findings.checked();
                    continue;
                }
            }
            (Ok(_), _) => {
                findings.undecided(format!("reader {reader} of {run} has not reached the end"));
                continue;
            }
        };
        let headline = format!("streams: reader {reader} of {run} {problem}");
        findings.violation(|| evidence::about_run(test, &headline, run));
    }
    findings.verdict()
}

/// A node that was recovered as a cluster of its own may show batches that the real cluster does not have.
fn is_from_other_log(test: &TestRun<'_>, read: &StreamRead) -> bool {
    let mut windows = test.fault_windows.iter();
    !matches!(read.result, ReadResult::Failed(_))
        && windows.any(|window| {
            window.kind == Some(FaultKind::NeedlessRecovery)
                && window.nodes().next() == Some(&read.node)
                && window.from <= read.t
        })
}

/// How far a reader has come in a story.
#[derive(Default)]
struct Progress {
    chapter: u32,
    /// The fence of the newest attempt at this chapter, and the number of its words so far.
    attempt: Option<(u64, u32)>,
    has_ended: bool,
}

impl Progress {
    /// Returns the first thing that is wrong with these batches, if there is one.
    fn after(batches: &[&ReadBatch]) -> Result<Self, String> {
        let mut progress = Self::default();
        let mut last_position = "";
        for batch in batches {
            let position = batch.position.as_str();
            if position <= last_position {
                return Err(format!("got position {position} after {last_position}"));
            }
            last_position = position;
            for (index, piece) in batch.pieces.iter().enumerate() {
                let is_marked = batch.retry && index == 0;
                if !progress.add(*piece, is_marked) {
                    let mark = if is_marked { "with" } else { "without" };
                    return Err(format!(
                        "got {piece:?} {mark} the mark of a retry at position {position}, after {}",
                        progress.describe()
                    ));
                }
            }
        }
        Ok(progress)
    }

    /// Returns whether the piece may come next. `is_marked` says that another attempt begins with it.
    fn add(&mut self, piece: Piece, is_marked: bool) -> bool {
        let fits = match (piece, self.attempt) {
            (Piece::Word { chapter, .. } | Piece::Told { chapter, .. }, _)
                if chapter != self.chapter =>
            {
                false
            }
            (Piece::Word { fence, number, .. }, Some((last, _))) if is_marked => {
                fence > last && number == 0
            }
            _ if is_marked => false,
            (Piece::Word { number, .. }, None) => number == 0,
            (Piece::Word { fence, number, .. }, Some(last)) => (fence, number) == last,
            (Piece::Told { fence, words, .. }, last) => last == Some((fence, words)),
            (Piece::End, last) => last.is_none(),
        };
        if !fits || self.has_ended {
            return false;
        }
        match piece {
            Piece::Word { fence, number, .. } => self.attempt = Some((fence, number + 1)),
            Piece::Told { .. } => (self.chapter, self.attempt) = (self.chapter + 1, None),
            Piece::End => self.has_ended = true,
        }
        true
    }

    fn describe(&self) -> String {
        let chapter = self.chapter;
        match self.attempt {
            _ if self.has_ended => "the end of the story".to_owned(),
            Some((fence, words)) => {
                let fence = describe_fence(fence);
                format!("{words} words of chapter {chapter} under fence {fence}")
            }
            None => format!("{chapter} chapters"),
        }
    }
}
