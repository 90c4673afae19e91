//! Collects commands into log entries, and answers each command exactly once.
//!
//! A new entry is cut when the queue holds at least as many commands as are in flight. Commands enter the log in the
//! order in which they were proposed. The size of the queue is limited.
//!
//! Between sites, that rule alone would let a command wait for the round trip of the entries before it. So entries are
//! also cut at short intervals there.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use metrics::Histogram;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until};

use crate::adapter::consensus::{Consensus, LeaderHint, WriteOutcome};
use crate::adapter::stages;
use crate::environment::StampSource;
use crate::error::ProposeError;
use crate::failpoints;
use crate::machine::{Encoded, Machine};
use crate::types::{GroupId, NodeId, Position};

/// With up to 128 grants in each command, an entry has as many grants as the 16-bit slot of a fence can number.
const COMMANDS_PER_ENTRY_MAX: usize = 512;
/// The size of an entry with several commands. A larger one would delay the next entry.
const ENTRY_BYTES_MAX: usize = 256 * 1024;
/// The size of a command. A large one gets an entry of its own.
const COMMAND_BYTES_MAX: usize = 1024 * 1024;
/// Four entries keep the log busy during a sync and a round trip. More would only add latency when a follower is slow.
const ENTRIES_IN_FLIGHT_MAX: usize = 4;
/// Between sites, a command waits for its entry for the time of a commit divided by this number.
const ENTRIES_PER_ROUND_TRIP: u32 = 12;
/// Each entry and the notice of its commit take a place in the stream to a follower.
const ENTRIES_BETWEEN_SITES_MAX: usize = crate::peer::append_stream::IN_FLIGHT_MAX / 2;
/// Sites may be so near that more entries would cost more time than they save.
const ENTRY_INTERVAL_MIN: Duration = Duration::from_millis(2);
/// The size of the queue. A disk writes this much in a few hundred milliseconds.
const QUEUED_BYTES_MAX: usize = 8 * 1024 * 1024;
/// When a caller should try again after the queue was full.
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// After a change of the leader, the log of the new leader shows whether entries in flight were committed. A node that
/// was removed from the group does not get that log, and answers `Unknown` after this time.
const OUTCOME_KNOWN_WITHIN: Duration = Duration::from_secs(5);

/// Called once with the answer, on any thread. It must not block.
pub(crate) type Done<M> =
    Box<dyn FnOnce(Result<(<M as Machine>::Reply, Position), ProposeError>) + Send>;

struct Queued<M: Machine> {
    command: Encoded,
    since: Instant,
    done: Done<M>,
}

struct Queue<M: Machine> {
    commands: VecDeque<Queued<M>>,
    /// The size of `commands`.
    bytes: usize,
    in_flight: BTreeMap<u64, InFlight<M>>,
    /// The number of the last entry.
    last_entry: u64,
    /// How many calls of [`Proposer::together`] are in progress.
    holds: usize,
    /// How long after an entry the next one is cut, however few commands it has. `None` within one site.
    entry_interval: Option<Duration>,
    is_stopped: bool,
}

impl<M: Machine> Queue<M> {
    fn is_entry_due(&self) -> bool {
        let in_flight = self.in_flight.values().map(|entry| entry.callbacks.len());
        (self.holds == 0 && is_entry_due(self.commands.len(), in_flight))
            || self
                .end_of_interval()
                .is_some_and(|end| end <= Instant::now())
    }

    /// When the queued commands get an entry, if they wait only for that time.
    fn end_of_interval(&self) -> Option<Instant> {
        let interval = self.entry_interval?;
        let (_, newest) = self.in_flight.last_key_value()?;
        let has_room = self.in_flight.len() < ENTRIES_BETWEEN_SITES_MAX;
        (has_room && self.holds == 0 && !self.commands.is_empty()).then(|| newest.began + interval)
    }
}

/// Whether to cut an entry now. `in_flight` are the numbers of commands in the entries in flight. Every entry costs
/// about the same, so a few commands wait for others while many are in flight. With nothing in flight no command waits.
fn is_entry_due(commands: usize, in_flight: impl ExactSizeIterator<Item = usize>) -> bool {
    commands > 0 && in_flight.len() < ENTRIES_IN_FLIGHT_MAX && commands >= in_flight.sum()
}

/// An entry without an outcome yet.
struct InFlight<M: Machine> {
    callbacks: Vec<Done<M>>,
    began: Instant,
}

pub(crate) struct Proposer<M: Machine> {
    group: GroupId,
    this: NodeId,
    consensus: Arc<Consensus>,
    stamps: Arc<dyn StampSource>,
    leader: watch::Receiver<LeaderHint>,
    queue: Mutex<Queue<M>>,
    /// Wakes [`Proposer::run`].
    work: Notify,
    /// Notified when no entry is in flight any more.
    drained: Notify,
    /// How long the first command of an entry was queued.
    queue_time: Histogram,
    entry_commands: Histogram,
    /// The time from the append of an entry to its replies.
    commit_time: Histogram,
}

impl<M: Machine> Proposer<M> {
    pub(crate) fn new(
        group: GroupId,
        consensus: Arc<Consensus>,
        stamps: Arc<dyn StampSource>,
        leader: watch::Receiver<LeaderHint>,
    ) -> Arc<Self> {
        let queue = Queue {
            commands: VecDeque::new(),
            bytes: 0,
            in_flight: BTreeMap::new(),
            last_entry: 0,
            holds: 0,
            entry_interval: consensus.spans_sites.then_some(ENTRY_INTERVAL_MIN),
            is_stopped: false,
        };
        Arc::new(Self {
            group,
            this: consensus.this,
            consensus,
            stamps,
            leader,
            queue: Mutex::new(queue),
            work: Notify::new(),
            drained: Notify::new(),
            queue_time: stages::histogram(group, "queued"),
            entry_commands: metrics::histogram!("holdfast_raft_entry_commands", "group" => group.0.to_string()),
            commit_time: metrics::histogram!("holdfast_raft_commit_duration_seconds", "group" => group.0.to_string()),
        })
    }

    /// Queues a command, or answers at once if that is not possible.
    pub(crate) fn propose(&self, command: M::Command, done: Done<M>) {
        let hint = *self.leader.borrow();
        if !hint.is_self {
            return done(Err(self.not_leader(hint.leader)));
        }
        let command = M::encode(&command);
        let bytes = command.len();
        if bytes > COMMAND_BYTES_MAX {
            return done(Err(ProposeError::TooLarge {
                bytes,
                bytes_max: COMMAND_BYTES_MAX,
            }));
        }
        let mut queue = self.queue.lock();
        if queue.is_stopped {
            drop(queue);
            return done(Err(ProposeError::Stopped));
        }
        if queue.bytes + bytes > QUEUED_BYTES_MAX {
            let queued_bytes = queue.bytes;
            drop(queue);
            return done(Err(ProposeError::Overloaded {
                group: self.group,
                queued_bytes,
                retry_after: RETRY_AFTER,
            }));
        }
        queue.bytes += bytes;
        queue.commands.push_back(Queued {
            command,
            since: Instant::now(),
            done,
        });
        let needs_timer = queue.commands.len() == 1 && queue.end_of_interval().is_some();
        let is_entry_due = queue.is_entry_due();
        drop(queue);
        if is_entry_due || needs_timer {
            self.work.notify_one();
        }
    }

    /// Cuts no entry while `propose` runs, so that its commands can share one.
    pub(crate) fn together<T>(&self, propose: impl FnOnce() -> T) -> T {
        self.queue.lock().holds += 1;
        let _hold = Hold(self);
        propose()
    }

    fn not_leader(&self, leader: Option<NodeId>) -> ProposeError {
        ProposeError::NotLeader {
            group: self.group,
            leader,
        }
    }

    /// The number of commands that are not part of an entry yet.
    pub(crate) fn pending(&self) -> usize {
        self.queue.lock().commands.len()
    }

    /// Cuts entries until the proposer is stopped.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut leader = self.leader.clone();
        let mut has_leader_watch = true;
        let mut lost_leadership_at = None;
        loop {
            let woken = self.work.notified();
            let hint = *leader.borrow_and_update();
            if hint.is_self {
                lost_leadership_at = None;
            } else {
                lost_leadership_at.get_or_insert_with(Instant::now);
                self.refuse_queued(hint.leader);
            }
            loop {
                match self.cut() {
                    Cut::Entry(commands) => self.write(commands).await,
                    Cut::NotDue => break,
                    Cut::Stopped => return,
                }
            }
            let cut_at = self.queue.lock().end_of_interval();
            let is_in_flight = !self.queue.lock().in_flight.is_empty();
            let give_up_at = lost_leadership_at
                .filter(|_| is_in_flight)
                .map(|lost| lost + self.outcome_known_within());
            tokio::select! {
                biased;
                () = woken => {}
                changed = leader.changed(), if has_leader_watch => has_leader_watch = changed.is_ok(),
                () = sleep_until(cut_at.unwrap_or_else(Instant::now)), if cut_at.is_some() => {}
                () = sleep_until(give_up_at.unwrap_or_else(Instant::now)), if give_up_at.is_some() => {
                    self.give_up();
                }
            }
        }
    }

    /// Refuses the queued commands, which were not appended.
    fn refuse_queued(&self, leader: Option<NodeId>) {
        let mut queue = self.queue.lock();
        let commands = std::mem::take(&mut queue.commands);
        queue.bytes = 0;
        drop(queue);
        let callbacks = commands.into_iter().map(|queued| queued.done).collect();
        refuse::<M>(callbacks, &self.not_leader(leader));
    }

    /// Answers `Unknown` to everything in flight.
    pub(crate) fn give_up(&self) {
        let in_flight = std::mem::take(&mut self.queue.lock().in_flight);
        for entry in in_flight.into_values() {
            self.answer(WriteOutcome::Unknown, entry);
        }
    }

    /// If this node is unfit, its callers learn the outcome sooner by repeating their calls at the new leader.
    fn outcome_known_within(&self) -> Duration {
        match self.consensus.peers.fitness.unfit(self.consensus.this) {
            Some(_) => Duration::ZERO,
            None => OUTCOME_KNOWN_WITHIN,
        }
    }

    /// Takes no more commands, and refuses the queued ones.
    pub(crate) fn stop(&self) {
        let mut queue = self.queue.lock();
        queue.is_stopped = true;
        let commands = std::mem::take(&mut queue.commands);
        drop(queue);
        for queued in commands {
            (queued.done)(Err(ProposeError::Stopped));
        }
        self.work.notify_one();
    }

    /// Waits until no entry is in flight.
    pub(crate) async fn drained(&self) {
        loop {
            let mut drained = std::pin::pin!(self.drained.notified());
            drained.as_mut().enable();
            let is_drained = self.queue.lock().in_flight.is_empty();
            if is_drained {
                return;
            }
            drained.await;
        }
    }

    /// Takes the commands of the next entry out of the queue.
    fn cut(&self) -> Cut<M> {
        let mut queue = self.queue.lock();
        if queue.is_stopped {
            return Cut::Stopped;
        }
        if !queue.is_entry_due() {
            return Cut::NotDue;
        }
        let (mut count, mut bytes) = (0, 0);
        for Queued { command, .. } in queue.commands.iter().take(COMMANDS_PER_ENTRY_MAX) {
            let is_alone = matches!(command, Encoded::Entry(_));
            if count > 0 && (is_alone || bytes + command.len() > ENTRY_BYTES_MAX) {
                break;
            }
            bytes += command.len();
            count += 1;
            if is_alone {
                break;
            }
        }
        queue.bytes -= bytes;
        Cut::Entry(queue.commands.drain(..count).collect())
    }

    async fn write(self: &Arc<Self>, commands: Vec<Queued<M>>) {
        if let Some(first) = commands.first() {
            self.queue_time.record(first.since.elapsed());
        }
        let (commands, callbacks): (Vec<Encoded>, Vec<Done<M>>) = commands
            .into_iter()
            .map(|queued| (queued.command, queued.done))
            .unzip();
        let hint = *self.leader.borrow();
        if !hint.is_self {
            return refuse::<M>(callbacks, &self.not_leader(hint.leader));
        }
        #[expect(clippy::cast_precision_loss, reason = "a histogram of at most 512")]
        self.entry_commands.record(commands.len() as f64);
        let batch = self.encode_entry(commands);
        let proposer = Arc::clone(self);
        let number = self.register_entry(callbacks);
        let done = move |outcome| proposer.complete_entry(number, outcome);
        self.consensus
            .write(batch, Some((hint.term, self.this)), done)
            .await;
    }

    fn encode_entry(&self, commands: Vec<Encoded>) -> Bytes {
        let mut items = Vec::with_capacity(commands.len());
        for command in commands {
            match command {
                Encoded::Item(item) => items.push(item),
                Encoded::Entry(entry) => return entry, // `cut` returns it alone
            }
        }
        M::entry(self.stamps.stamp(), &items)
    }

    /// The feature level that a new member has to support.
    pub(crate) fn level(&self) -> u32 {
        self.stamps.stamp().level
    }

    /// Adds an entry to those in flight. Returns its number.
    fn register_entry(&self, callbacks: Vec<Done<M>>) -> u64 {
        let mut queue = self.queue.lock();
        queue.last_entry += 1;
        let number = queue.last_entry;
        let began = Instant::now();
        queue
            .in_flight
            .insert(number, InFlight { callbacks, began });
        number
    }

    fn complete_entry(&self, number: u64, outcome: WriteOutcome) {
        let mut queue = self.queue.lock();
        let Some(entry) = queue.in_flight.remove(&number) else {
            return; // `give_up` has answered it
        };
        if let Some(interval) = &mut queue.entry_interval {
            *interval = (entry.began.elapsed() / ENTRIES_PER_ROUND_TRIP).max(ENTRY_INTERVAL_MIN);
        }
        let has_commands = !queue.commands.is_empty();
        let is_drained = queue.in_flight.is_empty();
        drop(queue);
        if has_commands {
            self.work.notify_one();
        }
        self.answer(outcome, entry);
        if is_drained {
            self.drained.notify_waiters();
        }
    }

    fn answer(&self, outcome: WriteOutcome, InFlight { callbacks, began }: InFlight<M>) {
        let group = self.group;
        let result = match outcome {
            WriteOutcome::Applied { index, replies } => {
                self.commit_time.record(began.elapsed());
                failpoints::reach("reply::before");
                match replies.downcast::<Vec<M::Reply>>() {
                    Ok(replies) if replies.len() == callbacks.len() => {
                        for (slot, (reply, done)) in (0..).zip(replies.into_iter().zip(callbacks)) {
                            done(Ok((reply, Position { group, index, slot })));
                        }
                        "applied"
                    }
                    // Without one reply per command, no reply can be assigned to its command.
                    Ok(_) | Err(_) => {
                        refuse::<M>(callbacks, &ProposeError::Unknown);
                        "unknown"
                    }
                }
            }
            WriteOutcome::NotLeader { leader } => {
                refuse::<M>(callbacks, &self.not_leader(leader));
                "not_leader"
            }
            WriteOutcome::Unknown => {
                refuse::<M>(callbacks, &ProposeError::Unknown);
                "unknown"
            }
        };
        let label = group.0.to_string();
        metrics::counter!("holdfast_raft_proposals_total", "group" => label, "result" => result)
            .increment(1);
    }
}

/// Ends a call of [`Proposer::together`], also after a panic.
struct Hold<'a, M: Machine>(&'a Proposer<M>);

impl<M: Machine> Drop for Hold<'_, M> {
    fn drop(&mut self) {
        let mut queue = self.0.queue.lock();
        queue.holds -= 1;
        let needs_timer = queue.end_of_interval().is_some();
        let is_entry_due = queue.is_entry_due();
        drop(queue);
        if is_entry_due || needs_timer {
            self.0.work.notify_one();
        }
    }
}

enum Cut<M: Machine> {
    Entry(Vec<Queued<M>>),
    NotDue,
    Stopped,
}

fn refuse<M: Machine>(callbacks: Vec<Done<M>>, error: &ProposeError) {
    for done in callbacks {
        done(Err(error.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_commands_wait_while_many_are_in_flight_and_none_waits_otherwise() {
        let is_due =
            |commands, in_flight: &[usize]| is_entry_due(commands, in_flight.iter().copied());
        assert!(is_due(1, &[]), "nothing is in flight");
        assert!(!is_due(0, &[]));
        assert!(is_due(1, &[1]) && is_due(60, &[20, 40]));
        assert!(!is_due(59, &[20, 40]), "fewer than are in flight");
        assert!(!is_due(512, &[1, 1, 1, 1]), "four entries are the maximum");
    }
}
