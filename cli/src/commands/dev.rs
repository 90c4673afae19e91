//! `holdfast dev`: runs a local single-node cluster for development.

use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use holdfast_cli_lib::{
    commands::write_atomically,
    output::{self, Exit, Failure},
    signals,
};
use holdfast_local::http;
use holdfast_node::{
    diagnostics::logs,
    serve::{FolderClaim, Node, ServeError},
    settings::{
        Overrides, Settings,
        kept::{self, Changes},
    },
};
use holdfast_proto::folder::{NODE_MARK, REGULAR_MARK};

const READY_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_EVERY: Duration = Duration::from_millis(5);

#[derive(clap::Args)]
#[command(after_help = "Examples:\n  holdfast dev\n  holdfast dev --data ./data --port 7100")]
pub struct Dev {
    /// Port of the API; the next two are for peers and metrics
    #[arg(long, default_value_t = 7100, value_parser = clap::value_parser!(u16).range(1..=65_533))]
    port: u16,
    /// Keep the data in this folder; it is deleted on exit if omitted
    #[arg(long)]
    data: Option<PathBuf>,
    /// Write the address of the API to this file once the node is ready
    #[arg(long)]
    ready_file: Option<PathBuf>,
    /// Open the console in a browser
    #[arg(long)]
    open: bool,
}

enum Data {
    Kept(PathBuf),
    Temporary(tempfile::TempDir),
}

impl Data {
    fn folder(&self) -> &Path {
        match self {
            Self::Kept(folder) => folder,
            Self::Temporary(folder) => folder.path(),
        }
    }
}

impl Dev {
    pub fn call(self) -> Result<(), Failure> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .enable_all()
            .build()?;
        runtime.block_on(self.serve())
    }

    async fn serve(self) -> Result<(), Failure> {
        // Signals are handled before the temporary folder is created, so that they cannot leave it behind.
        let stopped = signals::end_requested()?;
        let data = match &self.data {
            Some(folder) => Data::Kept(folder.clone()),
            None => Data::Temporary(tempfile::Builder::new().prefix("holdfast-dev-").tempdir()?),
        };
        let given = self.settings(&data)?;
        let settings = given
            .with_kept(kept::FILE, Changes::All)
            .map_err(Failure::usage)?;
        let is_new = !data.folder().join(NODE_MARK).exists();
        let mut claim = match &data {
            Data::Kept(folder) => Some(FolderClaim::take(folder).await.map_err(not_started)?),
            Data::Temporary(_) => None,
        };
        let node = Node::start(settings).await.map_err(not_started)?;
        if let (Data::Kept(folder), true) = (&data, is_new) {
            output::eprint(format!("created an empty store in {}", folder.display()));
        }
        let prepared = self.prepare(&node, &given, &data, claim.as_mut()).await;
        if prepared.is_ok() {
            stopped.await;
        }
        node.stop().await;
        if let Data::Temporary(folder) = data {
            folder.close()?;
        }
        prepared
    }

    fn settings(&self, data: &Data) -> Result<Settings, Failure> {
        let address = |offset: u16| format!("127.0.0.1:{}", self.port.saturating_add(offset));
        let overrides = on_this_machine(Overrides::from_environment(), data.folder())
            .set("listen.api", address(0))
            .set("listen.peer", address(1))
            .set("listen.admin", address(2))
            .set("testing.unsynced", matches!(data, Data::Temporary(_)));
        let settings = Settings::load(&overrides).map_err(Failure::usage)?;
        logs::init_logs(&settings).map_err(Failure::error)?;
        // If `holdfast serve` has had the folder, its retention stays.
        settings
            .with_kept(REGULAR_MARK, Changes::Longer)
            .map_err(Failure::usage)
    }

    /// Forms the cluster, waits until it is ready, and prints its addresses.
    async fn prepare(
        &self,
        node: &Node,
        given: &Settings,
        data: &Data,
        claim: Option<&mut FolderClaim>,
    ) -> Result<(), Failure> {
        let api = node.api().to_string();
        node.form_alone("dev").await.map_err(not_started)?;
        node.store_own_addresses().await.map_err(not_started)?;
        wait_ready(node.admin()).await?;
        if let Some(claim) = claim {
            let notes = node.keep_settings(given).await.map_err(not_started)?;
            notes.iter().for_each(output::eprint);
            claim.announce(node).map_err(not_started)?;
        }
        let data = match data {
            Data::Temporary(_) => {
                "temporary data, deleted on exit (keep it with --data DIR)".to_owned()
            }
            Data::Kept(folder) => format!("data in {}", folder.display()),
        };
        output::print(format!("holdfast dev: one node, {data}"));
        output::print(format!("api      {api}"));
        output::print(format!("metrics  http://{}/metrics", node.admin()));
        output::print(format!("\nexport HOLDFAST_ENDPOINTS={api}"));
        if let Some(file) = &self.ready_file {
            write_atomically(file, &format!("{api}\n"))?;
        }
        let console = format!("http://{api}");
        if self.open
            && let Err(cause) = open::that_detached(&console)
        {
            output::eprint(format!(
                "cannot open a browser ({cause}); the console is at {console}"
            ));
        }
        Ok(())
    }
}

/// The settings of a single node on the machine of a developer.
pub(super) fn on_this_machine(overrides: Overrides, data: &Path) -> Overrides {
    overrides
        .set("node.id", 1)
        .set("node.data", data.display())
        // Only this machine reaches the node, whatever the environment says about other nodes.
        .set("tls.mode", "off")
        // Many machines of developers are suspended often, and some virtual ones do not know whether they are right.
        .set("clock.trusted", true)
        // A developer's disk is mostly used for other things.
        .set("disk.soft", 0)
        .set("disk.hard", 0)
        .set("telemetry.log", "warn,openraft=off")
}

/// The remedies of a node are settings, which this command does not have.
fn not_started(error: ServeError) -> Failure {
    match error {
        ServeError::Listen { address, cause, .. } if cause.kind() == io::ErrorKind::AddrInUse => {
            let port = address.port();
            Failure::error(format!(
                "port {port} is in use, perhaps by another `holdfast dev` or by `holdfast demo`; stop that one, or choose another port with --port"
            ))
        }
        error => Failure::error(error),
    }
}

async fn wait_ready(admin: SocketAddr) -> Result<(), Failure> {
    let ready = async {
        let probe = || http::request(admin, "GET", "/readyz?leader=true", b"", READY_TIMEOUT);
        while !probe().await.is_ok_and(|response| response.status == 200) {
            tokio::time::sleep(POLL_EVERY).await;
        }
    };
    let timed_out = |_| {
        let message = format!("the node was not ready within {READY_TIMEOUT:?}");
        Failure::new(Exit::NoCluster, message)
    };
    let ready = tokio::time::timeout(READY_TIMEOUT, ready).await;
    ready.map_err(timed_out)
}
