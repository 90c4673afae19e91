//! Fixed samples of what feature level 6 added: stopping attempts, signals that expire, and the place of a divergence.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::*,
    ids::*,
    reply::JournalRow,
    rows::{Key, Row},
    time::Timestamp,
    values::{
        run::{
            Mode, NumberedSignal, Run, RunPart, SignalCounts, SignalCountsFields, SignalNumbers,
            TimeLimit, TimeLimitFields, WorkerFailures, WorkerFailuresFields,
        },
        stopping_attempt::StoppingAttempt,
    },
};

use super::{
    fence, limit, run,
    runs::{bare_run, journal},
};

pub fn command() -> Command {
    Command::Client(ClientCommand::ReturnLeases(ReturnLeases {
        stopped: vec![fence(7 << 16), fence(9 << 16)],
        ..ReturnLeases::default()
    }))
}

pub fn rows() -> Vec<(Key, Row)> {
    let live = Run {
        worker_failures: WorkerFailures::from_stored(WorkerFailuresFields {
            diverged_at: Some(Seq(0)),
            ..WorkerFailuresFields::default()
        }),
        signals: SignalCounts::from_stored(SignalCountsFields {
            lasting: 10_000,
            ..SignalCountsFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    let (generation, identity) = (Generation(2), RequestId::from_stored("go s1"));
    let recent = Key::RecentSignal(run(), generation, identity.clone());
    let numbers = SignalNumbers { oldest: 3, next: 5 };
    let numbered = NumberedSignal {
        at: Timestamp(1_000),
        generation,
        identity,
    };
    let stopping = StoppingAttempt {
        session: SessionId(5 << 16),
        limits: vec![limit("erp"), limit("stripe:acct_42")],
        since: Timestamp(1_000),
        lease_ends: Some(Timestamp(9_000)),
        can_be_confirmed: true,
    };
    vec![
        (Key::Run(run()), Row::Run(Arc::new(live))),
        (recent, Row::SignalDigest(Digest(9))),
        (Key::SignalNumbers(run()), Row::SignalNumbers(numbers)),
        (Key::NumberedSignal(run(), 4), Row::NumberedSignal(numbered)),
        (
            Key::StoppingAttempt(fence(7 << 16)),
            Row::StoppingAttempt(stopping),
        ),
    ]
}

/// A run that waits for its steps to stop, and a signal that comes from the buffer.
pub fn slow_stop_and_buffered_signal() -> [(Key, Row); 2] {
    let ending = Run {
        time_limit: TimeLimit::from_stored(TimeLimitFields {
            stop_due: Some(Timestamp(9_000)),
            ..TimeLimitFields::default()
        }),
        ..bare_run(Mode::Live)
    };
    let row = JournalRow {
        signal_ticket: (900, 1),
        ..journal(None)
    };
    [
        (Key::Run(run()), Row::Run(Arc::new(ending))),
        (
            Key::Journal(run(), Generation(1), row.seq),
            Row::Journal(Arc::new(row)),
        ),
    ]
}
