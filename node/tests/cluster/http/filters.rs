//! Filters, counts and causes of runs.

use holdfast_proto::{error_texts::ErrorTexts, v1};
use holdfast_scheduler::values::cause::first_quote;

use super::*;
use crate::{
    harness::{advance, attempt_outcome, charge},
    http_client,
};

/// A cluster in which the step `charge` of two runs has failed, and is retried in an hour. A third run is cancelled.
async fn api_with_an_outage() -> (TestApi, Worker) {
    let cluster = Cluster::formed(1).await;
    let mut worker = cluster.worker(1).await;
    let http = http_client();
    let api = TestApi { cluster, http };
    for id in ["Order-1", "Order-2"] {
        api.start(0, id).await.has_status(201);
        let drive = worker.drive().await;
        let begun = worker
            .advance(advance(&drive, 1, vec![], vec![charge(0)]))
            .await;
        let refused = v1::attempt_outcome::Kind::Retryable(v1::Retryable {
            message: format!("connection refused for {id}{}", " and so on".repeat(50)),
            after_ms: 3_600_000,
            not_yet: false,
        });
        let failed = v1::StepResult {
            entry: 0,
            fence: begun.grants[0].fence,
            outcome: Some(attempt_outcome(refused)),
        };
        worker
            .advance(advance(&drive, 2, vec![failed], vec![]))
            .await;
    }
    let later = json!({ "workflow": "order", "id": "later", "input": "1", "at": "1h" });
    api.post(0, "/runs", later).await.has_status(201);
    api.post(0, "/runs/later/cancel", Value::Null)
        .await
        .has_status(200);
    (api, worker)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_is_one_cause_whose_runs_are_listed_and_counted_by_the_same_filters() {
    let (api, _worker) = api_with_an_outage().await;
    let get = async |path: &str| api.get(1, path).await.has_status(200).body;
    let exactly = |count: usize| json!({ "count": count, "exact": true });
    assert_eq!(get("/overview").await["retrying"], exactly(2));
    assert_eq!(get("/runs/Order-1").await["retrying"], true);

    let errors = get("/errors").await["errors"].take();
    assert_eq!(errors.as_array().unwrap().len(), 1, "{errors}");
    let row = &errors[0];
    assert_eq!(
        (&row["step"], &row["retrying"]),
        (&json!("charge"), &json!(2))
    );
    let oldest = get("/runs?text=order-1").await["runs"][0].take();
    let error = &oldest["error"];
    assert_eq!(oldest["retrying"], true);
    assert_eq!(
        (&error["cause"], &error["since"]),
        (&row["cause"], &row["first"])
    );
    assert!(error["next_try"].is_string() && error["next_try"] == row["next_try"]);
    assert_eq!(error["message"].as_str().unwrap().len(), 300);

    let cause = format!("cause={}", row["cause"].as_str().unwrap());
    for (filters, expected) in [
        (cause.as_str(), "Order-1 Order-2"),
        ("activity=retrying&step=charge", "Order-1 Order-2"),
        ("step=ship", ""),
        ("code=DECLINED", ""),
        ("status=waiting&status=cancelled", "Order-1 Order-2 later"),
        ("text=LATE", "later"),
        (
            "started_after=1h ago&started_before=1h",
            "Order-1 Order-2 later",
        ),
        ("started_after=1h", ""),
        ("started_before=2020-01-01", ""),
        ("ended_after=1h ago", "later"),
        ("ended_before=1h ago", ""),
    ] {
        let page = get(&format!("/runs?{filters}")).await;
        let runs = page["runs"].as_array().unwrap().iter();
        let mut ids: Vec<&str> = runs.map(|run| run["id"].as_str().unwrap()).collect();
        ids.sort_unstable();
        assert_eq!(ids.join(" "), expected, "{filters}");
        let counts = get(&format!("/run-counts?{filters}")).await;
        assert_eq!(counts["total"], exactly(ids.len()), "{filters}");
    }
    let counts = get("/run-counts").await;
    assert_eq!(counts["by_status"]["timed_out"], exactly(0));
    let by_status = json!({ "waiting": 2, "cancelled": 1 });
    let version =
        json!({ "workflow": "order", "version": 1, "retrying": 2, "by_status": by_status });
    assert_eq!(counts["by_version"], json!([version]));
    let ended = get("/run-counts?ended_after=1h ago").await;
    assert_eq!(ended["by_second"][0]["other"], 1);

    for (filters, field) in [
        ("activity=sleeping", "activity"),
        ("cause=17", "cause"),
        ("text=", "text"),
        ("ended_after=soon", "ended_after"),
        ("ended_after=1h ago&ended_before=2h ago", "ended_before"),
        ("stpe=charge", "stpe"),
    ] {
        for route in ["/runs", "/run-counts"] {
            let refused = api.get(1, &format!("{route}?{filters}")).await;
            let refused = refused.has_problem(422, "HF3002").body;
            assert_eq!(refused["errors"][0]["field"], field, "{refused}");
        }
    }
}

#[test]
fn filters_see_as_much_of_a_message_as_replies_show() {
    for character in (' '..='~').chain(['„', '“', '«', '’']) {
        for text in [
            format!("card{character}4242"),
            format!("card {character}4242"),
        ] {
            let mut shown = text.clone();
            shown.cut_at_quotes();
            let searched = &text[..first_quote(&text).unwrap_or(text.len())];
            assert_eq!(searched, shown.trim_end_matches('…'));
        }
    }
}
