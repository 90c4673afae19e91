//! Payloads of runs and signals, which are passed on as the exact JSON text that the client sent.
//!
//! Numbers in a payload are never parsed, so they cannot lose precision.

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, de::Error};
use serde_json::{
    json,
    value::{RawValue, to_raw_value},
};

/// The text of a JSON value. The default is `null`.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(transparent)]
pub struct Payload(Box<RawValue>);

impl Payload {
    /// Converts a stored payload. Bytes that are not JSON become `{"$base64": "…"}`.
    pub fn from_stored(bytes: &[u8]) -> Self {
        if bytes.is_empty() {
            return Self::default();
        }
        let as_base64 = || to_raw_value(&json!({ "$base64": BASE64_STANDARD.encode(bytes) }));
        let text = serde_json::from_slice(bytes).or_else(|_| as_base64());
        text.map_or_default(Self)
    }

    pub fn text(&self) -> &str {
        self.0.get()
    }

    pub fn into_bytes(self) -> Bytes {
        Box::<str>::from(self.0).into_string().into()
    }
}

impl<'de> Deserialize<'de> for Payload {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Box::<RawValue>::deserialize(deserializer)?;
        crate::json::value(text.get()).map_err(D::Error::custom)?;
        Ok(Self(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to_json(stored: &[u8]) -> String {
        serde_json::to_string(&Payload::from_stored(stored)).unwrap()
    }

    #[test]
    fn a_payload_is_stored_and_returned_byte_for_byte() {
        for text in [
            "117.63331139400017",
            "1500000000000000000001",
            "9007199254740993",
            r#"{"b": 1.50, "a":"\u00e4"}"#,
        ] {
            let payload: Payload = serde_json::from_str(text).unwrap();
            let stored = payload.into_bytes();
            assert_eq!(stored, text);
            assert_eq!(to_json(&stored), text);
        }
    }

    #[test]
    fn a_payload_that_is_not_json_is_returned_as_base64() {
        assert_eq!(to_json(b""), "null");
        assert_eq!(to_json(b"\xff"), r#"{"$base64":"/w=="}"#);
    }
}
