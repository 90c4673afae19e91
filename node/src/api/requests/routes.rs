//! The routes that send requests to runs, read their replies, and withdraw them.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    codes,
    resources::requests::{PendingRequest, RequestState, RequestStatus, WithdrawnRequests},
    v1,
};

use crate::{
    api::{
        http::{
            DEFAULT_WAIT, Http, LEADER_WAIT_MAX,
            extract::{
                Body, Id, IdAndName, IdempotencyKey, Object, Params, parse_wait, preferred_wait,
            },
            payload::Payload,
            response::{ApiResult, JsonResponse, Problem},
        },
        runs::{
            routes::{StartRequest, location, segment},
            traceparent,
        },
        status,
    },
    time::clock::millis,
};

/// The fields of a start that the service names without `start.`.
const START_FIELDS: [&str; 6] = [
    "workflow",
    "at",
    "timeout",
    "serial_key",
    "priority",
    "tenant",
];

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(list_requests))
        .routes(routes!(send_request, withdraw_queued))
        .routes(routes!(get_reply, withdraw_request))
}

/// A request to the function of a run.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SendRequest {
    /// What the function receives, at most 256 KiB. Passed on exactly as written.
    #[serde(default)]
    #[schema(value_type = Value)]
    input: Payload,
    /// Starts the run unless it is open. It needs no `id`, and may have no `signal`.
    #[schema(value_type = Option<StartRequest>)]
    start: Option<Object<StartRequest>>,
}

/// Send a request to a run, and wait for its reply.
#[utoipa::path(
    post, path = "/runs/{id}/requests/{name}", tag = "requests",
    params(
        ("id" = String, Path), ("name" = String, Path),
        ("Idempotency-Key" = Option<String>, Header, description = "The ID of the request. A repeat sends nothing, and gets the same outcome. Defaults to a new UUID."),
        ("Prefer" = Option<String>, Header, description = "`wait=5` waits up to 5 seconds for the outcome. The default is 20 seconds, and the maximum 30."),
        ("traceparent" = Option<String>, Header, description = "The caller's span (W3C Trace Context). The handler of an entity, and a run that the request starts, join its trace."),
    ),
    request_body = SendRequest,
    responses(
        (status = 200, body = RequestStatus, description = "The function has replied"),
        (status = 202, body = RequestStatus, description = "The request has no outcome yet", headers(("Location" = String, description = "Where to read the reply"))),
        (status = 409, description = "The request was withdrawn (HF2009), was not received (HF2010) or not answered (HF2011), or its ID was used for another one (HF2007)"),
        (status = 422, description = "The function has refused the request (HF2008), or a field is invalid"),
        (status = 429, description = "The run has too many requests without a reply (HF2003), or too many calls wait at this node"),
    )
)]
async fn send_request(
    State(http): State<Arc<Http>>,
    IdAndName(run_id, name): IdAndName,
    headers: HeaderMap,
    key: IdempotencyKey,
    Body(request): Body<SendRequest>,
) -> Result<Response, Problem> {
    let start = request
        .start
        .map(|Object(start)| start.into_start_of(&run_id));
    let start = start.transpose().map_err(with_start_fields)?;
    let message = v1::SendRequest {
        run_id,
        name,
        request_id: key.value,
        input: request.input.into_bytes(),
        wait_ms: 0,
        start,
        traceparent: traceparent(&headers),
        entity: String::new(),
        sender: None,
    };
    let deadline = Instant::now() + preferred_wait(&headers).unwrap_or(DEFAULT_WAIT);
    match http.send_to_any_leader(&message, deadline).await {
        Ok(request) => Ok(outcome_response(request)),
        // A client without a key of its own has no other way to find its request.
        Err(problem) if problem.outcome.is_some() => {
            Ok(with_location(problem, &message.run_id, &message.request_id))
        }
        Err(problem) => Err(with_start_fields(problem)),
    }
}

impl Http {
    /// Repeats the call during an election, which a client without a key cannot do itself. Once the request may have
    /// arrived, this goes on as long as the client wants to wait.
    async fn send_to_any_leader(
        &self,
        message: &v1::SendRequest,
        deadline: Instant,
    ) -> Result<v1::RequestStatus, Problem> {
        let (mut give_up_at, mut may_have_arrived) = (None, false);
        loop {
            let message = v1::SendRequest {
                wait_ms: millis(deadline.saturating_duration_since(Instant::now())),
                ..message.clone()
            };
            let problem = match self.requests.send(tonic::Request::new(message)).await {
                Ok(request) => return Ok(request.into_inner()),
                Err(refusal) => Problem::from(refusal),
            };
            may_have_arrived |= problem.outcome.is_some();
            let give_up_at = *give_up_at.get_or_insert_with(|| Instant::now() + LEADER_WAIT_MAX);
            if !problem.is_about_election() {
                return Err(problem);
            }
            let now = Instant::now();
            let goes_on = now < give_up_at || (may_have_arrived && now < deadline);
            if !goes_on || *self.stop.borrow() {
                return Err(if may_have_arrived {
                    problem.with_unknown_outcome()
                } else {
                    problem
                });
            }
            sleep(status::ELECTION_RETRY).await;
        }
    }
}

fn with_start_fields(problem: Problem) -> Problem {
    START_FIELDS.iter().fold(problem, |problem, field| {
        problem.with_field_name(field, &format!("start.{field}"))
    })
}

/// How long to wait.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ReplyParams {
    /// How long to wait for the outcome, such as `10s`, at most 30 seconds. A plain number is in seconds. Does not wait by default.
    wait: Option<String>,
}

/// Show the reply to a request that was sent before.
#[utoipa::path(
    get, path = "/runs/{id}/replies/{key}", tag = "requests",
    params(("id" = String, Path), ("key" = String, Path, description = "The ID of the request"), ReplyParams),
    responses(
        (status = 200, body = RequestStatus, description = "The function has replied"),
        (status = 202, body = RequestStatus, description = "The request has no outcome yet"),
        (status = 404, description = "There is no such run or request"),
        (status = 409, description = "The request was withdrawn (HF2009), was not received (HF2010) or not answered (HF2011)"),
        (status = 422, description = "The function has refused the request (HF2008), or a parameter is invalid"),
    )
)]
async fn get_reply(
    State(http): State<Arc<Http>>,
    IdAndName(run_id, request_id): IdAndName,
    Params(params): Params<ReplyParams>,
) -> Result<Response, Problem> {
    let wait = params.wait.as_deref().map(parse_wait).transpose()?;
    let message = v1::GetReplyRequest {
        run_id,
        request_id,
        wait_ms: wait.map_or(0, millis),
    };
    let request = http.requests.get_reply(tonic::Request::new(message)).await;
    Ok(outcome_response(request.map_err(about_key)?.into_inner()))
}

/// Take a request back, unless the function has received it.
#[utoipa::path(
    delete, path = "/runs/{id}/replies/{key}", tag = "requests",
    params(("id" = String, Path), ("key" = String, Path, description = "The ID of the request")),
    responses(
        (status = 200, body = RequestStatus, description = "The function has not received the request, and never will"),
        (status = 409, description = "It is too late, because the function has received the request (HF2002)"),
    )
)]
async fn withdraw_request(
    State(http): State<Arc<Http>>,
    IdAndName(run_id, request_id): IdAndName,
) -> ApiResult<RequestStatus> {
    let message = v1::WithdrawRequest {
        run_id,
        request_id,
        try_number: 0,
    };
    let request = http.requests.withdraw(tonic::Request::new(message)).await;
    let request = request.map_err(about_key)?.into_inner();
    let (position, request) = (request.position, RequestStatus::from(request));
    if matches!(
        request.state,
        RequestState::Withdrawn | RequestState::NotReceived
    ) {
        return Ok(JsonResponse::new(position, request));
    }
    let RequestStatus { run_id, id, .. } = &request;
    let detail = format!(
        "it is too late to withdraw request {id}, because run {run_id} has received it; read its reply instead"
    );
    Err(Problem::new(codes::RUN_ENDED, detail).with_request(&request))
}

/// The requests of a run that have no outcome yet.
#[derive(Debug, Serialize, ToSchema)]
pub struct PendingRequests {
    /// In the order of their arrival.
    requests: Vec<PendingRequest>,
}

/// List the requests of a run that have no outcome yet.
#[utoipa::path(
    get, path = "/runs/{id}/requests", tag = "requests",
    params(("id" = String, Path)),
    responses((status = 200, body = PendingRequests))
)]
async fn list_requests(
    State(http): State<Arc<Http>>,
    Id(run_id): Id,
) -> ApiResult<PendingRequests> {
    let request = tonic::Request::new(v1::ListRequestsRequest { run_id });
    let reply = http.requests.list(request).await?.into_inner();
    let requests = reply.requests.into_iter().map(Into::into).collect();
    Ok(JsonResponse::new(
        reply.position,
        PendingRequests { requests },
    ))
}

/// Take back all queued requests with one name.
#[utoipa::path(
    delete, path = "/runs/{id}/requests/{name}", tag = "requests",
    params(("id" = String, Path), ("name" = String, Path)),
    responses((status = 200, body = WithdrawnRequests))
)]
async fn withdraw_queued(
    State(http): State<Arc<Http>>,
    IdAndName(run_id, name): IdAndName,
) -> ApiResult<WithdrawnRequests> {
    let request = tonic::Request::new(v1::WithdrawQueuedRequest { run_id, name });
    let reply = http.requests.withdraw_queued(request).await?.into_inner();
    let withdrawn = reply.withdrawn;
    Ok(JsonResponse::new(
        reply.position,
        WithdrawnRequests { withdrawn },
    ))
}

fn about_key(refusal: tonic::Status) -> Problem {
    Problem::from(refusal).with_field_name("request_id", "key")
}

/// Only a reply is a success, so that no client takes another outcome for one.
fn outcome_response(request: v1::RequestStatus) -> Response {
    let (position, request) = (request.position, RequestStatus::from(request));
    let RequestStatus { run_id, id, .. } = &request;
    let (code, detail) = match request.state {
        RequestState::Replied => return JsonResponse::new(position, request).into_response(),
        RequestState::Queued | RequestState::Received => {
            let response = JsonResponse::new(position, &request).with_status(StatusCode::ACCEPTED);
            return with_location(response, run_id, id);
        }
        RequestState::Refused => {
            let why = request.refusal.as_ref();
            let why = why.map(|why| {
                format!(
                    "{}: {}",
                    why.code,
                    holdfast_proto::details::for_people(&why.message)
                )
            });
            let detail = format!(
                "run {run_id} has refused request {id}: {}",
                why.unwrap_or_default()
            );
            (codes::REQUEST_REFUSED, detail)
        }
        RequestState::Withdrawn => (
            codes::REQUEST_WITHDRAWN,
            format!(
                "request {id} to run {run_id} was withdrawn, and was not handled; to send it again, use a new ID"
            ),
        ),
        RequestState::NotReceived => (
            codes::REQUEST_NOT_RECEIVED,
            format!(
                "run {run_id} has ended before it received request {id}, which was not handled"
            ),
        ),
        RequestState::Unanswered => {
            let end = request.run_status.as_ref().map_or("folded", |_| "ended");
            let detail = format!(
                "run {run_id} has received request {id}, and has {end} without a reply; it may have handled a part of it"
            );
            (codes::REQUEST_UNANSWERED, detail)
        }
    };
    Problem::new(code, detail)
        .with_request(&request)
        .into_response()
}

fn with_location(response: impl IntoResponse, run_id: &str, id: &str) -> Response {
    let mut response = response.into_response();
    let path = format!("{}/replies/{}", location(run_id), segment(id));
    if let Ok(path) = HeaderValue::from_str(&path) {
        response.headers_mut().insert(header::LOCATION, path);
    }
    response
}
