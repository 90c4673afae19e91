//! The list of the complete parts of received snapshots: a small file that only grows.
//!
//! Every record has its length and a checksum. A record that was not written completely ends the list.

use std::io;
use std::path::Path;

use bytes::Bytes;

use super::pointer::{log_id_at, put_log_id};
use super::snapshot::{KeptPart, SnapshotId, Trailer};
use crate::platform::FileExt;
use crate::platform::fs::{File, OpenOptions};

const NAME: &str = "list";
const FORMAT: u8 = 2;
/// Longer than any record. They contain a key.
const RECORD_BYTES_MAX: usize = 1 << 16;
/// The length before each record, and the checksum behind it.
const FRAME_BYTES: u64 = 4 + 4;
/// The first byte of each kind of record. The first record has the format and the generation.
const LIST: u8 = 1;
const SNAPSHOT: u8 = 2;
const PART: u8 = 3;
/// Kind, table, count, bytes, digest of the rows and digest of the file. The last key follows.
const PART_BYTES: usize = 1 + 4 + 8 + 8 + 16 + 16;

/// A part whose table is complete and durable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ListedPart {
    pub(super) part: KeptPart,
    pub(super) file_digest: u128,
}

pub(super) struct PartList {
    file: File,
    /// Where the next record begins.
    end: u64,
    /// The snapshot that was received last.
    pub(super) snapshot: SnapshotId,
    /// The generation of the rows in all tables.
    pub(super) generation: u32,
}

impl PartList {
    /// Creates a list in `folder`. It is durable on return.
    pub(super) fn create(folder: &Path, snapshot: SnapshotId, generation: u32) -> io::Result<Self> {
        let file = OpenOptions::new()
            .write(true)
            .read(true)
            .create(true)
            .truncate(true)
            .open(folder.join(NAME))?;
        let mut list = Self {
            file,
            end: 0,
            snapshot,
            generation,
        };
        let mut record = vec![LIST, FORMAT];
        record.extend_from_slice(&generation.to_be_bytes());
        list.append(&record)?;
        list.begin(snapshot)?;
        crate::folder::sync(folder)?;
        Ok(list)
    }

    /// Opens the list in `folder` with its parts. Returns `None` if there is none that this release can read.
    pub(super) fn open(folder: &Path) -> io::Result<Option<(Self, Vec<ListedPart>)>> {
        let file = match OpenOptions::new()
            .write(true)
            .read(true)
            .open(folder.join(NAME))
        {
            Ok(file) => file,
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(cause) => return Err(cause),
        };
        let (mut end, mut generation, mut snapshot, mut parts) = (0, None, None, Vec::new());
        while let Some(record) = read_record(&file, end)? {
            end += record.len() as u64 + FRAME_BYTES;
            match record.as_slice() {
                [LIST, FORMAT, number @ ..] => {
                    generation = number.try_into().ok().map(u32::from_be_bytes);
                }
                [SNAPSHOT, id @ ..] => snapshot = decode_snapshot(id),
                [PART, ..] => parts.extend(decode_part(&record)),
                _ => return Ok(None),
            }
        }
        let (Some(generation), Some(snapshot)) = (generation, snapshot) else {
            return Ok(None);
        };
        let list = Self {
            file,
            end,
            snapshot,
            generation,
        };
        Ok(Some((list, parts)))
    }

    /// Notes that another snapshot is received. Its parts get the same generation. Durable on return.
    pub(super) fn begin(&mut self, snapshot: SnapshotId) -> io::Result<()> {
        let mut record = vec![SNAPSHOT];
        put_log_id(&mut record, Some(snapshot.last));
        record.extend_from_slice(&snapshot.running_digest.to_be_bytes());
        self.append(&record)?;
        self.snapshot = snapshot;
        Ok(())
    }

    /// Adds a part. It is durable on return.
    pub(super) fn add(&mut self, listed: &ListedPart) -> io::Result<()> {
        let KeptPart {
            table,
            rows,
            last_key,
        } = &listed.part;
        let mut record = vec![PART];
        record.extend_from_slice(&table.to_be_bytes());
        for value in [rows.count, rows.bytes] {
            record.extend_from_slice(&value.to_be_bytes());
        }
        for value in [rows.rows_digest, listed.file_digest] {
            record.extend_from_slice(&value.to_be_bytes());
        }
        record.extend_from_slice(last_key);
        self.append(&record)
    }

    fn append(&mut self, record: &[u8]) -> io::Result<()> {
        let length = u32::try_from(record.len()).map_err(io::Error::other)?;
        let crc = crc32fast::hash(record);
        let stored = [&length.to_be_bytes()[..], record, &crc.to_be_bytes()].concat();
        self.file.write_all_at(&stored, self.end)?;
        self.file.sync_data()?;
        self.end += stored.len() as u64;
        Ok(())
    }
}

/// Reads a record. Returns `None` if it is not complete.
fn read_record(file: &File, at: u64) -> io::Result<Option<Vec<u8>>> {
    let mut length = [0; 4];
    let read = file.read_at(&mut length, at)?;
    let bytes = u32::from_be_bytes(length) as usize;
    if read < length.len() || bytes > RECORD_BYTES_MAX {
        return Ok(None);
    }
    let mut record = vec![0; bytes + 4];
    let read = file.read_at(&mut record, at + 4)?;
    let crc = record.split_off(bytes);
    let is_whole = read == bytes + 4 && crc == crc32fast::hash(&record).to_be_bytes();
    Ok(is_whole.then_some(record))
}

fn decode_snapshot(id: &[u8]) -> Option<SnapshotId> {
    let (last, running_digest) = id.split_at_checked(25)?;
    Some(SnapshotId {
        last: log_id_at(last)?,
        running_digest: u128::from_be_bytes(running_digest.try_into().ok()?),
    })
}

fn decode_part(record: &[u8]) -> Option<ListedPart> {
    let (part, last_key) = record.split_at_checked(PART_BYTES)?;
    let rows = Trailer {
        count: u64::from_be_bytes(field(part, 5)),
        bytes: u64::from_be_bytes(field(part, 13)),
        rows_digest: u128::from_be_bytes(field(part, 21)),
        running_digest: 0,
    };
    Some(ListedPart {
        part: KeptPart {
            table: u32::from_be_bytes(field(part, 1)),
            rows,
            last_key: Bytes::copy_from_slice(last_key),
        },
        file_digest: u128::from_be_bytes(field(part, 37)),
    })
}

fn field<const N: usize>(record: &[u8], at: usize) -> [u8; N] {
    let bytes = record[at..at + N].try_into();
    bytes.expect("the length of the range is that of the array")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LogId, NodeId};

    const RECEIVED: SnapshotId = SnapshotId {
        last: LogId {
            term: 2,
            node: NodeId(3),
            index: 99,
        },
        running_digest: 12_345,
    };

    fn part(table: u32) -> ListedPart {
        let rows = Trailer {
            count: 7,
            bytes: 900,
            rows_digest: u128::MAX - 1,
            running_digest: 0,
        };
        ListedPart {
            part: KeptPart {
                table,
                rows,
                last_key: Bytes::from_static(b"order-1001"),
            },
            file_digest: 77,
        }
    }

    #[test]
    fn a_record_that_was_not_written_completely_ends_the_list_and_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        assert!(PartList::open(folder.path()).unwrap().is_none());
        let mut list = PartList::create(folder.path(), RECEIVED, 4).unwrap();
        list.add(&part(0)).unwrap();
        list.file.write_all_at(&[0, 0, 0, 9, 1], list.end).unwrap();
        for expected in [vec![part(0)], vec![part(0), part(1)]] {
            let (mut list, parts) = PartList::open(folder.path()).unwrap().unwrap();
            assert_eq!((list.snapshot, list.generation), (RECEIVED, 4));
            assert_eq!(parts, expected);
            list.add(&part(1)).unwrap();
        }
    }

    #[test]
    fn the_parts_stay_when_another_snapshot_begins() {
        let folder = tempfile::tempdir().unwrap();
        let mut list = PartList::create(folder.path(), RECEIVED, 4).unwrap();
        list.add(&part(0)).unwrap();
        let next = SnapshotId {
            running_digest: 1,
            ..RECEIVED
        };
        list.begin(next).unwrap();
        let (list, parts) = PartList::open(folder.path()).unwrap().unwrap();
        assert_eq!((list.snapshot, list.generation), (next, 4));
        assert_eq!(parts, [part(0)]);
    }

    #[test]
    fn a_damaged_list_counts_as_none() {
        let folder = tempfile::tempdir().unwrap();
        let list = PartList::create(folder.path(), RECEIVED, 4).unwrap();
        list.file.write_all_at(&[9], 7).unwrap();
        assert!(PartList::open(folder.path()).unwrap().is_none());
    }
}
