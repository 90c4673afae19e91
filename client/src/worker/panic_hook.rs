//! Knows whether the panic hook of the program is at work, which can take seconds if it prints a backtrace.

use std::{
    panic,
    sync::{
        Once,
        atomic::{AtomicUsize, Ordering},
    },
};

static RUNNING: AtomicUsize = AtomicUsize::new(0);

/// Wraps the present hook, once in a process.
pub(super) fn watch() {
    static WRAPPED: Once = Once::new();
    WRAPPED.call_once(|| {
        let hook = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            RUNNING.fetch_add(1, Ordering::Relaxed);
            hook(panic);
            RUNNING.fetch_sub(1, Ordering::Relaxed);
        }));
    });
}

/// Whether it runs on any thread. Other threads that log may have to wait for that one.
pub(super) fn is_running() -> bool {
    RUNNING.load(Ordering::Relaxed) > 0
}
