//! The open waits that people are expected to answer.

use std::sync::Arc;

use crate::{
    ids::{Name, OperationNo, RunId, Token},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, TypedRows},
    time::Timestamp,
    values::run::{OpenKind, Run},
};

/// An open wait that people are expected to answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuestionView {
    pub run: RunId,
    pub workflow: Name,
    pub operation: OperationNo,
    pub signal: Name,
    /// The text of the question.
    pub ask: String,
    /// `None` if the worker created none. Then only the signal answers the wait.
    pub token: Option<Token>,
    /// Whether the workflow accepts a plain yes or no.
    pub yes_or_no: bool,
    pub fallible: bool,
    /// A description of the expected answer.
    pub shape: Option<Arc<str>>,
    pub since: Timestamp,
    /// When the wait times out.
    pub due: Option<Timestamp>,
}

/// A page of questions begins after this one.
pub type QuestionStart = Option<(Timestamp, RunId, OperationNo)>;

/// A page of open questions, oldest first, and the start of the next page.
pub fn questions<R: ReadRows + ?Sized>(
    rows: &R,
    after: &QuestionStart,
    limit: usize,
) -> Result<(Vec<QuestionView>, QuestionStart), Fault> {
    let (since, run, operation) = after
        .clone()
        .unwrap_or_else(|| (Timestamp(0), RunId::from_stored(""), OperationNo(0)));
    let start = Key::OpenQuestion(since, run, operation);
    let mut listed = Vec::new();
    rows.scan(&KeyRange::after(start, PrefixDepth::Kind), &mut |key, _| {
        let Key::OpenQuestion(since, run, operation) = key else {
            return false;
        };
        listed.push((since, run, operation));
        listed.len() < limit
    })?;
    let next = listed.last().filter(|_| listed.len() == limit).cloned();
    let mut page = Vec::new();
    for (_, id, operation) in listed {
        let run = rows.run(&id)?;
        page.extend(run.and_then(|run| question(&run, operation)));
    }
    Ok((page, next))
}

/// A page of the open questions of one run, oldest first, and the start of the next page.
pub fn questions_of<R: ReadRows + ?Sized>(
    rows: &R,
    id: &RunId,
    after: &QuestionStart,
    limit: usize,
) -> Result<(Vec<QuestionView>, QuestionStart), Fault> {
    let Some(run) = rows.run(id)? else {
        return Ok((Vec::new(), None));
    };
    let after = after
        .as_ref()
        .map(|(since, _, operation)| (*since, *operation));
    let listed = run.questions().map(|(operation, since)| (since, operation));
    let mut listed: Vec<_> = listed.filter(|place| Some(*place) > after).collect();
    listed.sort_unstable();
    let has_more = listed.len() > limit;
    listed.truncate(limit);
    let next = listed.last().filter(|_| has_more);
    let next = next.map(|(since, operation)| (*since, run.id.clone(), *operation));
    let page = listed
        .iter()
        .filter_map(|(_, operation)| question(&run, *operation));
    Ok((page.collect(), next))
}

/// The question of an open wait.
pub fn question(run: &Run, operation: OperationNo) -> Option<QuestionView> {
    let OpenKind::Wait {
        signal,
        due,
        ask,
        token,
        yes_or_no,
        shape,
        fallible,
        since,
        ..
    } = &run.open.get(&operation)?.kind
    else {
        return None;
    };
    Some(QuestionView {
        run: run.id.clone(),
        workflow: run.workflow.clone(),
        operation,
        signal: signal.clone(),
        ask: ask.clone().unwrap_or_default(),
        token: *token,
        yes_or_no: *yes_or_no,
        fallible: fallible.is_some(),
        shape: shape.clone(),
        since: *since,
        due: *due,
    })
}
