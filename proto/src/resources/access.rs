//! API keys, people who sign in, and the changes that they have made.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::format;
use crate::v1;

/// What a key permits.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Reads.
    Viewer,
    /// Reads, starts runs and changes them.
    Operator,
    /// Executes workflows and steps, and starts runs.
    Worker,
    /// Does everything.
    Admin,
    /// Starts runs, and waits for their results.
    Starter,
    /// Does what a starter does, and reads views and the state of entities.
    Client,
}

impl From<Role> for v1::Role {
    fn from(role: Role) -> Self {
        match role {
            Role::Viewer => Self::Viewer,
            Role::Operator => Self::Operator,
            Role::Worker => Self::Worker,
            Role::Admin => Self::Admin,
            Role::Starter => Self::Starter,
            Role::Client => Self::Client,
        }
    }
}

impl From<v1::Role> for Role {
    fn from(role: v1::Role) -> Self {
        match role {
            v1::Role::Viewer | v1::Role::Unspecified => Self::Viewer,
            v1::Role::Operator => Self::Operator,
            v1::Role::Worker => Self::Worker,
            v1::Role::Admin => Self::Admin,
            v1::Role::Starter => Self::Starter,
            v1::Role::Client => Self::Client,
        }
    }
}

/// An API key, without its text.
#[derive(Debug, Serialize, ToSchema)]
pub struct ApiKey {
    name: String,
    role: Role,
    /// The only workflows that the key may be used for. Empty for all.
    workflows: Vec<String>,
    /// The only queues that the key may be used for. Empty for all.
    queues: Vec<String>,
    /// Whether the key shows payloads.
    payloads: bool,
    #[schema(format = DateTime)]
    created: String,
    /// Name of the key with which it was created, or subject of the client certificate, such as `CN=mia`.
    created_by: Option<String>,
    #[schema(format = DateTime)]
    expires: Option<String>,
    /// Updated about once an hour.
    #[schema(format = DateTime)]
    last_used: Option<String>,
    #[schema(format = DateTime)]
    revoked: Option<String>,
}

impl From<v1::KeyInfo> for ApiKey {
    fn from(key: v1::KeyInfo) -> Self {
        Self {
            role: key.role().into(),
            name: key.name,
            workflows: key.workflows,
            queues: key.queues,
            payloads: key.payloads,
            created: format::time(key.created_unix_ms),
            created_by: format::optional_text(key.created_by),
            expires: format::optional_time(key.expires_unix_ms),
            last_used: format::optional_time(key.last_used_unix_ms),
            revoked: format::optional_time(key.revoked_unix_ms),
        }
    }
}

/// What the members of a group of the identity provider may do.
#[derive(Debug, Serialize, ToSchema)]
pub struct GroupRole {
    group: String,
    role: Role,
    /// The only workflows for which the group has the role. Empty for all.
    workflows: Vec<String>,
    /// Whether the members see payloads.
    payloads: bool,
}

impl From<v1::GroupRole> for GroupRole {
    fn from(group: v1::GroupRole) -> Self {
        Self {
            role: group.role().into(),
            group: group.group,
            workflows: group.workflows,
            payloads: group.payloads,
        }
    }
}

/// The session of a person who has signed in.
#[derive(Debug, Serialize, ToSchema)]
pub struct PersonSession {
    person: String,
    /// What people know this person by, if `person` is no e-mail address. It is not verified.
    display_name: Option<String>,
    /// Those groups of the person that had a role when the session began.
    groups: Vec<String>,
    #[schema(format = DateTime)]
    began: String,
    #[schema(format = DateTime)]
    expires: String,
}

impl From<v1::PersonSession> for PersonSession {
    fn from(session: v1::PersonSession) -> Self {
        Self {
            person: session.person,
            display_name: session.display_name,
            groups: session.groups,
            began: format::time(session.began_unix_ms),
            expires: format::time(session.expires_unix_ms),
        }
    }
}

/// A change that was made with an API key or a client certificate.
#[derive(Debug, Serialize, ToSchema)]
pub struct AuditRecord {
    #[schema(format = DateTime)]
    at: String,
    /// Name of the API key, subject of the client certificate, such as `CN=mia`, or a person, such as `person=mia@example.com`. No name of a key has a `=`.
    by: String,
    /// Network address of the client.
    from: Option<String>,
    /// Such as `cancel` or `set-limit`.
    action: String,
    /// The run that was changed, or the name of something else.
    subject: Option<String>,
    /// A reason, a new value or other details.
    detail: Option<String>,
}

impl From<v1::AuditRecord> for AuditRecord {
    fn from(record: v1::AuditRecord) -> Self {
        Self {
            at: format::time(record.at_unix_ms),
            by: record.by,
            from: format::optional_text(record.from),
            action: record.action,
            subject: format::optional_text(record.subject),
            detail: format::optional_text(record.detail),
        }
    }
}
