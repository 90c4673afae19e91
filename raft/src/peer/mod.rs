//! The connections between nodes: who may call whom, the calls themselves, and the detection of dead peers.

pub mod identity;

pub(crate) mod append_stream;
pub(crate) mod clocks;
pub(crate) mod connections;
pub(crate) mod credentials;
pub(crate) mod inbound;
pub(crate) mod server;
pub(crate) mod watch;
