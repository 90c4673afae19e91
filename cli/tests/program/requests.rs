//! `holdfast run request`, `reply` and `withdraw` report each outcome of a request as what it is.

use std::process::Stdio;

use holdfast::{Cx, Fail, Request, Signal, Status, View, Worker, Workflow};
use holdfast_local::cluster::Process;
use serde_json::{Value, json};

use crate::{
    http_client,
    support::{CommandOutput, TestCluster, worker_client},
    terminal::TerminalCommand,
};

const CART: Workflow<Option<u32>, u32> = Workflow::new("cart");
const ADD: Request<u32, u32> = Request::new("add");
const TELL: Request<String, u32> = Request::new("tell");
const GO: Signal<()> = Signal::new("go");
const ITEMS: View<u32> = View::new("items");

/// Counts from its input on. A request `tell` says how it is to be treated.
async fn cart(cx: Cx, first: Option<u32>) -> Result<u32, Fail> {
    let mut items = cx.folded().or(first).unwrap_or(0);
    loop {
        let request = cx.receive((ADD, TELL)).await?;
        if let Some(add) = request.of(ADD) {
            items += add.input;
            cx.publish(ITEMS, items);
            add.reply(items);
        } else if let Some(tell) = request.of(TELL) {
            match tell.input.as_str() {
                "fold" => return cx.fold(items).await,
                "end" => return Ok(items),
                "hold" => {
                    cx.wait(GO).await?;
                    tell.reply(items);
                }
                _ => tell.refuse("EMPTY", "the cart is empty"),
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let worker = Worker::new(&worker_client().await, "carts");
    worker.workflow(CART, cart).run().await.unwrap();
}

/// Starts a cluster with the run `cart-7`, whose first request `first` has added two items to ten.
async fn cluster_with_cart() -> (TestCluster, Process) {
    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    let worker = test.worker("carts");
    test.wait_served("cart", 1).await;
    let first = "run request cart-7 add 2 --request-id first --start cart --start-input 10";
    assert_eq!(test.printed(first), "12\n");
    (test, worker)
}

/// Sends the request `held`, which the workflow receives and does not reply to before the signal `go`.
async fn hold(test: &TestCluster) {
    let sent = test.call("run request cart-7 tell hold --request-id held --no-wait");
    sent.exits_with(0, &["Get the reply with: holdfast run reply cart-7 held"]);
    assert_eq!(sent.stdout, "held\n");
    test.wait_until("the workflow waits for its signal", async |test| {
        let run = test.client.run(CART, "cart-7").describe().await.ok()?;
        run.open.iter().any(|open| open.name == "go").then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_is_handled_once_also_after_a_fold_and_after_the_end_of_its_run() {
    let (test, _worker) = cluster_with_cart().await;
    let repeat = "run request cart-7 add 2 --request-id first";
    assert_eq!(test.printed(repeat), "12\n");
    test.call("run request cart-7 add 3 --request-id first")
        .exits_with(8, &["[HF2007]"]);
    test.call("run request cart-7 tell fold --request-id folds").fails_with(
        5,
        "[HF2011] request folds of run cart-7 may have been handled in part: the workflow has received it, and has folded without a reply",
    );
    assert_eq!(test.printed(repeat), "12\n");
    assert_eq!(test.printed("run request cart-7 add 1"), "13\n");
    test.call("run request cart-7 tell end").exits_with(
        5,
        &["[HF2011]", "the run has ended without a reply: completed"],
    );
    assert_eq!(test.printed(repeat), "12\n");
    assert_eq!(test.printed("run reply cart-7 first"), "12\n");

    let late = "run request cart-7 add 5 --request-id late";
    let advice = "--start WORKFLOW --if-ended new-generation";
    for line in [late, &format!("{late} --no-wait")] {
        let unhandled = test.call(line);
        unhandled.exits_with(8, &["[HF2010]", "was not handled", advice]);
        assert_eq!(unhandled.stdout, "");
    }
    let again = format!("{late} --start cart --if-ended new-generation");
    assert_eq!(test.printed(&again), "5\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_of_the_workflow_and_of_the_cluster_say_why() {
    let (test, _worker) = cluster_with_cart().await;
    let refused = "run request cart-7 tell checkout --request-id pay";
    test.call(refused).fails_with(
        4,
        "[HF2008] request pay of run cart-7 was refused [EMPTY]: the cart is empty",
    );
    let resource = test
        .call(&format!("{refused} -o json"))
        .exits_with(4, &[])
        .json();
    assert_eq!(resource["state"], "refused");
    assert_eq!(resource["refusal"]["code"], "EMPTY");
    test.call("run request cart-7 add many")
        .exits_with(4, &["[HF2008]", "[INPUT_TYPE]"]);
    test.call("run request cart add 1").exits_with(
        3,
        &["[HF3003]", "add --start WORKFLOW", "did you mean cart-7?"],
    );
    test.call("run reply cart-7 unknown")
        .exits_with(3, &["unknown"]);

    let run = test.client.run(CART, "cart-7");
    let large = json!("x".repeat(250_000)).to_string();
    for _ in 0..16 {
        run.request_text("unread", &large).send().await.unwrap();
    }
    let file = test.folder().join("large.json");
    std::fs::write(&file, large).unwrap();
    test.call(&format!("run request cart-7 unread @{}", file.display()))
        .exits_with(8, &["[HF2003]"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pending_request_says_how_to_go_on_and_can_be_withdrawn_until_it_is_received() {
    let (test, _worker) = cluster_with_cart().await;
    hold(&test).await;
    let queued = "run request cart-7 add 1 --request-id queued --within 10ms";
    let ways = [
        "request queued of run cart-7 is queued, and may still be handled: waiting for signal go",
        "to wait for it: holdfast run reply cart-7 queued",
        "to take it back: holdfast run withdraw cart-7 queued",
    ];
    test.call(queued).exits_with(6, &ways);
    let received = test.call("run reply cart-7 held --within 0");
    received.exits_with(6, &["was received, and has no reply yet"]);
    assert!(!received.stderr.contains("withdraw"), "{received:?}");
    let open = [
        "requests  add: 1 queued, 0 received without a reply",
        "requests  tell: 0 queued, 1 received without a reply",
    ];
    test.call("run show cart-7").exits_with(0, &open);

    test.call("run withdraw cart-7 held")
        .exits_with(8, &["was not withdrawn", "holdfast run reply cart-7 held"]);
    test.call("run withdraw cart-7 queued")
        .exits_with(0, &["Withdrew request queued of run cart-7"]);
    test.call("run withdraw cart-7 typo")
        .exits_with(0, &["has not got a request typo"]);
    test.call(queued)
        .exits_with(8, &["[HF2009]", "not handled"]);
    test.call("run signal cart-7 go").exits_with(0, &[]);
    assert_eq!(test.printed("run reply cart-7 held"), "12\n");
    assert_eq!(test.printed("run request cart-7 add 0"), "12\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_request_names_its_generated_id() {
    let (test, _worker) = cluster_with_cart().await;
    let mut command = test.holdfast(&["run", "request", "cart-7", "unread"]);
    let waiting = command.stderr(Stdio::piped()).spawn().unwrap();
    test.wait_until("the request is queued", async |test| {
        let run = test.client.run(CART, "cart-7").describe().await.ok()?;
        run.open_requests.first().map(drop)
    })
    .await;
    let pid = rustix::process::Pid::from_child(&waiting);
    rustix::process::kill_process(pid, rustix::process::Signal::INT).unwrap();
    let output = CommandOutput::of(&waiting.wait_with_output().unwrap());
    output.exits_with(
        6,
        &["interrupted; to retry without sending the request twice"],
    );
    let id = output.stderr.split_whitespace().last().unwrap();
    test.call(&format!("run withdraw cart-7 {id}"))
        .exits_with(0, &["Withdrew"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_journal_the_tree_and_the_export_of_a_run_have_its_requests() {
    let (test, _worker) = cluster_with_cart().await;
    test.call("run request cart-7 tell secret --request-id secret-id")
        .exits_with(4, &[]);
    let shown = [
        "add, tell: waiting",
        "receive  #",
        "#0 waiting for request add, tell",
        "#0 request add received (first): 2",
        "replied to first: 12",
        "refused secret-id [EMPTY]: the cart is empty",
    ];
    test.call("run show cart-7 --journal --payloads")
        .exits_with(0, &shown);

    let url = format!("{}/api/v1/runs/cart-7/replies/first", test.endpoints()[0]);
    let response = http_client()
        .get(url)
        .send()
        .await
        .unwrap()
        .text()
        .await
        .unwrap();
    let resource = test.call("run reply cart-7 first -o json").json();
    assert_eq!(resource, serde_json::from_str::<Value>(&response).unwrap());
    assert_eq!(resource["reply"], 12);

    let redacted = test.printed("run export cart-7 --redact");
    assert!(redacted.contains(r#""request": "tell""#), "{redacted}");
    for data in ["secret", "first", "the cart is empty"] {
        assert!(!redacted.contains(data), "{data}: {redacted}");
    }
    let file = test.folder().join("cart-7.json");
    std::fs::write(&file, test.printed("run export cart-7")).unwrap();
    let worker = format!(
        "TEST_ENDPOINTS=$HOLDFAST_ENDPOINTS '{}' --ignored --exact requests::worker_process",
        std::env::current_exe().unwrap().display()
    );
    test.call_args(&["replay", "--worker", &worker, file.to_str().unwrap()])
        .exits_with(0, &["The code fits 1 run"]);

    let watch = TerminalCommand::start(test.holdfast(&["run", "watch", "cart-7"]));
    let watch = watch.wait_for("add, tell");
    test.call("run cancel cart-7").exits_with(0, &[]);
    let tree = [
        "✓ add  replied",
        "× tell  refused [EMPTY]",
        "⧖ add, tell  waiting",
    ];
    watch.finish().exits_with(5, &tree);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_view_is_followed_until_its_run_ends_and_its_next_value_can_be_awaited() {
    let (test, _worker) = cluster_with_cart().await;
    test.call("run view cart-7 items --next --within 300ms")
        .exits_with(6, &["gave up waiting for another value"]);
    let following =
        TerminalCommand::start(test.holdfast(&["run", "view", "cart-7", "items", "--follow"]));
    let following = following.wait_for("12\n");
    assert_eq!(test.printed("run request cart-7 add 1"), "13\n");
    let following = following.wait_for("12\n13\n");

    let mut next = test.holdfast(&["run", "view", "cart-7", "items", "--next"]);
    let mut next = next.stdout(Stdio::piped()).spawn().unwrap();
    let run = test.client.run(CART, "cart-7");
    // The command does not say when it has begun to wait.
    test.wait_until("the next value is printed", async |_| {
        run.request(ADD, 1).await.unwrap();
        next.try_wait().unwrap()
    })
    .await;
    let next = CommandOutput::of(&next.wait_with_output().unwrap());
    assert!(
        next.exits_with(0, &[]).json().as_u64() > Some(13),
        "{next:?}"
    );

    test.call("run request cart-7 tell end").exits_with(5, &[]);
    test.wait_status("cart-7", Status::Completed).await;
    let (all, last) = (following.finish(), test.printed("run view cart-7 items"));
    assert!(all.exits_with(0, &[]).stdout.ends_with(&last), "{all:?}");
    test.call("run view cart-7 items --next")
        .exits_with(8, &["has ended, so view \"items\" keeps its value"]);
    test.call("run view cart-7 typo --follow")
        .exits_with(3, &["has not published"]);
}
