//! Reads how much memory is left before the limit of the container or of the machine.
//!
//! Both count all of their processes. Caches that Linux can reclaim count as available.

use std::path::Path;

/// Version 1 of cgroups shows a number above this one if there is no limit.
const UNLIMITED: u64 = 1 << 62;

/// The names in one version of cgroups.
struct Version {
    controller: &'static str,
    root: &'static str,
    limits: &'static [&'static str],
    usage: &'static str,
    caches: &'static [&'static str],
}

const VERSIONS: [Version; 2] = [
    Version {
        controller: "memory",
        root: "/sys/fs/cgroup/memory",
        limits: &["memory.limit_in_bytes"],
        usage: "memory.usage_in_bytes",
        caches: &["total_active_file", "total_inactive_file"],
    },
    Version {
        controller: "",
        root: "/sys/fs/cgroup",
        limits: &["memory.max", "memory.high"],
        usage: "memory.current",
        caches: &["active_file", "inactive_file", "slab_reclaimable"],
    },
];

type ReadFile<'a> = &'a dyn Fn(&Path) -> Option<String>;

/// Returns `None` on other systems than Linux.
pub fn available_bytes() -> Option<u64> {
    available_in(&|path| std::fs::read_to_string(path).ok())
}

fn available_in(read: ReadFile<'_>) -> Option<u64> {
    let machine = read(Path::new("/proc/meminfo")).unwrap_or_default();
    let in_machine = field(&machine, "MemAvailable:").map(|kib| kib * 1024);
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let in_groups = VERSIONS
        .iter()
        .filter_map(|version| version.available(&groups, read));
    in_groups.chain(in_machine).min()
}

impl Version {
    /// A limit may be on any group above that of the process. A container may see its own group as the root.
    fn available(&self, groups: &str, read: ReadFile<'_>) -> Option<u64> {
        let own = groups.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
            controllers
                .split(',')
                .any(|name| name == self.controller)
                .then_some(path)
        })?;
        let folders = Path::new(own)
            .ancestors()
            .map(|group| Path::new(self.root).join(group));
        folders
            .filter_map(|folder| self.available_in_group(&folder, read))
            .min()
    }

    fn available_in_group(&self, folder: &Path, read: ReadFile<'_>) -> Option<u64> {
        let number = |file: &str| read(&folder.join(file))?.trim().parse::<u64>().ok();
        let limits = self.limits.iter().copied().filter_map(number);
        let limit = limits.min().filter(|limit| *limit < UNLIMITED)?;
        let statistics = read(&folder.join("memory.stat")).unwrap_or_default();
        let caches = self
            .caches
            .iter()
            .filter_map(|name| field(&statistics, name));
        let used = number(self.usage)?.saturating_sub(caches.sum());
        Some(limit.saturating_sub(used))
    }
}

fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        words.next().filter(|first| *first == name)?;
        words.next()?.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE: (&str, &str) = ("/proc/meminfo", "MemFree: 1 kB\nMemAvailable:   8 kB\n");

    fn available_with(files: &[(&str, &str)]) -> Option<u64> {
        available_in(&|path| {
            let (_, text) = files.iter().find(|(name, _)| Path::new(name) == path)?;
            Some((*text).to_owned())
        })
    }

    #[test]
    fn without_a_container_the_machine_is_the_limit() {
        assert_eq!(available_with(&[MACHINE]), Some(8_192));
        assert_eq!(available_with(&[]), None);
    }

    #[test]
    fn the_limit_of_a_group_above_the_process_counts_and_its_cache_does_not() {
        let files = [
            MACHINE,
            ("/proc/self/cgroup", "0::/pod/worker\n"),
            ("/sys/fs/cgroup/pod/worker/memory.max", "max\n"),
            ("/sys/fs/cgroup/pod/memory.max", "1000\n"),
            ("/sys/fs/cgroup/pod/memory.current", "900\n"),
            (
                "/sys/fs/cgroup/pod/memory.stat",
                "shmem 7\ninactive_file 200\nactive_file 30\n",
            ),
        ];
        assert_eq!(available_with(&files), Some(330));
    }

    #[test]
    fn a_container_with_the_first_version_of_cgroups_has_its_limit_at_the_root() {
        let files = [
            MACHINE,
            ("/proc/self/cgroup", "5:cpu:/\n4:memory:/docker/3f2a\n"),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "1000\n"),
            ("/sys/fs/cgroup/memory/memory.usage_in_bytes", "900\n"),
            (
                "/sys/fs/cgroup/memory/memory.stat",
                "total_inactive_file 200\n",
            ),
        ];
        assert_eq!(available_with(&files), Some(300));
    }
}
