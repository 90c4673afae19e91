//! Payloads that are too large for a row.
//!
//! A reference takes their place, and their parts have rows of their own. Inputs and outputs of runs and
//! steps can be that large, payloads of signals, answers to questions, and the states of folds. Nodes
//! replace them before they propose a command, and put them back into what workers and people receive.
//!
//! Nodes store the parts of a worker's command before the command. Those of a client are stored only once
//! the core has refused the command for the lack of them. So a repeated or invalid call stores nothing.

use std::{iter, mem};

use bytes::Bytes;
use twox_hash::XxHash3_128;

use crate::{
    bounds::{INLINE_PAYLOAD_BYTES_MAX, LARGE_PAYLOAD_BYTES_MAX, PART_BYTES},
    entry::{
        Advance, AttemptOutcome, ChildSpec, ClientCommand, Operation, OperationKind, Start,
        StatedOutcome, StepSpec, StorePart,
    },
    entry::{EntityRepair, HandledRequest, StateChange},
    ids::{OperationNo, PayloadId, Protocol, RunId},
    reply::{JournalRow, Outcome},
    rows::{Fault, ReadRows, TypedRows},
};

/// The first byte of a reference. Neither JSON nor the output of a codec begins with it.
pub const MARK: u8 = 1;
/// The protocol that a journal with large payloads needs.
pub const PROTOCOL: Protocol = Protocol(3);

impl PayloadId {
    fn of(payload: &[u8]) -> Self {
        Self {
            digest: XxHash3_128::oneshot(payload),
            bytes: u32::try_from(payload.len()).unwrap_or(u32::MAX),
        }
    }

    /// Reads a reference. `None` is a payload that is stored where it is.
    pub fn parse(payload: &[u8]) -> Option<Self> {
        let (mark, id) = payload.split_first()?;
        let id = Self::from_bytes(id.try_into().ok()?);
        (*mark == MARK && id.is_allowed()).then_some(id)
    }

    pub fn reference(self) -> Bytes {
        [&[MARK][..], &self.to_bytes()].concat().into()
    }

    /// Whether a payload can have this size.
    pub fn is_allowed(self) -> bool {
        self.bytes > 0 && self.bytes as usize <= LARGE_PAYLOAD_BYTES_MAX
    }

    /// The number of its parts.
    pub fn parts(self) -> u32 {
        let parts = (self.bytes as usize).div_ceil(PART_BYTES);
        u32::try_from(parts).unwrap_or(u32::MAX)
    }
}

/// Puts references in the place of large payloads. Returns the parts, which have to be stored before
/// the command is applied.
pub fn take_parts(command: &mut ClientCommand) -> Vec<StorePart> {
    let mut parts = Vec::new();
    match command {
        ClientCommand::Start(start) => {
            take(&start.run, &mut start.input, &mut parts);
            if let Some((_, _, payload)) = &mut start.signal {
                take(&start.run, payload, &mut parts);
            }
        }
        ClientCommand::Signal(signal) => take(&signal.run, &mut signal.payload, &mut parts),
        ClientCommand::AnswerWait(answer) => take(&answer.run, &mut answer.payload, &mut parts),
        ClientCommand::CompleteStep(completion) => {
            if let StatedOutcome::Done(output) = &mut completion.outcome {
                take(&completion.run, output, &mut parts);
            }
        }
        ClientCommand::RepairEntity(command) => {
            if let EntityRepair::ReplaceState { state, .. } = &mut command.repair {
                take(&command.run, state, &mut parts);
            }
        }
        ClientCommand::Report(report) => {
            take_output(&report.run, &mut report.result.outcome, &mut parts);
        }
        ClientCommand::Advance(advance) => {
            for result in &mut advance.results {
                take_output(&advance.run, &mut result.outcome, &mut parts);
            }
            for operation in &mut advance.operations {
                if let OperationKind::Step(StepSpec { input: payload, .. })
                | OperationKind::Child(ChildSpec { input: payload, .. })
                | OperationKind::Fold(payload)
                | OperationKind::Complete(payload) = &mut operation.kind
                {
                    take(&advance.run, payload, &mut parts);
                } else if let OperationKind::Commit(commit) = &mut operation.kind
                    && let Some(StateChange::Whole(state)) = &mut commit.state
                {
                    take(&advance.run, state, &mut parts);
                }
            }
            if !parts.is_empty() {
                advance.protocol = advance.protocol.max(PROTOCOL);
            }
        }
        _ => {}
    }
    let of_client = !matches!(
        command,
        ClientCommand::Advance(_) | ClientCommand::Report(_)
    );
    for part in &mut parts {
        part.of_client = of_client;
    }
    parts
}

fn take_output(run: &RunId, outcome: &mut AttemptOutcome, parts: &mut Vec<StorePart>) {
    if let AttemptOutcome::Done(output) = outcome {
        take(run, output, parts);
    }
}

/// Whether a payload has to be stored in parts. A command with an even larger one is refused.
fn needs_parts(payload: &Bytes) -> bool {
    payload.len() > INLINE_PAYLOAD_BYTES_MAX && payload.len() <= LARGE_PAYLOAD_BYTES_MAX
}

/// The size of a payload once it is put back in the place of its reference.
pub fn whole_size(payload: &[u8]) -> usize {
    PayloadId::parse(payload).map_or(payload.len(), |large| large.bytes as usize)
}

/// What rows have in the place of a payload: a reference if it is large, and otherwise the payload itself.
pub fn stored_form(payload: &Bytes) -> Bytes {
    if needs_parts(payload) {
        PayloadId::of(payload).reference()
    } else {
        payload.clone()
    }
}

/// Puts a reference in the place of a payload that needs parts, and adds these.
pub(crate) fn take(run: &RunId, payload: &mut Bytes, parts: &mut Vec<StorePart>) {
    if !needs_parts(payload) {
        return;
    }
    let (id, size) = (PayloadId::of(payload), payload.len());
    for (number, start) in (0..).zip((0..size).step_by(PART_BYTES)) {
        let end = size.min(start + PART_BYTES);
        parts.push(StorePart {
            run: run.clone(),
            payload: id,
            number,
            bytes: payload.slice(start..end),
            of_client: false,
        });
    }
    *payload = id.reference();
}

/// Puts a large payload in the place of its reference. Any other payload stays as it is.
pub fn restore<R: ReadRows + ?Sized>(
    rows: &R,
    run: &RunId,
    payload: &mut Bytes,
) -> Result<(), Fault> {
    let Some(id) = PayloadId::parse(payload) else {
        return Ok(());
    };
    let mut whole = Vec::with_capacity(id.bytes as usize);
    for number in 0..id.parts() {
        let Some(part) = rows.part(run, id, number)? else {
            let bytes = id.bytes;
            return Err(Fault(format!(
                "part {number} of a payload of {bytes} bytes is missing in run {run}"
            )));
        };
        whole.extend_from_slice(&part);
    }
    *payload = whole.into();
    Ok(())
}

/// The large payloads to which a start refers.
pub fn started_with(start: &Start) -> impl Iterator<Item = PayloadId> + '_ {
    let signal = start.signal.iter().map(|(_, _, payload)| payload);
    let payloads = iter::once(&start.input).chain(signal);
    payloads.filter_map(|payload| PayloadId::parse(payload))
}

/// The large payloads to which an Advance refers.
pub fn sent_with(advance: &Advance) -> impl Iterator<Item = PayloadId> + '_ {
    let results = advance.results.iter();
    let outputs = results.filter_map(|result| output_of(&result.outcome));
    outputs.chain(advance.operations.iter().filter_map(payload_of))
}

/// The large payloads to which a row of the journal refers.
pub fn referred_to_by(row: &JournalRow) -> impl Iterator<Item = PayloadId> + '_ {
    let items = row.items.iter().flat_map(|items| &items.outcomes);
    let outcomes = row.outcomes.iter().chain(items);
    let outputs = outcomes.filter_map(|(_, outcome)| received_with(outcome));
    outputs.chain(row.operations.iter().filter_map(payload_of))
}

fn received_with(outcome: &Outcome) -> Option<PayloadId> {
    match outcome {
        Outcome::Done(payload) => PayloadId::parse(payload),
        _ => None,
    }
}

/// Distributes outcomes over several rows of the journal if their large payloads do not fit into one message.
pub fn split_outcomes(outcomes: Vec<(OperationNo, Outcome)>) -> Vec<Vec<(OperationNo, Outcome)>> {
    let (mut rows, mut row, mut row_bytes) = (Vec::new(), Vec::new(), 0);
    for (operation, outcome) in outcomes {
        let bytes = received_with(&outcome).map_or(0, |large| large.bytes as usize);
        if row_bytes + bytes > LARGE_PAYLOAD_BYTES_MAX {
            rows.push(mem::take(&mut row));
            row_bytes = 0;
        }
        row_bytes += bytes;
        row.push((operation, outcome));
    }
    rows.push(row);
    rows
}

/// The size of what a row adds to the journal in the memory of a worker, which gets large payloads whole.
pub fn replayed_bytes(row: &JournalRow) -> u64 {
    let whole = |payload: &Bytes| whole_size(payload) as u64;
    let items = row.items.iter().flat_map(|items| &items.outcomes);
    let outcomes = row.outcomes.iter().chain(items);
    let outcomes = outcomes.map(|(_, outcome)| match outcome {
        Outcome::Done(output) | Outcome::Request { input: output, .. } => whole(output),
        Outcome::Failed { code, message, .. } => (code.len() + message.len()) as u64,
        Outcome::Fired | Outcome::TimedOut | Outcome::Cancelled(_) => 0,
    });
    let operations = row.operations.iter().filter_map(Operation::payload);
    let committed = row
        .operations
        .iter()
        .flat_map(|operation| match &operation.kind {
            OperationKind::Commit(commit) => &commit.requests[..],
            _ => &[],
        });
    let operations = operations.chain(committed.flat_map(HandledRequest::payloads));
    outcomes.chain(operations.map(whole)).sum()
}

/// The large output of an attempt.
pub fn output_of(outcome: &AttemptOutcome) -> Option<PayloadId> {
    match outcome {
        AttemptOutcome::Done(output) => PayloadId::parse(output),
        _ => None,
    }
}

/// The large input of a step or a child run, the large state of a fold, or the large output of the run.
fn payload_of(operation: &Operation) -> Option<PayloadId> {
    let payload = operation.payload()?;
    PayloadId::parse(payload)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        entry::{Report, StepResult},
        ids::Fence,
        rows::{Key, MemRows, Row, Rows},
    };

    fn report(output: Bytes) -> ClientCommand {
        ClientCommand::Report(Report {
            run: RunId::from_stored("order-1"),
            result: StepResult {
                operation: OperationNo(0),
                fence: Fence::from_wire(1),
                outcome: AttemptOutcome::Done(output),
                traceback: String::new(),
                has_read_key: false,
            },
        })
    }

    fn output(command: ClientCommand) -> Bytes {
        let ClientCommand::Report(report) = command else {
            unreachable!("it is still a report")
        };
        let AttemptOutcome::Done(output) = report.result.outcome else {
            unreachable!("the step is still done")
        };
        output
    }

    #[test]
    fn a_large_output_is_stored_in_parts_and_comes_back_whole() {
        let numbers = (0..=250_u8).cycle();
        let whole: Bytes = numbers.take(2 * PART_BYTES + 1).collect();
        let mut command = report(whole.clone());
        let parts = take_parts(&mut command);
        assert_eq!(parts.len(), 3);
        let mut rows = MemRows::default();
        for part in parts {
            let key = Key::Part(part.run, part.payload, part.number);
            rows.put(key, Row::Bytes(part.bytes));
        }
        let mut payload = output(command);
        assert!(payload.len() < 32, "a reference is small");
        let run = RunId::from_stored("order-1");
        restore(&rows, &run, &mut payload).unwrap();
        assert_eq!(payload, whole);
        let other = RunId::from_stored("order-2");
        assert!(restore(&rows, &other, &mut PayloadId::of(&whole).reference()).is_err());
    }

    #[test]
    fn small_and_excessive_payloads_stay_where_they_are() {
        for size in [INLINE_PAYLOAD_BYTES_MAX, LARGE_PAYLOAD_BYTES_MAX + 1] {
            let mut command = report(vec![b'1'; size].into());
            assert_eq!(take_parts(&mut command), []);
            assert_eq!(output(command).len(), size);
        }
    }

    #[test]
    fn outcomes_share_a_row_as_long_as_their_payloads_fit_into_one_message() {
        let half = u32::try_from(LARGE_PAYLOAD_BYTES_MAX / 2).unwrap();
        let outcomes = [half, half, 1, 1].map(|bytes| {
            let large = PayloadId { digest: 7, bytes };
            (OperationNo(0), Outcome::Done(large.reference()))
        });
        let rows = split_outcomes(outcomes.into());
        let lengths: Vec<usize> = rows.iter().map(Vec::len).collect();
        assert_eq!(lengths, [2, 2]);
    }

    #[test]
    fn nothing_but_a_reference_is_read_as_one() {
        let reference = PayloadId::of(b"[]").reference();
        assert!(PayloadId::parse(&reference).is_some());
        let longer = [&reference[..], b"1"].concat();
        let empty = PayloadId::default().reference();
        let others: [&[u8]; 4] = [b"null", &reference[1..], &longer, &empty];
        for other in others {
            assert_eq!(PayloadId::parse(other), None);
        }
    }
}
