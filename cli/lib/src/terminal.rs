//! Output for terminals: status marks, colours, questions, and screens that refresh.
//!
//! A status always has its word; marks and colours are left out in a pipe.

use std::{
    io::{IsTerminal, Write},
    sync::OnceLock,
    time::Duration,
};

use console::Term;
use holdfast::Status;

use crate::{
    output::{self, Exit, Failure},
    words,
};

const REFRESH_EVERY: Duration = Duration::from_secs(1);

// The help texts of these values are part of the released interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Color {
    /// On a terminal, unless `NO_COLOR` is set; `CLICOLOR_FORCE` means everywhere
    Auto,
    /// Everywhere
    Always,
    /// Nowhere
    Never,
}

static HAS_MARKS: OnceLock<bool> = OnceLock::new();

/// Decides whether colours and marks are used. Only the first call counts.
pub fn set_color(color: Color) {
    match color {
        Color::Auto => {}
        Color::Always => console::set_colors_enabled(true),
        Color::Never => console::set_colors_enabled(false),
    }
    HAS_MARKS.get_or_init(|| std::io::stdout().is_terminal() || console::colors_enabled());
}

/// Whether questions can be asked.
pub fn is_interactive() -> bool {
    std::io::stderr().is_terminal() && std::io::stdin().is_terminal()
}

/// Asks before a command changes several runs, for example to `cancel` them. Without a terminal, it needs `--yes`. `check`
/// shows what it would change.
pub fn confirm_runs(action: &str, count: usize, check: &str) -> Result<bool, Failure> {
    let runs = words::count(count, "run");
    if !is_interactive() {
        return Err(Failure::usage(format!(
            "this would {action} {runs}; check them with {check}, then confirm with --yes"
        )));
    }
    confirm(&format!("This will {action} {runs}. Continue?"))
}

/// Asks a yes-or-no question before a change. Without a yes, it says that nothing was changed.
pub fn confirm(question: &str) -> Result<bool, Failure> {
    let answer = ask(&format!("{question} [y/N] "))?;
    let is_confirmed = matches!(answer.to_lowercase().as_str(), "y" | "yes");
    if !is_confirmed {
        output::eprint("Nothing was changed");
    }
    Ok(is_confirmed)
}

/// Returns the line that a person types after this text, without the spaces around it.
pub fn ask(question: &str) -> Result<String, Failure> {
    output::prompt(question);
    std::io::stderr().flush()?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    Ok(answer.trim().to_owned())
}

/// Draws the lines that `lines` returns, and again every second until Ctrl-C.
pub(crate) async fn refresh(
    lines: impl AsyncFn() -> Result<Vec<String>, Failure>,
) -> Result<(), Failure> {
    let mut screen = Screen::new()?;
    let mut last = Vec::new();
    loop {
        match lines().await {
            Ok(lines) => {
                screen.draw(&lines)?;
                last = lines;
            }
            Err(failure) if last.is_empty() => return Err(failure), // the address may be wrong
            Err(failure) => {
                let notice = vec![waiting_notice(failure)?];
                screen.draw(&[notice, last.clone()].concat())?;
            }
        }
        tokio::time::sleep(REFRESH_EVERY).await;
    }
}

/// What a command says that waits while the cluster does not answer. Any other failure ends the command.
pub(crate) fn waiting_notice(failure: Failure) -> Result<String, Failure> {
    if matches!(failure.exit, Exit::NoCluster | Exit::GaveUp) {
        Ok(format!("Out of date, trying again: {}", failure.message))
    } else {
        Err(failure)
    }
}

/// A time in which the cluster does not answer a command that follows something.
#[derive(Default)]
pub struct Outage {
    is_reported: bool,
}

impl Outage {
    /// Pauses before the next attempt, and reports the first failure. A failure that waiting does not mend is returned.
    pub async fn wait(
        &mut self,
        failure: Failure,
        report: impl FnOnce(&str),
    ) -> Result<(), Failure> {
        let notice = waiting_notice(failure)?;
        if !std::mem::replace(&mut self.is_reported, true) {
            report(&notice);
        }
        tokio::time::sleep(REFRESH_EVERY).await;
        Ok(())
    }
}

/// Lines of a terminal that are drawn again in place.
pub struct Screen {
    terminal: Term,
    drawn: usize,
}

impl Screen {
    pub fn new() -> Result<Self, Failure> {
        let terminal = Term::stdout();
        if !terminal.is_term() {
            return Err(Failure::usage("--watch needs a terminal"));
        }
        Ok(Self { terminal, drawn: 0 })
    }

    /// How many lines can be drawn. The last line of the terminal is left for the cursor.
    pub fn height(&self) -> usize {
        usize::from(self.terminal.size().0).saturating_sub(1)
    }

    /// Replaces the lines drawn last.
    pub fn draw(&mut self, lines: &[String]) -> std::io::Result<()> {
        let width = usize::from(self.terminal.size().1);
        self.terminal.clear_last_lines(self.drawn)?;
        let lines = fitting(lines, self.height());
        for line in &lines {
            let line = console::truncate_str(line, width, "…");
            self.terminal.write_line(&line)?;
        }
        self.drawn = lines.len();
        Ok(())
    }
}

/// The first lines, as many as fit. If some are left out, the last line says how many.
fn fitting(lines: &[String], height: usize) -> Vec<String> {
    if lines.len() <= height {
        return lines.to_vec();
    }
    let (shown, hidden) = lines.split_at(height.saturating_sub(1));
    let mut shown = shown.to_vec();
    shown.push(format!("… {} more", hidden.len()));
    shown
}

const RESET_COLOR: &str = "\u{1b}[0m";

/// A sign before a status word.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    Done,
    Running,
    /// Continues without an action of the user.
    Waiting,
    Paused,
    NeedsAttention,
    Failed,
}

const MARKS: [Mark; 6] = [
    Mark::Done,
    Mark::Running,
    Mark::Waiting,
    Mark::Paused,
    Mark::NeedsAttention,
    Mark::Failed,
];

/// A word with its mark, in colour. In a pipe it is the word alone.
pub fn marked(mark: Mark, word: &str) -> String {
    if HAS_MARKS.get() != Some(&true) {
        return word.to_owned();
    }
    let text = |sign: &str| console::style(format!("{sign} {word}"));
    let text = match mark {
        Mark::Done => text("✓").green(),
        Mark::Running => text("▷").cyan(),
        Mark::Waiting => text("⧖"),
        Mark::Paused => text("‖").yellow(),
        Mark::NeedsAttention => text("!").red().bold(),
        Mark::Failed => text("×").red(),
    };
    text.to_string()
}

/// Splits a text into the coloured mark at its beginning and the rest. A text from elsewhere that only looks like a mark has none.
pub fn split_mark(text: &str) -> (&str, &str) {
    let end = text
        .find(RESET_COLOR)
        .map_or(0, |start| start + RESET_COLOR.len());
    let (head, rest) = text.split_at(end);
    let plain = console::strip_ansi_codes(head);
    let word = plain.split_once(' ').map_or("", |(_, word)| word);
    let is_mark =
        !word.contains(char::is_control) && MARKS.iter().any(|mark| marked(*mark, word) == head);
    if is_mark { (head, rest) } else { ("", text) }
}

/// The status of a run with its mark.
pub fn status(status: Status) -> String {
    let mark = match status {
        Status::Completed => Mark::Done,
        Status::Ready | Status::Running | Status::Undoing => Mark::Running,
        Status::Scheduled | Status::Waiting => Mark::Waiting,
        Status::Paused => Mark::Paused,
        Status::Quarantined => Mark::NeedsAttention,
        // `Status` is non-exhaustive: later ones are ways to end.
        _ => Mark::Failed,
    };
    marked(mark, &words::status(status))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_screen_that_refreshes_waits_for_a_leader_and_says_so() {
        let notice = |exit| waiting_notice(Failure::new(exit, "no leader"));
        let expected = "Out of date, trying again: no leader";
        assert_eq!(notice(Exit::NoCluster).unwrap(), expected);
        assert!(notice(Exit::NotAllowed).is_err());
    }

    #[test]
    fn a_screen_says_how_many_lines_do_not_fit() {
        let lines = ["a", "b", "c"].map(str::to_owned);
        assert_eq!(fitting(&lines, 3), lines);
        assert_eq!(fitting(&lines, 2), ["a", "… 2 more"]);
    }
}
