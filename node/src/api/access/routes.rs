//! The routes with which people sign in to the console, and sign out.
//!
//! An API key is exchanged for a session. Its token is in a cookie, from which a page that is loaded
//! again gets it back, and in the memory of the page, which sends it as `Authorization` to any node.
//! No other route accepts the cookie, so other pages cannot make the browser change anything.

use std::sync::Arc;

use axum::{
    Extension,
    extract::State,
    http::{HeaderMap, header},
    response::{IntoResponse, Response},
};
use serde::{Deserialize, Serialize};
use tonic::Code;
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::resources::access::Role;
use holdfast_scheduler::values::api_keys::ApiKey;

use super::{role_to_wire, session};
use crate::api::http::{
    Encrypted, Http,
    extract::Body,
    response::{JsonResponse, Problem},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new().routes(routes!(current, sign_in, sign_out))
}

/// Whether the console needs a key, and the session if there is one.
#[derive(Debug, Serialize, ToSchema)]
pub struct SessionState {
    /// Whether requests without a key are refused.
    required: bool,
    session: Option<Session>,
    /// Why the last session has ended, for example because its key was revoked.
    ended: Option<String>,
    /// URL with which the console decodes payloads, from the setting `console.decoder`.
    decoder: Option<String>,
}

/// A session of the console.
#[derive(Debug, Serialize, ToSchema)]
pub struct Session {
    /// To be sent as `Authorization: Bearer`, to any node.
    token: String,
    /// Name of the API key.
    key: String,
    role: Role,
    /// Whether the key shows payloads.
    payloads: bool,
    /// Whether the key is limited to some workflows.
    limited: bool,
}

impl Session {
    fn new(key: &ApiKey, token: String) -> Self {
        Self {
            token,
            key: key.name.to_string(),
            role: role_to_wire(key.role).into(),
            payloads: key.sees_payloads(),
            limited: !key.workflows.is_empty(),
        }
    }
}

impl Http {
    fn session_state(&self, session: Option<Session>) -> SessionState {
        SessionState {
            required: self.api.access.needs_key(),
            session,
            ended: None,
            decoder: self.api.decoder.clone(),
        }
    }
}

impl IntoResponse for SessionState {
    fn into_response(self) -> Response {
        JsonResponse::new([], self).into_response()
    }
}

/// Part of the requests that came over TLS.
type MaybeEncrypted = Option<Extension<Encrypted>>;

fn with_cookie(state: SessionState, token: &str, is_encrypted: bool) -> Response {
    let mut response = state.into_response();
    let cookie = session::cookie(token, is_encrypted);
    response.headers_mut().append(header::SET_COOKIE, cookie);
    response
}

/// Show the session of the console.
#[utoipa::path(get, operation_id = "session", path = "/session", tag = "access", responses((status = 200, body = SessionState)))]
async fn current(
    State(http): State<Arc<Http>>,
    encrypted: MaybeEncrypted,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let Some(token) = session::token_of(&headers) else {
        return Ok(http.session_state(None).into_response());
    };
    match http.api.access.key_of_session(token).await {
        Ok(key) => {
            let session = Session::new(&key, token.to_owned());
            Ok(http.session_state(Some(session)).into_response())
        }
        Err(refusal) if refusal.code() == Code::Unauthenticated => {
            let state = SessionState {
                ended: Some(refusal.message().to_owned()),
                ..http.session_state(None)
            };
            Ok(with_cookie(state, "", encrypted.is_some()))
        }
        Err(error) => Err(error.into()),
    }
}

/// The key to sign in with.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignInRequest {
    /// An API key, such as `hf_…`.
    key: String,
}

/// Sign in to the console.
#[utoipa::path(
    post, operation_id = "sign_in", path = "/session", tag = "access",
    request_body = SignInRequest, responses((status = 200, body = SessionState))
)]
async fn sign_in(
    State(http): State<Arc<Http>>,
    encrypted: MaybeEncrypted,
    Body(request): Body<SignInRequest>,
) -> Result<Response, Problem> {
    let (key, token) = http.api.access.sign_in(&request.key).await?;
    let state = http.session_state(Some(Session::new(&key, token.clone())));
    Ok(with_cookie(state, &token, encrypted.is_some()))
}

/// Sign out of the console.
#[utoipa::path(delete, operation_id = "sign_out", path = "/session", tag = "access", responses((status = 200, body = SessionState)))]
async fn sign_out(encrypted: MaybeEncrypted, State(http): State<Arc<Http>>) -> Response {
    with_cookie(http.session_state(None), "", encrypted.is_some())
}
