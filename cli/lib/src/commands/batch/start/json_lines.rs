//! Builds a run from each object in a file of JSON Lines or in a JSON array.
//!
//! Values keep their types and digits.

use std::{collections::BTreeMap, fmt};

use holdfast_proto::{
    json,
    shape::{Kind, Shape},
};
use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, Visitor},
};
use serde_json::{Value, value::RawValue};

use super::{
    Layout,
    numbers::is_digits,
    plan::{self, Plan, Refusal, Row, quoted},
    written_json,
};
use crate::json::without_white_space;

/// Whether a text is meant as JSON, and not as CSV.
pub(super) fn is_json(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim);
    // Comments may come first.
    let first = lines.find(|line| !line.is_empty() && !line.starts_with(['#', '/']));
    let first = first.unwrap_or_default();
    // The name of a column may begin with a bracket too.
    let has_objects = || {
        text.trim_start()
            .trim_start_matches('[')
            .trim_start()
            .starts_with('{')
    };
    first.starts_with('{')
        || (first.starts_with('[') && (has_objects() || json::value(text).is_ok()))
}

/// The JSON of one run.
struct Entry<'a> {
    line: usize,
    json: &'a str,
}

/// Reads all objects. An error concerns the whole file.
pub(super) fn read(text: &str, layout: &Layout, shape: &Shape) -> Result<Plan, String> {
    let mut plan = Plan::default();
    let entries = entries(text, &mut plan.notes)?;
    for entry in &entries {
        match row(entry.line, entry.json, layout, shape) {
            Ok(row) => plan.rows.push(row),
            Err(refusal) => plan.refused.push(refusal),
        }
    }
    verify_named_fields(&entries, layout)?;
    Ok(plan)
}

/// The shape without the fields whose types `--type` has chosen.
pub(super) fn checked_shape(declared: &Shape, layout: &Layout) -> Shape {
    let mut shape = declared.clone();
    for typed in &layout.types {
        if layout.input_column.is_some() || !plan::takes_object(declared) {
            shape = Shape::default();
        }
        shape.properties.remove(&typed.column);
    }
    shape
}

fn entries<'a>(text: &'a str, notes: &mut Vec<String>) -> Result<Vec<Entry<'a>>, String> {
    let content = text.trim_start();
    let values: Result<Vec<&RawValue>, _> = if content.starts_with('[') {
        serde_json::from_str(text)
    } else if content.lines().next().map(str::trim) == Some("{") {
        serde_json::Deserializer::from_str(text)
            .into_iter()
            .collect()
    } else {
        return Ok(lines(text));
    };
    let values =
        values.map_err(|cause| format!("it is not JSON: {}", json::explain(text, &cause)))?;
    let (mut entries, mut line, mut counted) = (Vec::new(), 1, 0);
    for json in values.into_iter().map(RawValue::get) {
        let start = json.as_ptr().addr() - text.as_ptr().addr();
        line += text[counted..start].matches('\n').count();
        counted = start;
        entries.push(Entry { line, json });
    }
    // Rows are told apart by their lines.
    if entries.windows(2).any(|pair| pair[0].line == pair[1].line) {
        notes.push("Several objects share a line, so the lines below count the objects".to_owned());
        for (position, entry) in (1..).zip(&mut entries) {
            entry.line = position;
        }
    }
    Ok(entries)
}

fn lines(text: &str) -> Vec<Entry<'_>> {
    (1..)
        .zip(text.lines())
        // Files that were joined have a byte order mark in the middle.
        .map(|(line, json)| Entry {
            line,
            json: json.trim_start_matches('\u{feff}'),
        })
        .filter(|entry| !entry.json.trim().is_empty())
        .collect()
}

/// A line may lack a field that an option names. If all of them do, the name is misspelled.
fn verify_named_fields(entries: &[Entry<'_>], layout: &Layout) -> Result<(), String> {
    let objects = || {
        entries
            .iter()
            .filter_map(|entry| Object::parse(entry.json).ok())
    };
    let named = layout.attr_column.iter().chain(&layout.ignore_column);
    let mut named = named.chain(&layout.tenant_column);
    let is_missing = |name: &&String| objects().all(|object| object.position(name).is_none());
    match named.find(is_missing) {
        None => Ok(()),
        Some(name) => Err(format!(
            "no line has the field {}; correct its name",
            quoted(name)
        )),
    }
}

fn row(line: usize, content: &str, layout: &Layout, shape: &Shape) -> Result<Row, Refusal> {
    let without_id = |why| Refusal::new(line, String::new(), why);
    let object = Object::parse(content).map_err(without_id)?;
    let id = object.id(layout).map_err(without_id)?;
    let refused = |why| Refusal::new(line, id.clone(), why);
    let mut attributes = BTreeMap::new();
    for name in &layout.attr_column {
        if let Some(value) = object.value(name) {
            attributes.extend(plan::attribute(name, value).map_err(refused)?);
        }
    }
    let input = object.input(layout, shape).map_err(refused)?;
    let tenant = object.tenant(layout).map_err(refused)?;
    Ok(Row {
        line,
        input: written_json::with_integers(&without_white_space(&input), shape),
        id,
        attributes,
        tenant,
    })
}

/// The fields of a line in their order, with their values as JSON.
struct Object<'a> {
    names: Vec<String>,
    values: Vec<&'a str>,
}

impl<'a> Object<'a> {
    fn parse(line: &'a str) -> Result<Self, String> {
        // The parser counts the lines of its own text.
        let value =
            json::value(line).map_err(|why| why.replace("at line 1 column", "at column"))?;
        let object: Self = serde_json::from_str(value.get()).map_err(|_| {
            let line = quoted(line);
            format!("{line} is not an object; write one like {{\"id\":\"order-1\"}}")
        })?;
        let mut names: Vec<&String> = object.names.iter().collect();
        names.sort_unstable();
        if let Some([name, _]) = names.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(format!(
                "it has the field {} twice; remove one of them",
                quoted(name)
            ));
        }
        Ok(object)
    }

    fn position(&self, name: &str) -> Option<usize> {
        let names: Vec<&str> = self.names.iter().map(String::as_str).collect();
        plan::find_name(&names, name)
    }

    fn value(&self, name: &str) -> Option<&'a str> {
        Some(self.values[self.position(name)?])
    }

    fn id(&self, layout: &Layout) -> Result<String, String> {
        let Some(value) = self.value(&layout.id_column) else {
            let name = quoted(&layout.id_column);
            return Err(format!(
                "it has no field {name}; add it, or name another one with --id-column"
            ));
        };
        match serde_json::from_str::<String>(value) {
            Ok(text) => plan::run_id(&text, layout),
            Err(_) if is_digits(value) => plan::run_id(value, layout),
            Err(_) => Err(format!(
                "its id is {}; write a text or a whole number",
                plan::shortened(value)
            )),
        }
    }

    fn tenant(&self, layout: &Layout) -> Result<Option<String>, String> {
        let name = layout.tenant_column.as_ref();
        let Some(value) = name.and_then(|name| self.value(name)) else {
            return Ok(None);
        };
        match serde_json::from_str::<Option<String>>(value) {
            Ok(text) => plan::tenant(&text.unwrap_or_default()),
            Err(_) if is_digits(value) => plan::tenant(value),
            Err(_) => Err(format!(
                "its tenant is {}; write a text or a whole number",
                plan::shortened(value)
            )),
        }
    }

    /// Has the same fields as the input for a row of a table.
    fn input(&self, layout: &Layout, shape: &Shape) -> Result<String, String> {
        if let Some(name) = &layout.input_column {
            let value = self.value(name).map(str::to_owned);
            return value.ok_or_else(|| format!("it has no field {}; add it", quoted(name)));
        }
        let positions = |names: &[String]| -> Vec<usize> {
            names
                .iter()
                .filter_map(|name| self.position(name))
                .collect()
        };
        let (ignored, attributes) = (
            positions(&layout.ignore_column),
            positions(&layout.attr_column),
        );
        let id = self.position(&layout.id_column);
        let tenant = positions(layout.tenant_column.as_slice());
        let has_other_purpose = |index: &usize| {
            id == Some(*index) || attributes.contains(index) || tenant.contains(index)
        };
        let used = (0..self.names.len()).filter(|index| !ignored.contains(index));
        if plan::takes_object(shape) {
            let is_field = |index: &usize| {
                let name = &self.names[*index];
                let is_known = shape.properties.contains_key(name) || shape.aliases.contains(name);
                is_known
                    || shape.is_open
                    || shape.properties.is_empty()
                    || !has_other_purpose(index)
            };
            let field = |index: usize| {
                format!(
                    "{}:{}",
                    Value::from(self.names[index].as_str()),
                    self.values[index]
                )
            };
            let fields: Vec<String> = used.filter(is_field).map(field).collect();
            return Ok(format!("{{{}}}", fields.join(",")));
        }
        let others: Vec<usize> = used.filter(|index| !has_other_purpose(index)).collect();
        match (others.as_slice(), id) {
            _ if shape.kinds == [Kind::Null] => Ok("null".to_owned()),
            (&[index], _) | (&[], Some(index)) => Ok(self.values[index].to_owned()),
            (several, _) => {
                let names = several.iter().map(|index| self.names[*index].as_str());
                Err(plan::choose_input(names))
            }
        }
    }
}

impl<'de> Deserialize<'de> for Object<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(ObjectVisitor)
    }
}

/// A map would hide a field that is there twice.
struct ObjectVisitor;

impl<'de> Visitor<'de> for ObjectVisitor {
    type Value = Object<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Object<'de>, A::Error> {
        let (mut names, mut values) = (Vec::new(), Vec::new());
        while let Some((name, value)) = fields.next_entry::<String, &'de RawValue>()? {
            names.push(name);
            values.push(value.get());
        }
        Ok(Object { names, values })
    }
}
