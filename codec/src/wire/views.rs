//! Describes the value of a view, with the tag by which a client waits for the next one.

use bytes::Bytes;
use twox_hash::XxHash3_64;

use holdfast_proto::v1;
use holdfast_scheduler::{
    ids::{Name, RunId},
    rows::{Fault, ReadRows},
    views::{self, AnyRun},
};

/// The caller adds the position. A short value could be guessed from its tag, so both are hidden together.
pub fn view<R: ReadRows + ?Sized>(
    rows: &R,
    (id, run): (&RunId, &AnyRun),
    name: &Name,
) -> Result<v1::GetViewReply, Fault> {
    let value = views::view(rows, id, name)?;
    Ok(v1::GetViewReply {
        position: None,
        found: value.is_some(),
        tag: tag_of(value.as_ref()),
        value: value.unwrap_or_default(),
        ended: matches!(run, AnyRun::Final(_)),
    })
}

fn tag_of(value: Option<&Bytes>) -> String {
    match value {
        Some(value) => format!("{:016x}", XxHash3_64::oneshot(value)),
        None => "none".to_owned(),
    }
}
