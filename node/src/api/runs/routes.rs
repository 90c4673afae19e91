//! The routes that start, list, show and explain runs.

pub(in crate::api) mod attributes;
pub(in crate::api) mod changes;
pub(in crate::api) mod counts;
mod filters;
mod history;
mod journal;
mod restart;
mod start_overlap;
mod start_request;
mod steps;
mod views;

use std::{fmt::Write as _, num::NonZeroU32, sync::Arc};

use axum::{
    extract::State,
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    resources::runs::{Run, RunSummary, Status},
    v1,
};
use holdfast_raft::Freshness;

use self::{
    filters::{Activity, FilterParams, with_filters},
    start_request::Started,
};
use super::{ExactStartTime, traceparent};
use crate::{
    api::http::{
        Http,
        extract::{Body, Id, IdempotencyKey, Params, ReadParams, parse_wait, preferred_wait},
        format,
        response::{ApiResult, JsonResponse, Problem},
        with_large_payloads,
    },
    time::clock::millis,
};

pub(in crate::api) use self::start_request::StartRequest;

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    let starts = OpenApiRouter::new().routes(routes!(start, list));
    with_large_payloads(starts, 2) // the input and the payload of a signal
        .routes(routes!(get))
        .routes(routes!(explain))
        .routes(routes!(result))
        .merge(restart::routes())
        .merge(changes::routes())
        .merge(counts::routes())
        .merge(history::routes())
        .merge(journal::routes())
        .merge(steps::routes())
        .merge(views::routes())
}

/// Start a run, or return the run that was started with the same ID and input.
#[utoipa::path(
    post, path = "/runs", tag = "runs",
    params(
        ("Idempotency-Key" = Option<String>, Header, description = "Makes repeated requests safe. Also the run ID if the body has none."),
        ("Prefer" = Option<String>, Header, description = "`wait=30` waits up to 30 seconds for the run to end, and returns its result. Ignored if `if_ended` has another value than `return_result`."),
        ("traceparent" = Option<String>, Header, description = "The caller's span (W3C Trace Context). The run becomes part of its trace."),
    ),
    request_body = StartRequest,
    responses(
        (status = 201, body = Started, description = "The run was started"),
        (status = 200, body = Started, description = "The run already existed with the same input, or it ended while the request waited"),
        (status = 202, body = Started, description = "The run did not end while the request waited"),
    )
)]
async fn start(
    State(http): State<Arc<Http>>,
    headers: HeaderMap,
    key: IdempotencyKey,
    Body(mut request): Body<StartRequest>,
) -> Result<Response, Problem> {
    request.choose_id(&key, http.api.partitions.all().len())?;
    let wait = preferred_wait(&headers).filter(|_| request.may_wait());
    let has_exact_time = request.has_exact_time();
    let message = v1::StartRequest {
        traceparent: traceparent(&headers),
        ..request.into_wire(&key, wait.map_or(0, millis))?
    };
    let mut message = tonic::Request::new(message);
    if has_exact_time {
        message.extensions_mut().insert(ExactStartTime);
    }
    let started = if message.get_ref().overlap.is_some() {
        http.runs.start_with_overlap(message).await
    } else {
        http.runs.start(message).await
    };
    let started =
        started.map_err(|error| Problem::from(error).with_field_name("wait_ms", "prefer"))?;
    let started = started.into_inner();
    let http_status = match (wait, started.created) {
        (Some(_), _) if started.run.is_some() => StatusCode::OK,
        (Some(_), _) => StatusCode::ACCEPTED,
        (None, true) => StatusCode::CREATED,
        (None, false) => StatusCode::OK,
    };
    let location = location(&started.run_id);
    let mut response = JsonResponse::new(started.position, Started::from(started))
        .with_status(http_status)
        .into_response();
    if let Ok(location) = HeaderValue::from_str(&location) {
        response.headers_mut().insert(header::LOCATION, location);
    }
    Ok(response)
}

/// The path of a run.
pub(in crate::api) fn location(id: &str) -> String {
    format!("/api/v1/runs/{}", segment(id))
}

/// An ID as a part of a path.
pub(in crate::api) fn segment(id: &str) -> String {
    let mut path = String::new();
    for byte in id.bytes() {
        // Other characters that an ID may contain have a
        // meaning in URLs, or are changed by some proxies.
        if byte.is_ascii_alphanumeric() || b"-._~:@!$&*+,;=".contains(&byte) {
            path.push(char::from(byte));
        } else {
            let _ = write!(path, "%{byte:02X}"); // writing to a String cannot fail
        }
    }
    if [".", ".."].contains(&id) {
        path.push_str("%20"); // otherwise, clients would shorten the path
    }
    path
}

with_filters! {
    /// The filters of a list of runs, and which page and fields to return.
    struct ListParams {
        /// Runs per page: 50 by default, at most 500. `limit` is an alias.
        #[serde(alias = "limit")]
        page_size: Option<u32>,
        /// `next_page_token` of the previous page.
        page_token: Option<String>,
        /// Return only these fields of each run, separated by commas. Clients that are generated from this document need all of them.
        fields: Option<String>,
        /// Add a sentence to each run that explains its state.
        #[serde(default)]
        explain: bool,
    }
}

/// A page of runs, newest first.
#[derive(Debug, Serialize, ToSchema)]
pub struct Runs {
    #[schema(value_type = Vec<RunSummary>)]
    runs: Vec<Value>,
    /// `null` on the last page. Other pages may also have few runs, or none.
    next_page_token: Option<String>,
}

/// List runs, newest first.
#[utoipa::path(get, operation_id = "list_runs", path = "/runs", tag = "runs", params(ListParams), responses((status = 200, body = Runs)))]
async fn list(
    State(http): State<Arc<Http>>,
    Params(params): Params<ListParams>,
) -> ApiResult<Runs> {
    let filters = FilterParams::from(&params);
    let message = v1::ListRequest {
        page_size: params.page_size.unwrap_or_default(),
        page_token: params.page_token.unwrap_or_default(),
        ..http.list_request(filters).await?
    };
    let page = http.runs.list(tonic::Request::new(message)).await?;
    let page = page.into_inner();
    let mut runs: Vec<RunSummary> = page.runs.into_iter().map(RunSummary::from).collect();
    if params.explain {
        let explained = runs.into_iter().map(|run| http.with_explanation(run));
        runs = join_all(explained).await;
    }
    let runs = runs
        .iter()
        .map(|run| select_fields(run, params.fields.as_deref()));
    let body = Runs {
        runs: runs.collect::<Result<_, _>>()?,
        next_page_token: format::optional_text(page.next_page_token),
    };
    Ok(JsonResponse::new(page.positions, body))
}

impl Http {
    /// Adds the sentence that explains a run's state,
    /// unless the run has been deleted since it was listed.
    async fn with_explanation(&self, mut run: RunSummary) -> RunSummary {
        let run_id = run.id.clone();
        let mut request = tonic::Request::new(v1::ExplainRequest { run_id });
        // The rows of this node are fresh enough, because the run was just listed from them.
        request.extensions_mut().insert(Freshness::Stale);
        let reply = self.runs.explain(request).await;
        run.sentence = reply.ok().map(|reply| reply.into_inner().sentence);
        run
    }
}

fn select_fields(run: &RunSummary, fields: Option<&str>) -> Result<Value, Problem> {
    let mut value = serde_json::to_value(run).unwrap_or_default();
    let (Some(fields), Value::Object(all)) = (fields, &mut value) else {
        return Ok(value);
    };
    let selected: Vec<&str> = fields.split(',').map(str::trim).collect();
    if let Some(unknown) = selected.iter().find(|name| !all.contains_key(**name)) {
        let known: Vec<&str> = all.keys().map(String::as_str).collect();
        let known = known.join(", ");
        let problem = format!("runs in a list have no field {unknown}, only {known}");
        return Err(Problem::field("fields", problem));
    }
    all.retain(|name, _| selected.contains(&name.as_str()));
    Ok(value)
}

/// What to show of a run.
#[expect(clippy::struct_excessive_bools, reason = "one for each parameter")]
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct GetParams {
    /// Include the input.
    #[serde(default)]
    input: bool,
    /// Leave out an input or output of more than 256 KiB. Their sizes are still there.
    #[serde(default)]
    without_large: bool,
    /// Leave out the output. Its size is still there.
    #[serde(default)]
    without_output: bool,
    /// The current generation, which is the default, or the `earlier_generation` of the run.
    #[param(value_type = Option<u32>, minimum = 1)]
    generation: Option<NonZeroU32>,
    /// Return the data of this node, even if it may be out of date.
    #[serde(default)]
    stale: bool,
    /// Return data at least as recent as this position, which is the `x-holdfast-position` header of an earlier response.
    at_least: Option<String>,
}

/// Show a run.
#[utoipa::path(get, operation_id = "get_run", path = "/runs/{id}", tag = "runs", params(("id" = String, Path), GetParams), responses((status = 200, body = Run)))]
async fn get(
    State(http): State<Arc<Http>>,
    Id(run_id): Id,
    Params(params): Params<GetParams>,
) -> ApiResult<Run> {
    let freshness = http.freshness(params.stale, params.at_least.as_deref());
    let message = v1::GetRequest {
        run_id,
        stale: freshness.await? == Freshness::Stale,
        at_least: None,
        input: params.input,
        without_large: params.without_large,
        without_output: params.without_output,
        generation: params.generation.map_or(0, NonZeroU32::get),
    };
    let reply = http.runs.get(tonic::Request::new(message)).await?;
    Ok(run_response(reply.into_inner()))
}

fn run_response(reply: v1::GetReply) -> JsonResponse<Run> {
    let run = reply.run.unwrap_or_default();
    JsonResponse::new(reply.position, run.into())
}

/// How long to wait.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ResultParams {
    /// How long to wait for the run to end, such as `10s`, at most 30 seconds. A plain number is in seconds. Does not wait by default.
    wait: Option<String>,
}

/// Show the result of a run, once it has ended.
#[utoipa::path(
    get, path = "/runs/{id}/result", tag = "runs", params(("id" = String, Path), ResultParams),
    responses(
        (status = 200, body = Run, description = "The run has ended"),
        (status = 202, body = Run, description = "The run has not ended yet"),
    )
)]
async fn result(
    State(http): State<Arc<Http>>,
    Id(run_id): Id,
    Params(params): Params<ResultParams>,
) -> ApiResult<Run> {
    let wait = params.wait.as_deref().map(parse_wait).transpose()?;
    let message = v1::ResultRequest {
        run_id,
        wait_ms: wait.map_or(0, millis),
        at_least: None,
    };
    let reply = http.runs.result(tonic::Request::new(message)).await?;
    let response = run_response(reply.into_inner());
    Ok(response.with_status_of(|run| match run.ended {
        Some(_) => StatusCode::OK,
        None => StatusCode::ACCEPTED,
    }))
}

/// Why a run is in its current state.
#[derive(Debug, Serialize, ToSchema)]
pub struct Explanation {
    /// Summary in one sentence.
    sentence: String,
    /// Details, one per line.
    evidence: Vec<String>,
}

/// Explain why a run is in its current state.
#[utoipa::path(get, path = "/runs/{id}/explain", tag = "runs", params(("id" = String, Path), ReadParams), responses((status = 200, body = Explanation)))]
async fn explain(
    State(http): State<Arc<Http>>,
    Id(run_id): Id,
    Params(params): Params<ReadParams>,
) -> ApiResult<Explanation> {
    let message = v1::ExplainRequest { run_id };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.runs.explain(request.await?).await?.into_inner();
    let body = Explanation {
        sentence: reply.sentence,
        evidence: reply.evidence,
    };
    Ok(JsonResponse::new(reply.position, body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_of_a_run_id_are_escaped_in_its_location() {
        let location = location("signup/ada+shop@example.com?50%#1");
        let expected = "/api/v1/runs/signup%2Fada+shop@example.com%3F50%25%231";
        assert_eq!(location, expected);
    }
}
