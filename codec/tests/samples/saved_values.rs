//! Samples of the values that steps save, which feature level 4 added.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::{ClientCommand, Command, SaveValue},
    ids::OperationNo,
    rows::{Key, Row},
    values::{run::RunPart, step::SavedValue},
};

use super::{bytes, fence, run, runs::full_run};

pub fn command() -> Command {
    Command::Client(ClientCommand::SaveValue(SaveValue {
        run: run(),
        operation: OperationNo(3),
        fence: fence(9),
        number: 2,
        value: bytes("\"job-1\""),
    }))
}

/// Returns a run with a saved value in each place that has one.
pub fn row() -> (Key, Row) {
    let mut saving = full_run();
    let value = || bytes("\"job-1\"");
    if let Some(step) = saving.step_mut(OperationNo(0)) {
        step.attempts.saved = Some(SavedValue {
            value: value(),
            fence: fence(9),
            number: 2,
        });
    }
    saving.undos[0].saved_by_step = Some(value());
    saving.driver.forge(|driver| {
        let last = driver.last_advance.as_mut().unwrap();
        last.reply.grants[0].saved = Some(value());
    });
    (Key::Run(run()), Row::Run(Arc::new(saving)))
}
