//! Checks that `docs/reference/formats.md` is true, and that random values follow its rules.

#![cfg(feature = "forms")]

use std::{ffi::OsString, path::PathBuf, process::Command, time::Duration};

use holdfast_proto::{address, forms, names, path, v1::RunStatus};
use jiff::tz::TimeZone;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use unicode_normalization::UnicodeNormalization;

const PAGE: &str = include_str!("../../docs/reference/formats.md");

/// A row of the table on the page.
struct Row {
    kind: &'static str,
    examples: &'static str,
    notes: &'static str,
}

fn rows() -> impl Iterator<Item = Row> {
    let lines = PAGE.lines().take_while(|line| !line.starts_with("## "));
    lines
        .filter(|line| line.starts_with("| "))
        .skip(1)
        .map(|line| {
            let cells: Vec<&str> = line.split('|').map(str::trim).collect();
            Row {
                kind: cells[1],
                examples: cells[2],
                notes: cells[3],
            }
        })
}

fn row(kind: &str) -> Row {
    let found = rows().find(|row| row.kind == kind);
    found.unwrap_or_else(|| panic!("the page has no {kind}"))
}

/// Returns the parts of a cell that are marked as code.
fn code(cell: &'static str) -> impl Iterator<Item = &'static str> {
    cell.split('`').skip(1).step_by(2)
}

fn parse(kind: &str, text: &str) -> Result<(), String> {
    match kind {
        "Duration" => forms::duration(text).map(drop),
        "Time" => forms::time(text, &TimeZone::UTC).map(drop),
        "Rate" => forms::rate(text).map(drop),
        "Size" => forms::size(text).map(drop),
        "Flag" => forms::flag(text).map(drop),
        "Status" => forms::status(text).map(drop),
        "Attribute" => forms::attribute(text).map(drop),
        "Name" => names::parse("a name", text).map(drop),
        "Path" => path::expand(text, |_| Some("/home/ada".into())).map(drop),
        "Address" => {
            let parsed = address::parse(text, address::API_PORT);
            parsed.map(drop).map_err(|error| error.to_string())
        }
        other => Err(format!("{other} has no parser")),
    }
}

#[test]
fn every_form_on_the_page_is_accepted_in_lower_and_upper_case_except_for_a_capital_m() {
    let kinds: Vec<&str> = rows().map(|row| row.kind).collect();
    let known = [
        "Duration",
        "Time",
        "Rate",
        "Size",
        "Flag",
        "Status",
        "Attribute",
        "Name",
        "Path",
        "Address",
    ];
    assert_eq!(kinds, known);
    for Row { kind, examples, .. } in rows() {
        assert!(code(examples).count() > 2, "{kind}: {examples}");
        for text in code(examples) {
            assert_eq!(parse(kind, text), Ok(()), "{kind}");
            let upper = parse(kind, &text.to_uppercase());
            assert_eq!(upper.is_err(), ["90m", "600/m"].contains(&text), "{text}");
        }
    }
}

#[test]
fn spaces_around_units_are_ignored() {
    for text in code(row("Duration").examples) {
        let mut spaced = String::new();
        for letter in text.chars() {
            if spaced.ends_with(char::is_alphabetic) != letter.is_alphabetic() {
                spaced.push(' ');
            }
            spaced.push(letter);
        }
        assert_eq!(forms::duration(&spaced), forms::duration(text), "{text}");
    }
}

#[test]
fn the_page_lists_flags_for_yes_and_for_no() {
    let (yes, no) = row("Flag").examples.split_once('·').unwrap();
    assert!(code(yes).all(|text| forms::flag(text) == Ok(true)));
    assert!(code(no).all(|text| forms::flag(text) == Ok(false)));
}

#[test]
fn the_page_names_every_status() {
    let on_page: Vec<_> = code(row("Status").notes).map(forms::status).collect();
    let all = (1..).map_while(|number| RunStatus::try_from(number).ok());
    let all: Vec<Result<RunStatus, String>> = all.map(Ok).collect();
    assert_eq!(on_page, all);
}

#[test]
fn an_attribute_that_looks_like_a_number_or_a_flag_may_be_a_text() {
    for text in code(row("Attribute").examples) {
        let looks_typed = ["cents=4200", "express=true"].contains(&text);
        let filter = forms::attribute(text).unwrap();
        assert_eq!(filter.alternative.is_some(), looks_typed, "{text}");
    }
}

/// Texts of up to `parts_max` of these parts, which are the same in every run of a test.
fn texts(parts: &'static [&str], parts_max: usize) -> impl Iterator<Item = String> {
    let mut random = StdRng::seed_from_u64(1);
    std::iter::repeat_with(move || {
        let count = random.random_range(1..=parts_max);
        (0..count)
            .filter_map(|_| parts.choose(&mut random).copied())
            .collect()
    })
}

#[test]
fn a_duration_means_the_same_alone_in_a_rate_and_in_a_time_and_after_it_was_printed() {
    let parts = &[
        "1", "30", "1.5", "0", " ", "ms", "s", "m", "M", "min", "H", "d", "w", "PT",
    ];
    let mut accepted = 0;
    for text in texts(parts, 4).take(20_000) {
        let ago = forms::time(&format!("{text} ago"), &TimeZone::UTC);
        let Ok(duration) = forms::duration(&text) else {
            assert!(ago.is_err(), "{text:?}");
            let has_number = text.trim().starts_with(|c: char| c.is_ascii_digit());
            assert!(
                !has_number || forms::rate(&format!("7/{text}")).is_err(),
                "{text:?}"
            );
            continue;
        };
        accepted += 1;
        assert_eq!(forms::lenient_duration(&text), Ok(duration), "{text:?}");
        assert_eq!(
            forms::duration(&forms::format_duration(duration)),
            Ok(duration)
        );
        assert!(ago.is_ok(), "{text:?}");
        let rate = (duration > Duration::ZERO).then_some((7, duration));
        assert_eq!(forms::rate(&format!("7/{text}")).ok(), rate, "{text:?}");
    }
    assert!(accepted > 1_000, "{accepted}");
}

#[test]
fn a_name_has_one_form_however_it_was_written() {
    let parts = &[
        "a",
        "+",
        "'",
        " ",
        "%",
        "ü",
        "u\u{308}",
        "\u{323}",
        "ß",
        "한",
        "\u{212b}",
        "東京",
        "👩\u{200d}🔧",
        "\u{a0}",
        "\t",
        "\u{200b}",
    ];
    let mut accepted = 0;
    for text in texts(parts, 6).take(5_000) {
        let name = names::parse("a name", &text);
        let copied = format!("\u{feff} {}\r\n", text.nfd());
        assert_eq!(names::parse("a name", &copied), name, "{text:?}");
        let Ok(name) = name else { continue };
        accepted += 1;
        assert_eq!(names::parse("a name", &name).as_ref(), Ok(&name));
        assert!(!name.contains(['\t', '\u{200b}']), "{name:?}");
    }
    assert!(accepted > 1_000, "{accepted}");
}

#[test]
fn a_name_that_an_earlier_release_accepts_stays_byte_for_byte() {
    let all: String = ('!'..='~').collect();
    for name in [all, "x".repeat(200)] {
        assert_eq!(names::parse("a name", &name).as_deref(), Ok(name.as_str()));
    }
}

#[test]
fn a_refused_name_has_its_cause() {
    for (text, cause) in [
        (" ", "must not be empty"),
        (&"ü".repeat(101), "this one has 202"),
        ("a\nb", "U+000A"),
        ("a\u{202e}b", "U+202E"),
        ("M\u{fffd}ller", "the right encoding"),
    ] {
        assert!(
            names::parse("a name", text).unwrap_err().contains(cause),
            "{text:?}"
        );
    }
}

#[test]
fn a_path_is_what_a_shell_makes_of_it_or_is_refused() {
    let variables = [("HOME", "/home/ada"), ("DISK", "/mnt/a")];
    let variable = |name: &str| {
        let found = variables.iter().find(|(known, _)| *known == name);
        found.map(|(_, value)| OsString::from(value))
    };
    let parts = &[
        "~",
        "/",
        "/",
        "data",
        "$HOME",
        "${DISK}",
        "$DISK",
        "$UNSET",
        "${UNSET:-/mnt}",
        ".",
        "-",
    ];
    let paths = texts(parts, 4).take(500);
    let accepted = paths.filter_map(|text| Some((path::expand(&text, variable).ok()?, text)));
    let (paths, typed): (Vec<PathBuf>, Vec<String>) = accepted.unzip();
    assert!(paths.len() > 200, "{}", paths.len());
    let script = format!("set -u; printf '%s\\n' {}", typed.join(" "));
    let shell = Command::new("sh")
        .args(["-c", &script])
        .envs(variables)
        .output()
        .unwrap();
    let printed = String::from_utf8(shell.stdout).unwrap();
    assert_eq!(
        printed.lines().map(PathBuf::from).collect::<Vec<_>>(),
        paths
    );
    for text in ["~ada/data", "${DISK/data", "a\tb", "\t"] {
        assert!(path::expand(text, variable).is_err(), "{text:?}");
    }
}
