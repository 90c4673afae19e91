//! Forms a new cluster from nodes that were restored from the same backup.
//!
//! As for any cluster, each node stores the new one before any group runs. Only then do all of them give their groups
//! the first members. A repeated call continues where the last one stopped.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message;

use holdfast_proto::peer as wire;

use crate::error::StorageFault;
use crate::machine::Machine;
use crate::peer::identity::Reservation;
use crate::platform;
use crate::restored::Restored;

use super::forming::{Probed, repeat_if_taken};
use super::{FormError, Formed, Groups, InitMember};

impl<M: Machine> Groups<M> {
    /// The backup from which this node was restored, while it waits for its new cluster.
    pub fn restored(&self) -> Option<Restored> {
        self.restored.lock().clone()
    }

    /// Forms a new cluster of these nodes, or of this one if there are none. Without a name it has that of the old one.
    ///
    /// The log continues after `skipped_indexes`. Other clusters may have begun with the same backup before, and this
    /// one must not use their log indexes again.
    pub async fn init_restored(
        self: &Arc<Self>,
        name: Option<String>,
        nodes: Vec<InitMember>,
        skipped_indexes: u64,
    ) -> Result<Formed, FormError> {
        let this = Arc::clone(self);
        let forming = self.runtime.spawn(async move {
            let init = || this.init_restored_cluster(name.clone(), nodes.clone(), skipped_indexes);
            repeat_if_taken(init).await
        });
        forming
            .await
            .map_err(|cause| FormError::Refused(format!("init was interrupted: {cause}")))?
    }

    async fn init_restored_cluster(
        self: &Arc<Self>,
        name: Option<String>,
        nodes: Vec<InitMember>,
        skipped_indexes: u64,
    ) -> Result<Formed, FormError> {
        let _changing = self.changing.lock().await;
        let (probed, members) = self.probe_members(nodes).await?;
        let Some(origin) = common_origin(&probed)? else {
            let reservation = self.reservation();
            let reservation = reservation.ok_or_else(|| not_restored(&probed[0]))?;
            return Ok(Formed {
                reservation,
                already: true,
            });
        };
        let name = name.unwrap_or_else(|| origin.cluster_id.clone());
        let namespace = Some(origin.namespace);
        let is_new = probed.iter().all(|node| node.reservation.is_none());
        let mut reservation = self.choose(&name, origin.partitions, namespace, members, &probed)?;
        if is_new {
            reservation.skipped_indexes = skipped_indexes;
        }
        for node in &probed {
            self.reserve_at(node, &reservation).await?;
        }
        for node in &probed {
            self.initialize_at(node, &reservation).await?;
        }
        Ok(Formed {
            reservation,
            already: false,
        })
    }

    /// Gives the restored groups of this node their first members, and opens them.
    pub(super) async fn open_restored(
        self: &Arc<Self>,
        reservation: &Reservation,
    ) -> Result<(), FormError> {
        let members = &reservation.members;
        let membership = wire::Membership {
            configs: vec![wire::membership::Voters {
                ids: members.keys().map(|id| id.0).collect(),
            }],
            nodes: members.iter().map(|(id, m)| m.to_wire(*id)).collect(),
        };
        let membership = Bytes::from(membership.encode_to_vec());
        let (db, groups) = (Arc::clone(&self.db), reservation.groups());
        let skipped_indexes = reservation.skipped_indexes;
        platform::blocking(move || db.adopt(groups, &membership, skipped_indexes))
            .await
            .map_err(|cause| StorageFault::io("adopting a restored state", cause))??;
        self.open_groups_of(reservation).await?;
        // This comes last, so that a repeated init does not mistake this node for one without data.
        *self.restored.lock() = None;
        Ok(())
    }
}

/// The backup from which all nodes were restored. `None` if an earlier init has opened the groups of all nodes.
fn common_origin(probed: &[Probed]) -> Result<Option<&Restored>, FormError> {
    let restored = probed.iter().find_map(|node| node.restored.as_ref());
    let Some(origin) = restored else {
        let is_open = |node: &Probed| node.has_log && node.reservation.is_some();
        return match probed.iter().find(|node| !is_open(node)) {
            Some(empty) => Err(not_restored(empty)),
            None => Ok(None),
        };
    };
    for node in probed {
        match &node.restored {
            Some(other) if other.has_same_state(origin) => {}
            Some(other) => {
                return Err(FormError::Refused(format!(
                    "node {} was restored from {}, and another node from {}; restore all nodes from the same backup and up to the same time",
                    node.node.id.0,
                    other.describe(),
                    origin.describe()
                )));
            }
            // An earlier init has opened the groups of this node.
            None if node.has_log && node.reservation.is_some() => {}
            None => return Err(not_restored(node)),
        }
    }
    Ok(Some(origin))
}

fn not_restored(node: &Probed) -> FormError {
    FormError::Refused(format!(
        "node {} has no data of a backup; stop it, delete everything in its data folder, run `holdfast restore` with this folder, and \
         start it again",
        node.node.id.0
    ))
}
