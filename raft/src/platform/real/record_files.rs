//! Finds the damage in RocksDB's manifests and write-ahead logs that RocksDB itself does not report.
//!
//! Both kinds of files consist of blocks with records. RocksDB looks at the type and the length of a record before it
//! compares the checksum, so one flipped bit there has other effects than anywhere else:
//!
//! - With the type of a recycled file, RocksDB reads the same record again for ever.
//! - With a length beyond the end of the file, it takes the record for an interrupted write, and ignores it with all
//!   later ones. The watermark shows this for a write-ahead log, but nothing does for a manifest.
//!
//! The opposite exists too. RocksDB refuses a manifest in which a power cut has torn one write and kept a later one,
//! although it had synced neither.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use crate::error::StorageFault;

/// No record crosses the end of a block.
const BLOCK_BYTES: usize = 32 << 10;
/// A checksum of four bytes, a length of two, and the type.
const HEADER_BYTES: usize = 7;
/// A disk writes at least this much at once.
const SECTOR_BYTES: usize = 512;
/// The types of records in files that RocksDB uses a second time. Holdfast never lets it do that.
const RECYCLED_TYPES: [u8; 6] = [5, 6, 7, 8, 11, 131];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FileKind {
    Manifest,
    WriteAheadLog,
}

/// Refuses the database in `folder` if opening it would never end, or would miss a part of its manifest. Blocking.
pub(crate) fn verify_records(folder: &Path) -> Result<(), StorageFault> {
    for (name, kind) in record_files(folder) {
        let path = folder.join(&name);
        // If the file cannot be read, RocksDB cannot read it either, and its error says more.
        if let Ok(Some(position)) = File::open(&path).and_then(|file| find_damage(file, kind)) {
            let cause = format!("the record at byte {position} of {name} has a wrong header");
            return Err(StorageFault::corrupt(folder.display().to_string(), cause));
        }
    }
    Ok(())
}

/// A manifest with a hole: a power cut has left zeros in place of a write, or of its end.
pub(crate) struct TornManifest {
    pub path: PathBuf,
    /// The length of the intact records before the hole.
    intact_bytes: u64,
}

impl TornManifest {
    /// Compares all checksums of the manifest in `folder`, so it is for databases that RocksDB has refused. Blocking.
    pub fn find(folder: &Path) -> Option<Self> {
        let mut files = record_files(folder).into_iter();
        let (name, _) = files.find(|(_, kind)| *kind == FileKind::Manifest)?;
        let path = folder.join(name);
        let intact_bytes = find_hole(&fs::read(&path).ok()?)? as u64;
        Some(Self { path, intact_bytes })
    }

    /// Leaves the manifest as it would be if the later writes had been lost too. Zeros of a failing disk look the same.
    /// Their manifest is then like a truncated one, and the node finds what is missing in the same way.
    pub fn cut(&self) -> io::Result<()> {
        let file = File::options().write(true).open(&self.path)?;
        file.set_len(self.intact_bytes)?;
        file.sync_all()
    }
}

/// The position of the first record that is not intact, if a hole explains that.
fn find_hole(manifest: &[u8]) -> Option<usize> {
    for (number, block) in manifest.chunks(BLOCK_BYTES).enumerate() {
        let mut offset = 0;
        while let Some(record) = block.get(offset..).and_then(Record::at_start_of) {
            let end = block.len().min(offset + HEADER_BYTES + record.length);
            if !record.is_intact_with(record.length) {
                return has_hole(&block[..end], offset).then_some(number * BLOCK_BYTES + offset);
            }
            offset = end;
        }
    }
    None
}

/// Whether the record from `start` to the end of `block` has only zeros in its header, or in its part of a later sector.
fn has_hole(block: &[u8], start: usize) -> bool {
    let is_zero = |bytes: &[u8]| bytes.iter().all(|byte| *byte == 0);
    let mut later_sectors = block.chunks(SECTOR_BYTES).skip(start / SECTOR_BYTES + 1);
    is_zero(&block[start..start + HEADER_BYTES]) || later_sectors.any(is_zero)
}

/// The files with records that RocksDB reads when it opens the database. A new database has none.
fn record_files(folder: &Path) -> Vec<(String, FileKind)> {
    let current = fs::read_to_string(folder.join("CURRENT")).unwrap_or_default();
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    let with_kind = files.filter_map(|file| {
        let name = file.file_name().into_string().ok()?;
        if name == current.trim_end() {
            return Some((name, FileKind::Manifest));
        }
        let is_log = Path::new(&name).extension().is_some_and(|end| end == "log");
        is_log.then_some((name, FileKind::WriteAheadLog))
    });
    with_kind.collect()
}

/// The position of the first record with such damage.
fn find_damage(mut file: impl Read, kind: FileKind) -> io::Result<Option<usize>> {
    let (mut block, mut position) = (Vec::with_capacity(BLOCK_BYTES), 0);
    while (&mut file)
        .take(BLOCK_BYTES as u64)
        .read_to_end(&mut block)?
        > 0
    {
        if let Some(offset) = find_in_block(&block, kind) {
            // The first record of a file may have any type, and may be all that an interrupted write has left.
            let is_harmless = kind == FileKind::WriteAheadLog && position + offset == 0;
            return Ok((!is_harmless).then_some(position + offset));
        }
        position += block.len();
        block.clear();
    }
    Ok(None)
}

fn find_in_block(block: &[u8], kind: FileKind) -> Option<usize> {
    let (mut earlier, mut offset) = (Vec::new(), 0);
    while let Some(record) = block.get(offset..).and_then(Record::at_start_of) {
        let is_cut_off = record.length > record.rest.len();
        if RECYCLED_TYPES.contains(&record.kind)
            || (kind == FileKind::Manifest && is_cut_off && record.has_flipped_length())
        {
            // RocksDB skips the rest of a block after a wrong checksum, as at the torn end of a file. Checksums are
            // only compared here, so that a start does not take longer.
            let is_reached = earlier
                .iter()
                .all(|record: &Record<'_>| record.is_intact_with(record.length));
            return is_reached.then_some(offset);
        }
        offset += HEADER_BYTES + record.length;
        earlier.push(record);
    }
    None
}

struct Record<'b> {
    checksum: u32,
    length: usize,
    kind: u8,
    /// Everything in the block after the header.
    rest: &'b [u8],
}

impl<'b> Record<'b> {
    fn at_start_of(bytes: &'b [u8]) -> Option<Self> {
        let (checksum, rest) = bytes.split_first_chunk()?;
        let (length, rest) = rest.split_first_chunk()?;
        let (kind, rest) = rest.split_first()?;
        Some(Self {
            checksum: u32::from_le_bytes(*checksum),
            length: usize::from(u16::from_le_bytes(*length)),
            kind: *kind,
            rest,
        })
    }

    fn is_intact_with(&self, length: usize) -> bool {
        let content = self.rest.get(..length);
        content.is_some_and(|content| checksum(self.kind, content) == self.checksum)
    }

    /// Whether the record is complete if one bit of its length is changed. An interrupted write is not.
    fn has_flipped_length(&self) -> bool {
        (0..u16::BITS).any(|bit| self.is_intact_with(self.length ^ (1 << bit)))
    }
}

/// CRC-32C of the type and the content, with the mask that RocksDB puts on stored checksums.
fn checksum(kind: u8, content: &[u8]) -> u32 {
    const POLYNOMIAL: u32 = 0x82f6_3b78;
    const MASK: u32 = 0xa282_ead8;
    let mut crc = u32::MAX;
    for byte in std::iter::once(&kind).chain(content) {
        crc ^= u32::from(*byte);
        for _ in 0..u8::BITS {
            crc = (crc >> 1) ^ (POLYNOMIAL * (crc & 1));
        }
    }
    (!crc).rotate_right(15).wrapping_add(MASK)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: u8 = 1;

    fn record(content: &[u8]) -> Vec<u8> {
        let length = u16::try_from(content.len()).unwrap().to_le_bytes();
        [
            &checksum(FULL, content).to_le_bytes()[..],
            &length,
            &[FULL],
            content,
        ]
        .concat()
    }

    fn damage_in(file: &[u8]) -> Option<usize> {
        find_damage(file, FileKind::Manifest).unwrap()
    }

    #[test]
    fn a_wrong_type_is_found_in_a_later_block() {
        let mut file = [record(&vec![7; BLOCK_BYTES - HEADER_BYTES]), record(b"a")].concat();
        assert_eq!(damage_in(&file), None);
        file[BLOCK_BYTES + 6] ^= 4;
        assert_eq!(damage_in(&file), Some(BLOCK_BYTES));
    }

    #[test]
    fn zeros_are_a_hole_only_where_a_write_or_a_sector_begins() {
        let file = [record(&[1; 400]), record(&[2; 200]), record(&[3; 50])].concat();
        let (second, third) = (407, 614);
        let with_zeros = |range: std::ops::Range<usize>| {
            let mut torn = file.clone();
            torn[range].fill(0);
            find_hole(&torn)
        };
        assert_eq!(find_hole(&file), None);
        assert_eq!(with_zeros(SECTOR_BYTES..third), Some(second));
        assert_eq!(with_zeros(second..third), Some(second));
        assert_eq!(with_zeros(SECTOR_BYTES + 1..third), None);
    }

    #[test]
    fn an_interrupted_write_is_no_damage_whatever_it_has_left() {
        let file = [record(b"first"), record(&[5; 300])].concat();
        for length in 0..file.len() {
            assert_eq!(damage_in(&file[..length]), None, "{length} bytes");
        }
        let mut torn = file;
        torn[16..18].fill(0); // so the content of the second record looks like a header
        assert_eq!(damage_in(&torn), None);
    }
}
