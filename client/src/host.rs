//! The host: the worker and the client of a *guest*, which is a program in another language.
//!
//! The guest starts the host, and both call each other over its stdin and stdout. `docs/guests.md` describes the calls.
//! Workflow functions are in `cx::guest`.
//!
//! Invariant: the host ends with its guest, at once and like a killed worker. It reports no open attempt as stopped,
//! since it does not know how far the attempt has got.

mod client;
mod codec;
pub(crate) mod error;
pub(crate) mod pipe;
mod schedules;
pub(crate) mod steps;
mod testing;
pub(crate) mod values;
mod worker;

use std::{
    io::IsTerminal,
    os::unix::process::parent_id,
    panic::AssertUnwindSafe,
    path::PathBuf,
    process::{ExitCode, exit},
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::FutureExt;
use serde::Deserialize;
use serde_json::{json, value::RawValue};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::{
    call::as_attempt,
    client::{Client, ClientBuilder},
    error::panic_text,
    notice,
    testing::TestCluster,
};
use error::{Answer, CallError, answer};
use pipe::Pipe;
use steps::Attempts;
use values::With;

/// The versions of the protocol that this host speaks.
const PROTOCOLS: [u32; 1] = [1];
const VERSION: &str = env!("CARGO_PKG_VERSION");
/// How often the host checks that its guest exists. A fork of the guest may keep the pipe open.
const CHECK_GUEST_EVERY: Duration = Duration::from_millis(100);

/// What the calls of a guest share.
pub(crate) struct Host {
    pub(crate) pipe: Arc<Pipe>,
    attempts: Attempts,
    client: OnceLock<Client>,
    test_cluster: OnceLock<TestCluster>,
    /// Cancelled when the guest asks its worker to shut down.
    leaving: CancellationToken,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
enum Call {
    Connect(Connect),
    Serve(worker::Spec),
    Leave {},
    Attempt(u64, steps::Call),
    Client(client::Call),
    /// A call of the client that a step makes, with the fence of its attempt.
    InStep(u64, client::Call),
    Test(testing::Call),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Connect {
    endpoints: Option<Vec<String>>,
    api_key: Option<String>,
    ca_certificate: Option<PathBuf>,
    client_certificate: Option<PathBuf>,
    #[serde(default)]
    has_codec: bool,
}

/// Serves the guest until it ends.
#[expect(clippy::print_stderr, reason = "a person has started the program")]
pub fn main() -> ExitCode {
    if std::env::args_os().len() > 1 || std::io::stdin().is_terminal() {
        eprintln!(
            "holdfast-host {VERSION}: the package of Holdfast for your language starts this program; it has no options"
        );
        return ExitCode::from(2);
    }
    let guest = parent_id();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(1).enable_all().build();
    let runtime = runtime.expect("a thread can be started");
    let _context = runtime.enter();
    // Terminals and supervisors signal both processes, and the guest decides what follows.
    let _ignored = [SignalKind::interrupt(), SignalKind::terminate()].map(signal);
    // Functions and calls report errors as panics, and their texts reach the guest or the cluster.
    std::panic::set_hook(Box::new(|_| {}));
    runtime.spawn(async move {
        while parent_id() == guest {
            tokio::time::sleep(CHECK_GUEST_EVERY).await;
        }
        exit(0);
    });
    let host = Host::start();
    let served = host.pipe.read(|id, call| {
        runtime.spawn(Arc::clone(&host).answer(id, call));
    });
    if let Err(cause) = &served {
        eprintln!("holdfast-host: the guest has sent something that is no frame: {cause}");
    }
    exit(served.map_or(2, |()| 0)); // a return would wait for the threads of the runtime
}

impl Host {
    fn start() -> Arc<Self> {
        let pipe = Pipe::open();
        pipe.notify(&json!({ "hello": { "protocols": PROTOCOLS, "version": VERSION } }));
        let logs = Arc::clone(&pipe);
        notice::GUEST_LOG.get_or_init(|| {
            Box::new(move |level, text| {
                let level = level.as_str().to_lowercase();
                logs.notify(&json!({ "log": { "level": level, "text": text } }));
            })
        });
        Arc::new(Self {
            pipe,
            attempts: Attempts::default(),
            client: OnceLock::new(),
            test_cluster: OnceLock::new(),
            leaving: CancellationToken::new(),
        })
    }

    async fn answer(self: Arc<Self>, id: u64, call: Box<RawValue>) {
        let answered = AssertUnwindSafe(Box::pin(self.perform(&call)));
        let panicked = |panic: Box<_>| Err(CallError::new("crashed", panic_text(&*panic)));
        let answer = answered.catch_unwind().await.unwrap_or_else(panicked);
        self.pipe.answer(id, answer);
    }

    async fn perform(self: &Arc<Self>, call: &RawValue) -> Answer {
        match serde_json::from_str(call.get()).map_err(CallError::malformed)? {
            Call::Connect(settings) => self.connect(settings).await,
            Call::Serve(spec) => self.serve(spec).await,
            Call::Leave {} => {
                self.leaving.cancel();
                answer(())
            }
            Call::Attempt(id, call) => self.attempts.perform(id, call).await,
            Call::Client(call) => call.perform(self.client()?).await,
            Call::InStep(fence, call) => as_attempt(fence, call.perform(self.client()?)).await,
            Call::Test(call) => call.perform(self).await,
        }
    }

    async fn connect(&self, settings: Connect) -> Answer {
        let has_codec = settings.has_codec.then(|| Arc::clone(&self.pipe));
        let client = Client::builder()
            .with(settings.endpoints.as_deref(), ClientBuilder::endpoints)
            .with(settings.api_key, ClientBuilder::api_key)
            .with(settings.ca_certificate, ClientBuilder::ca_certificate)
            .with(
                settings.client_certificate,
                ClientBuilder::client_certificate,
            )
            .with(has_codec.map(codec::GuestCodec), ClientBuilder::codec);
        self.use_client(client.connect().await?)
    }

    fn use_client(&self, client: Client) -> Answer {
        let has_client = |_| CallError::malformed("a host connects only once");
        answer(self.client.set(client).map_err(has_client)?)
    }

    fn client(&self) -> Result<&Client, CallError> {
        let client = self.client.get();
        client.ok_or_else(|| CallError::malformed("the first call has to be `connect`"))
    }
}
