//! `Gate`: bounds the new work that a leader has proposed and not committed yet.
//!
//! All other commands pass it by, so a partition finishes what it has begun. A call that finds no room waits briefly, because
//! the sender of a webhook may not repeat it. Whoever has most in flight waits longest, and is refused first.

mod limit;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use holdfast_scheduler::ids::Name;
use parking_lot::Mutex;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

use self::limit::AdaptiveLimit;

const WAIT_MAX: Duration = Duration::from_secs(2);
const WAITERS_MAX: usize = 4_096;
/// A call that waits this long is no part of a short burst.
const LATE_AFTER: Duration = Duration::from_millis(500);
/// An overload lasts this long after the last call was late, and after the last commit.
const OVERLOAD_LASTS: Duration = Duration::from_secs(5);

/// Whose work a command is. The name tells programs apart that call through one proxy.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Source {
    /// `None` for what workflows send. The name is then that of the sender.
    pub host: Option<IpAddr>,
    pub name: WorkName,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum WorkName {
    Workflow(Name),
    /// A signal, or a request that starts no run.
    Message(Name),
}

#[derive(Default)]
pub struct Gate(Mutex<State>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GateCounts {
    pub limit: usize,
    pub waiting: usize,
    /// Since the start of this node.
    pub refused: u64,
}

/// A place among the commands in flight. It is free again when this is dropped.
pub struct Pass<'a> {
    gate: &'a Gate,
    source: Source,
    began: Instant,
}

#[derive(Default)]
struct State {
    limit: AdaptiveLimit,
    in_flight: usize,
    waiting: usize,
    refused: u64,
    last_ticket: u64,
    last_late: Option<(Instant, Source)>,
    last_commit: Option<Instant>,
    /// Only those that have a command in flight or waiting.
    sources: BTreeMap<Source, Share>,
}

#[derive(Default)]
struct Share {
    in_flight: usize,
    /// By their tickets. One whose channel is closed is refused.
    waiters: BTreeMap<u64, oneshot::Sender<()>>,
}

/// Leaves the queue when it is dropped, and returns a place that it has got and not taken.
struct Waiter<'a> {
    gate: &'a Gate,
    source: &'a Source,
    ticket: u64,
    admitted: oneshot::Receiver<()>,
}

impl Gate {
    /// Returns `None` if the command is refused.
    pub async fn enter(&self, source: Source) -> Option<Pass<'_>> {
        let queued = self.0.lock().take_place_or_queue(&source);
        if let Some((ticket, admitted)) = queued {
            let mut waiter = Waiter {
                gate: self,
                source: &source,
                ticket,
                admitted,
            };
            let since = Instant::now();
            let admission = Box::pin(timeout(WAIT_MAX, &mut waiter.admitted)); // few calls need this large future
            let is_refused = !matches!(admission.await, Ok(Ok(())));
            if is_refused || since.elapsed() >= LATE_AFTER {
                let mut state = self.0.lock();
                state.last_late = Some((Instant::now(), source.clone()));
                state.refused += u64::from(is_refused);
            }
            if is_refused {
                return None;
            }
        }
        Some(Pass {
            gate: self,
            source,
            began: Instant::now(),
        })
    }

    /// Whose work has had to wait lately. `None` also if nothing is committed, because load is then not the cause.
    pub fn overload(&self) -> Option<Source> {
        let state = self.0.lock();
        let (late_at, source) = state.last_late.as_ref()?;
        let since = state.last_commit?.min(*late_at);
        (since.elapsed() < OVERLOAD_LASTS).then(|| source.clone())
    }

    pub fn counts(&self) -> GateCounts {
        let state = self.0.lock();
        GateCounts {
            limit: state.limit.get(),
            waiting: state.waiting,
            refused: state.refused,
        }
    }
}

impl Pass<'_> {
    /// Adapts the limit to the time that the command has taken.
    pub fn committed(self) {
        let mut state = self.gate.0.lock();
        let (in_flight, now) = (state.in_flight, Instant::now());
        state.limit.note_commit(self.began, now, in_flight);
        state.last_commit = Some(now);
    }
}

impl Drop for Pass<'_> {
    fn drop(&mut self) {
        self.gate.0.lock().free_place(&self.source);
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let mut state = self.gate.0.lock();
        if self.admitted.try_recv().is_ok() {
            state.free_place(self.source);
        } else {
            state.remove_waiter(self.source, self.ticket);
        }
    }
}

impl State {
    /// Returns `None` if there was room.
    fn take_place_or_queue(&mut self, source: &Source) -> Option<(u64, oneshot::Receiver<()>)> {
        let share = self.sources.entry(source.clone()).or_default();
        if self.waiting == 0 && self.in_flight < self.limit.get() {
            share.in_flight += 1;
            self.in_flight += 1;
            return None;
        }
        let (admit, admitted) = oneshot::channel();
        self.last_ticket += 1;
        share.waiters.insert(self.last_ticket, admit);
        self.waiting += 1;
        if self.waiting > WAITERS_MAX {
            self.refuse_newest_of_greediest();
        }
        Some((self.last_ticket, admitted))
    }

    fn refuse_newest_of_greediest(&mut self) {
        let newest = self.sources.iter().filter_map(|(source, share)| {
            let (ticket, _) = share.waiters.last_key_value()?;
            Some((share.in_flight + share.waiters.len(), *ticket, source))
        });
        if let Some((_, ticket, source)) = newest.max() {
            self.remove_waiter(&source.clone(), ticket);
        }
    }

    fn remove_waiter(&mut self, source: &Source, ticket: u64) {
        let share = self.sources.get_mut(source);
        if share.is_some_and(|share| share.waiters.remove(&ticket).is_some()) {
            self.waiting -= 1;
            self.forget_if_idle(source);
        }
    }

    fn free_place(&mut self, source: &Source) {
        if let Some(share) = self.sources.get_mut(source) {
            share.in_flight -= 1;
            self.in_flight -= 1;
            self.forget_if_idle(source);
        }
        while self.waiting > 0 && self.in_flight < self.limit.get() {
            self.admit_oldest_of_most_modest();
        }
    }

    fn admit_oldest_of_most_modest(&mut self) {
        let waiting = self.sources.iter().filter_map(|(source, share)| {
            let (ticket, _) = share.waiters.first_key_value()?;
            let gives_way = share.in_flight > 0 && self.adds_to_waiting_sends(source);
            Some((gives_way, share.in_flight, *ticket, source))
        });
        let next = waiting.min().map(|(.., source)| source.clone());
        let share = next.and_then(|source| self.sources.get_mut(&source));
        let share = share.expect("a waiter is counted only while its source has it");
        if let Some((_, admit)) = share.waiters.pop_first() {
            _ = admit.send(()); // a waiter leaves the queue before it closes its channel
            share.in_flight += 1;
            self.in_flight += 1;
            self.waiting -= 1;
        }
    }

    /// Whether a caller brings more work to a workflow whose runs cannot get their own sends through. It then has only one place.
    fn adds_to_waiting_sends(&self, source: &Source) -> bool {
        let sends = Source {
            host: None,
            name: source.name.clone(),
        };
        let share = source.host.and_then(|_| self.sources.get(&sends));
        share.is_some_and(|share| !share.waiters.is_empty())
    }

    fn forget_if_idle(&mut self, source: &Source) {
        let is_idle = |share: &Share| share.in_flight == 0 && share.waiters.is_empty();
        if self.sources.get(source).is_some_and(is_idle) {
            self.sources.remove(source);
        }
    }
}
