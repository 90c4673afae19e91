//! Replaces every text in an exported run that may have come from data.
//!
//! Only the fields that are listed here stay. So a field that is added later shows nothing by mistake.

use std::collections::HashMap;

use serde_json::{Map, Value};

/// Fields whose texts come from Holdfast, or from constants in the code of a workflow.
const KEPT: [&str; 36] = [
    "action",
    "after",
    "arrived",
    "at",
    "certainty",
    "code",
    "driver_fence",
    "due",
    "ended",
    "fence",
    "handlers",
    "kind",
    "name",
    "position",
    "probe",
    "request",
    "requests",
    "revision",
    "schema",
    "scope",
    "send_after",
    "session",
    "signal",
    "started",
    "starts",
    "state",
    "status",
    "step",
    "stream",
    "timeout",
    "undo",
    "unread_signals",
    "until",
    "version",
    "view",
    "workflow",
];

/// Fields that have the names of attributes as their keys.
const ATTRIBUTES: [&str; 2] = ["attribute", "attributes"];

/// Gives equal texts the same number, so that readers still see which steps share a limit or an error.
#[derive(Default)]
pub(super) struct Redactor(HashMap<String, usize>);

impl Redactor {
    /// Redacts a document without payloads.
    pub(super) fn redact(&mut self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.replacement(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.redact(item)),
            Value::Object(fields) => {
                for (field, value) in fields {
                    self.redact_field(field, value);
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    fn redact_field(&mut self, field: &str, value: &mut Value) {
        match value {
            Value::Object(attributes) if ATTRIBUTES.contains(&field) => {
                let names = attributes.keys().map(|name| self.replacement(name));
                let redacted: Map<_, _> = names.map(|name| (name, "redacted".into())).collect();
                *attributes = redacted;
            }
            // The operation that sets an attribute is named after it.
            Value::String(name) if field == "name" => {
                if let Some(attribute) = name.strip_prefix("attribute.") {
                    *name = format!("attribute.{}", self.replacement(attribute));
                }
            }
            // In an entity, these two fields have the ID of a request.
            Value::String(scope) if field == "scope" && scope.starts_with('@') => {
                *scope = format!("@{}", self.replacement(&scope[1..]));
            }
            Value::Object(_) if field == "request" => self.redact(value),
            _ if KEPT.contains(&field) => {}
            _ => self.redact(value),
        }
    }

    fn replacement(&mut self, text: &str) -> String {
        if text.is_empty() {
            return String::new();
        }
        let next = self.0.len() + 1;
        format!("redacted-{}", self.0.entry(text.to_owned()).or_insert(next))
    }
}
