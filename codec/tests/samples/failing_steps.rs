//! Fixed samples of what runs remember about steps that fail.

use std::sync::Arc;

use holdfast_scheduler::{
    ids::Digest,
    rows::{Key, NewestFirst, Row, StatusClass},
    values::run::{FailedStep, FinishedRun, Run, RunPart},
};

use super::{
    name, run,
    runs::{AT, finished, full_run},
};

pub fn rows() -> Vec<(Key, Row)> {
    let failed = FailedStep {
        step: name("charge"),
        code: Digest(7),
        since: AT,
    };
    let mut live = full_run();
    live.step_failures
        .forge(|failures| failures.steps = vec![failed.clone()]);
    live.mark_failing(AT);
    let ended = FinishedRun {
        failed_step: Some(failed),
        ..finished().remove(1)
    };
    let retrying = Key::ByClass(StatusClass::Retrying, NewestFirst::from_time(AT), run());
    vec![
        (Key::Run(run()), Row::Run(Arc::new(live))),
        (Key::Finished(run()), Row::Finished(Arc::new(ended))),
        (retrying, Row::Mark),
    ]
}
