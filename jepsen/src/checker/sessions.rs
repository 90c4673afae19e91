//! The sessions of workers as the log shows them: what each could do, and how much work it had at each time.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::excuses;
use crate::checker::impact::Reach;
use crate::checker::log::{LogEntry, run_of};
use crate::checker::spans::Spans;
use crate::checker::test_run::{MS, TestRun};
use crate::records::{TapEvent, Work};

/// The time in which a healthy worker returns to a group that has a leader again. A longer lease term adds nothing to it.
const FIND_LEADER_MAX_NS: u64 = 5_000 * MS;

#[derive(Debug, Default)]
pub struct Session<'a> {
    pub group: u32,
    pub id: u64,
    pub worker: &'a str,
    pub process: &'a str,
    pub slots: u32,
    pub capacity: Option<u32>,
    pub attached_at: u64,
    /// When it got leases.
    pub leased_at: Vec<u64>,
    /// Its load after each entry that concerned it, with the time.
    pub loads: Vec<(u64, Load)>,
    ended_at: Option<u64>,
    attached_again_at: Vec<u64>,
    needs: &'a [String],
    protocol: u32,
    /// What it has at the entry that is being read.
    leases: BTreeMap<u64, &'a Work>,
    waiting_steps: BTreeSet<&'a Work>,
    stopping: u32,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Load {
    /// The leases on steps, probes and undos.
    pub attempts: usize,
    /// These, the attempts that are stopping, and the drivers that keep a place for their next step.
    pub places: usize,
}

impl Session<'_> {
    /// `needs` are those of `TapEvent::Ready`.
    pub fn serves(&self, needs: &str) -> bool {
        let (name, protocol) = needs.split_once(", protocol ").unwrap_or((needs, "0"));
        protocol
            .parse()
            .is_ok_and(|needed: u32| needed <= self.protocol)
            && self.needs.iter().any(|served| served == name)
    }

    pub fn load_at(&self, t: u64) -> Load {
        let earlier = &self.loads[..self.loads.partition_point(|(at, _)| *at <= t)];
        earlier.last().map_or_default(|(_, load)| *load)
    }

    /// From when on its worker may have been dead, or may have given it up. A session expires some time after that.
    pub fn lost_at(&self, test: &TestRun<'_>) -> u64 {
        let setup = &test.recorded.setup;
        self.ended_at
            .map_or(u64::MAX, |t| t.saturating_sub(2 * setup.term_ms * MS))
    }

    /// Whether its worker may have given up its leases, because its stream was broken. The log shows only the end of such
    /// a time, which began at most a term before the last lease.
    pub fn may_be_cut_off(&self, test: &TestRun<'_>, t: u64) -> bool {
        let term_ns = test.recorded.setup.term_ms * MS;
        let returns = self.attached_again_at.iter().map(|at| (*at, at + term_ns));
        let mut ends = returns.chain(self.ended_at.map(|at| (at, u64::MAX)));
        ends.any(|(at, until)| {
            let earlier = &self.leased_at[..self.leased_at.partition_point(|leased| *leased < at)];
            t <= until && earlier.last().is_some_and(|last| *last <= t + term_ns)
        })
    }

    fn record_load(&mut self, t: u64) {
        let leased = self.leases.values().copied();
        let (drives, attempts): (Vec<&Work>, Vec<&Work>) =
            leased.partition(|work| matches!(work, Work::Drive { .. }));
        let steps = attempts.iter().chain(&self.waiting_steps);
        let with_steps: BTreeSet<&str> = steps.map(|step| run_of(step)).collect();
        let idle = drives
            .iter()
            .filter(|drive| !with_steps.contains(run_of(drive)));
        let load = Load {
            attempts: attempts.len(),
            places: attempts.len() + idle.count() + self.stopping as usize,
        };
        self.loads.push((t, load));
    }
}

/// The sessions of each worker process, in all groups.
pub fn of_processes<'a>(test: &TestRun<'a>) -> Vec<Vec<Session<'a>>> {
    let mut processes: BTreeMap<&str, Vec<Session<'a>>> = BTreeMap::new();
    for log in test.log.groups.values() {
        let mut group = GroupSessions::default();
        for entry in log.values() {
            group.read(*entry);
        }
        for session in group.sessions.into_values() {
            processes.entry(session.process).or_default().push(session);
        }
    }
    processes.into_values().collect()
}

/// The times in which faults may have kept a worker from the leader of some group. After a fault of its own, it needs up to a
/// lease term to return, and to take its places back from that group.
pub fn times_without_contact(test: &TestRun<'_>, worker: &str) -> Spans {
    // The workers of a user have other names than the harness gives to their processes.
    let is_own = |name: &str| {
        name.strip_prefix('w')
            .is_some_and(|rest| rest.parse::<u16>().is_ok())
    };
    let term_ns = test.recorded.setup.term_ms * MS;
    let mut spans = Vec::new();
    for window in &test.fault_windows {
        let names_workers = window.targets.iter().any(|target| is_own(target));
        let hits_others = is_own(worker) && names_workers && !window.hits(worker);
        if window.impact.reach == Reach::Workers && !hits_others {
            let (from, to) = window.span();
            spans.push((from, to.saturating_add(term_ns)));
        }
    }
    for group in test.log.groups.keys() {
        for (from, to) in excuses::of_group(test, *group).iter() {
            spans.push((from, to.saturating_add(term_ns.min(FIND_LEADER_MAX_NS))));
        }
    }
    spans.into_iter().collect()
}

/// The sessions of one group, while its log is read.
#[derive(Default)]
struct GroupSessions<'a> {
    sessions: BTreeMap<u64, Session<'a>>,
    /// The session for which each local step waits.
    drivers: BTreeMap<&'a Work, u64>,
    changed: BTreeSet<u64>,
}

impl<'a> GroupSessions<'a> {
    fn read(&mut self, entry: LogEntry<'a>) {
        for event in &entry.record.events {
            self.follow(event, entry);
        }
        for id in std::mem::take(&mut self.changed) {
            self.sessions
                .entry(id)
                .and_modify(|session| session.record_load(entry.applied_at));
        }
    }

    fn follow(&mut self, event: &'a TapEvent, entry: LogEntry<'a>) {
        match event {
            TapEvent::SessionAttached { session, process } => self.attach(*session, process, entry),
            TapEvent::Serves {
                session,
                needs,
                protocol,
                slots,
            } => self.change(*session, |session| {
                session.needs = needs;
                session.protocol = *protocol;
                session.slots = *slots;
            }),
            TapEvent::Capacity {
                session,
                total,
                stopping,
                ..
            } => self.change(*session, |session| {
                session.capacity = Some(*total);
                session.stopping = *stopping;
            }),
            TapEvent::SessionEnded { session } => self.change(*session, |session| {
                session.ended_at.get_or_insert(entry.applied_at);
                session.stopping = 0;
            }),
            TapEvent::LeaseBegan {
                work,
                session,
                fence,
                ..
            } => {
                self.end_wait(work);
                self.change(*session, |session| {
                    session.leases.insert(*fence, work);
                    session.leased_at.push(entry.applied_at);
                });
            }
            TapEvent::LeaseEnded { session, fence, .. } => self.change(*session, |session| {
                session.leases.remove(fence);
            }),
            TapEvent::WaitsForRoom { work, session } => {
                self.end_wait(work);
                self.drivers.insert(work, *session);
                self.change(*session, |session| {
                    session.waiting_steps.insert(work);
                });
            }
            TapEvent::Ready { work, .. } | TapEvent::NotReady { work } => self.end_wait(work),
            TapEvent::Run { .. } | TapEvent::RequestSettled { .. } | TapEvent::Emitted { .. } => {}
        }
    }

    fn attach(&mut self, id: u64, process: &'a str, entry: LogEntry<'a>) {
        let mut commands = entry.record.commands.iter();
        let attach =
            commands.find(|command| command.kind == "attach" && command.session == Some(id));
        self.change(id, |session| {
            session.attached_again_at.push(entry.applied_at);
        });
        self.sessions.entry(id).or_insert_with(|| Session {
            group: entry.record.group,
            id,
            worker: attach
                .and_then(|attach| attach.name.as_deref())
                .unwrap_or(process),
            process,
            attached_at: entry.applied_at,
            ..Session::default()
        });
    }

    fn end_wait(&mut self, work: &'a Work) {
        if let Some(driver) = self.drivers.remove(work) {
            self.change(driver, |session| {
                session.waiting_steps.remove(work);
            });
        }
    }

    fn change(&mut self, id: u64, change: impl FnOnce(&mut Session<'a>)) {
        self.sessions.entry(id).and_modify(change);
        self.changed.insert(id);
    }
}
