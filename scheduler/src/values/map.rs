//! Maps: one step for many items.
//!
//! Decides which items begin next, and how the map ends. The items in progress are open steps of the
//! run, with the numbers after that of the map. So they are leased, retried and limited like all
//! other steps. Their outcomes are collected here, until they fill a row of the journal.

use std::sync::Arc;

use bytes::Bytes;

use crate::{
    bounds,
    entry::MapSpec,
    ids::{OperationNo, StepKey},
    large_payload,
    reply::{ItemOutcomes, Outcome},
    values::step::truncated,
};

/// The most that a row stores for an outcome besides its payload.
const OUTCOME_BYTES: usize = 32;

/// A map that has not ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Map {
    pub operation: OperationNo,
    pub key: StepKey,
    /// The input is left out, because the journal has it.
    pub spec: Arc<MapSpec>,
    /// The number of items that have begun. They begin in their order.
    pub begun: u32,
    /// The positions of items that a restart repeats. They begin before all others.
    pub again: Vec<u32>,
    pub done: u32,
    pub failed: u32,
    /// The outcomes of items that the journal does not have yet, in the order in which they came.
    pub outcomes: Vec<(OperationNo, Outcome)>,
    /// How the map ends once no item is in progress. Set by the first failure that the map does not
    /// tolerate, and when the workflow does not need the map any more.
    pub failure: Option<Outcome>,
}

/// What happens to a map next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MapAction {
    /// This many further items begin.
    Begin(u32),
    /// The items in progress have to stop.
    Stop,
    /// Some items have to end first.
    Wait,
    End(Outcome),
}

impl Map {
    pub fn new(operation: OperationNo, key: StepKey, mut spec: MapSpec) -> Self {
        spec.step.input = Bytes::new();
        Self {
            operation,
            key,
            spec: Arc::new(spec),
            begun: 0,
            again: Vec::new(),
            done: 0,
            failed: 0,
            outcomes: Vec::new(),
            failure: None,
        }
    }

    /// Whether this is the number of one of its items.
    pub fn has_item(&self, operation: OperationNo) -> bool {
        operation > self.operation && operation.0 - self.operation.0 <= self.spec.items
    }

    /// The position of an item, from 0.
    pub fn position_of(&self, item: OperationNo) -> u32 {
        item.0 - self.operation.0 - 1
    }

    /// Returns the number of the item that begins now.
    pub fn begin_item(&mut self) -> OperationNo {
        debug_assert!(self.items_left() > 0, "a map begins more items than it has");
        let position = if self.again.is_empty() {
            self.begun += 1;
            self.begun - 1
        } else {
            self.again.remove(0)
        };
        OperationNo(self.operation.0 + 1 + position)
    }

    /// The number of items that have not begun.
    fn items_left(&self) -> u32 {
        let again = u32::try_from(self.again.len()).unwrap_or(u32::MAX);
        self.spec.items - self.begun + again
    }

    /// Records how an item ended. No item may fail after the one that stops the map, so that the
    /// journal has no failures that the stop has caused.
    pub fn end_item(&mut self, item: OperationNo, outcome: Outcome) {
        debug_assert!(
            self.position_of(item) < self.begun,
            "an item ends that has not begun"
        );
        match &outcome {
            Outcome::Done(_) => self.done += 1,
            Outcome::Failed {
                code,
                message,
                attempts,
                ..
            } if self.early_end().is_none() => {
                self.failed += 1;
                if self.failed > self.tolerated() {
                    let position = self.position_of(item);
                    let others = match self.failed {
                        1 => String::new(),
                        failed => format!("{failed} items have failed, the last one is "),
                    };
                    let message = truncated(&format!("{others}item {position}: {message}"));
                    self.failure = Some(Outcome::failed(code, message, *attempts));
                }
            }
            // The item was stopped, because the map or the run is ending.
            Outcome::Failed { .. }
            | Outcome::Cancelled(_)
            | Outcome::Request { .. }
            | Outcome::Fired
            | Outcome::TimedOut => {
                return;
            }
        }
        self.outcomes.push((item, outcome));
    }

    /// The number of failures after which the map continues.
    fn tolerated(&self) -> u32 {
        let by_default = if self.spec.settle { u32::MAX } else { 0 };
        self.spec.tolerated.unwrap_or(by_default)
    }

    /// How the map ends if it needs no further items.
    pub fn early_end(&self) -> Option<Outcome> {
        let has_enough = self.spec.enough.is_some_and(|enough| self.done >= enough);
        self.failure
            .clone()
            .or_else(|| has_enough.then(|| self.counts()))
    }

    fn counts(&self) -> Outcome {
        let (done, failed) = (self.done, self.failed);
        Outcome::Done(format!(r#"{{"done":{done},"failed":{failed}}}"#).into())
    }

    /// Stops the map, because the workflow does not need it any more.
    pub fn withdraw(&mut self) {
        let cancelled = || Outcome::Cancelled("its result is not needed any more".to_owned());
        self.failure.get_or_insert_with(cancelled);
    }

    /// `in_flight` of its items are in progress, and the run has room for `room` more.
    pub fn decide_next(&self, in_flight: u32, room: u32) -> MapAction {
        match self.early_end() {
            Some(end) if in_flight == 0 => return MapAction::End(end),
            Some(_) => return MapAction::Stop,
            None => {}
        }
        if self.done + self.failed == self.spec.items {
            return MapAction::End(self.counts());
        }
        let free = self.spec.in_flight_max.saturating_sub(in_flight);
        match self.items_left().min(free).min(room) {
            0 => MapAction::Wait,
            count => MapAction::Begin(count),
        }
    }

    /// Takes the outcomes for the next row of the journal, once there are enough of them.
    pub fn take_full_row(&mut self) -> Option<ItemOutcomes> {
        let sizes = self.outcomes.iter().map(|(_, outcome)| bytes_of(outcome));
        let is_full = self.outcomes.len() >= bounds::ITEMS_PER_ROW
            || sizes.sum::<usize>() >= bounds::ITEM_BYTES_PER_ROW;
        if is_full { self.take_outcomes() } else { None }
    }

    /// The space that its outcomes take in the row of the run.
    pub fn outcome_bytes(&self) -> usize {
        let outcomes = self.outcomes.iter();
        let sizes = outcomes.map(|(_, outcome)| OUTCOME_BYTES + bytes_of(outcome));
        sizes.sum()
    }

    /// Takes all outcomes that the journal does not have yet.
    pub fn take_outcomes(&mut self) -> Option<ItemOutcomes> {
        let outcomes = std::mem::take(&mut self.outcomes);
        let map = self.operation;
        (!outcomes.is_empty()).then_some(ItemOutcomes { map, outcomes })
    }
}

fn bytes_of(outcome: &Outcome) -> usize {
    match outcome {
        Outcome::Done(output) => large_payload::whole_size(output), // workers get it whole
        Outcome::Failed { code, message, .. } => code.len() + message.len(),
        Outcome::Request { .. } | Outcome::Fired | Outcome::TimedOut | Outcome::Cancelled(_) => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{entry::StepSpec, ids::Name};

    /// A map with the number 4 over five items.
    fn map(settle: bool) -> Map {
        let step = StepSpec::new(Name::from_stored("resize"), Bytes::from_static(b"1"));
        let key = StepKey {
            scope: "0".into(),
            name: "resize".into(),
            occurrence: 0,
        };
        let spec = MapSpec {
            step,
            items: 5,
            in_flight_max: 2,
            settle,
            enough: None,
            tolerated: None,
            inherited_keys: Vec::new(),
        };
        Map::new(OperationNo(4), key, spec)
    }

    fn done() -> Outcome {
        Outcome::Done(Bytes::from_static(b"1"))
    }

    fn failed(message: &str) -> Outcome {
        Outcome::failed("NO", message, 3)
    }

    #[test]
    fn items_begin_in_their_order_and_never_more_than_allowed() {
        let mut map = map(false);
        assert_eq!(map.decide_next(0, 100), MapAction::Begin(2));
        assert_eq!(map.decide_next(0, 1), MapAction::Begin(1));
        assert_eq!(
            [map.begin_item(), map.begin_item()],
            [5, 6].map(OperationNo)
        );
        assert_eq!(map.decide_next(2, 100), MapAction::Wait);
        map.end_item(OperationNo(6), done());
        assert_eq!(map.decide_next(1, 100), MapAction::Begin(1));
        assert!(map.has_item(OperationNo(9)));
        assert!(!map.has_item(OperationNo(4)) && !map.has_item(OperationNo(10)));
        while map.begun < 5 {
            map.begin_item();
        }
        assert_eq!(map.decide_next(1, 100), MapAction::Wait, "none is left");
    }

    #[test]
    fn the_first_failure_stops_a_map_and_names_the_item() {
        let mut map = map(false);
        map.begin_item();
        map.begin_item();
        map.end_item(OperationNo(6), failed("too dark"));
        assert_eq!(map.decide_next(1, 100), MapAction::Stop);
        map.end_item(OperationNo(5), failed("too bright"));
        let MapAction::End(Outcome::Failed { message, .. }) = map.decide_next(0, 100) else {
            panic!("the map continues");
        };
        assert_eq!(message, "item 1: too dark");
        assert_eq!((map.failed, map.outcomes.len()), (1, 1));
    }

    #[test]
    fn a_map_that_is_not_needed_any_more_starts_no_item_and_ends_after_those_in_progress() {
        let mut map = map(true);
        map.begin_item();
        map.withdraw();
        assert_eq!(map.decide_next(1, 100), MapAction::Stop);
        map.end_item(OperationNo(5), done());
        let end = map.decide_next(0, 100);
        assert!(matches!(end, MapAction::End(Outcome::Cancelled(_))));
        assert_eq!(map.done, 1, "its effect has happened");
    }

    #[test]
    fn a_map_that_settles_ends_with_the_outcomes_of_all_items() {
        let mut map = map(true);
        for _ in 0..5 {
            let item = map.begin_item();
            let outcome = if item.0.is_multiple_of(2) {
                failed("no")
            } else {
                done()
            };
            map.end_item(item, outcome);
        }
        let counts = Outcome::Done(Bytes::from_static(br#"{"done":3,"failed":2}"#));
        assert_eq!(map.decide_next(0, 100), MapAction::End(counts));
        assert_eq!(map.take_full_row(), None);
        let row = map.take_outcomes().expect("no row of the journal has them");
        assert_eq!((row.map, row.outcomes.len()), (OperationNo(4), 5));
        assert_eq!(map.take_outcomes(), None);
    }

    #[test]
    fn many_or_large_outcomes_fill_a_row_of_the_journal() {
        let mut map = map(false);
        let large = Bytes::from(vec![b'1'; bounds::ITEM_BYTES_PER_ROW]);
        let item = map.begin_item();
        map.end_item(item, Outcome::Done(large));
        assert!(map.take_full_row().is_some());
        for _ in 0..bounds::ITEMS_PER_ROW {
            assert_eq!(map.take_full_row(), None);
            map.end_item(item, done());
        }
        assert!(map.take_full_row().is_some());
    }

    #[test]
    fn the_code_and_the_message_of_a_failure_take_space_in_a_row_of_the_journal() {
        for (unused, is_full) in [(1, false), (0, true)] {
            let message = "x".repeat(bounds::ITEM_BYTES_PER_ROW - "NO".len() - unused);
            let mut map = map(true);
            let item = map.begin_item();
            map.end_item(item, failed(&message));
            assert_eq!(map.take_full_row().is_some(), is_full);
        }
    }
}
