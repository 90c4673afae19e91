//! The Holdfast server as a library: it connects the state machine, the log and the network.
//!
//! Start reading at `serve`, which starts everything. A request arrives in `api`, which decodes it, and then proposes a
//! command through `raft` or reads rows. `machine` applies committed entries with the pure functions of `scheduler`. On
//! the leader, `leader` decides which work is granted, and sends it over `workers::streams`.
//!
//! The simulation of clusters (`cfg(holdfast_sim)`) starts nodes without an API, and compiles neither the API nor what
//! only `serve` uses.

#[cfg(not(holdfast_sim))]
pub mod api;
#[cfg(not(holdfast_sim))]
pub mod backup;
#[cfg(all(feature = "chaos", not(holdfast_sim)))]
pub mod chaos;
pub mod diagnostics;
pub mod events;
#[cfg(not(holdfast_sim))]
mod http_client;
pub mod leader;
pub mod machine;
pub mod metrics;
pub mod partitions;
#[cfg(not(holdfast_sim))]
pub mod serve;
pub mod settings;
mod stop;
pub mod storage;
pub mod time;
pub mod workers;
