//! Finds what would become a valid run, although the author of the table has probably meant something else.

use super::{
    dates,
    numbers::{self, DecimalMark},
    plan::quoted,
    table::{Table, folded},
};
use crate::output::shell_word;

/// What spreadsheets and people write in the first cell of a row of sums.
const TOTAL_WORDS: [&str; 9] = [
    "total",
    "totals",
    "subtotal",
    "grandtotal",
    "sum",
    "summe",
    "gesamt",
    "ergebnis",
    "gesamtergebnis",
];

/// What programs export for a failed calculation. A `Decimal` of Python reads all of them.
const NO_AMOUNTS: [&str; 9] = [
    "NaN",
    "nan",
    "NAN",
    "inf",
    "-inf",
    "Inf",
    "-Inf",
    "Infinity",
    "-Infinity",
];

/// Values that a spreadsheet rewrites in the spelling of its user whenever it saves a file.
pub(super) struct Spelling {
    /// The type for `--type`.
    name: &'static str,
    example: &'static str,
    is_plain: fn(&str) -> bool,
    is_local: fn(&str) -> bool,
}

/// A string without a format may be a date too.
pub(super) const DATES: Spelling = Spelling {
    name: "date",
    example: "2026-03-01",
    is_plain: dates::is_iso,
    is_local: dates::is_other_spelling,
};

/// A field of an unknown type may be a decimal number.
pub(super) const NUMBERS: Spelling = Spelling {
    name: "number",
    example: "1234.5",
    is_plain: numbers::is_number,
    is_local: |cell| NO_AMOUNTS.contains(&cell) || (cell.contains(',') && numbers::is_number(cell)),
};

impl Spelling {
    /// Lets a person choose the type of a column that mostly has such values, unless all of them are written plainly.
    pub(super) fn verify_plain(&self, table: &Table, index: usize) -> Result<(), String> {
        let records = table.records.iter();
        let cells = records.map(|record| (record.line, record.cell(index)));
        let cells: Vec<(usize, &str)> = cells.filter(|(_, cell)| !cell.is_empty()).collect();
        let Some((line, cell)) = cells.iter().find(|(_, cell)| (self.is_local)(cell)) else {
            return Ok(());
        };
        let is_value = |cell: &str| (self.is_plain)(cell) || (self.is_local)(cell);
        if cells.iter().filter(|(_, cell)| is_value(cell)).count() * 2 < cells.len() {
            return Ok(());
        }
        let (column, Self { name, example, .. }) = (table.header.cell(index), self);
        Err(format!(
            "line {line}: {} in the column {} looks like a {name}; add --type {} to write it like {example}, or --type {} to leave it as it is",
            quoted(cell),
            quoted(column),
            shell_word(&format!("{column}={name}")),
            shell_word(&format!("{column}=text"))
        ))
    }
}

/// Whether anything suggests that `1.300` means 1300. Spreadsheets that write decimal commas delimit with semicolons.
pub(super) fn may_have_decimal_commas(table: &Table, mark: Option<DecimalMark>) -> bool {
    let mut cells = table.records.iter().flat_map(|record| &record.cells);
    let has_comma = |cell: &String| {
        numbers::evident_mark([cell.as_str()].into_iter()) == Some(DecimalMark::Comma)
    };
    mark == Some(DecimalMark::Comma) || table.delimiter == b';' || cells.any(has_comma)
}

/// Describes the first cell such as `1.300` in a column of texts, unless its point is known to be a decimal point. A
/// program that reads the text as a number would get a thousandth of it.
pub(super) fn misread_number(
    table: &Table,
    index: usize,
    mark: Option<DecimalMark>,
) -> Option<String> {
    let cells = table.records.iter().map(|record| record.cell(index));
    if mark.or_else(|| numbers::evident_mark(cells)) == Some(DecimalMark::Point) {
        return None;
    }
    let is_misread = |cell: &str| cell.contains('.') && numbers::is_ambiguous(cell);
    let record = table
        .records
        .iter()
        .find(|record| is_misread(record.cell(index)))?;
    let (cell, column) = (record.cell(index), table.header.cell(index));
    Some(format!(
        "line {}: {} in the column {} may mean {}, but its field is not known to be a number; add --type {} to convert it, or --type {} to leave it as it is",
        record.line,
        quoted(cell),
        quoted(column),
        cell.replace('.', ""),
        shell_word(&format!("{column}=decimal")),
        shell_word(&format!("{column}=text"))
    ))
}

/// Refuses the id of a row of sums, whose other texts are empty. An error continues a sentence that begins with the id.
pub(super) fn verify_no_total(id: &str, cells: &[String]) -> Result<(), String> {
    if cells.iter().any(String::is_empty) && TOTAL_WORDS.contains(&folded(id).as_str()) {
        return Err("looks like the start of a row of sums; remove the row".to_owned());
    }
    Ok(())
}
