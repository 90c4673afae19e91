//! The second part of some histories, which adds requests and streams to all other commands.
//!
//! It comes after the first part, so that a seed still finds there what it has found before.
//!
//! The invariants know the state of a run only before and after an entry. So an entry of this part begins with the commands
//! of callers and with batches, and has at most one other command before the proposals of the leader.

use holdfast_scheduler::{
    entry::{ClientCommand, Command},
    time::Millis,
};

use super::{super::violation::Violation, Generator};

const ENTRIES: u32 = 120;
const REQUESTS_TO_SCHEDULED_RUNS: u32 = 30;
const HOUR_MS: u64 = 3_600_000;

impl Generator {
    pub fn add_second_part(&mut self) -> Result<(), Violation> {
        self.is_in_second_part = true;
        let mut floods_requests = self.dice.chance(10);
        let mut floods_streams = self.dice.chance(20);
        for _ in 0..ENTRIES {
            if self.dice.chance(1) {
                // Outcomes are remembered for a day.
                let hours = *self.dice.pick(&[12, 23, 24]);
                self.pass_time(Millis(hours * HOUR_MS))?;
            }
            if floods_requests && self.dice.chance(3) {
                let flood = self.flood_of_requests();
                floods_requests = !self.apply_flood(flood)?;
            }
            if floods_streams && self.dice.chance(10) {
                let flood = self.flood_of_batches();
                floods_streams = !self.apply_flood(flood)?;
            }
            self.add_entry()?;
        }
        if self.swarm.has_schedules() {
            self.add_requests_to_scheduled_runs()?;
        }
        Ok(())
    }

    /// Lets callers and schedules compete for the same run IDs, which other requests hardly ever do.
    fn add_requests_to_scheduled_runs(&mut self) -> Result<(), Violation> {
        for _ in 0..REQUESTS_TO_SCHEDULED_RUNS {
            let run = self.scheduled_run();
            let request = run.map(|run| self.request_with_start(&run));
            let mut commands = Vec::from_iter(request.map(Command::Client));
            commands.push(self.schedule_command());
            self.apply_commands(commands)?;
            self.add_entry()?;
        }
        Ok(())
    }

    /// Returns whether there was a flood.
    fn apply_flood(&mut self, entries: Option<Vec<Vec<ClientCommand>>>) -> Result<bool, Violation> {
        let Some(entries) = entries else {
            return Ok(false);
        };
        for commands in entries {
            self.apply_commands(commands.into_iter().map(Command::Client).collect())?;
        }
        Ok(true)
    }

    pub(super) fn commands_of_second_part(&mut self) -> Vec<Command> {
        let mut commands = Vec::new();
        if self.dice.chance(40) {
            commands.push(Command::Client(self.command_of_caller()));
        }
        for _ in 0..self.dice.below(3) {
            let emit = self.emit().map(ClientCommand::Emit);
            commands.extend(emit.map(Command::Client));
        }
        if commands.is_empty() || self.dice.chance(85) {
            commands.push(self.next_remembered_command());
        }
        commands
    }
}
