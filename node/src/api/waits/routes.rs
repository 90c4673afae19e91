//! The routes that list the approvals and questions of runs, and answer them.
//!
//! Anyone who knows the token of a wait can answer it.

use std::sync::Arc;

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    resources::runs::Wait,
    v1::{self, resolve_request::Answer},
};

use crate::api::{
    http::{
        Http,
        extract::{Body, BodyOrNone, Id, Params},
        format,
        payload::{self, Payload},
        response::{ApiResult, JsonResponse, Problem},
        with_large_payloads,
    },
    runs::routes::changes::Changed,
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    let answer = OpenApiRouter::new().routes(routes!(answer));
    OpenApiRouter::new()
        .routes(routes!(list))
        .merge(with_large_payloads(answer, 1))
        .routes(routes!(reject))
        .routes(routes!(heartbeat))
}

/// The filter and the page of a list of waits.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ListParams {
    /// Only waits of this run.
    run: Option<String>,
    /// Waits per page: 50 by default, at most 500. `limit` is an alias.
    #[serde(alias = "limit")]
    page_size: Option<u32>,
    /// `next_page_token` of the previous page.
    page_token: Option<String>,
    /// Return the data of this node, even if it may be out of date.
    #[serde(default)]
    stale: bool,
}

/// A page of approvals and questions, oldest first.
#[derive(Debug, Serialize, ToSchema)]
pub struct Waits {
    waits: Vec<Wait>,
    /// `null` on the last page.
    next_page_token: Option<String>,
}

/// List approvals and questions that wait for an answer, oldest first.
#[utoipa::path(get, operation_id = "list_waits", path = "/waits", tag = "waits", params(ListParams), responses((status = 200, body = Waits)))]
async fn list(
    State(http): State<Arc<Http>>,
    Params(params): Params<ListParams>,
) -> ApiResult<Waits> {
    let message = v1::ListWaitsRequest {
        page_size: params.page_size.unwrap_or_default(),
        page_token: params.page_token.unwrap_or_default(),
        stale: params.stale,
        run_id: params.run.unwrap_or_default(),
    };
    let reply = http.waits.list(tonic::Request::new(message)).await;
    let reply = reply.map_err(|error| Problem::from(error).with_field_name("id", "run"))?;
    let reply = reply.into_inner();
    let waits = Waits {
        waits: reply.waits.into_iter().map(Wait::from).collect(),
        next_page_token: format::optional_text(reply.next_page_token),
    };
    Ok(JsonResponse::new(reply.positions, waits))
}

/// An answer.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AnswerRequest {
    /// Who answers. Stored in the journal.
    by: Option<String>,
    /// The answer as the workflow expects it. Where a plain yes or no is enough, also `true`, `false`, `"yes"` or `"no"`, and yes by default.
    #[serde(default, deserialize_with = "payload::deserialize_some")]
    #[schema(value_type = Option<Value>)]
    payload: Option<Payload>,
}

/// Without a payload, the answer is yes. An explicit `null` is not.
fn given_answer(payload: Option<Payload>) -> Answer {
    match payload {
        Some(payload) => Answer::Payload(payload.into_bytes()),
        None => Answer::Verdict(v1::Verdict {
            approved: true,
            reason: String::new(),
        }),
    }
}

/// Approve a request or answer a question. A repeated answer has no further effect.
#[utoipa::path(
    post, path = "/waits/{token}", tag = "waits", params(("token" = String, Path)),
    request_body = Option<AnswerRequest>, responses((status = 200, body = Changed))
)]
async fn answer(
    State(http): State<Arc<Http>>,
    Id(token): Id,
    BodyOrNone(request): BodyOrNone<AnswerRequest>,
) -> ApiResult<Changed> {
    let answer = given_answer(request.payload);
    resolve(&http, token, request.by, answer).await
}

/// A rejection.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RejectRequest {
    /// Who rejects. Stored in the journal.
    by: Option<String>,
    /// Passed to the workflow and stored in the journal.
    reason: Option<String>,
    /// Makes the answer a failure with this code, such as `OUT_OF_STOCK`. Only for `fallible` waits.
    code: Option<String>,
}

/// Reject a request. Only where a plain yes or no is enough, or where a failure is a valid answer.
#[utoipa::path(
    post, path = "/waits/{token}/reject", tag = "waits", params(("token" = String, Path)),
    request_body = Option<RejectRequest>, responses((status = 200, body = Changed))
)]
async fn reject(
    State(http): State<Arc<Http>>,
    Id(token): Id,
    Body(request): Body<RejectRequest>,
) -> ApiResult<Changed> {
    let reason = request.reason.unwrap_or_default();
    let answer = match request.code {
        Some(code) => Answer::Failure(v1::Failure {
            code,
            message: reason,
        }),
        None => Answer::Verdict(v1::Verdict {
            approved: false,
            reason,
        }),
    };
    resolve(&http, token, request.by, answer).await
}

/// Show that the side that will answer is alive. Refused once the wait has ended.
#[utoipa::path(
    post, operation_id = "send_wait_heartbeat", path = "/waits/{token}/heartbeat", tag = "waits",
    params(("token" = String, Path)), responses((status = 200, body = Changed))
)]
async fn heartbeat(State(http): State<Arc<Http>>, Id(token): Id) -> ApiResult<Changed> {
    resolve(&http, token, None, Answer::Heartbeat(v1::Empty {})).await
}

async fn resolve(
    http: &Http,
    token: String,
    by: Option<String>,
    answer: Answer,
) -> ApiResult<Changed> {
    let message = v1::ResolveRequest {
        token,
        by: by.unwrap_or_default(),
        answer: Some(answer),
    };
    let reply = http.waits.resolve(tonic::Request::new(message)).await?;
    let reply = reply.into_inner();
    let status = reply.status().into();
    let id = reply.run_id;
    Ok(JsonResponse::new(reply.position, Changed { id, status }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_without_a_payload_is_a_yes_and_null_is_not() {
        let answer = |json: &str| {
            let request: AnswerRequest = serde_json::from_str(json).unwrap();
            given_answer(request.payload)
        };
        let yes = answer(r#"{"by":"ada"}"#);
        assert!(matches!(yes, Answer::Verdict(verdict) if verdict.approved));
        for payload in ["null", "\"\"", "0"] {
            let given = answer(&format!(r#"{{"by":"ada","payload":{payload}}}"#));
            assert_eq!(given, Answer::Payload(payload.to_owned().into()));
        }
    }
}
