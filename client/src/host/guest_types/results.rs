//! Reads the result types of both guests: their fields from the HTTP API, and their words from `results.toml`.

pub(super) mod python;
pub(super) mod typescript;

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::model::target_of;

const LINE_CHARACTERS_MAX: usize = 120;

#[derive(Deserialize)]
struct Declarations {
    result: Vec<Declaration>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Declaration {
    name: String,
    /// Its name in the HTTP API, if that is another one.
    resource: Option<String>,
    typescript_name: Option<String>,
    /// What TypeScript has instead, so that nothing is generated there.
    typescript_has: Option<String>,
    /// Whether it has only the listed fields, and leaves the others to the types that extend it.
    #[serde(default)]
    is_base: bool,
    extends: Option<String>,
    about: String,
    /// Whether TypeScript has to say how it reads large integers.
    #[serde(default)]
    has_payloads: bool,
    /// The keys of the fields that have another name than in the JSON.
    #[serde(default)]
    keys: BTreeMap<String, String>,
    /// For fields of which guests know more than the resource says.
    #[serde(default)]
    schemas: BTreeMap<String, Value>,
    #[serde(default)]
    typescript_types: BTreeMap<String, String>,
    /// Names and texts.
    fields: Vec<(String, String)>,
}

struct Field {
    name: String,
    key: String,
    about: String,
    kind: Kind,
    is_nullable: bool,
    is_required: bool,
}

enum Kind {
    Any,
    Boolean,
    Integer,
    String,
    Time,
    Attributes,
    /// The name of an enum, if it has one, and its words.
    Words(Option<String>, Vec<String>),
    List(Box<Kind>),
    Resource(String),
}

pub(super) struct Results {
    declarations: Vec<Declaration>,
    resources: Value,
}

impl Declaration {
    fn resource(&self) -> &str {
        self.resource.as_ref().unwrap_or(&self.name)
    }

    fn key_of<'a>(&'a self, field: &'a str) -> &'a str {
        self.keys.get(field).map_or(field, String::as_str)
    }
}

impl Results {
    pub(super) fn read(openapi: &str) -> Self {
        let declarations: Declarations = toml::from_str(include_str!("results.toml")).unwrap();
        let mut openapi: Value = serde_json::from_str(openapi).unwrap();
        Self {
            declarations: declarations.result,
            resources: openapi["components"]["schemas"].take(),
        }
    }

    /// `None` for a resource whose type each guest has written by hand.
    fn declaration_of(&self, resource: &str) -> Option<&Declaration> {
        let mut all = self.declarations.iter();
        all.find(|one| one.resource() == resource && !one.is_base)
    }

    fn base_of(&self, declaration: &Declaration) -> Option<&Declaration> {
        let base = declaration.extends.as_ref()?;
        self.declarations.iter().find(|one| one.name == *base)
    }

    /// Without those of its base.
    fn fields_of(&self, declaration: &Declaration) -> Vec<Field> {
        let resource = &self.resources[declaration.resource()];
        let properties = resource["properties"].as_object().unwrap();
        let inherited = self
            .base_of(declaration)
            .map_or(&[][..], |base| &base.fields);
        let is_listed = |key: &str| {
            let mut listed = declaration.fields.iter().chain(inherited);
            listed.any(|(name, _)| declaration.key_of(name) == key)
        };
        let unlisted = properties
            .iter()
            .filter(|(key, _)| !declaration.is_base && !is_listed(key));
        let unlisted = unlisted.map(|(key, schema)| (key.clone(), description_of(key, schema)));
        let fields = declaration.fields.iter().cloned().chain(unlisted);
        let field = |(name, about): (String, String)| {
            let key = declaration.key_of(&name).to_owned();
            let schema = properties.get(&key);
            let schema =
                schema.unwrap_or_else(|| panic!("{} has no {key}", declaration.resource()));
            let (schema, is_nullable) =
                without_null(declaration.schemas.get(&name).unwrap_or(schema));
            Field {
                is_required: resource["required"]
                    .as_array()
                    .unwrap()
                    .contains(&key.as_str().into()),
                kind: self.kind_of(&schema),
                name,
                key,
                about,
                is_nullable,
            }
        };
        fields.map(field).collect()
    }

    fn kind_of(&self, schema: &Value) -> Kind {
        let target = target_of(schema);
        let schema = target.map_or(schema, |target| &self.resources[target]);
        if let Some(words) = schema["enum"].as_array() {
            let words = words.iter().map(Value::to_string).collect();
            return Kind::Words(target.map(str::to_owned), words);
        }
        match (target, schema["type"].as_str()) {
            (Some("BTreeMap"), _) => Kind::Attributes,
            (Some(target), _) => Kind::Resource(target.to_owned()),
            (None, None) => Kind::Any,
            (None, Some("boolean")) => Kind::Boolean,
            (None, Some("integer")) => Kind::Integer,
            (None, Some("string")) if schema["format"] == "date-time" => Kind::Time,
            (None, Some("string")) => Kind::String,
            (None, Some("array")) => Kind::List(self.kind_of(&schema["items"]).into()),
            (None, Some(other)) => panic!("results have no fields of the type {other} so far"),
        }
    }
}

/// The schema of a value that is not null, and whether it may be null.
fn without_null(schema: &Value) -> (Value, bool) {
    if let Some(variants) = schema["oneOf"].as_array() {
        let value = variants.iter().find(|variant| variant["type"] != "null");
        return (value.unwrap().clone(), true);
    }
    let mut value = schema.clone();
    let types = schema["type"].as_array();
    if let Some(types) = types {
        value["type"] = types[0].clone();
    }
    (value, types.is_some())
}

fn description_of(key: &str, schema: &Value) -> String {
    let (value, _) = without_null(schema);
    let text = schema["description"]
        .as_str()
        .or(value["description"].as_str());
    let text = text.unwrap_or_else(|| panic!("give the field {key} a doc comment"));
    text.replace('\n', " ").replace("`null`", "null")
}

/// Replaces each part of a text that is between these marks, together with them.
fn replace_between(
    text: &str,
    (open, close): (char, char),
    replace: impl Fn(&str) -> String,
) -> String {
    let (mut replaced, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once(open)
        && let Some((part, after)) = after.split_once(close)
    {
        replaced += before;
        replaced += &replace(part);
        rest = after;
    }
    replaced + rest
}

/// Breaks a text into lines that begin with `first`, and then with `others`.
fn wrap(text: &str, first: &str, others: &str) -> Vec<String> {
    let mut words = text.split(' ');
    let mut lines = vec![format!("{first}{}", words.next().unwrap_or_default())];
    for word in words {
        let line = lines.last_mut().unwrap();
        if line.len() + 1 + word.len() <= LINE_CHARACTERS_MAX {
            line.extend([" ", word]);
        } else {
            lines.push(format!("{others}{word}"));
        }
    }
    lines
}
