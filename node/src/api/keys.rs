//! Implements the `Keys` service, which creates, lists and revokes API keys, and knows only their hashes.

pub(super) mod routes;

use std::sync::Arc;

use prost::Message;
use tonic::{Request, Response, Status};

use holdfast_codec::{access::role_from_number, wire};
use holdfast_proto::v1;
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    entry::{ClientCommand, KeyChange, KeyHash, NewKey, NodeSecret, Role},
    ids::Name,
    reply::Reply,
    rows::TypedRows,
    time::{Millis, Timestamp},
    values::api_keys::ApiKey,
};

use super::{Api, Call, Hop, access::role_to_wire, requested_freshness, status};
use crate::partitions::{FIRST_PARTITION, Partition};

pub struct KeysApi(pub Arc<Api>);

impl KeysApi {
    fn partition(&self) -> Result<Arc<Partition>, Status> {
        let partition = self.0.partitions.get(FIRST_PARTITION);
        partition.ok_or_else(status::not_formed)
    }

    /// Proposes a change of the keys, and converts its position to a reply.
    async fn change<M, T>(
        &self,
        change: KeyChange,
        call: &Call<M>,
        reply: impl FnOnce(v1::Position) -> T,
    ) -> Result<Response<T>, Status>
    where
        M: Message + Clone + 'static,
        T: Message + Default + 'static,
    {
        let partition = self.partition()?;
        let convert = |core_reply, position| match core_reply {
            Reply::Done => Ok(reply(position)),
            _ => Err(status::unexpected_reply("a change of the API keys")),
        };
        let command = ClientCommand::ChangeKeys(change);
        self.0.propose(&partition, command, call, convert).await
    }

    /// Refuses a grace time for any key but the first one, because it would have no effect.
    async fn verify_grace(&self, new: &NewKey) -> Result<(), Status> {
        if new.grace == Millis(0) {
            return Ok(());
        }
        let partition = self.partition()?;
        let read = self
            .0
            .read(&partition, Freshness::Linear, |rows| rows.api_keys());
        let (Some(keys), _) = read.await? else {
            return Ok(());
        };
        // A repeated call finds the key that it has created itself.
        if keys.by_name.values().any(|key| key.hash == new.hash) {
            return Ok(());
        }
        let why = "only the first key can have a grace time, and this cluster has keys already";
        Err(status::invalid("grace", why))
    }
}

grpc_service! {
    keys_server::Keys for KeysApi {
        create(v1::CreateKeyRequest) -> v1::CreateKeyReply;
        list(v1::ListKeysRequest) -> v1::ListKeysReply;
        revoke(v1::RevokeKeyRequest) -> v1::RevokeKeyReply;
        mark_used(v1::MarkUsedRequest) -> v1::MarkUsedReply;
    }
}

impl KeysApi {
    async fn create(
        &self,
        request: Request<v1::CreateKeyRequest>,
    ) -> Result<Response<v1::CreateKeyReply>, Status> {
        let call = Call::new(request);
        let new = new_key(&call.message)?;
        if call.hop == Hop::First {
            self.verify_grace(&new).await?;
        }
        let reply = |position| v1::CreateKeyReply {
            position: Some(position),
        };
        self.change(KeyChange::Create(new), &call, reply).await
    }

    async fn list(
        &self,
        request: Request<v1::ListKeysRequest>,
    ) -> Result<Response<v1::ListKeysReply>, Status> {
        let freshness = requested_freshness(&request);
        let partition = self.partition()?;
        let read = self.0.read(&partition, freshness, |rows| rows.api_keys());
        let (keys, position) = read.await?;
        let (open_until, keys) = match &keys {
            Some(keys) => (
                keys.open_until.0,
                keys.by_name.values().map(key_info).collect(),
            ),
            None => (0, Vec::new()),
        };
        Ok(Response::new(v1::ListKeysReply {
            position: Some(position),
            keys,
            open_until_unix_ms: open_until,
        }))
    }

    async fn revoke(
        &self,
        request: Request<v1::RevokeKeyRequest>,
    ) -> Result<Response<v1::RevokeKeyReply>, Status> {
        let call = Call::new(request);
        let name = wire::name("name", &call.message.name).map_err(status::bad_request)?;
        let request = wire::optional_request_id(&call.message.request_id);
        let request = request.map_err(status::bad_request)?;
        let reply = |position| v1::RevokeKeyReply {
            position: Some(position),
        };
        self.change(KeyChange::Revoke { name, request }, &call, reply)
            .await
    }

    async fn mark_used(
        &self,
        request: Request<v1::MarkUsedRequest>,
    ) -> Result<Response<v1::MarkUsedReply>, Status> {
        let call = Call::new(request);
        let uses = call.message.uses.iter().map(|used| {
            let name = wire::name("name", &used.name).map_err(status::bad_request)?;
            Ok((name, Timestamp(used.at_unix_ms)))
        });
        let uses = uses.collect::<Result<Vec<_>, Status>>()?;
        let reply = |_| v1::MarkUsedReply {};
        self.change(KeyChange::MarkUsed(uses), &call, reply).await
    }
}

fn new_key(request: &v1::CreateKeyRequest) -> Result<NewKey, Status> {
    let names = |field: &'static str, names: &[String]| {
        let names = names.iter().map(|name| wire::name(field, name));
        names
            .collect::<Result<Vec<_>, _>>()
            .map_err(status::bad_request)
    };
    let hash = <[u8; 32]>::try_from(&request.hash[..]);
    let role = u32::try_from(request.role)
        .ok()
        .and_then(|role| role_from_number(role).ok());
    let role = role.ok_or_else(|| {
        status::invalid(
            "role",
            "must be viewer, starter, client, operator, worker or admin",
        )
    })?;
    let queues = request
        .queues
        .iter()
        .map(|name| wire::queue("queues", name));
    let queues = queues
        .collect::<Result<Vec<_>, _>>()
        .map_err(status::bad_request)?;
    if matches!(
        role,
        Role::Viewer | Role::Starter | Role::Client | Role::Operator
    ) && !queues.is_empty()
    {
        return Err(status::invalid(
            "queues",
            format!(
                "they limit only what a worker executes, so a key with the role {role} cannot have them; limit it to workflows instead"
            ),
        ));
    }
    let expires = (request.expires_unix_ms != 0).then_some(Timestamp(request.expires_unix_ms));
    Ok(NewKey {
        name: wire::name("name", &request.name).map_err(status::bad_request)?,
        hash: hash.map(KeyHash).map_err(|_| {
            status::invalid("hash", "must be the SHA-256 of the key, which has 32 bytes")
        })?,
        role,
        workflows: names("workflows", &request.workflows)?,
        queues,
        payloads: request.payloads,
        expires,
        grace: Millis(request.grace_ms),
        node_secret: NodeSecret(rand::random()),
    })
}

fn key_info(key: &ApiKey) -> v1::KeyInfo {
    let names = |names: &[Name]| names.iter().map(Name::to_string).collect();
    let time = |at: Option<Timestamp>| at.map_or(0, |at| at.0);
    v1::KeyInfo {
        name: key.name.to_string(),
        role: role_to_wire(key.role).into(),
        workflows: names(&key.workflows),
        queues: names(&key.queues),
        payloads: key.sees_payloads(),
        created_unix_ms: key.created.0,
        created_by: key.created_by.clone().unwrap_or_default(),
        expires_unix_ms: time(key.expires),
        last_used_unix_ms: time(key.last_used),
        revoked_unix_ms: time(key.revoked),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(role: v1::Role) -> v1::CreateKeyRequest {
        v1::CreateKeyRequest {
            name: "ada".to_owned(),
            hash: vec![7; 32].into(),
            role: role.into(),
            ..v1::CreateKeyRequest::default()
        }
    }

    #[test]
    fn only_the_key_of_a_worker_is_limited_to_queues() {
        let limited_to_queue = |role| {
            let queues = vec!["gpu".to_owned()];
            new_key(&v1::CreateKeyRequest {
                queues,
                ..request(role)
            })
        };
        assert!(limited_to_queue(v1::Role::Worker).is_ok());
        for role in [
            v1::Role::Viewer,
            v1::Role::Starter,
            v1::Role::Client,
            v1::Role::Operator,
        ] {
            let refused = limited_to_queue(role).unwrap_err();
            assert!(refused.message().contains("limit it to workflows"));
        }
    }

    #[test]
    fn a_request_without_a_role_or_with_a_text_for_a_hash_is_refused() {
        let request = request(v1::Role::Admin);
        let key = new_key(&request).unwrap();
        assert_eq!((key.role, key.expires), (Role::Admin, None));
        let refused = |request: v1::CreateKeyRequest| {
            let refused = new_key(&request).unwrap_err();
            refused.message().split(':').next().unwrap().to_owned()
        };
        let without_role = v1::CreateKeyRequest {
            role: 0,
            ..request.clone()
        };
        assert_eq!(refused(without_role), "role");
        let with_text = v1::CreateKeyRequest {
            hash: "hf_12".into(),
            ..request
        };
        assert_eq!(refused(with_text), "hash");
    }
}
