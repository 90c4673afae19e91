//! Gives the cluster the address of this node after its `advertise.api` has changed.
//!
//! The cluster may have another address on purpose, which was given with `--api`. The later of the two decisions counts,
//! so a file in the data folder has the setting that was last applied.

use std::{fs, path::PathBuf, sync::Arc, time::Duration};

use tokio::sync::watch;

use holdfast_proto::v1::{self, cluster_server};

use super::{ClusterApi, addresses::answers_at};
use crate::{
    api::{Api, Call, forward::Method},
    diagnostics::problem_log::ProblemLog,
    stop::continues_after,
};

const FILE: &str = "advertised";
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// Ends once the cluster has the address. `setting` is empty if `advertise.api` is not set.
pub(crate) async fn apply(
    api: Arc<Api>,
    data: PathBuf,
    setting: String,
    mut stop: watch::Receiver<bool>,
) {
    let (cluster, file) = (ClusterApi(api), data.join(FILE));
    let remember = || {
        if let Err(cause) = fs::write(&file, &setting) {
            tracing::warn!(file = %file.display(), %cause, "this node cannot store its address");
        }
    };
    let applied = fs::read_to_string(&file).unwrap_or_else(|_| {
        remember();
        setting.clone()
    });
    let problems = ProblemLog::new();
    while continues_after(RETRY_AFTER, &mut stop).await {
        let this = cluster.0.groups.this().id.0;
        let Some(stored) = cluster.nodes().into_iter().find(|node| node.node == this) else {
            continue;
        };
        if applied == setting {
            if !setting.is_empty() && setting != stored.api {
                warn_unused(&stored, &setting, "the cluster was given the other address");
            }
            return;
        }
        match set_address(&cluster, &stored).await {
            Ok(()) => return remember(),
            Err(cause) if problems.is_due() => warn_unused(&stored, &cluster.0.api_address, &cause),
            Err(_) => {}
        }
    }
}

fn warn_unused(stored: &v1::NodeInfo, wanted: &str, cause: &str) {
    let v1::NodeInfo {
        node, peer, api, ..
    } = stored;
    tracing::warn!(
        "clients are sent to this node at {api}, and not at {wanted} ({cause}): correct `advertise.api`, or run \
         `holdfast cluster set-address {node} --peer {peer} --api {wanted}`"
    );
}

async fn set_address(cluster: &ClusterApi, stored: &v1::NodeInfo) -> Result<(), String> {
    let api = &cluster.0;
    // Nodes forward calls to this address, so a mistake in it would also stop clients that never use it.
    if !answers_at(cluster, api.groups.this().id, &api.api_address).await {
        return Err("this node does not answer there".to_owned());
    }
    let message = v1::SetAddressRequest {
        node: stored.node,
        peer: stored.peer.clone(),
        api: api.api_address.clone(),
        request_id: String::new(),
    };
    let call = Call::own(
        Method::new(cluster_server::SERVICE_NAME, "set_address"),
        message,
    );
    for partition in api.partitions.all() {
        let leader = if partition.is_led_here() {
            api.api_address.clone()
        } else {
            partition.leader_address().ok_or("no leader is known")?
        };
        let changing = api.forwarder.call::<_, v1::ClusterChangeReply>(
            &leader,
            partition.number,
            call.clone(),
        );
        changing
            .await
            .map_err(|status| status.message().to_owned())?;
    }
    tracing::info!("clients now reach this node at {}", api.api_address);
    Ok(())
}
