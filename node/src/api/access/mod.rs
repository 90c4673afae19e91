//! Decides who may send which request to the API port, in one place for HTTP and gRPC.
//!
//! A cluster without API keys accepts every request. Otherwise a request needs a key whose role
//! permits it: `permissions` is the table of that. The services themselves only hide what the key of
//! the current [`Caller`] is not meant for.

mod answered_by;
pub mod caller;
pub mod forwarded_client;
mod guarded_body;
pub mod keyring;
pub mod last_uses;
mod permissions;
pub(super) mod person;
mod refusals;
pub mod refused_clients;
pub(super) mod routes;
pub mod session;
pub(super) mod signature;
pub mod stream_token;
pub(super) mod teams;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{
    RequestExt,
    body::Body,
    extract::{MatchedPath, RawPathParams, Request},
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    response::Response,
};
use futures::FutureExt;
use tonic::{Code, Status};

use holdfast_proto::{
    api_key::{ApiKey as KeyText, sha256},
    codes, v1,
};
use holdfast_scheduler::{
    entry::{KeyHash, Role},
    ids::Name,
    time::Timestamp,
    values::api_keys::{ApiKey, ApiKeys},
    views,
};

use self::{
    guarded_body::{GuardedBody, Refusal},
    keyring::{KeyList, Keyring, Trusted},
    last_uses::LastUses,
    permissions::{Needs, Rule, rule},
    refused_clients::RefusedClients,
    stream_token::SentToken,
};
use super::{
    http::{self, Encrypted},
    run_id, status,
};
use crate::{
    machine::SnapshotRows,
    partitions::{FIRST_PARTITION, Partitions},
};

pub use caller::Caller;

pub struct Access {
    pub keyring: Arc<Keyring>,
    partitions: Arc<Partitions>,
    last_uses: LastUses,
    pub refused_clients: Arc<RefusedClients>,
}

fn refuse(refusal: Status, is_grpc: bool) -> Response {
    let code = status::code(&refusal).map_or("other", |code| code.id);
    count_refusal(code, 1);
    if is_grpc {
        return refusal.into_http();
    }
    let mut response = http::problem(refusal);
    if response.status() == StatusCode::UNAUTHORIZED {
        let bearer = HeaderValue::from_static("Bearer");
        response
            .headers_mut()
            .insert(header::WWW_AUTHENTICATE, bearer);
    }
    response
}

fn count_refusal(code: &'static str, times: u64) {
    metrics::counter!("holdfast_access_refused_total", "code" => code).increment(times);
}

/// The row of the table for a request. Without a route there is nothing to protect: the answer is a
/// file of the console, or an error.
fn rule_for(request: &Request, is_grpc: bool) -> Option<Rule> {
    let route = request.extensions().get::<MatchedPath>()?.as_str();
    let (uri, method) = (request.uri(), request.method());
    let rule = match *method {
        _ if is_grpc => rule(uri.path().trim_start_matches('/')),
        // A browser asks whether it may send a request. It cannot add a key to this question.
        Method::OPTIONS => return None,
        Method::HEAD => rule(&format!("GET {route}")),
        _ => rule(&format!("{method} {route}")),
    };
    (rule.needs != Needs::Nothing).then_some(rule)
}

/// Whether a request needs a key in a cluster that has keys.
pub(super) fn is_protected(request: &Request, is_grpc: bool) -> bool {
    rule_for(request, is_grpc).is_some()
}

/// The permission to send a request.
pub(crate) struct Permission {
    pub(crate) caller: Caller,
    /// Whether the response may stay open so long that the same request would be refused meanwhile.
    can_end: bool,
    /// When the token expires with which the request was sent.
    expires: Option<Timestamp>,
}

impl Access {
    pub fn new(keyring: Arc<Keyring>, partitions: Arc<Partitions>) -> Self {
        count_refusal(codes::KEY_MISSING.id, 0); // the metric exists before the first refusal
        Self {
            keyring,
            partitions,
            last_uses: LastUses::default(),
            refused_clients: Arc::default(),
        }
    }

    /// Identifies the client of a request. If that client may not send it, this returns the answer.
    pub(crate) async fn permit(
        &self,
        request: &mut Request,
        token: Option<&SentToken>,
        is_grpc: bool,
    ) -> Result<Permission, Response> {
        let permission = self.permission(request, token, is_grpc).await;
        permission.map_err(|refusal| {
            self.note_refused(request, is_grpc, &refusal);
            refuse(refusal, is_grpc)
        })
    }

    /// Remembers a client that may be a worker whose key is refused. Workers also ask for the topology.
    fn note_refused(&self, request: &Request, is_grpc: bool, refusal: &Status) {
        let may_be_worker = rule_for(request, is_grpc)
            .is_some_and(|rule| matches!(rule.needs, Needs::Work | Needs::AnyKey));
        let is_key_refused = matches!(
            refusal.code(),
            Code::Unauthenticated | Code::PermissionDenied
        );
        let sender = request.extensions().get::<Caller>();
        if let Some(address) = sender.and_then(Caller::address)
            && may_be_worker
            && is_key_refused
        {
            let now = Instant::now();
            self.refused_clients.note(address, refusal.message(), now);
        }
    }

    async fn permission(
        &self,
        request: &mut Request,
        token: Option<&SentToken>,
        is_grpc: bool,
    ) -> Result<Permission, Status> {
        let sender = request.extensions().get::<Caller>().cloned();
        let sender = sender.unwrap_or_default();
        let Some(rule) = rule_for(request, is_grpc) else {
            return Ok(Permission {
                caller: sender,
                can_end: false,
                expires: None,
            });
        };
        let trusted = trusted_keys(rule, &sender);
        let headers = request.headers();
        let list = self.keys_for(rule, trusted, headers).await?;
        let keys = list.keys.as_deref();
        let now = keys.map_or_default(|_| self.keyring.now()); // only keys expire
        if is_from_node(headers, keys, now) {
            return Ok(Permission {
                caller: self.forwarded_client(request, sender, keys.is_some()),
                // Without a signature any client can claim to be a node, which must not outlive the first key.
                can_end: rule.can_stream && keys.is_none(),
                expires: None,
            });
        }
        let headers = request.headers_mut();
        forwarded_client::remove(headers);
        if let (Some(token), Some(keys)) = (token, keys) {
            let grant = token.verify(&keys.node_secret, now)?;
            let key = Box::pin(self.verify_key(grant.key, rule, trusted, now)).await;
            let key = key.map_err(|refusal| match refusal.code() {
                Code::Unauthenticated => refusals::token_without_key(),
                _ => refusal,
            })?;
            return Ok(Permission {
                caller: self.caller_with(key, sender, rule, request),
                can_end: true,
                expires: Some(grant.expires),
            });
        }
        let hash = match keys {
            None => None, // a key that is sent too early does not matter
            Some(keys) => key_in_headers(headers, keys, self.keyring.recovery, now)?,
        };
        let caller = match hash {
            Some(hash) => match self.verify_key(hash, rule, trusted, now).await {
                Ok(key) => self.caller_with(key, sender, rule, request),
                Err(refusal) if session::sent_token(request.headers()).is_some() => {
                    return Err(refusals::of_session(refusal));
                }
                Err(refusal) => return Err(refusal),
            },
            None if accepts_no_key(keys, now) => sender,
            None => return Err(refusals::missing_key()),
        };
        Ok(Permission {
            caller,
            can_end: rule.can_stream,
            expires: None,
        })
    }

    /// Refuses a call whose API key was revoked or has expired while its message was on the way. Its headers may have
    /// arrived long before.
    pub(crate) fn verify_caller(&self) -> Result<(), Status> {
        match Caller::current().key() {
            Some(key) => self.keyring.verify_again(key).map(drop),
            None => Ok(()),
        }
    }

    /// Ends a response as soon as the same request would be refused.
    pub(crate) fn guard(
        &self,
        permission: Permission,
        response: Response,
        is_grpc: bool,
    ) -> Response {
        let Permission {
            caller,
            can_end,
            expires,
        } = permission;
        if !can_end {
            return response;
        }
        let (keyring, key) = (Arc::clone(&self.keyring), caller.key().cloned());
        let await_refusal = move || -> Refusal {
            let (keyring, key) = (Arc::clone(&keyring), key.clone());
            Box::pin(async move {
                let Some(expires) = expires else {
                    return keyring.refusal(key.as_deref()).await;
                };
                let left = Duration::from_millis(expires.since(keyring.now()).0);
                let refusal = tokio::time::timeout(left, keyring.refusal(key.as_deref()));
                refusal.await.unwrap_or_else(|_| refusals::expired_token())
            })
        };
        response.map(|body| Body::new(GuardedBody::new(body, caller, await_refusal, is_grpc)))
    }

    /// The keys that decide about a request with these headers.
    async fn keys_for(
        &self,
        rule: Rule,
        trusted: Trusted,
        headers: &HeaderMap,
    ) -> Result<Arc<KeyList>, Status> {
        let has_key =
            headers.contains_key(header::AUTHORIZATION) || forwarded_client::is_signed(headers);
        let list = self.keyring.list(trusted).await?;
        if list.keys.is_none() && has_key && rule.needs == Needs::Administer && rule.needs_quorum {
            // The first key may be new. A change that is made with it is recorded with its name.
            return Box::pin(self.keyring.newest_list()).await;
        }
        Ok(list)
    }

    /// Finds the key with this hash, and refuses it if its role does not permit the request.
    async fn verify_key(
        &self,
        hash: KeyHash,
        rule: Rule,
        trusted: Trusted,
        now: Timestamp,
    ) -> Result<Arc<ApiKey>, Status> {
        let key = self.keyring.find(hash, trusted).await?;
        if !rule.needs.roles().contains(&key.role) {
            return Err(refusals::insufficient_role(&key, rule.needs.roles()));
        }
        if person::named_by(&key.name).is_none() {
            self.last_uses.note(&key, now);
        }
        Ok(key)
    }

    /// Chooses among the keys of a person. A request about one run gets the strongest key for its workflow. Any other
    /// gets the key with the most workflows whose role permits it.
    fn caller_with(
        &self,
        key: Arc<ApiKey>,
        sender: Caller,
        rule: Rule,
        request: &mut Request,
    ) -> Caller {
        let Some(keys) = self.keyring.person_keys(&key) else {
            return sender.with_key(key);
        };
        let widest = keys
            .iter()
            .rfind(|key| rule.needs.roles().contains(&key.role));
        let Some(widest) = widest.cloned() else {
            return sender.with_key(key);
        };
        let caller = sender.with_key(widest).with_person_keys(keys);
        if caller.has_several_roles()
            && let Some(workflow) = self.workflow_of_run(request)
        {
            return caller.for_workflow(workflow.as_str());
        }
        caller
    }

    /// The workflow of the run in the path. Old rows do no harm, because the service checks the limits of the key again.
    fn workflow_of_run(&self, request: &mut Request) -> Option<Name> {
        let route = request.extensions().get::<MatchedPath>()?.as_str();
        route.strip_prefix("/api/v1/runs/{id}")?;
        let path: RawPathParams = request.extract_parts().now_or_never()?.ok()?;
        let id = run_id(path.iter().next()?.1).ok()?;
        let partition = self.partitions.of(&id)?;
        let run = partition
            .replica
            .look(|rows| views::run(&SnapshotRows(rows), &id));
        Some(run.ok()??.workflow().clone())
    }

    /// The client of a request that another node has forwarded. `sender` is at the other end of the connection. Without
    /// a signature it may be a client that claims to be a node, which must not make changes in the name of others.
    fn forwarded_client(&self, request: &Request, sender: Caller, is_signed: bool) -> Caller {
        let is_proven = is_signed || self.is_from_member(request);
        if !is_proven && sender.certificate().is_some() {
            return sender;
        }
        forwarded_client::caller(request.headers(), is_proven)
    }

    /// Whether the connection of a request has the certificate of a member of the cluster.
    fn is_from_member(&self, request: &Request) -> bool {
        let Some(Encrypted {
            certificate: Some(certificate),
            may_be_node: true,
        }) = request.extensions().get::<Encrypted>()
        else {
            return false;
        };
        let partition = self.partitions.get(FIRST_PARTITION);
        let members = partition.map(|partition| partition.replica.status().members);
        members.into_iter().flatten().any(|(_, member)| {
            let verified = certificate.verify_address(&member.peer_address);
            verified.is_ok()
        })
    }

    /// The key of a session of the console, or the refusal if there is none.
    pub async fn key_of_session(&self, token: &str) -> Result<Arc<ApiKey>, Status> {
        let list = self.keyring.list(Trusted::Confirmed).await?;
        let keys = list.keys.as_ref().ok_or_else(refusals::ended_session)?;
        let hash = session::key_of(token, &keys.node_secret, self.keyring.now());
        let hash = hash.ok_or_else(refusals::ended_session)?;
        let key = self.keyring.find(hash, Trusted::Confirmed).await;
        key.map_err(refusals::of_session)
    }

    /// Begins a session of the console. Returns its key and its token.
    pub async fn sign_in(&self, key: &str) -> Result<(Arc<ApiKey>, String), Status> {
        let hash = hash_of(key, self.keyring.recovery)?;
        let key = self.keyring.find(hash, Trusted::Confirmed).await?;
        let readers = Needs::Read.roles();
        if !readers.contains(&key.role) {
            return Err(refusals::insufficient_role(&key, readers));
        }
        let keys = self.keyring.keys().ok_or_else(refusals::unknown_key)?;
        let token = session::token(&keys.node_secret, key.hash, self.keyring.now());
        Ok((key, token))
    }

    /// Whether requests without an API key are refused, as far as this node knows.
    pub fn needs_key(&self) -> bool {
        let keys = self.keyring.keys();
        keys.is_some_and(|keys| keys.open_until <= self.keyring.now())
    }
}

/// The keys that may decide about a request of this client.
fn trusted_keys(rule: Rule, client: &Caller) -> Trusted {
    if rule.needs_quorum {
        Trusted::Confirmed
    } else if client.is_on_this_machine() {
        Trusted::Stored
    } else {
        Trusted::LastKnown
    }
}

pub fn role_to_wire(role: Role) -> v1::Role {
    match role {
        Role::Viewer => v1::Role::Viewer,
        Role::Operator => v1::Role::Operator,
        Role::Worker => v1::Role::Worker,
        Role::Admin => v1::Role::Admin,
        Role::Starter => v1::Role::Starter,
        Role::Client => v1::Role::Client,
    }
}

/// Whether another node has forwarded the request. It proves that with a signature once the cluster has keys.
fn is_from_node(headers: &HeaderMap, keys: Option<&ApiKeys>, now: Timestamp) -> bool {
    match keys {
        None => forwarded_client::is_forwarded(headers),
        Some(keys) => forwarded_client::is_genuine(headers, &keys.node_secret, now),
    }
}

/// Whether a request without a key is permitted: before the first key, and for a while after it.
fn accepts_no_key(keys: Option<&ApiKeys>, now: Timestamp) -> bool {
    keys.is_none_or(|keys| now < keys.open_until)
}

/// The hash of the key that a request was sent with: the key itself, or a session of the console.
fn key_in_headers(
    headers: &HeaderMap,
    keys: &ApiKeys,
    recovery: Option<KeyHash>,
    now: Timestamp,
) -> Result<Option<KeyHash>, Status> {
    if let Some(token) = session::sent_token(headers) {
        let hash = session::key_of(token, &keys.node_secret, now);
        return hash.map(Some).ok_or_else(refusals::ended_session);
    }
    let Some(value) = headers.get(header::AUTHORIZATION) else {
        return Ok(None);
    };
    let value = value.to_str().unwrap_or_default();
    let (scheme, text) = value.split_once(' ').unwrap_or((value, ""));
    if !scheme.eq_ignore_ascii_case("bearer") {
        let problem = "the header must be `Authorization: Bearer hf_…`";
        return Err(refusals::malformed_key(problem));
    }
    hash_of(text, recovery).map(Some)
}

/// The hash by which this node knows a key. `recovery` is that of the recovery key, which `sha256sum FILE` computes
/// together with the end of the line.
fn hash_of(text: &str, recovery: Option<KeyHash>) -> Result<KeyHash, Status> {
    let key: KeyText = text.parse().map_err(refusals::malformed_key)?;
    let of_line = || KeyHash(sha256(&[key.text().as_bytes(), b"\n"]));
    let recovery = recovery.filter(|hash| *hash == of_line());
    Ok(recovery.unwrap_or_else(|| KeyHash(key.hash())))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use holdfast_scheduler::{entry::NodeSecret, values::people::People};

    use super::*;

    const NOW: Timestamp = Timestamp(1_000);

    fn in_header(value: &str) -> Result<Option<KeyHash>, String> {
        let keys = ApiKeys {
            node_secret: NodeSecret([7; 32]),
            open_until: Timestamp(0),
            by_name: BTreeMap::new(),
            people: People::default(),
        };
        let mut headers = HeaderMap::new();
        if !value.is_empty() {
            headers.insert(header::AUTHORIZATION, value.parse().unwrap());
        }
        let hash = key_in_headers(&headers, &keys, None, NOW);
        hash.map_err(|refusal| refusal.message().to_owned())
    }

    #[test]
    fn a_request_has_a_key_a_session_or_none_of_both() {
        assert_eq!(in_header(""), Ok(None));
        let key = KeyText::from_bits([9; 32]);
        let hash = KeyHash(key.hash());
        assert_eq!(in_header(&format!("Bearer {}", key.text())), Ok(Some(hash)));
        let token = session::token(&NodeSecret([7; 32]), hash, NOW);
        assert_eq!(in_header(&format!("bearer {token}")), Ok(Some(hash)));
        let foreign = session::token(&NodeSecret([8; 32]), hash, NOW);
        let refused = in_header(&format!("Bearer {foreign}")).unwrap_err();
        assert!(refused.contains("sign in again"), "{refused}");
    }

    #[test]
    fn the_recovery_key_may_have_the_hash_of_its_file() {
        let key = KeyText::from_bits([9; 32]);
        let hash_with = |recovery| hash_of(key.text(), Some(recovery)).unwrap();
        let of_file = KeyHash(sha256(&[key.text().as_bytes(), b"\n"]));
        assert_eq!(hash_with(of_file), of_file);
        assert_eq!(hash_with(KeyHash([7; 32])), KeyHash(key.hash()));
    }

    #[test]
    fn a_damaged_header_is_refused_without_showing_it() {
        for damaged in ["Basic c2VjcmV0", "Bearer hf_5ec4e7", "hf_5ec4e7"] {
            let refused = in_header(damaged).unwrap_err();
            assert!(refused.contains("hf_"), "{refused}");
            assert!(!refused.contains("5ec4e7") && !refused.contains("c2VjcmV0"));
        }
    }
}
