//! The reference pages for settings, error codes and gRPC services match the code; `UPDATE=1` rewrites them.

use std::{fmt::Write, path::PathBuf};

use holdfast_node::settings::Settings;
use holdfast_proto::codes;

use crate::support::root;

fn read(page: &str) -> String {
    std::fs::read_to_string(root().join(page)).unwrap()
}

/// Asserts that a page has this text between `<!-- SECTION: …` and `<!-- end -->`. With `UPDATE`, writes it there
/// first.
fn check_section(page: &str, section: &str, text: &str) {
    let current = read(page);
    let marker = current.find(&format!("<!-- {section}: ")).unwrap();
    let start = marker + current[marker..].find('\n').unwrap() + 1;
    let end = start + current[start..].find("<!-- end -->").unwrap();
    let expected = format!("{}\n{text}\n{}", &current[..start], &current[end..]);
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(root().join(page), &expected).unwrap();
    }
    assert!(
        read(page) == expected,
        "{page} does not match the code; update it with: UPDATE=1 cargo test -p holdfast-cli --test program reference::"
    );
}

/// Splits a line of `--dump-config`, such as `beat = "1s"  # default; how often a worker reports`.
fn parse_setting(line: &str) -> Option<(&str, &str, &str)> {
    let (key, rest) = line.split_once(" = ")?;
    let (value, description) = rest.split_once("  # default; ")?;
    Some((key, value, description))
}

#[test]
fn docs_settings_md_has_every_setting_with_its_default() {
    // `node.id` has no default. It is set here and then treated like the others.
    let dump = Settings::parse("node.id = 1").unwrap().dump();
    let dump = dump.replace("  # file the text; ", "  # default; ");
    let (mut text, mut table, mut count) = (String::new(), String::new(), 0);
    text += "| Key | Default | |\n|---|---|---|\n";
    for line in dump.lines() {
        if let Some(name) = line.strip_prefix('[') {
            table = name.replace(']', ".");
        } else if let Some((key, value, description)) = parse_setting(line) {
            let value = match (table.as_str(), key, value) {
                ("node.", "id", _) => "has to be given".to_owned(),
                (_, _, "\"\"" | "[]") => String::new(),
                _ => format!("`{value}`"),
            };
            writeln!(text, "| `{table}{key}` | {value} | {description} |").unwrap();
            count += 1;
        }
    }
    assert!(count > 25, "only {count} settings: {dump}");
    check_section("docs/reference/settings.md", "settings", &text);
}

#[test]
fn settings_files_shown_in_the_docs_are_valid() {
    for page in ["docs/reference/settings.md", "docs/operate/configure.md"] {
        let text = read(page);
        let blocks = text.split("```toml\n").skip(1);
        let blocks = blocks.map(|rest| rest.split("```").next().unwrap());
        // A block with `endpoints` is a profile file of the command line.
        let node_settings: Vec<&str> = blocks
            .filter(|block| !block.starts_with("endpoints"))
            .collect();
        assert!(!node_settings.is_empty(), "{page} has none");
        for block in node_settings {
            Settings::parse(block).unwrap();
        }
    }
}

/// The first two sentences of an error page after this bold heading.
fn first_sentences(page: &str, heading: &str) -> String {
    let text = page.split(&format!("**{heading}** ")).nth(1).unwrap();
    let paragraph = text.split("\n\n").next().unwrap().replace('\n', " ");
    let sentences: Vec<&str> = paragraph.trim().split_inclusive(". ").take(2).collect();
    sentences.concat().trim().to_owned()
}

#[test]
fn docs_errors_md_has_every_code_with_what_to_do() {
    let mut text = "| Code | HTTP | gRPC | Exit | Do |\n|---|---|---|---|---|\n".to_owned();
    let folder = std::fs::read_dir(root().join("docs/reference/errors")).unwrap();
    let mut files: Vec<String> = folder
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    files.sort();
    assert!(files.len() >= codes::ALL.len());
    for file in files {
        let page = read(&format!("docs/reference/errors/{file}"));
        let title = page.lines().next().unwrap().trim_start_matches("# ");
        // Errors of a node that does not start have no status: no request receives them.
        let (http, grpc, exit) =
            codes::by_id(file.trim_end_matches(".md")).map_or_default(|code| {
                let grpc = format!("{:?}", code.grpc);
                (code.http.to_string(), grpc, code.exit.to_string())
            });
        let action = first_sentences(&page, "What to do.");
        writeln!(
            text,
            "| [{title}](errors/{file}) | {http} | {grpc} | {exit} | {action} |"
        )
        .unwrap();
    }
    check_section("docs/reference/errors.md", "codes", &text);
}

#[test]
fn docs_grpc_md_has_every_service() {
    let folder = std::fs::read_dir(root().join("proto/v1")).unwrap();
    let mut files: Vec<PathBuf> = folder.map(|entry| entry.unwrap().path()).collect();
    files.sort();
    let mut text = String::new();
    for file in files {
        let source = std::fs::read_to_string(&file).unwrap();
        let services = services(&source);
        if !services.is_empty() {
            let name = file.file_name().unwrap().to_str().unwrap();
            let about = source.lines().next().unwrap().trim_start_matches("// ");
            write!(text, "## {name}\n\n{about}\n\n```proto\n{services}```\n\n").unwrap();
        }
    }
    assert!(text.contains("service Runs {"), "{text}");
    check_section("docs/reference/grpc.md", "services", &text);
}

/// The services in a `.proto` file, with their comments.
fn services(source: &str) -> String {
    let (mut text, mut is_service) = (String::new(), false);
    for line in source.lines() {
        if line.starts_with("service ") {
            is_service = true;
            text += if text.is_empty() { "" } else { "\n" };
        }
        if is_service {
            writeln!(text, "{line}").unwrap();
        }
        is_service &= line != "}";
    }
    text
}
