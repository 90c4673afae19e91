//! The cause of an error: a key that the errors of many runs have in common if they have the same reason.
//!
//! What a message quotes may be a part of a payload. So the key has two parts, and only the second one depends on
//! what follows the first quotation mark. Readers who may not see payloads do not get it.

use std::{fmt, str::FromStr};

use twox_hash::XxHash3_64;

use crate::ids::Name;

/// Codes which only say that the attempts are used up. The message has the reason, as it had while the step was retried.
const GENERAL_CODES: [&str; 2] = ["GAVE_UP", "PANICKED"];
/// Long messages are cut at a fixed size, so their ends differ if the numbers in them have different lengths.
const PATTERN_CHARACTERS_MAX: usize = 200;
const PART_DIGITS: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cause {
    before_quote: u64,
    after_quote: Option<u64>,
}

impl Cause {
    /// The cause follows from workflow, step and code. Without a code, the message counts instead, without its numbers and
    /// quoted parts.
    pub fn new(workflow: &Name, step: Option<&Name>, code: Option<&str>, message: &str) -> Self {
        let code = code.filter(|code| !GENERAL_CODES.contains(code));
        let message = if code.is_some() { "" } else { message };
        let (before, after) = message.split_at(first_quote(message).unwrap_or(message.len()));
        let (step, before) = (step.map_or("", Name::as_str), without_numbers(before));
        let before = [workflow.as_str(), step, code.unwrap_or_default(), &before].join("\n");
        let after = without_numbers(&without_quoted_parts(after));
        Self {
            before_quote: XxHash3_64::oneshot(before.as_bytes()),
            after_quote: Some(XxHash3_64::oneshot(after.as_bytes())),
        }
    }

    /// It differs from the cause of a failure with the same code, so that a command for failed runs selects no healthy entity.
    pub fn of_loss(workflow: &Name, request: Option<&Name>, code: &str) -> Self {
        Self::new(workflow, request, Some(&format!("loss\n{code}")), "")
    }

    /// The cause as a reader without payloads knows it.
    #[must_use]
    pub fn up_to_quote(self) -> Self {
        Self {
            after_quote: None,
            ..self
        }
    }

    /// Whether the causes are the same as far as both are known. So all readers can use each other's keys.
    pub fn matches(self, other: Self) -> bool {
        let both = self.after_quote.zip(other.after_quote);
        self.before_quote == other.before_quote && both.is_none_or(|(own, other)| own == other)
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = [self.before_quote].into_iter().chain(self.after_quote);
        parts.try_for_each(|part| write!(f, "{part:0PART_DIGITS$x}"))
    }
}

impl FromStr for Cause {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const UNKNOWN: &str = "unknown key; use the `cause` of an error or of a listed run";
        let part = |digits: &str| {
            let part = u64::from_str_radix(digits, 16).ok();
            part.filter(|_| digits.len() == PART_DIGITS).ok_or(UNKNOWN)
        };
        let (before, after) = text.split_at_checked(PART_DIGITS).ok_or(UNKNOWN)?;
        Ok(Self {
            before_quote: part(before)?,
            after_quote: (!after.is_empty()).then(|| part(after)).transpose()?,
        })
    }
}

/// Where the first quoted part begins. The API cuts error texts there for readers without payloads.
pub fn first_quote(text: &str) -> Option<usize> {
    let is_quote = |(at, character): &(usize, char)| match character {
        '"' | '`' => true,
        // After a letter, it is an apostrophe.
        '\'' => !text[..*at].ends_with(char::is_alphanumeric),
        _ => false,
    };
    text.char_indices().find(is_quote).map(|(at, _)| at)
}

fn without_quoted_parts(mut text: &str) -> String {
    let mut left = String::new();
    while let Some(at) = first_quote(text) {
        left.push_str(&text[..at]);
        let mut characters = text[at..].chars();
        let mark = characters.next();
        while let Some(character) = characters.next().filter(|next| Some(*next) != mark) {
            if character == '\\' {
                characters.next();
            }
        }
        text = characters.as_str();
    }
    left + text
}

/// Replaces each word that has a digit, such as `order-17`, `0.25s` or a UUID.
fn without_numbers(text: &str) -> String {
    let ends_word = |character: char| !character.is_alphanumeric() && !"-_.".contains(character);
    let pieces = text.split_inclusive(ends_word).flat_map(|piece| {
        let (word, end) = piece.split_at(piece.trim_end_matches(ends_word).len());
        let has_digit = word.contains(char::is_numeric);
        [if has_digit { "#" } else { word }, end]
    });
    let characters = pieces.flat_map(str::chars);
    characters.take(PATTERN_CHARACTERS_MAX).collect()
}
