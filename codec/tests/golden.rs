//! Compares encoded samples of all stored data with committed bytes, so that today's disks stay readable.
//!
//! A changed line means that nodes can no longer read their old data. New samples only add lines to
//! the end of a file: `UPDATE=1 cargo test -p holdfast-codec --test golden` writes them.

#![allow(
    clippy::unwrap_used,
    clippy::wildcard_imports,
    dead_code,
    unused_imports,
    reason = "tests"
)]

mod samples;

use std::{collections::BTreeSet, fmt::Write};

use bytes::Bytes;
use holdfast_codec::{keys, log, rows};
use holdfast_scheduler::{entry::RunAction, levels};

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").unwrap();
        text
    })
}

fn unhex(text: &str) -> Bytes {
    let digits = text.as_bytes().chunks(2);
    digits
        .map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap())
        .collect()
}

/// Returns the lines of a golden file. With `UPDATE=1` it first replaces them by the current ones.
fn committed_lines(file: &str, current: &[String]) -> Vec<String> {
    let path = format!("{}/tests/golden/{file}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var("UPDATE").is_ok() {
        std::fs::write(&path, current.join("\n") + "\n").unwrap();
    }
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

fn all(groups: &[&[&'static str]]) -> BTreeSet<&'static str> {
    groups
        .iter()
        .flat_map(|names| names.iter().copied())
        .collect()
}

#[test]
fn log_entries_keep_their_stored_bytes() {
    let entries = samples::entries();
    let lines = entries.iter().map(|entry| {
        // The first name is that of the entry itself. It is the only one if there is no command.
        let names = samples::log_names(entry);
        let name = names.get(1).unwrap_or(&names[0]);
        format!("{name} {}", hex(&log::encode(entry)))
    });
    let lines: Vec<String> = lines.collect();
    let committed = committed_lines("log.txt", &lines);
    for ((line, committed), entry) in lines.iter().zip(&committed).zip(&entries) {
        assert_eq!(line, committed);
        let (_, bytes) = committed.split_once(' ').unwrap();
        assert_eq!(log::decode(unhex(bytes)).unwrap(), *entry);
    }
    assert_eq!(lines.len(), committed.len(), "samples and golden lines");
}

#[test]
fn rows_keep_their_stored_bytes() {
    let stored = samples::rows();
    let lines = stored.iter().map(|(key, row)| {
        let kind = samples::row_names(key, row)[0];
        format!(
            "{kind} {} {}",
            hex(&keys::encode(key)),
            hex(&rows::encode(row))
        )
    });
    let lines: Vec<String> = lines.collect();
    let committed = committed_lines("rows.txt", &lines);
    for ((line, committed), (key, row)) in lines.iter().zip(&committed).zip(&stored) {
        assert_eq!(line, committed);
        let mut parts = committed.split(' ').skip(1).map(unhex);
        assert_eq!(keys::decode(&parts.next().unwrap()).unwrap(), *key);
        assert_eq!(rows::decode(key, &parts.next().unwrap()).unwrap(), *row);
    }
    assert_eq!(lines.len(), committed.len(), "samples and golden lines");
}

#[test]
fn every_variant_has_a_sample() {
    let entries = samples::entries();
    let found: BTreeSet<_> = entries.iter().flat_map(samples::log_names).collect();
    let actions = RunAction::ALL.iter().map(|action| action.name());
    assert_eq!(found, &all(samples::LOG_NAMES) | &actions.collect());
    let rows = samples::rows();
    let found: BTreeSet<_> = rows
        .iter()
        .flat_map(|(key, row)| samples::row_names(key, row))
        .collect();
    assert_eq!(found, all(samples::ROW_NAMES));
}

#[test]
fn earlier_levels_keep_their_sentences_for_reasons_and_notes_and_these_are_read_without_a_loss() {
    let mut lines = Vec::new();
    for level in [levels::RELEASE_0_1_0, levels::RELEASE_0_5_0] {
        for reason in samples::reasons() {
            let stored = reason.clone().into_stored(level);
            let read = stored.facts().into_owned();
            assert!(
                read == reason || read == stored,
                "{stored:?} is read as {read:?}"
            );
            lines.push(format!("{} {stored:?} read: {}", level.0, read == reason));
        }
        for note in samples::notes() {
            let stored = note.clone().into_stored(level);
            let read = stored.facts().into_owned();
            assert!(
                read == note || read == stored,
                "{stored:?} is read as {read:?}"
            );
            lines.push(format!("{} {stored:?} read: {}", level.0, read == note));
        }
    }
    assert_eq!(lines, committed_lines("sentences.txt", &lines));
}
