//! Implements the `People` service: the roles of the groups of an identity provider, and the sessions of their members.

pub(super) mod routes;

use std::sync::Arc;

use prost::Message;
use tonic::{Request, Response, Status};

use holdfast_codec::{access::role_from_number, wire};
use holdfast_proto::v1::{self, change_people_request::Change};
use holdfast_scheduler::{
    entry::{
        ChangePeople, ClientCommand, GroupRole, KeyChange, KeyHash, PeopleChange, Role, SignIn,
    },
    ids::Name,
    reply::Reply,
    rows::TypedRows,
    time::Timestamp,
};

use super::{
    Api, Call,
    access::{person, role_to_wire},
    requested_freshness, status,
};
use crate::partitions::{FIRST_PARTITION, Partition};

/// The size of the name of a group, which may be a whole distinguished name of a directory.
const NAME_BYTES_MAX: usize = 400;

pub struct PeopleApi(pub Arc<Api>);

grpc_service! {
    people_server::People for PeopleApi {
        list(v1::ListPeopleRequest) -> v1::ListPeopleReply;
        change(v1::ChangePeopleRequest) -> v1::ChangePeopleReply;
        store_session(v1::StoreSessionRequest) -> v1::ChangePeopleReply;
    }
}

impl Api {
    /// The partition that stores people.
    pub(super) fn partition_of_people(&self) -> Result<Arc<Partition>, Status> {
        self.partitions
            .get(FIRST_PARTITION)
            .ok_or_else(status::not_formed)
    }
}

impl PeopleApi {
    async fn list(
        &self,
        request: Request<v1::ListPeopleRequest>,
    ) -> Result<Response<v1::ListPeopleReply>, Status> {
        let freshness = requested_freshness(&request);
        let partition = self.0.partition_of_people()?;
        let read = self.0.read(&partition, freshness, |rows| rows.api_keys());
        let (keys, position) = read.await?;
        let people = keys.map_or_default(|keys| keys.people.clone());
        let now = self.0.access.keyring.now();
        let open = people
            .sign_ins
            .into_iter()
            .filter(|sign_in| now < sign_in.expires);
        Ok(Response::new(v1::ListPeopleReply {
            position: Some(position),
            groups: people.roles.into_iter().map(describe_role).collect(),
            sessions: open.map(describe_session).collect(),
        }))
    }

    async fn change(
        &self,
        request: Request<v1::ChangePeopleRequest>,
    ) -> Result<Response<v1::ChangePeopleReply>, Status> {
        let call = Call::new(request);
        let change = match &call.message.change {
            Some(Change::Grant(role)) => PeopleChange::Grant(group_role(role)?),
            Some(Change::Revoke(group)) => PeopleChange::Revoke(name("group", group)?),
            Some(Change::SignOut(typed)) => {
                let typed = typed.strip_prefix(person::PREFIX).unwrap_or(typed);
                PeopleChange::EndSessions {
                    person: Some(name("person", typed)?),
                }
            }
            Some(Change::SignOutAll(_)) => PeopleChange::EndSessions { person: None },
            None => return Err(status::invalid("change", "required")),
        };
        let request = wire::optional_request_id(&call.message.request_id);
        let request = request.map_err(status::bad_request)?;
        self.propose(ChangePeople { change, request }, &call).await
    }

    async fn store_session(
        &self,
        request: Request<v1::StoreSessionRequest>,
    ) -> Result<Response<v1::ChangePeopleReply>, Status> {
        let call = Call::new(request);
        let id = <[u8; 32]>::try_from(&call.message.id[..]).map(KeyHash);
        let id = id.map_err(|_| status::invalid("id", "must have 32 bytes"))?;
        let change = match call.message.session.clone() {
            Some(session) => PeopleChange::SignIn(SignIn {
                id,
                person: session.person,
                display_name: session.display_name,
                groups: session.groups,
                began: Timestamp(session.began_unix_ms),
                expires: Timestamp(session.expires_unix_ms),
            }),
            None => PeopleChange::SignOut(id),
        };
        let request = None; // a repeat has the same ID
        self.propose(ChangePeople { change, request }, &call).await
    }

    async fn propose<M: Message + Clone + 'static>(
        &self,
        change: ChangePeople,
        call: &Call<M>,
    ) -> Result<Response<v1::ChangePeopleReply>, Status> {
        let partition = self.0.partition_of_people()?;
        let convert = |reply, position| match reply {
            Reply::Done => Ok(v1::ChangePeopleReply {
                position: Some(position),
            }),
            _ => Err(status::unexpected_reply("a change of people")),
        };
        let command = ClientCommand::ChangeKeys(KeyChange::People(change));
        self.0.propose(&partition, command, call, convert).await
    }
}

/// The provider chooses these names, so they can be any printable text.
fn name(field: &str, text: &str) -> Result<String, Status> {
    let text = text.trim();
    if text.is_empty() || text.len() > NAME_BYTES_MAX || text.contains(char::is_control) {
        return Err(status::invalid(
            field,
            format!("must be printable, and have 1 to {NAME_BYTES_MAX} bytes"),
        ));
    }
    Ok(text.to_owned())
}

fn group_role(message: &v1::GroupRole) -> Result<GroupRole, Status> {
    let role = u32::try_from(message.role)
        .ok()
        .and_then(|role| role_from_number(role).ok());
    let role = role.ok_or_else(|| status::invalid("role", "must be viewer, operator or admin"))?;
    let workflows = message
        .workflows
        .iter()
        .map(|name| wire::name("workflows", name));
    Ok(GroupRole {
        group: name("group", &message.group)?,
        role,
        workflows: workflows
            .collect::<Result<_, _>>()
            .map_err(status::bad_request)?,
        payloads: message.payloads || role != Role::Viewer,
    })
}

fn describe_role(role: GroupRole) -> v1::GroupRole {
    v1::GroupRole {
        group: role.group,
        role: role_to_wire(role.role).into(),
        workflows: role.workflows.iter().map(Name::to_string).collect(),
        payloads: role.payloads,
    }
}

fn describe_session(sign_in: SignIn) -> v1::PersonSession {
    v1::PersonSession {
        person: sign_in.person,
        display_name: sign_in.display_name,
        groups: sign_in.groups,
        began_unix_ms: sign_in.began.0,
        expires_unix_ms: sign_in.expires.0,
    }
}
