//! `bench idle`: the processor time that a cluster uses while nothing happens.

use std::time::Duration;

use serde_json::json;

use super::local::Local;
use crate::output;

/// Elections and the first compactions are over after this time.
pub const SETTLE: Duration = Duration::from_secs(3);

/// Prints the share of a core that each node uses while nothing happens.
pub(crate) async fn measure(local: &Local, duration: Duration, as_json: bool) {
    tokio::time::sleep(SETTLE).await;
    let before = local.usage();
    tokio::time::sleep(duration).await;
    let usage = before.iter().zip(local.usage());
    let percent: Vec<f64> = usage
        .map(|(before, after)| (after.cpu_secs - before.cpu_secs) / duration.as_secs_f64() * 100.0)
        .collect();
    if as_json {
        output::print(json!({ "bench": "idle", "percent_of_a_core": percent }));
        return;
    }
    for (node, percent) in (1..).zip(percent) {
        output::print(format!("idle    n{node}  {percent:.2} % of one core"));
    }
}
