//! Parses times as people type them: dates, times of day, Unix times, and durations from now.

use std::{
    borrow::Cow,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use jiff::{
    Timestamp,
    civil::{DateTime, Time},
    tz::TimeZone,
};

use super::{decimal_times, duration, is_number};

/// Parses `2026-03-01T09:30:00Z` with any offset, `2026-03-01 09:30`, `2026-03-01` or `9:30` (today) in
/// `zone`, a Unix time such as `1772357400`, a duration from now such as `2h`, or `now` and `2h ago`. Any other
/// number, such as `9.30` or `2130`, is refused.
pub fn time(text: &str, zone: &TimeZone) -> Result<SystemTime, String> {
    let time = time_in(text, || Some(zone.clone()));
    time.ok_or_else(|| {
        format!(
            "{text:?} is not a time; use a form like 2026-03-01T09:30:00Z, 2026-03-01 09:30 or 2h"
        )
    })
}

/// Works like [`time`], and calls `zone` only for a time that depends on it.
pub fn time_in(text: &str, zone: impl FnOnce() -> Option<TimeZone>) -> Option<SystemTime> {
    let trimmed = text.trim();
    if let Some(since_epoch) = unix_time(trimmed) {
        return UNIX_EPOCH.checked_add(since_epoch);
    }
    let padded = with_two_digits_for_hours(trimmed);
    if let Ok(time) = padded.parse::<Timestamp>() {
        return SystemTime::try_from(time).ok();
    }
    // A `DateTime` ignores the name of a zone, as in 2026-03-01T09:30[Europe/Berlin].
    if !trimmed.contains('[')
        && let Ok(local_time) = padded.parse::<DateTime>()
    {
        let time = zone()?.to_timestamp(local_time).ok()?;
        return SystemTime::try_from(time).ok();
    }
    let now = SystemTime::now();
    match time_of_day(trimmed) {
        Some(time) => today_at(time, &zone()?, now),
        None => relative_time(trimmed, now),
    }
}

/// Whether a text is a time without a date, such as `9:30`, which may be meant for another day than today.
pub fn is_time_of_day(text: &str) -> bool {
    time_of_day(text.trim()).is_some()
}

/// Whether a text is a time that depends on the current one, such as `2h`, `2h ago` or `now`.
pub fn is_relative_time(text: &str) -> bool {
    relative_time(text.trim(), SystemTime::now()).is_some()
}

fn time_of_day(text: &str) -> Option<Time> {
    // A `Time` ignores a date, an offset and the name of a zone.
    let has_only_time = text.chars().all(|c| c.is_ascii_digit() || c == ':');
    if !has_only_time || !text.contains(':') {
        return None;
    }
    with_two_digits_for_hours(text).parse().ok()
}

fn today_at(time: Time, zone: &TimeZone, now: SystemTime) -> Option<SystemTime> {
    let today = zone.to_datetime(Timestamp::try_from(now).ok()?).date();
    let time = zone.to_timestamp(today.to_datetime(time)).ok()?;
    SystemTime::try_from(time).ok()
}

/// Writes `9:30` as `09:30`, also after a date, because `jiff` reads no other hours.
fn with_two_digits_for_hours(text: &str) -> Cow<'_, str> {
    let (before_minutes, _) = text.split_once(':').unwrap_or_default();
    let date = before_minutes.trim_end_matches(|c: char| c.is_ascii_digit());
    if before_minutes.len() == date.len() + 1 {
        let time = &text[date.len()..];
        format!("{date}0{time}").into()
    } else {
        text.into()
    }
}

/// Parses `now`, `2h ago`, `2h` or `in 2h`.
fn relative_time(text: &str, now: SystemTime) -> Option<SystemTime> {
    // The duration is taken from the text itself, because `M` is no `m`.
    let words = text.to_ascii_lowercase();
    if words == "now" {
        return Some(now);
    }
    if let Some(age) = words.strip_suffix("ago") {
        return now.checked_sub(duration(&text[..age.len()]).ok()?);
    }
    if is_number(text) {
        return None; // also 0, which may stand for midnight or for no time
    }
    let from_now = if words.starts_with("in ") {
        &text[3..]
    } else {
        text
    };
    now.checked_add(duration(from_now).ok()?)
}

/// Parses the time since 1970, as programs print it: in seconds, milliseconds, microseconds or
/// nanoseconds, perhaps with a fraction.
fn unix_time(text: &str) -> Option<Duration> {
    let (whole, _) = text.split_once('.').unwrap_or((text, ""));
    let unit_ns = match whole.len() {
        10 => 1_000_000_000,
        13 => 1_000_000,
        16 => 1_000,
        19 => 1,
        _ => return None,
    };
    if !whole.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    decimal_times(text, unit_ns).map(Duration::from_nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_time_zone_is_never_ignored() {
        let zone = TimeZone::fixed(jiff::tz::offset(-5));
        let with_offset = time("2026-03-01T10:30+01:00[Europe/Berlin]", &zone);
        assert_eq!(with_offset, time("2026-03-01T09:30Z", &zone));
        assert!(time("2026-03-01T10:30[Europe/Berlin]", &zone).is_err());
    }

    #[test]
    fn only_a_time_without_an_offset_depends_on_the_time_zone() {
        for text in ["2026-03-01T09:30Z", "1772357400", "2h"] {
            assert!(time_in(text, || None).is_some(), "{text}");
        }
        for text in ["2026-03-01 09:30", "9:30"] {
            assert_eq!(time_in(text, || None), None, "{text}");
        }
    }

    #[test]
    fn only_a_duration_and_now_depend_on_the_current_time() {
        assert!(
            ["2h", "in 2H", "2h ago", "now"]
                .into_iter()
                .all(is_relative_time)
        );
        let exact = ["2026-03-01T09:30:00Z", "2026-03-01", "9:30", "1772357400"];
        assert!(!exact.into_iter().any(is_relative_time));
    }

    #[test]
    fn a_number_is_a_time_only_if_it_has_the_digits_of_a_unix_time() {
        let expected = time("2026-03-01T09:30:00Z", &TimeZone::UTC);
        for text in [
            "1772357400",
            "1772357400.0",
            "1772357400000",
            "1772357400000.0",
            "1772357400000000",
            "1772357400000000000",
        ] {
            assert_eq!(time(text, &TimeZone::UTC), expected, "{text}");
        }
        let quarter_later = expected.map(|time| time + Duration::from_millis(250));
        assert_eq!(time("1772357400.25", &TimeZone::UTC), quarter_later);
        for text in [
            "0",
            "30",
            "9.30",
            "2130",
            "24122026",
            "20261224093000",
            "in 5",
            "5 ago",
        ] {
            let refused = time(text, &TimeZone::UTC).unwrap_err();
            assert!(refused.contains("is not a time"), "{refused}");
        }
    }

    #[test]
    fn a_time_is_a_date_or_a_duration_from_now() {
        let expected = SystemTime::UNIX_EPOCH + Duration::from_secs(1_772_357_400);
        let plus_one = TimeZone::fixed(jiff::tz::offset(1));
        for text in [
            "2026-03-01T09:30:00Z",
            "2026-03-01T10:30:00+01:00",
            "2026-03-01T10:30",
            "2026-03-01 10:30",
        ] {
            assert_eq!(time(text, &plus_one), Ok(expected), "{text}");
        }
        assert!(time("2026-03-01", &plus_one).unwrap() < expected);
        assert!(time("2h", &plus_one).unwrap() > SystemTime::now());
        assert!(time("tomorrow", &plus_one).is_err());
    }

    #[test]
    fn a_time_without_a_date_is_today_on_the_clock_of_the_zone() {
        let late_on_the_first = UNIX_EPOCH + Duration::from_secs(1_772_407_800); // 2026-03-01T23:30:00Z
        let plus_one = TimeZone::fixed(jiff::tz::offset(1));
        for (text, expected) in [
            ("9:30", "2026-03-02 09:30"),
            ("18:05:30", "2026-03-02 18:05:30"),
        ] {
            let today = today_at(time_of_day(text).unwrap(), &plus_one, late_on_the_first);
            assert_eq!(today, time(expected, &plus_one).ok(), "{text}");
        }
        for text in ["24:00", "9:5", ":30", "9", "1:2:3:4", "+9:30", "9:30pm"] {
            assert!(!is_time_of_day(text), "{text}");
        }
        let padded = time("2026-03-01 09:30", &plus_one);
        assert_eq!(time("2026-03-01 9:30", &plus_one), padded);
        assert!(time("9:30", &plus_one).is_ok());
    }

    #[test]
    fn a_time_may_be_said_from_now_in_both_directions() {
        let now = UNIX_EPOCH + Duration::from_secs(1_772_357_400);
        let two_hours = Duration::from_secs(7_200);
        for (text, expected) in [
            ("now", now),
            ("2h", now + two_hours),
            ("in 2 hours", now + two_hours),
            ("2h ago", now - two_hours),
            ("120 minutes ago", now - two_hours),
        ] {
            assert_eq!(relative_time(text, now), Some(expected), "{text}");
        }
        for text in [
            "ago",
            "yesterday",
            "2h later",
            "in",
            "3M",
            "in 3M",
            "3M ago",
        ] {
            assert_eq!(relative_time(text, now), None, "{text}");
        }
        assert!(time("2H Ago", &TimeZone::UTC).unwrap() < SystemTime::now());
    }
}
