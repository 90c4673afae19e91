//! Options that contradict each other or have no effect are reported.

use std::sync::atomic::{AtomicU32, Ordering};

use holdfast::{Call, ClientError, Each, GiveUp, LimitSpec, Request, Retry, Runs, Status};

use super::*;

const ONCE: Workflow<(), ()> = Workflow::new("once");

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
async fn a_run_with_a_wrong_option_is_quarantined_and_completes_once_its_code_is_fixed() {
    static IN_FLIGHT: AtomicU32 = AtomicU32::new(0);
    let function = async |cx: Cx, (): ()| {
        let naps = [cx.sleep(DAY), cx.sleep(DAY)];
        let limit = IN_FLIGHT.load(Ordering::Relaxed);
        cx.branches(naps).max_in_flight(limit).await?;
        Ok(())
    };
    let cluster = TestCluster::new();
    let client = cluster.client();
    let worker = Worker::new(&client, "once").workflow(ONCE, function);
    cluster.spawn(worker).await;
    let run = client.start(ONCE, "naps", ()).await.unwrap();
    let reason = run.result_unless_held().await.unwrap_err().to_string();
    assert!(reason.contains("max_in_flight is 0"), "{reason}");
    IN_FLIGHT.store(1, Ordering::Relaxed);
    run.resume().await.unwrap();
    run.result_unless_held().await.unwrap();
}

#[tokio::test]
async fn a_start_with_the_id_of_a_signal_but_no_signal_is_refused() {
    const RING: Request<(), ()> = Request::new("ring");
    let (_cluster, client) = order_cluster().await;
    let start = || {
        let start = client.start(ORDER, "order-1", "ada".to_owned());
        start.signal_id("click-1")
    };
    let alone = start().await.unwrap_err().to_string();
    let with_request = start().request(RING, ()).await.unwrap_err().to_string();
    for why in [alone, with_request] {
        assert!(why.contains("add the signal, or remove the ID"), "{why}");
    }
    assert!(client.runs().page().await.unwrap().unwrap().is_empty());
}

#[tokio::test]
async fn a_list_with_an_empty_filter_is_refused() {
    let (_cluster, client) = order_cluster().await;
    let why = client.runs().parent("").page().await.unwrap_err();
    assert!(why.to_string().contains("leave the filter out"), "{why}");
}

#[tokio::test]
#[should_panic(expected = "the burst of limit desk needs a rate")]
async fn a_worker_with_a_burst_but_no_rate_does_not_run() {
    let cluster = TestCluster::new();
    let limit = LimitSpec::with_concurrency(1).burst(5);
    let worker = orders(&cluster.client()).limit("desk", limit);
    cluster.spawn(worker).await;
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
