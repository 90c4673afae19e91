//! The verification of a backup reports rows that do not fit together.

use holdfast_scheduler::{
    invariants,
    memory_indexes::MemoryIndexes,
    values::run::{Run, RunPart},
};

use super::{
    limits::{ONE_AT_A_TIME, limited, set},
    maps::map,
    *,
};

type IsLost = fn(&Key) -> bool;
type RunChange = fn(&mut Run);

/// Returns what is wrong with these rows, a line each.
pub fn verify(rows: &MemRows) -> String {
    let indexes = MemoryIndexes::rebuild(rows).unwrap();
    invariants::check(rows, &indexes).unwrap().join("\n")
}

/// `order-1` has an undo, a question, an unread signal, a place in the queue of a limit, and a child that is paused.
/// `order-2` waits until it has ended, and `order-3` executes a map.
fn story_with_four_runs() -> Story {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let id = story.start("order-3");
    let mut driver = story.drive(&id, worker);
    let operations = vec![OperationKind::Map(Box::new(map(3, 2))), limited()];
    story.advance(&mut driver, vec![], operations);

    let id = story.start_with_key("order-1", "ada");
    story.start_with_key("order-2", "ada");
    story.signal(&id, "later", "s1");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![charge()]);
    let done = driver.done(0);
    let operations = vec![limited(), child("shipment"), question("approval", 7, None)];
    story.advance(&mut driver, vec![done], operations);
    let pause = story.change(&run_id("shipment"), "pause");
    story.send(RunAction::Pause.command(pause));
    story
}

#[test]
fn a_lost_run_is_missed_by_everything_that_refers_to_it() {
    let mut rows = story_with_four_runs().rows;
    assert_eq!(verify(&rows), "");
    rows.delete(Key::Run(run_id("order-1")));
    let found = verify(&rows);
    for expected in [
        "order@v1 counts",
        "run order-2 has the wrong turn with serial key ada",
        "a child of order-1 is open, but order-1 is not",
        "signals are buffered for order-1, which is not open",
        "limit stripe stores",
        "the indexes of runs have wrong or missing rows",
        "the open questions have wrong or missing rows",
    ] {
        assert!(found.contains(expected), "{expected} is not in:\n{found}");
    }
}

#[test]
fn a_lost_row_that_a_run_or_a_call_needs_is_reported() {
    let lost: [(&str, IsLost); 4] = [
        ("is leased to a session that has ended", |key| {
            matches!(key, Key::Session(_))
        }),
        (
            "run order-1 lacks row 0, with which step 0 is undone",
            |key| matches!(key, Key::Journal(..)),
        ),
        ("calls of runs have the numbers", |key| {
            matches!(key, Key::CallNumbers(_))
        }),
        ("the calls about the cluster are counted", |key| {
            matches!(key, Key::ClusterCallCount(..))
        }),
    ];
    let story = story_with_four_runs();
    for (expected, is_lost) in lost {
        let mut rows = story.rows.clone();
        let mut keys = story.rows.iter().map(|(key, _)| key);
        rows.delete(keys.find(|key| is_lost(key)).unwrap().clone());
        let found = verify(&rows);
        assert!(found.contains(expected), "{expected} is not in:\n{found}");
    }
}

#[test]
fn a_run_that_contradicts_itself_or_its_question_is_reported() {
    let changes: [(&str, &str, RunChange); 4] = [
        (
            "order-1",
            "the undos of run order-1 are out of order",
            |run| {
                run.undos.push(run.undos[0].clone());
            },
        ),
        ("order-1", "run order-1 cannot be cached", |run| {
            run.journal.forge(|journal| journal.next_seq = Seq(0));
        }),
        ("order-1", "the token of wait 3 of order-1 is lost", |run| {
            run.generation = Generation(2);
        }),
        ("order-3", "map 0 of run order-3 has begun 3 items", |run| {
            run.maps[0].begun += 1;
        }),
    ];
    let story = story_with_four_runs();
    for (id, expected, change) in changes {
        let mut run = Arc::unwrap_or_clone(story.live_run(&run_id(id)));
        change(&mut run);
        let mut rows = story.rows.clone();
        rows.put(Key::Run(run_id(id)), Row::Run(Arc::new(run)));
        let found = verify(&rows);
        assert!(found.contains(expected), "{expected} is not in:\n{found}");
    }
}
