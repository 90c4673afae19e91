//! The bank: accounts pay each other and an outside bank, while nodes fail and operators deploy, cancel and restore.
//!
//! A restore replaces the log on which the checkers of `jepsen run` rely. So the bank shares their testbed and their
//! faults, but has an audit of its own, which knows only what the callers and the outside bank have seen.

mod audit;
mod broken_deploys;
mod callers;
mod conduct;
mod credits;
mod losses;
mod on_call;
mod operator;
mod outside;
mod records;
mod sites;
mod worker;

pub use self::audit::{Audit, audit};
pub use self::broken_deploys::Defect;
pub use self::conduct::{BankOptions, conduct};
pub use self::operator::OperatorAction;
pub use self::records::{BOOKS, Books, PaymentKind};
pub use self::sites::{SiteFault, run_timing_worker};
pub use self::worker::{Keys, run_worker};

/// The name of the accounts' entity, or of their workflow if they are loops.
const ACCOUNT: &str = "account";
