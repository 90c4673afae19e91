//! Finds the process that opened a connection, from the tables in `/proc`.

use std::fs;
use std::sync::Arc;
use std::time::Instant;

use holdfast_local::procfs::{Socket, Stat, pids};
use parking_lot::Mutex;

use super::CLIENTS;

/// Returns the names and pids of the processes that are running.
pub type KnownProcesses = Arc<dyn Fn() -> Vec<(String, u32)> + Send + Sync>;

pub struct CallerLookup {
    processes: KnownProcesses,
    connections: Mutex<Connections>,
}

/// The text of `/proc/net/tcp`, which takes the kernel milliseconds to write. Calls at the same time share it.
/// Otherwise, many new connections would wait so long that their callers give up and connect again.
#[derive(Default)]
struct Connections {
    read_at: Option<Instant>,
    /// None: the file cannot be read.
    table: Option<Arc<str>>,
}

impl std::fmt::Debug for CallerLookup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CallerLookup")
    }
}

impl CallerLookup {
    pub fn new(processes: KnownProcesses) -> Self {
        Self {
            processes,
            connections: Mutex::default(),
        }
    }

    /// A table that was read after this call began, so it has every connection that exists now.
    fn connections(&self) -> Option<Arc<str>> {
        let called_at = Instant::now();
        let mut connections = self.connections.lock();
        if connections
            .read_at
            .is_none_or(|read_at| read_at < called_at)
        {
            connections.read_at = Some(Instant::now());
            let table = fs::read_to_string("/proc/net/tcp");
            connections.table = table.ok().map(Arc::from);
        }
        connections.table.clone()
    }

    /// The name of the process that holds the connection from `caller_port` to `own_port` on 127.0.0.1. Every process
    /// that is not known counts as a client. `None` means that the connection is closed.
    pub fn caller(&self, caller_port: u16, own_port: u16) -> Option<String> {
        let Some(table) = self.connections() else {
            // Without the table all callers look like clients, so cuts between nodes have no effect.
            return Some(CLIENTS.to_string());
        };
        let socket = find_connection(&table, caller_port, own_port)?;
        let has_socket = |pid: u32| socket.belongs_to(pid);
        let processes = (self.processes)();
        let is_known = |wanted: u32| processes.iter().any(|(_, pid)| *pid == wanted);
        let mut pids = processes.iter().map(|(_, pid)| *pid);
        let found = match pids.find(|pid| has_socket(*pid)) {
            None if has_socket(std::process::id()) => None,
            None => find_group(is_known, has_socket),
            found => found,
        };
        let name = processes.iter().find(|(_, pid)| Some(*pid) == found);
        Some(name.map_or_else(|| CLIENTS.to_string(), |(name, _)| name.clone()))
    }
}

/// Finds a process that has this property, among those that known processes have started, and returns its process
/// group. If a script starts a worker, both are in the script's group.
fn find_group(is_known: impl Fn(u32) -> bool, has_property: impl Fn(u32) -> bool) -> Option<u32> {
    let mut started = pids().filter_map(|pid| {
        let group = group_of(pid).filter(|group| *group != pid && is_known(*group));
        Some((pid, group?))
    });
    let (_, group) = started.find(|(pid, _)| has_property(*pid))?;
    Some(group)
}

fn group_of(pid: u32) -> Option<u32> {
    Stat::of(pid).map(|stat| stat.group)
}

fn find_connection(table: &str, local_port: u16, remote_port: u16) -> Option<Socket> {
    let mut sockets = Socket::all_in(table);
    sockets.find(|socket| (socket.local_port, socket.remote_port) == (local_port, remote_port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_group_of_a_process_is_found() {
        use std::os::unix::process::CommandExt as _;
        use std::process::Command;

        let own = rustix::process::getpgrp().as_raw_nonzero().get();
        assert_eq!(group_of(std::process::id()), u32::try_from(own).ok());

        let mut leader = Command::new("sleep").arg("60").process_group(0).spawn();
        let leader = leader.as_mut().unwrap();
        let group = leader.id();
        let started = Command::new("sleep")
            .arg("60")
            .process_group(group.cast_signed())
            .spawn();
        let mut started = started.unwrap();
        let is_started = |pid| pid == started.id();
        assert_eq!(find_group(|pid| pid == group, is_started), Some(group));
        assert_eq!(find_group(|_| false, is_started), None);
        assert_eq!(find_group(|pid| pid == group, |_| false), None);
        for child in [&mut started, leader] {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    #[test]
    fn a_connection_is_found_by_both_ports() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
             0: 0100007F:A000 0100007F:1F90 01 00000000:00000000 00:00000000 00000000  0 0 111 1 x\n\
             1: 0100007F:1F90 0100007F:A000 01 00000000:00000000 00:00000000 00000000  0 0 222 1 x\n\
             2: 0100007F:A001 0100007F:1F90 06 00000000:00000000 00:00000000 00000000  0 0 0 1 x\n";
        let inode = |local, remote| Some(find_connection(table, local, remote)?.inode);
        assert_eq!(inode(0xA000, 0x1F90), Some(111));
        assert_eq!(inode(0x1F90, 0xA000), Some(222));
        assert_eq!(inode(0xA001, 0x1F90), None);
        assert_eq!(inode(0xA002, 0x1F90), None);
    }
}
