//! Versions of the protocol between workers and nodes, and what each of them adds.

use std::{collections::BTreeMap, ops::RangeInclusive};

use parking_lot::Mutex;

/// The version that applies until a node has named another one.
pub(crate) const FIRST: u32 = 1;

/// From this version on, a run survives values that cannot be read or recorded: a wait is opened again if the function
/// cannot read its signal, and the run pauses if the output of a step cannot be recorded.
///
/// A journal in which a wait was opened again has two outcomes for it. Only workers that support this version can
/// replay it.
pub(crate) const TOLERATES_BAD_VALUES: u32 = 2;

/// From this version on, steps can save values before they end, and workers replay journals without a lease.
pub(crate) const SAVES_VALUES: u32 = 3;

/// From this version on, a journal can have child runs, races, undos that the function has requested, maps and folds.
/// Workers with an older one cannot replay them.
pub(crate) const COMPOSES_OPERATIONS: u32 = 3;

/// From this version on, inputs and outputs of steps can be larger than other payloads.
pub(crate) const ACCEPTS_LARGE_VALUES: u32 = 3;

/// From this version on, runs have warnings about attributes and views that were left out.
pub(crate) const REPORTS_WARNINGS: u32 = 3;

/// From this version on, journals can withdraw what a function has dropped after a race. They can also have
/// fallible waits, maps that end early, children with a time limit, and retries without jitter.
pub(crate) const WITHDRAWS_DROPPED: u32 = 4;

/// From this version on, names that come from data can be any printable text.
pub(crate) const ACCEPTS_WIDE_NAMES: u32 = 4;

// From version 5 on, workers confirm that an attempt has stopped if a node asks for it.

/// From this version on, functions receive requests, and steps and functions emit to streams.
pub(crate) const REQUESTS_AND_STREAMS: u32 = 6;

/// From this version on, workers serve entities and have a capacity, functions send requests, and steps have named keys
/// or are movable.
pub(crate) const ENTITIES: u32 = 7;

/// From this version on, a worker can correct how much of its credit for runs is unused.
pub(crate) const CORRECTS_CREDIT: u32 = 7;

/// From this version on, handlers start workflows with their commits, and workers check stored values.
pub(crate) const STARTS_WITH_COMMIT: u32 = 8;

/// From this version on, an attempt keeps its lease after its timeout, unless its worker gives it up.
pub(crate) const KEEPS_OVERDUE_LEASES: u32 = 9;

/// The versions that this SDK supports. The node chooses one of them for each work stream.
pub(crate) const SUPPORTED: RangeInclusive<u32> = FIRST..=KEEPS_OVERDUE_LEASES;

/// The version that each partition uses.
#[derive(Debug, Default)]
pub(crate) struct Protocols(Mutex<BTreeMap<u32, u32>>);

impl Protocols {
    pub(crate) fn set(&self, partition: u32, protocol: u32) {
        self.0.lock().insert(partition, protocol);
    }

    pub(crate) fn of(&self, partition: u32) -> u32 {
        self.0.lock().get(&partition).copied().unwrap_or(FIRST)
    }
}
