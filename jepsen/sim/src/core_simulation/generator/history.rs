//! Generates the commands that record durations and mark causes.

use holdfast_scheduler::{
    entry::{ClientCommand, Command, LeaderCommand, MarkCause, RecordDurations},
    time::Millis,
    values::{cause::Cause, cause_mark::Mark, durations::WorkflowDurations},
};

use super::{Generator, name};

impl Generator {
    pub(super) fn look_back(&mut self) -> Command {
        let (workflow, step) = (name("order"), name("charge"));
        if self.dice.chance(50) {
            return Command::Client(ClientCommand::MarkCause(MarkCause {
                cause: Cause::new(&workflow, Some(&step), None, "down"),
                workflow,
                mark: self.dice.chance(70).then_some(Mark::Dismissed),
                request: Some(self.request()),
            }));
        }
        let mut measured = WorkflowDurations::starting_at(self.now);
        let took = Millis(self.dice.below_u32(5_000).into());
        measured.of_step(&step).record(took);
        Command::Leader(LeaderCommand::RecordDurations(RecordDurations {
            measured: vec![(workflow, measured)],
            up_to: self.group().next_index(),
        }))
    }
}
