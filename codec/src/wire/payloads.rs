//! Checks payloads against the types by which workflow functions deserialize them.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter,
};

use holdfast_proto::{
    json,
    shape::{Kind, Mismatch, Shape},
    v1,
};
use holdfast_scheduler::{
    commands::{
        calls::idempotency::CallIdentity,
        starts::start::{begins_generation, digest_of},
    },
    effect::Needs,
    entry::{AttemptOutcome, CompleteStep, OperationKind, Report, Start, StepSelector},
    ids::{Name, OperationNo, Protocol, RunId, Version},
    levels,
    rows::{Fault, ReadRows, TypedRows},
    values::run::{OpenKind, Run},
    views,
};

/// A payload that a workflow function cannot deserialize. `field` has the path of the wrong value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {why}")]
pub struct UnreadablePayload {
    pub field: String,
    pub why: String,
}

impl UnreadablePayload {
    /// `field` is the name of the payload in its message.
    pub fn new(field: &str, mismatch: Mismatch) -> Self {
        let field = match mismatch.path.as_str() {
            "" => field.to_owned(),
            path => format!("{field}.{path}"),
        };
        let why = mismatch.why;
        Self { field, why }
    }
}

/// What a payload is deserialized by.
#[derive(Clone)]
pub enum PayloadReader {
    /// The workflow function of the run that this start begins.
    Function(Box<Start>),
    /// The open wait for a signal.
    Wait { run: RunId, signal: Name },
}

/// Checks the input of a start against the shape of its workflow. With the rule collect, it is one item of a list.
pub fn check_input(start: &Start, shape: &Shape) -> Result<(), Mismatch> {
    if !start.order.collects() {
        return shape.check(&start.input);
    }
    let workflow = &start.workflow;
    if !may_be_list(shape) {
        return Err(Mismatch {
            path: String::new(),
            why: format!(
                "the rule collect gives a run a list of items, but the input of {workflow} is not a list; change its type, or use another rule"
            ),
        });
    }
    let Some(item) = &shape.items else {
        return Ok(());
    };
    item.check(&start.input).map_err(|Mismatch { path, why }| Mismatch {
        path,
        why: format!("{why}; with the rule collect, the input is one item of the list that {workflow} gets"),
    })
}

/// Serde also reads a struct from an array, so the kind alone does not show a list.
fn may_be_list(shape: &Shape) -> bool {
    let is_struct = shape.items.is_none() && !shape.required.is_empty();
    !is_struct && (shape.kinds.is_empty() || shape.kinds.contains(&Kind::Array))
}

impl PayloadReader {
    /// Checks the payload for this reader against one of its shapes.
    pub fn check(&self, shape: &Shape, payload: &[u8]) -> Result<(), Mismatch> {
        match self {
            Self::Function(start) => check_input(start, shape),
            Self::Wait { .. } => shape.check(payload),
        }
    }

    /// The shape that the payload needs, as far as a worker has described it.
    /// The default shape accepts any payload.
    pub fn expected_shape<R: ReadRows + ?Sized>(&self, rows: &R) -> Result<Shape, Fault> {
        let shape = match self {
            Self::Function(start) => {
                if !begins_run(rows, start)? {
                    return Ok(Shape::default());
                }
                let version = match rows.workflow(&start.workflow)? {
                    Some(row) => {
                        rows.version(&start.workflow, row.version_for(&start.ramp_id()))?
                    }
                    None => None,
                };
                version.map(|version| Shape::parse(&version.shape))
            }
            Self::Wait { run, signal } => rows.run(run)?.and_then(|run| {
                run.open.values().find_map(|open| match &open.kind {
                    OpenKind::Wait {
                        signal: expected,
                        shape,
                        ..
                    } if expected == signal => {
                        Some(Shape::parse(shape.as_deref().unwrap_or_default()))
                    }
                    _ => None,
                })
            }),
        };
        Ok(shape.unwrap_or_default())
    }

    /// The shape without which no worker can deserialize the payload.
    ///
    /// A version has the shape of the worker that has registered it last. If other programs serve the same version,
    /// their input may have another type, so every payload is accepted.
    pub fn required_shape<R: ReadRows + ?Sized>(&self, rows: &R) -> Result<Shape, Fault> {
        if let Self::Function(start) = self
            && let Some(row) = rows.workflow(&start.workflow)?
            && has_several_programs(rows, &start.workflow, row.version_for(&start.ramp_id()))?
        {
            return Ok(Shape::default());
        }
        self.expected_shape(rows)
    }
}

/// Whether the connected workers of a version belong to different programs. Workers of one program have the same queue,
/// workflows and steps.
fn has_several_programs<R: ReadRows + ?Sized>(
    rows: &R,
    workflow: &Name,
    version: Version,
) -> Result<bool, Fault> {
    let needs = Needs::Workflow(workflow.clone(), version, Protocol::FIRST);
    let sessions = views::sessions(rows)?;
    let serving = sessions.iter().filter(|session| session.can_take(&needs));
    let programs: BTreeSet<_> = serving
        .map(|session| (&session.queue, &session.workflows, &session.steps))
        .collect();
    Ok(programs.len() > 1)
}

/// Whether a start begins a run or a generation. Otherwise its input is only compared with that of
/// the existing run.
fn begins_run<R: ReadRows + ?Sized>(rows: &R, start: &Start) -> Result<bool, Fault> {
    if rows.run(&start.run)?.is_some() {
        return Ok(false);
    }
    let Some(earlier) = rows.finished(&start.run)? else {
        return Ok(rows.merged_start(&start.run)?.is_none());
    };
    if let Some(request) = &start.request {
        let digest = digest_of(start, &start.order);
        let call = CallIdentity::of_start(&start.run, request, digest);
        if call.is_remembered(rows)? {
            return Ok(false); // a repeat gets the first reply, although that generation has ended since
        }
    }
    let level = rows.partition()?.map_or(levels::FIRST, |group| group.level);
    Ok(begins_generation(start, &earlier, level))
}

/// How many steps of different workers are remembered. Programs that invent names would otherwise fill the memory.
const STEPS_REMEMBERED_MAX: usize = 1_000;

/// The outputs of the steps that a worker has registered, as JSON Schema. An empty text accepts
/// everything.
#[derive(Debug, Default)]
pub struct StepOutputs(BTreeMap<String, String>);

impl StepOutputs {
    pub fn of(hello: &v1::Hello) -> Self {
        // A worker does not have to describe its outputs.
        let outputs = hello.step_outputs.iter().cloned();
        let outputs = outputs.chain(iter::repeat(String::new()));
        Self(hello.steps.iter().cloned().zip(outputs).collect())
    }

    /// Adds the outputs that another worker describes. They replace earlier ones of the same steps.
    pub fn update(&mut self, newer: &Self) {
        if self.0.len() + newer.0.len() > STEPS_REMEMBERED_MAX {
            self.0.clear();
        }
        self.0.extend(newer.0.clone());
    }

    /// The shape of a step's output, or `None` if the worker has not registered the step.
    pub fn shape(&self, step: &Name) -> Option<Shape> {
        self.0.get(step.as_str()).map(|text| Shape::parse(text))
    }
}

/// An open step whose outcome a person states.
pub struct SettledStep {
    pub name: Name,
    /// The output that the workflow function expects. It describes only those of other workers.
    expected: Option<Shape>,
}

impl SettledStep {
    /// Refuses an output that the workflow function cannot deserialize. If the function has not
    /// described it, each worker with this step does, and one shape has to fit.
    pub fn check_output(
        &self,
        described: Vec<Shape>,
        output: &[u8],
    ) -> Result<(), UnreadablePayload> {
        match &self.expected {
            Some(expected) => check_output([expected.clone()], output),
            None => check_output(described, output),
        }
    }
}

/// Finds the step. `None` if it is an undo, whose output is not used, or if there is no such step.
pub fn settled_step<R: ReadRows + ?Sized>(
    rows: &R,
    completion: &CompleteStep,
) -> Result<Option<SettledStep>, Fault> {
    let Some(run) = rows.run(&completion.run)? else {
        return Ok(None);
    };
    let mut steps = run.steps();
    let selected = steps.find(|(operation, step)| match &completion.step {
        StepSelector::Entry(entry) => entry == operation,
        StepSelector::Name(name) => *name == step.step,
    });
    let Some((operation, step)) = selected else {
        return Ok(None);
    };
    Ok(Some(SettledStep {
        name: step.step.clone(),
        expected: expected_output(rows, &run, operation)?,
    }))
}

/// The output that the workflow function expects from an open step of another worker.
fn expected_output<R: ReadRows + ?Sized>(
    rows: &R,
    run: &Run,
    operation: OperationNo,
) -> Result<Option<Shape>, Fault> {
    let Some(step) = run.step(operation) else {
        return Ok(None);
    };
    let row = rows.journal_row(&run.id, run.generation, step.input_seq)?;
    let mut operations = row.iter().flat_map(|row| &row.operations);
    let operation = operations.find(|found| found.number == operation);
    let Some(OperationKind::Step(spec)) = operation.map(|operation| &operation.kind) else {
        return Ok(None); // an item of a map, which has no other worker
    };
    Ok(spec.output_shape.as_deref().map(Shape::parse))
}

/// What is expected of the output that a worker reports.
pub struct ExpectedOutput {
    /// `None` if it is unknown what the workflow function expects.
    shape: Option<Shape>,
}

impl ExpectedOutput {
    /// Returns `None` if the output is not used.
    pub fn read<R: ReadRows + ?Sized>(rows: &R, report: &Report) -> Result<Option<Self>, Fault> {
        let run = rows.run(&report.run)?;
        let Some(run) = run.filter(|run| run.step(report.result.operation).is_some()) else {
            return Ok(None); // an undo
        };
        Ok(Some(Self {
            shape: expected_output(rows, &run, report.result.operation)?,
        }))
    }

    /// Says why the workflow function cannot deserialize the output.
    pub fn check(self, output: &[u8]) -> Result<(), UnreadablePayload> {
        json::check_depth(output).map_err(|why| UnreadablePayload {
            field: "output".to_owned(),
            why,
        })?;
        check_output(self.shape, output)
    }
}

/// Leaves a step to a person, as [`leave_to_person`] does, if the workflow function cannot deserialize its output.
pub fn mark_unsure_if_unreadable<R: ReadRows + ?Sized>(
    rows: &R,
    report: &mut Report,
) -> Result<(), Fault> {
    if let AttemptOutcome::Done(output) = &report.result.outcome
        && let Some(expected) = ExpectedOutput::read(rows, report)?
        && let Err(unreadable) = expected.check(output)
    {
        leave_to_person(report, &unreadable);
    }
    Ok(())
}

/// Leaves a step to a person because of its output. The step has taken effect, so it must be neither repeated nor undone
/// by itself.
pub fn leave_to_person(report: &mut Report, unreadable: &UnreadablePayload) {
    let why = format!("the step is done, but its workflow cannot read the output: {unreadable}");
    report.result.outcome = AttemptOutcome::Unsure(why);
}

/// Refuses an output that fits none of these shapes. Without any, nothing is known.
fn check_output(
    shapes: impl IntoIterator<Item = Shape>,
    output: &[u8],
) -> Result<(), UnreadablePayload> {
    let mut refusal = Ok(());
    for shape in shapes {
        match shape.check(output) {
            Ok(()) => return Ok(()),
            Err(mismatch) => refusal = Err(UnreadablePayload::new("output", mismatch)),
        }
    }
    refusal
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use holdfast_proto::shape::Kind;
    use holdfast_scheduler::{
        entry::{StepResult, StepSpec},
        ids::{Fence, Generation, Seq, StepKey, Version},
        rows::{Key, MemRows, Row, Rows},
        time::Timestamp,
        values::{run::VersionRow, step::Step},
    };

    use super::*;

    /// A run with one open step.
    fn rows_with_step(run: &RunId) -> MemRows {
        let name = |text| Name::new(text).unwrap();
        let version = VersionRow {
            name: name("order"),
            version: Version(1),
            queue: name("shop"),
            open: BTreeMap::new(),
            shape: "".into(),
            entity: None,
        };
        let step = StepSpec {
            queue: Some(name("payments")),
            ..StepSpec::new(name("pay"), "1".into())
        };
        let key = StepKey {
            scope: "0".into(),
            name: "pay".into(),
            occurrence: 0,
        };
        let mut order = Run::new(run.clone(), Generation(1), &version, Timestamp(0));
        let step = Step::new(&step, Seq(0), Timestamp(0));
        order.add_open_operation(OperationNo(0), key, OpenKind::Step(Arc::new(step)));
        let mut rows = MemRows::default();
        rows.put(Key::Run(run.clone()), Row::Run(Arc::new(order)));
        rows
    }

    #[test]
    fn a_step_whose_output_is_nested_too_deeply_is_left_to_a_person() {
        let run = RunId::new("order-7").unwrap();
        let reported = |depth: usize| {
            let output = "[".repeat(depth) + &"]".repeat(depth);
            let mut report = Report {
                run: run.clone(),
                result: StepResult {
                    operation: OperationNo(0),
                    fence: Fence::from_wire(1),
                    outcome: AttemptOutcome::Done(output.into()),
                    traceback: String::new(),
                    has_read_key: false,
                },
            };
            let rows = rows_with_step(&run);
            mark_unsure_if_unreadable(&rows, &mut report).unwrap();
            report.result.outcome
        };
        let too_deep = json::DEPTH_MAX + 1;
        let accepted = reported(json::DEPTH_MAX);
        assert!(matches!(accepted, AttemptOutcome::Done(_)));
        let AttemptOutcome::Unsure(why) = reported(too_deep) else {
            panic!("the output was recorded")
        };
        assert!(why.contains("nested 101 levels deep"), "{why}");
    }

    #[test]
    fn a_stated_output_has_to_fit_the_description_of_one_worker() {
        let (text, number) = (Shape::of([Kind::String]), Shape::of([Kind::Number]));
        assert!(check_output([], b"null").is_ok());
        assert!(check_output([text.clone(), number], b"17").is_ok());
        let refused = check_output([text], b"17").unwrap_err();
        assert_eq!(refused.field, "output");
    }

    #[test]
    fn a_worker_that_describes_no_outputs_accepts_every_output() {
        let hello = |step_outputs| v1::Hello {
            steps: vec!["pay".to_owned()],
            step_outputs,
            ..v1::Hello::default()
        };
        let pay = Name::new("pay").unwrap();
        let undescribed = StepOutputs::of(&hello(vec![])).shape(&pay);
        assert_eq!(undescribed, Some(Shape::default()));
        let text = Shape::of([Kind::String]);
        let described = StepOutputs::of(&hello(vec![text.text()]));
        assert_eq!(described.shape(&pay), Some(text));
        assert_eq!(described.shape(&Name::new("ship").unwrap()), None);
    }
}
