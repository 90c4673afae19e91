//! Declares the stored messages of dead letters and losses.

use holdfast_scheduler::{
    entry::{ChangeDeadLetters, LetterAction},
    values::{
        dead_letter::{DeadLetter, LetterClass, LetterSender, Retries, RetrySweep, WorkerCode},
        loss::{DropCount, LetterCount, Loss, LossCounts, Losses},
        request::{RequestSource, Sender, SenderCall},
    },
};

message! {
    Sender { 1 => run, 2 => call, 3 => this_try }
    ChangeDeadLetters { 1 => run, 2 => action, 3 => ids, 4 => reason }
    DeadLetter {
        1 => id,
        2 => name,
        3 => input,
        4 => arrived,
        5 => sender,
        6 => class,
        7 => workflow,
        8 => version,
        9 => code,
        10 => message,
        11 => traceback,
        12 => refused,
        13 => expires,
        14 => refused_by,
        15 => lasting_steps,
        16 => outgoing,
    }
    LetterSender { 1 => letters, 2 => last_handled }
    Retries { 1 => refused_by, 2 => first, 3 => next }
    WorkerCode { 1 => version, 2 => session }
    RetrySweep { 1 => after, 2 => advanced }
    Losses { 1 => list, 2 => started, 3 => expires }
    Loss {
        1 => workflow,
        2 => version,
        3 => request,
        4 => code,
        5 => message,
        6 => first,
        7 => last,
        8 => dead_letters,
        9 => dropped,
    }
    LossCounts { 1 => letters, 2 => dropped }
    LetterCount { 1 => version, 2 => class, 3 => count, 4 => bytes }
    DropCount { 1 => version, 2 => count, 3 => last }
}

numbered! {
    SenderCall { 1 => Request, 2 => Send, 3 => Start }
    RequestSource { 0 => Client, 1 => Run, 2 => DeadLetter }
    LetterAction { 1 => Retry, 2 => Discard }
    LetterClass { 1 => ClientMistake, 2 => SendMistake, 3 => SendDecision, 4 => ClientDecision }
}
