//! Parses times and durations.

use std::{
    env,
    time::{Duration, SystemTime},
};

use holdfast_proto::forms;
use jiff::{Timestamp, tz::TimeZone};

use crate::time as time_format;

/// A time that has passed more recently is not a typo. A script may have computed it, and `9:30` has no seconds.
const MOMENT: Duration = Duration::from_mins(1);

/// Stands for no time limit. A deadline this far away can still be computed.
const UNLIMITED: Duration = Duration::from_hours(24 * 365);

const PAST_TIMES: &str = "2026-03-01 09:30 or \"2h ago\"";

/// A time as [`forms::time`] reads it, in the time zone of this machine. The examples are for the error.
fn local_time(text: &str, examples: &str) -> Result<SystemTime, String> {
    time_in(text, examples, || {
        match (TimeZone::try_system(), env::var_os("TZ")) {
            (Ok(zone), _) => Ok(zone),
            // A machine without a time zone uses UTC.
            (Err(_), None) => Ok(TimeZone::UTC),
            (Err(_), Some(name)) => Err(format!(
                "the time zone TZ={} is unknown; set TZ to a name like Europe/Berlin, or add the offset to the time, e.g. 2026-03-01T09:30+01:00",
                name.display()
            )),
        }
    })
}

/// Looks for the time zone only if the text needs one.
fn time_in(
    text: &str,
    examples: &str,
    zone: impl FnOnce() -> Result<TimeZone, String>,
) -> Result<SystemTime, String> {
    let mut unknown_zone = None;
    let time = forms::time_in(text, || zone().map_err(|why| unknown_zone = Some(why)).ok());
    let not_a_time = || format!("{text:?} is not a time; use a form like {examples}");
    time.ok_or_else(|| unknown_zone.unwrap_or_else(not_a_time))
}

/// A time at which something begins. One that has passed counts as now, but a time of day needs a date then.
pub fn time(text: &str) -> Result<SystemTime, String> {
    let time = local_time(text, "2026-03-01T09:30:00Z, 2026-03-01 09:30 or 2h")?;
    if passed_for(time).is_some() {
        verify_has_date(text, "has passed today")?;
    }
    if Timestamp::try_from(time).is_err() {
        return Err(format!("{text:?} is after the year 9999"));
    }
    Ok(time)
}

/// A time at which something ends.
pub fn end_time(text: &str) -> Result<SystemTime, String> {
    let time = time(text)?;
    let Some(age) = passed_for(time) else {
        return Ok(time);
    };
    let age = time_format::rounded(time_format::to_ms(age));
    Err(format!("{text:?} was {age} ago; use a later time"))
}

/// How long ago a time was. `None` if it is still to come, or has passed a moment ago.
pub fn passed_for(time: SystemTime) -> Option<Duration> {
    let age = SystemTime::now().duration_since(time).ok()?;
    (age >= MOMENT).then_some(age)
}

/// A time in the past. A plain duration is refused, because it is added to the current time.
pub fn past_time(text: &str) -> Result<SystemTime, String> {
    verify_past(text, local_time(text, PAST_TIMES)?)
}

/// As [`past_time`], on the clock of the time zone with this name.
pub fn past_time_in(text: &str, zone: &str) -> Result<SystemTime, String> {
    let time = time_in(text, PAST_TIMES, || {
        let bundled = || jiff::tz::TimeZoneDatabase::bundled().get(zone);
        TimeZone::get(zone).or_else(|_| bundled()).map_err(|_| {
            format!("this machine does not know the time zone {zone}; add the offset to the time, e.g. 2026-03-01T09:30+01:00")
        })
    });
    verify_past(text, time?)
}

fn verify_past(text: &str, time: SystemTime) -> Result<SystemTime, String> {
    if time > SystemTime::now() {
        if forms::duration(text).is_ok() {
            return Err(format!(
                "{text:?} is in the future; for a time in the past, use \"{text} ago\""
            ));
        }
        verify_has_date(text, "is still to come today")?;
    }
    Ok(time)
}

/// Refuses a time such as `9:30`, because it may be meant for another day.
fn verify_has_date(text: &str, problem: &str) -> Result<(), String> {
    if forms::is_time_of_day(text) {
        return Err(format!(
            "{text:?} {problem}; add the date, e.g. 2026-03-01 09:30"
        ));
    }
    Ok(())
}

/// The beginning of a period that ends now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Since {
    Age(Duration),
    Time(SystemTime),
}

impl Since {
    pub fn time(self) -> SystemTime {
        match self {
            Self::Age(age) => SystemTime::now()
                .checked_sub(age)
                .unwrap_or(SystemTime::UNIX_EPOCH),
            Self::Time(time) => time,
        }
    }
}

/// How far back a list goes: `24h`, or a time such as `2026-03-01`.
pub fn since(text: &str) -> Result<Since, String> {
    local_time(text, "24h, 2026-03-01 or 2026-03-01 09:30")?;
    match forms::duration(text) {
        Ok(age) => Ok(Since::Age(age)),
        Err(_) => past_time(text).map(Since::Time),
    }
}

/// The longest time that something may take; 0 for no limit.
pub fn time_limit(text: &str) -> Result<Duration, String> {
    let limit = forms::duration(text)?;
    Ok(if limit.is_zero() { UNLIMITED } else { limit })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_goes_back_for_a_duration_or_to_a_time() {
        let day = Duration::from_hours(24);
        assert_eq!(since("24h"), Ok(Since::Age(day)));
        assert!(Since::Age(day).time() < SystemTime::now());
        let unix_time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000);
        for typed in ["2023-11-14T22:13:20Z", "1700000000"] {
            assert_eq!(since(typed), Ok(Since::Time(unix_time)), "{typed}");
        }
        assert!(since("24h ago").is_ok());
        assert!(since("yesterday").unwrap_err().contains("2026-03-01"));
    }

    #[test]
    fn a_time_without_a_date_is_refused_if_it_would_have_to_be_on_another_day() {
        assert!(past_time("0:00").is_ok() && since("0:00").is_ok());
        if passed_for(local_time("0:00", "").unwrap()).is_some() {
            assert!(time("0:00").unwrap_err().contains("add the date"));
        }
        // In the last second of a day, this time has passed as well.
        let end_of_day = "23:59:59";
        let is_refused = past_time(end_of_day).is_err();
        assert!(is_refused || local_time(end_of_day, "").unwrap() <= SystemTime::now());
    }

    #[test]
    fn something_may_begin_at_a_time_that_has_passed_but_not_end_then() {
        let now = SystemTime::now();
        assert_eq!(passed_for(now - MOMENT / 2), None);
        assert!(passed_for(now - MOMENT).is_some());
        assert!(time("2020-01-01").is_ok() && end_time("now").is_ok());
        assert!(end_time("2020-01-01").unwrap_err().contains(" d ago"));
        assert!(time("10000000d").unwrap_err().contains("the year 9999"));
    }

    #[test]
    fn a_duration_is_no_time_in_the_past_unless_it_ends_with_ago() {
        assert!(past_time("2h ago").unwrap() < SystemTime::now());
        assert!(past_time("2026-03-01").is_ok());
        assert!(past_time("2h").unwrap_err().contains("use \"2h ago\""));
    }

    #[test]
    fn a_date_can_be_read_on_the_clock_of_another_time_zone() {
        let begins = |zone| past_time_in("2026-03-01", zone).unwrap();
        let later = begins("America/New_York").duration_since(begins("Asia/Tokyo"));
        assert_eq!(later.unwrap(), Duration::from_hours(14));
        let with_offset = "2026-03-01T09:30+01:00";
        assert_eq!(
            past_time_in(with_offset, "Europe/Atlantis"),
            past_time(with_offset)
        );
        let unknown = past_time_in("2026-03-01", "Europe/Atlantis").unwrap_err();
        assert!(unknown.contains("add the offset"), "{unknown}");
    }

    #[test]
    fn a_time_limit_of_0_is_none() {
        assert_eq!(time_limit("30s"), Ok(Duration::from_secs(30)));
        assert_eq!(time_limit("0"), Ok(UNLIMITED));
    }
}
