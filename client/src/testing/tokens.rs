//! Gives the waits of an exported run a known token, so that a replay can compare the inputs that contain one.

use std::collections::BTreeSet;

use holdfast_proto::v1::{self, intent, outcome};
use serde_json::value::RawValue;

use crate::{digest, journal::ANY_ITEMS};

/// The token of all waits in a replay. Tokens are secrets, so exports have none. Unlike with
/// `holdfast_proto::HIDDEN_TOKEN`, the digests of what contains it are known, and compared.
const ANY_TOKEN: &str = "11111111111111111111111111111111";

/// Replaces the tokens of all waits, also in the digests of what the function has requested with them, such as a link
/// in a mail.
pub(super) fn replace_tokens(drive: &mut v1::Drive) {
    let mut tokens = Tokens::default();
    tokens.exclude(&drive.input);
    for row in &mut drive.rows {
        let items = row.items.iter().flat_map(|items| &items.outcomes);
        for outcome in row.outcomes.iter().chain(items) {
            match &outcome.kind {
                Some(outcome::Kind::Done(output)) => tokens.exclude(output),
                Some(outcome::Kind::Request(request)) => {
                    tokens.exclude(&request.input);
                    tokens.exclude(request.request_id.as_bytes());
                }
                _ => {}
            }
        }
        for operation in &mut row.intents {
            tokens.replace_in(operation);
        }
    }
}

/// Finds the tokens of waits in what the function has requested.
#[derive(Default)]
struct Tokens {
    has_wait: bool,
    /// Words that look like tokens, but that the function has got from elsewhere.
    others: BTreeSet<String>,
}

impl Tokens {
    fn exclude(&mut self, payload: &[u8]) {
        let text = String::from_utf8_lossy(payload);
        self.others.extend(words_like_tokens(&text));
        // A function may write a UUID without its hyphens.
        self.others
            .extend(words_like_tokens(&text.replace('-', "")));
    }

    fn replace_in(&mut self, operation: &mut v1::Intent) {
        use intent::Kind;
        let digest = match &mut operation.kind {
            Some(Kind::Wait(wait)) => {
                self.has_wait = true;
                ANY_TOKEN.clone_into(&mut wait.token);
                None
            }
            Some(Kind::Record(value)) => {
                self.exclude(value);
                None
            }
            Some(Kind::Step(step)) => self.digest_without_tokens(&step.input),
            Some(Kind::Child(child)) => self.digest_without_tokens(&child.input),
            Some(Kind::Publish(view)) => self.digest_without_tokens(&view.value),
            Some(Kind::Map(map)) => {
                // The export has only the first item.
                let first = map.step.as_ref().map(|step| &step.input);
                let digest = first.and_then(|input| self.digest_without_tokens(input));
                digest.map(|_| ANY_ITEMS)
            }
            _ => None,
        };
        operation.digest = digest.unwrap_or(operation.digest);
    }

    /// The digest of a payload as the replayed function requests it. None: the payload contains no token.
    fn digest_without_tokens(&self, payload: &[u8]) -> Option<u64> {
        let payload = std::str::from_utf8(payload).ok()?;
        let words = words_like_tokens(payload);
        let tokens: Vec<String> = words.filter(|word| !self.others.contains(word)).collect();
        if tokens.is_empty() || !self.has_wait {
            return None;
        }
        let replace = |text: String, token: &String| text.replace(token, ANY_TOKEN);
        let payload = tokens.iter().fold(payload.to_owned(), replace);
        let payload = RawValue::from_string(payload).ok()?;
        let encoded = digest::encode_argument(&payload).ok()?;
        Some(encoded.digest)
    }
}

/// Words of 32 hexadecimal digits.
fn words_like_tokens(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric());
    let is_hexadecimal = |word: &str| word.bytes().all(|byte| byte.is_ascii_hexdigit());
    words
        .filter(move |word| word.len() == ANY_TOKEN.len() && is_hexadecimal(word))
        .map(str::to_owned)
}
