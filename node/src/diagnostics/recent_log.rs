//! The last log lines of this process, in memory, for `holdfast debug bundle`.

use std::{
    collections::{BTreeSet, VecDeque},
    io,
};

use holdfast_scheduler::ids::RunId;
use parking_lot::Mutex;

/// About 5,000 lines. One gRPC message can carry them.
const BYTES_MAX: usize = 1 << 20;

static LINES: Mutex<Lines> = Mutex::new(Lines {
    lines: VecDeque::new(),
    bytes: 0,
});

struct Lines {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
}

impl Lines {
    fn push(&mut self, line: &[u8]) {
        self.bytes += line.len();
        self.lines.push_back(line.to_vec());
        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.lines.pop_front()
        {
            self.bytes -= oldest.len();
        }
    }
}

/// Remembers each line that is written to it.
pub(super) struct Writer;

impl io::Write for Writer {
    /// The subscriber writes a whole line at once.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        LINES.lock().push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Removes the lines that contain the IDs of runs that a person has deleted.
pub fn forget(runs: &BTreeSet<RunId>) {
    let mut kept = LINES.lock();
    kept.lines.retain(|line| {
        let line = String::from_utf8_lossy(line);
        !runs.iter().any(|run| line.contains(run.as_str()))
    });
    kept.bytes = kept.lines.iter().map(Vec::len).sum();
}

/// The last lines, the newest last, without the colours of a terminal.
pub fn text() -> String {
    let lines = LINES.lock();
    let bytes: Vec<u8> = lines.lines.iter().flatten().copied().collect();
    drop(lines);
    without_colors(&String::from_utf8_lossy(&bytes))
}

/// Removes sequences such as `ESC [ 3 2 m`.
fn without_colors(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        plain.push_str(part.split_once('m').map_or(part, |(_, rest)| rest));
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_lines_are_dropped() {
        let mut lines = Lines {
            lines: VecDeque::new(),
            bytes: 0,
        };
        for number in 0..3_u8 {
            lines.push(&vec![number; BYTES_MAX / 2]);
        }
        assert_eq!((lines.lines.len(), lines.bytes), (2, BYTES_MAX));
        assert_eq!(lines.lines[0][0], 1);
    }

    #[test]
    fn colors_are_removed() {
        let line = "\u{1b}[2m12:00\u{1b}[0m \u{1b}[32m INFO\u{1b}[0m started";
        assert_eq!(without_colors(line), "12:00  INFO started");
    }
}
