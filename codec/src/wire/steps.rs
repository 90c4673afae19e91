//! Translates the calls of workers in any language: their sessions, leases and reports.

use std::fmt;

use bytes::Bytes;

use holdfast_proto::{
    names,
    trace::TraceOrigin,
    v1::{self, attempt_outcome::Kind},
};
use holdfast_scheduler::{
    entry::{Attach, ClientCommand, Report},
    ids::{Fence, OperationNo, PartitionId, ProcessId, Protocol, RunId, SessionId},
    large_payload,
};

use super::requests::{self, Checked, invalid};

/// The protocol of workers that make single calls instead of opening a stream.
pub const PROTOCOL: Protocol = large_payload::PROTOCOL;
/// A reply of this size gets no further steps. A single step may have 64 MiB.
const REPLY_BYTES_MAX: usize = 2 << 20;

/// The session of a worker as a text. It contains the process, so that a wrong number cannot name the
/// session of another worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionName {
    pub partition: PartitionId,
    pub id: SessionId,
    pub process: ProcessId,
}

impl SessionName {
    pub fn parse(text: &str) -> Checked<Self> {
        let read = || {
            let mut parts = text.splitn(3, '.');
            Some(Self {
                partition: PartitionId(parts.next()?.parse().ok()?),
                id: SessionId(parts.next()?.parse().ok()?),
                process: ProcessId::new(parts.next()?).ok()?,
            })
        };
        read().ok_or_else(|| invalid("session", "not a session; send the one that you got"))
    }
}

impl fmt::Display for SessionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.partition, self.id, self.process)
    }
}

/// A lease on a step, a probe or an undo as a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseName {
    pub run: RunId,
    pub operation: OperationNo,
    pub fence: Fence,
}

impl LeaseName {
    pub fn parse(text: &str) -> Checked<Self> {
        let read = || {
            let mut parts = text.rsplitn(3, '/');
            Some(Self {
                fence: Fence::from_wire(parts.next()?.parse().ok()?),
                operation: OperationNo(parts.next()?.parse().ok()?),
                run: RunId::new(parts.next()?).ok()?,
            })
        };
        read().ok_or_else(|| invalid("lease", "not a lease; send one that you got"))
    }
}

impl fmt::Display for LeaseName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.run, self.operation, self.fence.number())
    }
}

/// Registers a worker process, which gets a new session.
pub fn register(request: &v1::RegisterRequest, process: &str) -> Checked<Attach> {
    if request.steps.is_empty() {
        return Err(invalid("steps", "name at least one step"));
    }
    let name = if request.name.is_empty() {
        let queue = names::worker_prefix(&request.queue);
        let process: String = process.chars().take(8).collect();
        format!("{queue}-{process}")
    } else {
        request.name.clone()
    };
    let hello = v1::Hello {
        queue: request.queue.clone(),
        name,
        process: process.to_owned(),
        steps: request.steps.clone(),
        slots: request.slots.max(1),
        build: request.build.clone(),
        ..v1::Hello::default()
    };
    requests::attach(&hello, PROTOCOL)
}

/// Gives a worker as many of the offered steps as it has free slots. It may have had more when they were leased. Its next
/// call gets the others.
pub fn lease_reply(offered: impl Iterator<Item = v1::Execute>, free_slots: u64) -> v1::LeaseReply {
    let (mut reply, mut bytes) = (v1::LeaseReply::default(), 0);
    for execute in offered {
        bytes += execute.input.len() + execute.output.len();
        // The leader offers a lease again at each poll.
        let is_repeated = |known: &v1::Assignment| known.fence == execute.fence;
        if !reply.assignments.iter().any(is_repeated) {
            reply.assignments.push(assignment(execute));
        }
        if bytes >= REPLY_BYTES_MAX || reply.assignments.len() as u64 >= free_slots {
            break;
        }
    }
    reply
}

/// What a worker gets with a lease.
pub fn assignment(execute: v1::Execute) -> v1::Assignment {
    let lease = LeaseName {
        run: RunId::from_stored(&execute.run),
        operation: OperationNo(execute.entry),
        fence: Fence::from_wire(execute.fence),
    };
    let origin = TraceOrigin::of_attempt(&execute);
    let trace = origin.trace(&execute.run);
    // The attempt has no span of its own. Whether that of the run is written is known only if a span started it.
    let traceparent = trace.traceparent(trace.enclosing_span, trace.parent.is_some());
    v1::Assignment {
        lease: lease.to_string(),
        run_id: execute.run,
        step: execute.step,
        purpose: execute.purpose,
        attempt: execute.attempt,
        fence: execute.fence,
        idempotency_key: execute.idempotency_key,
        input: execute.input,
        output: execute.has_output.then_some(execute.output),
        step_key: execute.key_asked,
        timeout_ms: execute.timeout_ms,
        progress: execute.progress,
        saved: execute.saved,
        saved_by_step: execute.saved_by_step,
        traceparent,
    }
}

/// The commands that record the progress and the saved value of an attempt, which came with a heartbeat.
pub fn records_of(lease: &LeaseName, attempt: v1::HeldAttempt) -> Checked<Vec<ClientCommand>> {
    let (run, entry, fence) = (
        lease.run.to_string(),
        lease.operation.0,
        lease.fence.number(),
    );
    let mut commands = Vec::new();
    if let Some(saved) = attempt.saved {
        if saved.number == 0 {
            return Err(invalid(
                "saved.number",
                "the first value of an attempt is 1",
            ));
        }
        commands.push(ClientCommand::SaveValue(requests::save(v1::Save {
            run: run.clone(),
            entry,
            fence,
            number: saved.number,
            value: saved.value,
        })?));
    }
    if !attempt.progress.is_empty() {
        commands.push(ClientCommand::Progress(requests::progress(v1::Progress {
            run,
            entry,
            fence,
            progress: attempt.progress,
        })?));
    }
    Ok(commands)
}

pub fn report(request: v1::ReportRequest) -> Checked<Report> {
    let lease = LeaseName::parse(&request.lease)?;
    let mut outcome = request.outcome;
    if let Some(Kind::Done(output)) = outcome.as_mut().and_then(|outcome| outcome.kind.as_mut())
        && output.is_empty()
    {
        *output = Bytes::from_static(b"null");
    }
    requests::report(v1::Report {
        run: lease.run.to_string(),
        entry: lease.operation.0,
        fence: lease.fence.number(),
        outcome,
    })
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::entry::AttemptOutcome;

    use super::*;

    #[test]
    fn sessions_and_leases_survive_as_texts() {
        let session = SessionName {
            partition: PartitionId(2),
            id: SessionId(41 << 16),
            process: ProcessId::new("host.example:7").unwrap(),
        };
        assert_eq!(SessionName::parse(&session.to_string()), Ok(session));
        let lease = LeaseName {
            run: RunId::new("orders/17~ship").unwrap(),
            operation: OperationNo(3),
            fence: Fence::from_wire(u64::MAX >> 1),
        };
        assert_eq!(LeaseName::parse(&lease.to_string()), Ok(lease));
        for text in ["", "1", "1.2", "1.x.p", "order-1", "order-1/3", "/3/7"] {
            assert!(SessionName::parse(text).is_err(), "{text}");
            assert!(LeaseName::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_worker_without_a_name_is_named_after_its_queue() {
        let request = v1::RegisterRequest {
            queue: "images".into(),
            steps: vec!["resize".into()],
            ..v1::RegisterRequest::default()
        };
        let attach = register(&request, "0123456789abcdef").unwrap();
        assert_eq!(attach.worker.as_str(), "images-01234567");
        assert_eq!((attach.slots, attach.protocol), (1, PROTOCOL));
        let without_steps = v1::RegisterRequest {
            steps: Vec::new(),
            ..request
        };
        assert!(register(&without_steps, "p").is_err());
    }

    #[test]
    fn a_step_without_an_output_returns_null() {
        let request = v1::ReportRequest {
            lease: "order-1/3/7".into(),
            outcome: Some(v1::AttemptOutcome {
                kind: Some(Kind::Done(Bytes::new())),
                traceback: String::new(),
                read_key: false,
            }),
        };
        let outcome = report(request).unwrap().result.outcome;
        assert_eq!(outcome, AttemptOutcome::Done("null".into()));
    }

    #[test]
    fn a_saved_value_needs_a_number() {
        let lease = LeaseName::parse("order-1/3/7").unwrap();
        let attempt = |number| v1::HeldAttempt {
            progress: "50".into(),
            saved: Some(v1::SavedValue {
                number,
                value: "\"job-1\"".into(),
            }),
            ..v1::HeldAttempt::default()
        };
        assert!(records_of(&lease, attempt(0)).is_err());
        assert_eq!(records_of(&lease, attempt(1)).unwrap().len(), 2);
    }
}
