//! Random maps, with few items and sometimes large outputs.

use bytes::Bytes;
use holdfast_scheduler::{
    bounds,
    entry::{AttemptOutcome, Certainty, MapSpec, OperationKind, StepSpec},
};

use super::{Generator, LARGE_PAYLOAD};

impl Generator {
    /// A step, or a map in those seeds that have maps.
    pub(super) fn step_or_map(&mut self) -> OperationKind {
        let step = self.step_spec();
        if !self.swarm.has_maps() || self.dice.chance(50) {
            return OperationKind::Step(step);
        }
        OperationKind::Map(Box::new(self.map_spec(step)))
    }

    fn map_spec(&mut self, step: StepSpec) -> MapSpec {
        MapSpec {
            step: StepSpec {
                queue: None,
                certainty: Certainty::AtLeastOnce,
                undo: None,
                movable: false,
                ..step
            },
            items: self.dice.below_u32(7),
            in_flight_max: 1 + self.dice.below_u32(4),
            settle: self.dice.chance(50),
            enough: self.dice.chance(20).then(|| self.dice.below_u32(4)),
            tolerated: self.dice.chance(20).then(|| self.dice.below_u32(3)),
            inherited_keys: Vec::new(),
        }
    }

    /// Makes some outputs of items so large that each fills a row of the journal.
    pub(super) fn outcome_of_item(&mut self) -> AttemptOutcome {
        match self.random_outcome() {
            AttemptOutcome::Done(_) if self.dice.chance(15) => {
                let output = Bytes::from_static(&LARGE_PAYLOAD[..bounds::ITEM_BYTES_PER_ROW]);
                AttemptOutcome::Done(output)
            }
            other => other,
        }
    }

    /// A map with one mistake.
    pub(super) fn invalid_map(&mut self) -> OperationKind {
        let step = self.step_spec();
        let mut map = self.map_spec(step);
        match self.dice.below(3) {
            0 => map.items = bounds::MAP_ITEMS_MAX + 1,
            1 => map.in_flight_max = bounds::ITEMS_IN_FLIGHT_MAX + 1,
            _ => map.in_flight_max = 0,
        }
        OperationKind::Map(Box::new(map))
    }
}
