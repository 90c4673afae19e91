//! Checks that the workflow which a setting names for trouble can get notices.
//!
//! Otherwise a mistake would show only in an outage.

use holdfast_proto::shape::Shape;
use holdfast_scheduler::{
    entry::SetSetting,
    ids::Name,
    reply::Rejected,
    rows::{Fault, ReadRows, TypedRows},
    trouble, views,
};

use super::payloads::UnreadablePayload;

/// Has the fields that may be `null` in both forms.
const SAMPLE_NOTICES: &str = r#"[
{"run_id":"order-1","generation":1,"workflow":"order","version":1,"status":"failed","at_unix_ms":1800000000000,
 "step":"charge","code":"DECLINED","message":"declined","attributes":{}},
{"run_id":"order-2","generation":1,"workflow":"order","version":1,"status":"timed_out","at_unix_ms":1800000000000,
 "step":null,"code":null,"message":"timed out","attributes":{}}
]"#;

/// Returns a refusal, or a warning if no worker has registered the workflow that the setting is about.
pub fn check_setting<R: ReadRows + ?Sized>(
    rows: &R,
    setting: &SetSetting,
) -> Result<Result<Option<String>, Rejected>, Fault> {
    if setting.value.is_empty() {
        return Ok(Ok(None));
    }
    for handler in trouble::receivers(&setting.value) {
        if let Some(rejected) = refuse_handler(rows, &Name::from_stored(handler))? {
            return Ok(Err(rejected));
        }
    }
    if let Some(watched) = trouble::watched_by(setting.name.as_str()).map(Name::from_stored)
        && rows.workflow(&watched)?.is_none()
    {
        return Ok(Ok(Some(
            views::unknown_workflow(rows, &watched)?.to_string(),
        )));
    }
    Ok(Ok(None))
}

fn refuse_handler<R: ReadRows + ?Sized>(
    rows: &R,
    handler: &Name,
) -> Result<Option<Rejected>, Fault> {
    let version = match rows.workflow(handler)? {
        Some(workflow) => rows.version(handler, workflow.current)?,
        None => None,
    };
    let Some(version) = version else {
        return views::unknown_workflow(rows, handler).map(Some);
    };
    if version.entity.is_some() {
        let why =
            format!("{handler} is an entity; name a workflow whose input is a list of notices");
        return Ok(Some(Rejected::Invalid(why)));
    }
    let mismatch = Shape::parse(&version.shape)
        .check(SAMPLE_NOTICES.as_bytes())
        .err();
    Ok(mismatch.map(|mismatch| {
        let unreadable = UnreadablePayload::new("input", mismatch);
        Rejected::Invalid(format!(
            "the input of {handler} has to be a list of notices: {unreadable}"
        ))
    }))
}
