//! Signals: ends commands that are the first process of a container, and lets others finish their work after Ctrl-C.

use std::{
    io,
    sync::atomic::{AtomicBool, Ordering},
};

use tokio::{
    runtime::Runtime,
    signal::unix::{Signal, SignalKind, signal},
};

/// Whether the command has begun to wait for Ctrl-C itself.
static IS_INTERRUPT_AWAITED: AtomicBool = AtomicBool::new(false);

/// Linux ignores signals to the first process of a container, unless the process handles them. So `docker stop` would
/// wait for ten seconds, and Ctrl-C would do nothing. All other processes end without this.
///
/// Commands that finish their work after SIGTERM must not call it.
pub fn end_first_process(runtime: &Runtime) -> io::Result<()> {
    if std::process::id() != 1 {
        return Ok(());
    }
    let _context = runtime.enter();
    let terminate = signal(SignalKind::terminate())?;
    let interrupt = signal(SignalKind::interrupt())?;
    runtime.spawn(exit_on_signal(terminate, interrupt));
    Ok(())
}

/// The exit code is that of a shell for a command that a signal has ended.
async fn exit_on_signal(terminate: Signal, interrupt: Signal) {
    let received = fatal_signal(terminate, interrupt).await;
    std::process::exit(128 + received.as_raw_value());
}

/// Completes when the user presses Ctrl-C, which does not end the program any more once this is awaited.
pub async fn interrupted() {
    let Ok(mut interrupt) = signal(SignalKind::interrupt()) else {
        return std::future::pending().await; // Ctrl-C ends the program as usual.
    };
    IS_INTERRUPT_AWAITED.store(true, Ordering::Relaxed);
    interrupt.recv().await;
}

/// Handles Ctrl-C and SIGTERM from now on, so that neither ends the program any more. The returned future completes
/// when one of them arrives.
pub fn end_requested() -> io::Result<impl Future<Output = ()>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    IS_INTERRUPT_AWAITED.store(true, Ordering::Relaxed);
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

/// Returns the first signal that the command does not wait for.
async fn fatal_signal(mut terminate: Signal, mut interrupt: Signal) -> SignalKind {
    loop {
        tokio::select! {
            _ = terminate.recv() => return SignalKind::terminate(),
            _ = interrupt.recv() => {}
        }
        if !IS_INTERRUPT_AWAITED.load(Ordering::Relaxed) {
            return SignalKind::interrupt();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use rustix::process::{getpid, kill_process};

    use super::*;

    /// What [`end_first_process`] waits for. It has watched the signals since this call.
    fn watch() -> impl Future<Output = SignalKind> {
        let [terminate, interrupt] =
            [SignalKind::terminate(), SignalKind::interrupt()].map(|kind| signal(kind).unwrap());
        fatal_signal(terminate, interrupt)
    }

    #[tokio::test]
    async fn ctrl_c_ends_the_first_process_unless_its_command_waits_for_it() {
        let send = |signal| kill_process(getpid(), signal).unwrap();
        let ending = watch();
        send(rustix::process::Signal::INT);
        assert_eq!(ending.await, SignalKind::interrupt());

        let ending = watch();
        let mut interrupted = pin!(interrupted());
        assert!(futures::poll!(&mut interrupted).is_pending());
        send(rustix::process::Signal::INT);
        interrupted.await;
        send(rustix::process::Signal::TERM);
        assert_eq!(ending.await, SignalKind::terminate());
    }
}
