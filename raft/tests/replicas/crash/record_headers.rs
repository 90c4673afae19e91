//! Damaged records that RocksDB misjudges: a flipped bit in a header, and a torn write before a later one.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use holdfast_raft::StorageFault;

use super::{GROUP, folder_opened_twice, log_records, newest_file, open, read_all, wal};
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

#[tokio::test]
async fn a_manifest_opens_whole_if_a_power_cut_has_torn_one_write_and_kept_a_later_one() {
    let folder = folder_opened_twice().await;
    let manifest = newest_file(folder.path(), "MANIFEST-");
    let mut bytes = fs::read(&manifest).unwrap();
    let last = log_records(&manifest).pop().unwrap();
    let later = bytes[usize::try_from(last.start).unwrap()..].to_vec();
    // The header of a record of 600 bytes, and those of its bytes that are in the same sector.
    bytes.extend([1, 2, 3, 4, 0x58, 2, 1]);
    let end = bytes.len() + 600;
    bytes.resize(bytes.len().next_multiple_of(512), 7);
    bytes.resize(end, 0);
    bytes.extend(later);
    fs::write(&manifest, bytes).unwrap();
    let log = open(folder.path()).unwrap();
    assert_eq!(read_all(&log, GROUP).unwrap().len(), 10);
}
