//! Parses the filters of lists.

use tonic::Status;

use holdfast_codec::{rows::status_from_number, wire};
use holdfast_proto::{names, v1};
use holdfast_scheduler::{
    ids::{Name, RunId, Version},
    reply::Status as RunStatus,
    steps::StepFilter,
    values::attribute::Attribute,
    views::Filter,
};

use crate::api::{access::Caller, status};

/// The status with this number on the wire. 0 stands for none.
pub(super) fn parse_status(number: i32) -> Result<Option<RunStatus>, Status> {
    if number == 0 {
        return Ok(None);
    }
    let status = u32::try_from(number)
        .ok()
        .and_then(|number| status_from_number(number).ok());
    status
        .map(Some)
        .ok_or_else(|| status::invalid("status", format!("unknown value {number}")))
}

pub(super) fn step_filter(number: i32) -> Result<StepFilter, Status> {
    match v1::StepFilter::try_from(number) {
        Ok(v1::StepFilter::Unspecified) => Ok(StepFilter::All),
        Ok(v1::StepFilter::Running) => Ok(StepFilter::Running),
        Ok(v1::StepFilter::Retrying) => Ok(StepFilter::Retrying),
        Ok(v1::StepFilter::Overdue) => Ok(StepFilter::Overdue),
        Err(_) => Err(status::invalid("filter", format!("unknown value {number}"))),
    }
}

/// The workflow that a list is restricted to. An empty text stands for all workflows, or for the
/// only one that the caller's API key is meant for.
pub(super) fn optional_workflow(text: &str) -> Result<Option<Name>, Status> {
    let caller = Caller::current();
    if text.is_empty() {
        return Ok(match caller.key().map(|key| &key.workflows[..]) {
            Some([only]) => Some(only.clone()),
            _ => None,
        });
    }
    let workflow = wire::name("workflow", text).map_err(status::bad_request)?;
    caller.verify_workflow(workflow.as_str())?;
    Ok(Some(workflow))
}

/// The filter of a request. Earlier releases have stored the texts of attributes as they were sent, so a second filter has
/// them in that form, unless it is the normal one.
pub(super) fn filters(request: &v1::ListRequest) -> Result<Vec<Filter>, Status> {
    let normal = filter(request)?;
    let mut as_sent = normal.clone();
    for ((_, value), sent) in as_sent.attributes.iter_mut().zip(&request.attributes) {
        if let Some(v1::attribute::Value::Text(text)) = &sent.value {
            *value = Attribute::Text(text.as_str().into());
        }
    }
    if as_sent.attributes == normal.attributes {
        return Ok(vec![normal]);
    }
    Ok(vec![normal, as_sent])
}

fn filter(request: &v1::ListRequest) -> Result<Filter, Status> {
    let version = (request.version != 0).then_some(Version(request.version));
    if version.is_some() && request.workflow.is_empty() {
        return Err(status::invalid("version", "requires workflow as well"));
    }
    let attributes = wire::attributes(request.attributes.clone());
    let parent = names::normalize(&request.parent_run_id);
    let parent = (!request.parent_run_id.is_empty()).then(|| RunId::new(&parent));
    let parent = parent.transpose();
    let parent = parent.map_err(|problem| status::invalid("parent", problem))?;
    Ok(Filter {
        status: parse_status(request.status)?,
        workflow: optional_workflow(&request.workflow)?,
        version,
        attributes: attributes.map_err(status::bad_request)?,
        parent,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_status_is_refused() {
        assert!(parse_status(0).unwrap().is_none());
        assert_eq!(parse_status(8).unwrap(), Some(RunStatus::Completed));
        assert!(parse_status(99).is_err());
    }
}
