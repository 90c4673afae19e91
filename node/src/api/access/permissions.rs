//! The table of all routes of the API port, HTTP and gRPC, with what a key needs to use them.
//!
//! A route that is missing here needs an admin key. A test fails for each of them.

use std::{collections::HashMap, sync::LazyLock};

use holdfast_scheduler::entry::Role;

use Needs::{Administer, AnyKey, Change, Node, Nothing, Read, ReadState, Signal, Start, Work};

/// What a request needs in a cluster that has API keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    Nothing,
    AnyKey,
    Read,
    /// Reads the views of a run and the state of an entity, which are meant for its callers.
    ReadState,
    /// Starts runs, and sends requests to them.
    Start,
    /// Sends signals. Workers do that for `cx.signal`.
    Signal,
    /// Changes runs and schedules.
    Change,
    /// Executes workflows and steps.
    Work,
    /// Changes the cluster.
    Administer,
    /// Only nodes of the cluster send such requests.
    Node,
}

impl Needs {
    pub fn roles(self) -> &'static [Role] {
        match self {
            Nothing | AnyKey => &[
                Role::Viewer,
                Role::Starter,
                Role::Client,
                Role::Operator,
                Role::Worker,
                Role::Admin,
            ],
            Read => &[Role::Viewer, Role::Operator, Role::Admin],
            ReadState => &[Role::Viewer, Role::Client, Role::Operator, Role::Admin],
            Start => &[
                Role::Starter,
                Role::Client,
                Role::Operator,
                Role::Worker,
                Role::Admin,
            ],
            Signal => &[Role::Operator, Role::Worker, Role::Admin],
            Change => &[Role::Operator, Role::Admin],
            Work => &[Role::Worker, Role::Admin],
            Administer => &[Role::Admin],
            Node => &[],
        }
    }
}

/// Each route as its HTTP method and path, or as its gRPC service and method.
const TABLE: &[(Needs, &[&str])] = &[
    (
        Nothing,
        &[
            "GET /api/docs",
            "GET /api/docs/",
            "GET /api/docs/openapi.json",
            "GET /api/docs/{*rest}",
            "GET /api/errors/{code}",
            "GET /api/openapi.json",
            // These check the key themselves.
            "GET /api/v1/session",
            "POST /api/v1/session",
            "DELETE /api/v1/session",
            // The identity provider checks who sends these.
            "GET /api/sign-in",
            "GET /api/sign-in/callback",
            "grpc.health.v1.Health/Check",
            "grpc.health.v1.Health/Watch",
            "grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
        ],
    ),
    (
        AnyKey,
        &[
            "holdfast.v1.Cluster/Topology",
            // A client that may start a run may also read its result.
            "GET /api/v1/runs/{id}/result",
            "holdfast.v1.Runs/Result",
            // The same holds for its replies and streams. Viewers get them without payloads.
            "GET /api/v1/runs/{id}/replies/{key}",
            "GET /api/v1/runs/{id}/streams",
            "GET /api/v1/runs/{id}/streams/{name}",
            "POST /api/v1/runs/{id}/streams/{name}/token",
            "holdfast.v1.Requests/GetReply",
            "holdfast.v1.Streams/CreateToken",
            "holdfast.v1.Streams/Follow",
            "holdfast.v1.Streams/List",
            "holdfast.v1.Streams/Read",
            // An answer also needs the token of its wait.
            "POST /api/v1/waits/{token}",
            "POST /api/v1/waits/{token}/reject",
            "POST /api/v1/waits/{token}/heartbeat",
            "holdfast.v1.Waits/Resolve",
        ],
    ),
    (
        Read,
        &[
            "GET /api/v1/cluster",
            "GET /api/v1/cluster/nodes",
            "GET /api/v1/cluster/settings",
            "GET /api/v1/dead-letters",
            "GET /api/v1/errors",
            "GET /api/v1/events",
            "GET /api/v1/limits",
            "GET /api/v1/limits/{name}",
            "GET /api/v1/overview",
            "GET /api/v1/queues",
            "GET /api/v1/run-counts",
            "GET /api/v1/run-history",
            "GET /api/v1/runs",
            "GET /api/v1/runs/{id}",
            "GET /api/v1/runs/{id}/attempts",
            "GET /api/v1/runs/{id}/explain",
            "GET /api/v1/runs/{id}/journal",
            "GET /api/v1/runs/{id}/requests",
            "GET /api/v1/runs/{id}/restart",
            "GET /api/v1/schedules",
            "GET /api/v1/schedules/{name}",
            "GET /api/v1/steps",
            "GET /api/v1/upcoming",
            "GET /api/v1/waits",
            "GET /api/v1/workers",
            "GET /api/v1/workers/{id}",
            "GET /api/v1/workflows",
            "GET /api/v1/workflows/{name}",
            "GET /api/v1/workflows/{name}/history",
            "holdfast.v1.Cluster/Settings",
            "holdfast.v1.Cluster/Status",
            "holdfast.v1.Limits/Get",
            "holdfast.v1.Limits/List",
            "holdfast.v1.Queues/List",
            "holdfast.v1.Requests/List",
            "holdfast.v1.Runs/Count",
            "holdfast.v1.Runs/Explain",
            "holdfast.v1.Runs/Get",
            "holdfast.v1.Runs/Journal",
            "holdfast.v1.Runs/List",
            "holdfast.v1.Runs/ListAttempts",
            "holdfast.v1.Runs/ListErrors",
            "holdfast.v1.Entities/ListDeadLetters",
            "holdfast.v1.Runs/ListSteps",
            "holdfast.v1.Runs/PreviewRestart",
            "holdfast.v1.Runs/Watch",
            "holdfast.v1.Schedules/Get",
            "holdfast.v1.Schedules/List",
            "holdfast.v1.Schedules/ListUpcoming",
            "holdfast.v1.Waits/List",
            "holdfast.v1.Workers/List",
            "holdfast.v1.Workflows/GetHistory",
            "holdfast.v1.Workflows/List",
        ],
    ),
    (
        ReadState,
        &[
            "GET /api/v1/runs/{id}/state",
            "GET /api/v1/runs/{id}/views",
            "GET /api/v1/runs/{id}/views/{name}",
            "holdfast.v1.Entities/GetState",
            "holdfast.v1.Runs/GetView",
            "holdfast.v1.Runs/ListViews",
        ],
    ),
    (
        Start,
        &[
            "DELETE /api/v1/runs/{id}/replies/{key}",
            "POST /api/v1/runs",
            "POST /api/v1/runs/{id}/requests/{name}",
            "holdfast.v1.Requests/Send",
            "holdfast.v1.Requests/Withdraw",
            "holdfast.v1.Runs/Start",
            "holdfast.v1.Runs/StartWithOverlap",
            "holdfast.v1.Workflows/GetInput",
        ],
    ),
    (
        Signal,
        &[
            "POST /api/v1/runs/{id}/signals/{name}",
            "holdfast.v1.Runs/Signal",
        ],
    ),
    (
        Change,
        &[
            "DELETE /api/v1/runs/{id}/requests/{name}",
            "DELETE /api/v1/schedules/{name}",
            "POST /api/v1/dead-letters/discard",
            "POST /api/v1/dead-letters/retry",
            "POST /api/v1/runs/{id}/cancel",
            "POST /api/v1/runs/{id}/pause",
            "POST /api/v1/runs/{id}/replies/{key}/refuse",
            "POST /api/v1/runs/{id}/restart",
            "POST /api/v1/runs/{id}/resume",
            "POST /api/v1/runs/{id}/retry",
            "POST /api/v1/runs/{id}/steps/{step}/complete",
            "POST /api/v1/runs/{id}/steps/{step}/fail",
            "POST /api/v1/runs/{id}/terminate",
            "POST /api/v1/schedules",
            "POST /api/v1/schedules/{name}/backfill",
            "POST /api/v1/schedules/{name}/pause",
            "POST /api/v1/schedules/{name}/resume",
            "POST /api/v1/schedules/{name}/trigger",
            "POST /api/v1/schedules/{name}/update",
            "POST /api/v1/workflows/{name}/pause",
            "POST /api/v1/workflows/{name}/resume",
            "PUT /api/v1/runs/{id}/state",
            "PUT /api/v1/workflows/{name}/causes/{cause}",
            "holdfast.v1.Entities/DiscardDeadLetters",
            "holdfast.v1.Entities/RefuseRequest",
            "holdfast.v1.Entities/ReplaceState",
            "holdfast.v1.Entities/RetryDeadLetters",
            "holdfast.v1.Requests/WithdrawQueued",
            "holdfast.v1.Runs/Cancel",
            "holdfast.v1.Runs/MarkCause",
            "holdfast.v1.Runs/Pause",
            "holdfast.v1.Runs/Restart",
            "holdfast.v1.Runs/Resume",
            "holdfast.v1.Runs/Retry",
            "holdfast.v1.Runs/SettleStep",
            "holdfast.v1.Runs/Terminate",
            "holdfast.v1.Schedules/Backfill",
            "holdfast.v1.Schedules/Create",
            "holdfast.v1.Schedules/Delete",
            "holdfast.v1.Schedules/Pause",
            "holdfast.v1.Schedules/Resume",
            "holdfast.v1.Schedules/Trigger",
            "holdfast.v1.Schedules/Update",
            "holdfast.v1.Workflows/SetPaused",
        ],
    ),
    (
        Work,
        &[
            "POST /api/v1/steps/heartbeat",
            "POST /api/v1/steps/lease",
            "POST /api/v1/steps/register",
            "POST /api/v1/steps/report",
            "holdfast.v1.Steps/Heartbeat",
            "holdfast.v1.Steps/Lease",
            "holdfast.v1.Steps/Register",
            "holdfast.v1.Steps/Report",
            "holdfast.v1.Work/Attach",
        ],
    ),
    (
        Administer,
        &[
            "DELETE /api/v1/cluster/nodes/{node}",
            "DELETE /api/v1/cluster/settings/{name}",
            "DELETE /api/v1/keys/{name}",
            "DELETE /api/v1/limits/{name}",
            "DELETE /api/v1/people/groups/{name}",
            "DELETE /api/v1/workflows/{name}/versions/{version}",
            "GET /api/v1/audit",
            "GET /api/v1/backups",
            "GET /api/v1/demo/show",
            "GET /api/v1/keys",
            "GET /api/v1/people",
            "POST /api/v1/cluster/nodes",
            "POST /api/v1/cluster/snapshot",
            "POST /api/v1/cluster/transfer-leader",
            "POST /api/v1/demo/kill-leader",
            "POST /api/v1/demo/show",
            "POST /api/v1/keys",
            "POST /api/v1/people/sign-out",
            "POST /api/v1/runs/{id}/delete",
            "POST /api/v1/workers/{id}/drain",
            "POST /api/v1/workflows/{name}/versions/{version}/check",
            "POST /api/v1/workflows/{name}/versions/{version}/move",
            "PUT /api/v1/cluster/nodes/{node}/address",
            "PUT /api/v1/cluster/settings/{name}",
            "PUT /api/v1/limits/{name}",
            "PUT /api/v1/people/groups/{name}",
            "PUT /api/v1/workflows/{name}",
            "PUT /api/v1/workflows/{name}/ramp",
            "holdfast.v1.Audit/List",
            "holdfast.v1.Backups/Create",
            "holdfast.v1.Backups/FindMark",
            "holdfast.v1.Backups/Form",
            "holdfast.v1.Backups/Restored",
            "holdfast.v1.Cluster/AbortChange",
            "holdfast.v1.Cluster/Add",
            "holdfast.v1.Cluster/CrashLeader",
            "holdfast.v1.Cluster/Diagnose",
            "holdfast.v1.Cluster/Init",
            "holdfast.v1.Cluster/Noop",
            "holdfast.v1.Cluster/Remove",
            "holdfast.v1.Cluster/Replace",
            "holdfast.v1.Cluster/Set",
            "holdfast.v1.Cluster/SetAddress",
            "holdfast.v1.Cluster/Snapshot",
            "holdfast.v1.Cluster/TransferLeader",
            "holdfast.v1.Keys/Create",
            "holdfast.v1.Keys/List",
            "holdfast.v1.Keys/Revoke",
            "holdfast.v1.Limits/Set",
            "holdfast.v1.People/Change",
            "holdfast.v1.People/List",
            "holdfast.v1.Runs/Delete",
            "holdfast.v1.Workers/Drain",
            "holdfast.v1.Workflows/Check",
            "holdfast.v1.Workflows/MoveRuns",
            "holdfast.v1.Workflows/Retire",
            "holdfast.v1.Workflows/SetCurrent",
            "holdfast.v1.Workflows/SetRamp",
        ],
    ),
    (
        Node,
        &[
            "holdfast.v1.Audit/RememberCall",
            "holdfast.v1.Keys/MarkUsed",
            "holdfast.v1.People/StoreSession",
        ],
    ),
];

/// Routes that also accept the keys that a node without a quorum knew last, so that operators can
/// find out what is wrong with the cluster.
const WITHOUT_QUORUM: [&str; 8] = [
    "GET /api/v1/cluster",
    "GET /api/v1/cluster/nodes",
    // These also repeat or give up the forming of a cluster, which has no quorum until it succeeds.
    "holdfast.v1.Backups/Form",
    "holdfast.v1.Backups/Restored",
    "holdfast.v1.Cluster/Init",
    "holdfast.v1.Cluster/Diagnose",
    "holdfast.v1.Cluster/Status",
    "holdfast.v1.Cluster/Topology",
];

/// The gRPC methods whose responses may stay open. Over HTTP any response may.
const GRPC_STREAMS: [&str; 4] = [
    "holdfast.v1.Cluster/Noop",
    "holdfast.v1.Runs/Watch",
    "holdfast.v1.Streams/Follow",
    "holdfast.v1.Work/Attach",
];

/// What the table says about a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rule {
    pub needs: Needs,
    /// Whether a quorum must have acknowledged the node a moment ago.
    pub needs_quorum: bool,
    /// Whether its response may stay open.
    pub can_stream: bool,
}

/// The rule for a route in the form of the table.
pub fn rule(route: &str) -> Rule {
    static RULES: LazyLock<HashMap<&str, Needs>> = LazyLock::new(|| {
        let rows = TABLE.iter();
        rows.flat_map(|(needs, routes)| routes.iter().map(move |route| (*route, *needs)))
            .collect()
    });
    Rule {
        needs: RULES.get(route).copied().unwrap_or(Administer),
        needs_quorum: !WITHOUT_QUORUM.contains(&route),
        can_stream: route.contains(' ') || GRPC_STREAMS.contains(&route),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use prost::Message;
    use prost_types::{FileDescriptorSet, MethodDescriptorProto};

    use super::*;

    fn in_table() -> Vec<&'static str> {
        let rows = TABLE.iter();
        rows.flat_map(|(_, routes)| routes.iter().copied())
            .collect()
    }

    fn grpc_methods(is_meant: impl Fn(&MethodDescriptorProto) -> bool) -> BTreeSet<String> {
        let files = FileDescriptorSet::decode(holdfast_proto::DESCRIPTORS).unwrap();
        let public = files
            .file
            .iter()
            .filter(|file| file.package() == "holdfast.v1");
        let services = public.flat_map(|file| &file.service);
        let methods = services.flat_map(|service| {
            let methods = service.method.iter().filter(|method| is_meant(method));
            methods.map(move |method| format!("holdfast.v1.{}/{}", service.name(), method.name()))
        });
        methods.collect()
    }

    /// The routes of the OpenAPI document, which is compared with the code in `node/tests/cluster/http/openapi.rs`.
    fn http_routes() -> BTreeSet<String> {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/openapi.json");
        let document = std::fs::read_to_string(path).unwrap();
        let document: serde_json::Value = serde_json::from_str(&document).unwrap();
        let mut routes = BTreeSet::new();
        for (path, methods) in document["paths"].as_object().unwrap() {
            for method in methods.as_object().unwrap().keys() {
                // HEAD needs the same as GET.
                let method = method.to_uppercase().replace("HEAD", "GET");
                routes.insert(format!("{method} {path}"));
            }
        }
        routes
    }

    #[test]
    fn every_route_and_every_grpc_method_has_exactly_one_row() {
        let expected: BTreeSet<String> = grpc_methods(|_| true)
            .into_iter()
            .chain(http_routes())
            .collect();
        let in_table = in_table();
        let rows: BTreeSet<String> = in_table.iter().map(|route| (*route).to_owned()).collect();
        assert_eq!(rows.len(), in_table.len(), "a route has two rows");
        let missing: Vec<_> = expected.difference(&rows).collect();
        assert!(missing.is_empty(), "no row: {missing:?}");
        let is_ours =
            |route: &&String| route.contains("holdfast.v1.") || route.contains("/api/v1/");
        let unknown: Vec<_> = rows.difference(&expected).filter(is_ours).collect();
        assert!(unknown.is_empty(), "no such route: {unknown:?}");
        assert!(WITHOUT_QUORUM.iter().all(|route| rows.contains(*route)));
    }

    #[test]
    fn the_response_of_every_streaming_method_can_end_early() {
        let streaming: BTreeSet<String> = grpc_methods(MethodDescriptorProto::server_streaming);
        let listed = GRPC_STREAMS.map(str::to_owned);
        assert_eq!(streaming, BTreeSet::from(listed));
        assert!(rule("holdfast.v1.Runs/Watch").can_stream);
        assert!(!rule("holdfast.v1.Runs/Start").can_stream);
        assert!(rule("GET /api/v1/events").can_stream);
    }

    #[test]
    fn a_client_has_the_routes_of_a_starter_and_those_that_read_state() {
        for (needs, routes) in TABLE {
            let permits = |role| needs.roles().contains(&role);
            assert_eq!(
                permits(Role::Client),
                permits(Role::Starter) || *needs == ReadState,
                "{routes:?}"
            );
        }
    }

    #[test]
    fn a_route_without_a_row_needs_an_admin_key() {
        let unknown = rule("holdfast.v1.Runs/Invented");
        assert_eq!(unknown.needs.roles(), [Role::Admin]);
        assert!(unknown.needs_quorum);
    }

    #[test]
    fn only_admins_and_workers_attach_and_only_readers_read() {
        let roles = |route| rule(route).needs.roles();
        assert_eq!(
            roles("holdfast.v1.Work/Attach"),
            [Role::Worker, Role::Admin]
        );
        assert!(!roles("GET /api/v1/runs").contains(&Role::Worker));
        assert!(!roles("holdfast.v1.Runs/Start").contains(&Role::Viewer));
        assert!(roles("holdfast.v1.Keys/MarkUsed").is_empty());
    }
}
