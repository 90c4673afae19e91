//! Writes dates, times, durations and UUIDs in a format that their field reads.
//!
//! Each error continues a sentence that begins with the value.

use holdfast_proto::shape::{Format, Kind, Shape};
use jiff::{
    Span, SpanRelativeTo,
    civil::Time,
    fmt::temporal::{Pieces, PiecesOffset},
    tz::Offset,
};
use uuid::Uuid;

use super::{
    dates,
    numbers::{self, DecimalMark},
};

/// Rewrites a date of ISO 8601 in one of these formats, if that loses nothing and guesses nothing.
pub(super) fn moment(iso: &str, formats: &[Format]) -> Result<String, String> {
    let pieces = Pieces::parse(iso)
        .ok()
        .filter(|pieces| pieces.date().year() > 0);
    let pieces = pieces.ok_or_else(|| unlike_example(formats))?;
    let reads = |format| formats.contains(&format);
    let moment = pieces
        .date()
        .to_datetime(pieces.time().unwrap_or(Time::midnight()));
    let fraction = iso.split_once(['.', ',']).unwrap_or_default().1;
    let places = fraction.bytes().take_while(u8::is_ascii_digit).count();
    let zone = iso.find('[').map_or("", |start| &iso[start..]);
    let has_offsets = reads(Format::DateTime) || reads(Format::UtcDateTime);
    let why = match pieces.offset() {
        None if !zone.is_empty() => "has a time zone, but no offset from UTC",
        None if pieces.time().is_none() && reads(Format::Date) => {
            return Ok(moment.date().to_string());
        }
        None if reads(Format::LocalDateTime) => return Ok(format!("{moment:.places$}")),
        None if moment.time() == Time::midnight() && reads(Format::Date) => {
            return Ok(moment.date().to_string());
        }
        None if has_offsets => "has no offset from UTC, which its field needs",
        Some(PiecesOffset::Numeric(offset)) if reads(Format::DateTime) => {
            return Ok(format!(
                "{moment:.places$}{}{zone}",
                hours_and_minutes(offset.offset())
            ));
        }
        Some(offset) if has_offsets => {
            let instant = offset.to_numeric_offset().to_timestamp(moment);
            let instant = instant.map_err(|_| unlike_example(formats))?;
            let zone = if reads(Format::DateTime) { zone } else { "" };
            return Ok(format!("{instant:.places$}{zone}"));
        }
        Some(_) if reads(Format::LocalDateTime) => {
            "has an offset from UTC, which its field cannot hold"
        }
        None | Some(_) => "has a time, but its field is a date",
    };
    Err(format!("{why}; write it like {}", example(formats)))
}

/// Whether a type that also takes numbers as dates, as those of pydantic do, reads this text beyond its formats: a Unix
/// time, or midnight for a date. A shorter number may be a spreadsheet's count of days.
pub(super) fn is_lenient_date(text: &str, shape: &Shape) -> bool {
    let is_unix_time = numbers::is_digits(text) && matches!(text.len(), 9 | 10 | 13);
    let is_midnight = || {
        dates::is_iso(text)
            && Pieces::parse(text).is_ok_and(|pieces| pieces.time() == Some(Time::midnight()))
    };
    shape.kinds.contains(&Kind::Number)
        && match shape.formats.as_slice() {
            [Format::Date] => is_unix_time || is_midnight(),
            formats => is_unix_time && formats.contains(&Format::DateTime),
        }
}

fn hours_and_minutes(offset: Offset) -> String {
    let sign = if offset.is_negative() { '-' } else { '+' };
    let minutes = offset.seconds().abs() / 60;
    format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60)
}

pub(super) fn time(cell: &str) -> Result<String, String> {
    match dates::time(cell) {
        Some(time) => Ok(time.to_string()),
        // It has an offset from UTC.
        None if has_format(cell, Format::Time) => Ok(cell.to_owned()),
        None => Err("is not a time of day; write it like 09:30:00".to_owned()),
    }
}

/// Returns a duration as a number of seconds. `1:30` is refused, because it may be hours or minutes.
pub(super) fn seconds(cell: &str, mark: Option<DecimalMark>) -> Result<String, String> {
    if numbers::is_number(cell) {
        return numbers::number(cell, mark);
    }
    let span = cell.parse::<Span>();
    let duration = span.and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    let seconds = duration.map(|duration| duration.as_secs_f64().to_string());
    seconds.map_err(|_| "is not a duration; write its seconds, or write it like 1:30:00".to_owned())
}

pub(super) fn uuid(cell: &str) -> Result<String, String> {
    let uuid = Uuid::try_parse(cell)
        .map_err(|_| "is not a UUID, which has 32 hexadecimal digits; correct it")?;
    let usual = uuid.to_string();
    Ok(if usual.eq_ignore_ascii_case(cell) {
        cell.to_owned()
    } else {
        usual
    })
}

/// Refuses a string that has none of these formats.
pub(super) fn verify(text: &str, formats: &[Format]) -> Result<(), String> {
    if formats.is_empty() || formats.iter().any(|format| has_format(text, *format)) {
        return Ok(());
    }
    Err(unlike_example(formats))
}

fn has_format(text: &str, format: Format) -> bool {
    let pieces = || Pieces::parse(text);
    match format {
        Format::Decimal => numbers::is_number(text) && text.parse::<f64>().is_ok(),
        Format::Date => pieces().is_ok_and(|pieces| pieces.time().is_none()),
        Format::LocalDateTime => {
            pieces().is_ok_and(|pieces| pieces.time().is_some() && pieces.offset().is_none())
        }
        Format::DateTime => pieces().is_ok_and(|pieces| pieces.offset().is_some()),
        Format::UtcDateTime => pieces().is_ok() && text.ends_with('Z'),
        Format::Time => {
            text.find(':') == Some(2) && text.trim_end_matches('Z').parse::<Time>().is_ok()
        }
        Format::Seconds => text.parse::<Span>().is_ok(),
        Format::Uuid => Uuid::try_parse(text).is_ok(),
        Format::Unknown => true,
    }
}

fn unlike_example(formats: &[Format]) -> String {
    format!(
        "does not have the format of its field; write it like {}",
        example(formats)
    )
}

fn example(formats: &[Format]) -> &'static str {
    match formats.last() {
        Some(Format::Decimal) => "1234.5",
        Some(Format::Date | Format::Unknown) | None => "2026-03-01",
        Some(Format::LocalDateTime) => "2026-03-01T09:30:00",
        Some(Format::DateTime) => "2026-03-01T09:30:00+01:00",
        Some(Format::UtcDateTime) => "2026-03-01T09:30:00Z",
        Some(Format::Time) => "09:30:00",
        Some(Format::Seconds) => "90",
        Some(Format::Uuid) => "67e55044-10b1-426f-9247-bb680e5fe0c8",
    }
}
