//! Sparse faults: the kinds take turns, and the cluster recovers from each fault before the next one begins.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::try_join_all;

use super::{FaultKind, Turns, inject};
use crate::dice::Dice;
use crate::load::Clients;
use crate::run::Testbed;

/// How long the next fault waits for nodes that lag. The checkers judge a node that takes longer.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(400);

pub(super) async fn inject_in_turn(
    mut kinds: Vec<(FaultKind, Dice)>,
    turns: Arc<Turns>,
    clients: Arc<Clients>,
) {
    let testbed = &turns.testbed;
    for turn in (0..kinds.len()).cycle() {
        if !kinds.iter().any(|(kind, _)| turns.allows(*kind)) {
            return;
        }
        let (kind, dice) = &mut kinds[turn];
        if !turns.allows(*kind) {
            continue;
        }
        inject(*kind, testbed, &clients, dice).await;
        wait_until_caught_up(testbed).await;
        let interval = testbed.options.fault_interval;
        testbed.sleep_in_fault_phase(interval).await;
    }
}

/// Waits until every node has applied what any node had applied a moment ago. A node is ready much earlier.
async fn wait_until_caught_up(testbed: &Testbed) {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    let mut before = applied_indexes(testbed).await;
    while testbed.is_fault_phase() {
        testbed.sleep_in_fault_phase(POLL_INTERVAL).await;
        let now = applied_indexes(testbed).await;
        if let (Some(before), Some(now)) = (&before, &now)
            && before.iter().all(|(group, earlier)| {
                let later = now.get(group);
                later.is_some_and(|later| later.iter().min() >= earlier.iter().max())
            })
        {
            return;
        }
        if Instant::now() > deadline {
            return testbed.log(&format!("a node still lags after {CATCH_UP_TIMEOUT:?}"));
        }
        before = now;
    }
}

/// For each group the last log index that each node has applied. `None` if a node does not answer for all groups.
async fn applied_indexes(testbed: &Testbed) -> Option<BTreeMap<u32, Vec<u64>>> {
    let members = testbed.members();
    let replies = members
        .iter()
        .map(|member| member.client.status(STATUS_TIMEOUT));
    let statuses = try_join_all(replies).await.ok()?;
    let of_group = |group: u32| {
        let indexes = statuses.iter().map(|status| {
            let state = status.groups.iter().find(|state| state.group == group)?;
            Some(state.applied)
        });
        Some((group, indexes.collect::<Option<Vec<u64>>>()?))
    };
    (1..=testbed.options.partitions).map(of_group).collect()
}
