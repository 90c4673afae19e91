//! `holdfast run watch`: follows a run, as a tree on a terminal and with a line for each change elsewhere.

use std::{io::IsTerminal, time::Duration};

use holdfast::Status;

use super::tree::Tree;
use crate::{
    commands::run_id::AnyRun,
    json,
    output::{self, Exit, Failure, Format, one_line},
    terminal::{self, Screen},
};

const POLL_EVERY: Duration = Duration::from_millis(250);
/// The first words of an explanation say what the state is. Later ones, such as a place in a queue, change more often.
const SIGNIFICANT_WORDS: usize = 5;

/// Follows a run until it ends. The exit code says how it ended.
pub(crate) async fn watch(run: &AnyRun, format: Format) -> Result<(), Failure> {
    let status = if format == Format::Table && std::io::stdout().is_terminal() {
        draw(run).await?
    } else {
        print_changes(run, format).await?
    };
    match Exit::from_status(status) {
        Exit::Done => Ok(()),
        exit => Err(Failure::new(exit, "")), // The explanation was printed.
    }
}

/// Returns how the run has ended. Once the run was found, this waits while the cluster does not answer.
async fn print_changes(run: &AnyRun, format: Format) -> Result<Status, Failure> {
    let (mut last, mut is_silent) = (None, false);
    loop {
        match find_state(run).await {
            Ok((status, explanation)) => {
                is_silent = false;
                let state = Some((status, significant_words(&explanation)));
                if state != last {
                    print_state(status, &explanation, format);
                    last = state;
                }
                if status.is_final() {
                    return Ok(status);
                }
            }
            Err(failure) if last.is_none() => return Err(failure),
            Err(failure) => {
                let notice = terminal::waiting_notice(failure)?;
                if !std::mem::replace(&mut is_silent, true) {
                    output::eprint(notice);
                }
            }
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

async fn find_state(run: &AnyRun) -> Result<(Status, String), Failure> {
    Ok((run.status().await?, run.explain().await?))
}

fn print_state(status: Status, explanation: &str, format: Format) {
    match format {
        Format::Table | Format::Id => output::print(one_line(explanation)),
        Format::Json | Format::Jsonl => output::print(
            serde_json::json!({ "status": json::status(status), "sentence": explanation }),
        ),
    }
}

/// The words of an explanation that change only if the state changes. Spans of time, such as `44 s`, are left out.
fn significant_words(explanation: &str) -> Vec<String> {
    let mut significant = Vec::new();
    let mut words = explanation.split_whitespace().peekable();
    while let Some(word) = words.next() {
        let is_span = word.parse::<u64>().is_ok() && words.next_if(|next| is_unit(next)).is_some();
        if !is_span {
            significant.push(word.to_owned());
        }
    }
    significant.truncate(SIGNIFICANT_WORDS);
    significant
}

fn is_unit(word: &str) -> bool {
    let unit = word.trim_end_matches(|c: char| c.is_ascii_punctuation());
    ["ms", "s", "min", "h", "d"].contains(&unit)
}

/// Returns how the run has ended. Once the run was found, this waits while the cluster does not answer.
async fn draw(run: &AnyRun) -> Result<Status, Failure> {
    let (mut screen, mut tree) = (Screen::new()?, Tree::default());
    let mut last = Vec::new();
    loop {
        match find_lines(run, &mut tree, screen.height()).await {
            Ok((status, lines)) => {
                screen.draw(&lines)?;
                if status.is_final() {
                    return Ok(status);
                }
                last = lines;
            }
            Err(failure) if last.is_empty() => return Err(failure),
            Err(failure) => {
                let notice = vec![terminal::waiting_notice(failure)?];
                screen.draw(&[notice, last.clone()].concat())?;
            }
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

async fn find_lines(
    run: &AnyRun,
    tree: &mut Tree,
    lines_max: usize,
) -> Result<(Status, Vec<String>), Failure> {
    let description = run.describe_without_large().await?;
    if description.journal_rows > tree.next_seq() {
        for row in &run.journal_from(tree.next_seq(), false).await? {
            tree.add(row);
        }
    }
    let explanation = one_line(run.explain().await?);
    let lines = tree.draw(&description, &explanation, lines_max);
    let status = Status::of(description.summary.unwrap_or_default().status());
    Ok((status, lines))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_is_the_same_while_only_its_spans_of_time_change() {
        let waiting = |span: &str| significant_words(&format!("waiting for approval for {span}"));
        assert_eq!(waiting("59 s"), waiting("1 min 0 s"));
        let failed = |attempt: u32| {
            significant_words(&format!("step pay: attempt {attempt} failed 2 s ago: 503"))
        };
        assert_ne!(failed(1), failed(2));
    }
}
