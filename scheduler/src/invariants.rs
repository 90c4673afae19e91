//! Checks whether all rows and memory indexes fit together, in tests, in simulations and when a backup is verified.

mod dead_letters;
mod entities;
mod history;
mod overlaps;
mod requests;
mod second_tries;
mod streams;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    bounds,
    commands::{
        leases::room,
        limits::{declarations, stopping_attempts},
    },
    entry::CallKind,
    ids::{
        FeatureLevel, Generation, LimitName, Name, OperationNo, RequestId, RunId, SerialKey,
        Ticket, Version,
    },
    index_rows, levels,
    memory_indexes::{IndexedRun, MemoryIndexes},
    reply::Status,
    rows::{
        Fault, Key, KeyRange, NewestFirst, PrefixDepth, ReadRows, RetentionClass, Row, StatusClass,
        TypedRows,
    },
    schedules,
    time::Timestamp,
    values::{
        api_keys::ApiKey,
        attribute::Attribute,
        cluster_call::{ClusterPart, Day},
        run::{Mode, OpenKind, Question, ResumeState, Run},
        schedule::ScheduleState,
        step::{PendingUndo, Step},
    },
    views::{self, AnyRun, Summary},
};

/// Checks everything that must be true between two commands. Returns one line for each violation.
pub fn check<R: ReadRows + ?Sized>(
    rows: &R,
    indexes: &MemoryIndexes,
) -> Result<Vec<String>, Fault> {
    check_since(rows, indexes, levels::NEWEST)
}

/// As [`check`], for a state whose oldest rows may have been written at this level.
pub fn check_since<R: ReadRows + ?Sized>(
    rows: &R,
    indexes: &MemoryIndexes,
    oldest: FeatureLevel,
) -> Result<Vec<String>, Fault> {
    let mut violations = Vec::new();
    let runs = views::open_runs(rows)?;
    for run in &runs {
        check_run(run, &mut violations);
        if rows.finished(&run.id)?.is_some() {
            violations.push(format!("run {} is open and finished at once", run.id));
        }
    }
    check_serial_queues(&runs, &mut violations);
    check_counters(rows, &runs, &mut violations)?;
    check_leases(rows, &runs, &mut violations)?;
    check_undos(rows, &runs, &mut violations)?;
    check_signals(rows, &runs, &mut violations)?;
    check_children(&runs, &mut violations);
    check_run_indexes(rows, &runs, oldest, &mut violations)?;
    check_questions(rows, &runs, &mut violations)?;
    check_limits(rows, &runs, &mut violations)?;
    check_capacities(rows, indexes, &mut violations)?;
    history::check(rows, &mut violations)?;
    requests::check(rows, &runs, &mut violations)?;
    entities::check(rows, &runs, &mut violations)?;
    dead_letters::check(rows, &mut violations)?;
    second_tries::check(rows, &runs, &mut violations)?;
    overlaps::check(rows, &runs, &mut violations)?;
    streams::check(rows, &mut violations)?;
    check_calls(rows, &mut violations)?;
    check_cluster_calls(rows, &mut violations)?;
    if let Some(keys) = rows.api_keys()?
        && !keys.by_name.values().any(ApiKey::is_lasting_admin)
    {
        violations.push("no admin key is left that does not expire".to_owned());
    }
    for schedule in schedules::all(rows)? {
        let is_paused = matches!(schedule.state, ScheduleState::Paused(_));
        if is_paused && !schedule.waiting.is_empty() {
            let name = schedule.name();
            violations.push(format!("schedule {name} is paused, but times wait in it"));
        }
    }
    if *indexes != MemoryIndexes::rebuild(rows)? {
        violations.push("the memory indexes differ from their rebuild".to_owned());
    }
    if *indexes != build_indexes(rows, &runs)? {
        violations.push("the memory indexes differ from those of the indexed runs".to_owned());
    }
    Ok(violations)
}

/// Builds the indexes as a replica does that has stored what they have of each run.
fn build_indexes<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[Arc<Run>],
) -> Result<MemoryIndexes, Fault> {
    let indexed = || runs.iter().map(|run| (run.id.clone(), IndexedRun::of(run)));
    let deadlines = indexed().filter_map(|(id, run)| Some((run.due?, id)));
    let active = indexed().filter(|(_, run)| run.is_active);
    let active: Vec<RunId> = active.map(|(id, _)| id).collect();
    MemoryIndexes::build(rows, deadlines, &active)
}

fn check_capacities<R: ReadRows + ?Sized>(
    rows: &R,
    indexes: &MemoryIndexes,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let stopping = stopping_attempts::all(rows)?;
    for session in views::sessions(rows)? {
        let Some(capacity) = session.capacity else {
            continue;
        };
        let id = session.id;
        if room::places_of(indexes, id).attempts > capacity.total {
            violations.push(format!("session {id} has more attempts than its capacity"));
        }
        let own = stopping.iter().filter(|(_, attempt)| attempt.session == id);
        if own.count() != capacity.stopping as usize {
            violations.push(format!(
                "session {id} has a wrong count of stopping attempts"
            ));
        }
    }
    Ok(())
}

fn check_run(run: &Run, violations: &mut Vec<String>) {
    let id = &run.id;
    if run.wake_source().is_none() {
        let status = run.status();
        violations.push(format!("run {id} ({status:?}) has no wake source"));
    }
    let leases = run.leases();
    let fences: BTreeSet<_> = leases.iter().map(|(_, lease)| lease.fence).collect();
    if fences.len() != leases.len() {
        violations.push(format!("run {id} has two leases under one fence"));
    }
    if let Some(drive) = &run.driver.lease
        && run.driver.newest_fence != Some(drive.fence)
    {
        violations.push(format!("run {id} is driven under an older fence"));
    }
    if let Some(cached) = &run.driver.cached
        && (run.driver.lease.is_some() || cached.shown_from > run.journal.next_seq)
    {
        violations.push(format!("run {id} cannot be cached by a worker like this"));
    }
    if matches!(run.mode, Mode::Quarantined { .. }) && run.driver.lease.is_some() {
        violations.push(format!("run {id} is quarantined and has a driver"));
    }
    let is_idle = |step: &Step| {
        step.withdrawn && step.attempts.lease().is_none() && step.attempts.sent().is_none()
    };
    if run.steps().any(|(_, step)| is_idle(step)) {
        violations.push(format!(
            "run {id} keeps a withdrawn step that no worker executes"
        ));
    }
    let has_passed = |step: &Step| step.admitted || step.attempts.lease().is_some();
    if run
        .steps()
        .any(|(_, step)| step.called.is_some() && has_passed(step))
    {
        violations.push(format!("a called step of run {id} has a place or a lease"));
    }
    if !run
        .undos
        .is_sorted_by(|one, next| one.operation < next.operation)
    {
        violations.push(format!("the undos of run {id} are out of order"));
    }
    let running = run.running_undo();
    if running.is_some_and(|undo| undo.limits.is_some() && !undo.is_admitted()) {
        violations.push(format!(
            "an undo of run {id} runs without a place at its limits"
        ));
    }
    check_maps(run, violations);
}

/// Each item that has begun is in progress or has an outcome, unless it was stopped.
fn check_maps(run: &Run, violations: &mut Vec<String>) {
    let id = &run.id;
    if run.items_in_flight() > bounds::ITEMS_IN_FLIGHT_MAX as usize {
        violations.push(format!("run {id} has too many items in progress"));
    }
    for map in &run.maps {
        let (operation, in_flight) = (map.operation, run.items_of(map).count());
        if in_flight > map.spec.in_flight_max as usize {
            violations.push(format!(
                "map {operation} of run {id} has {in_flight} items in progress"
            ));
        }
        let (ended, again) = (map.done + map.failed, map.again.len());
        let may_lack_items = map.early_end().is_some() || run.is_ending();
        if map.begun as usize != ended as usize + in_flight + again && !may_lack_items {
            let begun = map.begun;
            violations.push(format!(
                "map {operation} of run {id} has begun {begun} items, {ended} ended and {in_flight} are in progress"
            ));
        }
    }
}

/// A run with a serial key has a place in its queue from its beginning on. Only the first run of a key
/// gets a worker.
fn check_serial_queues(runs: &[Arc<Run>], violations: &mut Vec<String>) {
    let mut queues: BTreeMap<&SerialKey, BTreeMap<Ticket, &Run>> = BTreeMap::new();
    for run in runs {
        let key = run.order.serial_key.as_ref();
        let has_begun = !matches!(run.resume_state(), ResumeState::Scheduled { .. });
        if run.serial_place.is_some() != (key.is_some() && (has_begun || run.open_input.is_some()))
        {
            violations.push(format!("run {} has a place without need, or none", run.id));
        }
        if let (Some(key), Some(place)) = (key, run.serial_place) {
            queues.entry(key).or_default().insert(place.ticket, run);
        }
    }
    for (key, queue) in queues {
        for (position, run) in queue.values().enumerate() {
            let is_first = position == 0;
            if run.waits_for_turn() == is_first {
                let id = &run.id;
                violations.push(format!("run {id} has the wrong turn with serial key {key}"));
            }
        }
    }
}

/// Each fence belongs to one lease, and each lease to a session. Local steps have no lease without
/// a driver.
fn check_leases<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[Arc<Run>],
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let mut fences = BTreeSet::new();
    for run in runs {
        for (work, lease) in run.leases() {
            if !fences.insert(lease.fence) {
                violations.push(format!("two leases have fence {}", lease.fence));
            }
            if rows.session(lease.session)?.is_none() {
                violations.push(format!("{work:?} is leased to a session that has ended"));
            }
        }
        if matches!(run.mode, Mode::Quarantined { .. }) {
            continue; // such leases end when the run is resumed
        }
        let driver = run.driver.lease.map(|drive| drive.session);
        let is_orphan = |step: &Step| {
            let lease = step.attempts.lease().filter(|_| step.is_local());
            lease.is_some_and(|lease| Some(lease.session) != driver)
        };
        if run.steps().any(|(_, step)| is_orphan(step)) {
            let id = &run.id;
            violations.push(format!("run {id} has a leased local step and no driver"));
        }
    }
    Ok(())
}

/// An attached child ends before its parent, which counts its open ones, and those of them that it does
/// not await any more.
fn check_children(runs: &[Arc<Run>], violations: &mut Vec<String>) {
    let mut counted: BTreeMap<(&RunId, Generation), (u32, u32)> = BTreeMap::new();
    for run in runs {
        if let Some(parent) = run.parent_run.as_ref().filter(|parent| !parent.detached) {
            let key = (&parent.run, parent.generation);
            let (open, withdrawn) = counted.entry(key).or_default();
            *open += 1;
            *withdrawn += u32::from(parent.withdrawn.is_some());
        }
    }
    for run in runs {
        let (id, stored) = (&run.id, (run.children.open, run.children.withdrawn));
        let open = counted.remove(&(id, run.generation)).unwrap_or_default();
        if stored != open {
            violations.push(format!(
                "run {id} counts {stored:?} open and withdrawn children, there are {open:?}"
            ));
        }
    }
    for (parent, _) in counted.keys() {
        violations.push(format!("a child of {parent} is open, but {parent} is not"));
    }
}

/// The journal has the input and the output of each step that may be undone, also after a fold.
fn check_undos<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[Arc<Run>],
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    for run in runs {
        for undo in &run.undos {
            for seq in [Some(undo.input_seq), undo.output_seq]
                .into_iter()
                .flatten()
            {
                if rows.journal_row(&run.id, run.generation, seq)?.is_none() {
                    let (id, step) = (&run.id, undo.operation);
                    violations.push(format!(
                        "run {id} lacks row {seq}, with which step {step} is undone"
                    ));
                }
            }
        }
    }
    Ok(())
}

/// Runs count their buffered signals, and no signal is buffered while a wait expects it.
fn check_signals<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[Arc<Run>],
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let mut buffered: BTreeMap<RunId, (u32, u64, BTreeSet<Name>)> = BTreeMap::new();
    let first = Key::Signal(RunId::from_stored(""), Name::from_stored(""), (0, 0));
    let signals = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&signals, &mut |key, row| {
        let (Key::Signal(run, name, _), Row::Signal(signal)) = (key, row) else {
            return false;
        };
        let (count, bytes, names) = buffered.entry(run).or_default();
        *count += 1;
        *bytes += signal.payload.len() as u64;
        names.insert(name);
        true
    })?;
    for run in runs {
        let (count, bytes, names) = buffered.remove(&run.id).unwrap_or_default();
        let counted = (run.signals.buffered, run.signals.buffered_bytes);
        if counted != (count, bytes) {
            let id = &run.id;
            violations.push(format!(
                "run {id} counts {counted:?} buffered signals, there are {count}"
            ));
        }
        let is_expected = run.open.values().any(
            |open| matches!(&open.kind, OpenKind::Wait { signal, .. } if names.contains(signal)),
        );
        if is_expected {
            let id = &run.id;
            violations.push(format!("run {id} waits for a signal that is buffered"));
        }
    }
    for run in buffered.keys() {
        violations.push(format!("signals are buffered for {run}, which is not open"));
    }
    Ok(())
}

/// Each run has exactly one row in each index.
fn check_run_indexes<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[Arc<Run>],
    oldest: FeatureLevel,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let mut expected = dead_letters::index_keys(rows)?;
    for run in runs {
        expected.extend(index_keys(AnyRun::Live(run.clone()).summary()));
        expected.extend(index_rows::retrying_key(run));
    }
    let mut found = BTreeSet::new();
    let (name, version) = (Name::from_stored(""), Version(0));
    let (newest, id) = (NewestFirst::from_number(0), RunId::from_stored(""));
    let smallest = Attribute::Flag(false);
    for first in [
        Key::ByAttribute(name.clone(), smallest, newest, id.clone()),
        Key::ByClass(StatusClass::Live, newest, id.clone()),
        Key::ByWorkflow(name.clone(), version, newest, id.clone()),
        Key::ByTime(newest, id.clone()),
        Key::LossExpiry(Timestamp(0), id.clone()),
        Key::ByParent(id.clone(), newest, id.clone()),
        Key::ByEnd(RetentionClass::Completed, Timestamp(0), id.clone()),
        Key::ByWorkflowEnd(RetentionClass::Completed, name, Timestamp(0), id),
    ] {
        let index = KeyRange::starting_at(first, PrefixDepth::Kind);
        rows.scan(&index, &mut |key, _| found.insert(key))?;
    }
    let first = Key::Finished(RunId::from_stored(""));
    let finished = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&finished, &mut |_, row| {
        let Row::Finished(run) = row else {
            return false;
        };
        let moved = found.get(&index_rows::workflow_end_key(&run)).cloned();
        expected.insert(moved.unwrap_or_else(|| index_rows::end_key(&run)));
        if !run.forgotten {
            expected.extend(index_keys(AnyRun::Final(run).summary()));
        }
        true
    })?;
    // The digest of a deleted run is only in the index from which it expires.
    let mut digests = BTreeSet::new();
    let deleted = KeyRange::starting_at(Key::Deleted(RunId::from_stored("")), PrefixDepth::Kind);
    rows.scan(&deleted, &mut |key, _| digests.insert(key))?;
    found.retain(|key| match key {
        Key::ByWorkflowEnd(RetentionClass::Id, .., id) => {
            !digests.remove(&Key::Deleted(id.clone()))
        }
        _ => true,
    });
    expected.extend(digests);
    if oldest < levels::LAST_VERSION_INDEXED {
        excuse_outdated_versions(&mut found, &expected);
    }
    compare("the indexes of runs", &found, &expected, violations);
    Ok(())
}

/// Release 0.4.0 could leave an ended entity in the index of its previous version, even after its deletion.
fn excuse_outdated_versions(found: &mut BTreeSet<Key>, expected: &BTreeSet<Key>) {
    let run_of = |key: &Key| match key {
        Key::ByWorkflow(workflow, _, started, id) => Some((workflow.clone(), *started, id.clone())),
        _ => None,
    };
    let outdated: BTreeSet<_> = found.difference(expected).filter_map(run_of).collect();
    let is_excused = |key: &Key| run_of(key).is_some_and(|run| outdated.contains(&run));
    found.retain(|key| !is_excused(key));
    found.extend(expected.iter().filter(|key| is_excused(key)).cloned());
}

fn index_keys(run: Summary) -> Vec<Key> {
    let (id, started) = (run.id, NewestFirst::from_time(run.started));
    let class = StatusClass::from(run.status);
    let mut keys = vec![
        Key::ByClass(class, started, id.clone()),
        Key::ByWorkflow(run.workflow, run.version, started, id.clone()),
        Key::ByTime(started, id.clone()),
    ];
    let attributes = run.attributes.into_iter();
    keys.extend(attributes.map(|(name, value)| Key::ByAttribute(name, value, started, id.clone())));
    let parent = run.parent;
    keys.extend(parent.map(|parent| Key::ByParent(parent.run, started, id)));
    keys
}

fn compare(
    what: &str,
    found: &BTreeSet<Key>,
    expected: &BTreeSet<Key>,
    violations: &mut Vec<String>,
) {
    if found != expected {
        let difference: Vec<_> = found.symmetric_difference(expected).collect();
        violations.push(format!("{what} have wrong or missing rows: {difference:?}"));
    }
}

/// Each open question has one index row, and its token leads to its wait.
fn check_questions<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[Arc<Run>],
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let mut expected = BTreeSet::new();
    for run in runs {
        for (operation, since) in run.questions() {
            expected.insert(Key::OpenQuestion(since, run.id.clone(), operation));
        }
        for (operation, open) in &run.open {
            let OpenKind::Wait {
                token: Some(token), ..
            } = &open.kind
            else {
                continue;
            };
            let leads_here = |question: &Arc<Question>| {
                let wait = (&question.run, question.generation, question.operation);
                wait == (&run.id, run.generation, *operation) && question.answer.is_none()
            };
            if !rows.question(*token)?.as_ref().is_some_and(leads_here) {
                let id = &run.id;
                violations.push(format!("the token of wait {operation} of {id} is lost"));
            }
        }
    }
    let mut found = BTreeSet::new();
    let first = Key::OpenQuestion(Timestamp(0), RunId::from_stored(""), OperationNo(0));
    let questions = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&questions, &mut |key, _| found.insert(key))?;
    compare("the open questions", &found, &expected, violations);
    Ok(())
}

/// Workflow versions count their open runs by status.
fn check_counters<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[Arc<Run>],
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let mut counted: BTreeMap<(Name, Version), BTreeMap<Status, u64>> = BTreeMap::new();
    for run in runs {
        let by_status = counted
            .entry((run.workflow.clone(), run.version))
            .or_default();
        *by_status.entry(run.status()).or_default() += 1;
    }
    let first = Key::Version(Name::from_stored(""), Version(0));
    let versions = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&versions, &mut |_, row| {
        let Row::Version(row) = row else { return false };
        let open = counted.remove(&(row.name.clone(), row.version));
        let open = open.unwrap_or_default();
        if open != row.open {
            let (name, version, counted) = (&row.name, row.version, &row.open);
            violations.push(format!(
                "{name}@v{version} counts {counted:?}, there are {open:?}"
            ));
        }
        true
    })
}

/// Limits count the steps that hold a place or wait for one, and store since when the first one
/// waits.
fn check_limits<R: ReadRows + ?Sized>(
    rows: &R,
    runs: &[Arc<Run>],
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let mut counted: BTreeMap<LimitName, (u32, u64, Option<Timestamp>)> = BTreeMap::new();
    for run in runs {
        for (_, step) in run.steps().filter(|(_, step)| step.admitted) {
            for limit in &step.limits {
                counted.entry(limit.clone()).or_default().0 += 1;
            }
        }
        let undos = run.undos.iter().filter(|undo| undo.is_admitted());
        for limit in undos.flat_map(PendingUndo::limit_names) {
            counted.entry(limit.clone()).or_default().0 += 1;
        }
        for (limit, _, since) in run.limit_waits() {
            let (_, waiting, oldest) = counted.entry(limit.clone()).or_default();
            *waiting += 1;
            *oldest = [*oldest, Some(since)].into_iter().flatten().min();
        }
    }
    for (fence, attempt) in stopping_attempts::all(rows)? {
        if rows.session(attempt.session)?.is_none() {
            violations.push(format!(
                "attempt {fence} keeps places, but its session has ended"
            ));
        }
        for limit in attempt.limits {
            counted.entry(limit).or_default().0 += 1;
        }
    }
    let sessions = views::sessions(rows)?;
    let mut declarations = declarations::strictest(sessions.iter().map(AsRef::as_ref));
    for view in views::limits(rows)? {
        let declared = declarations
            .remove(&view.name)
            .map(|declared| declared.spec);
        if view.limit.declared_by.is_some() && declared.is_some() && declared != view.limit.spec {
            let name = &view.name;
            violations.push(format!(
                "limit {name} lacks the numbers that workers declare: {declared:?}"
            ));
        }
        let expected = counted.remove(&view.name).unwrap_or_default();
        let found = (view.limit.held, view.waiting, view.oldest);
        if found != expected {
            let name = &view.name;
            violations.push(format!(
                "limit {name} stores {found:?} (held, waiting, oldest), the runs say {expected:?}"
            ));
        }
    }
    for (name, expected) in counted {
        violations.push(format!(
            "limit {name} has no row, the runs say {expected:?}"
        ));
    }
    Ok(())
}

/// Only runs that exist remember calls, because a start of a new run looks for none. The numbers of these
/// calls have no gaps.
fn check_calls<R: ReadRows + ?Sized>(rows: &R, violations: &mut Vec<String>) -> Result<(), Fault> {
    let (mut runs, smallest) = (BTreeSet::new(), RunId::from_stored(""));
    let first = Key::Call(
        smallest.clone(),
        RequestId::from_stored(""),
        CallKind::Start,
    );
    let range = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&range, &mut |key, _| {
        let Key::Call(run, ..) = key else {
            return false;
        };
        runs.insert(run);
        true
    })?;
    let mut found: BTreeMap<RunId, Vec<u32>> = BTreeMap::new();
    let range = KeyRange::starting_at(Key::NumberedCall(smallest.clone(), 0), PrefixDepth::Kind);
    rows.scan(&range, &mut |key, _| {
        let Key::NumberedCall(run, number) = key else {
            return false;
        };
        found.entry(run).or_default().push(number);
        true
    })?;
    let mut expected: BTreeMap<RunId, Vec<u32>> = BTreeMap::new();
    let range = KeyRange::starting_at(Key::CallNumbers(smallest), PrefixDepth::Kind);
    rows.scan(&range, &mut |key, row| {
        let (Key::CallNumbers(run), Row::CallNumbers(numbers)) = (key, row) else {
            return false;
        };
        expected.insert(run, (numbers.oldest..numbers.next).collect());
        true
    })?;
    if found != expected {
        violations.push(format!(
            "calls of runs have the numbers {found:?} instead of {expected:?}"
        ));
    }
    runs.extend(expected.into_keys());
    for run in runs {
        if views::run(rows, &run)?.is_none() {
            violations.push(format!(
                "calls are remembered for {run}, which does not exist"
            ));
        }
    }
    Ok(())
}

/// Calls that changed the cluster are stored under their day, and counted as long as they may be
/// remembered.
fn check_cluster_calls<R: ReadRows + ?Sized>(
    rows: &R,
    violations: &mut Vec<String>,
) -> Result<(), Fault> {
    let smallest = ClusterPart::Limit(LimitName::from_stored(""));
    let mut calls: BTreeMap<(Day, ClusterPart), u32> = BTreeMap::new();
    let request = RequestId::from_stored("");
    let first = Key::ClusterCall(Day(0), smallest.clone(), request, CallKind::Start);
    let range = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&range, &mut |key, row| {
        let (Key::ClusterCall(day, part, ..), Row::ClusterCall(call)) = (key, row) else {
            return false;
        };
        if Day::of(call.at) != day {
            violations.push(format!("a call about {part} is stored under another day"));
        }
        *calls.entry((day, part)).or_default() += 1;
        true
    })?;
    let mut counts = BTreeMap::new();
    let first = Key::ClusterCallCount(Day(0), smallest);
    let range = KeyRange::starting_at(first, PrefixDepth::Kind);
    rows.scan(&range, &mut |key, row| {
        let (Key::ClusterCallCount(day, part), Row::Count(count)) = (key, row) else {
            return false;
        };
        counts.insert((day, part), count);
        true
    })?;
    let oldest = Day::of(rows.partition()?.unwrap_or_default().clock).previous();
    calls.retain(|(day, _), _| *day >= oldest);
    counts.retain(|(day, _), _| *day >= oldest);
    if counts != calls {
        violations.push(format!(
            "the calls about the cluster are counted as {counts:?}, there are {calls:?}"
        ));
    }
    Ok(())
}
