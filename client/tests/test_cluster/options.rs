//! Options that contradict each other or have no effect are reported.

use holdfast::{
    Call, ClientError, Each, Found, GiveUp, LimitSpec, Probe, Request, Retry, Runs, Status,
};

use super::*;

const ONCE: Workflow<(), ()> = Workflow::new("once");
const LOOK: Step<Probe<()>, Found<()>> = Step::new("look");

type Options = fn(Call<(), ()>) -> Call<(), ()>;

/// Completes a run with this ID, and returns its log.
async fn log_of<F>(id: &str, function: F) -> String
where
    F: AsyncFn(Cx, ()) -> Result<(), Fail> + Send + Sync + 'static,
{
    logs::capture();
    let cluster = TestCluster::new();
    let client = cluster.client();
    cluster
        .spawn(Worker::new(&client, "once").workflow(ONCE, function))
        .await;
    client
        .start(ONCE, id, ())
        .result_unless_held()
        .await
        .unwrap();
    [logs::lines_of(""), logs::lines_of(id)].concat().join("\n")
}

async fn log_of_two_calls(name: &'static str, options: Options) -> String {
    let function = async move |cx: Cx, (): ()| {
        for _ in 0..2 {
            options(cx.run(name, |_| async { Ok(()) })).await?;
        }
        Ok(())
    };
    log_of(name, function).await
}

#[tokio::test]
async fn a_step_that_is_at_most_once_gets_one_warning_unless_its_policy_decides_on_retries() {
    let cases: [(&str, Options, usize); 7] = [
        ("no-policy", Call::at_most_once, 1),
        (
            "only-then",
            |c| c.at_most_once().retry(Retry::default().then(GiveUp::Fail)),
            1,
        ),
        ("never", |c| c.at_most_once().retry(Retry::never()), 0),
        (
            "one",
            |c| c.retry(Retry::default().max_attempts(1)).at_most_once(),
            0,
        ),
        (
            "three",
            |c| c.at_most_once().retry(Retry::default().max_attempts(3)),
            0,
        ),
        ("daily", |c| c.at_most_once().retry(Retry::fixed(DAY)), 0),
        ("at-least-once", |c| c, 0),
    ];
    for (name, options, warnings) in cases {
        let log = log_of_two_calls(name, options).await;
        let warning =
            format!("step {name} is at most once, but the default retry policy repeats it");
        assert_eq!(log.matches(&warning).count(), warnings, "{name}: {log}");
    }
}

#[tokio::test]
async fn an_option_of_a_step_that_another_one_overrules_gets_a_warning() {
    let cases: [(&str, Options, &str); 3] = [
        (
            "probed",
            |c| c.at_most_once().reconcile(LOOK),
            "its probe decides",
        ),
        (
            "unprobed",
            |c| c.reconcile(LOOK).at_most_once(),
            "its probe is never called",
        ),
        (
            "never-thrice",
            |c| c.retry(Retry::never().max_attempts(3)),
            "makes one attempt",
        ),
    ];
    for (name, options, warning) in cases {
        let log = log_of_two_calls(name, options).await;
        assert!(log.contains(warning), "{name}: {log}");
    }
}

#[tokio::test]
async fn the_timeout_of_a_request_that_is_only_sent_gets_a_warning() {
    const RING: Request<(), ()> = Request::new("ring");
    let function = async |cx: Cx, (): ()| {
        cx.request("door", RING, ()).timeout(DAY).send();
        Ok(())
    };
    let log = log_of("ringing", function).await;
    assert!(
        log.contains("the timeout of request.ring has no effect"),
        "{log}"
    );
}

#[tokio::test]
async fn options_of_clients_and_workers_that_have_no_effect_get_warnings() {
    logs::capture();
    let (_cluster, client) = order_cluster().await;
    let start = client.start(ORDER, "order-1", "ada".to_owned());
    start.signal_id("click-1").await.unwrap();
    client.runs().parent("").page().await.unwrap();
    drop(orders(&client).limit("desk", LimitSpec::with_concurrency(1).burst(5)));
    let log = logs::lines_of("").join("\n");
    for warning in [
        "has the ID of a signal, but no signal",
        "such a filter matches all runs",
        "the burst of limit desk has no effect",
    ] {
        assert!(log.contains(warning), "{warning} is not in: {log}");
    }
}

#[tokio::test]
async fn a_batch_refuses_each_empty_filter_and_selects_all_runs_without_a_filter() {
    let (_cluster, client) = order_cluster().await;
    client
        .start(ORDER, "order-1", "ada".to_owned())
        .await
        .unwrap();
    let batch = client.batch("close", Each::Cancel(String::new()));
    let empty_filters: [fn(Runs) -> Runs; 9] = [
        |runs| runs.statuses(Vec::<Status>::new()),
        |runs| runs.workflow(""),
        |runs| runs.version(0),
        |runs| runs.parent(""),
        |runs| runs.step(""),
        |runs| runs.code(""),
        |runs| runs.cause(""),
        |runs| runs.text(" "),
        |runs| runs.attribute("customer", ""),
    ];
    for (position, filter) in empty_filters.into_iter().enumerate() {
        let found = batch.find(filter(client.runs()), 10).await;
        assert!(
            matches!(found, Err(ClientError::Refused { .. })),
            "{position}: {found:?}"
        );
    }
    assert_eq!(batch.find(client.runs(), 10).await.unwrap(), ["order-1"]);
}

#[test]
fn one_string_may_have_several_endpoints_unless_it_is_a_folder() {
    for (given, read) in [
        ("a:1, b:2", r#"["a:1", "b:2"]"#),
        ("file:a,b", r#"["file:a,b"]"#),
    ] {
        let builder = format!("{:?}", Client::builder().endpoints(&[given]));
        assert!(builder.contains(read), "{builder}");
    }
}

#[tokio::test]
async fn a_heartbeat_that_is_too_short_gets_a_warning() {
    let log = log_of_two_calls("hasty", |c| c.heartbeat(Duration::from_secs(1))).await;
    assert!(log.contains("step hasty has a heartbeat of less"), "{log}");
}

#[tokio::test]
async fn one_key_name_for_two_inputs_gets_a_warning() {
    const RENT: Step<u32, ()> = Step::new("rent");
    logs::capture();
    let cluster = TestCluster::new();
    let client = cluster.client();
    let function = async |cx: Cx, (): ()| {
        cx.step(RENT, 100).key_name("flat").await?;
        Ok(cx.step(RENT, 200).key_name("flat").await?)
    };
    let worker = Worker::new(&client, "once").workflow(ONCE, function);
    cluster.spawn(worker.step(RENT, async |_, _| Ok(()))).await;
    client.start(ONCE, "rents", ()).result().await.unwrap();
    let log = [logs::lines_of(""), logs::lines_of("rents")]
        .concat()
        .join("\n");
    assert!(log.contains("step rent has one key name"), "{log}");
}

#[tokio::test]
async fn a_step_that_calls_a_client_without_an_id_gets_a_warning() {
    logs::capture();
    let cluster = TestCluster::new();
    let client = cluster.client();
    let in_step = client.clone();
    let function = async move |cx: Cx, (): ()| {
        let client = in_step.clone();
        let send = move |_| {
            let client = client.clone();
            async move {
                let door = client.run_json("door");
                let start = |workflow| client.start_text(workflow, "lamp", "null");
                drop(door.signal_text("ring", "null").id("first").await);
                drop(door.signal_text("kick", "null").await);
                drop(start("plain").await);
                drop(
                    start("again")
                        .if_ended(holdfast::Ended::NewGeneration)
                        .await,
                );
                drop(door.request_text("knock", "null").id("first").await);
                drop(door.request_text("shout", "null").await);
                Ok(())
            }
        };
        Ok(cx.run("visit", send).await?)
    };
    cluster
        .spawn(Worker::new(&client, "once").workflow(ONCE, function))
        .await;
    client.start(ONCE, "visit", ()).result().await.unwrap();
    let log = [logs::lines_of(""), logs::lines_of("visit")]
        .concat()
        .join("\n");
    for wrong in ["request shout", "signal kick", "generation of again"] {
        assert!(log.contains(&format!("{wrong} without an ID")), "{log}");
    }
    for right in ["request knock", "signal ring", "generation of plain"] {
        assert!(!log.contains(right), "{log}");
    }
}

#[tokio::test]
async fn a_step_that_replaces_a_saved_value_without_reading_it_gets_a_warning() {
    async fn poll(cx: holdfast::StepCx, reads: bool) -> holdfast::StepResult<()> {
        if reads {
            cx.saved::<u32>()?;
        }
        cx.save(&cx.attempt()).await?;
        cx.save(&(10 * cx.attempt())).await?;
        match cx.attempt() {
            1 => Err(holdfast::StepError::retryable("the job is not done")),
            _ => Ok(()),
        }
    }
    let function = async |cx: Cx, (): ()| {
        cx.run("careful-job", |cx| poll(cx, true)).await?;
        Ok(cx.run("hasty-job", |cx| poll(cx, false)).await?)
    };
    logs::capture();
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "once").workflow(ONCE, function);
    cluster.spawn(worker).await;
    client.start(ONCE, "jobs", ()).result().await.unwrap();
    let log = logs::lines_of("").join("\n");
    assert!(
        log.contains("step hasty-job replaces the saved value"),
        "{log}"
    );
    assert!(!log.contains("step careful-job replaces"), "{log}");
}
