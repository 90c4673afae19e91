//! Decides what each column of a table is for, and builds the run of each row.

use std::collections::BTreeMap;

use holdfast_proto::shape::{Kind, Shape};
use serde_json::Value;

use super::{
    Layout,
    cells::{CellType, Converter, verify_intact},
    doubts,
    plan::{self, Plan, Refusal, Row, quoted},
    table::{Record, Table, folded},
};
use crate::output::shell_word;

/// The purposes of the columns of a table.
struct Columns<'a> {
    header: &'a Record,
    layout: &'a Layout,
    id: usize,
    fields: Vec<Field>,
    /// Whether the input is an object of the fields. Otherwise it is the only field, or null.
    is_object: bool,
    attributes: Vec<(&'a str, usize)>,
    tenant: Option<usize>,
}

/// A column that is a part of the input.
struct Field {
    index: usize,
    place: InputField,
    converter: Converter,
}

/// Where a value is in the input.
struct InputField {
    /// The names of the fields that lead to it. It is empty for the whole input.
    path: Vec<String>,
    shape: Shape,
    is_required: bool,
}

/// Reads all rows of a CSV file. An error concerns the whole file.
pub(super) fn read(text: &str, layout: &Layout, shape: &Shape) -> Result<Plan, String> {
    let names: Vec<&str> = shape.properties.keys().map(String::as_str).collect();
    let table = Table::read(text, &layout.id_column, &names)?;
    let mut plan = Plan::default();
    plan.notes.clone_from(&table.notes);
    let columns = Columns::new(&table, layout, shape, &mut plan.notes)?;
    for record in &table.records {
        match columns.row(record) {
            Ok(row) => plan.rows.push(row),
            Err(why) => {
                let id = plan::run_id(record.cell(columns.id), layout).unwrap_or_default();
                plan.refused.push(Refusal::new(record.line, id, why));
            }
        }
    }
    Ok(plan)
}

impl<'a> Columns<'a> {
    fn new(
        table: &'a Table,
        layout: &'a Layout,
        shape: &Shape,
        notes: &mut Vec<String>,
    ) -> Result<Self, String> {
        let header = &table.header;
        verify_names(table)?;
        let attributes = layout.attr_column.iter();
        let attributes = attributes.map(|name| Ok((name.as_str(), position(header, name)?)));
        let tenant = layout.tenant_column.as_ref();
        let mut columns = Self {
            header,
            layout,
            id: position(header, &layout.id_column)?,
            fields: Vec::new(),
            is_object: layout.input_column.is_none() && plan::takes_object(shape),
            attributes: attributes.collect::<Result<_, String>>()?,
            tenant: tenant.map(|name| position(header, name)).transpose()?,
        };
        let types = layout.types.iter();
        let types = types.map(|typed| Ok((position(header, &typed.column)?, typed.cell_type)));
        let types: BTreeMap<usize, CellType> = types.collect::<Result<_, String>>()?;
        for (index, place) in columns.places(shape, &types)? {
            let cells = table.records.iter().map(|record| record.cell(index));
            let chosen = types.get(&index).copied();
            columns.fields.push(Field {
                index,
                converter: Converter::new(
                    chosen,
                    &place.shape,
                    layout.decimal,
                    layout.date_order,
                    cells,
                ),
                place,
            });
        }
        notes.extend(columns.verify_texts(table, shape, &types)?);
        Ok(columns)
    }

    /// Refuses columns that would stay texts although they seem to be something else, and returns notes about the others.
    fn verify_texts(
        &self,
        table: &Table,
        shape: &Shape,
        types: &BTreeMap<usize, CellType>,
    ) -> Result<Vec<String>, String> {
        let (mut notes, mut untyped, mark) = (Vec::new(), Vec::new(), self.layout.decimal);
        let texts = self.fields.iter().filter(|field| field.converter.is_text());
        for field in texts.filter(|field| !types.contains_key(&field.index)) {
            let (index, name) = (field.index, self.header.cell(field.index));
            if self.is_object && shape.is_open && InputField::find(shape, name).is_none() {
                if !self.has_other_purpose(index) {
                    notes.push(self.no_such_field(name, shape));
                }
                continue;
            }
            let is_untyped = CellType::of(&field.place.shape).is_none();
            if is_untyped {
                doubts::NUMBERS.verify_plain(table, index)?;
                untyped.push(quoted(name));
            }
            doubts::DATES.verify_plain(table, index)?;
            match doubts::misread_number(table, index, mark).filter(|_| index != self.id) {
                Some(doubt) if is_untyped && doubts::may_have_decimal_commas(table, mark) => {
                    return Err(doubt);
                }
                doubt => notes.extend(doubt),
            }
        }
        if !untyped.is_empty() {
            notes.push(format!(
                "No type is known for {}, so the cells stay texts; --type COLUMN=TYPE chooses another one",
                untyped.join(", ")
            ));
        }
        Ok(notes)
    }

    /// The columns of the input, and where their values belong.
    fn places(
        &self,
        shape: &Shape,
        types: &BTreeMap<usize, CellType>,
    ) -> Result<Vec<(usize, InputField)>, String> {
        let ignored = self.layout.ignore_column.iter();
        let ignored = ignored.map(|name| position(self.header, name));
        let ignored: Vec<usize> = ignored.collect::<Result<_, _>>()?;
        let used = (0..self.header.cells.len())
            .filter(|index| !self.header.cell(*index).is_empty() && !ignored.contains(index));
        if !self.is_object {
            let others = used.filter(|index| !self.has_other_purpose(*index));
            let index = self.whole_input(shape, &others.collect::<Vec<_>>())?;
            let place = |index| (index, InputField::whole(shape));
            return Ok(index.map(place).into_iter().collect());
        }
        let mut places = Vec::new();
        for index in used {
            let name = self.header.cell(index);
            let has_unknown_fields = shape.is_open || shape.properties.is_empty();
            match InputField::find(shape, name) {
                Some(place) => places.push((index, place)),
                None if has_unknown_fields || types.contains_key(&index) => {
                    places.push((index, InputField::unknown(name)));
                }
                None if self.has_other_purpose(index) => {}
                None => return Err(self.no_such_field(name, shape)),
            }
        }
        self.verify_places(&places, shape)?;
        Ok(places)
    }

    fn has_other_purpose(&self, index: usize) -> bool {
        index == self.id
            || self.tenant == Some(index)
            || self.attributes.iter().any(|(_, other)| *other == index)
    }

    /// The column with the whole input, if the workflow takes one. `others` are those without another purpose.
    fn whole_input(&self, shape: &Shape, others: &[usize]) -> Result<Option<usize>, String> {
        if let Some(name) = &self.layout.input_column {
            return position(self.header, name).map(Some);
        }
        if shape.kinds == [Kind::Null] {
            return Ok(None);
        }
        match others {
            [] => Ok(Some(self.id)),
            [only] => Ok(Some(*only)),
            several => {
                let names = several.iter().map(|index| self.header.cell(*index));
                Err(plan::choose_input(names))
            }
        }
    }

    fn no_such_field(&self, name: &str, shape: &Shape) -> String {
        let fields: Vec<&str> = shape.properties.keys().map(String::as_str).collect();
        format!(
            "line {}: the column {} is not a field of the input, which has {}; rename it, or add --ignore-column {}",
            self.header.line,
            quoted(name),
            fields.join(", "),
            shell_word(name)
        )
    }

    /// Refuses two columns for one field, and a required field without a column.
    fn verify_places(&self, places: &[(usize, InputField)], shape: &Shape) -> Result<(), String> {
        let line = self.header.line;
        for (index, place) in places {
            let mut others = places.iter().filter(|(other, _)| other != index);
            if let Some((other, _)) = others.find(|(_, other)| other.path.starts_with(&place.path))
            {
                return Err(format!(
                    "line {line}: the columns {} and {} are both for the field {}; remove one of them",
                    quoted(self.header.cell(*index)),
                    quoted(self.header.cell(*other)),
                    place.path.join(".")
                ));
            }
        }
        let has_column = |field: &String| {
            let mut paths = places.iter().map(|(_, place)| &place.path);
            paths.any(|path| path.first() == Some(field))
        };
        // An alias may stand for any field.
        if shape.aliases.iter().any(has_column) {
            return Ok(());
        }
        match shape.required.iter().find(|field| !has_column(field)) {
            None => Ok(()),
            Some(missing) => Err(format!(
                "line {line}: the input needs the field {missing}; add a column with this name"
            )),
        }
    }

    fn row(&self, record: &Record) -> Result<Row, String> {
        self.verify_length(record)?;
        let in_column = |index: usize, why: String| {
            let (name, cell) = (self.header.cell(index), record.cell(index));
            format!("{} in the column {} {why}", quoted(cell), quoted(name))
        };
        let id = record.cell(self.id);
        verify_intact(id).map_err(|why| in_column(self.id, why))?;
        doubts::verify_no_total(id, &record.cells).map_err(|why| in_column(self.id, why))?;
        let id = plan::run_id(id, self.layout)?;
        let mut values = BTreeMap::new();
        for field in &self.fields {
            let value = field.value(record.cell(field.index));
            let value = value.map_err(|why| in_column(field.index, why))?;
            values.extend(value.map(|value| (field.index, value)));
        }
        let mut attributes = BTreeMap::new();
        for (name, index) in &self.attributes {
            let text = || Value::from(record.cell(*index)).to_string();
            let value = values.get(index).cloned().unwrap_or_else(text);
            attributes.extend(plan::attribute(name, &value)?);
        }
        let mut tenant = None;
        if let Some(index) = self.tenant {
            verify_intact(record.cell(index)).map_err(|why| in_column(index, why))?;
            tenant = plan::tenant(record.cell(index))?;
        }
        Ok(Row {
            line: record.line,
            id,
            input: self.input(&values),
            attributes,
            tenant,
        })
    }

    /// With a cell too many or too few, the others may be in the wrong columns.
    fn verify_length(&self, record: &Record) -> Result<(), String> {
        let filled = |record: &Record| {
            let last = record.cells.iter().rposition(|cell| !cell.is_empty());
            last.map_or(0, |last| last + 1)
        };
        let expected = filled(self.header);
        if let Some(extra) = record
            .cells
            .iter()
            .skip(expected)
            .find(|cell| !cell.is_empty())
        {
            return Err(format!(
                "{} is behind the last column; put a cell that contains the delimiter in quotes",
                quoted(extra)
            ));
        }
        if record.cells.len() < expected {
            return Err(format!(
                "it ends after {}, with {} of {expected} cells; add the others, even if they are empty",
                quoted(record.cell(filled(record).saturating_sub(1))),
                record.cells.len()
            ));
        }
        Ok(())
    }

    fn input(&self, values: &BTreeMap<usize, String>) -> String {
        if !self.is_object {
            let only = values.values().next();
            return only.cloned().unwrap_or_else(|| "null".to_owned());
        }
        let fields = self.fields.iter().filter_map(|field| {
            let value = values.get(&field.index)?;
            Some((field.place.path.as_slice(), value.as_str()))
        });
        object(&fields.collect::<Vec<_>>())
    }
}

impl Field {
    /// Returns the cell as JSON, or `None` if the field is left out. An error continues a sentence that begins with the
    /// cell.
    fn value(&self, cell: &str) -> Result<Option<String>, String> {
        if !cell.is_empty() {
            return self.converter.convert(cell).map(Some);
        }
        if !self.place.is_required {
            Ok(None)
        } else if self.place.shape.kinds.contains(&Kind::Null) {
            Ok(Some("null".to_owned()))
        } else if self.converter.is_text() {
            self.converter.convert(cell).map(Some)
        } else {
            Err("is empty, but the input needs a value; fill it in".to_owned())
        }
    }
}

impl InputField {
    fn whole(shape: &Shape) -> Self {
        Self {
            path: Vec::new(),
            shape: shape.clone(),
            is_required: true,
        }
    }

    /// A field that the shape does not describe.
    fn unknown(name: &str) -> Self {
        Self {
            path: vec![name.to_owned()],
            shape: Shape::default(),
            is_required: false,
        }
    }

    /// Finds the field for a column such as `Customer ID` or `address.city`.
    fn find(shape: &Shape, column: &str) -> Option<Self> {
        if let Some(place) = Self::find_field(shape, column) {
            return Some(place);
        }
        let (outer, inner) = column.split_once('.')?;
        let outer = Self::find_field(shape, outer)?;
        let is_map = outer.shape.properties.is_empty() && plan::takes_object(&outer.shape);
        let inner = if is_map {
            Self::unknown(inner)
        } else {
            Self::find(&outer.shape, inner)?
        };
        Some(Self {
            path: [outer.path, inner.path].concat(),
            shape: inner.shape,
            is_required: outer.is_required && inner.is_required,
        })
    }

    fn find_field(shape: &Shape, column: &str) -> Option<Self> {
        let names = shape
            .properties
            .keys()
            .chain(&shape.required)
            .chain(&shape.aliases);
        let mut names: Vec<&str> = names.map(String::as_str).collect();
        names.sort_unstable();
        names.dedup();
        let name = names[plan::find_name(&names, column)?];
        Some(Self {
            path: vec![name.to_owned()],
            shape: shape.properties.get(name).cloned().unwrap_or_default(),
            is_required: shape.required.iter().any(|required| required == name),
        })
    }
}

/// Writes an object with these values at their paths. Its fields are sorted, so the order of columns does not matter.
fn object(values: &[(&[String], &str)]) -> String {
    let mut fields: BTreeMap<&str, Vec<(&[String], &str)>> = BTreeMap::new();
    for (path, value) in values {
        let Some((name, rest)) = path.split_first() else {
            return (*value).to_owned();
        };
        fields.entry(name).or_default().push((rest, value));
    }
    let fields = fields.iter();
    let fields = fields.map(|(name, values)| format!("{}:{}", Value::from(*name), object(values)));
    format!("{{{}}}", fields.collect::<Vec<_>>().join(","))
}

/// The position of the column that an option names.
fn position(header: &Record, name: &str) -> Result<usize, String> {
    let names: Vec<&str> = header.cells.iter().map(String::as_str).collect();
    plan::find_name(&names, name).ok_or_else(|| {
        let similar = names.iter().filter(|other| folded(other) == folded(name));
        let count = if similar.count() == 0 {
            "no"
        } else {
            "more than one"
        };
        let names: Vec<String> = names.iter().map(|name| quoted(name)).collect();
        format!(
            "line {} has {count} column {}; use one of {}",
            header.line,
            quoted(name),
            names.join(", ")
        )
    })
}

/// Refuses two columns with the same name, and values in a column without one.
fn verify_names(table: &Table) -> Result<(), String> {
    let (line, names) = (table.header.line, &table.header.cells);
    for (index, name) in names.iter().enumerate() {
        if !name.is_empty() && names[..index].contains(name) {
            let name = quoted(name);
            return Err(format!(
                "line {line} has the column {name} twice; rename one of them"
            ));
        }
        // A cell behind the last column concerns only its row.
        let is_unnamed = name.is_empty() && names[index..].iter().any(|name| !name.is_empty());
        let mut records = table.records.iter().filter(|_| is_unnamed);
        if let Some(record) = records.find(|record| !record.cell(index).is_empty()) {
            return Err(format!(
                "column {} has no name in line {line}, but has {} in line {}; name it, or delete it",
                index + 1,
                quoted(record.cell(index)),
                record.line
            ));
        }
    }
    Ok(())
}
