//! The items of maps, which are steps of their run while they are in progress.

use super::Run;
use crate::{
    ids::OperationNo,
    reply::Outcome,
    values::{map::Map, step::Step},
};

impl Run {
    pub fn map(&self, operation: OperationNo) -> Option<&Map> {
        self.maps.iter().find(|map| map.operation == operation)
    }

    pub fn map_mut(&mut self, operation: OperationNo) -> Option<&mut Map> {
        self.maps.iter_mut().find(|map| map.operation == operation)
    }

    /// Whether an open step is an item of a map.
    pub fn is_item(&self, operation: OperationNo) -> bool {
        self.maps.iter().any(|map| map.has_item(operation))
    }

    /// The position of an open step among the items of its map, from 0. `None` if it is no item.
    pub fn item_position(&self, operation: OperationNo) -> Option<u32> {
        let map = self.maps.iter().find(|map| map.has_item(operation))?;
        Some(map.position_of(operation))
    }

    /// The items of a map that are in progress.
    pub fn items_of(&self, map: &Map) -> impl Iterator<Item = (OperationNo, &Step)> {
        self.steps()
            .filter(move |(operation, _)| map.has_item(*operation))
    }

    /// The items in progress of all maps.
    pub fn items_in_flight(&self) -> usize {
        if self.maps.is_empty() {
            return 0;
        }
        self.steps().filter(|(item, _)| self.is_item(*item)).count()
    }

    /// Whether the workflow waits for the outcome of a step or a map.
    pub fn has_unfinished_steps(&self) -> bool {
        !self.maps.is_empty() || self.steps().any(|(_, step)| !step.withdrawn)
    }

    /// Passes the outcome of an item to its map. Returns the outcome of any other step, which the
    /// workflow sees as it is.
    pub fn take_item_outcome(
        &mut self,
        operation: OperationNo,
        outcome: Outcome,
    ) -> Option<Outcome> {
        match self.maps.iter_mut().find(|map| map.has_item(operation)) {
            Some(map) => {
                map.end_item(operation, outcome);
                None
            }
            None => Some(outcome),
        }
    }
}
