//! Formats the values of fields: times, durations, rates and large numbers.
//!
//! 64-bit numbers are texts, because many JSON parsers would round them.

use std::time::Duration;

use jiff::Timestamp;

use crate::forms::format_duration;

/// RFC 3339 in UTC, with milliseconds.
pub fn time(unix_ms: u64) -> String {
    let ms = i64::try_from(unix_ms).unwrap_or(i64::MAX);
    let time = Timestamp::from_millisecond(ms).unwrap_or(Timestamp::MAX);
    time.strftime("%Y-%m-%dT%H:%M:%S.%3fZ").to_string()
}

/// Works like [`time`]. On the wire, 0 stands for no time.
pub fn optional_time(unix_ms: u64) -> Option<String> {
    (unix_ms > 0).then(|| time(unix_ms))
}

/// Formats milliseconds in the largest unit without a fraction, such as `90s`.
pub fn duration(ms: u64) -> String {
    format_duration(Duration::from_millis(ms))
}

/// Works like [`duration`]. On the wire, 0 stands for no duration.
pub fn optional_duration(ms: u64) -> Option<String> {
    (ms > 0).then(|| duration(ms))
}

/// A duration in its two largest units, rounded: `2 h`, `1 h 30 min`.
pub fn in_two_units(ms: u64) -> String {
    let secs = ms.saturating_add(500) / 1000;
    let (unit_secs, unit, part_secs, part) = match secs {
        0..60 => return format!("{secs} s"),
        60..3600 => (60, "min", 1, "s"),
        3600..86_400 => (3600, "h", 60, "min"),
        _ => (86_400, "d", 3600, "h"),
    };
    let parts = (secs + part_secs / 2) / part_secs;
    let parts_of_unit = unit_secs / part_secs;
    match (parts / parts_of_unit, parts % parts_of_unit) {
        (units, 0) => format!("{units} {unit}"),
        (units, rest) => format!("{units} {unit} {rest} {part}"),
    }
}

/// Formats a rate, such as `10/s` or `5/250ms`. `None` if the count is 0.
pub fn rate(count: u32, per_ms: u64) -> Option<String> {
    let per = duration(per_ms);
    let per = match per.strip_prefix('1') {
        Some(unit) if !unit.starts_with(|c: char| c.is_ascii_digit()) => unit,
        _ => &per,
    };
    (count > 0).then(|| format!("{count}/{per}"))
}

/// On the wire, an empty text stands for none.
pub fn optional_text(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

/// On the wire, 0 stands for no ID.
pub fn optional_id(id: u64) -> Option<String> {
    (id > 0).then(|| id.to_string())
}

/// Converts a name of the core, such as `waits-for-limit`, to the style of JSON fields.
pub fn snake_case(name: &str) -> String {
    name.replace('-', "_")
}

/// A count as a JSON number. Larger ones become the largest that fits.
pub fn number(count: u64) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
