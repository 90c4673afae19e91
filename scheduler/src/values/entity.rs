//! `Entity`: what a run has besides if it is a state with handlers.

use crate::{
    bounds,
    entry::EntitySpec,
    ids::{Name, OperationNo, ParentSpan, RunId, Seq, Version},
    time::{Millis, Timestamp, format_span},
    values::{
        dead_letter::Retries,
        request::{OpenRequest, RequestSource},
        run::{Run, VersionRow},
    },
};

/// Longer than payment services keep idempotency keys. They would ignore the steps of a request that is handled again.
const REMEMBER_IDS: Millis = Millis::from_secs(30 * 86_400);
/// The fewest requests that a worker gets together, if so many are queued.
const OFFERED_MIN: usize = 8;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Entity {
    pub state: StoredState,
    /// What the SDK has noted about the types with which it has written the state. Only workers read it.
    pub layout: String,
    /// Where the journal of the request in progress, or of the next one, begins. Earlier rows are only history.
    pub first_row: Seq,
    pub first_operation: OperationNo,
    /// When the last request has ended.
    pub idle_since: Timestamp,
    /// How far the group clock had jumped in total by then.
    pub jumped: Millis,
    /// As in `EntitySpec`, like the next field.
    pub idle_timeout: Option<Millis>,
    pub remember_ids: Millis,
    /// The number of requests in the last commit.
    pub last_batch: u32,
    /// Whether the entity ends once the last request has cleaned up.
    pub is_ending: bool,
    /// The next cut of the history deletes the rows before this one.
    pub next_cut: Seq,
    /// The number of requests since that row.
    pub requests_since_cut: u32,
    pub retries: Option<Retries>,
    /// Whether a step without an undo has read its idempotency key in the request in progress.
    pub has_used_key: bool,
}

/// Describes the rows under `Key::State`: the first one has a whole state, and the others have patches.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StoredState {
    /// Each change gives a larger one, also after a restore.
    pub revision: u64,
    /// 0 stands for the initial state, which only workers know.
    pub parts: u32,
}

/// How far the entities of a workflow have been given its current version, in the order of `Key::ByWorkflow`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sweep {
    pub workflow: Name,
    pub version: Version,
    /// The start time and the ID of the last run.
    pub after: Option<(Timestamp, RunId)>,
}

impl EntitySpec {
    pub fn remembered_for(&self) -> Millis {
        self.remember_ids.unwrap_or(REMEMBER_IDS)
    }
}

impl Entity {
    pub fn take_options(&mut self, spec: &EntitySpec) {
        self.idle_timeout = spec.idle_timeout;
        self.remember_ids = spec.remembered_for();
    }

    /// Whether these options would end the entity sooner than its own.
    pub fn ends_sooner_with(&self, spec: &EntitySpec) -> bool {
        spec.idle_timeout
            .is_some_and(|new| self.idle_timeout.is_none_or(|own| new < own))
    }

    /// What the entity would delete sooner with these options, a sentence each.
    pub fn effects_of(&self, spec: &EntitySpec) -> Vec<String> {
        let mut effects = Vec::new();
        if let Some(timeout) = spec.idle_timeout.filter(|_| self.ends_sooner_with(spec)) {
            effects.push(format!(
                "the idle timeout deletes the state {} after the deploy, unless a request arrives",
                format_span(timeout)
            ));
        }
        let remembered = spec.remembered_for();
        if remembered < self.remember_ids {
            effects.push(format!("IDs of requests that are older than {} are forgotten, so their repeats are handled again", format_span(remembered)));
        }
        effects
    }

    /// Whether it goes through its dead letters. Requests from runs wait meanwhile, so that they do not overtake any.
    pub fn is_retrying_letters(&self) -> bool {
        self.retries
            .as_ref()
            .is_some_and(|retries| retries.next.is_some())
    }
}

impl Run {
    /// Makes the run an entity with the initial state, if this version has handlers.
    pub fn become_entity(&mut self, version: &VersionRow, now: Timestamp) {
        if let Some(spec) = &version.entity {
            let entity = self.entity.insert(Box::default());
            entity.idle_since = now;
            entity.take_options(spec);
            self.journal.become_entity();
        }
    }

    /// The request of an entity whose handler has committed an operation, and which has no outcome yet.
    pub fn request_in_progress(&self) -> Option<&OpenRequest> {
        self.entity.as_ref()?;
        let mut open = self.open_requests.list.iter();
        open.find(|request| !request.is_queued())
    }

    /// The span for which the run works now. An entity has another one for each request.
    pub fn caller_span(&self) -> Option<ParentSpan> {
        if self.entity.is_some() {
            self.request_in_progress()?.parent
        } else {
            self.parent_span
        }
    }

    /// Whether this is an entity that has nothing but its state and its queue.
    pub fn is_between_requests(&self) -> bool {
        self.entity.is_some() && !self.is_ending() && self.request_in_progress().is_none()
    }

    /// The first row of the journal that a worker needs.
    pub fn first_replayed_row(&self) -> Seq {
        let entity = self.entity.as_ref();
        entity.map_or(self.journal.folded.first_row, |entity| entity.first_row)
    }

    /// The queued requests that the next driver of an entity gets. It stops at the first handler that awaits something, so
    /// the last batch says how many are worth sending.
    pub fn offered_requests(&self) -> impl Iterator<Item = &OpenRequest> {
        let count = match &self.entity {
            None => 0,
            // A request that breaks workers must not take those before it into the quarantine.
            Some(_)
                if self.worker_failures.panics > 0 || !self.worker_failures.suspects.is_empty() =>
            {
                1
            }
            Some(entity) => {
                (4 * entity.last_batch as usize).clamp(OFFERED_MIN, bounds::REQUESTS_PER_COMMIT_MAX)
            }
        };
        let open = self.open_requests.list.iter();
        let offered = open.filter(|open| open.is_queued() && open.postponed_until.is_none());
        let runs_wait = self
            .entity
            .as_deref()
            .is_some_and(Entity::is_retrying_letters);
        offered
            .filter(move |open| !(runs_wait && open.source == RequestSource::Run))
            .take(count)
    }

    /// When a waiting entity tries a postponed request or dead letters again, or has been idle for too long.
    pub fn entity_due(&self) -> Option<Timestamp> {
        let entity = self.entity.as_ref()?;
        if self.driver.lease.is_some()
            || self.driver.ready_since.is_some()
            || !self.is_between_requests()
        {
            return None;
        }
        if entity.is_retrying_letters() {
            return Some(entity.idle_since);
        }
        let open = &self.open_requests.list;
        if open.is_empty() {
            return Some(entity.idle_since.after(entity.idle_timeout?));
        }
        open.iter().filter_map(|open| open.postponed_until).min()
    }
}
