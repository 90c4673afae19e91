//! Lists the signals of a run that its function has not read, and those that it cannot read.

use crate::{
    ids::Name,
    rows::{Fault, ReadRows},
    values::run::{OpenKind, Run},
    views,
};

/// A line for each signal that was ignored, if the function waits for another one of this name.
pub(super) fn ignored(run: &Run) -> Vec<String> {
    let is_awaited = |name: &str| {
        run.open.values().any(
            |open| matches!(&open.kind, OpenKind::Wait { signal, .. } if signal.as_str() == name),
        )
    };
    let warnings = run.warnings.iter();
    warnings
        .filter(|warning| warning.signal().is_some_and(is_awaited))
        .map(|warning| format!("{} was left out: {}", warning.left_out, warning.reason))
        .collect()
}

/// The number and the names of the signals that no wait has taken. If a name is misspelt, none ever will.
pub(super) fn unread<R: ReadRows + ?Sized>(rows: &R, run: &Run) -> Result<Option<String>, Fault> {
    let names = views::unread_signals(rows, run)?;
    let names: Vec<&str> = names.iter().map(Name::as_str).collect();
    let names = names.join(", ");
    Ok(match run.signals.buffered {
        0 => None,
        1 => Some(format!("1 unread signal: {names}")),
        unread => Some(format!("{unread} unread signals: {names}")),
    })
}
