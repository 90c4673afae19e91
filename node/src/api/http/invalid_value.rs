//! Says which field or parameter of a request is invalid, and what to write instead.

use super::response::Problem;

/// What to send instead of a field or a parameter `wait`, which users look for.
pub const WAIT_HINT: &str = "to wait for the result of a start or the reply to a request, send the header `Prefer: wait=30`";

/// Converts an error of serde. `path` leads to the value. An unknown field gets a suggestion.
pub fn invalid_value(path: &str, error: &str) -> Problem {
    // `?` stands for a field whose name could not be read.
    let path = path.strip_suffix(".?").unwrap_or(path);
    let path = if [".", "?"].contains(&path) { "" } else { path };
    for (beginning, problem) in [
        ("missing field `", "a value is required"),
        ("duplicate field `", "may be given only once"),
    ] {
        if let Some(rest) = error.strip_prefix(beginning) {
            let name = rest.split('`').next().unwrap_or_default();
            let separator = if path.is_empty() { "" } else { "." };
            return Problem::field(&format!("{path}{separator}{name}"), problem);
        }
    }
    let Some(names) = error.strip_prefix("unknown field `") else {
        let field = if path.is_empty() { "request" } else { path };
        return Problem::field(field, in_words(error));
    };
    // The message quotes the unknown field and then the known ones in backquotes.
    let mut quoted = names.split('`').step_by(2);
    let unknown = quoted.next().unwrap_or_default();
    let known: Vec<&str> = quoted.filter(|name| !name.is_empty()).collect();
    let problem = unknown_name(unknown, &known);
    // The path of a nested field ends with its name.
    let field = if path.ends_with(unknown) {
        path
    } else {
        unknown
    };
    Problem::field(field, problem)
}

/// Names the types of values as JSON does, and not as Rust does.
fn in_words(error: &str) -> String {
    if let Some(choice) = error.strip_prefix("unknown variant `")
        && let Some((unknown, known)) = choice.split_once("`, expected ")
    {
        let known = known.replace('`', "");
        return format!("unknown value {unknown:?}; expected {known}");
    }
    if let Some(number) = too_large_number(error) {
        return format!("{number} is too large");
    }
    let mismatch = error
        .strip_prefix("invalid type: ")
        .or_else(|| error.strip_prefix("invalid value: "));
    match mismatch.and_then(|mismatch| mismatch.rsplit_once(", expected ")) {
        Some((found, expected)) => {
            let (expected, found) = (expected_type(expected), found_value(found));
            format!("expected {expected}, found {found}")
        }
        None => error.to_owned(),
    }
}

/// The whole number that its field cannot hold.
fn too_large_number(error: &str) -> Option<&str> {
    let number = error.strip_prefix("invalid value: integer `")?;
    let (number, expected) = number.split_once("`, expected ")?;
    (["u32", "i32"].contains(&expected) && !number.starts_with('-')).then_some(number)
}

/// Removes the line and the column at the end of an error, because the name of the field says more.
pub fn without_position(error: &str) -> &str {
    let is_position = |text: &str| {
        let mut numbers = text.split(" column ");
        numbers.all(|number| number.parse::<usize>().is_ok())
    };
    match error.rsplit_once(" at line ") {
        Some((error, position)) if is_position(position) => error,
        _ => error,
    }
}

fn expected_type(name: &str) -> &str {
    match name {
        "a string" => "a text in quotes",
        "a boolean" => "true or false",
        "a sequence" => "a list",
        "a map" => "an object",
        "u32" | "u64" => "a whole number of 0 or more",
        "i32" | "i64" => "a whole number",
        other => other,
    }
}

/// Serde writes a value as "integer `17`", "floating point `1.5`", "boolean `true`" or "string \"a\"".
fn found_value(described: &str) -> String {
    let (kind, value) = described.split_once(' ').unwrap_or((described, ""));
    match kind {
        "sequence" => "a list".to_owned(),
        "map" => "an object".to_owned(),
        "string" => format!("the text {value}"),
        "boolean" => value.replace('`', ""),
        "integer" | "floating" => {
            let number = value.trim_start_matches("point ").replace('`', "");
            format!("the number {number}")
        }
        _ => described.to_owned(),
    }
}

/// Says what to write instead of an unknown name.
fn unknown_name(unknown: &str, known: &[&str]) -> String {
    if unknown == "wait" {
        return format!("unknown; {WAIT_HINT}");
    }
    let unknown = &match unknown.to_lowercase() {
        // Its letters are closer to `stale`.
        state if state == "state" && known.contains(&"status") => "status".to_owned(),
        // Its letters are closer to `timeout`.
        zone if ["timezone", "time_zone"].contains(&zone.as_str()) && known.contains(&"zone") => {
            "zone".to_owned()
        }
        other => other,
    };
    let is_similar = |known: &&&str| {
        let length = known.len().max(unknown.len());
        let has_word = unknown.len() > 1 && known.contains(unknown);
        // Responses name a run `run_id`, but requests name it `id` or `run`.
        let is_word = unknown.split('_').any(|word| word == **known);
        has_word || is_word || strsim::levenshtein(known, unknown) * 2 < length
    };
    let similar = known.iter().filter(is_similar);
    match similar.min_by_key(|known| strsim::levenshtein(known, unknown)) {
        Some(similar) => format!("unknown; did you mean {similar}?"),
        None if known.is_empty() => "unknown; no fields are expected here".to_owned(),
        None => format!("unknown; expected {}", known.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_name_gets_the_most_similar_known_one_or_else_all_of_them() {
        let detail = |unknown: &str| {
            let error = format!("unknown field `{unknown}`, expected `stale` or `at_least`");
            invalid_value("", &error).detail.clone()
        };
        assert_eq!(detail("stales"), "stales: unknown; did you mean stale?");
        assert_eq!(detail("least"), "least: unknown; did you mean at_least?");
        assert_eq!(detail("STALE"), "STALE: unknown; did you mean stale?");
        assert_eq!(detail("limit"), "limit: unknown; expected stale, at_least");
        assert!(detail("wait").contains("Prefer: wait=30"));
        let state = invalid_value("", "unknown field `state`, expected `stale` or `status`");
        assert_eq!(state.detail, "state: unknown; did you mean status?");
        for unknown in ["timezone", "time_zone"] {
            let error = format!("unknown field `{unknown}`, expected `timeout` or `zone`");
            let zone = invalid_value("", &error).detail.clone();
            assert!(zone.ends_with("did you mean zone?"), "{zone}");
        }
        for (known, suggested) in [("`input`, `id` or `at`", "id"), ("`stale` or `run`", "run")] {
            let problem = invalid_value("", &format!("unknown field `run_id`, expected {known}"));
            let expected = format!("run_id: unknown; did you mean {suggested}?");
            assert_eq!(problem.detail, expected);
        }
        let unexpected = invalid_value("", "unknown field `id`, there are no fields");
        assert!(unexpected.detail.ends_with("no fields are expected here"));
    }

    #[test]
    fn a_value_of_the_wrong_type_is_described_in_the_terms_of_json() {
        let detail = |error: &str| {
            let error = without_position(error);
            invalid_value("field", error).errors[0].detail.clone()
        };
        for (error, expected) in [
            (
                "invalid type: string \"10%\", expected u32 at line 1 column 28",
                "expected a whole number of 0 or more, found the text \"10%\"",
            ),
            (
                "invalid type: integer `17`, expected a string at line 1 column 27",
                "expected a text in quotes, found the number 17",
            ),
            (
                "invalid type: floating point `1.5`, expected a boolean",
                "expected true or false, found the number 1.5",
            ),
            (
                "invalid value: integer `4294967296`, expected u32 at line 1 column 24",
                "4294967296 is too large",
            ),
            (
                "invalid value: integer `-1`, expected u32 at line 1 column 16",
                "expected a whole number of 0 or more, found the number -1",
            ),
            (
                "invalid type: null, expected a sequence",
                "expected a list, found null",
            ),
            (
                "unknown variant `new`, expected one of `reject`, `new_generation` at line 1 column 61",
                "unknown value \"new\"; expected one of reject, new_generation",
            ),
            ("\"soon\" is not a duration", "\"soon\" is not a duration"),
        ] {
            assert_eq!(detail(error), expected);
        }
    }
}
