//! Holds calls back until all replicas of this node have a feature level that this release serves.
//!
//! Old data is below that level until the first batch of a leader is applied. So are the rows of a new cluster, and those
//! of a node that has just joined. The services behind this gate check no levels.

use std::time::Duration;

use axum::extract::Request;
use tokio::time::{sleep, timeout};
use tonic::Status;

use holdfast_scheduler::levels;

use super::{Api, access, status};

/// Long enough for the first batch of a leader that was just elected. After this time, the client tries another node.
const WAIT_MAX: Duration = Duration::from_secs(2);
const POLL_EVERY: Duration = Duration::from_millis(5);
/// With these calls, an operator finds out why the level does not rise, and repairs the cluster. They read no runs.
const PATHS_OF_OPERATORS: [&str; 2] = ["/holdfast.v1.Cluster/", "/api/v1/cluster"];

/// Whether a request has to wait with [`wait_until_served`].
pub(crate) fn is_held_back(api: &Api, request: &Request, is_grpc: bool) -> bool {
    let path = request.uri().path();
    !api.partitions.are_served()
        // Without replicas, the services say that the node belongs to no cluster.
        && !api.groups.replicas().borrow().is_empty()
        && access::is_protected(request, is_grpc)
        && !PATHS_OF_OPERATORS.iter().any(|start| path.starts_with(start))
}

pub(crate) async fn wait_until_served(api: &Api) -> Result<(), Status> {
    let served = async {
        while !api.partitions.are_served() {
            sleep(POLL_EVERY).await;
        }
    };
    timeout(WAIT_MAX, served)
        .await
        .map_err(|_| status::retry_soon(api.groups.older_member().unwrap_or_else(why_not_served)))
}

/// Says why a replica below the oldest served level is not used, and what to do.
pub(crate) fn why_not_served() -> String {
    format!(
        "this node serves no calls before its data has reached feature level {}; if this lasts, `holdfast cluster status` shows whether \
         a majority is up and this node has caught up; if the leader runs the previous release, move the leadership to this node with \
         `holdfast cluster transfer-leader`",
        levels::OLDEST_SERVED
    )
}
