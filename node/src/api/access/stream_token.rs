//! Tokens with which web pages read one stream: signed texts that stand for an API key on that one route.
//!
//! A token needs no row, so every node can check it. It ends at its time, or together with its key.

use axum::{
    RequestExt,
    extract::{MatchedPath, Request},
    http::Method,
};
use futures::FutureExt;
use tonic::Status;

use holdfast_codec::wire;
use holdfast_proto::{
    api_key::{hex, unhex},
    v1,
};
use holdfast_scheduler::{
    entry::{KeyHash, NodeSecret},
    ids::{Name, RunId},
    time::{Millis, Timestamp},
};

use super::{Access, Caller, refusals, signature};
use crate::api::{http::extract::IdAndName, run_id, status, streams::routes::READ_ROUTE};

/// Tokens of streams begin with this, unlike API keys and sessions.
const PREFIX: &str = "ht_";
const PURPOSE: &str = "stream";

/// A stream of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamName {
    pub run: RunId,
    pub name: Name,
}

impl StreamName {
    pub fn parse(run: &str, name: &str) -> Result<Self, Status> {
        Ok(Self {
            run: run_id(run)?,
            name: wire::name("stream", name).map_err(status::bad_request)?,
        })
    }

    /// What is signed. The URL has the stream, so the token does not. No ID or name has the end of a line.
    fn with(&self, grant: &str) -> String {
        format!("{grant}\n{}\n{}", self.run, self.name)
    }
}

/// What a genuine token says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Grant {
    pub(super) key: KeyHash,
    pub(super) expires: Timestamp,
}

impl Grant {
    fn sign(self, secret: &NodeSecret, stream: &StreamName) -> String {
        let grant = format!("{}.{}", self.expires.0, hex(&self.key.0));
        let signature = signature::sign(secret, PURPOSE, &stream.with(&grant));
        format!("{PREFIX}{grant}.{signature}")
    }
}

/// The token in the URL of a request, with the stream that the request reads.
pub struct SentToken {
    text: String,
    stream: StreamName,
}

impl SentToken {
    /// `None` if the request has no token, or does something else than read a stream.
    pub fn of(request: &mut Request) -> Option<Self> {
        let query = request.uri().query()?;
        let route = request.extensions().get::<MatchedPath>()?.as_str();
        let is_read = matches!(
            *request.method(),
            Method::GET | Method::HEAD | Method::OPTIONS
        );
        if route != READ_ROUTE || !is_read {
            return None;
        }
        let mut parameters = form_urlencoded::parse(query.as_bytes());
        let text = parameters.find(|(name, _)| name == "token")?.1.into_owned();
        // The router has decoded the path already, so there is nothing to wait for.
        let IdAndName(run, name) = request.extract_parts().now_or_never()?.ok()?;
        let stream = StreamName::parse(&run, &name).ok()?;
        Some(Self { text, stream })
    }

    pub(super) fn verify(&self, secret: &NodeSecret, now: Timestamp) -> Result<Grant, Status> {
        match self.grant(secret) {
            Some(grant) if now < grant.expires => Ok(grant),
            Some(_) => Err(refusals::expired_token()),
            None => Err(refusals::wrong_token()),
        }
    }

    fn grant(&self, secret: &NodeSecret) -> Option<Grant> {
        let (grant, signature) = self.text.strip_prefix(PREFIX)?.rsplit_once('.')?;
        if !signature::is_right(secret, PURPOSE, &self.stream.with(grant), signature) {
            return None;
        }
        let (expires, key) = grant.split_once('.')?;
        Some(Grant {
            key: KeyHash(unhex(key)?),
            expires: Timestamp(expires.parse().ok()?),
        })
    }
}

impl Access {
    /// Creates a token that stands for the key of the current caller.
    pub(in crate::api) async fn stream_token(
        &self,
        stream: &StreamName,
        lifetime: Millis,
    ) -> Result<v1::StreamToken, Status> {
        let Some(keys) = self.keyring.keys() else {
            return Err(match self.keyring.newest_list().await?.keys {
                Some(_) => status::keys_not_read(),
                None => refusals::no_tokens_without_keys(),
            });
        };
        let caller = Caller::current();
        let key = caller.key().ok_or_else(refusals::missing_key)?;
        let expires = self.keyring.now().after(lifetime);
        let grant = Grant {
            key: key.hash,
            expires: key.expires.map_or(expires, |of_key| of_key.min(expires)),
        };
        Ok(v1::StreamToken {
            token: grant.sign(&keys.node_secret, stream),
            expires_unix_ms: grant.expires.0,
        })
    }

    /// Whether a token is valid, as far as this node knows. This decides only whether a page of another origin may see
    /// the response.
    pub(crate) fn is_valid(&self, token: &SentToken) -> bool {
        let Some(keys) = self.keyring.keys() else {
            return false;
        };
        let Ok(grant) = token.verify(&keys.node_secret, self.keyring.now()) else {
            return false;
        };
        let mut keys = keys.by_name.values();
        !keys.any(|key| key.hash == grant.key && key.revoked.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: NodeSecret = NodeSecret([7; 32]);
    const GRANT: Grant = Grant {
        key: KeyHash([9; 32]),
        expires: Timestamp(1_000),
    };

    fn verify(text: &str, run: &str, name: &str, now: u64) -> Result<Grant, &'static str> {
        let (text, stream) = (text.to_owned(), StreamName::parse(run, name).unwrap());
        let verified = SentToken { text, stream }.verify(&SECRET, Timestamp(now));
        verified.map_err(|refusal| status::code(&refusal).unwrap().id)
    }

    #[test]
    fn a_token_counts_for_its_stream_and_its_cluster_until_it_expires() {
        let stream = StreamName::parse("chat-7", "tokens").unwrap();
        let token = GRANT.sign(&SECRET, &stream);
        assert_eq!(verify(&token, "chat-7", "tokens", 999), Ok(GRANT));
        assert_eq!(verify(&token, "chat-7", "tokens", 1_000), Err("HF4004"));
        assert_eq!(verify(&token, "chat-8", "tokens", 1), Err("HF4003"));
        assert_eq!(verify(&token, "chat-7", "notes", 1), Err("HF4003"));
        let longer = token.replacen(PREFIX, "ht_9", 1);
        let foreign = GRANT.sign(&NodeSecret([8; 32]), &stream);
        for wrong in [longer.as_str(), &foreign, "ht_", "ht_1.2.3", ""] {
            assert_eq!(
                verify(wrong, "chat-7", "tokens", 1),
                Err("HF4003"),
                "{wrong}"
            );
        }
    }

    #[test]
    fn a_token_is_no_session_of_the_console() {
        let stream = StreamName::parse("chat-7", "tokens").unwrap();
        let renamed = GRANT.sign(&SECRET, &stream).replacen(PREFIX, "hs_", 1);
        let key = super::super::session::key_of(&renamed, &SECRET, Timestamp(1));
        assert_eq!(key, None);
    }
}
