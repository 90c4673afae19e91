//! The invariant of notices: each time a run gets into trouble, the workflow that the settings name gets one notice.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use holdfast_scheduler::{
    entry::{ClientCommand, RunAction},
    ids::{Name, RunId},
    reply::{Reply, Status},
    rows::{Key, Row},
    values::run::{FinishedRun, Mode, Run},
    views::AnyRun,
};
use serde::Deserialize;

use super::{
    super::{
        coverage::Milestone,
        recording_rows::Write,
        violation::{Violation, require},
    },
    InvariantChecker, Observation, ObservedRun,
    leases::run_in,
    overlaps::stored_list,
};

const SETTING: &str = "trouble.workflow";

#[derive(Debug, Default)]
pub(super) struct ObservedTrouble {
    settings: BTreeMap<String, String>,
    /// The runs that were started for notices, and their descendants.
    handlers: BTreeSet<RunId>,
    /// The runs that were started for notices, until they begin or end.
    lists: BTreeMap<RunId, List>,
}

#[derive(Debug)]
struct List {
    handler: Name,
    notices: Vec<(Notice, Bytes)>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
struct Notice {
    run_id: String,
    generation: u32,
    workflow: String,
    status: String,
}

impl Notice {
    /// The trouble that begins with this write.
    fn after(write: &Write) -> Option<Self> {
        let (id, generation, workflow, status) = match (&write.before, write.after.as_ref()?) {
            (before, Row::Run(run)) => {
                let earlier = run_in(before.as_ref()).and_then(|run| trouble_of(run));
                let status = trouble_of(run).filter(|status| Some(*status) != earlier)?;
                (&run.id, run.generation, &run.workflow, status)
            }
            (None, Row::Finished(run)) => {
                let status = match run.end.status() {
                    Status::Failed => "failed",
                    Status::TimedOut => "timed_out",
                    _ => return None,
                };
                (&run.id, run.generation, &run.workflow, status)
            }
            _ => return None,
        };
        Some(Self {
            run_id: id.to_string(),
            generation: generation.0,
            workflow: workflow.to_string(),
            status: status.to_owned(),
        })
    }
}

fn trouble_of(run: &Run) -> Option<&'static str> {
    match run.mode {
        Mode::Paused { by_system, .. } => by_system.then_some("paused"),
        Mode::Quarantined { .. } => Some("quarantined"),
        Mode::Scheduled { .. } | Mode::Live | Mode::Undoing { .. } => None,
    }
}

impl ObservedTrouble {
    fn handler_for(&self, notice: &Notice) -> Option<Name> {
        let is_handler = self.handlers.contains(&RunId::from_stored(&notice.run_id))
            || self
                .settings
                .values()
                .any(|handler| *handler == notice.workflow);
        let setting = |name: &str| self.settings.get(name).filter(|value| !value.is_empty());
        let handler =
            setting(&format!("{SETTING}.{}", notice.workflow)).or_else(|| setting(SETTING))?;
        (!is_handler && handler != "none").then(|| Name::from_stored(handler))
    }

    /// Returns the workflow that gets the notice, and its content.
    fn add_notice(&mut self, id: &RunId, json: &Bytes) -> Result<(Name, Notice), Violation> {
        let (Some(list), Ok(notice)) = (
            self.lists.get_mut(id),
            serde_json::from_slice::<Notice>(json),
        ) else {
            let description =
                format!("run {id} has begun or ended, or cannot read its notice {json:?}");
            return Err(Violation::new("trouble", description));
        };
        require!(
            list.notices
                .iter()
                .all(|(other, _)| other.workflow == notice.workflow),
            "trouble",
            "run {id} has notices about several workflows"
        );
        list.notices.push((notice.clone(), json.clone()));
        Ok((list.handler.clone(), notice))
    }
}

impl Observation<'_> {
    fn has_unfinished_delete(&self) -> bool {
        self.client_commands().any(|(command, reply)| {
            matches!(command, ClientCommand::ChangeRun(RunAction::Delete, _))
                && matches!(reply, Reply::Processed { .. })
        })
    }

    pub(super) fn adds_notice_to(&self, id: &RunId) -> bool {
        self.writes.iter().any(|write| {
            matches!(&write.key, Key::Notice(list, ..) if list == id) && write.after.is_some()
        })
    }
}

impl InvariantChecker {
    pub(super) fn check_trouble(&mut self, entry: &Observation<'_>) -> Result<(), Violation> {
        for (command, reply) in entry.client_commands() {
            if let (ClientCommand::SetSetting(set), Reply::Done) = (command, reply)
                && set.name.as_str().starts_with(SETTING)
            {
                self.trouble
                    .settings
                    .insert(set.name.to_string(), set.value.clone());
            }
        }
        for write in entry.writes {
            if let (Some(Row::Finished(run)), None) = (&write.before, &write.after)
                && entry.deletes_by_hand(&run.id)
            {
                self.delete_notices(run);
            }
            // A deletion in several commands begins with the notices.
            if let (Key::Notice(_, about, _), None) = (&write.key, &write.after)
                && entry.has_unfinished_delete()
                && let Some(AnyRun::Final(run)) = entry.run(about)
            {
                self.delete_notices(&run);
            }
        }
        let (mut due, mut added) = (Vec::new(), Vec::new());
        for write in entry.writes {
            match (&write.key, &write.after) {
                (_, Some(Row::Run(run))) if write.before.is_none() => {
                    self.observe_handler(run, entry);
                }
                (Key::Run(id), after)
                    if run_in(after.as_ref()).is_none_or(|run| run.driver.lease.is_some()) =>
                {
                    self.check_list(id, entry)?;
                }
                (Key::Notice(id, ..), Some(Row::Bytes(json))) => {
                    added.push(self.trouble.add_notice(id, json)?);
                }
                _ => {}
            }
            if let Some(notice) = Notice::after(write) {
                if self
                    .trouble
                    .handlers
                    .contains(&RunId::from_stored(&notice.run_id))
                {
                    self.reached.push(Milestone::HandlerInTrouble);
                }
                due.extend(
                    self.trouble
                        .handler_for(&notice)
                        .map(|handler| (handler, notice)),
                );
            }
        }
        due.sort();
        added.sort();
        require!(
            due == added,
            "trouble",
            "the notices {due:?} were due, but {added:?} were added"
        );
        self.reached.extend(
            added
                .iter()
                .map(|(_, notice)| match notice.status.as_str() {
                    "paused" => Milestone::PauseNoticed,
                    "quarantined" => Milestone::QuarantineNoticed,
                    _ => Milestone::EndNoticed,
                }),
        );
        Ok(())
    }

    /// Finds out whether a run that was not open before handles trouble.
    fn observe_handler(&mut self, run: &Run, entry: &Observation<'_>) {
        let ObservedTrouble {
            handlers, lists, ..
        } = &mut self.trouble;
        let id = run.id.clone();
        let is_restarted = entry.client_commands().any(|(command, _)| {
            matches!(command, ClientCommand::RestartRun(restart) if restart.run == id)
        });
        if is_restarted || run.is_ending() {
            return; // it stays what it was
        }
        if entry.adds_notice_to(&id) {
            let observed = ObservedRun::new(run.digest, run.workflow.clone(), run.generation);
            self.runs.insert(id.clone(), observed);
            let (handler, notices) = (run.workflow.clone(), Vec::new());
            lists.insert(id.clone(), List { handler, notices });
            handlers.insert(id);
        } else if run
            .parent_run
            .as_ref()
            .is_some_and(|parent| handlers.contains(&parent.run))
        {
            handlers.insert(id);
        } else {
            handlers.remove(&id);
        }
    }

    /// A run that begins or ends gets its notices as its input, in their order.
    fn check_list(&mut self, id: &RunId, entry: &Observation<'_>) -> Result<(), Violation> {
        let Some(list) = self.trouble.lists.remove(id) else {
            return Ok(());
        };
        let notices: Vec<Bytes> = list.notices.into_iter().map(|(_, json)| json).collect();
        let input = entry
            .writes
            .iter()
            .rev()
            .find_map(|write| match (&write.key, &write.after) {
                (Key::Input(of, _), Some(Row::Bytes(input))) if of == id => Some(input),
                _ => None,
            });
        require!(
            input == Some(&stored_list(&notices)),
            "trouble",
            "run {id} has the input {input:?} instead of {notices:?}"
        );
        if notices.len() > 1 {
            self.reached.push(Milestone::NoticesJoined);
        }
        Ok(())
    }

    /// A run whose last notice is deleted may be cancelled.
    fn delete_notices(&mut self, deleted: &FinishedRun) {
        for (id, list) in &mut self.trouble.lists {
            let before = list.notices.len();
            list.notices.retain(|(notice, _)| {
                notice.run_id != deleted.id.as_str() || notice.workflow != deleted.workflow.as_str()
            });
            if list.notices.len() < before {
                self.reached.push(Milestone::NoticeDeleted);
            }
            if list.notices.is_empty()
                && let Some(run) = self.runs.get_mut(id)
            {
                run.requested_ends.push(Status::Cancelled);
            }
        }
    }
}
