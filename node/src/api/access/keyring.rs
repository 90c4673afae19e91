//! The API keys as this node knows them.
//!
//! They are a row of the first partition. The node reads them again several times a second, and a quorum confirms that
//! the rows are current. If the last such read is too long ago, the node cannot tell whether a key was revoked, and
//! permits nothing.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tonic::Status;

use holdfast_raft::{Freshness, Groups};
use holdfast_scheduler::{
    entry::{KeyHash, Role},
    ids::Name,
    rows::{Fault, ReadRows, TypedRows},
    time::Timestamp,
    values::api_keys::{ApiKey, ApiKeys},
};

use super::{
    person::{self, PersonKeys},
    refusals,
};
use crate::{
    api::status,
    diagnostics::problem_log::ProblemLog,
    machine::{Engine, SnapshotRows},
    partitions::{FIRST_PARTITION, Partition, Partitions},
    stop::continues_after,
};

/// How long a read counts. So every node refuses a revoked key after this time.
const VALID_FOR: Duration = Duration::from_secs(1);
const READ_INTERVAL: Duration = Duration::from_millis(250);
/// The interval until the first read has succeeded.
const FIRST_READ_INTERVAL: Duration = Duration::from_millis(25);

#[derive(Debug, Default)]
pub struct KeyList {
    /// `None` if the cluster has no keys. It then accepts every request.
    pub keys: Option<Arc<ApiKeys>>,
    by_hash: HashMap<KeyHash, Arc<ApiKey>>,
    /// The keys of people, by the IDs of their sessions.
    of_people: HashMap<KeyHash, PersonKeys>,
}

impl KeyList {
    fn new(keys: Option<Arc<ApiKeys>>, recovery: Option<KeyHash>) -> Self {
        let stored = keys.iter().flat_map(|keys| keys.by_name.values());
        let recovery = recovery.filter(|_| keys.is_some()).map(recovery_key);
        let all = stored.cloned().chain(recovery);
        let by_hash = all.map(|key| (key.hash, Arc::new(key))).collect();
        let of_people = keys.iter().flat_map(|keys| {
            let sign_ins = keys.people.sign_ins.iter();
            sign_ins.map(|sign_in| (sign_in.id, person::keys_of(sign_in, &keys.people)))
        });
        let of_people = of_people.collect();
        Self {
            keys,
            by_hash,
            of_people,
        }
    }

    pub fn get(&self, hash: KeyHash) -> Option<&Arc<ApiKey>> {
        self.by_hash.get(&hash)
    }
}

/// The admin key of the setting `access.recovery_key`. It is not stored in the cluster, so it cannot be revoked.
fn recovery_key(hash: KeyHash) -> ApiKey {
    ApiKey {
        name: Name::from_stored("recovery"),
        hash,
        role: Role::Admin,
        workflows: Vec::new(),
        queues: Vec::new(),
        payloads: true,
        created: Timestamp(0),
        created_by: None,
        expires: None,
        last_used: None,
        revoked: None,
    }
}

/// Which keys may decide about a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trusted {
    /// Those that a quorum has confirmed a moment ago.
    Confirmed,
    /// Those that this node knew last. If it knows none, it has to find out first whether the cluster has any.
    LastKnown,
    /// Those in the rows of this node, which may still be catching up. They are enough for clients on its own machine,
    /// so that health checks and `holdfast cluster status` always work there.
    Stored,
}

#[derive(Debug, Clone, Default)]
struct Known {
    /// `None` until the rows of this node were read.
    list: Option<Arc<KeyList>>,
    /// When the last read that a quorum has confirmed began.
    confirmed: Option<Instant>,
    /// The group clock in the rows at the last read.
    clock: Timestamp,
    /// Why the last read has failed, if the rows of this node are damaged.
    fault: Option<Fault>,
}

impl Known {
    /// The keys, if they may decide. `has_heard_leader` returns whether a leader has called this node since it started.
    fn usable(
        &self,
        trusted: Trusted,
        has_heard_leader: impl FnOnce() -> bool,
    ) -> Option<Arc<KeyList>> {
        let list = self.list.as_ref()?;
        let is_recent = |at: Instant| at.elapsed() < VALID_FOR;
        let is_usable = match (trusted, &list.keys) {
            (Trusted::Stored, _) | (Trusted::LastKnown, Some(_)) => true,
            (Trusted::Confirmed, Some(_)) => self.confirmed.is_some_and(is_recent),
            (Trusted::Confirmed, None) => self.confirmed.is_some(),
            // The first key may be in an entry that this node has not applied yet.
            (Trusted::LastKnown, None) => self.confirmed.is_some() || !has_heard_leader(),
        };
        is_usable.then(|| Arc::clone(list))
    }

    /// What decides if this node has waited for usable keys in vain.
    fn fallback(&self, trusted: Trusted, has_heard_leader: bool) -> Result<Arc<KeyList>, Status> {
        match &self.list {
            _ if self.fault.is_some() && trusted != Trusted::Stored => {
                Err(status::keys_unreadable())
            }
            Some(list) if list.keys.is_some() => Err(status::keys_not_confirmed()),
            // The cluster is formed, and may have keys that this node has not copied yet.
            _ if has_heard_leader && trusted != Trusted::Stored => Err(status::keys_unknown()),
            // After a start without a quorum, a cluster without keys stays readable.
            Some(list) => Ok(Arc::clone(list)),
            None if trusted == Trusted::Confirmed => Err(status::keys_not_confirmed()),
            // The cluster is being formed, and this node has no data yet.
            None => Ok(Arc::default()),
        }
    }
}

pub struct Keyring {
    partitions: Arc<Partitions>,
    groups: Arc<Groups<Engine>>,
    pub(super) recovery: Option<KeyHash>,
    known: watch::Sender<Known>,
    /// When this node first looked for keys in its rows.
    first_read: OnceLock<Instant>,
    /// Notifies only if a key has changed.
    changes: watch::Sender<()>,
}

impl Keyring {
    pub fn new(
        partitions: Arc<Partitions>,
        groups: Arc<Groups<Engine>>,
        recovery: Option<KeyHash>,
    ) -> Self {
        Self {
            partitions,
            groups,
            recovery,
            known: watch::Sender::default(),
            first_read: OnceLock::new(),
            changes: watch::Sender::default(),
        }
    }

    /// Whether the cluster has any API key, as far as this node knows.
    pub fn has_any_key(&self) -> bool {
        self.keys().is_some()
    }

    /// The keys as this node knew them last.
    pub fn keys(&self) -> Option<Arc<ApiKeys>> {
        let known = self.known.borrow();
        known.list.as_ref().and_then(|list| list.keys.clone())
    }

    /// Why this node cannot read the keys, and therefore refuses requests.
    pub fn problem(&self) -> Option<String> {
        let known = self.known.borrow();
        let fault = known.fault.as_ref();
        fault.map(|Fault(cause)| format!("they cannot be read: {cause}"))
    }

    /// The time with which keys expire.
    ///
    /// It is never before the newest entry. Otherwise a node whose clock is behind would accept requests without a key,
    /// as before the first one was created.
    pub fn now(&self) -> Timestamp {
        let partition = self.partitions.get(FIRST_PARTITION);
        let now = partition.map_or(Timestamp(0), |partition| partition.approximate_now());
        now.max(self.known.borrow().clock)
    }

    /// The keys that decide about a request. Waits for them, but not longer than they count.
    pub async fn list(&self, trusted: Trusted) -> Result<Arc<KeyList>, Status> {
        match self.usable(trusted) {
            Some(list) => Ok(list),
            None => Box::pin(self.wait_for_list(trusted)).await,
        }
    }

    async fn wait_for_list(&self, trusted: Trusted) -> Result<Arc<KeyList>, Status> {
        if self.partitions.get(FIRST_PARTITION).is_none() && self.groups.reservation().is_none() {
            return Ok(Arc::default()); // the node belongs to no cluster yet
        }
        let patience = match self.first_read.get() {
            // A new node may copy a large state for minutes. Health checks must not wait for that.
            Some(first) if trusted == Trusted::Stored => VALID_FOR.saturating_sub(first.elapsed()),
            Some(_) | None => VALID_FOR,
        };
        let mut changes = self.known.subscribe();
        let reading =
            async { while self.usable(trusted).is_none() && changes.changed().await.is_ok() {} };
        drop(timeout(patience, reading).await); // what is known then decides
        if let Some(list) = self.usable(trusted) {
            return Ok(list);
        }
        let known = self.known.borrow().clone();
        known.fallback(trusted, self.has_heard_leader())
    }

    /// Like `list`, for a request with a key if this node has no keys. The first key may have been created a moment
    /// ago.
    pub async fn newest_list(&self) -> Result<Arc<KeyList>, Status> {
        if let Some(partition) = self.partitions.get(FIRST_PARTITION) {
            self.read_confirmed(&partition).await;
        }
        self.list(Trusted::Confirmed).await
    }

    fn usable(&self, trusted: Trusted) -> Option<Arc<KeyList>> {
        let known = self.known.borrow();
        known.usable(trusted, || self.has_heard_leader())
    }

    /// Whether a leader has called this node since it started. No leader calls a node whose cluster is being formed or
    /// has no quorum.
    fn has_heard_leader(&self) -> bool {
        let partition = self.partitions.get(FIRST_PARTITION);
        partition.is_some_and(|partition| partition.replica.leader_silent_for().is_some())
    }

    /// Finds a key. If it is unknown, it may just have been created at another node, so this waits
    /// for the next read.
    pub async fn find(&self, hash: KeyHash, trusted: Trusted) -> Result<Arc<ApiKey>, Status> {
        let began = Instant::now();
        let list = self.list(trusted).await?;
        if let Some(found) = self.find_in(&list, hash) {
            return found;
        }
        let mut known = self.known.subscribe();
        let is_newer = |known: &Known| known.confirmed.is_some_and(|at| at > began);
        drop(timeout(VALID_FOR, known.wait_for(is_newer)).await);
        let Some(list) = self.usable(trusted) else {
            return Err(status::keys_not_confirmed()); // the key may be one that this node has not read yet
        };
        self.find_in(&list, hash)
            .unwrap_or_else(|| Err(refusals::unknown_key()))
    }

    /// For the session of a person, this finds the strongest key.
    fn find_in(&self, list: &KeyList, hash: KeyHash) -> Option<Result<Arc<ApiKey>, Status>> {
        if let Some(key) = list.get(hash) {
            return Some(self.verified(key));
        }
        Some(match list.of_people.get(&hash)?.first() {
            Some(key) if key.is_expired(self.now()) => Err(refusals::ended_session()),
            Some(key) => Ok(Arc::clone(key)),
            None => Err(refusals::session_without_role()),
        })
    }

    /// All keys of the person who has this one. `None` for the key of a program.
    pub(super) fn person_keys(&self, key: &ApiKey) -> Option<PersonKeys> {
        person::named_by(&key.name)?;
        let known = self.known.borrow();
        known.list.as_ref()?.of_people.get(&key.hash).cloned()
    }

    pub(super) fn display_name(&self, key: &ApiKey) -> Option<String> {
        let known = self.known.borrow();
        let mut sign_ins = known.list.as_ref()?.keys.as_ref()?.people.sign_ins.iter();
        sign_ins
            .find(|sign_in| sign_in.id == key.hash)?
            .display_name
            .clone()
    }

    fn verified(&self, key: &Arc<ApiKey>) -> Result<Arc<ApiKey>, Status> {
        if key.revoked.is_some() {
            return Err(refusals::revoked_key(&key.name));
        }
        match key.expires {
            Some(expires) if key.is_expired(self.now()) => {
                Err(refusals::expired_key(&key.name, expires))
            }
            _ => Ok(Arc::clone(key)),
        }
    }

    /// The key as this node knows it now, or why it does not count any more.
    pub(super) fn verify_again(&self, key: &ApiKey) -> Result<Arc<ApiKey>, Status> {
        let list = self.known.borrow().list.clone().unwrap_or_default();
        let found = self.find_in(&list, key.hash);
        if person::named_by(&key.name).is_none() {
            return found.unwrap_or_else(|| Err(refusals::revoked_key(&key.name)));
        }
        found.unwrap_or_else(|| Err(refusals::ended_session()))?;
        let keys = list.of_people.get(&key.hash);
        let same = keys.and_then(|keys| keys.iter().find(|known| known.as_ref() == key));
        same.cloned().ok_or_else(refusals::changed_roles)
    }

    /// Waits until requests with this key are refused, or those without a key. Returns the refusal.
    pub async fn refusal(&self, key: Option<&ApiKey>) -> Status {
        let mut changes = self.changes.subscribe();
        loop {
            let found = match key {
                Some(key) => self.verify_again(key).map(|key| key.expires),
                None => match self.keys() {
                    Some(keys) if keys.open_until <= self.now() => Err(refusals::missing_key()),
                    keys => Ok(keys.map(|keys| keys.open_until)),
                },
            };
            let end = match found {
                Ok(end) => end,
                Err(refusal) => return refusal,
            };
            let ended = async {
                match end {
                    // The clock of the cluster can jump forward, so it is read again soon.
                    Some(at) => {
                        let left = Duration::from_millis(at.since(self.now()).0);
                        sleep(left.min(VALID_FOR)).await;
                    }
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                changed = changes.changed() => changed.expect("the keyring has the other end"),
                () = ended => {}
            }
        }
    }

    /// Keeps the keys up to date until `stop` is set.
    pub async fn follow(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        loop {
            self.read().await;
            let is_confirmed = self.known.borrow().confirmed.is_some();
            let pause = if is_confirmed {
                READ_INTERVAL
            } else {
                FIRST_READ_INTERVAL
            };
            if !continues_after(pause, &mut stop).await {
                return;
            }
        }
    }

    async fn read(&self) {
        let Some(partition) = self.partitions.get(FIRST_PARTITION) else {
            return;
        };
        self.first_read.get_or_init(Instant::now);
        let replica = &partition.replica;
        if !self.has_any_key() {
            // The rows of this node are enough to find the first key.
            let stored = replica.look(|rows| stored_keys(&SnapshotRows(rows)));
            match stored {
                Ok(stored) if stored.has_rows => self.learn(stored, None),
                Ok(_) => {} // the node has just joined, and gets its rows later
                Err(fault) => return self.fail(fault),
            }
            if self.usable(Trusted::Confirmed).is_some() {
                return;
            }
        }
        self.read_confirmed(&partition).await;
    }

    async fn read_confirmed(&self, partition: &Partition) {
        let began = Instant::now();
        let reading = self.read_rows(partition, Freshness::Linear, Some(began));
        if !reading.await {
            // The rows of this node can show that a key was revoked, although no quorum confirms in time that they are
            // current.
            self.read_rows(partition, Freshness::Stale, None).await;
        }
    }

    /// Returns whether the rows could be read in time. `confirmed` is when the read began, if a quorum confirms it.
    async fn read_rows(
        &self,
        partition: &Partition,
        freshness: Freshness,
        confirmed: Option<Instant>,
    ) -> bool {
        let replica = &partition.replica;
        let reading = replica.read(freshness, |rows| stored_keys(&SnapshotRows(rows)));
        let Ok(Ok((stored, _))) = timeout(VALID_FOR, reading).await else {
            return false;
        };
        match stored {
            Ok(stored) if confirmed.is_some() || stored.has_rows => self.learn(stored, confirmed),
            Ok(_) => {} // the node has just joined, and gets its rows later
            Err(fault) => self.fail(fault),
        }
        true
    }

    fn fail(&self, fault: Fault) {
        log(&fault);
        self.known.send_modify(|known| known.fault = Some(fault));
    }

    /// Several tasks may read at once. A read that is older than another one changes nothing.
    fn learn(&self, stored: Stored, confirmed: Option<Instant>) {
        let Stored { clock, keys, .. } = stored;
        let mut has_changed = false;
        self.known.send_modify(|known| {
            known.fault = None;
            let list = known.list.as_deref();
            // A cluster always keeps an admin key once it has one.
            let lacks_keys = keys.is_none() && list.is_some_and(|list| list.keys.is_some());
            if lacks_keys || confirmed.is_some_and(|at| Some(at) < known.confirmed) {
                return;
            }
            has_changed = list.is_none_or(|list| list.keys != keys);
            if has_changed {
                known.list = Some(Arc::new(KeyList::new(keys, self.recovery)));
            }
            known.confirmed = confirmed.or(known.confirmed);
            known.clock = clock;
        });
        if has_changed {
            self.changes.send_replace(());
        }
    }
}

struct Stored {
    /// Whether this replica has any rows.
    has_rows: bool,
    clock: Timestamp,
    keys: Option<Arc<ApiKeys>>,
}

fn stored_keys<R: ReadRows + ?Sized>(rows: &R) -> Result<Stored, Fault> {
    let group = rows.partition()?;
    Ok(Stored {
        has_rows: group.is_some(),
        clock: group.unwrap_or_default().clock,
        keys: rows.api_keys()?,
    })
}

fn log(fault: &Fault) {
    static LOG: ProblemLog = ProblemLog::new();
    if LOG.is_due() {
        tracing::error!(%fault, "cannot read the API keys of this replica");
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use holdfast_scheduler::{entry::NodeSecret, values::people::People};

    use super::*;

    /// What a node knows that has rows with or without keys.
    fn stored(has_keys: bool) -> Known {
        let keys = ApiKeys {
            node_secret: NodeSecret([7; 32]),
            open_until: Timestamp(0),
            by_name: BTreeMap::new(),
            people: People::default(),
        };
        let keys = has_keys.then(|| Arc::new(keys));
        Known {
            list: Some(Arc::new(KeyList::new(keys, None))),
            ..Known::default()
        }
    }

    /// Whether a request without a key is answered at the end of the wait.
    fn is_open(known: &Known, trusted: Trusted, has_heard_leader: bool) -> bool {
        let usable = known.usable(trusted, || has_heard_leader);
        let list = usable.map_or_else(|| known.fallback(trusted, has_heard_leader), Ok);
        list.is_ok_and(|list| list.keys.is_none())
    }

    #[test]
    fn a_node_that_has_not_copied_the_keys_yet_answers_only_clients_on_its_own_machine() {
        // A new node has no rows at first, and then those from before the first key.
        for known in [Known::default(), stored(false)] {
            assert!(!is_open(&known, Trusted::Confirmed, true));
            assert!(!is_open(&known, Trusted::LastKnown, true));
            assert!(is_open(&known, Trusted::Stored, true));
            let refusal = known.fallback(Trusted::LastKnown, true).unwrap_err();
            assert!(refusal.message().contains("use another node"), "{refusal}");
        }
        for trusted in [Trusted::LastKnown, Trusted::Stored] {
            assert!(!is_open(&stored(true), trusted, true), "{trusted:?}");
        }
    }

    #[test]
    fn a_node_that_cannot_read_the_keys_blames_its_data_and_sends_clients_to_other_nodes() {
        let damaged = Known {
            fault: Some(Fault("a block is damaged".to_owned())),
            ..Known::default()
        };
        let refusal = damaged.fallback(Trusted::Confirmed, false).unwrap_err();
        assert_eq!(status::code(&refusal).unwrap().id, "HF9001");
        // Clients try another node after this status only.
        assert_eq!(refusal.code(), tonic::Code::Unavailable);
        assert!(is_open(&damaged, Trusted::Stored, true));
    }

    #[test]
    fn a_cluster_without_keys_shows_its_state_while_it_is_formed_and_without_a_quorum() {
        let forming = Known::default();
        assert!(is_open(&forming, Trusted::LastKnown, false));
        assert!(!is_open(&forming, Trusted::Confirmed, false));
        let restarted = stored(false);
        assert!(is_open(&restarted, Trusted::LastKnown, false));
        assert!(is_open(&restarted, Trusted::Confirmed, false));
        let confirmed = Known {
            confirmed: Some(Instant::now()),
            ..restarted
        };
        for trusted in [Trusted::Confirmed, Trusted::LastKnown] {
            assert!(is_open(&confirmed, trusted, true), "{trusted:?}");
        }
    }
}
