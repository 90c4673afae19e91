//! Gives the text of a cell the type that its field has in the input of the workflow.

use clap::ValueEnum;
use holdfast_proto::{
    flag::flag,
    json,
    shape::{Kind, Shape},
};
use serde_json::Value;

use super::{
    Layout,
    dates::{self, DateOrder},
    numbers::{self, DecimalMark},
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
    Boolean,
    Date,
    Json,
}

/// A value of `--type`.
#[derive(Debug, Clone)]
pub(super) struct ColumnType {
    pub column: String,
    pub cell_type: CellType,
}

pub(super) fn column_type(text: &str) -> Result<ColumnType, String> {
    let invalid =
        || "expected a column and text, integer, number, boolean, date or json, e.g. due=date";
    let (column, cell_type) = text.rsplit_once('=').ok_or_else(invalid)?;
    Ok(ColumnType {
        column: column.to_owned(),
        cell_type: CellType::from_str(cell_type.trim(), true).map_err(|_| invalid())?,
    })
}

impl CellType {
    /// Returns `None` if the shape accepts a text as well as other values, so that it does not say what a cell means.
    pub(super) fn of(shape: &Shape) -> Option<Self> {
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
    /// The texts that the field allows, if it is an enum.
    words: Vec<String>,
}

impl Converter {
    /// Unless an option says how numbers and dates are written, the other cells of the column may show it.
    pub(super) fn new<'a>(
        cell_type: CellType,
        shape: &Shape,
        layout: &Layout,
        cells: impl Iterator<Item = &'a str>,
    ) -> Self {
        let (mut decimal, mut date_order) = (layout.decimal, layout.date_order);
        match cell_type {
            CellType::Integer | CellType::Number => {
                decimal = decimal.or_else(|| numbers::evident_mark(cells));
            }
            CellType::Date => date_order = date_order.or_else(|| dates::evident_order(cells)),
            CellType::Text | CellType::Boolean | CellType::Json => {}
        }
        Self {
            cell_type,
            decimal,
            date_order,
            words: shape.words.clone(),
        }
    }

    pub(super) fn is_text(&self) -> bool {
        self.cell_type == CellType::Text
    }

    /// Returns a cell as JSON. An error continues a sentence that begins with the cell.
    pub(super) fn convert(&self, cell: &str) -> Result<String, String> {
        let text = |text: &str| Value::from(text).to_string();
        match self.cell_type {
            CellType::Text => Ok(text(self.word(cell))),
            CellType::Integer => numbers::integer(cell, self.decimal),
            CellType::Number => numbers::number(cell, self.decimal),
            CellType::Boolean => boolean(cell).map(|truth| truth.to_string()),
            CellType::Date => dates::date(cell, self.date_order).map(|date| text(&date)),
            CellType::Json => match json::value(cell) {
                Ok(value) => Ok(without_white_space(value.get())),
                Err(why) => Err(format!("has to be JSON, such as [\"a\",\"b\"], but {why}")),
            },
        }
    }

    /// Spreadsheets capitalize what people type, so the letter case of an enum's word does not matter.
    fn word<'a>(&'a self, cell: &'a str) -> &'a str {
        let mut similar = self
            .words
            .iter()
            .filter(|word| word.eq_ignore_ascii_case(cell));
        match (similar.next(), similar.next()) {
            (Some(only), None) => only,
            _ => cell,
        }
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
        "is a number that a spreadsheet has rounded; format the column as text, and enter it again"
    } else if cell.contains(char::REPLACEMENT_CHARACTER) {
        "has lost a character in a wrong encoding; enter it again"
    } else {
        return Ok(());
    };
    Err(why.to_owned())
}
