//! The path of a step does not grow with the number of workers.

use holdfast_scheduler::values::run::Session;

use super::{
    limits::{ONE_AT_A_TIME, limited, set},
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
