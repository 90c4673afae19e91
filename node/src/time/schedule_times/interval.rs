//! `Interval`: times at equal distances from a first one.

use holdfast_proto::forms;
use holdfast_scheduler::{
    entry::ScheduledTime,
    time::{Millis, Timestamp},
};
use jiff::{civil::DateTime, tz::TimeZone};

use super::{BadTiming, TEXT_BYTES_MAX, bad, scheduled};

const DAY_SECS: i64 = 86_400;
/// Changes of the offset move a time by less than this many intervals.
const SHIFT_MAX: i64 = 2;

#[derive(Debug)]
pub struct Interval {
    secs: i64,
    /// The first time in seconds since 1970 UTC.
    first: i64,
    /// The first time in seconds since the clock of the zone has shown the beginning of 1970.
    first_on_clock: i64,
    pub(super) zone: TimeZone,
}

impl Interval {
    pub(super) fn since_1970(length: Millis) -> Result<Self, BadTiming> {
        if length.0 == 0 || !length.0.is_multiple_of(1_000) {
            return Err(bad("every", "use whole seconds, and at least one"));
        }
        Ok(Self {
            secs: seconds(length.0),
            first: 0,
            first_on_clock: 0,
            zone: TimeZone::UTC,
        })
    }

    /// `from` is a text of `parse_first_time`.
    pub(super) fn new(length: Millis, from: &str, zone: TimeZone) -> Result<Self, BadTiming> {
        let invalid = |_| not_a_first_time(from);
        let first: DateTime = from.parse().map_err(invalid)?;
        Ok(Self {
            first: zone.to_timestamp(first).map_err(invalid)?.as_second(),
            first_on_clock: TimeZone::UTC
                .to_timestamp(first)
                .map_err(invalid)?
                .as_second(),
            zone,
            ..Self::since_1970(length)?
        })
    }

    pub(super) fn after(&self, moment: Timestamp) -> Result<ScheduledTime, BadTiming> {
        let earliest = (self.number_near(moment) - SHIFT_MAX).max(0);
        let mut times = (earliest..).map_while(|number| self.time(number));
        times.find(|time| time.at > moment).ok_or_else(|| {
            let why = "the next run would start after the year 9999; choose a shorter interval";
            bad("every", why)
        })
    }

    pub(super) fn before(&self, moment: Timestamp) -> Option<ScheduledTime> {
        let numbers = (0..=self.number_near(moment) + SHIFT_MAX).rev();
        let mut times = numbers.filter_map(|number| self.time(number));
        times.find(|time| time.at < moment)
    }

    fn number_near(&self, moment: Timestamp) -> i64 {
        (seconds(moment.0) - self.first) / self.secs
    }

    /// The time after this many intervals. Whole days keep their time of day when clocks change.
    fn time(&self, number: i64) -> Option<ScheduledTime> {
        let after = |first: i64| {
            let second = first.checked_add(number.checked_mul(self.secs)?)?;
            jiff::Timestamp::from_second(second).ok()
        };
        let at = if self.secs % DAY_SECS == 0 {
            let on_clock = TimeZone::UTC.to_datetime(after(self.first_on_clock)?);
            self.zone.to_timestamp(on_clock).ok()?
        } else {
            after(self.first)?
        };
        Some(scheduled(&at.to_zoned_datetime(self.zone.clone())))
    }
}

fn seconds(ms: u64) -> i64 {
    i64::try_from(ms / 1_000).unwrap_or(i64::MAX)
}

/// What the clock of the zone shows at the first time. A time that this clock skips stays as it is typed, because the
/// later days have it.
pub(super) fn parse_first_time(text: &str, zone: &TimeZone) -> Result<DateTime, BadTiming> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(bad("from", "this is too long for a time"));
    }
    // With a time such as `now`, each repeat of a definition would be another definition.
    if forms::is_relative_time(text) || forms::is_time_of_day(text) {
        return Err(not_a_first_time(text));
    }
    let mut is_on_clock = false;
    let time = forms::time_in(text, || {
        is_on_clock = true;
        Some(TimeZone::UTC)
    });
    let time = time.and_then(|time| jiff::Timestamp::try_from(time).ok());
    let time = time.filter(|time| time.as_second() >= 0 && time.subsec_nanosecond() == 0);
    let time = time.ok_or_else(|| not_a_first_time(text))?;
    if is_on_clock {
        return Ok(TimeZone::UTC.to_datetime(time));
    }
    let on_clock = zone.to_datetime(time);
    if zone.to_timestamp(on_clock).ok() != Some(time) {
        let why =
            format!("the clock of the time zone shows {on_clock} twice; choose another first time");
        return Err(bad("from", why));
    }
    Ok(on_clock)
}

fn not_a_first_time(text: &str) -> BadTiming {
    let why = format!(
        "{text:?} is not a first time; use a date since 1970 and whole seconds, as in `2027-01-08 09:00`"
    );
    bad("from", why)
}
