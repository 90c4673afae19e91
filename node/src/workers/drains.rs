//! `Drains`: the workers that were asked to shut down, which learn it from the replies to their calls.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use holdfast_proto::v1;
use holdfast_scheduler::ids::SessionId;

/// Only the leader of a partition has them, and only in memory. After an election, workers that have not got the
/// request have to be drained again.
#[derive(Default)]
pub struct Drains(Mutex<BTreeMap<SessionId, v1::Drain>>);

impl Drains {
    pub fn request(&self, session: SessionId, drain: v1::Drain) {
        self.0.lock().insert(session, drain);
    }

    pub fn of(&self, session: SessionId) -> Option<v1::Drain> {
        self.0.lock().get(&session).copied()
    }

    /// Drops the request of a session that has ended.
    pub fn forget(&self, session: SessionId) {
        self.0.lock().remove(&session);
    }

    pub fn clear(&self) {
        self.0.lock().clear();
    }
}
