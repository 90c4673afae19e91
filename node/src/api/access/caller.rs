//! The client that a request comes from: its address, its API key or certificate, and what it may see.
//!
//! The API port sets the caller for everything that a request awaits, and while its response is
//! sent. So no service can forget to pass it on. Outside of requests the caller is the node itself.

use std::{
    collections::BTreeSet,
    fmt::Display,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use bytes::Bytes;
use tonic::Status;

use holdfast_proto::{codes, error_texts::ErrorTexts, shell};
use holdfast_scheduler::{
    entry::{Requester, Role},
    ids::Name,
    values::api_keys::ApiKey,
    views::Reader,
};

use super::person::{self, PersonKeys};
use crate::api::status;

tokio::task_local! {
    static CURRENT: Caller;
}

/// What a caller sees instead of a payload that is hidden from it.
const HIDDEN: &str = r#"{"$hidden":"this API key does not permit to see payloads"}"#;

/// `Default` is the node itself, which may do everything.
#[derive(Debug, Clone, Default)]
pub struct Caller {
    address: Option<SocketAddr>,
    /// Whether the client is connected from the machine of this node.
    is_on_this_machine: bool,
    /// The subject of its certificate, such as `CN=mia`.
    certificate: Option<Arc<str>>,
    key: Key,
    /// All keys of a person who has signed in, of which `key` is one.
    person_keys: Option<PersonKeys>,
}

#[derive(Debug, Clone, Default)]
enum Key {
    #[default]
    None,
    /// This node has checked the key.
    Checked(Arc<ApiKey>),
    /// Another node sends the call. It may have checked the key of this name before.
    Forwarded(Option<Name>),
}

impl Caller {
    /// The client at the other end of a connection.
    pub fn at(address: SocketAddr) -> Self {
        Self {
            address: Some(address),
            ..Self::default()
        }
    }

    /// `own` is the address of this node on the connection. A client on the same machine has the same one, or a
    /// loopback address.
    #[must_use]
    pub fn connected_to(self, own: Option<SocketAddr>) -> Self {
        let ip = |address: SocketAddr| address.ip().to_canonical();
        let is_local = |client: IpAddr| client.is_loopback() || own.map(ip) == Some(client);
        let is_on_this_machine = self.address.map(ip).is_some_and(is_local);
        Self {
            is_on_this_machine,
            ..self
        }
    }

    /// The client has shown a certificate with this subject.
    #[must_use]
    pub fn with_certificate(self, subject: &str) -> Self {
        Self {
            certificate: Some(subject.into()),
            ..self
        }
    }

    #[must_use]
    pub fn with_key(self, key: Arc<ApiKey>) -> Self {
        let key = Key::Checked(key);
        Self { key, ..self }
    }

    #[must_use]
    pub fn with_person_keys(self, keys: PersonKeys) -> Self {
        Self {
            person_keys: Some(keys),
            ..self
        }
    }

    /// Whether this is a person who has other roles for some workflows than for others.
    pub fn has_several_roles(&self) -> bool {
        self.person_keys.as_ref().is_some_and(|keys| keys.len() > 1)
    }

    /// The same caller with the strongest role that it has for a workflow. A workflow that it may not use stays forbidden.
    #[must_use]
    pub fn for_workflow(&self, workflow: &str) -> Self {
        let keys = self.person_keys.as_deref().unwrap_or_default();
        match keys.iter().find(|key| key.permits_workflow(workflow)) {
            Some(key) if self.permits_workflow(workflow) => self.clone().with_key(Arc::clone(key)),
            Some(_) | None => self.clone(),
        }
    }

    /// The client of a call that another node has forwarded.
    pub fn forwarded(address: Option<SocketAddr>, key: Option<Name>) -> Self {
        Self {
            address,
            key: Key::Forwarded(key),
            ..Self::default()
        }
    }

    /// The client of the request that is being handled.
    pub fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }

    /// Makes this the current caller while the future runs.
    pub fn scope<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, future)
    }

    /// Makes this the current caller while the function runs.
    pub fn in_scope<T>(&self, function: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self.clone(), function)
    }

    pub fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    pub fn is_on_this_machine(&self) -> bool {
        self.is_on_this_machine
    }

    /// The subject of the client's certificate.
    pub fn certificate(&self) -> Option<&str> {
        self.certificate.as_deref()
    }

    /// The key that this node has checked.
    pub fn key(&self) -> Option<&Arc<ApiKey>> {
        match &self.key {
            Key::Checked(key) => Some(key),
            Key::None | Key::Forwarded(_) => None,
        }
    }

    /// Whether another node sends the call.
    pub fn is_forwarded(&self) -> bool {
        matches!(self.key, Key::Forwarded(_))
    }

    pub fn key_name(&self) -> Option<&Name> {
        match &self.key {
            Key::Checked(key) => Some(&key.name),
            Key::Forwarded(name) => name.as_ref(),
            Key::None => None,
        }
    }

    /// The name of a person who has signed in.
    pub fn person(&self) -> Option<&str> {
        self.key_name().and_then(person::named_by)
    }

    /// The requester of a change, as it is recorded. `None` without an API key and a certificate.
    pub fn requester(&self) -> Option<Requester> {
        let key = self.key_name().map(Name::as_str);
        let by = key.or(self.certificate())?.to_owned();
        let address = self.address.map(|address| address.to_string());
        Some(Requester {
            by,
            from: address.unwrap_or_default(),
        })
    }

    pub fn permits_workflow(&self, workflow: &str) -> bool {
        self.key().is_none_or(|key| key.permits_workflow(workflow))
    }

    pub fn permits_queue(&self, queue: &str) -> bool {
        self.key().is_none_or(|key| key.permits_queue(queue))
    }

    /// Whether the key is limited to some workflows.
    pub fn has_workflow_limits(&self) -> bool {
        self.key().is_some_and(|key| !key.workflows.is_empty())
    }

    /// The workflows to which the key is limited. `None` if it permits all.
    pub fn workflow_limits(&self) -> Option<BTreeSet<Name>> {
        let key = self.key().filter(|key| !key.workflows.is_empty())?;
        Some(key.workflows.iter().cloned().collect())
    }

    /// Whether the key is limited to some queues.
    pub fn has_queue_limits(&self) -> bool {
        self.key().is_some_and(|key| !key.queues.is_empty())
    }

    /// Whether the key is limited to some workflows or queues.
    pub fn is_limited(&self) -> bool {
        self.has_workflow_limits() || self.has_queue_limits()
    }

    /// What lists and explanations may show to this caller.
    pub fn reader(&self) -> Reader {
        Reader {
            workflows: self.workflow_limits(),
            hides_quotes: !self.sees_payloads(),
        }
    }

    /// Refuses a request about something of a workflow that the key is not meant for. The refusal names only `what`, such
    /// as `run order-1`, because the caller may not learn the names of other workflows.
    pub fn verify_workflow_of(&self, what: impl Display, workflow: &Name) -> Result<(), Status> {
        self.verify(
            "workflow of",
            what,
            self.permits_workflow(workflow.as_str()),
        )
    }

    /// Works like `verify_workflow_of`, for a queue.
    pub fn verify_queue_of(&self, what: impl Display, queue: &Name) -> Result<(), Status> {
        self.verify("queue of", what, self.permits_queue(queue.as_str()))
    }

    /// Refuses a request that names a workflow that the key is not meant for.
    pub fn verify_workflow(&self, workflow: &str) -> Result<(), Status> {
        self.verify("workflow", workflow, self.permits_workflow(workflow))
    }

    /// Refuses a request that names a queue that the key is not meant for.
    pub fn verify_queue(&self, queue: &str) -> Result<(), Status> {
        self.verify("queue", queue, self.permits_queue(queue))
    }

    /// Refuses a worker that executes only the steps of a queue, if the key is limited to workflows: runs of all
    /// workflows can have steps in a queue. `queue` is set if the request names it.
    pub fn verify_steps_alone(&self, queue: Option<&str>) -> Result<(), Status> {
        if !self.has_workflow_limits() {
            return Ok(());
        }
        let key = self.key_name().map_or_default(Name::as_str);
        let queue = queue.unwrap_or("QUEUE");
        let message = format!(
            "the API key {key} is limited to workflows, but a worker without workflows gets the steps of all workflows in its queue; use a key that is limited to this queue instead (`holdfast key create NAME --role worker --queue {}`)",
            shell::word(queue)
        );
        Err(status::with_code(codes::OUTSIDE_LIMITS, message))
    }

    fn verify(&self, kind: &str, name: impl Display, is_permitted: bool) -> Result<(), Status> {
        if is_permitted {
            return Ok(());
        }
        if let Some(person) = self.person() {
            let message = format!(
                "no group of {person} may do this for the {kind} {name}; ask an admin, who sees the roles with `holdfast people groups`"
            );
            return Err(status::with_code(codes::OUTSIDE_LIMITS, message));
        }
        let key = self.key_name().map_or_default(Name::as_str);
        let message = format!(
            "the API key {key} is not meant for the {kind} {name}; use a key without this limit (`holdfast key list`)"
        );
        Err(status::with_code(codes::OUTSIDE_LIMITS, message))
    }

    /// Whether the caller may see the tokens of waits. A token is enough to answer its wait.
    pub fn sees_tokens(&self) -> bool {
        self.key()
            .is_none_or(|key| !matches!(key.role, Role::Viewer | Role::Starter | Role::Client))
    }

    pub fn sees_payloads(&self) -> bool {
        self.key().is_none_or(|key| key.sees_payloads())
    }

    /// Replaces a payload that the caller may not see. An empty one says nothing and stays.
    pub fn hide(&self, payload: &mut Bytes) {
        if !payload.is_empty() && !self.sees_payloads() {
            *payload = Bytes::from_static(HIDDEN.as_bytes());
        }
    }

    /// Removes what error texts quote, if the caller may not see payloads.
    pub fn hide_quotes(&self, texts: &mut impl ErrorTexts) {
        if !self.sees_payloads() {
            texts.cut_at_quotes();
        }
    }
}

#[cfg(test)]
pub mod tests {
    use holdfast_scheduler::{entry::KeyHash, time::Timestamp};

    use super::*;

    pub fn api_key(name: &str, role: Role) -> ApiKey {
        ApiKey {
            name: Name::new(name).unwrap(),
            hash: KeyHash([0; 32]),
            role,
            workflows: Vec::new(),
            queues: Vec::new(),
            payloads: false,
            created: Timestamp(1),
            created_by: None,
            expires: None,
            last_used: None,
            revoked: None,
        }
    }

    fn with_key(key: ApiKey) -> Caller {
        Caller::at(([10, 0, 0, 9], 4_000).into()).with_key(Arc::new(key))
    }

    #[tokio::test]
    async fn everything_that_a_request_awaits_knows_the_caller() {
        let ada = with_key(api_key("ada", Role::Admin));
        let inside = ada.scope(async { Caller::current().requester() }).await;
        let requester = inside.unwrap();
        assert_eq!(requester.by, "ada");
        assert_eq!(requester.from, "10.0.0.9:4000");
        assert!(Caller::current().requester().is_none());
    }

    #[test]
    fn a_client_on_the_machine_of_the_node_is_recognized_by_its_address() {
        let is_local = |client: &str, own: &str| {
            let client = Caller::at(client.parse().unwrap());
            let caller = client.connected_to(own.parse().ok());
            caller.is_on_this_machine()
        };
        for client in ["127.0.0.1:4000", "[::1]:4000", "[::ffff:127.0.0.1]:4000"] {
            assert!(is_local(client, "[::]:7100"), "{client}");
        }
        assert!(is_local("10.0.0.1:4000", "[::ffff:10.0.0.1]:7100"));
        assert!(!is_local("10.0.0.9:4000", "10.0.0.1:7100"));
        assert!(!is_local("10.0.0.9:4000", "unknown"));
    }

    #[test]
    fn a_client_without_a_key_is_recorded_by_its_certificate_which_no_key_can_imitate() {
        let by = |caller: Caller| caller.requester().map(|requester| requester.by);
        let mia = Caller::at(([10, 0, 0, 9], 4_000).into()).with_certificate("CN=mia");
        assert_eq!(by(mia.clone()).as_deref(), Some("CN=mia"));
        assert!(Name::new("CN=mia").is_err());
        let key = Arc::new(api_key("ada", Role::Admin));
        assert_eq!(by(mia.with_key(key)).as_deref(), Some("ada"));
    }

    #[test]
    fn a_key_is_refused_for_other_workflows_and_queues_than_its_own() {
        let limited = with_key(ApiKey {
            workflows: vec![Name::new("order").unwrap()],
            queues: vec![Name::new("gpu").unwrap()],
            ..api_key("ci", Role::Operator)
        });
        assert!(limited.verify_workflow("order").is_ok() && limited.verify_queue("gpu").is_ok());
        let refused = limited.verify_workflow("refund").unwrap_err();
        assert!(
            refused
                .message()
                .contains("ci is not meant for the workflow refund")
        );
        assert!(limited.verify_queue("default").is_err());
        let node = Caller::default();
        assert!(node.verify_workflow("refund").is_ok() && node.verify_queue("default").is_ok());
    }

    #[test]
    fn a_viewer_sees_neither_tokens_nor_payloads() {
        let hidden_from = |key: ApiKey| {
            let mut payload = Bytes::from_static(b"17");
            with_key(key).hide(&mut payload);
            payload != "17"
        };
        assert!(hidden_from(api_key("eve", Role::Viewer)));
        let with_payloads = ApiKey {
            payloads: true,
            ..api_key("eve", Role::Viewer)
        };
        assert!(!with_key(with_payloads.clone()).sees_tokens());
        assert!(!hidden_from(with_payloads));
        assert!(!hidden_from(api_key("ops", Role::Operator)));
    }
}
