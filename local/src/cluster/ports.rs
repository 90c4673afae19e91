//! Finds free loopback ports for nodes, and names the process that uses a busy one.
//!
//! The ports of a claim were all free when it was made. Another program can still take one before the node binds it;
//! the node then exits with an error. Claims for any free ports (base 0) never overlap, even between processes.

use std::fmt;
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;

use parking_lot::Mutex;

use crate::procfs::{Socket, pids};

/// Bases tried before giving up.
const BASES_TRIED_MAX: u16 = 50;
/// The range for claims of any free ports. The system gives ports from 32,768 on to outgoing connections at any moment.
const ANY: Range<u16> = 10_000..20_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodePorts {
    /// gRPC and HTTP for clients and workers.
    pub api: u16,
    /// gRPC between nodes.
    pub peer: u16,
    /// Metrics and health.
    pub admin: u16,
}

impl NodePorts {
    fn at(base: u16) -> Self {
        Self {
            api: base,
            peer: base + 1,
            admin: base + 2,
        }
    }

    fn all(self) -> [u16; 3] {
        [self.api, self.peer, self.admin]
    }
}

/// A port that another process listens on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BusyPort {
    pub port: u16,
    /// Pid and name of the process, if they can be read.
    pub holder: Option<(u32, String)>,
}

impl fmt::Display for BusyPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.holder {
            Some((pid, name)) => write!(f, "port {} is in use by {name} (pid {pid})", self.port),
            None => write!(
                f,
                "port {} is in use by a process of another user",
                self.port
            ),
        }
    }
}

/// Ports that were free when [`claim_ports`] looked. They are not reserved.
#[derive(Debug, Clone)]
pub struct Claim {
    /// The first node's API port.
    pub base: u16,
    pub nodes: Vec<NodePorts>,
    /// Busy ports at the base that was asked for; empty if that base was used.
    pub busy: Vec<BusyPort>,
}

/// Finds free loopback ports: `base`, `base + 1` and `base + 2` for the first node, and a hundred higher for each
/// further node. If any of them is busy, the next free base is used. Base 0 stands for any free ports.
pub fn claim_ports(base: u16, nodes: u16) -> io::Result<Claim> {
    if base == 0 {
        return any_ports(nodes);
    }
    let mut busy = Vec::new();
    let mut candidate = base;
    for _ in 0..BASES_TRIED_MAX {
        // A base near the end of the range has no room for all nodes.
        if u32::from(candidate) + 100 * u32::from(nodes) > 65_000 {
            break;
        }
        let ports = (0..nodes).map(|n| NodePorts::at(candidate + 100 * n));
        let ports: Vec<NodePorts> = ports.collect();
        let taken: Vec<u16> = ports
            .iter()
            .flat_map(|ports| ports.all())
            .filter(|port| !is_free(*port))
            .collect();
        if taken.is_empty() {
            return Ok(Claim {
                base: candidate,
                nodes: ports,
                busy,
            });
        }
        if candidate == base {
            busy = taken
                .into_iter()
                .map(|port| BusyPort {
                    port,
                    holder: holder(port),
                })
                .collect();
        }
        candidate += 100 * nodes;
    }
    let first_busy = busy
        .first()
        .map_or_else(String::new, |busy| format!(" ({busy})"));
    Err(io::Error::new(
        io::ErrorKind::AddrInUse,
        format!("no free ports for {nodes} nodes from {base} on{first_busy}; choose another base"),
    ))
}

pub fn free_port() -> io::Result<u16> {
    free_ports(1)
}

/// The first of `count` consecutive free ports.
fn free_ports(count: u16) -> io::Result<u16> {
    let slots = (ANY.end - ANY.start) / count;
    // Processes that search at the same time begin at different slots.
    let first_slot = u16::try_from(std::process::id() % u32::from(slots)).unwrap_or_default();
    let mut firsts = (0..slots).map(|n| ANY.start + (first_slot + n) % slots * count);
    firsts
        .find(|first| (*first..first + count).all(reserve))
        .ok_or_else(|| io::Error::new(io::ErrorKind::AddrInUse, format!("no free port in {ANY:?}")))
}

fn any_ports(nodes: u16) -> io::Result<Claim> {
    let ports = (0..nodes).map(|_| free_ports(3).map(NodePorts::at));
    let nodes = ports.collect::<io::Result<Vec<_>>>()?;
    let base = nodes.first().map_or(0, |first| first.api);
    Ok(Claim {
        base,
        nodes,
        busy: Vec::new(),
    })
}

fn is_free(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
}

/// Reserves a free port for this process until it exits. A file lock keeps other processes from reserving it.
fn reserve(port: u16) -> bool {
    static RESERVED: Mutex<Vec<(u16, Option<File>)>> = Mutex::new(Vec::new());
    let mut reserved = RESERVED.lock();
    if reserved.iter().any(|(ours, _)| *ours == port) {
        return false;
    }
    let folder = std::env::temp_dir().join("holdfast-ports");
    // If no file can be created, the port is reserved within this process only.
    let file =
        fs::create_dir_all(&folder).and_then(|()| File::create(folder.join(port.to_string())));
    let file = file.ok();
    let is_taken = file.as_ref().is_some_and(|file| file.try_lock().is_err());
    if is_taken || !is_free(port) {
        return false;
    }
    reserved.push((port, file));
    true
}

/// Pid and name of the process that listens on a port, from `/proc`; `None` if this user may not see them.
fn holder(port: u16) -> Option<(u32, String)> {
    let socket = ["/proc/net/tcp", "/proc/net/tcp6"]
        .iter()
        .find_map(|file| {
            let table = fs::read_to_string(file).ok()?;
            Socket::all_in(&table).find(|socket| socket.is_listening && socket.local_port == port)
        })?;
    let pid = pids().find(|pid| socket.belongs_to(*pid))?;
    let name = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
    Some((pid, name.trim().to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs the /proc of Linux")]
    fn a_busy_port_is_reported_with_its_process_and_the_next_free_base_is_used() {
        let base = claim_ports(21_100, 3).unwrap().base;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, base + 101)).unwrap();
        let claim = claim_ports(base, 3).unwrap();
        assert!(claim.base > base);
        let name = fs::read_to_string("/proc/self/comm").unwrap();
        let this_process = (std::process::id(), name.trim().to_string());
        assert_eq!(
            claim.busy,
            [BusyPort {
                port: base + 101,
                holder: Some(this_process)
            }]
        );
        assert!(
            claim.busy[0]
                .to_string()
                .starts_with(&format!("port {} is in use by ", base + 101))
        );
        drop(listener);
    }

    #[test]
    fn the_ports_of_two_nodes_are_a_hundred_apart() {
        let claim = claim_ports(22_100, 3).unwrap();
        let second = claim.nodes[1];
        assert_eq!(
            [second.api, second.peer, second.admin],
            [100, 101, 102].map(|n| claim.base + n)
        );
    }

    #[test]
    fn base_zero_claims_different_free_ports_for_each_node() {
        let claim = claim_ports(0, 5).unwrap();
        let mut all: Vec<u16> = claim.nodes.iter().flat_map(|ports| ports.all()).collect();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), 15);
    }

    #[test]
    fn a_base_too_close_to_the_highest_port_is_an_error() {
        assert_eq!(
            claim_ports(65_400, 3).unwrap_err().kind(),
            io::ErrorKind::AddrInUse
        );
    }
}
