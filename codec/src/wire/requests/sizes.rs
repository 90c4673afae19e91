//! Checks the sizes of payloads and texts.

use bytes::Bytes;

use holdfast_proto::json;
use holdfast_scheduler::{bounds, ids::PayloadId};

use super::{BadRequest, Checked, invalid};

pub fn payload(field: &'static str, bytes: Bytes) -> Checked<Bytes> {
    payload_below(field, bytes, bounds::INLINE_PAYLOAD_BYTES_MAX)
}

/// A payload that may be stored in parts.
pub(super) fn large_payload(field: &'static str, bytes: Bytes) -> Checked<Bytes> {
    payload_below(field, bytes, bounds::LARGE_PAYLOAD_BYTES_MAX)
}

fn payload_below(field: &'static str, bytes: Bytes, max: usize) -> Checked<Bytes> {
    check_size(field, bytes.len(), max)?;
    if PayloadId::parse(&bytes).is_some() {
        return Err(invalid(field, "must be JSON, and not a reference of a row"));
    }
    Ok(bytes)
}

/// A payload of a client, which may be large. It is `null` if the client has left it out, as in the HTTP API.
pub fn given_payload(field: &'static str, bytes: Bytes) -> Checked<Bytes> {
    if bytes.is_empty() {
        return Ok(Bytes::from_static(b"null"));
    }
    let bytes = large_payload(field, bytes)?;
    json::check_depth(&bytes).map_err(|why| invalid(field, why))?;
    Ok(bytes)
}

pub fn check_size(field: &'static str, size: usize, max: usize) -> Checked<()> {
    if size > max {
        Err(BadRequest::TooLarge { field, size, max })
    } else {
        Ok(())
    }
}
