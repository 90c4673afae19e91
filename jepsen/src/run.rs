//! One test run: starts real processes, runs load and faults, repairs everything, and records what happened.
//!
//! Nothing here judges the cluster; the checkers do that later from the recorded files. `conduct` has the phases of a
//! test run, and `testbed` the processes.

mod children;
mod conduct;
mod heal;
mod injection;
mod journals;
mod list_order;
mod member;
mod options;
mod prove;
mod samples;
mod served;
mod starvation;
mod testbed;

pub use self::children::{CHILD_ROLE_VARIABLE, ChildCommand, ChildRole};
pub use self::conduct::{FinishedTestRun, conduct, conduct_in};
pub(crate) use self::conduct::{setup_of, write_setup};
pub(crate) use self::heal::{repair_everything, resume_waiting_runs};
pub use self::injection::Injection;
pub(crate) use self::list_order::ListOrder;
pub use self::member::{Leader, Member};
pub use self::options::{FaultSchedule, Options, ProgressFn, Requirement};
pub use self::prove::{ProofOptions, prove};
pub(crate) use self::testbed::system_error;
pub use self::testbed::{Reservation, SetupError, Testbed};
