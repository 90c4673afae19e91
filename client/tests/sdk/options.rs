//! Each option reaches the node.
//!
//! An option is a public method that takes `self` and returns `Self`. A new one needs a row in the table of its type, or
//! in `TESTED_ELSEWHERE`.

use std::{
    collections::BTreeSet,
    fmt::Debug,
    fs,
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

use holdfast::{
    Cx, Ended, Entity, Fail, Found, GiveUp, Handler, LimitSpec, Overlap, Probe, Request, Retry,
    Signal, StartOverlap, Status, Step, Undo, Worker, Workflow, wire,
};

use crate::support::{Call, Node};

const TIME: Duration = Duration::from_secs(7);
const ORDER: Workflow<(), ()> = Workflow::new("order");
const PAY: Step<(), ()> = Step::new("pay");
const REFUND: Step<Undo<(), ()>, ()> = Step::new("refund");
const LOOK: Step<Probe<()>, Found<()>> = Step::new("look");
const GO: Signal<bool> = Signal::new("go");
const ADD: Request<(), ()> = Request::new("add");
const COUNTER: Entity<u32> = Entity::new("counter");
const COUNT: Handler<u32, (), ()> = COUNTER.handler("count");

/// Options that need more than one message to show their effect, with the files of their tests.
#[rustfmt::skip]
const TESTED_ELSEWHERE: &[(&str, &[&str], &str)] = &[
    ("Branches", &["max_in_flight", "enough", "tolerate"], "client/tests/test_cluster/branches.rs"),
    ("ClientBuilder", &["endpoints", "ca_certificate", "client_certificate"], "cli/tests/program/tls.rs"),
    ("ClientBuilder", &["api_key"], "cli/tests/program/access.rs"),
    ("ClientBuilder", &["codec"], "cli/tests/program/payloads.rs"),
    ("ClientBuilder", &["fail_unformed"], "client/tests/sdk/client/leaders.rs"),
    ("Entity", &["migrate", "dropped"], "client/tests/test_cluster/handlers/deploys.rs"),
    ("Fail", &["with_details"], "client/tests/test_cluster/details.rs"),
    ("MapCall", &["queue", "undo", "at_most_once", "reconcile"], "client/tests/test_cluster/maps.rs"),
    ("OutgoingRequest", &["timeout"], "client/tests/sdk/client/requests.rs"),
    ("Reader", &["after"], "client/tests/test_cluster/streams.rs"),
    ("Resolve", &["by"], "client/tests/test_cluster/calls.rs"),
    ("Schedule", &["under"], "cli/tests/program/verbs/schedules.rs"),
    ("Worker", &["app"], "client/tests/test_cluster/crashes.rs"),
    ("Worker", &["grace"], "client/tests/sdk/worker/shutdown.rs"),
    ("Worker", &["if_stuck"], "python/tests/test_processes.py"),
];

#[derive(Default)]
struct Checked {
    options: BTreeSet<String>,
    problems: Vec<String>,
}

impl Checked {
    fn add(&mut self, option: &str, expected: &str, plain: &str, sent: &str) {
        if plain.contains(expected) || !sent.contains(expected) {
            self.problems
                .push(format!("{option} does not add {expected}: {sent}"));
        }
        self.options.insert(option.to_owned());
    }
}

/// Sends a message without an option, and then with each one. `$send` applies the option with `with!(builder)`.
macro_rules! table {
    ($checked:ident, $type:ident, $send:expr; $($option:ident $arguments:tt => $expected:expr,)+) => {{
        let plain = {
            macro_rules! with { ($builder:expr) => { $builder } }
            $send
        };
        $({
            macro_rules! with { ($builder:expr) => { $builder.$option $arguments } }
            let option = concat!(stringify!($type), "::", stringify!($option));
            $checked.add(option, $expected, &plain, &$send);
        })+
    }};
}

/// Returns the last request of a kind. The node has no answer to it, so its result does not matter.
fn last<Q: Clone + Debug, A, T>(call: &Call<Q, A>, _result: T) -> String {
    format!("{:?}", call.requests().last().unwrap())
}

async fn hello(register: impl FnOnce(Worker) -> Worker) -> String {
    let mut node = Node::start().await;
    let worker =
        register(Worker::new(&node.client().await, "shop").step(PAY, async |_, ()| Ok(())));
    tokio::select! {
        stream = node.attached() => format!("{:?}", stream.hello),
        ended = Box::pin(worker.run_until(std::future::pending())) => panic!("{ended:?}"),
    }
}

/// Returns the operations that a worker requests for a function.
async fn intents<F: IntoFuture + 'static>(operation: fn(&Cx) -> F) -> String {
    let mut node = Node::start().await;
    let function = async move |cx: Cx, (): ()| {
        drop(operation(&cx).await);
        Ok(())
    };
    let worker = Worker::new(&node.client().await, "shop")
        .workflow(ORDER, function)
        .step(PAY, async |_, ()| Ok(()));
    let first_advance = async {
        let mut stream = node.attached().await;
        stream.welcome(1);
        stream.send(wire::to_worker::Message::Drive(wire::Drive {
            run: "order-1".to_owned(),
            fence: 1,
            workflow: ORDER.name().to_owned(),
            version: 1,
            input: "null".into(),
            ..Default::default()
        }));
        loop {
            if let wire::from_worker::Message::Advance(advance) = stream.next().await.unwrap() {
                return advance;
            }
        }
    };
    tokio::select! {
        advance = first_advance => format!("{:?}", advance.intents),
        ended = Box::pin(worker.run_until(std::future::pending())) => panic!("{ended:?}"),
    }
}

async fn check_operations(checked: &mut Checked) {
    table! { checked, Call, intents(|cx| with!(cx.step(PAY, ()))).await;
        retry(Retry::never()) => "never: true",
        timeout(TIME) => "timeout_ms: 7000",
        heartbeat(TIME) => "heartbeat_ms: 7000",
        limit("x") => r#"limits: ["x"]"#,
        queue("x") => r#"queue: "x""#,
        movable() => "movable: true",
        undo(REFUND) => r#"undo: "refund""#,
        key_name("x") => r#"key_name: "x""#,
        at_most_once() => "certainty: AtMostOnce",
        reconcile(LOOK) => r#"certainty: Reconcile, probe: "look""#,
    }
    table! { checked, Retry, intents(|cx| cx.step(PAY, ()).retry(with!(Retry::default()))).await;
        factor(7.0) => "factor_percent: 700",
        without_jitter() => "without_jitter: true",
        cap(TIME) => "cap_ms: 7000",
        max_attempts(7) => "max_attempts: 7",
        give_up_after(TIME) => "give_up_after_ms: 7000",
        then(GiveUp::Compensate) => "give_up: Compensate",
    }
    table! { checked, MapCall, intents(|cx| with!(cx.map(PAY, [(); 9]))).await;
        retry(Retry::never()) => "never: true",
        timeout(TIME) => "timeout_ms: 7000",
        limit("x") => r#"limits: ["x"]"#,
        max_in_flight(7) => "max_in_flight: 7",
        enough(7) => "enough: Some(7)",
        tolerate(7) => "tolerated: Some(7)",
    }
    table! { checked, Child, intents(|cx| with!(cx.child(ORDER, ()))).await;
        id("x") => r#"run_id: "x""#,
        timeout(TIME) => "timeout_ms: 7000",
    }
    table! { checked, DetachedChild, intents(|cx| with!(cx.child(ORDER, ()).detached())).await;
        id("x") => r#"run_id: "x""#,
    }
    table! { checked, RequestCall, intents(|cx| with!(cx.request("cart", ADD, ()))).await;
        timeout(TIME) => "timeout_ms: 7000",
        undo(ADD) => r#"undo: "add""#,
        key_name("x") => r#"key_name: "x""#,
        start(ORDER) => r#"workflow: "order""#,
    }
    table! { checked, Wait, intents(|cx| with!(cx.wait(GO))).await;
        ask("x") => r#"ask: "x""#,
        timeout(TIME) => "timeout_ms: 7000",
        fallible() => "fallible: true",
    }
    table! { checked, FallibleWait, intents(|cx| with!(cx.wait(GO).fallible())).await;
        timeout(TIME) => "timeout_ms: 7000",
        heartbeat(TIME) => "heartbeat_ms: 7000",
    }
    table! { checked, Receive, intents(|cx| with!(cx.receive(ADD))).await;
        timeout(TIME) => "timeout_ms: 7000",
    }
}

async fn order(_: Cx, (): ()) -> Result<(), Fail> {
    Ok(())
}

async fn count(counter: &mut u32, _: Cx, (): ()) -> Result<(), Fail> {
    *counter += 1;
    Ok(())
}

async fn check_workers(checked: &mut Checked) {
    table! { checked, Worker, hello(|w| with!(w)).await;
        name("x") => r#"name: "x""#,
        build("x") => r#"build: "x""#,
        capacity(7) => "capacity: 7",
        slots(7) => "slots: 7",
        limit("x", LimitSpec::rate(1, TIME)) => "rate_per_ms: 7000",
        workflow(ORDER, order) => r#"name: "order""#,
        entity(COUNTER.on(COUNT, count)) => r#"name: "counter""#,
        step(REFUND, async |_, _| Ok(())) => r#""refund""#,
    }
    table! { checked, LimitSpec, hello(|w| w.limit("x", with!(LimitSpec::rate(1, TIME)))).await;
        burst(7) => "burst: 7",
        concurrency(7) => "concurrency: 7",
        whole_cluster() => "whole_cluster: true",
    }
    table! { checked, Workflow, hello(|w| w.workflow(with!(ORDER), order)).await;
        version(7) => "version: 7",
    }
    table! { checked, Entity, hello(|w| w.entity(with!(COUNTER).on(COUNT, count))).await;
        version(7) => "version: 7",
        idle_timeout(TIME) => "idle_timeout_ms: 7000",
        remember_ids(TIME) => "remember_ids_ms: 7000",
    }
    table! { checked, Handlers, hello(|w| w.entity(with!(COUNTER.on(COUNT, count)))).await;
        on(COUNTER.handler("x"), count) => r#""x""#,
    }
}

async fn check_runs(checked: &mut Checked, node: &Node) {
    let (client, script) = (node.client().await, &node.script);
    let start = || client.start(ORDER, "order-1", ());
    let run = || client.run(ORDER, "order-1");
    table! { checked, Start, last(&script.starts, with!(start()).await);
        at(UNIX_EPOCH + TIME) => "at_unix_ms: 7000",
        timeout(TIME) => "timeout_ms: 7000",
        attribute("x", true) => r#""x""#,
        serial_key("x") => r#"serial_key: Some("x")"#,
        priority(7) => "priority: 7",
        tenant("x") => r#"tenant: Some("x")"#,
        overlap(StartOverlap::Skip) => "rule: Skip",
        overlap(StartOverlap::Latest) => "rule: Latest",
        overlap(StartOverlap::Cancel) => "rule: Cancel",
        overlap(StartOverlap::Debounce { quiet: TIME, max_wait: 2 * TIME }) => "Debounce, quiet_ms: 7000, max_wait_ms: 14000",
        overlap(StartOverlap::Collect { max_items: 9, max_wait: TIME }) => "Collect, quiet_ms: 0, max_wait_ms: 7000, max_items: 9",
        traceparent("x") => r#"traceparent: "x""#,
        if_ended(Ended::Reject) => "if_ended: Reject",
        under("x") => r#"request_id: "x""#,
        with_signal(GO, true) => r#"name: "go""#,
    }
    table! { checked, Start, last(&script.starts, with!(start()).with_signal(GO, true).await);
        signal_id("x") => r#"signal_id: "x""#,
    }
    table! { checked, Run, last(&script.cancels, with!(run()).cancel("").await);
        under("x") => r#"request_id: "x""#,
    }
    table! { checked, Outgoing, last(&script.signals, with!(run().signal(GO, true)).await);
        id("x") => r#"signal_id: "x""#,
    }
    table! { checked, OutgoingRequest, last(&script.sends, with!(run().request(ADD, ())).await);
        traceparent("x") => r#"traceparent: "x""#,
        id("x") => r#"request_id: "x""#,
    }
    table! { checked, EntityHandle, last(&script.sends, with!(client.entity(COUNTER, "c")).request(COUNT, ()).await);
        tenant("x") => r#"tenant: Some("x")"#,
    }
    table! { checked, Settle, last(&script.settles, with!(run().fail_step("pay", "NO", "")).await);
        by("x") => r#"by: "x""#,
        reason("x") => r#"reason: "x""#,
    }
}

async fn check_lists(checked: &mut Checked, node: &Node) {
    let (client, script) = (node.client().await, &node.script);
    table! { checked, Runs, last(&script.lists, with!(client.runs()).page().await);
        status(Status::Paused) => "status: Paused",
        statuses([Status::Paused, Status::Failed]) => "statuses: [Paused, Failed]",
        retrying() => "retrying: true",
        queue_full() => "queue_full: true",
        with_losses() => "losses: true",
        tenant("x") => r#"tenant: Some("x")"#,
        step("x") => r#"step: Some("x")"#,
        code("x") => r#"code: Some("x")"#,
        cause("x") => r#"cause: Some("x")"#,
        text("x") => r#"text: Some("x")"#,
        search("x") => r#"search: Some("x")"#,
        started_after(UNIX_EPOCH + TIME) => "started_after_unix_ms: Some(7000)",
        started_before(UNIX_EPOCH + TIME) => "started_before_unix_ms: Some(7000)",
        ended_after(UNIX_EPOCH + TIME) => "ended_after_unix_ms: Some(7000)",
        ended_before(UNIX_EPOCH + TIME) => "ended_before_unix_ms: Some(7000)",
        version(7) => "version: 7",
        workflow("x") => r#"workflow: "x""#,
        parent("x") => r#"parent_run_id: "x""#,
        attribute("x", true) => r#""x""#,
        page_size(7) => "page_size: 7",
        stale() => "stale: true",
    }
    table! { checked, Waits, last(&script.waits, with!(client.waits()).page().await);
        run("x") => r#"run_id: "x""#,
        page_size(7) => "page_size: 7",
    }
}

async fn check_schedules(checked: &mut Checked, node: &Node) {
    let schedule = node.client().await.schedule("daily");
    table! { checked, NewSchedule, last(&node.script.schedule_updates, with!(schedule.update()).await);
        workflow("x") => r#"workflow: "x""#,
        input_text("7") => r#"input: b"7""#,
        input_is_template() => "input_is_template: true",
        or_update() => "or_update: true",
        unset("x") => r#"fields: ["x"]"#,
        cron("x", "y") => r#"cron: "x", zone: "y""#,
        zone("x") => r#"zone: "x""#,
        every(TIME) => "every_ms: 7000",
        starting("x", "") => r#"from: "x""#,
        overlap(Overlap::Queue) => "overlap: Queue",
        catch_up(TIME) => "catch_up_ms: 7000",
        jitter(TIME) => "jitter_ms: 7000",
        timeout(TIME) => "timeout_ms: 7000",
        attribute("x", true) => r#""x""#,
        serial_key("x") => r#"serial_key: Some("x")"#,
        priority(7) => "priority: 7",
        tenant("x") => r#"tenant: Some("x")"#,
    }
}

/// Finds the options in formatted source files, as in `Start::priority`.
fn options_in(path: &Path) -> Vec<String> {
    if let Ok(entries) = fs::read_dir(path) {
        return entries
            .flat_map(|entry| options_in(&entry.unwrap().path()))
            .collect();
    }
    let source = fs::read_to_string(path)
        .unwrap()
        .replace("pub const fn", "pub fn");
    let mut options = Vec::new();
    for block in source.split("\nimpl").skip(1) {
        let head = block.split_once("{\n").map_or("", |(head, _)| head).trim();
        let owner = first_word(head.rsplit("> ").next().unwrap());
        for method in block.split("\n    pub fn ").skip(1) {
            let signature = method.split('{').next().unwrap().replace([' ', '\n'], "");
            let takes_self = signature.contains("(self") || signature.contains("(mutself");
            if takes_self && signature.contains(")->Self") {
                options.push(format!("{owner}::{}", first_word(method)));
            }
        }
    }
    options
}

fn first_word(text: &str) -> &str {
    text.split(['<', '(', ' ']).next().unwrap()
}

#[tokio::test]
async fn each_option_reaches_the_node_or_has_a_test_of_its_own() {
    let (mut checked, node) = (Checked::default(), Node::start().await);
    Box::pin(check_operations(&mut checked)).await;
    Box::pin(check_workers(&mut checked)).await;
    Box::pin(check_runs(&mut checked, &node)).await;
    Box::pin(check_lists(&mut checked, &node)).await;
    Box::pin(check_schedules(&mut checked, &node)).await;
    for (owner, options, file) in TESTED_ELSEWHERE {
        let tests = fs::read_to_string(Path::new("..").join(file)).unwrap();
        let used = options.iter().filter(|option| tests.contains(**option));
        checked
            .options
            .extend(used.map(|option| format!("{owner}::{option}")));
    }
    let mut untested = options_in(Path::new("src"));
    assert!(untested.contains(&"Call::retry".to_owned()), "{untested:?}");
    untested.retain(|option| !checked.options.contains(option));
    assert_eq!((checked.problems, untested), (vec![], vec![]));
}
