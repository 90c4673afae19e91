//! Parses what users type: durations, times, rates, sizes, flags, statuses and attributes.
//!
//! The command line, the HTTP API and the settings accept the same forms, because all of them use
//! these functions. `docs/reference/formats.md` lists the forms. The SDK shares the rules in `names` and `path`.

mod attributes;
mod durations;
mod times;

pub use self::{
    attributes::{AttributeFilter, attribute},
    durations::{duration, duration_in_words, format_duration, lenient_duration, rate},
    times::{is_relative_time, is_time_of_day, time, time_in},
};
pub use crate::flag::flag;
use crate::v1;

/// Further digits of a fraction are ignored. Programs may print 17 of them.
const FRACTION_DIGITS_MAX: usize = 9;

/// Whether a text is a number without a unit, such as `30` or `9.30`.
pub fn is_number(text: &str) -> bool {
    decimal_times(text.trim(), 1).is_some()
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
