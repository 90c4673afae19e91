//! The invariant of streams: readers get exactly the accepted batches, in order, or learn that some are deleted.
//!
//! A model keeps every batch that was accepted. After each entry that concerns a run, readers continue from several
//! positions of each of its streams.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_scheduler::{
    bounds,
    effect::Effect,
    entry::{ClientCommand, Emit, OperationKind, Work},
    ids::{BatchPlace, Fence, Generation, Name, RunId, StreamPosition},
    reply::Reply,
    rows::{Fault, Key},
    values::{run::Run, streams::Batch},
    views::{self, AnyRun, StreamPage},
};

use super::{
    super::{
        coverage::Milestone,
        violation::{Violation, require},
    },
    InvariantChecker, Observation,
};

/// How many positions of a stream are remembered: its beginning, and the last ones that readers have reached.
const READERS_MAX: usize = 4;

/// The streams of one run ID, through all of its generations.
#[derive(Debug, Default)]
pub(super) struct ObservedStreams {
    streams: BTreeMap<(Generation, Name), ObservedStream>,
    /// The number and the size of all batches since the data of the run was last deleted.
    batches: u32,
    bytes: u64,
}

#[derive(Debug)]
struct ObservedStream {
    batches: Vec<Batch>,
    /// For each step and undo, the fence and the number of its last batch.
    writers: BTreeMap<Work, (Fence, u32)>,
    /// Positions, each with the number of batches up to it.
    readers: Vec<(StreamPosition, usize)>,
    /// Whether the data of its run was deleted.
    is_deleted: bool,
}

impl ObservedStreams {
    /// `None` if the generation has no room for another stream.
    fn stream(&mut self, generation: Generation, name: &Name) -> Option<&mut ObservedStream> {
        let key = (generation, name.clone());
        let others = self.streams.keys().filter(|(of, _)| *of == generation);
        if !self.streams.contains_key(&key) && others.count() == bounds::STREAMS_PER_RUN_MAX {
            return None;
        }
        let place = BatchPlace(0);
        Some(self.streams.entry(key).or_insert_with(|| ObservedStream {
            batches: Vec::new(),
            writers: BTreeMap::new(),
            readers: vec![(StreamPosition { generation, place }, 0)],
            is_deleted: false,
        }))
    }

    fn add(&mut self, generation: Generation, name: &Name, batch: Batch) {
        let bytes = batch.pieces.len() as u64;
        if let Some(stream) = self.stream(generation, name) {
            stream.batches.push(batch);
            self.batches += 1;
            self.bytes += bytes;
        }
    }
}

impl InvariantChecker {
    /// This needs the runs as they were before the entry.
    pub(super) fn check_streams(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        let mut concerned = BTreeSet::new();
        for (command, reply) in entry.client_commands() {
            if let ClientCommand::Emit(emit) = command
                && *reply != Reply::Quarantined
                && self.follow_emit(emit, reply)?
            {
                check_readers_are_woken(&emit.run, entry)?;
                concerned.insert(&emit.run);
            }
        }
        for (id, generation, row) in entry.new_journal_rows() {
            for operation in &row.operations {
                if let OperationKind::Emit { stream, pieces } = &operation.kind {
                    let batch = Batch {
                        at: self.now,
                        operation: None,
                        step: None,
                        is_retry: false,
                        pieces: pieces.clone(),
                    };
                    let streams = self.streams.entry(id.clone()).or_default();
                    streams.add(generation, stream, batch);
                    self.reached.push(Milestone::FunctionEmitted);
                    concerned.insert(id);
                }
            }
        }
        concerned.extend(entry.writes.iter().filter_map(|write| match &write.key {
            Key::Batch(id, ..) | Key::Streams(id) | Key::Finished(id) => Some(id),
            _ => None,
        }));
        let mut concerned = concerned.into_iter();
        concerned.try_for_each(|id| self.check_readers(id, entry))
    }

    /// Exactly the attempts whose result would count can emit. Returns whether the batch is new.
    fn follow_emit(&mut self, emit: &Emit, reply: &Reply) -> Result<bool, Violation> {
        let (id, fence, number) = (&emit.run, emit.fence, emit.number);
        let run = self.open_runs.get(id);
        let run = run.filter(|_| emit.pieces.len() <= bounds::INLINE_PAYLOAD_BYTES_MAX);
        let streams = self.streams.entry(id.clone()).or_default();
        let accepted = run.and_then(|run| {
            let (work, step) = attempt_of(run, emit)?;
            let stream = streams.stream(run.generation, &emit.stream)?;
            Some((run.generation, stream, work, step))
        });
        require!(
            accepted.is_some() == (*reply == Reply::Done),
            "streams",
            "batch {number} of run {id} with fence {fence} got the reply {reply:?}"
        );
        let Some((generation, stream, work, step)) = accepted else {
            return Ok(false);
        };
        let last = stream.writers.get(&work).copied();
        if last >= Some((fence, number)) {
            self.reached.push(Milestone::BatchRepeated);
            return Ok(false);
        }
        let is_retry = last.is_some_and(|(earlier, _)| earlier < fence);
        self.reached
            .extend(is_retry.then_some(Milestone::BatchRetried));
        let is_undo = matches!(work, Work::Undo(..));
        self.reached
            .extend(is_undo.then_some(Milestone::UndoEmitted));
        stream.writers.insert(work, (fence, number));
        let batch = Batch {
            at: self.now,
            operation: Some(emit.operation),
            step: Some(step),
            is_retry,
            pieces: emit.pieces.clone(),
        };
        streams.add(generation, &emit.stream, batch);
        Ok(true)
    }

    fn check_readers(&mut self, id: &RunId, entry: &Observation<'_>) -> Result<(), Violation> {
        let Some(streams) = self.streams.get_mut(id) else {
            return Ok(());
        };
        let Some(run) = entry.run(id) else {
            self.streams.remove(id);
            return Ok(());
        };
        // Nodes refuse to read a run without data. Its old positions matter again when it has another generation.
        if matches!(&run, AnyRun::Final(run) if run.forgotten) {
            (streams.batches, streams.bytes) = (0, 0);
            for stream in streams.streams.values_mut() {
                stream.is_deleted = true;
            }
            return Ok(());
        }
        let was_full = streams.batches > bounds::BATCHES_PER_RUN_MAX
            || streams.bytes > bounds::BATCH_BYTES_PER_RUN_MAX;
        for ((generation, name), stream) in &mut streams.streams {
            let reader = Reader {
                entry,
                run: (id, &run),
                name,
                has_ended: *generation < run.generation() || matches!(run, AnyRun::Final(_)),
            };
            if reader.continue_from_each_position(stream)? {
                continue;
            }
            let is_outdated = generation.0 + 1 < run.generation().0;
            require!(
                was_full || is_outdated || stream.is_deleted,
                "streams",
                "stream {name} of generation {generation} of run {id} has lost batches"
            );
            if *generation == run.generation() {
                reader.read_what_is_kept(stream)?;
                self.reached.push(Milestone::StreamTrimmed);
            } else {
                self.reached.push(Milestone::OldStreamDeleted);
            }
        }
        Ok(())
    }
}

/// The step or undo that has the lease with the fence of this batch, or may still report under it, and its name.
fn attempt_of(run: &Run, emit: &Emit) -> Option<(Work, Name)> {
    let mut leases = run.leases().into_iter();
    let leased = leases.find(|(_, lease)| lease.fence == emit.fence);
    let work = leased
        .map(|(work, _)| work)
        .or_else(|| lost_attempt_of(run, emit))?;
    let name = match &work {
        Work::Step(_, operation) => &run.step(*operation)?.step,
        Work::Undo(_, operation) => &run.undo(*operation)?.undo,
        Work::Run(_) => return None,
    };
    Some((work, name.clone()))
}

fn lost_attempt_of(run: &Run, emit: &Emit) -> Option<Work> {
    let (operation, fence) = (emit.operation, emit.fence);
    let step = run
        .step(operation)
        .map(|step| (Work::Step(run.id.clone(), operation), &step.attempts));
    let undo = run.undo(operation).and_then(|undo| {
        Some((
            Work::Undo(run.id.clone(), operation),
            undo.attempts.as_ref()?,
        ))
    });
    let (work, _) = step
        .into_iter()
        .chain(undo)
        .find(|(_, attempts)| attempts.has_lost(fence))?;
    (!run.recent.reports.contains(&fence)).then_some(work)
}

fn check_readers_are_woken(id: &RunId, entry: &Observation<'_>) -> Result<(), Violation> {
    let is_woken = entry.applied.effects.contains(&Effect::Emitted(id.clone()));
    require!(is_woken, "streams", "a batch of run {id} woke no reader");
    Ok(())
}

/// Reads one stream as a node does.
struct Reader<'a> {
    entry: &'a Observation<'a>,
    run: (&'a RunId, &'a AnyRun),
    name: &'a Name,
    /// Whether the generation of the stream has ended.
    has_ended: bool,
}

impl Reader<'_> {
    /// Returns whether all positions are still there.
    fn continue_from_each_position(&self, stream: &mut ObservedStream) -> Result<bool, Violation> {
        let (mut is_whole, mut end) = (true, None);
        for (position, count) in &stream.readers {
            match self.read(Some(*position))? {
                Some(read) => {
                    self.compare(&read, &stream.batches[*count..])?;
                    end = Some((read.next, stream.batches.len()));
                }
                None => is_whole = false,
            }
        }
        if let Some(end) = end.filter(|end| !stream.readers.contains(end)) {
            stream.readers.push(end);
        }
        if stream.readers.len() > READERS_MAX {
            stream.readers.remove(1);
        }
        Ok(is_whole)
    }

    /// A reader without a position gets the newest batches, and learns that others are deleted.
    fn read_what_is_kept(&self, stream: &ObservedStream) -> Result<(), Violation> {
        let read = self.read(None)?.filter(|read| {
            read.is_truncated && (1..stream.batches.len()).contains(&read.batches.len())
        });
        let Some(read) = read else {
            return Err(self.violation("a new reader does not get its newest batches"));
        };
        let deleted = stream.batches.len() - read.batches.len();
        self.compare(&read, &stream.batches[deleted..])
    }

    /// Joins the pages until the reader is up to date. `None` if the position is gone.
    fn read(&self, mut after: Option<StreamPosition>) -> Result<Option<StreamPage>, Violation> {
        let (mut batches, mut is_truncated) = (Vec::new(), false);
        loop {
            let page = views::read_stream(self.entry.rows, self.run, self.name, after);
            let Ok(page) = page.map_err(|Fault(text)| Violation::new("fault", text))? else {
                return Ok(None);
            };
            let is_stuck = page.has_ended || after >= Some(page.next);
            batches.extend(page.batches);
            is_truncated |= page.is_truncated;
            if page.is_up_to_date {
                return Ok(Some(StreamPage {
                    batches,
                    is_truncated,
                    ..page
                }));
            }
            if is_stuck {
                return Err(self.violation("a reader cannot reach its newest batch"));
            }
            after = Some(page.next);
        }
    }

    fn compare(&self, read: &StreamPage, expected: &[Batch]) -> Result<(), Violation> {
        let batches = read.batches.iter().map(|(_, batch)| batch);
        let (count, expected_count) = (batches.len(), expected.len());
        let mut pairs = batches.zip(expected);
        let problem = if count != expected_count {
            format!("a reader gets {count} batches instead of {expected_count}")
        } else if let Some((batch, expected)) = pairs.find(|(one, other)| one != other) {
            let (batch, expected) = (describe(batch), describe(expected));
            format!("a reader gets {batch} instead of {expected}")
        } else if read.has_ended != self.has_ended {
            "it does not end with its generation".to_owned()
        } else {
            return Ok(());
        };
        Err(self.violation(&problem))
    }

    fn violation(&self, problem: &str) -> Violation {
        let (name, (id, _)) = (self.name, self.run);
        Violation::new("streams", format!("stream {name} of run {id}: {problem}"))
    }
}

fn describe(batch: &Batch) -> String {
    let beginning = String::from_utf8_lossy(&batch.pieces[..batch.pieces.len().min(16)]);
    let (step, operation, is_retry) = (&batch.step, batch.operation, batch.is_retry);
    format!("{beginning} of {step:?} {operation:?} with retry {is_retry}")
}
