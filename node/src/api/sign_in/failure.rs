//! Why a person cannot sign in, and how the console learns it.
//!
//! The cause travels in a cookie. If it were in the URL, any link could make the console show a text of its choice.

use axum::{http::HeaderMap, response::Response};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use tonic::Status;

use holdfast_scheduler::{commands::cluster::change_keys::OPEN_TO_EVERYBODY, time::Millis};

use crate::{
    api::http::{
        cookie::{self, Cookie},
        public_address::PublicAddress,
    },
    diagnostics::problem_log::ProblemLog,
};

const COOKIE: &str = "holdfast_failure";
/// Proxies have little room for the headers of a response.
const TEXT_BYTES_MAX: usize = 1_000;

#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("{}", OPEN_TO_EVERYBODY)]
    Open,
    #[error("{}", .0.message())]
    Cluster(#[from] Status),
    #[error("{0}; an operator has to correct this on the nodes")]
    Settings(String),
    #[error(
        "the identity provider cannot be reached ({0}); try again later, or sign in with an API key"
    )]
    Unreachable(String),
    #[error(
        "the answer of the identity provider cannot be used ({0}); check sign_in.issuer and the provider"
    )]
    Unusable(String),
    #[error(
        "a firewall, a proxy or the identity provider blocks this node ({0}); an operator has to allow its requests"
    )]
    Blocked(String),
    #[error(
        "{missing}. The userinfo of the provider may have this, but the node cannot read it ({why})"
    )]
    Userinfo { missing: String, why: String },
    #[error("the identity provider has refused the sign-in ({0}); try again, or ask its admin")]
    Refused(String),
    #[error(
        "this browser has not begun this sign-in in the last 15 minutes, so its state is unknown; allow cookies, and sign in again"
    )]
    State,
    #[error(
        "the answer is from another issuer than the setting sign_in.issuer names ({0}); check this setting"
    )]
    Issuer(String),
    #[error("the ID token is for another audience; check the setting sign_in.client_id")]
    Audience,
    #[error("the ID token has another nonce, so it belongs to another sign-in; sign in again")]
    Nonce,
    #[error(
        "the ID token has expired, or is not valid yet; check the clocks of the node and the identity provider"
    )]
    Time,
    #[error(
        "the signature of the ID token fits no public key of the identity provider; sign in again, and check that the provider signs with RSA, ES256, ES384 or Ed25519"
    )]
    Signature,
    #[error(
        "your e-mail address is not verified; verify it at the identity provider, or ask an operator to use another claim than email"
    )]
    Unverified,
    #[error(
        "the identity provider has sent no usable name in the claim {0}; check sign_in.name_claim and sign_in.scopes"
    )]
    NoName(String),
    #[error(
        "{0} has so many groups that the identity provider has left them out; configure it to send only the groups or roles that are assigned to this application"
    )]
    TooManyGroups(String),
    #[error(
        "no group of {person} is known, because the identity provider has sent none in the claim {claim}; ask an admin for a group, or to check sign_in.groups_claim and sign_in.scopes"
    )]
    NoGroups { person: String, claim: String },
    #[error(
        "no group of {person} has a role in this cluster; an admin gives one with `holdfast people grant GROUP`; the groups are {groups}"
    )]
    NoRole { person: String, groups: String },
}

impl Failure {
    /// What has happened to a request, without the advice.
    pub fn into_cause(self) -> String {
        if let Self::Unreachable(cause) | Self::Unusable(cause) | Self::Blocked(cause) = self {
            return cause;
        }
        self.to_string()
    }

    /// Logs the cause, and passes it to the console.
    pub fn report(&self, address: &PublicAddress, response: &mut Response) {
        static LOG: ProblemLog = ProblemLog::new();
        let mut cause = self.to_string();
        if cause.len() > TEXT_BYTES_MAX {
            cause.truncate(cause.floor_char_boundary(TEXT_BYTES_MAX));
            cause.push('…');
        }
        if LOG.is_due() {
            tracing::warn!(cause, "a person cannot sign in");
        }
        set_failure(&cause, address, response);
    }
}

/// An empty cause removes the last one.
pub fn set_failure(cause: &str, address: &PublicAddress, response: &mut Response) {
    let value = URL_SAFE_NO_PAD.encode(cause);
    Cookie::new(COOKIE, &value, Millis::from_secs(60)).set(address, response);
}

pub fn last_failure(headers: &HeaderMap) -> Option<String> {
    let cause = URL_SAFE_NO_PAD.decode(cookie::find(headers, COOKIE)?);
    String::from_utf8(cause.ok()?).ok()
}
