//! A flipped bit in the header of a record, which RocksDB reads before it compares the checksum.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use holdfast_raft::StorageFault;

use super::{folder_opened_twice, log_records, newest_file, open, wal};
use crate::support::take_image;

/// The positions of the fields in a header.
const LENGTH: [u64; 2] = [4, 5];
const TYPE: u64 = 6;

/// Opens a copy of the folder in which one bit of a file is flipped, and returns the refusal with the folder of the log.
fn refusal(folder: &Path, file: &Path, position: u64, bit: u8) -> (StorageFault, PathBuf) {
    let copy = take_image(folder);
    let log = copy.path().join("log");
    let path = log.join(file.file_name().unwrap());
    let mut bytes = fs::read(&path).unwrap();
    bytes[usize::try_from(position).unwrap()] ^= 1 << bit;
    fs::write(path, bytes).unwrap();
    let (sender, opened) = mpsc::channel();
    std::thread::spawn(move || sender.send(open(copy.path()).err()));
    let what = format!("bit {bit} of byte {position}");
    let opened = opened.recv_timeout(Duration::from_secs(30));
    let fault = opened.unwrap_or_else(|_| panic!("{what}: the log never opens"));
    (fault.unwrap_or_else(|| panic!("{what}: not noticed")), log)
}

fn assert_names_folder_and_remedy((fault, log): (StorageFault, PathBuf)) {
    let text = fault.to_string();
    assert!(
        text.starts_with(&format!("{} is damaged", log.display())),
        "{text}"
    );
    assert!(text.contains("holdfast cluster replace"), "{text}");
}

#[tokio::test]
async fn a_flipped_bit_in_a_header_of_a_manifest_is_refused_with_the_folder_and_the_remedy() {
    let folder = folder_opened_twice().await;
    let manifest = newest_file(folder.path(), "MANIFEST-");
    let records = log_records(&manifest);
    assert!(records.len() > 2, "{records:?}");
    for record in [&records[1], records.last().unwrap()] {
        for field in LENGTH.into_iter().chain([TYPE]) {
            for bit in 0..8 {
                let position = record.start + field;
                assert_names_folder_and_remedy(refusal(folder.path(), &manifest, position, bit));
            }
        }
    }
}

#[tokio::test]
async fn a_flipped_bit_in_the_type_of_a_record_does_not_make_a_write_ahead_log_endless() {
    let folder = folder_opened_twice().await;
    let wal = wal(folder.path());
    let mut bytes = fs::read(&wal).unwrap();
    // Only a record after the first has this effect.
    let position = bytes.len() as u64 + TYPE;
    bytes.extend_from_within(..);
    fs::write(&wal, bytes).unwrap();
    assert_names_folder_and_remedy(refusal(folder.path(), &wal, position, 2));
}
