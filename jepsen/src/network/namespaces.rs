//! A network in the kernel: a namespace for each process, bridges between them, and packet rules for faults.
//!
//! The harness first moves into a namespace of its own, so the machine's network is never changed and simultaneous runs
//! do not conflict. The kernel removes everything with the last process. `packets` has the input of the programs that
//! are used here.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::os::unix::fs::MetadataExt;
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::packets::{self, DATA_BRIDGE, HARNESS_HOST};
use super::sites::{Site, WideAreaNetwork};
use super::{CLIENTS, ConnectOutcome, Link, LinkFault};
use holdfast_local::cluster::{NetworkNamespace, enter_new_network_namespace};

/// The last host number. 255 is the broadcast address.
const LAST_HOST: u8 = 250;
/// Another namespace answers at once, but a lost packet is only sent again after a second.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);
/// How long a new connection may take until packets pass, on a busy machine.
const FORWARDING_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The programs that are needed, each with an argument that only prints its version.
const PROGRAMS: [(&str, &str); 5] = [
    ("ip", "-V"),
    ("tc", "-V"),
    ("ss", "-V"),
    ("iptables-restore", "--version"),
    ("iptables-save", "--version"),
];

/// The kernel's numbers of the namespaces that this program has entered.
static ENTERED: Mutex<BTreeSet<u64>> = Mutex::new(BTreeSet::new());
/// The number of the newest network. An older one that is dropped late must not remove it.
static NEWEST: AtomicU64 = AtomicU64::new(0);

/// Moves this program into a new network namespace. Must be called before the program has threads.
pub fn enter_own_namespace() -> io::Result<()> {
    enter_new_network_namespace()?;
    ip_batch("link set lo up\n")?;
    ENTERED.lock().insert(current_namespace()?);
    Ok(())
}

/// The kernel's number of the namespace of this thread.
fn current_namespace() -> io::Result<u64> {
    Ok(std::fs::metadata("/proc/thread-self/ns/net")?.ino())
}

/// What this machine lacks for network namespaces with packet rules, or `None`. The first call tries everything out in
/// a temporary namespace.
pub fn missing_for_namespaces() -> Option<&'static str> {
    static MISSING: OnceLock<Option<String>> = OnceLock::new();
    MISSING.get_or_init(find_missing).as_deref()
}

fn find_missing() -> Option<String> {
    if !cfg!(target_os = "linux") {
        return Some("needs Linux".to_string());
    }
    if !rustix::process::geteuid().is_root() {
        return Some("needs root, for network namespaces".to_string());
    }
    for (program, arg) in PROGRAMS {
        if run(program, &[arg], "").is_err() {
            return Some(format!("needs {program} (packages iproute2 and iptables)"));
        }
    }
    let result = NetworkNamespace::create().and_then(|space| space.run_inside(try_everything)?);
    let cause = result.err()?;
    Some(format!("needs working network namespaces: {cause}"))
}

/// Uses each feature once that a test run needs.
fn try_everything() -> io::Result<()> {
    let other = NetworkNamespace::create()?;
    ip_batch(&packets::create_bridges())?;
    ip_batch(&packets::connect_namespace(2, &other.path(), DATA_BRIDGE))?;
    other.run_inside(|| {
        ip_batch(&packets::set_addresses(2))?;
        let hosts = [("a".to_string(), 2), ("b".to_string(), 3)].into();
        let links = [("b", "a"), ("a", "b")];
        for fault in [
            LinkFault::Cut,
            LinkFault::Lose { percent: 10 },
            LinkFault::Reset,
            LinkFault::Duplicate,
        ] {
            let faults = links.map(|(from, to)| ((from.to_string(), to.to_string()), fault));
            let rules = packets::rules_of("a", &faults.into(), &hosts);
            run("iptables-restore", &[], &rules)?;
        }
        run_tc(&packets::limit_rate("eth0", 25_000))
    })?
}

/// A process in the network.
#[derive(Debug, Clone)]
pub(super) struct Host {
    pub(super) space: NetworkNamespace,
    /// Its address in the data network, which faults affect.
    pub(super) address: IpAddr,
    /// Its address in the control network, which they do not affect.
    pub(super) control_address: IpAddr,
    number: u8,
}

/// All namespaces of a test run.
#[derive(Debug)]
pub struct Namespaces {
    number: u64,
    hosts: Mutex<BTreeMap<String, Host>>,
    faults: Mutex<BTreeMap<Link, LinkFault>>,
    pub(super) between_sites: Option<Arc<WideAreaNetwork>>,
}

impl Namespaces {
    /// Creates the bridges. It is an error if the program has not entered a namespace of its own.
    pub(super) fn create() -> io::Result<Self> {
        if !ENTERED.lock().contains(&current_namespace()?) {
            let message = "this program is in the machine's own network, which is never changed";
            return Err(io::Error::other(message));
        }
        delete_devices()?;
        ip_batch(&packets::create_bridges())?;
        Ok(Self {
            number: NEWEST.fetch_add(1, Ordering::AcqRel) + 1,
            hosts: Mutex::default(),
            faults: Mutex::default(),
            between_sites: None,
        })
    }

    pub(super) fn with_sites() -> io::Result<Self> {
        let mut namespaces = Self::create()?;
        namespaces.between_sites = Some(WideAreaNetwork::start()?);
        Ok(namespaces)
    }

    /// Creates a namespace for a process, or returns the one it already has.
    pub(super) fn add_host(&self, name: &str) -> io::Result<Host> {
        let mut hosts = self.hosts.lock();
        if let Some(host) = hosts.get(name) {
            return Ok(host.clone());
        }
        let newest = hosts.values().map(|host| host.number).max();
        let newest = newest.unwrap_or(HARNESS_HOST);
        if newest >= LAST_HOST {
            return Err(io::Error::other("the network has no free addresses left"));
        }
        let (space, number) = (NetworkNamespace::create()?, newest + 1);
        let site = Site::of(name).filter(|_| self.between_sites.is_some());
        let bridge = site.map_or_else(|| DATA_BRIDGE.to_owned(), Site::bridge);
        ip_batch(&packets::connect_namespace(number, &space.path(), &bridge))?;
        space.run_inside(|| ip_batch(&packets::set_addresses(number)))??;
        wait_until_forwarding(&packets::data_device(number))?;
        wait_until_forwarding(&packets::control_device(number))?;
        let host = Host {
            space,
            address: parse_address(&packets::data_address(number))?,
            control_address: parse_address(&packets::control_address(number))?,
            number,
        };
        hosts.insert(name.to_string(), host.clone());
        Ok(host)
    }

    /// The address of the harness in the control network.
    pub(super) fn harness_address() -> IpAddr {
        let address = parse_address(&packets::control_address(HARNESS_HOST));
        address.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST))
    }

    pub(super) fn set_fault(&self, links: &[Link], fault: LinkFault) -> io::Result<()> {
        if matches!(fault, LinkFault::BreakAfter { .. }) {
            return Err(io::ErrorKind::Unsupported.into()); // packet rules do not count bytes
        }
        if let LinkFault::Slow { bytes_per_s, .. } = fault {
            let name = packets::common_process(links).filter(|name| self.host(name).is_some());
            let name = name.ok_or_else(|| {
                io::Error::other("only all links of one process can be slowed down")
            })?;
            self.run_tc_on_both_ends(name, |device| packets::limit_rate(device, bytes_per_s))?;
        }
        let new = links.iter().map(|link| (link.clone(), fault));
        self.faults.lock().extend(new);
        self.load_rules(links)
    }

    pub(super) fn clear(&self, links: &[Link]) -> io::Result<()> {
        let mut was_slow = false;
        {
            let mut faults = self.faults.lock();
            for link in links {
                let fault = faults.remove(link);
                was_slow |= matches!(fault, Some(LinkFault::Slow { .. }));
            }
        }
        if was_slow && let Some(name) = packets::common_process(links) {
            self.run_tc_on_both_ends(name, packets::unlimit_rate)?;
        }
        self.load_rules(links)
    }

    pub(super) fn clear_all(&self) -> io::Result<()> {
        if let Some(network) = &self.between_sites {
            network.reconnect();
        }
        let faults = std::mem::take(&mut *self.faults.lock());
        let slow = faults
            .iter()
            .filter(|(_, fault)| matches!(fault, LinkFault::Slow { .. }));
        let slow: BTreeSet<&String> = slow.flat_map(|((from, to), _)| [from, to]).collect();
        for name in slow {
            // Only one end of each slow link has a limit, so this fails for the other.
            let _ = self.run_tc_on_both_ends(name, packets::unlimit_rate);
        }
        let links: Vec<Link> = faults.into_keys().collect();
        self.load_rules(&links)
    }

    /// Replaces the packet rules of all processes at the ends of these links.
    fn load_rules(&self, links: &[Link]) -> io::Result<()> {
        let hosts = self.hosts.lock().clone();
        let mut numbers: BTreeMap<String, u8> = hosts
            .iter()
            .map(|(name, host)| (name.clone(), host.number))
            .collect();
        numbers.insert(CLIENTS.to_string(), HARNESS_HOST);
        // The lock is held until the rules are loaded. Otherwise two simultaneous faults could overwrite each other's
        // rules.
        let faults = self.faults.lock();
        // All namespaces are changed in parallel, so that a cut begins everywhere at nearly the same time.
        std::thread::scope(|scope| {
            let threads: Vec<_> = ends_of(links)
                .into_iter()
                .filter_map(|name| {
                    let rules = packets::rules_of(name, &faults, &numbers);
                    Some((hosts.get(name)?, rules))
                })
                .map(|(host, rules)| {
                    let load = move || run("iptables-restore", &[], &rules);
                    scope.spawn(move || host.space.run_inside(load)?)
                })
                .collect();
            threads.into_iter().try_for_each(|thread| {
                let panicked = |_| io::Error::other("a thread that loads packet rules panicked");
                thread.join().map_err(panicked)?.map(drop)
            })
        })
    }

    /// How many packets met the faults of these links.
    pub(super) fn hits(&self, links: &[Link]) -> u64 {
        let limited = self.packets_at_limit(links).unwrap_or_default();
        limited + self.packets_at_rules(links).iter().flatten().sum::<u64>()
    }

    /// Whether the kernel has a rule for any of these links.
    pub(super) fn has_fault(&self, links: &[Link]) -> bool {
        self.packets_at_limit(links).is_some()
            || self.packets_at_rules(links).iter().any(Option::is_some)
    }

    /// For each link the number of packets that met its rules, or `None` if it has no rules.
    fn packets_at_rules(&self, links: &[Link]) -> Vec<Option<u64>> {
        let outputs: Vec<String> = ends_of(links)
            .into_iter()
            .map(|name| self.run_in_namespace(name, "iptables-save", &["-c"]))
            .collect();
        let count = |link: &Link| {
            let mut outputs = outputs.iter();
            outputs.find_map(|output| packets::packets_at_rules(output, link))
        };
        links.iter().map(count).collect()
    }

    /// The number of packets that passed the rate limit of these links, or `None` if they have no limit.
    fn packets_at_limit(&self, links: &[Link]) -> Option<u64> {
        let is_slow = {
            let faults = self.faults.lock();
            let is_slow = |link: &Link| matches!(faults.get(link), Some(LinkFault::Slow { .. }));
            links.iter().any(is_slow)
        };
        let name = packets::common_process(links).filter(|_| is_slow)?;
        let args = ["-s", "qdisc", "show", "dev", "eth0"];
        packets::packets_at_limit(&self.run_in_namespace(name, "tc", &args))
    }

    /// The output of a program in the namespace of a process. It is empty if the program cannot be run.
    fn run_in_namespace(&self, name: &str, program: &str, args: &[&str]) -> String {
        let Some(host) = self.host(name) else {
            return String::new();
        };
        let output = host.space.run_inside(|| run(program, args, ""));
        output.flatten().unwrap_or_default()
    }

    /// Tries to connect from one process to a port of another.
    pub(super) fn try_connect(
        &self,
        from: &str,
        to: &str,
        port: u16,
    ) -> io::Result<ConnectOutcome> {
        let unknown = || io::Error::other(format!("{to} is not in the network"));
        let address = SocketAddr::new(self.host(to).ok_or_else(unknown)?.address, port);
        let connect = || match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
            Ok(_) => ConnectOutcome::Accepted,
            Err(cause) if cause.kind() == io::ErrorKind::ConnectionRefused => {
                ConnectOutcome::Refused
            }
            Err(_) => ConnectOutcome::NoAnswer,
        };
        match self.host(from) {
            Some(host) => host.space.run_inside(connect),
            None => Ok(connect()), // the harness itself
        }
    }

    /// The number of connections between two processes that only the first one still has.
    pub(super) fn half_open_connections(&self, with: &str, without: &str) -> usize {
        let (Some(with), Some(without)) = (self.host(with), self.host(without)) else {
            return 0;
        };
        let table = |host: &Host| {
            let read = || std::fs::read_to_string("/proc/thread-self/net/tcp");
            host.space.run_inside(read).flatten().unwrap_or_default()
        };
        // The end without the connections is read first, so that a connection which is closed in between does not
        // count.
        let without_table = packets::connections_with(&table(&without), with.number);
        let with_table = packets::connections_with(&table(&with), without.number);
        packets::half_open_connections(&with_table, &without_table)
    }

    /// Breaks all connections of a process in the data network, and returns how many there were.
    pub(super) fn reset_connections(&self, name: &str) -> u64 {
        let network = format!("{}/24", packets::data_address(0));
        let args = [
            "-t",
            "-n",
            "-K",
            "-H",
            "state",
            "established",
            "dst",
            &network,
        ];
        let closed = self.run_in_namespace(name, "ss", &args);
        closed.lines().count() as u64
    }

    /// The number of bytes that the bridge has sent to all processes.
    pub(super) fn bytes_received(&self) -> u64 {
        let table = std::fs::read_to_string("/proc/thread-self/net/dev").unwrap_or_default();
        let hosts = self.hosts.lock();
        let bytes = hosts
            .values()
            .filter_map(|host| packets::bytes_sent(&table, &packets::data_device(host.number)));
        bytes.sum()
    }

    fn host(&self, name: &str) -> Option<Host> {
        self.hosts.lock().get(name).cloned()
    }

    /// Runs `tc` at both ends of the connection between a process and the bridge, because a limit affects only what is
    /// sent.
    fn run_tc_on_both_ends(
        &self,
        name: &str,
        args: impl Fn(&str) -> Vec<String>,
    ) -> io::Result<()> {
        let host = self.host(name).ok_or(io::ErrorKind::NotFound)?;
        let inside = args("eth0");
        let at_process = host.space.run_inside(|| run_tc(&inside))?;
        let at_bridge = run_tc(&args(&packets::data_device(host.number)));
        at_process.and(at_bridge)
    }

    /// Deletes all devices. The kernel removes a namespace when its last process has ended.
    pub(super) fn tear_down(&self) {
        self.hosts.lock().clear();
        self.faults.lock().clear();
        if NEWEST.load(Ordering::Acquire) == self.number {
            // Whatever is left is deleted before the next run, or ends with this program.
            let _ = delete_devices();
        }
    }
}

impl Drop for Namespaces {
    fn drop(&mut self) {
        self.tear_down();
    }
}

/// The names of all processes at the ends of these links.
fn ends_of(links: &[Link]) -> BTreeSet<&String> {
    links.iter().flat_map(|(from, to)| [from, to]).collect()
}

/// Waits until its bridge forwards the packets of a device. The kernel starts this a moment after the device is up,
/// and a packet that is lost before is only sent again a second later.
pub(super) fn wait_until_forwarding(device: &str) -> io::Result<()> {
    let deadline = Instant::now() + FORWARDING_TIMEOUT;
    let args = ["-d", "link", "show", "dev", device];
    while !packets::is_forwarding(&run("ip", &args, "")?) {
        if Instant::now() > deadline {
            let message = format!("the bridge does not forward the packets of {device}");
            return Err(io::Error::other(message));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn delete_devices() -> io::Result<()> {
    let devices = run("ip", &["-brief", "link"], "")?;
    // `-force` continues after an error, because some devices disappear together with others.
    let _ = run(
        "ip",
        &["-force", "-batch", "-"],
        &packets::delete_devices(&devices),
    );
    Ok(())
}

fn parse_address(text: &str) -> io::Result<IpAddr> {
    text.parse().map_err(io::Error::other)
}

pub(super) fn ip_batch(commands: &str) -> io::Result<()> {
    run("ip", &["-batch", "-"], commands).map(drop)
}

fn run_tc(args: &[String]) -> io::Result<()> {
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    run("tc", &args, "").map(drop)
}

/// Runs a program and returns its output. After a failure the error has the first line of its error output.
fn run(program: &str, args: &[&str], input: &str) -> io::Result<String> {
    let mut child = Command::new(program)
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // A program that does not read its input has failed, and its status is checked below.
        let _ = stdin.write_all(input.as_bytes());
    }
    let Output {
        status,
        stdout,
        stderr,
    } = child.wait_with_output()?;
    if status.success() {
        return Ok(String::from_utf8_lossy(&stdout).into_owned());
    }
    let message = String::from_utf8_lossy(&stderr);
    let message = message.lines().next().unwrap_or("failed without a message");
    Err(io::Error::other(format!("{program}: {message}")))
}
