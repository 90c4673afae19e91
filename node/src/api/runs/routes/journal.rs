//! The route for the journal of a run.

use std::sync::Arc;

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{resources::journal::JournalRow, v1};

use crate::api::http::{
    Http,
    extract::{Id, Params},
    response::{ApiResult, JsonResponse},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new().routes(routes!(journal))
}

/// A part of a run's journal.
#[derive(Debug, Serialize, ToSchema)]
pub struct Journal {
    rows: Vec<JournalRow>,
    /// First row of the next part. `null` if this is the last one.
    next: Option<u32>,
}

/// The part of the journal to show.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct JournalParams {
    /// First row: `next` of the previous part.
    from: Option<u32>,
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
    let message = v1::JournalRequest {
        run_id,
        payloads: params.payloads,
        from_seq: params.from.unwrap_or_default(),
        stale: params.stale,
    };
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.runs.journal(request.await?).await?.into_inner();
    let body = Journal {
        rows: reply.rows.into_iter().map(JournalRow::from).collect(),
        next: (reply.next_seq > 0).then_some(reply.next_seq),
    };
    Ok(JsonResponse::new(reply.position, body))
}
