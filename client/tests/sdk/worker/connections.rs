//! Connections that are lost, leaders that change, and leases that end meanwhile.

use std::{
    io::{BufRead, BufReader},
    time::Instant,
};

use bytes::Bytes;
use holdfast_proto::parts::PartReceiver;
use prost::Message;

use super::*;

/// Accepts a worker with leases that end after 400 ms.
fn welcome_with_short_leases(stream: &WorkStream) {
    stream.send(To::Welcome(wire::Welcome {
        session: 3,
        protocol: stream.hello.protocol_max,
        beat_ms: 50,
        term_ms: 400,
        stop_margin_ms: 100,
        ..Default::default()
    }));
}

#[tokio::test]
async fn a_step_is_stopped_before_its_lease_ends_if_no_node_can_be_reached() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let (report, mut reported) = mpsc::unbounded_channel();
    let worker = worker(&client, move |cx: StepCx, n| {
        let report = report.clone();
        async move {
            report.send("started").unwrap();
            cx.cancelled().await;
            report.send("stopped").unwrap();
            Ok(n)
        }
    });
    let running = RunningWorker::start(worker.grace(Duration::ZERO));
    let stream = node.welcomed(3).await;
    stream.send(execute("charge", 9, 1));
    assert_eq!(reported.recv().await, Some("started"));
    let last_echo = Instant::now(); // later heartbeats are not echoed
    stream.stop_echoing();
    drop(stream);
    node.die();
    let next = timeout(PATIENCE, reported.recv()).await;
    assert_eq!(next, Ok(Some("stopped")));
    let elapsed = last_echo.elapsed();
    assert!(elapsed < TERM, "the lease has ended: {elapsed:?}");
    assert!(elapsed > TERM / 2, "the step was stopped too early");
    running.end().await;
}

/// Accepts a worker, which may then send large messages in parts.
fn welcome_with_parts(stream: &WorkStream) {
    stream.send(To::Welcome(wire::Welcome {
        session: 3,
        protocol: stream.hello.protocol_max,
        beat_ms: 50,
        term_ms: 5_000,
        stop_margin_ms: 1_000,
        accepts_parts: true,
        ..Default::default()
    }));
}

#[tokio::test]
async fn heartbeats_do_not_wait_for_a_large_output() {
    const TRANSCRIBE: Step<usize, String> = Step::new("transcribe");
    let mut node = Node::start().await;
    let client = node.client().await;
    let worker = Worker::new(&client, "shop").step(TRANSCRIBE, async |_, minutes| {
        Ok("x".repeat(minutes * 30_000))
    });
    let running = RunningWorker::start(worker);
    let mut stream = node.attached().await;
    welcome_with_parts(&stream);
    stream.send(execute("transcribe", 9, 1));
    let mut parts = PartReceiver::default();
    let whole = loop {
        let Some(From::Part(part)) = stream.next().await else {
            panic!("the output is not sent in parts");
        };
        heartbeats(&stream, 2).await;
        let whole = parts.add::<wire::FromWorker>(&part).unwrap();
        let is_delayed = stream.is_delayed.load(Ordering::Relaxed);
        assert_eq!(is_delayed, whole.is_none(), "its lease would end");
        stream.send(To::PartReceived(wire::PartReceived {}));
        if let Some(whole) = whole {
            break whole.message;
        }
    };
    let Some(From::Report(report)) = whole else {
        panic!("the parts do not belong to a Report");
    };
    stream.answer_report(&report, ReportOutcome::Accepted);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_worker_confirms_the_parts_of_a_message_and_puts_them_together() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let mut stream = node.attached().await;
    assert!(stream.hello.accepts_parts);
    welcome_with_parts(&stream);
    let message = Some(execute("charge", 9, 1));
    let mut rest: Bytes = wire::ToWorker { message }.encode_to_vec().into();
    let message_bytes = rest.len() as u64;
    while !rest.is_empty() {
        let data = rest.split_to(rest.len().div_ceil(2));
        stream.send(To::Part(wire::Part {
            message_bytes,
            data,
        }));
        let confirmed = stream.next().await;
        assert!(matches!(confirmed, Some(From::PartReceived(_))));
    }
    let report = stream.report().await;
    assert_eq!(kind(report.outcome.clone()), done("7"));
    stream.answer_report(&report, ReportOutcome::Accepted);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn all_work_of_an_ended_session_is_dropped_before_a_new_session_starts() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let (report, mut stopped) = mpsc::unbounded_channel();
    let running = RunningWorker::start(worker(&client, move |cx: StepCx, n| {
        let report = report.clone();
        async move {
            if n == 7 {
                cx.cancelled().await;
                report.send(cx.fence()).unwrap();
            }
            Ok(n)
        }
    }));
    let mut stream = node.welcomed(3).await;
    stream.send(To::Drive(drive("order-1", 5)));
    let first = stream.advance().await;
    stream.send(execute("charge", 9, 1));
    stream.send(To::SessionEnded(wire::SessionEnded {
        session: 3,
        why: "no heartbeat came for a whole term".to_owned(),
    }));
    assert_eq!(timeout(PATIENCE, stopped.recv()).await, Ok(Some(9)));
    let mut stream = node.attached().await;
    assert_eq!((stream.hello.session, stream.hello.runs.len()), (0, 0));
    stream.welcome(4);
    stream.send(To::Drive(drive("order-2", 15)));
    let next = loop {
        match stream.next().await {
            Some(From::Report(late)) => {
                assert_eq!(late.fence, 9);
                stream.answer_report(&late, ReportOutcome::Stale);
            }
            Some(From::Advance(advance)) => break advance,
            other => panic!("{other:?} is neither a Report nor an Advance"),
        }
    };
    assert_eq!(
        (next.run.as_str(), first.run.as_str()),
        ("order-2", "order-1")
    );
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

/// Lets a worker execute the step of a run, and refuses the result until the worker returns the run. Returns the first
/// Advance and the message that returns the run.
async fn refuse_result(stream: &mut WorkStream) -> (wire::Advance, wire::Return) {
    stream.send(To::Drive(drive("order-1", 5)));
    let first = stream.advance().await;
    stream.answer_advance(&first, AdvanceOutcome::GoesOn, vec![grant(0, 6)]);
    for _ in 0..3 {
        let advance = stream.advance().await;
        assert_eq!(kind(advance.results[0].outcome.clone()), done("7"));
        stream.answer_advance(&advance, AdvanceOutcome::Refused, vec![]);
    }
    (first, stream.returned().await)
}

#[tokio::test]
async fn no_step_runs_again_if_the_return_of_its_run_is_lost() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let (worker, mut started, finish) = worker_with_held_step(&client);
    drop(finish); // the step ends at once
    let running = RunningWorker::start(worker);
    let mut stream = node.welcomed(3).await;
    let (first, lost) = refuse_result(&mut stream).await;
    started.recv().await.unwrap();
    drop(stream);

    let mut stream = node.welcomed(3).await;
    let row = wire::JournalRow {
        intents: first.intents,
        ..Default::default()
    };
    stream.send(To::Drive(wire::Drive {
        advance: 1,
        rows: vec![row],
        grants: vec![grant(0, 6)],
        ..drive("order-1", 5)
    }));
    let returned = stream.returned().await;
    assert_eq!(returned, lost);
    assert!(!returned.unbegun, "the step has run");
    assert!(started.try_recv().is_err(), "the step has started again");
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_step_counts_as_begun_if_its_worker_leaves_after_the_return_of_its_run_was_lost() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let mut stream = node.welcomed(3).await;
    refuse_result(&mut stream).await;
    drop(stream);

    let mut stream = node.welcomed(3).await;
    let RunningWorker { stop, task } = running;
    drop(stop); // before the node sends the run again
    let last = stream.returned().await;
    assert!(!last.unbegun && !last.rest, "the step has run: {last:?}");
    tokio::join!(wait_for_end(task), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_worker_follows_the_leader_and_keeps_its_session() {
    let (mut one, mut two) = (Node::start().await, Node::start().await);
    let client = one.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let stream = one.welcomed(3).await;
    let addresses = [one.address.as_str(), two.address.as_str()];
    *one.script.topology.lock() = led_by(2, &addresses);
    *two.script.topology.lock() = led_by(2, &addresses);
    stream.send(To::Moved(wire::Moved {
        partition: 1,
        address: two.address.clone(),
    }));
    let stream = two.welcomed(3).await;
    assert_eq!(stream.hello.session, 3);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_worker_waits_for_a_slow_leader_until_another_node_leads() {
    let (mut old, mut new) = (Node::start().await, Node::start().await);
    let client = old.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let _unanswered = old.attached().await;
    *old.script.topology.lock() = led_by(2, &[&old.address, &new.address]);
    let mut stream = new.attached().await;
    // Meanwhile, the worker asks twice who leads.
    tokio::time::sleep(Duration::from_millis(2_300)).await;
    stream.welcome(1);
    stream.send(execute("charge", 9, 1));
    let report = stream.report().await;
    assert_eq!(report.fence, 9);
    stream.answer_report(&report, ReportOutcome::Accepted);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_worker_finds_nodes_that_joined_while_it_was_connected() {
    let (mut one, mut two) = (Node::start().await, Node::start().await);
    let client = one.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let first = one.welcomed(1).await;
    let addresses = [one.address.as_str(), two.address.as_str()];
    *one.script.topology.lock() = led_by(1, &addresses);
    let requests = || one.script.topology_requests.load(Ordering::Relaxed);
    let before = requests();
    let updated = async {
        while requests() < before + 2 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let updated = timeout(PATIENCE, updated).await;
    updated.expect("the worker updates its list of nodes");
    *two.script.topology.lock() = led_by(2, &addresses);
    drop(first);
    one.die();
    let stream = two.welcomed(1).await;
    assert_eq!(stream.hello.session, 1);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_worker_leaves_a_leader_without_a_quorum_once_there_is_a_new_one() {
    let (mut one, mut two) = (Node::start().await, Node::start().await);
    let client = one.client().await;
    let addresses = [one.address.as_str(), two.address.as_str()];
    for node in [&one, &two] {
        *node.script.topology.lock() = led_by(1, &addresses);
    }
    let mut elected = led_by(2, &addresses);
    elected.leaders[0].term = 2;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let cut_off = one.welcomed(3).await;
    cut_off.stop_echoing(); // this node still believes that it leads
    *two.script.topology.lock() = elected;
    let stream = two.welcomed(3).await;
    assert_eq!(stream.hello.session, 3);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_worker_connects_again_if_no_heartbeat_was_echoed_for_a_whole_term() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let first = node.attached().await;
    first.stop_echoing();
    welcome_with_short_leases(&first);
    let stream = node.welcomed(3).await;
    assert_eq!(stream.hello.session, 3);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

/// A gRPC proxy answers keep-alives for a node that is frozen, as this node does.
#[tokio::test]
async fn a_worker_leaves_a_silent_forwarding_node_long_before_its_leases_end_and_gives_the_next_more_time()
 {
    let (mut node, leader) = (Node::start().await, Node::start().await);
    *node.script.topology.lock() = led_by(2, &[&node.address, &leader.address]);
    leader.script.topology.lock().nodes.clear(); // it is no member
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let (began, mut silent_streams) = (Instant::now(), Vec::new());
    for _ in 0..2 {
        let silent = node.attached().await;
        silent.stop_echoing();
        silent.send(To::Welcome(wire::Welcome {
            session: 3,
            beat_ms: 50,
            term_ms: 3_600_000,
            forwarded_by: Some(1),
            ..Default::default()
        }));
        silent_streams.push(silent);
    }
    let stream = node.welcomed(3).await;
    assert!(began.elapsed() >= Duration::from_millis(500 + 1_000));
    assert_eq!(stream.hello.session, 3);
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_worker_keeps_its_stream_while_its_only_proxy_stalls() {
    use crate::proxy::{Link, Proxy};

    let (mut node, leader) = (Node::start().await, Node::start().await);
    *node.script.topology.lock() = led_by(1, &[&leader.address]);
    leader.script.topology.lock().nodes.clear(); // it is no member
    let proxy = Proxy::start(&node.address, Duration::ZERO).await.unwrap();
    let client = Client::connect(&[&proxy.address()]).await.unwrap();
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let stream = node.welcomed(3).await;
    heartbeats(&stream, 2).await;
    proxy.set(Link::Cut);
    tokio::time::sleep(Duration::from_millis(1_200)).await;
    proxy.set(Link::Up);
    heartbeats(&stream, 40).await; // more than the proxy has held back
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_worker_whose_streams_are_cut_at_once_opens_one_for_each_heartbeat() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let began = Instant::now();
    for _ in 0..4 {
        node.attached().await.send(To::Welcome(wire::Welcome {
            session: 3,
            beat_ms: 500,
            term_ms: 5_000,
            ..Default::default()
        }));
    }
    let stream = node.welcomed(3).await;
    assert!(
        began.elapsed() >= Duration::from_secs(1),
        "it waits after the last two"
    );
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

/// A forwarding node that was frozen delivers its heartbeats late, and the leader echoes them on the current stream.
#[tokio::test]
async fn the_echo_of_a_heartbeat_of_an_earlier_stream_does_not_count() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let late_echo = To::Beat(wire::Beat {
        number: 1,
        ..wire::Beat::default()
    });
    let mut silent_streams = Vec::new();
    for last in [To::Moved(wire::Moved::default()), late_echo] {
        let silent = node.attached().await;
        silent.stop_echoing();
        silent.send(To::Welcome(wire::Welcome {
            session: 3,
            beat_ms: 600_000,
            term_ms: 3_600_000,
            forwarded_by: Some(1),
            ..Default::default()
        }));
        let heartbeat = async {
            while silent.heartbeats.load(Ordering::Relaxed) == 0 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(PATIENCE, heartbeat).await.unwrap();
        silent.try_send(last);
        silent_streams.push(silent);
    }
    let stream = node.welcomed(3).await; // the worker still misses its echo
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

#[tokio::test]
async fn a_worker_finds_a_new_member_that_a_node_names_although_its_first_check_has_failed() {
    let (mut old, mut new) = (Node::start().await, Node::start().await);
    new.script.topology.lock().nodes.clear();
    let client = old.client().await;
    let running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let moved = To::Moved(wire::Moved {
        partition: 1,
        address: new.address.clone(),
    });
    old.attached().await.send(moved.clone());
    let mut refused = old.attached().await;
    for node in [&new, &old] {
        *node.script.topology.lock() = led_by(2, &[&old.address, &new.address]);
    }
    let stream = {
        let mut welcomed = std::pin::pin!(new.welcomed(3));
        loop {
            refused.send(moved.clone());
            tokio::select! {
                stream = &mut welcomed => break stream,
                next = old.attached() => refused = next,
            }
        }
    };
    tokio::join!(running.end(), answer_until_goodbye(stream));
}

/// Runs a worker whose leader should be at this address. Its node does not forward.
async fn run_worker_of(leader: &str) {
    let mut node = Node::start().await;
    *node.script.topology.lock() = led_by(2, &[&node.address, leader]);
    let client = node.client().await;
    let _running = RunningWorker::start(worker(&client, async |_, n| Ok(n)));
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        node.attached().await.send(To::Moved(wire::Moved {
            partition: 1,
            address: leader.to_owned(),
        }));
    }
}

/// Runs in a process of its own, which has no subscriber for events. Another test starts it.
#[tokio::test]
#[ignore = "started by another test"]
async fn a_worker_whose_nodes_are_down() {
    let node = Node::start().await;
    let client = node.client().await;
    node.die();
    let worker = worker(&client, async |_, n| Ok(n));
    let stopped = worker.run_until(tokio::time::sleep(PATIENCE)).await;
    assert!(stopped.is_err(), "no node has ever answered");
}

/// As the one before.
#[tokio::test]
#[ignore = "started by another test"]
async fn a_worker_whose_leader_is_out_of_reach() {
    let leader = Node::start().await;
    let out_of_reach = leader.address.clone();
    leader.die();
    run_worker_of(&out_of_reach).await;
}

/// As the one before. Some firewalls and load balancers accept connections to a port that they do not forward.
#[tokio::test]
#[ignore = "started by another test"]
async fn a_worker_whose_leader_accepts_connections_but_never_answers() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    run_worker_of(&silent.local_addr().unwrap().to_string()).await;
}

/// Starts one of the tests above, and returns the line that it prints about this problem.
fn notice_of(test: &str, problem: &str) -> String {
    let mut program = in_own_process(&format!("connections::{test}"))
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let log = BufReader::new(program.stderr.take().unwrap());
    let mut lines = log.lines().map(Result::unwrap);
    let notice = lines.find(|line| line.contains(problem));
    program.kill().unwrap();
    program.wait().unwrap();
    notice.expect("the worker says why it gets no work")
}

#[test]
fn a_worker_that_reaches_no_node_says_so_and_why() {
    let notice = notice_of("a_worker_whose_nodes_are_down", "no node");
    let expected = "holdfast: no node of the cluster can be reached; trying again: ";
    assert!(notice.starts_with(expected), "{notice}");
    assert!(notice.contains("Connection refused"), "{notice}");
}

#[test]
fn a_worker_that_cannot_reach_the_leader_names_its_address_and_the_setting() {
    for (test, cause) in [
        (
            "a_worker_whose_leader_is_out_of_reach",
            "Connection refused",
        ),
        (
            "a_worker_whose_leader_accepts_connections_but_never_answers",
            "timed out",
        ),
    ] {
        let notice = notice_of(test, "address of the leader");
        for part in [
            "holdfast: the address of the leader, 127.0.0.1:",
            "cannot be reached from here",
            cause,
            "the node there names",
            "advertise.api",
        ] {
            assert!(notice.contains(part), "{part} is not in: {notice}");
        }
    }
}

#[tokio::test]
async fn a_worker_ends_if_it_registers_a_name_that_no_node_accepts() {
    let mut node = Node::start().await;
    let client = node.client().await;
    let running = RunningWorker::start(Worker::new(&client, "my shop"));
    let stream = node.attached().await;
    stream.send(To::Refused(wire::Refused {
        code: "HF3002".to_owned(),
        message: "queue: a name may have no ' ': \"my shop\"".to_owned(),
    }));
    let ended = timeout(PATIENCE, running.task).await;
    let error = ended.expect("the worker ends").unwrap().unwrap_err();
    assert!(
        matches!(&error, ClientError::Refused { message, .. } if message.contains("my shop")),
        "{error}"
    );
}

/// Runs in a process of its own, which has no subscriber for events. The next test starts it.
#[tokio::test]
#[ignore = "started by another test"]
async fn a_worker_whose_node_speaks_only_older_protocols() {
    let mut node = Node::start().await;
    let running = RunningWorker::start(worker(&node.client().await, async |_, n| Ok(n)));
    let older = node.attached().await;
    let hello = &older.hello;
    older.send(To::Refused(wire::Refused {
        code: "HF5003".to_owned(),
        message: format!(
            "this node speaks protocols 1 to 8, the worker {} to {}",
            hello.protocol_min, hello.protocol_max
        ),
    }));
    let upgraded = node.welcomed(3).await;
    tokio::join!(running.end(), answer_until_goodbye(upgraded));
}

#[test]
fn a_worker_says_that_an_older_node_refuses_it_and_attaches_after_the_upgrade() {
    let test = "connections::a_worker_whose_node_speaks_only_older_protocols";
    let output = in_own_process(test).output().unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    let notice = "the node refused this worker: [HF5003] this node speaks protocols 1 to 8, the worker 9 to 9";
    assert!(output.status.success() && log.contains(notice), "{log}");
}
