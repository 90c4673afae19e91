//! The streams of a run: their batches, their sizes, and the attempts that write to them.

use bytes::Bytes;

use crate::{
    bounds,
    ids::{BatchPlace, Fence, Generation, Name, OperationNo},
    time::Timestamp,
};

/// Pieces that were emitted together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    pub at: Timestamp,
    /// The operation of the step or undo that has emitted them. `None` if the workflow function has.
    pub operation: Option<OperationNo>,
    /// The name of that step or undo.
    pub step: Option<Name>,
    /// Whether an earlier attempt at the step has emitted to the stream, and this is the first batch of another one.
    pub is_retry: bool,
    /// A JSON array, unless a codec has encoded it.
    pub pieces: Bytes,
}

/// What a run keeps of its streams, also of those of earlier generations.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Streams {
    /// Sorted by generation.
    pub list: Vec<Stream>,
    /// The open steps and undos of the newest generation in the list that have emitted something.
    pub writers: Vec<Writer>,
    /// The newest generation of which a whole stream was deleted. 0 if there is none.
    pub forgotten: Generation,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stream {
    pub generation: Generation,
    pub name: Name,
    /// The number and the size of the batches that are kept.
    pub batches: u32,
    pub bytes: u64,
    /// The newest batch that was deleted. 0 if there is none.
    pub deleted_up_to: BatchPlace,
    /// The newest batch.
    pub last: BatchPlace,
}

/// The last batch that a step or an undo has emitted to a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Writer {
    pub operation: OperationNo,
    pub is_undo: bool,
    pub stream: Name,
    pub fence: Fence,
    pub number: u32,
}

impl Writer {
    pub fn is_same(&self, other: &Self) -> bool {
        (self.operation, self.is_undo, &self.stream)
            == (other.operation, other.is_undo, &other.stream)
    }
}

impl Streams {
    pub fn get(&self, generation: Generation, name: &Name) -> Option<&Stream> {
        self.index_of(generation, name).map(|at| &self.list[at])
    }

    fn index_of(&self, generation: Generation, name: &Name) -> Option<usize> {
        let mut streams = self.list.iter();
        streams.position(|stream| stream.generation == generation && stream.name == *name)
    }

    pub fn of_generation(&self, generation: Generation) -> impl Iterator<Item = &Stream> {
        let streams = self.list.iter();
        streams.filter(move |stream| stream.generation == generation)
    }

    /// Whether this generation has the stream, or may add it.
    pub fn accepts(&self, generation: Generation, name: &Name) -> bool {
        self.get(generation, name).is_some()
            || self.of_generation(generation).count() < bounds::STREAMS_PER_RUN_MAX
    }

    /// Forgets the writers of earlier generations, whose operations have the same numbers as those of this one.
    pub fn begin_generation(&mut self, generation: Generation) {
        if self.of_generation(generation).next().is_none() {
            self.writers.clear();
        }
    }

    /// Counts a new batch.
    pub fn add(&mut self, generation: Generation, name: &Name, place: BatchPlace, bytes: usize) {
        let index = self.index_of(generation, name).unwrap_or_else(|| {
            self.list.push(Stream {
                generation,
                name: name.clone(),
                batches: 0,
                bytes: 0,
                deleted_up_to: BatchPlace(0),
                last: place,
            });
            self.list.len() - 1
        });
        let stream = &mut self.list[index];
        stream.batches += 1;
        stream.bytes += bytes as u64;
        stream.last = place;
    }

    pub fn batches(&self) -> u32 {
        self.list.iter().map(|stream| stream.batches).sum()
    }

    pub fn bytes(&self) -> u64 {
        self.list.iter().map(|stream| stream.bytes).sum()
    }

    /// The index of the stream whose oldest batch has to go, if the run has too many. Earlier generations go first, and then
    /// the largest stream, so that the tokens of one stream do not push out the few events of another.
    pub fn overflowing(&self, current: Generation) -> Option<usize> {
        let has_too_many = self.batches() > bounds::BATCHES_PER_RUN_MAX;
        if !has_too_many && self.bytes() <= bounds::BATCH_BYTES_PER_RUN_MAX {
            return None;
        }
        if self.list.first()?.generation < current {
            return Some(0);
        }
        let size = |stream: &Stream| {
            if has_too_many {
                stream.batches.into()
            } else {
                stream.bytes
            }
        };
        (0..self.list.len()).max_by_key(|index| size(&self.list[*index]))
    }

    /// Whether the first stream is older than those of the generation before this one, which readers may still finish.
    pub fn has_outdated(&self, current: Generation) -> bool {
        let first = self.list.first();
        first.is_some_and(|stream| stream.generation.0 + 1 < current.0)
    }

    /// Forgets the streams before this generation that have no batches left.
    pub fn forget_empty(&mut self, current: Generation) {
        let is_gone = |stream: &mut Stream| stream.generation < current && stream.batches == 0;
        for stream in self.list.extract_if(.., is_gone) {
            self.forgotten = self.forgotten.max(stream.generation);
        }
    }
}
