//! Histories of the readers of a story, with and without violations.

use holdfast_jepsen::checker::Overall;
use holdfast_jepsen::records::{Piece, ReadBatch, ReadResult, StreamRead, Verdict};

use super::mutations::{verdict_after, violates};

fn words(chapter: u32, fence: u64, numbers: std::ops::Range<u32>) -> Vec<Piece> {
    let word = |number| Piece::Word {
        chapter,
        fence,
        number,
    };
    numbers.map(word).collect()
}

fn told(chapter: u32, fence: u64, words: u32) -> Vec<Piece> {
    vec![Piece::Told {
        chapter,
        fence,
        words,
    }]
}

/// The first chapter needs two attempts, of which the second one begins with batch 2.
fn correct_batches() -> Vec<ReadBatch> {
    let pieces = [
        words(0, 10, 0..1),
        words(0, 10, 1..2),
        words(0, 20, 0..1),
        words(0, 20, 1..3),
        words(0, 20, 3..4),
        told(0, 20, 4),
        words(1, 30, 0..2),
        told(1, 30, 2),
        vec![Piece::End],
    ];
    let batch = |(index, pieces)| ReadBatch {
        position: format!("{index}0"),
        retry: index == 2,
        pieces,
    };
    pieces.into_iter().enumerate().map(batch).collect()
}

/// A reader gets one batch with each call, loses a connection, and then gets `last`.
fn reads(reader: u32, batches: Vec<ReadBatch>, last: ReadResult) -> Vec<StreamRead> {
    let pages = batches.into_iter();
    let pages = pages.map(|batch| (vec![batch], ReadResult::Continues));
    let pages = pages.chain([(vec![], ReadResult::Failed("reset".into())), (vec![], last)]);
    let read = |(t, (batches, result))| StreamRead {
        run: "story-1".into(),
        reader,
        node: format!("n{}", 1 + t % 3),
        t,
        batches,
        result,
    };
    (0_u64..).zip(pages).map(read).collect()
}

fn verdict_on(reads: Vec<StreamRead>) -> (Verdict, Overall) {
    verdict_after("streams", |test| test.stream_reads = reads)
}

fn assert_violation(reads: Vec<StreamRead>, text: &str) {
    let (Verdict::Violated { descriptions }, Overall::Violated) = verdict_on(reads) else {
        panic!("no violation with: {text}");
    };
    assert!(descriptions[0].contains(text), "{descriptions:?}");
}

fn changed(change: impl FnOnce(&mut Vec<ReadBatch>)) -> Vec<StreamRead> {
    let mut batches = correct_batches();
    change(&mut batches);
    reads(0, batches, ReadResult::Ended)
}

/// A batch between this one and the next.
fn insert_after(batches: &mut Vec<ReadBatch>, index: usize, pieces: Vec<Piece>) {
    let batch = ReadBatch {
        position: format!("{index}5"),
        retry: false,
        pieces,
    };
    batches.insert(index + 1, batch);
}

#[test]
fn readers_of_a_story_with_a_repeated_attempt_are_valid() {
    let readers = [0, 1].map(|reader| reads(reader, correct_batches(), ReadResult::Ended));
    let (judged, excused) = (2, 0);
    let valid = (Verdict::Valid { judged, excused }, Overall::Valid);
    assert_eq!(verdict_on(readers.concat()), valid);
}

#[test]
fn a_missing_batch_is_a_violation() {
    violates("streams", "idempotent", |test, dice| {
        // Only another reader can show that the last batch of a failed attempt is missing.
        let missing = *dice.pick(&[0, 2, 3, 4, 5, 6, 7, 8]);
        test.stream_reads = changed(|batches| drop(batches.remove(missing)));
        Some(())
    });
    let whole = reads(1, correct_batches(), ReadResult::Ended);
    let with_gap = changed(|batches| drop(batches.remove(1)));
    assert_violation([whole, with_gap].concat(), "other batches");
}

#[test]
fn a_batch_that_is_read_or_stored_twice_is_a_violation() {
    let read_twice = changed(|batches| batches.insert(3, batches[3].clone()));
    assert_violation(read_twice, "position 30 after 30");
    let stored_twice = changed(|batches| insert_after(batches, 3, words(0, 20, 1..3)));
    assert_violation(stored_twice, "after 3 words of chapter 0");
}

#[test]
fn the_mark_of_a_retry_belongs_to_exactly_the_first_batch_of_another_attempt() {
    assert_violation(
        changed(|batches| batches[2].retry = false),
        "without the mark",
    );
    for index in [0, 3, 5, 6] {
        assert_violation(
            changed(|batches| batches[index].retry = true),
            "with the mark",
        );
    }
}

#[test]
fn a_piece_of_an_older_attempt_after_a_retry_is_a_violation() {
    let mixed = changed(|batches| insert_after(batches, 2, words(0, 10, 2..3)));
    assert_violation(mixed, "fence: 10");
}

#[test]
fn a_result_that_overtakes_the_last_batch_of_its_attempt_is_a_violation() {
    assert_violation(changed(|batches| drop(batches.remove(4))), "Told");
}

#[test]
fn an_early_end_and_a_piece_after_the_end_are_violations() {
    assert_violation(changed(|batches| batches.truncate(6)), "in chapter 1");
    let late = changed(|batches| insert_after(batches, 8, words(2, 40, 0..1)));
    assert_violation(late, "after the end of the story");
}

#[test]
fn a_position_that_is_gone_is_a_violation() {
    let gone = reads(0, Vec::new(), ReadResult::Lost("HF2012".into()));
    assert_violation(gone, "HF2012");
}

#[test]
fn a_reader_that_never_gets_the_end_is_not_valid() {
    let (verdict, overall) = verdict_on(reads(0, correct_batches(), ReadResult::Continues));
    assert!(matches!(verdict, Verdict::Unknown { .. }), "{verdict:?}");
    assert_eq!(overall, Overall::Unknown);
}
