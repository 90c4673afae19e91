//! The shop: an HTTP service that records every effect of an order in a ledger, which tests audit.
//!
//! It offers payments, inventory and mail, and knows nothing of Holdfast. A call is on disk before it is answered. An
//! effect happens once per idempotency key, and never for a caller whose fence is older than one already seen for the
//! same step of the same run.

mod audit;
mod client;
mod ledger;
mod server;
mod state;

pub use self::audit::{Audit, KeyCalls, OrderEffects, Stock};
pub use self::client::{Caller, Receipt, ShopClient, ShopError};
pub use self::ledger::{Action, CallLine, Line, Verdict, read_ledger};
pub use self::server::{Shop, ShopOptions};
pub use self::state::{Behaviour, Throttle};
