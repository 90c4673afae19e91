//! Random API keys, and random changes of them.

use holdfast_scheduler::{
    entry::*,
    values::{api_keys::ApiKey, people::People},
};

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
            KeyChange::People(kind) => KeyChange::People(ChangePeople {
                change: self.people_change(&kind.change),
                request: self.maybe(Self::request),
            }),
            KeyChange::MarkUsed(_) => {
                KeyChange::MarkUsed(self.list(|choices| (choices.name(), choices.time())))
            }
        }
    }

    fn people_change(&mut self, kind: &PeopleChange) -> PeopleChange {
        match kind {
            PeopleChange::Grant(_) => PeopleChange::Grant(self.group_role()),
            PeopleChange::Revoke(_) => PeopleChange::Revoke(self.text()),
            PeopleChange::SignIn(_) => PeopleChange::SignIn(self.sign_in()),
            PeopleChange::SignOut(_) => PeopleChange::SignOut(KeyHash(self.secret())),
            PeopleChange::EndSessions { .. } => PeopleChange::EndSessions {
                person: self.maybe(Self::text),
            },
        }
    }

    pub(super) fn people(&mut self) -> People {
        People {
            roles: self.list(Self::group_role),
            sign_ins: self.list(Self::sign_in),
        }
    }

    fn group_role(&mut self) -> GroupRole {
        GroupRole {
            group: self.text(),
            role: self.role(),
            workflows: self.list(Self::name),
            payloads: self.flag(),
        }
    }

    fn sign_in(&mut self) -> SignIn {
        SignIn {
            display_name: self.maybe(|choices| choices.name().to_string()),
            id: KeyHash(self.secret()),
            person: self.text(),
            groups: self.list(Self::text),
            began: self.time(),
            expires: self.time(),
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
