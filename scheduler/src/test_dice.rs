//! `Dice`: seeded random numbers and random work, for tests that compare an index with a plain model.

use crate::{
    entry::Work,
    ids::{OperationNo, RunId},
};

pub(crate) struct Dice(pub(crate) u64);

impl Dice {
    pub(crate) fn below(&mut self, end: u32) -> u32 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(11);
        (self.0 >> 33) as u32 % end
    }

    /// Some ids are prefixes of others, some are long, and some differ in the middle of a character.
    pub(crate) fn work(&mut self) -> Work {
        let number = self.below(400);
        let run = RunId::from_stored(&match self.below(5) {
            0 => format!("order-{number}"),
            1 => format!("ä{number}"),
            2 => format!("ö{number}"),
            3 => format!("{number:0300}"),
            _ => "o".repeat(number as usize + 1),
        });
        match self.below(6) {
            0 => Work::Step(run, OperationNo(self.below(3))),
            1 => Work::Undo(run, OperationNo(self.below(3))),
            _ => Work::Run(run),
        }
    }
}
