//! Entities with handlers: an account, and the outside bank that it pays through.

mod commits;
mod dead_letters;
mod deploys;
mod keys;
mod life;
mod sent;

use std::collections::BTreeMap;

use holdfast::{
    Entity, EntityHandle, Handler, Handlers, RequestError, Status, StepError, Undo,
    testing::crash_everywhere,
};
use serde::{Deserialize, Serialize};

use super::*;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Account {
    cents: i64,
    notes: Vec<String>,
}

const ACCOUNT: Entity<Account> = Entity::new("account");
const DEPOSIT: Handler<Account, i64, i64> = ACCOUNT.handler("deposit");
const WITHDRAW: Handler<Account, i64, i64> = ACCOUNT.handler("withdraw");
const NOTE: Handler<Account, (String, usize), ()> = ACCOUNT.handler("note");
/// Takes 10 cents, and then does what the words of its input say.
const SPEND: Handler<Account, String, i64> = ACCOUNT.handler("spend");
const WIRE: Step<i64, ()> = Step::new("wire");
const RECALL: Step<Undo<i64, ()>, ()> = Step::new("recall");
const DECLINE: Step<(), ()> = Step::new("decline");
const QUERY: Step<(), ()> = Step::new("query");
const WIRING: Workflow<(), ()> = Workflow::new("wiring");
const HOUR: Duration = Duration::from_secs(3600);

/// The payments by their idempotency keys. A recalled one has 0 cents, and its key stays used.
type Wired = Arc<Mutex<BTreeMap<String, i64>>>;

async fn spend(account: &mut Account, cx: Cx, script: String) -> Result<i64, Fail> {
    account.cents -= 10;
    for word in script.split_whitespace() {
        match word.split_once(':').unwrap_or((word, "")) {
            ("wire", "") => cx.step(WIRE, 10).undo(RECALL).await?,
            ("wire", name) => cx.step(WIRE, 10).undo(RECALL).key_name(name).await?,
            ("map", _) => _ = cx.map(WIRE, [4, 6]).await?,
            ("child", _) => cx.child(WIRING, ()).await?,
            ("decline", _) => cx.step(DECLINE, ()).await?,
            ("sleep", _) => cx.sleep(HOUR).await?,
            ("credit", to) => _ = cx.request(to, DEPOSIT, 10).undo(WITHDRAW).await?,
            ("send", to) => cx.request(to, DEPOSIT, 10).send(),
            ("flood", to) => (0..1_001).for_each(|_| cx.request(to, DEPOSIT, 1).send()),
            ("charge", to) => cx.request(to, WITHDRAW, 10).send(),
            ("later", to) => cx.request(to, DEPOSIT, 10).send_after(DAY),
            ("pay", _) => cx.step(WIRE, 10).await?,
            ("query", _) => cx.step(QUERY, ()).await?,
            ("grow", _) => account.notes.push("x".repeat(3_000_000)),
            ("start", id) => cx.start(WIRING, id, ()),
            ("detach", id) => _ = cx.child(WIRING, ()).id(id).detached().await?,
            ("refuse", _) => return Err(Fail::new("NO", "not today")),
            ("end", _) => cx.end_entity(),
            _ => panic!("a bug"),
        }
    }
    Ok(account.cents)
}

fn handlers(entity: Entity<Account>) -> Handlers<Account> {
    entity
        .on(SPEND, spend)
        .on(DEPOSIT, async |account, _, cents| {
            account.cents += cents;
            Ok(account.cents)
        })
        .on(WITHDRAW, async |account, _, cents| {
            account.cents -= cents;
            if account.cents < 0 {
                return Err(Fail::new("NO_FUNDS", "the balance is too low"));
            }
            Ok(account.cents)
        })
        .on(NOTE, async |account, _, (text, times): (String, usize)| {
            account.notes.push(text.repeat(times));
            Ok(())
        })
}

struct Bank {
    cluster: TestCluster,
    client: Client,
    wired: Wired,
    ada: EntityHandle<Account>,
}

impl Bank {
    async fn open() -> Self {
        Self::on(TestCluster::new(), ACCOUNT).await
    }

    /// Ada has 100 cents.
    async fn on(cluster: TestCluster, entity: Entity<Account>) -> Self {
        let client = cluster.client();
        let (ada, wired) = (client.entity(ACCOUNT, "ada"), Wired::default());
        let bank = Self {
            cluster,
            client,
            wired,
            ada,
        };
        bank.cluster
            .spawn(bank.worker().entity(handlers(entity)))
            .await;
        bank.ada.request(DEPOSIT, 100).id("salary").await.unwrap();
        bank
    }

    fn worker(&self) -> Worker {
        Worker::new(&self.client, "bank")
            .app(Arc::clone(&self.wired))
            .workflow(WIRING, async |cx, ()| {
                Ok(cx.step(WIRE, 10).undo(RECALL).await?)
            })
            .step(WIRE, async |cx: StepCx, cents| {
                cx.app::<Wired>()
                    .lock()
                    .entry(cx.idempotency_key().to_owned())
                    .or_insert(cents);
                Ok(())
            })
            .step(RECALL, async |cx: StepCx, undo: Undo<i64, ()>| {
                cx.app::<Wired>().lock().insert(undo.key, 0);
                Ok(())
            })
            .step(QUERY, async |_, ()| Ok(()))
            .step(DECLINE, async |_, ()| {
                Err(StepError::terminal("DECLINED", "no"))
            })
    }

    /// The script is also the ID of the request. The error is the code of the refusal.
    async fn spend(&self, script: &str) -> Result<i64, String> {
        let request = self
            .ada
            .request(SPEND, script.to_owned())
            .id(script.replace(' ', "-"));
        request.timeout(DAY).await.map_err(code)
    }

    /// Sends the same request as `spend`, and waits only until nothing moves.
    async fn begin(&self, script: &str) {
        let request = self
            .ada
            .request(SPEND, script.to_owned())
            .id(script.replace(' ', "-"));
        request.send().await.unwrap();
        self.settle().await;
    }

    async fn settle(&self) {
        self.cluster.advance(Duration::ZERO).await;
    }

    async fn cents(&self, id: &str) -> i64 {
        self.client.entity(ACCOUNT, id).state().await.unwrap().cents
    }

    fn wired(&self) -> i64 {
        self.wired.lock().values().sum()
    }

    async fn warnings(&self) -> String {
        format!("{:?}", self.ada.run().describe().await.unwrap().warnings)
    }
}

fn code(error: RequestError) -> String {
    match error {
        RequestError::Refused { code, .. } => code,
        other => other.to_string(),
    }
}
