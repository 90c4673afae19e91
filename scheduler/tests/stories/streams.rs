//! Streams: which batches a run accepts and keeps, and what its readers get.

use std::ops::RangeInclusive;

use holdfast_scheduler::{
    bounds::{self, BATCHES_PER_RUN_MAX},
    views::{Gone, StreamPage},
};

use super::*;
use crate::{
    requests::{Cart, add, with_start},
    retention::{collect, keys_of},
};

/// A batch of operation 0 for the stream `tokens`.
pub fn batch(fence: Fence, number: u32, pieces: &str) -> Emit {
    Emit {
        run: run_id("cart-1"),
        operation: OperationNo(0),
        fence,
        number,
        stream: name("tokens"),
        pieces: bytes(pieces),
    }
}

fn from_function(stream: &str, pieces: &str) -> OperationKind {
    OperationKind::Emit {
        stream: name(stream),
        pieces: bytes(pieces),
    }
}

/// Returns a run whose step `charge` is being executed under this fence.
fn emitting() -> (Cart, Fence) {
    let mut cart = Cart::new();
    cart.advance(vec![charge()]);
    let fence = cart.driver.grants[0].fence;
    (cart, fence)
}

impl Cart {
    fn emit(&mut self, emit: Emit) -> Reply {
        self.story.send(ClientCommand::Emit(emit))
    }

    /// Emits each number as a batch.
    fn emit_numbers(&mut self, fence: Fence, numbers: RangeInclusive<u32>) {
        let batches = numbers.map(|number| batch(fence, number, &number.to_string()));
        let commands = batches.map(|emit| Command::Client(ClientCommand::Emit(emit)));
        self.story
            .apply_commands(self.story.epoch, commands.collect());
    }

    fn read(&self, stream: &str, after: Option<StreamPosition>) -> Result<StreamPage, Gone> {
        let run = (&self.id, &self.story.run(&self.id));
        views::read_stream(&self.story.rows, run, &name(stream), after).unwrap()
    }

    fn start_next_generation(&mut self) {
        let change = self
            .story
            .change(&self.id, self.story.next_request().as_str());
        self.story.send(RunAction::Terminate.command(change));
        let id = self.story.next_request();
        self.send(with_start(add(id.as_str())));
    }
}

/// The pieces of each batch, after a `!` if another attempt begins with it.
fn texts(page: &StreamPage) -> Vec<String> {
    let texts = page.batches.iter().map(|(_, batch)| {
        let mark = if batch.is_retry { "!" } else { "" };
        format!("{mark}{}", String::from_utf8_lossy(&batch.pieces))
    });
    texts.collect()
}

#[test]
fn a_reader_continues_after_its_position_and_a_repeated_batch_is_stored_once() {
    let (mut cart, fence) = emitting();
    let empty = cart.read("tokens", None).unwrap();
    assert!(empty.batches.is_empty() && empty.is_up_to_date && !empty.has_ended);
    let run = cart.story.live_run(&cart.id);
    for (number, pieces) in [(1, "a"), (1, "a"), (2, "b"), (1, "a")] {
        assert_eq!(cart.emit(batch(fence, number, pieces)), Reply::Done);
    }
    assert!(
        Arc::ptr_eq(&run, &cart.story.live_run(&cart.id)),
        "the run is not written"
    );
    let page = cart.read("tokens", Some(empty.next)).unwrap();
    assert_eq!(texts(&page), ["a", "b"]);
    assert_eq!(page.batches[0].1.step, Some(name("charge")));

    cart.emit(Emit {
        stream: name("u"),
        ..batch(fence, 3, "other")
    });
    cart.emit(batch(fence, 4, "c"));
    assert!(
        cart.story
            .effects
            .contains(&Effect::Emitted(cart.id.clone()))
    );
    assert_eq!(texts(&cart.read("tokens", Some(page.next)).unwrap()), ["c"]);
}

#[test]
fn an_attempt_that_has_lost_its_lease_emits_its_last_pieces_as_long_as_no_other_has_begun() {
    let (mut cart, lost) = emitting();
    cart.emit(batch(lost, 1, "a"));
    cart.story.lose_worker(cart.worker);
    for (number, piece) in [(1, "a"), (2, "b")] {
        assert_eq!(cart.emit(batch(lost, number, piece)), Reply::Done);
    }
    assert_eq!(texts(&cart.read("tokens", None).unwrap()), ["a", "b"]);
}

#[test]
fn another_attempt_is_marked_once_in_each_stream_and_nothing_of_the_old_one_follows() {
    let (mut cart, old) = emitting();
    let other = |emit| Emit {
        stream: name("other"),
        ..emit
    };
    cart.emit(batch(old, 1, "a"));
    cart.emit(other(batch(old, 2, "x")));
    cart.story.lose_worker(cart.worker);
    let worker = cart.story.worker("w2");
    let new = cart.story.drive(&cart.id, worker).grants[0].fence;
    cart.emit(batch(new, 1, "a"));
    assert_eq!(
        cart.emit(batch(old, 3, "late")),
        Rejected::StaleFence(old).into()
    );
    cart.emit(batch(new, 2, "b"));
    cart.emit(other(batch(new, 3, "x")));
    assert_eq!(texts(&cart.read("tokens", None).unwrap()), ["a", "!a", "b"]);
    assert_eq!(texts(&cart.read("other", None).unwrap()), ["x", "!x"]);
}

#[test]
fn an_undo_emits_under_its_own_name_and_is_no_retry_of_its_step() {
    let (mut cart, fence) = emitting();
    cart.emit(batch(fence, 1, "charged"));
    let done = cart.driver.done(0);
    cart.story
        .advance(&mut cart.driver, vec![done], vec![fail("NO")]);
    cart.story
        .grant(Work::Undo(cart.id.clone(), OperationNo(0)), cart.worker);
    cart.emit(batch(cart.story.granted_fence(), 1, "refunded"));
    let page = cart.read("tokens", None).unwrap();
    assert_eq!(texts(&page), ["charged", "refunded"]);
    assert_eq!(page.batches[1].1.step, Some(name("refund")));
    assert!(!page.has_ended);
}

#[test]
fn batches_of_the_function_survive_a_fold_and_follow_the_position_of_a_request() {
    let mut cart = Cart::new();
    cart.advance(vec![from_function("events", "a"), fold("1")]);
    cart.send(add("ask"));
    cart.advance(vec![
        from_function("events", "b"),
        from_function("events", "c"),
        complete(),
    ]);
    let page = cart.read("events", None).unwrap();
    assert_eq!(texts(&page), ["a", "b", "c"]);
    assert!(page.has_ended);
    let request = cart
        .story
        .rows
        .request(&cart.id, &request_id("ask"))
        .unwrap();
    let answer = cart.read("events", Some(request.unwrap().stream_position()));
    assert_eq!(texts(&answer.unwrap()), ["b", "c"]);
}

#[test]
fn a_reader_finishes_its_own_generation_until_the_one_after_the_next_emits() {
    let (mut cart, fence) = emitting();
    let start = Some(cart.read("tokens", None).unwrap().next);
    cart.emit(batch(fence, 1, "first"));
    cart.start_next_generation();
    cart.advance(vec![charge()]);
    cart.emit(batch(cart.driver.grants[0].fence, 1, "second"));
    let page = cart.read("tokens", start).unwrap();
    assert_eq!(texts(&page), ["first"]);
    assert!(page.has_ended);
    assert_eq!(texts(&cart.read("tokens", None).unwrap()), ["second"]);

    cart.start_next_generation();
    cart.advance(vec![from_function("tokens", "third"), sleep(1)]);
    assert_eq!(cart.read("tokens", start), Err(Gone));
}

#[test]
fn the_largest_stream_loses_its_oldest_batches_and_a_position_among_them_is_gone() {
    let (mut cart, fence) = emitting();
    cart.advance(vec![from_function("events", "kept")]);
    cart.emit_numbers(fence, 1..=3);
    let first = cart.read("tokens", None).unwrap().batches;
    cart.emit_numbers(fence, 4..=BATCHES_PER_RUN_MAX + 1);
    assert_eq!(cart.read("tokens", Some(first[0].0)), Err(Gone));
    let rest = cart.read("tokens", Some(first[1].0)).unwrap();
    assert_eq!(texts(&rest)[0], "3");
    assert!(
        !rest.is_truncated && !rest.is_up_to_date,
        "a page has a limit"
    );
    let kept = cart.read("tokens", None).unwrap();
    assert_eq!((kept.is_truncated, kept.batches), (true, rest.batches));
    assert_eq!(texts(&cart.read("events", None).unwrap()), ["kept"]);
}

#[test]
fn a_run_keeps_sixteen_mebibytes_and_refuses_a_larger_batch() {
    let (mut cart, fence) = emitting();
    let largest = "1".repeat(bounds::INLINE_PAYLOAD_BYTES_MAX);
    for number in 1..=65 {
        cart.emit(batch(fence, number, &largest));
    }
    let streams = cart.story.rows.streams(&cart.id).unwrap().unwrap();
    assert_eq!((streams.batches(), streams.bytes()), (64, 16 << 20));
    let reply = cart.emit(batch(fence, 66, &format!("{largest}1")));
    assert!(
        matches!(reply, Reply::Rejected(Rejected::TooLarge { .. })),
        "{reply:?}"
    );
}

#[test]
fn one_stream_too_many_is_refused_to_a_step_and_gives_the_function_a_warning() {
    let (mut cart, fence) = emitting();
    let names = (0..=bounds::STREAMS_PER_RUN_MAX).map(|number| format!("s{number}"));
    cart.advance(names.map(|name| from_function(&name, "1")).collect());
    assert_eq!(
        cart.story.live_run(&cart.id).warnings[0].left_out,
        "stream s64"
    );
    let reply = cart.emit(batch(fence, 1, "a"));
    assert!(
        matches!(reply, Reply::Rejected(Rejected::TooLarge { .. })),
        "{reply:?}"
    );
}

#[test]
fn streams_are_deleted_with_the_data_of_their_run_and_count_towards_the_rows_of_a_command() {
    let (mut cart, fence) = emitting();
    cart.emit_numbers(fence, 1..=BATCHES_PER_RUN_MAX);
    let done = cart.driver.done(0);
    cart.story
        .advance(&mut cart.driver, vec![done], vec![complete()]);
    let next = cart.story.wait(1).start("order-2");
    let mut driver = cart.story.drive(&next, cart.worker);
    cart.story.advance(&mut driver, vec![], vec![complete()]);
    cart.story.wait(1);
    let reply = collect(&mut cart.story, [0, 0, 9], 9);
    assert_eq!(
        reply,
        Reply::Processed {
            count: 1,
            has_more: true
        }
    );
    collect(&mut cart.story, [0, 0, 0], 9);
    assert_eq!(keys_of(&cart.story, &cart.id), []);
}

#[test]
fn a_position_in_a_generation_whose_data_has_expired_is_gone_also_after_the_next_start() {
    let mut cart = Cart::new();
    let start = Some(cart.read("events", None).unwrap().next);
    cart.advance(vec![from_function("events", "a"), complete()]);
    collect(cart.story.wait(1), [0, 0, 9], 9);
    assert_eq!(cart.read("events", start), Err(Gone));
    cart.send(with_start(add("a")));
    assert_eq!(cart.read("events", start), Err(Gone));
    assert!(!cart.read("events", None).unwrap().has_ended);
}

#[test]
fn a_position_is_read_as_it_was_written_and_nothing_else_is_one() {
    let position = StreamPosition {
        generation: Generation(2),
        place: BatchPlace(0xab << 16),
    };
    assert_eq!(position.to_string(), "000000020000000000ab0000");
    assert_eq!(StreamPosition::parse(&position.to_string()), Some(position));
    for text in [
        "",
        "-1",
        "+00000020000000000ab0000",
        "000000000000000000ab0000",
        "äääääääääääää",
    ] {
        assert_eq!(StreamPosition::parse(text), None, "{text}");
    }
}
