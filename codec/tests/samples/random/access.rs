//! Random API keys, and random changes of them.

use holdfast_scheduler::{entry::*, values::api_keys::ApiKey};

use super::Choices;

impl Choices {
    pub(super) fn requester(&mut self) -> Requester {
        Requester {
            by: self.name().to_string(),
            from: self.text(),
        }
    }

    pub(super) fn key_change(&mut self, kind: &KeyChange) -> KeyChange {
        match kind {
            KeyChange::Create(_) => KeyChange::Create(NewKey {
                name: self.name(),
                hash: KeyHash(self.secret()),
                role: self.role(),
                workflows: self.list(Self::name),
                queues: self.list(Self::name),
                payloads: self.flag(),
                expires: self.maybe(Self::time),
                grace: self.span(),
                node_secret: NodeSecret(self.secret()),
            }),
            KeyChange::Revoke { .. } => KeyChange::Revoke {
                name: self.name(),
                request: self.maybe(Self::request),
            },
            KeyChange::MarkUsed(_) => {
                KeyChange::MarkUsed(self.list(|choices| (choices.name(), choices.time())))
            }
        }
    }

    pub(super) fn secret(&mut self) -> [u8; 32] {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&self.n64().to_be_bytes());
        bytes
    }

    fn role(&mut self) -> Role {
        self.one_of(&[
            Role::Viewer,
            Role::Operator,
            Role::Worker,
            Role::Admin,
            Role::Starter,
            Role::Client,
        ])
    }

    pub(super) fn api_key(&mut self) -> ApiKey {
        ApiKey {
            name: self.name(),
            hash: KeyHash(self.secret()),
            role: self.role(),
            workflows: self.list(Self::name),
            queues: self.list(Self::name),
            payloads: self.flag(),
            created: self.time(),
            created_by: self.maybe(|choices| choices.name().to_string()),
            expires: self.maybe(Self::time),
            last_used: self.maybe(Self::time),
            revoked: self.maybe(Self::time),
        }
    }
}
