//! The leases that a worker had when it attached, by which a node knows what to send and what has to stop.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering},
};

use holdfast_proto::v1;
use holdfast_scheduler::{
    ids::{DeliveryNo, Fence, RunId},
    values::run::Run,
};

use crate::wire::{self, BadRequest};

/// The leases that a worker still had when it attached, and what it has forgotten since.
#[derive(Debug, Default)]
pub struct HeldLeases {
    /// Functions that the worker drove last under this fence or an older one may be gone.
    pub(super) forgotten: AtomicU64,
    /// The runs that it drives, with the last delivery that it has seen.
    pub runs: BTreeMap<RunId, (Fence, DeliveryNo)>,
    /// The steps, probes and undos that it executes for a queue.
    pub steps: BTreeMap<(RunId, u32), Fence>,
}

impl HeldLeases {
    pub fn of(hello: &v1::Hello) -> Result<Self, BadRequest> {
        let mut held = Self::default();
        for run in &hello.runs {
            let lease = (Fence::from_wire(run.fence), DeliveryNo(run.delivery));
            held.runs.insert(wire::run_id(&run.run)?, lease);
        }
        for step in &hello.held_steps {
            let key = (wire::run_id(&step.run)?, step.entry);
            held.steps.insert(key, Fence::from_wire(step.fence));
        }
        Ok(held)
    }

    /// The leases that are not live any more.
    pub fn ended(&self, is_live: impl Fn(Fence) -> bool) -> Vec<HeldLease> {
        let runs = self.runs.iter();
        let drives = runs.map(|(run, (fence, _))| HeldLease::Drive(run.clone(), *fence));
        let steps = self.steps.iter();
        let attempts =
            steps.map(|((run, entry), fence)| HeldLease::Attempt(run.clone(), *entry, *fence));
        drives
            .chain(attempts)
            .filter(|lease| !is_live(lease.fence()))
            .collect()
    }

    /// Notes that the worker has dropped suspended functions, the newest of which it drove last under
    /// this fence.
    pub fn forget_functions(&self, up_to: Fence) {
        self.forgotten.fetch_max(up_to.number(), Ordering::Relaxed);
    }

    /// Whether the worker may still have the function of a run in memory.
    pub fn may_remember(&self, run: &Run) -> bool {
        let forgotten = self.forgotten.load(Ordering::Relaxed);
        let last_advance = run.driver.last_advance.as_ref();
        last_advance.is_some_and(|last| last.fence.number() > forgotten)
    }
}

/// A lease that a worker had when it attached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HeldLease {
    Drive(RunId, Fence),
    /// The lease on a step, a probe or an undo, with the number of its journal entry.
    Attempt(RunId, u32, Fence),
}

impl HeldLease {
    pub fn run(&self) -> &RunId {
        match self {
            Self::Drive(run, _) | Self::Attempt(run, ..) => run,
        }
    }

    fn fence(&self) -> Fence {
        match self {
            Self::Drive(_, fence) | Self::Attempt(_, _, fence) => *fence,
        }
    }
}
