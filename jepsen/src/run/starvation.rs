//! Records when the machine kept a healthy node waiting for a processor.
//!
//! A leader gives up if it hears nothing from a majority for some hundred milliseconds. On an overloaded machine that
//! happens without any fault, and the harness itself may still run in time.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::Testbed;
use crate::clock::monotonic_ns;

const INTERVAL: Duration = Duration::from_secs(1);
/// A node is starved if one of its threads waits this long in an interval. It is the lease of a leader by default.
const WAIT_MIN_NS: u64 = 400_000_000;

/// How long each thread has waited for a processor since it began, by its id.
type Waits = BTreeMap<String, u64>;

/// Runs until the task is aborted. On a system without these statistics, no node is ever starved.
pub(super) async fn record_starvation(testbed: Arc<Testbed>) -> io::Result<()> {
    let (mut since, mut before) = (monotonic_ns(), Waits::new());
    loop {
        tokio::time::sleep(INTERVAL).await;
        let mut members = testbed.members();
        // A fault may limit the processor time of its node on purpose.
        members.retain(|member| !testbed.is_reserved(member.id));
        let pids = members.iter().filter_map(|member| member.process.pid());
        let (now, waits) = (monotonic_ns(), pids.flat_map(waits_of).collect());
        if is_starved(&before, &waits) {
            testbed.starvation.lock().push((since, now));
        }
        (since, before) = (now, waits);
    }
}

fn waits_of(pid: u32) -> Waits {
    let threads = fs::read_dir(format!("/proc/{pid}/task"));
    let waits = threads
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|thread| {
            // The numbers are the time on a processor, the time waiting for one, and the number of turns.
            let text = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            let waited_ns = text.split(' ').nth(1)?.parse().ok()?;
            Some((thread.file_name().into_string().ok()?, waited_ns))
        });
    waits.collect()
}

fn is_starved(before: &Waits, after: &Waits) -> bool {
    after.iter().any(|(thread, waited_ns)| {
        let earlier = before.get(thread);
        earlier.is_some_and(|earlier_ns| waited_ns.saturating_sub(*earlier_ns) >= WAIT_MIN_NS)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_wait_of_one_thread_in_the_last_interval_counts() {
        let waits = |threads: &[(&str, u64)]| -> Waits {
            let waits = threads.iter();
            waits
                .map(|(id, ms)| ((*id).to_owned(), ms * 1_000_000))
                .collect()
        };
        let before = waits(&[("1", 5_000), ("2", 0)]);
        assert!(is_starved(&before, &waits(&[("1", 5_400), ("2", 0)])));
        assert!(!is_starved(
            &before,
            &waits(&[("1", 5_300), ("2", 300), ("3", 900)])
        ));
    }
}
