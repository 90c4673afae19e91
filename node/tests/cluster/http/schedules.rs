//! Schedules: their times, the runs that they start, and wrong requests.

use std::{
    collections::BTreeSet,
    time::{SystemTime, UNIX_EPOCH},
};

use futures::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use super::{Answer, TestApi};

/// Begins every night, and so starts nothing during the test.
fn nightly() -> Value {
    json!({
        "name": "report", "workflow": "order", "input": "1001",
        "cron": "30 2 * * *", "zone": "europe/berlin", "overlap": "queue",
    })
}

pub(super) async fn a_schedule_shows_its_next_times_on_the_clock_of_its_zone(api: &TestApi) {
    let mut created = api.post(0, "/schedules", nightly()).await;
    while created.status == 503 {
        // The leader does not know yet that all nodes support schedules.
        created = api.post(0, "/schedules", nightly()).await;
    }
    let created = created.has_status(200);
    let mut same = nightly();
    same["cron"] = "30 02 * * *".into();
    let repeated = api.post(1, "/schedules", same).await.has_status(200);
    assert_eq!(repeated.body["created"], created.body["created"]);
    let shown = api.get(2, "/schedules/report").await.has_status(200);
    assert_eq!(shown.body["zone"], "Europe/Berlin");
    assert_eq!(shown.body["input"], "1001");
    let next = shown.body["next"].as_array().unwrap();
    let is_at_night = |time: &Value| time.as_str().unwrap().contains("T02:30:00+0");
    assert_eq!(next.len(), 10);
    assert!(
        next.iter().filter(|time| is_at_night(time)).count() >= 9,
        "{next:?}"
    );
    let listed = api.get(0, "/schedules").await.has_status(200);
    assert_eq!(listed.body["schedules"][0]["name"], "report");
    assert_eq!(listed.body["schedules"][0]["input"], Value::Null);
}

pub(super) async fn runs_of_a_schedule_can_be_started_by_hand(api: &TestApi) {
    let reason = json!({ "reason": "holidays" });
    let paused = api.post(0, "/schedules/report/pause", reason).await;
    let paused = paused.has_status(200);
    assert_eq!(paused.body["pause_reason"], "holidays");
    assert_eq!(paused.body["next"], json!([]));

    // A time without an offset is on the clock of the schedule.
    for (node, at, existing) in [(0, "2024-01-05T12:00:00Z", 0), (1, "2024-01-05 13:00", 1)] {
        let triggered = api.post(node, "/schedules/report/trigger", json!({ "at": at }));
        let triggered = triggered.await.has_status(200);
        let expected = json!(["report/2024-01-05T13:00:00+01:00"]);
        assert_eq!(triggered.body["runs"], expected);
        let found = triggered.body["existing"].as_array().unwrap();
        assert_eq!(found.len(), existing, "{triggered:?}");
    }
    let later = json!({ "at": "2024-01-05T12:00:00.512Z" });
    let later = api.post(0, "/schedules/report/trigger", later).await;
    let another_run = json!(["report/2024-01-05T13:00:00.512+01:00"]);
    assert_eq!(later.has_status(200).body["runs"], another_run);
    let triggers = (0..6).map(|node| api.post(node % 3, "/schedules/report/trigger", Value::Null));
    let triggered = join_all(triggers).await.into_iter();
    let runs = triggered.map(|answer| answer.has_status(200).body["runs"].to_string());
    let runs: BTreeSet<String> = runs.collect();
    assert_eq!(runs.len(), 6, "requests at the same time start a run each");
    let url = api.url(0, "/api/v1/schedules/report/trigger");
    let only_with_a_key = api.http.post(url).header("idempotency-key", "click-7");
    let refused = Answer::to(only_with_a_key).await;
    let refused = refused.has_problem(422, "HF3002");
    assert_eq!(refused.body["errors"][0]["field"], "at");
    let run = "/runs/report%2F2024-01-05T13:00:00+01:00/result?wait=20s";
    let result = api.get(2, run).await.has_status(200);
    assert_eq!(result.body["status"], "completed", "{result:?}");

    let expected = json!([
        "report/2024-01-05T02:30:00+01:00",
        "report/2024-01-06T02:30:00+01:00"
    ]);
    for dry_run in [true, false] {
        let range =
            json!({ "from": "2024-01-05 02:30", "to": "2024-01-07 02:00", "dry_run": dry_run });
        let requested = api.post(1, "/schedules/report/backfill", range).await;
        let requested = requested.has_status(200);
        assert_eq!(requested.body["runs"], expected);
        assert_eq!(
            requested.body["existing"],
            json!([]),
            "a dry run starts none"
        );
    }
    let last = "/runs/report%2F2024-01-06T02:30:00+01:00/result?wait=20s";
    let mut result = api.get(0, last).await;
    while result.status == 404 {
        result = api.get(0, last).await; // It starts once the first one has ended.
    }
    assert_eq!(result.body["status"], "completed", "{result:?}");

    let resumed = api.post(0, "/schedules/report/resume", Value::Null).await;
    assert_eq!(resumed.has_status(200).body["paused"], false);
}

pub(super) async fn a_late_repeat_of_a_change_with_the_same_key_has_no_effect(api: &TestApi) {
    let with_key = |node: usize, method: Method, path: &str| {
        let url = api.url(node, &format!("/api/v1/schedules/{path}"));
        let request = api.http.request(method, url);
        request.header("idempotency-key", "click-8")
    };
    let pause = async |reason: &str| {
        let request = with_key(1, Method::POST, "report/pause");
        Answer::to(request.json(&json!({ "reason": reason }))).await
    };
    assert_eq!(pause("lunch").await.has_status(200).body["paused"], true);
    let resumed = api.post(0, "/schedules/report/resume", Value::Null).await;
    resumed.has_status(200);
    assert_eq!(pause("lunch").await.has_status(200).body["paused"], false);
    let refused = pause("holidays").await.has_problem(409, "HF2007");
    let detail = refused.body["detail"].as_str().unwrap();
    assert!(detail.contains("about schedule report"), "{detail}");

    let mut short_lived = nightly();
    short_lived["name"] = "short-lived".into();
    let create_and_change = async || {
        let create = api.http.post(api.url(0, "/api/v1/schedules"));
        let create = create.header("idempotency-key", "click-8");
        let created = Answer::to(create.json(&short_lived)).await.has_status(200);
        assert_eq!(created.body["workflow"], "order");
        for (change, is_paused) in [("pause", true), ("resume", false)] {
            let change = with_key(1, Method::POST, &format!("short-lived/{change}"));
            let changed = Answer::to(change).await.has_status(200);
            assert_eq!(changed.body["paused"], is_paused);
        }
        let at = json!({ "at": "2024-01-05T12:00:00Z" });
        let range = json!({ "from": "2024-01-06T00:00:00Z", "to": "2024-01-07T00:00:00Z" });
        for (request, times, run) in [
            ("trigger", at, "short-lived/2024-01-05T13:00:00+01:00"),
            ("backfill", range, "short-lived/2024-01-06T02:30:00+01:00"),
        ] {
            let request = with_key(1, Method::POST, &format!("short-lived/{request}"));
            let requested = Answer::to(request.json(&times)).await.has_status(200);
            assert_eq!(requested.body["runs"], json!([run]));
            assert_eq!(requested.body["existing"], json!([]));
        }
    };
    create_and_change().await;
    for node in [0, 1, 2] {
        let delete = with_key(node, Method::DELETE, "short-lived");
        Answer::to(delete).await.has_status(200);
    }
    create_and_change().await;
    for missing in [
        api.get(0, "/schedules/short-lived").await,
        api.post(0, "/schedules/short-lived/pause", Value::Null)
            .await,
    ] {
        missing.has_problem(404, "HF3003");
    }
}

pub(super) async fn an_update_changes_the_fields_that_it_has_and_its_late_repeat_nothing(
    api: &TestApi,
) {
    let update = async |key: &str, body: Value| loop {
        let request = api.http.post(api.url(1, "/api/v1/schedules/report/update"));
        let answer = Answer::to(request.header("idempotency-key", key).json(&body)).await;
        if answer.status != 503 {
            break answer; // the leader knows that all nodes support updates
        }
    };
    let first = json!({ "serial_key": "shop", "jitter": "5m", "input": "{{date}}", "input_is_template": true });
    let changed = update("click-1", first.clone()).await.has_status(200).body;
    assert_eq!(
        (&changed["jitter"], &changed["zone"]),
        (&json!("5m"), &json!("Europe/Berlin"))
    );
    assert_eq!(changed["input_is_template"], true);
    let removed = update("click-2", json!({ "serial_key": null, "priority": 3 })).await;
    let removed = removed.has_status(200).body;
    assert_eq!(
        (&removed["serial_key"], &removed["jitter"]),
        (&Value::Null, &json!("5m"))
    );
    let repeated = update("click-1", first).await.has_status(200).body;
    assert_eq!(repeated["serial_key"], Value::Null);
    update("click-1", json!({ "priority": 4 }))
        .await
        .has_problem(409, "HF2007");
    update("click-3", json!({ "from": "2027-01-08" }))
        .await
        .has_problem(422, "HF3002");

    let mut whole = nightly();
    whole["or_update"] = true.into();
    let replaced = api.post(2, "/schedules", whole).await.has_status(200).body;
    assert_eq!(
        (&replaced["jitter"], &replaced["created"]),
        (&Value::Null, &changed["created"])
    );
}

pub(super) async fn a_wrong_schedule_is_refused_with_its_field(api: &TestApi) {
    let with = |field: &str, value: &str| {
        let mut request = nightly();
        request["name"] = "other".into();
        request[field] = value.into();
        request
    };
    for (field, value) in [
        ("cron", "0 9 30 2 *"),
        ("zone", "Berlin"),
        ("zone", ""),
        ("every", "15m"),
        ("catch_up", "1s"),
    ] {
        let refused = api.post(0, "/schedules", with(field, value)).await;
        let refused = refused.has_problem(422, "HF3002");
        let detail = refused.body["detail"].as_str().unwrap();
        assert!(detail.starts_with(&format!("{field}: ")), "{detail}");
    }
    let conflict = json!({ "name": "report", "workflow": "order", "every": "1h" });
    let conflict = api.post(0, "/schedules", conflict).await;
    conflict.has_problem(409, "HF2100");
    let long = json!({ "from": "2000-01-01T00:00:00Z", "to": "2024-01-01T00:00:00Z" });
    let long = api.post(0, "/schedules/report/backfill", long).await;
    long.has_problem(422, "HF3002");
    let later = json!({ "from": "2999-01-01", "to": "2024-01-01" });
    let later = api.post(0, "/schedules/report/backfill", later).await;
    let later = later.has_problem(422, "HF3002");
    assert_eq!(later.body["errors"][0]["field"], "from");
    // The clock of a client may be a little ahead, and a Unix time needs no quotes.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let recent = json!({ "from": now.as_secs() - 5, "to": "5s" });
    let recent = api.post(0, "/schedules/report/backfill", recent).await;
    let recent = recent.has_problem(422, "HF3002");
    let detail = recent.body["detail"].as_str().unwrap();
    assert!(detail.contains("no time in this range"), "{detail}");
    for missing in [
        api.get(0, "/schedules/missing").await,
        api.post(0, "/schedules/missing/trigger", Value::Null).await,
    ] {
        missing.has_problem(404, "HF3003");
    }
    let delete = || api.call(0, Method::DELETE, "/schedules/report", Value::Null);
    delete().await.has_status(200);
    delete().await.has_problem(404, "HF3003");
}

pub(super) async fn the_list_has_pages_and_can_be_narrowed_by_a_prefix(api: &TestApi) {
    let names = ["audit", "bill-1", "bill-2", "bill-3", "clean"];
    for name in names {
        let mut schedule = nightly();
        schedule["name"] = name.into();
        api.post(0, "/schedules", schedule).await.has_status(200);
    }
    let page = async |query: &str| {
        let answer = api.get(1, &format!("/schedules?{query}")).await;
        let body = answer.has_status(200).body;
        let schedules = body["schedules"].as_array().unwrap().iter();
        let names: Vec<&Value> = schedules.map(|schedule| &schedule["name"]).collect();
        (json!(names), body["next_page_token"].clone())
    };
    let (first, token) = page("prefix=bill&page_size=2").await;
    assert_eq!(first, json!(["bill-1", "bill-2"]));
    let token = token.as_str().unwrap();
    let last = page(&format!("prefix=bill&page_size=2&page_token={token}")).await;
    assert_eq!(last, (json!(["bill-3"]), Value::Null));
    assert_eq!(page("").await, (json!(names), Value::Null));
    assert_eq!(page("overdue=true").await, (json!([]), Value::Null));
    for name in names {
        let path = format!("/schedules/{name}");
        let deleted = api.call(0, Method::DELETE, &path, Value::Null).await;
        deleted.has_status(200);
    }
}
