//! Tests of schedules while the leader changes, and of the refusals of their service.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use holdfast_proto::v1::{self, schedules_client::SchedulesClient};
use tonic::{Code, Status, transport::Channel};

use crate::{
    codes,
    harness::{Cluster, PATIENCE, get, start},
};

fn schedules(cluster: &Cluster) -> SchedulesClient<Channel> {
    SchedulesClient::new(cluster.channel(cluster.any()))
}

fn every_second() -> v1::CreateScheduleRequest {
    v1::CreateScheduleRequest {
        name: "tick".into(),
        start: Some(start("")),
        every_ms: 1_000,
        overlap: v1::Overlap::Allow.into(),
        ..v1::CreateScheduleRequest::default()
    }
}

/// Creates a schedule. Repeats that until the leader knows that all nodes support schedules.
async fn create(
    cluster: &Cluster,
    request: v1::CreateScheduleRequest,
) -> Result<v1::ScheduleInfo, Status> {
    let began = Instant::now();
    loop {
        match schedules(cluster).create(request.clone()).await {
            Ok(reply) => return Ok(reply.into_inner().schedule.unwrap()),
            Err(status) if status.code() != Code::Unavailable => return Err(status),
            Err(status) => assert!(began.elapsed() < PATIENCE, "{status:?}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until a run exists, also while the leader changes.
async fn wait_for_run(cluster: &Cluster, run: &str) -> v1::RunSummary {
    let began = Instant::now();
    loop {
        let reply = cluster.runs(cluster.any()).get(get(run)).await;
        match reply {
            Ok(reply) => return reply.into_inner().run.unwrap().summary.unwrap(),
            Err(status) => assert!(began.elapsed() < PATIENCE, "{run}: {status:?}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_time_of_a_schedule_starts_one_run_although_its_leader_is_killed() {
    let mut cluster = Cluster::formed(1).await;
    drop(cluster.worker(1).await); // From now on the cluster knows the workflow.
    let next = create(&cluster, every_second()).await.unwrap().next;
    let runs = next.iter().map(|time| format!("tick/{}", time.local));
    let runs: Vec<String> = runs.take(6).collect();

    wait_for_run(&cluster, &runs[1]).await;
    let leader = cluster.leader(1).await;
    cluster.nodes[leader].kill();
    for run in &runs {
        assert_eq!(wait_for_run(&cluster, run).await.generation, 1, "{run}");
    }
    cluster.leader(1).await;
    let recent = recent_times(&cluster).await;
    let started = |past: &v1::PastTime| past.outcome() == v1::TimeOutcome::Started;
    assert!(recent.iter().all(started), "{recent:?}");
    let times: BTreeSet<&str> = recent.iter().map(|past| past.run_id.as_str()).collect();
    assert_eq!(times.len(), recent.len(), "a time has started two runs");
    a_schedule_that_is_created_again_starts_no_run_beside_an_open_one(&cluster).await;
}

async fn recent_times(cluster: &Cluster) -> Vec<v1::PastTime> {
    let request = v1::GetScheduleRequest {
        name: "tick".into(),
    };
    let schedule = schedules(cluster).get(request).await.unwrap();
    schedule.into_inner().schedule.unwrap().recent
}

/// No worker executes the runs of the earlier schedule, so they are open.
async fn a_schedule_that_is_created_again_starts_no_run_beside_an_open_one(cluster: &Cluster) {
    let delete = v1::DeleteScheduleRequest {
        name: "tick".into(),
        ..v1::DeleteScheduleRequest::default()
    };
    schedules(cluster).delete(delete).await.unwrap();
    let again = v1::CreateScheduleRequest {
        overlap: v1::Overlap::Skip.into(),
        ..every_second()
    };
    create(cluster, again).await.unwrap();
    let began = Instant::now();
    let mut recent = recent_times(cluster).await;
    while recent.is_empty() {
        assert!(began.elapsed() < PATIENCE, "no time has passed");
        tokio::time::sleep(Duration::from_millis(20)).await;
        recent = recent_times(cluster).await;
    }
    let overlapped = |past: &v1::PastTime| past.outcome() == v1::TimeOutcome::Overlapped;
    assert!(recent.iter().all(overlapped), "{recent:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_that_could_never_start_a_run_is_refused_with_what_to_do() {
    let cluster = Cluster::one_node().await;
    let refusal = async |change: fn(&mut v1::CreateScheduleRequest)| {
        let mut request = every_second();
        change(&mut request);
        let refused = create(&cluster, request).await.unwrap_err();
        (codes(&refused), refused.message().to_owned())
    };
    let (code, message) = refusal(|_| {}).await;
    assert_eq!(code, (Code::NotFound, "HF3003".to_owned()), "{message}");
    drop(cluster.worker(1).await);
    let (code, message) = refusal(|request| {
        request.every_ms = 0;
        request.cron = "0 9 31 4 *".into();
    })
    .await;
    assert_eq!(code, (Code::InvalidArgument, "HF3002".to_owned()));
    assert!(message.starts_with("cron: no date ever"), "{message}");
    for _ in 0..2 {
        create(&cluster, every_second()).await.unwrap(); // a repeat has no effect
    }
    let (code, message) = refusal(|request| request.jitter_ms = 5).await;
    assert_eq!(code, (Code::AlreadyExists, "HF2100".to_owned()));
    assert!(message.contains("schedule tick"), "{message}");
}
