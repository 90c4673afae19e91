//! Which steps of a limit's queue a command checks, and which ones the leader finds for it.

use holdfast_scheduler::{bounds, commands::limits::waiter_search::AdmissibleWaiters, levels};

use super::{
    limits::{admit, limited, stripe, throttled},
    *,
};

/// Returns a step that has a worker and waits for `stripe`. Before it wait as many steps without a
/// worker as one command checks.
pub fn waiter_behind_many(level: FeatureLevel) -> (Story, Work) {
    let mut story = Story::with_level(level);
    let worker = story.worker("w1");
    let mail = |queue| {
        OperationKind::Step(StepSpec {
            queue: Some(name(queue)),
            limits: vec![stripe()],
            ..step("mail")
        })
    };
    let steps_per_run = bounds::OPERATIONS_PER_ADVANCE_MAX;
    for number in 0..bounds::WAITERS_PER_COMMAND_MAX / steps_per_run {
        let id = story.start(&format!("without-worker-{number}"));
        let mut driver = story.drive(&id, worker);
        let steps = (0..steps_per_run).map(|_| mail("without-worker"));
        story.advance(&mut driver, vec![], steps.collect());
    }
    let id = story.start("with-worker");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![mail("q")]);
    (story, Work::Step(id, OperationNo(0)))
}

#[test]
fn a_command_checks_a_limited_number_of_waiters_and_the_leader_can_name_later_ones() {
    let command = |waiters| {
        let limit = stripe();
        LeaderCommand::AdmitWaiters(AdmitWaiters { limit, waiters })
    };
    let (mut story, waiter) = waiter_behind_many(levels::NEWEST);
    let reply = story.propose(command(vec![]));
    let (count, more) = (0, true);
    assert_eq!(
        reply,
        Reply::Processed {
            count,
            has_more: more
        }
    );

    let waiting = |story: &Story| -> Vec<_> {
        let waiters = story.indexes.limit_queues[&stripe()].waiters();
        waiters.values().cloned().collect()
    };
    let all = waiting(&story);
    let found = AdmissibleWaiters::find(&story.rows, &story.indexes, &stripe(), story.now).unwrap();
    assert_eq!(found.waiters, [waiter]);
    let (count, more) = (1, false);
    let reply = story.propose(command(found.waiters));
    assert_eq!(
        reply,
        Reply::Processed {
            count,
            has_more: more
        }
    );
    let others = &all[..all.len() - 1];
    assert_eq!(waiting(&story), others, "the others keep their positions");

    // The first release checks all waiters in one command.
    let (mut story, _) = waiter_behind_many(levels::RELEASE_0_1_0);
    let reply = story.propose(command(vec![]));
    assert_eq!(
        reply,
        Reply::Processed {
            count,
            has_more: more
        }
    );
}

#[test]
fn a_search_for_waiters_reports_when_a_blocking_limit_admits_again() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let slow = LimitName::new("slow").unwrap();
    let one_in_ten_seconds = LimitSpec {
        rate: Some((1, Millis(10_000))),
        burst: 1,
        concurrency: None,
        share: None,
    };
    story.send(ClientCommand::SetLimit(SetLimit {
        name: slow.clone(),
        spec: one_in_ten_seconds,
        request: RequestId::new("1").unwrap(),
    }));
    let both = |_| {
        OperationKind::Step(StepSpec {
            queue: Some(name("q")),
            limits: vec![slow.clone(), stripe()],
            ..step("mail")
        })
    };
    let id = story.start("a");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], Vec::from([0, 1].map(both)));
    assert_eq!(admit(&mut story), 1);

    let admits_at = story.now.after(Millis(10_000));
    for searched in [stripe(), slow.clone()] {
        let found =
            AdmissibleWaiters::find(&story.rows, &story.indexes, &searched, story.now).unwrap();
        let expected = AdmissibleWaiters {
            waiters: vec![],
            reopening: [(slow.clone(), admits_at)].into(),
        };
        assert_eq!(found, expected);
    }
}

#[test]
fn the_row_of_a_limit_counts_its_waiters_and_is_deleted_after_use() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let a = story.start("a");
    let mut first = story.drive(&a, worker);
    story.advance(&mut first, vec![], vec![limited()]);
    let throttled = first.result(0, throttled());
    story.advance(&mut first, vec![throttled], vec![]);
    let since = story.now;
    for id in ["b", "c"] {
        story.wait(100);
        let id = story.start(id);
        let mut driver = story.drive(&id, worker);
        story.advance(&mut driver, vec![], vec![limited()]);
    }
    let shown = |story: &Story| {
        let view = views::limits(&LimitRows(&story.rows)).unwrap().pop();
        view.map(|view| (view.waiting, view.oldest, view.limit.held))
    };
    assert_eq!(shown(&story), Some((3, Some(since), 0)));
    story.wait(60_000 + 2_000);
    assert_eq!(admit(&mut story), 3);
    assert_eq!(shown(&story), Some((0, None, 3)));
    for id in ["a", "b", "c"] {
        let mut driver = story.drive(&run_id(id), worker);
        let done = driver.done(0);
        story.advance(&mut driver, vec![done], vec![complete()]);
    }
    assert_eq!(
        shown(&story),
        None,
        "an unused limit without a declaration needs no row"
    );
}

/// Panics when anything but limits is read. The view of limits must not get slower with the number
/// of runs.
struct LimitRows<'a>(&'a MemRows);

impl ReadRows for LimitRows<'_> {
    fn get(&self, key: &Key) -> Result<Option<Row>, Fault> {
        panic!("{key:?} was read")
    }

    fn scan(&self, range: &KeyRange, each: &mut dyn FnMut(Key, Row) -> bool) -> Result<(), Fault> {
        self.0.scan(range, &mut |key, row| {
            assert!(
                key >= Key::Limit(LimitName::from_stored("")),
                "{key:?} was read"
            );
            each(key, row)
        })
    }
}
