//! What a node does when others form a cluster with it: it stores the cluster, and writes the first log entries.

use std::sync::Arc;

use bytes::Bytes;
use tonic::{Status, async_trait};
use uuid::Uuid;

use holdfast_proto::peer as wire;
use holdfast_proto::peer::reserve_reply::Result as Reserved;

use crate::error::StorageFault;
use crate::log::LogBackend;
use crate::machine::Machine;
use crate::peer::identity::{NodeRef, Reservation};
use crate::peer::server::FormingService;
use crate::platform;

use super::forming::FormError;
use super::{Groups, close_all};

impl<M: Machine> Groups<M> {
    /// Why this node does not join a cluster of this name.
    pub(super) fn refuses_name(&self, name: &str) -> Option<String> {
        let own = self.settings.cluster_name.as_ref()?;
        (own != name).then(|| {
            format!(
                "this node serves cluster {own:?} only (cluster.name), not {name:?}; name the cluster with --name, or correct the \
                 setting"
            )
        })
    }

    /// Stores the cluster on this node and opens its groups, unless the node belongs to another cluster.
    pub(super) async fn reserve_here(
        self: &Arc<Self>,
        wanted: Reservation,
    ) -> Result<Reserved, FormError> {
        let _reserving = self.reserving.lock().await;
        let this = self.this();
        let member = wanted.members.get(&this.id);
        if member.is_none_or(|member| member.incarnation != this.incarnation) {
            return Ok(Reserved::WrongNode(this.to_wire()));
        }
        match self.reservation() {
            Some(held) if held.genesis != wanted.genesis => {
                Ok(Reserved::OtherCluster(held.to_wire()))
            }
            Some(_) => {
                self.open_groups().await?;
                Ok(self.reserved())
            }
            None => {
                self.store_reservation(Some(wanted.clone())).await?;
                self.identity.reserve(wanted);
                self.open_groups().await?;
                Ok(self.reserved())
            }
        }
    }

    fn reserved(&self) -> Reserved {
        Reserved::Reserved(wire::reserve_reply::Reserved {
            has_log: self.has_log(),
        })
    }

    pub(super) async fn store_reservation(
        &self,
        reservation: Option<Reservation>,
    ) -> Result<(), StorageFault> {
        let log = Arc::clone(&self.log);
        let bytes = reservation.map(|reservation| reservation.encode());
        platform::blocking(move || log.set_reservation(bytes))
            .await
            .map_err(|cause| StorageFault::io("storing the reservation", cause))?
    }

    fn has_log(&self) -> bool {
        let Some(reservation) = self.reservation() else {
            return false;
        };
        reservation
            .groups()
            .any(|group| self.log.state(group).last.is_some())
    }

    /// Writes the first log entry of each group. Returns whether any of them had a log already.
    pub(super) async fn initialize_here(self: &Arc<Self>, genesis: Uuid) -> Result<bool, String> {
        let _reserving = self.reserving.lock().await;
        let reservation = self.reservation().filter(|r| r.genesis == genesis);
        let Some(reservation) = reservation else {
            return Err("this node does not belong to that cluster".to_owned());
        };
        if self.restored().is_some() {
            let opened = self.open_restored(&reservation).await;
            return opened.map(|()| false).map_err(|cause| cause.to_string());
        }
        let replicas = self.replicas.borrow().clone();
        let mut already = false;
        for replica in replicas {
            let members = reservation.members.clone();
            let had_log = replica.consensus.initialize(members).await;
            already |= had_log.map_err(|cause| cause.to_string())?;
        }
        Ok(already)
    }

    /// Removes this node from a cluster that has no log, for example after an init that failed.
    pub async fn abandon(&self) -> Result<(), FormError> {
        let _changing = self.changing.lock().await;
        let _reserving = self.reserving.lock().await;
        if self.reservation().is_none() {
            return Err(FormError::Refused(
                "this node has no reservation".to_owned(),
            ));
        }
        if self.has_log() {
            return Err(FormError::Refused(
                "the cluster is formed and has a log; remove the node with `holdfast cluster remove`".to_owned(),
            ));
        }
        self.registry.clear();
        close_all(self.replicas.send_replace(Vec::new())).await;
        self.store_reservation(None).await?;
        self.identity.abandon();
        self.peers.clear();
        Ok(())
    }
}

/// The calls that other nodes make to form a cluster.
pub(super) struct Forming<M: Machine>(pub(super) Arc<Groups<M>>);

fn internal(cause: impl std::fmt::Display) -> Status {
    Status::internal(cause.to_string())
}

#[async_trait]
impl<M: Machine> FormingService for Forming<M> {
    async fn probe(&self, request: wire::ProbeRequest) -> Result<wire::ProbeReply, Status> {
        let groups = &self.0;
        let from = NodeRef::from_wire(request.from.as_ref()).ok();
        let known = from.and_then(|from| groups.identity.known_incarnation(from.id));
        let caller_progress = match from {
            Some(from) => Some(groups.progress_of(from).await),
            None => None,
        };
        if let Some(from) = from.filter(|_| request.continues) {
            groups.give_way_to(from).await;
        }
        // An init clears this last. If it were read later, the node might seem to have neither a backup nor a log.
        let restored = groups.restored();
        let reservation = groups.reservation();
        let is_member = |id| {
            reservation
                .as_ref()
                .is_some_and(|r| r.members.contains_key(&id))
        };
        Ok(wire::ProbeReply {
            node: Some(groups.this().to_wire()),
            has_log: groups.has_log(),
            knows_caller: known.is_some(),
            known_incarnation: known
                .map_or_default(|incarnation| incarnation.as_bytes().to_vec().into()),
            caller_is_member: from.is_some_and(|from| is_member(from.id)),
            api_address: groups.settings.api_address.clone(),
            level: M::LEVEL_MAX,
            reservation: reservation.map(|r| r.to_wire()),
            restored: restored.map(|restored| wire::Restored {
                summary: Bytes::new(),
                ..restored.to_wire()
            }),
            caller_progress,
            worked_then: request
                .recovered_before_ms
                .is_some_and(|age_ms| groups.worked_before(age_ms)),
            recovered_before_ms: groups.recovered_before_ms(),
        })
    }

    async fn reserve(&self, request: wire::Reservation) -> Result<wire::ReserveReply, Status> {
        let wanted = Reservation::from_wire(request)
            .map_err(|cause| Status::invalid_argument(cause.to_string()))?;
        if let Some(why) = self.0.refuses_name(&wanted.cluster_id) {
            return Err(Status::failed_precondition(why));
        }
        let result = self.0.reserve_here(wanted).await.map_err(internal)?;
        Ok(wire::ReserveReply {
            result: Some(result),
        })
    }

    async fn abandon(&self, request: wire::AbandonRequest) -> Result<wire::AbandonReply, Status> {
        use wire::abandon_reply::{Abandoned, Result as Outcome};
        let result = match self.0.reservation() {
            Some(held) if request.genesis.as_ref() != held.genesis.as_bytes() => {
                Outcome::Refused("this node belongs to another cluster".to_owned())
            }
            Some(_) | None => match self.0.abandon().await {
                Ok(()) => Outcome::Abandoned(Abandoned {}),
                Err(cause) => Outcome::Refused(cause.to_string()),
            },
        };
        Ok(wire::AbandonReply {
            result: Some(result),
        })
    }

    async fn initialize(
        &self,
        request: wire::InitializeRequest,
    ) -> Result<wire::InitializeReply, Status> {
        use wire::initialize_reply::{Initialized, Result as Outcome};
        let genesis = Uuid::from_slice(&request.genesis)
            .map_err(|_| Status::invalid_argument("a genesis has 16 bytes"))?;
        let groups = Arc::clone(&self.0);
        // A caller that gives up must not end this while some groups are open.
        let initializing = async move { groups.initialize_here(genesis).await };
        let initialized = self.0.runtime.spawn(initializing).await;
        let result = match initialized.map_err(internal)? {
            Ok(was_initialized) => Outcome::Initialized(Initialized { was_initialized }),
            Err(why) => Outcome::Refused(why),
        };
        Ok(wire::InitializeReply {
            result: Some(result),
        })
    }
}
