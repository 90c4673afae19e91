//! Tests of child runs: which partition they belong to, and the list of a run's children.

use holdfast_proto::v1::{self, from_worker::Message as From, outcome, to_worker::Message as To};
use holdfast_scheduler::ids::RunId;

use crate::{
    harness::{Cluster, advance, intent},
    http_client,
};

fn partition_of(run: &str) -> u32 {
    RunId::new(run).unwrap().partition(2).0
}

fn child(entry: u32, run_id: &str) -> v1::Intent {
    let child = v1::ChildIntent {
        run_id: run_id.into(),
        workflow: "order".into(),
        input: b"1001".as_slice().into(),
        ..v1::ChildIntent::default()
    };
    intent(entry, run_id, v1::intent::Kind::Child(child))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_child_starts_in_the_partition_of_its_parent_and_is_refused_for_another_one() {
    let cluster = Cluster::formed(2).await;
    let partition = partition_of("order-1");
    let mut worker = cluster.worker(partition).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let mut ids = (0..).map(|number| format!("mail-{number}"));
    let elsewhere = ids.find(|id| partition_of(id) != partition).unwrap();
    let children = vec![child(0, &elsewhere), child(1, "order-1~mail")];
    let advance = v1::Advance {
        protocol: 3,
        ..advance(&drive, 1, vec![], children)
    };
    worker.send(From::Advance(advance)).await;
    // The child may get its worker before the parent gets its answer.
    let (mut advanced, mut child) = (None, None);
    while advanced.is_none() || child.is_none() {
        match worker.next().await.unwrap() {
            To::Advanced(answer) => advanced = Some(answer),
            To::Drive(drive) => child = Some(drive),
            _ => {} // news for the parent
        }
    }
    assert_eq!(child.unwrap().run, "order-1~mail");
    let advanced = advanced.unwrap();
    let outcomes = &advanced.deliveries[0].outcomes;
    assert_eq!(outcomes.len(), 1, "{outcomes:?}");
    let Some(outcome::Kind::Failed(refused)) = &outcomes[0].kind else {
        panic!("{outcomes:?}")
    };
    assert_eq!(refused.code, "CHILD_OTHER_PARTITION");
    assert!(
        refused.message.contains("`order-1~`"),
        "{}",
        refused.message
    );

    let request = v1::ListRequest {
        parent_run_id: "order-1".into(),
        ..v1::ListRequest::default()
    };
    let listed = cluster.runs(cluster.any()).list(request).await.unwrap();
    let [listed] = &listed.get_ref().runs[..] else {
        panic!("{listed:?}")
    };
    assert_eq!(listed.run_id, "order-1~mail");
    assert_eq!(
        (&listed.parent_run_id[..], listed.parent_entry),
        ("order-1", 1)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_child_of_a_misspelled_workflow_counts_as_an_open_run_without_a_worker() {
    let cluster = Cluster::one_node().await;
    let mut worker = cluster.worker(1).await;
    cluster.start("order-1").await;
    let drive = worker.drive().await;
    let mut misspelled = child(0, "order-1~kid");
    if let Some(v1::intent::Kind::Child(child)) = &mut misspelled.kind {
        child.workflow = "orderr".into();
    }
    let advance = v1::Advance {
        protocol: 3,
        ..advance(&drive, 1, vec![], vec![misspelled])
    };
    worker.advance(advance).await;
    let url = format!("http://{}/api/v1/overview", cluster.nodes[0].node().api());
    let overview: serde_json::Value = http_client()
        .get(url)
        .send()
        .await
        .unwrap()
        .json()
        .await
        .unwrap();
    let missing = serde_json::json!([{ "name": "orderr", "open_runs": "1", "nearest": "order" }]);
    assert_eq!(overview["missing_workflows"], missing);
    let mut admin = cluster.admin(0);
    let status = admin.status(v1::ClusterStatusRequest::default());
    assert_eq!(status.await.unwrap().get_ref().groups[0].open_runs, 2);
}
