//! Implements the `Limits` service: the rate and concurrency limits that steps share.

pub(super) mod routes;
mod shares;

use std::sync::Arc;

use tonic::{Request, Response, Status};

use holdfast_codec::wire;
use holdfast_proto::{codes, v1};
use holdfast_raft::Freshness;
use holdfast_scheduler::{
    entry::{ClientCommand, SetLimit},
    reply::Reply,
    rows::TypedRows,
    time::Timestamp,
    views::{self, LimitView},
};

use super::{Api, Call, access::Caller, describe, requested_freshness, status};
use crate::partitions::Partition;

pub struct LimitsApi(pub Arc<Api>);

grpc_service! {
    limits_server::Limits for LimitsApi {
        set(v1::SetLimitRequest) -> v1::SetLimitReply;
        list(v1::ListLimitsRequest) -> v1::ListLimitsReply;
        get(v1::GetLimitRequest) -> v1::ListLimitsReply;
    }
}

impl LimitsApi {
    async fn set(
        &self,
        request: Request<v1::SetLimitRequest>,
    ) -> Result<Response<v1::SetLimitReply>, Status> {
        let call = Call::new(request);
        let set_limit = wire::set_limit(call.message.clone()).map_err(status::bad_request)?;
        let partitions = self.0.partitions_for(call.hop)?;
        let declared = call.message.spec.unwrap_or_default();
        let mut commands = Vec::new();
        for partition in &partitions {
            let spec = self
                .0
                .share_of(partition, &set_limit.name, set_limit.spec, &declared)?;
            commands.push(ClientCommand::SetLimit(SetLimit {
                spec,
                ..set_limit.clone()
            }));
        }
        let convert = |reply, position| {
            let previous = match reply {
                Reply::LimitSet { previous } => previous,
                Reply::Done => None,
                _ => return Err(status::unexpected_reply("a change of a limit")),
            };
            Ok(v1::SetLimitReply {
                positions: vec![position],
                existed: previous.is_some(),
                previous: previous.as_ref().map(wire::limit_spec_to_wire),
            })
        };
        let mut reply = v1::SetLimitReply::default();
        for (partition, command) in partitions.iter().zip(commands) {
            let proposed = self.0.propose(partition, command, &call, convert).await;
            let part =
                proposed.map_err(|error| status::partly_changed(reply.positions.len(), error))?;
            let part = part.into_inner();
            reply.positions.extend(part.positions);
            reply.existed |= part.existed;
            reply.previous = reply.previous.or(part.previous);
        }
        Ok(Response::new(reply))
    }

    async fn list(
        &self,
        request: Request<v1::ListLimitsRequest>,
    ) -> Result<Response<v1::ListLimitsReply>, Status> {
        let freshness = requested_freshness(&request);
        let hop = Call::new(request).hop;
        let mut reply = v1::ListLimitsReply::default();
        for partition in self.0.partitions_for(hop)? {
            let own = self.0.limits_of_caller(&partition).await?;
            let is_visible =
                |limit: &LimitView| own.as_ref().is_none_or(|own| own.contains(&limit.name));
            let (mut limits, mut left_out) = (Vec::new(), 0);
            let take = |part: Vec<LimitView>| {
                limits.extend(part.into_iter().filter(is_visible));
                left_out += views::leave_out_keys(&mut limits);
            };
            let read = self.0.read_limits(&partition, freshness, take);
            let (position, now) = read.await?;
            reply.left_out += left_out as u64;
            add(&mut reply, partition.number, &limits, now, position);
        }
        Ok(Response::new(reply))
    }

    async fn get(
        &self,
        request: Request<v1::GetLimitRequest>,
    ) -> Result<Response<v1::ListLimitsReply>, Status> {
        let freshness = requested_freshness(&request);
        let call = Call::new(request);
        let name = wire::limit_name("name", &call.message.name).map_err(status::bad_request)?;
        let mut reply = v1::ListLimitsReply::default();
        for partition in self.0.partitions_for(call.hop)? {
            let (name, group_clock) = (name.clone(), partition.clock.now());
            let read = self.0.read(&partition, freshness, move |rows| {
                let newest_entry = rows.partition()?.unwrap_or_default().clock;
                let now = group_clock.unwrap_or(newest_entry);
                Ok((views::limit(rows, &name, now)?, now))
            });
            let ((limit, now), position) = read.await?;
            add(
                &mut reply,
                partition.number,
                limit.as_slice(),
                now,
                position,
            );
        }
        if reply.limits.is_empty() {
            let name = call.message.name;
            let message = format!("limit {name} is neither declared nor in use");
            return Err(status::with_code(codes::NOT_FOUND, message));
        }
        Ok(Response::new(reply))
    }
}

/// Adds limits of one partition to a reply.
fn add(
    reply: &mut v1::ListLimitsReply,
    partition: u32,
    limits: &[LimitView],
    now: Timestamp,
    position: v1::Position,
) {
    // The worker may be that of another team.
    let hides_workers = Caller::current().reader().workflows.is_some();
    for limit in limits {
        let mut described = describe::limit(partition, limit, now);
        if hides_workers && !described.declared_by.is_empty() {
            "(hidden)".clone_into(&mut described.declared_by);
        }
        reply.limits.push(described);
    }
    reply.positions.push(position);
}

impl Api {
    /// Passes all limits of a partition to `take`. There can be one for each customer, so they are read in parts: no
    /// entry is applied during a read. Returns the position of the first part, and the time of the group clock.
    pub(crate) async fn read_limits(
        &self,
        partition: &Partition,
        freshness: Freshness,
        mut take: impl FnMut(Vec<LimitView>),
    ) -> Result<(v1::Position, Timestamp), Status> {
        let (mut after, mut first) = (None, None);
        loop {
            let freshness = if first.is_none() {
                freshness
            } else {
                Freshness::Stale
            };
            let read = self.read(partition, freshness, move |rows| {
                let newest_entry = rows.partition()?.unwrap_or_default().clock;
                Ok((views::limits_after(rows, after.as_ref())?, newest_entry))
            });
            let (((limits, next), newest_entry), position) = read.await?;
            take(limits);
            let position = *first.get_or_insert(position);
            if next.is_none() {
                let now = partition.clock.now().unwrap_or(newest_entry);
                return Ok((position, now));
            }
            after = next;
        }
    }
}
