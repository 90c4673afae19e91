//! The operator, who does only what the product advises: resume, move, retry and restart.

use std::collections::BTreeMap;

use anyhow::{Result, anyhow};
use holdfast::{
    Choice, ClientError, RestartFrom, Status,
    wire::{self as v1, EffectState, attribute, intent, outcome},
};

use crate::{
    case::{Flag, Kind, Label, Op},
    evidence::{Announcement, SeenRun},
    interpreter::{GO, STAND, label_in},
    play::Play,
};

/// How often a run or a dead letter is tried again after the fix.
const TRIES_MAX: u32 = 3;

/// An operation in a journal.
struct Recorded<'a> {
    op: &'a Op,
    /// The name under which a preview lists it.
    name: String,
    is_done: bool,
}

impl<'a> Play<'a> {
    /// Looks at all runs, and acts on each that needs it. Returns whether there was anything to do.
    pub async fn operate(&mut self) -> Result<bool> {
        self.observe().await?;
        let mut runs = self.evidence.runs.clone();
        // What is terminated or held comes first, because other runs may wait for it.
        runs.sort_by_key(|run| run.status != Status::Terminated);
        for run in &runs {
            if self.unblock(run).await? {
                return Ok(true);
            }
        }
        let mut has_acted = false;
        for run in &runs {
            has_acted |= self.try_again(run).await?;
            self.rest().await?;
        }
        self.evidence.has_person_acted |= has_acted;
        Ok(has_acted)
    }

    async fn unblock(&mut self, seen: &SeenRun) -> Result<bool> {
        let run = self.run(&seen.id);
        let has_bug = seen.status == Status::Quarantined
            || ["its function has panicked", "its function has failed"]
                .iter()
                .any(|words| seen.description.reason.contains(words));
        if has_bug && seen.label.is_none() {
            // A refusal says that it is ending, or that its steps still run.
            _ = self.theatre.stage.move_run(&seen.id, self.version);
        }
        match seen.status {
            Status::Quarantined => _ = run.resume().await?,
            Status::Paused => self.decide(seen).await?,
            Status::Terminated if seen.label.is_none() => _ = run.restart().await?,
            _ if seen
                .description
                .open
                .iter()
                .any(|open| open.state == "wait") =>
            {
                run.signal(GO, true).await?;
                return Ok(true);
            }
            _ => return Ok(false),
        }
        self.trace(|| format!("operator: continues {}", seen.id));
        self.evidence.has_person_acted = true;
        Ok(true)
    }

    /// Compares the inputs of two tries, or looks at the statement of the bank for a step whose outcome is unknown.
    async fn decide(&mut self, seen: &SeenRun) -> Result<()> {
        let run = self.run(&seen.id);
        if let Some(call) = &seen.description.unmatched {
            let is_same = |leftover: &&v1::Leftover| {
                label_in(&leftover.input).is_some_and(|label| Some(label) == label_in(&call.input))
            };
            let same = seen.description.leftovers.iter().find(is_same);
            let choice = same.map_or(Choice::New, |leftover| Choice::SameAs(leftover.number));
            self.trace(|| format!("operator: {choice:?} for {call:?}"));
            let child = seen.label.and_then(|label| self.case.op(label));
            if let Some(child) = child.filter(|child| choice == Choice::New && folds(child)) {
                self.announce(child, Announcement::FoldedChild);
            }
            run.resume_with(choice, "").await?;
            return Ok(());
        }
        let ledger = self.theatre.bank.ledger();
        let recorded = self.read_journal(&seen.id).await?;
        let open = seen.description.open.iter();
        for held in open.filter(|open| open.state == "held") {
            let op = recorded.get(&held.entry).map(|recorded| recorded.op);
            if let Some(op) = op.filter(|op| op.has(Flag::AtMostOnce) && ledger.stands(op.label)) {
                run.complete_step(&format!("#{}", held.entry), &op.label)
                    .await?;
                return Ok(());
            }
        }
        run.resume().await?;
        Ok(())
    }

    async fn try_again(&mut self, seen: &SeenRun) -> Result<bool> {
        let mut ids = Vec::new();
        for letter in seen.letters.iter().filter(|letter| !letter.is_automatic) {
            if self.has_try_left(&letter.id, &letter.code) {
                ids.push(&letter.id);
            }
        }
        if !ids.is_empty() {
            self.trace(|| format!("operator: retries {ids:?}"));
            self.run(&seen.id).retry_dead_letters(&ids).await?;
            return Ok(true);
        }
        let op = seen.label.and_then(|label| self.case.op(label));
        let failure = seen.description.failure.clone().unwrap_or_default();
        let has_failed = seen.status.is_final() && seen.status != Status::Completed;
        match op.filter(|op| op.op != Kind::Child && has_failed) {
            Some(op) if self.has_try_left(&seen.id, &failure.code) => {
                self.restart(seen, op, &failure.code).await
            }
            Some(_) | None => Ok(false),
        }
    }

    /// A decision of the program is tried only once more.
    fn has_try_left(&mut self, id: &str, code: &str) -> bool {
        let tries = self.tries.entry(id.to_owned()).or_default();
        *tries += 1;
        *tries <= if code == "DECIDED" { 1 } else { TRIES_MAX }
    }

    async fn restart(&mut self, seen: &SeenRun, root: &Op, code: &str) -> Result<bool> {
        let run = self.run(&seen.id);
        match run.preview_restart(RestartFrom::Failure).await {
            Ok(preview) => {
                self.note_preview(seen, &preview).await?;
                run.restart_from_failure().await?;
            }
            Err(refusal) if code != "DECIDED" && refusal.to_string().contains("the beginning") => {
                run.preview_restart(RestartFrom::Beginning).await?;
                for op in outermost(root.script()) {
                    self.announce(op, Announcement::FromBeginning);
                }
                run.restart().await?;
            }
            Err(refusal) if let Some(mut entry) = advised_entry(&refusal) => {
                while let Err(refusal) = run
                    .preview_restart(RestartFrom::Step(&format!("#{entry}")))
                    .await
                {
                    let earlier = advised_entry(&refusal).filter(|earlier| *earlier < entry);
                    entry = earlier.ok_or(refusal)?;
                }
                for recorded in self
                    .read_journal(&seen.id)
                    .await?
                    .split_off(&entry)
                    .values()
                {
                    self.announce(recorded.op, Announcement::FromBeginning);
                }
                run.restart_from(&format!("#{entry}")).await?;
            }
            Err(refusal @ ClientError::Refused { .. }) => {
                self.trace(|| format!("operator: cannot restart {}: {refusal}", seen.id));
                return Ok(false);
            }
            Err(error) => return Err(error.into()),
        }
        self.trace(|| format!("operator: restarts {}", seen.id));
        self.evidence.restarted.insert(root.label);
        Ok(true)
    }

    /// Notes which effects may happen again according to the preview.
    async fn note_preview(&mut self, seen: &SeenRun, preview: &v1::RestartPreview) -> Result<()> {
        self.trace(|| format!("operator: reads {:?}", preview.repeated));
        for (entry, recorded) in self.read_journal(&seen.id).await? {
            let is_listed = |state| {
                let mut repeated = preview.repeated.iter();
                repeated.any(|effect| {
                    effect.name == recorded.name && effect.state() == state && effect.entry <= entry
                })
            };
            let op = recorded.op;
            if recorded.is_done && is_listed(EffectState::Done) {
                self.announce(op, Announcement::DroppedWork);
            } else if seen.status == Status::Terminated
                && op.has(Flag::Undo)
                && is_listed(EffectState::Undone)
            {
                let announced = (op.label, Announcement::InterruptedUndo);
                self.evidence.announced.push(announced);
            } else {
                self.note_exceptions(op);
            }
        }
        Ok(())
    }

    /// Notes the parts of an operation that a restart cannot recognize.
    fn note_exceptions(&mut self, op: &Op) {
        let path = self.case.path_to(op.label);
        let map = path
            .iter()
            .rev()
            .nth(1)
            .filter(|above| above.op == Kind::Map);
        let has_other_input = op.has(Flag::Stamp) || map.is_some_and(|map| map.has(Flag::Stamp));
        if has_other_input && !op.has(Flag::KeyName) {
            return self.announce(op, Announcement::OtherInput);
        }
        if folds(op) {
            return self.announce(op, Announcement::FoldedChild);
        }
        for inner in op.scripts.iter().flatten() {
            self.note_exceptions(inner);
        }
    }

    /// A key name protects all that is inside of its operation.
    fn announce(&mut self, op: &Op, why: Announcement) {
        if !op.has(Flag::KeyName) {
            let labels = op.all().into_iter().map(|inner| (inner.label, why));
            self.evidence.announced.extend(labels);
        }
    }

    /// The steps, items, requests and children of a run, by their entries.
    async fn read_journal(&self, id: &str) -> Result<BTreeMap<u32, Recorded<'a>>> {
        let (mut recorded, mut note) = (BTreeMap::new(), None);
        for row in self.run(id).journal(true).await? {
            for intent in row.intents {
                if let Some(intent::Kind::SetAttribute(set)) = &intent.kind
                    && let Some(attribute::Value::Number(label)) = set.value
                {
                    note = Label::try_from(label).ok();
                }
                recorded.extend(self.read_intent(intent, note)?);
            }
            let items = row.items.into_iter().flat_map(|items| items.outcomes);
            for outcome in row.outcomes.into_iter().chain(items) {
                if let Some(recorded) = recorded.get_mut(&outcome.entry) {
                    recorded.is_done = matches!(outcome.kind, Some(outcome::Kind::Done(_)));
                }
            }
        }
        Ok(recorded)
    }

    /// `note` is the label of the last inline step so far.
    fn read_intent(
        &self,
        intent: v1::Intent,
        note: Option<Label>,
    ) -> Result<Vec<(u32, Recorded<'a>)>> {
        let is_map = matches!(intent.kind, Some(intent::Kind::Map(_)));
        let (name, label) = match intent.kind {
            Some(intent::Kind::Child(child)) => (child.workflow, label_in(&child.input)),
            Some(
                intent::Kind::Step(step)
                | intent::Kind::Map(v1::MapIntent {
                    step: Some(step), ..
                }),
            ) => (
                step.step,
                label_in(&step.input).or(step.key_name.parse().ok()),
            ),
            _ => return Ok(Vec::new()),
        };
        if name == STAND.name() {
            return Ok(Vec::new());
        }
        let label = label.or(note);
        let path = self
            .case
            .path_to(label.ok_or_else(|| anyhow!("{name} has no label"))?);
        let (first, ops) = match path.as_slice() {
            [.., map, _] if is_map => (intent.entry + 1, map.script()),
            [.., op] => (intent.entry, std::slice::from_ref(*op)),
            [] => return Err(anyhow!("{name} is not in the program")),
        };
        let record = |op| Recorded {
            op,
            name: name.clone(),
            is_done: false,
        };
        Ok((first..).zip(ops.iter().map(record)).collect())
    }
}

/// The step from which the refusal of a restart advises to restart.
fn advised_entry(refusal: &ClientError) -> Option<u32> {
    let text = refusal.to_string();
    let (_, rest) = text.split_once("restart from #")?;
    rest.split(' ').next()?.parse().ok()
}

fn folds(op: &Op) -> bool {
    op.script().iter().any(|inner| inner.op == Kind::Fold)
}

/// The payments and the other runs of a script, without what is inside of those runs.
fn outermost(script: &[Op]) -> Vec<&Op> {
    let inside = |op: &'_ Op| op.op != Kind::Pay && !op.is_unit();
    let ops = script.iter().flat_map(|op| {
        if inside(op) {
            op.scripts
                .iter()
                .flat_map(|script| outermost(script))
                .collect()
        } else {
            vec![op]
        }
    });
    ops.collect()
}
