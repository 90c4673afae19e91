//! Lets the leaders of several partitions spread over the nodes, and checks that they do.
//!
//! A partition takes no commands while its leader changes. So leaders spread only as a part of the fault `transfer`, and
//! once more when all runs have ended.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use holdfast::wire as v1;

use super::leader_call::call_leader;
use crate::clock::monotonic_ns;
use crate::load::{CALL_TIMEOUT, with_timeout};
use crate::run::Testbed;

const SETTING: &str = "leaders.spread_after";
/// Other faults may prevent it for longer.
const TIME_DURING_FAULTS: Duration = Duration::from_secs(3);
const TIME_AFTER_REPAIR: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Keeps the leaders where they are.
pub(crate) async fn keep_leaders(testbed: &Testbed) {
    if testbed.options.partitions > 1 {
        drop(set(testbed, "never").await);
    }
}

/// Lets the leaders spread for a moment, while other faults strike.
pub(super) async fn spread_leaders(testbed: &Testbed) {
    if testbed.options.partitions > 1 {
        drop(set(testbed, "1s").await);
        drop(wait_until_even(testbed, TIME_DURING_FAULTS).await);
        keep_leaders(testbed).await;
    }
}

/// Reports a violation if the leaders do not spread although all nodes are up.
pub(crate) async fn verify_that_leaders_spread(testbed: &Testbed) -> Result<(), String> {
    if testbed.options.partitions == 1 {
        return Ok(());
    }
    set(testbed, "1s").await?;
    if let Err(led) = wait_until_even(testbed, TIME_AFTER_REPAIR).await {
        let problem = format!("the leaders have not spread; partitions by node: {led:?}");
        testbed.report_violation(&problem);
    }
    set(testbed, "never").await
}

async fn set(testbed: &Testbed, value: &str) -> Result<(), String> {
    let request = v1::SetSettingRequest {
        name: SETTING.to_owned(),
        value: value.to_owned(),
        request_id: format!("spread-{}", monotonic_ns()),
    };
    let set = call_leader(testbed, request, |leader, request| async move {
        with_timeout(CALL_TIMEOUT, leader.cluster().set(request)).await
    });
    set.await.map(drop)
}

/// The error has the number of partitions that each node leads.
async fn wait_until_even(testbed: &Testbed, within: Duration) -> Result<(), BTreeMap<u16, u32>> {
    let (began, partitions) = (Instant::now(), testbed.options.partitions);
    loop {
        let members = testbed.members();
        let mut led: BTreeMap<u16, u32> = members.iter().map(|member| (member.id, 0)).collect();
        for group in 1..=partitions {
            if let Some(leader) = testbed.leader(group).await {
                *led.entry(leader.member.id).or_default() += 1;
            }
        }
        if is_even(&led, partitions) {
            return Ok(());
        }
        if began.elapsed() > within {
            return Err(led);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn is_even(led: &BTreeMap<u16, u32>, partitions: u32) -> bool {
    let fewest = led.values().min().copied().unwrap_or_default();
    led.values().sum::<u32>() == partitions && led.values().all(|count| *count <= fewest + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaders_are_even_if_each_partition_has_one_and_no_node_leads_two_more_than_another() {
        let even = |led: [u32; 3], partitions| is_even(&(1..).zip(led).collect(), partitions);
        assert!(even([1, 1, 1], 3) && even([2, 1, 1], 4) && even([1, 0, 1], 2));
        assert!(!even([2, 1, 0], 3) && !even([1, 1, 0], 3));
    }
}
