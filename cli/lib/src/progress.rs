//! Progress of long operations, drawn on stderr if that is a terminal and removed when the operation ends.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

const TICK_EVERY: Duration = Duration::from_millis(100);

/// A line that shows progress. Dropping it removes the line.
pub struct Progress(ProgressBar);

impl Progress {
    /// A bar for `total` parts of equal size.
    pub fn bar(message: &str, total: u64) -> Self {
        let bar = ProgressBar::new(total);
        let template = "{msg} {bar:32} {human_pos} of {human_len}, {eta} left";
        Self(with_style(bar, template, message))
    }

    /// A spinner, for operations of unknown length.
    pub fn spinner(message: &str) -> Self {
        let template = "{spinner} {msg} ({elapsed})";
        Self(with_style(ProgressBar::new_spinner(), template, message))
    }

    /// Counts one more finished part.
    pub fn advance(&self) {
        self.0.inc(1);
    }

    pub fn set_message(&self, message: String) {
        self.0.set_message(message);
    }

    /// Hides the line while `print` prints lines that stay.
    pub fn suspend(&self, print: impl FnOnce()) {
        self.0.suspend(print);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

fn with_style(bar: ProgressBar, template: &str, message: &str) -> ProgressBar {
    let style =
        ProgressStyle::with_template(template).expect("the templates of this file are valid");
    bar.set_style(style);
    bar.set_message(message.to_owned());
    bar.enable_steady_tick(TICK_EVERY);
    bar
}
