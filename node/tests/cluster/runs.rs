//! Tests of runs from their start to their end, and until they are deleted.

use holdfast_node::settings::Overrides;
use holdfast_proto::v1;
use holdfast_scheduler::ids::RunId;
use tonic::Code;

use crate::{
    codes,
    harness::{Cluster, advance, approve, get, intent, start},
    status_of,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_run_goes_from_start_to_finish() {
    let cluster = Cluster::one_node().await;
    let mut worker = cluster.worker(1).await;
    let started = cluster.start("order-1").await;
    assert!(started.created && started.position.unwrap().index > 0);
    let drive = worker.drive().await;
    assert_eq!(drive.run, "order-1");
    assert_eq!(drive.input.as_ref(), b"1001");
    worker.finish(&drive).await;
    let run = cluster.result("order-1").await;
    assert_eq!(status_of(&run), v1::RunStatus::Completed);
    assert_eq!(run.output.as_ref(), b"\"ok\"");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_that_waits_returns_the_result_on_every_node_and_also_when_it_is_repeated() {
    let cluster = Cluster::formed(1).await;
    let mut worker = cluster.worker(1).await;
    for node in 0..3 {
        let request = v1::StartRequest {
            wait_ms: 15_000,
            ..start(&format!("order-{node}"))
        };
        let mut client = cluster.runs(node);
        let mut other_client = cluster.runs((node + 1) % 3);
        let first = tokio::spawn({
            let request = request.clone();
            async move { client.start(request).await }
        });
        let drive = worker.drive().await;
        // The repeated start attaches to the open run. The end of the run wakes both callers.
        let repeated = tokio::spawn(async move { other_client.start(request).await });
        worker.finish(&drive).await;
        for (reply, created) in [(first, true), (repeated, false)] {
            let reply = reply.await.unwrap().unwrap().into_inner();
            assert_eq!(reply.created, created);
            let run = reply.run.unwrap();
            assert_eq!(status_of(&run), v1::RunStatus::Completed);
            assert_eq!(run.output.as_ref(), b"\"ok\"");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_that_waits_at_a_follower_does_not_return_the_failure_of_an_earlier_run() {
    let cluster = Cluster::formed(1).await;
    let mut worker = cluster.worker(1).await;
    let leader = cluster.leader(1).await;
    let (mut at_leader, at_follower) = (cluster.runs(leader), cluster.runs((leader + 1) % 3));
    // It depends on chance whether the follower has the new run when the leader answers.
    for nth in 0..50 {
        worker.beat().await;
        let wrong = start(&format!("order-{nth}"));
        at_leader.start(wrong.clone()).await.unwrap();
        let drive = worker.drive().await;
        let failure = v1::Failure {
            code: "WRONG_INPUT".into(),
            message: String::new(),
        };
        let fails = intent(0, "end", v1::intent::Kind::Fail(failure));
        worker
            .advance(advance(&drive, 1, vec![], vec![fails]))
            .await;

        // A run that failed at once leaves its ID to the corrected input.
        let corrected = v1::StartRequest {
            input: b"1002".as_slice().into(),
            wait_ms: 15_000,
            ..wrong
        };
        let mut at_follower = at_follower.clone();
        let waiting = tokio::spawn(async move { at_follower.start(corrected).await });
        let drive = worker.drive().await;
        worker.finish(&drive).await;
        let reply = waiting.await.unwrap().unwrap().into_inner();
        let status = status_of(&reply.run.unwrap());
        assert_eq!(status, v1::RunStatus::Completed, "{}", drive.run);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_that_waits_returns_in_time_if_the_run_does_not_end() {
    let cluster = Cluster::one_node().await;
    let _worker = cluster.worker(1).await;
    let request = v1::StartRequest {
        wait_ms: 50,
        ..start("order-1")
    };
    let reply = cluster.runs(cluster.any()).start(request).await.unwrap();
    let reply = reply.into_inner();
    assert!(reply.created && reply.run.is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_is_deleted_after_its_retention_on_every_node_and_its_id_later() {
    let short_retention = |overrides: Overrides| {
        overrides
            .set("retention.completed", "1s")
            .set("retention.failed", "1s")
            .set("retention.ids", "6s")
    };
    let cluster = Cluster::formed_with(1, short_retention).await;
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    worker.finish(&drive).await;
    for node in 0..3 {
        let deleted = cluster.wait_until_refused(node, "order-1", "HF2005").await;
        assert_eq!(deleted.code(), Code::NotFound);
        assert!(deleted.message().contains("completed"), "{deleted}");
    }
    let mut runs = cluster.runs(cluster.any());
    let listed = runs.list(v1::ListRequest::default()).await.unwrap();
    assert!(listed.into_inner().runs.is_empty());
    let attached = cluster.start("order-1").await;
    assert!(!attached.created, "the id is still remembered");
    cluster.wait_until_refused(0, "order-1", "HF3003").await;
    assert!(cluster.start("order-1").await.created);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_of_three_partitions_runs_its_own_runs() {
    let cluster = Cluster::formed(3).await;
    let mut workers = Vec::new();
    for partition in 1..=3 {
        workers.push(cluster.worker(partition).await);
    }
    let mut runs_by_partition = [0; 3];
    for nth in 0..12 {
        let id = format!("order-{nth}");
        let partition = RunId::new(&id).unwrap().partition(3).0;
        for worker in &mut workers {
            worker.beat().await; // On a slow machine, all rounds together take longer than a lease.
        }
        let started = cluster.start(&id).await;
        assert_eq!(started.position.unwrap().group, partition);
        let index = usize::try_from(partition - 1).unwrap();
        let drive = workers[index].drive().await;
        assert_eq!(drive.run, id);
        workers[index].finish(&drive).await;
        let run = cluster.result(&id).await;
        assert_eq!(status_of(&run), v1::RunStatus::Completed);
        runs_by_partition[index] += 1;
    }
    assert!(
        runs_by_partition.iter().all(|count| *count > 0),
        "{runs_by_partition:?}"
    );
    assert_eq!(count_listed_runs(&cluster).await, 12);
}

/// Lists all runs in pages of five, and counts them.
async fn count_listed_runs(cluster: &Cluster) -> usize {
    let mut runs = cluster.runs(cluster.any());
    let (mut count, mut page_token) = (0, String::new());
    loop {
        let request = v1::ListRequest {
            page_size: 5,
            page_token,
            ..v1::ListRequest::default()
        };
        let page = runs.list(request).await.unwrap().into_inner();
        count += page.runs.len();
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return count;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_forwards_changes_to_the_leader_and_reads_its_own_rows() {
    let cluster = Cluster::formed(1).await;
    let _worker = cluster.worker(1).await;
    let mut follower = cluster.runs(cluster.follower().await);
    let started = follower.start(start("order-1")).await.unwrap().into_inner();
    assert!(started.created);
    let request = v1::GetRequest {
        at_least: started.position,
        ..get("order-1")
    };
    let reply = follower.get(request).await.unwrap().into_inner();
    assert!(reply.position.unwrap().index >= started.position.unwrap().index);
    follower.signal(approve("order-1")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_start_attaches_and_another_input_is_a_conflict() {
    let cluster = Cluster::one_node().await;
    let _worker = cluster.worker(1).await;
    let first = cluster.start("order-1").await;
    let repeated = cluster.start("order-1").await;
    assert!(first.created && !repeated.created);
    assert_eq!(first.generation, repeated.generation);
    let other_input = v1::StartRequest {
        input: b"2".as_slice().into(),
        ..start("order-1")
    };
    let mut runs = cluster.runs(cluster.any());
    let conflict = runs.start(other_input).await.unwrap_err();
    assert_eq!(codes(&conflict), (Code::AlreadyExists, "HF2001".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_request_is_refused_before_it_is_proposed_with_the_reason() {
    let cluster = Cluster::one_node().await;
    let unregistered = cluster.refused_start(start("order-1")).await;
    assert_eq!(codes(&unregistered), (Code::NotFound, "HF3003".to_owned()));
    let _worker = cluster.worker(1).await;
    let misspelled = v1::StartRequest {
        workflow: "ordre".into(),
        ..start("order-1")
    };
    let unknown = cluster.refused_start(misspelled).await;
    assert!(
        unknown.message().contains("order"),
        "the registered workflows are not named: {unknown}"
    );
    let large_input = v1::StartRequest {
        input: vec![b'1'; 33 * 1024 * 1024].into(),
        ..start("order-1")
    };
    let too_large = cluster.refused_start(large_input).await;
    assert_eq!(
        codes(&too_large),
        (Code::InvalidArgument, "HF3001".to_owned())
    );
    let invalid = (Code::InvalidArgument, "HF3002".to_owned());
    for id in ["", "a~b", "a\tb", "x".repeat(500).as_str()] {
        let refusal = cluster.refused_start(start(id)).await;
        assert_eq!(codes(&refusal), invalid, "{id}");
    }
    let unknown_enum = v1::StartRequest {
        if_ended: 99,
        ..start("order-1")
    };
    let refusal = cluster.refused_start(unknown_enum).await;
    assert_eq!(refusal.code(), Code::InvalidArgument);
    let waits_for_new_generation = v1::StartRequest {
        if_ended: v1::IfEnded::NewGeneration.into(),
        wait_ms: 1_000,
        ..start("order-1")
    };
    let refusal = cluster.refused_start(waits_for_new_generation).await;
    assert_eq!(codes(&refusal), invalid);
    let mut runs = cluster.runs(cluster.any());
    let absent = runs.get(get("order-404")).await.unwrap_err();
    assert_eq!(absent.code(), Code::NotFound);
}
