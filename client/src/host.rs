//! The host: the worker and the client of a *guest*, which is a program in another language.
//!
//! The guest starts the host, and both call each other over its stdin and stdout. `docs/internals/guests.md` describes the calls.
//! Workflow functions are in `cx::guest`.
//!
//! One thread, the *loop*, reads and writes frames, drives runs and waits for attempts, so that a step wakes few threads.
//! Heartbeats and the renewals of leases have other threads, because a large value keeps the loop busy.
//!
//! Invariant: the loop never blocks for the guest, whose answer only the loop could read.
//!
//! Invariant: the host ends with its guest, at once and like a killed worker. It reports no open attempt as stopped,
//! since it does not know how far the attempt has got.

mod client;
mod codec;
pub(crate) mod error;
#[cfg(test)]
pub(crate) mod guest_types;
mod messages;
mod output;
pub(crate) mod pipe;
mod processes;
mod requests;
mod schedules;
pub(crate) mod steps;
mod testing;
pub(crate) mod usage;
pub(crate) mod values;
mod watchdog;
mod worker;

use std::{
    collections::HashMap,
    io::{self, IsTerminal},
    os::unix::process::parent_id,
    panic::{AssertUnwindSafe, resume_unwind},
    path::PathBuf,
    process::{ExitCode, exit},
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::FutureExt;
use holdfast_proto::codes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::{
    io::AsyncRead,
    runtime::{Builder, Handle, LocalRuntime, Runtime},
    signal::unix::{SignalKind, signal},
};
use tokio_util::sync::CancellationToken;

use crate::{
    call::{as_attempt, in_step_of},
    client::{Client, ClientBuilder},
    cx::guest::Functions,
    error::panic_text,
    folder::{Folder, Store},
    notice,
    testing::TestCluster,
    time::millis,
    worker::memory::FREE_IN_GUEST_BYTES,
};
use error::{Answer, CallError, Kind, answer};
use messages::HostCall;
use pipe::{Channel, Pipe};
use processes::Processes;
use steps::Attempts;
use values::With;

/// The version of the protocol that this host speaks.
const PROTOCOL: u32 = 2;
const FEATURES: [Feature; 7] = [
    Feature::LookAhead,
    Feature::Reread,
    Feature::ShuttingDown,
    Feature::Watchdog,
    Feature::Overdue,
    Feature::Processes,
    Feature::Builds,
];
/// A guest may do without these features. It has to name all others.
const OPTIONAL_FEATURES: [Feature; 2] = [Feature::LookAhead, Feature::Watchdog];
const VERSION: &str = env!("CARGO_PKG_VERSION");
/// How often the host checks that its guest exists, and which leases to renew. A fork of the guest may keep the pipe open.
const CHECK_GUEST_EVERY: Duration = Duration::from_millis(100);

/// What the calls of a guest share.
pub(crate) struct Host {
    pub(crate) pipe: Arc<Pipe>,
    /// What the guest has named in its `hello`. Until then, the host refuses all other calls.
    features: OnceLock<Vec<Feature>>,
    attempts: Attempts,
    processes: Arc<Processes>,
    pub(crate) functions: Functions,
    /// Ends the calls of the guest that are not answered yet, by their ids.
    open_calls: Mutex<HashMap<u64, CancellationToken>>,
    /// Performs the calls of a guest with a codec, because they block their thread until the codec has answered.
    codec_runtime: OnceLock<Runtime>,
    pub(crate) blamed: OnceLock<BlamedRun>,
    client: OnceLock<Client>,
    test_cluster: OnceLock<TestCluster>,
    /// Cancelled when the guest asks its worker to shut down.
    leaving: CancellationToken,
}

/// The run because of which the guest is about to end.
pub(crate) struct BlamedRun {
    pub(crate) run: String,
    pub(crate) message: String,
}

/// An addition to the protocol that changes the frames of the host. A guest gets only those that it asks for.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub(crate) enum Feature {
    /// A turn of a replay also has the events that probably follow.
    LookAhead,
    /// A replay asks the guest about an input that differs from the recorded one.
    Reread,
    /// Each attempt learns when its worker begins to shut down.
    ShuttingDown,
    /// The guest may open a second channel, which gets pings and the calls about leases.
    Watchdog,
    /// A worker may have `if_stuck`.
    Overdue,
    /// The host ends processes, with calls and as a command.
    Processes,
    /// A worker may have a `build`.
    Builds,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = GuestCall))]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
enum Call {
    Hello {
        protocol: u32,
        #[serde(default)]
        features: Vec<Feature>,
    },
    /// The time by the clock of `lease_end_ms`, for a guest that cannot read that clock itself.
    Clock {},
    /// A function has done something wrong between its turns.
    Broken {
        function: u64,
        message: String,
    },
    /// A turn of a function takes long, and the guest is watching it.
    Working {
        function: u64,
    },
    /// Opens the second channel.
    Watchdog {},
    /// The function of a run blocks the guest for good, so all its later turns fail with this message.
    Blame {
        run: String,
        message: String,
    },
    Connect(Connect),
    Serve(worker::Spec),
    Leave {},
    Heap {
        free_bytes: u64,
    },
    /// The guest does not wait for the answer to this call any more.
    Abandon {
        id: u64,
    },
    Attempt {
        attempt: u64,
        call: steps::Call,
    },
    /// An attempt has started a child process.
    StartedProcess {
        attempt: u64,
        pid: u32,
    },
    /// Ends these processes of an attempt, and what they have started.
    EndProcesses {
        attempt: u64,
        pids: Vec<u32>,
    },
    /// A call that a step makes has the fence of its attempt, and the ID of its run.
    Client {
        call: Box<client::Call>,
        fence: Option<String>,
        run: Option<String>,
    },
    Test {
        call: testing::Call,
    },
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
struct Connect {
    endpoints: Option<Vec<String>>,
    api_key: Option<String>,
    #[cfg_attr(test, schema(value_type = Option<String>))]
    ca_certificate: Option<PathBuf>,
    #[cfg_attr(test, schema(value_type = Option<String>))]
    client_certificate: Option<PathBuf>,
    #[serde(default)]
    has_codec: bool,
    /// What an earlier host of the same client has answered.
    store: Option<Store>,
    /// What the host of a running worker has answered, or that of an open client that has no worker yet.
    partner_store: Option<Store>,
    /// The last answer for each endpoint, among all clients of the guest.
    #[serde(default)]
    used_stores: Vec<Store>,
}

/// Serves the guest until it ends.
#[expect(clippy::print_stderr, reason = "a person has started the program")]
pub fn main() -> ExitCode {
    let arguments = std::env::args_os().skip(1);
    let arguments: Vec<String> = arguments.map(|text| text.display().to_string()).collect();
    if let Some(code) = processes::execute(&arguments) {
        exit(code);
    }
    if !arguments.is_empty() || io::stdin().is_terminal() || io::stdout().is_terminal() {
        eprintln!(
            "holdfast-host {VERSION}: the package of Holdfast for your language starts this program; it has no options"
        );
        return ExitCode::from(2);
    }
    holdfast_proto::name_lookup::restrict_if_static();
    let guest = parent_id();
    let runtime = LocalRuntime::new().expect("a runtime can be built");
    let _context = runtime.enter();
    // Terminals and supervisors signal both processes, and the guest decides what follows.
    let _ignored = [SignalKind::interrupt(), SignalKind::terminate()].map(signal);
    // Functions and calls report errors as panics, and their texts reach the guest or the cluster.
    std::panic::set_hook(Box::new(|_| {}));
    let host = Host::start(Pipe::open().expect("stdout is open"));
    let watched = Arc::clone(&host);
    std::thread::spawn(move || {
        while parent_id() == guest {
            watched.renew_leases();
            std::thread::sleep(CHECK_GUEST_EVERY);
        }
        exit(0);
    });
    let served = runtime.block_on(async { host.read_calls(pipe::stdin()?, Channel::Main).await });
    if let Err(cause) = &served {
        eprintln!("holdfast-host: the guest has sent something that is no frame: {cause}");
    }
    exit(served.map_or(2, |()| 0)); // a return would wait for the threads of the runtime
}

impl Host {
    fn start(pipe: Arc<Pipe>) -> Arc<Self> {
        pipe.notify(&HostCall::Hello {
            features: &FEATURES,
            protocols: &[PROTOCOL],
            version: VERSION,
        });
        pipe.flush();
        let logs = Arc::clone(&pipe);
        notice::GUEST_LOG.get_or_init(|| {
            Box::new(move |level, text| {
                let level = level.into();
                logs.notify(&HostCall::Log { level, text });
            })
        });
        Arc::new(Self {
            pipe,
            features: OnceLock::new(),
            attempts: Attempts::default(),
            processes: Processes::of(parent_id()),
            functions: Functions::default(),
            open_calls: Mutex::default(),
            codec_runtime: OnceLock::new(),
            blamed: OnceLock::new(),
            client: OnceLock::new(),
            test_cluster: OnceLock::new(),
            leaving: CancellationToken::new(),
        })
    }

    /// Returns when the guest has closed the channel.
    async fn read_calls(
        self: &Arc<Self>,
        input: impl AsyncRead + Unpin,
        channel: Channel,
    ) -> io::Result<()> {
        let on_read_key = |attempt| self.attempts.note_read_key(attempt);
        let on_call = |id, call| {
            let abandoned = self.open_calls.lock().entry(id).or_default().clone();
            self.runtime_of_calls()
                .spawn(Arc::clone(self).answer(channel, id, call, abandoned));
        };
        self.pipe.read(input, on_read_key, on_call).await
    }

    fn runtime_of_calls(&self) -> Handle {
        let runtime = self.codec_runtime.get();
        runtime.map_or_else(Handle::current, |runtime| runtime.handle().clone())
    }

    pub(crate) fn has_feature(&self, feature: Feature) -> bool {
        self.features
            .get()
            .is_some_and(|all| all.contains(&feature))
    }

    async fn answer(
        self: Arc<Self>,
        channel: Channel,
        id: u64,
        call: Box<RawValue>,
        abandoned: CancellationToken,
    ) {
        let performed = AssertUnwindSafe(Box::pin(self.perform(&call))).catch_unwind();
        let answer = match abandoned.run_until_cancelled(performed).await {
            Some(Ok(answer)) => answer,
            Some(Err(panic)) => Err(CallError::new(Kind::Crashed, panic_text(&*panic))),
            None => Err(CallError::new(
                Kind::Abandoned,
                "the guest has abandoned the call",
            )),
        };
        self.open_calls.lock().remove(&id);
        self.pipe.answer(channel, id, answer);
    }

    async fn perform(self: &Arc<Self>, call: &RawValue) -> Answer {
        let call = serde_json::from_str(call.get());
        if self.features.get().is_none() && !matches!(call, Ok(Call::Hello { .. })) {
            return Err(unsupported_guest("has not begun with a valid `hello`"));
        }
        match call.map_err(CallError::malformed)? {
            Call::Hello { protocol, features } => self.greet(protocol, features),
            Call::Clock {} => answer(millis(steps::shared_clock())),
            Call::Broken { function, message } => {
                self.functions.report_broken(function, message);
                answer(())
            }
            Call::Working { function } => {
                self.functions.keep_lease(function);
                answer(())
            }
            Call::Watchdog {} => self.open_watchdog_channel(),
            Call::Blame { run, message } => {
                self.blamed.get_or_init(|| BlamedRun { run, message });
                answer(())
            }
            Call::Connect(settings) if settings.has_codec => {
                self.connect_with_codec(settings).await
            }
            Call::Connect(settings) => self.connect(settings).await,
            Call::Serve(spec) => self.serve(spec).await,
            Call::Leave {} => {
                self.leaving.cancel();
                answer(())
            }
            Call::Heap { free_bytes } => {
                FREE_IN_GUEST_BYTES.store(free_bytes, std::sync::atomic::Ordering::Relaxed);
                answer(())
            }
            Call::Abandon { id } => {
                let open_calls = self.open_calls.lock();
                answer(open_calls.get(&id).map(CancellationToken::cancel))
            }
            Call::StartedProcess { attempt, pid } => {
                if self.attempts.cx_of(attempt).is_some() {
                    self.processes.add(attempt, pid);
                }
                answer(())
            }
            Call::EndProcesses { attempt, pids } => {
                self.processes.end(attempt, pids).await;
                answer(())
            }
            Call::Attempt { attempt, call } => self.attempts.perform(attempt, call).await,
            Call::Client {
                call, fence: None, ..
            } => call.perform(self.client()?).await,
            Call::Client {
                call,
                fence: Some(fence),
                run,
            } => {
                let fence = fence.parse().map_err(CallError::malformed)?;
                let performed = as_attempt(fence, call.perform(self.client()?));
                in_step_of(run.unwrap_or_default(), performed).await
            }
            Call::Test { call } => call.perform(self).await,
        }
    }

    fn greet(&self, protocol: u32, features: Vec<Feature>) -> Answer {
        if protocol != PROTOCOL {
            return Err(unsupported_guest(&format!("speaks protocol {protocol}")));
        }
        let is_missing = |feature: &&Feature| {
            !features.contains(feature) && !OPTIONAL_FEATURES.contains(feature)
        };
        if let Some(missing) = FEATURES.iter().find(is_missing) {
            let problem = format!("lacks the feature {}", serde_json::json!(missing));
            return Err(unsupported_guest(&problem));
        }
        let has_greeted = |_| CallError::malformed("a guest calls `hello` only once");
        answer(self.features.set(features).map_err(has_greeted)?)
    }

    async fn connect_with_codec(self: &Arc<Self>, settings: Connect) -> Answer {
        let runtime = self.codec_runtime.get_or_init(|| {
            let runtime = Builder::new_multi_thread()
                .worker_threads(1)
                .enable_all()
                .build();
            runtime.expect("a thread can be started")
        });
        let host = Arc::clone(self);
        let connected = runtime.spawn(async move { host.connect(settings).await });
        connected
            .await
            .unwrap_or_else(|task| resume_unwind(task.into_panic()))
    }

    async fn connect(&self, settings: Connect) -> Answer {
        settings.used_stores.iter().for_each(Store::note_use);
        let has_codec = settings.has_codec.then(|| Arc::clone(&self.pipe));
        let client = Client::builder()
            .with(settings.endpoints.as_deref(), ClientBuilder::endpoints)
            .with(settings.store, ClientBuilder::store)
            .with(settings.partner_store, ClientBuilder::partner_store)
            .with(settings.api_key, ClientBuilder::api_key)
            .with(settings.ca_certificate, ClientBuilder::ca_certificate)
            .with(
                settings.client_certificate,
                ClientBuilder::client_certificate,
            )
            .with(has_codec.map(codec::GuestCodec), ClientBuilder::codec);
        self.use_client(client.connect().await?)?;
        let store = self.client()?.caller().folder().and_then(Folder::store);
        // JSON has no form for a path that is not UTF-8.
        answer(serde_json::to_value(store).unwrap_or_default())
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

fn unsupported_guest(problem: &str) -> CallError {
    let why = format!(
        "holdfast-host {VERSION} does not serve this package, which {problem}; install the package of the same release"
    );
    CallError::new(Kind::Refused, why).with_code(codes::PROTOCOL_UNSUPPORTED.id)
}
