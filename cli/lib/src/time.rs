//! Formats points in time and durations, for tables and for JSON.

use std::{
    sync::OnceLock,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

pub use holdfast_proto::resources::format::{duration as exact, in_two_units};
use jiff::{Timestamp, tz::TimeZone};

// The help texts of these values are part of the released interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum TimeFormat {
    /// As `5 min ago`
    Relative,
    /// RFC 3339 in UTC
    Iso,
    /// In this machine's time zone
    Local,
}

/// How far the clock of a node may be ahead before its times are shown as dates.
const CLOCK_DIFFERENCE_MAX_MS: u64 = 60_000;

static FORMAT: OnceLock<TimeFormat> = OnceLock::new();

/// Sets the format of times in tables. Only the first call counts.
pub fn set_format(format: TimeFormat) {
    FORMAT.get_or_init(|| format);
}

/// A point in time for tables and messages, in the format of `--time`.
pub fn display(unix_ms: u64) -> String {
    let format = FORMAT.get().copied().unwrap_or(TimeFormat::Relative);
    format_time(format, unix_ms, to_unix_ms(SystemTime::now()))
}

/// A planned point in time as a date: in UTC for `--time iso`, and otherwise in this machine's time zone.
pub fn date(unix_ms: u64) -> String {
    let format = match FORMAT.get() {
        Some(TimeFormat::Iso) => TimeFormat::Iso,
        _ => TimeFormat::Local,
    };
    format_time(format, unix_ms, unix_ms)
}

/// Works like [`display`]. On the wire 0 means that there is no such time; it is shown as a dash.
pub fn display_or_dash(unix_ms: u64) -> String {
    match unix_ms {
        0 => "-".to_owned(),
        at => display(at),
    }
}

/// Works like [`display_or_dash`], for a time that the cluster updates only once an hour.
pub fn display_hourly(unix_ms: u64) -> String {
    let is_age = matches!(FORMAT.get(), None | Some(TimeFormat::Relative));
    let age_ms = to_unix_ms(SystemTime::now()).saturating_sub(unix_ms);
    if is_age && age_ms < 3_600_000 {
        return "in the last hour".to_owned();
    }
    display_or_dash(unix_ms)
}

/// A point in time as in the HTTP API; `None` for 0, which means on the wire that there is no such time.
pub fn rfc3339(unix_ms: u64) -> Option<String> {
    timestamp(unix_ms).filter(|_| unix_ms > 0).map(iso)
}

pub fn to_unix_ms(time: SystemTime) -> u64 {
    to_ms(time.duration_since(UNIX_EPOCH).unwrap_or_default())
}

pub fn to_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A duration in whole units for people: `44 s`, `5 min`.
pub fn rounded(ms: u64) -> String {
    match ms / 1000 {
        secs @ 0..60 => format!("{secs} s"),
        secs @ 60..3600 => format!("{} min", secs / 60),
        secs @ 3600..86_400 => format!("{} h", secs / 3600),
        secs => format!("{} d", secs / 86_400),
    }
}

fn timestamp(unix_ms: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(i64::try_from(unix_ms).ok()?).ok()
}

fn iso(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%S.%3fZ").to_string()
}

fn format_time(format: TimeFormat, unix_ms: u64, now_ms: u64) -> String {
    match (format, timestamp(unix_ms)) {
        (TimeFormat::Iso, Some(time)) => iso(time),
        (TimeFormat::Local, Some(time)) => {
            let time = time.to_zoned_datetime(TimeZone::system());
            time.strftime("%Y-%m-%d %H:%M:%S %Z").to_string()
        }
        // It comes from a clock that is ahead, and "0 s ago" would hide that.
        (TimeFormat::Relative, Some(time)) if unix_ms > now_ms + CLOCK_DIFFERENCE_MAX_MS => {
            time.strftime("at %Y-%m-%d %H:%M UTC").to_string()
        }
        // A time outside of the calendar is shown as an age in any format.
        (TimeFormat::Relative, _) | (_, None) => {
            format!("{} ago", rounded(now_ms.saturating_sub(unix_ms)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_its_two_largest_units_even_if_a_moment_of_it_has_passed() {
        for (secs, expected) in [
            (30, "30 s"),
            (300, "5 min"),
            (5400, "1 h 30 min"),
            (7200, "2 h"),
            (129_600, "1 d 12 h"),
            (604_800, "7 d"),
        ] {
            assert_eq!(in_two_units(secs * 1000 - 50), expected);
        }
    }

    #[test]
    fn a_time_that_is_updated_once_an_hour_is_not_more_precise() {
        let now = to_unix_ms(SystemTime::now());
        assert_eq!(display_hourly(now - 720_000), "in the last hour");
        assert_eq!(display_hourly(now - 7_205_000), "2 h ago");
        assert_eq!(display_hourly(0), "-");
    }

    #[test]
    fn a_time_is_an_age_or_a_date() {
        let (then, now) = (1_700_000_000_123, 1_700_000_300_000);
        let format = |format| format_time(format, then, now);
        assert_eq!(format(TimeFormat::Relative), "4 min ago");
        assert_eq!(format(TimeFormat::Iso), "2023-11-14T22:13:20.123Z");
        assert!(format(TimeFormat::Local).starts_with("2023-11-1"));
        assert_eq!(
            format_time(TimeFormat::Relative, then + 5_000, then),
            "0 s ago",
            "the clocks of two machines differ a little"
        );
        assert_eq!(
            format_time(TimeFormat::Relative, now, then),
            "at 2023-11-14 22:18 UTC"
        );
    }
}
