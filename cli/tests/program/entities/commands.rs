//! The command line reads, repairs, deploys and replays entities.

use holdfast::Status;

use super::Bank;
use crate::support::CommandOutput;

#[tokio::test(flavor = "multi_thread")]
async fn a_state_is_read_without_a_worker_and_replaced_only_if_it_is_unchanged() {
    let mut bank = Bank::open(1).await;
    let outdated = bank.revision();
    bank.call("run request ada deposit 20");
    bank.workers.clear();
    let revision = bank.revision();
    let state = bank.test.call("run state ada");
    assert_eq!(state.json(), serde_json::json!({ "deposits": [10, 20] }));
    assert_eq!(state.stderr.trim(), format!("revision {revision}"));

    let replace = |state: &str, revision: &str| {
        bank.test.call(&format!(
            "run replace-state ada {state} --revision {revision} --reason ticket-12"
        ))
    };
    replace("{}", &outdated).exits_with(8, &["has changed since it was read"]);
    replace("ada.json", &revision).exits_with(2, &["write @ before"]);
    replace(r#"{"deposits":[3]}"#, &revision).exits_with(0, &["Replaced the state of ada"]);
    assert_eq!(bank.deposits().await, [3]);
    bank.shows(
        "run show ada --journal",
        &["the state was replaced: ticket-12"],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_or_cancelled_request_is_undone_and_the_entity_goes_on() {
    let bank = Bank::open(1).await;
    bank.test
        .call("run cancel ada")
        .exits_with(8, &["without a request in progress"]);
    bank.hold("one").await;
    bank.shows(
        "run show ada",
        &["entity  with handlers: deposit", "handling  request one"],
    );
    bank.call("run pause ada");
    assert_eq!(bank.call("run list --stuck -o id"), "ada");
    bank.shows("run explain ada", &["holdfast run refuse ada one"]);
    bank.call("run refuse ada one --reason wrong");
    bank.test
        .call("run reply ada one")
        .exits_with(4, &["CANCELLED", "wrong"]);
    bank.test
        .call("run refuse ada one")
        .exits_with(8, &["no open request"]);

    bank.hold("two").await;
    bank.shows("run cancel ada", &["The entity goes on"]);
    assert_eq!(bank.call("run request ada deposit 1"), "11");
    assert_eq!(bank.test.records().count("ada", "release"), 2);
    let history = [
        "request deposit 10 (first) replied: 10",
        "handling request hold 7 (one)",
        "request hold 7 (one) refused [CANCELLED]: wrong",
    ];
    bank.shows("run show ada --journal --payloads", &history);
    let tap = std::fs::read_to_string(bank.test.tap(1)).unwrap();
    assert!(tap.contains(r#""replied":["first"]"#) && tap.contains("refuse-request"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_terminated_entity_restarts_with_its_state_and_never_without_it() {
    let mut bank = Bank::open(1).await;
    bank.hold("one").await;
    bank.shows(
        "run terminate ada --reason audit --yes",
        &["holdfast run restart ada"],
    );
    bank.test
        .call("run restart ada --from reserve")
        .exits_with(8, &["entity"]);
    bank.test
        .call("run restart ada --from-beginning")
        .exits_with(2, &["continues with its state"]);
    bank.add_version_2("function").await;
    bank.call("deploy set account@v2");
    bank.test
        .call("run restart ada")
        .exits_with(8, &["no handlers"]);
    bank.call("deploy set account@v1");
    bank.shows(
        "run restart ada",
        &["No effect happens again", "continues with its state"],
    );
    assert_eq!(bank.call("run request ada deposit 1"), "11");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_that_a_version_cannot_read_is_reported_and_can_be_repaired() {
    let mut bank = Bank::open(1).await;
    bank.add_version_2("renamed").await;
    bank.test
        .call("deploy check account@v2")
        .exits_with(8, &["deposits", "entities take a new version"]);
    bank.shows("deploy set account@v2", &["from their next request on"]);
    bank.call("run request ada count --no-wait --request-id count");
    bank.test.wait_status("ada", Status::Quarantined).await;
    bank.shows("run explain ada", &["holdfast run replace-state"]);
    let (state, revision) = (r#"{"amounts":[10]}"#, bank.revision());
    bank.call(&format!(
        "run replace-state ada {state} --revision {revision} --reason renamed"
    ));
    assert_eq!(bank.call("run reply ada count"), "1");
}

fn replay(bank: &Bank, run: &str, kind: &str, version: &str) -> CommandOutput {
    let file = bank.test.folder().join("export.json");
    std::fs::write(&file, bank.call(&format!("run export {run}"))).unwrap();
    let worker = format!(
        "TEST_WORKER_KIND={kind} TEST_ENDPOINTS=$HOLDFAST_ENDPOINTS '{}' --ignored --exact entities::worker_process",
        std::env::current_exe().unwrap().display()
    );
    bank.test.call_args(&[
        "replay",
        "--worker",
        &worker,
        "--as",
        version,
        file.to_str().unwrap(),
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn the_replay_of_an_entity_checks_its_state_and_only_its_request_in_progress() {
    let bank = Bank::open(1).await;
    replay(&bank, "ada", "renamed", "v2").exits_with(8, &["deposits"]);
    bank.hold("secret-id").await;
    replay(&bank, "ada", "accounts", "v1").exits_with(0, &["fits 1 run"]);
    replay(&bank, "ada", "fee", "v1").exits_with(8, &["reserve"]);
    let redacted = bank.call("run export ada --redact");
    assert!(
        !redacted.contains("secret") && !redacted.contains("deposits"),
        "{redacted}"
    );

    bank.call("run signal ada go");
    bank.call("run reply ada secret-id");
    replay(&bank, "ada", "fee", "v1").exits_with(0, &["fits 1 run"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn workflows_with_requests_and_key_names_are_exported_and_replayed() {
    let mut bank = Bank::open(1).await;
    bank.add_payer("").await;
    for name in ["pay", "spread"] {
        bank.call(&format!(
            r#"run start {name} ["ada",60000] --id {name} --wait=30s"#
        ));
        replay(&bank, name, "payer", "v1").exits_with(0, &["fits 1 run"]);
    }
    bank.shows(
        "run export pay -o jsonl",
        &[r#""key_name":"secret-bill""#, r#""run_id":"ada""#],
    );
    bank.shows(
        "run show spread --journal",
        &["request deposit to ada sent with a delay of 1m"],
    );
    bank.test
        .call("run state pay")
        .exits_with(2, &["no entity"]);
}
