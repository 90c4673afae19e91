//! Nodes return to an earlier release and back, one at a time, while the load continues.
//!
//! If the current program has a new feature level, it begins once all members run this program, and none can return then.
//! So one node runs the released program until the faults are over.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::FaultKind;
use super::operator::make_leader;
use super::process::stop;
use super::released;
use super::targets::reserve;
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::records::FaultStatus::{Healed, Indeterminate, Installed, Unrepaired};
use crate::run::{Injection, Member, Testbed};

/// How long a node runs the released program, in milliseconds.
const RELEASED_TIME_MS: (u64, u64) = (2_000, 10_000);
/// Long enough for a node of a debug build on a busy machine.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
const RESERVE_INTERVAL: Duration = Duration::from_millis(250);
const CURRENT: &str = "the current program";

/// What a test run lacks for this fault, or `None`.
pub(super) fn missing_in(testbed: &Testbed) -> Option<&'static str> {
    let fault = FaultKind::MixedCluster;
    let mut others = testbed.options.faults.iter();
    if testbed.options.nodes < 3 {
        Some("needs at least three nodes")
    } else if others.any(|other| !fault.is_compatible_with(*other)) {
        Some("an earlier release may react differently to another fault of this test run")
    } else {
        released::missing_requirement()
    }
}

/// The node that keeps the released program until all faults are over.
fn last_released_node(testbed: &Testbed) -> Option<u16> {
    let is_active = testbed.options.faults.contains(&FaultKind::MixedCluster);
    (is_active && missing_in(testbed).is_none()).then_some(testbed.options.nodes)
}

/// The program with which a node starts for the first time.
pub(crate) fn first_program(testbed: &Testbed, id: u16) -> PathBuf {
    let released = released::program().filter(|_| last_released_node(testbed) == Some(id));
    released.unwrap_or_else(|| testbed.options.holdfast.clone())
}

/// Runs a node with the released program for a while. Other faults may hit it in that time, and it may lead the
/// cluster.
pub(super) async fn return_to_release(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let Some(released) = released::program() else {
        return; // `missing_in` has found it before, so it was deleted a moment ago
    };
    let last = last_released_node(testbed);
    let mut members = testbed.members();
    members.retain(|member| Some(member.id) != last);
    let member = dice.pick(&members);
    let is_to_lead = dice.chance(50);
    let time = Duration::from_millis(dice.between(RELEASED_TIME_MS.0, RELEASED_TIME_MS.1));
    let Some(reservation) = reserve(testbed, fault, member) else {
        return;
    };
    let program = format!("release {}", released::newest());
    replace_program(testbed, fault, member, &released, &program, is_to_lead).await;
    drop(reservation);
    testbed.sleep_in_fault_phase(time).await;
    // Every other fault ends, even after the fault phase.
    let _reservation = loop {
        if let Some(reservation) = testbed.reserve(&[member.id]) {
            break reservation;
        }
        tokio::time::sleep(RESERVE_INTERVAL).await;
    };
    let current = &testbed.options.holdfast;
    replace_program(testbed, fault, member, current, CURRENT, false).await;
}

/// Gives the last node the current program, when all faults are over.
pub(crate) async fn complete_upgrade(testbed: &Testbed) {
    let last = last_released_node(testbed);
    for member in testbed.members() {
        if Some(member.id) == last {
            let current = &testbed.options.holdfast;
            let fault = testbed.injection(FaultKind::MixedCluster.name());
            replace_program(testbed, &fault, &member, current, CURRENT, false).await;
        }
    }
}

/// Restarts a node with another program, and waits until it serves. It then becomes the leader, if that is wanted.
async fn replace_program(
    testbed: &Testbed,
    fault: &Injection,
    member: &Member,
    program: &Path,
    name: &str,
    is_to_lead: bool,
) {
    let targets = [member.name.as_str()];
    let t = monotonic_ns();
    let (status, note) = match stop(&member.process).await {
        Ok(()) => (Installed, format!("stopped with SIGTERM, to run {name}")),
        Err(error) => (Indeterminate, error),
    };
    fault.record_at(t, &targets, status, &note);
    member.process.set_program(program);
    let started = async {
        testbed.restart_member(member).await?;
        testbed
            .wait_until_ok(member, "/readyz", READY_TIMEOUT)
            .await
    };
    if let Err(cause) = started.await {
        fault.record(&targets, Unrepaired, &cause.to_string());
        return;
    }
    let role = if is_to_lead && make_leader(testbed, member).await {
        ", as the leader"
    } else {
        ""
    };
    fault.record(&targets, Healed, &format!("runs {name}{role}"));
}
