//! The metrics of the process itself, such as its memory, under the names that Prometheus uses.

use metrics::{counter, gauge};
use rustix::{
    param::{clock_ticks_per_second, page_size},
    process::{Resource, getrlimit},
};

/// Updates the metrics. Those that the system does not report are left out.
#[expect(clippy::cast_precision_loss, reason = "gauges")]
pub fn refresh() {
    if let Ok(files) = std::fs::read_dir("/proc/self/fd") {
        gauge!("process_open_fds").set(files.count() as f64);
    }
    let open_max = getrlimit(Resource::Nofile).current;
    gauge!("process_max_fds").set(open_max.map_or(f64::INFINITY, |max| max as f64));
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    if let Some(usage) = Usage::parse(&stat) {
        let ticks = clock_ticks_per_second().max(1);
        counter!("process_cpu_seconds_total").absolute(usage.cpu_ticks / ticks);
        gauge!("process_virtual_memory_bytes").set(usage.virtual_bytes as f64);
        let resident = usage.resident_pages.saturating_mul(page_size() as u64);
        gauge!("process_resident_memory_bytes").set(resident as f64);
        let machine = std::fs::read_to_string("/proc/stat").unwrap_or_default();
        if let Some(boot_time) = boot_time(&machine) {
            let started = boot_time + usage.started_ticks / ticks;
            gauge!("process_start_time_seconds").set(started as f64);
        }
    }
}

/// Reads from `/proc/stat` when the machine started, in seconds since 1970. The start of a process is counted from
/// there.
fn boot_time(stat: &str) -> Option<u64> {
    let seconds = stat.lines().find_map(|line| line.strip_prefix("btime "))?;
    seconds.trim().parse().ok()
}

/// Fields of `/proc/self/stat`.
#[derive(Debug, PartialEq, Eq)]
struct Usage {
    cpu_ticks: u64,
    started_ticks: u64,
    virtual_bytes: u64,
    resident_pages: u64,
}

impl Usage {
    fn parse(stat: &str) -> Option<Self> {
        // The name of the program is in parentheses, and can contain spaces and parentheses. The third field follows
        // it.
        let (_, fields) = stat.rsplit_once(')')?;
        let fields: Vec<&str> = fields.split_whitespace().collect();
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        Some(Self {
            cpu_ticks: field(14)? + field(15)?,
            started_ticks: field(22)?,
            virtual_bytes: field(23)?,
            resident_pages: field(24)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usage_is_read_whatever_the_name_of_the_program_is() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194304 9 0 0 0 120 30 0 0 20 0 8 0 4711 1048576 256 0";
        let usage = Usage {
            cpu_ticks: 150,
            started_ticks: 4711,
            virtual_bytes: 1_048_576,
            resident_pages: 256,
        };
        assert_eq!(Usage::parse(stat), Some(usage));
        assert_eq!(Usage::parse(""), None);
        assert_eq!(
            boot_time("cpu 1 2\nbtime 1700000000\n"),
            Some(1_700_000_000)
        );
    }
}
