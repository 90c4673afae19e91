//! Writes the result types as interfaces for TypeScript, each with the function that reads it from JSON.

use super::{
    super::COMMAND, Declaration, Field, Kind, LINE_CHARACTERS_MAX, Results, replace_between, wrap,
};

const IMPORTS: &str = r#"import type { Status } from "../status.ts";
import { type Intent, type Outcome, readIntent, readOutcome } from "./operations.ts";
import { date, listOf, reader } from "./reader.ts";
import type { Overlap, StoredAttributes } from "./values.ts";"#;
/// The enums that have names of their own.
const NAMED_WORDS: [&str; 2] = ["Status", "Overlap"];
const PAYLOADS: &str = "Its payloads are plain JSON, in which an integer that `number` cannot hold exactly is a `bigint`.";

pub(in super::super) fn file(results: &Results) -> String {
    let mut parts = vec![
        format!(
            "// What a client reads. Generated from `client/src/host/guest_types/results.toml` by:\n// {COMMAND}"
        ),
        IMPORTS.to_owned(),
    ];
    for declaration in results
        .declarations
        .iter()
        .filter(|one| one.typescript_has.is_none())
    {
        parts.push(interface(results, declaration));
        parts.extend((!declaration.is_base).then(|| reader(results, declaration)));
    }
    parts.join("\n\n") + "\n"
}

fn name_of(declaration: &Declaration) -> &str {
    let name = declaration
        .typescript_has
        .as_ref()
        .or(declaration.typescript_name.as_ref());
    name.unwrap_or(&declaration.name)
}

fn interface(results: &Results, declaration: &Declaration) -> String {
    let about = text(&declaration.about);
    let paragraphs = [
        Some(about.as_str()),
        declaration.has_payloads.then_some(PAYLOADS),
    ];
    let paragraphs: Vec<&str> = paragraphs.into_iter().flatten().collect();
    let base = results.base_of(declaration);
    let extends = base.map_or_default(|base| format!(" extends {}", name_of(base)));
    let mut lines = vec![
        comment("", &paragraphs),
        format!("export interface {}{extends} {{", name_of(declaration)),
    ];
    for field in results.fields_of(declaration) {
        let known = declaration.typescript_types.get(&field.name).cloned();
        let value = known.unwrap_or_else(|| annotation(results, &field.kind));
        let mark = if field.is_required { "" } else { "?" };
        let or_null = if field.is_nullable { " | null" } else { "" };
        lines.push(comment("  ", &[&text(&field.about)]));
        lines.push(format!(
            "  {}{mark}: {value}{or_null};",
            camel_case(&field.name)
        ));
    }
    lines.join("\n") + "\n}"
}

fn reader(results: &Results, declaration: &Declaration) -> String {
    let base = results.base_of(declaration);
    let mut fields = base.map_or_default(|base| results.fields_of(base));
    fields.extend(results.fields_of(declaration));
    let converted = |field: &Field| {
        let read = conversion(results, &field.kind)?;
        Some(format!("{}: {read}", camel_case(&field.name)))
    };
    let conversions: Vec<String> = fields.iter().filter_map(converted).collect();
    let keys = declaration.keys.iter();
    let keys: Vec<String> = keys
        .map(|(name, key)| format!("{key}: \"{}\"", camel_case(name)))
        .collect();
    let name = name_of(declaration);
    format!(
        "/** @internal */\nexport const read{name} = reader<{name}>({}, {});",
        object(&conversions),
        object(&keys)
    )
}

fn object(entries: &[String]) -> String {
    if entries.is_empty() {
        return "{}".to_owned();
    }
    format!("{{\n  {},\n}}", entries.join(",\n  "))
}

/// `None` if the JSON is the value.
fn conversion(results: &Results, kind: &Kind) -> Option<String> {
    match kind {
        Kind::Time => Some("date".to_owned()),
        Kind::List(item) => Some(format!("listOf({})", conversion(results, item)?)),
        Kind::Resource(name) => match results.declaration_of(name) {
            Some(declaration) if declaration.typescript_has.is_some() => None,
            declaration => Some(format!(
                "read{}",
                declaration.map_or(name.as_str(), name_of)
            )),
        },
        Kind::Any
        | Kind::Boolean
        | Kind::Integer
        | Kind::String
        | Kind::Attributes
        | Kind::Words(..) => None,
    }
}

fn annotation(results: &Results, kind: &Kind) -> String {
    match kind {
        Kind::Any => "unknown".to_owned(),
        Kind::Boolean => "boolean".to_owned(),
        Kind::Integer => "number".to_owned(),
        Kind::String => "string".to_owned(),
        Kind::Time => "Date".to_owned(),
        Kind::Attributes => "StoredAttributes".to_owned(),
        Kind::Words(Some(name), _) if NAMED_WORDS.contains(&name.as_str()) => name.clone(),
        Kind::Words(_, words) => words.join(" | "),
        Kind::List(item) => format!("{}[]", annotation(results, item)),
        Kind::Resource(name) => results
            .declaration_of(name)
            .map_or(name.as_str(), name_of)
            .to_owned(),
    }
}

fn comment(indent: &str, paragraphs: &[&str]) -> String {
    let one_line = format!("{indent}/** {} */", paragraphs[0]);
    if paragraphs.len() == 1 && one_line.len() <= LINE_CHARACTERS_MAX {
        return one_line;
    }
    let margin = format!("{indent} * ");
    let paragraphs = paragraphs
        .iter()
        .map(|text| wrap(text, &margin, &margin).join("\n"));
    let body = paragraphs
        .collect::<Vec<_>>()
        .join(&format!("\n{indent} *\n"));
    format!("{indent}/**\n{body}\n{indent} */")
}

fn text(neutral: &str) -> String {
    let text = replace_between(neutral, ('`', '`'), |name| {
        format!("`{}`", camel_case(name))
    });
    let text = replace_between(&text, ('[', ']'), |link| {
        format!("{{@link {}}}", camel_case(link))
    });
    replace_between(&text, ('"', '"'), |word| format!("`\"{word}\"`")).replace("null", "`null`")
}

/// Codes such as `TIMED_OUT` stay as they are.
fn camel_case(name: &str) -> String {
    if !name.contains(char::is_lowercase) {
        return name.to_owned();
    }
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| {
        name + &word[..1].to_uppercase() + &word[1..]
    })
}
