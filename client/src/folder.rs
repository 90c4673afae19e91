//! `Folder`: an endpoint such as `file:./shop-data`, whose node a client joins or starts.
//!
//! Invariant: each call asks the folder for its node. So a node that has ended is started again by whichever
//! client needs it first, and no client calls a port that another program has taken over. A client never changes to
//! another store.

mod start;
mod store;

use std::{
    collections::BTreeSet,
    fs::{self, DirBuilder, Permissions},
    io,
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};

use futures::{FutureExt, channel::oneshot, future::Shared};
use holdfast_proto::{
    codes,
    folder::{self, Announcement},
    shell,
};
use parking_lot::Mutex;

use crate::{error::ClientError, notice};
use start::START_WITHIN;
pub(crate) use store::Store;

/// Calls get the cause of a failed start for this time, before one of them tries again.
const START_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The node that a start has led to, or why there is none.
type Start = Shared<oneshot::Receiver<Result<Announcement, String>>>;

pub(crate) struct Folder {
    /// The endpoint as the program has written it.
    typed: String,
    /// It is known once the folder is open.
    store: OnceLock<Store>,
    /// It is absolute, because the program may change its working directory.
    path: PathBuf,
    /// The start that is under way. It goes on when the calls that wait for it are dropped.
    start: Mutex<Option<Start>>,
    /// Whether the last node was one that a client has started. Its cluster has no other nodes.
    is_on_demand: AtomicBool,
    /// The addresses that its nodes have had. The node of another folder may have one of them by now.
    addresses: Mutex<BTreeSet<String>>,
    has_started_node: AtomicBool,
    has_shown_console: AtomicBool,
}

impl Folder {
    /// The folder that these endpoints name, if they name one. This changes nothing on the disk.
    ///
    /// `own` is the store that another host of the same client has opened. `partner` is that of a worker or a client
    /// with which this one works, so a relative path has to lead there from any working directory.
    pub(crate) fn in_endpoints(
        endpoints: &[String],
        own: Option<Store>,
        partner: Option<Store>,
    ) -> Result<Option<Arc<Self>>, ClientError> {
        let refused = |message| ClientError::Refused {
            code: codes::INVALID_INPUT.id.to_owned(),
            message,
        };
        let Some(path) = folder::in_endpoints(endpoints).map_err(refused)? else {
            return Ok(None);
        };
        let typed = endpoints.concat();
        let own = own.filter(|store| store.endpoint == typed);
        let partner = partner.filter(|store| {
            own.is_none() && store.endpoint == typed && path.is_relative() && store.path.exists()
        });
        if let Some(store) = &partner
            && std::path::absolute(&path).is_ok_and(|here| here != store.path)
        {
            let folder = store.path.display();
            notice::warning(&format!(
                "the working directory has changed, but {typed} stays {folder}, which this program still uses; use an absolute path"
            ));
        }
        let known = own.as_ref().or(partner.as_ref());
        let absolute = std::path::absolute(known.map_or(&path, |store| &store.path));
        let path = absolute.map_err(|cause| refused(format!("{}: {cause}", path.display())))?;
        Ok(Some(Arc::new(Self {
            typed,
            store: own.map_or_default(OnceLock::from),
            path,
            start: Mutex::default(),
            is_on_demand: AtomicBool::new(true),
            addresses: Mutex::default(),
            has_started_node: AtomicBool::new(false),
            has_shown_console: AtomicBool::new(false),
        })))
    }

    /// The folder in the form of an endpoint, for messages.
    pub(crate) fn endpoint(&self) -> String {
        format!("{}{}", folder::SCHEME, self.path.display())
    }

    /// How a command for this folder begins. The shell of a developer may have neither the program nor the endpoint.
    pub(crate) fn command(&self) -> String {
        let program = shell::word(&start::find_program().to_string_lossy());
        format!("{program} --endpoints {}", shell::word(&self.endpoint()))
    }

    #[cfg(feature = "host")]
    pub(crate) fn store(&self) -> Option<&Store> {
        self.store.get()
    }

    /// Creates the folder if it is missing, and waits until it has a node. A node of `holdfast serve` has its own
    /// settings. In production, it may be down like any node of a cluster.
    pub(crate) async fn open(self: &Arc<Self>) -> Result<(), ClientError> {
        self.verify_store()?;
        prepare(&self.path).map_err(|why| self.no_node(&why))?;
        match self.node().await {
            _ if folder::verify_on_demand(&self.path).is_err() => {}
            Err(error) => return Err(error),
            Ok(_) if self.path.join(folder::REGULAR_MARK).exists() => {}
            Ok(_) if self.has_started_node.load(Ordering::Relaxed) => {}
            Ok(_) => {
                let path = self.path.clone();
                drop(tokio::task::spawn_blocking(move || start::keep_settings(&path)).await);
            }
        }
        let store = Store::identify(&self.typed, &self.path);
        let store =
            store.map_err(|cause| self.no_node(&format!("it cannot be written: {cause}")))?;
        self.store.get_or_init(|| store).note_use();
        Ok(())
    }

    /// Where a connection to an address has to go.
    pub(crate) async fn resolve(self: &Arc<Self>, address: &str) -> Result<String, ClientError> {
        if !self.is_own(address) {
            return Ok(address.to_owned());
        }
        let node = self.node().await?;
        Ok(address_of(&node))
    }

    /// Whether the node is no longer at the `target` that `resolve` has returned for this address.
    pub(crate) fn has_left(&self, address: &str, target: &str) -> bool {
        let is_there =
            |node: Announcement| address_of(&node) == target && self.verify_store().is_ok();
        self.is_own(address)
            && Announcement::of_running(&self.path).is_ok_and(|node| !node.is_some_and(is_there))
    }

    /// Whether an address stands for the node on this folder. The cluster of `holdfast serve` may have other nodes.
    fn is_own(&self, address: &str) -> bool {
        self.is_on_demand.load(Ordering::Relaxed)
            || folder::is_endpoint(address)
            || self.addresses.lock().contains(address)
    }

    fn verify_store(&self) -> Result<(), ClientError> {
        let verified = self.store.get().map_or(Ok(()), Store::verify);
        verified.map_err(|why| self.no_node(&why))
    }

    /// Announces the console of a node that another program has started.
    pub(crate) fn show_console(&self) {
        if let Ok(Some(node)) = Announcement::of_running(&self.path)
            && !self.has_shown_console.swap(true, Ordering::Relaxed)
        {
            notice::node_of_folder("using the", &self.path, &node);
        }
    }

    async fn node(self: &Arc<Self>) -> Result<Announcement, ClientError> {
        self.verify_store()?;
        let node = match Announcement::of_running(&self.path) {
            Ok(Some(node)) => Ok(node),
            Ok(None) => match tokio::time::timeout(START_WITHIN, self.start()).await {
                Ok(Ok(started)) => started,
                Ok(Err(oneshot::Canceled)) | Err(_) => Err(start::too_slow()),
            },
            Err(cause) => Err(format!("it cannot be read: {cause}")),
        };
        let node = node.map_err(|why| self.no_node(&why))?;
        // The folder may have been replaced during a start.
        self.verify_store()?;
        self.addresses.lock().insert(node.api.clone());
        self.is_on_demand
            .store(node.is_on_demand, Ordering::Relaxed);
        Ok(node)
    }

    /// Begins a start, unless one is under way.
    fn start(self: &Arc<Self>) -> Start {
        let mut start = self.start.lock();
        let start = start.get_or_insert_with(|| {
            let (outcome, waiting) = oneshot::channel();
            let folder = Arc::clone(self);
            // A runtime would wait for a blocking task at its end, and so for the end of the node.
            thread::spawn(move || folder.run_start(outcome));
            waiting.shared()
        });
        start.clone()
    }

    fn run_start(&self, outcome: oneshot::Sender<Result<Announcement, String>>) {
        let start::Found { node, child } = match start::start_or_join(&self.path) {
            Ok(found) => found,
            Err(why) => {
                drop(outcome.send(Err(why)));
                thread::sleep(START_AGAIN_AFTER);
                *self.start.lock() = None;
                return;
            }
        };
        if child.is_some() {
            self.has_started_node.store(true, Ordering::Relaxed);
            self.has_shown_console.store(true, Ordering::Relaxed);
            notice::node_of_folder("started a", &self.path, &node);
        }
        *self.start.lock() = None;
        drop(outcome.send(Ok(node)));
        if let Some(mut child) = child {
            drop(child.wait()); // Otherwise it would stay a zombie for as long as this program runs.
        }
    }

    fn no_node(&self, why: &str) -> ClientError {
        let folder = self.path.display();
        ClientError::Unavailable(format!("no node can run on the folder {folder}: {why}"))
    }
}

fn address_of(node: &Announcement) -> String {
    // With its scheme, the address has no TLS, whatever certificates the program has.
    let scheme = if node.is_on_demand { "http://" } else { "" };
    format!("{scheme}{}", node.api)
}

/// Makes a missing or empty folder one for a node. A mistyped endpoint such as `file:.` must not fill another one.
fn prepare(path: &Path) -> Result<(), String> {
    let is_of_node = || {
        let marks = [folder::LOCK_FILE, folder::NODE_MARK];
        marks.iter().any(|name| path.join(name).exists())
    };
    if is_of_node() {
        return Ok(());
    }
    let mut builder = DirBuilder::new();
    let created = builder.recursive(true).mode(0o700).create(path);
    created.map_err(|cause| match cause.kind() {
        io::ErrorKind::AlreadyExists => "it is a file".to_owned(),
        _ => format!("it cannot be created: {cause}"),
    })?;
    let entries = fs::read_dir(path).map_err(|cause| format!("it cannot be read: {cause}"))?;
    let mut names = entries.flatten().map(|entry| entry.file_name());
    let other = names.find(|name| {
        let harmless = [".gitignore", ".gitkeep", ".DS_Store", "lost+found"];
        !harmless.iter().any(|known| name == known)
    });
    match other {
        Some(_) if is_of_node() => Ok(()), // Another client was faster.
        Some(name) => Err(format!(
            "it has other files, such as {}; choose a new or an empty folder",
            name.display()
        )),
        None => keep_private(path).map_err(|cause| format!("it cannot be written: {cause}")),
    }
}

/// Keeps the data from other users, and out of a repository.
fn keep_private(path: &Path) -> io::Result<()> {
    let ignored = path.join(".gitignore");
    if !ignored.exists() {
        fs::write(ignored, "*\n")?;
    }
    match fs::set_permissions(path, Permissions::from_mode(0o700)) {
        // The folder belongs to another user, as a mounted volume may. The node warns in its log.
        Err(cause) if cause.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        changed => changed,
    }
}
