//! `Registry`: workers, builds, paused workflows and the names of schedules, which no command has to scan for.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    effect::Needs,
    ids::{Name, SessionId},
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row},
    time::Timestamp,
    values::{
        build::{Build, FailedBuild},
        run::Session,
    },
};

type SessionsByName = BTreeMap<Name, BTreeSet<SessionId>>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Registry {
    sessions: BTreeMap<SessionId, Arc<Session>>,
    by_workflow: SessionsByName,
    /// Only sessions that have registered steps.
    by_queue: SessionsByName,
    with_capacity: usize,
    builds: BTreeMap<Key, Arc<Build>>,
    paused_workflows: BTreeSet<Name>,
    schedules: BTreeSet<Name>,
}

impl Registry {
    pub fn read<R: ReadRows + ?Sized>(rows: &R) -> Result<Self, Fault> {
        let mut registry = Self::default();
        let first_name = || Name::from_stored("");
        for first in [
            Key::Session(SessionId(0)),
            Key::Workflow(first_name()),
            Key::Schedule(first_name()),
            Key::Build(Timestamp(0), first_name(), first_name()),
        ] {
            let all = KeyRange::starting_at(first, PrefixDepth::Kind);
            rows.scan(&all, &mut |key, row| {
                registry.update(&key, Some(&row));
                true
            })?;
        }
        Ok(registry)
    }

    /// Follows the change of any row. `None` stands for one that is deleted.
    pub fn update(&mut self, key: &Key, row: Option<&Row>) {
        match (key, row) {
            (Key::Session(id), row) => {
                self.remove_session(*id);
                if let Some(Row::Session(session)) = row {
                    self.add_session(session);
                }
            }
            (Key::Workflow(name), Some(Row::Workflow(row))) if row.paused_since.is_some() => {
                self.paused_workflows.insert(name.clone());
            }
            (Key::Workflow(name), _) => drop(self.paused_workflows.remove(name)),
            (Key::Schedule(name), Some(_)) => drop(self.schedules.insert(name.clone())),
            (Key::Schedule(name), None) => drop(self.schedules.remove(name)),
            (Key::Build(..), Some(Row::Build(build))) => {
                self.builds.insert(key.clone(), Arc::clone(build));
            }
            (Key::Build(..), _) => drop(self.builds.remove(key)),
            _ => {}
        }
    }

    fn add_session(&mut self, session: &Arc<Session>) {
        let add = |index: &mut SessionsByName, name: &Name| {
            index.entry(name.clone()).or_default().insert(session.id);
        };
        for (workflow, _) in &session.workflows {
            add(&mut self.by_workflow, workflow);
        }
        if !session.steps.is_empty() {
            add(&mut self.by_queue, &session.queue);
        }
        self.with_capacity += usize::from(session.capacity.is_some());
        self.sessions.insert(session.id, Arc::clone(session));
    }

    fn remove_session(&mut self, id: SessionId) {
        let Some(session) = self.sessions.remove(&id) else {
            return;
        };
        let remove = |index: &mut SessionsByName, name: &Name| {
            if let Some(sessions) = index.get_mut(name) {
                sessions.remove(&id);
                if sessions.is_empty() {
                    index.remove(name);
                }
            }
        };
        for (workflow, _) in &session.workflows {
            remove(&mut self.by_workflow, workflow);
        }
        remove(&mut self.by_queue, &session.queue);
        self.with_capacity -= usize::from(session.capacity.is_some());
    }

    pub fn sessions(&self) -> impl Iterator<Item = &Arc<Session>> {
        self.sessions.values()
    }

    pub fn session(&self, id: SessionId) -> Option<&Session> {
        self.sessions.get(&id).map(Arc::as_ref)
    }

    /// The sessions that can take such work, the oldest first.
    pub fn serving<'a>(&'a self, needs: &'a Needs) -> impl Iterator<Item = &'a Session> {
        let (by_name, only) = match needs {
            Needs::Workflow(workflow, ..) => (self.by_workflow.get(workflow), None),
            Needs::Step { queue, .. } => (self.by_queue.get(queue), None),
            Needs::Session(id) => (None, Some(id)),
        };
        by_name
            .into_iter()
            .flatten()
            .chain(only)
            .filter_map(|id| self.session(*id))
            .filter(|session| session.can_take(needs))
    }

    /// In the order of their arrival.
    pub fn builds(&self) -> impl DoubleEndedIterator<Item = &Build> + ExactSizeIterator {
        self.builds.values().map(Arc::as_ref)
    }

    /// When the build had arrived on which something has failed.
    pub fn arrival_of(&self, failed: &FailedBuild) -> Option<Timestamp> {
        let of_name = self.builds().filter(|build| build.name == failed.name);
        // Each partition has its own clock, and sees a worker arrive at its own time.
        let nearest = of_name.min_by_key(|build| {
            let left = build.left.unwrap_or(failed.at);
            build.arrived.since(failed.at).max(failed.at.since(left))
        });
        nearest.map(|build| build.arrived)
    }

    /// Whether any worker has a capacity.
    pub fn has_capacities(&self) -> bool {
        self.with_capacity > 0
    }

    pub fn paused_workflows(&self) -> &BTreeSet<Name> {
        &self.paused_workflows
    }

    pub fn is_paused(&self, workflow: &Name) -> bool {
        self.paused_workflows.contains(workflow)
    }

    pub fn schedule_count(&self) -> usize {
        self.schedules.len()
    }
}
