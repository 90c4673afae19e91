//! How long a run remembers the outcomes of its requests, and how they are deleted.

use holdfast_scheduler::{
    commands::runs::collect_expired_runs::ROWS_MAX, values::request::RequestOutcome,
};

use super::*;
use crate::{
    requests::{Cart, add, receive, replied, reply, request, with_start},
    retention::{collect, keys_of},
};

const DAY_MS: u64 = 24 * 3_600_000;

fn is_remembered(cart: &Cart, id: &str) -> bool {
    let record = cart.story.rows.request(&cart.id, &request_id(id));
    record.unwrap().is_some()
}

#[test]
fn an_outcome_is_remembered_for_a_day_and_an_open_request_holds_up_no_other() {
    let mut cart = Cart::new();
    cart.send(request("never", "open"));
    cart.send(add("slow"));
    cart.advance(vec![receive(&["add"])]);
    cart.story.wait(DAY_MS);
    cart.advance(vec![reply("slow", "1"), receive(&["add"])]);
    cart.story.wait(DAY_MS - 1);
    cart.withdraw("a");
    assert_eq!(
        cart.outcome("slow"),
        Some(replied("1")),
        "the day begins with the reply"
    );

    cart.story.wait(1);
    cart.withdraw("b");
    assert!(!is_remembered(&cart, "slow"));
    assert_eq!(cart.outcome("open"), None);
}

#[test]
fn a_request_that_was_sent_again_does_not_expire_with_its_first_outcome() {
    let mut cart = Cart::new();
    cart.send(add("a"));
    cart.advance(vec![complete()]);
    assert_eq!(
        cart.outcome("a"),
        Some(RequestOutcome::NotReceived(Status::Completed))
    );
    cart.send(with_start(add("a")));
    cart.story.wait(DAY_MS);
    cart.advance(vec![receive(&["add"])]);
    cart.advance(vec![reply("a", "1"), receive(&["add"])]);
    cart.withdraw("b");
    assert_eq!(cart.outcome("a"), Some(replied("1")));
}

#[test]
fn retention_deletes_many_requests_over_several_commands() {
    let mut cart = Cart::new();
    cart.advance(vec![complete()]);
    let late = (0..ROWS_MAX).map(|id| add(&format!("r{id}")));
    let late = late.map(|request| Command::Client(ClientCommand::SendRequest(request)));
    cart.story.apply_commands(cart.story.epoch, late.collect());
    cart.story.wait(1);

    let has_more = |reply| matches!(reply, Reply::Processed { has_more: true, .. });
    assert!(has_more(collect(&mut cart.story, [0, 0, DAY_MS], 9)));
    assert!(!is_remembered(&cart, "r0"));
    assert!(is_remembered(&cart, &format!("r{}", ROWS_MAX - 1)));
    assert!(!has_more(collect(&mut cart.story, [0, 0, DAY_MS], 9)));
    let ended = Rejected::RunEnded {
        run: cart.id.clone(),
        status: Status::Completed,
    };
    assert_eq!(cart.send(add("r0")), ended.into());
    collect(&mut cart.story, [0, 0, 0], 9);
    assert_eq!(keys_of(&cart.story, &cart.id), []);
}
