//! Converts the strings in a JSON file that their fields cannot read, such as `"15.01.2027"`, like the cells of a table.
//!
//! Everything that fits stays as it is written, so that a repeated command sends the same inputs.

use std::collections::BTreeMap;

use holdfast_proto::shape::Shape;

use super::{
    Layout,
    cells::{CellType, Converter},
    numbers::{self, DecimalMark},
    plan::{self, Plan, Refusal, quoted},
    table::folded,
    written_json,
};

/// The strings that all rows have for one field.
struct Column {
    shape: Shape,
    chosen: Option<CellType>,
    cells: Vec<String>,
}

impl Column {
    fn cell_type(&self) -> Option<CellType> {
        self.chosen.or_else(|| CellType::of(&self.shape))
    }

    fn has_decimal_comma(&self) -> bool {
        let has_comma = |cell: &String| {
            numbers::evident_mark([cell.as_str()].into_iter()) == Some(DecimalMark::Comma)
        };
        let is_numeric = matches!(
            self.cell_type(),
            Some(CellType::Integer | CellType::Number | CellType::Decimal)
        );
        is_numeric && self.cells.iter().any(has_comma)
    }

    fn converter(&self, layout: &Layout) -> Option<Converter> {
        self.cell_type().filter(|known| *known != CellType::Json)?;
        Some(Converter::new(
            self.chosen,
            &self.shape,
            layout.decimal,
            layout.date_order,
            self.cells.iter().map(String::as_str),
        ))
    }
}

/// Converts the rows of a plan, or refuses them. An error concerns the whole file.
pub(super) fn convert(plan: &mut Plan, layout: &Layout, shape: &Shape) -> Result<(), String> {
    let declared = shape.as_declared();
    let columns = columns_of(plan, layout, declared);
    verify_types(&columns, layout, declared)?;
    // Beside "12,50", the string "1.300" does not fit as it is either.
    let has_commas = columns.values().any(Column::has_decimal_comma);
    let mark = layout.decimal.or(has_commas.then_some(DecimalMark::Comma));
    let converters: BTreeMap<&str, Converter> = columns
        .iter()
        .filter_map(|(path, column)| Some((path.as_str(), column.converter(layout)?)))
        .collect();
    plan.rows.retain_mut(|row| {
        // Some types read "7" as a number. Nodes refuse it for the others.
        let is_refused_by_nodes = shape.check(row.input.as_bytes()).is_err();
        let mut refusal = None;
        row.input = written_json::map_values(&row.input, declared, &mut |path, field, json| {
            let cell = serde_json::from_str::<String>(json).ok()?;
            let converter = converters.get(path)?;
            let fits = written_json::verify(json, field, mark).is_ok()
                && !(is_refused_by_nodes && field.check(json.as_bytes()).is_err());
            if fits && columns[path].chosen.is_none() {
                return None;
            }
            let converted = converter.convert(&cell);
            if let Err(why) = &converted {
                refusal.get_or_insert_with(|| format!("{} {why}", describe(&cell, path)));
            }
            converted.ok()
        });
        let is_accepted = refusal.is_none();
        let refusal = refusal.map(|why| Refusal::new(row.line, row.id.clone(), why));
        plan.refused.extend(refusal);
        is_accepted
    });
    Ok(())
}

fn columns_of(plan: &Plan, layout: &Layout, declared: &Shape) -> BTreeMap<String, Column> {
    let mut columns = BTreeMap::new();
    for row in &plan.rows {
        written_json::map_values(&row.input, declared, &mut |path, field, json| {
            let cell = serde_json::from_str::<String>(json).ok()?;
            let column = columns.entry(path.to_owned()).or_insert_with(|| Column {
                shape: field.clone(),
                chosen: chosen_type(path, layout, declared),
                cells: Vec::new(),
            });
            column.cells.push(cell);
            None
        });
    }
    columns
}

/// `--type FIELD=json` also applies to all that is within the field.
fn chosen_type(path: &str, layout: &Layout, declared: &Shape) -> Option<CellType> {
    let outermost = path.split('.').next().unwrap_or_default();
    let chosen = layout.types.iter().find(|typed| {
        is_whole_input(layout, declared)
            || folded(&typed.column) == folded(path)
            || (typed.cell_type == CellType::Json && typed.column == outermost)
    });
    chosen.map(|typed| typed.cell_type)
}

fn is_whole_input(layout: &Layout, declared: &Shape) -> bool {
    layout.input_column.is_some() || !plan::takes_object(declared)
}

fn verify_types(
    columns: &BTreeMap<String, Column>,
    layout: &Layout,
    declared: &Shape,
) -> Result<(), String> {
    let applies = |name: &str| {
        if is_whole_input(layout, declared) {
            return columns.len() == 1 && columns.contains_key("");
        }
        columns.keys().any(|path| folded(path) == folded(name))
    };
    let mut types = layout.types.iter();
    match types.find(|typed| typed.cell_type != CellType::Json && !applies(&typed.column)) {
        None => Ok(()),
        Some(typed) => Err(format!(
            "--type converts strings, and no input has one as {}; correct the name, or leave out --type",
            quoted(&typed.column)
        )),
    }
}

fn describe(cell: &str, path: &str) -> String {
    if path.is_empty() {
        return quoted(cell);
    }
    format!("{} in the field {}", quoted(cell), quoted(path))
}
