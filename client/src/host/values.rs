//! The values that many calls have: payloads, durations, times and optional settings.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use holdfast_proto::json;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use serde_json::value::RawValue;

/// JSON that the SDK passes on without reading it.
pub(crate) type Raw = Box<RawValue>;

/// A payload in a frame: a string that contains its JSON, so that no language changes its numbers on the way.
#[derive(Debug, Clone)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(value_type = String))]
pub(crate) struct Payload(pub(crate) Raw);

impl Payload {
    pub(super) fn text(&self) -> &str {
        self.0.get()
    }
}

impl PartialEq for Payload {
    fn eq(&self, other: &Self) -> bool {
        self.text() == other.text()
    }
}

impl Serialize for Payload {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.text())
    }
}

impl<'de> Deserialize<'de> for Payload {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        json::check_depth(text.as_bytes()).map_err(D::Error::custom)?;
        let raw = RawValue::from_string(text);
        raw.map(Self).map_err(D::Error::custom)
    }
}

/// Milliseconds: a duration, or a time since 1970.
#[derive(Clone, Copy, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Ms(pub(crate) u64);

impl From<Ms> for Duration {
    fn from(ms: Ms) -> Self {
        Self::from_millis(ms.0)
    }
}

impl From<Ms> for SystemTime {
    fn from(ms: Ms) -> Self {
        UNIX_EPOCH + Duration::from(ms)
    }
}

/// Lets the methods of builders take settings that a guest may have left out.
pub(crate) trait With: Sized {
    fn with<T>(self, value: Option<T>, set: impl FnOnce(Self, T) -> Self) -> Self {
        match value {
            Some(value) => set(self, value),
            None => self,
        }
    }

    fn with_ms<T: From<Ms>>(self, ms: Option<Ms>, set: impl FnOnce(Self, T) -> Self) -> Self {
        self.with(ms.map(T::from), set)
    }

    fn with_if(self, is_set: bool, set: impl FnOnce(Self) -> Self) -> Self {
        if is_set { set(self) } else { self }
    }

    fn with_each<T>(self, all: impl IntoIterator<Item = T>, add: impl Fn(Self, T) -> Self) -> Self {
        all.into_iter().fold(self, add)
    }
}

impl<B> With for B {}
