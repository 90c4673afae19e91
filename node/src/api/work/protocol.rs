//! Chooses the protocol of a work stream: the newest one that the node, the worker and the cluster support.

use std::ops::RangeInclusive;

use holdfast_proto::{
    codes,
    v1::{self, to_worker::Message as ToWorker},
};
use holdfast_scheduler::{
    ids::{FeatureLevel, Protocol},
    levels,
};

/// Since this protocol, steps can save values before they end.
pub(super) const SAVES_VALUES: Protocol = Protocol(3);
/// Since this protocol, workers replay journals without a lease.
pub const REPLAYS: Protocol = SAVES_VALUES;
/// The protocols that this node speaks.
pub const PROTOCOLS: RangeInclusive<Protocol> = Protocol::FIRST..=Protocol::KEEPS_OVERDUE_LEASES;

/// The newest protocol that both sides speak, if any. A newer protocol is used only once all nodes
/// support it, because older nodes cannot store everything that such a worker sends.
pub(super) fn agree_on_protocol(hello: &v1::Hello, level: FeatureLevel) -> Option<Protocol> {
    let newest = if level >= levels::OVERDUE_LEASES_KEPT {
        Protocol::KEEPS_OVERDUE_LEASES
    } else if level >= levels::STARTS_WITH_COMMIT {
        Protocol::STARTS_WITH_COMMIT
    } else if level >= levels::ENTITIES {
        Protocol::ENTITIES
    } else if level >= levels::REQUESTS_AND_STREAMS {
        Protocol::REQUESTS_AND_STREAMS
    } else if level >= levels::DROPPED_OPERATIONS_WITHDRAWN {
        Protocol::WITHDRAWS_DROPPED
    } else if level >= levels::SAVED_VALUES {
        SAVES_VALUES
    } else {
        Protocol::FIRST
    };
    // A worker that names no protocol speaks the first.
    let newest = newest.0.min(hello.protocol_max.max(Protocol::FIRST.0));
    let oldest = PROTOCOLS.start().0.max(hello.protocol_min);
    (oldest <= newest).then_some(Protocol(newest))
}

/// Explains to a worker that there is no common protocol.
pub(super) fn unsupported_protocol(hello: &v1::Hello) -> ToWorker {
    let message = format!(
        "this node speaks protocols {} to {} (Holdfast {}), the worker {} to {}; use an SDK of the same release",
        PROTOCOLS.start(),
        PROTOCOLS.end(),
        env!("CARGO_PKG_VERSION"),
        hello.protocol_min,
        hello.protocol_max
    );
    ToWorker::Refused(v1::Refused {
        code: codes::PROTOCOL_UNSUPPORTED.id.to_owned(),
        message,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn agreed_protocol(protocol_min: u32, protocol_max: u32, level: FeatureLevel) -> Option<u32> {
        let hello = v1::Hello {
            protocol_min,
            protocol_max,
            ..v1::Hello::default()
        };
        agree_on_protocol(&hello, level).map(|protocol| protocol.0)
    }

    #[test]
    fn a_worker_that_names_no_protocol_speaks_the_first() {
        assert_eq!(agreed_protocol(0, 0, levels::NEWEST), Some(1));
    }

    #[test]
    fn a_newer_protocol_is_used_once_all_nodes_support_it() {
        let agreed = |level| agreed_protocol(1, 6, level);
        assert_eq!(agreed(levels::RELEASE_0_1_0), Some(1));
        assert_eq!(agreed(levels::RELEASE_0_1_1), Some(3));
        assert_eq!(agreed(levels::RELEASE_0_2_0), Some(4));
        assert_eq!(agreed(levels::RELEASE_0_3_0), Some(6));
        assert_eq!(agreed_protocol(1, 9, levels::RELEASE_0_5_0), Some(8));
        let of_released_worker = agreed_protocol(1, 2, levels::NEWEST);
        assert_eq!(of_released_worker, Some(2));
    }

    #[test]
    fn a_worker_without_a_common_protocol_gets_none() {
        assert_eq!(agreed_protocol(99, 100, levels::NEWEST), None);
    }
}
