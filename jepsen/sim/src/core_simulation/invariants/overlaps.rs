//! The invariant of starts that overlap: each event belongs to one run, whose input follows from the replies alone.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use holdfast_scheduler::{
    entry::{ClientCommand, Command, LeaderCommand, Start, StartOverlap},
    ids::{Digest, Name, PayloadId, RunId, SerialKey},
    large_payload,
    reply::{Rejected, Reply, Status},
    rows::{Key, ReadRows, Row},
    values::run::Run,
    views::AnyRun,
};

use super::{
    super::{
        coverage::Milestone,
        violation::{Violation, require},
    },
    InvariantChecker, Observation,
};

#[derive(Debug, Default)]
pub(super) struct ObservedOverlaps {
    /// The acknowledged events by their IDs.
    events: BTreeMap<RunId, Event>,
    /// The runs that events have created.
    runs: BTreeMap<RunId, EventRun>,
}

#[derive(Debug)]
struct Event {
    run: RunId,
    digest: Digest,
}

#[derive(Debug)]
struct EventRun {
    workflow: Name,
    key: Option<SerialKey>,
    rule: StartOverlap,
    /// The inputs of its events, except for those that were skipped.
    inputs: Vec<Bytes>,
    /// What it has to have, once it has begun or ended.
    final_input: Option<Bytes>,
    stored_input: Bytes,
}

impl EventRun {
    fn is_like(&self, start: &Start) -> bool {
        self.workflow == start.workflow
            && self.key == start.order.serial_key
            && start.order.overlap == Some(self.rule)
    }

    fn close(&mut self) -> &Bytes {
        self.final_input.get_or_insert_with(|| match self.rule {
            StartOverlap::Collect { .. } => stored_list(&self.inputs),
            _ => self.inputs.last().cloned().unwrap_or_default(),
        })
    }
}

/// What the row of an input contains for this list.
pub(super) fn stored_list(items: &[Bytes]) -> Bytes {
    let list = Bytes::from([b"[", &items.join(&b',')[..], b"]"].concat());
    large_payload::stored_form(&list)
}

impl InvariantChecker {
    /// Needs the open runs from before the entry.
    pub(super) fn check_overlaps(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        let commands = entry.commands().iter().zip(&entry.applied.replies);
        for (number, (command, reply)) in commands.enumerate() {
            if let Some(ClientCommand::Start(start)) = command.of_client() {
                if self.overlaps.events.contains_key(&start.run) {
                    self.check_repeated_event(start, reply)?;
                } else if let Some(rule) = start.order.overlap {
                    if number == 0 {
                        self.check_choice_of_run(start, rule, reply, entry)?;
                    }
                    self.observe_event(start, rule, reply)?;
                }
            }
            if let (Command::Leader(LeaderCommand::GrantLease(grant)), Reply::Done) =
                (command, reply)
            {
                self.begin_run_of_events(grant.work.run(), entry)?;
            }
        }
        self.check_final_inputs(entry)
    }

    fn check_repeated_event(&mut self, start: &Start, reply: &Reply) -> Result<(), Violation> {
        let first = &self.overlaps.events[&start.run];
        let is_same = first.digest == start.digest;
        // A child run of another workflow may have got the ID of a run without a rule.
        let is_replaced = self
            .runs
            .get(&first.run)
            .is_some_and(|run| run.workflow != start.workflow);
        let is_right = match reply {
            Reply::Started { created, .. } => is_same && !created && first.run == start.run,
            Reply::Merged { run, .. } => is_same && first.run == *run,
            Reply::Rejected(Rejected::IdConflict(_)) => !is_same || is_replaced,
            other => *other == Reply::Quarantined,
        };
        require!(
            is_right,
            "overlaps",
            "run {} has taken event {}, but a repeat with input {} got {reply:?}",
            first.run,
            start.run,
            start.digest
        );
        self.reached.push(Milestone::EventRepeated);
        Ok(())
    }

    /// The last run of the workflow in the queue of the key before the entry, unless it is ending.
    fn last_run_before(&self, start: &Start) -> Option<&Arc<Run>> {
        let queued = self.open_runs.values().filter(|run| {
            run.workflow == start.workflow && run.order.serial_key == start.order.serial_key
        });
        let places = queued.filter_map(|run| Some((run.serial_place?.ticket, run)));
        let (_, last) = places.max_by_key(|(ticket, _)| *ticket)?;
        (!last.is_ending()).then_some(last)
    }

    /// Only the last run takes an event, so events keep their order. It has to, unless it has begun or has a list.
    fn check_choice_of_run(
        &mut self,
        start: &Start,
        rule: StartOverlap,
        reply: &Reply,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        let (event, last) = (&start.run, self.last_run_before(start));
        if let Reply::Merged { run, .. } = reply {
            require!(
                last.is_some_and(|last| last.id == *run),
                "overlaps",
                "run {run} has taken event {event}, but is not the last open run of its workflow and key"
            );
        }
        let (Reply::Started { created: true, .. }, Some(last)) = (reply, last) else {
            return Ok(());
        };
        let alike = self
            .overlaps
            .runs
            .get(&last.id)
            .filter(|run| run.is_like(start));
        let must_take = match rule {
            StartOverlap::Skip => true,
            StartOverlap::Collect { .. } => false,
            StartOverlap::Latest | StartOverlap::Cancel | StartOverlap::Debounce { .. } => {
                alike.is_some_and(|run| run.final_input.is_none())
                    && last.status() != Status::Quarantined
            }
        };
        require!(
            !must_take,
            "overlaps",
            "event {event} has created a run, but {} had to take it",
            last.id
        );
        if rule == StartOverlap::Cancel && alike.is_some() {
            let continues =
                matches!(entry.run(&last.id), Some(AnyRun::Live(run)) if !run.is_ending());
            require!(
                !continues,
                "overlaps",
                "event {event} has not cancelled run {}",
                last.id
            );
            self.reached.push(Milestone::CancelledByEvent);
        }
        Ok(())
    }

    fn observe_event(
        &mut self,
        start: &Start,
        rule: StartOverlap,
        reply: &Reply,
    ) -> Result<(), Violation> {
        let run = match reply {
            Reply::Started { created: true, .. } => {
                let run = EventRun {
                    workflow: start.workflow.clone(),
                    key: start.order.serial_key.clone(),
                    rule,
                    inputs: vec![start.input.clone()],
                    final_input: None,
                    stored_input: Bytes::new(),
                };
                self.overlaps.runs.insert(start.run.clone(), run);
                start.run.clone()
            }
            Reply::Merged { run, .. } => {
                self.add_input(start, rule, run)?;
                run.clone()
            }
            _ => return Ok(()),
        };
        let digest = start.digest;
        self.overlaps
            .events
            .insert(start.run.clone(), Event { run, digest });
        Ok(())
    }

    fn add_input(
        &mut self,
        start: &Start,
        rule: StartOverlap,
        id: &RunId,
    ) -> Result<(), Violation> {
        if rule == StartOverlap::Skip {
            self.reached.push(Milestone::EventSkipped);
            return Ok(());
        }
        let event = &start.run;
        let Some(run) = self
            .overlaps
            .runs
            .get_mut(id)
            .filter(|run| run.is_like(start))
        else {
            let description =
                format!("run {id} has taken event {event} of another workflow, key or rule");
            return Err(Violation::new("overlaps", description));
        };
        require!(
            run.final_input.is_none(),
            "overlaps",
            "run {id} has taken event {event} after it had begun or ended"
        );
        run.inputs.push(start.input.clone());
        if let StartOverlap::Collect { max_items, .. } = rule {
            require!(
                run.inputs.len() <= max_items as usize,
                "overlaps",
                "run {id} has more than {max_items} items"
            );
        }
        Ok(())
    }

    fn begin_run_of_events(
        &mut self,
        id: &RunId,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        let Some(run) = self
            .overlaps
            .runs
            .get_mut(id)
            .filter(|run| run.final_input.is_none())
        else {
            return Ok(());
        };
        if run.inputs.len() > 1 {
            self.reached.push(match run.rule {
                StartOverlap::Collect { .. } => Milestone::ListBegan,
                StartOverlap::Debounce { .. } => Milestone::DebouncedBegan,
                _ => Milestone::ReplacedBegan,
            });
        }
        // A later command of the entry may have ended the run, and deleted its data.
        if let Some(large) = PayloadId::parse(run.close())
            && !entry.deletes_details_of(id)
        {
            let is_stored = |number| {
                matches!(
                    entry.rows.get(&Key::Part(id.clone(), large, number)),
                    Ok(Some(_))
                )
            };
            require!(
                (0..large.parts()).all(is_stored),
                "overlaps",
                "run {id} began without all parts of its input"
            );
            self.reached.push(Milestone::LargeEventInput);
        }
        Ok(())
    }

    /// From its first lease or its end on, a run has the input of its events, also after a restart.
    fn check_final_inputs(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        let ObservedOverlaps { events, runs } = &mut self.overlaps;
        if events.is_empty() {
            return Ok(());
        }
        // A deletion in several commands begins with the IDs of the events.
        events.retain(|id, _| !entry.deletes_by_hand(id));
        for write in entry.writes {
            let (Key::Input(id, _) | Key::Finished(id)) = &write.key else {
                continue;
            };
            if entry.deletes_run_id(write) {
                runs.remove(id);
                events.retain(|_, event| event.run != *id);
            }
            match (runs.get_mut(id), &write.after) {
                (Some(run), Some(Row::Bytes(input))) => run.stored_input = input.clone(),
                (Some(run), Some(Row::Finished(_))) => {
                    run.close();
                }
                _ => {}
            }
        }
        for (id, run) in runs {
            if let Some(expected) = &run.final_input {
                let stored = &run.stored_input;
                require!(
                    stored == expected,
                    "overlaps",
                    "run {id} has the input {stored:?} instead of {expected:?}"
                );
            }
        }
        Ok(())
    }

    /// A new run with the rule cancel is a cause for the end of those with the same workflow, key and rule.
    pub(super) fn allow_cancel_by(&mut self, start: &Start) {
        for (id, earlier) in &self.overlaps.runs {
            if earlier.rule == StartOverlap::Cancel
                && earlier.is_like(start)
                && let Some(run) = self.runs.get_mut(id)
            {
                run.requested_ends.push(Status::Cancelled);
            }
        }
    }
}
