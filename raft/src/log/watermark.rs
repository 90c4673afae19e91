//! The watermark: a small file beside the log that says up to where the log was synced.
//!
//! RocksDB cannot tell a torn unsynced end of its log from damage in synced data. With this file the node can. It never
//! claims more than was synced. Two slots are written in turn, so that a crash leaves one of them whole. They are so
//! far apart that one damaged disk block cannot destroy both. The number of votes is there too: a RocksDB that lost one
//! of its tables can continue with a higher sequence number.

use std::io;
use std::path::Path;
use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;

use crate::platform::FileExt;
use crate::platform::fs::{File, OpenOptions};

const SLOT_BYTES: usize = 64;
/// Where the second slot begins: after the largest block that disks write at once.
const SECOND_SLOT: u64 = 4_096;
/// Where earlier releases have their second slot. Both have the first one at 0.
const SECOND_SLOT_OF_EARLIER_RELEASES: u64 = SLOT_BYTES as u64;
/// Where the number of votes is in a slot, and behind it a checksum of everything before.
const VOTES: usize = 36;
const VOTES_CRC: usize = 44;
/// How often the file is synced while no vote is stored. A loss of power can set the watermark back by this much.
const SYNC_EVERY: Duration = Duration::from_secs(1);

/// Up to where a log was synced.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Watermark {
    /// The sequence number of RocksDB.
    pub sequence: u64,
    /// The number of batches with votes.
    pub votes: u64,
}

#[derive(Debug)]
pub struct WatermarkFile {
    file: File,
    incarnation: Uuid,
    /// Counts the writes. It selects the slot, and the highest one is valid.
    counter: u64,
    votes: u64,
    last_sync: Instant,
}

impl WatermarkFile {
    /// Creates the file, durable on return.
    pub fn create(path: &Path, incarnation: Uuid) -> io::Result<Self> {
        let file = OpenOptions::new()
            .write(true)
            .read(true)
            .create(true)
            .truncate(true)
            .open(path)?;
        let mut created = Self {
            file,
            incarnation,
            counter: 0,
            votes: 0,
            last_sync: Instant::now(),
        };
        for _ in 0..2 {
            created.write(Watermark::default())?; // both slots, so that an earlier release finds one too
        }
        created.file.sync_all()?;
        Ok(created)
    }

    /// Opens the file. Fails if no slot is whole, or if it belongs to another incarnation.
    pub fn open(path: &Path, incarnation: Uuid) -> io::Result<(Self, Watermark)> {
        let file = OpenOptions::new().write(true).read(true).open(path)?;
        Self::read(file, incarnation)
    }

    /// Like [`WatermarkFile::open`], but also works on a disk that is mounted read-only. Nothing can be stored then.
    pub fn open_read_only(path: &Path, incarnation: Uuid) -> io::Result<(Self, Watermark)> {
        Self::read(File::open(path)?, incarnation)
    }

    fn read(file: File, incarnation: Uuid) -> io::Result<(Self, Watermark)> {
        let slots = read_slots(&file)?;
        let own = slots.iter().filter(|slot| slot.incarnation == incarnation);
        let newest = own.map(|slot| (slot.counter, slot.mark)).max();
        let (counter, mark) = newest.ok_or_else(|| {
            let why = "the watermark file has no undamaged slot of this node";
            io::Error::new(io::ErrorKind::InvalidData, why)
        })?;
        Ok((
            Self {
                file,
                incarnation,
                counter,
                votes: mark.votes,
                last_sync: Instant::now(),
            },
            mark,
        ))
    }

    /// Whether the file says that any log was synced. A missing file says no.
    pub fn was_synced(path: &Path) -> io::Result<bool> {
        match File::open(path) {
            Ok(file) => {
                let slots = read_slots(&file)?;
                Ok(slots.iter().any(|slot| slot.mark.sequence > 0))
            }
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(cause) => Err(cause),
        }
    }

    /// Stores up to where the log has just been synced. A new vote is durable on return.
    pub fn store(&mut self, mark: Watermark) -> io::Result<()> {
        debug_assert!(mark.votes >= self.votes, "the watermark forgets a vote");
        let has_new_vote = mark.votes > self.votes;
        self.write(mark)?;
        if has_new_vote || self.last_sync.elapsed() >= SYNC_EVERY {
            self.file.sync_data()?;
            self.last_sync = Instant::now();
        }
        Ok(())
    }

    fn write(&mut self, mark: Watermark) -> io::Result<()> {
        self.counter += 1;
        self.votes = mark.votes;
        let mut slot = [0; SLOT_BYTES];
        slot[..8].copy_from_slice(&self.counter.to_be_bytes());
        slot[8..16].copy_from_slice(&mark.sequence.to_be_bytes());
        slot[16..32].copy_from_slice(self.incarnation.as_bytes());
        let crc = crc32fast::hash(&slot[..32]); // verified only by the first release
        slot[32..36].copy_from_slice(&crc.to_be_bytes());
        slot[VOTES..VOTES_CRC].copy_from_slice(&mark.votes.to_be_bytes());
        let crc = crc32fast::hash(&slot[..VOTES_CRC]);
        slot[VOTES_CRC..VOTES_CRC + 4].copy_from_slice(&crc.to_be_bytes());
        self.file.write_all_at(&slot, self.slot_offset())
    }

    /// Where the slot of the last write is.
    fn slot_offset(&self) -> u64 {
        (self.counter % 2) * SECOND_SLOT
    }
}

struct Slot {
    counter: u64,
    mark: Watermark,
    incarnation: Uuid,
}

/// Reads the slots that are whole.
fn read_slots(file: &File) -> io::Result<Vec<Slot>> {
    let mut slots = Vec::new();
    for offset in [0, SECOND_SLOT_OF_EARLIER_RELEASES, SECOND_SLOT] {
        let mut bytes = [0; SLOT_BYTES];
        if file.read_at(&mut bytes, offset)? == SLOT_BYTES {
            slots.extend(decode(&bytes));
        }
    }
    Ok(slots)
}

fn decode(slot: &[u8]) -> Option<Slot> {
    let number = |at: usize| Some(u64::from_be_bytes(slot[at..at + 8].try_into().ok()?));
    let crc = u32::from_be_bytes(slot[VOTES_CRC..VOTES_CRC + 4].try_into().ok()?);
    if crc32fast::hash(&slot[..VOTES_CRC]) != crc {
        return None;
    }
    Some(Slot {
        counter: number(0)?,
        mark: Watermark {
            sequence: number(8)?,
            votes: number(VOTES)?,
        },
        incarnation: Uuid::from_slice(&slot[16..32]).ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_undamaged_slot_is_valid() {
        let folder = tempfile::tempdir().unwrap();
        let (path, id) = (folder.path().join("WATERMARK"), Uuid::new_v4());
        let mut file = WatermarkFile::create(&path, id).unwrap();
        let mark = |sequence| Watermark {
            sequence,
            votes: sequence / 10,
        };
        for sequence in [10, 20, 30] {
            file.store(mark(sequence)).unwrap();
        }
        assert_eq!(WatermarkFile::open(&path, id).unwrap().1, mark(30));
        // The last write is torn: the one before it counts.
        let torn = file.slot_offset();
        file.file.write_all_at(&[0xff; 8], torn).unwrap();
        assert_eq!(WatermarkFile::open(&path, id).unwrap().1, mark(20));
    }

    #[test]
    fn a_damaged_number_of_votes_is_detected() {
        let folder = tempfile::tempdir().unwrap();
        let (path, id) = (folder.path().join("WATERMARK"), Uuid::new_v4());
        let mut file = WatermarkFile::create(&path, id).unwrap();
        let mark = Watermark {
            sequence: 10,
            votes: 3,
        };
        file.store(mark).unwrap();
        let votes = file.slot_offset() + VOTES as u64;
        file.file.write_all_at(&[9], votes).unwrap();
        let (_, older) = WatermarkFile::open(&path, id).unwrap();
        assert_eq!(older, Watermark::default(), "the other slot");
    }

    #[test]
    fn this_release_and_earlier_ones_can_read_each_others_files() {
        let folder = tempfile::tempdir().unwrap();
        let (path, id) = (folder.path().join("WATERMARK"), Uuid::new_v4());
        let mut file = WatermarkFile::create(&path, id).unwrap();
        let mut slot = [0; SLOT_BYTES];
        file.file.read_exact_at(&mut slot, 0).unwrap();
        assert!(
            decode(&slot).is_some(),
            "an earlier release reads this slot"
        );

        let mark = Watermark {
            sequence: 10,
            votes: 3,
        };
        file.store(mark).unwrap();
        file.file.read_exact_at(&mut slot, SECOND_SLOT).unwrap();
        let second = SECOND_SLOT_OF_EARLIER_RELEASES;
        file.file.write_all_at(&slot, second).unwrap();
        file.file.set_len(second + SLOT_BYTES as u64).unwrap();
        assert_eq!(WatermarkFile::open(&path, id).unwrap().1, mark);
    }

    #[test]
    fn the_file_of_another_node_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("WATERMARK");
        WatermarkFile::create(&path, Uuid::new_v4()).unwrap();
        assert!(WatermarkFile::open(&path, Uuid::new_v4()).is_err());
    }
}
