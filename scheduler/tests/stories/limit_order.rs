//! The order in which steps of one run get a place at a limit.

use super::{
    limits::{ONE_AT_A_TIME, admit, limited, set, stripe},
    *,
};

/// Returns the steps that the driver may execute, in the order in which they were granted.
fn granted(driver: &Driver) -> Vec<OperationNo> {
    driver.grants.iter().map(|grant| grant.operation).collect()
}

#[test]
fn the_steps_of_an_advance_are_admitted_one_after_the_other_in_their_order() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let id = story.start("a");
    let mut driver = story.drive(&id, worker);
    let steps = vec![limited(), limited(), limited()];
    story.advance(&mut driver, vec![], steps);
    for number in [0, 1] {
        assert_eq!(granted(&driver), [OperationNo(number)]);
        let done = driver.done(number);
        story.advance(&mut driver, vec![done], vec![]);
        assert_eq!(admit(&mut story), 1);
        driver = story.drive(&id, worker);
    }
    assert_eq!(granted(&driver), [OperationNo(2)]);
}

#[test]
fn a_new_step_does_not_take_a_free_place_from_an_earlier_step_of_its_run() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let id = story.start("a");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![limited(), limited()]);
    // The result frees the place, and the new step comes in the same Advance.
    let done = driver.done(0);
    let reply = story.advance(&mut driver, vec![done], vec![limited()]);
    assert_eq!(outcome(&reply), &AdvanceOutcome::Suspended);
    assert_eq!(admit(&mut story), 1);
    assert_eq!(granted(&story.drive(&id, worker)), [OperationNo(1)]);
}

#[test]
fn a_new_step_gets_the_place_that_a_result_in_the_same_advance_frees() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let id = story.start("a");
    let mut driver = story.drive(&id, worker);
    story.advance(&mut driver, vec![], vec![limited()]);
    let done = driver.done(0);
    story.advance(&mut driver, vec![done], vec![limited()]);
    assert_eq!(granted(&driver), [OperationNo(0), OperationNo(1)]);
}

#[test]
fn a_step_does_not_wait_for_an_earlier_step_of_its_run_at_another_limit() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    let slow = LimitName::new("slow").unwrap();
    story.send(ClientCommand::SetLimit(SetLimit {
        name: slow.clone(),
        spec: ONE_AT_A_TIME,
        request: RequestId::new("1").unwrap(),
    }));
    let at_limit = |limit| {
        OperationKind::Step(StepSpec {
            limits: vec![limit],
            ..step("ship")
        })
    };
    let id = story.start("a");
    let mut driver = story.drive(&id, worker);
    let steps = vec![at_limit(slow.clone()), at_limit(slow), at_limit(stripe())];
    story.advance(&mut driver, vec![], steps);
    assert_eq!(granted(&driver), [OperationNo(0), OperationNo(2)]);
}

#[test]
fn a_run_of_a_higher_priority_gets_a_place_before_those_that_wait_longer() {
    let mut story = Story::new();
    let worker = story.worker("w1");
    story.send(set(ONE_AT_A_TIME, "1"));
    let mut drivers = Vec::new();
    for (id, priority) in [("first", 0), ("early", 0), ("urgent", 5), ("late", 0)] {
        let order = RunOrder {
            priority: Priority(priority),
            ..RunOrder::default()
        };
        story.send(ClientCommand::Start(Start {
            order,
            ..start(id, "1")
        }));
        let mut driver = story.drive(&run_id(id), worker);
        story.advance(&mut driver, vec![], vec![limited()]);
        drivers.push(driver);
        story.wait(1_000);
    }
    let (early, urgent) = (run_id("early"), run_id("urgent"));
    assert!(story.explain(&urgent).contains("place 1 of 3"));
    assert!(story.explain(&early).contains("place 2 of 3"));
    let limit = story.rows.limit(&stripe()).unwrap().unwrap();
    let longest = story.now.since(limit.oldest.unwrap());
    assert_eq!(longest, Millis(3_000), "the early run waits longest");
    let done = drivers[0].done(0);
    story.advance(&mut drivers[0], vec![done], vec![]);
    assert_eq!(admit(&mut story), 1);
    assert_eq!(story.status(&urgent), Status::Ready);
    assert_eq!(story.status(&early), Status::Waiting);
}
