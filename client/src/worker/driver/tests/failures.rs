//! Workflow functions that panic or can never continue, and how their errors explain it.

use std::{cell::Cell, collections::HashMap, task::Poll};

use super::*;
use crate::{codec::tests::Inverted, notice::tests::events_of};

#[test]
fn a_function_that_panics_returns_its_grants() {
    let first = start(&mut driver_of(two_steps));
    let broken = async |_: Cx| -> Result<u32, Fail> { panic!("no such table") };
    let actions = driver_of(broken).drive(drive(vec![row_of(&first)], vec![grant(0, 20)]));
    assert!(actions.start.is_empty());
    let next = sent(actions);
    assert_eq!(next.results, [stopped(0, 20)]);
    assert_contains(&panic_message(&next), &[RUN, "no such table"]);
}

#[test]
fn a_function_that_fails_with_a_whole_page_as_its_message_reports_its_beginning() {
    let page = || "<p>ä</p>".repeat(500_000);
    let fails = async move |_: Cx| -> Result<u32, Fail> { Err(Fail::new("HTTP_503", page())) };
    let text = run_failure(&start(&mut driver_of(fails))).message;
    assert!(text.len() <= 2_048, "{}", text.len());
    assert_contains(&text, &["<p>ä</p>", "… (4500000 bytes)"]);
    let panics = async move |_: Cx| -> Result<u32, Fail> { panic!("{}", page()) };
    let text = panic_message(&start(&mut driver_of(panics)));
    assert!(text.len() <= 2_048, "{}", text.len());
}

#[test]
fn a_function_that_starts_operations_without_awaiting_them_is_stopped() {
    let endless = async |cx: Cx| -> Result<u32, Fail> {
        loop {
            cx.random();
        }
    };
    let text = panic_message(&start(&mut driver_of(endless)));
    assert_contains(&text, &[RUN, "100000 operations", "await one"]);
}

#[test]
fn tokio_in_a_workflow_function_is_an_error_that_names_the_remedy() {
    let sleeps = async |cx: Cx| {
        cx.publish(STAGE, "charging".to_owned());
        tokio::time::sleep(Duration::from_secs(1)).await;
        Ok(())
    };
    let text = panic_message(&start(&mut driver_of(sleeps)));
    assert_contains(&text, &[RUN, "view.stage#0", "into a step"]);
    let spawns = async |_: Cx| {
        drop(tokio::spawn(async {}));
        Ok(())
    };
    let text = panic_message(&start(&mut driver_of(spawns)));
    assert_contains(&text, &["its start", "outside Tokio"]);
}

#[test]
fn awaiting_the_future_of_another_library_is_an_error_that_names_the_remedy() {
    let foreign = async |cx: Cx| {
        let (_sender, never) = futures::channel::oneshot::channel::<()>();
        cx.publish(STAGE, "stuck".to_owned());
        let _ = never.await;
        Ok(())
    };
    let text = panic_message(&start(&mut driver_of(foreign)));
    let parts = [RUN, "view.stage#0", "not an operation of Cx", "into a step"];
    assert_contains(&text, &parts);
}

#[test]
fn an_operation_that_was_dropped_does_not_hide_a_future_of_others() {
    let foreign = async |cx: Cx| {
        let (_sender, never) = futures::channel::oneshot::channel::<()>();
        let mut step = Box::pin(cx.step(A, 1));
        assert!(futures::poll!(&mut step).is_pending());
        drop(step);
        let _ = never.await;
        Ok(())
    };
    let text = panic_message(&start(&mut driver_of(foreign)));
    assert_contains(&text, &["after a#0"]);
}

#[test]
fn a_function_that_wakes_itself_is_polled_again() {
    let yields = async |cx: Cx| {
        let mut polls = 0;
        std::future::poll_fn(|task| {
            polls += 1;
            task.waker().wake_by_ref();
            if polls > 3 {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
        Ok(cx.step(A, polls).await?)
    };
    assert_eq!(requested(&start(&mut driver_of(yields))), ["step a#0"]);
}

#[test]
fn an_event_is_noted_once_however_often_the_function_wakes_itself() {
    let noted = Rc::new(Cell::new(0));
    let counter = Rc::clone(&noted);
    let (run, queue) = (RUN.to_owned(), "shop".to_owned());
    let state = WorkflowState::new(run, queue, Box::new(|_, _| None));
    let state = state.with_stopwatch(move |_| counter.set(counter.get() + 1));
    let mut function = WorkflowFunction::new(Box::pin(async {
        for _ in 0..3 {
            tokio::task::yield_now().await;
        }
        Ok(Bytes::new())
    }));
    let polled = function.poll(&state);
    assert!(matches!(polled, Polled::Returned(Ok(_))));
    assert_eq!(noted.get(), 1);
}

#[test]
fn an_input_that_is_too_large_is_named_with_its_size_the_limit_and_the_remedy() {
    let large = async |cx: Cx| {
        let input = "x".repeat(32 << 20);
        Ok(cx.step(Step::<String, ()>::new("archive"), input).await?)
    };
    let text = panic_message(&start(&mut driver_of(large)));
    let parts = [
        "step archive",
        "33554434 bytes",
        "33554432",
        "make it smaller",
    ];
    assert_contains(&text, &parts);
}

#[test]
fn a_step_or_a_map_with_an_invalid_limit_or_queue_fails_and_its_function_goes_on() {
    let function = async |cx: Cx| {
        let limit = cx.step(A, 1).limit("mail:a\nb").await.unwrap_err();
        let queue = cx.step(A, 1).queue(&"ü".repeat(101)).await.unwrap_err();
        let map = cx.map(A, [1, 2]).limit(" ").await.unwrap_err();
        let items = cx.map(A, [1, 2]).limit("").settle().await?;
        assert!(items.len() == 2 && items.iter().all(Result::is_err));
        cx.step(B, 1).await?;
        Ok([limit.code, limit.message, queue.message, map.message])
    };
    let first = start(&mut driver_of(function));
    assert_eq!(
        requested(&first)[3..],
        ["record cx.refused_step#3", "step b#0"]
    );
    let rows = vec![row_of(&first), delivery(1, vec![json_outcome(4, "1")])];
    let causes = [
        "NAME_INVALID",
        "U+000A",
        "a queue has at most 200 bytes",
        "a limit must not be empty",
    ];
    assert_contains(&run_output(&replay(function, rows)), &causes);
}

#[test]
fn an_inline_step_cannot_be_sent_to_a_queue() {
    let inline = async |cx: Cx| Ok(cx.run("quote", async |_| Ok(1_u32)).queue("far").await?);
    let text = panic_message(&start(&mut driver_of(inline)));
    assert_contains(&text, &["inline step quote"]);
}

#[test]
fn with_a_codec_only_the_log_names_a_part_of_a_value_that_cannot_be_recorded() {
    type Prices = HashMap<String, f64>;
    const QUOTE: Step<Prices, u32> = Step::new("quote");
    const PRICES: View<Prices> = View::new("prices");
    fn prices() -> Prices {
        HashMap::from([("secret".to_owned(), f64::NAN)])
    }
    fn check<F: AsyncFnOnce(Cx) -> Result<u32, Fail> + 'static>(function: F) {
        let mut driver = driver_with(Payloads::with_codec(Inverted(1)), function);
        let mut report = String::new();
        let log = events_of(|| report = format!("{:?}", start(&mut driver)));
        assert_contains(&report, &["the log of the worker has it"]);
        assert!(!report.contains("secret"), "{report}");
        assert_contains(&log.concat(), &[RUN, "secret is NaN"]);
    }
    check(async |cx: Cx| Ok(cx.step(QUOTE, prices()).await?));
    check(async |cx: Cx| {
        cx.publish(PRICES, prices());
        Ok(7)
    });
}

#[test]
fn a_step_name_that_nodes_refuse_is_in_the_message_of_the_panic() {
    let function = async |cx: Cx| Ok(cx.run("count lines", async |_| Ok(1)).await?);
    let text = panic_message(&start(&mut driver_of(function)));
    assert_contains(&text, &["\"count lines\"", "letters without accents"]);
}
