//! A loop over requests keeps its money through deploys, failures and a full queue.

use holdfast::{Cx, Fail, Request, Status, Step, StepCx, StepError, View, Worker, Workflow};
use holdfast_local::cluster::Process;
use serde::{Deserialize, Serialize};

use crate::support::{TestCluster, worker_client, worker_kind};

const ACCOUNT: Workflow<(), ()> = Workflow::new("account");
const DEPOSIT: Request<u64, u64> = Request::new("deposit");
const PAY: Request<u64, u64> = Request::new("pay");
/// Its input says whether the account takes the current version.
const FOLD: Request<bool, ()> = Request::new("fold");
const AUDIT: Request<(), u64> = Request::new("audit");
const TRANSFER: Step<u64, ()> = Step::new("transfer");
const BALANCE: View<u64> = View::new("balance");

/// The bank declines these amounts. The account deals with the first one, and fails at the second.
const DECLINED: u64 = 13;
const FATAL: u64 = 66;

#[derive(Serialize, Deserialize)]
struct State {
    cents: u64,
}

#[derive(Serialize, Deserialize)]
struct Renamed {
    #[serde(default)]
    balance: u64,
}

/// Whether the code of this worker has a certain change.
fn has(change: &str) -> bool {
    worker_kind().split('-').any(|word| word == change)
}

async fn account(cx: Cx, (): ()) -> Result<(), Fail> {
    let mut cents = if has("renamed") {
        cx.folded().map_or(0, |state: Renamed| state.balance)
    } else {
        cx.folded().map_or(0, |state: State| state.cents)
    };
    loop {
        let request = if has("audit") {
            cx.receive((DEPOSIT, PAY, FOLD, AUDIT)).await?
        } else {
            cx.receive((DEPOSIT, PAY, FOLD)).await?
        };
        if let Some(deposit) = request.of(DEPOSIT) {
            cents += deposit.input;
            cx.publish(BALANCE, if has("euros") { cents / 100 } else { cents });
            deposit.reply(cents);
        } else if let Some(pay) = request.of(PAY) {
            if pay.input > 100 && !has("generous") {
                pay.refuse("LIMIT", "this is too much");
            } else if is_declined(&cx, pay.input).await? {
                pay.refuse("DECLINED", "the bank has declined it");
            } else {
                cents -= pay.input + u64::from(has("fee"));
                pay.reply(cents);
            }
        } else if let Some(audit) = request.of(AUDIT) {
            audit.reply(cents);
        } else if let Some(fold) = request.of(FOLD) {
            let (upgrades, caller) = fold.split();
            caller.reply(());
            if upgrades {
                return cx.fold_and_upgrade(State { cents }).await;
            }
            return cx.fold(State { cents }).await;
        }
    }
}

async fn is_declined(cx: &Cx, cents: u64) -> Result<bool, Fail> {
    if cents != DECLINED && cents != FATAL {
        return Ok(false);
    }
    match cx.step(TRANSFER, cents).await {
        Err(failed) if cents == FATAL && !has("fixed") => Err(failed.into()),
        transferred => Ok(transferred.is_err()),
    }
}

async fn transfer(_: StepCx, _: u64) -> Result<(), StepError> {
    Err(StepError::terminal("DECLINED", "the bank declines it"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let version = ACCOUNT.version(if has("v2") { 2 } else { 1 });
    let worker = Worker::new(&worker_client().await, "accounts");
    worker
        .workflow(version, account)
        .step(TRANSFER, transfer)
        .run()
        .await
        .unwrap();
}

/// A cluster in which the account `ada` has 1,000 cents.
struct Bank {
    test: TestCluster,
    workers: Vec<Process>,
}

impl Bank {
    async fn open() -> Self {
        let test = TestCluster::one_node().await;
        test.wait_newest_level().await;
        let workers = vec![test.worker("v1")];
        test.wait_served("account", 1).await;
        let bank = Self { test, workers };
        assert_eq!(bank.request("deposit 1000 --start account"), "1000");
        bank
    }

    async fn deploy(&mut self, change: &str) {
        self.workers.push(self.test.worker(&format!("v2-{change}")));
        self.test.wait_served("account", 2).await;
        self.test.wait_status("ada", Status::Waiting).await;
    }

    /// Replaces all workers by one with other code.
    async fn replace_workers(&mut self, kind: &str) {
        self.workers.clear();
        let is_empty =
            async |_: &TestCluster| self.call("worker list -o id").is_empty().then_some(());
        self.test.wait_until("the workers are gone", is_empty).await;
        self.workers.push(self.test.worker(kind));
    }

    fn call(&self, line: &str) -> String {
        self.test
            .call(line)
            .exits_with(0, &[])
            .stdout
            .trim()
            .to_owned()
    }

    fn request(&self, request: &str) -> String {
        self.call(&format!("run request ada {request}"))
    }

    fn balance(&self) -> String {
        self.request("deposit 0")
    }

    fn fails(&self, line: &str, text: &str) {
        let output = self.test.call(line);
        let printed = output.stdout + &output.stderr;
        assert!(
            output.code != Some(0) && printed.contains(text),
            "{line}: {printed}"
        );
    }

    fn shows(&self, line: &str, text: &str) {
        let printed = self.call(line);
        assert!(printed.contains(text), "{line}: {printed}");
    }

    fn check_and_move_report(&self, text: &str) {
        self.fails("deploy check account@v2", text);
        self.fails("deploy move ada account@v2", text);
    }

    /// Lets the account fail with 1,400 cents, of which its last fold has 1,000.
    async fn fail_after_fold(&mut self) {
        self.request("fold false");
        self.fails("run request ada pay 13", "DECLINED");
        self.request("deposit 400");
        self.deploy("fixed").await;
        self.call("deploy set account@v2");
        self.fails("run request ada pay 66", "HF2011");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_higher_limit_does_not_carry_out_a_refused_payment() {
    let mut bank = Bank::open().await;
    bank.fails("run request ada pay 500", "LIMIT");
    bank.deploy("generous").await;
    bank.check_and_move_report("the refusal LIMIT");
    bank.fails(
        "deploy move ada account@v2 --accept values,fields",
        "the refusal LIMIT",
    );

    bank.call("deploy move ada account@v2 --at-fold");
    bank.shows("run explain ada", "moves to v2 at its next fold");
    bank.fails("run request ada pay 200", "LIMIT");
    bank.request("fold false");
    assert_eq!(bank.request("pay 200"), "800");
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_code_of_the_same_version_flips_a_refusal_only_if_an_operator_accepts_it() {
    let mut bank = Bank::open().await;
    bank.fails("run request ada pay 500", "LIMIT");
    bank.replace_workers("generous").await;
    bank.request("deposit 0 --no-wait");
    bank.test.wait_status("ada", Status::Quarantined).await;
    bank.shows("run explain ada", "the refusal LIMIT");

    bank.call("deploy move ada account@v1 --accept outcomes");
    bank.call("run resume ada");
    assert_eq!(bank.balance(), "500");
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_replies_and_views_are_reported_until_they_are_accepted() {
    for (change, text, balance) in [
        ("fee", "a reply to request pay", "989"),
        ("euros", "a value of view balance", "990"),
    ] {
        let mut bank = Bank::open().await;
        bank.request("pay 10");
        bank.deploy(change).await;
        bank.check_and_move_report(text);
        bank.call("deploy check account@v2 --accept values");
        bank.call("deploy move ada account@v2 --accept values");
        assert_eq!(bank.balance(), balance);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_field_that_nothing_reads_is_named() {
    let mut bank = Bank::open().await;
    bank.request("fold false");
    bank.deploy("renamed").await;
    bank.check_and_move_report("a folded state with cents");
    bank.call("deploy move ada account@v2 --accept fields");
    assert_eq!(bank.balance(), "0");
    bank.shows("run show ada", "folded field cents");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_at_a_fold_waits_for_code_that_reads_the_whole_state() {
    let mut bank = Bank::open().await;
    bank.deploy("renamed").await;
    bank.call("deploy set account@v2");
    bank.request("fold false");
    assert_eq!(bank.balance(), "1000");
    bank.request("fold true");
    bank.test.wait_status("ada", Status::Quarantined).await;
    bank.shows("run explain ada", "a folded state with cents");

    bank.deploy("fee").await;
    assert_eq!(bank.request("pay 10"), "989");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_loop_receives_the_kinds_of_the_version_that_it_moves_to() {
    let mut bank = Bank::open().await;
    bank.deploy("audit").await;
    bank.call("deploy move ada account@v2");
    bank.test.wait_status("ada", Status::Waiting).await;
    bank.call("deploy move ada account@v1");
    bank.test.wait_status("ada", Status::Waiting).await;
    bank.request("audit --request-id early --no-wait");
    bank.shows("run requests ada", "waits for other names");

    bank.call("deploy move ada account@v2");
    assert_eq!(bank.call("run reply ada early"), "1000");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_loop_receives_a_kind_that_its_own_version_has_gained() {
    let mut bank = Bank::open().await;
    bank.replace_workers("audit").await;
    assert_eq!(bank.request("audit"), "1000");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loop_that_fails_after_a_fold_restarts_with_all_of_its_money() {
    let mut bank = Bank::open().await;
    bank.fail_after_fold().await;
    bank.fails("run restart ada --earlier", "no earlier generation");
    bank.call("run restart ada");
    assert_eq!(bank.balance(), "1400");
    bank.request("fold false");
    assert_eq!(bank.balance(), "1400");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_generation_names_the_way_back_to_the_state_that_it_has_left_behind() {
    let mut bank = Bank::open().await;
    bank.fail_after_fold().await;
    // The second start comes between the two commands of the way back.
    for _ in 0..2 {
        assert_eq!(
            bank.request("deposit 0 --start account --if-ended new-generation"),
            "0"
        );
        bank.shows("run show ada", "state of generation 1");
        bank.shows("run show ada", "holdfast run restart --earlier");
        bank.call("run terminate ada --reason empty --yes");
    }
    bank.call("run restart ada --earlier");
    assert_eq!(bank.balance(), "1400");
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_a_loop_never_receives_are_flagged_and_withdrawn_by_name() {
    let bank = Bank::open().await;
    bank.request("audit --request-id other --no-wait");
    assert_eq!(bank.call("run list --stuck -o id"), "");
    // Together with the first request, these fill the queue to its last byte.
    let file = bank.test.folder().join("large.json");
    for bytes in [[256 * 1024; 15].as_slice(), &[256 * 1024 - 4]].concat() {
        std::fs::write(&file, format!("{:?}", "x".repeat(bytes - 2))).unwrap();
        bank.request(&format!("typo @{} --no-wait", file.display()));
    }
    bank.fails("run request ada typo 1 --no-wait", "HF2003");
    assert_eq!(bank.balance(), "1000");
    assert_eq!(bank.call("run list --stuck -o id"), "ada");
    bank.shows("run explain ada", "holdfast run withdraw --name NAME ada");
    assert_eq!(bank.call("run requests ada -o id").lines().count(), 17);

    bank.test
        .call("run withdraw ada --name typo")
        .exits_with(0, &["Withdrew 16 requests"]);
    assert_eq!(bank.call("run requests ada -o id"), "other");
    assert_eq!(bank.call("run list --stuck -o id"), "");
}
