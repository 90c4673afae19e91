//! Parses the values of JSON fields: times, durations, rates, flags and choices.

use std::{
    ops::Deref,
    time::{Duration, SystemTime},
};

use jiff::tz::TimeZone;
use serde::{
    Deserialize, Deserializer,
    de::{Error, IntoDeserializer, value::StringDeserializer},
};

use holdfast_proto::forms;
pub use holdfast_proto::resources::format::{
    optional_duration, optional_text, optional_time, snake_case, time,
};
use holdfast_raft::Clock;

use crate::time::clock::{SystemClock, millis};

/// A duration, a time or a setting in a request. Users often leave out the quotes of `0` and `true`, so these are accepted.
#[derive(Debug)]
pub struct TextOrLiteral(pub String);

impl Deref for TextOrLiteral {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl<'de> Deserialize<'de> for TextOrLiteral {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged, expecting = "expected a text or a number")]
        enum Value {
            Text(String),
            Number(serde_json::Number),
            Flag(bool),
        }
        Ok(Self(match Value::deserialize(deserializer)? {
            Value::Text(text) => text,
            Value::Number(number) => number.to_string(),
            Value::Flag(flag) => flag.to_string(),
        }))
    }
}

/// Deserializes a field that may be left out. Many programs send `null` instead, which means the same.
pub fn deserialize_or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::<T>::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// Deserializes a flag that may be left out or `null`, from `true` or a text such as `yes`.
pub fn deserialize_flag<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    let flag = Option::<TextOrLiteral>::deserialize(deserializer)?;
    let flag = flag.map(|text| forms::flag(&text)).transpose();
    flag.map(Option::unwrap_or_default)
        .map_err(D::Error::custom)
}

/// Deserializes an enum from its name in any letter case, such as `retry_failed` or `Retry-Failed`.
pub fn deserialize_choice<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    choice(String::deserialize(deserializer)?)
}

/// Works like [`deserialize_choice`] for a field that may be `null`.
pub fn deserialize_optional_choice<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    let name = Option::<String>::deserialize(deserializer)?;
    name.map(choice).transpose()
}

fn choice<'de, T: Deserialize<'de>, E: Error>(name: String) -> Result<T, E> {
    let name = name.trim().to_lowercase().replace('-', "_");
    let name: StringDeserializer<E> = name.into_deserializer();
    T::deserialize(name)
}

/// How long programs repeat a request.
const REPEATED_WITHIN_MS: u64 = 60 * 60 * 1000;

/// Parses a time to milliseconds since 1970. A time without an offset is in UTC.
pub fn parse_time(text: &str) -> Result<u64, String> {
    let time = forms::time(text, &TimeZone::UTC)?;
    let since_epoch = time.duration_since(SystemTime::UNIX_EPOCH);
    since_epoch
        .map(millis)
        .map_err(|_| format!("{text:?} is before 1970"))
}

/// Parses the time at which a run starts. A time such as `9:30` that has passed hours ago was meant for another day. A program may
/// repeat its request a while after that time, which must not be refused.
pub fn parse_start(text: &str) -> Result<u64, String> {
    let start = parse_time(text)?;
    let now_unix_ms = SystemClock::new(Duration::ZERO).wall_ms();
    let has_passed = start.saturating_add(REPEATED_WITHIN_MS) < now_unix_ms;
    if has_passed && forms::is_time_of_day(text) {
        return Err(format!(
            "{text:?} has passed today in UTC; add the date, as in 2026-03-01T09:30:00Z"
        ));
    }
    Ok(start)
}

/// Parses a duration to milliseconds. On the wire, 0 stands for no duration.
pub fn parse_duration(text: &str) -> Result<u64, String> {
    forms::duration(text).map(millis)
}

/// Parses a rate to its count and the milliseconds in which it applies.
pub fn parse_rate(text: &str) -> Result<(u32, u64), String> {
    let (count, per) = forms::rate(text)?;
    Ok((count, millis(per)))
}

#[cfg(test)]
mod tests {
    use holdfast_proto::resources::{
        format::{duration, rate},
        runs::Status,
    };
    use jiff::Timestamp;

    use super::*;

    #[test]
    fn times_are_formatted_in_utc_and_parsed_with_any_offset() {
        assert_eq!(time(1_772_357_400_250), "2026-03-01T09:30:00.250Z");
        let parsed = parse_time("2026-03-01T10:30:00.25+01:00");
        assert_eq!(parsed, Ok(1_772_357_400_250));
        assert_eq!(parse_time("2026-03-01 09:30"), Ok(1_772_357_400_000));
        assert!(parse_time("soon").is_err() && parse_time("1960-01-01T00:00:00Z").is_err());
    }

    #[test]
    fn a_run_does_not_start_at_a_time_of_day_that_has_passed_hours_ago() {
        let hours_ago = |hours: i64| {
            let time = Timestamp::now() - jiff::SignedDuration::from_hours(hours);
            (
                time.strftime("%F").to_string(),
                time.strftime("%H:%M").to_string(),
            )
        };
        let today = hours_ago(0).0;
        let (day, time) = hours_ago(2);
        // Right after midnight, this time of day is still to come.
        assert_eq!(parse_start(&time).is_err(), day == today, "{time}");
        assert!(parse_start(&format!("{day} {time}")).is_ok());
        assert!(parse_start(&hours_ago(0).1).is_ok(), "a repeated request");
    }

    #[test]
    fn a_choice_is_accepted_in_any_letter_case() {
        #[derive(Deserialize)]
        struct Filter {
            #[serde(default, deserialize_with = "deserialize_optional_choice")]
            status: Option<Name>,
            #[serde(deserialize_with = "deserialize_choice")]
            other: Name,
        }
        #[derive(Debug, PartialEq, Deserialize)]
        #[serde(rename_all = "snake_case")]
        enum Name {
            TimedOut,
        }
        let read = |json| serde_json::from_str::<Filter>(json);
        let filter = read(r#"{"status":"TIMED-OUT","other":" Timed_Out"}"#).unwrap();
        assert_eq!(filter.status, Some(Name::TimedOut));
        assert_eq!(filter.other, Name::TimedOut);
        let filter = read(r#"{"status":null,"other":"timed_out"}"#).unwrap();
        assert_eq!(filter.status, None);
        let refused = read(r#"{"other":"late"}"#).err().unwrap().to_string();
        assert!(refused.starts_with("unknown variant `late`, expected `timed_out`"));
    }

    #[test]
    fn a_duration_needs_a_unit_unless_it_is_0() {
        let read =
            |json| serde_json::from_str::<TextOrLiteral>(json).map(|text| parse_duration(&text));
        assert_eq!(read("\"30s\"").unwrap(), Ok(30_000));
        for json in ["30", "\"30\""] {
            let refused = read(json).unwrap().unwrap_err();
            assert!(refused.contains("30s"), "{json}: {refused}");
        }
        assert_eq!(read("0").unwrap(), Ok(0), "no timeout");
        assert!(read("-5").unwrap().is_err() && read("true").unwrap().is_err());
        assert!(read("null").is_err() && read("[30]").is_err());
        let flag: TextOrLiteral = serde_json::from_str("true").unwrap();
        assert_eq!(&*flag, "true", "a setting such as upgrade.hold");
    }

    #[test]
    fn durations_use_the_largest_unit_without_a_fraction() {
        for (ms, text) in [
            (250, "250ms"),
            (10_000, "10s"),
            (90_000, "90s"),
            (259_200_000, "3d"),
        ] {
            assert_eq!(duration(ms), text);
            assert_eq!(parse_duration(text), Ok(ms));
        }
        assert_eq!(parse_duration("1d12h"), Ok(129_600_000));
        assert_eq!(parse_duration("0s"), Ok(0), "no timeout");
    }

    #[test]
    fn rates_are_counts_per_duration() {
        for (count, per_ms, text) in [
            (10, 1_000, "10/s"),
            (600, 60_000, "600/m"),
            (5, 250, "5/250ms"),
            (3, 10_000, "3/10s"),
        ] {
            assert_eq!(rate(count, per_ms).as_deref(), Some(text));
            assert_eq!(parse_rate(text), Ok((count, per_ms)));
        }
        assert_eq!(rate(0, 1_000), None);
    }

    #[test]
    fn a_status_is_parsed_in_any_case() {
        let parse = |text| serde_json::from_str::<Status>(text).ok();
        assert_eq!(parse("\"Timed-Out\""), Some(Status::TimedOut));
        assert_eq!(parse("\"nope\""), None);
    }
}
