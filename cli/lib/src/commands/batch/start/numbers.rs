//! Reads numbers as spreadsheets write them, and keeps all of their digits.

/// Separators of thousands that are never a decimal mark.
const GROUP_MARKS: [char; 6] = [' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '’'];

pub(super) const ROUNDED: &str =
    "is a number that a spreadsheet has rounded; format the column as text, and enter it again";
const MAY_BE_NEGATIVE: &str =
    "is not a number; if it is negative, write only a minus and its digits, such as -1234.5";
const NOT_A_NUMBER: &str = "is not a number; write only its digits, without a unit, such as 1234.5";

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum DecimalMark {
    Point,
    Comma,
}

impl DecimalMark {
    fn signs(self) -> (char, char) {
        match self {
            Self::Point => ('.', ','),
            Self::Comma => (',', '.'),
        }
    }
}

/// The decimal mark of a column, if some of its cells can be read with only one mark, and all of them agree.
pub(super) fn evident_mark<'a>(cells: impl Iterator<Item = &'a str>) -> Option<DecimalMark> {
    let mut marks = cells.filter_map(|cell| {
        match (
            read(cell, DecimalMark::Point),
            read(cell, DecimalMark::Comma),
        ) {
            (Some(_), None) => Some(DecimalMark::Point),
            (None, Some(_)) => Some(DecimalMark::Comma),
            _ => None,
        }
    });
    let first = marks.next()?;
    marks.all(|mark| mark == first).then_some(first)
}

/// Returns a number as JSON. An error continues a sentence that begins with the cell.
pub(super) fn number(cell: &str, mark: Option<DecimalMark>) -> Result<String, String> {
    let (point, comma) = (
        read(cell, DecimalMark::Point),
        read(cell, DecimalMark::Comma),
    );
    match (mark, point, comma) {
        (_, None, None) if looks_negative(cell) => Err(MAY_BE_NEGATIVE.to_owned()),
        (_, None, None) => Err(NOT_A_NUMBER.to_owned()),
        (Some(DecimalMark::Point), Some(number), _)
        | (Some(DecimalMark::Comma), _, Some(number))
        | (None, Some(number), None)
        | (None, None, Some(number)) => Ok(number),
        (None, Some(point), Some(comma)) if point == comma => Ok(point),
        (None, Some(point), Some(comma)) => Err(format!(
            "is ambiguous; add --decimal point for {point}, or --decimal comma for {comma}"
        )),
        (Some(_), ..) => {
            Err("has another decimal mark than --decimal says; correct one of them".to_owned())
        }
    }
}

/// As [`number`], for a whole number. Zeros behind the decimal mark are dropped.
pub(super) fn integer(cell: &str, mark: Option<DecimalMark>) -> Result<String, String> {
    let number = number(cell, mark)?;
    let number = without_exponent(&number).unwrap_or(number);
    if number.contains('e') {
        return Err(
            "may have lost digits; format the column as a number without an exponent".to_owned(),
        );
    }
    let (whole, fraction) = number.split_once('.').unwrap_or((&number, ""));
    if fraction.bytes().any(|digit| digit != b'0') {
        return Err("is not a whole number; correct it".to_owned());
    }
    Ok(if whole == "-0" { "0" } else { whole }.to_owned())
}

/// As [`number`], for a type that takes the digits as a string. A plain number stays as it is written.
pub(super) fn decimal(cell: &str, mark: Option<DecimalMark>) -> Result<String, String> {
    let number = number(cell, mark)?;
    let number = without_exponent(&number).unwrap_or(number);
    if is_rounded(cell) && number.contains('e') {
        return Err(ROUNDED.to_owned());
    }
    let has_only_more_zeros = cell.strip_suffix(&number).is_some_and(is_digits);
    Ok(if has_only_more_zeros {
        cell.to_owned()
    } else {
        number
    })
}

/// Accountants write `(5.25)`, `5.25-` and `5.25 CR`.
fn looks_negative(cell: &str) -> bool {
    let has_sign =
        cell.contains(['(', '-', '−', '–']) || cell.ends_with("CR") || cell.ends_with("DR");
    has_sign && cell.contains(|character: char| character.is_ascii_digit())
}

/// Turns `1.990e1` into `19.90`. `None` unless all digits before the decimal point are written.
fn without_exponent(number: &str) -> Option<String> {
    let (mantissa, exponent) = number.split_once('e')?;
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let (moved, fraction) = fraction.split_at_checked(exponent.parse().ok()?)?;
    read(
        format!("{whole}{moved}.{fraction}").trim_end_matches('.'),
        DecimalMark::Point,
    )
}

/// Whether a cell is another number with each decimal mark, such as `1.300`.
pub(super) fn is_ambiguous(cell: &str) -> bool {
    is_number(cell) && number(cell, None).is_err()
}

/// Whether a cell is a number with one of the decimal marks.
pub(super) fn is_number(cell: &str) -> bool {
    read(cell, DecimalMark::Point).is_some() || read(cell, DecimalMark::Comma).is_some()
}

/// Whether a cell is what a spreadsheet makes of a long number, such as `4.00638E+12`.
pub(super) fn is_rounded(cell: &str) -> bool {
    let Some((mantissa, exponent)) = cell.split_once("E+") else {
        return false;
    };
    let (whole, fraction) = mantissa.split_once(['.', ',']).unwrap_or((mantissa, "0"));
    whole.len() == 1 && [whole, fraction, exponent].into_iter().all(is_digits)
}

fn read(cell: &str, mark: DecimalMark) -> Option<String> {
    let (decimal, group) = mark.signs();
    let cell: String = cell.chars().map(with_usual_width).collect();
    let (sign, unsigned) = match cell.strip_prefix(['-', '−']) {
        Some(unsigned) => ("-", unsigned),
        None => ("", cell.strip_prefix('+').unwrap_or(&cell)),
    };
    let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
        Some((mantissa, _)) if mantissa.contains(group) => return None,
        Some((mantissa, exponent)) => (mantissa, format!("e{}", exponent.parse::<i16>().ok()?)),
        None => (unsigned, String::new()),
    };
    let (whole, fraction) = match mantissa.split_once(decimal) {
        Some((_, fraction)) if !is_digits(fraction) => return None,
        Some(("", fraction)) => ("0", format!(".{fraction}")),
        Some((whole, fraction)) => (whole, format!(".{fraction}")),
        None => (mantissa, String::new()),
    };
    let digits = without_groups(whole, group)?;
    let digits = digits.trim_start_matches('0');
    let whole = if digits.is_empty() { "0" } else { digits };
    Some(format!("{sign}{whole}{fraction}{exponent}"))
}

/// Input methods for East Asian languages type digits of full width.
fn with_usual_width(character: char) -> char {
    let value = u32::from(character).wrapping_sub(u32::from('０'));
    char::from_digit(value, 10).unwrap_or(character)
}

/// The digits of a whole number, which may be in groups of three.
fn without_groups(whole: &str, group: char) -> Option<String> {
    let Some(separator) = whole
        .chars()
        .find(|c| *c == group || GROUP_MARKS.contains(c))
    else {
        return is_digits(whole).then(|| whole.to_owned());
    };
    let groups: Vec<&str> = whole.split(separator).collect();
    let (first, others) = groups.split_first()?;
    let is_grouped = first.len() <= 3
        && !first.starts_with('0')
        && others.iter().all(|group| group.len() == 3)
        && groups.iter().copied().all(is_digits);
    is_grouped.then(|| groups.concat())
}

pub(super) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_that_can_be_read_in_only_one_way_keeps_all_of_its_digits() {
        for (cell, expected) in [
            ("12,50", "12.50"),
            ("1.234,5", "1234.5"),
            ("1,234.5", "1234.5"),
            ("1,234,567", "1234567"),
            ("1\u{a0}234,5", "1234.5"),
            ("1'234.5", "1234.5"),
            ("0,125", "0.125"),
            ("1234.567", "1234.567"),
            ("−.5", "-0.5"),
            ("+007", "7"),
            ("１３００", "1300"),
            ("1,5E-03", "1.5e-3"),
            ("9007199254740993", "9007199254740993"),
        ] {
            assert_eq!(number(cell, None).as_deref(), Ok(expected), "{cell}");
        }
    }

    #[test]
    fn anything_else_is_not_a_number() {
        for cell in [
            "12 €", "5%", "1,23,4", "1 2", "NaN", "-", "1.", "e5", "1.2.3",
        ] {
            assert_eq!(number(cell, None), Err(NOT_A_NUMBER.to_owned()), "{cell}");
        }
    }

    #[test]
    fn a_whole_number_is_never_rounded() {
        assert_eq!(integer("4200,00", None).as_deref(), Ok("4200"));
        assert_eq!(integer("-0", None).as_deref(), Ok("0"));
        assert!(integer("12.5", None).is_err());
        assert!(integer("4.00638E+12", None).is_err());
    }
}
