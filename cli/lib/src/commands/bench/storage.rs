//! What benchmarks need from the server, on which this crate does not depend.

use std::{ops::Range, path::Path};

use futures::future::LocalBoxFuture;

use crate::output::Failure;

/// Writes the data folder of a node that does not run.
#[derive(Clone, Copy)]
pub struct Storage {
    /// Restores the newest backup in the first folder to the second one.
    pub restore: for<'a> fn(&'a Path, &'a Path) -> LocalBoxFuture<'a, Result<(), Failure>>,
    /// Adds runs to restored data. It blocks.
    pub add_copies: fn(&Path, Vec<Copies>) -> Result<(), Failure>,
}

/// Copies of a run that is in the data.
pub struct Copies {
    /// The id of that run.
    pub original: String,
    pub numbers: Range<u64>,
    /// Returns the copy with this number.
    pub run: Box<dyn Fn(u64) -> NewRun + Send + Sync>,
}

pub struct NewRun {
    pub id: String,
    /// The input as JSON.
    pub input: String,
}
