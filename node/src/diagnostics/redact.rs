//! Replaces secrets in texts that leave a node for troubleshooting.
//!
//! Nodes write no secrets to their logs on purpose. This is for those that are part of a name, an address or a setting.

/// Stands in place of a secret.
pub const REDACTED: &str = "[redacted]";

/// A setting is secret if its name contains one of these.
const SECRET_NAMES: [&str; 5] = ["secret", "password", "token", "credential", "key"];
/// Keys, sessions and tokens of this product, and keys of others, begin like this.
const KEY_PREFIXES: [&str; 9] = [
    "hf_", "hs_", "ht_", "sk_", "sk-", "ghp_", "AKIA", "ASIA", "xox",
];
/// A shorter word is not a key.
const KEY_LENGTH_MIN: usize = 16;

pub fn is_secret_setting(name: &str) -> bool {
    SECRET_NAMES.iter().any(|secret| name.contains(secret))
}

/// Replaces keys, what follows the word `Bearer`, and in URLs the queries and user names with passwords.
pub fn text(text: &str) -> String {
    let text = without_queries(&without_logins(text));
    let mut redacted = String::with_capacity(text.len());
    let (mut rest, mut is_after_bearer) = (text.as_str(), false);
    while !rest.is_empty() {
        let ends_word = |c: char| {
            if is_after_bearer {
                c.is_whitespace() || "\"',;".contains(c)
            } else {
                !c.is_ascii_alphanumeric() && !"_-.".contains(c)
            }
        };
        let length = rest.find(ends_word).unwrap_or(rest.len());
        let (word, after) = rest.split_at(length);
        if is_key(word) || (is_after_bearer && !word.is_empty()) {
            redacted.push_str(REDACTED);
        } else {
            redacted.push_str(word);
        }
        if !word.is_empty() {
            is_after_bearer = word.eq_ignore_ascii_case("bearer");
        }
        let separator = after.chars().next();
        redacted.extend(separator);
        rest = &after[separator.map_or(0, char::len_utf8)..];
    }
    redacted
}

fn is_key(word: &str) -> bool {
    let has_prefix = KEY_PREFIXES.iter().any(|prefix| word.starts_with(prefix));
    has_prefix && word.len() >= KEY_LENGTH_MIN
}

/// Replaces `user:password` in `https://user:password@host`.
fn without_logins(text: &str) -> String {
    let mut parts = text.split("://");
    let mut redacted = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        redacted.push_str("://");
        let ends_address = |c: char| c == '/' || c == '"' || c.is_whitespace();
        let address = &part[..part.find(ends_address).unwrap_or(part.len())];
        match address.rfind('@') {
            Some(at) => {
                redacted.push_str(REDACTED);
                redacted.push_str(&part[at..]);
            }
            None => redacted.push_str(part),
        }
    }
    redacted
}

/// Replaces the query in `https://host/path?token=…`, whatever the names of its parts are.
fn without_queries(text: &str) -> String {
    let ends_url = |c: char| c == '"' || c.is_whitespace();
    let mut redacted = String::with_capacity(text.len());
    for word in text.split_inclusive(ends_url) {
        // In a JSON text, a backslash precedes the quote.
        let url = word.trim_end_matches(|c: char| c == '\\' || ends_url(c));
        let scheme = url.find("://").unwrap_or(url.len());
        match url[scheme..].find('?') {
            Some(query) => {
                redacted.push_str(&url[..=scheme + query]);
                redacted.push_str(REDACTED);
                redacted.push_str(&word[url.len()..]);
            }
            None => redacted.push_str(word),
        }
    }
    redacted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_logins_queries_and_bearer_tokens_are_replaced_and_all_else_stays() {
        let cases = [
            ("key hf_0123456789abcdef, bad", "key [redacted], bad"),
            (
                "/streams/a?token=ht_17.0123456789abcdef.01",
                "/streams/a?token=[redacted]",
            ),
            ("key=hf_0123456789abcdef", "key=[redacted]"),
            (
                "Authorization: Bearer abc.d/e+f= x",
                "Authorization: Bearer [redacted] x",
            ),
            (
                "https://ada:pw@db.example/x?y=1 \"http://h/@x\"",
                "https://[redacted]@db.example/x?[redacted] \"http://h/@x\"",
            ),
            (
                r#"at \"http://h/x?to=http://b/&token=s\" why?"#,
                r#"at \"http://h/x?[redacted]\" why?"#,
            ),
            (
                "task sk_1 of n1 – 127.0.0.1:7100 ",
                "task sk_1 of n1 – 127.0.0.1:7100 ",
            ),
            ("", ""),
        ];
        for (given, expected) in cases {
            assert_eq!(text(given), expected);
        }
    }

    #[test]
    fn the_name_of_a_setting_says_whether_it_is_secret() {
        assert!(is_secret_setting("backup.secret_access_key"));
        assert!(!is_secret_setting("listen.api"));
    }
}
