//! Lets functions and handlers fail after their effects, and people try them again.
//!
//! A second try mostly makes the calls of the first again, but in another order, and some with another input.

use std::{collections::BTreeMap, sync::Arc};

use holdfast_scheduler::{
    entry::{
        Certainty, ChangeDeadLetters, ChangeRun, ChildSpec, Choice, ClientCommand, GiveUp,
        LetterAction, OperationKind, RestartPoint, RetryPolicy, RunAction, StepSpec, Work,
    },
    ids::{OperationNo, RequestId, RunId, StepKey},
    reply::{JournalRow, Outcome},
    rows::{Key, Row, TypedRows},
    values::run::Run,
};

use super::{Generator, Violation, accounts, name, payload};

const ROUNDS: u32 = 200;
/// Unlike those of the earlier parts, the digests of this step tell its inputs apart.
pub(in crate::core_simulation) const STEP: &str = "pay";
const CHILD_WORKFLOW: &str = "order";
const CHILD_KEY: &str = "child.order";
const MISTAKE: &str = "HANDLER_BUG";

/// The calls that the tries of a run or of one of its requests have made. The attempts of a child share theirs.
pub(super) type Programs = BTreeMap<(RunId, Option<RequestId>), Vec<StepSpec>>;

impl Generator {
    pub(super) fn add_second_tries(&mut self) -> Result<(), Violation> {
        self.end_earlier_work()?;
        self.entities.steps.clear();
        self.entities.programs = Some(Programs::new());
        self.entities.mistakes_percent = *self.dice.pick(&[5, 40]);
        for _ in 0..ROUNDS {
            self.keep_worker()?;
            match self.dice.weighted(&[3, 48, 18, 2, 2, 2, 10, 10, 5]) {
                0 => self.add_entry()?,
                1 => self.work_on_one_run()?,
                2 => self.relay_with_faults()?,
                3 => self.call()?,
                4 => self.operate()?,
                5 => self.send_from_other_partition()?,
                6 => self.retry_dead_letter()?,
                7 => self.resume_with_choice()?,
                _ => self.restart_failed_run()?,
            }
        }
        if self.dice.chance(20) {
            self.finish_all_runs()?;
        } else if self.dice.chance(50) {
            self.delete_open_runs()?;
        }
        Ok(())
    }

    /// Their leftovers have to go with them.
    fn delete_open_runs(&mut self) -> Result<(), Violation> {
        for run in self.open_runs() {
            self.change_run(RunAction::Terminate, run.id.clone())?;
            self.change_run(RunAction::Delete, run.id.clone())?;
        }
        Ok(())
    }

    /// The runs of the earlier parts would get most of the rounds.
    fn end_earlier_work(&mut self) -> Result<(), Violation> {
        for run in self.open_runs() {
            self.change_run(RunAction::Terminate, run.id.clone())?;
        }
        self.relay_without_faults()?;
        let mut accounts = accounts::IDS.into_iter().map(RunId::from_stored);
        accounts.try_for_each(|account| self.restart(account, RestartPoint::Beginning))
    }

    /// A second try needs many more commands in the right order than `work` alone has.
    fn work_on_one_run(&mut self) -> Result<(), Violation> {
        let open = self.open_runs();
        let has_work = |run: &&Arc<Run>| !run.ready_work().is_empty() || !run.leases().is_empty();
        let busy: Vec<&Arc<Run>> = open.iter().filter(has_work).collect();
        let Some(id) = self.dice.choose(&busy).map(|run| run.id.clone()) else {
            return self.send_from_other_partition();
        };
        for _ in 0..=self.dice.below(3) {
            let ready: Vec<Work> = self.group().indexes().ready.work().keys().collect();
            for work in ready.into_iter().filter(|work| *work.run() == id) {
                self.grant_if_ready(work)?;
            }
            if let Ok(Some(run)) = self.group().rows().run(&id)
                && let Some(advance) = self.advance_of(&run, &open)
            {
                self.apply_client_command(ClientCommand::Advance(advance))?;
            }
        }
        let report = self.report().map(ClientCommand::Report);
        report.map_or(Ok(()), |report| self.apply_client_command(report).map(drop))
    }

    /// Prefers the dead letters whose handlers have left something.
    fn retry_dead_letter(&mut self) -> Result<(), Violation> {
        let first = Key::Request(RunId::from_stored(""), RequestId::from_stored(""));
        let records = self
            .group()
            .rows()
            .iter_from(&first)
            .map_while(|stored| match stored {
                (Key::Request(run, id), Row::Request(record)) => Some((run, id, record)),
                _ => None,
            });
        let letters: Vec<ChangeDeadLetters> = records
            .filter(|(_, _, record)| record.is_dead_letter && record.has_leftovers)
            .map(|(run, id, _)| ChangeDeadLetters {
                run: run.clone(),
                action: LetterAction::Retry,
                ids: vec![id.clone()],
                reason: String::new(),
            })
            .collect();
        match self.dice.choose(&letters).cloned() {
            Some(retry) => self
                .apply_client_command(ClientCommand::ChangeDeadLetters(retry))
                .map(drop),
            None if self.dice.chance(25) => self.change_dead_letter(),
            None => Ok(()),
        }
    }

    /// Some choices name no leftover, or go to a run that has asked nothing.
    fn resume_with_choice(&mut self) -> Result<(), Violation> {
        for run in self
            .open_runs()
            .iter()
            .filter(|run| run.is_paused_or_quarantined())
        {
            let has_choice = self.dice.chance(if run.tries.unmatched.is_some() {
                85
            } else {
                10
            });
            let choice = match self.dice.below_u32(4) {
                0 => Choice::New,
                number => Choice::SameAs(number),
            };
            self.apply_client_command(RunAction::Resume.command(ChangeRun {
                run: run.id.clone(),
                reason: String::new(),
                request: RequestId::from_stored(&format!("resume{}", self.group().next_index())),
                choice: has_choice.then_some(choice),
            }))?;
        }
        Ok(())
    }

    fn restart_failed_run(&mut self) -> Result<(), Violation> {
        let run = self.random_run();
        let from = if self.dice.chance(75) {
            RestartPoint::Failure
        } else {
            RestartPoint::Beginning
        };
        self.restart(run, from)
    }

    /// This uses no dice before the part with second tries, so that seeds keep their earlier parts.
    pub(in crate::core_simulation) fn reads_key(&mut self) -> bool {
        self.entities.programs.is_some() && self.dice.chance(50)
    }

    /// `None` if the run does what it does in the earlier parts.
    pub(super) fn operations_of_try(&mut self, run: &Run) -> Option<Vec<OperationKind>> {
        if self.entities.programs.is_none() || self.dice.chance(10) {
            return None;
        }
        if run.is_between_requests() {
            let first = self.offer_of(run).requests.into_iter().next()?;
            let calls = self.calls_of_try(run, Some(first.id.clone()));
            let handle = OperationKind::Handle(Box::new(first));
            return self.dice.chance(75).then(|| [vec![handle], calls].concat());
        }
        // A function that was paused for a call requests it again.
        let next = (run.id.clone(), run.journal.next_operation);
        if run.tries.is_second
            && let Some(call) = self.entities.steps.get(&next).cloned()
            && self.dice.chance(80)
        {
            return Some(vec![OperationKind::Step(call)]);
        }
        if !run.awaits_nothing() && self.dice.chance(85) {
            return Some(Vec::new());
        }
        let journal = self.journal_of_try(run);
        let request = run
            .entity
            .as_ref()
            .and_then(|_| self.offer_of(run).requests.pop());
        let has_met_mistake = failures(&journal).any(|(_, code)| code == MISTAKE);
        Some(match self.dice.below(20) {
            0..12 if has_met_mistake => vec![failure(MISTAKE)],
            0..4 => vec![failure("NO")],
            4..6 => vec![failure(MISTAKE)],
            6..8 if run.entity.is_none() => vec![OperationKind::Complete(payload("done"))],
            6..8 => return self.end_requests(run).map(|end| vec![end]),
            8..12 if may_have_children(run) => vec![self.child_of_try(run, &journal)],
            _ => self.calls_of_try(run, request.map(|request| request.id)),
        })
    }

    fn calls_of_try(&mut self, run: &Run, request: Option<RequestId>) -> Vec<OperationKind> {
        let subject = (
            run.tries
                .key_owner
                .clone()
                .unwrap_or_else(|| run.id.clone()),
            request,
        );
        let programs = self.entities.programs.get_or_insert_default();
        let mut earlier = programs.get(&subject).cloned().unwrap_or_default();
        let mut calls = Vec::new();
        for _ in 0..=self.dice.below(2) {
            let mut call = if !earlier.is_empty() && self.dice.chance(80) {
                earlier.swap_remove(self.dice.index(earlier.len()))
            } else {
                self.new_call(run)
            };
            if call.key_name.is_none() && self.dice.chance(35) {
                call.input = payload(&self.dice.between(1, 99).to_string());
            }
            calls.push(call);
        }
        let program = self
            .entities
            .programs
            .get_or_insert_default()
            .entry(subject)
            .or_default();
        for call in &calls {
            if !program.contains(call) {
                program.push(call.clone());
            }
        }
        let first = run.journal.next_operation.0 + u32::from(run.is_between_requests());
        let places = (first..).map(|number| (run.id.clone(), OperationNo(number)));
        self.entities.steps.extend(places.zip(calls.clone()));
        calls.into_iter().map(OperationKind::Step).collect()
    }

    fn new_call(&mut self, run: &Run) -> StepSpec {
        if self.dice.chance(40) {
            return self.new_step(run);
        }
        let key_name = self.key_name(25);
        let cents = self.dice.between(1, 9).to_string();
        let input = payload(key_name.as_ref().unwrap_or(&cents));
        let certainties = [
            Certainty::AtLeastOnce,
            Certainty::AtMostOnce,
            Certainty::Reconcile(name("find")),
        ];
        StepSpec {
            key_name,
            certainty: self.dice.pick(&certainties).clone(),
            undo: self.dice.chance(25).then(|| name("refund")),
            retry: RetryPolicy {
                max_attempts: Some(1),
                give_up: GiveUp::Fail,
                ..RetryPolicy::default()
            },
            ..StepSpec::new(name(STEP), input)
        }
    }

    /// The next attempt of the last child if that has failed, or else another child.
    fn child_of_try(&mut self, run: &Run, journal: &[JournalRow]) -> OperationKind {
        let operations = journal.iter().flat_map(|row| &row.operations);
        let mut children = operations
            .filter_map(|operation| Some((operation.number, place_of_child(&operation.key)?)));
        let (position, attempt) = match children.next_back() {
            Some((number, (position, attempt)))
                if failures(journal).any(|(failed, _)| failed == number) =>
            {
                (position, attempt + 1)
            }
            Some((_, (position, _))) => (position + 1, 1),
            None => (0, 1),
        };
        let first = format!("{}~{CHILD_WORKFLOW}+{position}", run.id);
        let id = if attempt == 1 {
            first
        } else {
            format!("{first}+try{attempt}")
        };
        OperationKind::Child(ChildSpec {
            run: RunId::from_stored(&id),
            workflow: name(CHILD_WORKFLOW),
            input: payload(self.dice.pick_text(&["1", "1", "2"])),
            detached: attempt == 1 && self.dice.chance(15),
            parent: None,
            refusal: None,
            timeout: None,
        })
    }

    fn journal_of_try(&self, run: &Run) -> Vec<JournalRow> {
        let first = Key::Journal(run.id.clone(), run.generation, run.first_replayed_row());
        let rows = self
            .group()
            .rows()
            .iter_from(&first)
            .map_while(|stored| match stored {
                (Key::Journal(id, generation, _), Row::Journal(row))
                    if *id == run.id && *generation == run.generation =>
                {
                    Some(JournalRow::clone(row))
                }
                _ => None,
            });
        rows.collect()
    }
}

/// After a fold, the journal does not say which keys the children had.
fn may_have_children(run: &Run) -> bool {
    run.id.as_str().matches('~').count() < 2
        && (run.entity.is_some() || run.first_replayed_row().0 == 0)
}

fn failure(code: &str) -> OperationKind {
    OperationKind::Fail {
        code: code.to_owned(),
        message: "no".to_owned(),
    }
}

fn failures(journal: &[JournalRow]) -> impl Iterator<Item = (OperationNo, &str)> {
    let outcomes = journal.iter().flat_map(|row| &row.outcomes);
    outcomes.filter_map(|(number, outcome)| match outcome {
        Outcome::Failed { code, .. } => Some((*number, code.as_str())),
        _ => None,
    })
}

/// The key that an SDK gives to the child with this ID. `None` for the children of the earlier parts.
pub(in crate::core_simulation) fn key_of_child(id: &RunId) -> Option<StepKey> {
    let (_, place) = id.as_str().rsplit_once(&format!("~{CHILD_WORKFLOW}+"))?;
    let (name, occurrence) = match place.split_once("+try") {
        Some((position, attempt)) => (
            format!("{CHILD_KEY}#{position}"),
            attempt.parse::<u32>().ok()? - 2,
        ),
        None => (CHILD_KEY.to_owned(), place.parse().ok()?),
    };
    Some(StepKey {
        scope: "0".into(),
        name: name.as_str().into(),
        occurrence,
    })
}

/// The position and the attempt of the child with this key.
fn place_of_child(key: &StepKey) -> Option<(u32, u32)> {
    match key.name.strip_prefix(CHILD_KEY)?.strip_prefix('#') {
        Some(position) => Some((position.parse().ok()?, key.occurrence + 2)),
        None => Some((key.occurrence, 1)),
    }
}
