//! Rules for each source file: its first line, its length, and what it may use.

use std::collections::BTreeSet;

use super::{Source, assert_none, root, sources};

/// Longer files are reported, but allowed.
const LONG_FILE_LINES: usize = 600;
const SUMMARY_LENGTH_MAX: usize = 120;

/// Only the adapter and its tests may use `openraft::`. Only `raft` and tests of the node may use
/// `rocksdb::`.
pub(super) fn misplaced_paths(source: &Source) -> Vec<String> {
    let allowed_folders: [(&str, &[&str]); 2] = [
        (
            "openraft::",
            &["raft/src/adapter/", "raft/src/adapter.rs", "raft/tests/"],
        ),
        ("rocksdb::", &["raft/", "node/tests/"]),
    ];
    let mut found = Vec::new();
    for (path, folders) in allowed_folders {
        if folders.iter().any(|folder| source.path.starts_with(folder)) {
            continue;
        }
        for (number, line) in source.code().filter(|(_, line)| uses_path(line, path)) {
            found.push(format!(
                "{}:{number}: {path} is allowed only in {folders:?}: {}",
                source.path,
                line.trim()
            ));
        }
    }
    found
}

/// Ignores longer names that end with the same path.
fn uses_path(line: &str, path: &str) -> bool {
    line.match_indices(path).any(|(at, _)| {
        let before = line[..at].chars().next_back();
        !before.is_some_and(|c| c.is_alphanumeric() || c == '_' || c == '"')
    })
}

/// No command builds unit tests of the simulations, because that would compile them a second time.
fn unit_tests_of_simulations(source: &Source) -> Vec<String> {
    if !source.path.starts_with("jepsen/sim/src/") {
        return Vec::new();
    }
    find_lines(
        source,
        |line| line.contains("#[test]") || line.contains("#[tokio::test"),
        "this test would never run; move it to jepsen/sim/tests",
    )
}

/// Unit tests compile each public async function of their program, with everything that it calls. For the command line,
/// this would be most of the program.
fn public_async_functions(source: &Source) -> Vec<String> {
    /// These files have the few small functions that the binary awaits.
    const EXCEPTIONS: [&str; 5] = [
        "commands/backup.rs",
        "commands/cluster/status.rs",
        "commands/mod.rs",
        "local_cluster.rs",
        "signals.rs",
    ];
    let in_library = source.path.strip_prefix("cli/lib/src/");
    if !source.path.starts_with("cli/src/")
        && in_library.is_none_or(|file| EXCEPTIONS.contains(&file))
    {
        return Vec::new();
    }
    find_lines(
        source,
        |line| line.starts_with("pub async fn "),
        "write pub(crate), because unit tests compile public async functions",
    )
}

/// Every file begins with one sentence, or one noun phrase, that says what the file is for.
fn bad_summary(source: &Source) -> Option<String> {
    // `trybuild` shows these programs to readers as a whole. Their names say what they are for.
    if source.path.contains("/tests/ui/") {
        return None;
    }
    let path = &source.path;
    let Some(summary) = source.summary() else {
        return Some(format!("{path}: the file does not begin with //!"));
    };
    let length = summary.chars().count();
    if length > SUMMARY_LENGTH_MAX {
        return Some(format!(
            "{path}: the first line has {length} characters; the limit is {SUMMARY_LENGTH_MAX}"
        ));
    }
    let mut ends = summary.match_indices(". ");
    let has_second_sentence = ends.any(|(at, _)| !summary[..at].ends_with("e.g"));
    let second_line = source.text.lines().nth(1).unwrap_or_default();
    if has_second_sentence || second_line.starts_with("//! ") {
        return Some(format!(
            "{path}: the first line must be one sentence, with an empty //! line after it"
        ));
    }
    None
}

fn stubs(source: &Source) -> Vec<String> {
    let marks = [
        concat!("To be ", "filled"),
        concat!("unimplemented", "!("),
        concat!("todo", "!("),
    ];
    find_lines(
        source,
        |line| marks.iter().any(|mark| line.contains(mark)),
        "this is a stub",
    )
}

fn tasks_without_issue(source: &Source) -> Vec<String> {
    let (fix, to_do) = (concat!("FIX", "ME"), concat!("TO", "DO"));
    let has_no_issue = |line: &str| {
        let mut tasks = line.match_indices(to_do);
        let is_open = tasks.any(|(at, word)| !line[at + word.len()..].starts_with("(#"));
        line.contains(fix) || is_open
    };
    find_lines(
        source,
        has_no_issue,
        "name an issue, as in TODO(#12), or do it now",
    )
}

fn find_lines(source: &Source, is_wrong: impl Fn(&str) -> bool, message: &str) -> Vec<String> {
    (1..)
        .zip(source.text.lines())
        .filter(|(_, line)| is_wrong(line))
        .map(|(number, line)| {
            let path = &source.path;
            format!("{path}:{number}: {message}: {}", line.trim())
        })
        .collect()
}

fn codes_without_page(source: &Source, pages: &BTreeSet<String>) -> Vec<String> {
    let codes = error_codes(&source.text);
    let missing = codes.into_iter().filter(|code| !pages.contains(code));
    missing
        .map(|code| {
            format!(
                "{}: {code} has no page docs/reference/errors/{code}.md",
                source.path
            )
        })
        .collect()
}

fn error_codes(text: &str) -> BTreeSet<String> {
    text.match_indices("HF")
        .filter_map(|(at, _)| text.get(at..at + 6))
        .filter(|code| code[2..].bytes().all(|byte| byte.is_ascii_digit()))
        .map(str::to_string)
        .collect()
}

fn long_file(source: &Source) -> Option<String> {
    let lines = source.text.lines().count();
    (lines > LONG_FILE_LINES).then(|| {
        let path = &source.path;
        format!("{path} has {lines} lines; consider splitting it")
    })
}

#[test]
fn every_source_file_follows_the_rules() {
    let pages = error_pages();
    let mut found = Vec::new();
    for source in sources() {
        found.extend(bad_summary(&source));
        // These tests plant violations.
        if !source.path.starts_with("tests/checks/tests/repository/") {
            found.extend(misplaced_paths(&source));
            found.extend(unit_tests_of_simulations(&source));
            found.extend(public_async_functions(&source));
            found.extend(tasks_without_issue(&source));
            found.extend(stubs(&source));
            found.extend(codes_without_page(&source, &pages));
        }
        if let Some(note) = long_file(&source) {
            println!("{note}");
        }
    }
    assert_none(&found);
}

#[test]
fn a_unit_test_of_the_simulations_is_found() {
    let text = "//! x\n#[test]\nfn a() {}\n";
    let found = |path| unit_tests_of_simulations(&Source::new(path, text)).len();
    assert_eq!(found("jepsen/sim/src/a.rs"), 1);
    assert_eq!(found("jepsen/sim/tests/a.rs"), 0);
}

#[test]
fn an_async_function_of_the_command_line_that_unit_tests_would_compile_is_found() {
    let text =
        "pub async fn a() {}\npub(crate) async fn b() {}\nimpl C {\n    pub async fn d() {}\n}\n";
    let found = |path| public_async_functions(&Source::new(path, text)).len();
    assert_eq!((found("cli/src/a.rs"), found("node/src/a.rs")), (1, 0));
}

#[test]
fn a_file_without_a_clear_first_line_is_found() {
    let is_bad = |text: &str| bad_summary(&Source::new("a/src/b.rs", text)).is_some();
    let long = format!("//! {}\n", "x".repeat(SUMMARY_LENGTH_MAX + 1));
    for text in [
        "",
        "use std::fmt;\n",
        "//! Reads files. Writes them, too.\n",
        "//! Reads files\n//! from disks.\n",
        &long,
    ] {
        assert!(is_bad(text), "{text}");
    }
    for text in [
        "//! Reads files.\n",
        "//! Reads files, e.g. `a.rs`.\n//!\n//! Other files are ignored.\n",
    ] {
        assert!(!is_bad(text), "{text}");
    }
}

#[test]
fn stubs_and_tasks_without_an_issue_are_found() {
    let text = format!(
        "// {}: later\n// {}: x\n// {}(#7): y\n",
        concat!("TO", "DO"),
        concat!("FIX", "ME"),
        concat!("TO", "DO")
    );
    assert_eq!(tasks_without_issue(&Source::new("a.rs", &text)).len(), 2);
    let stub = Source::new("a.rs", concat!("//! To be ", "filled.\n"));
    assert_eq!(stubs(&stub).len(), 1);
}

#[test]
fn an_error_code_without_a_page_is_found() {
    let pages = BTreeSet::from(["HF1001".to_string()]);
    let source = Source::new("a.rs", r#"("HF1001", "HF1002", "HFabcd")"#);
    assert_eq!(
        codes_without_page(&source, &pages),
        ["a.rs: HF1002 has no page docs/reference/errors/HF1002.md"]
    );
}

#[test]
fn a_long_file_is_reported() {
    let source = |lines| Source::new("a.rs", &"x\n".repeat(lines));
    assert!(long_file(&source(LONG_FILE_LINES)).is_none());
    assert!(long_file(&source(LONG_FILE_LINES + 1)).is_some());
}

/// Returns the error codes that have a page.
fn error_pages() -> BTreeSet<String> {
    let folder = std::fs::read_dir(root().join("docs/reference/errors")).unwrap();
    folder
        .map(|entry| {
            let path = entry.unwrap().path();
            path.file_stem().unwrap().to_string_lossy().into_owned()
        })
        .collect()
}
