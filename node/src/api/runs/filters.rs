//! Parses the filters of lists.

use tonic::Status;

use holdfast_codec::wire::lists;
use holdfast_proto::v1;
use holdfast_scheduler::{
    reply::Status as RunStatus, steps::StepFilter, values::attribute::Attribute, views::Filter,
};

use crate::api::{access::Caller, status};

/// The status with this number on the wire. 0 stands for none.
pub(super) fn parse_status(number: i32) -> Result<Option<RunStatus>, Status> {
    let status = (number != 0).then(|| lists::status(number));
    status.transpose().map_err(status::bad_request)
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

/// The filter of a request, with what the caller may see.
pub(super) fn filter(request: &v1::ListRequest) -> Result<Filter, Status> {
    let mut filter = lists::filter(request).map_err(status::bad_request)?;
    let caller = Caller::current();
    if let Some(workflow) = &filter.workflow {
        caller.verify_workflow(workflow.as_str())?;
    } else if let Some([only]) = caller.key().map(|key| &key.workflows[..]) {
        filter.workflow = Some(only.clone()); // a workflow has an index of its own
    }
    filter.reader = caller.reader();
    Ok(filter)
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
