//! The calls to an OpenID Connect provider, on the library `oauth2`.
//!
//! Each sign-in reads the metadata, the public keys and the client secret again. People sign in rarely, and so all of
//! them can be replaced at any time.

use std::time::Duration;

use oauth2::{
    AccessToken, AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken,
    PkceCodeChallenge, RedirectUrl, RefreshToken, RequestTokenError, Scope, StandardRevocableToken,
    TokenResponse, TokenUrl,
    basic::{
        BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse,
        BasicTokenType,
    },
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Attempt, CALLBACK, Failure, Parameters, SignIn,
    claims::Identity,
    id_token::{self, Expected, KeySet},
    transport::{Transport, verify_protected},
};
use crate::settings::sign_in::{SignInSettings, Url};

/// Shorter than the wait for the whole sign-in, so that its error says why the userinfo was needed.
const USERINFO_WAIT_MAX: Duration = Duration::from_secs(7);

/// Only the fields that are used. Providers write the others in several ways, such as `expires_in` as a string.
#[derive(Debug, Serialize, Deserialize)]
struct Tokens {
    access_token: AccessToken,
    id_token: String,
}

impl TokenResponse for Tokens {
    type TokenType = BasicTokenType;

    fn access_token(&self) -> &AccessToken {
        &self.access_token
    }

    fn token_type(&self) -> &BasicTokenType {
        &BasicTokenType::Bearer
    }

    fn expires_in(&self) -> Option<Duration> {
        None
    }

    fn refresh_token(&self) -> Option<&RefreshToken> {
        None
    }

    fn scopes(&self) -> Option<&Vec<Scope>> {
        None
    }
}

type Client = oauth2::Client<
    BasicErrorResponse,
    Tokens,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
>;

#[derive(Deserialize)]
struct Metadata {
    issuer: String,
    authorization_endpoint: AuthUrl,
    token_endpoint: TokenUrl,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
    prompt_values_supported: Option<Vec<String>>,
}

pub struct Provider {
    settings: SignInSettings,
    callback: RedirectUrl,
    metadata: Metadata,
    transport: Transport,
}

impl Provider {
    pub async fn discover(sign_in: &SignIn) -> Result<Self, Failure> {
        let settings = sign_in.settings.clone();
        let transport = Transport::new(settings.ca.clone());
        let issuer = settings.issuer.trim_end_matches('/');
        let url = format!("{issuer}/.well-known/openid-configuration");
        let metadata: Metadata = transport.get(&url, None).await?;
        if metadata.issuer.trim_end_matches('/') != issuer {
            return Err(Failure::Issuer(metadata.issuer));
        }
        verify_protected(metadata.authorization_endpoint.as_str())?;
        Ok(Self {
            settings,
            callback: RedirectUrl::from_url(sign_in.url(CALLBACK)),
            metadata,
            transport,
        })
    }

    fn client(&self) -> Client {
        Client::new(ClientId::new(self.settings.client_id.clone()))
            .set_redirect_uri(self.callback.clone())
    }

    pub fn authorization_url(&self, attempt: &Attempt) -> Url {
        let client = self
            .client()
            .set_auth_uri(self.metadata.authorization_endpoint.clone());
        let challenge = PkceCodeChallenge::from_code_verifier_sha256(&attempt.verifier());
        let (url, _) = client
            .authorize_url(|| CsrfToken::new(attempt.state.clone()))
            .add_scopes(self.settings.scopes.iter().cloned().map(Scope::new))
            .add_extra_param("nonce", attempt.nonce.as_str())
            .set_pkce_challenge(challenge)
            .url();
        url
    }

    /// The `prompt` with which the provider asks for an account, although the browser is signed in there.
    pub fn prompt_for_account(&self) -> &'static str {
        match &self.metadata.prompt_values_supported {
            Some(prompts) if !prompts.iter().any(|prompt| prompt == "select_account") => "login",
            Some(_) | None => "select_account",
        }
    }

    /// Finds out who has signed in. `answer` has the parameters with which the provider has sent the browser back.
    pub async fn identify(
        &self,
        attempt: &Attempt,
        answer: &Parameters,
    ) -> Result<Identity, Failure> {
        let tokens = self.exchange(self.code_in(answer)?, attempt).await?;
        let keys: KeySet = self.transport.get(&self.metadata.jwks_uri, None).await?;
        let expected = Expected {
            issuer: &self.metadata.issuer,
            client_id: &self.settings.client_id,
            nonce: &attempt.nonce,
        };
        let claims = id_token::verify(&tokens.id_token, &keys, &expected)?;
        let identity = Identity::read(&[&claims], &self.settings);
        let userinfo = self.metadata.userinfo_endpoint.as_ref();
        let (Some(url), Err(missing)) = (userinfo, &identity) else {
            return identity;
        };
        let failed = |why: String| Failure::Userinfo {
            missing: missing.to_string(),
            why,
        };
        let asking = self.transport.get(url, Some(tokens.access_token()));
        let further: Value = tokio::time::timeout(USERINFO_WAIT_MAX, asking)
            .await
            .map_err(|_| failed(format!("{url}: no answer")))?
            .map_err(|failure| failed(failure.into_cause()))?;
        if further["sub"] != claims["sub"] {
            return Err(Failure::Unusable(
                "its userinfo is about another person".to_owned(),
            ));
        }
        Identity::read(&[&claims, &further], &self.settings)
    }

    fn code_in(&self, answer: &Parameters) -> Result<AuthorizationCode, Failure> {
        if let Some(issuer) = answer.get("iss")
            && *issuer != self.metadata.issuer
        {
            return Err(Failure::Issuer(issuer.clone()));
        }
        if let Some(error) = answer.get("error") {
            return Err(Failure::Refused(match answer.get("error_description") {
                Some(description) => format!("{error}: {description}"),
                None => error.clone(),
            }));
        }
        let code = answer.get("code").cloned().map(AuthorizationCode::new);
        code.ok_or_else(|| Failure::Unusable("it has no code".to_owned()))
    }

    async fn exchange(
        &self,
        code: AuthorizationCode,
        attempt: &Attempt,
    ) -> Result<Tokens, Failure> {
        let mut client = self
            .client()
            .set_token_uri(self.metadata.token_endpoint.clone())
            .set_auth_type(self.auth_type());
        if let Some(secret) = self.client_secret().await? {
            client = client.set_client_secret(secret);
        }
        let request = client
            .exchange_code(code)
            .set_pkce_verifier(attempt.verifier());
        // The texts of the provider are left out, because they may repeat the request with its secret.
        request
            .request_async(&self.transport)
            .await
            .map_err(|error| match error {
                RequestTokenError::Request(failure) => failure,
                RequestTokenError::ServerResponse(refusal) => Failure::Refused(format!(
                    "{} for the code, the client ID or the client secret",
                    refusal.error()
                )),
                RequestTokenError::Parse(..) => {
                    Failure::Unusable("it has no readable ID token".to_owned())
                }
                RequestTokenError::Other(why) => Failure::Unusable(why),
            })
    }

    fn auth_type(&self) -> AuthType {
        let methods = &self.metadata.token_endpoint_auth_methods_supported;
        let supports = |name: &str| methods.iter().any(|method| method == name);
        if supports("client_secret_post") && !supports("client_secret_basic") {
            AuthType::RequestBody
        } else {
            AuthType::BasicAuth
        }
    }

    /// An error does not name the file, because the setting may have the secret itself by mistake.
    async fn client_secret(&self) -> Result<Option<ClientSecret>, Failure> {
        let Some(path) = &self.settings.client_secret_file else {
            return Ok(None);
        };
        let text = tokio::fs::read_to_string(path).await.map_err(|cause| {
            Failure::Settings(format!(
                "sign_in.client_secret_file cannot be read: {cause}"
            ))
        })?;
        Ok(Some(ClientSecret::new(text.trim().to_owned())))
    }
}
