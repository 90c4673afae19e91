//! Starting, reading and changing runs.

use std::collections::BTreeSet;

use holdfast_proto::v1::{
    self, attempt_outcome::Kind as Outcome, from_worker::Message as From, intent::Kind,
};
use serde_json::{Value, json};

use super::{
    Answer, TestApi,
    harness::{Worker, advance, attempt_outcome, charge, complete, intent},
};

pub(super) async fn a_repeated_start_returns_the_same_run(api: &TestApi) {
    let start = |input: &str| {
        let input: Value = serde_json::from_str(input).unwrap();
        json!({ "workflow": "order", "id": "a/1", "input": input })
    };
    let first = api.post(0, "/runs", start(r#"{"a":1,"b":2}"#)).await;
    let first = first.has_status(201);
    assert_eq!(first.body["created"], true);
    assert_eq!(first.location, "/api/v1/runs/a%2F1");
    // At another node, and with the keys in another order.
    let repeated = api.post(1, "/runs", start(r#"{"b":2,"a":1}"#)).await;
    assert_eq!(repeated.has_status(200).body["created"], false);
    let conflict = api.post(2, "/runs", start(r#"{"a":2}"#)).await;
    let conflict = conflict.has_problem(409, "HF2001");
    assert_eq!(conflict.body["run_id"], "a/1");
    let run = api.get(0, "/runs/a%2F1?input=true").await.has_status(200);
    assert_eq!(run.body["input"], json!({ "a": 1, "b": 2 }));
}

pub(super) async fn a_run_whose_id_is_two_dots_has_a_path(api: &TestApi) {
    let body = json!({ "workflow": "order", "id": ".." });
    let started = api.post(0, "/runs", body).await.has_status(201);
    assert_eq!(started.location, "/api/v1/runs/..%20");
    let run = api.get(0, "/runs/..%20").await.has_status(200);
    assert_eq!(run.body["id"], "..");
}

pub(super) async fn a_start_without_an_id_uses_the_idempotency_key(api: &TestApi) {
    // Some clients write the key in quotes, as the draft of the header does.
    for (key, status) in [("key-1", 201), ("\"key-1\"", 200)] {
        let request = api.http.post(api.url(0, "/api/v1/runs"));
        let request = request.header("idempotency-key", key);
        let request = request.json(&json!({ "workflow": "order" }));
        let started = Answer::to(request).await.has_status(status);
        assert_eq!(started.body["id"], "key-1");
    }
}

pub(super) async fn a_repeated_start_begins_only_one_new_generation(api: &TestApi) {
    let start = async |node: usize, body: &Value| {
        let request = api.http.post(api.url(node, "/api/v1/runs"));
        let request = request.header("idempotency-key", "click-9");
        Answer::to(request.json(body)).await
    };
    for (id, timeout, ended, if_ended) in [
        ("again-2", "1h", "completed", "new_generation"),
        ("waits-late", "1s", "timed_out", "retry_failed"),
    ] {
        let wait_for_end = async || {
            let path = format!("/runs/{id}/result?wait=20s");
            let run = api.get(1, &path).await.has_status(200).body;
            assert_eq!(run["status"], ended, "{run}");
        };
        let mut body = json!({ "workflow": "order", "id": id, "timeout": timeout });
        api.post(0, "/runs", body.clone()).await.has_status(201);
        wait_for_end().await;
        let existing = api.post(1, "/runs", body.clone()).await;
        assert_eq!(existing.has_status(200).body["status"], ended);
        body["if_ended"] = json!(if_ended);
        let first = start(0, &body).await.has_status(201).body;
        assert_eq!(
            (&first["generation"], &first["created"]),
            (&json!(2), &json!(true))
        );
        wait_for_end().await;
        let repeated = start(2, &body).await.has_status(200).body;
        assert_eq!(
            (&repeated["generation"], &repeated["created"]),
            (&json!(2), &json!(false))
        );
    }
}

pub(super) async fn the_reply_to_a_repeated_start_does_not_mix_two_generations(api: &TestApi) {
    let start = async |wait: Option<&str>| {
        let request = api.http.post(api.url(1, "/api/v1/runs"));
        let request = request.header("idempotency-key", "again-3");
        let request = match wait {
            Some(wait) => request.header("prefer", wait),
            None => request,
        };
        Answer::to(request.json(&json!({ "workflow": "order" }))).await
    };
    start(Some("wait=20")).await.has_status(200);
    let restarted = api.post(0, "/runs/again-3/restart", Value::Null).await;
    restarted.has_status(201);
    let repeated = start(None).await.has_status(200).body;
    assert_eq!(
        (&repeated["generation"], &repeated["status"]),
        (&json!(1), &Value::Null)
    );
    // This returns the result of the run, which is that of its latest generation.
    let ended = start(Some("wait=20")).await.has_status(200).body;
    assert_eq!(
        (&ended["generation"], &ended["run"]["generation"]),
        (&json!(2), &json!(2))
    );
    assert_eq!(ended["status"], "completed");
}

pub(super) async fn a_run_whose_time_has_passed_is_not_called_scheduled(api: &TestApi) {
    let start = async |id: &str, at: &str| {
        let body = json!({ "workflow": "order", "id": id, "at": at });
        let started = api.post(1, "/runs", body).await.has_status(201);
        started.body["status"].clone()
    };
    assert_eq!(start("later-1", "2h").await, "scheduled");
    assert_ne!(start("past-1", "2h ago").await, "scheduled");
    let cancelled = api.post(0, "/runs/later-1/cancel", Value::Null).await;
    cancelled.has_status(200);
}

pub(super) async fn an_input_can_be_read_without_the_output(api: &TestApi) {
    api.start(0, "input-1").await.has_status(201);
    let ended = api.get(0, "/runs/input-1/result?wait=20s").await;
    assert_eq!(ended.has_status(200).body["output"], "ok");
    let path = "/runs/input-1?input=true&without_output=true";
    let run = api.get(0, path).await.has_status(200).body;
    assert_eq!(
        (&run["input"], &run["output"]),
        (&json!("1001"), &Value::Null)
    );
    assert_eq!(run["output_bytes"], 4);
}

pub(super) async fn a_start_that_waits_returns_the_result_or_202(api: &TestApi) {
    let start = async |id: &str, wait: &str| {
        let request = api.http.post(api.url(1, "/api/v1/runs"));
        let body = json!({ "workflow": "order", "id": id });
        Answer::to(request.header("prefer", wait).json(&body)).await
    };
    let ended = start("result-1", "wait=20").await.has_status(200);
    assert_eq!(ended.body["run"]["output"], "ok");
    let open = start("waits-0", "wait=0").await.has_status(202);
    assert_eq!(open.body["run"], Value::Null);
    // Another `if_ended` does not allow to wait, so the preference is ignored.
    let request = api.http.post(api.url(1, "/api/v1/runs"));
    let body = json!({ "workflow": "order", "id": "result-1", "if_ended": "retry_failed" });
    let completed = Answer::to(request.header("prefer", "wait=20").json(&body)).await;
    let completed = completed.has_status(200).body;
    assert_eq!(completed["status"], "completed", "{completed}");
    assert_eq!(completed["run"], Value::Null);
    let ended = api.get(0, "/runs/result-1/result").await;
    ended.has_status(200);
    let open = api.get(0, "/runs/waits-0/result?wait=10ms").await;
    open.has_status(202);
}

pub(super) async fn every_node_can_read_from_the_position_of_a_write(api: &TestApi) {
    let written = api.start(0, "read-1").await.has_status(201);
    for node in 0..3 {
        let path = format!("/runs/read-1?at_least={}", written.position);
        let read = api.get(node, &path).await.has_status(200);
        assert_eq!(read.node, (node + 1).to_string());
        assert!(!read.position.is_empty());
    }
    let ahead = api.get(0, "/runs/read-1?at_least=1:99999999.0").await;
    ahead.has_problem(504, "HF1003");
    let invalid = api.get(0, "/runs/read-1?at_least=x").await;
    invalid.has_problem(422, "HF3002");
}

pub(super) async fn runs_are_listed_page_by_page(api: &TestApi) {
    let (mut seen, mut token) = (BTreeSet::new(), String::new());
    loop {
        let path = format!("/runs?workflow=order&page_size=2&page_token={token}&fields=id,status");
        let page = api.get(0, &path).await.has_status(200);
        for run in page.body["runs"].as_array().unwrap() {
            assert_eq!(run.as_object().unwrap().len(), 2);
            assert!(seen.insert(run["id"].as_str().unwrap().to_owned()));
        }
        match page.body["next_page_token"].as_str() {
            Some(next) => next.clone_into(&mut token),
            None => break,
        }
    }
    assert!(seen.len() >= 5 && seen.contains("a/1"), "{seen:?}");
    let waiting = api.get(1, "/runs?status=waiting").await.has_status(200);
    assert_eq!(waiting.body["runs"][0]["id"], "waits-0");
}

pub(super) async fn a_run_has_a_journal_views_and_an_explanation(api: &TestApi) {
    let run = api.get(0, "/runs/waits-0").await.has_status(200).body;
    assert_eq!(run["status"], "waiting");
    assert_eq!(run["open"][0]["state"], "wait");
    let explanation = api.get(1, "/runs/waits-0/explain").await;
    let explanation = explanation.has_status(200).body;
    let sentence = explanation["sentence"].as_str().unwrap();
    assert!(sentence.starts_with("waiting for approval"), "{sentence}");
    let views = api.get(2, "/runs/waits-0/views").await.has_status(200).body;
    let stage = json!({ "name": "stage", "value": "asking", "tag": null, "ended": null });
    assert_eq!(views["views"], json!([stage]));
    let view = api.get(2, "/runs/waits-0/views/stage").await;
    assert_eq!(view.has_status(200).body["value"], "asking");
    let missing = api.get(2, "/runs/waits-0/views/other").await;
    missing.has_problem(404, "HF3003");
    let journal = api.get(0, "/runs/waits-0/journal?payloads=true").await;
    let journal = journal.has_status(200).body;
    let intents = &journal["rows"][0]["intents"];
    assert_eq!(
        (&intents[0]["kind"], &intents[0]["value"]),
        (&json!("publish"), &json!("asking"))
    );
    assert_eq!(
        (&intents[1]["kind"], &intents[1]["timeout"]),
        (&json!("wait"), &json!("1h"))
    );
}

pub(super) async fn a_repeated_change_with_the_same_key_has_no_further_effect(api: &TestApi) {
    let change = async |action: &str, key: &str| {
        let url = api.url(1, &format!("/api/v1/runs/waits-0/{action}"));
        let request = api.http.post(url).header("idempotency-key", key);
        let request = request.json(&json!({ "reason": "lunch" }));
        Answer::to(request).await.has_status(200)
    };
    assert_eq!(change("pause", "p1").await.body["status"], "paused");
    let paused = api.get(0, "/runs/waits-0").await.body;
    assert_eq!(paused["reason"], "lunch");
    change("resume", "r1").await;
    // A late repeat does not pause the run again.
    assert_ne!(change("pause", "p1").await.body["status"], "paused");
    let signal = json!({ "payload": { "by": "you" }, "signal_id": 17 });
    let signal = api.post(2, "/runs/waits-0/signals/approval", signal).await;
    signal.has_status(200);
    let ended = api.get(2, "/runs/waits-0/result?wait=20s").await;
    assert_eq!(ended.has_status(200).body["status"], "completed");
    let too_late = api.post(0, "/runs/waits-0/cancel", Value::Null).await;
    too_late.has_problem(409, "HF2002");
}

pub(super) async fn a_key_may_be_used_for_several_kinds_of_changes_but_not_for_other_content(
    api: &TestApi,
) {
    api.start(0, "waits-8").await.has_status(201);
    let change = async |action: &str, reason: &str| {
        let url = api.url(1, &format!("/api/v1/runs/waits-8/{action}"));
        let request = api.http.post(url).header("idempotency-key", "click-3");
        Answer::to(request.json(&json!({ "reason": reason }))).await
    };
    let paused = change("pause", "lunch").await.has_status(200);
    assert_eq!(paused.body["status"], "paused");
    for action in ["resume", "pause"] {
        let changed = change(action, "lunch").await.has_status(200);
        assert_ne!(changed.body["status"], "paused", "{action}");
    }
    let other_reason = change("pause", "stocktaking").await;
    other_reason.has_problem(409, "HF2007");
    // The run ends once its worker knows of the cancellation.
    let cancelled = change("cancel", "lunch").await.has_status(200).body;
    let is_ending = cancelled["status"] == "undoing" || cancelled["status"] == "cancelled";
    assert!(is_ending, "{cancelled}");
}

pub(super) async fn a_start_is_refused_if_its_key_had_another_timeout(api: &TestApi) {
    let start = async |node: usize, timeout: &str| {
        let request = api.http.post(api.url(node, "/api/v1/runs"));
        let request = request.header("idempotency-key", "key-2");
        let body = json!({ "workflow": "order", "timeout": timeout });
        Answer::to(request.json(&body)).await
    };
    start(0, "1h").await.has_status(201);
    start(1, "1h").await.has_status(200);
    let refused = start(2, "2h").await.has_problem(409, "HF2007");
    assert_eq!(refused.body["run_id"], "key-2");
}

pub(super) async fn a_start_is_refused_if_its_key_had_another_exact_time(api: &TestApi) {
    let start = async |key: &str, at: &str| {
        let request = api.http.post(api.url(1, "/api/v1/runs"));
        let request = request.header("idempotency-key", key);
        Answer::to(request.json(&json!({ "workflow": "order", "at": at }))).await
    };
    start("key-3", "2090-01-05T10:00Z").await.has_status(201);
    start("key-3", "2090-01-05T11:00+01:00")
        .await
        .has_status(200);
    let refused = start("key-3", "2091-01-05T10:00Z").await;
    assert_eq!(refused.has_problem(409, "HF2007").body["run_id"], "key-3");
    start("key-4", "9000d").await.has_status(201);
    start("key-4", "9000d").await.has_status(200);
}

pub(super) async fn a_finished_run_restarts_from_the_beginning_with_its_input(api: &TestApi) {
    let body = json!({ "workflow": "order", "id": "again-1", "input": 1.50 });
    api.post(0, "/runs", body).await.has_status(201);
    let ended = api.get(1, "/runs/again-1/result?wait=20s").await;
    ended.has_status(200);
    for status in [201, 200] {
        let request = api.http.post(api.url(1, "/api/v1/runs/again-1/restart"));
        let restarted = Answer::to(request.header("idempotency-key", "again")).await;
        assert_eq!(restarted.has_status(status).body["generation"], 2);
    }
    let run = api.get(2, "/runs/again-1?input=true").await.has_status(200);
    assert_eq!(run.body["input"], 1.50);
    // A variable with the name of the step is not set.
    let no_step = api.post(0, "/runs/again-1/restart", json!({ "from": "" }));
    let refused = no_step.await.has_problem(422, "HF3002");
    assert_eq!(refused.body["errors"][0]["field"], "from");
}

pub(super) async fn a_running_step_is_listed_with_its_worker(api: &TestApi) {
    let mut worker = api.attach_worker("till").await;
    let body = json!({ "workflow": "till", "id": "till-1" });
    api.post(0, "/runs", body).await.has_status(201);
    let drive = worker.drive().await;
    let charge = advance(&drive, 1, vec![], vec![charge(0)]);
    assert_eq!(worker.advance(charge).await.grants.len(), 1);
    let listed = api.get(1, "/steps?only=running").await.has_status(200);
    let [step] = &listed.body["steps"].as_array().unwrap()[..] else {
        panic!("{listed:?}")
    };
    let fields = ["run_id", "name", "state", "worker"].map(|field| &step[field]);
    assert_eq!(fields, ["till-1", "charge", "leased", "till"]);
    let retrying = api.get(2, "/steps?only=retrying").await.has_status(200);
    assert_eq!(retrying.body["steps"], json!([]));
    let unknown = api.get(0, "/steps?only=late").await;
    unknown.has_problem(422, "HF3002");
    // While a worker executes the step, nobody else can decide its outcome.
    let output = json!({ "output": "paid", "by": "ada" });
    let completed = api.post(0, "/runs/till-1/steps/charge/complete", output);
    completed.await.has_problem(409, "HF2002");
    worker.send(From::Goodbye(v1::Goodbye {})).await;
}

/// Starts a run whose only step fails, and is retried after an hour.
async fn start_failing_step(api: &TestApi, worker: &mut Worker, run: &str) {
    let body = json!({ "workflow": "bank", "id": run });
    api.post(0, "/runs", body).await.has_status(201);
    let drive = worker.drive().await;
    let first = advance(&drive, 1, vec![], vec![charge(0)]);
    let grant = worker.advance(first).await.grants.remove(0);
    let no_connection = Outcome::Retryable(v1::Retryable {
        message: "no connection".into(),
        after_ms: 3_600_000,
        not_yet: false,
    });
    let failed = v1::StepResult {
        entry: grant.entry,
        fence: grant.fence,
        outcome: Some(attempt_outcome(no_connection)),
    };
    let failed = advance(&drive, 2, vec![failed], vec![]);
    let reply = worker.advance(failed).await;
    assert_eq!(reply.outcome(), v1::AdvanceOutcome::Suspended, "{reply:?}");
}

pub(super) async fn the_outcome_of_a_failing_step_is_stored_with_who_stated_it_and_why(
    api: &TestApi,
) {
    let mut worker = api.attach_worker("bank").await;
    for (run, action, stated, mut body) in [
        (
            "bank-1",
            "complete",
            "completed",
            json!({ "output": "paid" }),
        ),
        (
            "bank-2",
            "fail",
            "failed with DECLINED",
            json!({ "code": "DECLINED", "message": "no money" }),
        ),
    ] {
        start_failing_step(api, &mut worker, run).await;
        body["by"] = json!("ada");
        body["reason"] = json!("the bank says so");
        let url = api.url(1, &format!("/api/v1/runs/{run}/steps/charge/{action}"));
        for _ in 0..2 {
            let request = api.http.post(&url).header("idempotency-key", "call-7");
            Answer::to(request.json(&body)).await.has_status(200);
        }
        let journal = api.get(2, &format!("/runs/{run}/journal")).await;
        let journal = journal.has_status(200).body;
        let note = json!(format!("step charge was {stated} by ada: the bank says so"));
        let rows = journal["rows"].as_array().unwrap().iter();
        let noted: Vec<&Value> = rows.filter(|row| row["note"] == note).collect();
        assert!(noted.len() == 1 && noted[0]["at"].is_string(), "{journal}");
        let drive = worker.drive().await;
        let last = advance(&drive, 1, vec![], vec![complete(1)]);
        worker.advance(last).await;
    }
    worker.send(From::Goodbye(v1::Goodbye {})).await;
}

pub(super) async fn a_refused_answer_does_not_use_up_its_token(api: &TestApi) {
    let mut worker = api.attach_worker("wants").await;
    let body = json!({ "workflow": "wants", "id": "wants-1" });
    api.post(0, "/runs", body).await.has_status(201);
    let drive = worker.drive().await;
    let wait = v1::WaitIntent {
        signal: "approval".into(),
        ask: "Ship it?".into(),
        token: "0123456789abcdef0123456789abcdef".into(),
        yes_or_no: true,
        ..v1::WaitIntent::default()
    };
    let wait = intent(0, "approval", Kind::Wait(wait));
    worker.advance(advance(&drive, 1, vec![], vec![wait])).await;
    for (run, count) in [("wants-1", 1), ("waits-0", 0)] {
        let listed = api.get(2, &format!("/waits?run={run}")).await;
        let waits = &listed.has_status(200).body["waits"];
        assert_eq!(waits.as_array().unwrap().len(), count, "{run}: {waits}");
    }
    for invalid in ["", "a%09b"] {
        let refused = api.get(2, &format!("/waits?run={invalid}")).await;
        let refused = refused.has_problem(422, "HF3002");
        assert_eq!(refused.body["errors"][0]["field"], "run");
    }
    let path = "/waits/0123456789abcdef0123456789abcdef";
    for payload in [json!(null), json!(""), json!(0), json!("perhaps")] {
        let answer = json!({ "by": "ada", "payload": payload });
        let refused = api.post(1, path, answer).await.has_problem(422, "HF3002");
        assert_eq!(refused.body["errors"][0]["field"], "payload");
    }
    let alive = api.post(1, &format!("{path}/heartbeat"), json!({})).await;
    assert_eq!(alive.has_status(200).body["status"], "waiting");
    let failure = api
        .post(1, &format!("{path}/reject"), json!({ "code": "NO" }))
        .await;
    assert_eq!(
        failure.has_problem(422, "HF3002").body["errors"][0]["field"],
        "code"
    );
    let in_the_query = format!("{path}?payload=false");
    let ignored = api.post(1, &in_the_query, json!({ "by": "ada" })).await;
    ignored.has_problem(422, "HF3002");
    for _ in 0..2 {
        let no = json!({ "by": "ada", "payload": "no" });
        api.post(1, path, no).await.has_status(200);
    }
    let url = api.url(2, &format!("/api/v1{path}"));
    let in_other_words = r#"{"payload":{ "by": "ada", "reason": "", "approved": false }}"#;
    let repeated = api.http.post(url).body(in_other_words);
    Answer::to(repeated).await.has_status(200);
    let journal = api.get(0, "/runs/wants-1/journal?payloads=true").await;
    let journal = journal.has_status(200).body;
    let mut rows = journal["rows"].as_array().unwrap().iter();
    let expected = json!({ "approved": false, "by": "ada", "reason": "" });
    let has_answer = rows.any(|row| row["outcomes"][0]["value"] == expected);
    assert!(has_answer, "{journal}");
    worker.send(From::Goodbye(v1::Goodbye {})).await;
}

pub(super) async fn a_signal_that_its_run_cannot_read_is_refused_with_the_field(api: &TestApi) {
    let mut worker = api.attach_worker("signed").await;
    let start = |payload: Value| {
        let signal = json!({ "name": "approval", "signal_id": 18, "payload": payload });
        json!({ "workflow": "signed", "id": "signed-1", "signal": signal })
    };
    let body = json!({ "workflow": "signed", "id": "signed-1" });
    api.post(0, "/runs", body).await.has_status(201);
    let drive = worker.drive().await;
    let wait = v1::WaitIntent {
        signal: "approval".into(),
        shape: r#"{"type":["object"],"required":["approved","by"]}"#.into(),
        ..v1::WaitIntent::default()
    };
    let wait = intent(0, "approval", Kind::Wait(wait));
    worker.advance(advance(&drive, 1, vec![], vec![wait])).await;
    let (path, unsigned) = (
        "/runs/signed-1/signals/approval",
        json!({ "approved": true }),
    );
    let signal = api.post(0, path, json!({ "payload": unsigned })).await;
    let started = api.post(1, "/runs", start(unsigned)).await;
    for (refused, field) in [(signal, "payload.by"), (started, "signal.payload.by")] {
        let refused = refused.has_problem(422, "HF3002");
        assert_eq!(refused.body["errors"][0]["field"], field);
    }
    let signed = json!({ "approved": true, "by": "ada" });
    let accepted = api.post(2, "/runs", start(signed)).await;
    assert_eq!(accepted.has_status(200).body["created"], false);
    worker.send(From::Goodbye(v1::Goodbye {})).await;
}
