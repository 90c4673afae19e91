//! Requests and streams begin once no node of release 0.2.0 is left, and its workers never get a run that has them.

use std::{path::Path, process::Stdio};

use holdfast::{Cx, Fail, Request, Signal, Status, Step, StepCx, Stream, View, Worker, Workflow};
use holdfast_local::cluster::{Process, ProcessSpec};

use crate::{
    support::{ClusterOptions, CommandOutput, TIMEOUT, TestCluster, record, worker_client},
    upgrade::{build_released, make_leader, replace_program},
};

/// The last release without requests and streams.
const RELEASE: &str = "0.2.0";

/// The worker `office` of the release has a workflow with this name and these types, too.
const LUNCH: Workflow<String, ()> = Workflow::new("lunch");
const SPEAK: Step<(), ()> = Step::new("speak");
const ADD: Request<u32, u32> = Request::new("add");
const WORDS: Stream<String> = Stream::new("words");
const STAGE: View<String> = View::new("stage");
const GO: Signal<()> = Signal::new("go");

async fn lunch(cx: Cx, kind: String) -> Result<(), Fail> {
    cx.publish(STAGE, kind.clone());
    match kind.as_str() {
        "receives" => {
            let mut sum = 0;
            loop {
                let request = cx.receive(ADD).await?;
                sum += request.input;
                request.reply(sum);
            }
        }
        "step-emits" => return Ok(cx.step(SPEAK, ()).await?),
        "function-emits" => cx.emit(WORDS, "from the function".to_owned()),
        _ => {}
    }
    Ok(cx.wait(GO).await?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let worker = Worker::new(&worker_client().await, "office")
        .workflow(LUNCH, lunch)
        .step(SPEAK, async |cx: StepCx, ()| {
            record(&cx, "speak");
            cx.emit(WORDS, "from the step".to_owned()).await
        });
    worker.run().await.unwrap();
}

/// Starts a run whose id is its kind.
async fn start(test: &TestCluster, kind: &str) {
    test.client
        .start(LUNCH, kind, kind.to_owned())
        .await
        .unwrap();
}

/// The commands run at the same time, because each of them tries for a while.
fn assert_refused(test: &TestCluster) {
    let lines = [
        "run request receives add 100 --within 5s",
        "run request entity add 100 --start lunch --start-input receives --no-wait",
        "run reply receives r-1 --within 5s",
        "run withdraw receives r-1",
        "run follow plain words",
        "run token plain words",
        "run view plain stage --next",
    ];
    let commands = lines.map(|line| {
        let mut command = test.holdfast(&line.split(' ').collect::<Vec<_>>());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().unwrap()
    });
    let outputs = commands.map(|command| CommandOutput::of(&command.wait_with_output().unwrap()));
    for (line, output) in lines.iter().zip(outputs) {
        let is_refused = output.code != Some(0) && output.stdout.is_empty();
        assert!(
            is_refused && output.stderr.contains("release"),
            "{line}: {output:#?}"
        );
    }
    test.call("run show plain").exits_with(0, &["go: waiting"]);
    assert_eq!(test.printed("run view plain stage"), "\"plain\"\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released program: scripts/test/releases --night"]
async fn requests_and_streams_are_refused_while_an_old_node_is_a_member_and_begin_after_the_upgrade()
 {
    let released = build_released(&[RELEASE]);
    let current = Path::new(env!("CARGO_BIN_EXE_holdfast"));
    let test = TestCluster::start(ClusterOptions {
        program: &released,
        ..ClusterOptions::default()
    })
    .await;
    test.wait_newest_level().await;
    let worker = test.worker("office");
    test.wait_served("lunch", 1).await;
    for kind in ["plain", "receives", "step-emits", "function-emits"] {
        start(&test, kind).await;
    }
    test.wait_status("plain", Status::Waiting).await;
    test.wait_recorded("step-emits", "speak").await;
    assert_refused(&test);
    for id in [1, 2] {
        replace_program(&test, id, current).await;
    }
    for leader in [3, 1] {
        make_leader(&test, leader).await;
        assert_refused(&test);
    }
    assert!(test.cluster.node(3).is_running() && worker.is_running());
    test.call("step attempts step-emits")
        .exits_with(0, &["cannot emit to streams"]);

    replace_program(&test, 3, current).await;
    test.wait_newest_level().await;
    // None of the refused requests is handled.
    assert_eq!(test.printed("run request receives add 1"), "1\n");
    test.call("run show entity").exits_with(3, &[]);
    test.call("run signal function-emits go").exits_with(0, &[]);
    test.call("run retry step-emits"); // Its next attempt may be some time away.
    for (run, text) in [
        ("step-emits", "from the step"),
        ("function-emits", "from the function"),
    ] {
        test.result(run).await.unwrap();
        assert_eq!(test.printed(&format!("run follow {run}")), text);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the released program: scripts/test/releases --night"]
async fn an_old_worker_never_gets_a_run_whose_journal_has_requests_or_streams() {
    let office = build_released(&[RELEASE, "office"]);
    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    let current = test.worker("office");
    test.wait_served("lunch", 1).await;
    let runs = ["receives", "function-emits"];
    for kind in runs {
        start(&test, kind).await;
        test.wait_status(kind, Status::Waiting).await;
    }
    current.stop(TIMEOUT).await.unwrap();

    let old = ProcessSpec::new("old", &office, test.folder().join("old.log"));
    let _old = Process::start(old.env("HOLDFAST_ENDPOINTS", test.endpoints().join(","))).unwrap();
    test.call("run request receives add 1 --request-id r-1 --no-wait")
        .exits_with(0, &[]);
    test.call("run signal function-emits go").exits_with(0, &[]);
    // The old worker takes a run that became ready after these.
    start(&test, "plain").await;
    test.wait_status("plain", Status::Waiting).await;
    for kind in runs {
        test.call(&format!("run explain {kind}"))
            .exits_with(0, &["for a worker of a newer release"]);
    }
    let export = test.folder().join("receives.json");
    std::fs::write(&export, test.printed("run export receives")).unwrap();
    let [office, export] = [&office, &export].map(|path| path.to_str().unwrap());
    test.call_args(&["replay", "--worker", office, export])
        .exits_with(
            1,
            &["has requests or streams, which the worker does not know"],
        );

    let _current = test.worker_named("office", "again");
    assert_eq!(test.printed("run reply receives r-1"), "1\n");
    test.result("function-emits").await.unwrap();
}
