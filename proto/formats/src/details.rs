//! The details of a failure, which are stored as JSON in the last line of its message.

use std::borrow::Cow;

/// Nodes cut a message at its first quotation mark for people who may not see payloads, which hides the details too.
pub const BEGIN: &str = "\n{\"holdfast.details\":";
pub const END: &str = "}";
/// What that cut leaves of them.
const HIDDEN: &str = "\n{…";

/// Returns the text of a message, and the JSON of its details, which is not checked.
pub fn split(message: &str) -> Option<(&str, &str)> {
    message.strip_suffix(END)?.rsplit_once(BEGIN)
}

/// Removes the details from a message, or from a sentence that quotes one.
pub fn for_people(text: &str) -> Cow<'_, str> {
    let (mut shown, mut rest) = (Cow::Borrowed(""), text);
    while let Some((before, details)) = rest.split_once(BEGIN) {
        shown += before;
        rest = end_of_details(details).map_or("", |end| &details[end + END.len()..]);
    }
    shown + rest.strip_suffix(HIDDEN).unwrap_or(rest)
}

/// `None` if the message was cut before it.
fn end_of_details(json: &str) -> Option<usize> {
    let (mut depth, mut is_in_string) = (0, false);
    let mut bytes = json.bytes().enumerate();
    while let Some((position, byte)) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            b'{' => depth += 1,
            b'}' if depth == 0 => return Some(position),
            b'}' => depth -= 1,
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn people_see_the_text_around_the_details_even_if_those_are_cut_off() {
        let details = format!(r#"{BEGIN}{{"note":"\"}}"}}{END}"#);
        assert_eq!(
            for_people(&format!("low{details}; {{a}}{details}")),
            "low; {a}"
        );
        assert_eq!(for_people(&format!("low{BEGIN}[1,…")), "low");
        assert_eq!(for_people("low\n{…"), "low");
        assert_eq!(for_people(&details.repeat(50_000)), "");
    }
}
