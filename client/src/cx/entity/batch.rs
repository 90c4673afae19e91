//! `Batch`: the requests that an entity has handled in one drive, and the commit that follows from them.

use std::time::{Duration, Instant};

use bytes::Bytes;
use holdfast_proto::{
    state,
    v1::{self, commit_intent::State, handled_request::Outcome, intent::Kind},
};
use prost::Message;

use crate::{Fail, cx::WorkflowState, digest::VALUE_BYTES_MAX, error, journal::REPLY_TOO_LARGE};

/// A batch has to fit into one Advance, together with the state.
const BATCH_BYTES_MAX: usize = 128 * 1024;
const LABELS_MAX: usize = 120;
/// The first reply waits for all handlers of its batch.
const BATCH_TIME_MAX: Duration = Duration::from_millis(50);
/// A smaller state is always written whole.
const PATCHED_BYTES_MIN: usize = 4 * 1024;
const PATCH_BYTES_MAX: usize = 64 * 1024;
/// Beyond these, the state is written whole again. The core has the same maximum of parts.
const PATCHES_BYTES_MAX: usize = 512 * 1024;
const PARTS_MAX: usize = 256;
const SENDS_MAX: usize = 1_000;

/// A request whose handler has ended.
pub(super) struct Ended {
    request: v1::HandledRequest,
    /// `Whole` or `Delete` after a reply.
    state: Option<State>,
}

impl Ended {
    pub(super) fn without_handler(request: &v1::ReceivedRequest) -> Self {
        let request = v1::HandledRequest {
            request_id: request.request_id.clone(),
            name: request.name.clone(),
            ..Default::default()
        };
        Self {
            request,
            state: None,
        }
    }

    pub(super) fn refused(request: &v1::ReceivedRequest, refusal: Fail) -> Self {
        let Fail {
            mut code,
            mut message,
        } = refusal;
        error::cut(&mut code);
        error::cut(&mut message);
        let mut ended = Self::without_handler(request);
        ended.request.outcome = Some(Outcome::Refusal(v1::Failure { code, message }));
        ended
    }

    pub(super) fn with_traceback(mut self, traceback: String) -> Self {
        self.request.traceback = traceback;
        self
    }

    /// The request is refused after all if its commit cannot be recorded.
    pub(super) fn handled(
        state: &WorkflowState,
        request: &v1::ReceivedRequest,
        reply: Bytes,
        new: Bytes,
    ) -> Self {
        let handler = state.take_handler().unwrap_or_default();
        if let Err(refusal) = state.convert(|| check_sizes(state, &reply, &new, &handler.sends)) {
            return Self::refused(request, refusal);
        }
        let mut ended = Self::without_handler(request);
        ended.request.outcome = Some(Outcome::Reply(reply));
        ended.request.sends = handler.sends;
        ended.state = Some(if handler.ends_entity {
            State::Delete(v1::Empty {})
        } else {
            State::Whole(new)
        });
        ended
    }
}

fn check_sizes(
    state: &WorkflowState,
    reply: &Bytes,
    new: &Bytes,
    sends: &[v1::StepIntent],
) -> Result<(), Fail> {
    let checked = state.check_inline("the reply", reply);
    checked.map_err(|why| Fail::new(REPLY_TOO_LARGE, why))?;
    let (size, max) = (new.len(), state::BYTES_MAX);
    if size > max {
        let why = format!(
            "the new state has {size} bytes, and at most {max} can be stored; the entity keeps its old state"
        );
        return Err(Fail::new("STATE_TOO_LARGE", why));
    }
    let (count, size) = (
        sends.len(),
        sends.iter().map(Message::encoded_len).sum::<usize>(),
    );
    if count > SENDS_MAX || size > VALUE_BYTES_MAX {
        let why = format!(
            "the handler has sent {count} requests with {size} bytes, and may send {SENDS_MAX} with {VALUE_BYTES_MAX}; send them from a child run"
        );
        return Err(Fail::new("SENDS_TOO_LARGE", why));
    }
    Ok(())
}

pub(super) struct Batch {
    began: Instant,
    first_entry: u32,
    /// The state that the cluster has. `None` is the initial one.
    stored: Option<Bytes>,
    may_patch: bool,
    /// What the last reply has left.
    change: Option<State>,
    requests: Vec<v1::HandledRequest>,
    /// The views, attributes and batches of streams that the handlers have written.
    labels: Vec<v1::Intent>,
    bytes: usize,
}

impl Batch {
    pub(super) fn new(drive: &v1::EntityDrive) -> Self {
        let stored = drive.state.split_first().map(|(whole, patches)| {
            state::assemble(whole, patches)
                .expect("the patches of a state fit together")
                .into()
        });
        let patch_bytes: usize = drive.state.iter().skip(1).map(Bytes::len).sum();
        Self {
            began: Instant::now(),
            first_entry: drive.first_entry,
            stored,
            may_patch: drive.state.len() < PARTS_MAX && patch_bytes < PATCHES_BYTES_MAX,
            change: None,
            requests: Vec::new(),
            labels: Vec::new(),
            bytes: 0,
        }
    }

    /// The state that the next handler gets.
    pub(super) fn state(&self) -> Option<Bytes> {
        match &self.change {
            Some(State::Whole(new)) => Some(new.clone()),
            _ => self.stored.clone(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(super) fn is_closed(&self) -> bool {
        matches!(self.change, Some(State::Delete(_))) || self.began.elapsed() > BATCH_TIME_MAX
    }

    /// Whether a request that has awaited nothing can be committed without a journal, together with the others.
    pub(super) fn has_room_for(&self, state: &WorkflowState, ended: &Ended) -> bool {
        let inner = state.inner.borrow();
        let (mut count, mut bytes) = (self.labels.len(), self.bytes + ended.request.encoded_len());
        let intents = inner.new_intents.as_slice();
        for intent in intents.iter().filter(|intent| is_kept(ended, intent)) {
            if !matches!(
                intent.kind,
                Some(Kind::Publish(_) | Kind::Emit(_) | Kind::SetAttribute(_) | Kind::Record(_))
            ) {
                return false;
            }
            count += 1;
            bytes += intent.encoded_len();
        }
        count <= LABELS_MAX && bytes <= BATCH_BYTES_MAX
    }

    pub(super) fn add(&mut self, state: &WorkflowState, ended: Ended) {
        let intents = &mut state.inner.borrow_mut().new_intents;
        for intent in intents.drain().filter(|intent| is_kept(&ended, intent)) {
            self.bytes += intent.encoded_len();
            self.labels.push(intent);
        }
        self.push(ended);
    }

    fn push(&mut self, ended: Ended) {
        self.bytes += ended.request.encoded_len();
        self.requests.push(ended.request);
        self.change = ended.state.or(self.change.take());
    }

    pub(super) fn commit(mut self, state: &WorkflowState) {
        state.forget_request(self.first_entry);
        for intent in std::mem::take(&mut self.labels) {
            let mut inner = state.inner.borrow_mut();
            let entry = inner.journal.next_entry;
            inner.journal.next_entry += 1;
            inner.new_intents.push(v1::Intent { entry, ..intent });
        }
        self.end(state);
    }

    /// Ends a request that has a journal. A refusal is the failure of the function, so that the cluster runs its undos first.
    pub(super) fn commit_alone(
        mut self,
        state: &WorkflowState,
        ended: Ended,
    ) -> Result<Bytes, Fail> {
        state.close_waits();
        if let Some(Outcome::Refusal(v1::Failure { code, message })) = ended.request.outcome {
            return Err(Fail { code, message });
        }
        self.push(ended);
        self.end(state);
        Ok(Bytes::new())
    }

    fn end(mut self, state: &WorkflowState) {
        let change = match self.change.take() {
            Some(State::Whole(new)) => state.convert(|| self.smallest_change(new)),
            other => other,
        };
        state.set_commit(v1::CommitIntent {
            requests: self.requests,
            state: change,
            layout: state.layout.take(),
        });
    }

    fn smallest_change(&self, new: Bytes) -> Option<State> {
        let patch = match &self.stored {
            Some(stored) if *stored == new => return None,
            Some(stored) if self.may_patch && new.len() >= PATCHED_BYTES_MIN => {
                state::patch(stored, &new)
            }
            Some(_) | None => None,
        };
        let patch = patch.filter(|patch| patch.len() <= PATCH_BYTES_MAX.min(new.len() / 2));
        Some(patch.map_or(State::Whole(new), |patch| State::Patch(patch.into())))
    }
}

/// A request of a batch is never replayed, so it needs no recorded values. A refused one leaves nothing at all.
fn is_kept(ended: &Ended, intent: &v1::Intent) -> bool {
    ended.state.is_some()
        && match intent.kind {
            Some(Kind::Handle(_)) => false,
            Some(Kind::Record(_)) => crate::journal::warning_of(intent).is_some(),
            _ => true,
        }
}
