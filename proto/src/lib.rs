//! Messages and services generated from the `.proto` files, and everything else that clients and nodes share.
//!
//! The crate `codec` translates between these messages and the core's types.

/// The public API of a node.
#[allow(
    clippy::all,
    clippy::pedantic,
    clippy::allow_attributes_without_reason,
    reason = "generated"
)]
pub mod v1 {
    include!("../generated/holdfast.v1.rs");
}

/// Calls between the nodes of a cluster.
#[allow(
    clippy::all,
    clippy::pedantic,
    clippy::allow_attributes_without_reason,
    reason = "generated"
)]
pub mod peer {
    include!("../generated/holdfast.peer.rs");
}

/// Log entries and rows as they are stored.
#[allow(
    clippy::all,
    clippy::pedantic,
    clippy::allow_attributes_without_reason,
    reason = "generated"
)]
pub mod stored {
    include!("../generated/holdfast.stored.rs");
}

pub mod address;
#[cfg(feature = "keys")]
pub mod api_key;
pub mod blanks;
pub mod codes;
pub mod error_texts;
pub mod flag;
pub mod folder;
#[cfg(feature = "forms")]
pub mod forms;
#[cfg(feature = "values")]
pub mod json;
pub mod memory;
pub mod name_lookup;
pub mod names;
pub mod parts;
pub mod path;
#[cfg(feature = "resources")]
pub mod resources;
#[cfg(feature = "values")]
pub mod shape;
#[cfg(feature = "spans")]
pub mod spans;
mod stage;
#[cfg(feature = "values")]
pub mod state;
pub mod stderr;
#[cfg(feature = "tls")]
pub mod tls;
pub mod trace;

pub use holdfast_formats::{collected, details, once, partition, shell};

/// The size of a message that can have three large payloads: the output of a step, the input of the next one, and the
/// output of the run.
pub const LARGE_MESSAGE_BYTES_MAX: usize = 104 << 20;

/// Stands for the tokens of waits in a journal that was exported, because exports do not contain them. The digest of an
/// input with such a token is not known, so a replay does not compare it.
pub const HIDDEN_TOKEN: &str = "00000000000000000000000000000000";

/// The descriptors of all messages and services, for gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!("../generated/holdfast.fds");
