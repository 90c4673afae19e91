//! Reads dates as spreadsheets write them, and writes them as in ISO 8601.

use jiff::{
    civil::{Date, DateTime, Time},
    fmt::temporal::Pieces,
};

use super::numbers::is_digits;

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

const NOT_A_DATE: &str = "is not a date; write it like 2026-03-01 or 2026-03-01 09:30";

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum DateOrder {
    Dmy,
    Mdy,
}

/// The parts of a date as they are written.
struct Written<'a> {
    parts: [&'a str; 3],
    time: Option<Time>,
}

/// The order in a column, if some of its dates exist in only one order, and all of them agree.
pub(super) fn evident_order<'a>(cells: impl Iterator<Item = &'a str>) -> Option<DateOrder> {
    let mut orders = cells.filter_map(Written::parse).filter_map(|written| {
        match (written.date(DateOrder::Dmy), written.date(DateOrder::Mdy)) {
            (Some(_), None) => Some(DateOrder::Dmy),
            (None, Some(_)) => Some(DateOrder::Mdy),
            _ => None,
        }
    });
    let first = orders.next()?;
    orders.all(|order| order == first).then_some(first)
}

/// Whether a cell is a date, or a date with a time, as ISO 8601 writes it.
pub(super) fn is_iso(cell: &str) -> bool {
    let has_dashes = cell.as_bytes().get(4) == Some(&b'-');
    has_dashes && !cell.contains(' ') && Pieces::parse(cell).is_ok()
}

/// Whether a cell looks like a date in another spelling. With dots, only `01.02.26` has a short year, and `1.2.26` is a
/// version.
pub(super) fn is_other_spelling(cell: &str) -> bool {
    let Some(written) = Written::parse(cell).filter(|_| !is_iso(cell)) else {
        return false;
    };
    let [first, second, last] = written.parts;
    let is_version = cell.contains('.') && first.len() + second.len() + last.len() < 6;
    let year = format!("20{last}");
    let year = if last.len() == 2 && first.len() != 4 {
        &year
    } else {
        last
    };
    let written = Written {
        parts: [first, second, year],
        time: None,
    };
    let mut orders = [DateOrder::Dmy, DateOrder::Mdy].into_iter();
    !is_version && orders.any(|order| written.date(order).is_some())
}

/// Returns a date as in ISO 8601. An error continues a sentence that begins with the cell.
pub(super) fn date(cell: &str, order: Option<DateOrder>) -> Result<String, String> {
    if is_iso(cell) {
        return Ok(cell.to_owned());
    }
    // ISO 8601 also allows 20260301. With the year at its end, such a number would have the month 19 or 20.
    if is_digits(cell)
        && let Ok(date) = cell.parse::<Date>()
    {
        return Ok(date.to_string());
    }
    let with_t = cell.replacen(' ', "T", 1);
    let Some(written) = Written::parse(cell) else {
        // Databases write a space between the date and a time with an offset.
        return is_iso(&with_t)
            .then_some(with_t)
            .ok_or_else(|| NOT_A_DATE.to_owned());
    };
    if written
        .parts
        .iter()
        .all(|part| part.len() != 4 || !is_digits(part))
    {
        return Err("has no year with four digits; write it like 2026-03-01".to_owned());
    }
    let date = match (
        order,
        written.date(DateOrder::Dmy),
        written.date(DateOrder::Mdy),
    ) {
        (_, None, None) => return Err(NOT_A_DATE.to_owned()),
        (Some(DateOrder::Dmy), Some(date), _)
        | (Some(DateOrder::Mdy), _, Some(date))
        | (None, Some(date), None)
        | (None, None, Some(date)) => date,
        (None, Some(dmy), Some(mdy)) if dmy == mdy => dmy,
        (None, Some(dmy), Some(mdy)) => {
            return Err(format!(
                "is ambiguous; add --date-order dmy for {dmy}, or --date-order mdy for {mdy}"
            ));
        }
        (Some(_), ..) => {
            return Err("has another order than --date-order says; correct one of them".to_owned());
        }
    };
    Ok(match written.time {
        Some(time) => DateTime::from_parts(date, time).to_string(),
        None => date.to_string(),
    })
}

impl<'a> Written<'a> {
    fn parse(cell: &'a str) -> Option<Self> {
        let (date, time) = match cell.find(':') {
            None => (cell, None),
            Some(colon) => {
                let space = cell[..colon].rfind(' ')?;
                (&cell[..space], Some(time(&cell[space + 1..])?))
            }
        };
        let parts = date.split(['.', '/', '-', ' ', ',']);
        let parts: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
        let parts = parts.try_into().ok()?;
        Some(Self { parts, time })
    }

    /// The order matters only if the year comes last, and the month is a number.
    fn date(&self, order: DateOrder) -> Option<Date> {
        let [first, second, last] = self.parts;
        let is_month_first = !is_digits(first) || (is_digits(second) && order == DateOrder::Mdy);
        let (year, month, day) = if first.len() == 4 && is_digits(first) {
            (first, second, last)
        } else if is_month_first {
            (last, first, second)
        } else {
            (last, second, first)
        };
        if year.len() != 4 || day.len() > 2 {
            return None;
        }
        Date::new(year.parse().ok()?, month_number(month)?, day.parse().ok()?).ok()
    }
}

/// Reads the number of a month, its English name, or at least three letters of that.
fn month_number(month: &str) -> Option<i8> {
    if month.len() <= 2 {
        return month.parse().ok();
    }
    let month = month.to_lowercase();
    let found = (1..).zip(MONTHS).find(|(_, name)| name.starts_with(&month));
    found.map(|(number, _)| number)
}

pub(super) fn time(text: &str) -> Option<Time> {
    // Newer spreadsheets write a narrow no-break space before AM and PM.
    let text: String = text.split_whitespace().collect();
    let formats = ["%H:%M", "%H:%M:%S%.f", "%I:%M%p", "%I:%M:%S%p"];
    let mut times = formats
        .into_iter()
        .map(|format| Time::strptime(format, &text));
    times.find_map(Result::ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_date_that_can_be_read_in_only_one_way_is_written_as_in_iso_8601() {
        for (cell, expected) in [
            ("2026-03-14", "2026-03-14"),
            ("2026-03-14T09:30:00Z", "2026-03-14T09:30:00Z"),
            ("2026-03-14 09:30:00+01:00", "2026-03-14T09:30:00+01:00"),
            ("2026/3/4", "2026-03-04"),
            ("14.03.2026", "2026-03-14"),
            ("3/14/2026", "2026-03-14"),
            ("3/3/2026", "2026-03-03"),
            ("4-Mar-2026", "2026-03-04"),
            ("June 4, 2026", "2026-06-04"),
            ("14.03.2026 9:30", "2026-03-14T09:30:00"),
            ("3/14/2026 9:30:05 PM", "2026-03-14T21:30:05"),
        ] {
            assert_eq!(date(cell, None).as_deref(), Ok(expected), "{cell}");
        }
    }

    #[test]
    fn a_short_year_a_serial_number_and_a_day_that_does_not_exist_are_refused() {
        for cell in ["14.03.26", "46095", "30.02.2026", "2026-02-30", "soon"] {
            assert!(date(cell, None).is_err(), "{cell}");
        }
    }

    #[test]
    fn versions_and_phone_numbers_do_not_look_like_dates() {
        for cell in [
            "1.2.26",
            "10.0.1",
            "555-123-4567",
            "2026-03-14",
            "12 Main St",
        ] {
            assert!(!is_other_spelling(cell), "{cell}");
        }
        for cell in ["01.02.26", "1/2/26", "4-Mar-26", "2026/03/14"] {
            assert!(is_other_spelling(cell), "{cell}");
        }
    }
}
