//! The settings of the cluster that name a workflow for runs in trouble, such as `trouble.workflow.order`.

use holdfast_scheduler::{
    ids::Name,
    trouble::{LOSSES_SETTING, NONE, SETTING, receivers, watched_by},
};

pub fn about(name: &str) -> &'static str {
    if name == LOSSES_SETTING {
        return "the workflows for trouble that also get notices about dead letters and other losses, separated by commas";
    }
    "the workflow that starts when runs fail, time out, or are paused or quarantined; trouble.workflow.NAME replaces it for the runs of one workflow"
}

pub fn verify(name: &str, value: &str) -> Result<(), String> {
    if name == LOSSES_SETTING && !value.trim().is_empty() {
        return receivers(value).try_for_each(|handler| {
            Name::new(handler)
                .map(drop)
                .map_err(|why| format!("{name}: {why}"))
        });
    }
    let handler = Some(value.trim()).filter(|value| !value.is_empty());
    for text in [Some(name), watched_by(name), handler]
        .into_iter()
        .flatten()
    {
        Name::new(text).map_err(|why| format!("{name}: {why}"))?;
    }
    if handler.is_some() && handler == watched_by(name) {
        return Err(format!(
            "{name}: a workflow cannot report its own trouble; name another one"
        ));
    }
    Ok(())
}

pub fn normalized(value: &str) -> &str {
    let value = value.trim();
    if value.eq_ignore_ascii_case(NONE) {
        NONE
    } else {
        value
    }
}

pub fn describe_change(name: &str, value: &str) -> String {
    match (watched_by(name), value) {
        (_, "" | NONE) if name == LOSSES_SETTING => {
            "no workflow gets notices about losses".to_owned()
        }
        (_, handlers) if name == LOSSES_SETTING => {
            format!("the notices that {SETTING} sends to {handlers} include losses")
        }
        (None, "" | NONE) => {
            "runs in trouble are reported only if their workflow has a setting of its own"
                .to_owned()
        }
        (None, handler) => format!("{handler} starts when runs get into trouble"),
        (Some(watched), "") => format!("{name} is no longer set; {SETTING} applies to {watched}"),
        (Some(watched), NONE) => format!("runs of {watched} are not reported"),
        (Some(watched), handler) => {
            format!("{handler} starts when runs of {watched} get into trouble")
        }
    }
}
