//! Parses and writes durations, and rates, which are counts per duration.

use std::time::Duration;

use jiff::{Span, SpanRelativeTo};

use super::{decimal_times, has_adjacent_numbers, is_number};

const MILLISECOND: Duration = Duration::from_millis(1);

/// Parses `250ms`, `1.5h`, `1d12h`, `1w`, `0`, or ISO 8601 such as `PT5M`. Ignores spaces around units, and their case.
/// Refuses `30` and `3M`, which other programs read as milliseconds or days, and as months.
///
/// A positive duration has at least a millisecond, because the timeout 0 means no timeout.
pub fn duration(text: &str) -> Result<Duration, String> {
    let duration = lenient_duration(text)?;
    verify_units(text)?;
    Ok(duration)
}

/// As [`duration`], but a number without a unit is in seconds, and `M` stands for minutes. This is for settings that
/// clusters have stored in these forms.
pub fn lenient_duration(text: &str) -> Result<Duration, String> {
    let rounded_down = duration_rounded_down(text)?;
    Ok(if is_positive(text) {
        rounded_down.max(MILLISECOND)
    } else {
        rounded_down
    })
}

/// Parses `10/s`, `600/m` or `5/250ms` into the count, which is above 0, and the duration.
pub fn rate(text: &str) -> Result<(u32, Duration), String> {
    let invalid = || format!("{text:?} is not a rate; use a form like 10/s, 600/m or 5/250ms");
    let (count, per) = text.split_once('/').ok_or_else(invalid)?;
    if count.contains('.') && is_number(count) {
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
    verify_units(per).map_err(|why| format!("{text:?} is not a rate: {why}"))?;
    Ok((count, period))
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

fn is_positive(text: &str) -> bool {
    text.contains(|c: char| ('1'..='9').contains(&c))
}

/// Refuses a duration whose unit is missing or has two meanings. 0 needs no unit, because it is the same in all of them.
fn verify_units(text: &str) -> Result<(), String> {
    let text = text.trim();
    if is_number(text) && is_positive(text) {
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

fn duration_rounded_down(text: &str) -> Result<Duration, String> {
    if has_adjacent_numbers(text) {
        return Err(refusal(text));
    }
    let compact = text.split_whitespace().collect::<String>().to_lowercase();
    let ms = if compact.starts_with('p') {
        span_ms(&compact)
    } else if is_number(&compact) {
        decimal_times(&compact, 1_000)
    } else {
        sum_ms(&compact)
    };
    ms.map(Duration::from_millis).ok_or_else(|| refusal(text))
}

fn span_ms(text: &str) -> Option<u64> {
    let span: Span = text.parse().ok()?;
    let duration = span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    u64::try_from(duration.as_millis()).ok()
}

/// Adds numbers with units. `jiff` gets one unit at a time, because it refuses `1.5d`, and takes `1,500ms` for 1.5 ms.
fn sum_ms(mut terms: &str) -> Option<u64> {
    let mut sum: u64 = 0;
    loop {
        let (number, rest) = terms.split_at(terms.find(char::is_alphabetic)?);
        let unit_bytes = rest.find(|c: char| !c.is_alphabetic());
        let (unit, rest) = rest.split_at(unit_bytes.unwrap_or(rest.len()));
        sum = sum.checked_add(decimal_times(number, unit_ms(unit)?)?)?;
        if rest.is_empty() {
            return Some(sum);
        }
        terms = rest;
    }
}

fn unit_ms(unit: &str) -> Option<u64> {
    span_ms(&format!("1{unit}")).filter(|ms| *ms > 0)
}

/// If only the last number lacks its unit, as in `1h30`, the refusal suggests the next smaller one.
fn refusal(text: &str) -> String {
    let compact = text.split_whitespace().collect::<String>().to_lowercase();
    let terms = compact.trim_end_matches(|c: char| !c.is_alphabetic());
    let last_unit = terms.rsplit(|c: char| !c.is_alphabetic()).next();
    let suggestion = ["d", "h", "m", "s", "ms"]
        .into_iter()
        .find(|unit| unit_ms(unit) < last_unit.and_then(unit_ms))
        .filter(|_| is_number(&compact[terms.len()..]) && !has_adjacent_numbers(text));
    match suggestion {
        Some(unit) => format!("{text:?} is not a duration; did you mean {compact}{unit}?"),
        None => {
            format!("{text:?} is not a duration; use a form like 250ms, 30s, 1.5h, 1d12h or PT5M")
        }
    }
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
            ("1.5d", 129_600_000),
            ("30m 1h", 5_400_000),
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
            "1,500ms",
            "2h ago",
            "1:30:00",
            "1 month",
            "5000us",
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
    fn a_number_without_a_unit_is_refused_with_the_form_that_has_one() {
        for (text, with_unit) in [("30", "30s"), (" 1.5 ", "1.5s")] {
            let expected = format!("has no unit; add one, as in {with_unit},");
            assert!(duration(text).unwrap_err().contains(&expected), "{text}");
            assert!(rate(&format!("5/{text}")).unwrap_err().contains(&expected));
        }
    }

    #[test]
    fn a_stored_number_without_a_unit_is_in_seconds() {
        assert_eq!(lenient_duration("1.5"), Ok(Duration::from_millis(1_500)));
    }

    #[test]
    fn a_capital_m_is_refused_in_durations_and_rates() {
        let cause = "minutes or months";
        for per in ["3M", "1d 3 M"] {
            assert!(duration(per).unwrap_err().contains(cause));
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
}
