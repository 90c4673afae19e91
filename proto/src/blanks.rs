//! Finds characters that look like a space or like nothing, and that come with text copied from a page or a chat.

use std::{fmt::Display, ops::Range};

use crate::names::is_invisible;

/// Names such a character, as in `a no-break space (U+00A0)`. Returns `None` for all others.
pub fn name(c: char) -> Option<String> {
    let what = match c {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => "a no-break space",
        _ if is_invisible(c) => "an invisible character",
        _ if c.is_whitespace() && !c.is_ascii() => "a special space",
        _ => return None,
    };
    Some(format!("{what} (U+{:04X})", u32::from(c)))
}

/// Describes the error of a parser at these bytes of a text. If such a character has caused it, the message of the parser
/// would show a line that looks right, so this names the character instead.
pub fn explain(text: &str, span: Option<Range<usize>>, cause: impl Display) -> String {
    let blank = span.and_then(|span| {
        // The parser may have taken the character for a key, and then fails directly behind it.
        let touches = |(at, c): &(usize, char)| at + c.len_utf8() >= span.start && *at <= span.end;
        let mut at_error = text.char_indices().filter(touches);
        at_error.find_map(|(at, c)| Some((at, name(c)?)))
    });
    let Some((at, name)) = blank else {
        return cause.to_string();
    };
    let line = text[..at].matches('\n').count() + 1;
    let column = text[..at].chars().rev().take_while(|c| *c != '\n').count() + 1;
    format!("line {line} has {name} in column {column}; delete it, or type a plain space instead")
}
