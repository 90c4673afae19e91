//! Steps and workflow functions that block their threads.

use futures::FutureExt;
use holdfast::{Codec, StepError};

use super::*;

const BLOCKING: Workflow<u32, u32> = Workflow::new("blocking");

/// Adds a workflow function that reports when it starts, and blocks its thread until the test drops the sender. It
/// works in parts, and creates a step after each of them.
fn with_blocking_workflow(
    worker: Worker,
) -> (Worker, mpsc::UnboundedReceiver<()>, blocking::Sender<()>) {
    let (release, blocked) = blocking::channel::<()>();
    let blocked = Arc::new(Mutex::new(blocked));
    let (report, started) = mpsc::unbounded_channel();
    let worker = worker.workflow(BLOCKING, async move |cx: Cx, n: u32| {
        report.send(()).unwrap();
        let part = Duration::from_millis(10);
        while blocked.lock().recv_timeout(part) == Err(blocking::RecvTimeoutError::Timeout) {
            drop(cx.step(CHARGE, n)); // which converts the input
        }
        Ok(n)
    });
    (worker, started, release)
}

fn drive_blocking(fence: u64) -> To {
    To::Drive(wire::Drive {
        workflow: "blocking".to_owned(),
        ..drive("blocking-1", fence)
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_step_that_blocks_its_thread_does_not_delay_heartbeats() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let (release, blocked) = blocking::channel::<()>();
    let blocked = Arc::new(Mutex::new(blocked));
    let running = RunningWorker::start(worker(&client, move |_, n| {
        let blocked = Arc::clone(&blocked);
        async move {
            let _ = blocked.lock().recv();
            Ok(n)
        }
    }));
    let mut stream = node.welcomed(3).await;
    stream.send(execute("charge", 9, 1));
    heartbeats(&stream, 5).await;
    drop(release);
    let report = stream.report().await;
    stream.answer_report(&report, ReportOutcome::Accepted);
    assert_eq!(kind(report.outcome), done("7"));
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

/// A codec that waits before each payload until the test sends something, or drops the sender.
struct SlowCodec(Mutex<blocking::Receiver<()>>);

impl Codec for SlowCodec {
    fn encode(&self, payload: &[u8]) -> Vec<u8> {
        let _ = self.0.lock().recv();
        payload.to_vec()
    }
    fn decode(&self, encoded: &[u8]) -> Result<Vec<u8>, String> {
        Ok(self.encode(encoded))
    }
    fn digest_secret(&self) -> Vec<u8> {
        Vec::new()
    }
}

async fn client_with_slow_codec(node: &Node) -> (Client, blocking::Sender<()>) {
    let (release, blocked) = blocking::channel();
    let builder = Client::builder().endpoints(&[&node.address]);
    let builder = builder.codec(SlowCodec(Mutex::new(blocked)));
    (builder.connect().await.unwrap(), release)
}

/// Sends a run whose input is encoded, and waits until the driver thread has it.
async fn drive_encoded(stream: &mut WorkStream) {
    stream.send(To::Drive(wire::Drive {
        input: "\x007".into(),
        ..drive("order-1", 5)
    }));
    stream.send(execute("refund", 9, 1)); // the worker does not have this step, and returns it at once
    assert_eq!(stream.returned().await.steps[0].fence, 9);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_codec_that_takes_long_does_not_delay_heartbeats() {
    let mut node = Node::start().await;
    let (client, release) = client_with_slow_codec(&node).await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let mut stream = node.welcomed(3).await;
    stream.send(To::Execute(wire::Execute {
        run: "order-2".to_owned(),
        step: "charge".to_owned(),
        fence: 9,
        attempt: 1,
        input: "\x007".into(),
        ..Default::default()
    }));
    heartbeats(&stream, 5).await; // while the step decodes its input
    release.send(()).unwrap();
    heartbeats(&stream, 5).await; // while it encodes its output
    release.send(()).unwrap();
    let report = stream.report().await;
    stream.answer_report(&report, ReportOutcome::Accepted);
    assert_eq!(kind(report.outcome), done("\x007"));
    stream.send(To::Drive(wire::Drive {
        input: "\x007".into(),
        ..drive("order-1", 5)
    }));
    heartbeats(&stream, 5).await; // while the driver thread decodes the input of the run
    release.send(()).unwrap();
    heartbeats(&stream, 5).await; // while it encodes the input of the next step
    drop(release);
    let advance = stream.advance().await;
    assert_eq!(advance.intents.len(), 1);
    stream.answer_advance(&advance, AdvanceOutcome::GoesOn, vec![]);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_step_that_begins_after_the_message_that_stops_it_stops_at_once() {
    let mut node = Node::start().await;
    let (client, release) = client_with_slow_codec(&node).await;
    let worker = worker(&client, async |cx: StepCx, _| {
        cx.cancelled().await;
        Err(StepError::Stopped)
    });
    let running = RunningWorker::start(worker);
    let mut stream = node.welcomed(3).await;
    stream.send(To::Drive(drive("order-2", 15)));
    release.send(()).unwrap(); // for the input of its step
    let first = stream.advance().await;
    drive_encoded(&mut stream).await; // from now on, the driver thread waits for the codec
    stream.answer_advance(&first, AdvanceOutcome::GoesOn, vec![grant(0, 16)]);
    stream.send(To::Stop(wire::Stop {
        run: "order-2".to_owned(),
        fence: 16,
        ..Default::default()
    }));
    stream.send(execute("refund", 10, 1));
    assert_eq!(stream.returned().await.steps[0].fence, 10);
    drop(release);
    let other = stream.advance().await;
    let last = stream.advance().await;
    assert_eq!((other.fence, last.fence), (5, 15));
    assert_eq!(kind(last.results[0].outcome.clone()), stopped());
    for advance in [other, last] {
        stream.answer_advance(&advance, AdvanceOutcome::GoesOn, vec![]);
    }
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_codec_that_takes_long_delays_neither_a_new_connection_nor_a_shutdown() {
    let mut node = Node::start().await;
    let (client, release) = client_with_slow_codec(&node).await;
    let worker = worker(&client, async |_, n| Ok(n)).grace(Duration::ZERO);
    let running = RunningWorker::start(worker);
    let mut stream = node.welcomed(3).await;
    drive_encoded(&mut stream).await;
    drop(stream);
    let mut stream = node.welcomed(3).await;
    let held = &stream.hello.runs[0];
    assert_eq!((held.run.as_str(), held.fence), ("order-1", 5));
    let RunningWorker { stop, task } = running;
    drop(stop);
    let returned = stream.returned().await;
    assert_eq!(returned.runs[0].fence, 5);
    assert!(!returned.unbegun, "results may wait behind the codec");
    assert!(matches!(stream.next().await, Some(From::Goodbye(_))));
    drop(stream);
    wait_for_end(task).await;
    drop(release);
}

#[tokio::test]
async fn a_new_session_waits_until_the_codec_lets_the_runs_of_the_old_one_end() {
    let mut node = Node::start().await;
    let mut topology = node.script.topology.lock().clone();
    topology.partitions = 2;
    topology.leaders.push(wire::PartitionLeader {
        partition: 2,
        ..topology.leaders[0].clone()
    });
    *node.script.topology.lock() = topology;
    let (client, release) = client_with_slow_codec(&node).await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let mut streams = [node.welcomed(3).await, node.welcomed(3).await];
    streams.sort_by_key(|stream| stream.hello.partition);
    let [mut stream, other] = streams;
    drive_encoded(&mut stream).await;
    stream.send(To::SessionEnded(wire::SessionEnded::default()));
    heartbeats(&other, 10).await; // long after the worker would have connected again
    assert!(node.attached().now_or_never().is_none());
    drop(release);
    let stream = node.welcomed(4).await;
    assert_eq!((stream.hello.session, stream.hello.runs.len()), (0, 0));
    let answers = [stream, other].map(answer_until_goodbye);
    tokio::join!(running.end(), futures::future::join_all(answers));
}

#[tokio::test]
async fn a_function_that_blocks_its_thread_is_reported_and_other_runs_continue() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let (worker, mut step_started, finish) = worker_with_held_step(&client);
    let (worker, _function_started, release) = with_blocking_workflow(worker);
    let running = RunningWorker::start(worker);
    let mut stream = node.welcomed(3).await;
    stream.send(To::Drive(drive("order-1", 5)));
    let first = stream.advance().await;
    stream.answer_advance(&first, AdvanceOutcome::GoesOn, vec![grant(0, 6)]);
    step_started.recv().await.unwrap();
    stream.send(drive_blocking(15));
    let mut requested = Vec::new();
    while requested.len() < 2 {
        match stream.next().await {
            Some(From::NeedJournal(request)) => requested.push((request.run, request.fence)),
            other => panic!("{other:?} does not request a journal"),
        }
    }
    requested.sort();
    let runs = [("blocking-1".to_owned(), 15), ("order-1".to_owned(), 5)];
    assert_eq!(requested, runs);

    stream.send(drive_blocking(15));
    let report = stream.advance().await;
    let text = report.panicked.clone().expect("it reports a panic").message;
    for part in ["blocking-1", "blocked its thread for 1 s", "into a step"] {
        assert!(text.contains(part), "{part} is not in: {text}");
    }
    stream.answer_advance(&report, AdvanceOutcome::StaleFence, vec![]);

    let intents = wire::JournalRow {
        seen: Some(0),
        intents: first.intents,
        ..Default::default()
    };
    stream.send(To::Drive(wire::Drive {
        rows: vec![intents],
        grants: vec![grant(0, 6)], // this step is running, and must not start again
        advance: 1,
        ..drive("order-1", 5)
    }));
    let second = stream.advance().await;
    assert_eq!((second.number, second.results.len()), (2, 0));
    stream.answer_advance(&second, AdvanceOutcome::GoesOn, vec![]);
    drop(finish);
    let last = stream.advance().await;
    assert_eq!(kind(last.results[0].outcome.clone()), done("7"));
    stream.answer_advance(&last, AdvanceOutcome::Finished, vec![]);
    tokio::join!(running.end(), answer_until_goodbye(stream));
    drop(release);
}

#[tokio::test]
async fn a_run_keeps_its_input_if_another_one_blocks_the_thread_before_the_journal_is_complete() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let worker = worker(&client, async |_, n| Ok(n));
    let (worker, _function_started, release) = with_blocking_workflow(worker);
    let running = RunningWorker::start(worker);
    let mut stream = node.welcomed(3).await;
    stream.send(To::Drive(wire::Drive {
        more: true,
        ..drive("order-1", 5)
    }));
    stream.send(drive_blocking(15));
    match stream.next().await {
        Some(From::NeedJournal(request)) => assert_eq!(request.run, "blocking-1"),
        other => panic!("{other:?} does not request a journal"),
    }
    // A large input fills the first part, so that this one begins with the first row.
    stream.send(To::Drive(wire::Drive {
        input: "".into(),
        rows: vec![wire::JournalRow::default()],
        ..drive("order-1", 5)
    }));
    let advance = stream.advance().await;
    let Some(wire::intent::Kind::Step(step)) = &advance.intents[0].kind else {
        panic!("{advance:?} does not request a step");
    };
    assert_eq!(step.input, "7");
    stream.answer_advance(&advance, AdvanceOutcome::GoesOn, vec![]);
    tokio::join!(running.end(), answer_until_goodbye(stream));
    drop(release);
}

#[tokio::test]
async fn a_worker_ends_when_it_is_told_to_even_if_a_function_blocks_its_thread() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let worker = worker(&client, async |_, n| Ok(n));
    let (worker, mut function_started, release) = with_blocking_workflow(worker);
    let running = RunningWorker::start(worker);
    let stream = node.welcomed(3).await;
    stream.send(drive_blocking(15));
    function_started.recv().await.unwrap();
    tokio::join!(running.end(), answer_until_goodbye(stream));
    drop(release);
}

#[tokio::test]
async fn a_worker_ends_when_it_is_told_to_even_if_a_step_blocks_all_threads_of_its_program() {
    let mut node = Node::start().await;
    let address = node.address.clone();
    let (release, blocked) = blocking::channel::<()>();
    let blocked = Arc::new(Mutex::new(blocked));
    let (report, mut started) = mpsc::unbounded_channel();
    let (stop, stopped) = oneshot::channel::<()>();
    let program = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build();
        runtime.unwrap().block_on(async move {
            let client = Client::connect(&[&address]).await.unwrap();
            let worker = worker(&client, move |_, n| {
                let (report, blocked) = (report.clone(), Arc::clone(&blocked));
                async move {
                    report.send(()).unwrap();
                    let _ = blocked.lock().recv();
                    Ok(n)
                }
            });
            let worker = worker.grace(Duration::from_millis(1));
            let stopped = async move { drop(stopped.await) };
            worker.run_until(stopped).await.unwrap();
        });
    });
    let stream = node.welcomed(3).await;
    stream.send(execute("charge", 9, 1));
    started.recv().await.unwrap();
    drop(stop);
    answer_until_goodbye(stream).await;
    drop(release);
    program.join().unwrap();
}

/// Runs in a process of its own, because it sets the panic hook. The next test starts it.
#[tokio::test]
#[ignore = "started by another test"]
async fn a_function_panics_with_a_slow_hook() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        std::thread::sleep(Duration::from_secs(2));
        print(panic);
    }));
    let mut node = Node::start().await;
    let worker = Worker::new(&node.client().await, "shop");
    let worker = worker.workflow(ORDER, async |_: Cx, _: u32| panic!("no such table"));
    let running = RunningWorker::start(worker);
    let mut stream = node.welcomed(3).await;
    stream.send(To::Drive(drive("order-1", 5)));
    let report = loop {
        match stream.next().await {
            Some(From::Advance(report)) => break report,
            // On a busy machine, the hook takes so long that the worker has to keep its lease.
            Some(From::Progress(_)) => {}
            other => panic!("{other:?} is not an Advance"),
        }
    };
    let text = &report.panicked.as_ref().unwrap().message;
    assert!(text.contains("no such table"), "{text}");
    stream.answer_advance(&report, AdvanceOutcome::StaleFence, vec![]);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[test]
fn a_backtrace_that_takes_long_to_print_does_not_count_as_blocking() {
    let mut worker = in_own_process("blocked_threads::a_function_panics_with_a_slow_hook");
    let output = worker.output().unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && log.contains("no such table"),
        "{log}"
    );
}
