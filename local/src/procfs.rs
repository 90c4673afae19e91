//! What `/proc` says about processes and their sockets.

use std::fs;
use std::time::Duration;

/// The unit of times in `/proc/PID/stat`.
const TICK: Duration = Duration::from_millis(10);

#[derive(Debug, Clone, Copy)]
pub struct Stat {
    /// For example `T` for a process that was stopped by a signal.
    pub state: char,
    pub parent: u32,
    pub group: u32,
    pub cpu_time: Duration,
    /// The CPU time of its children that have ended.
    pub cpu_time_of_children: Duration,
}

impl Stat {
    /// `None` if there is no such process.
    pub fn of(pid: u32) -> Option<Self> {
        let text = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // The name of the program may contain spaces, so fields are counted from the parenthesis behind it.
        let fields: Vec<&str> = text.rsplit_once(") ")?.1.split(' ').collect();
        let number = |index: usize| fields.get(index)?.parse::<u32>().ok();
        Some(Self {
            state: fields.first()?.chars().next()?,
            parent: number(1)?,
            group: number(2)?,
            cpu_time: TICK * number(11)? + TICK * number(12)?,
            cpu_time_of_children: TICK * number(13)? + TICK * number(14)?,
        })
    }
}

/// The first 15 bytes of the name of the program that a process runs.
pub fn program_of(pid: u32) -> Option<String> {
    let name = fs::read_to_string(format!("/proc/{pid}/comm")).ok()?;
    Some(name.trim_end().to_owned())
}

/// The ids of all processes.
pub fn pids() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// A line of `/proc/net/tcp` or `/proc/net/tcp6`.
#[derive(Debug, Clone, Copy)]
pub struct Socket {
    pub local_port: u16,
    pub remote_port: u16,
    pub is_listening: bool,
    pub inode: u64,
}

impl Socket {
    /// The sockets in the text of such a file, except for those of closed connections.
    pub fn all_in(table: &str) -> impl Iterator<Item = Self> {
        let sockets = table.lines().filter_map(Self::parse);
        sockets.filter(|socket| socket.inode != 0)
    }

    fn parse(line: &str) -> Option<Self> {
        let columns: Vec<&str> = line.split_ascii_whitespace().collect();
        let port = |index: usize| {
            let (_, port) = columns.get(index)?.split_once(':')?;
            u16::from_str_radix(port, 16).ok()
        };
        Some(Self {
            local_port: port(1)?,
            remote_port: port(2)?,
            is_listening: *columns.get(3)? == "0A",
            inode: columns.get(9)?.parse().ok()?,
        })
    }

    /// Whether a process has this socket open, as far as this user may see that.
    pub fn belongs_to(&self, pid: u32) -> bool {
        let socket = format!("socket:[{}]", self.inode);
        let files = fs::read_dir(format!("/proc/{pid}/fd"));
        files.into_iter().flatten().flatten().any(|file| {
            fs::read_link(file.path()).is_ok_and(|link| link.as_os_str() == socket.as_str())
        })
    }
}
