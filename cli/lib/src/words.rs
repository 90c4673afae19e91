//! Words for statuses, states and counts, the same as in the console.

use std::time::SystemTime;

use holdfast::{Status, wire};

use crate::{json, output::one_line, time};

/// Writes a status, such as `waiting` or `timed out`.
pub fn status(status: Status) -> String {
    status.to_string()
}

/// Writes a text such as `charge: [DECLINED] the card has expired`. Step and code may be empty.
pub fn short_error(step: &str, code: &str, message: &str) -> String {
    const CHARACTERS_MAX: usize = 80;
    let step = (!step.is_empty()).then(|| format!("{step}: "));
    let code = (!code.is_empty()).then(|| format!("[{code}] "));
    let message = crate::output::one_line(message);
    let mut text: String = step.into_iter().chain(code).chain([message]).collect();
    if let Some((end, _)) = text.char_indices().nth(CHARACTERS_MAX) {
        text.replace_range(end.., "…");
    }
    text
}

pub fn or_dash(text: &str) -> String {
    if text.is_empty() { "-" } else { text }.to_owned()
}

/// A workflow with its version, such as `order@v2`. A child run has no version while it waits for the first worker of its
/// workflow.
pub fn workflow(name: &str, version: u32) -> String {
    match version {
        0 => name.to_owned(),
        version => format!("{name}@v{version}"),
    }
}

/// The state of a step, an undo, a timer or a wait. Nodes send the terms of the protocol, such as `leased`.
/// `name_of_state` in `scheduler/src/explain.rs` has the same words.
pub fn state(state: &str) -> &str {
    match state {
        "scheduled" => "queued",
        "leased" => "running",
        "backoff" => "retry backoff",
        "waits-for-limit" => "waiting for a limit",
        "waits-for-step" => "waiting for its step to end",
        "owed" => "will run on failure",
        "withdrawn" => "will run when the run ends",
        "held" => "stuck",
        "sent" => "waiting for the reply",
        "timer" => "sleeping",
        "wait" | "receive" => "waiting",
        "map" => "in progress",
        other => other,
    }
}

/// The state that a node has sent, or `overdue` for an attempt that runs past its timeout.
pub fn state_of(open: &wire::OpenStep) -> &str {
    let has_passed = (1..time::to_unix_ms(SystemTime::now())).contains(&open.due_unix_ms);
    if open.state == "leased" && has_passed {
        "overdue"
    } else {
        &open.state
    }
}

/// The state of a step or an undo with its attempts: `retry backoff, attempt 3: 503`.
pub fn attempts(state: &str, attempt: u32, last_error: &str) -> String {
    let attempt = if attempt > 1 {
        format!(", attempt {attempt}")
    } else {
        String::new()
    };
    one_line(format!("{}{attempt}: {last_error}", self::state(state)))
}

/// The state of an open operation. A map has the number of its items in place of attempts.
pub fn open(open: &wire::OpenStep) -> String {
    let Some(items) = &open.items else {
        return reply_of(&open.target_run_id)
            .unwrap_or_else(|| attempts(state_of(open), open.attempt, &open.last_error));
    };
    let (done, all, in_flight) = (items.done, items.all, items.in_flight);
    let failed = match items.failed {
        0 => String::new(),
        failed => format!(", {failed} failed"),
    };
    one_line(format!(
        "{done} of {all} items done{failed}, {in_flight} in progress: {}",
        open.last_error
    ))
}

pub fn undo(undo: &wire::OwedUndo) -> String {
    reply_of(&undo.target_run_id)
        .unwrap_or_else(|| attempts(&undo.state, undo.attempt, &undo.last_error))
}

/// The state of a request to another run.
fn reply_of(target: &str) -> Option<String> {
    (!target.is_empty()).then(|| one_line(format!("{} of {target}", state("sent"))))
}

/// What a step or an undo has saved for its next attempts: ` · saved "job-1"`. The value may be left out.
pub fn saved(bytes: u32, value: &[u8]) -> String {
    match (bytes, value) {
        (0, _) => String::new(),
        (_, []) => format!(" · saved {bytes} bytes"),
        (_, value) => one_line(format!(" · saved {}", json::payload_text(value))),
    }
}

/// Reasons and notes are stored in the words of the release that wrote them; this replaces outdated ones.
pub fn reason(stored: &str) -> &str {
    match stored {
        "the run's own time ran out" => "timed out (run timeout)",
        other => other,
    }
}

/// A line each for the serial key, the priority and the tenant, as far as a run has them.
pub fn run_order(serial_key: &str, priority: i32, tenant: &str) -> Vec<String> {
    let key = (!serial_key.is_empty()).then(|| format!("serial key  {serial_key}"));
    let priority = (priority != 0).then(|| format!("priority  {priority}"));
    let tenant = (!tenant.is_empty()).then(|| format!("tenant  {tenant}"));
    key.into_iter().chain(priority).chain(tenant).collect()
}

/// Writes a number with its noun, such as `1 step` or `3 steps`.
pub fn count(number: usize, noun: &str) -> String {
    let plural = match number {
        1 => "",
        _ if noun.ends_with("ch") => "es",
        _ => "s",
    };
    format!("{number} {noun}{plural}")
}

/// Writes a size, such as `5.1 GB`, `820 MB` or `12 kB`.
pub fn size(bytes: u64) -> String {
    let tenths_of_gb = bytes / 100_000_000;
    match bytes {
        0..1_000_000 => format!("{} kB", bytes.div_ceil(1_000)),
        1_000_000..1_000_000_000 => format!("{} MB", bytes / 1_000_000),
        _ => format!("{}.{} GB", tenths_of_gb / 10, tenths_of_gb % 10),
    }
}

/// Writes how far a copy is, such as `copying the state, 45 % of about 5.1 GB`.
pub fn copying(copy: &wire::StateCopy) -> String {
    let (copied, total) = (copy.copied_bytes, copy.total_bytes);
    match copied.saturating_mul(100).checked_div(total) {
        Some(percent) => format!("copying the state, {percent} % of about {}", size(total)),
        None => "copying the state".to_owned(),
    }
}

/// The first `max` names, followed by `…` if there are more.
pub fn first_names(names: &[String], max: usize) -> String {
    let first = names.iter().take(max).map(String::as_str);
    let more = (names.len() > max).then_some("…");
    first.chain(more).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_is_shown_with_the_attempt_and_the_last_error_if_there_are_any() {
        assert_eq!(attempts("leased", 1, ""), "running");
        assert_eq!(
            attempts("backoff", 3, "503"),
            "retry backoff, attempt 3: 503"
        );
    }

    #[test]
    fn the_progress_of_a_map_is_shown_in_items() {
        let items = |failed| wire::OpenStep {
            state: "map".to_owned(),
            items: Some(wire::ItemCounts {
                all: 500,
                done: 71,
                failed,
                in_flight: 20,
                stuck_entry: 0,
            }),
            ..Default::default()
        };
        assert_eq!(open(&items(0)), "71 of 500 items done, 20 in progress");
        let with_failures = "71 of 500 items done, 3 failed, 20 in progress";
        assert_eq!(open(&items(3)), with_failures);
    }

    #[test]
    fn a_saved_value_is_shown_or_at_least_its_size() {
        assert_eq!(saved(0, b""), "");
        assert_eq!(saved(7, b""), " · saved 7 bytes");
        assert_eq!(saved(7, b"\"job-1\""), " · saved \"job-1\"");
    }

    #[test]
    fn a_size_has_the_largest_unit_of_which_it_has_one() {
        let sizes = [1, 999_999, 9_500_000, 5_120_000_000].map(size);
        assert_eq!(sizes, ["1 kB", "1000 kB", "9 MB", "5.1 GB"]);
    }

    #[test]
    fn only_the_first_names_are_listed() {
        let names = ["a", "b", "c"].map(str::to_owned);
        assert_eq!(first_names(&names, 3), "a, b, c");
        assert_eq!(first_names(&names, 2), "a, b, …");
        assert_eq!(
            (count(1, "step"), count(2, "step")),
            ("1 step".into(), "2 steps".into())
        );
    }
}
