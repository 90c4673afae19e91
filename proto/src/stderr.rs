//! Writes log lines to standard error, which may be a pipe that is not read or a file on a disk that hangs.
//!
//! A thread does the writing. A caller waits a moment for its line, so that lines keep their order with other output and
//! survive a kill. Once that wait was in vain, callers only queue their lines, and the oldest ones are dropped.

use std::{
    collections::VecDeque,
    io::{self, Write},
    sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError},
    thread,
    time::{Duration, Instant},
};

/// About 5,000 lines.
const QUEUED_BYTES_MAX: usize = 1 << 20;
const LINE_WITHIN: Duration = Duration::from_millis(20);
/// After a line was late, no caller waits for this time.
const NO_WAITS_FOR: Duration = Duration::from_secs(10);
const FLUSH_WITHIN: Duration = Duration::from_secs(1);

/// `None` if the thread could not be started.
static STDERR: OnceLock<Option<Arc<Lines>>> = OnceLock::new();

/// Writes a line, which includes its line break.
pub fn write(line: &[u8]) {
    match STDERR.get_or_init(|| Lines::start(io::stderr()).ok()) {
        Some(lines) => lines.write(line),
        None => drop(io::stderr().write_all(line)), // there is no place to report an error
    }
}

/// Gives the queued lines a second to be written. Call this before the process ends.
pub fn flush() {
    if let Some(Some(lines)) = STDERR.get() {
        lines.wait_for_queued(lines.lock(), FLUSH_WITHIN);
    }
}

/// How many lines this process could not write.
pub fn dropped_lines() -> u64 {
    let lines = STDERR.get().and_then(Option::as_ref);
    lines.map_or(0, |lines| lines.lock().dropped)
}

/// For loggers that write a whole line at once.
pub struct Writer;

impl Write for Writer {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        write(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Default)]
struct Lines {
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Default)]
struct Queue {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    added: u64,
    written: u64,
    dropped: u64,
    late_at: Option<Instant>,
}

impl Queue {
    fn pop(&mut self) -> Option<Vec<u8>> {
        let line = self.lines.pop_front()?;
        self.bytes -= line.len();
        Some(line)
    }
}

impl Lines {
    fn start(output: impl Write + Send + 'static) -> io::Result<Arc<Self>> {
        let lines = Arc::new(Self::default());
        let queued = Arc::clone(&lines);
        thread::Builder::new()
            .name("stderr".to_owned())
            .spawn(move || queued.pass_on(output))?;
        Ok(lines)
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self, line: &[u8]) {
        let mut queue = self.lock();
        while queue.bytes + line.len() > QUEUED_BYTES_MAX && queue.pop().is_some() {
            queue.dropped += 1;
        }
        queue.lines.push_back(line.to_vec());
        queue.bytes += line.len();
        queue.added += 1;
        self.changed.notify_all();
        if queue.late_at.is_none_or(|at| at.elapsed() > NO_WAITS_FOR) {
            self.wait_for_queued(queue, LINE_WITHIN);
        }
    }

    fn wait_for_queued(&self, queue: MutexGuard<'_, Queue>, within: Duration) {
        let goal = queue.added;
        let waited = self
            .changed
            .wait_timeout_while(queue, within, |queue| queue.written + queue.dropped < goal);
        let (mut queue, wait) = waited.unwrap_or_else(PoisonError::into_inner);
        if wait.timed_out() {
            queue.late_at = Some(Instant::now());
        }
    }

    fn pass_on(&self, mut output: impl Write) {
        let mut queue = self.lock();
        loop {
            let Some(line) = queue.pop() else {
                queue = self
                    .changed
                    .wait(queue)
                    .unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            drop(queue);
            let result = output.write_all(&line);
            queue = self.lock();
            match result {
                Ok(()) => queue.written += 1,
                Err(_) => queue.dropped += 1,
            }
            self.changed.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};

    use super::*;

    #[test]
    fn a_pipe_that_is_not_read_blocks_no_caller_and_later_gets_the_newest_lines() {
        const COUNT: usize = 4_000;
        let (reader, writer) = io::pipe().unwrap();
        let lines = Lines::start(writer).unwrap();
        for number in 0..COUNT {
            lines.write(format!("{number:1000}\n").as_bytes());
        }
        lines.write(b"last words\n");
        let read = BufReader::new(reader).lines().map(Result::unwrap);
        let read: Vec<String> = read.take_while(|line| line != "last words").collect();
        assert!(read.is_sorted() && read.len() < COUNT);
        assert_eq!(lines.lock().dropped, (COUNT - read.len()) as u64);
    }
}
