//! Steps that are executed with plain HTTP calls, as a worker in any language does.

use std::time::Duration;

use holdfast_proto::v1::{
    self, from_worker::Message as From, intent::Kind, to_worker::Message as To,
};
use serde_json::{Value, json};

use super::{
    Answer, TestApi,
    harness::{Worker, advance, charge, complete},
};

/// Lets a run wait for the step `charge` of the queue `images`.
async fn wait_for_images(api: &TestApi, driver: &mut Worker, run: &str) {
    let body = json!({ "workflow": "album", "id": run });
    api.post(0, "/runs", body).await.has_status(201);
    let drive = driver.drive().await;
    let mut remote = charge(0);
    if let Some(Kind::Step(step)) = &mut remote.kind {
        step.queue = "images".into();
        step.input = r#"{"cents":1.50}"#.into();
        // Such a shape describes a struct, which may also be written as an array of its fields.
        step.output_shape =
            r#"{"type":["object","array"],"required":["paid"],"properties":{"paid":{"type":["boolean"]}}}"#.into();
    }
    driver
        .advance(advance(&drive, 1, vec![], vec![remote]))
        .await;
}

/// Registers a worker. That is possible once the leader knows that all nodes run this release.
async fn register(api: &TestApi, node: usize) -> Answer {
    let body = json!({ "queue": "images", "steps": ["charge"], "name": "painter" });
    loop {
        let answer = api.post(node, "/steps/register", body.clone()).await;
        if answer.status.as_u16() != 503 {
            return answer.has_status(200);
        }
        tokio::time::sleep(Duration::from_millis(50)).await; // The promise has a time limit.
    }
}

pub(super) async fn a_worker_in_any_language_executes_steps(api: &TestApi) {
    let node = api.follower().await;
    let mut driver = api.attach_worker("album").await;
    wait_for_images(api, &mut driver, "album-1").await;
    let registered = register(api, node).await.body;
    let times = ["heartbeat_ms", "lease_ms"].map(|field| registered[field].as_u64().unwrap());
    assert!(times[0] > 0 && times[1] >= times[0], "{registered}");
    let session = &registered["session"];
    let body = json!({ "session": session, "free_slots": 1 });
    let leased = api.post(node, "/steps/lease", body).await.has_status(200);
    let step = &leased.body["assignments"][0];
    assert_eq!(step["input"], json!({ "cents": 1.50 }), "{leased:?}");
    let fields = ["run_id", "step", "purpose"].map(|field| &step[field]);
    assert_eq!(fields, ["album-1", "charge", "step"]);
    assert_eq!(
        (&step["saved"], &step["output"]),
        (&Value::Null, &Value::Null)
    );

    let lease = &step["lease"];
    let saved = json!({ "number": 1, "value": "job-7" });
    let attempt = json!({ "lease": lease, "progress": 50, "saved": saved });
    let body = json!({ "session": session, "attempts": [attempt] });
    let renewed = api.post(node, "/steps/heartbeat", body).await;
    assert_eq!(renewed.has_status(200).body["stop"], json!([]));
    let shown = api.get(0, "/runs/album-1").await.has_status(200);
    assert!(shown.body.to_string().contains("job-7"), "{shown:?}");

    // The workflow could not read this output.
    for (output, field) in [
        (json!({ "paid": "yes" }), "output.paid"),
        (json!([]), "output"), // as PHP writes an empty object
    ] {
        let wrong = json!({ "lease": lease, "outcome": "done", "output": output });
        let refused = api.post(node, "/steps/report", wrong).await;
        let refused = refused.has_problem(422, "HF3002");
        assert_eq!(refused.body["errors"][0]["field"], field);
    }
    let done = json!({ "lease": lease, "outcome": "done", "output": { "paid": true } });
    for expected in ["accepted", "duplicate"] {
        let answer = api.post(node, "/steps/report", done.clone()).await;
        assert_eq!(answer.has_status(200).body["result"], expected);
    }
    let leaving = json!({ "session": session, "leaving": true });
    let left = api.post(node, "/steps/heartbeat", leaving).await;
    left.has_status(200);
    let ended = api.post(node, "/steps/lease", json!({ "session": session }));
    ended.await.has_problem(409, "HF5004");

    let Some(To::Drive(drive)) = driver.next().await else {
        panic!("the run does not go on")
    };
    let last = advance(&drive, 1, vec![], vec![complete(1)]);
    driver.advance(last).await;
    let run = api.get(0, "/runs/album-1").await.has_status(200);
    assert_eq!(run.body["status"], "completed");
    driver.send(From::Goodbye(v1::Goodbye {})).await;
}

pub(super) async fn the_response_to_a_failed_attempt_says_when_the_next_one_begins(api: &TestApi) {
    let node = api.follower().await;
    let mut driver = api.attach_worker("album").await;
    wait_for_images(api, &mut driver, "album-2").await;
    let registered = register(api, node).await.body;
    let body = json!({ "session": registered["session"] });
    let leased = api.post(node, "/steps/lease", body.clone()).await;
    let lease = &leased.has_status(200).body["assignments"][0]["lease"];
    let not_yet = json!({ "lease": lease, "outcome": "not_yet", "after_ms": 3_600_000 });
    let polled = api.post(node, "/steps/report", not_yet).await;
    polled.has_status(200);
    let run = api.get(node, "/runs/album-2").await.has_status(200);
    assert_eq!(run.body["open"][0]["state"], "polling");
    let retried = api.post(node, "/runs/album-2/retry", json!({})).await;
    retried.has_status(200);
    let leased = api.post(node, "/steps/lease", body).await.has_status(200);
    let lease = &leased.body["assignments"][0]["lease"];
    let failed =
        json!({ "lease": lease, "outcome": "retryable", "message": "503", "after_ms": 12_000 });
    let answer = api.post(node, "/steps/report", failed).await;
    assert_eq!(answer.has_status(200).body["next_try"], "next try in 12 s");
    let reason = json!({ "reason": "it is not needed" });
    let ended = api.post(node, "/runs/album-2/terminate", reason).await;
    ended.has_status(200);
    let leaving = json!({ "session": registered["session"], "leaving": true });
    let left = api.post(node, "/steps/heartbeat", leaving).await;
    left.has_status(200);
    driver.send(From::Goodbye(v1::Goodbye {})).await;
}

pub(super) async fn wrong_calls_of_workers_are_refused_with_the_field(api: &TestApi) {
    for (path, body, field) in [
        (
            "/steps/register",
            json!({ "queue": "images", "steps": [] }),
            "steps",
        ),
        (
            "/steps/register",
            json!({ "queue": "my\timages", "steps": ["resize"] }),
            "queue",
        ),
        ("/steps/lease", json!({ "session": "painter" }), "session"),
        (
            "/steps/report",
            json!({ "lease": "album-1", "outcome": "done" }),
            "lease",
        ),
    ] {
        let refused = api.post(0, path, body).await.has_problem(422, "HF3002");
        assert_eq!(refused.body["errors"][0]["field"], field, "{refused:?}");
    }
}
