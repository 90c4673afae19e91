//! A deploy changes the next request, and never the past or the stored state.

use super::*;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Renamed {
    balance: i64,
}

const RENAMED: Entity<Renamed> = Entity::new("account").version(2).dropped(&["notes"]);
const BONUS: Handler<Account, (), i64> = ACCOUNT.handler("bonus");

fn rename(state: &mut serde_json::Value) {
    if let Some(cents) = state.as_object_mut().unwrap().remove("cents") {
        state["balance"] = cents;
    }
}

async fn spawn_renamed(bank: &Bank, entity: Entity<Renamed>) {
    let handlers = entity.on(entity.handler("deposit"), async |account, _, cents: i64| {
        account.balance += cents;
        Ok(account.balance)
    });
    bank.cluster.spawn(bank.worker().entity(handlers)).await;
}

/// Version 2 allows an overdraft, and has a bonus.
async fn spawn_generous(bank: &Bank) {
    let handlers = ACCOUNT.version(2).on(BONUS, async |_, _, ()| Ok(5)).on(
        WITHDRAW,
        async |account, _, cents| {
            account.cents -= cents;
            Ok(account.cents)
        },
    );
    bank.cluster.spawn(bank.worker().entity(handlers)).await;
}

#[tokio::test]
async fn only_the_request_in_progress_keeps_its_version_and_a_refused_one_stays_refused() {
    let bank = Bank::open().await;
    let withdraw = |id| bank.ada.request(WITHDRAW, 500).id(id);
    assert_eq!(code(withdraw("first").await.unwrap_err()), "NO_FUNDS");
    bank.begin("sleep wire").await;
    let queued = withdraw("second").send().await.unwrap();
    spawn_generous(&bank).await;
    bank.cluster.deploy("account", 2);
    assert_eq!(bank.spend("sleep wire").await, Ok(90));
    assert_eq!(queued.reply().await.unwrap(), -410);
    assert_eq!(code(withdraw("first").await.unwrap_err()), "NO_FUNDS");
}

#[tokio::test]
async fn idle_entities_leave_the_old_version_without_a_request() {
    let bank = Bank::open().await;
    let accounts: Vec<_> = (0..140)
        .map(|number| bank.client.entity(ACCOUNT, format!("account-{number}")))
        .collect();
    for account in &accounts {
        account.request(DEPOSIT, 1).await.unwrap();
    }
    spawn_generous(&bank).await;
    bank.cluster.deploy("account", 2);
    bank.cluster.advance(HOUR).await;
    for account in &accounts {
        assert_eq!(
            account
                .run()
                .describe()
                .await
                .unwrap()
                .summary
                .unwrap()
                .version,
            2
        );
    }
}

#[tokio::test]
async fn a_field_that_nothing_reads_holds_the_entity_until_a_migration_or_a_rollback() {
    let bank = Bank::open().await;
    spawn_renamed(&bank, RENAMED).await;
    let deposit_after = async |version| {
        bank.cluster.deploy("account", version);
        let sent = bank.ada.request(DEPOSIT, 1).send().await.unwrap();
        bank.settle().await;
        (sent, bank.ada.run().explain().await.unwrap())
    };
    let (sent, why) = deposit_after(2).await;
    assert!(why.contains("nothing reads its field cents"), "{why}");
    assert!(bank.client.entity(RENAMED, "ada").state().await.is_err());
    bank.cluster.deploy("account", 1);
    assert_eq!(sent.reply().await.unwrap(), 101);

    let (sent, _) = deposit_after(2).await;
    spawn_renamed(&bank, RENAMED.migrate(rename)).await;
    assert_eq!(sent.reply().await.unwrap(), 102);
    let (_, why) = deposit_after(1).await;
    assert!(why.contains("nothing reads its field balance"), "{why}");
}

#[tokio::test]
async fn a_name_without_a_handler_is_refused_unless_a_deploy_may_bring_it() {
    let bank = Bank::open().await;
    assert_eq!(
        code(bank.ada.request(BONUS, ()).await.unwrap_err()),
        "NO_HANDLER"
    );
    spawn_generous(&bank).await;
    let began = bank.cluster.now();
    assert_eq!(
        code(bank.ada.request(BONUS, ()).timeout(DAY).await.unwrap_err()),
        "NO_HANDLER"
    );
    assert_eq!(bank.cluster.now(), began + HOUR / 6);

    let early = bank.ada.request(BONUS, ()).send().await.unwrap();
    assert_eq!(bank.spend("wire").await, Ok(90));
    bank.cluster.deploy("account", 2);
    assert_eq!(early.reply().await.unwrap(), 5);
}

#[tokio::test]
async fn a_loop_hands_its_state_and_its_queue_over_but_not_its_undos() {
    let bank = Bank::open().await;
    let purse = Workflow::<(), ()>::new("purse");
    let deposit = holdfast::Request::<i64, i64>::new("deposit");
    let old = bank.worker().workflow(purse, async move |cx, ()| {
        let mut account: Account = cx.folded().unwrap_or_default();
        let request = cx.receive(deposit).await?;
        account.cents += request.input;
        cx.step(WIRE, 10).undo(RECALL).await?;
        request.reply(account.cents);
        cx.sleep(HOUR).await?;
        cx.fold_and_upgrade(account).await
    });
    bank.cluster.spawn(old).await;
    let entity = Entity::new("purse").version(2);
    let bob = bank.client.entity(entity, "bob");
    bob.request(DEPOSIT, 300).await.unwrap();
    bank.cluster
        .spawn(bank.worker().entity(handlers(entity)))
        .await;
    bank.cluster.deploy("purse", 2);
    let declined = bob.request(SPEND, "decline".to_owned()).timeout(DAY);
    assert_eq!(code(declined.await.unwrap_err()), "DECLINED");
    assert_eq!((bob.state().await.unwrap().cents, bank.wired()), (300, 10));
}
