//! Faults in which one part of a node hangs or crawls, while its process answers the other nodes.

use std::sync::Arc;
use std::time::Duration;

use holdfast_local::cluster::{Hindrance, Strace};

use super::targets::{LEADER_PERCENT, reserve_node};
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::records::FaultStatus::{Healed, Installed, Skipped, Unrepaired};
use crate::run::{Injection, Testbed};

/// Far longer than the cluster may need to work around a hang, and to report it.
const HANG_TIME: Duration = Duration::from_secs(30);

pub(super) async fn hang(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    dice: &mut Dice,
    part: Hindrance,
) {
    hinder(testbed, fault, dice, part, HANG_TIME).await;
}

pub(super) async fn hinder(
    testbed: &Arc<Testbed>,
    fault: &Injection,
    dice: &mut Dice,
    hindrance: Hindrance,
    time: Duration,
) {
    let node = reserve_node(testbed, dice, fault, LEADER_PERCENT).await;
    let Some((member, _, _reservation)) = node else {
        return;
    };
    let targets = [member.name.as_str()];
    let t = monotonic_ns();
    let strace = match Strace::attach(&member.process, hindrance).await {
        Ok(strace) => strace,
        Err(error) => return fault.record(&targets, Skipped, &error.to_string()),
    };
    fault.record_at(t, &targets, Installed, "");
    testbed.sleep_in_fault_phase(time).await;
    match strace.detach().await {
        Ok(()) => fault.record(&targets, Healed, ""),
        Err(error) => fault.record(&targets, Unrepaired, &error.to_string()),
    }
}
