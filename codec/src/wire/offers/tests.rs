//! Tests of the messages to workers that need no node.

use std::collections::BTreeMap;

use prost::Message;

use holdfast_scheduler::{
    entry::StepSpec,
    ids::{AdvanceNo, Name, StepKey},
    reply::{Advanced, End},
    rows::{MemRows, Rows},
    values::run::{Mode, OpenKind, RunPart, VersionRow},
};

use super::*;

#[test]
fn sixty_four_results_of_250_kib_are_split_into_messages_that_fit() {
    let row = |number| v1::JournalRow {
        delivery: number,
        note: "x".repeat(250 * 1024),
        ..v1::JournalRow::default()
    };
    let parts = split_rows((1..=64).map(row));
    let size = |part: &Vec<v1::JournalRow>| part.iter().map(Message::encoded_len).sum::<usize>();
    assert!(parts.iter().all(|part| size(part) <= ROWS_BYTES_MAX));
    let all = parts.iter().flatten().map(|row| row.delivery);
    assert!(all.eq(1..=64), "all rows are there, in order");
    assert_eq!(
        split_rows([]),
        [Vec::new()],
        "grants may be sent without rows"
    );
}

/// A run whose worker executes the step `charge` under this fence.
fn run_with_step(id: &RunId, fence: Fence) -> Run {
    let version = VersionRow {
        name: Name::from_stored("order"),
        version: Version(1),
        queue: Name::from_stored("default"),
        open: BTreeMap::new(),
        shape: "".into(),
        entity: None,
    };
    let spec = StepSpec::new(Name::from_stored("charge"), Bytes::new());
    let key = StepKey {
        scope: "0".into(),
        name: "charge".into(),
        occurrence: 0,
    };
    let mut step = Step::new(&spec, Seq(0), Timestamp(0));
    step.attempts.grant_lease(SessionId(7), fence, Timestamp(0));
    let mut run = Run::new(id.clone(), Generation(1), &version, Timestamp(0));
    run.add_open_operation(OperationNo(0), key, OpenKind::Step(Arc::new(step)));
    run
}

#[test]
fn a_worker_that_attaches_again_is_told_once_more_to_stop_a_step_that_is_not_needed() {
    let (id, fence) = (RunId::from_stored("order-1"), Fence::from_wire(9));
    let reoffer = Output::Reoffer {
        session: SessionId(7),
        leases: vec![(Work::Step(id.clone(), OperationNo(0)), fence)],
    };
    let stopped_fences = |run: &Run| {
        let mut rows = MemRows::default();
        rows.put(Key::Run(id.clone()), Row::Run(Arc::new(run.clone())));
        let offers = Offers {
            rows: &rows,
            group: 1,
            namespace: "test",
            now: Timestamp(0),
        };
        let offered = offers.of_output(&reoffer, &HeldLeases::default()).unwrap();
        let stops = offered.into_iter().filter_map(|offer| match offer {
            Offer::Message(ToWorker::Stop(stop)) => Some(stop.fence),
            _ => None,
        });
        stops.collect::<Vec<u64>>()
    };
    let mut run = run_with_step(&id, fence);
    assert!(stopped_fences(&run).is_empty());
    let end = End::Cancelled("changed my mind".to_owned());
    run.mode = Mode::Undoing { end };
    assert_eq!(stopped_fences(&run), [9]);
}

#[test]
fn a_worker_that_attaches_again_is_told_to_stop_what_has_ended_in_the_meantime() {
    let id = RunId::from_stored("order-1");
    let [drive, ended, live] = [7, 8, 9].map(Fence::from_wire);
    let held = HeldLeases {
        runs: BTreeMap::from([(id.clone(), (drive, DeliveryNo(0)))]),
        steps: BTreeMap::from([((id.clone(), 0), ended), ((id.clone(), 1), live)]),
        ..HeldLeases::default()
    };
    let stopped = |last_outcome: Option<AdvanceOutcome>| {
        let mut run = run_with_step(&id, live);
        let last = last_outcome.map(|outcome| LastAdvance {
            fence: drive,
            number: AdvanceNo(1),
            reply: Advanced {
                number: AdvanceNo(1),
                outcome,
                grants: Vec::new(),
                deliveries: Vec::new(),
            },
            delivered: None,
        });
        run.driver.forge(|driver| driver.last_advance = last);
        let mut rows = MemRows::default();
        rows.put(Key::Run(id.clone()), Row::Run(Arc::new(run)));
        let offers = Offers {
            rows: &rows,
            group: 1,
            namespace: "test",
            now: Timestamp(0),
        };
        let leases = held.ended(|fence| fence == live).into_iter();
        let stops = leases.filter_map(|lease| match offers.stop_ended(&lease).unwrap() {
            Some(Offer::Message(ToWorker::Stop(stop))) => Some(stop.fence),
            _ => None,
        });
        stops.collect::<Vec<u64>>()
    };
    assert_eq!(stopped(None), [7, 8]);
    assert_eq!(stopped(Some(AdvanceOutcome::GoesOn)), [7, 8]);
    // The driver has ended its lease itself, and keeps the function in memory.
    assert_eq!(stopped(Some(AdvanceOutcome::Suspended)), [8]);
}
