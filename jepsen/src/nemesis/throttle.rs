//! The fault `throttle`: nodes and workers get a quota of processor time in each period, as in a container.
//!
//! A process that has used its quota is stopped by a signal until the next period, together with all that it has started.
//! So the fault needs no root. It reserves no node, because a slow node has to count as healthy.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use holdfast_local::cluster::Process;
use holdfast_local::procfs::{Stat, pids};

use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::records::FaultStatus::{Healed, Indeterminate, Installed};
use crate::run::{Injection, Testbed};

const PERIOD: Duration = Duration::from_millis(100);
/// With much less, an unoptimized node has no time left beside its heartbeats.
const NODE_QUOTAS_MS: [u64; 3] = [25, 35, 50];
const WORKER_QUOTA: Duration = Duration::from_millis(10);
const THROTTLED_MS: (u64, u64) = (4_000, 15_000);
/// The kernel reports processor time in steps of this size.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How often all processes are searched for new children.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// What the threads of one fault share.
struct Throttle {
    node_quota: Duration,
    /// How often a process had used its quota.
    stops: AtomicU32,
}

pub(super) async fn throttle(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let quota = Duration::from_millis(*dice.pick(&NODE_QUOTAS_MS));
    let end = Instant::now() + Duration::from_millis(dice.between(THROTTLED_MS.0, THROTTLED_MS.1));
    let names = choose_targets(testbed, dice);
    let targets: Vec<&str> = names.iter().map(String::as_str).collect();
    let throttle = Arc::new(Throttle::new(quota));
    let t = monotonic_ns();
    // The threads end by themselves, and leave nothing stopped, even if this task is aborted.
    let threads = tokio::task::spawn_blocking({
        let (throttle, testbed, names) =
            (Arc::clone(&throttle), Arc::clone(testbed), names.clone());
        move || throttle.limit_all(&testbed, &names, end)
    });
    let stops = || throttle.stops.load(Ordering::Relaxed);
    while stops() == 0 && !threads.is_finished() {
        tokio::time::sleep(PERIOD).await;
    }
    let status = if stops() > 0 {
        Installed
    } else {
        Indeterminate
    };
    let note = format!("of each {PERIOD:?}, a node gets {quota:?} and a worker {WORKER_QUOTA:?}");
    fault.record_at(t, &targets, status, &note);
    threads.await.expect("the threads do not panic");
    let note = format!("a quota was used up {} times", stops());
    fault.record(&targets, Healed, &note);
}

/// Gives all nodes the smallest quota, as a part of another fault.
pub(super) async fn throttle_nodes(testbed: &Arc<Testbed>, duration: Duration) {
    let (testbed, end) = (Arc::clone(testbed), Instant::now() + duration);
    let threads = tokio::task::spawn_blocking(move || {
        let members = testbed.members();
        let names: Vec<String> = members.iter().map(|member| member.name.clone()).collect();
        Throttle::new(Duration::from_millis(NODE_QUOTAS_MS[0])).limit_all(&testbed, &names, end);
    });
    threads.await.expect("the threads do not panic");
}

/// One node, all nodes, all workers, or everything.
fn choose_targets(testbed: &Testbed, dice: &mut Dice) -> Vec<String> {
    let (members, workers) = (testbed.members(), testbed.workers());
    let nodes = members.iter().map(|member| member.name.clone());
    let workers = workers.iter().map(|worker| worker.name().to_owned());
    match dice.below(5) {
        0 => vec![dice.pick(&members).name.clone()],
        1 => nodes.collect(),
        2 => workers.collect(),
        _ => nodes.chain(workers).collect(),
    }
}

impl Throttle {
    fn new(node_quota: Duration) -> Self {
        Self {
            node_quota,
            stops: AtomicU32::new(0),
        }
    }

    fn limit_all(&self, testbed: &Testbed, names: &[String], end: Instant) {
        let (members, workers) = (testbed.members(), testbed.workers());
        let nodes = members
            .iter()
            .map(|member| (&member.process, self.node_quota));
        let workers = workers.iter().map(|worker| (&**worker, WORKER_QUOTA));
        let continues = || Instant::now() < end && testbed.is_fault_phase();
        thread::scope(|scope| {
            for (process, quota) in nodes.chain(workers) {
                if names.iter().any(|name| name == process.name()) {
                    scope.spawn(move || self.limit(process, quota, continues));
                }
            }
        });
    }

    /// The limit also applies after another fault has restarted the process.
    fn limit(&self, process: &Process, quota: Duration, continues: impl Fn() -> bool) {
        let mut meter = Meter::default();
        let mut used = Duration::ZERO;
        while continues() {
            let period_end = Instant::now() + PERIOD;
            let rest = || period_end.saturating_duration_since(Instant::now());
            while used < quota && !rest().is_zero() {
                thread::sleep(POLL_INTERVAL.min(rest()));
                used += meter.take_time_of(process);
            }
            // An error means that the process has ended.
            if used >= quota && process.stop_during(|| thread::sleep(rest())).is_ok() {
                self.stops.fetch_add(1, Ordering::Relaxed);
            }
            // The next period pays for what was noticed too late. Further ones do not, because that would be a pause.
            used = used.saturating_sub(quota).min(quota);
        }
    }
}

/// Measures the processor time of a process group.
#[derive(Default)]
struct Meter {
    /// The last time of each of its processes.
    times: BTreeMap<u32, Duration>,
    searched_at: Option<Instant>,
}

impl Meter {
    /// The time that the group has used since the last call.
    fn take_time_of(&mut self, process: &Process) -> Duration {
        let Some(group) = process.pid() else {
            return Duration::ZERO;
        };
        let time_of = |pid| Some(Stat::of(pid).filter(|stat| stat.group == group)?.cpu_time);
        let mut used = Duration::ZERO;
        for (pid, before) in &mut self.times {
            let now = time_of(*pid).unwrap_or(*before);
            used += now.saturating_sub(*before);
            *before = now;
        }
        let is_outdated = self
            .searched_at
            .is_none_or(|at| at.elapsed() > SEARCH_INTERVAL);
        if is_outdated || !self.times.contains_key(&group) {
            self.times = pids()
                .filter_map(|pid| Some((pid, time_of(pid)?)))
                .collect();
            self.searched_at = Some(Instant::now());
        }
        used
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use holdfast_local::cluster::ProcessSpec;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn start(script: &str) -> Process {
        let spec = ProcessSpec::new("w1", "sh", "/dev/null");
        Process::start(spec.args(["-c", script])).unwrap()
    }

    fn is_stopped(process: &Process) -> bool {
        process.pid().and_then(Stat::of).unwrap().state == 'T'
    }

    #[test]
    fn the_time_of_a_child_counts_and_nothing_stays_stopped() {
        let guest = start("(while kill -0 $$; do :; done) & wait");
        let throttle = Throttle::new(PERIOD);
        let stops = || throttle.stops.load(Ordering::Relaxed);
        let began = Instant::now();
        throttle.limit(&guest, WORKER_QUOTA, || {
            stops() < 3 && began.elapsed() < TIMEOUT
        });
        assert_eq!(stops(), 3);
        assert!(!is_stopped(&guest));
    }

    #[test]
    fn a_new_period_does_not_end_the_pause_of_another_fault() {
        let worker = start("exec sleep 60");
        let began = Instant::now();
        let pause = || {
            worker.pause().unwrap();
            while !is_stopped(&worker) && began.elapsed() < TIMEOUT {
                thread::sleep(POLL_INTERVAL);
            }
        };
        worker.stop_during(pause).unwrap();
        assert!(is_stopped(&worker));
        worker.resume().unwrap();
        worker.stop_during(|| ()).unwrap();
        assert!(!is_stopped(&worker));
    }
}
