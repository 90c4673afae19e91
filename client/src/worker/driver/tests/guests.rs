//! A driver whose function answers each event later, as that of a guest does.

use std::{cell::Cell, future::poll_fn, pin::pin, task::Poll};

use super::*;

/// A driver, and the guest that executes its function when the test lets it.
struct Guest {
    driver: Driver,
    answers: Rc<Cell<bool>>,
}

impl Guest {
    fn of(function: impl AsyncFnOnce(Cx) -> Result<u32, Fail> + 'static) -> Self {
        let answers = Rc::new(Cell::new(false));
        let has_answered = Rc::clone(&answers);
        let driver = driver_of(async move |cx: Cx| {
            let mut function = pin!(function(cx.clone()));
            let turn = poll_fn(|waker| {
                let mut inner = cx.0.inner.borrow_mut();
                inner.guest.get_or_insert_default().is_working = !has_answered.get();
                drop(inner);
                if has_answered.take() {
                    function.as_mut().poll(waker)
                } else {
                    Poll::Pending
                }
            });
            turn.await
        });
        Self { driver, answers }
    }

    fn answer(&mut self) -> Actions {
        assert!(self.driver.waits_for_guest());
        self.answers.set(true);
        self.driver.handle_turned()
    }
}

async fn two_steps_and_a_signal(cx: Cx) -> Result<u32, Fail> {
    let first = async { cx.step(A, cx.step(A, 1).await?).await };
    let (a, (b, _)) = cx.join(first, cx.join(cx.step(B, 2), cx.wait(GO))).await;
    Ok(a? + b?)
}

#[test]
fn what_arrives_during_a_turn_is_left_for_the_next_advance() {
    let mut guest = Guest::of(two_steps_and_a_signal);
    assert!(guest.driver.drive(drive(vec![], vec![])).advance.is_none());
    let first = sent(guest.answer());
    let grants = vec![grant(0, 10), grant(1, 11)];
    guest.driver.handle_advanced(accepted(&first, grants));
    guest.driver.add_result(done(0, 10, "5"));
    assert!(guest.driver.next_advance().is_none(), "the turn is open");

    guest.driver.add_result(done(1, 11, "6"));
    let signal = delivery(1, vec![json_outcome(2, "\"go\"")]);
    let during_turn = guest.driver.handle_news(news(vec![signal], vec![]));
    assert!(during_turn.advance.is_none() && !guest.driver.has_recorded_results());

    let second = sent(guest.answer());
    assert_eq!(second.results, [done(0, 10, "5")]);
    assert_eq!(second.delivery, 0, "the function has not seen the signal");
    assert_eq!(requested(&second), ["step a#1"]);
    guest.driver.handle_advanced(accepted(&second, vec![]));
    assert!(guest.answer().advance.is_none(), "the signal is one turn");
    let third = sent(guest.answer());
    assert_eq!((third.results, third.delivery), (vec![done(1, 11, "6")], 1));
}

#[test]
fn no_step_starts_before_the_guest_has_replayed_the_whole_journal() {
    let mut original = driver_of(two_steps_and_a_signal);
    let first = start(&mut original);
    let signal = delivery(1, vec![json_outcome(2, "\"go\"")]);
    let mut guest = Guest::of(two_steps_and_a_signal);
    let journal = vec![row_of(&first), signal];
    guest.driver.drive(drive(journal, vec![grant(1, 11)]));
    for _start_and_first_row in 0..2 {
        let replayed = guest.answer();
        assert!(replayed.start.is_empty() && replayed.advance.is_none());
    }
    let after_signal = guest.answer();
    assert_eq!(after_signal.start.len(), 1);
    assert!(requested(&sent(after_signal)).is_empty());
}

#[test]
fn a_worker_that_shuts_down_does_not_return_a_run_in_the_middle_of_a_turn() {
    let mut guest = Guest::of(two_steps_and_a_signal);
    guest.driver.drive(drive(vec![], vec![]));
    let first = sent(guest.answer());
    guest.driver.leave(LeftSteps::All);
    guest.driver.has_left_steps = true;
    let mut answer = accepted(&first, vec![]);
    answer.deliveries = vec![delivery(1, vec![json_outcome(2, "\"go\"")])];
    assert_eq!(
        guest.driver.handle_advanced(answer).next,
        DriverState::Active
    );
    assert_eq!(sent(guest.answer()).delivery, 1);
}
