//! `ScheduledTime`: the time of a schedule for which a run was started.
//!
//! The id of a run is the only record of this time. So it is the same after a restart, in an export and in a test.

use std::{
    fmt,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use crate::cx::Cx;

/// The forms of a time in the id of a run. `0` stands for a digit, and `+` for a sign.
const FORMS: [&str; 2] = ["0000-00-00T00:00:00+00:00", "0000-00-00T00:00:00.000+00:00"];

/// The time for which a schedule has started a run. See [`Cx::scheduled_for`].
///
/// It is displayed on the clock of the schedule, as in `2026-12-21T09:00:00+01:00`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduledTime {
    text: String,
    time: SystemTime,
}

impl Cx {
    /// The time for which a schedule has started this run, also if the run is late or part of a backfill. It is `None` for
    /// other runs, including the children of this one.
    ///
    /// The time is part of the id of the run. So a test starts a run with an id such as `daily/2026-12-21T09:00:00+01:00`.
    ///
    /// ```
    /// # use holdfast::{Cx, Fail, Step};
    /// # const SUM_UP: Step<String, u64> = Step::new("sum-up");
    /// async fn report(cx: Cx, (): ()) -> Result<u64, Fail> {
    ///     let time = cx.scheduled_for().ok_or_else(|| Fail::new("NO_DAY", "only a schedule starts reports"))?;
    ///     Ok(cx.step(SUM_UP, time.date().to_owned()).await?)
    /// }
    /// ```
    pub fn scheduled_for(&self) -> Option<ScheduledTime> {
        ScheduledTime::in_run_id(self.run_id())
    }
}

impl ScheduledTime {
    /// The point in time.
    pub fn time(&self) -> SystemTime {
        self.time
    }

    /// The day on the clock of the schedule, such as `2026-12-21`.
    pub fn date(&self) -> &str {
        &self.text[..10]
    }

    /// The month on the clock of the schedule, such as `2026-12`.
    pub fn month(&self) -> &str {
        &self.text[..7]
    }

    fn in_run_id(id: &str) -> Option<Self> {
        let (_, text) = id.rsplit_once('/')?;
        if !FORMS.iter().any(|form| has_form(text, form)) {
            return None;
        }
        let (local, offset) = text.split_at(text.len() - "+01:00".len());
        let parts = local
            .split(['-', 'T', ':', '.'])
            .chain(offset[1..].split(':'));
        let numbers: Vec<i64> = parts.map(str::parse).collect::<Result<_, _>>().ok()?;
        let [
            year,
            month @ 1..=12,
            day @ 1..=31,
            hour @ 0..24,
            minute @ 0..60,
            second @ 0..60,
            ref ms @ ..,
            offset_hours,
            offset_minutes,
        ] = numbers[..]
        else {
            return None;
        };
        let sign = if offset.starts_with('-') { -1 } else { 1 };
        let minutes = hour * 60 + minute - sign * (offset_hours * 60 + offset_minutes);
        let seconds = days_since_1970(year, month, day) * 86_400 + minutes * 60 + second;
        let unix_ms = u64::try_from(seconds * 1_000 + ms.first().unwrap_or(&0)).ok()?;
        Some(Self {
            text: text.to_owned(),
            time: UNIX_EPOCH + Duration::from_millis(unix_ms),
        })
    }
}

impl fmt::Display for ScheduledTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

fn has_form(text: &str, form: &str) -> bool {
    let fits = |(byte, expected): (u8, u8)| match expected {
        b'0' => byte.is_ascii_digit(),
        b'+' => matches!(byte, b'+' | b'-'),
        _ => byte == expected,
    };
    text.len() == form.len() && text.bytes().zip(form.bytes()).all(fits)
}

/// This saves programs a library for dates.
fn days_since_1970(year: i64, month: i64, day: i64) -> i64 {
    // Years begin in March here, so that a leap day is the last day of its year.
    let (year, month) = if month < 3 {
        (year - 1, month + 9)
    } else {
        (year, month - 3)
    };
    let leap_days = year / 4 - year / 100 + year / 400;
    let since_year_0 = 365 * year + leap_days + (153 * month + 2) / 5 + day - 1;
    since_year_0 - 719_468
}

#[cfg(all(test, feature = "testing"))]
mod tests {
    use holdfast_scheduler::{entry, time::Timestamp};

    use super::*;

    #[test]
    fn each_time_that_a_node_writes_into_an_id_is_read_as_the_same() {
        for step in 1..20_000 {
            let unix_ms = step * 250_013_500; // up to 2128, with and without milliseconds
            for offset_min in [0, 60, -570, 840] {
                let at = Timestamp(unix_ms);
                let written = entry::ScheduledTime { at, offset_min };
                let read = ScheduledTime::in_run_id(written.run_id("shop/daily").as_str()).unwrap();
                assert_eq!(read.time(), UNIX_EPOCH + Duration::from_millis(unix_ms));
                assert_eq!(read.to_string(), written.to_string());
            }
        }
    }

    #[test]
    fn the_date_is_that_of_the_schedule_and_other_runs_have_none() {
        let new_year = ScheduledTime::in_run_id("monthly/2027-01-01T00:00:00+01:00").unwrap();
        assert_eq!(
            (new_year.date(), new_year.month()),
            ("2027-01-01", "2027-01")
        );
        for other in [
            "order-7",
            "daily/2026-12-21",
            "daily/2026-13-21T09:00:00+01:00",
            "daily/2026-12-21T09:00:00+01:00~ship",
        ] {
            assert_eq!(ScheduledTime::in_run_id(other), None, "{other}");
        }
    }
}
