//! Failed attempts, earlier generations, and journals from their end.

use holdfast_proto::v1::{self, attempt_outcome::Kind as Outcome, intent::Kind};
use serde_json::{Value, json};

use super::{
    TestApi,
    harness::{advance, attempt_outcome, charge, intent},
};

pub(super) async fn a_restarted_run_shows_its_earlier_generation_with_its_failed_attempts(
    api: &TestApi,
) {
    let mut worker = api.attach_worker("history").await;
    let body = json!({ "workflow": "history", "id": "history-1", "input": "1001" });
    api.post(0, "/runs", body).await.has_status(201);
    let drive = worker.drive().await;
    let begun = worker
        .advance(advance(&drive, 1, vec![], vec![charge(0)]))
        .await;
    let failure = v1::Failure {
        code: "DECLINED".into(),
        message: "no money".into(),
    };
    let failed = v1::StepResult {
        entry: 0,
        fence: begun.grants[0].fence,
        outcome: Some(attempt_outcome(Outcome::Terminal(failure))),
    };
    worker
        .advance(advance(&drive, 2, vec![failed], vec![]))
        .await;
    let get = async |path: &str| api.get(1, &format!("/runs/history-1{path}")).await;
    api.post(
        0,
        "/runs/history-1/terminate",
        json!({ "reason": "enough" }),
    )
    .await
    .has_status(200);
    let (before, journal) = (get("?input=true").await.body, get("/journal").await.body);
    assert_eq!(before["has_failed_attempts"], true);
    api.post(0, "/runs/history-1/restart", Value::Null)
        .await
        .has_status(201);

    let run = get("?generation=2").await.has_status(200).body;
    assert_eq!(run["earlier_generation"], 1);
    assert_eq!(run["has_failed_attempts"], false);
    assert_eq!(get("?generation=1&input=true").await.body, before);
    assert_eq!(get("/journal?generation=1").await.body, journal);
    for none in ["/attempts", "/attempts?generation=1&entry=1"] {
        assert_eq!(get(none).await.body, json!({ "attempts": [] }));
    }
    let attempts = get("/attempts?generation=1&entry=0").await.has_status(200);
    let expected = json!({
        "entry": 0, "kind": "step", "name": "charge", "attempt": 1, "wait_ms": null,
        "worker": "history", "code": "DECLINED", "message": "no money",
    });
    for (field, value) in expected.as_object().unwrap() {
        assert_eq!(attempts.body["attempts"][0][field], *value, "{field}");
    }
    for path in ["", "/journal", "/attempts"] {
        let missing = get(&format!("{path}?generation=3"))
            .await
            .has_problem(404, "HF3003");
        let detail = "run history-1 has no generation 3; only generations 1 and 2 can be read";
        assert_eq!(missing.body["detail"], detail);
        get(&format!("{path}?generation=0"))
            .await
            .has_problem(422, "HF3002");
    }
    api.post(
        0,
        "/runs/history-1/terminate",
        json!({ "reason": "enough" }),
    )
    .await
    .has_status(200);
}

pub(super) async fn a_journal_is_read_from_its_newest_rows(api: &TestApi) {
    let mut worker = api.attach_worker("diary").await;
    let body = json!({ "workflow": "diary", "id": "diary-1" });
    api.post(0, "/runs", body).await.has_status(201);
    let drive = worker.drive().await;
    // The open step keeps the drive going. Each of the other rows has a tenth of what fits into a reply.
    worker
        .advance(advance(&drive, 1, vec![], vec![charge(0)]))
        .await;
    for entry in 1..=14 {
        let value = Kind::Record(json!("x".repeat(200_000)).to_string().into());
        worker
            .advance(advance(
                &drive,
                entry + 1,
                vec![],
                vec![intent(entry, &format!("note-{entry}"), value)],
            ))
            .await;
    }
    for (query, rows, previous, next) in [
        ("newest=true&page_size=4", 11..15, json!(11), Value::Null),
        ("before=11&page_size=4", 7..11, json!(7), json!(11)),
        ("before=4&page_size=4", 0..4, Value::Null, json!(4)),
        ("before=99", 0..15, Value::Null, Value::Null),
        ("newest=true&payloads=true", 5..15, json!(5), Value::Null),
        ("from=1&payloads=true", 1..11, Value::Null, json!(11)),
        ("from=11&page_size=4", 11..15, Value::Null, Value::Null),
    ] {
        let page = api
            .get(2, &format!("/runs/diary-1/journal?{query}"))
            .await
            .body;
        let found = page["rows"].as_array().unwrap().iter();
        let found: Vec<u64> = found.map(|row| row["seq"].as_u64().unwrap()).collect();
        assert_eq!(found, rows.collect::<Vec<_>>(), "{query}");
        assert_eq!(
            (&page["previous"], &page["next"]),
            (&previous, &next),
            "{query}"
        );
    }
    let both = api.get(2, "/runs/diary-1/journal?newest=true&from=3").await;
    both.has_problem(422, "HF3002");
    api.post(0, "/runs/diary-1/terminate", json!({ "reason": "enough" }))
        .await
        .has_status(200);
}
