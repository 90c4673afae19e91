//! Fixed samples of failed attempts, and of the generation before a restart.

use std::sync::Arc;

use holdfast_scheduler::{
    ids::{Generation, OperationNo, PayloadId},
    rows::{Key, Row},
    time::Millis,
    values::{
        failed_attempt::{AttemptKind, FailedAttempt},
        run::{EarlierGeneration, FinishedRun, RunPart},
    },
};

use super::{
    name, run,
    runs::{AT, finished, full_run},
};

pub fn rows() -> Vec<(Key, Row)> {
    let mut live = full_run();
    live.step_failures.forge(|failures| failures.rows = 1_300);
    live.step_mut(OperationNo(1)).unwrap().attempts.failure_rows = vec![1_299, 0];
    let earlier = EarlierGeneration {
        run: Arc::new(FinishedRun {
            failure_rows: 3,
            ..finished().remove(0)
        }),
        payloads: vec![PayloadId::from_bytes([7; 20])],
    };
    let mut rows = vec![
        (Key::Run(run()), Row::Run(Arc::new(live))),
        (
            Key::EarlierGeneration(run()),
            Row::EarlierGeneration(earlier),
        ),
    ];
    for (kind, wait, worker) in [
        (
            AttemptKind::Step,
            Some(Millis(2_000)),
            Some(name("worker-1")),
        ),
        (AttemptKind::Probe, Some(Millis(0)), None),
        (AttemptKind::Undo, None, None),
    ] {
        let attempt = FailedAttempt {
            operation: OperationNo(1),
            kind,
            name: name("charge"),
            number: 3,
            started: AT,
            ended: AT.after(Millis(120)),
            wait,
            worker,
            code: "RETRYABLE".into(),
            message: "503".into(),
            traceback: String::new(),
            build: None,
        };
        let key = Key::FailedAttempt(run(), Generation(2), 258);
        rows.push((key, Row::FailedAttempt(Arc::new(attempt))));
    }
    rows
}
