//! `Abilities`: which work a session can take, and how many steps it executes at the same time.

use std::collections::BTreeSet;

use crate::{
    effect::Needs,
    ids::{Name, Protocol, SessionId, Version},
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Abilities {
    pub(super) slots: u32,
    pub(super) serves: BTreeSet<Needs>,
    pub(super) protocol: Protocol,
}

impl Abilities {
    pub(super) fn new(
        session: SessionId,
        queue: &Name,
        workflows: &[(Name, Version)],
        steps: &[Name],
        slots: u32,
        protocol: Protocol,
    ) -> Self {
        // A worker can also take runs whose journals need an older protocol than its own.
        let protocols = || (Protocol::FIRST.0..=protocol.0).map(Protocol);
        let versions = workflows.iter().flat_map(|(name, version)| {
            let versions = [*version, Version::PENDING];
            versions.map(|version| (name, version))
        });
        let runs = versions.flat_map(|(name, version)| {
            protocols().map(move |protocol| Needs::Workflow(name.clone(), version, protocol))
        });
        let steps = steps.iter().map(|step| Needs::Step {
            queue: queue.clone(),
            step: step.clone(),
        });
        let mut serves: BTreeSet<Needs> = runs.chain(steps).collect();
        serves.insert(Needs::Session(session));
        Self {
            slots,
            serves,
            protocol,
        }
    }
}
