//! Writes the result types as classes for Python.

use super::{super::COMMAND, Declaration, Field, Kind, Results, replace_between, wrap};

const IMPORTS: &str = "from __future__ import annotations

from datetime import datetime
from typing import Any, ClassVar, Literal

# Pickles of earlier releases name this module for all of these.
from ._resource import Explanation, Intent, Outcome, Resource, Status, StreamBatch, StreamToken  # noqa: F401";

pub(in super::super) fn file(results: &Results) -> String {
    let head = format!(
        "\"\"\"What a client reads: runs, attempts, waits, requests, streams, schedules and previews.\"\"\"\n\n\
         # Generated from `client/src/host/guest_types/results.toml` by:\n# {COMMAND}\n\n{IMPORTS}"
    );
    let classes = results.declarations.iter().map(|one| class(results, one));
    let parts: Vec<String> = std::iter::once(head).chain(classes).collect();
    parts.join("\n\n\n") + "\n"
}

fn class(results: &Results, declaration: &Declaration) -> String {
    let fields = results.fields_of(declaration);
    let base = declaration.extends.as_deref().unwrap_or("Resource");
    let mut lines = vec![format!("class {}({base}):", declaration.name)];
    lines.extend(wrap(&text(&declaration.about), "    \"\"\"", "    "));
    lines.extend([String::new(), "    Attributes:".to_owned()]);
    for field in &fields {
        let mut about = format!("{}: {}", field.name, text(&field.about));
        if field.key != field.name {
            about = format!("{about} Its key in the dictionary is \"{}\".", field.key);
        }
        lines.extend(wrap(&about, "        ", "            "));
    }
    lines.extend(["    \"\"\"".to_owned(), String::new()]);
    if !declaration.keys.is_empty() {
        lines.push(format!("    _keys: ClassVar = {:?}\n", declaration.keys));
    }
    lines.extend(fields.iter().map(|field| attribute(results, field)));
    lines.join("\n")
}

fn attribute(results: &Results, field: &Field) -> String {
    let or_none = if field.is_nullable { " | None" } else { "" };
    format!(
        "    {}: {}{or_none}",
        field.name,
        hint(results, &field.kind)
    )
}

fn hint(results: &Results, kind: &Kind) -> String {
    match kind {
        Kind::Any => "Any".to_owned(),
        Kind::Boolean => "bool".to_owned(),
        Kind::Integer => "int".to_owned(),
        Kind::String => "str".to_owned(),
        Kind::Time => "datetime".to_owned(),
        Kind::Attributes => "dict[str, str | int | bool]".to_owned(),
        Kind::Words(Some(name), _) if name == "Status" => name.clone(),
        Kind::Words(_, words) => format!("Literal[{}]", words.join(", ")),
        Kind::List(item) => format!("list[{}]", hint(results, item)),
        Kind::Resource(name) => results
            .declaration_of(name)
            .map_or(name, |one| &one.name)
            .clone(),
    }
}

fn text(neutral: &str) -> String {
    replace_between(neutral, ('[', ']'), |link| format!("`{link}`")).replace("null", "None")
}
