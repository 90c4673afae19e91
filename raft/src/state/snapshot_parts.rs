//! Receives a snapshot in parts, and keeps the complete ones if the transfer is interrupted, even across a restart.
//!
//! Each part is a table of its own. It is checked and synced before the list in the same folder names it. The next
//! transfer may bring another snapshot. Its sender says which tables still have the right rows. An install moves the
//! tables into the database with hard links, so that no row is written twice.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use twox_hash::XxHash3_128;

use super::db::StateDb;
use super::snapshot::{Block, KeptPart, PartEnd, SnapshotId, Trailer, combine};
use super::snapshot_part_list::{ListedPart, PartList};
use super::snapshot_staging::{Staged, Staging, TemporaryFolder};
use crate::error::StorageFault;
use crate::platform::{FileExt, fs};
use crate::types::GroupId;

/// How much of a file is read at once.
const READ_BYTES: usize = 1 << 20;

/// A snapshot that is received in parts. Blocking. Dropping it keeps its complete parts.
pub struct PartStaging {
    db: Arc<StateDb>,
    group: GroupId,
    folder: PathBuf,
    list: PartList,
    /// The parts of earlier transfers that this one has not used, by the numbers of their tables.
    kept: BTreeMap<u32, KeptPart>,
    /// The parts of the snapshot so far, in the order of their keys.
    received: Vec<KeptPart>,
    /// The part that is being received.
    open: Option<Staging>,
    next_table: u32,
}

impl PartStaging {
    /// Begins to receive a snapshot, with the parts that earlier transfers have left. `in_use` is the generation of the
    /// group's rows. Fails while a snapshot is being installed, because its files are in the same folder.
    pub(super) fn open(
        db: &Arc<StateDb>,
        group: GroupId,
        id: SnapshotId,
        in_use: u32,
        new_generation: impl FnOnce() -> u32,
    ) -> Result<Self, StorageFault> {
        if db.are_parts_protected(group) {
            let cause = "the last one is still being installed; retry";
            return Err(StorageFault::io("receiving a snapshot", cause));
        }
        let folder = db.snapshot_parts(group);
        let failed =
            |cause| StorageFault::io(format!("keeping parts in {}", folder.display()), cause);
        let found = PartList::open(&folder).map_err(failed)?;
        // The rows that the group uses must never get others of their own generation.
        let found = found.filter(|(list, _)| list.generation > in_use);
        let found = found.map(|(list, listed)| {
            let next_table = listed.iter().map(|listed| listed.part.table + 1).max();
            (list, undamaged(&folder, listed), next_table)
        });
        let (list, kept, next_table) = match found.filter(|(_, kept, _)| !kept.is_empty()) {
            Some(found) => found,
            None => {
                delete(&folder).map_err(failed)?;
                crate::folder::create(&folder).map_err(failed)?;
                let list = PartList::create(&folder, id, new_generation()).map_err(failed)?;
                (list, BTreeMap::new(), None)
            }
        };
        let mut staging = Self {
            db: Arc::clone(db),
            group,
            folder,
            list,
            kept,
            received: Vec::new(),
            open: None,
            next_table: next_table.unwrap_or(0),
        };
        staging.begin(id)?;
        Ok(staging)
    }

    /// The snapshot that is being received.
    pub fn id(&self) -> SnapshotId {
        self.list.snapshot
    }

    /// Begins another transfer, of this snapshot or of another one. All complete parts are kept.
    pub fn begin(&mut self, id: SnapshotId) -> Result<(), StorageFault> {
        self.open = None;
        let received = self.received.drain(..);
        self.kept.extend(received.map(|part| (part.table, part)));
        if self.list.snapshot == id {
            return Ok(());
        }
        let begun = self.list.begin(id);
        begun.map_err(|cause| StorageFault::io("beginning to receive a snapshot", cause))
    }

    /// The parts that the next transfer can use.
    pub fn kept(&self) -> Vec<KeptPart> {
        self.kept.values().cloned().collect()
    }

    /// Checks and writes the next block of the current part.
    pub fn write(&mut self, block: &Block) -> Result<(), StorageFault> {
        if self.open.is_none() {
            let folder = self.folder.join(self.next_table.to_string());
            self.next_table += 1;
            let open = Staging::begin_in(folder, &self.db, self.group, self.list.generation)?;
            self.open = Some(open);
        }
        let open = self.open.as_mut().expect("a part is open");
        open.write(block)
    }

    /// Checks the current part. It is kept from now on.
    pub fn end_part(&mut self, end: &PartEnd) -> Result<(), StorageFault> {
        let part = match (self.open.take(), end.table) {
            (Some(open), None) => self.keep(open, &end.rows)?,
            (None, Some(table)) => self.use_kept(table, &end.rows)?,
            (Some(_), Some(_)) | (None, None) => {
                let cause = "a part has to have either blocks or a table";
                return Err(StorageFault::corrupt("a received snapshot", cause));
            }
        };
        // The snapshot has other rows in the place of these parts.
        let folder = &self.folder;
        self.kept.retain(|table, kept| {
            let is_later = kept.last_key > part.last_key;
            if !is_later {
                drop(TemporaryFolder(folder.join(table.to_string())));
            }
            is_later
        });
        self.received.push(part);
        Ok(())
    }

    /// Completes the table of a part.
    fn keep(&mut self, open: Staging, rows: &Trailer) -> Result<KeptPart, StorageFault> {
        let part = KeptPart {
            table: self.next_table - 1,
            rows: rows.clone(),
            last_key: open.last_key(),
        };
        let staged = open.finish(rows)?;
        let failed = |cause| StorageFault::io("keeping a part of a snapshot", cause);
        // The names of the table and of its folder have to be durable before the list names them.
        crate::folder::sync(&self.folder).map_err(failed)?;
        let listed = ListedPart {
            file_digest: digest_of(&table_path(&self.folder, part.table)).map_err(failed)?,
            part: part.clone(),
        };
        self.list.add(&listed).map_err(failed)?;
        staged.keep();
        Ok(part)
    }

    fn use_kept(&mut self, table: u32, rows: &Trailer) -> Result<KeptPart, StorageFault> {
        let kept = self.kept.remove(&table).filter(|kept| kept.rows == *rows);
        kept.ok_or_else(|| {
            let cause = format!("table {table} does not have the rows that the sender names");
            StorageFault::corrupt("a received snapshot", cause)
        })
    }

    /// Checks whether all parts are there. If not, they do not belong together, and are deleted.
    pub fn finish(self, trailer: &Trailer) -> Result<Staged, StorageFault> {
        let folder = TemporaryFolder(self.folder.clone());
        let digest = self.list.snapshot.running_digest;
        let rows = self.received.iter().map(|part| &part.rows);
        let received = combine(rows, digest);
        if received != *trailer {
            let cause = format!("received {received:?}, the sender has {trailer:?}");
            return Err(StorageFault::corrupt("a received snapshot", cause));
        }
        let tables = self.received.iter();
        let tables = tables.map(|part| table_path(&self.folder, part.table));
        Ok(Staged {
            generation: self.list.generation,
            digest,
            files: tables.collect(),
            folder,
            _protection: Some(self.db.protect_parts(self.group)),
            db: self.db,
        })
    }

    /// Deletes all parts, because the replica does not need them any more.
    pub fn discard(self) {
        drop(TemporaryFolder(self.folder));
    }
}

/// The listed parts whose tables are as they were written, by number. The others are fetched again.
fn undamaged(folder: &Path, listed: Vec<ListedPart>) -> BTreeMap<u32, KeptPart> {
    let (mut parts, mut damaged) = (BTreeMap::new(), 0);
    for ListedPart { part, file_digest } in listed {
        match digest_of(&table_path(folder, part.table)) {
            Ok(found) if found == file_digest => drop(parts.insert(part.table, part)),
            // A later snapshot had other rows in its place.
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => {}
            Ok(_) | Err(_) => damaged += 1,
        }
    }
    if damaged > 0 {
        let folder = folder.display();
        tracing::warn!(%folder, damaged, "parts of a snapshot are damaged, and are fetched again");
    }
    parts
}

/// Deletes the kept parts of a group unless they belong to a newer state than that of the group, which has this
/// generation. Returns their generation, which no other snapshot may get.
pub(super) fn keep_useful(
    db: &StateDb,
    group: GroupId,
    applied: u64,
    in_use: u32,
) -> Result<Option<u32>, StorageFault> {
    let folder = db.snapshot_parts(group);
    let failed = |cause| StorageFault::io(format!("reading parts in {}", folder.display()), cause);
    let kept = PartList::open(&folder).map_err(failed)?;
    let is_useful =
        |list: &PartList| list.snapshot.last.index > applied && list.generation > in_use;
    match kept.filter(|(list, _)| is_useful(list)) {
        Some((list, _)) => Ok(Some(list.generation)),
        None => delete(&folder).map(|()| None).map_err(failed),
    }
}

fn delete(folder: &Path) -> io::Result<()> {
    if fs::exists(folder)? {
        fs::remove_dir_all(folder)?;
    }
    Ok(())
}

fn table_path(folder: &Path, table: u32) -> PathBuf {
    folder.join(table.to_string()).join(Staging::TABLE)
}

fn digest_of(path: &Path) -> io::Result<u128> {
    let file = fs::File::open(path)?;
    let (mut hasher, mut buffer, mut at) = (XxHash3_128::new(), vec![0; READ_BYTES], 0);
    loop {
        let read = file.read_at(&mut buffer, at)?;
        if read == 0 {
            return Ok(hasher.finish_128());
        }
        hasher.write(&buffer[..read]);
        at += read as u64;
    }
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;
    use uuid::Uuid;

    use super::*;
    use crate::platform::rocksdb::WriteBatch;
    use crate::state::db::stored_key;
    use crate::state::snapshot::Blocks;
    use crate::state::snapshot_part_reader::{PartReader, Piece, ReadParts};
    use crate::types::{LogId, NodeId};

    const GROUP: GroupId = GroupId(1);
    /// The generation of the rows of the receiver.
    const IN_USE: u32 = 0;
    const GENERATION: u32 = 7;
    const ID: SnapshotId = SnapshotId {
        last: LogId {
            term: 1,
            node: NodeId(1),
            index: 100,
        },
        running_digest: 5,
    };
    /// The last rows of the six parts of the first sender.
    const PARTS: [u8; 6] = [10, 21, 32, 43, 54, 59];

    fn open_db(folder: &TempDir) -> Arc<StateDb> {
        StateDb::open(folder.path(), NodeId(1), Uuid::nil()).unwrap()
    }

    fn open_parts(db: &Arc<StateDb>) -> PartStaging {
        PartStaging::open(db, GROUP, ID, IN_USE, || GENERATION).unwrap()
    }

    /// The summary of all rows of a generation.
    fn summary(db: &StateDb, generation: u32) -> Trailer {
        let mut blocks = Blocks::new(&db.rocks, GROUP, generation, ID.running_digest);
        while blocks.next_block().unwrap().is_some() {}
        blocks.trailer()
    }

    fn first_rows(row: u8) -> Option<Vec<u8>> {
        (row < 60).then(|| vec![row; 50_000])
    }

    /// A node that sends a snapshot, of which each block is a part.
    struct Sender {
        id: SnapshotId,
        db: Arc<StateDb>,
        blocks: Blocks,
        read: ReadParts,
        _folder: TempDir,
    }

    impl Sender {
        fn new() -> Self {
            Self::with(ID, first_rows)
        }

        /// `value` returns the value of a row, if the snapshot has this row.
        fn with(id: SnapshotId, value: impl Fn(u8) -> Option<Vec<u8>>) -> Self {
            let folder = tempfile::tempdir().unwrap();
            let db = open_db(&folder);
            let mut batch = WriteBatch::default();
            for row in 0..u8::MAX {
                if let Some(value) = value(row) {
                    batch.put(stored_key(GROUP, 0, &[row]), value);
                }
            }
            db.write(batch).unwrap();
            Self {
                id,
                blocks: Blocks::new(&db.rocks, GROUP, 0, id.running_digest),
                db,
                read: ReadParts::default(),
                _folder: folder,
            }
        }

        /// Sends parts until the connection breaks, in the middle of the part after the first `parts_max`. Returns the
        /// last row of each part that was sent completely, and the trailer at the end of the snapshot.
        fn send(&self, to: &mut PartStaging, parts_max: usize) -> (Vec<u8>, Option<Trailer>) {
            to.begin(self.id).unwrap();
            let mut reader =
                PartReader::new(self.blocks.restart(), 1, self.read.clone(), to.kept());
            let (mut sent, mut last_row) = (Vec::new(), 0);
            loop {
                match reader.next_piece().unwrap() {
                    Piece::Compared => {}
                    Piece::Block(block) => {
                        to.write(&block).unwrap();
                        last_row = block.last_key[0];
                        if sent.len() == parts_max {
                            return (sent, None);
                        }
                    }
                    Piece::PartEnd(end) => {
                        to.end_part(&end).unwrap();
                        if end.table.is_none() {
                            sent.push(last_row);
                        }
                    }
                    Piece::Trailer(trailer) => return (sent, Some(trailer)),
                }
            }
        }
    }

    #[test]
    fn an_interrupted_transfer_sends_each_part_once_also_if_the_receiver_restarts() {
        let (sender, folder) = (Sender::new(), tempfile::tempdir().unwrap());
        let db = open_db(&folder);
        let mut parts = open_parts(&db);
        let (mut sent, _) = sender.send(&mut parts, 2);
        sent.extend(sender.send(&mut parts, 1).0);
        drop((parts, db));

        let db = open_db(&folder);
        let applied = ID.last.index - 1;
        let kept = keep_useful(&db, GROUP, applied, IN_USE);
        assert_eq!(kept, Ok(Some(GENERATION)));
        let mut parts = open_parts(&db);
        let (rest, trailer) = sender.send(&mut parts, usize::MAX);
        sent.extend(rest);
        assert_eq!(sent, PARTS);
        let staged = parts.finish(&trailer.unwrap()).unwrap();
        assert_eq!(staged.ingest(), Ok((GENERATION, ID.running_digest)));
        assert_eq!(summary(&db, GENERATION), summary(&sender.db, 0));
        assert!(!db.snapshot_parts(GROUP).exists());
    }

    #[test]
    fn another_leader_sends_only_the_parts_whose_rows_have_changed() {
        let changed = |row| match row {
            15 | 70 => Some(vec![0; 50_000]),
            row => first_rows(row),
        };
        let without_a_part = |row| first_rows(row).filter(|_| !(11..=21).contains(&row));
        let later = SnapshotId {
            last: LogId {
                term: 2,
                node: NodeId(2),
                index: 120,
            },
            running_digest: 6,
        };
        for (next, expected) in [
            (Sender::with(later, changed), vec![21_u8, 43, 54, 70]),
            (Sender::with(later, without_a_part), vec![43, 54, 59]),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let db = open_db(&folder);
            let mut parts = open_parts(&db);
            Sender::new().send(&mut parts, 3);
            let (sent, trailer) = next.send(&mut parts, usize::MAX);
            assert_eq!(sent, expected);
            let staged = parts.finish(&trailer.unwrap()).unwrap();
            assert_eq!(staged.ingest(), Ok((GENERATION, later.running_digest)));
            assert_eq!(summary(&db, GENERATION), summary(&next.db, 0));
        }
    }

    #[test]
    fn a_part_that_has_grown_is_sent_before_all_of_its_rows_were_read() {
        let folder = tempfile::tempdir().unwrap();
        let db = open_db(&folder);
        let mut parts = open_parts(&db);
        Sender::new().send(&mut parts, 1);
        parts.begin(ID).unwrap();
        let grown = Sender::with(ID, |row| (row <= PARTS[0]).then(|| vec![row; 1_000_000]));
        let blocks = grown.blocks.restart();
        let mut reader = PartReader::new(blocks, 1, grown.read.clone(), parts.kept());
        let mut compared = 0;
        while let Piece::Compared = reader.next_piece().unwrap() {
            compared += 1;
        }
        assert!(compared <= 2, "{compared} of 11 blocks were only compared");
    }

    #[test]
    fn a_kept_part_that_is_damaged_is_fetched_again_and_no_other() {
        let (sender, folder) = (Sender::new(), tempfile::tempdir().unwrap());
        let db = open_db(&folder);
        let mut parts = open_parts(&db);
        sender.send(&mut parts, usize::MAX);
        drop(parts);
        let table = table_path(&db.snapshot_parts(GROUP), 3);
        let mut bytes = fs::read(&table).unwrap();
        bytes[100] ^= 1;
        fs::write(&table, bytes).unwrap();

        let mut parts = open_parts(&db);
        let (sent, trailer) = sender.send(&mut parts, usize::MAX);
        assert_eq!(sent, [PARTS[3]]);
        parts.finish(&trailer.unwrap()).unwrap().ingest().unwrap();
        assert_eq!(summary(&db, GENERATION), summary(&sender.db, 0));
    }

    #[test]
    fn a_part_that_is_damaged_on_the_way_is_refused_and_the_parts_before_it_are_kept() {
        let (sender, folder) = (Sender::new(), tempfile::tempdir().unwrap());
        let db = open_db(&folder);
        let mut parts = open_parts(&db);
        sender.send(&mut parts, 2);
        parts.begin(ID).unwrap();
        let mut blocks = sender.blocks.restart();
        parts.write(&blocks.next_block().unwrap().unwrap()).unwrap();
        let rows = blocks.end_part();
        let wrong = Trailer {
            rows_digest: rows.rows_digest ^ 1,
            ..rows
        };
        for table in [None, Some(0)] {
            let rows = wrong.clone();
            let refused = parts.end_part(&PartEnd { rows, table });
            assert!(refused.is_err());
        }
        drop(parts);
        assert_eq!(open_parts(&db).kept().len(), 2);
        let mut parts = open_parts(&db);
        assert_eq!(sender.send(&mut parts, usize::MAX).0, PARTS[2..]);
    }

    #[test]
    fn no_snapshot_changes_the_files_of_one_that_is_being_installed() {
        let (sender, folder) = (Sender::new(), tempfile::tempdir().unwrap());
        let db = open_db(&folder);
        let mut parts = open_parts(&db);
        let (_, trailer) = sender.send(&mut parts, usize::MAX);
        let staged = parts.finish(&trailer.unwrap()).unwrap();
        let other = SnapshotId {
            running_digest: 6,
            ..ID
        };
        for id in [ID, other] {
            assert!(PartStaging::open(&db, GROUP, id, IN_USE, || GENERATION + 1).is_err());
        }
        staged.ingest().unwrap();
        assert_eq!(summary(&db, GENERATION), summary(&sender.db, 0));
        assert_eq!(open_parts(&db).kept(), []);
    }

    #[test]
    fn parts_are_deleted_once_the_replica_has_caught_up_or_uses_their_generation() {
        let (sender, folder) = (Sender::new(), tempfile::tempdir().unwrap());
        let db = open_db(&folder);
        for (applied, in_use) in [(ID.last.index, IN_USE), (0, GENERATION)] {
            let mut parts = open_parts(&db);
            sender.send(&mut parts, 2);
            drop(parts);
            assert_eq!(keep_useful(&db, GROUP, applied, in_use), Ok(None));
            assert!(!db.snapshot_parts(GROUP).exists());
        }
        let mut parts = open_parts(&db);
        sender.send(&mut parts, 2);
        drop(parts);
        let next = || GENERATION + 1;
        let parts = PartStaging::open(&db, GROUP, ID, GENERATION, next).unwrap();
        assert_eq!(parts.kept(), []);
    }
}
