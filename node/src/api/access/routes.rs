//! The routes with which people sign in to the console, and sign out.
//!
//! An API key is exchanged for a session. Its token is in a cookie, from which a page that is loaded
//! again gets it back, and in the memory of the page, which sends it in a header to any node.
//! No other route accepts the cookie, so other pages cannot make the browser change anything.

use std::sync::Arc;

use axum::{
    Extension,
    extract::State,
    http::HeaderMap,
    response::{IntoResponse, Response},
};
use serde::{Deserialize, Serialize};
use tonic::{Code, Status};
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::resources::access::Role;
use holdfast_scheduler::{ids::Name, time::Millis, values::api_keys::ApiKey};

use super::{person, role_to_wire, session};
use crate::api::{
    http::{
        Http,
        extract::Body,
        public_address::PublicAddress,
        response::{JsonResponse, Problem},
    },
    sign_in::{self as provider, ProviderInfo, SignIn},
};

pub fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new().routes(routes!(current, sign_in, sign_out))
}

/// Whether the console needs a key, and the session if there is one.
#[derive(Debug, Serialize, ToSchema)]
pub struct SessionState {
    /// Whether requests without a key are refused.
    required: bool,
    /// Always `true`: all nodes accept the header `holdfast-session`.
    own_header: bool,
    provider: Option<ProviderInfo>,
    session: Option<Session>,
    /// Why the last session has ended, for example because its key was revoked, or why a person could not sign in.
    ended: Option<String>,
    /// URL with which the console decodes payloads, from the setting `console.decoder`.
    decoder: Option<String>,
}

/// A session of the console.
#[derive(Debug, Serialize, ToSchema)]
pub struct Session {
    /// To be sent to any node, as the header `holdfast-session` or as `Authorization: Bearer`.
    token: String,
    /// Name of the API key, or `person=` and the name of the person.
    key: String,
    /// The person who has signed in through the identity provider.
    person: Option<String>,
    /// What people know this person by, if `person` is no e-mail address. It is not verified.
    display_name: Option<String>,
    /// The strongest role comes first. For a run, the first one that has its workflow applies.
    grants: Vec<SessionGrant>,
    role: Role,
    /// Whether the key shows payloads.
    payloads: bool,
    /// Whether the key is limited to some workflows.
    limited: bool,
}

/// A role of a session.
#[derive(Debug, Serialize, ToSchema)]
pub struct SessionGrant {
    role: Role,
    /// Empty for all.
    workflows: Vec<String>,
    payloads: bool,
}

impl Http {
    fn session(&self, key: &Arc<ApiKey>, token: &str) -> Session {
        let keys = self.api.access.keyring.person_keys(key);
        let keys = keys.as_deref().unwrap_or(std::slice::from_ref(key));
        let grants = keys.iter().map(|key| SessionGrant {
            role: role_to_wire(key.role).into(),
            workflows: key.workflows.iter().map(Name::to_string).collect(),
            payloads: key.sees_payloads(),
        });
        Session {
            token: token.to_owned(),
            key: key.name.to_string(),
            person: person::named_by(&key.name).map(str::to_owned),
            display_name: self.api.access.keyring.display_name(key),
            grants: grants.collect(),
            role: role_to_wire(key.role).into(),
            payloads: key.sees_payloads(),
            limited: keys.iter().all(|key| !key.workflows.is_empty()),
        }
    }

    /// Ends the session of a person on all nodes. That of an API key is stored nowhere.
    async fn end_session(&self, token: &str) -> Result<(), Status> {
        let keyring = &self.api.access.keyring;
        // This waits for a session that has just begun at another node.
        let found = self.api.access.key_of_session(token).await;
        let Some(keys) = keyring.keys() else {
            return Ok(());
        };
        let id = session::key_of(token, &keys.node_secret, keyring.now());
        let is_of_key = keys.by_name.values().any(|key| Some(key.hash) == id);
        let sign_in = keys
            .people
            .sign_ins
            .iter()
            .find(|sign_in| Some(sign_in.id) == id);
        match (sign_in, found) {
            (Some(sign_in), _) => self.store_session(&sign_in.person, sign_in.id, None).await,
            (None, Err(error)) if error.code() == Code::Unavailable && !is_of_key => Err(error),
            (None, _) => Ok(()),
        }
    }

    fn session_state(&self, session: Option<Session>) -> SessionState {
        SessionState {
            required: self.api.access.needs_key(),
            own_header: true,
            provider: self.provider_info(),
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

fn without_cookie(http: &Http, response: impl IntoResponse, address: &PublicAddress) -> Response {
    let mut response = response.into_response();
    session::cookie("", Millis(0)).set(address, &mut response);
    if let Some(root) = address.without_prefix() {
        // The session may have begun before this node knew the prefix.
        session::cookie("", Millis(0)).set(&root, &mut response);
    }
    let console = http.sign_in.as_ref().map(SignIn::address);
    if let Some(console) = console.filter(|console| console != address) {
        // The cookie of a person has this path, even if the proxy passes on neither its host nor its prefix.
        session::cookie("", Millis(0)).set(&console, &mut response);
    }
    response
}

/// Show the session of the console.
#[utoipa::path(get, operation_id = "session", path = "/session", tag = "access", responses((status = 200, body = SessionState)))]
async fn current(
    State(http): State<Arc<Http>>,
    Extension(address): Extension<PublicAddress>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let found = match session::token_of(&headers) {
        Some(token) => {
            let key = http.api.access.key_of_session(token).await;
            key.map(|key| Some(http.session(&key, token)))
        }
        None => Ok(None),
    };
    let failure = provider::last_failure(&headers);
    let mut response = match found {
        Ok(session) => {
            let state = SessionState {
                ended: failure.clone(),
                ..http.session_state(session)
            };
            state.into_response()
        }
        Err(refusal) if refusal.code() == Code::Unauthenticated => {
            let ended = failure.as_deref().unwrap_or(refusal.message());
            let state = SessionState {
                ended: Some(ended.to_owned()),
                ..http.session_state(None)
            };
            without_cookie(&http, state, &address)
        }
        Err(error) => return Err(error.into()),
    };
    if failure.is_some() {
        let address = http.sign_in.as_ref().map_or(address, SignIn::address);
        provider::set_failure("", &address, &mut response);
    }
    Ok(response)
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
    Extension(address): Extension<PublicAddress>,
    Body(request): Body<SignInRequest>,
) -> Result<Response, Problem> {
    let (key, token) = http.api.access.sign_in(&request.key).await?;
    let mut response = http
        .session_state(Some(http.session(&key, &token)))
        .into_response();
    session::cookie(&token, session::VALID_FOR).set(&address, &mut response);
    Ok(response)
}

/// Sign out of the console.
#[utoipa::path(delete, operation_id = "sign_out", path = "/session", tag = "access", responses((status = 200, body = SessionState)))]
async fn sign_out(
    State(http): State<Arc<Http>>,
    Extension(address): Extension<PublicAddress>,
    headers: HeaderMap,
) -> Response {
    if let Some(token) = session::token_of(&headers)
        && let Err(error) = http.end_session(token).await
    {
        return without_cookie(&http, Problem::from(error), &address);
    }
    without_cookie(&http, http.session_state(None), &address)
}
