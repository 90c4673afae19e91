//! Samples of all reasons and notes.

use std::sync::Arc;

use holdfast_scheduler::{
    entry::MoveOption,
    ids::*,
    reply::JournalRow,
    rows::{Key, Row},
    values::{
        leftover::{CallName, SignatureKind},
        note::Note,
        reason::{Divergence, Reason},
        run::{Mode, ResumeState},
    },
};

use super::{
    name, run,
    runs::{AT, bare_run},
};

fn call() -> CallName {
    CallName {
        kind: SignatureKind::Request,
        name: name("request.deposit"),
        target: Some(run()),
    }
}

fn divergences() -> [Divergence; 3] {
    [
        Divergence::Operation {
            key: "charge#0".into(),
            expected: "step charge".into(),
            got: "a timer".into(),
        },
        Divergence::State {
            got: "Account".into(),
        },
        Divergence::Forgotten,
    ]
}

pub fn reasons() -> Vec<Reason> {
    let (step, error) = (|| name("charge"), || "HTTP: 503".to_owned());
    let gave_up = |attempts| Reason::GaveUp {
        step: step(),
        attempts,
        error: error(),
    };
    let mistake = |is_own| Reason::Mistake {
        is_own,
        code: "PANIC".into(),
        message: error(),
    };
    let mut reasons = vec![
        gave_up(1),
        gave_up(3),
        Reason::StepHeld {
            step: step(),
            error: error(),
        },
        Reason::UndoStuck {
            undo: name("refund"),
            error: error(),
        },
        Reason::SlowStop { step: step() },
        Reason::TooManyRows { rows: 50_000 },
        Reason::TooManyBytes { mebibytes: 256 },
        Reason::AwaitsNothing,
        Reason::EntityGetsNotices {
            workflow: name("page"),
        },
        Reason::Unmatched(call()),
        Reason::PanickedBeside {
            pause: Box::new(gave_up(2)),
            error: error(),
        },
        Reason::BrokenRule {
            log_index: 77,
            slot: 2,
        },
        Reason::EffectOutsideOfStep { error: error() },
        Reason::Panicked {
            times: 3,
            error: error(),
        },
        Reason::LostWorkers {
            processes: ["p1", "p2"].map(ProcessId::from_stored).to_vec(),
        },
        Reason::IdleFolds { folds: 100 },
        mistake(true),
        mistake(false),
    ];
    reasons.extend(divergences().map(Reason::Diverged));
    reasons
}

#[expect(clippy::too_many_lines, reason = "one sample for each variant")]
pub fn notes() -> Vec<Note> {
    let (by, reason, error) = (
        || "ada".to_owned(),
        || "lunch".to_owned(),
        || "no JSON".to_owned(),
    );
    let (from, to, generation) = (Version(1), Version(2), Generation(1));
    let mut notes = vec![
        Note::Paused { reason: reason() },
        Note::resumed(" "),
        Note::resumed("mended"),
        Note::StepCompleted {
            step: "#3".into(),
            by: String::new(),
            reason: String::new(),
        },
        Note::StepFailed {
            step: "charge".into(),
            code: "DECLINED".into(),
            by: by(),
            reason: reason(),
        },
        Note::Answered {
            signal: name("approval"),
            by: by(),
        },
        Note::Rejected {
            signal: name("approval"),
            by: String::new(),
        },
        Note::StateReplaced { reason: reason() },
        Note::Moved {
            from,
            to,
            option: None,
        },
        Note::Moved {
            from,
            to,
            option: Some(MoveOption::AcceptData),
        },
        Note::Restarted {
            from: OperationNo(0),
        },
        Note::RestartedFromFailures,
        Note::EarlierFailure {
            generation,
            code: "DECLINED".into(),
            message: error(),
        },
        Note::EarlierTimeout { generation },
        Note::RequestBeginsAgain {
            request: RequestId::from_stored("q1"),
        },
        Note::ChosenAsNew(call()),
        Note::ChosenAsRepeat {
            call: call(),
            leftover: 2,
        },
        Note::Undone {
            undo: name("refund"),
            operation: OperationNo(3),
        },
        Note::TimedOut,
        Note::MovedAtFold { from, to },
        Note::ResumedForNewWorker,
        Note::ResumedByLateReport,
        Note::UnreadableSignal {
            signal: name("approval"),
            error: error(),
        },
        Note::UnreadableRequest { error: error() },
        Note::WokenByAudit,
    ];
    notes.extend(divergences().map(Note::Diverged));
    notes
}

pub fn rows() -> Vec<(Key, Row)> {
    let runs = reasons().into_iter().map(|reason| {
        let mode = Mode::Paused {
            reason: Box::new(reason),
            by_system: true,
            resume_state: ResumeState::Live,
        };
        (Key::Run(run()), Row::Run(Arc::new(bare_run(mode))))
    });
    let journal = notes().into_iter().map(|note| {
        let row = JournalRow {
            seq: Seq(4),
            at: AT,
            position: (9, 0),
            signal_ticket: Ticket::default(),
            delivery: None,
            seen: None,
            outcomes: Vec::new(),
            items: None,
            operations: Vec::new(),
            cancel: None,
            note: Some(Box::new(note)),
        };
        (
            Key::Journal(run(), Generation(2), row.seq),
            Row::Journal(Arc::new(row)),
        )
    });
    runs.chain(journal).collect()
}
