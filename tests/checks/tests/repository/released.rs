//! Checks that today's interfaces still have everything that the manual of the last release shows.
//!
//! `tests/released/` has the interfaces of this release. This test turns an interface into a list of
//! facts, such as a route, a field with its type and number, or a flag with its default. Every
//! released fact must still be true, unless `breaks.txt` lists it. `tests/released/README.md` lists
//! the tests of programs, data and nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

use super::root;

type Facts = BTreeSet<String>;

/// Turns the text of an interface into facts.
type Parser = fn(&str) -> Facts;

/// The pages with interfaces in `docs/`, and the parser for each. The `.proto` files of a release are interfaces as well.
const PAGES: &[(&str, Parser)] = &[
    ("openapi.json", openapi_facts),
    ("reference/cli.md", command_line_facts),
    ("reference/settings.md", |text| table_facts(text, 2)),
    ("reference/metrics.md", |text| table_facts(text, 2)),
    ("reference/errors.md", |text| table_facts(text, 4)),
];

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|cause| panic!("{}: {cause}", path.display()))
}

fn read_compressed(path: &Path) -> String {
    let output = Command::new("gzip").arg("-dc").arg(path).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the routes with their parameters and responses, the fields of schemas with their types,
/// and the required fields of requests.
fn openapi_facts(text: &str) -> Facts {
    let document: Value = serde_json::from_str(text).unwrap();
    let mut facts = Facts::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for (method, call) in methods.as_object().unwrap() {
            let call_name = format!("{method} {path}");
            for parameter in call["parameters"].as_array().into_iter().flatten() {
                let (place, name) = (&parameter["in"], &parameter["name"]);
                let required = parameter["required"] == true;
                let schema = without_documentation(&parameter["schema"]);
                facts.insert(format!(
                    "{call_name}: {place} {name} {schema}, required: {required}"
                ));
            }
            for (status, response) in call["responses"].as_object().unwrap() {
                let content = without_documentation(&response["content"]);
                facts.insert(format!("{call_name}: answers {status} {content}"));
            }
            let body = without_documentation(&call["requestBody"]["content"]);
            facts.insert(format!("{call_name}: takes {body}"));
        }
    }
    for (name, schema) in document["components"]["schemas"].as_object().unwrap() {
        for (field, schema) in schema["properties"].as_object().into_iter().flatten() {
            let schema = without_documentation(schema);
            facts.insert(format!("{name}.{field}: {schema}"));
        }
        for value in schema["enum"].as_array().into_iter().flatten() {
            facts.insert(format!("{name} may be {value}"));
        }
        if name.ends_with("Request") {
            let required = schema.get("required").unwrap_or(&Value::Null);
            facts.insert(format!("{name} must have {required}"));
        }
    }
    facts
}

fn without_documentation(schema: &Value) -> Value {
    match schema {
        Value::Object(fields) => {
            let documentation = ["description", "example", "examples", "title"];
            let fields = fields
                .iter()
                .filter(|(name, _)| !documentation.contains(&name.as_str()));
            fields
                .map(|(name, value)| (name.clone(), without_documentation(value)))
                .collect()
        }
        Value::Array(items) => items.iter().map(without_documentation).collect(),
        other => other.clone(),
    }
}

/// Returns each statement with the message, enum or service that contains it. Comments and line
/// breaks do not matter.
fn proto_facts(text: &str) -> Facts {
    let (mut facts, mut scope) = (Facts::new(), Vec::new());
    let code = text
        .lines()
        .map(|line| line.split("//").next().unwrap_or_default());
    let code = code
        .flat_map(str::split_whitespace)
        .collect::<Vec<_>>()
        .join(" ");
    for part in code.split_inclusive(['{', '}', ';']) {
        let statement = part.trim().trim_end_matches(['{', '}', ';']).trim();
        if !statement.is_empty() {
            facts.insert(format!("{}: {statement}", scope.join(" ")));
        }
        match part.chars().last() {
            Some('{') => scope.push(statement.to_owned()),
            Some('}') => drop(scope.pop()),
            _ => {}
        }
    }
    facts
}

/// Returns the commands with their arguments, flags and defaults, and the exit codes.
fn command_line_facts(text: &str) -> Facts {
    let (mut facts, mut command) = (Facts::new(), "");
    for line in text.lines() {
        if let Some(heading) = line.strip_prefix('#') {
            command = heading.trim_start_matches('#').trim();
            facts.insert(command.to_owned());
        } else if let Some(row) = line.strip_prefix("| `") {
            let (argument, help) = row.split_once('`').unwrap();
            let default = help.find("(default ").or_else(|| help.find("[default: "));
            let default = default.map_or("", |at| help[at..].trim_end_matches([' ', '|']));
            facts.insert(format!("{command}: {argument} {default}"));
            // An optional argument may have been required in the release.
            if let Some(optional) = argument
                .strip_prefix('[')
                .and_then(|rest| rest.strip_suffix(']'))
            {
                facts.insert(format!("{command}: <{optional}> {default}"));
            }
        } else if let Some(value) = line.trim_start().strip_prefix("- ")
            && line.starts_with("  ")
        {
            let (value, _explanation) = value.split_once(':').unwrap_or((value, ""));
            facts.insert(format!("{command}: value {value}"));
        } else if line.trim_start().starts_with('-') && line.starts_with("  ") {
            facts.insert(format!("{command}: {}", line.trim()));
        } else if let Some((code, _)) = line
            .strip_prefix("  ")
            .and_then(|rest| rest.split_once("  "))
        {
            facts.insert(format!("{command}: exit code {code}"));
        }
    }
    facts
}

/// Returns the first cells of each table row. The other cells are explanations.
fn table_facts(text: &str, cells: usize) -> Facts {
    let rows = text
        .lines()
        .filter(|line| line.starts_with("| ") || line.starts_with("| ["));
    let first = |row: &str| {
        let cells: Vec<_> = row.split('|').skip(1).take(cells).map(str::trim).collect();
        cells.join(" | ")
    };
    rows.map(first).collect()
}

/// Returns the facts of a release that are not true any more.
fn lost_facts(released: &Facts, today: &Facts) -> Vec<String> {
    released.difference(today).cloned().collect()
}

/// The folders of all releases, as `tests/released/list` names them.
fn releases() -> Vec<PathBuf> {
    let released = root().join("tests/released");
    let list = read(&released.join("list"));
    let numbers = list.lines().filter_map(|line| line.split(' ').next());
    numbers.map(|release| released.join(release)).collect()
}

/// The names of the files and folders in a folder.
fn names_in(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.collect()
}

/// Returns the released facts of a file that are not true any more, as lines of `breaks.txt`.
fn lost_in(file: &str, facts: Parser, released: &Path) -> Vec<String> {
    let released = facts(&read_compressed(released));
    assert!(
        released.len() > 5,
        "{file} was not understood: {released:?}"
    );
    let today = facts(&read(&root().join(file)));
    let lost = lost_facts(&released, &today).into_iter();
    lost.map(|fact| format!("{file}: {}", fact.trim_end()))
        .collect()
}

#[test]
fn the_interfaces_of_the_last_release_have_only_the_listed_breaks() {
    let interface = releases().last().unwrap().join("interface");
    let mut broken = Facts::new();
    for (page, facts) in PAGES {
        let released = interface.join(format!("{}.gz", page.trim_start_matches("reference/")));
        broken.extend(lost_in(&format!("docs/{page}"), *facts, &released));
    }
    let messages = interface.join("proto-v1");
    for name in names_in(&messages) {
        let file = format!("proto/v1/{}", name.trim_end_matches(".gz"));
        broken.extend(lost_in(&file, proto_facts, &messages.join(name)));
    }
    let listed: Facts = read(&root().join("tests/released/breaks.txt"))
        .lines()
        .filter(|line| line.starts_with("docs/") || line.starts_with("proto/"))
        .map(str::to_owned)
        .collect();
    let unlisted = lost_facts(&broken, &listed).join("\n");
    assert!(
        unlisted.is_empty(),
        "these facts are not true any more; if that is deliberate, add them to tests/released/breaks.txt:\n{unlisted}"
    );
    let unbroken = lost_facts(&listed, &broken).join("\n");
    assert!(
        unbroken.is_empty(),
        "these lines of tests/released/breaks.txt are no breaks:\n{unbroken}"
    );
}

#[test]
fn the_list_names_every_release() {
    let released = root().join("tests/released");
    let mut folders = names_in(&released);
    folders.retain(|name| released.join(name).is_dir());
    folders.sort();
    let mut listed = releases();
    listed.sort();
    let folders: Vec<_> = folders.iter().map(|name| released.join(name)).collect();
    assert_eq!(folders, listed);
}

#[test]
fn only_the_last_release_has_its_programs_and_interfaces() {
    for release in releases().iter().rev().skip(1) {
        for folder in ["client", "interface"].map(|name| release.join(name)) {
            assert!(!folder.exists(), "delete {}", folder.display());
        }
    }
}

/// A release takes the workers that it lacks from the next one.
#[test]
fn no_worker_is_a_copy_of_the_one_in_the_next_release() {
    let mut earlier_by_name = BTreeMap::new();
    for release in releases() {
        let folders = ["python", "typescript"].map(|name| release.join(name));
        for folder in folders.iter().filter(|folder| folder.exists()) {
            for name in names_in(folder) {
                let worker = folder.join(&name);
                if worker.is_file()
                    && let Some(earlier) = earlier_by_name.insert(name, worker.clone())
                {
                    let is_copy = read(&earlier) == read(&worker);
                    assert!(!is_copy, "delete {}", earlier.display());
                }
            }
        }
    }
}

/// Messages name a release by its version.
#[test]
fn this_version_is_not_that_of_a_release() {
    for release in releases() {
        let exports = read_compressed(&release.join("expected/exports.json.gz"));
        let exports: Value = serde_json::from_str(&exports).unwrap();
        let export = exports.as_object().unwrap().values().next().unwrap();
        assert_ne!(
            export["version"],
            env!("CARGO_PKG_VERSION"),
            "{} has this version; give the next release another one in Cargo.toml",
            release.display()
        );
    }
}

#[test]
fn a_changed_proto_field_is_found_and_a_new_one_is_allowed() {
    let message = |fields: &str| proto_facts(&format!("message Run {{ // a run\n{fields}\n}}"));
    let released = message("  string id = 1; // its id");
    let lost = |today| lost_facts(&released, &today).len();
    assert_eq!(lost(message("  string id = 1;\n  string name = 2;")), 0);
    assert_eq!(lost(message("  string id = 2;")), 1);
    assert_eq!(lost(message("  uint64 id = 1;")), 1);
}

#[test]
fn changed_flags_defaults_and_commands_are_found() {
    let command = |row: &str| command_line_facts(&format!("### holdfast run list\n{row}"));
    let released = command("| `--limit <LIMIT>` | At most (default 50) |\n  2  usage");
    let lost = |today| lost_facts(&released, &today).len();
    let other_help = "| `--limit <LIMIT>` | No more than (default 50) |\n  2  misuse";
    assert_eq!(lost(command(other_help)), 0);
    let other_default = "| `--limit <LIMIT>` | At most (default 20) |\n  2  usage";
    assert_eq!(lost(command(other_default)), 1);
    let other_command = command_line_facts("### holdfast runs\n  2  usage");
    assert_eq!(lost(other_command), 3);
    let required = command("| `<NODE>` | A node |");
    let optional = command("| `[NODE]` | A node |");
    assert_eq!(lost_facts(&required, &optional).len(), 0);
    assert_eq!(lost_facts(&optional, &required).len(), 1);
}

#[test]
fn removed_fields_and_new_required_fields_are_found() {
    let document = |fields: &str, required: &str| {
        let schema =
            format!(r#"{{"StartRequest": {{"required": {required}, "properties": {fields}}}}}"#);
        openapi_facts(&format!(
            r#"{{"paths": {{}}, "components": {{"schemas": {schema}}}}}"#
        ))
    };
    let released = document(
        r#"{"id": {"type": "string", "description": "Its id"}}"#,
        r#"["id"]"#,
    );
    let lost = |today| lost_facts(&released, &today).len();
    let with_new_field = r#"{"id": {"type": "string"}, "at": {}}"#;
    assert_eq!(lost(document(with_new_field, r#"["id"]"#)), 0);
    assert_eq!(lost(document(r#"{"at": {}}"#, r#"["id"]"#)), 1);
    assert_eq!(lost(document(with_new_field, r#"["at", "id"]"#)), 1);
}
