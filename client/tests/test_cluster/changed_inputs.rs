//! A deploy changes the type of the inputs that a run has recorded.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use holdfast::{
    Choice, Client, Cx, Data, Entity, Fail, GiveUp, Retry, Run, Signal, Status, Step, StepCx,
    StepError, StepResult, Worker, Workflow,
    testing::{Stage, TestCluster},
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const ORDER: Workflow<Value, ()> = Workflow::new("order");
const SHIPMENT: Workflow<Value, ()> = Workflow::new("shipment");
const CHARGE: Step<Value, ()> = Step::new("charge");
const STOCK: Entity<()> = Entity::new("stock");
const APPROVAL: Signal<bool> = Signal::new("approval");
const MINUTE: Duration = Duration::from_secs(60);

#[derive(Clone, Serialize, Deserialize)]
struct Before {
    cents: u64,
    weight: f32,
    coupon: Option<String>,
    lines: BTreeMap<String, LineBefore>,
}

#[derive(Clone, Serialize, Deserialize)]
struct LineBefore {
    count: u32,
}

#[derive(Clone, Serialize, Deserialize)]
struct After {
    cents: u64,
    weight: f32,
    lines: BTreeMap<String, LineAfter>,
    #[serde(default)]
    discount: u32,
}

#[derive(Clone, Serialize, Deserialize)]
struct LineAfter {
    count: u32,
    #[serde(default)]
    is_gift: bool,
}

fn order(cents: u64) -> Value {
    json!({"cents": cents, "weight": 0.1, "coupon": null, "lines": {format!("item-{cents}"): {"count": 1}}})
}

fn orders<T: Data>() -> [T; 2] {
    [5, 7].map(|cents| serde_json::from_value(order(cents)).unwrap())
}

fn charge_of<T>() -> Step<T, ()> {
    Step::new("charge")
}

#[derive(Default)]
struct World {
    is_deployed: AtomicBool,
    loses_responses: AtomicBool,
    /// The key and the input of each attempt.
    charges: Mutex<Vec<(String, Value)>>,
}

async fn charge(cx: StepCx, order: Value) -> StepResult<()> {
    let world = cx.app::<Arc<World>>();
    let key = cx.idempotency_key().to_owned();
    world.charges.lock().push((key, order));
    if world.loses_responses.load(Ordering::Relaxed) {
        return Err(StepError::retryable("the response is lost"));
    }
    Ok(())
}

struct Shop {
    cluster: TestCluster,
    stage: Stage,
    client: Client,
    world: Arc<World>,
}

trait Code: AsyncFn(Cx) -> Result<(), Fail> + Copy + Send + Sync + 'static {}
impl<F: AsyncFn(Cx) -> Result<(), Fail> + Copy + Send + Sync + 'static> Code for F {}

impl Shop {
    /// The run `order` executes the first function until the deploy, and then the second. It ends after its approval.
    async fn open(before: impl Code, after: impl Code) -> Self {
        let cluster = TestCluster::new();
        let (stage, world) = (Stage::of(&cluster), Arc::<World>::default());
        let (client, seen) = (cluster.client(), Arc::clone(&world));
        let is_deployed = move || seen.is_deployed.load(Ordering::Relaxed);
        let order = move |cx: Cx, _| {
            let is_deployed = is_deployed();
            async move {
                if is_deployed {
                    after(cx.clone()).await?;
                } else {
                    before(cx.clone()).await?;
                }
                Ok(cx.wait(APPROVAL).await.map(drop)?)
            }
        };
        let reserve = STOCK.handler::<Value, ()>("reserve");
        let worker = Worker::new(&client, "shop")
            .app(Arc::clone(&world))
            .workflow(ORDER, order)
            .workflow(SHIPMENT, async |cx: Cx, order| {
                Ok(cx.step(CHARGE, order).retry(once()).await?)
            })
            .entity(STOCK.on(reserve, async |(): &mut (), _, _| Ok(())))
            .step(CHARGE, charge);
        cluster.spawn(worker).await;
        Self {
            cluster,
            stage,
            client,
            world,
        }
    }

    async fn start(&self) -> Run<()> {
        let run = self
            .client
            .start(ORDER, "order", Value::Null)
            .await
            .unwrap();
        self.cluster.advance(MINUTE).await;
        run
    }

    async fn start_with_lost_responses(&self) -> Run<()> {
        self.world.loses_responses.store(true, Ordering::Relaxed);
        let run = self.start().await;
        self.world.loses_responses.store(false, Ordering::Relaxed);
        run
    }

    fn deploy(&self) {
        self.world.is_deployed.store(true, Ordering::Relaxed);
        self.stage.crash();
    }

    async fn approve(&self, run: &Run<()>) -> Status {
        run.signal(APPROVAL, true).await.unwrap();
        self.cluster.advance(60 * MINUTE).await;
        run.status().await.unwrap()
    }

    fn charges(&self) -> Vec<(String, Value)> {
        self.world.charges.lock().clone()
    }
}

fn once() -> Retry {
    Retry::never().then(GiveUp::Fail)
}

fn later() -> Retry {
    Retry::fixed(10 * MINUTE).max_attempts(2)
}

async fn pass_on<T: Data + Clone>(cx: Cx) -> Result<(), Fail> {
    let [order, _] = orders::<T>();
    let reserve = STOCK.handler::<T, ()>("reserve");
    cx.step(charge_of(), order.clone()).await?;
    cx.map(charge_of(), orders::<T>()).await?;
    cx.child(Workflow::<T, ()>::new("shipment"), order.clone())
        .await?;
    cx.request("berlin", reserve, order.clone()).await?;
    cx.request("berlin", reserve, order.clone()).send();
    cx.signal("order", Signal::<T>::new("copy"), order).await?;
    Ok(())
}

#[tokio::test]
async fn a_new_field_with_a_default_and_a_dropped_empty_one_fit_all_operations() {
    let shop = Shop::open(pass_on::<Before>, pass_on::<After>).await;
    let run = shop.start().await;
    shop.deploy();
    assert_eq!(shop.approve(&run).await, Status::Completed);
    assert_eq!(shop.charges().len(), 4);
}

async fn misfit(before: impl Code, after: impl Code) -> String {
    let shop = Shop::open(before, after).await;
    let run = shop.start().await;
    shop.deploy();
    assert_eq!(shop.approve(&run).await, Status::Quarantined);
    run.describe().await.unwrap().reason
}

async fn charge_one<T: Data>(cx: Cx) -> Result<(), Fail> {
    let [order, _] = orders::<T>();
    Ok(cx.step(charge_of(), order).retry(once()).await?)
}

#[tokio::test]
async fn a_value_that_the_call_now_passes_does_not_fit_and_is_named() {
    let reason = misfit(charge_one::<Before>, async |cx| {
        let [order, _] = orders();
        let order = After {
            discount: 10,
            ..order
        };
        Ok(cx.step(charge_of(), order).await?)
    })
    .await;
    assert!(reason.contains("the field `discount` is new"), "{reason}");
    assert!(reason.contains("cx.patched"), "{reason}");
}

#[tokio::test]
async fn a_value_in_a_later_item_of_a_map_does_not_fit() {
    misfit(pass_on::<Before>, async |cx| {
        let [first, second] = orders::<After>();
        cx.step(charge_of(), first.clone()).await?;
        let second = After {
            discount: 10,
            ..second
        };
        cx.map(charge_of(), [first, second]).await?;
        Ok(cx.sleep(MINUTE).await?)
    })
    .await
    .find("a map over step charge (call 2) with a different input")
    .unwrap();
}

#[tokio::test]
async fn a_request_to_another_run_does_not_fit_although_its_input_does() {
    async fn reserve<T: Data>(cx: Cx, id: &str) -> Result<(), Fail> {
        let [order, _] = orders::<T>();
        Ok(cx
            .request(id, STOCK.handler::<T, ()>("reserve"), order)
            .await?)
    }
    misfit(
        async |cx| reserve::<Before>(cx, "berlin").await,
        async |cx| reserve::<After>(cx, "paris").await,
    )
    .await;
}

#[tokio::test]
async fn open_steps_items_and_children_keep_their_recorded_inputs_for_later_attempts() {
    async fn all<T: Data + Clone>(cx: Cx) -> Result<(), Fail> {
        let [order, _] = orders::<T>();
        let step = cx.step(charge_of(), order.clone()).retry(later());
        let map = cx.map(charge_of(), orders::<T>()).retry(later());
        let child = cx.child(Workflow::<T, ()>::new("shipment"), order);
        let (step, map, child) = futures::join!(step, map, child.retry(later()));
        step?;
        map?;
        Ok(child?)
    }
    let shop = Shop::open(all::<Before>, all::<After>).await;
    let run = shop.start_with_lost_responses().await;
    shop.deploy();
    assert_eq!(shop.approve(&run).await, Status::Completed);
    let charges = shop.charges();
    assert_eq!(charges.len(), 8);
    for (_, input) in charges {
        assert!([order(5), order(7)].contains(&input), "{input}");
    }
}

#[tokio::test]
async fn the_kept_part_of_a_restart_fits() {
    async fn charge_and_check<T: Data + Clone>(cx: Cx, check: u64) -> Result<(), Fail> {
        pass_on::<T>(cx.clone()).await?;
        let check = cx.run("check", move |_| async move {
            (check > 0)
                .then_some(())
                .ok_or(StepError::terminal("BUG", "until the deploy"))
        });
        Ok(check.await?)
    }
    let shop = Shop::open(
        async |cx| charge_and_check::<Before>(cx, 0).await,
        async |cx| charge_and_check::<After>(cx, 1).await,
    )
    .await;
    let run = shop.start().await;
    shop.deploy();
    run.restart_from_failure().await.unwrap();
    assert_eq!(shop.approve(&run).await, Status::Completed);
    assert_eq!(shop.charges().len(), 4);
}

#[tokio::test]
async fn a_restart_pauses_before_it_repeats_an_unclear_step_with_a_new_field() {
    let shop = Shop::open(charge_one::<Before>, charge_one::<After>).await;
    let run = shop.start_with_lost_responses().await;
    shop.deploy();
    run.restart_from_failure().await.unwrap();
    assert_eq!(shop.approve(&run).await, Status::Paused);
    let paused = run.describe().await.unwrap();
    let has_discount = |input: &[u8]| String::from_utf8_lossy(input).contains("discount");
    assert!(has_discount(&paused.unmatched.unwrap().input));
    assert!(!has_discount(&paused.leftovers[0].input));

    run.resume_with(Choice::SameAs(1), "").await.unwrap();
    run.result().await.unwrap();
    let [(first, _), (second, _)] = &shop.charges()[..] else {
        panic!("{:?}", shop.charges())
    };
    assert_eq!(first, second);
}

#[tokio::test]
async fn a_restart_with_a_corrected_value_does_not_pause() {
    let shop = Shop::open(charge_one::<Before>, async |cx| {
        Ok(cx.step(CHARGE, order(6)).await?)
    })
    .await;
    let run = shop.start_with_lost_responses().await;
    shop.deploy();
    run.restart_from_failure().await.unwrap();
    assert_eq!(shop.approve(&run).await, Status::Completed);
}
