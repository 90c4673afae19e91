//! The runs that a file asks for and its refused rows, with the rules that hold for both formats.

use std::collections::{BTreeMap, HashMap, HashSet};

use holdfast::Attribute;
use holdfast_proto::{
    json::exact_digest,
    names,
    shape::{Kind, Shape},
};

use super::{Layout, columns, json_lines, json_strings, table::folded, written_json};
use crate::words;

/// Messages show this many characters of a value.
const SHOWN_CHARACTERS_MAX: usize = 60;

const DOES_NOT_FIT: &str = "does not fit";

#[derive(Debug, Default)]
pub(super) struct Plan {
    /// They are in the order of the file, and no two of them have the same id.
    pub rows: Vec<Row>,
    pub refused: Vec<Refusal>,
    /// What a person should know about how the file was read.
    pub notes: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Row {
    pub line: usize,
    pub id: String,
    /// JSON on one line.
    pub input: String,
    pub attributes: BTreeMap<String, Attribute>,
    pub tenant: Option<String>,
}

#[derive(Debug, Clone)]
pub(super) struct Refusal {
    pub line: usize,
    /// It is empty if the row has no valid id.
    pub id: String,
    pub why: String,
}

impl Refusal {
    pub(super) fn new(line: usize, id: String, why: String) -> Self {
        Self { line, id, why }
    }
}

impl Plan {
    /// Reads CSV or JSON. An error concerns the whole file.
    pub(super) fn read(text: &str, layout: &Layout, shape: &Shape) -> Result<Self, String> {
        let (declared, is_json) = (shape.as_declared(), json_lines::is_json(text));
        let mut plan = if is_json {
            let mut plan = json_lines::read(text, layout, declared)?;
            json_strings::convert(&mut plan, layout, shape)?;
            plan
        } else {
            columns::read(text, layout, declared)?
        };
        plan.refuse_mismatches(shape, DOES_NOT_FIT);
        if is_json {
            let checked = json_lines::checked_shape(declared, layout);
            plan.refuse_inputs(DOES_NOT_FIT, |input| {
                written_json::verify(input, &checked, layout.decimal)
            });
        }
        plan.refuse_contradictions();
        plan.skip_repeats();
        plan.refused.sort_by_key(|refusal| refusal.line);
        Ok(plan)
    }

    /// Refuses the rows that another version than the current one cannot read, because their runs may get it.
    pub(super) fn refuse_unfit_for(&mut self, other: &Shape) {
        let verdict = "does not fit another version that new runs get";
        self.refuse_mismatches(other, verdict);
        self.refuse_inputs(verdict, |input| {
            written_json::verify(input, other.as_declared(), None)
        });
        self.refused.sort_by_key(|refusal| refusal.line);
    }

    /// Refuses what nodes would refuse, and inputs that lack a field.
    fn refuse_mismatches(&mut self, shape: &Shape, verdict: &str) {
        for shape in [shape, &written_json::required_fields(shape.as_declared())] {
            self.refuse_inputs(verdict, |input| {
                shape
                    .check(input.as_bytes())
                    .map_err(|mismatch| mismatch.to_string())
            });
        }
    }

    fn refuse_inputs(&mut self, verdict: &str, verify: impl Fn(&str) -> Result<(), String>) {
        self.refuse_rows(|row| {
            let why = verify(&row.input).err()?;
            Some(format!(
                "the input {} {verdict}: {why}",
                shortened(&row.input)
            ))
        });
    }

    fn refuse_rows(&mut self, why_refused: impl Fn(&Row) -> Option<String>) {
        self.rows.retain(|row| {
            let refusal = why_refused(row).map(|why| Refusal::new(row.line, row.id.clone(), why));
            let is_accepted = refusal.is_none();
            self.refused.extend(refusal);
            is_accepted
        });
    }

    /// If rows with the same id differ, it is unclear which of them is right. So none of them starts, not even if the others
    /// are refused anyway.
    fn refuse_contradictions(&mut self) {
        let mut first_rows: HashMap<&str, &Row> = HashMap::new();
        let mut lines: HashMap<String, [usize; 2]> = HashMap::new();
        for row in &self.rows {
            let first = *first_rows.entry(&row.id).or_insert(row);
            if first.line != row.line && !first.has_same_values(row) {
                lines
                    .entry(row.id.clone())
                    .or_insert([first.line, row.line]);
            }
        }
        for refusal in &self.refused {
            if let Some(first) = first_rows.get(refusal.id.as_str()) {
                lines.insert(refusal.id.clone(), [first.line, refusal.line]);
            }
        }
        self.refuse_rows(|row| {
            let other = lines.get(&row.id)?.iter().find(|line| **line != row.line)?;
            Some(format!(
                "the id {} is also in line {other}, with other values; remove one of the rows, or give it another id",
                quoted(&row.id)
            ))
        });
    }

    fn skip_repeats(&mut self) {
        let (mut ids, mut repeats) = (HashSet::new(), Vec::new());
        self.rows.retain(|row| {
            let is_first = ids.insert(row.id.clone());
            if !is_first {
                repeats.push((row.line, row.id.clone()));
            }
            is_first
        });
        if let Some((line, id)) = repeats.first() {
            self.notes.push(format!(
                "Skipped {} with the same id and values as an earlier one, such as {} in line {line}",
                words::count(repeats.len(), "row"),
                quoted(id)
            ));
        }
    }
}

impl Row {
    fn has_same_values(&self, other: &Self) -> bool {
        let digest = |row: &Self| exact_digest(row.input.as_bytes());
        digest(self) == digest(other)
            && self.attributes == other.attributes
            && self.tenant == other.tenant
    }
}

/// Whether the columns are the fields of the input. An enum is a single value, although it may be an object.
pub(super) fn takes_object(shape: &Shape) -> bool {
    (shape.kinds.is_empty() && shape.formats.is_empty())
        || (shape.kinds.contains(&Kind::Object) && shape.words.is_empty())
}

/// Asks which of these columns is the input of a workflow that takes a single value.
pub(super) fn choose_input<'a>(columns: impl Iterator<Item = &'a str>) -> String {
    let columns: Vec<String> = columns.map(quoted).collect();
    format!(
        "the input of the workflow is a single value; choose one of {} with --input-column",
        columns.join(", ")
    )
}

/// The position of this name, or of the only one that differs from it in letter case, spaces and signs alone.
pub(super) fn find_name(names: &[&str], wanted: &str) -> Option<usize> {
    if let Some(exact) = names.iter().position(|name| *name == wanted) {
        return Some(exact);
    }
    let wanted = folded(wanted);
    let mut similar = (0..names.len()).filter(|index| folded(names[*index]) == wanted);
    similar.next().filter(|_| similar.next().is_none())
}

/// The id of the run for this cell, in the form in which nodes compare ids.
pub(super) fn run_id(cell: &str, layout: &Layout) -> Result<String, String> {
    let cell = names::normalize(cell);
    if cell.is_empty() {
        let column = quoted(&layout.id_column);
        return Err(format!(
            "{column} is empty; fill in an id, or remove the row"
        ));
    }
    let id = format!("{}{cell}", layout.id_prefix);
    let what = format!("the id {}", quoted(&id));
    if id.contains('~') {
        return Err(format!(
            "{what} has a ~, which only child runs may have; replace it"
        ));
    }
    names::parse(&what, &id).map(String::from)
}

/// The tenant for this cell, in the form in which nodes compare tenants. There is none for an empty cell.
pub(super) fn tenant(cell: &str) -> Result<Option<String>, String> {
    if names::normalize(cell).is_empty() {
        return Ok(None);
    }
    let tenant = names::parse(&format!("the tenant {}", quoted(cell)), cell)?;
    Ok(Some(tenant.into_owned()))
}

/// The attribute for a value in JSON. There is none for `null` and for an empty text.
pub(super) fn attribute(name: &str, json: &str) -> Result<Option<(String, Attribute)>, String> {
    let value = serde_json::from_str::<Option<Attribute>>(json);
    let value = value.unwrap_or_else(|_| Some(Attribute::Text(json.to_owned())));
    if let Some(Attribute::Text(text)) = &value {
        if names::normalize(text).is_empty() {
            return Ok(None);
        }
        let checked = names::attribute_text(text);
        checked.map_err(|why| format!("{} cannot be the attribute {name}: {why}", quoted(text)))?;
    }
    Ok(value.map(|value| (name.to_owned(), value)))
}

/// The beginning of a long value.
pub(super) fn shortened(value: &str) -> String {
    match value.char_indices().nth(SHOWN_CHARACTERS_MAX) {
        Some((end, _)) => format!("{}…", &value[..end]),
        None => value.to_owned(),
    }
}

/// Writes a value of the file for a message.
pub(super) fn quoted(value: &str) -> String {
    format!("{:?}", shortened(value))
}
