//! `Group`: a control group of Linux that limits the CPU time or the memory of one process.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The name of a group is this prefix, the pid of its creator, and the name of its process.
const PREFIX: &str = "holdfast-local-";
/// The kernel refuses to remove a group for a moment after its last process has left.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy)]
pub enum Limit {
    /// A process that has used up its time stands still for the rest of the period.
    Cpu { time_us: u32, period_us: u32 },
    /// What the process may allocate in addition.
    Memory { bytes: u32 },
}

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
pub fn missing_for_cpu() -> Option<&'static str> {
    cpu_parent().as_ref().err().map(String::as_str)
}

/// What this machine lacks to limit memory, or `None`.
pub fn missing_for_memory() -> Option<&'static str> {
    memory_parent().as_ref().err().map(String::as_str)
}

fn cpu_parent() -> &'static Result<Parent, String> {
    static PARENT: OnceLock<Result<Parent, String>> = OnceLock::new();
    let (time_us, period_us) = (5_000, 100_000);
    PARENT.get_or_init(|| find_parent("cpu", Limit::Cpu { time_us, period_us }))
}

fn memory_parent() -> &'static Result<Parent, String> {
    static PARENT: OnceLock<Result<Parent, String>> = OnceLock::new();
    PARENT.get_or_init(|| find_parent("memory", Limit::Memory { bytes: 1 << 20 }))
}

/// Finds the place for groups, and tries the limit there.
fn find_parent(controller: &str, limit: Limit) -> Result<Parent, String> {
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
        let limited = group.limit(limit);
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

/// Removes the groups of programs that no longer run. The kernel keeps groups that still have processes.
fn remove_old_groups(parent: &Path) {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    for entry in entries {
        let creator = creator_pid(&entry.file_name().to_string_lossy());
        if creator.is_some_and(|pid| !Path::new("/proc").join(pid.to_string()).exists()) {
            let _ = fs::remove_dir(entry.path());
        }
    }
}

/// The pid of the program that created a group, from the group's name.
fn creator_pid(group: &str) -> Option<u32> {
    let (pid, _) = group.strip_prefix(PREFIX)?.split_once('-')?;
    pid.parse().ok()
}

/// The process is free again when this is dropped.
pub struct Group {
    parent: Parent,
    folder: PathBuf,
}

impl Group {
    /// Moves a process with all its threads into a new group. The name has to be unique within this program.
    pub fn confine(name: &str, pid: u32, limit: Limit) -> io::Result<Self> {
        let parent = match limit {
            Limit::Cpu { .. } => cpu_parent(),
            Limit::Memory { .. } => memory_parent(),
        };
        let parent = parent
            .as_ref()
            .map_err(|missing| io::Error::other(missing.clone()))?;
        let group = Self::create(parent, name)?;
        group.limit(limit)?;
        group.set("cgroup.procs", &pid.to_string())?;
        Ok(group)
    }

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

    fn limit(&self, limit: Limit) -> io::Result<()> {
        match (limit, self.parent.version) {
            (Limit::Cpu { time_us, period_us }, Version::One) => {
                self.set("cpu.cfs_period_us", &period_us.to_string())?;
                self.set("cpu.cfs_quota_us", &time_us.to_string())
            }
            (Limit::Cpu { time_us, period_us }, Version::Two) => {
                self.set("cpu.max", &format!("{time_us} {period_us}"))
            }
            (Limit::Memory { bytes }, Version::One) => {
                self.set("memory.limit_in_bytes", &bytes.to_string())
            }
            (Limit::Memory { bytes }, Version::Two) => self.set("memory.max", &bytes.to_string()),
        }
    }

    /// How often the kernel has throttled the group's processes.
    pub fn throttled(&self) -> u64 {
        self.counter("cpu.stat", "nr_throttled")
    }

    /// How many processes the kernel has killed because the group had no memory left.
    pub fn killed(&self) -> u64 {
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
    pub fn remove(&self) -> io::Result<()> {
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
            // The next program removes what is left.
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

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION_ONE: &str = "31 23 0:28 / /sys/fs/cgroup rw - tmpfs tmpfs rw,mode=755\n\
        32 31 0:29 / /sys/fs/cgroup/cpu,cpuacct rw,relatime - cgroup cgroup rw,cpu,cpuacct\n\
        33 31 0:30 / /sys/fs/cgroup/memory rw,relatime - cgroup cgroup rw,memory\n";
    const VERSION_TWO: &str =
        "31 23 0:28 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n";

    #[test]
    fn groups_of_version_one_are_created_in_the_group_of_this_program() {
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
        assert_eq!(creator_pid("holdfast-local-4711-n1"), Some(4711));
        for other in [
            "docker",
            "holdfast-local-",
            "holdfast-local-x-n1",
            "holdfast-local-1",
        ] {
            assert_eq!(creator_pid(other), None, "{other}");
        }
    }

    #[test]
    fn counters_are_found_by_their_whole_name() {
        let text = "nr_periods 8\nnr_throttled 5\nthrottled_time 12\n";
        assert_eq!(counter_in(text, "nr_throttled"), 5);
        assert_eq!(counter_in(text, "nr"), 0);
    }
}
