//! Tests of clusters in one process, with clients and workers that use them over the network.

#![expect(clippy::unwrap_used, reason = "tests")]

mod harness;

mod access;
mod backups;
mod children;
mod deploys;
mod durations;
mod failover;
mod http;
mod large_values;
mod members;
mod node;
mod overlaps;
mod overload;
mod partitions;
mod parts;
mod promises;
mod released_logs;
mod remote_steps;
mod requests;
mod run_order;
mod runs;
mod s3;
mod schedules;
mod second_tries;
mod shorter_terms;
mod streams;
mod upgrades;
mod waits;
mod workers;

use holdfast_node::settings::Overrides;
use holdfast_proto::v1;
use tonic::{Code, Status};
use tonic_types::StatusExt;

/// The status and the error code of a refusal.
fn codes(refusal: &Status) -> (Code, String) {
    let details = refusal.get_error_details();
    let info = details.error_info();
    let error_code = info.map_or_default(|info| info.reason.clone());
    (refusal.code(), error_code)
}

fn status_of(run: &v1::RunDescription) -> v1::RunStatus {
    run.summary.as_ref().unwrap().status()
}

/// Lets workers keep their leases without heartbeats.
fn long_leases(overrides: Overrides) -> Overrides {
    overrides.set("lease.term", "2m")
}

/// A change of a run, such as its termination.
fn change(run: &str) -> v1::ChangeRequest {
    v1::ChangeRequest {
        run_id: run.into(),
        reason: "a test".into(),
        request_id: format!("{:x}", rand::random::<u64>()),
        as_new: false,
        same_as: 0,
    }
}

/// Makes the loss of a worker known after a short time.
fn short_leases(overrides: Overrides) -> Overrides {
    overrides
        .set("lease.beat", "100ms")
        .set("lease.term", "2500ms")
}

/// `reqwest` has no TLS settings of its own, because it is built without a crypto library.
fn http_client() -> reqwest::Client {
    let tls = holdfast_proto::tls::without_roots();
    let builder = reqwest::Client::builder().tls_backend_preconfigured(tls);
    builder.build().unwrap()
}
