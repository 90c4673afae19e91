//! `AnswerWait`: answers a wait by its token; the first answer counts, and a repeat of it succeeds too.
//!
//! A signal with the name of the wait (`signal`) answers it as well, and its token is spent with
//! that.

use std::sync::Arc;

use twox_hash::XxHash3_64;

use crate::{
    apply_context::ApplyContext,
    bounds,
    commands::{ending::store_or_finish, run_status, store_part},
    entry::AnswerWait,
    ids::{Digest, Name, OperationNo, PayloadId, RunId, Token},
    journal::Delivery,
    reply::{Outcome, Rejected, Reply},
    rows::{Fault, Key, Row, Rows, TypedRows},
    values::run::{Answer, OpenKind, Question, Run},
};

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
    let digest = Digest(XxHash3_64::oneshot(&command.payload));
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
    let delivery = Delivery {
        outcomes: vec![(operation, Outcome::Done(command.payload.clone()))],
        note: Some(format!("{} was answered{}", answer.signal, by(&answer))),
        ..Delivery::default()
    };
    context.deliver(&mut run, delivery);
    if run.answers.len() == bounds::ANSWERS_SHOWN_MAX {
        let oldest = run.answers.remove(0);
        delete_folded_tokens(context, &[oldest]);
    }
    run.answers.push(answer.clone());
    let question = Question {
        answer: Some(answer),
        ..Arc::unwrap_or_clone(question)
    };
    context.put(Key::Token(command.token), Row::Question(Arc::new(question)));
    let status = run.status();
    store_or_finish(context, run)?;
    Ok(Reply::Changed(status))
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
