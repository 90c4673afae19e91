//! Tests of a cluster with three partitions: lists, schedules, serial keys, limits and leaders.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use holdfast_proto::v1::{self, limits_client::LimitsClient, schedules_client::SchedulesClient};
use tonic::{Code, Response, Status};

use crate::{
    harness::{Cluster, PATIENCE, Worker, advance, get, hello, intent, start},
    http_client, long_leases,
    overlaps::event,
};

/// A cluster whose leaders stay where they are, with a worker for each partition.
async fn three_partitions() -> (Cluster, Vec<Worker>) {
    let cluster = Cluster::formed_with(3, |overrides| overrides.set("lease.term", "2m")).await;
    spread_after(&cluster, "never").await;
    let mut workers = Vec::new();
    for partition in 1..=3 {
        workers.push(cluster.worker(partition).await);
    }
    (cluster, workers)
}

/// Repeats a call until the leaders know that all nodes support it.
async fn patiently<T>(call: impl AsyncFn() -> Result<Response<T>, Status>) -> Result<T, Status> {
    let began = Instant::now();
    loop {
        match call().await {
            Err(status) if status.code() == Code::Unavailable && began.elapsed() < PATIENCE => {}
            reply => return reply.map(Response::into_inner),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn spread_after(cluster: &Cluster, value: &str) {
    let request = v1::SetSettingRequest {
        name: "leaders.spread_after".into(),
        value: value.into(),
        request_id: value.into(),
    };
    let set = async || cluster.admin(0).set(request.clone()).await;
    patiently(set).await.unwrap();
}

async fn partition_of(cluster: &Cluster, run: &str) -> u32 {
    let reply = cluster.runs(0).get(get(run)).await.unwrap();
    reply.into_inner().position.unwrap().group
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_of_all_partitions_are_listed_newest_first_page_by_page() {
    let (cluster, _workers) = three_partitions().await;
    let mut partitions = BTreeSet::new();
    for number in 0..20 {
        let run = format!("order-{number}");
        cluster.start(&run).await;
        partitions.insert(partition_of(&cluster, &run).await);
    }
    assert_eq!(partitions.len(), 3);
    let mut request = v1::ListRequest {
        page_size: 6,
        ..v1::ListRequest::default()
    };
    let (mut listed, mut sizes) = (Vec::new(), Vec::new());
    while sizes.is_empty() || !request.page_token.is_empty() {
        let page = cluster.runs(1).list(request.clone()).await.unwrap();
        let page = page.into_inner();
        sizes.push(page.runs.len());
        listed.extend(page.runs);
        request.page_token = page.next_page_token;
    }
    assert_eq!(sizes, [6, 6, 6, 2]);
    let ids: BTreeSet<_> = listed.iter().map(|run| &run.run_id).collect();
    assert_eq!(ids.len(), 20);
    let started = listed.iter().rev().map(|run| run.started_unix_ms);
    assert!(started.is_sorted(), "{listed:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_runs_that_have_ended_in_all_partitions_are_counted_by_status_even_if_deleted() {
    let (cluster, mut workers) = three_partitions().await;
    for number in 0..8 {
        let run = format!("order-{number}");
        cluster.start(&run).await;
        let worker = &mut workers[partition_of(&cluster, &run).await as usize - 1];
        let drive = worker.drive().await;
        if number < 6 {
            worker.finish(&drive).await;
        }
    }
    let change = |run: &str| v1::ChangeRequest {
        run_id: run.into(),
        reason: "a test".into(),
        request_id: run.into(),
        as_new: false,
        same_as: 0,
    };
    cluster.runs(0).terminate(change("order-7")).await.unwrap();
    cluster.runs(0).delete(change("order-0")).await.unwrap();
    let api = cluster.nodes[1].node().api();
    for (last, interval) in [("hour", 60), ("day", 1_800)] {
        let response = http_client()
            .get(format!("http://{api}/api/v1/run-history?last={last}"))
            .send()
            .await;
        let history: serde_json::Value = response.unwrap().json().await.unwrap();
        assert_eq!(history["interval_seconds"], interval, "{history}");
        let sum = |status: &str| -> u64 {
            let counts = history["counts"].as_array().unwrap().iter();
            counts.map(|count| count[status].as_u64().unwrap()).sum()
        };
        assert_eq!(["completed", "terminated", "failed"].map(sum), [6, 1, 0]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn schedules_start_their_runs_in_their_own_partitions_and_are_listed_together() {
    let (cluster, _workers) = three_partitions().await;
    let schedules = || SchedulesClient::new(cluster.channel(0));
    let names: Vec<String> = (1..=6).map(|number| format!("tick-{number}")).collect();
    let mut runs = Vec::new();
    for name in &names {
        let request = v1::CreateScheduleRequest {
            name: name.clone(),
            start: Some(start("")),
            every_ms: 1_000,
            overlap: v1::Overlap::Allow.into(),
            ..v1::CreateScheduleRequest::default()
        };
        let created = patiently(async || schedules().create(request.clone()).await);
        let next = created.await.unwrap().schedule.unwrap().next;
        runs.push(format!("{name}~/{}", next[0].local));
    }
    let mut partitions = BTreeSet::new();
    for run in &runs {
        cluster.wait_for_status(run, v1::RunStatus::Running).await;
        partitions.insert(partition_of(&cluster, run).await);
    }
    assert!(partitions.len() > 1, "{partitions:?}");
    let listed = schedules()
        .list(v1::ListSchedulesRequest::default())
        .await
        .unwrap();
    let listed = listed.into_inner().schedules.into_iter();
    assert_eq!(listed.map(|one| one.name).collect::<Vec<_>>(), names);
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_whose_ids_begin_with_their_serial_key_wait_for_each_other() {
    let (cluster, mut workers) = three_partitions().await;
    let start_with_key = async |run: &str| {
        let request = v1::StartRequest {
            serial_key: Some("customer-7".into()),
            ..start(run)
        };
        patiently(async || cluster.runs(0).start(request.clone()).await).await
    };
    let refused = start_with_key("order-1").await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    assert!(
        refused.message().contains("customer-7~order-1"),
        "{refused}"
    );

    for child in ["customer-8~order-1", "customer-7~order-1~mail"] {
        let refused = start_with_key(child).await.unwrap_err();
        assert!(refused.message().contains("reserved"), "{refused}");
    }

    let runs = [1, 2, 3, 4].map(|number| format!("customer-7~order-{number}"));
    for (nth, run) in runs.iter().enumerate() {
        let status = start_with_key(run).await.unwrap().status();
        assert_eq!(status == v1::RunStatus::Waiting, nth > 0, "{run}");
    }
    let partition = partition_of(&cluster, &runs[0]).await;
    let worker = &mut workers[partition as usize - 1];
    for run in &runs {
        let drive = worker.drive().await;
        assert_eq!(&drive.run, run);
        worker.finish(&drive).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_for_the_whole_cluster_is_stored_as_such_with_one_partition() {
    let cluster = Cluster::one_node().await;
    let spec = v1::LimitSpec {
        concurrency: 2,
        burst: 1,
        whole_cluster: true,
        ..v1::LimitSpec::default()
    };
    let request = v1::SetLimitRequest {
        name: "bank".into(),
        spec: Some(spec),
        request_id: "first".into(),
    };
    let limits = || LimitsClient::new(cluster.channel(0));
    patiently(async || limits().set(request.clone()).await)
        .await
        .unwrap();
    let name = request.name;
    let stored = limits().get(v1::GetLimitRequest { name }).await.unwrap();
    assert_eq!(stored.get_ref().limits[0].spec, Some(spec));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_for_the_whole_cluster_admits_its_number_once_and_another_one_in_each_partition() {
    let (cluster, mut workers) = three_partitions().await;
    let set = async |name: &str, concurrency, whole_cluster| {
        let request = v1::SetLimitRequest {
            name: name.into(),
            spec: Some(v1::LimitSpec {
                concurrency,
                whole_cluster,
                ..v1::LimitSpec::default()
            }),
            request_id: format!("{name}-{concurrency}"),
        };
        let limits = || LimitsClient::new(cluster.channel(0));
        patiently(async || limits().set(request.clone()).await).await
    };
    let refused = set("bank", 2, true).await.unwrap_err();
    assert!(refused.message().contains("set at least 3"), "{refused}");
    set("bank", 4, true).await.unwrap();
    set("erp", 2, false).await.unwrap();

    let mut admitted = [0, 0];
    let mut partitions = BTreeSet::new();
    for number in 0..20 {
        let run = format!("order-{number}");
        cluster.start(&run).await;
        let partition = partition_of(&cluster, &run).await;
        let worker = &mut workers[partition as usize - 1];
        let drive = worker.drive().await;
        let limits = ["bank", "bank", "erp", "erp"];
        let steps = (0..).zip(limits).map(|(entry, limit)| {
            let step = v1::StepIntent {
                step: "charge".into(),
                limits: vec![limit.into()],
                ..v1::StepIntent::default()
            };
            intent(
                entry,
                &format!("{limit}-{entry}"),
                v1::intent::Kind::Step(step),
            )
        });
        let begun = worker.advance(advance(&drive, 1, vec![], steps.collect()));
        for grant in begun.await.grants {
            admitted[usize::from(limits[grant.entry as usize] == "erp")] += 1;
        }
        partitions.insert(partition);
    }
    assert_eq!(partitions.len(), 3);
    assert_eq!(admitted, [4, 6]);
}

#[tokio::test(flavor = "multi_thread")]
async fn leaders_spread_over_the_nodes_by_themselves() {
    let cluster = Cluster::formed(3).await;
    spread_after(&cluster, "never").await;
    let leaders = async || {
        let mut leaders = BTreeSet::new();
        for partition in 1..=3 {
            leaders.insert(cluster.leader(partition).await);
        }
        leaders
    };
    for partition in 1..=3 {
        let request = v1::TransferLeaderRequest {
            partition,
            to: 1,
            request_id: format!("transfer-{partition}"),
        };
        let transfer = async || cluster.admin(0).transfer_leader(request.clone()).await;
        patiently(transfer).await.unwrap();
    }
    assert_eq!(leaders().await, BTreeSet::from([0]));
    spread_after(&cluster, "1s").await;
    let began = Instant::now();
    while leaders().await.len() < 3 {
        assert!(began.elapsed() < PATIENCE, "{:?}", leaders().await);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_partition_collects_items_and_reports_trouble_in_a_run_that_its_id_finds() {
    let cluster = Cluster::formed_with(3, long_leases).await;
    spread_after(&cluster, "never").await;
    let mut workers = BTreeMap::new();
    for partition in 1..=3 {
        let mut hello = hello(partition);
        hello.workflows.push(hello.workflows[0].clone());
        hello.workflows[1].name = "report".into();
        workers.insert(partition, cluster.worker_with(hello).await);
    }
    let setting = v1::SetSettingRequest {
        name: "trouble.workflow".into(),
        value: "report".into(),
        request_id: "trouble".into(),
    };
    patiently(async || cluster.admin(0).set(setting.clone()).await)
        .await
        .unwrap();
    let mut runs = cluster.runs(0);
    let elsewhere = v1::StartRequest {
        run_id: "event-1".into(),
        ..event(v1::StartRule::Skip, "k", 1)
    };
    let refused = runs.start_with_overlap(elsewhere).await.unwrap_err();
    assert!(refused.message().contains("k~event-1"), "{refused}");

    let mut failed = BTreeMap::new();
    for key in (0..20).map(|number| format!("k{number}")) {
        let item = |number| event(v1::StartRule::Collect, &key, number);
        let first = runs.start_with_overlap(item(1)).await.unwrap().into_inner();
        let partition = first.position.unwrap().group;
        if *failed.entry(partition).or_insert(first.run_id.clone()) != first.run_id {
            continue;
        }
        for number in [2, 3] {
            runs.start_with_overlap(item(number)).await.unwrap();
        }
        let worker = workers.get_mut(&partition).unwrap();
        let drive = worker.drive().await;
        assert_eq!(drive.input, "[1,2,3]");
        let failure = v1::Failure {
            code: "DECLINED".into(),
            message: "no funds".into(),
        };
        let fails = vec![intent(0, "end", v1::intent::Kind::Fail(failure))];
        worker.advance(advance(&drive, 1, vec![], fails)).await;
    }

    let reports = v1::ListRequest {
        workflow: "report".into(),
        ..v1::ListRequest::default()
    };
    let reports = runs.list(reports).await.unwrap().into_inner().runs;
    assert_eq!(reports.len(), 3);
    for report in reports {
        let request = v1::GetRequest {
            input: true,
            ..get(&report.run_id)
        };
        let reply = runs.get(request).await.unwrap().into_inner();
        let notices: serde_json::Value = serde_json::from_slice(&reply.run.unwrap().input).unwrap();
        assert_eq!(notices[0]["run_id"], failed[&reply.position.unwrap().group]);
    }
}
