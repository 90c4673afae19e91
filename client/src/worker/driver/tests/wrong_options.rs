//! Options that cannot have their effect: they stop a new operation, but no replay of a recorded one.

use super::*;
use crate::{Found, Probe, Request, Retry, Workflow};

const FIND: Step<Probe<u32>, Found<u32>> = Step::new("find");
const DAY: Duration = Duration::from_secs(86_400);

#[derive(Clone, Copy)]
enum Form {
    Right,
    Wrong,
}

impl Form {
    fn choose<T>(self, right: T, wrong: T) -> T {
        match self {
            Self::Right => right,
            Self::Wrong => wrong,
        }
    }

    fn limit(self) -> u32 {
        self.choose(1, 0)
    }

    fn one_attempt(self) -> Retry {
        Retry::never().max_attempts(self.choose(1, 3))
    }
}

/// The right form requests what earlier releases have made of the wrong one.
fn assert_refused_only_if_new<F>(function: F, advice: &str)
where
    F: AsyncFn(Cx, Form) -> Result<u32, Fail> + Copy + 'static,
{
    let wrong = async move |cx: Cx| function(cx, Form::Wrong).await;
    let refused = start(&mut driver_of(wrong));
    assert_contains(&panic_message(&refused), &[advice]);
    assert_eq!(refused.intents, []);

    let right = async move |cx: Cx| function(cx, Form::Right).await;
    let recorded = start(&mut driver_of(right));
    assert!(recorded.panicked.is_none() && !recorded.intents.is_empty());
    let replayed = replay(wrong, vec![row_of(&recorded)]);
    assert_eq!((replayed.panicked, replayed.diverged), (None, None));
    assert_eq!(replayed.intents, []);
}

#[test]
fn a_new_map_or_new_branches_with_nothing_in_flight_are_refused() {
    let map =
        async |cx: Cx, form: Form| Ok(cx.map(A, [1, 2]).max_in_flight(form.limit()).await?[0]);
    assert_refused_only_if_new(map, "use at least 1");
    let branches = async |cx: Cx, form: Form| {
        let steps = [1, 2].map(|n| cx.step(A, n));
        Ok(cx.branches(steps).max_in_flight(form.limit()).await?[0])
    };
    assert_refused_only_if_new(branches, &format!("max_in_flight is 0 at {}", file!()));
}

#[test]
fn nothing_in_flight_is_accepted_without_items_or_branches() {
    let empty = async |cx: Cx| {
        let steps = (0..0).map(|n| cx.step(A, n));
        cx.branches(steps).max_in_flight(0).await?;
        Ok(cx.map(A, []).max_in_flight(0).await?)
    };
    assert_eq!(start(&mut driver_of(empty)).panicked, None);
}

#[test]
fn a_new_step_that_is_at_most_once_and_has_a_probe_is_refused() {
    let advice = "step a is at most once and also has the option reconcile";
    let probed = async |cx: Cx, form: Form| {
        let step = match form {
            Form::Right => cx.step(A, 1),
            Form::Wrong => cx.step(A, 1).at_most_once(),
        };
        Ok(step.reconcile(FIND).await?)
    };
    assert_refused_only_if_new(probed, advice);
    let unprobed_items = async |cx: Cx, form: Form| {
        let map = match form {
            Form::Right => cx.map(A, [1]),
            Form::Wrong => cx.map(A, [1]).reconcile(FIND),
        };
        Ok(map.at_most_once().await?[0])
    };
    assert_refused_only_if_new(unprobed_items, advice);
}

#[test]
fn a_new_operation_that_never_retries_but_has_several_attempts_is_refused() {
    const SHIP: Workflow<u32, u32> = Workflow::new("ship");
    let advice = "begin with Retry::default() to retry";
    let step = async |cx: Cx, form: Form| Ok(cx.step(A, 1).retry(form.one_attempt()).await?);
    assert_refused_only_if_new(step, advice);
    let map = async |cx: Cx, form: Form| Ok(cx.map(A, [1]).retry(form.one_attempt()).await?[0]);
    assert_refused_only_if_new(map, advice);
    let child = async |cx: Cx, form: Form| Ok(cx.child(SHIP, 1).retry(form.one_attempt()).await?);
    assert_refused_only_if_new(child, advice);
}

#[test]
fn a_new_request_that_has_a_timeout_but_is_only_sent_is_refused() {
    const RING: Request<(), ()> = Request::new("ring");
    let ring = async |cx: Cx, form: Form| {
        let request = cx.request("door", RING, ());
        match form {
            Form::Right => request.send(),
            Form::Wrong => request.timeout(DAY).send(),
        }
        Ok(cx.step(A, 1).await?)
    };
    assert_refused_only_if_new(ring, "await it, or remove the timeout");
}
