//! Parses what users type: durations, times, rates, sizes, flags, statuses and attributes.
//!
//! The command line, the HTTP API and the settings accept the same forms, because all of them use
//! these functions. `docs/reference/formats.md` lists the forms. The SDK shares the rules in `names` and `path`.

mod attributes;
mod times;

use std::time::Duration;

use jiff::{Span, SpanRelativeTo};

pub use self::{
    attributes::{AttributeFilter, attribute},
    times::{is_relative_time, is_time_of_day, time, time_in},
};
pub use crate::flag::flag;
use crate::v1;

/// The names of each unit, and its length in milliseconds.
const UNITS: [(&[&str], u64); 6] = [
    (&["ms", "millisecond", "milliseconds"], 1),
    (&["s", "sec", "secs", "second", "seconds", ""], 1_000),
    (&["m", "min", "mins", "minute", "minutes"], 60_000),
    (&["h", "hr", "hrs", "hour", "hours"], 3_600_000),
    (&["d", "day", "days"], 86_400_000),
    (&["w", "week", "weeks"], 604_800_000),
];

const MILLISECOND: Duration = Duration::from_millis(1);
/// Further digits of a fraction are ignored. Programs may print 17 of them.
const FRACTION_DIGITS_MAX: usize = 9;

/// Parses `250ms`, `1.5h`, `1d12h`, `1w`, `0`, or ISO 8601 such as `PT5M`. Ignores spaces around units, and their case.
/// Refuses `30` and `3M`, which other programs read as milliseconds or days, and as months.
///
/// A positive duration has at least a millisecond, because the timeout 0 means no timeout.
pub fn duration(text: &str) -> Result<Duration, String> {
    let duration = lenient_duration(text)?;
    verify_units(text)?;
    Ok(duration)
}

/// As [`duration`], but a number without a unit is in seconds, as release 0.1.1 has documented. Show users the
/// [`unit_warning`]. Points in time, and times after which data is deleted, need their unit.
pub fn duration_or_seconds(text: &str) -> Result<Duration, String> {
    if is_number(text) {
        lenient_duration(text)
    } else {
        duration(text)
    }
}

/// As [`duration`], but a number without a unit is in seconds, and `M` stands for minutes. This is for values that an
/// earlier release has accepted, and for which a refusal comes too late.
pub fn lenient_duration(text: &str) -> Result<Duration, String> {
    let rounded_down = duration_rounded_down(text)?;
    let is_positive = text.contains(|c: char| ('1'..='9').contains(&c));
    Ok(if is_positive {
        rounded_down.max(MILLISECOND)
    } else {
        rounded_down
    })
}

/// Whether a text is a number without a unit, such as `30` or `9.30`.
pub fn is_number(text: &str) -> bool {
    decimal_times(text.trim(), 1).is_some()
}

/// The warning about a duration or a rate whose number is read as seconds, such as `30` or `5/30`.
pub fn unit_warning(text: &str) -> Option<String> {
    let text = text.trim();
    let duration = text.split_once('/').map_or(text, |(_, per)| per);
    lacks_unit(duration)
        .then(|| format!("{text} has no unit, and is read as seconds; write {text}s"))
}

/// 0 needs no unit, because it is the same in all of them.
fn lacks_unit(text: &str) -> bool {
    is_number(text) && text.contains(|c: char| ('1'..='9').contains(&c))
}

/// Refuses a duration whose unit is missing or has two meanings.
fn verify_units(text: &str) -> Result<(), String> {
    let text = text.trim();
    if lacks_unit(text) {
        return Err(format!(
            "{text:?} has no unit; add one, as in {text}s, {text}m, {text}h or {text}d"
        ));
    }
    // In ISO 8601, the place of an M says what it means.
    let is_iso = text.starts_with(['P', 'p']);
    let mut units = text.split(|c: char| !c.is_alphabetic());
    if !is_iso && units.any(|unit| unit == "M") {
        return Err(format!(
            "{text:?} could mean minutes or months; write m for minutes, or days such as 30d for a month"
        ));
    }
    Ok(())
}

/// Writes a duration in the largest unit that is exact, so that it can be typed again: `250ms`, `2m`.
pub fn format_duration(duration: Duration) -> String {
    let ms = duration.as_millis();
    let units = [
        (86_400_000, "d"),
        (3_600_000, "h"),
        (60_000, "m"),
        (1_000, "s"),
    ];
    let unit = units
        .iter()
        .find(|(unit_ms, _)| ms > 0 && ms.is_multiple_of(*unit_ms));
    let (unit_ms, name) = unit.copied().unwrap_or((1, "ms"));
    format!("{}{name}", ms / unit_ms)
}

/// Writes a duration with the name of its unit, such as `3 minutes`. Readers may take `3m` for months.
pub fn duration_in_words(duration: Duration) -> String {
    let short = format_duration(duration);
    let number = short.trim_end_matches(|c: char| !c.is_ascii_digit());
    let unit = match &short[number.len()..] {
        "d" => "day",
        "h" => "hour",
        "m" => "minute",
        "s" => "second",
        _ => "millisecond",
    };
    let plural = if number == "1" { "" } else { "s" };
    format!("{number} {unit}{plural}")
}

fn duration_rounded_down(text: &str) -> Result<Duration, String> {
    let invalid =
        || format!("{text:?} is not a duration; use a form like 250ms, 30s, 1.5h, 1d12h or PT5M");
    if has_adjacent_numbers(text) {
        return Err(invalid());
    }
    let compact: String = text.split_whitespace().collect::<String>().to_lowercase();
    if compact.starts_with('p') {
        let span: Span = compact.to_uppercase().parse().map_err(|_| invalid())?;
        let span = span.to_duration(SpanRelativeTo::days_are_24_hours());
        return Duration::try_from(span.map_err(|_| invalid())?).map_err(|_| invalid());
    }
    let is_in_number = |c: char| c.is_ascii_digit() || c == '.';
    let (mut rest, mut total, mut last_unit) = (compact.as_str(), None::<u64>, 0_usize);
    while !rest.is_empty() {
        let (number, more) = rest.split_at(rest.find(|c| !is_in_number(c)).unwrap_or(rest.len()));
        let (unit, more) = more.split_at(more.find(is_in_number).unwrap_or(more.len()));
        // A number without a unit is in seconds, and must be the only one.
        if unit.is_empty() && total.is_some() && decimal_times(number, 1).is_some() {
            let smaller = last_unit.checked_sub(1).ok_or_else(invalid)?;
            let unit = UNITS[smaller].0[0];
            return Err(format!(
                "{text:?} is not a duration; did you mean {compact}{unit}?"
            ));
        }
        let unit = UNITS.iter().position(|(names, _)| names.contains(&unit));
        last_unit = unit.ok_or_else(invalid)?;
        let part_ms = decimal_times(number, UNITS[last_unit].1).ok_or_else(invalid)?;
        let sum = total.unwrap_or(0).checked_add(part_ms);
        total = Some(sum.ok_or_else(invalid)?);
        rest = more;
    }
    total.map(Duration::from_millis).ok_or_else(invalid)
}

/// Finds two numbers with only a space between them, as in `30 5`. Without the space they would be
/// read as one number.
fn has_adjacent_numbers(text: &str) -> bool {
    let words: Vec<&[u8]> = text.split_whitespace().map(str::as_bytes).collect();
    words.windows(2).any(|pair| {
        let ends_in_digit = pair[0].last().is_some_and(u8::is_ascii_digit);
        ends_in_digit && pair[1].first().is_some_and(u8::is_ascii_digit)
    })
}

/// Multiplies a decimal number by a unit, and rounds down.
fn decimal_times(number: &str, unit: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let has_only_digits = fraction.bytes().all(|byte| byte.is_ascii_digit());
    if whole.is_empty() || fraction.is_empty() || !has_only_digits {
        return None;
    }
    let fraction = &fraction[..fraction.len().min(FRACTION_DIGITS_MAX)];
    let scale = 10_u128.pow(u32::try_from(fraction.len()).ok()?);
    let part = u128::from(unit) * fraction.parse::<u128>().ok()? / scale;
    let part = u64::try_from(part).ok()?;
    unit.checked_mul(whole.parse().ok()?)?.checked_add(part)
}

/// Parses `10/s`, `600/m` or `5/250ms` into the count, which is above 0, and the duration. A duration without
/// a unit is in seconds, as in [`duration_or_seconds`].
pub fn rate(text: &str) -> Result<(u32, Duration), String> {
    let invalid = || format!("{text:?} is not a rate; use a form like 10/s, 600/m or 5/250ms");
    let (count, per) = text.split_once('/').ok_or_else(invalid)?;
    if count.contains('.') && decimal_times(count.trim(), 1).is_some() {
        return Err(format!(
            "{text:?} has a fraction; use a whole number and a longer time, such as 3/2s for 1.5/s"
        ));
    }
    let count: u32 = count.trim().parse().map_err(|_| invalid())?;
    let per = per.trim();
    // Only a single unit, as in 10/s, lacks its number. `P` begins a duration such as PT1S.
    let has_number = per.starts_with(|c: char| c.is_ascii_digit() || c == 'P' || c == 'p');
    let period = if has_number {
        duration_rounded_down(per)
    } else {
        duration_rounded_down(&format!("1{per}"))
    };
    let period = period.map_err(|_| invalid())?;
    if count == 0 || per.is_empty() || period < MILLISECOND {
        return Err(invalid());
    }
    if !is_number(per) {
        verify_units(per).map_err(|why| format!("{text:?} is not a rate: {why}"))?;
    }
    Ok((count, period))
}

/// Parses `64MB`, `1.5GB`, `512KiB` or a number of bytes. Ignores case and spaces around units.
pub fn size(text: &str) -> Result<u64, String> {
    let invalid = || format!("{text:?} is not a size; use a form like 64MB, 1.5GB or 512KiB");
    if has_adjacent_numbers(text) {
        return Err(invalid());
    }
    let compact: String = text.split_whitespace().collect::<String>().to_lowercase();
    let is_number = |c: char| c.is_ascii_digit() || c == '.';
    let end = compact.find(|c| !is_number(c)).unwrap_or(compact.len());
    let (number, unit) = compact.split_at(end);
    let unit_bytes = match unit {
        "" | "b" => 1,
        "kb" => 1_000,
        "mb" => 1_000_000,
        "gb" => 1_000_000_000,
        "tb" => 1_000_000_000_000,
        "kib" => 1 << 10,
        "mib" => 1 << 20,
        "gib" => 1 << 30,
        "tib" => 1 << 40,
        _ => return Err(invalid()),
    };
    decimal_times(number, unit_bytes).ok_or_else(invalid)
}

/// Parses the name of a status in any spelling, such as `timed_out`, `Timed-Out` or `TimedOut`.
pub fn status(text: &str) -> Result<v1::RunStatus, String> {
    let plain = |name: &str| {
        let name = name.replace(['-', '_', ' '], "").to_lowercase();
        name.replace("canceled", "cancelled") // American English
    };
    let name = |status: v1::RunStatus| {
        status
            .as_str_name()
            .trim_start_matches("RUN_STATUS_")
            .to_lowercase()
    };
    let all = (1..).map_while(|number| v1::RunStatus::try_from(number).ok());
    let found = all
        .clone()
        .find(|status| plain(&name(*status)) == plain(text));
    found.ok_or_else(|| {
        let known: Vec<String> = all.map(name).collect();
        format!(
            "unknown status {text:?}; expected one of {}",
            known.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_written_in_its_largest_exact_unit() {
        let durations = [250, 1_000, 120_000, 90_000, 5_400_000, 86_400_000, 0];
        let texts = durations.map(|ms| format_duration(Duration::from_millis(ms)));
        assert_eq!(texts, ["250ms", "1s", "2m", "90s", "90m", "1d", "0ms"]);
    }

    #[test]
    fn durations_are_parsed_in_all_forms() {
        let expected = [
            ("250ms", 250),
            ("0", 0),
            ("0s", 0),
            ("90m", 5_400_000),
            ("1.5h", 5_400_000),
            ("1d12h", 129_600_000),
            ("1d 12h", 129_600_000),
            ("1w", 604_800_000),
            ("5 Minutes", 300_000),
            ("PT5M", 300_000),
            ("pt1m30s", 90_000),
            ("P3D", 259_200_000),
            ("1.7999999999999998h", 6_479_999),
        ];
        for (text, ms) in expected {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in [
            "",
            "soon",
            "-5s",
            "1.2.3s",
            "1.123456789.5s",
            "5x",
            "-PT1S",
            "P1Y",
            "30 5",
            "99999999999999999999d",
        ] {
            assert!(duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_number_without_its_unit_gets_the_next_smaller_one_as_a_suggestion() {
        for (text, suggestion) in [("1h30", "1h30m"), ("1d 12", "1d12h"), ("2m30", "2m30s")] {
            let refused = duration(text).unwrap_err();
            let expected = format!("is not a duration; did you mean {suggestion}?");
            assert!(refused.ends_with(&expected), "{refused}");
        }
        for text in ["5ms3", "5m.", "1h30."] {
            assert!(!duration(text).unwrap_err().contains("did you mean"));
        }
    }

    #[test]
    fn a_number_without_a_unit_is_in_seconds_and_its_warning_names_the_form_with_one() {
        for (per, ms) in [("30", 30_000), (" 1.5 ", 1_500)] {
            let meant = Duration::from_millis(ms);
            assert_eq!(duration_or_seconds(per), Ok(meant));
            assert_eq!(rate(&format!("5/{per}")), Ok((5, meant)));
            assert!(duration(per).unwrap_err().contains("has no unit"), "{per}");
        }
        for (text, with_unit) in [("30", "30s"), (" 1.5 ", "1.5s"), ("5/30", "5/30s")] {
            let warning = unit_warning(text).unwrap();
            assert!(
                warning.ends_with(&format!("write {with_unit}")),
                "{warning}"
            );
        }
        for text in ["0", "0.0", "30s", "PT5M", "10/s", "5/250ms", ""] {
            assert_eq!(unit_warning(text), None, "{text}");
        }
    }

    #[test]
    fn a_capital_m_is_refused_in_durations_and_rates() {
        let cause = "minutes or months";
        for per in ["3M", "1d 3 M"] {
            assert!(duration_or_seconds(per).unwrap_err().contains(cause));
            assert!(rate(&format!("5/{per}")).unwrap_err().contains(cause));
            assert!(lenient_duration(per).is_ok(), "{per}");
        }
        assert!(rate("1000/M").unwrap_err().contains("minutes or months"));
        assert!(rate("1000/").is_err() && duration("P3M").is_err());
        for text in ["3m", "3MIN", "PT3M", "180000MS"] {
            assert_eq!(duration(text), Ok(Duration::from_mins(3)), "{text}");
        }
    }

    #[test]
    fn a_positive_duration_never_becomes_0_which_would_mean_no_timeout() {
        for text in ["0.4ms", "0.0004s", "PT0.0004S"] {
            assert_eq!(duration(text), Ok(MILLISECOND), "{text}");
        }
        for text in ["0", "0.0s", "0d", "PT0S"] {
            assert_eq!(duration(text), Ok(Duration::ZERO), "{text}");
        }
        assert!(rate("5/0.4ms").is_err(), "it would be another rate");
    }

    #[test]
    fn a_rate_is_a_count_per_duration() {
        assert_eq!(rate("10/s"), Ok((10, Duration::from_secs(1))));
        assert_eq!(rate("5/250ms"), Ok((5, Duration::from_millis(250))));
        assert_eq!(rate("600/PT1M"), rate("600/m"));
        assert!(rate("10").is_err() && rate("0/s").is_err() && rate("5/0s").is_err());
        let fraction = rate("2.5/m").unwrap_err();
        assert!(fraction.contains("such as 3/2s for 1.5/s"), "{fraction}");
    }

    #[test]
    fn a_size_has_decimal_or_binary_units() {
        let expected = [
            ("64MB", 64_000_000),
            ("1.5 gb", 1_500_000_000),
            ("512KiB", 524_288),
            ("1000", 1_000),
            ("7b", 7),
            ("1.5TB", 1_500_000_000_000),
        ];
        for (text, bytes) in expected {
            assert_eq!(size(text), Ok(bytes), "{text}");
        }
        for text in ["", "MB", "5 MB 3", "5M3B", "6 4MB", "-1MB", "fast"] {
            assert!(size(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_status_is_parsed_in_any_spelling_and_an_unknown_one_is_refused_with_a_list_of_all() {
        for text in ["timed-out", "TimedOut", "TIMED_OUT"] {
            assert_eq!(status(text), Ok(v1::RunStatus::TimedOut));
        }
        assert_eq!(status("canceled"), Ok(v1::RunStatus::Cancelled));
        assert!(status("nope").unwrap_err().contains("paused, quarantined"));
    }

    #[test]
    fn a_flag_is_parsed_in_any_case() {
        assert_eq!((flag("True"), flag("0")), (Ok(true), Ok(false)));
        assert!(flag("maybe").is_err());
    }
}
