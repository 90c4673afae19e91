//! Tests of crash images with small, made-up traces.

use std::collections::BTreeMap;
use std::fmt::Write;

use holdfast_jepsen::images::build::{Builder, Cut};
use holdfast_jepsen::images::damage::{self, DamageOutcome, FileDamage};
use holdfast_jepsen::images::disk::{Disk, History, Watermark};
use holdfast_jepsen::images::judge::{Expected, WrittenEntries, problem};
use holdfast_jepsen::images::opener::{DiskContent, Group, OpenResult};
use holdfast_jepsen::images::trace::{Call, Event, OpenFlags, Reader};

fn hex(text: &str) -> String {
    text.bytes().fold(String::new(), |mut hex, byte| {
        write!(hex, "\\x{byte:02x}").unwrap();
        hex
    })
}

#[test]
fn a_trace_is_parsed_into_calls_and_a_sync_has_its_beginning() {
    let (file, other) = (hex("/d/n1/log/a"), hex("/etc/passwd"));
    let trace = format!(
        "7  1.0 openat(AT_FDCWD<{cwd}>, \"{file}\", O_WRONLY|O_CREAT|O_TRUNC, 0644) = 9<{file}> <0.000010>\n\
         7  1.1 openat(AT_FDCWD<{cwd}>, \"{other}\", O_RDONLY) = 10<{other}> <0.000010>\n\
         7  1.2 fdatasync(9<{file}> <unfinished ...>\n\
         8  1.3 write(9<{file}>, \"{bytes}\", 3) = 2 <0.000010>\n\
         7  1.4 <... fdatasync resumed>) = 0 <0.250000>\n\
         8  1.5 pwritev(9<{file}>, [{{iov_base=\"{bytes}\", iov_len=3}}, {{iov_base=\"{bytes}\", iov_len=3}}], 2, 64) = 6 <0.000010>\n\
         8  1.6 mkdir(\"{file}\", 0777) = -1 EEXIST (File exists) <0.000010>\n\
         7  1.7 +++ exited with 0 +++\n",
        cwd = hex("/root"),
        bytes = hex("abc"),
    );
    let opened = Call::Open {
        path: "log/a".into(),
        fd: 9,
        flags: OpenFlags {
            creates: true,
            truncates: true,
            appends: false,
        },
    };
    let wrote = |offset, bytes: &[u8]| Call::Write {
        fd: 9,
        offset,
        bytes: bytes.into(),
    };
    let expected = [
        Call::Restart,
        opened,
        wrote(None, b"ab"),
        Call::Sync { fd: 9, began: 2 },
        wrote(Some(64), b"abcabc"),
    ];
    let mut reader = Reader::new("/d/n1");
    reader.read(&trace).unwrap();
    let events = reader.events();
    let calls: Vec<Call> = events.iter().map(|event| event.call.clone()).collect();
    assert_eq!(calls, expected);
    let ended = events[3].at;
    assert!(
        (ended - 1.45).abs() < 1e-9,
        "the sync began at 1.2 and took 0.25 s, but ended at {ended}"
    );
}

#[test]
fn an_unknown_call_in_a_trace_is_an_error() {
    for line in [
        format!(
            "7  1.0 copy_file_range(9<{}>, NULL) = 3 <0.0>",
            hex("/d/n1/a")
        ),
        format!(
            "7  1.0 write(9<{}>, \"{}\"..., 9) = 9 <0.0>",
            hex("/d/n1/a"),
            hex("abc")
        ),
        format!(
            "7  1.0 rename(\"{}\", \"{}\") = 0 <0.0>",
            hex("/d/n1/a"),
            hex("/elsewhere")
        ),
        "7  1.0 <... fsync resumed>) = 0 <0.0>".to_owned(),
    ] {
        let result = Reader::new("/d/n1").read(&line);
        assert!(result.is_err(), "{line}");
    }
}

/// One call per second.
fn events(calls: Vec<Call>) -> Vec<Event> {
    let numbered = calls.into_iter().zip(0_u32..);
    numbered
        .map(|(call, second)| Event {
            at: f64::from(second),
            call,
        })
        .collect()
}

fn open(path: &str, fd: i64, creates: bool) -> Call {
    let flags = OpenFlags {
        creates,
        ..OpenFlags::default()
    };
    Call::Open {
        path: path.into(),
        fd,
        flags,
    }
}

fn write(fd: i64, bytes: &[u8]) -> Call {
    Call::Write {
        fd,
        offset: None,
        bytes: bytes.into(),
    }
}

/// A file is created and synced, but its folder is not. Then it grows, and the folder is synced.
fn history() -> History {
    let calls = vec![
        open("", 1, false),
        open("a", 2, true),
        write(2, &[1; 600]),
        Call::Sync { fd: 2, began: 3 },
        write(2, &[2; 600]),
        Call::Sync { fd: 1, began: 5 },
    ];
    History::of(&events(calls)).unwrap()
}

fn files(disk: &Disk) -> BTreeMap<String, Vec<u8>> {
    let files = disk.files();
    files
        .map(|(path, bytes)| (path.to_owned(), bytes.to_vec()))
        .collect()
}

fn cut(history: &History, sync: usize, cut: Cut, seed: u64) -> BTreeMap<String, Vec<u8>> {
    let mut builder = Builder::new(history);
    builder.go_to(sync);
    files(&builder.disk(cut, seed))
}

#[test]
fn a_sync_of_a_file_covers_its_content_but_not_its_name() {
    let history = history();
    assert!(
        cut(&history, 1, Cut::Nothing, 0).is_empty(),
        "a file without a name is lost"
    );
    assert!(cut(&history, 1, Cut::BytesOnly, 0).is_empty());
    assert_eq!(cut(&history, 1, Cut::NamesOnly, 0)["a"].len(), 600);
    assert_eq!(cut(&history, 1, Cut::Everything, 0)["a"].len(), 1200);
}

#[test]
fn a_sync_does_not_cover_bytes_that_are_written_while_it_runs() {
    let calls = vec![
        open("", 1, false),
        open("a", 2, true),
        Call::Sync { fd: 1, began: 2 },
        write(2, b"before"),
        write(2, b"during"),
        Call::Sync { fd: 2, began: 4 },
        Call::Sync { fd: 1, began: 6 },
    ];
    let history = History::of(&events(calls)).unwrap();
    assert_eq!(cut(&history, 2, Cut::Nothing, 0)["a"], b"before");
}

#[test]
fn a_torn_write_ends_at_a_sector_or_page_and_a_seed_always_gives_the_same_disk() {
    let history = history();
    let mut lengths = std::collections::BTreeSet::new();
    for seed in 0..200 {
        for kind in [Cut::Prefix, Cut::Some] {
            let disk = cut(&history, 1, kind, seed);
            assert_eq!(disk, cut(&history, 1, kind, seed));
            lengths.extend(disk.get("a").map(Vec::len));
        }
    }
    // Nothing of the second write, its part up to the next sector, or all of it.
    assert_eq!(lengths, [600, 1024, 1200].into());
}

#[test]
fn a_renamed_file_is_the_old_or_the_new_one_after_a_power_cut() {
    let calls = vec![
        open("", 1, false),
        open("new", 2, true),
        write(2, b"new"),
        Call::Sync { fd: 2, began: 3 },
        open("current", 3, true),
        write(3, b"old"),
        Call::Sync { fd: 3, began: 6 },
        Call::Sync { fd: 1, began: 7 },
        Call::Rename {
            from: "new".into(),
            to: "current".into(),
        },
        Call::Sync { fd: 1, began: 9 },
    ];
    let history = History::of(&events(calls)).unwrap();
    let before = cut(&history, 3, Cut::Nothing, 0);
    assert_eq!(
        (before["current"].as_slice(), before.len()),
        (&b"old"[..], 2)
    );
    let after = cut(&history, 3, Cut::Everything, 0);
    assert_eq!((after["current"].as_slice(), after.len()), (&b"new"[..], 1));
}

#[test]
fn a_disk_that_ignores_a_sync_loses_what_was_synced() {
    let calls = vec![
        open("", 1, false),
        open("a", 2, true),
        Call::Sync { fd: 1, began: 2 },
        write(2, b"acknowledged"),
        Call::Sync { fd: 2, began: 4 },
        Call::Sync { fd: 1, began: 5 },
    ];
    let calls = events(calls);
    let honest = History::of(&calls).unwrap();
    assert_eq!(cut(&honest, 2, Cut::Nothing, 0)["a"], b"acknowledged");
    let lying = History::on_lying_disk(&calls, |path| path == "a").unwrap();
    assert_eq!(cut(&lying, 1, Cut::Nothing, 0)["a"], b"");
}

#[test]
fn a_watermark_covers_what_was_written_before_the_last_sync_of_the_log_began() {
    let calls = vec![
        open("WATERMARK", 1, true),
        open("log/000004.log", 2, true),
        write(2, b"one"),
        Call::Sync { fd: 2, began: 3 },
        write(2, b"two"),
        write(1, b"mark"),
        write(1, b"mark"),
    ];
    let watermarks = History::of(&events(calls)).unwrap().watermarks();
    // Changes 0 and 1 create the files and change 2 is the first write, which the sync covers.
    let expected = Watermark { at: 4, covered: 3 };
    assert_eq!(watermarks, [expected]);
}

fn group(last: u64, checksums: &[u32]) -> Group {
    let entries = (0..).zip(checksums.iter().copied()).collect();
    Group {
        group: 1,
        purged: None,
        last: Some(last),
        term: Some(2),
        vote: Some((2, 1, true)),
        committed: Some(last),
        entries,
        applied: Some(last),
        digest: "d".into(),
        rows_digest: "r".into(),
    }
}

fn disk_with(group: Group) -> DiskContent {
    DiskContent {
        cluster: Some("images".into()),
        groups: vec![group],
    }
}

#[test]
fn after_a_power_cut_a_disk_has_everything_that_was_synced_and_nothing_else() {
    let mut written = WrittenEntries::default();
    written.add(&disk_with(group(2, &[7, 8, 9])));
    let expected = |synced, acknowledged, vote| {
        let synced = Some((2, synced));
        let expected = Expected {
            synced,
            acknowledged,
            vote,
        };
        BTreeMap::from([(1, expected)])
    };
    let opened = |group| OpenResult::Opened(disk_with(group));
    let is_wrong = |result: &OpenResult, expected| problem(result, &expected, &written).is_some();
    let short = opened(group(1, &[7, 8]));
    assert!(!is_wrong(&short, expected(1, Some(1), Some((2, true)))));
    assert!(is_wrong(&short, expected(2, None, None)), "lost entry");
    assert!(
        is_wrong(&short, expected(1, Some(2), None)),
        "lost acknowledged entry"
    );
    assert!(
        is_wrong(&short, expected(1, None, Some((3, false)))),
        "lost vote"
    );
    assert!(
        is_wrong(&opened(group(1, &[7, 6])), expected(1, None, None)),
        "entry that was never written"
    );
    let refused = OpenResult::Refused {
        at: "log".into(),
        why: "HF6001".into(),
    };
    assert!(is_wrong(&refused, expected(0, None, None)));
    let crashed = OpenResult::Crashed("signal".into());
    assert!(is_wrong(&crashed, expected(0, None, None)));
}

#[test]
fn damage_is_harmless_only_if_the_log_is_unchanged_and_gives_the_same_state() {
    let undamaged = disk_with(group(2, &[7, 8, 9]));
    let outcome = |result: &OpenResult| damage::outcome(&undamaged, result).0;
    let outcome_of = |group| outcome(&OpenResult::Opened(disk_with(group)));
    let same = || group(2, &[7, 8, 9]);
    assert_eq!(outcome_of(same()), DamageOutcome::Harmless);
    let earlier_state = Group {
        applied: Some(1),
        digest: "e".into(),
        rows_digest: "s".into(),
        ..same()
    };
    assert_eq!(outcome_of(earlier_state), DamageOutcome::Replayed);
    let other_rows = Group {
        rows_digest: "s".into(),
        ..same()
    };
    let older_vote = Group {
        vote: Some((1, 1, true)),
        ..same()
    };
    let later_state = Group {
        applied: Some(3),
        ..same()
    };
    for group in [
        group(1, &[7, 8]),
        group(2, &[7, 8, 6]),
        other_rows,
        older_vote,
        later_state,
    ] {
        assert_eq!(outcome_of(group), DamageOutcome::Unnoticed);
    }
    let refused = |at: &str| OpenResult::Refused {
        at: at.into(),
        why: String::new(),
    };
    assert_eq!(outcome(&refused("log")), DamageOutcome::Refused);
    assert_eq!(outcome(&refused("reading")), DamageOutcome::ShownByReading);
    assert_eq!(outcome(&OpenResult::TimedOut), DamageOutcome::Unnoticed);
    let crashed = OpenResult::Crashed("signal".into());
    assert_eq!(outcome(&crashed), DamageOutcome::Unnoticed);
}

#[test]
fn every_byte_of_a_small_file_is_damaged() {
    let chosen = damage::choose(5, 100, 100, 3);
    let lengths: Vec<_> = chosen
        .iter()
        .filter_map(|damage| match damage {
            FileDamage::CutAt(len) => Some(*len),
            _ => None,
        })
        .collect();
    assert_eq!(lengths, [0, 1, 2, 3, 4]);
    // Five truncations, five flipped bits, and the deletion.
    assert_eq!(chosen.len(), 11);
    for damage in &chosen {
        let content = damage.apply(b"bytes");
        assert_ne!(content.as_deref(), Some(&b"bytes"[..]), "{damage:?}");
    }
}
