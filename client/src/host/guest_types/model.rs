//! Reads JSON schemas as the few kinds of types that both Python and TypeScript have.
//!
//! The variants of an enum become the optional fields of one record, so a guest asks for a variant as for a field.
//! A record without a name in Rust is named after its place: `Action::Sleep` becomes `ActionSleep`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::Schemas;

pub(super) type Definitions = BTreeMap<String, Definition>;

pub(super) enum Definition {
    Alias(Type),
    Record(Vec<Field>),
}

pub(super) struct Field {
    pub(super) name: String,
    pub(super) value: Type,
    pub(super) is_required: bool,
    pub(super) description: Option<String>,
}

pub(super) enum Type {
    Any,
    Null,
    Boolean,
    Integer,
    Float,
    String,
    /// One of these strings, each in quotes.
    Literals(Vec<String>),
    List(Box<Type>),
    Map(Box<Type>),
    Union(Vec<Type>),
    Named(String),
}

pub(super) fn read(schemas: &Schemas) -> Definitions {
    let mut reader = Reader {
        schemas,
        definitions: Definitions::new(),
    };
    for (name, parts) in &schemas.0 {
        let definition = match parts.as_slice() {
            [schema] if !is_record(schema) => {
                Definition::Alias(reader.type_of(&format!("{name}Fields"), schema))
            }
            _ => Definition::Record(reader.joined_fields(name, parts)),
        };
        reader.define(name, definition);
    }
    reader.define("Empty", Definition::Record(Vec::new()));
    reader.definitions
}

struct Reader<'a> {
    schemas: &'a Schemas,
    definitions: Definitions,
}

impl Reader<'_> {
    fn define(&mut self, name: &str, definition: Definition) {
        let earlier = self.definitions.insert(name.to_owned(), definition);
        assert!(earlier.is_none(), "two types have the name {name}");
    }

    /// If the schema has a record without a name, this defines it as `name`.
    fn type_of(&mut self, name: &str, schema: &Value) -> Type {
        if let Some(target) = target_of(schema) {
            return Type::Named(target.to_owned());
        }
        if is_record(schema) {
            return self.record(name, schema);
        }
        if let Some(variants) = schema["oneOf"].as_array() {
            return self.union(name, variants);
        }
        if let Some(literals) = schema["enum"].as_array() {
            return Type::Literals(literals.iter().map(Value::to_string).collect());
        }
        match &schema["type"] {
            Value::Null => Type::Any,
            Value::Array(kinds) => Type::Union(
                kinds
                    .iter()
                    .map(|kind| self.of_kind(name, kind, schema))
                    .collect(),
            ),
            kind => self.of_kind(name, kind, schema),
        }
    }

    fn of_kind(&mut self, name: &str, kind: &Value, schema: &Value) -> Type {
        match kind.as_str() {
            Some("null") => Type::Null,
            Some("boolean") => Type::Boolean,
            Some("integer") => Type::Integer,
            Some("number") => Type::Float,
            Some("string") => Type::String,
            Some("array") => Type::List(self.type_of(name, &schema["items"]).into()),
            Some("object") => Type::Map(self.type_of(name, &schema["additionalProperties"]).into()),
            _ => panic!("{name} has the unknown type {kind}"),
        }
    }

    fn union(&mut self, name: &str, variants: &[Value]) -> Type {
        let (records, others): (Vec<_>, Vec<_>) = variants.iter().partition(|one| is_record(one));
        let mut types: Vec<_> = others.iter().map(|one| self.type_of(name, one)).collect();
        if !records.is_empty() {
            types.push(self.record(name, &json!({ "oneOf": records })));
        }
        types.sort_by_key(|one| matches!(one, Type::Null));
        Type::Union(types)
    }

    fn record(&mut self, name: &str, schema: &Value) -> Type {
        let fields = self.fields(name, schema);
        if fields.is_empty() {
            return Type::Named("Empty".to_owned());
        }
        self.define(name, Definition::Record(fields));
        Type::Named(name.to_owned())
    }

    fn fields(&mut self, record: &str, schema: &Value) -> Vec<Field> {
        if let Some(flattened) = target_of(schema) {
            // The records in these fields are defined together with the flattened type.
            let mut reader = Reader {
                schemas: self.schemas,
                definitions: Definitions::new(),
            };
            return reader.joined_fields(flattened, &self.schemas.0[flattened]);
        }
        if let Some(parts) = schema["allOf"].as_array() {
            return self.joined_fields(record, parts);
        }
        if let Some(variants) = schema["oneOf"].as_array() {
            let mut fields = self.joined_fields(record, variants);
            for field in &mut fields {
                field.is_required = false;
            }
            return fields;
        }
        let required = schema["required"].as_array();
        let properties = schema["properties"].as_object().into_iter().flatten();
        let fields = properties.map(|(name, property)| Field {
            name: name.clone(),
            value: self.type_of(&format!("{record}{}", pascal_case(name)), property),
            is_required: required.is_some_and(|all| all.contains(&json!(name))),
            description: property["description"]
                .as_str()
                .map(|text| text.replace('\n', " ")),
        });
        fields.collect()
    }

    fn joined_fields(&mut self, record: &str, parts: &[Value]) -> Vec<Field> {
        let fields = parts.iter().flat_map(|part| self.fields(record, part));
        fields.collect()
    }
}

pub(super) fn target_of(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.rsplit('/').next()
}

fn is_record(schema: &Value) -> bool {
    if let Some(variants) = schema["oneOf"].as_array() {
        return variants.iter().all(is_record);
    }
    let is_map = schema["additionalProperties"].is_object();
    schema["allOf"].is_array() || (schema["type"] == "object" && !is_map)
}

fn pascal_case(name: &str) -> String {
    let capitalize = |word: &str| word[..1].to_uppercase() + &word[1..];
    name.split('_').map(capitalize).collect()
}
