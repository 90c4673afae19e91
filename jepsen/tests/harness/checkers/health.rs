//! Tests that a hang has to be worked around, and has to show in the readiness and the status.

use holdfast_jepsen::records::{Call, HealthSample, Outcome, Verdict};

use super::generator::MS;
use super::steady_cluster::SteadyCluster;

/// The disk of n3 hangs. `change` gets what truthful nodes would say 12 seconds later.
fn with_hang(change: impl Fn(&mut HealthSample)) -> SteadyCluster {
    let mut cluster = SteadyCluster::new().fault("hanging-disk", "n3", 5_000..20_000);
    for node in ["n1", "n2", "n3"] {
        let mut sample = HealthSample {
            t: 17_000 * MS,
            node: node.to_owned(),
            is_ready: node != "n3",
            may_fail: Some(0),
            troubled: vec![3],
        };
        change(&mut sample);
        cluster.recorded.health.push(sample);
    }
    cluster
}

#[test]
fn a_hang_that_readiness_or_status_hide_violates_l9() {
    let truthful = with_hang(|_| {}).verdict("L9");
    assert!(matches!(truthful, Verdict::Valid { .. }), "{truthful:?}");
    with_hang(|sample| sample.is_ready = true).assert_violates("L9", "n3 was ready");
    with_hang(|sample| sample.troubled.clear()).assert_violates("L9", "did not name that node");
    with_hang(|sample| sample.may_fail = Some(1)).assert_violates("L9", "as a spare");
}

#[test]
fn a_leader_that_stays_while_it_hangs_violates_l1() {
    for fault in ["hanging-disk", "hanging-state", "hanging-api"] {
        let cluster = SteadyCluster::new().fault(fault, "n1", 5_000..20_000);
        cluster.assert_violates("L1", "no other node became leader");
    }
}

#[test]
fn a_node_that_is_ready_for_ten_seconds_and_serves_no_start_violates_l9() {
    let mut cluster = SteadyCluster::new();
    for op in cluster
        .recorded
        .history
        .iter_mut()
        .filter(|op| op.node == "n2")
    {
        op.call = Call::Start {
            run: "r".to_owned(),
            workflow: "w".to_owned(),
            serial: 1,
        };
        (op.outcome, op.answer, op.position) = (Outcome::Info, None, None);
    }
    cluster
        .recorded
        .health
        .extend([5_000, 15_000].map(|ms| HealthSample {
            t: ms * MS,
            node: "n2".to_owned(),
            is_ready: true,
            ..HealthSample::default()
        }));
    cluster.assert_violates("L9", "n2 was ready from");
}
