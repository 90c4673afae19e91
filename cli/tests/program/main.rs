//! The program `holdfast` as its users see it, with real nodes and workers, and with faults.
//!
//! These tests are one program, because each further one would be linked with the whole server again.

#![expect(clippy::unwrap_used, reason = "tests")]

mod access;
mod backup;
mod batch_start;
mod bench;
mod clocks;
mod config;
mod conformance;
mod copies;
mod debug_bundle;
mod deploys;
mod dev;
mod entities;
mod faults;
mod json;
mod logs;
mod loops;
mod losses;
mod metrics;
mod one_address;
mod overlaps;
mod overload;
mod packages;
mod partitions;
mod payloads;
mod promises;
mod recover;
mod reference;
mod requests;
mod restarts;
mod second_tries;
mod sites;
mod streams;
#[path = "../support/mod.rs"]
mod support;
mod surface;
mod tap;
mod teams;
mod terminal;
mod tls;
mod traces;
mod verbs;
mod versions;

/// `reqwest` has no TLS settings of its own, because it is built without a crypto library.
fn http_client() -> reqwest::Client {
    let tls = holdfast_proto::tls::without_roots();
    let builder = reqwest::Client::builder().tls_backend_preconfigured(tls);
    builder.build().unwrap()
}
