//! Watches the free space of the disk that holds the data folder, and refuses changes before the disk is full.
//!
//! Below the soft mark, a leader gives its leadership to a node with enough space. If there is none, it refuses new runs,
//! and runs that are open can finish. Below the hard mark, any node that is not as full may lead, and the leader refuses
//! every change that does not free space. Below either mark, `raft` purges the log and compacts its databases.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use holdfast_raft::{DiskSpace, DiskUsage, GroupId, Groups, NodeId};
use holdfast_scheduler::{command_table::Growth, entry::ClientCommand};
use parking_lot::Mutex;
use tokio::{sync::watch, time::Instant};

use crate::{
    machine::Engine,
    partitions::{Partition, Partitions},
    settings::DiskMarks,
    stop::stopped,
};

/// The log can grow by a few MiB in this time.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A node is not given leadership again within this time, because its disk may be full as well.
const TRANSFER_AGAIN_AFTER: Duration = Duration::from_mins(1);
/// Below the hard mark, another node leads after this time, unless none has space.
const NEW_LEADER_AFTER: Duration = Duration::from_secs(1);
/// Operators free space, and so does the end of retention periods.
const FREED_AFTER: Duration = Duration::from_secs(10);
/// A node takes over leadership at the soft mark only if it has this much more space. So two nodes whose disks fill
/// together do not pass the leadership back and forth. A soft mark of 0 is switched off, and needs no reserve.
const RESERVE_PERCENT: u64 = 5;

/// Returns the free and the total bytes of a disk, or `None` if the system does not report them.
pub type Space = Box<dyn Fn() -> Option<(u64, u64)> + Send + Sync>;

/// The free space is below a threshold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LowSpace {
    pub free_percent: u64,
    pub threshold_percent: u8,
    /// What is refused, with its verb.
    pub refused: &'static str,
    /// When the same request may succeed.
    pub retry_after: Duration,
}

/// The disk as it was at the last check.
pub struct Disk {
    space: Space,
    marks: DiskMarks,
    free_percent: AtomicU64,
    usage: Mutex<DiskUsage>,
    /// Whether other nodes with enough space can lead all partitions that this one leads.
    can_hand_over: AtomicBool,
}

impl Disk {
    /// The disk that holds the data folder.
    pub fn new(data: &Path, marks: DiskMarks) -> Self {
        let data = data.to_owned();
        let space = move || {
            let Ok(stats) = rustix::fs::statvfs(&data) else {
                tracing::warn!(data = %data.display(), "cannot read the free space of the disk");
                return None;
            };
            let free = stats.f_bavail.saturating_mul(stats.f_frsize);
            Some((free, stats.f_blocks.saturating_mul(stats.f_frsize)))
        };
        Self::with_space(Box::new(space), marks)
    }

    pub fn with_space(space: Space, marks: DiskMarks) -> Self {
        let disk = Self {
            space,
            marks,
            free_percent: AtomicU64::new(100),
            usage: Mutex::default(),
            can_hand_over: AtomicBool::new(false),
        };
        disk.check();
        disk
    }

    pub fn check(&self) {
        if let Some((free, total)) = (self.space)() {
            self.set(free, total);
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "gauges")]
    fn set(&self, free: u64, total: u64) {
        let percent =
            u64::try_from(u128::from(free) * 100 / u128::from(total.max(1))).unwrap_or(100);
        let before = self.free_percent.swap(percent, Ordering::Relaxed);
        *self.usage.lock() = DiskUsage {
            free_bytes: free,
            total_bytes: total,
            is_low: self.is_below_soft(),
        };
        metrics::gauge!("holdfast_disk_free_bytes").set(free as f64);
        let marks = [
            ("soft", self.marks.soft_percent),
            ("hard", self.marks.hard_percent),
        ];
        for (level, mark) in marks {
            let (is_below, was_below) = (percent < u64::from(mark), before < u64::from(mark));
            metrics::gauge!("holdfast_disk_watermark", "level" => level)
                .set(f64::from(u8::from(is_below)));
            if is_below && !was_below {
                tracing::error!(
                    mark = level,
                    free_percent = percent,
                    "the disk is nearly full; enlarge it, or delete finished runs sooner, as with `holdfast cluster set retention.completed=1d`"
                );
            } else if was_below && !is_below {
                tracing::info!(
                    mark = level,
                    free_percent = percent,
                    "the disk has space again"
                );
            }
        }
    }

    pub fn free_percent(&self) -> u32 {
        u32::try_from(self.free_percent.load(Ordering::Relaxed)).unwrap_or(100)
    }

    pub fn is_below_soft(&self) -> bool {
        self.free_percent.load(Ordering::Relaxed) < u64::from(self.marks.soft_percent)
    }

    pub fn is_below_hard(&self) -> bool {
        self.free_percent.load(Ordering::Relaxed) < u64::from(self.marks.hard_percent)
    }

    /// What other nodes have to know about this disk.
    fn summary(&self) -> DiskSpace {
        let free_percent = self.free_percent.load(Ordering::Relaxed);
        let soft_percent = u64::from(self.marks.soft_percent);
        if self.is_below_hard() {
            DiskSpace::Full
        } else if soft_percent > 0 && free_percent < soft_percent + RESERVE_PERCENT {
            DiskSpace::Low
        } else {
            DiskSpace::Enough
        }
    }

    /// Refuses new runs below the soft mark, with HF1004, unless another node is about to lead.
    pub fn verify_starts(&self) -> Result<(), LowSpace> {
        self.verify_proposals()?;
        if self.can_hand_over.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.verify(self.marks.soft_percent, "new starts are", FREED_AFTER)
    }

    /// Refuses changes below the hard mark, with HF1004.
    pub fn verify_proposals(&self) -> Result<(), LowSpace> {
        self.verify(self.marks.hard_percent, "changes are", NEW_LEADER_AFTER)
    }

    /// Refuses a command for which this disk has too little space. Only the leader has to ask.
    pub fn verify_command(&self, command: &ClientCommand) -> Result<(), LowSpace> {
        match command.info().growth {
            Growth::NewRuns => self.verify_starts(),
            Growth::Change => self.verify_proposals(),
            // The log has room for such commands below the hard mark.
            Growth::Relief => Ok(()),
        }
    }

    fn verify(
        &self,
        threshold_percent: u8,
        refused: &'static str,
        retry_after: Duration,
    ) -> Result<(), LowSpace> {
        let free_percent = self.free_percent.load(Ordering::Relaxed);
        if free_percent < u64::from(threshold_percent) {
            Err(LowSpace {
                free_percent,
                threshold_percent,
                refused,
                retry_after,
            })
        } else {
            Ok(())
        }
    }
}

/// Checks the disk until `stop` is set, and gives leadership to nodes with more space.
pub async fn watch(
    disk: Arc<Disk>,
    groups: Arc<Groups<Engine>>,
    partitions: Arc<Partitions>,
    mut stop: watch::Receiver<bool>,
) {
    let watcher = Watcher {
        disk,
        groups,
        partitions,
        tried: Mutex::default(),
    };
    tokio::select! {
        biased;
        () = stopped(&mut stop) => {}
        () = watcher.check_regularly() => {}
        () = watcher.move_leadership_away() => {}
    }
}

struct Watcher {
    disk: Arc<Disk>,
    groups: Arc<Groups<Engine>>,
    partitions: Arc<Partitions>,
    /// When a node was last asked to lead a partition.
    tried: Mutex<BTreeMap<(u32, NodeId), Instant>>,
}

impl Watcher {
    /// Runs beside the transfers, because a transfer that fails takes seconds, in which the disk may get space again.
    async fn check_regularly(&self) {
        loop {
            // Before the check, so that no run is refused between the soft mark and the transfer.
            let mut led = self.led_partitions();
            let can_hand_over =
                led.all(|led| self.find_successor(&led, DiskSpace::Enough).is_some());
            let disk = &self.disk;
            disk.can_hand_over.store(can_hand_over, Ordering::Relaxed);
            disk.check();
            self.groups.report_disk_space(disk.summary());
            self.groups.report_disk_usage(*disk.usage.lock());
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    async fn move_leadership_away(&self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let is_recent = |at: &Instant| at.elapsed() < TRANSFER_AGAIN_AFTER;
            self.tried.lock().retain(|_, at| is_recent(at));
            if !self.disk.is_below_soft() {
                continue;
            }
            for partition in self.led_partitions() {
                let needed = if self.disk.is_below_hard() {
                    DiskSpace::Low
                } else {
                    DiskSpace::Enough
                };
                // There is none if every other node is short of space, or was tried a short time ago.
                if let Some(successor) = self.find_successor(&partition, needed) {
                    self.transfer(partition.number, successor).await;
                }
            }
        }
    }

    async fn transfer(&self, group: u32, to: NodeId) {
        self.tried.lock().insert((group, to), Instant::now());
        if let Err(error) = self.groups.transfer(GroupId(group), Some(to)).await {
            tracing::warn!(group, to = to.0, %error, "cannot move leadership away from a disk that is nearly full");
        }
    }

    fn led_partitions(&self) -> impl Iterator<Item = Arc<Partition>> + use<> {
        let all = self.partitions.all().into_iter();
        all.filter(|partition| partition.is_led_here())
    }

    fn find_successor(&self, partition: &Partition, needed: DiskSpace) -> Option<NodeId> {
        let (mut successors, tried) = (partition.replica.successors(), self.tried.lock());
        successors.retain(|successor| {
            let is_in_time = needed != DiskSpace::Enough || !successor.is_far_behind();
            let is_untried = !tried.contains_key(&(partition.number, successor.node));
            is_in_time && is_untried && has_space(successor.space, needed)
        });
        successors.first().map(|best| best.node)
    }
}

/// Below the hard mark, a node that has not reported its space yet may lead, too. If its disk is full, it gives leadership
/// away in turn, and two full nodes do not exchange it before every other node was tried.
fn has_space(space: DiskSpace, needed: DiskSpace) -> bool {
    space >= needed || (space == DiskSpace::Unknown && needed != DiskSpace::Enough)
}

#[cfg(test)]
mod tests {
    use holdfast_scheduler::{
        entry::{ChangeRun, ReturnLeases, RunAction, SetSetting},
        ids::{Name, RequestId, RunId},
    };

    use super::*;

    const MARKS: DiskMarks = DiskMarks {
        soft_percent: 15,
        hard_percent: 5,
    };

    #[test]
    fn at_the_soft_mark_a_successor_needs_enough_space_and_at_the_hard_mark_only_no_full_disk() {
        use DiskSpace::{Enough, Full, Low, Unknown};
        let accepted = |needed| {
            let mut spaces = vec![Unknown, Full, Low, Enough];
            spaces.retain(|space| has_space(*space, needed));
            spaces
        };
        assert_eq!(accepted(Enough), [Enough]);
        assert_eq!(accepted(Low), [Unknown, Low, Enough]);
    }

    #[test]
    fn a_node_takes_over_at_the_soft_mark_only_with_a_reserve() {
        let summary = |free| Disk::with_space(Box::new(move || Some((free, 100))), MARKS).summary();
        let expected = [
            (4, DiskSpace::Full),
            (19, DiskSpace::Low),
            (20, DiskSpace::Enough),
        ];
        for (free, space) in expected {
            assert_eq!(summary(free), space, "{free} %");
        }
    }

    #[test]
    fn starts_are_refused_before_everything_is_and_both_recover() {
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::new(folder.path(), MARKS);
        disk.set(10, 100);
        assert!(disk.verify_starts().is_err() && disk.verify_proposals().is_ok());
        disk.set(4, 100);
        assert!(disk.verify_proposals().is_err() && disk.is_below_hard());
        assert_eq!(disk.verify_starts(), disk.verify_proposals());
        disk.set(50, 100);
        assert!(disk.verify_starts().is_ok() && !disk.is_below_hard());
    }

    #[test]
    fn below_the_hard_mark_work_can_still_be_ended_and_data_deleted() {
        let disk = Disk::with_space(Box::new(|| Some((4, 100))), MARKS);
        let run = || ChangeRun {
            run: RunId::new("order-1").unwrap(),
            reason: String::new(),
            request: RequestId::new("1").unwrap(),
            choice: None,
        };
        let setting = SetSetting {
            name: Name::from_stored("retention.completed"),
            value: "1h".to_owned(),
            request: RequestId::new("1").unwrap(),
            partitions: 0,
        };
        for allowed in [
            ClientCommand::SetSetting(setting),
            RunAction::Cancel.command(run()),
            RunAction::Terminate.command(run()),
            ClientCommand::ReturnLeases(ReturnLeases::default()),
        ] {
            assert_eq!(disk.verify_command(&allowed), Ok(()), "{allowed:?}");
        }
        let resumed = disk.verify_command(&RunAction::Resume.command(run()));
        assert_eq!(resumed, disk.verify_proposals());
        assert!(resumed.is_err());
    }
}
