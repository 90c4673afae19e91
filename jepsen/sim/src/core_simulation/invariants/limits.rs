//! Invariants of limits: the concurrency, the rate in every time span, and nothing while closed.

use std::collections::{BTreeMap, VecDeque};

use holdfast_scheduler::{
    entry::{ClientCommand, LimitSpec, RunAction},
    ids::{Fence, LimitName, SessionId},
    rows::{Key, Row},
    time::Timestamp,
    values::run::{LeaseTarget, Run},
};

use super::{
    super::{
        recording_rows::Write,
        violation::{Violation, require},
    },
    InvariantChecker, Observation,
};

/// How many admissions of a limit are remembered. The rate is checked in all spans between them.
const ADMISSIONS_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct ObservedLimit {
    /// What was set for this name. A limit without it has the setting of its family.
    spec: Option<LimitSpec>,
    /// Whether it has numbers from workers instead, which the model does not follow.
    is_declared: bool,
    held: u32,
    /// The attempts of terminated runs that their workers may still execute.
    stopping: BTreeMap<Fence, SessionId>,
    admissions: VecDeque<Timestamp>,
    closed_until: Timestamp,
    /// Whether the limit was set in an entry with other commands. The order of the setting and the
    /// admissions is then unknown.
    is_order_unknown: bool,
}

impl InvariantChecker {
    pub(super) fn set_limit(&mut self, name: &LimitName, spec: LimitSpec, is_order_unknown: bool) {
        let limit = self.limits.entry(name.clone()).or_default();
        limit.spec = Some(spec).filter(LimitSpec::is_restrictive);
        limit.admissions.clear();
        limit.is_order_unknown = is_order_unknown;
        for (member, limit) in &mut self.limits {
            if limit.spec.is_none() && member.family().as_ref() == Some(name) {
                limit.admissions.clear();
            }
        }
    }

    /// What applies to a limit. `None` if it may have been set before or after the admissions of this
    /// entry.
    fn setting_of(&self, name: &LimitName) -> Option<LimitSpec> {
        let family = name.family();
        let own = self.limits.get(name);
        let of_family = family.and_then(|family| self.limits.get(&family));
        let has_own_numbers = own.is_some_and(|own| own.spec.is_some() || own.is_declared);
        let of_family = of_family.filter(|_| !has_own_numbers);
        let mut settings = own.into_iter().chain(of_family);
        if settings.clone().any(|limit| limit.is_order_unknown) {
            return None;
        }
        let setting = settings.find_map(|limit| limit.spec);
        Some(setting.unwrap_or_default())
    }

    pub(super) fn update_limit(&mut self, name: &LimitName, write: &Write) {
        let limit = self.limits.entry(name.clone()).or_default();
        let row = match &write.after {
            Some(Row::Limit(row)) => Some(row),
            _ => None,
        };
        limit.is_declared = row.is_some_and(|row| row.declared_by.is_some());
        let until = row.and_then(|row| row.closed_until).unwrap_or_default();
        limit.closed_until = if limit.is_order_unknown {
            until // it may have been closed before it was set
        } else {
            limit.closed_until.max(until)
        };
    }

    /// A person who sets or removes a limit opens it. A worker does not.
    pub(super) fn open_limit(&mut self, name: &LimitName) {
        let limit = self.limits.entry(name.clone()).or_default();
        limit.closed_until = Timestamp(0);
    }

    /// An attempt of a terminated run counts at its limits until its worker names it or is lost.
    pub(super) fn observe_stopping_attempts(&mut self, entry: &Observation<'_>) {
        let is_named = |fence: &Fence| {
            entry.client_commands().any(|(command, _)| match command {
                ClientCommand::Report(report) => report.result.fence == *fence,
                ClientCommand::ReturnLeases(leases) => leases.stopped.contains(fence),
                _ => false,
            })
        };
        let is_lost = |session: &SessionId| {
            let mut writes = entry.writes.iter();
            writes.any(|write| write.key == Key::Session(*session) && write.after.is_none())
        };
        for limit in self.limits.values_mut() {
            let is_running =
                |fence: &Fence, session: &mut SessionId| !is_named(fence) && !is_lost(session);
            limit.stopping.retain(is_running);
        }
        if let Some(run) = terminated_run(entry) {
            for (target, lease) in run.leases_by_target() {
                let admitted = admitted_work(Some(run));
                for name in admitted.get(&target).copied().unwrap_or_default() {
                    if self
                        .setting_of(name)
                        .is_some_and(|spec| spec.concurrency.is_some())
                    {
                        let limit = self.limits.entry(name.clone()).or_default();
                        limit.stopping.insert(lease.fence, lease.session);
                    }
                }
            }
        }
    }

    /// Checks the steps and undos that limits have admitted between two states of a run.
    pub(super) fn check_admissions(
        &mut self,
        before: Option<&Run>,
        after: Option<&Run>,
        entry: &Observation<'_>,
    ) -> Result<(), Violation> {
        let (old, new) = (admitted_work(before), admitted_work(after));
        for (operation, limits) in &old {
            if !new.contains_key(operation) {
                for name in *limits {
                    let limit = self.limits.entry(name.clone()).or_default();
                    limit.held = limit.held.saturating_sub(1);
                }
            }
        }
        let now = self.now;
        for (operation, limits) in &new {
            if old.contains_key(operation) {
                continue;
            }
            for name in *limits {
                let setting = self.setting_of(name);
                let limit = self.limits.entry(name.clone()).or_default();
                limit.check_admission(name, setting, now)?;
            }
        }
        if entry.commands().len() <= 1 {
            for limit in self.limits.values_mut() {
                limit.is_order_unknown = false;
            }
        }
        Ok(())
    }
}

/// The run that the only command of the entry has terminated, as it was before.
fn terminated_run<'a>(entry: &Observation<'a>) -> Option<&'a Run> {
    let [command] = entry.commands() else {
        return None;
    };
    let Some(ClientCommand::ChangeRun(RunAction::Terminate, change)) = command.of_client() else {
        return None;
    };
    entry
        .writes
        .iter()
        .find_map(|write| match (&write.before, &write.after) {
            (Some(Row::Run(run)), None) if run.id == change.run => Some(&**run),
            _ => None,
        })
}

/// The steps and undos that count at limits, with the names of these limits.
fn admitted_work(run: Option<&Run>) -> BTreeMap<LeaseTarget, &[LimitName]> {
    let mut admitted = BTreeMap::new();
    if let Some(run) = run {
        let steps = run.steps().filter(|(_, step)| step.admitted);
        admitted.extend(
            steps.map(|(operation, step)| (LeaseTarget::Step(operation), step.limits.as_slice())),
        );
        let undos = run.undos.iter().filter(|undo| undo.is_admitted());
        admitted.extend(undos.map(|undo| (LeaseTarget::Undo(undo.operation), undo.limit_names())));
    }
    admitted
}

impl ObservedLimit {
    fn check_admission(
        &mut self,
        name: &LimitName,
        setting: Option<LimitSpec>,
        now: Timestamp,
    ) -> Result<(), Violation> {
        self.held += 1;
        let Some(spec) = setting else {
            return Ok(());
        };
        let until = self.closed_until;
        require!(
            now >= until,
            "S14",
            "limit {name} admitted a step at {now}, but is closed until {until}"
        );
        if let Some(max) = spec.concurrency {
            let held = self.held as usize + self.stopping.len();
            require!(
                held <= max as usize,
                "S14",
                "limit {name} is held by {held} steps, but its concurrency is {max}"
            );
        }
        self.admissions.push_back(now);
        if self.admissions.len() > ADMISSIONS_MAX {
            self.admissions.pop_front();
        }
        let Some((count, per)) = spec.rate else {
            return Ok(());
        };
        let admissions = self.admissions.len() as u64;
        for (number, since) in (0..).zip(&self.admissions) {
            let admitted = admissions - number;
            let refilled = u64::from(count) * now.since(*since).0 / per.0.max(1);
            let max = u64::from(spec.burst.max(1)) + refilled;
            require!(
                admitted <= max,
                "S14",
                "limit {name} admitted {admitted} steps between {since} and {now}, but at most {max} are allowed"
            );
        }
        Ok(())
    }
}
