//! Translates the filters of lists of runs, and what lists and counts say.

use holdfast_proto::{details, names, v1};
use holdfast_scheduler::{
    entry::MarkCause,
    error_report::{ErrorGroup, ErrorKind, Subject},
    ids::{Name, RunId, Tenant, Version},
    memory_indexes::Registry,
    reply::Status,
    rows::StatusClass,
    time::Timestamp,
    values::{cause_mark::Mark, step::truncated_to},
    views::{Counts, ErrorFilter, Filter, Reader, RunError, TimeRange},
};

use super::{
    attributes, name, optional_request_id,
    requests::{Checked, invalid, name_from_data},
    status_to_wire,
};
use crate::rows::status_from_number;

/// A page has hundreds of runs. The description of a run has the whole message.
const LISTED_MESSAGE_BYTES_MAX: usize = 300;
const SECONDS_MAX: usize = 300;

/// The filter of a request, for a reader who may see everything.
pub fn filter(request: &v1::ListRequest) -> Checked<Filter> {
    // All fields are named here, because the reply says that all of them were applied.
    let v1::RunFilter {
        mut statuses,
        retrying,
        step,
        code,
        cause,
        started_after_unix_ms,
        started_before_unix_ms,
        ended_after_unix_ms,
        ended_before_unix_ms,
        text,
        diverged,
        queue_full,
        losses,
        tenant,
        search,
    } = request.filter.clone().unwrap_or_default();
    statuses.extend(Some(request.status).filter(|status| *status != 0));
    if request.version != 0 && request.workflow.is_empty() {
        return Err(invalid("version", "requires workflow as well"));
    }
    let workflow = Some(&request.workflow).filter(|name| !name.is_empty());
    let parent = Some(&request.parent_run_id).filter(|id| !id.is_empty());
    let parent = parent
        .map(|id| RunId::new(&names::normalize(id)))
        .transpose();
    let cause = cause.map(|key| key.trim().parse()).transpose();
    let tenant = tenant
        .as_deref()
        .map(|tenant| name_from_data("tenant", "a tenant", tenant));
    Ok(Filter {
        statuses: statuses.into_iter().map(status).collect::<Checked<_>>()?,
        workflow: workflow.map(|text| name("workflow", text)).transpose()?,
        version: (request.version != 0).then_some(Version(request.version)),
        attributes: attributes(request.attributes.clone())?,
        parent: parent.map_err(|problem| invalid("parent", problem))?,
        tenant: tenant
            .transpose()?
            .map(|tenant| Tenant::from_stored(&tenant)),
        started: time_range(
            "started_before",
            started_after_unix_ms,
            started_before_unix_ms,
        )?,
        ended: time_range("ended_before", ended_after_unix_ms, ended_before_unix_ms)?,
        error: ErrorFilter {
            is_retried: retrying,
            is_loss: losses,
            step: step.map(|text| name("step", &text)).transpose()?,
            code: not_blank("code", code)?,
            cause: cause.map_err(|problem| invalid("cause", problem))?,
        },
        has_diverged: diverged,
        has_full_queue: queue_full,
        text: searched("text", text)?,
        search: searched("search", search)?,
        reader: Reader::default(),
    })
}

/// The status with this number on the wire.
pub fn status(number: i32) -> Checked<Status> {
    let status = u32::try_from(number).ok();
    let status = status.and_then(|number| status_from_number(number).ok());
    status.ok_or_else(|| invalid("status", format!("unknown value {number}")))
}

/// Usually a variable is not set, and every run would contain an empty text.
fn not_blank(field: &'static str, text: Option<String>) -> Checked<Option<String>> {
    match text {
        Some(text) if text.trim().is_empty() => Err(invalid(field, "a value is required")),
        text => Ok(text),
    }
}

fn searched(field: &'static str, text: Option<String>) -> Checked<Option<String>> {
    Ok(not_blank(field, text)?.map(|text| names::normalize(text.trim()).to_lowercase()))
}

fn time_range(field: &'static str, from: Option<u64>, until: Option<u64>) -> Checked<TimeRange> {
    if from.zip(until).is_some_and(|(from, until)| until < from) {
        return Err(invalid(
            field,
            "the range ends before it begins; swap its times",
        ));
    }
    Ok(TimeRange {
        from: from.map(Timestamp),
        until: until.map(Timestamp),
    })
}

pub(super) fn run_error(error: &RunError) -> v1::RunError {
    v1::RunError {
        step: error.step.as_ref().map_or_default(Name::to_string),
        code: error.code.clone().unwrap_or_default(),
        message: truncated_to(
            &details::for_people(&error.message),
            LISTED_MESSAGE_BYTES_MAX,
        ),
        cause: error.cause.to_string(),
        since_unix_ms: error.first.0,
        dead_letters: error.dead_letters,
        dropped: error.dropped,
        next_try_unix_ms: error.next_try.map_or(0, |at| at.0),
    }
}

pub fn mark_cause(request: v1::MarkCauseRequest) -> Checked<MarkCause> {
    let mark = match v1::CauseMark::try_from(request.mark) {
        Ok(v1::CauseMark::Unspecified) => None,
        Ok(v1::CauseMark::Dismissed) => Some(Mark::Dismissed),
        Ok(v1::CauseMark::Expected) => Some(Mark::Expected),
        Err(_) => return Err(invalid("mark", format!("unknown value {}", request.mark))),
    };
    let cause = request.cause.trim().parse();
    Ok(MarkCause {
        workflow: name("workflow", &request.workflow)?,
        cause: cause.map_err(|problem| invalid("cause", problem))?,
        mark,
        request: optional_request_id(&request.request_id)?,
    })
}

pub fn error_group((kind, errors): (ErrorKind, ErrorGroup), registry: &Registry) -> v1::ErrorInfo {
    let build = errors.build.as_ref();
    let arrived = build.and_then(|build| registry.arrival_of(build));
    let mark = match errors.mark {
        None => v1::CauseMark::Unspecified,
        Some(Mark::Dismissed) => v1::CauseMark::Dismissed,
        Some(Mark::Expected) => v1::CauseMark::Expected,
    };
    v1::ErrorInfo {
        build: build.map_or_default(|build| build.name.to_string()),
        build_arrived_unix_ms: arrived.map_or(0, |at| at.0),
        mark: mark.into(),
        workflow: kind.workflow.to_string(),
        step: kind.step.as_ref().map_or_default(Name::to_string),
        code: errors.code.unwrap_or_default(),
        message: details::for_people(&errors.message).into_owned(),
        count: errors.count,
        open: errors.open,
        first_unix_ms: errors.first.0,
        last_unix_ms: errors.last.0,
        example: errors.example.to_string(),
        cause: match kind.subject {
            Subject::Cause(cause) => cause.to_string(),
            Subject::EarlierFailure(_) => String::new(),
        },
        retrying: errors.retrying,
        paused: errors.paused,
        quarantined: errors.quarantined,
        failed: errors.failed,
        dead_letters: errors.dead_letters,
        dropped: errors.dropped,
        next_try_unix_ms: errors.next_try.map_or(0, |at| at.0),
    }
}

/// The reply lacks the positions and the filter.
pub fn counts(counts: Counts, filter: &Filter) -> v1::CountReply {
    let versions = counts
        .versions
        .into_iter()
        .map(|((workflow, version), counts)| {
            let statuses = counts
                .statuses
                .into_iter()
                .map(|(status, count)| v1::StatusCount {
                    status: status_to_wire(status).into(),
                    count,
                });
            v1::VersionCount {
                workflow: workflow.to_string(),
                version: version.0,
                statuses: statuses.collect(),
                retrying: counts.retrying,
            }
        });
    let all_statuses = (1..).map_while(|number| status_from_number(number).ok());
    let inexact = all_statuses
        .filter(|status| filter.has_status(*status) && counts.inexact.contains(&(*status).into()));
    let older = counts.seconds.len().saturating_sub(SECONDS_MAX);
    let seconds = counts.seconds.into_iter().skip(older);
    let seconds = seconds.map(|(second, ended)| v1::SecondCount {
        second_unix_ms: second * 1_000,
        completed: ended.completed,
        other: ended.other,
    });
    v1::CountReply {
        versions: versions.collect(),
        inexact: inexact
            .map(|status| status_to_wire(status).into())
            .collect(),
        retrying_inexact: counts.inexact.contains(&StatusClass::Retrying),
        seconds: seconds.collect(),
        ..v1::CountReply::default()
    }
}
