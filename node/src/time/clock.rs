//! The clocks and the randomness of this machine.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use rustix::time::{ClockId, clock_gettime};

use holdfast_raft::{Clock, Entropy};

use crate::settings::ClockSettings;

#[derive(Debug)]
pub struct SystemClock {
    start: Instant,
    ahead: Duration,
    /// A person has said that the wall clock is right.
    is_trusted: bool,
    /// When no time service kept the wall clock right, in milliseconds since the start of the machine. This process does
    /// not know about breaks before its own start.
    unsynchronized_ms: AtomicU64,
}

impl SystemClock {
    /// `ahead` moves the wall clock forward, so that tests need not wait for long timers.
    pub fn new(ahead: Duration) -> Self {
        Self {
            start: Instant::now(),
            ahead,
            is_trusted: !ahead.is_zero(),
            unsynchronized_ms: AtomicU64::default(),
        }
    }

    pub fn of_node(settings: ClockSettings) -> Self {
        let clock = Self::new(settings.ahead);
        Self {
            is_trusted: clock.is_trusted || settings.is_trusted,
            ..clock
        }
    }
}

fn read_ms(clock: ClockId) -> u64 {
    let time = clock_gettime(clock);
    u64::try_from(time.tv_sec * 1_000 + time.tv_nsec / 1_000_000).unwrap_or_default()
}

/// Whether a time service keeps the wall clock of this machine right, as the kernel says.
#[expect(unsafe_code, reason = "no safe library has this call")]
fn is_synchronized() -> bool {
    // Zeros only read the state, which needs no privilege.
    #[cfg(target_os = "linux")]
    let state = unsafe { libc::adjtimex(&mut std::mem::zeroed()) };
    #[cfg(not(target_os = "linux"))]
    let state = unsafe { libc::ntp_adjtime(&mut std::mem::zeroed()) };
    (libc::TIME_OK..libc::TIME_ERROR).contains(&state)
}

/// The whole milliseconds of a duration.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl Clock for SystemClock {
    fn wall_ms(&self) -> u64 {
        // A clock before 1970 was never set. The median with the clocks of the other nodes corrects it.
        let wall = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        millis(wall.saturating_add(self.ahead))
    }
    fn mono_ms(&self) -> u64 {
        millis(self.start.elapsed())
    }
    #[cfg(target_os = "linux")]
    fn suspended_ms(&self) -> u64 {
        read_ms(ClockId::Boottime).saturating_sub(read_ms(ClockId::Monotonic))
    }
    /// On macOS, this clock goes on while the machine sleeps, and that of `Instant` does not.
    #[cfg(not(target_os = "linux"))]
    fn suspended_ms(&self) -> u64 {
        read_ms(ClockId::Monotonic).saturating_sub(self.mono_ms())
    }
    fn synchronized_for_ms(&self) -> u64 {
        if self.is_trusted {
            return u64::MAX;
        }
        let now_ms = read_ms(ClockId::Monotonic);
        if !is_synchronized() {
            self.unsynchronized_ms.store(now_ms, Ordering::Relaxed);
        }
        now_ms.saturating_sub(self.unsynchronized_ms.load(Ordering::Relaxed))
    }
}

#[derive(Debug, Default)]
pub struct SystemEntropy;

impl Entropy for SystemEntropy {
    fn bytes16(&self) -> [u8; 16] {
        uuid::Uuid::new_v4().into_bytes()
    }
}
