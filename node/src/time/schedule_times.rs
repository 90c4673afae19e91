//! Computes the times of schedules: cron expressions on the clock of a time zone, and intervals.
//!
//! Only the API and the leader do that. Log entries carry the results, because the time zones of another node may have
//! other rules.

mod interval;
mod overdue;
mod passed;

use croner::{
    Cron, CronError,
    parser::{CronParser, FixedTimeRule, Seconds, Year},
};
use jiff::{
    ZonedDateTime,
    tz::{TimeZone, TimeZoneDatabase},
};

use holdfast_scheduler::{
    bounds,
    entry::{ScheduledTime, Timing},
    ids::RunId,
    time::Timestamp,
    values::schedule::PastTime,
};

use self::interval::Interval;
pub use self::{
    overdue::Overdue,
    passed::{due_times, times_of_update},
};

const TEXT_BYTES_MAX: usize = 200;
const FIELDS: &str =
    "write minute, hour, day of the month, month and day of the week, as in `0 9 * * MON-FRI`";
/// The values of each field.
const VALUES: [&str; 5] = [
    "minutes go from 0 to 59",
    "hours go from 0 to 23",
    "days of the month go from 1 to 31",
    "months go from 1 to 12",
    "days of the week go from 0 (SUN) to 6 (SAT)",
];

/// A request with a wrong value, and the field that has it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub struct BadTiming {
    pub field: &'static str,
    pub problem: String,
}

fn bad(field: &'static str, problem: impl Into<String>) -> BadTiming {
    let problem = problem.into();
    BadTiming { field, problem }
}

#[derive(Debug)]
pub enum ScheduleTimes {
    Cron(Box<Cron>, TimeZone),
    Every(Interval),
}

impl ScheduleTimes {
    pub fn new(timing: &Timing) -> Result<Self, BadTiming> {
        Ok(match timing {
            Timing::Cron { text, zone } => {
                Self::Cron(Box::new(parse_cron(text)?), find_zone(zone)?)
            }
            Timing::Every(interval) => Self::Every(Interval::since_1970(*interval)?),
            Timing::EveryFrom {
                interval,
                from,
                zone,
            } => Self::Every(Interval::new(*interval, from, find_zone(zone)?)?),
        })
    }

    /// The first time after this moment.
    ///
    /// The rules of cron decide about hours that a clock change skips or repeats: a job at fixed times runs once, at
    /// the end of the gap or in the first of the two hours. A job with `*` or a step skips the gap, and runs in both
    /// hours.
    pub fn after(&self, moment: Timestamp) -> Result<ScheduledTime, BadTiming> {
        match self {
            Self::Cron(cron, zone) => {
                let start = zoned(moment, zone)?;
                let next = cron.find_next_occurrence(&start, false);
                next.map(|next| scheduled(&next))
                    .map_err(|cause| match cause {
                        CronError::TimeSearchLimitExceeded => bad(
                            "cron",
                            "no date ever matches this; check its day and its month",
                        ),
                        cause => bad("cron", describe(&cause)),
                    })
            }
            Self::Every(interval) => interval.after(moment),
        }
    }

    /// The last time before this moment.
    fn before(&self, moment: Timestamp) -> Option<ScheduledTime> {
        match self {
            Self::Cron(cron, zone) => {
                let end = zoned(moment, zone).ok()?;
                let last = cron.find_previous_occurrence(&end, false);
                last.ok().map(|last| scheduled(&last))
            }
            Self::Every(interval) => interval.before(moment),
        }
    }

    /// The next times after this moment, at most `count`.
    pub fn next(&self, moment: Timestamp, count: usize) -> Vec<ScheduledTime> {
        self.all_after(moment).take(count).collect()
    }

    fn all_after(&self, moment: Timestamp) -> impl Iterator<Item = ScheduledTime> {
        let first = self.after(moment).ok();
        std::iter::successors(first, move |time| self.after(time.at).ok())
    }

    /// All times from the first to the last of these moments.
    pub fn between(&self, from: Timestamp, to: Timestamp) -> Result<Vec<ScheduledTime>, BadTiming> {
        if to < from {
            return Err(bad("to", "this is before `from`; exchange the two times"));
        }
        let max = bounds::REQUESTED_TIMES_MAX;
        // Of some schedules, such as one for leap days, a thousand times would reach far into the future.
        let times = self.all_after(Timestamp(from.0.saturating_sub(1)));
        let times = times.take_while(|time| time.at <= to).take(max + 1);
        let times: Vec<ScheduledTime> = times.collect();
        if times.is_empty() {
            let why = "the schedule has no time in this range; choose a longer one";
            return Err(bad("to", why));
        }
        if times.len() > max {
            let why = format!("the schedule has more than {max} times in this range; split it");
            return Err(bad("to", why));
        }
        Ok(times)
    }

    /// This moment on the clock of the schedule.
    pub fn at(&self, moment: Timestamp) -> Result<ScheduledTime, BadTiming> {
        let (Self::Cron(_, zone) | Self::Every(Interval { zone, .. })) = self;
        let offset_min = scheduled(&zoned(moment, zone)?).offset_min;
        let at = moment;
        Ok(ScheduledTime { at, offset_min })
    }
}

/// Writes the time zone and the first time in one way, so that a repeat of a definition may write them in another.
pub fn normalize(timing: &mut Timing) -> Result<(), BadTiming> {
    let (Timing::Cron { zone: name, .. } | Timing::EveryFrom { zone: name, .. }) = timing else {
        return Ok(());
    };
    let zone = find_zone(name)?;
    if let Some(proper) = zone.iana_name() {
        proper.clone_into(name);
    }
    if let Timing::EveryFrom { from, .. } = timing {
        *from = interval::parse_first_time(from, &zone)?.to_string();
    }
    Ok(())
}

/// Refuses an expression such as `0 9 */2 * MON`. The cron of Unix needs both days to match if one of them begins with
/// `*`, and other programs need only one. Schedules that have such an expression already keep the second meaning.
pub fn verify_unambiguous(text: &str) -> Result<(), BadTiming> {
    let fields: Vec<&str> = text.split_whitespace().collect();
    let [minute, hour, day, month, weekday] = fields[..] else {
        return Ok(());
    };
    let is_any = |field: &str| matches!(field.split(',').next(), Some("*" | "?"));
    let has_step = day.starts_with("*/") || weekday.starts_with("*/");
    if !has_step || is_any(day) || is_any(weekday) || weekday.starts_with('+') {
        return Ok(());
    }
    let (days, weekdays) = (day.replace("*/", "1-31/"), weekday.replace("*/", "0-6/"));
    let why = format!(
        "`{text}` has two meanings; write `{minute} {hour} {day} {month} +{weekday}` for days that match both day fields, as in a crontab, or `{minute} {hour} {days} {month} {weekdays}` for days that match one of them"
    );
    Err(bad("cron", why))
}

fn parse_cron(text: &str) -> Result<Cron, BadTiming> {
    if text.len() > TEXT_BYTES_MAX {
        let why =
            format!("a cron expression has at most {TEXT_BYTES_MAX} bytes; create two schedules");
        return Err(bad("cron", why));
    }
    if let Some(interval) = text.strip_prefix("@every") {
        let interval = match interval.trim() {
            "" => "15m",
            interval => interval,
        };
        let why =
            format!("an interval is not a cron expression; set `every` to `{interval}` instead");
        return Err(bad("cron", why));
    }
    let zone = text.strip_prefix("CRON_").unwrap_or(text);
    let zone = zone.strip_prefix("TZ=");
    if let Some(zone) = zone.and_then(|rest| rest.split_whitespace().next()) {
        let why = format!("a cron expression has no time zone; set `zone` to `{zone}` instead");
        return Err(bad("cron", why));
    }
    let fields = text.split_whitespace().count();
    if fields != 5 && !text.trim_start().starts_with('@') {
        let plural = if fields == 1 { "" } else { "s" };
        let why = format!("`{text}` has {fields} field{plural} instead of 5; {FIELDS}");
        return Err(bad("cron", why));
    }
    if let Some(step) = too_long_step(text) {
        let why = format!(
            "the step `{step}` is longer than its field; for an interval, set `every` instead"
        );
        return Err(bad("cron", why));
    }
    parser().parse(text).map_err(|cause| {
        let why = out_of_range(text).unwrap_or_else(|| format!("{}; {FIELDS}", describe(&cause)));
        bad("cron", format!("`{text}` is not valid: {why}"))
    })
}

fn parser() -> CronParser {
    CronParser::builder()
        .seconds(Seconds::Disallowed)
        .year(Year::Disallowed)
        .fixed_time_rule(FixedTimeRule::NoWildcard)
        .build()
}

/// Explains a number that its field does not have, or a range that ends before it begins.
fn out_of_range(text: &str) -> Option<String> {
    let fields = text.split_whitespace().zip(VALUES).enumerate();
    let mut ranges = fields.flat_map(|(field, (parts, values))| {
        let ranges = parts.split(',').filter_map(|part| part.split('/').next());
        ranges.map(move |range| (field, range, values))
    });
    let (field, range, values) = ranges.find(|(field, range, _)| !is_valid(*field, range))?;
    let (first, last) = range.split_once('-').unwrap_or((range, range));
    if let Some(end) = [first, last].into_iter().find(|end| !is_valid(field, end)) {
        return end.parse::<u32>().is_ok().then(|| values.to_owned());
    }
    let is_reversed = is_valid(field, &format!("{last}-{first}"));
    is_reversed.then(|| {
        format!("the range `{range}` ends before it begins; write two, as in `FRI-SAT,SUN-MON`")
    })
}

/// Whether the field at this position may have this value.
fn is_valid(field: usize, value: &str) -> bool {
    let mut fields = ["*"; 5];
    fields[field] = value;
    parser().parse(&fields.join(" ")).is_ok()
}

/// The last of the times that a schedule has missed together with this one. `None` if it has missed no other.
pub fn last_missed(timing: &Timing, past: &PastTime) -> Option<ScheduledTime> {
    let end = past.missed_before?;
    let last = ScheduleTimes::new(timing).ok()?.before(end)?;
    (last.at > past.time.at).then_some(last)
}

/// Whether two cron expressions are the same, such as `0 9 * * MON-FRI` and `00 09 * * 1-5`.
pub fn is_same_cron(one: &str, other: &str) -> bool {
    parse_cron(one).is_ok_and(|one| parse_cron(other).is_ok_and(|other| one == other))
}

/// Finds a step such as `*/90`, with which cron would only use the first value of the field.
fn too_long_step(text: &str) -> Option<&str> {
    let fields = text.split_whitespace().zip([60, 24, 31, 12, 7]);
    let mut parts =
        fields.flat_map(|(field, longest)| field.split(',').map(move |part| (part, longest)));
    let found = parts.find(|(part, longest)| {
        let step = part
            .split_once('/')
            .and_then(|(_, step)| step.parse::<u32>().ok());
        step.is_some_and(|step| step > *longest)
    });
    found.map(|(part, _)| part)
}

fn describe(cause: &CronError) -> String {
    let text = cause.to_string();
    let why = text.strip_prefix("Component error: ").unwrap_or(&text);
    why.trim_end_matches('.').to_owned()
}

/// The time zone with this name. The rules of the machine come first, because they may be newer than those of this program.
pub fn find_zone(name: &str) -> Result<TimeZone, BadTiming> {
    find_zone_in(jiff::tz::db(), name)
}

fn find_zone_in(machine: &TimeZoneDatabase, name: &str) -> Result<TimeZone, BadTiming> {
    // The search for a similar name takes longer for a longer one.
    if name.len() > TEXT_BYTES_MAX {
        let why =
            "this is too long for a time zone; use the name of a place, such as `Europe/Berlin`";
        return Err(bad("zone", why));
    }
    // Some systems have old names such as `US/Eastern` only in a further package.
    let bundled = TimeZoneDatabase::bundled();
    let zone = machine.get(name).or_else(|_| bundled.get(name));
    zone.map_err(|_| {
        let wanted = name.to_lowercase();
        let difference = |known: &str| {
            let known = known.to_lowercase();
            let city = known.rsplit('/').next().unwrap_or_default();
            strsim::levenshtein(&known, &wanted).min(strsim::levenshtein(city, &wanted))
        };
        // Offsets and abbreviations with similar names are other times: `GMT+2` is not `Etc/GMT+2`, and `PST` is not
        // `EST`.
        let is_place =
            |known: &str| known.contains('/') && !known.contains(|c: char| c.is_ascii_digit());
        let known = bundled.available();
        let places = known.filter(|known| is_place(known.as_str()));
        let nearest = places.min_by_key(|place| difference(place.as_str()));
        let nearest = nearest.filter(|place| 4 * difference(place.as_str()) < wanted.len());
        let advice = nearest.map_or_else(
            || "use the name of a place, such as `Europe/Berlin`".to_owned(),
            |place| format!("is it `{}`?", place.as_str()),
        );
        bad("zone", format!("there is no time zone `{name}`; {advice}"))
    })
}

/// Leaves out milliseconds, which cron expressions do not have.
fn zoned(moment: Timestamp, zone: &TimeZone) -> Result<ZonedDateTime, BadTiming> {
    let second = i64::try_from(moment.0 / 1_000).unwrap_or(i64::MAX);
    let moment = jiff::Timestamp::from_second(second);
    let moment = moment.map_err(|_| bad("cron", "the year has more than four digits"))?;
    Ok(moment.to_zoned_datetime(zone.clone()))
}

/// The time in the id of a run that a schedule has started.
pub fn time_in(run: &RunId) -> Option<ScheduledTime> {
    let (_, text) = run.as_str().rsplit_once('/')?;
    let (local, _) = text.split_at_checked(text.len().checked_sub("+01:00".len())?)?;
    let at: jiff::Timestamp = text.parse().ok()?;
    let local: jiff::Timestamp = format!("{local}Z").parse().ok()?;
    let offset_min = (local.as_second() - at.as_second()) / 60;
    Some(ScheduledTime {
        at: Timestamp(u64::try_from(at.as_millisecond()).ok()?),
        offset_min: i32::try_from(offset_min).ok()?,
    })
}

fn scheduled(time: &ZonedDateTime) -> ScheduledTime {
    let second = u64::try_from(time.timestamp().as_second()).unwrap_or_default();
    ScheduledTime {
        at: Timestamp(second * 1_000),
        offset_min: time.offset().seconds() / 60,
    }
}

#[cfg(test)]
mod tests;
