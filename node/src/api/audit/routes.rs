//! The route that lists who has changed what.

use std::sync::Arc;

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{resources::access::AuditRecord, v1};

use crate::api::http::{
    Http,
    extract::Params,
    format,
    response::{ApiResult, JsonResponse},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new().routes(routes!(list))
}

/// The page of the list.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ListParams {
    /// Records per page: 50 by default, at most 500. `limit` is an alias.
    #[serde(alias = "limit")]
    page_size: Option<u32>,
    /// `next_page_token` of the previous page.
    page_token: Option<String>,
}

/// Changes that were made with API keys or client certificates, newest first.
#[derive(Debug, Serialize, ToSchema)]
pub struct AuditRecords {
    records: Vec<AuditRecord>,
    /// `null` on the last page.
    next_page_token: Option<String>,
}

/// List the changes of the cluster, and of runs by hand, with those who made them.
#[utoipa::path(get, operation_id = "audit", path = "/audit", tag = "access", params(ListParams), responses((status = 200, body = AuditRecords)))]
async fn list(
    State(http): State<Arc<Http>>,
    Params(params): Params<ListParams>,
) -> ApiResult<AuditRecords> {
    let message = v1::ListAuditRequest {
        page_size: params.page_size.unwrap_or_default(),
        page_token: params.page_token.unwrap_or_default(),
    };
    let reply = http.audit.list(tonic::Request::new(message)).await?;
    let reply = reply.into_inner();
    let records = AuditRecords {
        records: reply.records.into_iter().map(AuditRecord::from).collect(),
        next_page_token: format::optional_text(reply.next_page_token),
    };
    Ok(JsonResponse::new(reply.positions, records))
}
