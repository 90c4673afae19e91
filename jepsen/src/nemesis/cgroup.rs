//! Faults that take resources from a node: it gets little CPU time, or no more memory.
//!
//! The node is moved into a control group of its own. A fault counts as installed once the kernel reports that it has
//! throttled or killed the node.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::OnceLock;
use std::time::Duration;

use super::network::fate_of_leader;
use super::process::{ExitPermission, restart};
use super::targets::{LEADER_PERCENT, reserve_node};
use crate::clock::monotonic_ns;
use crate::dice::Dice;
use crate::records::FaultStatus::{Healed, Indeterminate, Installed, Skipped, Unrepaired};
use crate::run::{Injection, Member, Testbed};

/// 5 % of a processor: CPU time per period, in microseconds.
const PERIOD_US: u32 = 100_000;
const CPU_TIME_US: u32 = 5_000;
const CPU_LIMITED_MS: (u64, u64) = (2500, 8000);
/// A node has work in every period, so it is throttled soon.
const THROTTLED_WITHIN: Duration = Duration::from_secs(3);
/// The memory that a node may use in addition: less than one batch of the log.
const MEMORY_BYTES: u32 = 512 * 1024;
/// A node under load allocates memory many times a second, so it is killed soon.
const KILLED_WITHIN: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The name of a group is this prefix, the harness's pid, and the name of the node.
const PREFIX: &str = "holdfast-jepsen-";
/// The kernel refuses to remove a group for a moment after its last process has left.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Version {
    One,
    Two,
}

/// The place where groups with a certain controller can be created.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Parent {
    version: Version,
    folder: PathBuf,
    /// The group of this program. Processes return to it.
    own_group: PathBuf,
}

/// What this machine lacks to limit CPU time, or `None`.
pub(super) fn missing_for_cpu() -> Option<&'static str> {
    cpu_parent().as_ref().err().map(String::as_str)
}

/// What this machine lacks to limit memory, or `None`.
pub(super) fn missing_for_memory() -> Option<&'static str> {
    memory_parent().as_ref().err().map(String::as_str)
}

fn cpu_parent() -> &'static Result<Parent, String> {
    static PARENT: OnceLock<Result<Parent, String>> = OnceLock::new();
    PARENT.get_or_init(|| find_parent("cpu", Group::limit_cpu))
}

fn memory_parent() -> &'static Result<Parent, String> {
    static PARENT: OnceLock<Result<Parent, String>> = OnceLock::new();
    PARENT.get_or_init(|| find_parent("memory", Group::limit_memory))
}

/// Finds the place for groups, and tries the limit there.
fn find_parent(controller: &str, limit: fn(&Group) -> io::Result<()>) -> Result<Parent, String> {
    if !rustix::process::geteuid().is_root() {
        return Err("needs root, for control groups".to_string());
    }
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let (mounts, own_groups) = (read("/proc/self/mountinfo"), read("/proc/self/cgroup"));
    let offers_controller = |folder: &Path| {
        let controllers = fs::read_to_string(folder.join("cgroup.subtree_control"));
        let controllers = controllers.unwrap_or_default();
        controllers
            .split_whitespace()
            .any(|name| name == controller)
    };
    let parent = parent_from(&mounts, &own_groups, controller, offers_controller)
        .ok_or_else(|| format!("needs control groups with the controller {controller}"))?;
    remove_old_groups(&parent.folder);
    let tried = Group::create(&parent, "probe").and_then(|group| {
        let limited = limit(&group);
        limited.and(group.remove())
    });
    match tried {
        Ok(()) => Ok(parent),
        Err(cause) => Err(format!("needs working control groups: {cause}")),
    }
}

/// Reads `/proc/self/mountinfo` and `/proc/self/cgroup`. Version one is preferred if it has the controller. With
/// version two, groups are created in the nearest group that offers the controller to its children.
fn parent_from(
    mounts: &str,
    own_groups: &str,
    controller: &str,
    offers_controller: impl Fn(&Path) -> bool,
) -> Option<Parent> {
    // Each line has the form `ID:CONTROLLERS:PATH`.
    let own_path = |is_wanted: &dyn Fn(&str) -> bool| {
        own_groups.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            is_wanted(controllers).then_some(path)
        })
    };
    // Each line has the form `ID PARENT DEVICE ROOT MOUNTPOINT OPTIONS… - TYPE SOURCE OPTIONS`.
    let mount_point = |file_system: &str, is_wanted: &dyn Fn(&str) -> bool| {
        mounts.lines().find_map(|line| {
            let (front, back) = line.split_once(" - ")?;
            let mut back = back.split(' ');
            let (kind, options) = (back.next()?, back.nth(1)?);
            let mount_point = front.split(' ').nth(4)?;
            (kind == file_system && is_wanted(options)).then(|| PathBuf::from(mount_point))
        })
    };
    let has_controller = |list: &str| list.split(',').any(|name| name == controller);
    let join = |mount_point: &Path, path: Option<&str>| {
        mount_point.join(path.unwrap_or("/").trim_start_matches('/'))
    };
    if let Some(mount_point) = mount_point("cgroup", &has_controller) {
        let own_group = join(&mount_point, own_path(&has_controller));
        return Some(Parent {
            version: Version::One,
            folder: own_group.clone(),
            own_group,
        });
    }
    let mount_point = mount_point("cgroup2", &|_| true)?;
    let own_group = join(&mount_point, own_path(&str::is_empty));
    let mut ancestors = own_group
        .ancestors()
        .take_while(|folder| folder.starts_with(&mount_point));
    let folder = ancestors
        .find(|folder| offers_controller(folder))?
        .to_owned();
    Some(Parent {
        version: Version::Two,
        folder,
        own_group,
    })
}

/// Removes the groups of harnesses that no longer run. The kernel keeps groups that still have processes.
fn remove_old_groups(parent: &Path) {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    for entry in entries {
        let harness = harness_pid(&entry.file_name().to_string_lossy());
        if harness.is_some_and(|pid| !Path::new("/proc").join(pid.to_string()).exists()) {
            let _ = fs::remove_dir(entry.path());
        }
    }
}

/// The pid of the harness that created a group, from the group's name.
fn harness_pid(group: &str) -> Option<u32> {
    let (pid, _) = group.strip_prefix(PREFIX)?.split_once('-')?;
    pid.parse().ok()
}

/// The control group of one node.
struct Group {
    parent: Parent,
    folder: PathBuf,
}

impl Group {
    fn create(parent: &Parent, name: &str) -> io::Result<Self> {
        let pid = std::process::id();
        let folder = parent.folder.join(format!("{PREFIX}{pid}-{name}"));
        fs::create_dir(&folder)?;
        Ok(Self {
            parent: parent.clone(),
            folder,
        })
    }

    fn set(&self, file: &str, value: &str) -> io::Result<()> {
        fs::write(self.folder.join(file), value)
    }

    fn limit_cpu(&self) -> io::Result<()> {
        match self.parent.version {
            Version::One => {
                self.set("cpu.cfs_period_us", &PERIOD_US.to_string())?;
                self.set("cpu.cfs_quota_us", &CPU_TIME_US.to_string())
            }
            Version::Two => self.set("cpu.max", &format!("{CPU_TIME_US} {PERIOD_US}")),
        }
    }

    fn limit_memory(&self) -> io::Result<()> {
        match self.parent.version {
            Version::One => self.set("memory.limit_in_bytes", &MEMORY_BYTES.to_string()),
            Version::Two => self.set("memory.max", &MEMORY_BYTES.to_string()),
        }
    }

    /// Moves a process with all its threads into the group.
    fn add(&self, pid: u32) -> io::Result<()> {
        self.set("cgroup.procs", &pid.to_string())
    }

    /// How often the kernel has throttled the group's processes.
    fn throttled(&self) -> u64 {
        self.counter("cpu.stat", "nr_throttled")
    }

    /// How many processes the kernel has killed because the group had no memory left.
    fn killed(&self) -> u64 {
        let file = match self.parent.version {
            Version::One => "memory.oom_control",
            Version::Two => "memory.events",
        };
        self.counter(file, "oom_kill")
    }

    fn counter(&self, file: &str, name: &str) -> u64 {
        let text = fs::read_to_string(self.folder.join(file));
        text.map_or(0, |text| counter_in(&text, name))
    }

    /// Moves all processes back to the group of this program, and removes this group.
    fn remove(&self) -> io::Result<()> {
        let deadline = std::time::Instant::now() + REMOVE_TIMEOUT;
        loop {
            let pids = fs::read_to_string(self.folder.join("cgroup.procs"))?;
            for pid in pids.lines() {
                // The process may end at any time.
                let _ = fs::write(self.parent.own_group.join("cgroup.procs"), pid);
            }
            match fs::remove_dir(&self.folder) {
                Err(cause) if std::time::Instant::now() > deadline => return Err(cause),
                Err(_) => std::thread::sleep(POLL_INTERVAL),
                Ok(()) => return Ok(()),
            }
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        if self.folder.exists() {
            // The next harness removes what is left.
            let _ = self.remove();
        }
    }
}

/// Reads a counter from lines that have a name and a number.
fn counter_in(text: &str, name: &str) -> u64 {
    let mut counters = text.lines().filter_map(|line| line.split_once(' '));
    let counter = counters.find(|(found, _)| *found == name);
    counter
        .and_then(|(_, number)| number.trim().parse().ok())
        .unwrap_or(0)
}

pub(super) async fn limit_cpu(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let time = Duration::from_millis(dice.between(CPU_LIMITED_MS.0, CPU_LIMITED_MS.1));
    let Ok(parent) = cpu_parent() else {
        fault.record(&[], Skipped, "there are no control groups");
        return;
    };
    let node = reserve_node(testbed, dice, fault, LEADER_PERCENT).await;
    let Some((member, leader, _reservation)) = node else {
        return;
    };
    let targets = [member.name.as_str()];
    let t = monotonic_ns();
    let group = match group_with(parent, &member, Group::limit_cpu) {
        Ok(group) => group,
        Err(cause) => {
            fault.record_at(t, &targets, Indeterminate, &cause.to_string());
            return;
        }
    };
    let deadline = tokio::time::Instant::now() + THROTTLED_WITHIN;
    while group.throttled() == 0 && tokio::time::Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let (status, note) = if group.throttled() > 0 {
        (Installed, "5 % of a processor")
    } else {
        (Indeterminate, "it was never throttled")
    };
    fault.record_at(t, &targets, status, note);
    testbed.sleep_in_fault_phase(time).await;
    let throttled = group.throttled();
    match group.remove() {
        Ok(()) => {
            let mut note = format!("throttled {throttled} times");
            if leader.is_some() {
                let fate = fate_of_leader(testbed, leader.as_ref()).await;
                note = format!("{note}; {fate}");
            }
            fault.record(&targets, Healed, &note);
        }
        Err(cause) => fault.record(&targets, Unrepaired, &cause.to_string()),
    }
}

pub(super) async fn limit_memory(testbed: &Arc<Testbed>, fault: &Injection, dice: &mut Dice) {
    let Ok(parent) = memory_parent() else {
        fault.record(&[], Skipped, "there are no control groups");
        return;
    };
    let node = reserve_node(testbed, dice, fault, LEADER_PERCENT).await;
    let Some((member, _, _reservation)) = node else {
        return;
    };
    let targets = [member.name.as_str()];
    let _permission = ExitPermission::grant(&member);
    let began = monotonic_ns();
    let group = match group_with(parent, &member, Group::limit_memory) {
        Ok(group) => group,
        Err(cause) => {
            fault.record(&targets, Indeterminate, &cause.to_string());
            return;
        }
    };
    let deadline = tokio::time::Instant::now() + KILLED_WITHIN;
    while member.process.is_running() && tokio::time::Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let t = monotonic_ns();
    let has_ended = !member.process.is_running();
    let (status, note) = match (has_ended, group.killed()) {
        (true, 1..) => {
            let ms = (t - began) / 1_000_000;
            (Installed, format!("killed by the kernel after {ms} ms"))
        }
        (true, 0) => (Indeterminate, "it ended for another reason".to_string()),
        (false, _) => (Indeterminate, "it needed no more memory".to_string()),
    };
    fault.record_at(began, &targets, status, &note);
    drop(group);
    restart(testbed, fault, &member).await;
}

/// Moves a node into a new group with a limit.
fn group_with(
    parent: &Parent,
    member: &Member,
    limit: fn(&Group) -> io::Result<()>,
) -> io::Result<Group> {
    let pid = member.process.pid();
    let pid = pid.ok_or_else(|| io::Error::other("the process has ended"))?;
    let group = Group::create(parent, &member.name)?;
    limit(&group)?;
    group.add(pid)?;
    Ok(group)
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION_ONE: &str = "31 23 0:28 / /sys/fs/cgroup rw - tmpfs tmpfs rw,mode=755\n\
        32 31 0:29 / /sys/fs/cgroup/cpu,cpuacct rw,relatime - cgroup cgroup rw,cpu,cpuacct\n\
        33 31 0:30 / /sys/fs/cgroup/memory rw,relatime - cgroup cgroup rw,memory\n";
    const VERSION_TWO: &str =
        "31 23 0:28 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n";

    #[test]
    fn groups_of_version_one_are_created_in_the_harness_own_group() {
        let own_groups = "5:memory:/a\n3:cpu,cpuacct:/jobs/7\n0::/\n";
        let parent = parent_from(VERSION_ONE, own_groups, "cpu", |_| false).unwrap();
        assert_eq!(parent.version, Version::One);
        let expected = Path::new("/sys/fs/cgroup/cpu,cpuacct/jobs/7");
        assert_eq!(parent.folder, expected);
        assert_eq!(parent.own_group, expected);
    }

    #[test]
    fn groups_of_version_two_are_created_where_the_controller_is_offered() {
        let own_groups = "0::/user.slice/session-3.scope\n";
        let slice = Path::new("/sys/fs/cgroup/user.slice");
        let find =
            |offers: &dyn Fn(&Path) -> bool| parent_from(VERSION_TWO, own_groups, "cpu", offers);
        let parent = find(&|folder| folder == slice).unwrap();
        assert_eq!(parent.version, Version::Two);
        assert_eq!(parent.folder, slice);
        assert_eq!(parent.own_group, slice.join("session-3.scope"));
        assert_eq!(find(&|_| false), None);
    }

    #[test]
    fn without_the_controller_there_is_no_place_for_groups() {
        assert_eq!(parent_from("", "", "cpu", |_| true), None);
        assert_eq!(parent_from(VERSION_ONE, "", "io", |_| true), None);
    }

    #[test]
    fn only_names_of_our_own_groups_contain_a_pid() {
        assert_eq!(harness_pid("holdfast-jepsen-4711-n1"), Some(4711));
        for other in [
            "docker",
            "holdfast-jepsen-",
            "holdfast-jepsen-x-n1",
            "holdfast-jepsen-1",
        ] {
            assert_eq!(harness_pid(other), None, "{other}");
        }
    }

    #[test]
    fn counters_are_found_by_their_whole_name() {
        let text = "nr_periods 8\nnr_throttled 5\nthrottled_time 12\n";
        assert_eq!(counter_in(text, "nr_throttled"), 5);
        assert_eq!(counter_in(text, "nr"), 0);
    }
}
