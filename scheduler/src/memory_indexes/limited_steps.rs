//! `LimitedSteps`: how many steps and undos wait at limits, by the workers that they need.
//!
//! A limit admits no step that has no worker. So these steps never become ready work after an autoscaler has removed the
//! last one, and it has to learn of them in another way.

use std::collections::BTreeMap;

use crate::{effect::Needs, values::run::Run};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LimitedSteps(BTreeMap<Needs, u64>);

impl LimitedSteps {
    pub fn counts(&self) -> &BTreeMap<Needs, u64> {
        &self.0
    }

    pub(super) fn update(&mut self, old: Option<&Run>, new: Option<&Run>) {
        for needs in new.into_iter().flat_map(needs_of) {
            *self.0.entry(needs).or_default() += 1;
        }
        for needs in old.into_iter().flat_map(needs_of) {
            match self.0.get_mut(&needs) {
                Some(count) if *count > 1 => *count -= 1,
                Some(_) | None => drop(self.0.remove(&needs)),
            }
        }
    }
}

fn needs_of(run: &Run) -> impl Iterator<Item = Needs> {
    let undo = run.undo_at_limits().filter(|(undo, ..)| !undo.is_called());
    run.steps_at_limits()
        .filter(|(_, step, _)| !step.is_called()) // those are ready work
        .map(|(_, step, _)| run.worker_needs(step))
        .chain(undo.map(|(undo, ..)| undo.needs()))
}
