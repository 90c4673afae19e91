//! Gives the simulated time to libraries that read the clock of the system instead of that of tokio.
//!
//! `h2` forgets a cancelled stream after one second, and answers later frames of it. With the real clock, the packets
//! of a seed would depend on the speed of the machine. No setting of `tonic` changes this.

use std::cell::Cell;

use holdfast_raft::platform::sim;

/// What all clocks show when a simulation starts, in seconds.
const START: libc::time_t = 1_700_000_000;

thread_local! {
    static IS_SIMULATED: Cell<bool> = const { Cell::new(false) };
}

/// While this exists, `Instant` and `SystemTime` of the standard library show the simulated time in this thread.
pub struct SimulatedClock(());

impl SimulatedClock {
    pub fn start() -> Self {
        IS_SIMULATED.set(true);
        Self(())
    }
}

impl Drop for SimulatedClock {
    fn drop(&mut self) {
        IS_SIMULATED.set(false);
    }
}

/// The linker prefers this function to the one of the C library.
///
/// # Safety
///
/// `time` has to be valid for writing.
#[expect(
    unsafe_code,
    reason = "the standard library has no other way to replace its clock"
)]
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(
    clock: libc::clockid_t,
    time: *mut libc::timespec,
) -> libc::c_int {
    if !IS_SIMULATED.get() {
        // SAFETY: the caller guarantees what the kernel needs. A failure sets `errno`.
        let result = unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) };
        return if result == 0 { 0 } else { -1 };
    }
    let now_ms = sim::now_ms().cast_signed();
    let now = libc::timespec {
        tv_sec: START + now_ms / 1_000,
        tv_nsec: now_ms % 1_000 * 1_000_000,
    };
    // SAFETY: the caller guarantees that the pointer is valid.
    unsafe { time.write(now) };
    0
}
