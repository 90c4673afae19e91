//! Tests of requests to runs: what their callers get, also if the leader dies.

use std::collections::BTreeSet;

use futures::future::join_all;
use holdfast_proto::v1::{
    self, RequestState as State, RunStatus, intent::Kind, requests_client::RequestsClient,
};
use serde_json::Value;
use tokio::task::JoinHandle;
use tonic::{Code, Status, transport::Channel};

use crate::{
    change, codes,
    harness::{
        Cluster, PATIENCE, Worker,
        cart::{Carts, new_cart, request, request_with_start},
        function::{Function, hello_for, receive, reply},
        http_get, start,
    },
    http_client, long_leases,
};

/// Calls one node.
#[derive(Clone)]
struct Caller(RequestsClient<Channel>);

impl Caller {
    fn at(cluster: &Cluster, node: usize) -> Self {
        Self(RequestsClient::new(cluster.channel(node)))
    }

    /// The call would wait for longer than the test, so an outcome that wakes no caller is noticed.
    async fn try_send(&self, request: v1::SendRequest) -> Result<v1::RequestStatus, Status> {
        let mut client = self.0.clone();
        let sent = tokio::time::timeout(PATIENCE, client.send(request)).await;
        sent.unwrap().map(tonic::Response::into_inner)
    }

    async fn send(&self, request: v1::SendRequest) -> v1::RequestStatus {
        self.try_send(request).await.unwrap()
    }

    /// Returns as soon as the request has arrived, with the call that waits for its outcome.
    async fn waiting(&self, request: v1::SendRequest) -> JoinHandle<v1::RequestStatus> {
        let (caller, run, id) = (
            self.clone(),
            request.run_id.clone(),
            request.request_id.clone(),
        );
        let call = tokio::spawn(async move { caller.send(request).await });
        let arrived = async { while self.read(&run, &id, 0).await.is_err() {} };
        tokio::time::timeout(PATIENCE, arrived).await.unwrap();
        call
    }

    async fn read(&self, run: &str, id: &str, wait_ms: u64) -> Result<v1::RequestStatus, Status> {
        let request = v1::GetReplyRequest {
            run_id: run.into(),
            request_id: id.into(),
            wait_ms,
        };
        let mut client = self.0.clone();
        let read = tokio::time::timeout(PATIENCE, client.get_reply(request)).await;
        read.unwrap().map(tonic::Response::into_inner)
    }

    async fn withdraw(&self, run: &str, id: &str) -> State {
        let request = v1::WithdrawRequest {
            run_id: run.into(),
            request_id: id.into(),
            try_number: 0,
        };
        self.0
            .clone()
            .withdraw(request)
            .await
            .unwrap()
            .get_ref()
            .state()
    }
}

fn without_waiting(request: v1::SendRequest) -> v1::SendRequest {
    v1::SendRequest {
        wait_ms: 0,
        ..request
    }
}

/// The generation that has replied, and its reply.
#[track_caller]
fn replied(request: &v1::RequestStatus) -> (u32, u32) {
    assert_eq!(request.state(), State::Replied, "{request:?}");
    (
        request.generation,
        serde_json::from_slice(&request.reply).unwrap(),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn each_outcome_of_a_request_reaches_its_caller_at_the_leader_and_at_a_follower() {
    let cluster = Cluster::formed_with(1, long_leases).await;
    let _carts = Carts::serve(&cluster).await;
    for node in [cluster.leader(1).await, cluster.follower().await] {
        let (caller, run) = (Caller::at(&cluster, node), |name| format!("{name}-{node}"));
        a_repeat_gets_the_first_outcome_even_in_a_later_generation(&caller, &run("repeat")).await;
        a_request_that_waits_is_explained_and_can_be_withdrawn(&cluster, &caller, &run("wait"))
            .await;
        the_end_of_a_run_ends_the_wait_of_its_callers(&cluster, &caller, &run("end")).await;
        a_start_takes_its_request_to_the_next_generation(&cluster, &caller, &run("next")).await;
        a_request_that_cannot_be_stored_is_refused(&caller, &run("refused")).await;
        concurrent_callers_each_get_their_own_reply(&caller, &run("busy")).await;
    }
    a_request_that_was_received_before_a_fold_is_unanswered(&cluster).await;
    a_run_with_too_many_open_requests_refuses_the_next_one(&cluster).await;
    a_run_that_a_request_starts_is_counted_and_is_in_the_trace_of_its_caller(&cluster).await;
    #[cfg(feature = "chaos")]
    a_caller_is_woken_although_effects_were_dropped(&cluster).await;
}

async fn a_repeat_gets_the_first_outcome_even_in_a_later_generation(caller: &Caller, run: &str) {
    let refused = caller
        .send(request_with_start(run, "checkout", "early"))
        .await;
    assert_eq!(refused.state(), State::Refused);
    assert_eq!(refused.refusal.unwrap().code, "EMPTY");
    let (tea, pay) = (
        request_with_start(run, "add", "tea"),
        request(run, "checkout", "pay"),
    );
    for _ in 0..2 {
        assert_eq!(replied(&caller.send(tea.clone()).await), (1, 1));
        assert_eq!(replied(&caller.send(pay.clone()).await), (1, 1));
    }
    let milk = request_with_start(run, "add", "milk");
    assert_eq!(replied(&caller.send(milk).await), (2, 1));
    assert_eq!(replied(&caller.send(tea.clone()).await), (1, 1));
    assert_eq!(replied(&caller.read(run, "tea", 0).await.unwrap()), (1, 1));
    assert_eq!(caller.withdraw(run, "tea").await, State::Replied);
    let with_other_input = v1::SendRequest {
        input: "7".into(),
        ..tea
    };
    for reused in [with_other_input, request(run, "checkout", "tea")] {
        assert_eq!(
            codes(&caller.try_send(reused).await.unwrap_err()).1,
            "HF2007"
        );
    }
}

async fn a_request_that_waits_is_explained_and_can_be_withdrawn(
    cluster: &Cluster,
    caller: &Caller,
    run: &str,
) {
    caller.send(request_with_start(run, "add", "tea")).await;
    cluster.runs(0).pause(change(run)).await.unwrap();
    let milk = v1::SendRequest {
        wait_ms: 20,
        ..request(run, "add", "milk")
    };
    let pending = caller.send(milk).await;
    assert_eq!(
        pending.state(),
        State::Received,
        "the open receive takes it"
    );
    assert!(pending.explanation.contains("paused"), "{pending:?}");
    let waiting = caller.waiting(request(run, "add", "rum")).await;
    assert_eq!(caller.withdraw(run, "rum").await, State::Withdrawn);
    assert_eq!(waiting.await.unwrap().state(), State::Withdrawn);
    assert_eq!(caller.withdraw(run, "late").await, State::Withdrawn);

    let mut runs = cluster.runs(0);
    let (milk, resumed) = tokio::join!(caller.read(run, "milk", 30_000), runs.resume(change(run)));
    resumed.unwrap();
    assert_eq!(replied(&milk.unwrap()), (1, 2));
    for id in ["rum", "late"] {
        assert_eq!(
            caller.send(request(run, "add", id)).await.state(),
            State::Withdrawn
        );
    }
    assert_eq!(
        replied(&caller.send(request(run, "add", "salt")).await),
        (1, 3)
    );
}

async fn the_end_of_a_run_ends_the_wait_of_its_callers(
    cluster: &Cluster,
    caller: &Caller,
    run: &str,
) {
    let outcome = |request: v1::RequestStatus| (request.state(), request.run_status());
    // A request that has started its run does not start another one.
    let first = caller
        .waiting(request_with_start(run, "misspelt", "first"))
        .await;
    let left = caller.send(request(run, "leave", "bye")).await;
    assert_eq!(outcome(left), (State::Unanswered, RunStatus::Completed));
    assert_eq!(
        outcome(first.await.unwrap()),
        (State::NotReceived, RunStatus::Completed)
    );
    let late = caller.send(request(run, "add", "late")).await;
    assert_eq!(outcome(late), (State::NotReceived, RunStatus::Completed));

    cluster.runs(0).start(new_cart(run)).await.unwrap();
    let queued = caller.waiting(request(run, "misspelt", "second")).await;
    cluster.runs(0).terminate(change(run)).await.unwrap();
    assert_eq!(
        outcome(queued.await.unwrap()),
        (State::NotReceived, RunStatus::Terminated)
    );
}

async fn a_start_takes_its_request_to_the_next_generation(
    cluster: &Cluster,
    caller: &Caller,
    run: &str,
) {
    caller.send(request_with_start(run, "add", "tea")).await;
    cluster.runs(0).pause(change(run)).await.unwrap();
    let received = caller
        .waiting(request_with_start(run, "add", "bread"))
        .await;
    let milk = caller.waiting(request_with_start(run, "add", "milk")).await;
    let mut only_once = request_with_start(run, "add", "salt");
    only_once.start.as_mut().unwrap().if_ended = v1::IfEnded::ReturnResult.into();
    caller.send(without_waiting(only_once.clone())).await;
    cluster.runs(0).terminate(change(run)).await.unwrap();
    assert_eq!(received.await.unwrap().state(), State::Unanswered);
    assert_eq!(replied(&milk.await.unwrap()), (2, 1));
    // The run is open again, so even a start that would begin no generation has one to send to.
    assert_eq!(replied(&caller.send(only_once.clone()).await), (2, 2));

    caller.send(request(run, "checkout", "pay")).await;
    only_once.request_id = "rum".into();
    assert_eq!(caller.send(only_once).await.state(), State::NotReceived);
}

async fn a_request_that_cannot_be_stored_is_refused(caller: &Caller, run: &str) {
    let unknown = caller.try_send(request(run, "add", "tea")).await;
    assert_eq!(unknown.unwrap_err().code(), Code::NotFound);
    let mut wrong_start = request_with_start(run, "add", "tea");
    wrong_start.start.as_mut().unwrap().input = "7".into();
    let refused = caller.try_send(wrong_start).await.unwrap_err();
    assert!(refused.message().starts_with("start.input: "), "{refused}");
    let too_large = v1::SendRequest {
        input: format!("{:?}", "x".repeat(256 << 10)).into(),
        ..request_with_start(run, "add", "tea")
    };
    assert_eq!(
        codes(&caller.try_send(too_large).await.unwrap_err()).1,
        "HF3001"
    );
    assert_eq!(
        caller.read(run, "tea", 0).await.unwrap_err().code(),
        Code::NotFound
    );
}

async fn concurrent_callers_each_get_their_own_reply(caller: &Caller, run: &str) {
    let calls =
        (0..24).map(|nth| caller.send(request_with_start(run, "add", &format!("item-{nth}"))));
    let replies: BTreeSet<_> = join_all(calls).await.iter().map(replied).collect();
    assert_eq!(replies, (1..=24).map(|count| (1, count)).collect());
}

async fn a_run_with_too_many_open_requests_refuses_the_next_one(cluster: &Cluster) {
    let caller = Caller::at(cluster, cluster.leader(1).await);
    let large = |nth: u32| v1::SendRequest {
        input: vec![0xff; 256 << 10].into(),
        ..without_waiting(request_with_start("full", "misspelt", &nth.to_string()))
    };
    join_all((0..16).map(|nth| caller.send(large(nth)))).await;
    let refused = caller.try_send(large(16)).await.unwrap_err();
    assert_eq!(
        codes(&refused),
        (Code::ResourceExhausted, "HF2003".to_owned())
    );
    assert!(tonic_types::StatusExt::get_details_retry_info(&refused).is_some());
}

async fn a_run_that_a_request_starts_is_counted_and_is_in_the_trace_of_its_caller(
    cluster: &Cluster,
) {
    const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
    let mut worker = cluster.worker_with(hello_for("traced")).await;
    let mut first = without_waiting(request_with_start("traced-1", "add", "tea"));
    first.start.as_mut().unwrap().workflow = "traced".into();
    let follower = cluster.follower().await;
    for _ in 0..2 {
        let mut call = tonic::Request::new(first.clone());
        let span = format!("00-{TRACE}-00f067aa0ba902b7-01");
        call.metadata_mut()
            .insert("traceparent", span.parse().unwrap());
        Caller::at(cluster, follower).0.send(call).await.unwrap();
    }
    assert!(worker.drive().await.traceparent.contains(TRACE));
    let metrics = http_get(cluster.nodes[follower].node().admin(), "/metrics").await;
    for line in [
        "holdfast_runs_started_total{workflow=\"traced\"} 1\n",
        "holdfast_run_requests_total{outcome=\"pending\"}",
    ] {
        assert!(metrics.contains(line), "{line}");
    }
}

#[cfg(feature = "chaos")]
async fn a_caller_is_woken_although_effects_were_dropped(cluster: &Cluster) {
    let caller = Caller::at(cluster, cluster.leader(1).await);
    let waiting = caller.waiting(request("traced-1", "add", "rum")).await;
    holdfast_raft::failpoints::arm("apply::before-effects=error").unwrap();
    caller.withdraw("traced-1", "rum").await;
    let outcome = waiting.await;
    holdfast_raft::failpoints::arm("").unwrap();
    assert_eq!(outcome.unwrap().state(), State::Withdrawn);
}

/// Starts the run `order-1`, whose function then waits for the request `add`.
async fn begin_order(cluster: &Cluster, worker: &mut Worker) -> Function {
    cluster.runs(0).start(start("order-1")).await.unwrap();
    let mut function = Function::new(worker.drive().await);
    function.does(worker, vec![receive(&["add"])]).await;
    function
}

async fn a_request_that_was_received_before_a_fold_is_unanswered(cluster: &Cluster) {
    let mut worker = cluster.worker_with(hello_for("order")).await;
    let mut function = begin_order(cluster, &mut worker).await;
    let caller = Caller::at(cluster, 0);
    let waiting = caller.waiting(request("order-1", "add", "tea")).await;
    function.drive = worker.drive().await;
    assert_eq!(caller.withdraw("order-1", "tea").await, State::Received);
    function
        .does(&mut worker, vec![Kind::Fold("1".into())])
        .await;
    let folded = waiting.await.unwrap();
    assert_eq!(
        (folded.state(), folded.run_status()),
        (State::Unanswered, RunStatus::Unspecified)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_gets_its_reply_although_the_leader_dies_after_the_function_has_received_the_request()
 {
    let mut cluster = Cluster::formed_with(1, long_leases).await;
    let hello = hello_for("order");
    let mut worker = cluster.worker_with(hello.clone()).await;
    let mut function = begin_order(&cluster, &mut worker).await;
    let (leader, follower) = (cluster.leader(1).await, cluster.follower().await);
    let address = cluster.nodes[follower].node().api();
    // It has no key, so it could not repeat the call itself.
    let over_http =
        http_client().post(format!("http://{address}/api/v1/runs/order-1/requests/add"));
    let over_http = tokio::spawn(over_http.header("prefer", "wait=30").send());
    function.drive = worker.drive().await;
    let mut outcomes = function.drive.rows.iter().flat_map(|row| &row.outcomes);
    let Some(v1::outcome::Kind::Request(received)) = outcomes.next().unwrap().kind.clone() else {
        panic!("{:?}", function.drive);
    };
    let caller = Caller::at(&cluster, follower);
    let (tea, repeating) = (request("order-1", "add", "tea"), caller.clone());
    caller.send(without_waiting(tea.clone())).await;
    let over_grpc = tokio::spawn(async move {
        loop {
            match repeating.try_send(tea.clone()).await {
                Ok(request) => return request,
                Err(lost) => assert_eq!(lost.code(), Code::Unavailable, "{lost:?}"),
            }
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    });

    cluster.nodes[leader].kill();
    let held = v1::HeldRun {
        run: function.drive.run.clone(),
        fence: function.drive.fence,
        delivery: function.drive.delivery,
    };
    let again = v1::Hello {
        session: worker.welcome.session,
        runs: vec![held],
        ..hello
    };
    let mut worker = cluster.worker_with(again).await;
    let replies = vec![
        reply(&received.request_id, 1),
        reply("tea", 2),
        receive(&["add"]),
    ];
    let advanced = function.does(&mut worker, replies).await;
    assert_eq!(
        advanced.outcome(),
        v1::AdvanceOutcome::Suspended,
        "no repeat was queued"
    );
    assert_eq!(replied(&over_grpc.await.unwrap()), (1, 2));
    let over_http: Value = over_http.await.unwrap().unwrap().json().await.unwrap();
    assert_eq!(over_http["reply"], 1, "{over_http}");

    // The last node can learn nothing any more, so it lets its caller go.
    let leader = cluster.leader(1).await;
    let caller = Caller::at(&cluster, leader);
    let waiting = caller.waiting(request("order-1", "misspelt", "rum")).await;
    let follower = cluster.follower().await;
    cluster.nodes[follower].kill();
    assert_eq!(waiting.await.unwrap().state(), State::Queued);
}
