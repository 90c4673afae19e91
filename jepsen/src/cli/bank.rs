//! `jepsen bank`: makes payments under faults and under the actions of operators, and audits the money.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::builder::ArgPredicate::IsPresent;
use clap::{ValueEnum, value_parser};
use holdfast_jepsen::bank::{
    BOOKS, BankOptions, Books, Defect, Keys, OperatorAction, PaymentKind, SiteFault, audit,
    conduct, run_timing_worker, run_worker,
};
use holdfast_jepsen::load::BANK;
use holdfast_jepsen::nemesis::FaultKind;
use holdfast_jepsen::run::{ChildCommand, Options};

use super::run::{enter_namespace_for, holdfast_beside, quote, watch_interrupts, with_causes};
use super::{BAD_ARGUMENTS, HARNESS_FAILED, UNKNOWN, VALID, parse_time, print_error, print_line};

/// Let accounts pay each other and an outside bank under faults, deploys and restores, and audit the money
#[derive(clap::Args)]
pub struct Bank {
    /// Command that starts a worker of the bank; by default the one in Rust
    #[arg(long, value_name = "COMMAND")]
    worker_cmd: Option<String>,
    /// Faults of processes and links, separated by commas, or none, or chaos
    #[arg(long, default_value = "kill-leader,kill-worker,partition")]
    #[arg(default_value_ifs([("lose_sites", IsPresent, "none"), ("broken_deploys", IsPresent, "none")]))]
    nemesis: String,
    /// Run five nodes in the sites a, b and c, and lose these in turn, such as kill-a,cut-b; leaders prefer a (needs root)
    #[arg(long, value_name = "FAULTS", value_delimiter = ',', conflicts_with_all = ["nemesis", "duration"])]
    lose_sites: Vec<SiteFault>,
    /// Deploy code with these defects in turn, and repair each only by the advice of the product
    #[arg(long, value_enum, value_name = "DEFECTS", value_delimiter = ',', conflicts_with_all = ["lose_sites", "operator", "payments", "duration"])]
    broken_deploys: Vec<Defect>,
    /// Average time between two faults of a kind
    #[arg(long, default_value = "8s", value_parser = parse_time)]
    nemesis_interval: Duration,
    /// What operators do, separated by commas; nothing if the option has no value
    #[arg(long, value_enum, value_delimiter = ',', num_args = 0.., default_values_t = OperatorAction::value_variants().to_vec())]
    #[arg(default_value_if("lose_sites", IsPresent, "cancel"))]
    operator: Vec<OperatorAction>,
    /// Kinds of payments, separated by commas; express is left out without deploys
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = usual_payments())]
    payments: Vec<PaymentKind>,
    /// Time with faults; it grows until each fault, action and kind of payment has occurred
    #[arg(long, default_value = "30s", value_parser = parse_time)]
    duration: Duration,
    /// Number of accounts
    #[arg(long, default_value_t = 6, value_parser = value_parser!(u16).range(2..))]
    accounts: u16,
    /// Number of partitions
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..))]
    partitions: u32,
    /// Seed of all random choices
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The `holdfast` binary; by default the one next to this program
    #[arg(long)]
    bin: Option<PathBuf>,
    /// Folder for the results
    #[arg(long, default_value = "store")]
    store: PathBuf,
}

/// A cancellation could not take back a remittance.
fn usual_payments() -> Vec<PaymentKind> {
    let all = PaymentKind::value_variants().iter().copied();
    all.filter(|kind| *kind != PaymentKind::Remit).collect()
}

impl Bank {
    /// Enters the network namespace that sites need. The error is the exit code.
    pub fn enter_network(&self) -> Result<(), u8> {
        if self.lose_sites.is_empty() {
            return Ok(());
        }
        enter_namespace_for("--lose-sites")
    }

    /// Makes the test run and prints its audit. Returns the exit code.
    pub async fn run(self) -> u8 {
        let options = match self.options() {
            Ok(options) => options,
            Err(message) => {
                print_error(&message);
                return BAD_ARGUMENTS;
            }
        };
        let interrupted = match watch_interrupts(print_error) {
            Ok(interrupted) => interrupted,
            Err(cause) => {
                print_error(&format!("cannot handle signals: {cause}"));
                return HARNESS_FAILED;
            }
        };
        match conduct(options, interrupted).await {
            Ok(store) => print_audit(store.folder()),
            Err(cause) => {
                print_error(&format!("nothing was judged: {}", with_causes(&cause)));
                UNKNOWN
            }
        }
    }

    fn options(mut self) -> Result<BankOptions, String> {
        if !self.broken_deploys.is_empty() {
            self.operator.clear();
            self.payments = vec![
                PaymentKind::Deposit,
                PaymentKind::Send,
                PaymentKind::Transfer,
                PaymentKind::Remit,
            ];
        }
        let faults = FaultKind::parse_list(&self.nemesis)?;
        if let Some(kind) = faults.iter().find(|kind| !kind.suits_bank()) {
            let name = kind.name();
            return Err(format!(
                "the bank has no fault {name}; use faults of processes and links, or --operator"
            ));
        }
        let has_sites = !self.lose_sites.is_empty();
        let losses = [OperatorAction::Restore, OperatorAction::Recover];
        if has_sites && losses.iter().any(|loss| self.operator.contains(loss)) {
            return Err(
                "with --lose-sites, --operator takes only deploy, move and cancel".to_owned(),
            );
        }
        let mut kinds = self.payments;
        if !self.operator.contains(&OperatorAction::Deploy) {
            kinds.retain(|kind| *kind != PaymentKind::Express);
        }
        if kinds.is_empty() {
            return Err("express payments need --operator deploy".to_owned());
        }
        let program = std::env::current_exe()
            .map_err(|cause| format!("cannot find this program: {cause}"))?;
        let own_worker = format!("{} bank-worker", quote(&program.to_string_lossy()));
        let child = ChildCommand {
            program,
            args: vec![OsString::from("part")],
        };
        let words: Vec<String> = std::env::args().skip(1).map(|word| quote(&word)).collect();
        let test = Options {
            store: self.store,
            partitions: self.partitions,
            faults,
            fault_interval: self.nemesis_interval,
            duration: self.duration,
            seed: self.seed,
            command: format!("jepsen {}", words.join(" ")),
            on_progress: Arc::new(print_error),
            ..Options::new(self.bin.unwrap_or_else(holdfast_beside), child, BANK)
        };
        Ok(BankOptions {
            test: if has_sites { test.in_sites() } else { test },
            site_faults: self.lose_sites,
            defects: self.broken_deploys,
            timing_command: format!("{own_worker} --timing-in"),
            worker_command: self.worker_cmd.unwrap_or(own_worker),
            accounts: self.accounts,
            kinds,
            actions: self.operator,
        })
    }
}

/// Run as a worker of `jepsen bank`
#[derive(clap::Args)]
pub struct BankWorker {
    /// Idempotency keys for the outside bank
    #[arg(long, value_enum, default_value = "of-step")]
    keys: Keys,
    /// Measure times in this site instead of serving accounts
    #[arg(long, value_name = "SITE")]
    timing_in: Option<String>,
}

impl BankWorker {
    pub async fn run(self) -> u8 {
        let worker = match self.timing_in {
            Some(site) => run_timing_worker(site),
            None => run_worker(self.keys),
        };
        match worker.await {
            Ok(()) => VALID,
            Err(message) => {
                print_error(&message);
                HARNESS_FAILED
            }
        }
    }
}

/// Audits the books in a folder, and prints the result. Returns the exit code.
pub(super) fn print_audit(folder: &Path) -> u8 {
    let path = folder.join(BOOKS);
    let read = || -> io::Result<Books> { Ok(serde_json::from_slice(&std::fs::read(&path)?)?) };
    match read() {
        Ok(books) => {
            let audit = audit(&books);
            print_line(&format!("{audit}\nrecords: {}", folder.display()));
            audit.overall().exit_code()
        }
        Err(cause) => {
            print_error(&format!("{} cannot be read: {cause}", path.display()));
            UNKNOWN
        }
    }
}
