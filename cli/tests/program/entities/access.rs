//! What API keys may do with entities, and with the requests of their workflows.

use super::{Bank, far_from_ada};

/// Returns an admin key. Calls without a key still succeed.
pub(super) fn first_key(bank: &Bank) -> String {
    bank.call("key create root --role admin --grace 1h")
}

pub(super) fn create(bank: &Bank, admin: &str, what: &str) -> String {
    let created = bank.call_with(admin, &format!("key create {what}"));
    created.exits_with(0, &[]).stdout.trim().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_operators_of_its_workflow_repair_an_entity_and_the_audit_log_names_them() {
    let bank = Bank::open(1).await;
    bank.call("run pause ada");
    bank.call("run request ada deposit 1 --no-wait --request-id late");
    let admin = first_key(&bank);
    let client = create(&bank, &admin, "app --role client");
    let starter = create(&bank, &admin, "form --role starter");
    let other = create(&bank, &admin, "max --role operator --workflow vault");
    let own = create(&bank, &admin, "mia --role operator --workflow account");
    bank.call_with(&client, "run state ada")
        .exits_with(0, &["deposits"]);
    bank.call_with(&starter, "run state ada")
        .exits_with(9, &["HF4006"]);
    bank.call_with(&other, "run state ada")
        .exits_with(9, &["HF4007"]);
    let replace = format!(
        "run replace-state ada {{}} --revision {} --reason ticket-12",
        bank.revision()
    );
    for repair in [replace.as_str(), "run refuse ada late --reason wrong"] {
        bank.call_with(&client, repair).exits_with(9, &["HF4006"]);
        bank.call_with(&other, repair).exits_with(9, &["HF4007"]);
        bank.call_with(&own, repair).exits_with(0, &[]);
    }
    bank.call_with(&admin, "audit")
        .exits_with(0, &["replace-state", "ticket-12", "late: wrong"]);
    bank.shows(
        "run show ada",
        &["replace-state by mia", "refuse-request by mia"],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_viewer_sees_no_state_no_inputs_no_replies_and_no_quotes() {
    let bank = Bank::open(1).await;
    bank.call("run request ada deposit 987654321");
    bank.test
        .call("run request ada deposit 0")
        .exits_with(4, &["secret"]);
    bank.call("run request ada forward secret --no-wait");
    bank.wait_shown("run show ada", "go: waiting").await;
    let viewer = create(&bank, &first_key(&bank), "eve --role viewer");
    bank.shows("run export ada", &["9876543", "secret"]);
    let export = bank.call_with(&viewer, "run export ada");
    export.exits_with(0, &["$hidden", "nothing for …"]);
    assert!(
        !export.stdout.contains("9876543") && !export.stdout.contains("secret"),
        "{export:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cycle_is_explained_only_to_keys_that_see_all_of_its_runs() {
    let bank = Bank::open(1).await;
    let vault = bank.deadlock().await;
    let key = create(
        &bank,
        &first_key(&bank),
        "eve --role viewer --workflow account",
    );
    let explained = bank.call_with(&key, "run explain ada");
    explained.exits_with(0, &[&format!("reply of {vault}")]);
    assert!(!explained.stdout.contains("each other"), "{explained:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_sends_no_request_to_a_workflow_that_its_key_does_not_name() {
    let mut bank = Bank::open(1).await;
    let key = create(
        &bank,
        &first_key(&bank),
        "payer --role worker --workflow pay --workflow spread",
    );
    bank.add_payer(&key).await;
    for target in ["ada", "new"] {
        bank.test
            .call(&format!(r#"run start pay ["{target}",60000] --wait=30s"#))
            .exits_with(4, &["REFUSED", "API key"]);
    }
    bank.call(r#"run start spread ["ada",0] --id spread"#);
    bank.wait_shown("run show spread", "sent request deposit to ada: [REFUSED]")
        .await;
    assert_eq!(bank.deposits().await, [10]);
    bank.test.call("run show new").exits_with(3, &[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_reaches_the_leader_of_another_partition_in_a_cluster_that_needs_keys() {
    let mut bank = Bank::open(3).await;
    bank.add_payer("").await;
    bank.separate_leaders();
    bank.workers.clear();
    let admin = bank.call("key create root --role admin");
    let limits = "--workflow pay --workflow spread --workflow account --workflow vault";
    let key = create(&bank, &admin, &format!("bank --role worker {limits}"));
    bank.start_worker("accounts", &key);
    bank.start_worker("payer", &key);
    let id = far_from_ada("pay");
    let paid = bank.call_with(
        &admin,
        &format!(r#"run start pay ["ada",60000] --id {id} --wait=30s"#),
    );
    assert_eq!(paid.exits_with(0, &[]).stdout.trim(), "15");
}
