//! `Client`: starts runs, finds them, and changes them.
//!
//! Each type that it returns has a file of its own in `client/`.

mod builder;
mod dead_letters;
mod entity;
mod exchange;
mod history;
mod long_poll;
mod payload;
mod reader;
mod request;
mod request_error;
mod result;
mod run;
mod runs;
mod runs_service;
mod settle;
mod signal;
mod start;
mod start_overlap;
mod watch;

pub use builder::ClientBuilder;
pub use dead_letters::DeadLetter;
pub use entity::{EntityHandle, StoredState};
pub use history::RunHistory;
pub use reader::{Reader, StreamBatch};
pub use request::{OutgoingRequest, SentRequest};
pub use request_error::RequestError;
pub use run::{Choice, RestartFrom, Run};
pub use runs::{ListedError, RunSummary, Runs};
pub use settle::Settle;
pub use signal::Outgoing;
pub use start::{Ended, Start};
pub use start_overlap::StartOverlap;
pub use watch::Watch;

pub(crate) use payload::{check_large_text, check_text_below, encode_below, encode_large};
#[cfg(feature = "host")]
pub(crate) use reader::read_batch;
pub(crate) use runs_service::time_to_send;

use std::time::Duration;

#[cfg(feature = "testing")]
use crate::call::InProcess;
use crate::{
    call::Caller,
    debug::show_fields,
    endpoints,
    error::ClientError,
    names::{Data, Workflow},
};

/// A client of a Holdfast cluster: it starts runs, sends them signals and reads their results.
///
/// The client finds the leader by itself, and repeats a call under the same ids until it is answered. Cloning it is
/// cheap.
///
/// ```no_run
/// # use holdfast::{Client, Signal, View, Workflow};
/// # const ORDER: Workflow<String, String> = Workflow::new("order");
/// # const APPROVED: Signal<bool> = Signal::new("approved");
/// # const STAGE: View<String> = View::new("stage");
/// # async fn demo() -> Result<(), Box<dyn std::error::Error>> {
/// let client = Client::from_env().await?;
/// let run = client.start(ORDER, "order-1001", "1001".to_string()).await?;
/// println!("{:?}", run.view(STAGE).await?);
/// run.signal(APPROVED, true).await?;
/// println!("{}", run.result().await?);
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Client {
    caller: Caller,
}

show_fields!(Client, |client| endpoints: client.caller.endpoints());

impl Client {
    /// The address on which `holdfast dev` listens. Clients use it if nothing else is configured.
    pub const LOCAL: &str = endpoints::LOCAL;

    /// Creates a client for the configured cluster. It connects at the first call.
    ///
    /// The addresses are in `HOLDFAST_ENDPOINTS`, separated by commas. It can also name a folder, as
    /// [`connect`](Client::connect) describes. If the variable is not set or empty, the client
    /// uses `endpoints` of the [`Profile`](crate::Profile) that the command line uses, and otherwise [`Client::LOCAL`].
    ///
    /// `HOLDFAST_CA` and `HOLDFAST_CERTIFICATE` name the files that [`ca_certificate`](ClientBuilder::ca_certificate)
    /// and [`client_certificate`](ClientBuilder::client_certificate) describe. They can also be in the profile, as `ca`
    /// and `certificate`.
    ///
    /// If the cluster has API keys, the key is in `HOLDFAST_KEY`, or in the file that `HOLDFAST_KEY_FILE` names.
    ///
    /// # Errors
    /// Returns `Refused` if an address, the key or the profile is malformed, or if a certificate cannot be used.
    pub async fn from_env() -> Result<Self, ClientError> {
        Self::builder().connect().await
    }

    /// Sets addresses, an API key, certificates or a codec for payloads, and creates a client with them.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError};
    /// # async fn demo(key: String) -> Result<(), ClientError> {
    /// let client = Client::builder()
    ///     .endpoints(&["10.0.0.1:7100", "10.0.0.2:7100"])
    ///     .ca_certificate("/etc/holdfast/ca.pem")
    ///     .api_key(key)
    ///     .connect()
    ///     .await?;
    /// # Ok(()) }
    /// ```
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }

    /// Creates a client for the cluster that these nodes belong to. It finds the other nodes by itself, and connects at
    /// the first call.
    ///
    /// An address without a port has port 7100. An address that begins with `https://` is called with TLS; the node
    /// then needs a certificate from a CA that this machine trusts. For the CA of a cluster, use [`Client::builder`].
    ///
    /// Instead of addresses, the only endpoint can be a folder, such as `file:./shop-data`. The client then joins the
    /// node that runs on this folder, or starts the program `holdfast` on it. That node ends a minute after its last
    /// client, and the next one continues its runs.
    ///
    /// The API key is taken from the environment, as in [`from_env`](Client::from_env).
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError};
    /// # async fn demo() -> Result<(), ClientError> {
    /// let client = Client::connect(&["10.0.0.1:7100", "10.0.0.2:7100"]).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `Refused` if an address is malformed, and `Unavailable` if no node can run on the folder. A node that is
    /// down is not an error.
    pub async fn connect<S: AsRef<str>>(endpoints: &[S]) -> Result<Self, ClientError> {
        Self::builder().endpoints(endpoints).connect().await
    }

    #[cfg(feature = "testing")]
    pub(crate) fn in_process(cluster: InProcess) -> Self {
        let caller = Caller::in_process(cluster);
        Self { caller }
    }

    /// For another runtime: a connection belongs to the one that has made it.
    pub(crate) fn with_new_connections(&self) -> Self {
        let caller = self.caller.with_new_connections();
        Self { caller }
    }

    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Starts a run.
    ///
    /// The id identifies the run. If a run with this id and the same input exists, the call returns that run, so it can
    /// be repeated safely. Choose an id that has a meaning, such as an order number.
    ///
    /// ```no_run
    /// # const ORDER: holdfast::Workflow<String, String> = holdfast::Workflow::new("order");
    /// # async fn demo(client: holdfast::Client) -> Result<(), holdfast::ClientError> {
    /// let run = client.start(ORDER, "order-1001", "1001".to_string()).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns `IdConflict` if the id belongs to a run with a different input or workflow, `NotFound` if no worker has
    /// ever registered the workflow, and `Unavailable` if no node answers: call again with the same id then.
    pub fn start<I: Data, O: Data>(
        &self,
        workflow: Workflow<I, O>,
        id: impl Into<String>,
        input: I,
    ) -> Start<O> {
        let input = encode_large("the input", &input);
        Start::new(&self.caller, workflow.name(), id.into()).with_input(input)
    }

    /// Adds an item to the list of the run that waits, or starts a run with a new list. It needs a
    /// [serial key](Start::serial_key), and each key has lists of its own.
    ///
    /// The run begins once it has `max_items` items or 2 MiB, or `max_wait` after its first item. `id` names the item,
    /// which has at most 256 KiB. A repeat with this ID adds nothing, and returns the same run.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # const EXPORT: holdfast::Workflow<Vec<u64>, ()> = holdfast::Workflow::new("export");
    /// # async fn demo(client: holdfast::Client) -> Result<(), holdfast::ClientError> {
    /// let start = client.collect(EXPORT, "crm~row-7", 7, 100, Duration::from_secs(5));
    /// let run = start.serial_key("crm").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns the errors of [`start`](Client::start).
    pub fn collect<T: Data, O: Data>(
        &self,
        workflow: Workflow<Vec<T>, O>,
        id: impl Into<String>,
        item: T,
        max_items: u32,
        max_wait: Duration,
    ) -> Start<O> {
        let item = encode_large("the item", &item);
        let start = Start::new(&self.caller, workflow.name(), id.into()).with_input(item);
        start.overlap(StartOverlap::Collect {
            max_items,
            max_wait,
        })
    }

    /// Starts a run by the name of its workflow, with a JSON value as input. Use this in tools that do not know the
    /// types.
    pub fn start_json(
        &self,
        workflow: &str,
        id: impl Into<String>,
        input: &serde_json::Value,
    ) -> Start<serde_json::Value> {
        let input = encode_large("the input", input);
        Start::new(&self.caller, workflow, id.into()).with_input(input)
    }

    /// Starts a run by the name of its workflow, with JSON text as input. The workflow function reads exactly this
    /// text, so numbers keep all of their digits.
    ///
    /// ```no_run
    /// # async fn demo(client: holdfast::Client) -> Result<(), holdfast::ClientError> {
    /// let run = client.start_text("order", "order-1001", r#"{"number":9007199254740993}"#).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns the same errors as [`start`](Client::start), and `Refused` if the text is not JSON.
    pub fn start_text(
        &self,
        workflow: &str,
        id: impl Into<String>,
        input: &str,
    ) -> Start<serde_json::Value> {
        let input = check_large_text("the input", input);
        Start::new(&self.caller, workflow, id.into()).with_text(input)
    }

    /// Returns a handle for a run that exists. This makes no call.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Workflow};
    /// # const ORDER: Workflow<String, String> = Workflow::new("order");
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// let status = client.run(ORDER, "order-1001").status().await?;
    /// # Ok(()) }
    /// ```
    pub fn run<I, O>(&self, _workflow: Workflow<I, O>, id: &str) -> Run<O> {
        Run::new(self.caller.clone(), id.to_owned(), None)
    }

    /// Returns a handle for a run that exists, with JSON as the type of its output. Use this in tools that do not know
    /// the types.
    pub fn run_json(&self, id: &str) -> Run<serde_json::Value> {
        Run::new(self.caller.clone(), id.to_owned(), None)
    }

    /// Lists runs, the newest first.
    ///
    /// ```no_run
    /// # use holdfast::{Client, ClientError, Status};
    /// # async fn demo(client: Client) -> Result<(), ClientError> {
    /// let mut paused = client.runs().workflow("order").status(Status::Paused);
    /// while let Some(page) = paused.page().await? {
    ///     page.iter().for_each(|run| println!("{}", run.id));
    /// }
    /// # Ok(()) }
    /// ```
    pub fn runs(&self) -> Runs {
        Runs::new(self.caller.clone())
    }
}
