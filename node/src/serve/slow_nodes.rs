//! Shows slow nodes in the log and in the metrics.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::sync::watch;

use holdfast_proto::{resources::cluster_warnings, v1::Stage};
use holdfast_raft::{NodeId, Slowness};

use crate::{
    api::{
        Api,
        cluster::{ClusterApi, members},
    },
    stop::continues_after,
};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn describe(node: NodeId, slowness: Slowness) -> String {
    cluster_warnings::progress::slow_node(node.0, &members::slowness_to_wire(slowness))
}

/// Each node logs about all others as well, because the log of the slow one may be on its disk.
pub(super) async fn log(api: Arc<Api>, mut stop: watch::Receiver<bool>) {
    let (cluster, mut logged) = (ClusterApi(api), BTreeMap::new());
    while continues_after(CHECK_INTERVAL, &mut stop).await {
        for node in cluster.nodes().iter().map(|node| NodeId(node.node)) {
            let slowness = cluster.0.groups.slowness(node);
            let state = slowness.map(|slowness| (slowness.stage, slowness.is_unfit));
            if logged.insert(node, state).flatten() == state {
                continue;
            }
            match slowness {
                Some(slowness) => tracing::warn!("{}", describe(node, slowness)),
                None => tracing::info!("node {} no longer counts as slow", node.0),
            }
        }
    }
}

pub(super) fn update_gauges(api: &Api) {
    let own = api.groups.slowness(api.groups.this().id);
    for stage in Stage::ALL {
        let slowness = own.filter(|own| own.stage == stage);
        let delay = slowness.map_or(Duration::ZERO, |slowness| slowness.delay);
        metrics::gauge!("holdfast_node_delay_seconds", "stage" => stage.name()).set(delay);
    }
    metrics::gauge!("holdfast_node_unfit").set(u8::from(own.is_some_and(|own| own.is_unfit)));
}
