//! The rows that a step or a new session reads do not grow with the number of workers.

use holdfast_scheduler::values::run::Session;

use super::{
    limits::{ONE_AT_A_TIME, limited, set, stripe},
    workers::refuse,
    *,
};

/// Returns how many rows each command reads that a run with a limited step needs.
fn reads_beside(idle_workers: u64) -> Vec<usize> {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let like = views::sessions(&story.rows).unwrap().remove(0);
    for number in 0..idle_workers {
        let idle = Session {
            id: SessionId(1_000_000 + number),
            queue: name("elsewhere"),
            workflows: Vec::new(),
            ..Session::clone(&like)
        };
        story.put_row(Key::Session(idle.id), Row::Session(Arc::new(idle)));
    }
    let mut reads = Vec::new();
    for id in ["holder", "waiter"] {
        let start = Command::Client(ClientCommand::Start(start(id, "1")));
        reads.push(story.count_rows(start).1.reads);
        let mut driver = story.drive(&run_id(id), worker);
        let advance = ClientCommand::Advance(driver.next_advance(vec![], vec![limited()]));
        let (reply, counts) = story.count_rows(Command::Client(advance));
        outcome(&reply);
        reads.push(counts.reads);
    }
    reads
}

#[test]
fn a_limited_step_reads_no_more_rows_beside_a_thousand_idle_workers_than_beside_one() {
    assert_eq!(reads_beside(1_000), reads_beside(1));
}

/// Returns how many rows a worker reads that connects with this workflow and a limit. Each of the runs was refused by
/// a worker, and is quarantined unless others are connected.
fn reads_of_attach(workflow: &str, refused_runs: usize, other_workers: usize) -> usize {
    let mut story = Story::new();
    let changed = story.worker("changed");
    for number in 0..other_workers {
        story.worker(&format!("w{number}"));
    }
    for number in 0..refused_runs {
        let id = story.start(&format!("order-{number}"));
        refuse(&mut story, &id, changed);
        assert_eq!(story.status(&id) == Status::Ready, other_workers > 0);
    }
    let ClientCommand::Attach(again) = attach_again(changed) else {
        panic!("it is an attach")
    };
    let attach = ClientCommand::Attach(Attach {
        session: None,
        workflows: vec![(name(workflow), Version(1))],
        limits: vec![(stripe(), ONE_AT_A_TIME)],
        ..again
    });
    let (reply, counts) = story.count_rows(Command::Client(attach));
    assert!(matches!(reply, Reply::Attached { .. }), "{reply:?}");
    counts.reads
}

#[test]
fn a_worker_that_connects_reads_no_more_rows_beside_many_workers_than_beside_one() {
    assert_eq!(
        reads_of_attach("order", 0, 50),
        reads_of_attach("order", 0, 1)
    );
}

#[test]
fn a_worker_that_connects_reads_no_refused_run_that_other_workers_can_take() {
    assert_eq!(
        reads_of_attach("order", 20, 50),
        reads_of_attach("order", 0, 50)
    );
}

#[test]
fn a_worker_that_connects_reads_no_quarantined_run_of_another_workflow() {
    assert_eq!(
        reads_of_attach("invoice", 20, 0),
        reads_of_attach("invoice", 0, 0)
    );
}
