//! Signs people in through an OpenID Connect provider, with the code flow and PKCE.
//!
//! The browser carries the attempt from one route to the other in an encrypted cookie, so any node can finish what
//! another has begun. The result is a stored session, about which `Access::permit` decides. Nothing but these two routes
//! calls the provider. They are for browsers, and therefore not in the OpenAPI document.

mod attempt;
mod claims;
mod failure;
mod id_token;
mod provider;
mod transport;

use std::{collections::HashMap, sync::Arc, time::Duration};

use axum::{
    Router,
    extract::{Query, State},
    http::HeaderMap,
    response::{IntoResponse, Redirect, Response},
    routing::get,
};
use serde::Serialize;
use tokio::{
    sync::{Semaphore, watch},
    time::{Instant, sleep, timeout},
};
use tonic::{Code, Status};
use utoipa::ToSchema;

use holdfast_proto::{codes, v1};
use holdfast_scheduler::{
    commands::cluster::change_keys::OPEN_TO_EVERYBODY, entry::KeyHash, time::Millis,
    values::api_keys::ApiKeys,
};

pub(super) use self::failure::{last_failure, set_failure};
use self::{attempt::Attempt, failure::Failure, provider::Provider};
use super::{
    Api,
    access::{Caller, keyring::Trusted, person, session},
    http::{Http, public_address::PublicAddress, response::Problem},
    status,
};
use crate::{
    settings::{
        Settings,
        sign_in::{SignInSettings, Url},
    },
    stop::continues_after,
    time::clock::millis,
};

const BEGIN: &str = "/api/sign-in";
const CALLBACK: &str = "/api/sign-in/callback";
/// How long one route waits for all answers of the provider.
const PROVIDER_WAIT_MAX: Duration = Duration::from_secs(10);
/// Requests that wait for the provider. If it hangs, they must leave room for those with API keys.
const WAITING_MAX: usize = 64;
/// How long a session waits for a leader that stores it.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(5);

type Parameters = HashMap<String, String>;

pub struct SignIn {
    settings: SignInSettings,
    console: Url,
    waiting: Semaphore,
}

/// The identity provider through which people sign in.
#[derive(Debug, Serialize, ToSchema)]
pub struct ProviderInfo {
    label: String,
    /// A browser signs in by opening this. The parameter `return_to` names a page of the console, such as `/waits`.
    /// With `choose_account`, the provider asks which account to use.
    url: String,
    /// Set if the cluster can be used without signing in.
    problem: Option<String>,
}

impl SignIn {
    pub fn new(settings: &Settings) -> Option<Self> {
        Some(Self {
            settings: settings.sign_in.clone()?,
            console: settings.console_url.clone()?,
            waiting: Semaphore::new(WAITING_MAX),
        })
    }

    /// The address of a path below the console. A path that would lead anywhere else gives the console itself.
    fn url(&self, path: &str) -> Url {
        let url = self
            .console
            .join(path.strip_prefix('/').unwrap_or(path))
            .ok();
        url.filter(|url| url.as_str().starts_with(self.console.as_str()))
            .unwrap_or_else(|| self.console.clone())
    }

    pub(super) fn address(&self) -> PublicAddress {
        PublicAddress::of_console(&self.console)
    }

    /// Limits how many requests wait for the provider, and for how long.
    async fn ask<T>(&self, asking: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        let _place = self.waiting.try_acquire().map_err(|_| {
            Failure::Unreachable(format!("{WAITING_MAX} sign-ins wait for it already"))
        })?;
        let answer = timeout(PROVIDER_WAIT_MAX, asking).await;
        answer
            .map_err(|_| Failure::Unreachable(format!("no answer within {PROVIDER_WAIT_MAX:?}")))?
    }

    async fn begin(
        &self,
        api: &Api,
        return_to: &str,
        parameters: &Parameters,
    ) -> Result<Response, Failure> {
        let keys = current_keys(api).await?;
        api.partition_of_people()?;
        let provider = self.ask(Box::pin(Provider::discover(self))).await?;
        let attempt = Attempt::new(return_to, api.access.keyring.now());
        let mut url = provider.authorization_url(&attempt);
        if parameters.contains_key("choose_account") {
            url.query_pairs_mut()
                .append_pair("prompt", provider.prompt_for_account());
        }
        let mut response = redirect(&url);
        attempt.store(&keys.node_secret, &self.address(), &mut response);
        Ok(response)
    }

    async fn finish(
        &self,
        http: &Http,
        attempt: &Attempt,
        answer: &Parameters,
    ) -> Result<Response, Failure> {
        let identifying = async {
            Provider::discover(self)
                .await?
                .identify(attempt, answer)
                .await
        };
        let identity = self.ask(Box::pin(identifying)).await?;
        let keyring = &http.api.access.keyring;
        // A group may have got its role a moment ago.
        let keys = keyring
            .newest_list()
            .await?
            .keys
            .clone()
            .ok_or(Failure::Open)?;
        let (id, now) = (KeyHash(rand::random()), keyring.now());
        let lifetime = Millis(millis(self.settings.session));
        let stored = v1::PersonSession {
            person: identity.name.clone(),
            display_name: identity.display_name.clone(),
            groups: identity.groups_with_role(&keys.people)?,
            began_unix_ms: now.0,
            expires_unix_ms: now.after(lifetime).0,
        };
        http.store_session(&identity.name, id, Some(stored)).await?;
        let token = session::token_until(&keys.node_secret, id, now.after(lifetime));
        let mut response = redirect(&self.url(&attempt.return_to));
        session::cookie(&token, lifetime).set(&self.address(), &mut response);
        Ok(response)
    }

    /// Leads back to the console, which shows the cause.
    fn fail(&self, failure: &Failure, return_to: &str) -> Response {
        let mut response = redirect(&self.url(return_to));
        failure.report(&self.address(), &mut response);
        response
    }
}

impl Http {
    pub(super) fn provider_info(&self) -> Option<ProviderInfo> {
        let sign_in = self.sign_in.as_ref()?;
        Some(ProviderInfo {
            label: sign_in.settings.label.clone(),
            url: sign_in.url(BEGIN).into(),
            problem: why_open(&self.api).map(str::to_owned),
        })
    }

    /// Stores a session or its end, in the name of its person.
    pub(super) async fn store_session(
        &self,
        name: &str,
        id: KeyHash,
        session: Option<v1::PersonSession>,
    ) -> Result<(), Status> {
        let caller = Caller::forwarded(
            Caller::current().address(),
            Some(person::recorded_name(name)),
        );
        let message = v1::StoreSessionRequest {
            id: id.0.to_vec().into(),
            session,
        };
        let deadline = Instant::now() + LEADER_WAIT_MAX;
        loop {
            let storing = self
                .people
                .store_session(tonic::Request::new(message.clone()));
            match caller.clone().scope(storing).await {
                Err(error) if error.code() == Code::Unavailable && Instant::now() < deadline => {
                    sleep(status::ELECTION_RETRY).await;
                }
                stored => return stored.map(drop),
            }
        }
    }

    fn configured_sign_in(&self) -> Result<&SignIn, Problem> {
        self.sign_in.as_ref().ok_or_else(|| {
            let message = format!(
                "node {} has no identity provider; give all nodes the same settings for sign_in",
                self.node
            );
            Problem::new(codes::NOT_FOUND, message)
        })
    }
}

pub(super) fn routes() -> Router<Arc<Http>> {
    Router::new()
        .route(BEGIN, get(begin))
        .route(CALLBACK, get(callback))
}

async fn begin(
    State(http): State<Arc<Http>>,
    Query(parameters): Query<Parameters>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let sign_in = http.configured_sign_in()?;
    let return_to = parameters.get("return_to").map_or("", String::as_str);
    // Another tab has signed in. A second session would outlive the sign-out there.
    if let Some(token) = session::token_of(&headers)
        && let Ok(key) = http.api.access.key_of_session(token).await
        && person::named_by(&key.name).is_some()
    {
        return Ok(redirect(&sign_in.url(return_to)));
    }
    let begun = sign_in.begin(&http.api, return_to, &parameters).await;
    Ok(begun.unwrap_or_else(|failure| sign_in.fail(&failure, return_to)))
}

async fn callback(
    State(http): State<Arc<Http>>,
    Query(answer): Query<Parameters>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let sign_in = http.configured_sign_in()?;
    let state = answer.get("state").map_or("", String::as_str);
    let attempt = current_keys(&http.api).await.and_then(|keys| {
        let now = http.api.access.keyring.now();
        Attempt::find(&headers, state, &keys.node_secret, now).ok_or(Failure::State)
    });
    let attempt = match attempt {
        Ok(attempt) => attempt,
        Err(failure) => return Ok(sign_in.fail(&failure, "")),
    };
    let finished = sign_in.finish(&http, &attempt, &answer).await;
    let mut response =
        finished.unwrap_or_else(|failure| sign_in.fail(&failure, &attempt.return_to));
    attempt.forget(&sign_in.address(), &mut response);
    Ok(response)
}

async fn current_keys(api: &Api) -> Result<Arc<ApiKeys>, Failure> {
    let list = api.access.keyring.list(Trusted::LastKnown).await?;
    list.keys.clone().ok_or(Failure::Open)
}

fn redirect(to: &Url) -> Response {
    Redirect::to(to.as_str()).into_response()
}

fn why_open(api: &Api) -> Option<&'static str> {
    const GRACE: &str = "everybody can use this cluster without signing in until the grace period of its first API key ends; see `holdfast key list`";
    if !api.access.keyring.has_any_key() {
        return Some(OPEN_TO_EVERYBODY);
    }
    (!api.access.needs_key()).then_some(GRACE)
}

/// An operator who has set up a provider may believe that this alone protects the cluster.
pub(crate) async fn warn_while_open(api: Arc<Api>, mut stop: watch::Receiver<bool>) {
    let mut pause = Duration::from_secs(5);
    while continues_after(pause, &mut stop).await {
        if api.access.keyring.list(Trusted::Confirmed).await.is_ok() {
            let Some(why) = why_open(&api) else { return };
            tracing::warn!("sign_in.issuer is set, but {why}");
            pause = Duration::from_mins(10);
        }
    }
}
