//! The routes for settings that apply to all nodes.

use std::sync::Arc;

use axum::extract::State;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{resources::cluster::ClusterSetting, v1};

use crate::api::http::{
    Http,
    extract::{Body, Id, IdempotencyKey},
    format::TextOrLiteral,
    response::{ApiResult, JsonResponse, Problem},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(put, remove))
}

/// Settings that apply to all nodes.
#[derive(Debug, Serialize, ToSchema)]
pub struct ClusterSettings {
    settings: Vec<ClusterSetting>,
}

/// List the settings that apply to all nodes.
#[utoipa::path(get, operation_id = "list_settings", path = "/cluster/settings", tag = "cluster", responses((status = 200, body = ClusterSettings)))]
async fn list(State(http): State<Arc<Http>>) -> ApiResult<ClusterSettings> {
    let request = tonic::Request::new(v1::SettingsRequest {});
    let reply = http.cluster.settings(request).await?.into_inner();
    let settings = reply.settings.into_iter().map(ClusterSetting::from);
    let settings = settings.collect();
    Ok(JsonResponse::new(
        reply.positions,
        ClusterSettings { settings },
    ))
}

/// The new value of a setting.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SettingRequest {
    /// Such as `7d`.
    #[schema(value_type = String)]
    value: TextOrLiteral,
}

/// Change a setting on all nodes. An empty value is refused: use `DELETE` to remove the setting.
#[utoipa::path(
    put, operation_id = "set_setting", path = "/cluster/settings/{name}", tag = "cluster",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    request_body = SettingRequest, responses((status = 200, body = ClusterSettings))
)]
async fn put(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
    Body(request): Body<SettingRequest>,
) -> ApiResult<ClusterSettings> {
    if request.value.trim().is_empty() {
        let problem = "a value is required; to remove the setting, use DELETE";
        return Err(Problem::field("value", problem));
    }
    let message = v1::SetSettingRequest {
        name,
        value: request.value.0,
        request_id: key.value,
    };
    set(http, tonic::Request::new(message)).await
}

/// Remove a setting from the cluster. The longest value in the nodes' own settings then applies.
#[utoipa::path(
    delete, operation_id = "remove_setting", path = "/cluster/settings/{name}", tag = "cluster",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = ClusterSettings))
)]
async fn remove(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
) -> ApiResult<ClusterSettings> {
    let message = v1::SetSettingRequest {
        name,
        value: String::new(),
        request_id: key.value,
    };
    set(http, tonic::Request::new(message)).await
}

/// Changes a setting, and returns all of them with their new values.
async fn set(
    http: Arc<Http>,
    request: tonic::Request<v1::SetSettingRequest>,
) -> ApiResult<ClusterSettings> {
    let changed = http.cluster.set(request).await;
    changed.map_err(|error| Problem::from(error).about("name"))?;
    list(State(http)).await
}
