//! Clients and workers against scripted nodes, and programs that must not compile.

#![expect(clippy::unwrap_used, reason = "tests")]

mod client;
#[cfg(feature = "host")]
mod host;
mod options;
#[path = "../../../local/src/proxy.rs"]
mod proxy;
mod support;
mod ui;
mod worker;
