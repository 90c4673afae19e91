//! Which node is in which site, and which site leaders prefer.
//!
//! Each node stores its site in the first partition. So all nodes know it, also while that node is down.

use std::{sync::Arc, time::Duration};

use holdfast_proto::{forms::format_duration, resources::cluster_warnings, v1};
use holdfast_raft::{Freshness, NodeId};
use tokio::{sync::watch, time::sleep};
use tonic::Status;

use super::{ClusterApi, record_setting};
use crate::{
    api::{Api, status},
    machine::SnapshotRows,
    partitions::FIRST_PARTITION,
    settings::{cluster, sites},
    stop::stopped,
};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The leader task needs the same rows, and logs it if they cannot be read.
fn stored(api: &Api, name: &str) -> Option<String> {
    let first = api.partitions.get(FIRST_PARTITION)?;
    first
        .replica
        .look(|rows| cluster::stored_value(&SnapshotRows(rows), name).ok()?)
}

pub(crate) fn preferred(api: &Api) -> Option<String> {
    stored(api, sites::PREFERRED)
}

pub(crate) fn site_of(api: &Api, node: NodeId) -> Option<String> {
    if node == api.groups.this().id {
        return api.settings.site.clone();
    }
    stored(api, &sites::setting_of(node.0))
}

/// Whether leaders prefer a site, and the node is in it.
pub(crate) fn is_preferred(api: &Api, node: NodeId) -> bool {
    preferred(api).is_some_and(|site| site_of(api, node) == Some(site))
}

/// How long leaders wait before they move. `None` if they never do, or if the setting cannot be read.
pub(crate) fn spread_after(api: &Api) -> Option<Duration> {
    let first = api.partitions.get(FIRST_PARTITION)?;
    first
        .replica
        .look(|rows| cluster::spread_after(&SnapshotRows(rows)).ok()?)
}

/// Tells an operator that a leader does not stay at this node.
pub(super) fn note_on_transfer(api: &Api, to: NodeId) -> Option<String> {
    let site = preferred(api).filter(|_| !is_preferred(api, to))?;
    let after = format_duration(spread_after(api)?);
    Some(format!(
        "a leader outside site {site} returns there after {after} or more; to keep it away, change leaders.site, or run \
         `holdfast cluster set leaders.spread_after=never`"
    ))
}

impl ClusterApi {
    /// The members of the cluster, with their sites.
    pub(super) fn nodes_with_sites(&self) -> Vec<v1::NodeInfo> {
        let mut nodes = self.nodes();
        for node in &mut nodes {
            node.site = site_of(&self.0, NodeId(node.node)).unwrap_or_default();
        }
        nodes
    }

    /// Why leaders do not go to the site that this request prefers.
    pub(super) fn site_warning(&self, setting: &v1::SetSettingRequest) -> Option<String> {
        if setting.name != sites::PREFERRED || setting.value.is_empty() {
            return None;
        }
        let never = "leaders stay where they are until you run `holdfast cluster unset leaders.spread_after`";
        cluster_warnings::sites::without_voter(&setting.value, &self.nodes_with_sites())
            .or_else(|| spread_after(&self.0).is_none().then(|| never.to_owned()))
    }
}

/// Keeps the stored site of this node the same as its setting, until `stop` is set.
pub(crate) async fn follow(api: Arc<Api>, mut stop: watch::Receiver<bool>) {
    let storing = async {
        loop {
            sleep(CHECK_INTERVAL).await;
            // This fails without a leader.
            if let Err(error) = Box::pin(store_own_site(&api)).await {
                tracing::debug!(%error, "cannot store the site of this node yet");
            }
        }
    };
    tokio::select! {
        biased;
        () = stopped(&mut stop) => {}
        () = storing => {}
    }
}

async fn store_own_site(api: &Arc<Api>) -> Result<(), Status> {
    let (name, site) = (sites::setting_of(api.settings.node), &api.settings.site);
    if stored(api, &name) == *site {
        return Ok(());
    }
    // A replica that lags would store its site again and again.
    let first = api
        .partitions
        .get(FIRST_PARTITION)
        .ok_or_else(status::not_formed)?;
    api.read(&first, Freshness::Linear, |_| Ok(())).await?;
    if stored(api, &name) == *site {
        return Ok(());
    }
    record_setting(api, &name, site.clone().unwrap_or_default()).await
}
