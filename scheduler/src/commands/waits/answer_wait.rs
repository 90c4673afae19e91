//! `AnswerWait`: answers a wait by its token; the first answer counts, and a repeat of it succeeds too.
//!
//! A signal with the name of the wait (`signal`) answers it as well, and its token is spent with
//! that. A heartbeat for the token keeps the wait open.

use std::sync::Arc;

use twox_hash::XxHash3_64;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{
        calls::{idempotency, run_status, store_part},
        runs::ending::store_or_finish,
    },
    entry::{AnswerKind, AnswerWait},
    ids::{Digest, Name, OperationNo, PayloadId, RunId, Token},
    journal::Delivery,
    reply::{Outcome, Rejected, Reply},
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::{
        note::Note,
        run::{Answer, OpenKind, Question, Run},
    },
};

pub const NOT_FALLIBLE: &str =
    "this wait accepts no failure; answer without a code, or let its workflow call `.fallible()`";

pub fn apply<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    command: &AnswerWait,
) -> Result<Reply, Fault> {
    if command.payload.len() > bounds::INLINE_PAYLOAD_BYTES_MAX {
        return Ok(Rejected::payload_too_large("the answer", command.payload.len()).into());
    }
    let question = context.question(command.token)?;
    let Some(question) = question.filter(|question| question.run == command.run) else {
        return Ok(Rejected::NoSuchToken.into());
    };
    let digest = digest_of(command.kind.as_ref(), &command.payload);
    if let Some(first) = &question.answer {
        return if first.digest == digest {
            run_status::current(context, &command.run)
        } else {
            let why = format!("already has an answer{}", by(first));
            Ok(token_spent(&command.run, why))
        };
    }
    let run = context.run(&command.run)?;
    let open = run.and_then(|run| open_wait(&run, &question).map(|wait| (run, wait)));
    let Some((run, (operation, signal))) = open else {
        let why = "is not waiting for this answer any more".to_owned();
        return Ok(token_spent(&command.run, why));
    };
    let outcome = match command.kind.clone() {
        None => Outcome::Done(command.payload.clone()),
        Some(AnswerKind::Heartbeat) => return Ok(keep_open(context, run, operation)),
        Some(AnswerKind::Failure { .. }) if !is_fallible(&run, operation) => {
            return Ok(Rejected::Invalid(NOT_FALLIBLE.to_owned()).into());
        }
        Some(AnswerKind::Failure { code, message }) => Outcome::failed(&code, message, 0),
    };
    let large = PayloadId::parse(&command.payload);
    if let Some(rejected) = store_part::find_incomplete(context, &command.run, large)? {
        return Ok(rejected.into());
    }
    let answer = Answer {
        signal,
        by: command.by.clone(),
        at: context.now,
        digest,
        folded_token: None,
    };
    let mut run = Arc::unwrap_or_clone(run);
    store_part::require_protocol(&mut run, &command.payload, context.level);
    run.open.remove(&operation);
    let (signal, by) = (answer.signal.clone(), answer.by.clone());
    let note = match outcome {
        Outcome::Failed { .. } => Note::Rejected { signal, by },
        _ => Note::Answered { signal, by },
    };
    let delivery = Delivery {
        outcomes: vec![(operation, outcome)],
        note: Some(note),
        ..Delivery::default()
    };
    context.deliver(&mut run, delivery);
    show_answer(context, &mut run, answer.clone());
    let question = Question {
        answer: Some(answer),
        ..Arc::unwrap_or_clone(question)
    };
    context.put(Key::Token(command.token), Row::Question(Arc::new(question)));
    let status = run.status();
    store_or_finish(context, run)?;
    Ok(Reply::Changed(status))
}

/// A run shows its newest answers.
fn show_answer<R: Rows>(context: &mut ApplyContext<'_, R>, run: &mut Run, answer: Answer) {
    if let Some(oldest) = run.recent.add_answer(answer) {
        delete_folded_tokens(context, &[oldest]);
    }
}

/// Recognizes the repeat of an answer.
pub fn digest_of(kind: Option<&AnswerKind>, payload: &[u8]) -> Digest {
    match kind {
        None => Digest(XxHash3_64::oneshot(payload)),
        Some(AnswerKind::Failure { code, message }) => {
            idempotency::digest(&[b"failure", code.as_bytes(), message.as_bytes()])
        }
        Some(AnswerKind::Heartbeat) => idempotency::digest(&[b"heartbeat", b""]),
    }
}

fn is_fallible(run: &Run, operation: OperationNo) -> bool {
    let kind = run.open.get(&operation).map(|open| &open.kind);
    matches!(
        kind,
        Some(OpenKind::Wait {
            fallible: Some(_),
            ..
        })
    )
}

/// Records a heartbeat. The journal does not grow by it.
fn keep_open<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: Arc<Run>,
    operation: OperationNo,
) -> Reply {
    let mut run = Arc::unwrap_or_clone(run);
    let kind = run.open.get_mut(&operation).map(|open| &mut open.kind);
    if let Some(OpenKind::Wait { last_heartbeat, .. }) = kind {
        *last_heartbeat = Some(context.now);
    }
    let status = run.status();
    context.store_run(run);
    Reply::Changed(status)
}

/// Lets clients answer a wait by its token.
pub fn register_token<R: Rows>(
    context: &mut ApplyContext<'_, R>,
    run: &Run,
    operation: OperationNo,
    token: Token,
) {
    let question = Question {
        run: run.id.clone(),
        generation: run.generation,
        operation,
        answer: None,
    };
    context.put(Key::Token(token), Row::Question(Arc::new(question)));
}

/// Deletes the tokens that folds have left to these answers.
pub fn delete_folded_tokens<R: Rows>(context: &mut ApplyContext<'_, R>, answers: &[Answer]) {
    for token in answers.iter().filter_map(|answer| answer.folded_token) {
        context.delete(Key::Token(token));
    }
}

/// The wait of a question and the signal that it expects, if it is still open.
fn open_wait(run: &Run, question: &Question) -> Option<(OperationNo, Name)> {
    let operation = question.operation;
    let same_generation = run.generation == question.generation;
    match &run.open.get(&operation)?.kind {
        OpenKind::Wait { signal, .. } if same_generation => Some((operation, signal.clone())),
        OpenKind::Wait { .. }
        | OpenKind::Receive { .. }
        | OpenKind::Step(_)
        | OpenKind::Timer { .. }
        | OpenKind::UndoTo(_) => None,
    }
}

fn by(answer: &Answer) -> String {
    if answer.by.is_empty() {
        String::new()
    } else {
        format!(" by {}", answer.by)
    }
}

fn token_spent(run: &RunId, why: String) -> Reply {
    let run = run.clone();
    Rejected::TokenSpent { run, why }.into()
}
