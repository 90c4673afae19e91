//! The text and the details of a failure, as fields beside its message.

use super::payload::Payload;
use crate::details;

/// `None` if the message has no details.
pub(super) fn text_of(message: &str) -> Option<String> {
    Some(details::for_people(message).into_owned()).filter(|text| text != message)
}

pub(super) fn details_of(message: &str) -> Option<Payload> {
    details::split(message).map(|(_, json)| Payload::from_stored(json.as_bytes()))
}
