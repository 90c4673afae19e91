//! Changes that nodes make without a command, such as that of members: a repeated request has no further effect.
//!
//! A command in the log is recognized by `apply` if it repeats an earlier one. Here, the node that has got the request
//! from the client lets the first partition remember it for a day, once the change is complete. Until then, a repeat
//! continues the change.

use std::{pin::Pin, time::Duration};

use bytes::Bytes;
use prost::Message;
use tokio::time::{sleep, timeout};
use tonic::{Code, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::v1::{self, audit_server};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    commands::calls::idempotency::{digest, find_cluster_call},
    entry::{ClientCommand, RememberCall},
    ids::{Digest, Name, RequestId},
    reply::Rejected,
    values::cluster_call::{CallTarget, ClusterCall, ClusterPart, FirstReply},
};

use super::{Api, Call, Hop, forward::Method, status};
use crate::{
    machine::SnapshotRows,
    partitions::{FIRST_PARTITION, Partition},
};

/// A client does not wait longer for this after its change was made.
const REMEMBER_MAX: Duration = Duration::from_secs(2);
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// A request for such a change. `None` if its repeat counts as a new request, or if another node looks after it.
pub struct NodeChange(Option<RememberCall>);

impl NodeChange {
    /// `what` names the change for people, such as `the removal of node 3`. It is also a part of the identity of the
    /// request, so it must not be reworded. `key` is the idempotency key, and may be empty.
    pub fn new<M: Message>(call: &Call<M>, key: &str, what: &str) -> Result<Self, Status> {
        let key = wire::optional_request_id(key).map_err(status::bad_request)?;
        let key = key.filter(|_| call.hop == Hop::First);
        Ok(Self(key.map(|request| RememberCall {
            name: Name::from_stored(what),
            request,
            digest: digest(&[&call.message.encode_to_vec()]),
            reply: Bytes::new(),
        })))
    }
}

/// What a request has achieved.
pub struct Outcome<T> {
    pub reply: T,
    /// If the change is not complete, a repeat of the request continues it.
    pub is_complete: bool,
}

impl Api {
    /// Makes a change, unless the same request has made it within the last day. A repeat gets the first reply.
    pub async fn change_once<T: Message + Default>(
        &self,
        node_change: NodeChange,
        change: Pin<Box<impl Future<Output = Result<Outcome<T>, Status>>>>,
    ) -> Result<Response<T>, Status> {
        let partition = self.partitions.get(FIRST_PARTITION);
        let (Some(call), Some(partition)) = (node_change.0, partition) else {
            return Ok(Response::new(change.await?.reply));
        };
        let Ok(first) = self.find_first(&partition, &call).await else {
            // A replica that cannot be read must not prevent its own replacement.
            return Ok(Response::new(change.await?.reply));
        };
        if let Some(first) = first {
            return first_reply(first, call).map(Response::new);
        }
        let Outcome { reply, is_complete } = change.await?;
        if is_complete {
            let reply = reply.encode_to_vec().into();
            self.remember(RememberCall { reply, ..call }).await;
        }
        Ok(Response::new(reply))
    }

    /// The first request with this key if the cluster remembers it.
    async fn find_first(
        &self,
        partition: &Partition,
        call: &RememberCall,
    ) -> Result<Option<ClusterCall>, Status> {
        let command = ClientCommand::RememberCall(call.clone());
        let find = move |rows: &SnapshotRows<'_, '_>| find_cluster_call(rows, &command);
        let newest = self.read(partition, Freshness::Linear, find.clone()).await;
        let (found, _) = match newest {
            Ok(newest) => newest,
            // Without a quorum, this replica may lack the last requests. Nearly all changes are refused then anyway.
            Err(_) => self.read(partition, Freshness::Stale, find).await?,
        };
        Ok(found)
    }

    /// Lets the cluster remember a request. Its change is already made, so a failure is only logged.
    async fn remember(&self, call: RememberCall) {
        let message = v1::RememberCallRequest {
            operation: call.name.to_string(),
            request_id: call.request.to_string(),
            digest: call.digest.0,
            reply: call.reply,
        };
        let method = Method::new(audit_server::SERVICE_NAME, "remember_call");
        let remembered = async {
            loop {
                let call = Call::own(method, message.clone());
                match self.remember_call(call).await {
                    // After a transfer of the leadership, this node may not know the new leader yet.
                    Err(error) if error.code() == Code::Unavailable => sleep(RETRY_AFTER).await,
                    result => return result,
                }
            }
        };
        let cause = match timeout(REMEMBER_MAX, remembered).await {
            Ok(Ok(_)) => return,
            Ok(Err(error)) => error.to_string(),
            Err(_) => "there is no leader".to_owned(),
        };
        tracing::warn!(
            request = message.request_id,
            "{} is complete, but the cluster could not remember the request ({cause}); if it is repeated, it takes effect again",
            message.operation
        );
    }

    /// Stores what another node, or this one, wants the cluster to remember.
    pub async fn remember_call(
        &self,
        call: Call<v1::RememberCallRequest>,
    ) -> Result<Response<v1::RememberCallReply>, Status> {
        let partition = self.partitions.get(FIRST_PARTITION);
        let partition = partition.ok_or_else(status::not_formed)?;
        let command = ClientCommand::RememberCall(to_command(&call.message)?);
        let convert = |_, _| Ok(v1::RememberCallReply {});
        self.propose(&partition, command, &call, convert).await
    }
}

/// The reply to the first request with this key, unless that was another request.
fn first_reply<T: Message + Default>(first: ClusterCall, call: RememberCall) -> Result<T, Status> {
    if first.digest != call.digest {
        return Err(status::rejected(&Rejected::KeyReused {
            target: CallTarget::Part(ClusterPart::NodeChange(call.name)),
            request: call.request,
        }));
    }
    if let FirstReply::OfNode(reply) = first.reply
        && let Ok(reply) = T::decode(reply)
    {
        return Ok(reply);
    }
    Err(status::unexpected_reply("a remembered request"))
}

fn to_command(message: &v1::RememberCallRequest) -> Result<RememberCall, Status> {
    let node_change = &message.operation;
    // The text becomes a part of the key of a row, in which a zero byte ends it.
    if node_change.is_empty() || node_change.contains('\0') {
        let problem = "must name the change, without control characters";
        return Err(status::invalid("operation", problem));
    }
    let request = RequestId::new(&message.request_id);
    Ok(RememberCall {
        name: Name::from_stored(node_change),
        request: request.map_err(|problem| status::invalid("request_id", problem))?,
        digest: Digest(message.digest),
        reply: message.reply.clone(),
    })
}
