//! Delivers the requests that workflows have sent in their turns, with the code that decides this in a node.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_codec::wire::relay::Next;
use holdfast_scheduler::{
    ids::Epoch,
    relay::{Cursor, Lane, Lanes, Page},
    rows::{Fault, TypedRows},
    time::Millis,
    values::outgoing::OutgoingKey,
};

use super::{Generator, Violation, relay::Delivery};
use crate::core_simulation::{coverage::Milestone, violation::require};

const ROUNDS: u32 = 60;
const PAGE_SIZE: usize = 2;
const FAULT_PERCENT: u64 = 15;

/// What the leader of one epoch has in memory, and what it has done.
struct OrderedRelay {
    epoch: Epoch,
    cursor: Cursor,
    lanes: Lanes<OutgoingKey>,
    /// The requests whose turn it is, with what their deliveries do next.
    turns: BTreeMap<OutgoingKey, (Lane, Option<Delivery>)>,
    found: BTreeSet<OutgoingKey>,
    /// Those that their receivers have stored, or will never store.
    arrived: BTreeSet<OutgoingKey>,
}

impl OrderedRelay {
    fn new(epoch: Epoch) -> Self {
        Self {
            epoch,
            cursor: Cursor::default(),
            lanes: Lanes::new(usize::MAX),
            turns: BTreeMap::new(),
            found: BTreeSet::new(),
            arrived: BTreeSet::new(),
        }
    }

    fn end_turn(&mut self, lane: Lane) {
        if let Some(next) = self.lanes.end_turn(&lane) {
            self.turns.insert(next, (lane, None));
        }
    }
}

impl Generator {
    pub(super) fn add_ordered_deliveries(&mut self) -> Result<(), Violation> {
        let mut relay = OrderedRelay::new(self.epoch);
        for _ in 0..ROUNDS {
            self.keep_worker()?;
            match self.dice.weighted(&[15, 45, 25, 15]) {
                0 => self.add_entry()?,
                1 => self.work()?,
                2 => self.call_in_turn(&mut relay)?,
                _ => self.call()?,
            }
            if relay.epoch != self.epoch {
                relay = OrderedRelay::new(self.epoch);
            }
            self.find_due(&mut relay)?;
        }
        Ok(())
    }

    fn find_due(&mut self, relay: &mut OrderedRelay) -> Result<(), Violation> {
        // The next entries may have been stamped before the relay looks at its clock.
        let now = self.now.after(Millis(self.dice.below(2_000)));
        relay.cursor.note_sent();
        while let Some(first) = relay.cursor.next_read(now) {
            let page = Page::read(self.group().rows(), first, now, PAGE_SIZE);
            let page = page.map_err(|Fault(text)| Violation::new("fault", text))?;
            for due in relay.cursor.advance(page) {
                let is_new = relay.found.insert(due.key);
                require!(is_new, "relay", "{:?} is delivered twice", due.key);
                if let Some(key) = relay.lanes.push(&due.lane, due.key) {
                    relay.turns.insert(key, (due.lane, None));
                }
            }
        }
        for (key, _) in self.outgoing() {
            let is_missed = key.due <= now && !relay.found.contains(&key);
            require!(!is_missed, "relay", "{key:?} is due, but is not delivered");
        }
        Ok(())
    }

    /// Makes the next call for one of the requests whose turn it is.
    fn call_in_turn(&mut self, relay: &mut OrderedRelay) -> Result<(), Violation> {
        let keys: Vec<OutgoingKey> = relay.turns.keys().copied().collect();
        let chosen = self.dice.choose(&keys);
        let Some((key, (lane, begun))) = chosen.and_then(|key| relay.turns.remove_entry(key))
        else {
            return Ok(());
        };
        let Ok(Some(request)) = self.group().rows().outgoing(key) else {
            relay.end_turn(lane);
            return Ok(());
        };
        self.check_order(relay, key, &lane)?;
        let withdrawal = begun.filter(|begun| begun.next != Next::Repeat);
        let delivery = withdrawal.unwrap_or_else(|| Delivery::new(key, request));
        let Some(delivery) = self.make_call(delivery, FAULT_PERCENT)? else {
            return Ok(());
        };
        if let Next::Wait | Next::Settle(..) = delivery.next {
            relay.arrived.insert(key);
        }
        if delivery.next.ends_turn() {
            relay.end_turn(lane);
            return self.deliver(delivery, 0);
        }
        relay.turns.insert(key, (lane, Some(delivery)));
        Ok(())
    }

    fn check_order(
        &mut self,
        relay: &OrderedRelay,
        key: OutgoingKey,
        lane: &Lane,
    ) -> Result<(), Violation> {
        for (other, request) in self.outgoing() {
            let is_in_lane = request.sender == lane.sender && request.spec.run == lane.target;
            if is_in_lane && other < key && other.ticket < key.ticket {
                self.reach(Milestone::RequestAfterAnother);
                let has_arrived = relay.arrived.contains(&other);
                require!(has_arrived, "relay", "{key:?} may overtake {other:?}");
            }
        }
        Ok(())
    }
}
