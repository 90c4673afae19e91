//! Tests of the states of operations, and of what the table keeps of them.

use bytes::Bytes;
use futures::FutureExt;
use holdfast_proto::v1;

use super::*;

fn step() -> intent::Kind {
    intent::Kind::Step(v1::StepIntent::default())
}

fn kinds() -> [intent::Kind; 5] {
    [
        step(),
        intent::Kind::Child(v1::ChildIntent::default()),
        intent::Kind::Wait(v1::WaitIntent::default()),
        intent::Kind::Receive(v1::ReceiveIntent::default()),
        intent::Kind::UndoTo(0),
    ]
}

fn body() -> StepBody {
    StepBody::new("charge", |_| std::future::pending().boxed())
}

fn done() -> Arrived<outcome::Kind> {
    let value = outcome::Kind::Done(Bytes::new());
    Arrived { value, event: 1 }
}

/// A table in which the function awaits an operation with the entry 1.
fn awaiting(kind: &intent::Kind) -> Operations {
    let mut operations = Operations::default();
    operations.start(1, kind);
    operations.set_waker(1, Waker::noop().clone());
    assert!(operations.is_any_awaited());
    operations
}

#[test]
fn nothing_is_kept_of_an_operation_whose_outcome_was_read() {
    for kind in kinds() {
        let mut operations = awaiting(&kind);
        assert!(operations.end(1, done()).is_some());
        assert!(operations.take_outcome(1).is_some());
        operations.note_read(1);
        assert!(operations.rows.is_empty(), "{kind:?}");
        assert!(!operations.is_any_awaited());
    }
}

#[test]
fn only_the_entry_is_kept_of_a_withdrawn_operation() {
    for kind in kinds() {
        let mut operations = awaiting(&kind);
        assert!(operations.withdraw(1).is_some());
        assert!(operations.is_withdrawn(1));
        assert!(operations.rows.is_empty(), "{kind:?}");
        assert!(!operations.is_any_awaited());
    }
}

#[test]
fn a_withdrawn_map_is_open_until_its_items_have_stopped() {
    let mut operations = awaiting(&intent::Kind::Map(v1::MapIntent::default()));
    let items = MapItems {
        step: "resize".to_owned(),
        inputs: vec![Bytes::new(); 2],
        limits: Vec::new(),
    };
    operations.set_items(1, items);
    operations.end(2, done());
    operations.withdraw(1);
    assert_eq!([3, 4].map(|entry| operations.operation_of(entry)), [1, 4]);
    assert!(operations.open_steps().eq([1]));
    operations.end_unseen(1);
    assert!(operations.rows.is_empty() && operations.maps.is_empty());
}

#[test]
fn a_step_whose_outcome_came_before_its_start_does_not_run() {
    let mut operations = Operations::default();
    operations.end(1, done());
    operations.start(1, &step());
    operations.set_body(1, body());
    assert_eq!(operations.open_steps().count(), 0);
    assert!(operations.body(1).is_none());
    assert!(operations.take_outcome(1).is_some());
}

#[test]
fn a_step_still_runs_after_the_function_has_read_a_cancellation() {
    let mut operations = awaiting(&step());
    operations.set_body(1, body());
    assert_eq!(operations.take_wakers().len(), 1);
    operations.note_read(1);
    assert!(operations.open_steps().eq([1]));
    assert!(operations.body(1).is_some());
}
