//! Requests to a run: how its function receives them, and which outcome each of them gets.

use holdfast_scheduler::{bounds, levels, values::request::RequestOutcome};

use super::{story::request_id, *};

/// A run that is driven by a worker, and has not requested anything yet.
pub struct Cart {
    pub story: Story,
    pub worker: SessionId,
    pub driver: Driver,
    pub id: RunId,
}

impl Cart {
    pub fn new() -> Self {
        let mut story = Story::new();
        let protocol = Protocol::REQUESTS_AND_STREAMS;
        let worker = story.worker_with_protocol(protocol, "w1", &[("order", 1), ("other", 1)]);
        let id = story.start("cart-1");
        let driver = story.drive(&id, worker);
        Self {
            story,
            worker,
            driver,
            id,
        }
    }

    pub fn send(&mut self, request: SendRequest) -> Reply {
        self.story.send(ClientCommand::SendRequest(request))
    }

    pub fn withdraw(&mut self, id: &str) -> Reply {
        let (run, id) = (self.id.clone(), request_id(id));
        let withdrawal = WithdrawRequest {
            run,
            id,
            try_number: 0,
        };
        self.story.send(ClientCommand::WithdrawRequest(withdrawal))
    }

    /// Returns the IDs of the requests that the reply delivers.
    pub fn advance(&mut self, operations: Vec<OperationKind>) -> Vec<String> {
        if self.story.live_run(&self.id).driver.ready_since.is_some() {
            self.driver = self.story.drive(&self.id, self.worker);
        }
        let reply = self.story.advance(&mut self.driver, vec![], operations);
        let Reply::Advanced(advanced) = reply else {
            panic!("{reply:?}")
        };
        received_in(&advanced.deliveries)
    }

    pub fn outcome(&self, id: &str) -> Option<RequestOutcome> {
        let record = self.story.rows.request(&self.id, &request_id(id)).unwrap();
        record.unwrap().outcome.clone()
    }

    fn received(&self) -> Vec<String> {
        received_in(&self.story.journal(&self.id))
    }

    fn warnings(&self) -> Vec<String> {
        let warnings = match self.story.run(&self.id) {
            views::AnyRun::Live(run) => run.warnings.clone(),
            views::AnyRun::Final(run) => run.warnings.clone(),
        };
        warnings
            .into_iter()
            .map(|warning| warning.left_out)
            .collect()
    }
}

fn received_in(rows: &[JournalRow]) -> Vec<String> {
    let outcomes = rows.iter().flat_map(|row| &row.outcomes);
    let ids = outcomes.filter_map(|(_, outcome)| match outcome {
        Outcome::Request { id, .. } => Some(id.to_string()),
        _ => None,
    });
    ids.collect()
}

pub fn request(kind: &str, id: &str) -> SendRequest {
    SendRequest {
        run: run_id("cart-1"),
        name: name(kind),
        id: request_id(id),
        input: bytes("1"),
        digest: Digest(1),
        start: None,
        entity: None,
        sender: None,
        parent: None,
    }
}

pub fn add(id: &str) -> SendRequest {
    request("add", id)
}

pub fn with_start(request: SendRequest) -> SendRequest {
    let start = Start {
        if_ended: IfEnded::NewGeneration,
        ..start(request.run.as_str(), "1")
    };
    SendRequest {
        start: Some(Box::new(start)),
        ..request
    }
}

pub fn receive(names: &[&str]) -> OperationKind {
    let names = names.iter().map(|text| name(text)).collect();
    OperationKind::Receive {
        names,
        timeout: None,
    }
}

fn receive_within(ms: u64) -> OperationKind {
    OperationKind::Receive {
        names: vec![name("add")],
        timeout: Some(Millis(ms)),
    }
}

pub fn reply(id: &str, value: &str) -> OperationKind {
    OperationKind::Reply {
        id: request_id(id),
        reply: RequestReply::Value(bytes(value)),
    }
}

pub fn replied(value: &str) -> RequestOutcome {
    RequestOutcome::Replied(bytes(value))
}

#[test]
fn a_request_wakes_the_run_that_waits_for_it_and_the_reply_wakes_its_caller() {
    let mut cart = Cart::new();
    cart.advance(vec![receive(&["add", "checkout"])]);
    let explanation = cart.story.explain(&cart.id);
    assert!(
        explanation.starts_with("waiting for request add or checkout"),
        "{explanation}"
    );
    assert_eq!(cart.send(add("a")), Reply::Done);
    assert_eq!(cart.story.status(&cart.id), Status::Ready);
    assert_eq!(cart.outcome("a"), None);

    cart.advance(vec![reply("a", "1"), reply("a", "2"), receive(&["add"])]);
    assert_eq!(
        cart.outcome("a"),
        Some(replied("1")),
        "the first reply counts"
    );
    let (run, id) = (cart.id.clone(), request_id("a"));
    assert!(
        cart.story
            .effects
            .contains(&Effect::RequestSettled { run, id })
    );
}

#[test]
fn a_receive_takes_the_oldest_request_of_its_names() {
    let mut cart = Cart::new();
    for (kind, id) in [("typo", "t"), ("add", "a"), ("checkout", "c"), ("add", "b")] {
        cart.send(request(kind, id));
    }
    for expected in ["a", "c", "b"] {
        assert_eq!(
            cart.advance(vec![receive(&["checkout", "add"])]),
            [expected]
        );
    }
    let evidence = cart.story.explanation(&cart.id).evidence;
    let line = "request typo: 1 queued, 0 received without a reply";
    assert!(evidence.contains(&line.to_owned()), "{evidence:?}");
}

#[test]
fn a_repeat_is_not_handled_again_after_a_fold_the_end_or_a_new_generation() {
    let mut cart = Cart::new();
    cart.send(add("a"));
    cart.send(add("a"));
    assert_eq!(cart.advance(vec![receive(&["add"])]), ["a"]);
    cart.advance(vec![reply("a", "1"), fold("1")]);
    let repeat = |cart: &mut Cart| {
        let before = cart.story.rows.clone();
        assert_eq!(cart.send(with_start(add("a"))), Reply::Done);
        assert_eq!(cart.story.rows, before);
        assert_eq!(cart.outcome("a"), Some(replied("1")));
    };
    repeat(&mut cart);
    cart.advance(vec![complete()]);
    repeat(&mut cart);
    cart.send(with_start(add("b")));
    repeat(&mut cart);
}

#[test]
fn an_id_with_another_name_or_input_is_refused() {
    let mut cart = Cart::new();
    cart.send(add("a"));
    let other_input = SendRequest {
        digest: Digest(2),
        ..add("a")
    };
    for other in [request("remove", "a"), other_input] {
        let reply = cart.send(other);
        assert!(
            matches!(reply, Reply::Rejected(Rejected::KeyReused { .. })),
            "{reply:?}"
        );
    }
}

#[test]
fn only_a_queued_request_is_withdrawn_and_a_late_repeat_does_nothing() {
    let mut cart = Cart::new();
    cart.send(add("received"));
    cart.send(add("queued"));
    cart.advance(vec![receive(&["add"])]);
    for id in ["received", "queued", "on-its-way"] {
        assert_eq!(cart.withdraw(id), Reply::Done);
        assert_eq!(cart.send(add(id)), Reply::Done);
    }
    assert_eq!(cart.outcome("received"), None);
    assert_eq!(cart.outcome("queued"), Some(RequestOutcome::Withdrawn));
    assert_eq!(cart.outcome("on-its-way"), Some(RequestOutcome::Withdrawn));
    assert!(cart.advance(vec![receive(&["add"])]).is_empty());
}

#[test]
fn every_way_to_end_a_run_gives_its_open_requests_an_outcome() {
    let end = |cart: &mut Cart, status| {
        let change = cart.story.change(&cart.id, "stop");
        match status {
            Status::Completed => drop(cart.advance(vec![complete()])),
            Status::Failed => drop(cart.advance(vec![fail("NO")])),
            Status::Cancelled => drop(cart.story.send(RunAction::Cancel.command(change))),
            _ => drop(cart.story.send(RunAction::Terminate.command(change))),
        }
    };
    for status in [
        Status::Completed,
        Status::Failed,
        Status::Cancelled,
        Status::Terminated,
    ] {
        let mut cart = Cart::new();
        cart.send(add("received"));
        cart.send(add("queued"));
        cart.advance(vec![receive(&["add"])]);
        end(&mut cart, status);
        cart.send(add("late"));
        assert_eq!(
            cart.outcome("received"),
            Some(RequestOutcome::Unanswered(status))
        );
        for id in ["queued", "late"] {
            assert_eq!(cart.outcome(id), Some(RequestOutcome::NotReceived(status)));
        }
        let has_warning = cart.warnings() == ["reply to request add"];
        assert_eq!(has_warning, status == Status::Completed);
    }
}

#[test]
fn a_fold_leaves_a_received_request_unanswered_and_keeps_those_that_the_function_has_not_seen() {
    let mut cart = Cart::new();
    for id in ["seen", "unseen", "queued"] {
        cart.send(add(id));
    }
    cart.advance(vec![receive(&["add"])]);
    cart.advance(vec![receive(&["add"]), fold("1")]);
    assert_eq!(cart.outcome("seen"), Some(RequestOutcome::UnansweredAtFold));
    assert_eq!(cart.warnings(), ["reply to request add"]);
    let received = cart.advance(vec![receive(&["add"]), receive(&["add"])]);
    assert_eq!(received, ["unseen", "queued"]);
}

#[test]
fn a_receive_that_has_lost_a_race_gives_its_request_back_at_its_old_place() {
    let mut cart = Cart::new();
    cart.send(add("a"));
    cart.send(add("b"));
    assert_eq!(cart.advance(vec![receive(&["add"])]), ["a"]);
    let received = cart.advance(vec![withdraw(&[], &[0]), receive(&["add"])]);
    assert_eq!(received, ["a"]);

    cart.advance(vec![receive(&["add"]), receive(&["add"])]);
    assert_eq!(
        cart.advance(vec![withdraw(&[], &[3])]),
        ["b"],
        "for the open receive"
    );
}

#[test]
fn an_unreadable_request_is_refused_and_the_receive_takes_the_next_one() {
    let mut cart = Cart::new();
    cart.send(add("wrong"));
    cart.send(add("right"));
    cart.advance(vec![receive(&["add"])]);
    let unreadable = vec![(OperationNo(0), "expected an item".to_owned())];
    let advance = Advance {
        unreadable,
        ..cart.driver.next_advance(vec![], vec![])
    };
    cart.story.send(ClientCommand::Advance(advance));
    let refusal = RequestOutcome::Refused {
        code: "INPUT_TYPE".into(),
        message: "expected an item".into(),
    };
    assert_eq!(cart.outcome("wrong"), Some(refusal));
    assert_eq!(cart.received(), ["wrong", "right"]);
    assert_eq!(cart.warnings(), ["request add"]);
}

#[test]
fn a_request_that_comes_just_before_the_idle_timeout_is_handled_by_the_same_generation() {
    let mut cart = Cart::new();
    cart.advance(vec![receive_within(100)]);
    cart.story.wait(100);
    assert_eq!(cart.send(with_start(add("a"))), Reply::Done);
    cart.story.fire_timers();
    cart.advance(vec![reply("a", "1"), complete()]);
    assert_eq!(cart.outcome("a"), Some(replied("1")));
    assert_eq!(cart.story.run(&cart.id).generation(), Generation(1));
}

#[test]
fn a_request_that_comes_just_after_the_idle_timeout_is_handled_by_the_next_generation() {
    let mut cart = Cart::new();
    cart.advance(vec![receive_within(100)]);
    cart.story.wait(100).fire_timers();
    cart.send(with_start(add("a")));
    cart.advance(vec![complete()]);
    let not_received = Some(RequestOutcome::NotReceived(Status::Completed));
    assert_eq!(cart.outcome("a"), not_received);
    assert_eq!(cart.send(add("a")), Reply::Done);
    assert_eq!(
        cart.outcome("a"),
        not_received,
        "only a start sends it again"
    );

    let reply = cart.send(with_start(add("a")));
    assert!(
        matches!(
            reply,
            Reply::Started {
                generation: Generation(2),
                ..
            }
        ),
        "{reply:?}"
    );
    assert_eq!(cart.advance(vec![receive(&["add"])]), ["a"]);
}

#[test]
fn a_request_starts_a_function_that_does_not_receive_it_only_once() {
    let mut cart = Cart::new();
    cart.advance(vec![complete()]);
    cart.send(with_start(add("a")));
    cart.advance(vec![complete()]);
    assert_eq!(cart.send(with_start(add("a"))), Reply::Done);
    assert_eq!(cart.story.run(&cart.id).generation(), Generation(2));
    assert_eq!(
        cart.outcome("a"),
        Some(RequestOutcome::NotReceived(Status::Completed))
    );
}

#[test]
fn a_request_with_a_start_creates_its_run_and_reaches_no_run_of_another_workflow() {
    let mut cart = Cart::new();
    let to_new_run = SendRequest {
        run: run_id("cart-2"),
        ..add("a")
    };
    let missing = Rejected::NoSuchRun(run_id("cart-2"));
    assert_eq!(cart.send(to_new_run.clone()), missing.into());
    let reply = cart.send(with_start(to_new_run));
    assert!(
        matches!(reply, Reply::Started { created: true, .. }),
        "{reply:?}"
    );
    assert_eq!(
        cart.story.rows.call_numbers(&run_id("cart-2")).unwrap(),
        None
    );

    let mut other = with_start(add("a"));
    other.start.as_mut().unwrap().workflow = name("other");
    assert_eq!(
        cart.send(other),
        Rejected::IdConflict(cart.id.clone()).into()
    );
}

#[test]
fn a_request_past_a_limit_is_refused_and_leaves_no_trace() {
    let is_refused = |cart: &mut Cart, request| {
        let before = cart.story.rows.clone();
        let reply = cart.send(request);
        assert_eq!(cart.story.rows, before);
        matches!(
            reply,
            Reply::Rejected(Rejected::RequestOverflow { .. } | Rejected::TooLarge { .. })
        )
    };
    let with_size = |id: usize, size| SendRequest {
        input: vec![b'1'; size].into(),
        ..add(&format!("r{id}"))
    };
    let largest = bounds::INLINE_PAYLOAD_BYTES_MAX;
    for (count, size) in [(bounds::OPEN_REQUESTS_MAX, 1), (16, largest)] {
        let mut cart = Cart::new();
        assert!(is_refused(&mut cart, with_size(0, largest + 1)));
        let requests =
            (0..count).map(|id| Command::Client(ClientCommand::SendRequest(with_size(id, size))));
        cart.story
            .apply_commands(cart.story.epoch, requests.collect());
        assert!(is_refused(&mut cart, add("one-more")));
        assert_eq!(
            cart.story.signal(&cart.id, "go", "s1"),
            Reply::Changed(Status::Running)
        );
        cart.withdraw("r0");
        assert_eq!(cart.send(add("one-more")), Reply::Done);
    }
}

#[test]
fn an_entity_without_steps_that_replies_between_lost_workers_is_not_quarantined() {
    let mut cart = Cart::new();
    for id in ["a", "b", "c", "d"] {
        cart.send(add(id));
        cart.advance(vec![receive(&["add"])]);
        cart.story.lose_worker(cart.worker);
        assert_eq!(cart.story.status(&cart.id), Status::Ready, "after {id}");
        cart.worker = cart.story.worker(&format!("worker-{id}"));
        cart.send(add(&format!("{id}2")));
        cart.advance(vec![reply(id, "1"), receive(&["add"])]);
    }
}

#[test]
fn a_receive_has_one_to_sixteen_names() {
    let mut cart = Cart::new();
    for names in [&[][..], &["add"; 17][..]] {
        let reply = cart
            .story
            .advance(&mut cart.driver.clone(), vec![], vec![receive(names)]);
        assert!(
            matches!(reply, Reply::Rejected(Rejected::Invalid(_))),
            "{reply:?}"
        );
    }
}

#[test]
fn a_reply_after_a_restart_does_not_change_the_outcome_of_the_first_generation() {
    let mut cart = Cart::new();
    cart.send(add("a"));
    cart.advance(vec![receive(&["add"])]);
    cart.advance(vec![OperationKind::Step(step("ship"))]);
    let change = cart.story.change(&cart.id, "stop");
    cart.story.send(RunAction::Terminate.command(change));
    restarts::restart_from(&mut cart.story, &cart.id, "ship");
    assert_eq!(cart.received(), ["a"]);
    cart.advance(vec![reply("a", "1"), complete()]);
    assert_eq!(
        cart.outcome("a"),
        Some(RequestOutcome::Unanswered(Status::Terminated))
    );
}

#[test]
fn requests_and_batches_are_refused_while_a_member_has_an_older_release() {
    let mut story = Story::with_level(levels::RELEASE_0_2_0);
    story.worker("w1");
    let run = story.start("cart-1");
    let before = story.rows.clone();
    let withdrawal = WithdrawRequest {
        run,
        id: request_id("a"),
        try_number: 0,
    };
    for command in [
        ClientCommand::SendRequest(add("a")),
        ClientCommand::WithdrawRequest(withdrawal),
        ClientCommand::Emit(streams::batch(Fence::from_wire(1), 1, "[1]")),
    ] {
        assert_eq!(
            story.send(command),
            Rejected::needs_requests_and_streams().into()
        );
    }
    assert_eq!(story.rows, before);
}
