//! The idempotency keys of handlers and of named steps.

use super::*;

#[tokio::test]
async fn the_keys_of_a_request_are_the_same_in_any_order() {
    let mut scripts = ["wire", "wire wire", "map", "child", "wire:rent"];
    let mut keys = Vec::new();
    for _ in 0..2 {
        let bank = Bank::open().await;
        let mut by_request = BTreeMap::new();
        for script in scripts {
            bank.spend(script).await.unwrap();
            by_request.insert(script, std::mem::take(&mut *bank.wired.lock()));
        }
        keys.push(by_request);
        scripts.reverse();
    }
    assert_eq!(keys[0], keys[1]);
    assert_eq!(
        keys[0].values().flatten().collect::<BTreeMap<_, _>>().len(),
        7
    );
}

#[tokio::test]
async fn a_name_gives_one_key_until_its_step_is_undone() {
    let bank = Bank::open().await;
    bank.spend("wire:rent decline").await.unwrap_err();
    assert_eq!(bank.wired(), 0);
    bank.spend("wire:rent wire:rent").await.unwrap();
    bank.spend("wire:rent").await.unwrap();
    assert_eq!((bank.wired(), bank.wired.lock().len()), (10, 2));
}

/// Outside services keep these keys over an upgrade.
#[tokio::test]
async fn keys_are_the_same_in_every_release() {
    let bank = Bank::open().await;
    bank.spend("wire wire:rent").await.unwrap();
    let keys: Vec<String> = bank.wired.lock().keys().cloned().collect();
    assert_eq!(
        keys,
        [
            "test:3c35678d493af9cd9ba025fb2d39795c",
            "test:cfbc4c1862e31d7074249ec54d2b6061"
        ]
    );
}

#[tokio::test]
async fn a_repeat_after_weeks_gets_the_first_outcome() {
    let bank = Bank::open().await;
    bank.spend("wire").await.unwrap();
    bank.cluster.advance(29 * DAY).await;
    bank.spend("map").await.unwrap();
    assert_eq!(bank.spend("wire").await, Ok(90));
}

#[tokio::test]
async fn a_repeat_after_the_outcome_has_expired_is_handled_and_has_new_keys_for_what_was_undone() {
    let bank = Bank::on(TestCluster::new(), ACCOUNT.remember_ids(DAY)).await;
    bank.begin("wire sleep").await;
    bank.ada.run().cancel("not today").await.unwrap();
    bank.cluster.advance(2 * DAY).await;
    assert_eq!(bank.spend("wire sleep").await, Ok(90));
    assert_eq!(bank.wired(), 10);
}
