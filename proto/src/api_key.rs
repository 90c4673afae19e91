//! API keys: the text that clients send, and the hash by which the cluster knows it.

use std::{fmt, str::FromStr};

use ring::digest::{Context, SHA256};

const PREFIX: &str = "hf_";

/// The text of an API key: `hf_` and 64 hexadecimal digits. `Debug` hides it.
#[derive(Clone, PartialEq, Eq)]
pub struct ApiKey(String);

/// The text is no API key. The error does not repeat it, because it may be a damaged key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidKey {
    /// A file is empty after `holdfast key create … > FILE` has failed, for example.
    #[error("there is no API key in it")]
    Missing,
    #[error("an API key begins with hf_ and has 64 hexadecimal digits after that")]
    Malformed,
}

impl ApiKey {
    /// The key with these random bits.
    pub fn from_bits(bits: [u8; 32]) -> Self {
        Self(format!("{PREFIX}{}", hex(&bits)))
    }

    pub fn text(&self) -> &str {
        &self.0
    }

    /// The hash by which the cluster knows the key. The cluster does not store the key itself.
    pub fn hash(&self) -> [u8; 32] {
        sha256(&[self.0.as_bytes()])
    }
}

impl FromStr for ApiKey {
    type Err = InvalidKey;

    /// Ignores whitespace around the key, such as the end of a line, and the byte order mark of a file.
    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        let text = text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        if text.is_empty() {
            return Err(InvalidKey::Missing);
        }
        let digits = text.strip_prefix(PREFIX).ok_or(InvalidKey::Malformed)?;
        let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if digits.len() == 64 && digits.bytes().all(is_digit) {
            Ok(Self(text.to_owned()))
        } else {
            Err(InvalidKey::Malformed)
        }
    }
}

impl fmt::Debug for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApiKey(hf_…)")
    }
}

/// The path of the file with a key, as errors may show it. By mistake, it can be the key itself.
pub fn shown_path(path: &str) -> &str {
    let is_key = |digits: &str| digits.len() >= 32 && digits.bytes().all(|c| c.is_ascii_hexdigit());
    if path.trim().strip_prefix(PREFIX).is_some_and(is_key) {
        "hf_…"
    } else {
        path
    }
}

/// The SHA-256 of these parts, one after the other.
pub fn sha256(parts: &[&[u8]]) -> [u8; 32] {
    let mut context = Context::new(&SHA256);
    for part in parts {
        context.update(part);
    }
    let mut hash = [0; 32];
    hash.copy_from_slice(context.finish().as_ref());
    hash
}

pub fn hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits
        .map(|digit| char::from(DIGITS[usize::from(digit)]))
        .collect()
}

/// The bytes with these hexadecimal digits. `None` if it is another text or another number of bytes.
pub fn unhex<const N: usize>(text: &str) -> Option<[u8; N]> {
    let digit = |byte: u8| u8::try_from(char::from(byte).to_digit(16)?).ok();
    let mut bytes = [0; N];
    if text.len() != 2 * N {
        return None;
    }
    let (pairs, _) = text.as_bytes().as_chunks();
    for (byte, &[high, low]) in bytes.iter_mut().zip(pairs) {
        *byte = (digit(high)? << 4) | digit(low)?;
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_read_as_it_was_written_and_has_the_sha_256_of_its_text() {
        let key = ApiKey::from_bits([0xab; 32]);
        assert_eq!(key.text(), format!("hf_{}", "ab".repeat(32)));
        for file in [
            format!("{}\n", key.text()),
            format!("\u{feff}{}\r\n", key.text()),
        ] {
            assert_eq!(file.parse::<ApiKey>(), Ok(key.clone()));
        }
        assert_eq!(key.hash(), sha256(&[b"hf_", "ab".repeat(32).as_bytes()]));
    }

    #[test]
    fn the_hash_is_that_of_other_tools() {
        let expected = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(hex(&sha256(&[b"abc"])), expected);
        assert_eq!(unhex(expected), Some(sha256(&[b"a", b"bc"])));
        assert_eq!(unhex::<32>("ba78"), None);
        assert_eq!(unhex::<1>("g0"), None);
    }

    #[test]
    fn neither_an_error_nor_debug_shows_a_key() {
        let text = format!("hf_{}", "12".repeat(31));
        let refused = text.parse::<ApiKey>().unwrap_err();
        assert!(!refused.to_string().contains("12"));
        let key = ApiKey::from_bits([0x12; 32]);
        assert!(!format!("{key:?}").contains("12"));
    }

    #[test]
    fn a_key_that_was_given_instead_of_its_file_is_not_shown() {
        let key = ApiKey::from_bits([0x12; 32]);
        for mistake in [
            key.text(),
            &key.text()[..60],
            format!("{}\n", key.text()).as_str(),
        ] {
            assert_eq!(shown_path(mistake), "hf_…");
        }
        for path in ["/run/secrets/hf_key", "hf_shop.key", "hf_12"] {
            assert_eq!(shown_path(path), path);
        }
    }
}
