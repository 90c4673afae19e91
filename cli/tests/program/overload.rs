//! Workflows that make more work than their cluster can do are named, and one command stops them.

use holdfast::{Cx, Entity, Fail, Handler, Status, Worker, Workflow};
use tokio::sync::oneshot;

use crate::support::TestCluster;

const DOUBLING: Workflow<String, ()> = Workflow::new("doubling");
const BYSTANDER: Workflow<(), ()> = Workflow::new("bystander");
const FLOOD: Workflow<u32, ()> = Workflow::new("flood");
const COUNTER: Entity<u32> = Entity::new("counter");
const ADD: Handler<u32, (), ()> = COUNTER.handler("add");

async fn doubling(cx: Cx, id: String) -> Result<(), Fail> {
    for half in ["0", "1"] {
        let id = format!("{id}{half}");
        cx.child(DOUBLING, id.clone()).id(id).detached().await?;
    }
    Ok(())
}

async fn flood(cx: Cx, count: u32) -> Result<(), Fail> {
    for _ in 0..count {
        cx.request("counter-1", ADD, ()).send();
    }
    Ok(())
}

/// The handlers of the counter never return.
async fn serve(test: &TestCluster) -> oneshot::Sender<()> {
    test.wait_newest_level().await;
    let add = async |_: &mut u32, cx: Cx, (): ()| {
        Ok(cx.sleep(std::time::Duration::from_hours(1)).await?)
    };
    let worker = Worker::new(&test.client, "load")
        .workflow(DOUBLING, doubling)
        .workflow(BYSTANDER, async |_, ()| Ok(()))
        .workflow(FLOOD, flood)
        .entity(COUNTER.on(ADD, add));
    let (stop, stopped) = oneshot::channel();
    tokio::spawn(worker.run_until(async { _ = stopped.await }));
    test.wait_served("doubling", 1).await;
    stop
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workflow_that_starts_itself_twice_is_stopped_by_a_pause_and_can_be_cancelled() {
    let test = TestCluster::one_node().await;
    let _worker = serve(&test).await;
    let first = test.client.start(DOUBLING, "d", "d".to_owned());
    first.result().await.unwrap();
    test.wait_status("d0101", Status::Completed).await;
    test.call("workflow pause doubling")
        .exits_with(0, &["holdfast workflow resume doubling"]);
    assert!(test.printed("deploy list").contains("paused"));

    let kept = test.client.start(DOUBLING, "kept", "kept".to_owned());
    kept.await.unwrap();
    let bystander = test.client.start(BYSTANDER, "bystander", ());
    bystander.result().await.unwrap();
    let explained = test.printed("run explain kept");
    assert!(
        explained.contains("doubling has been paused"),
        "{explained}"
    );

    test.call("batch cancel --workflow doubling --yes")
        .exits_with(0, &[]);
    test.wait_status("kept", Status::Cancelled).await;
    test.call("workflow pause doubeling")
        .exits_with(3, &["doubling"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_of_sent_requests_is_shown_at_its_sender_and_its_receiver() {
    let test = TestCluster::one_node().await;
    let _worker = serve(&test).await;
    let sender = test.client.start(FLOOD, "sender", 300);
    sender.result().await.unwrap();
    test.wait_status("counter-1", Status::Waiting).await;
    for (run, which) in [
        ("sender", "that it has sent"),
        ("counter-1", "that workflows have sent to it"),
    ] {
        let explained = test.printed(&format!("run explain {run}"));
        let expected = format!("300 requests {which} are not handled yet");
        assert!(explained.contains(&expected), "{explained}");
    }
}
