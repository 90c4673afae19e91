//! Parses JSON from an argument, a file or stdin.

use std::io::Read;

use holdfast_proto::{json as payload, path, shape};

use crate::output::Failure;

/// Added to errors about JSON, because a shell or an editor often changes the quotes.
const QUOTES_HINT: &str = "put the whole value in single quotes, e.g. '{\"id\":1001}', and a text in double quotes inside them, \
                           e.g. '\"1001-a\"'";

/// An unset shell variable must not become the input of a run or the answer to a question.
const EMPTY: &str =
    "the value is empty, perhaps because a shell variable is not set; an empty text is '\"\"'";

/// An optional payload; `null` if it is missing.
pub fn optional_json(typed: Option<&str>) -> Result<String, Failure> {
    json(typed.unwrap_or("null")).map_err(Failure::usage)
}

/// Adds how to type a text, if a value such as `1001` was refused because a text is expected. People type quotes, and the shell
/// removes them.
pub fn with_quotes_hint(refusal: impl Into<Failure>, typed: Option<&str>) -> Failure {
    let mut failure = refusal.into();
    let typed = typed.unwrap_or_default().trim();
    let is_plain = !typed.starts_with(['"', '[', '{']) && payload::value(typed).is_ok();
    if is_plain && failure.message.contains(shape::TEXT_IN_QUOTES) {
        let message = failure.message;
        failure.message =
            format!("{message}; the shell removes quotes, so type '\"{typed}\"' for a text");
    }
    failure
}

/// JSON, `@FILE`, or `-` for stdin. A word that does not begin like JSON becomes a JSON text. Numbers stay as they were
/// typed.
pub fn json(typed: &str) -> Result<String, String> {
    if typed == "@" {
        return Err("the name of the file is missing after @, as in @order.json".to_owned());
    }
    if let Some(path) = typed.strip_prefix('@') {
        let file = path::parse(path).map_err(|why| format!("{path}: {why}"))?;
        let bytes = std::fs::read(file).map_err(|cause| format!("{path}: {cause}"))?;
        return json_of_file(&bytes).map_err(|error| format!("{path}: {error}"));
    }
    if typed == "-" {
        let mut bytes = Vec::new();
        let read = std::io::stdin().read_to_end(&mut bytes);
        read.map_err(|cause| format!("stdin: {cause}"))?;
        return json_of_file(&bytes).map_err(|error| format!("stdin: {error}"));
    }
    // The shell passes on the byte order mark of `"$(cat order.json)"`.
    let typed = typed.strip_prefix('\u{feff}').unwrap_or(typed);
    if typed.trim().is_empty() {
        return Err(EMPTY.to_owned());
    }
    match payload::value(typed) {
        Ok(value) => Ok(value.get().to_owned()),
        Err(error) if error.contains(payload::TRAILING_COMMA) => Err(format!("{typed}: {error}")),
        Err(error) if is_meant_as_json(typed) => Err(format!("{typed}: {error}; {QUOTES_HINT}")),
        Err(_) => text(typed),
    }
}

/// A plain word as a JSON text, without the line end that a word from a Windows file has.
fn text(typed: &str) -> Result<String, String> {
    let word = typed.trim_end_matches(['\r', '\n']);
    // Editors and chat programs replace the two dashes of an option. Its name is in lower case, as in —wait=5s.
    let option = word.trim_start_matches(['—', '–', '-']);
    let name = option.split('=').next().unwrap_or_default();
    let is_name = |c: char| c.is_ascii_lowercase() || c == '-';
    if option.len() < word.len() && !name.is_empty() && name.chars().all(is_name) {
        return Err(format!(
            "{word} begins with a long dash; if it is an option, type --{option}; if it is a text, type '\"{word}\"'"
        ));
    }
    serde_json::to_string(word).map_err(|cause| cause.to_string())
}

/// Whether a text that is no JSON begins like JSON, also if a shell or an editor has changed, added or escaped its
/// quotes.
fn is_meant_as_json(typed: &str) -> bool {
    // Texts that are copied from a page may begin with an invisible space.
    let text = typed.trim_matches(|c: char| c.is_whitespace() || "\u{200b}\u{2060}".contains(c));
    let begins_json = |c: char| c.is_ascii_digit() || "{[\"-“”„".contains(c);
    let is_quote = |c: char| "'‘’‚«»".contains(c);
    let is_quoted = text.starts_with(is_quote) && text.ends_with(is_quote);
    let is_escaped = ["\\\"", "\\{", "\\["]
        .iter()
        .any(|escaped| text.starts_with(escaped));
    let after_dash = text.strip_prefix(['−', '–']);
    let is_negative = after_dash.is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    text.starts_with(begins_json) || is_quoted || is_escaped || is_negative
}

/// Files may be in any encoding that editors use.
fn json_of_file(bytes: &[u8]) -> Result<String, String> {
    let text = payload::decode(bytes)?;
    if text.trim().is_empty() {
        return Err("it is empty".to_owned());
    }
    match payload::value(&text) {
        Ok(value) => Ok(value.get().to_owned()),
        Err(error) if is_meant_as_json(&text) => Err(error),
        Err(error) => Err(format!("{error}; write a text in double quotes")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trailing_comma_gets_no_advice_on_quotes() {
        let refused = json("{\"id\":1001,}").unwrap_err();
        assert!(refused.ends_with("JSON has no comma before }"), "{refused}");
    }

    #[test]
    fn json_stays_as_it_was_typed_and_a_plain_word_becomes_a_text() {
        for (typed, expected) in [
            ("117.63331139400017", "117.63331139400017"),
            ("1500000000000000000001", "1500000000000000000001"),
            (r#" {"b":1, "a":2.0} "#, r#"{"b":1, "a":2.0}"#),
            ("abc", r#""abc""#),
            ("order:17", r#""order:17""#),
            ("true", "true"),
            ("'s-Hertogenbosch", r#""'s-Hertogenbosch""#),
            ("– and so on", r#""– and so on""#),
            ("—Ada", r#""—Ada""#),
            ("–see you at noon", r#""–see you at noon""#),
            ("\u{feff}{\"id\":1001}", r#"{"id":1001}"#),
            ("order-17\r", r#""order-17""#),
            ("two\nlines\r\n", r#""two\nlines""#),
            (r#""""#, r#""""#),
        ] {
            assert_eq!(json(typed).unwrap(), expected);
        }
    }

    #[test]
    fn invalid_json_is_refused_with_the_position_of_the_error() {
        for (typed, position) in [
            ("{id:1001}", "line 1 column 2"),
            ("[1,2", "line 1 column 4"),
            ("“1001”", "line 1 column 1"),
            ("„1001“", "line 1 column 1"),
            ("'{\"id\":1001}'", "line 1 column 1"),
            ("\\\"1001\\\"", "line 1 column 1"),
            ("\"1001", "line 1 column 5"),
            ("2026-03-01", "line 1 column 5"),
            ("-x", "line 1 column 2"),
            ("−5", "line 1 column 1"),
            ("\u{200b}{\"id\":1001}", "line 1 column 1"),
        ] {
            let error = json(typed).unwrap_err();
            assert!(
                error.contains(position) && error.contains("single quotes"),
                "{error}"
            );
        }
    }

    #[test]
    fn an_option_whose_dashes_an_editor_has_replaced_is_no_input() {
        for typed in ["—wait", "–wait=5s", "–-wait"] {
            let error = json(typed).unwrap_err();
            assert!(error.contains("type --wait"), "{error}");
        }
        assert_eq!(json(r#""—wait""#).unwrap(), r#""—wait""#);
    }

    #[test]
    fn a_refused_value_gets_the_quotes_for_a_text_only_if_a_text_is_expected() {
        let hint = |expected: &str, typed| {
            let refused = Failure::usage(format!("input: expected {expected}, found another"));
            let message = with_quotes_hint(refused, typed).message;
            let hint = message.split_once("so type ");
            hint.map(|(_, hint)| hint.to_owned())
        };
        let quoted = hint(shape::TEXT_IN_QUOTES, Some("1001"));
        assert_eq!(quoted.as_deref(), Some("'\"1001\"' for a text"));
        assert_eq!(hint("an object", Some("1001")), None);
        for typed in [None, Some("[1001]"), Some("@order.json")] {
            assert_eq!(hint(shape::TEXT_IN_QUOTES, typed), None);
        }
    }

    #[test]
    fn an_empty_argument_is_refused_because_a_variable_may_not_be_set() {
        for typed in ["", " "] {
            assert!(json(typed).unwrap_err().contains("variable"), "{typed:?}");
        }
    }

    #[test]
    fn a_json_file_may_have_a_byte_order_mark_and_windows_line_ends() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("order.json");
        let typed = format!("@{}", path.display());
        std::fs::write(&path, b"\xef\xbb\xbf{\"cents\":4200.0}\r\n").unwrap();
        assert_eq!(json(&typed).unwrap(), r#"{"cents":4200.0}"#);
        std::fs::write(&path, "plain words").unwrap();
        let error = json(&typed).unwrap_err();
        assert!(error.contains("order.json: "), "{error}");
        assert!(error.ends_with("write a text in double quotes"), "{error}");
    }

    #[test]
    fn an_empty_file_and_a_missing_file_name_are_named_as_the_cause() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("order.json");
        std::fs::write(&path, "\r\n").unwrap();
        let error = json(&format!("@{}", path.display())).unwrap_err();
        assert!(error.ends_with("order.json: it is empty"), "{error}");
        let error = json("@").unwrap_err();
        assert!(error.contains("name of the file is missing"), "{error}");
    }
}
