//! The last part of some histories, in which workers have capacities and change their shares, and steps may move.
//!
//! It comes after the first part, so that a seed still finds there what it has found before.

use holdfast_scheduler::{
    entry::{Attach, ClientCommand, SetShare},
    ids::SessionId,
    rows::TypedRows,
    values::capacity::{Capacity, Share},
};

use super::{super::violation::Violation, Generator, attach, sessions};

const ENTRIES: u32 = 60;
const CAPACITY_MAX: u32 = 4;

impl Generator {
    pub fn add_part_with_capacities(&mut self) -> Result<(), Violation> {
        self.has_capacities = true;
        for (session, _) in sessions(self.group()) {
            self.apply_client_command(ClientCommand::Detach(session))?;
        }
        for process in ["small1", "small2"] {
            let worker = self.with_capacity(attach(process, None));
            self.apply_client_command(ClientCommand::Attach(worker))?;
        }
        for _ in 0..ENTRIES {
            self.add_entry()?;
        }
        if self.dice.chance(15) {
            self.give_all_places()?;
            self.finish_all_runs()?;
        }
        Ok(())
    }

    /// In this part, a new worker gets a capacity, and one that attaches again keeps its own.
    pub(super) fn with_capacity(&mut self, worker: Attach) -> Attach {
        if !self.has_capacities {
            return worker;
        }
        let total = match worker.session {
            Some(session) => self.capacity_of(session).map(|known| known.total),
            None => Some(1 + self.dice.below_u32(CAPACITY_MAX)),
        };
        let share = self.random_share();
        let capacity = total.map(|total| Capacity::undivided(total).with_newest(share));
        Attach { capacity, ..worker }
    }

    pub(super) fn set_share(&mut self) -> ClientCommand {
        ClientCommand::SetShare(SetShare {
            session: self.random_session(),
            share: self.random_share(),
        })
    }

    /// Some shares are outdated, and some are larger than the capacity.
    fn random_share(&mut self) -> Share {
        let newest = self.group().next_index().0;
        Share {
            places: self.dice.below_u32(CAPACITY_MAX + 1),
            number: *self.dice.pick(&[0, newest / 2, newest, newest]),
        }
    }

    /// A real worker gives places to a partition in which steps wait for them.
    fn give_all_places(&mut self) -> Result<(), Violation> {
        for (session, _) in sessions(self.group()) {
            let share = Share {
                places: CAPACITY_MAX,
                number: self.group().next_index().0,
            };
            self.apply_client_command(ClientCommand::SetShare(SetShare { session, share }))?;
        }
        Ok(())
    }

    fn capacity_of(&self, session: SessionId) -> Option<Capacity> {
        self.group().rows().session(session).ok()??.capacity
    }
}
