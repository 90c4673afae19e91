//! Tests of a single node: its start, its health checks, and its metrics.

use std::{
    fs::Permissions,
    os::unix::fs::PermissionsExt,
    path::Path,
    time::{Duration, Instant},
};

use holdfast_node::{
    serve::{Node, ServeError},
    settings::{Overrides, Settings},
    storage::release::LevelHold,
};
use holdfast_proto::v1::{self, cluster_client::ClusterClient, runs_client::RunsClient};
use tonic::transport::{Channel, Endpoint};

use crate::harness::{Cluster, PATIENCE, http_get, settings_of, start};

/// Starts a node that belongs to no cluster yet.
async fn start_node(data: &Path) -> (Node, Channel) {
    let settings = Settings::load(&settings_of(1, data)).unwrap();
    let node = Node::start(settings).await.unwrap();
    let endpoint = Endpoint::from_shared(format!("http://{}", node.api())).unwrap();
    (node, endpoint.connect_lazy())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_cluster_names_the_command_that_forms_one() {
    let folder = tempfile::tempdir().unwrap();
    let (node, channel) = start_node(folder.path()).await;
    let refused = RunsClient::new(channel).start(start("order-1")).await;
    let refused = refused.unwrap_err();
    assert!(refused.message().contains("cluster init"), "{refused}");
    node.stop().await;
}

/// Waits until the node reports a status like this.
async fn wait_for_status(
    admin: &mut ClusterClient<Channel>,
    is_expected: impl Fn(&v1::ClusterStatusReply) -> bool,
) -> v1::ClusterStatusReply {
    let began = Instant::now();
    loop {
        let status = admin.status(v1::ClusterStatusRequest::default()).await;
        match status {
            Ok(status) if is_expected(status.get_ref()) => return status.into_inner(),
            other => assert!(began.elapsed() < PATIENCE, "{other:?}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until the cluster uses the newest feature level, because all nodes are known to support it.
async fn wait_for_newest_level(admin: &mut ClusterClient<Channel>) -> v1::ClusterStatusReply {
    let has_risen = |status: &v1::ClusterStatusReply| status.groups[0].level == status.newest_level;
    wait_for_status(admin, has_risen).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_has_the_newest_feature_level_as_soon_as_it_is_formed() {
    let folder = tempfile::tempdir().unwrap();
    let (node, channel) = start_node(folder.path()).await;
    let mut admin = ClusterClient::new(channel);
    let init = v1::InitRequest {
        name: "test".into(),
        partitions: 3,
        ..v1::InitRequest::default()
    };
    admin.init(init).await.unwrap();
    let status = admin.status(v1::ClusterStatusRequest::default()).await;
    let status = status.unwrap().into_inner();
    let levels: Vec<u32> = status.groups.iter().map(|group| group.level).collect();
    assert_eq!(levels, [status.newest_level; 3]);
    node.stop().await;
}

/// Forms a cluster of one node, on which an operator holds the feature level.
async fn start_with_held_level(data: &Path) -> (Node, Channel, v1::ClusterStatusReply) {
    LevelHold::in_folder(data).set(true).unwrap();
    let (node, channel) = start_node(data).await;
    let mut admin = ClusterClient::new(channel.clone());
    let init = v1::InitRequest {
        name: "test".into(),
        partitions: 1,
        ..v1::InitRequest::default()
    };
    admin.init(init).await.unwrap();
    let is_led = |status: &v1::ClusterStatusReply| status.groups.iter().any(|g| g.epoch > 0);
    let status = wait_for_status(&mut admin, is_led).await;
    (node, channel, status)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_feature_level_does_not_rise_before_an_operator_releases_it() {
    let folder = tempfile::tempdir().unwrap();
    let (node, channel, status) = start_with_held_level(folder.path()).await;
    let mut admin = ClusterClient::new(channel);
    assert_eq!((status.groups[0].level, status.level_held_by), (9, vec![1]));

    let set = |name: &str, value: &str| v1::SetSettingRequest {
        name: name.into(),
        value: value.into(),
        request_id: "r1".into(),
    };
    admin.set(set("retention.completed", "7d")).await.unwrap();
    let status = wait_for_status(&mut admin, |_| true).await;
    assert_eq!(status.groups[0].level, 9);

    admin.set(set("upgrade.hold", "false")).await.unwrap();
    let status = wait_for_newest_level(&mut admin).await;
    assert!(status.level_held_by.is_empty(), "{status:?}");
    // A late repeat does not hold it again.
    for (value, key) in [("true", "hold"), ("false", "release"), ("true", "hold")] {
        let request = v1::SetSettingRequest {
            request_id: key.into(),
            ..set("upgrade.hold", value)
        };
        admin.set(request).await.unwrap();
    }
    assert!(!LevelHold::in_folder(folder.path()).is_set());
    node.stop().await;
    assert_restricted_at_a_start(folder.path()).await;
}

/// Checks that a start takes permissions from other users that an older release gave them. For that, the node has to
/// recognize all files in the folder as its own.
async fn assert_restricted_at_a_start(data: &Path) {
    std::fs::set_permissions(data, Permissions::from_mode(0o755)).unwrap();
    let (node, _) = start_node(data).await;
    let mode = std::fs::metadata(data).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
    node.stop().await;
}

async fn start_error(overrides: &Overrides) -> ServeError {
    let settings = Settings::load(overrides).unwrap();
    Node::start(settings).await.err().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_port_in_use_and_a_folder_that_cannot_be_written_are_reported_with_a_remedy() {
    let other_program = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = other_program.local_addr().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let base = Overrides::default()
        .set("node.id", 1)
        .set("listen.peer", "127.0.0.1:0")
        .set("listen.admin", "127.0.0.1:0");
    let port_in_use = base
        .clone()
        .set("node.data", folder.path().display())
        .set("listen.api", taken);
    let error = start_error(&port_in_use).await.to_string();
    assert!(error.contains(&taken.port().to_string()), "{error}");
    assert!(error.contains("listen.api"), "{error}");
    let file = folder.path().join("file");
    std::fs::write(&file, b"").unwrap();
    let not_a_folder = base
        .set("listen.api", "127.0.0.1:0")
        .set("node.data", file.join("data").display());
    let error = start_error(&not_a_folder).await.to_string();
    assert!(error.contains("--data"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn noops_are_answered_in_whole_messages() {
    let cluster = Cluster::formed(1).await;
    let leader = cluster.leader(1).await;
    let requests = (0..20).map(|nth| v1::NoopRequest {
        first: nth * 100,
        count: 100,
        payload: vec![0; 200].into(),
        partition: 0,
    });
    let requests = tokio_stream::iter(requests.collect::<Vec<_>>());
    let replies = cluster.admin(leader).noop(requests).await;
    let mut replies = replies.unwrap().into_inner();
    let mut answered = 0;
    while let Some(reply) = replies.message().await.unwrap() {
        assert!(
            reply.error.is_empty() && reply.position.is_some(),
            "{reply:?}"
        );
        answered += reply.count;
        if answered == 2_000 {
            break;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_and_health_checks_are_served() {
    let cluster = Cluster::formed(1).await;
    let leader = cluster.leader(1).await;
    let admin = cluster.nodes[leader].node().admin();
    let _worker = cluster.worker(1).await;
    assert!(http_get(admin, "/livez").await.contains("200 OK"));
    let console = http_get(admin, "/").await;
    assert!(console.contains("404"), "{console}");
    assert!(console.contains("7100 by default"), "{console}");
    let ready = http_get(admin, "/readyz?verbose").await;
    assert!(ready.contains("[+] partition 1"), "{ready}");
    // The leader accepts commands before it has applied its own `BecomeLeader`, and is ready as leader only after that.
    let mut ready = String::new();
    for _ in 0..100 {
        ready = http_get(admin, "/readyz?leader=true&verbose").await;
        if ready.contains("200 OK") {
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(ready.contains("200 OK"), "{ready}");
    let follower = cluster.nodes[cluster.follower().await].node().admin();
    let ready = http_get(follower, "/readyz?leader=true").await;
    assert!(ready.contains("503"), "{ready}");
    let metrics = http_get(admin, "/metrics").await;
    for name in [
        "holdfast_raft_is_leader",
        "holdfast_raft_committed_index",
        "holdfast_log_fsync_duration_seconds_bucket",
        "holdfast_state_apply_duration_seconds_bucket",
        "holdfast_disk_free_bytes",
        "holdfast_build_info",
    ] {
        assert!(metrics.contains(name), "{name} is missing");
    }
}
