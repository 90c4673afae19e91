//! Reads how many runs have ended in each minute.

use crate::{
    ids::Name,
    rows::{Fault, Key, KeyRange, PrefixDepth, ReadRows, Row},
    time::{Millis, Timestamp},
    values::ended_runs::{EndedRuns, minute_of_day},
};

/// The counts of each workflow in this number of minutes. `first` is the beginning of a minute.
pub fn ended_runs<R: ReadRows + ?Sized>(
    rows: &R,
    first: Timestamp,
    minutes: u64,
) -> Result<Vec<(Name, EndedRuns)>, Fault> {
    let mut found = Vec::new();
    for number in 0..minutes {
        let minute = first.after(Millis::from_secs(60 * number));
        let start = Key::EndedRuns(minute_of_day(minute), Name::from_stored(""));
        let of_minute = KeyRange::starting_at(start, PrefixDepth::One);
        rows.scan(&of_minute, &mut |key, row| {
            // The row may be from another day.
            if let (Key::EndedRuns(_, workflow), Row::EndedRuns(runs)) = (key, row)
                && runs.minute == minute
            {
                found.push((workflow, runs));
            }
            true
        })?;
    }
    Ok(found)
}
