//! Declares the stored messages of reasons and notes.

use holdfast_scheduler::values::{
    leftover::CallName,
    note::Note,
    reason::{Divergence, Reason},
};

message! {
    CallName { 1 => kind, 2 => name, 3 => target }
}

one_of! {
    Reason {
        1 => Text(text),
        2 => GaveUp { 1 => step, 2 => attempts, 3 => error },
        3 => StepHeld { 1 => step, 2 => error },
        4 => UndoStuck { 1 => undo, 2 => error },
        5 => SlowStop.step,
        6 => TooManyRows.rows,
        7 => TooManyBytes.mebibytes,
        8 => AwaitsNothing {},
        9 => EntityGetsNotices.workflow,
        10 => Unmatched(call),
        11 => PanickedBeside { 1 => pause, 2 => error },
        12 => BrokenRule { 1 => log_index, 2 => slot },
        13 => Diverged(divergence),
        14 => EffectOutsideOfStep.error,
        15 => Panicked { 1 => times, 2 => error },
        16 => LostWorkers { 1 => processes },
        17 => IdleFolds.folds,
        18 => Mistake { 1 => is_own, 2 => code, 3 => message },
    }
    Divergence {
        1 => Operation { 1 => key, 2 => expected, 3 => got },
        2 => State.got,
        3 => Forgotten {},
    }
    // These are fields of `JournalRow`.
    Note {
        10 => Text(text),
        200 => Paused.reason,
        201 => Resumed.reason,
        202 => StepCompleted { 1 => step, 2 => by, 3 => reason },
        203 => StepFailed { 1 => step, 2 => by, 3 => reason, 4 => code },
        204 => Answered { 1 => signal, 2 => by },
        205 => Rejected { 1 => signal, 2 => by },
        206 => StateReplaced.reason,
        207 => Moved { 1 => from, 2 => to, 3 => option },
        208 => Restarted.from,
        209 => RestartedFromFailures {},
        210 => EarlierFailure { 1 => generation, 2 => code, 3 => message },
        211 => EarlierTimeout.generation,
        212 => RequestBeginsAgain.request,
        213 => ChosenAsNew(call),
        214 => ChosenAsRepeat { 1 => call, 2 => leftover },
        215 => Undone { 1 => undo, 2 => operation },
        216 => TimedOut {},
        217 => MovedAtFold { 1 => from, 2 => to },
        218 => Diverged(divergence),
        219 => ResumedForNewWorker {},
        220 => ResumedByLateReport {},
        221 => UnreadableSignal { 1 => signal, 2 => error },
        222 => UnreadableRequest.error,
        223 => WokenByAudit {},
    }
}
