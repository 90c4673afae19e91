//! Tests of large rows, which RocksDB keeps in blob files beside its tables.

use std::fs;
use std::path::{Path, PathBuf};

use holdfast_raft::state::StateDb;
use holdfast_raft::types::{NodeId, StoredEntry};
use uuid::Uuid;

use super::{Fixture, INCARNATION};
use crate::support::{Command, entry, entry_of, files, take_image};

/// A group with three rows of 64 KiB that cannot be compressed.
async fn with_blob_file() -> Fixture {
    let commands = [1, 2, 3].map(|id| Command::Store {
        id,
        value: (0..4_096)
            .flat_map(|_| Uuid::new_v4().into_bytes())
            .collect(),
    });
    let entry = StoredEntry {
        payload: entry_of(&commands),
        ..entry(1, 1)
    };
    let fixture = Fixture::new();
    fixture.apply(&[entry]).await;
    fixture.flush_all().await;
    fixture
}

fn blob_file(folder: &Path) -> PathBuf {
    let is_blob_file = |path: &PathBuf| path.extension().is_some_and(|end| end == "blob");
    files(folder).into_keys().find(is_blob_file).unwrap()
}

#[tokio::test]
async fn large_rows_stay_whole_if_a_release_without_blob_files_merges_the_state() {
    let fixture = with_blob_file().await;
    let image = take_image(fixture.folder.path());
    let earlier_release = rocksdb::DB::open_default(image.path().join("state")).unwrap();
    earlier_release.compact_range(None::<&[u8]>, None::<&[u8]>);
    drop(earlier_release);
    assert!(Fixture::open(image).contents() == fixture.contents());
}

#[tokio::test]
async fn a_state_with_a_missing_or_truncated_blob_file_does_not_open() {
    let fixture = with_blob_file().await;
    let damages: [fn(&Path); 2] = [
        |file| fs::remove_file(file).unwrap(),
        |file| fs::write(file, &fs::read(file).unwrap()[..100_000]).unwrap(),
    ];
    for damage in damages {
        let image = take_image(fixture.folder.path());
        damage(&blob_file(image.path()));
        let opened = StateDb::open(image.path(), NodeId(1), INCARNATION);
        let error = opened.err().unwrap().to_string();
        assert!(
            error.contains(".blob") && error.contains("cluster replace"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn large_rows_are_in_a_snapshot_and_count_for_its_size() {
    let sender = with_blob_file().await;
    let (meta, mut blocks) = sender.snapshot().await;
    for bytes in [sender.group.disk_bytes(), blocks.progress().total_bytes] {
        assert!((190_000..210_000).contains(&bytes), "{bytes} bytes");
    }
    let receiver = Fixture::new();
    receiver.install(meta, receiver.receive(&mut blocks)).await;
    assert!(receiver.contents() == sender.contents());
}
