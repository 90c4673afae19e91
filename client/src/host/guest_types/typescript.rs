//! Writes the types of the protocol as a module for TypeScript.

use super::{
    COMMAND,
    model::{Definition, Definitions, Field, Type},
};

pub(super) fn file(definitions: &Definitions) -> String {
    let mut lines = vec![
        "// The messages of the host. They are generated from its types in Rust by:".to_owned(),
        format!("// {COMMAND}"),
    ];
    for (name, definition) in definitions {
        lines.push(String::new());
        match definition {
            Definition::Alias(value) => {
                lines.push(format!("export type {name} = {};", annotation(value)));
            }
            Definition::Record(fields) if fields.is_empty() => {
                lines.push(format!("export type {name} = Record<string, never>;"));
            }
            Definition::Record(fields) => {
                lines.push(format!("export interface {name} {{"));
                lines.extend(fields.iter().map(field));
                lines.push("}".to_owned());
            }
        }
    }
    lines.join("\n") + "\n"
}

fn field(field: &Field) -> String {
    let mark = if field.is_required { "" } else { "?" };
    let line = format!("  {}{mark}: {};", field.name, annotation(&field.value));
    match &field.description {
        Some(text) => format!("  /** {text} */\n{line}"),
        None => line,
    }
}

fn annotation(value: &Type) -> String {
    match value {
        Type::Any => "unknown".to_owned(),
        Type::Null => "null".to_owned(),
        Type::Boolean => "boolean".to_owned(),
        Type::Integer | Type::Float => "number".to_owned(),
        Type::String => "string".to_owned(),
        Type::Literals(literals) => literals.join(" | "),
        Type::List(item) => format!("Array<{}>", annotation(item)),
        Type::Map(item) => format!("Record<string, {}>", annotation(item)),
        Type::Union(types) => types.iter().map(annotation).collect::<Vec<_>>().join(" | "),
        Type::Named(name) => name.clone(),
    }
}
