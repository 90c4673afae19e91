//! The frames of a snapshot: reads them from the database, and converts them to and from protobuf messages.

use bytes::Bytes;
use tonic::Status;

use holdfast_proto::peer as wire;
use holdfast_proto::peer::snapshot_frame::Part;

use crate::adapter::codec;
use crate::adapter::types::{core_log_id, our_log_id};
use crate::error::StorageFault;
use crate::state::{Block, KeptPart, PartEnd, PartReader, Piece, SnapshotId, Trailer};

/// The only format: the blocks are divided into parts, which the receiver keeps.
pub(super) const IN_PARTS: u32 = 2;

/// Reads the next frame behind the header, or `None` if rows were only compared. The trailer is the last one. Blocking.
pub(super) fn next_part(reader: &mut PartReader) -> Result<Option<Part>, StorageFault> {
    Ok(match reader.next_piece()? {
        Piece::Compared => None,
        Piece::Block(block) => Some(Part::Block(block_to_wire(block))),
        Piece::PartEnd(end) => Some(Part::PartEnd(part_to_wire(&end.rows, end.table))),
        Piece::Trailer(trailer) => Some(Part::Trailer(trailer_to_wire(&trailer))),
    })
}

fn block_to_wire(block: Block) -> wire::SnapshotBlock {
    let Block {
        rows,
        crc,
        first_key,
        last_key,
    } = block;
    wire::SnapshotBlock {
        rows,
        crc,
        first_key,
        last_key,
    }
}

pub(crate) fn block_from_wire(block: wire::SnapshotBlock) -> Block {
    let wire::SnapshotBlock {
        rows,
        crc,
        first_key,
        last_key,
    } = block;
    Block {
        rows,
        crc,
        first_key,
        last_key,
    }
}

fn trailer_to_wire(trailer: &Trailer) -> wire::SnapshotTrailer {
    wire::SnapshotTrailer {
        count: trailer.count,
        bytes: trailer.bytes,
        rows_digest: digest_to_wire(trailer.rows_digest),
        running_digest: digest_to_wire(trailer.running_digest),
    }
}

pub(crate) fn trailer_from_wire(trailer: &wire::SnapshotTrailer) -> Result<Trailer, Status> {
    Ok(Trailer {
        count: trailer.count,
        bytes: trailer.bytes,
        rows_digest: digest_from_wire(&trailer.rows_digest)?,
        running_digest: digest_from_wire(&trailer.running_digest)?,
    })
}

fn part_to_wire(rows: &Trailer, table: Option<u32>) -> wire::SnapshotPart {
    wire::SnapshotPart {
        table,
        count: rows.count,
        bytes: rows.bytes,
        rows_digest: digest_to_wire(rows.rows_digest),
        last_key: Bytes::new(),
    }
}

pub(super) fn part_end_from_wire(part: &wire::SnapshotPart) -> Result<PartEnd, Status> {
    let rows = Trailer {
        count: part.count,
        bytes: part.bytes,
        rows_digest: digest_from_wire(&part.rows_digest)?,
        running_digest: 0,
    };
    let table = part.table;
    Ok(PartEnd { rows, table })
}

pub(super) fn kept_to_wire(kept: &KeptPart) -> wire::SnapshotPart {
    wire::SnapshotPart {
        last_key: kept.last_key.clone(),
        ..part_to_wire(&kept.rows, Some(kept.table))
    }
}

pub(super) fn kept_from_wire(part: &wire::SnapshotPart) -> Result<KeptPart, Status> {
    let PartEnd { rows, table } = part_end_from_wire(part)?;
    let table = table.ok_or_else(|| Status::invalid_argument("a kept part without a table"))?;
    Ok(KeptPart {
        table,
        rows,
        last_key: part.last_key.clone(),
    })
}

pub(super) fn offer_to_wire(id: SnapshotId) -> wire::SnapshotOffer {
    wire::SnapshotOffer {
        last: Some(codec::log_id_to_wire(&core_log_id(id.last))),
        running_digest: digest_to_wire(id.running_digest),
    }
}

pub(super) fn offer_from_wire(offer: wire::SnapshotOffer) -> Result<SnapshotId, Status> {
    let last = offer.last.map(codec::log_id_from_wire);
    Ok(SnapshotId {
        last: our_log_id(&last.ok_or_else(no_last_entry)?),
        running_digest: digest_from_wire(&offer.running_digest)?,
    })
}

pub(super) fn no_last_entry() -> Status {
    Status::invalid_argument("a snapshot without a last entry")
}

pub(super) fn digest_to_wire(digest: u128) -> Bytes {
    Bytes::copy_from_slice(&digest.to_be_bytes())
}

pub(super) fn digest_from_wire(bytes: &Bytes) -> Result<u128, Status> {
    <[u8; 16]>::try_from(bytes.as_ref())
        .map(u128::from_be_bytes)
        .map_err(|_| Status::invalid_argument("a digest has the wrong length"))
}
