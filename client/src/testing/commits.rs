//! `Commits`: counts what workers record, and chooses the moment at which one of them is killed.

use holdfast_scheduler::{
    entry::{ClientCommand, Operation, OperationKind, StepResult},
    ids::{OperationNo, RunId},
    rows::{MemRows, TypedRows},
    values::step::Step,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(crate) enum Moment {
    /// The worker has done its work, and the cluster never receives the result.
    Before,
    /// The work is recorded, and the worker never receives the confirmation.
    After,
}

#[derive(Debug, Default)]
pub(super) struct Commits {
    pub(super) count: usize,
    /// The commit at which a worker is going to be killed, counted from 1.
    crash: Option<(usize, Moment)>,
    /// What the worker recorded when it was killed.
    pub(super) crashed_at: Option<String>,
}

impl Commits {
    /// Replaces an earlier choice. The next commit has the number 1.
    pub(super) fn crash_at(&mut self, commit: usize, moment: Moment) {
        self.crash = Some((self.count + commit, moment));
        self.crashed_at = None;
    }

    pub(super) fn cancel_crash(&mut self) {
        self.crash = None;
    }

    /// Counts a commit. Returns the moment at which its worker has to be killed, if it has to.
    pub(super) fn next(&mut self, describe: impl FnOnce() -> String) -> Option<Moment> {
        self.count += 1;
        let count = self.count;
        let (_, moment) = self.crash.take_if(|(commit, _)| *commit == count)?;
        self.crashed_at = Some(describe());
        Some(moment)
    }
}

/// Says what a worker records with a command.
pub(super) fn describe_commit(rows: &MemRows, command: &ClientCommand) -> String {
    let (run, results, operations): (&RunId, &[StepResult], &[Operation]) = match command {
        ClientCommand::Advance(advance) => (
            &advance.run,
            advance.results.as_slice(),
            advance.operations.as_slice(),
        ),
        ClientCommand::Report(report) => (&report.run, std::slice::from_ref(&report.result), &[]),
        ClientCommand::SaveValue(save) => {
            let step = name_of(rows, &save.run, save.operation);
            return format!("run {}: {step} saves a value", save.run);
        }
        ClientCommand::Emit(emit) => {
            let step = name_of(rows, &emit.run, emit.operation);
            return format!("run {}: {step} emits to stream {}", emit.run, emit.stream);
        }
        _ => return "another command".to_owned(),
    };
    let ends = results
        .iter()
        .map(|result| format!("{} ends", name_of(rows, run, result.operation)));
    let begins = operations.iter().map(|operation| match &operation.kind {
        OperationKind::Fold(_) => "the journal is folded".to_owned(),
        OperationKind::Child(child) => format!("child run {} begins", child.run),
        OperationKind::Withdraw(lost) => {
            let count = lost.all().count();
            format!("{count} operations are withdrawn")
        }
        OperationKind::Reply { id, .. } => format!("request {id} is answered"),
        OperationKind::Emit { stream, .. } => format!("stream {stream} gets a batch"),
        OperationKind::Handle(request) => format!("request {} begins", request.id),
        OperationKind::Commit(commit) => {
            format!("{} requests are committed", commit.requests.len())
        }
        OperationKind::UndoTo(_) => "steps are undone".to_owned(),
        _ if operation.is_ending() => "the run ends".to_owned(),
        _ => format!("{} begins", operation.key.name),
    });
    let changes: Vec<String> = ends.chain(begins).collect();
    format!("run {run}: {}", changes.join(", "))
}

/// The name of an open step, or of the undo of a step.
fn name_of(rows: &MemRows, run: &RunId, operation: OperationNo) -> String {
    let run = rows.run(run).ok().flatten();
    let step = run.as_ref().and_then(|run| run.step(operation));
    let undo = run.as_ref().and_then(|run| run.undo(operation));
    let name = step.map(Step::handler_name);
    let name = name.or(undo.map(|undo| &undo.undo));
    name.map_or_else(|| format!("entry {operation}"), ToString::to_string)
}
