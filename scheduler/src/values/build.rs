//! `Build`: the time in which workers with the same code have served a queue, and the other marks of deploys.

use crate::{
    ids::{Name, Version},
    rows::Key,
    time::Timestamp,
};

/// A build that returns after another one, as in a rollback, gets a second row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Build {
    pub name: Name,
    pub queue: Name,
    /// The workflows that its workers have registered, sorted.
    pub workflows: Vec<Name>,
    /// When its first worker attached.
    pub arrived: Timestamp,
    /// When the session of its last worker ended.
    pub left: Option<Timestamp>,
}

impl Build {
    pub fn key(&self) -> Key {
        Key::Build(self.arrived, self.queue.clone(), self.name.clone())
    }
}

/// The build of the worker on which something has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedBuild {
    pub name: Name,
    pub at: Timestamp,
}

/// From this time on, a share of the new runs of a workflow has taken a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rollout {
    pub at: Timestamp,
    pub version: Version,
    /// From 1 to 100.
    pub percent: u32,
}
