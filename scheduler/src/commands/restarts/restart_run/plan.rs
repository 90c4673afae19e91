//! Decides what a restart keeps, without writing anything.
//!
//! The preview of a restart asks the same functions.

use std::{collections::BTreeSet, sync::Arc};

use super::{children::find_not_started, unreadable::UnreadableRequests};
use crate::{
    bounds,
    commands::second_tries::{
        self, Numbered,
        collect::{EndedTry, is_undone_child},
    },
    commands::{
        requests::outgoing, restarts::earlier_generation,
        runs::completed_children::refuse_if_undoable, starts::start::version_for,
    },
    entry::{Operation, OperationKind, RestartPoint, StepSelector},
    ids::{Name, OperationNo, RunId, Seq, Version},
    levels,
    reply::{End, JournalRow, Rejected, Status},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row, TypedRows},
    shell,
    values::leftover::{Leftover, SecondTry},
    values::{
        ended_operations::{EndedOperations, RepeatedEffect},
        kept_journal::KeptJournal,
        map::Map,
        run::{FinishedRun, KeySource, RestartData, UnansweredStep},
    },
    views,
};

/// What a restart needs. It exists only if all checks have passed.
pub struct RestartPlan {
    /// The generation that has ended last.
    pub ended: Arc<FinishedRun>,
    /// The generation that is repeated. It is the same, except for `RestartPoint::EarlierFailure`.
    pub earlier: Arc<FinishedRun>,
    /// `None` if the run restarts from the beginning.
    pub kept: Option<KeptSteps>,
    /// What the operations that are requested again inherit.
    pub leftovers: Vec<Leftover>,
}

/// What a new generation keeps of the earlier one.
pub struct KeptSteps {
    pub data: RestartData,
    pub journal: KeptJournal,
    /// `None` if the run restarts from a step.
    pub repair: Option<Repair>,
}

/// What a restart needs to repeat only what has failed.
pub struct Repair {
    /// Maps that go on.
    pub maps: Vec<Map>,
    /// The items among them that were refused for good.
    pub refused_items: Vec<OperationNo>,
    /// Empty from level `SECOND_TRIES` on.
    pub unanswered: Vec<UnansweredStep>,
}

/// What happens again after a restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestartPreview {
    /// In the order of the journal.
    pub repeated: Vec<RepeatedEffect>,
    /// The first child runs that do not run again, because they were repaired, or are detached and still open.
    pub kept_children: Vec<RunId>,
    /// The first child runs whose start is refused, because they are still open.
    pub open_children: Vec<RunId>,
    /// The first operations that inherit.
    pub leftovers: Vec<Numbered>,
    /// Whether parts of the journal are deleted, so that other effects may happen again as well.
    pub is_incomplete: bool,
    pub earlier_version: Version,
    pub version: Version,
}

/// Says what would happen again. The restart is refused for the same reasons.
pub fn preview_restart<R: ReadRows>(
    rows: &R,
    run: &RunId,
    from: &RestartPoint,
) -> Result<Result<RestartPreview, Rejected>, Fault> {
    let plan = match plan_restart(rows, run, from)? {
        Ok(plan) => plan,
        Err(rejected) => return Ok(Err(rejected)),
    };
    let operations = EndedTry::of_run(&plan.earlier).operations(rows)?;
    let first = plan
        .kept
        .as_ref()
        .map_or(OperationNo(0), |kept| kept.journal.first);
    let lost = match from {
        RestartPoint::Failure | RestartPoint::EarlierFailure => operations.lost_before(first),
        RestartPoint::Beginning | RestartPoint::Step(_) => BTreeSet::new(),
    };
    let earlier = &plan.earlier;
    let Some(version) = version_for(rows, &earlier.workflow, run)? else {
        return Ok(Err(views::unknown_workflow(rows, &earlier.workflow)?));
    };
    // An entity continues with its state, and handles no request again.
    let is_entity = earlier.entity_state.is_some();
    let is_requested_again =
        |operation| !is_entity && (operation >= first || lost.contains(&operation));
    let children = find_not_started(rows, earlier, &version, is_requested_again)?;
    let mut not_repeated = children.operations;
    if !plan.leftovers.is_empty() {
        not_repeated.extend(
            EndedTry::of_run(earlier).not_repeated(rows, second_try_of(plan.kept.as_ref()))?,
        );
    }
    let is_repeated =
        |operation| is_requested_again(operation) && !not_repeated.contains(&operation);
    let mut leftovers: Vec<Numbered> = (1..)
        .zip(plan.leftovers.iter().cloned().map(Arc::new))
        .collect();
    leftovers.retain(|(_, leftover)| {
        let is_named_already = |id| children.kept.contains(id) || children.open.contains(id);
        !leftover.child().is_some_and(is_named_already)
    });
    let essential = plan
        .leftovers
        .iter()
        .filter(|leftover| leftover.is_essential());
    Ok(Ok(RestartPreview {
        repeated: operations.repeated(first, is_repeated),
        kept_children: children.kept,
        open_children: children.open,
        leftovers: second_tries::shown(leftovers),
        is_incomplete: !is_entity
            && (earlier.restart.is_none()
                || essential.count() > bounds::LEFTOVERS_MAX
                || (plan.kept.is_none() && earlier.last_fold().is_some())),
        earlier_version: earlier.version,
        version: version.version,
    }))
}

pub fn plan_restart<R: ReadRows>(
    rows: &R,
    id: &RunId,
    from: &RestartPoint,
) -> Result<Result<RestartPlan, Rejected>, Fault> {
    if let Some(run) = rows.run(id)? {
        let why = "only a finished run can be restarted";
        return Ok(Err(not_now(id, run.status(), why)));
    }
    let Some(mut earlier) = rows.finished(id)? else {
        return Ok(Err(Rejected::NoSuchRun(id.clone())));
    };
    if let Some(rejected) = refuse_if_undoable(rows, &earlier)? {
        return Ok(Err(rejected));
    }
    if earlier.entity_state.is_some()
        && !earlier.forgotten
        && !matches!(from, RestartPoint::EarlierFailure)
    {
        return plan_for_entity(rows, earlier, from);
    }
    if outgoing::has_undecided_undo(rows, &earlier)? {
        let why = "a request that it has sent has no outcome yet; restart it once the other run has answered";
        return Ok(Err(not_now(id, earlier.end.status(), why)));
    }
    let ended = Arc::clone(&earlier);
    let kept = match from {
        RestartPoint::Beginning if earlier.forgotten => {
            let why = "its input is deleted; start it again with an input";
            return Ok(Err(not_now(id, earlier.end.status(), why)));
        }
        RestartPoint::Beginning => {
            return Ok(Ok(RestartPlan {
                leftovers: second_tries::of_generation(rows, &earlier, SecondTry::Afresh)?,
                ended,
                earlier,
                kept: None,
            }));
        }
        RestartPoint::Step(step) => keep_before_step(rows, &earlier, step)?,
        RestartPoint::Failure => keep_despite_failure(rows, &earlier)?,
        RestartPoint::EarlierFailure => {
            let Some(left) = earlier_generation::left_behind(rows, id, ended.generation)? else {
                let why = "no earlier generation of it has left a folded state behind";
                return Ok(Err(refuse(&ended, why)));
            };
            earlier = left;
            keep_despite_failure(rows, &earlier)?
        }
    };
    let kept = match kept {
        Ok(kept) => kept,
        Err(rejected) => return Ok(Err(rejected)),
    };
    let leftovers = leftovers_beside(rows, &earlier, &kept)?;
    let count = leftovers
        .iter()
        .filter(|leftover| leftover.is_essential())
        .count();
    if count > bounds::LEFTOVERS_MAX && kept.repair.is_some() {
        return Ok(Err(Rejected::TooLarge {
            what: "operations whose keys or results the restart has to keep".to_owned(),
            size: count as u64,
            max: bounds::LEFTOVERS_MAX as u64,
            advice: "restart from a step, or from the beginning".to_owned(),
        }));
    }
    Ok(Ok(RestartPlan {
        leftovers,
        ended,
        earlier,
        kept: Some(kept),
    }))
}

fn has_second_tries<R: ReadRows>(rows: &R) -> Result<bool, Fault> {
    Ok(rows.partition()?.unwrap_or_default().level >= levels::SECOND_TRIES)
}

fn second_try_of(kept: Option<&KeptSteps>) -> SecondTry {
    if kept.is_some_and(|kept| kept.repair.is_some()) {
        SecondTry::Restart
    } else {
        SecondTry::Afresh
    }
}

/// The leftovers among the operations that a restart does not keep.
fn leftovers_beside<R: ReadRows>(
    rows: &R,
    earlier: &FinishedRun,
    kept: &KeptSteps,
) -> Result<Vec<Leftover>, Fault> {
    if !has_second_tries(rows)? {
        return Ok(Vec::new());
    }
    let second_try = second_try_of(Some(kept));
    let is_dropped = |operation| !kept.journal.keeps(operation);
    let leftovers = EndedTry::of_run(earlier).leftovers(rows, second_try, is_dropped)?;
    Ok(second_tries::for_second_try(leftovers, second_try))
}

fn plan_for_entity<R: ReadRows>(
    rows: &R,
    earlier: Arc<FinishedRun>,
    from: &RestartPoint,
) -> Result<Result<RestartPlan, Rejected>, Fault> {
    if matches!(from, RestartPoint::Step(_)) {
        let why = "it is an entity, which continues with its state; restart it without a step";
        return Ok(Err(refuse(&earlier, why)));
    }
    let version = version_for(rows, &earlier.workflow, &earlier.id)?;
    if version.is_some_and(|version| version.entity.is_none()) {
        let why = "the current version has no handlers, so the state would be lost; first choose another one with `holdfast deploy set`";
        return Ok(Err(refuse(&earlier, why)));
    }
    Ok(Ok(RestartPlan {
        ended: Arc::clone(&earlier),
        earlier,
        kept: None,
        leftovers: Vec::new(),
    }))
}

fn not_now(run: &RunId, status: Status, why: impl Into<String>) -> Rejected {
    Rejected::NotNow {
        run: run.clone(),
        status,
        why: why.into(),
    }
}

fn refuse(run: &FinishedRun, why: impl Into<String>) -> Rejected {
    not_now(&run.id, run.end.status(), why)
}

/// Why no step of a run can be kept.
const NOTHING_KEPT: &str = "its steps cannot be kept, because its journal is folded or deleted, or it ended before the cluster was upgraded; restart it from the beginning";

fn keep_before_step<R: ReadRows>(
    rows: &R,
    earlier: &FinishedRun,
    from: &StepSelector,
) -> Result<Result<KeptSteps, Rejected>, Fault> {
    let Some(data) = earlier.restart.clone() else {
        return Ok(Err(refuse(earlier, NOTHING_KEPT)));
    };
    let (first, last_row) = match find_step(rows, earlier, from)? {
        Ok(found) => found,
        Err(why) => return Ok(Err(refuse(earlier, why))),
    };
    let journal = KeptJournal::new(first, last_row);
    let journal = match read_kept(rows, earlier, &data, journal)? {
        Ok(journal) => journal,
        Err(rejected) => return Ok(Err(rejected)),
    };
    Ok(Ok(KeptSteps {
        data,
        journal,
        repair: None,
    }))
}

/// Keeps all results, except for those that are lost, and what the workflow requested after it had seen one of them.
fn keep_despite_failure<R: ReadRows>(
    rows: &R,
    earlier: &FinishedRun,
) -> Result<Result<KeptSteps, Rejected>, Fault> {
    let Some(data) = earlier.restart.clone() else {
        return Ok(Err(refuse(earlier, NOTHING_KEPT)));
    };
    let operations = EndedTry::of_run(earlier).operations(rows)?;
    let first = operations.first_dropped();
    let mut lost = operations.lost_before(first);
    let has_failed = !lost.is_empty();
    let is_folded = data.fold.is_some();
    if let Some(step) = lost
        .first()
        .filter(|_| is_folded && operations.drops_round(first))
    {
        let why = format!(
            "entry #{step} was undone, and repeating it drops the requests and signals that the run has received since; restart from #{step} to accept that"
        );
        return Ok(Err(refuse(earlier, why)));
    }
    let maps = operations.open_maps(first);
    let open_maps: BTreeSet<OperationNo> = maps.iter().map(|map| map.operation).collect();
    lost.retain(|operation| !open_maps.contains(operation));
    let repair = Repair {
        refused_items: operations.refused_items(first).collect(),
        unanswered: if has_second_tries(rows)? {
            Vec::new()
        } else {
            unanswered_steps(earlier, &data, &operations, first)
        },
        maps,
    };
    if let Some(rejected) = check_sizes(&repair) {
        return Ok(Err(rejected));
    }
    let journal = KeptJournal::new(first, operations.last_row_before(first));
    let mut journal = journal.repeating(lost, open_maps);
    journal.handled_failures = operations.handled_failures();
    let journal = match read_kept(rows, earlier, &data, journal)? {
        Ok(journal) => journal,
        Err(rejected) => return Ok(Err(rejected)),
    };
    // A run that was waiting when it ended has failed there.
    let was_waiting = !matches!(earlier.end, End::Completed(_)) && !journal.open.is_empty();
    // A request or a step can still succeed while its run is being stopped. Any other restart would repeat it.
    let was_stopped = !matches!(earlier.end, End::Completed(_) | End::Failed { .. })
        && operations.last_call().is_some()
        && rows.partition()?.unwrap_or_default().level >= levels::RESTART_CONTINUES_STOPPED;
    if !has_failed && !was_waiting && !was_stopped && !is_folded {
        let from = operations.last_call();
        let from = from.map_or(String::new(), |step| {
            format!("a step, such as #{step}, or from ")
        });
        let why =
            format!("no step of it has failed or was undone; restart it from {from}the beginning");
        return Ok(Err(refuse(earlier, why)));
    }
    Ok(Ok(KeptSteps {
        data,
        journal,
        repair: Some(repair),
    }))
}

/// The steps that keep their idempotency keys, including those that this generation has not requested again.
fn unanswered_steps(
    earlier: &FinishedRun,
    data: &RestartData,
    operations: &EndedOperations,
    first: OperationNo,
) -> Vec<UnansweredStep> {
    let not_requested = data.unanswered.iter().filter(|step| step.again.is_none());
    let source =
        |operation| KeySource::find(earlier.generation, &data.kept, &data.unanswered, operation);
    let unanswered = operations.unanswered(first).into_iter();
    let unanswered = unanswered.map(|(operation, key, digest)| UnansweredStep {
        key,
        digest,
        source: source(operation),
        again: None,
    });
    unanswered.chain(not_requested.cloned()).collect()
}

/// All of this is stored in the row of the run.
fn check_sizes(repair: &Repair) -> Option<Rejected> {
    let items: usize = repair.maps.iter().map(|map| map.again.len()).sum();
    let steps = repair.unanswered.len();
    let (what, size, max) = if items > bounds::ITEMS_REPEATED_MAX {
        (
            "items of maps that have failed",
            items,
            bounds::ITEMS_REPEATED_MAX,
        )
    } else if steps > bounds::OPEN_OPERATIONS_MAX {
        (
            "steps without a clear answer",
            steps,
            bounds::OPEN_OPERATIONS_MAX,
        )
    } else {
        return None;
    };
    Some(Rejected::TooLarge {
        what: what.to_owned(),
        size: size as u64,
        max: max as u64,
        advice: "restart from a step, or from the beginning".to_owned(),
    })
}

/// Reads the rows that are kept, unless they are too large, or a result is missing.
fn read_kept<R: ReadRows>(
    rows: &R,
    earlier: &FinishedRun,
    data: &RestartData,
    mut journal: KeptJournal,
) -> Result<Result<KeptJournal, Rejected>, Fault> {
    let unreadable = UnreadableRequests::find(rows, earlier)?;
    scan_journal(rows, earlier, &mut |row| {
        journal.add(&unreadable.leave_out(row));
        if is_last_fold(earlier, row) {
            journal.begin_at_fold(&data.undos);
        }
        journal.bytes <= bounds::KEPT_BYTES_MAX
    })?;
    if journal.bytes > bounds::KEPT_BYTES_MAX {
        return Ok(Err(Rejected::TooLarge {
            what: "payloads that the restart keeps".to_owned(),
            size: journal.bytes as u64,
            max: bounds::KEPT_BYTES_MAX as u64,
            advice: "restart from an earlier step".to_owned(),
        }));
    }
    if let Some(why) = why_not_kept(&journal, data) {
        return Ok(Err(refuse(earlier, why)));
    }
    if let Some(why) = find_undone_child(rows, &earlier.id, &journal)? {
        return Ok(Err(refuse(earlier, why)));
    }
    Ok(Ok(journal))
}

fn is_last_fold(run: &FinishedRun, row: &JournalRow) -> bool {
    run.last_fold()
        .is_some_and(|fold| fold.journal.first_row == row.seq)
}

pub(super) fn scan_journal<R: ReadRows>(
    rows: &R,
    run: &FinishedRun,
    each: &mut dyn FnMut(&JournalRow) -> bool,
) -> Result<(), Fault> {
    let first = Key::Journal(run.id.clone(), run.generation, Seq(0));
    let journal = KeyRange::starting_at(first, PrefixDepth::Two);
    rows.scan(&journal, &mut |_, row| {
        let Row::Journal(row) = row else { return false };
        each(&row)
    })
}

/// Finds the one step or child that is selected, and its journal row. An error says why there is none.
fn find_step<R: ReadRows>(
    rows: &R,
    run: &FinishedRun,
    selector: &StepSelector,
) -> Result<Result<(OperationNo, Seq), String>, Fault> {
    let is_selected = |operation: &Operation| match (&operation.kind, selector) {
        (_, StepSelector::Entry(entry)) => operation.number == *entry,
        (OperationKind::Step(spec), StepSelector::Name(name)) => spec.step == *name,
        (OperationKind::Child(spec), StepSelector::Name(name)) => spec.workflow == *name,
        (OperationKind::Map(spec), StepSelector::Name(name)) => spec.step.step == *name,
        _ => false,
    };
    let (mut steps, mut found) = (Vec::new(), Vec::new());
    scan_journal(rows, run, &mut |row| {
        for operation in row
            .operations
            .iter()
            .filter(|operation| can_run_again(operation))
        {
            steps.push(operation.number);
            if is_selected(operation) {
                found.push((operation.number, row.seq));
            }
        }
        if is_last_fold(run, row) {
            steps.clear();
            found.clear();
        }
        true
    })?;
    Ok(match found.as_slice() {
        [] => Err(no_such_step(&run.id, selector, &steps)),
        [only] => Ok(*only),
        [(first, _), .., (last, _)] => Err(format!(
            "it called {selector} {} times; name one of the calls by its entry, from #{first} to #{last}",
            found.len()
        )),
    })
}

/// Whether a restart can begin with this operation.
fn can_run_again(operation: &Operation) -> bool {
    use OperationKind::{Child, Map, Step};
    matches!(operation.kind, Step(_) | Child(_) | Map(_))
}

/// If the selected entry of the journal is something else, such as a wait, this names the steps before and after it.
fn no_such_step(run: &RunId, selector: &StepSelector, steps: &[OperationNo]) -> String {
    if let StepSelector::Entry(entry) = selector
        && !steps.is_empty()
    {
        let before = steps.iter().rfind(|step| *step < entry);
        let after = steps.iter().find(|step| *step > entry);
        let nearest = before.into_iter().chain(after);
        let nearest: Vec<String> = nearest.map(|step| format!("#{step}")).collect();
        let nearest = nearest.join(" or ");
        return format!("{selector} is not a step; restart from {nearest}");
    }
    let run = shell::operand(run.as_str());
    format!("it has no step {selector}; `holdfast run show --journal {run}` lists its steps")
}

/// Says which step before the selected one prevents the restart. Without its result, the workflow
/// would run it again, and the caller has not asked for that.
fn why_not_kept(journal: &KeptJournal, data: &RestartData) -> Option<String> {
    if let Some((entry, why)) = journal.open.values().find_map(without_result) {
        return Some(format!("{why}; restart from #{entry} to run it again"));
    }
    let is_undo_to = |operation: &&Operation| matches!(operation.kind, OperationKind::UndoTo(_));
    if let Some(undo_to) = journal.open.values().find(is_undo_to) {
        let entry = undo_to.number;
        return Some(format!(
            "the undos that entry #{entry} requested were not finished; restart from an earlier step"
        ));
    }
    let why = |entry: &OperationNo, step: &Name, undo: &Name| {
        Some(format!(
            "the result of step {step} cannot be kept, because its undo {undo} is not pending any more; restart from #{entry} to run it again"
        ))
    };
    let mut undos = data.undos.iter();
    let begun = undos.find(|undo| undo.attempts.is_some() && journal.keeps(undo.operation));
    if let Some(begun) = begun {
        return why(&begun.operation, &begun.step, &begun.undo);
    }
    let is_pending =
        |operation: &OperationNo| data.undos.iter().any(|undo| undo.operation == *operation);
    let mut undoable = journal
        .undoable
        .iter()
        .filter(|(operation, _)| !journal.handled_failures.contains(operation));
    let (entry, (step, undo)) = undoable.find(|(operation, _)| !is_pending(operation))?;
    why(entry, step, undo)
}

/// Says which child before the selected step has undone its own steps since it completed.
fn find_undone_child<R: ReadRows>(
    rows: &R,
    parent: &RunId,
    journal: &KeptJournal,
) -> Result<Option<String>, Fault> {
    for (entry, id) in &journal.completed_children {
        if is_undone_child(rows, parent, (*entry, id))? {
            return Ok(Some(format!(
                "the result of child run {id} cannot be kept, because its steps were undone; restart from #{entry} to run it again"
            )));
        }
    }
    Ok(None)
}

/// Describes a step, a child run or a map without a result that is kept. Timers and waits begin again.
fn without_result(operation: &Operation) -> Option<(OperationNo, String)> {
    let name = &operation.key.name;
    let why = match &operation.kind {
        OperationKind::Step(_) => format!("step {name} began earlier and has no result"),
        OperationKind::Child(spec) => {
            format!("child run {} began earlier and has no result", spec.run)
        }
        OperationKind::Map(_) => format!("the map over step {name} was still in progress"),
        OperationKind::Timer(_)
        | OperationKind::Wait { .. }
        | OperationKind::Record(_)
        | OperationKind::Publish { .. }
        | OperationKind::Receive { .. }
        | OperationKind::Reply { .. }
        | OperationKind::Emit { .. }
        | OperationKind::SetAttribute { .. }
        | OperationKind::Withdraw(_)
        | OperationKind::UndoTo(_)
        | OperationKind::Fold(_)
        | OperationKind::Complete(_)
        | OperationKind::Handle(_)
        | OperationKind::Commit(_)
        | OperationKind::Fail { .. } => return None,
    };
    Some((operation.number, why))
}
