//! The load of a test run: workloads, the clients that make calls, and the workers that run the workflows.
//!
//! Every choice comes from the seed. What the cluster answers does not change what is asked next, so the same seed
//! makes the same calls, though clients may interleave differently.

mod api_client;
mod audience;
mod clients;
mod entities;
mod events;
mod generator;
mod node_client;
mod play;
mod program;
mod worker;
mod workload;

pub use self::api_client::{ApiClient, CallResult};
pub use self::clients::{Clients, NodeAddresses};
pub use self::generator::{Generator, PlannedCall};
pub use self::node_client::NodeClient;
pub use self::program::{Action, Attempt, Certainty, Program, SIGNALS, StepAction};
pub use self::worker::{WorkerConfig, run_worker, run_worker_herd};
pub use self::workload::{BANK, PROVE, WORKLOADS, Workload};

pub(crate) use self::api_client::{CALL_TIMEOUT, serial_in_output, status_name};
pub(crate) use self::audience::Audience;
pub(crate) use self::generator::{FLOOD, first_serial, root_of, tenant_of};
pub(crate) use self::node_client::with_timeout;
pub(crate) use self::play::{ASIDE, MOVED, PATCHED, PLAY, TIMED, UNUSED};
