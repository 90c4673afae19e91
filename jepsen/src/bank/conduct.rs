//! The phases of a test run of the bank: set-up, payments under faults, repair, the last outcomes and the statements.
//!
//! A phase ends when enough has happened in it, so a slow machine takes longer and tests the same.

use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::{LocalBoxFuture, try_join_all};
use holdfast::Client;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::broken_deploys::Defect;
use super::operator::{DEPLOYS, NEWEST_VERSION, OperatorAction};
use super::records::{BOOKS, Books, PaymentKind};
use super::sites::{Holds, SiteFault};
use super::{ACCOUNT, outside};
use crate::dice::Dice;
use crate::load::Clients;
use crate::nemesis;
use crate::records::HISTORY;
use crate::run::{
    Options, Requirement, SetupError, Testbed, repair_everything, resume_waiting_runs, setup_of,
    system_error, write_setup,
};
use crate::store::RunStore;

/// The longest wait for something that has to happen.
pub(super) const PATIENCE: Duration = Duration::from_secs(120);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How many payments get their outcome before operators begin, in a time that will be lost, and after a loss.
const OUTCOMES_PER_STAGE: usize = 25;
/// A stage ends without them after this time, because a rollback can make all accounts wait.
const STAGE_TIMEOUT: Duration = Duration::from_secs(20);
const RESUME_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub struct BankOptions {
    pub test: Options,
    /// The shell command that starts a worker.
    pub worker_command: String,
    pub accounts: u16,
    pub kinds: Vec<PaymentKind>,
    pub actions: Vec<OperatorAction>,
    /// The broken deploys, one after the other.
    pub defects: Vec<Defect>,
    /// The sites to lose, one after the other.
    pub site_faults: Vec<SiteFault>,
    /// The shell command that starts the timing worker of the site whose name follows it.
    pub timing_command: String,
}

impl BankOptions {
    /// Each fault and each action has to occur, and each deploy of the cycle.
    fn requirements(&self) -> Vec<Requirement> {
        let faults = self.test.faults.iter().map(|kind| kind.name());
        let names = faults.chain(self.actions.iter().map(|action| action.name()));
        let deploys = u32::try_from(DEPLOYS.len()).unwrap_or(u32::MAX);
        let requirements = names.map(|name| Requirement {
            name: name.to_owned(),
            count: if name == OperatorAction::Deploy.name() {
                deploys
            } else {
                1
            },
        });
        requirements.collect()
    }
}

pub(super) struct Bank {
    pub testbed: Arc<Testbed>,
    pub client: Client,
    pub books: Arc<Mutex<Books>>,
    pub accounts: Vec<String>,
    pub kinds: Vec<PaymentKind>,
    /// Whether all faults are over, so that no outcome can be lost any more.
    pub is_repaired: Cell<bool>,
    pub site_faults: Vec<SiteFault>,
    pub defects: Vec<Defect>,
    pub holds: Arc<Holds>,
    actions: Vec<OperatorAction>,
}

/// Makes one test run, and returns the folder with its books.
///
/// The future is boxed, because the unit tests would compile a public async function with everything that it calls.
pub fn conduct(
    options: BankOptions,
    interrupted: watch::Receiver<bool>,
) -> LocalBoxFuture<'static, Result<RunStore, SetupError>> {
    Box::pin(set_up_and_run(options, interrupted))
}

async fn set_up_and_run(
    mut options: BankOptions,
    mut interrupted: watch::Receiver<bool>,
) -> Result<RunStore, SetupError> {
    let store = RunStore::create(&options.test.store, options.test.workload.name)
        .map_err(system_error("the folder of the run cannot be created"))?;
    let no_port = || system_error("there is no free port for the outside bank");
    let host = options.test.network.harness_address();
    // In a namespace of its own, the harness gets its address only with the testbed.
    let listen = if host.is_loopback() {
        host
    } else {
        Ipv4Addr::UNSPECIFIED.into()
    };
    let listener = TcpListener::bind((listen, 0)).await.map_err(no_port())?;
    let address = SocketAddr::new(host, listener.local_addr().map_err(no_port())?.port());
    let books: Arc<Mutex<Books>> = Arc::default();
    let holds: Arc<Holds> = Arc::default();
    let routes = outside::routes(Arc::clone(&books), Dice::new(options.test.seed));
    let mut outside_bank = JoinSet::new();
    outside_bank.spawn(axum::serve(listener, routes.merge(holds.routes())).into_future());

    for command in [&mut options.worker_command, &mut options.timing_command] {
        *command = format!("env {}={address} {command}", outside::ADDRESS_VARIABLE);
    }
    let test = Options {
        worker_command: Some(options.worker_command.clone()),
        user_workflow: Some((ACCOUNT.to_owned(), "null".to_owned())),
        requirements: options.requirements(),
        ..options.test.clone()
    };
    books.lock().partitions = test.partitions;
    write_setup(&store, &setup_of(&test)?)?;
    let testbed = Testbed::set_up(test, store.clone()).await?;
    let is_supervised = options.defects.is_empty(); // otherwise only the advice of the product may help
    let ended = tokio::select! {
        ended = Box::pin(Bank::run(options, &testbed, &books, holds)) => ended,
        () = supervise(&testbed), if is_supervised => Ok(()),
        _ = interrupted.wait_for(|is_interrupted| *is_interrupted) => Err("the test run was interrupted".to_owned()),
    };
    testbed.tear_down().await;

    let mut books = books.lock();
    books.harness_errors.extend(ended.err());
    books.observed_violations = testbed.violations.lock().clone();
    let write = || store.write(BOOKS, &serde_json::to_string(&*books)?);
    write().map_err(system_error("the books cannot be written"))?;
    Ok(store)
}

/// Starts workers that have ended with their leases, and resumes runs that killed workers have left in quarantine.
async fn supervise(testbed: &Testbed) {
    for round in 0..u32::MAX {
        sleep(RESUME_INTERVAL).await;
        for worker in testbed.workers() {
            if worker.exited_unexpectedly() && worker.restart().is_ok() {
                testbed.log(&format!("{} had ended by itself", worker.name()));
            }
        }
        resume_waiting_runs(testbed, &round.to_string()).await;
    }
}

impl Bank {
    async fn run(
        options: BankOptions,
        testbed: &Arc<Testbed>,
        books: &Arc<Mutex<Books>>,
        holds: Arc<Holds>,
    ) -> Result<(), String> {
        let endpoints: Vec<String> = testbed
            .members()
            .iter()
            .map(|member| member.api())
            .collect();
        let client = Client::connect(&endpoints).await;
        let bank = Self {
            testbed: Arc::clone(testbed),
            client: client.map_err(|cause| cause.to_string())?,
            books: Arc::clone(books),
            accounts: (1..=options.accounts)
                .map(|number| format!("{ACCOUNT}-{number}"))
                .collect(),
            kinds: options.kinds,
            is_repaired: Cell::new(false),
            site_faults: options.site_faults,
            defects: options.defects,
            holds,
            actions: options.actions,
        };
        bank.deploy_first_versions().await?;
        if testbed.options.has_sites {
            Box::pin(bank.prepare_sites(&options.timing_command)).await?;
        }
        let mut payments = Box::pin(bank.make_payments());
        tokio::select! {
            repaired = bank.break_and_repair() => repaired?,
            () = &mut payments => {}
        }
        bank.is_repaired.set(true);
        if timeout(PATIENCE, payments).await.is_err() {
            bank.explain_open_runs().await;
        }
        bank.collect_statements(PATIENCE).await
    }

    pub(super) fn dice(&self, name: &str) -> Dice {
        Dice::new(self.testbed.options.seed).stream(name)
    }

    async fn break_and_repair(&self) -> Result<(), String> {
        let testbed = &self.testbed;
        let history = testbed.store.json_lines(HISTORY);
        let history = history.map_err(|cause| format!("{HISTORY}: {cause}"))?;
        let clients = Clients::new(testbed.node_addresses(), history, 0);
        let faults = nemesis::start(testbed, &clients, &self.dice("faults"));
        let operators = try_join_all(self.actions.iter().map(|action| self.operate(*action)));
        let fault_phase = async {
            if testbed.options.has_sites {
                self.lose_sites().await?;
            } else if !self.defects.is_empty() {
                Box::pin(self.break_deploys()).await?;
            } else {
                sleep(testbed.options.duration).await;
            }
            let _ = timeout(2 * PATIENCE, faults.wait_for_required()).await; // `missing` reports it
            wait_until(PATIENCE, || self.missing().is_empty()).await;
            let missing = self.missing();
            self.books.lock().harness_errors.extend(missing);
            testbed.end_fault_phase();
            Ok(())
        };
        tokio::try_join!(operators, fault_phase)?;
        let ended = timeout(PATIENCE, faults.wait_for_end()).await;
        ended.map_err(|_| "faults did not end in time")?;
        let errors = repair_everything(testbed).await;
        self.books.lock().harness_errors.extend(errors);
        if self.actions.contains(&OperatorAction::Deploy) {
            self.deploy(NEWEST_VERSION).await?;
        }
        Ok(())
    }

    /// What has to happen before the test run proves anything.
    fn missing(&self) -> Vec<String> {
        let mut missing = Vec::new();
        for Requirement { name, .. } in &self.testbed.options.requirements {
            if self.testbed.lacks_fault(name) {
                missing.push(format!("{name} has not occurred often enough"));
            }
        }
        for kind in &self.kinds {
            if self.books.lock().accepted(*kind).next().is_none() {
                missing.push(format!("no payment of the kind {kind:?} was accepted"));
            }
        }
        let books = self.books.lock();
        let is_judged = |record| !super::audit::is_excused(&books, record);
        if !books.payments.iter().any(is_judged) {
            missing.push("losses excuse all payments".to_owned());
        }
        missing
    }

    /// Waits until some more payments have their outcome, or until no more will come.
    pub(super) async fn wait_for_outcomes(&self) {
        let count = || {
            let books = self.books.lock();
            books.payments.len() - books.open_payments().count()
        };
        let goal = count() + OUTCOMES_PER_STAGE;
        wait_until(STAGE_TIMEOUT, || {
            count() >= goal || !self.testbed.is_fault_phase()
        })
        .await;
    }
}

pub(super) async fn wait_until(within: Duration, is_done: impl Fn() -> bool) {
    let began = Instant::now();
    while !is_done() && began.elapsed() < within {
        sleep(POLL_INTERVAL).await;
    }
}
