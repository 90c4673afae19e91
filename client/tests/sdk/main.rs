//! Clients and workers against scripted nodes, programs that must not compile, and the code in the documentation.

#![expect(clippy::unwrap_used, reason = "tests")]

mod client;
#[expect(dead_code, reason = "these tests only need its delay")]
#[path = "../../../local/src/proxy.rs"]
mod proxy;
mod snippets;
mod support;
mod ui;
mod worker;
