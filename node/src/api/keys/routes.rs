//! The routes for API keys.

use std::sync::Arc;

use axum::{extract::State, http::StatusCode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{
    api_key,
    resources::access::{ApiKey, Role},
    v1,
};

use crate::api::http::{
    Http,
    extract::{Body, Id, IdempotencyKey, Params, ReadParams},
    format::{self, TextOrLiteral},
    response::{ApiResult, JsonResponse, Problem},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(list, create))
        .routes(routes!(revoke))
}

/// All API keys, also revoked ones of the last 30 days.
#[derive(Debug, Serialize, ToSchema)]
pub struct ApiKeys {
    keys: Vec<ApiKey>,
    /// Until then, requests without a key are accepted. `null` if there are no keys.
    #[schema(format = DateTime)]
    open_until: Option<String>,
}

/// List API keys.
#[utoipa::path(get, operation_id = "list_keys", path = "/keys", tag = "access", params(ReadParams), responses((status = 200, body = ApiKeys)))]
async fn list(
    State(http): State<Arc<Http>>,
    Params(params): Params<ReadParams>,
) -> ApiResult<ApiKeys> {
    let message = v1::ListKeysRequest {};
    let request = http.read_request(message, params.stale, params.at_least.as_deref());
    let reply = http.keys.list(request.await?).await?.into_inner();
    let keys = ApiKeys {
        keys: reply.keys.into_iter().map(ApiKey::from).collect(),
        open_until: format::optional_time(reply.open_until_unix_ms),
    };
    Ok(JsonResponse::new(reply.position, keys))
}

/// What the client has to do to create the first key.
const FIRST_KEY: &str = "create the first key yourself, so that you have it even if the response is lost: send `hf_` and 64 \
     random hexadecimal digits, for example those of `openssl rand -hex 32`";

/// The key to create.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct KeyRequest {
    name: String,
    #[serde(deserialize_with = "format::deserialize_choice")]
    role: Role,
    /// The key itself: `hf_` and 64 random hexadecimal digits. Required for the first key. Defaults to a new key.
    key: Option<String>,
    /// The only workflows that the key may be used for. Defaults to all.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    workflows: Vec<String>,
    /// The only queues that the key may be used for. Defaults to all.
    #[serde(default, deserialize_with = "format::deserialize_or_default")]
    queues: Vec<String>,
    /// Whether a viewer sees payloads. The other roles always do.
    #[serde(default, deserialize_with = "format::deserialize_flag")]
    payloads: bool,
    /// When the key expires. Defaults to never. A time without an offset is in UTC.
    #[schema(value_type = Option<String>, format = DateTime)]
    expires: Option<TextOrLiteral>,
    /// How long requests without a key stay allowed after the first key was created, such as `1h`. Defaults to `0`.
    #[schema(value_type = Option<String>)]
    grace: Option<TextOrLiteral>,
}

/// A key that was created.
#[derive(Debug, Serialize, ToSchema)]
pub struct CreatedKey {
    name: String,
    /// The key itself. It is shown only here; the cluster stores its SHA-256.
    key: String,
}

/// The key that the client has sent, or a new one.
async fn key_to_create(http: &Http, sent: Option<&str>) -> Result<api_key::ApiKey, Problem> {
    if let Some(sent) = sent {
        let key = sent.parse::<api_key::ApiKey>();
        return key.map_err(|problem| Problem::field("key", problem.to_string()));
    }
    let request = tonic::Request::new(v1::ListKeysRequest {});
    let known = http.keys.list(request).await?.into_inner();
    if known.keys.is_empty() {
        return Err(Problem::field("key", FIRST_KEY));
    }
    Ok(api_key::ApiKey::from_bits(rand::random()))
}

/// Create an API key. From the first one on, the cluster refuses requests without a key.
///
/// If you send the key yourself, you can repeat the request. Then also send this key as `Authorization`, since the first request
/// may have created it.
#[utoipa::path(
    post, operation_id = "create_key", path = "/keys", tag = "access",
    request_body = KeyRequest, responses((status = 201, body = CreatedKey))
)]
async fn create(
    State(http): State<Arc<Http>>,
    Body(request): Body<KeyRequest>,
) -> ApiResult<CreatedKey> {
    let expires = request.expires.as_deref().map(format::parse_time);
    let expires = expires.transpose();
    let grace = request.grace.as_deref().map(format::parse_duration);
    let grace = grace.transpose();
    let key = key_to_create(&http, request.key.as_deref()).await?;
    let message = v1::CreateKeyRequest {
        name: request.name.clone(),
        hash: key.hash().to_vec().into(),
        role: v1::Role::from(request.role).into(),
        workflows: request.workflows,
        queues: request.queues,
        payloads: request.payloads,
        expires_unix_ms: expires
            .map_err(|problem| Problem::field("expires", problem))?
            .unwrap_or_default(),
        grace_ms: grace
            .map_err(|problem| Problem::field("grace", problem))?
            .unwrap_or_default(),
    };
    let reply = http.keys.create(tonic::Request::new(message)).await?;
    let created = CreatedKey {
        name: request.name,
        key: key.text().to_owned(),
    };
    let response = JsonResponse::new(reply.into_inner().position, created);
    Ok(response.with_status(StatusCode::CREATED))
}

/// A key that was revoked.
#[derive(Debug, Serialize, ToSchema)]
pub struct RevokedKey {
    name: String,
}

/// Revoke an API key. Every node refuses it within a second.
#[utoipa::path(
    delete, operation_id = "revoke_key", path = "/keys/{name}", tag = "access",
    params(("name" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = RevokedKey))
)]
async fn revoke(
    State(http): State<Arc<Http>>,
    Id(name): Id,
    key: IdempotencyKey,
) -> ApiResult<RevokedKey> {
    let message = v1::RevokeKeyRequest {
        name: name.clone(),
        request_id: key.repeatable(),
    };
    let reply = http.keys.revoke(tonic::Request::new(message)).await?;
    let position = reply.into_inner().position;
    Ok(JsonResponse::new(position, RevokedKey { name }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_may_be_null_and_a_flag_may_be_a_word() {
        let read = |flag: &str| {
            let json = format!(
                r#"{{"name":"ci","role":"viewer","workflows":null,"queues":null,"payloads":{flag}}}"#
            );
            serde_json::from_str::<KeyRequest>(&json).map(|request| request.payloads)
        };
        assert!(read("\"yes\"").unwrap() && read("true").unwrap());
        assert!(!read("null").unwrap() && !read("\"off\"").unwrap());
        assert!(read("\"maybe\"").is_err());
    }
}
