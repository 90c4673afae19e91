//! The routes for the journal of a run, and for its failed attempts.

use std::{num::NonZeroU32, sync::Arc};

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    resources::{journal::JournalRow, runs::FailedAttempt},
    v1,
};

use crate::api::http::{
    Http,
    extract::{Id, Params},
    response::{ApiResult, JsonResponse, Problem},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(journal))
        .routes(routes!(attempts))
}

/// A part of a run's journal.
#[derive(Debug, Serialize, ToSchema)]
pub struct Journal {
    rows: Vec<JournalRow>,
    /// First row of the next part. `null` if this is the last one.
    next: Option<u32>,
    /// With `newest` or `before`: the value of `before` for the earlier rows. `null` if there are none.
    previous: Option<u32>,
}

/// The part of the journal to show.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct JournalParams {
    /// First row: `next` of the previous part.
    from: Option<u32>,
    /// Return the newest rows, in the order of the journal.
    #[serde(default)]
    newest: bool,
    /// Return the rows just before this one: `previous` of the later part.
    before: Option<u32>,
    /// Rows per part: 1000 by default, and at most. With payloads, a part may have fewer.
    page_size: Option<u32>,
    /// The current generation, which is the default, or the `earlier_generation` of the run.
    #[param(value_type = Option<u32>, minimum = 1)]
    generation: Option<NonZeroU32>,
    /// Include inputs, outputs and other values, which are otherwise `null`.
    #[serde(default)]
    payloads: bool,
    /// Return the data of this node, even if it may be out of date.
    #[serde(default)]
    stale: bool,
    /// Return data at least as recent as this position, which is the `x-holdfast-position` header of an earlier response.
    at_least: Option<String>,
}

/// Show the journal of a run.
#[utoipa::path(get, path = "/runs/{id}/journal", tag = "runs", params(("id" = String, Path), JournalParams), responses((status = 200, body = Journal)))]
async fn journal(
    State(http): State<Arc<Http>>,
    Id(run_id): Id,
    Params(params): Params<JournalParams>,
) -> ApiResult<Journal> {
    let before = params.before.or(params.newest.then_some(u32::MAX));
    if before.is_some() && params.from.is_some() {
        let problem = "it cannot be combined with newest or before";
        return Err(Problem::field("from", problem));
    }
    let message = v1::JournalRequest {
        run_id,
        payloads: params.payloads,
        from_seq: params.from.unwrap_or_default(),
        stale: params.stale,
        generation: params.generation.map_or(0, NonZeroU32::get),
        before_seq: before,
        page_size: params.page_size.unwrap_or_default(),
    };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.runs.journal(request.await?).await?.into_inner();
    let body = Journal {
        rows: reply.rows.into_iter().map(JournalRow::from).collect(),
        next: (reply.next_seq > 0).then_some(reply.next_seq),
        previous: (reply.previous_seq > 0).then_some(reply.previous_seq),
    };
    Ok(JsonResponse::new(reply.position, body))
}

/// The failed attempts of a run.
#[derive(Debug, Serialize, ToSchema)]
pub struct FailedAttempts {
    /// Sorted by entry. Those of a step come before those of its undo, and the oldest first.
    attempts: Vec<FailedAttempt>,
}

/// The attempts to list.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct AttemptsParams {
    /// Only those of the step with this number, of its probe and of its undo.
    entry: Option<u32>,
    /// The current generation, which is the default, or the `earlier_generation` of the run.
    #[param(value_type = Option<u32>, minimum = 1)]
    generation: Option<NonZeroU32>,
    /// Return the data of this node, even if it may be out of date.
    #[serde(default)]
    stale: bool,
    /// Return data at least as recent as this position, which is the `x-holdfast-position` header of an earlier response.
    at_least: Option<String>,
}

/// List the failed attempts of a run: the first three and the last ten of each step and undo, and at most 1,000.
#[utoipa::path(get, operation_id = "list_attempts", path = "/runs/{id}/attempts", tag = "runs", params(("id" = String, Path), AttemptsParams), responses((status = 200, body = FailedAttempts)))]
async fn attempts(
    State(http): State<Arc<Http>>,
    Id(run_id): Id,
    Params(params): Params<AttemptsParams>,
) -> ApiResult<FailedAttempts> {
    let message = v1::ListAttemptsRequest {
        run_id,
        generation: params.generation.map_or(0, NonZeroU32::get),
        entry: params.entry,
        stale: params.stale,
    };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.runs.list_attempts(request.await?).await?.into_inner();
    let attempts = reply.attempts.into_iter().map(Into::into).collect();
    Ok(JsonResponse::new(
        reply.position,
        FailedAttempts { attempts },
    ))
}
