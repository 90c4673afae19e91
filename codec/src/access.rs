//! Declares how API keys, the commands that change them, and audit records are stored.

use holdfast_scheduler::{
    entry::{ChangePeople, GroupRole, KeyChange, NewKey, PeopleChange, Requester, Role, SignIn},
    ids::Name,
    time::Timestamp,
    values::{
        api_keys::{ApiKey, ApiKeys},
        audit::AuditRecord,
        people::People,
    },
};

use crate::{
    DecodeError,
    fields::{Message, Numbered, Reader, Value, Writer},
};

message! {
    Requester { 1 => by, 2 => from }
    AuditRecord { 1 => at, 2 => requester, 3 => action, 4 => subject, 5 => detail }
    NewKey {
        1 => name,
        2 => hash,
        3 => role,
        4 => workflows,
        5 => queues,
        6 => payloads,
        7 => expires,
        8 => grace,
        9 => node_secret,
    }
    ApiKey {
        1 => name,
        2 => hash,
        3 => role,
        4 => workflows,
        5 => queues,
        6 => payloads,
        7 => created,
        8 => created_by,
        9 => expires,
        10 => last_used,
        11 => revoked,
    }
    GroupRole { 1 => group, 2 => role, 3 => workflows, 4 => payloads }
    SignIn { 1 => id, 2 => person, 3 => groups, 4 => began, 5 => expires, 6 => display_name }
    ChangePeople { _ => change, 6 => request }
}

one_of! {
    PeopleChange {
        1 => Grant(role),
        2 => Revoke(group),
        3 => SignIn(sign_in),
        4 => SignOut(id),
        5 => EndSessions { 1 => person },
    }
}

numbered! {
    Role { 1 => Viewer, 2 => Operator, 3 => Worker, 4 => Admin, 5 => Starter, 6 => Client }
}

message! {
    (Name, Timestamp) as (key, last_use) { 1 => key, 2 => last_use }
}

/// In messages of `holdfast.v1`, roles have the same numbers.
pub fn role_from_number(number: u32) -> Result<Role, DecodeError> {
    Role::from_number(number)
}

impl Message for KeyChange {
    fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError> {
        let (mut change, mut request_id) = (None, None);
        reader.for_each_field(|number, field| {
            match number {
                1 => change = Some(Self::Create(Value::read(field)?)),
                2 => {
                    let (name, request) = (Value::read(field)?, None);
                    change = Some(Self::Revoke { name, request });
                }
                3 => {
                    read_fields!(field.message()?, "uses of keys", { 1 => uses });
                    change = Some(Self::MarkUsed(uses));
                }
                4 => request_id = Value::read(field)?,
                5 => change = Some(Self::People(Value::read(field)?)),
                _ => {}
            }
            Ok(())
        })?;
        let unknown = || DecodeError::new("key change", "unknown kind; a newer release wrote it");
        let mut change = change.ok_or_else(unknown)?;
        if let Self::Revoke { request, .. } = &mut change {
            *request = request_id;
        }
        Ok(change)
    }

    fn write_fields(&self, out: &mut Writer) {
        match self {
            Self::Create(new) => new.write(1, out),
            Self::Revoke { name, request } => {
                name.write(2, out);
                out.field(4, request);
            }
            Self::MarkUsed(uses) => out.message(3, |out| out.field(1, uses)),
            Self::People(people) => people.write(5, out),
        }
    }
}

impl Message for ApiKeys {
    fn read_fields(reader: Reader<'_>) -> Result<Self, DecodeError> {
        read_fields!(reader, "list of API keys", { 1 => node_secret, 2 => open_until, 3 => keys, 4 => roles, 5 => sign_ins });
        let keys: Vec<ApiKey> = keys;
        let by_name = keys.into_iter().map(|key| (key.name.clone(), key));
        Ok(Self {
            node_secret,
            open_until,
            by_name: by_name.collect(),
            people: People { roles, sign_ins },
        })
    }

    fn write_fields(&self, out: &mut Writer) {
        out.field(1, &self.node_secret);
        out.field(2, &self.open_until);
        for key in self.by_name.values() {
            out.field(3, key);
        }
        out.field(4, &self.people.roles);
        out.field(5, &self.people.sign_ins);
    }
}
