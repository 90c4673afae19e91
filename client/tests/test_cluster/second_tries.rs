//! What the judge in `jepsen/judge` has no law for: what people are told of second tries, and their bounds.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use holdfast::{
    Choice, Client, Cx, Entity, EntityHandle, Fail, GiveUp, Handler, RestartFrom, Retry, Run,
    Status, Step, StepCx, StepError, StepResult, Undo, Worker, Workflow, testing::TestCluster,
    wire::Inheritance,
};
use parking_lot::Mutex;

const ACCOUNT: Entity<()> = Entity::new("account").remember_ids(Duration::from_secs(3_600));
const PAY: Handler<(), (), ()> = ACCOUNT.handler("pay");
const SETTLE: Handler<(), (), ()> = ACCOUNT.handler("settle");
const SENDER: Workflow<(), ()> = Workflow::new("sender");
const JOB: Workflow<(), ()> = Workflow::new("job");
const WIRE: Step<u64, String> = Step::new("wire");
const RECALL: Step<Undo<u64, String>, ()> = Step::new("recall");
const BALANCE: Step<u64, ()> = Step::new("balance");
const CHECK: Step<(), ()> = Step::new("check");
/// The bank answers this amount with a receipt that is too large to keep.
const WITH_LARGE_RECEIPT: u64 = 300_000;

#[derive(Default)]
struct Bank {
    /// The amount and the key of each call.
    calls: Mutex<Vec<(u64, String)>>,
    is_fixed: AtomicBool,
}

async fn wire(cx: StepCx, cents: u64) -> StepResult<String> {
    let call = (cents, cx.idempotency_key().to_owned());
    cx.app::<Arc<Bank>>().calls.lock().push(call);
    Ok("x".repeat(usize::try_from(cents).unwrap()))
}

async fn check(cx: StepCx, (): ()) -> StepResult<()> {
    if cx.app::<Arc<Bank>>().is_fixed.load(Ordering::Relaxed) {
        return Ok(());
    }
    Err(StepError::terminal("BROKEN", "until the fix"))
}

struct Shop {
    cluster: TestCluster,
    client: Client,
    bank: Arc<Bank>,
}

impl Shop {
    /// Sends `pay` to the entity `ada`. The same function is the workflow `job`. `settle` wires 1 at most once, and checks.
    async fn open(
        pay: impl AsyncFn(Cx) -> Result<(), Fail> + Copy + Send + Sync + 'static,
    ) -> Self {
        let (cluster, bank) = (TestCluster::new(), Arc::<Bank>::default());
        let client = cluster.client();
        let account = ACCOUNT.on(PAY, async move |(): &mut (), cx, ()| pay(cx).await);
        let account = account.on(SETTLE, async |(): &mut (), cx: Cx, ()| {
            cx.step(WIRE, 1)
                .at_most_once()
                .retry(Retry::never())
                .await?;
            Ok(cx.step(CHECK, ()).await?)
        });
        let worker = Worker::new(&client, "shop")
            .app(Arc::clone(&bank))
            .entity(account)
            .workflow(JOB, async move |cx, ()| pay(cx).await)
            .workflow(SENDER, async |cx: Cx, ()| {
                cx.request("ada", PAY, ()).send();
                Ok(())
            })
            .step(WIRE, wire)
            .step(RECALL, async |_, _| Ok(()))
            .step(BALANCE, async |_, _| Ok(()))
            .step(CHECK, check);
        cluster.spawn(worker).await;
        Self {
            cluster,
            client,
            bank,
        }
    }

    async fn with_dead_letter(
        pay: impl AsyncFn(Cx) -> Result<(), Fail> + Copy + Send + Sync + 'static,
    ) -> Self {
        let shop = Self::open(pay).await;
        shop.client.start(SENDER, "sender", ()).await.unwrap();
        shop.settle().await;
        shop
    }

    async fn settle(&self) {
        self.cluster.advance(Duration::from_secs(10)).await;
    }

    fn account(&self, id: &str) -> EntityHandle<()> {
        self.client.entity(ACCOUNT, id)
    }

    fn ada(&self) -> Run<()> {
        self.account("ada").run()
    }

    async fn fix_and_retry(&self) {
        self.bank.is_fixed.store(true, Ordering::Relaxed);
        let letter = self.ada().dead_letters().await.unwrap().remove(0);
        self.ada().retry_dead_letters(&[letter.id]).await.unwrap();
        self.settle().await;
    }

    fn calls(&self) -> Vec<(u64, String)> {
        self.bank.calls.lock().clone()
    }
}

async fn losses(run: &Run<()>) -> Vec<(String, String)> {
    let losses = run.describe().await.unwrap().losses.into_iter();
    losses
        .filter(|loss| loss.dropped > 0)
        .map(|loss| (loss.code, loss.message))
        .collect()
}

/// Wires an amount that differs in each try.
async fn wire_by_the_clock(cx: Cx) -> Result<(), Fail> {
    let seconds = cx
        .now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap()
        .as_secs();
    cx.step(WIRE, seconds % 100).await?;
    Ok(cx.step(CHECK, ()).await?)
}

#[tokio::test]
async fn a_dead_letter_says_what_its_retry_takes_over() {
    let shop = Shop::with_dead_letter(async |cx| {
        cx.step(WIRE, 1)
            .at_most_once()
            .retry(Retry::never())
            .await?;
        cx.step(WIRE, 2).await?;
        cx.request("bob", SETTLE, ()).await?;
        Ok(())
    })
    .await;
    let letter = shop.ada().dead_letters().await.unwrap().remove(0);
    let listed = letter
        .leftovers
        .iter()
        .map(|leftover| (leftover.operation.as_str(), leftover.inheritance()));
    assert_eq!(
        listed.collect::<Vec<_>>(),
        [
            ("step wire", Inheritance::Result),
            ("step wire", Inheritance::SameKey),
            ("request settle to bob", Inheritance::SecondTry)
        ]
    );
}

#[tokio::test]
async fn a_retry_with_another_input_pauses_until_a_person_chooses_and_not_until_a_plain_resume() {
    let shop = Shop::with_dead_letter(wire_by_the_clock).await;
    shop.fix_and_retry().await;
    shop.ada().resume().await.unwrap();
    shop.settle().await;
    let paused = shop.ada().describe().await.unwrap();
    assert_eq!(paused.unmatched.unwrap().input, "10");
    assert_eq!(paused.leftovers[0].input, "0");
    let (_, evidence) = shop.ada().explain_with_evidence().await.unwrap();
    assert!(
        evidence
            .iter()
            .any(|line| line.ends_with("holdfast run resume ada --same-as 1")),
        "{evidence:?}"
    );
    assert!(shop.ada().resume_with(Choice::SameAs(2), "").await.is_err());

    shop.ada().resume_with(Choice::SameAs(1), "").await.unwrap();
    shop.settle().await;
    let [(0, first), (10, second)] = &shop.calls()[..] else {
        panic!("{:?}", shop.calls())
    };
    assert_eq!(first, second);
    assert_eq!(losses(&shop.ada()).await, []);
}

#[tokio::test]
async fn a_call_that_a_person_calls_new_gets_a_new_key_and_the_old_effect_is_reported() {
    let shop = Shop::with_dead_letter(wire_by_the_clock).await;
    shop.fix_and_retry().await;
    shop.ada().resume_with(Choice::New, "").await.unwrap();
    shop.settle().await;
    assert_ne!(shop.calls()[0].1, shop.calls()[1].1);
    let (code, message) = losses(&shop.ada()).await.remove(0);
    assert_eq!(code, "NOT_UNDONE");
    assert!(message.ends_with("step wire"), "{message}");
}

#[tokio::test]
async fn a_key_name_keeps_its_key_although_further_tries_have_repeated_its_call_without_it() {
    let shop = Shop::with_dead_letter(async |cx| {
        // The tries are ten seconds apart, and stand for three deploys.
        let seconds = cx.now().duration_since(std::time::UNIX_EPOCH).unwrap();
        match seconds.as_secs() % 100 {
            0 => drop(cx.step(WIRE, 1).key_name("bill").await?),
            10 => drop(cx.step(WIRE, 1).await?),
            _ => {
                cx.step(WIRE, 1).await?;
                cx.sleep(Duration::from_secs(1)).await?;
                cx.step(WIRE, 1).key_name("bill").await?;
                return Ok(());
            }
        }
        Err(Fail::new("BROKEN", "until the next deploy"))
    })
    .await;
    shop.fix_and_retry().await;
    shop.fix_and_retry().await;
    let calls = shop.calls();
    assert_eq!(calls, vec![calls[0].clone(); 4]);
    assert!(shop.ada().dead_letters().await.unwrap().is_empty());
}

#[tokio::test]
async fn a_step_that_never_reads_its_key_does_not_pause_a_retry() {
    let shop = Shop::with_dead_letter(async |cx| {
        cx.step(BALANCE, cx.random()).await?;
        Ok(cx.step(CHECK, ()).await?)
    })
    .await;
    shop.fix_and_retry().await;
    assert_eq!(shop.ada().status().await.unwrap(), Status::Waiting);
    assert!(shop.ada().dead_letters().await.unwrap().is_empty());
}

#[tokio::test]
async fn inline_steps_that_only_their_order_tells_apart_are_reported_in_a_retry() {
    let shop = Shop::with_dead_letter(async |cx| {
        for cents in [1, 2] {
            cx.run("bill", move |cx| wire(cx, cents)).await?;
        }
        Ok(cx.step(CHECK, ()).await?)
    })
    .await;
    shop.fix_and_retry().await;
    assert_eq!(shop.calls()[..2], shop.calls()[2..]);
    assert_eq!(losses(&shop.ada()).await[0].0, "KEY_BY_POSITION");
}

#[tokio::test]
async fn an_at_most_once_step_whose_output_was_too_large_to_keep_pauses_a_retry() {
    let shop = Shop::with_dead_letter(async |cx| {
        cx.step(WIRE, WITH_LARGE_RECEIPT)
            .at_most_once()
            .retry(Retry::never())
            .await?;
        Ok(cx.step(CHECK, ()).await?)
    })
    .await;
    shop.fix_and_retry().await;
    assert!(
        shop.ada()
            .explain()
            .await
            .unwrap()
            .contains("whose output is not kept")
    );
    shop.ada().complete_step("wire", &"receipt").await.unwrap();
    shop.settle().await;
    assert_eq!(shop.calls().len(), 1);
    assert!(shop.ada().dead_letters().await.unwrap().is_empty());
}

#[tokio::test]
async fn a_receiver_that_has_forgotten_the_first_try_pauses_the_second() {
    let shop = Shop::with_dead_letter(async |cx| Ok(cx.request("bob", SETTLE, ()).await?)).await;
    shop.cluster.advance(Duration::from_secs(7_200)).await;
    // The next outcome deletes the expired one.
    assert!(shop.account("bob").request(SETTLE, ()).await.is_err());
    shop.fix_and_retry().await;
    let bob = shop.account("bob").run();
    assert_eq!(
        (bob.status().await.unwrap(), shop.calls().len()),
        (Status::Paused, 2)
    );
    bob.resume_with(Choice::New, "").await.unwrap();
    shop.settle().await;
    assert_eq!(
        (bob.status().await.unwrap(), shop.calls().len()),
        (Status::Waiting, 3)
    );
}

#[tokio::test]
async fn a_caught_failure_stays_in_a_retry_if_the_handler_has_paid_in_another_way() {
    let shop = Shop::with_dead_letter(async |cx| {
        if cx.request("bob", SETTLE, ()).await.is_err() {
            cx.step(WIRE, 2).await?;
        }
        Ok(cx.step(CHECK, ()).await?)
    })
    .await;
    shop.fix_and_retry().await;
    let amounts: Vec<u64> = shop.calls().iter().map(|(cents, _)| *cents).collect();
    assert_eq!(amounts, [1, 2, 2]);
    assert_eq!(losses(&shop.ada()).await, []);
}

#[tokio::test]
async fn a_retry_does_not_take_the_child_of_another_request_whose_id_was_in_use() {
    let shop =
        Shop::with_dead_letter(async |cx| Ok(cx.child(SENDER, ()).id("ada~only").await?)).await;
    assert_eq!(
        shop.ada().dead_letters().await.unwrap()[0].code,
        "CHILD_ID_IN_USE"
    );
    shop.fix_and_retry().await;
    assert_eq!(
        shop.ada().dead_letters().await.unwrap()[0].code,
        "CHILD_ID_IN_USE"
    );
}

#[tokio::test]
async fn a_start_that_no_run_takes_is_a_dead_letter_of_the_handler_that_made_it() {
    let shop = Shop::with_dead_letter(async |cx| {
        cx.start(JOB, "sender", ());
        Ok(())
    })
    .await;
    let first = shop.ada().dead_letters().await.unwrap().remove(0);
    assert_eq!(
        (first.target.as_deref(), first.input.unwrap().get()),
        (Some("sender"), "null")
    );
    shop.fix_and_retry().await;
    let letters = shop.ada().dead_letters().await.unwrap();
    assert_eq!((letters.len(), letters[0].code.as_str()), (1, "REFUSED"));
    assert_ne!(letters[0].id, first.id, "it was sent again");
}

#[tokio::test]
async fn a_caught_failure_of_a_step_with_an_undo_is_reported_only_if_it_may_have_happened() {
    let shop = Shop::open(async |cx| {
        let once = Retry::never().then(GiveUp::Fail);
        _ = cx.step(WIRE, 1).undo(RECALL).retry(once).await;
        Ok(())
    })
    .await;
    shop.cluster
        .fail_times(WIRE, 1, StepError::terminal("DECLINED", "no money"));
    shop.client
        .start(JOB, "declined", ())
        .result()
        .await
        .unwrap();
    assert_eq!(losses(&shop.client.run(JOB, "declined")).await, []);

    shop.cluster.fail_after(WIRE);
    shop.client.start(JOB, "lost", ()).result().await.unwrap();
    let (code, message) = losses(&shop.client.run(JOB, "lost")).await.remove(0);
    assert_eq!(code, "NOT_UNDONE");
    assert!(message.contains("cx.undo_to"), "{message}");
}

#[tokio::test]
async fn the_preview_of_a_restart_says_that_an_unclear_at_most_once_step_will_pause() {
    let shop = Shop::open(async |cx| {
        cx.step(WIRE, 1)
            .at_most_once()
            .retry(Retry::never())
            .await?;
        Ok(())
    })
    .await;
    shop.cluster.crash_worker_after(WIRE);
    assert!(shop.client.start(JOB, "job", ()).result().await.is_err());
    let job = shop.client.run(JOB, "job");
    let preview = job.preview_restart(RestartFrom::Failure).await.unwrap();
    assert_eq!(preview.leftovers[0].inheritance(), Inheritance::Pause);
    job.restart_from_failure().await.unwrap();
    shop.settle().await;
    assert_eq!(
        (job.status().await.unwrap(), shop.calls().len()),
        (Status::Paused, 1)
    );
}
