//! The protocol of work streams, and the refusal of workers that do not speak it.

use holdfast_proto::{codes, v1};
use holdfast_scheduler::ids::Protocol;

/// The only protocol that this node speaks with workers that have a stream.
pub const PROTOCOL: Protocol = Protocol::KEEPS_OVERDUE_LEASES;

/// Refuses a worker that does not speak [`PROTOCOL`], and says which side has to be upgraded.
pub(super) fn verify_protocol(hello: &v1::Hello) -> Result<(), v1::Refused> {
    let (oldest, newest) = (hello.protocol_min, hello.protocol_max);
    if (oldest..=newest).contains(&PROTOCOL.0) {
        return Ok(());
    }
    let remedy = if newest < PROTOCOL.0 {
        "build the worker with the SDK of this release"
    } else {
        "upgrade the nodes first"
    };
    Err(v1::Refused {
        code: codes::PROTOCOL_UNSUPPORTED.id.to_owned(),
        message: format!(
            "this node speaks protocol {PROTOCOL} (Holdfast {}), the worker {oldest} to {newest}; {remedy}",
            env!("CARGO_PKG_VERSION"),
        ),
    })
}
