//! Gives the text of a cell the type that its field has in the input of the workflow.

use clap::ValueEnum;
use holdfast_proto::{
    flag::flag,
    json,
    shape::{Format, Kind, Shape},
};
use serde_json::Value;

use super::{
    dates::{self, DateOrder},
    formats,
    numbers::{self, DecimalMark},
    rules, written_json,
};
use crate::json::without_white_space;

/// What spreadsheets save in place of a value that they could not compute, in English and in German.
const FORMULA_ERRORS: [&str; 12] = [
    "#N/A", "#REF!", "#VALUE!", "#DIV/0!", "#NAME?", "#NUM!", "#NULL!", "#SPILL!", "#ERROR!",
    "#NV", "#BEZUG!", "#WERT!",
];

/// Spreadsheets save a truth value in the language of their user.
const TRUE_WORDS: [&str; 9] = [
    "y",
    "t",
    "wahr",
    "ja",
    "vrai",
    "oui",
    "verdadero",
    "vero",
    "waar",
];
const FALSE_WORDS: [&str; 8] = ["n", "f", "falsch", "nein", "faux", "non", "falso", "onwaar"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum CellType {
    #[value(alias = "string")]
    Text,
    Integer,
    Number,
    Decimal,
    Boolean,
    Date,
    #[value(skip)]
    Time,
    #[value(skip)]
    Seconds,
    #[value(skip)]
    Uuid,
    Json,
}

/// A value of `--type`.
#[derive(Debug, Clone)]
pub(super) struct ColumnType {
    pub column: String,
    pub cell_type: CellType,
}

pub(super) fn column_type(text: &str) -> Result<ColumnType, String> {
    let invalid = || "expected a column and text, integer, number, decimal, boolean, date or json, e.g. due=date";
    let (column, cell_type) = text.rsplit_once('=').ok_or_else(invalid)?;
    Ok(ColumnType {
        column: column.to_owned(),
        cell_type: CellType::from_str(cell_type.trim(), true).map_err(|_| invalid())?,
    })
}

impl CellType {
    /// Returns `None` if the shape accepts a text as well as other values, so that it does not say what a cell means.
    pub(super) fn of(shape: &Shape) -> Option<Self> {
        match shape.formats.first() {
            Some(Format::Decimal) => return Some(Self::Decimal),
            Some(Format::Date | Format::LocalDateTime | Format::DateTime | Format::UtcDateTime) => {
                return Some(Self::Date);
            }
            Some(Format::Time) => return Some(Self::Time),
            Some(Format::Seconds) => return Some(Self::Seconds),
            Some(Format::Uuid) => return Some(Self::Uuid),
            Some(Format::Unknown) | None => {}
        }
        if !shape.words.is_empty() && shape.variants.is_empty() {
            return Some(Self::Text);
        }
        let mut kinds = shape.kinds.clone();
        kinds.retain(|kind| *kind != Kind::Null);
        kinds.sort_unstable();
        match kinds.as_slice() {
            [] => None,
            [Kind::String] => Some(Self::Text),
            [Kind::Integer] => Some(Self::Integer),
            [Kind::Number] | [Kind::Integer, Kind::Number] => Some(Self::Number),
            [Kind::Boolean] => Some(Self::Boolean),
            several if several.contains(&Kind::String) => None,
            _ => Some(Self::Json),
        }
    }
}

/// Converts the cells of one column.
pub(super) struct Converter {
    cell_type: CellType,
    decimal: Option<DecimalMark>,
    date_order: Option<DateOrder>,
    /// What each value is checked against.
    shape: Shape,
}

impl Converter {
    /// Unless an option says how numbers and dates are written, the other cells of the column may show it.
    pub(super) fn new<'a>(
        chosen: Option<CellType>,
        shape: &Shape,
        mut decimal: Option<DecimalMark>,
        mut date_order: Option<DateOrder>,
        cells: impl Iterator<Item = &'a str>,
    ) -> Self {
        let cell_type = chosen
            .or_else(|| CellType::of(shape))
            .unwrap_or(CellType::Text);
        match cell_type {
            CellType::Integer | CellType::Number | CellType::Decimal | CellType::Seconds => {
                decimal = decimal.or_else(|| numbers::evident_mark(cells));
            }
            CellType::Date => date_order = date_order.or_else(|| dates::evident_order(cells)),
            CellType::Text
            | CellType::Boolean
            | CellType::Time
            | CellType::Uuid
            | CellType::Json => {}
        }
        Self {
            cell_type,
            decimal,
            date_order,
            shape: checked_shape(shape, chosen),
        }
    }

    pub(super) fn is_text(&self) -> bool {
        self.cell_type == CellType::Text
    }

    /// Returns a cell as JSON. An error continues a sentence that begins with the cell.
    pub(super) fn convert(&self, cell: &str) -> Result<String, String> {
        if self.is_text() || (self.cell_type == CellType::Decimal && !numbers::is_number(cell)) {
            verify_intact(cell)?;
        }
        let value = self.json(cell)?;
        let fits = if self.cell_type == CellType::Json {
            written_json::verify(&value, &self.shape, self.decimal)
        } else {
            rules::verify(&value, &self.shape.rules)?;
            self.shape
                .check(value.as_bytes())
                .map_err(|mismatch| mismatch.to_string())
        };
        fits.map_err(|why| format!("does not fit: {why}"))?;
        Ok(value)
    }

    fn json(&self, cell: &str) -> Result<String, String> {
        let text = |text: &str| Value::from(text).to_string();
        match self.cell_type {
            CellType::Text => Ok(text(self.word(cell))),
            CellType::Integer => numbers::integer(cell, self.decimal),
            CellType::Number => numbers::number(cell, self.decimal),
            CellType::Boolean => boolean(cell).map(|truth| truth.to_string()),
            CellType::Decimal => numbers::decimal(cell, self.decimal).map(|digits| text(&digits)),
            CellType::Date if formats::is_lenient_date(cell, &self.shape) => Ok(text(cell)),
            CellType::Date => self.date(cell).map(|date| text(&date)),
            CellType::Time => formats::time(cell).map(|time| text(&time)),
            CellType::Seconds => formats::seconds(cell, self.decimal),
            CellType::Uuid => formats::uuid(cell).map(|uuid| text(&uuid)),
            CellType::Json => match json::value(cell) {
                Ok(value) => Ok(written_json::with_integers(
                    &without_white_space(value.get()),
                    &self.shape,
                )),
                Err(why) => Err(format!("has to be JSON, such as [\"a\",\"b\"], but {why}")),
            },
        }
    }

    fn date(&self, cell: &str) -> Result<String, String> {
        let iso = dates::date(cell, self.date_order)?;
        if self.shape.formats.is_empty() {
            return Ok(iso);
        }
        formats::moment(&iso, &self.shape.formats)
    }

    /// Spreadsheets capitalize what people type, so the letter case of an enum's word does not matter.
    fn word<'a>(&'a self, cell: &'a str) -> &'a str {
        let mut similar = self
            .shape
            .words
            .iter()
            .filter(|word| word.eq_ignore_ascii_case(cell));
        match (similar.next(), similar.next()) {
            (Some(only), None) => only,
            _ => cell,
        }
    }
}

/// A type may read more than it declares, so `--type` overrides the declaration. What nodes check applies in any case.
fn checked_shape(declared: &Shape, chosen: Option<CellType>) -> Shape {
    match chosen {
        Some(CellType::Text) => Shape {
            words: declared.words.clone(),
            ..Shape::default()
        },
        Some(CellType::Json) => Shape::default(),
        Some(_) if chosen != CellType::of(declared) => Shape {
            rules: declared.rules.clone(),
            ..Shape::default()
        },
        Some(_) | None => declared.clone(),
    }
}

fn boolean(cell: &str) -> Result<bool, String> {
    match cell.to_lowercase().as_str() {
        word if TRUE_WORDS.contains(&word) => Ok(true),
        word if FALSE_WORDS.contains(&word) => Ok(false),
        word => flag(word).map_err(|_| "is neither true nor false; write one of them".to_owned()),
    }
}

/// Refuses a text that shows that a program has lost its value. An error continues a sentence that begins with the cell.
pub(super) fn verify_intact(cell: &str) -> Result<(), String> {
    let why = if FORMULA_ERRORS.contains(&cell) {
        "is the error of a formula; correct it in the spreadsheet"
    } else if numbers::is_rounded(cell) {
        numbers::ROUNDED
    } else if cell.contains(char::REPLACEMENT_CHARACTER) {
        "has lost a character in a wrong encoding; enter it again"
    } else {
        return Ok(());
    };
    Err(why.to_owned())
}
