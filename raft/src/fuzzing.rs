//! Entry points for fuzzing the decoders of this crate: peer messages, stored records and snapshot streams.
//!
//! Each function panics if a decoder breaks its promise. The fuzzing programs are in `tests/fuzz/`.

use std::fmt::Debug;
use std::sync::{Arc, OnceLock};

use bytes::{Buf, Bytes};
use holdfast_proto::peer as wire;
use holdfast_proto::peer::snapshot_frame::Part;
use prost::Message;
use tonic::metadata::MetadataValue;
use uuid::Uuid;

use crate::adapter::codec;
use crate::adapter::snapshot_transfer::{block_from_wire, trailer_from_wire};
use crate::checksum;
use crate::log::owner::OwnerRecord;
use crate::log::records;
use crate::peer::identity::{Identity, NodeRef, Reservation, addressed_bytes};
use crate::restored::Restored;
use crate::state::pointer::Pointer;
use crate::state::{Staging, StateDb};
use crate::types::{GroupId, NodeId};

/// Decodes a peer message. The first byte selects its type.
///
/// # Panics
/// A decoded message changes when it is encoded and decoded again.
pub fn peer_message(data: &[u8]) {
    let Some((which, bytes)) = data.split_first() else {
        return;
    };
    let pulse = wire::Pulse::default;
    match which % 12 {
        0 => round_trip(bytes, codec::append_from_wire, |request| {
            codec::append_to_wire(request, pulse())
        }),
        1 => round_trip(bytes, codec::appended_from_wire, |result| {
            codec::appended_to_wire(&result, pulse())
        }),
        2 => round_trip(bytes, codec::vote_request_from_wire, |request| {
            codec::vote_request_to_wire(&request, pulse())
        }),
        3 => round_trip(bytes, codec::vote_reply_from_wire, |reply| {
            codec::vote_reply_to_wire(&reply, pulse())
        }),
        4 => round_trip(bytes, codec::transfer_from_wire, |request| {
            codec::transfer_to_wire(&request)
        }),
        5 => round_trip(bytes, codec::transfer_reply_from_wire, |reply| {
            codec::transfer_reply_to_wire(&reply)
        }),
        6 => round_trip(bytes, codec::membership_from_wire, |membership| {
            codec::membership_to_wire(&membership)
        }),
        7 => round_trip(
            bytes,
            |meta| codec::meta_from_wire(Some(meta)),
            |meta| codec::meta_to_wire(&meta),
        ),
        8 => round_trip(bytes, Reservation::from_wire, |r| r.to_wire()),
        9 => {
            if let Ok(reservation) = Reservation::decode(bytes) {
                assert_eq!(Reservation::decode(&reservation.encode()), Ok(reservation));
            }
        }
        10 => verify_call(bytes),
        _ => round_trip(bytes, Restored::from_wire, |restored| restored.to_wire()),
    }
}

/// Decodes a message, encodes it, and decodes it again.
fn round_trip<W: Message + Default, T: Debug, E: Debug>(
    bytes: &[u8],
    from: impl Fn(W) -> Result<T, E>,
    to: impl Fn(T) -> W,
) {
    let Ok(message) = W::decode(bytes) else {
        return;
    };
    let Ok(first) = from(message) else {
        return;
    };
    let text = format!("{first:?}");
    let again = from(to(first)).expect("an encoded message can be decoded");
    assert_eq!(format!("{again:?}"), text);
}

/// Verifies a call with this address.
fn verify_call(address: &[u8]) {
    let member = NodeRef {
        id: NodeId(1),
        incarnation: Uuid::from_u128(1),
    };
    let reservation = Reservation {
        genesis: Uuid::from_u128(2),
        cluster_id: "orders".to_owned(),
        namespace: Uuid::from_u128(3),
        members: [].into(),
        partitions: 3,
        skipped_indexes: 0,
        recovery: None,
    };
    let identity = Identity::new(member, Some(reservation));
    let call = addressed_bytes(MetadataValue::from_bytes(address));
    if let Ok(verified) = identity.verify_call(&call) {
        let address = wire::Address::decode(address).expect("a verified address is valid");
        assert_eq!(address.cluster_id, "orders");
        assert_eq!(address.group, verified.group.0);
    }
}

/// Decodes a stored record. The first byte selects its type. Some types get a valid
/// checksum, so that the decoder reads on.
///
/// # Panics
/// A decoded record changes when it is encoded and decoded again.
pub fn stored_record(data: &[u8]) {
    let Some((which, bytes)) = data.split_first() else {
        return;
    };
    let with_checksum = || checksum::with_checksum(bytes.to_vec());
    match which % 10 {
        0 => {
            if let Ok(vote) = records::decode_vote(&with_checksum()) {
                let encoded = records::encode_vote(&vote);
                assert_eq!(records::decode_vote(&encoded), Ok(vote));
            }
        }
        1 => {
            if let Ok(id) = records::decode_log_id(&with_checksum()) {
                let encoded = records::encode_log_id(&id);
                assert_eq!(records::decode_log_id(&encoded), Ok(id));
            }
        }
        2 => {
            if let Ok(pointer) = Pointer::decode(&with_checksum()) {
                assert_eq!(Pointer::decode(&pointer.encode()), Ok(pointer));
            }
        }
        3 => {
            if let Ok(owner) = OwnerRecord::decode(&with_checksum()) {
                assert_eq!(OwnerRecord::decode(&owner.encode()), Ok(owner));
            }
        }
        4 => entry(bytes),
        5 => drop(records::decode_entry(7, bytes)),
        6 => drop(records::decode_vote(bytes)),
        7 => drop(Pointer::decode(bytes)),
        8 => drop(OwnerRecord::decode(bytes)),
        _ => drop(records::index_in(bytes, GroupId(1))),
    }
}

/// Decodes a log entry with a valid checksum.
fn entry(bytes: &[u8]) {
    let Some((header, payload)) = bytes.split_at_checked(18) else {
        return;
    };
    let crc = records::entry_crc(7, header, payload);
    let whole = [header, &crc.to_be_bytes(), payload].concat();
    if let Ok(entry) = records::decode_entry(7, &whole) {
        assert_eq!(records::encode_entry(&entry), whole);
        drop(crate::adapter::types::core_entry(entry)); // decodes a membership too
    }
}

/// Decodes the frames of a snapshot, each after its length. A block with checksum 0 and a
/// trailer with count 0 get valid ones.
///
/// # Panics
/// A snapshot is accepted with a wrong trailer, or refused with a valid one.
pub fn snapshot_stream(data: &[u8]) {
    receive_snapshots(scratch(), data);
}

fn receive_snapshots(db: &Arc<StateDb>, data: &[u8]) {
    let mut bytes = Bytes::copy_from_slice(data);
    let mut staging = None;
    while bytes.has_remaining() {
        let Ok(frame) = wire::SnapshotFrame::decode_length_delimited(&mut bytes) else {
            return;
        };
        match frame.part {
            None | Some(Part::PartEnd(_)) => return,
            Some(Part::Header(header)) => {
                let vote = codec::vote_from_wire(header.vote);
                let meta = codec::meta_from_wire(header.meta);
                if vote.is_err() || meta.is_err() || staging.is_some() {
                    return;
                }
                let begun = Staging::begin(db, GroupId(1), 2);
                staging = Some(begun.expect("the scratch folder can be written"));
            }
            Some(Part::Block(mut block)) => {
                let Some(staging) = &mut staging else { return };
                if block.crc == 0 {
                    block.crc = crc32fast::hash(&block.rows);
                }
                if staging.write(&block_from_wire(block)).is_err() {
                    return;
                }
            }
            Some(Part::Trailer(trailer)) => {
                let Some(staging) = staging.take() else {
                    return;
                };
                let Ok(mut trailer) = trailer_from_wire(&trailer) else {
                    return;
                };
                let expected = staging.expected_trailer(trailer.running_digest);
                if trailer.count == 0 {
                    trailer = expected.clone();
                }
                let finished = staging.finish(&trailer);
                assert_eq!(
                    finished.is_ok(),
                    trailer == expected,
                    "{trailer:?} {expected:?}"
                );
                return;
            }
        }
    }
}

/// A state database in the folder for temporary files.
fn scratch() -> &'static Arc<StateDb> {
    static DB: OnceLock<Arc<StateDb>> = OnceLock::new();
    DB.get_or_init(|| {
        let name = format!("holdfast-fuzz-{}", std::process::id());
        let folder = std::env::temp_dir().join(name);
        std::fs::create_dir_all(&folder).expect("the scratch folder can be created");
        StateDb::open(&folder, NodeId(1), Uuid::nil()).expect("a new folder opens")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn garbage() -> impl Strategy<Value = Vec<u8>> {
        proptest::collection::vec(any::<u8>(), 0..120)
    }

    /// Protobuf fields with low numbers, as real messages have them.
    fn fields() -> impl Strategy<Value = Vec<u8>> {
        let field = (1..6_u32, prop_oneof![0..9_u64, any::<u64>()], garbage());
        proptest::collection::vec(field, 0..6).prop_map(|fields| {
            let mut bytes = Vec::new();
            for (number, value, body) in fields {
                if value.is_multiple_of(2) {
                    prost::encoding::uint64::encode(number, &value, &mut bytes);
                } else {
                    prost::encoding::bytes::encode(number, &body, &mut bytes);
                }
            }
            bytes
        })
    }

    proptest! {
        #[test]
        fn any_peer_message_is_decoded_or_refused(which in any::<u8>(), message in fields(), bytes in garbage()) {
            peer_message(&[&[which], &message[..]].concat());
            peer_message(&bytes);
        }

        #[test]
        fn any_stored_record_is_decoded_or_refused(bytes in garbage()) {
            stored_record(&bytes);
        }
    }

    /// A snapshot with these rows. The receiver completes its checksum and its trailer.
    fn snapshot_with(rows: Vec<u8>) -> Vec<u8> {
        let frame =
            |part| wire::SnapshotFrame { part: Some(part) }.encode_length_delimited_to_vec();
        let member = wire::Member {
            id: 1,
            incarnation: Bytes::from_static(&[7; 16]),
            ..Default::default()
        };
        let membership = wire::Membership {
            configs: vec![wire::membership::Voters { ids: vec![1] }],
            nodes: vec![member],
        };
        let meta = wire::SnapshotMeta {
            membership: Some(membership),
            ..Default::default()
        };
        let header = wire::SnapshotHeader {
            vote: Some(wire::Vote::default()),
            meta: Some(meta),
            ..Default::default()
        };
        let block = wire::SnapshotBlock {
            rows: rows.into(),
            ..Default::default()
        };
        let digest = Bytes::from_static(&[7; 16]);
        let trailer = wire::SnapshotTrailer {
            rows_digest: digest.clone(),
            running_digest: digest,
            ..Default::default()
        };
        let parts = [
            Part::Header(header),
            Part::Block(block),
            Part::Trailer(trailer),
        ];
        parts.map(frame).concat()
    }

    #[test]
    fn any_snapshot_stream_is_accepted_only_with_a_valid_trailer() {
        let folder = tempfile::tempdir().unwrap();
        let db = StateDb::open(folder.path(), NodeId(1), Uuid::nil()).unwrap();
        proptest!(|(rows in garbage())| receive_snapshots(&db, &snapshot_with(rows)));
    }
}
