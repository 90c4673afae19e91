//! Finds the state of a request, and counts the open requests of a run.

use std::{collections::BTreeMap, sync::Arc};

use super::AnyRun;
use crate::{
    ids::{Name, RequestId, RunId},
    rows::{Fault, ReadRows, TypedRows},
    rows::{Key, KeyRange, PrefixDepth, Row},
    values::outgoing::{OutgoingKey, OutgoingRequest},
    values::{request::RequestRecord, run::Run},
};

/// Callers choose the names, so a run can have a thousand.
const NAMES_SHOWN_MAX: usize = 16;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestView {
    pub record: Arc<RequestRecord>,
    /// Whether it is open, and the function has not received it.
    pub is_queued: bool,
}

/// The open requests with one name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RequestCounts {
    pub queued: u32,
    pub received: u32,
}

/// `run` is the one that has this ID now.
pub fn request<R: ReadRows + ?Sized>(
    rows: &R,
    (id, run): (&RunId, &AnyRun),
    request: &RequestId,
) -> Result<Option<RequestView>, Fault> {
    let Some(record) = rows.request(id, request)? else {
        return Ok(None);
    };
    let is_queued = match run {
        AnyRun::Live(run) => record.outcome.is_none() && run.open_requests.is_queued(record.number),
        AnyRun::Final(_) => false,
    };
    Ok(Some(RequestView { record, is_queued }))
}

/// Counts the open requests of the names that have arrived first.
pub fn request_counts(run: &Run) -> BTreeMap<&Name, RequestCounts> {
    let mut by_name: BTreeMap<&Name, RequestCounts> = BTreeMap::new();
    for request in &run.open_requests.list {
        if by_name.len() < NAMES_SHOWN_MAX || by_name.contains_key(&request.name) {
            let counts = by_name.entry(&request.name).or_default();
            counts.queued += u32::from(request.is_queued());
            counts.received += u32::from(!request.is_queued());
        }
    }
    by_name
}

/// The runs whose replies a run waits for.
pub fn awaited_runs<R: ReadRows + ?Sized>(rows: &R, run: &Run) -> Result<Vec<RunId>, Fault> {
    let mut awaited = Vec::new();
    for (_, key) in run.sent_requests() {
        awaited.extend(rows.outgoing(key)?.map(|request| request.spec.run.clone()));
    }
    Ok(awaited)
}

/// Calls `each` for the requests that workflows have sent, in their order from `first` on, until it returns false.
pub fn scan_outgoing<R: ReadRows + ?Sized>(
    rows: &R,
    first: OutgoingKey,
    mut each: impl FnMut(OutgoingKey, Arc<OutgoingRequest>) -> bool,
) -> Result<(), Fault> {
    let range = KeyRange::starting_at(Key::Outgoing(first), PrefixDepth::Kind);
    rows.scan(&range, &mut |key, row| match (key, row) {
        (Key::Outgoing(key), Row::Outgoing(request)) => each(key, request),
        _ => false,
    })
}
