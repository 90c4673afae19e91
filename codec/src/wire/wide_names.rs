//! Finds the names in commands that only nodes since `levels::WIDE_NAMES` accept, such as `Müller GmbH`.
//!
//! An older node could neither find such a run, queue or limit, nor give a step the same idempotency key.

use holdfast_scheduler::{
    entry::{
        AttemptOutcome, ClientCommand, KeyChange, OperationKind, ScheduleChange, Start, StepSpec,
        Warning,
    },
    ids::{LimitName, Name, RunId},
};

/// Whether a run id or a serial key has more than the printable characters of ASCII, without spaces.
pub(super) fn is_wide_id(id: &str) -> bool {
    !id.bytes().all(|byte| byte.is_ascii_graphic())
}

fn wide_id(id: &str) -> Option<&str> {
    is_wide_id(id).then_some(id)
}

fn wide_name(name: &Name) -> Option<&str> {
    Name::new(name.as_str()).is_err().then_some(name.as_str())
}

fn wide_limit(limit: &LimitName) -> Option<&str> {
    (!limit.is_plain()).then_some(limit.as_str())
}

/// The first wide name in a command.
pub fn first(command: &ClientCommand) -> Option<&str> {
    let in_run = command.run().map(RunId::as_str).and_then(wide_id);
    in_run.or_else(|| match command {
        ClientCommand::Start(start) => in_start(start),
        ClientCommand::ChangeSchedule(schedule) => match &schedule.change {
            ScheduleChange::Create(new) => in_start(&new.spec.start),
            _ => None,
        },
        ClientCommand::SetLimit(limit) => wide_limit(&limit.name),
        ClientCommand::ChangeKeys(KeyChange::Create(key)) => key.queues.iter().find_map(wide_name),
        ClientCommand::Attach(attach) => {
            let mut limits = attach.limits.iter();
            wide_name(&attach.queue).or_else(|| limits.find_map(|(limit, _)| wide_limit(limit)))
        }
        ClientCommand::Advance(advance) => {
            let (mut operations, mut results) = (advance.operations.iter(), advance.results.iter());
            let in_operations = operations.find_map(|operation| in_operation(&operation.kind));
            in_operations.or_else(|| results.find_map(|result| in_outcome(&result.outcome)))
        }
        ClientCommand::Report(report) => in_outcome(&report.result.outcome),
        _ => None,
    })
}

fn in_start(start: &Start) -> Option<&str> {
    let (serial_key, mut attributes) = (start.order.serial_key.as_ref(), start.attributes.iter());
    let in_key = serial_key.and_then(|key| wide_id(key.as_str()));
    in_key.or_else(|| attributes.find_map(|(name, _)| wide_name(name)))
}

fn in_operation(operation: &OperationKind) -> Option<&str> {
    match operation {
        OperationKind::Step(step) => in_step(step),
        OperationKind::Map(map) => in_step(&map.step),
        OperationKind::Child(child) => wide_id(child.run.as_str()),
        OperationKind::SetAttribute { name, .. } => wide_name(name),
        _ => None,
    }
}

fn in_step(step: &StepSpec) -> Option<&str> {
    let in_queue = step.queue.as_ref().and_then(wide_name);
    in_queue.or_else(|| step.limits.iter().find_map(wide_limit))
}

fn in_outcome(outcome: &AttemptOutcome) -> Option<&str> {
    match outcome {
        AttemptOutcome::Throttled { limit, .. } => wide_limit(limit),
        _ => None,
    }
}

/// Removes the wide names for which no command is refused: an attribute never prevents a start, and the outcome of an
/// attempt always counts.
pub fn leave_out(command: &mut ClientCommand) {
    match command {
        ClientCommand::Start(start) => leave_out_attributes(start),
        ClientCommand::Advance(advance) => {
            for result in &mut advance.results {
                leave_out_limit(&mut result.outcome);
            }
        }
        ClientCommand::Report(report) => leave_out_limit(&mut report.result.outcome),
        _ => {}
    }
}

const NEEDS_UPGRADE: &str = "such a name needs all nodes to run this release";

fn leave_out_attributes(start: &mut Start) {
    let wide = start
        .attributes
        .extract_if(.., |(name, _)| wide_name(name).is_some());
    let warnings = wide.map(|(name, _)| Warning::of_attribute(name.as_str(), NEEDS_UPGRADE));
    start.warnings.extend(warnings);
}

fn leave_out_limit(outcome: &mut AttemptOutcome) {
    if let AttemptOutcome::Throttled {
        limit,
        after,
        message,
    } = outcome
        && !limit.is_plain()
    {
        *outcome = AttemptOutcome::Retryable {
            message: format!("{message} (limit {limit} stays open: {NEEDS_UPGRADE})"),
            after: (after.0 > 0).then_some(*after),
            not_yet: false,
        };
    }
}
