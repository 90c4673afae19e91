//! Writes the types of the protocol as a stub file for Python.

use super::{
    COMMAND,
    model::{Definition, Definitions, Field, Type},
};

pub(super) fn file(definitions: &Definitions) -> String {
    let mut lines = vec![
        "# The messages of the host. They are generated from its types in Rust by:".to_owned(),
        format!("# {COMMAND}"),
        String::new(),
        "from typing import Any, Literal, NotRequired, TypeAlias, TypedDict".to_owned(),
    ];
    for (name, definition) in definitions {
        lines.push(String::new());
        match definition {
            Definition::Alias(value) => lines.push(format!("{name}: TypeAlias = {}", hint(value))),
            Definition::Record(fields) if fields.is_empty() => {
                lines.push(format!("class {name}(TypedDict): ..."));
            }
            Definition::Record(fields) => {
                lines.push(format!("class {name}(TypedDict):"));
                lines.extend(fields.iter().map(field));
            }
        }
    }
    lines.join("\n") + "\n"
}

fn field(field: &Field) -> String {
    let (name, value) = (&field.name, hint(&field.value));
    let line = if field.is_required {
        format!("    {name}: {value}")
    } else {
        format!("    {name}: NotRequired[{value}]")
    };
    match &field.description {
        Some(text) => format!("    # {text}\n{line}"),
        None => line,
    }
}

fn hint(value: &Type) -> String {
    match value {
        Type::Any => "Any".to_owned(),
        Type::Null => "None".to_owned(),
        Type::Boolean => "bool".to_owned(),
        Type::Integer => "int".to_owned(),
        Type::Float => "float".to_owned(),
        Type::String => "str".to_owned(),
        Type::Literals(literals) => format!("Literal[{}]", literals.join(", ")),
        Type::List(item) => format!("list[{}]", hint(item)),
        Type::Map(item) => format!("dict[str, {}]", hint(item)),
        Type::Union(types) => types.iter().map(hint).collect::<Vec<_>>().join(" | "),
        Type::Named(name) => name.clone(),
    }
}
