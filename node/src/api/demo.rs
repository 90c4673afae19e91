//! The routes with which the console plays the show of `holdfast demo`.
//!
//! The process of the demo owns the nodes and the worker, so it kills them and measures what follows. A node only passes
//! requests on to it: one line of JSON with an `Option<Action>`, which is answered with a [`Reply`].

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use axum::{extract::State, http::StatusCode};
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};

use holdfast_proto::{codes, v1};

use super::http::{
    Http,
    extract::Body,
    response::{ApiResult, JsonResponse, Problem},
};

const REPLY_TIMEOUT: Duration = Duration::from_secs(3);
const REPLY_BYTES_MAX: u64 = 1024 * 1024;

pub(super) fn routes() -> OpenApiRouter<Arc<Http>> {
    OpenApiRouter::new()
        .routes(routes!(kill_leader))
        .routes(routes!(get_show, play_show))
}

/// The state of the show, or the reason why the demo refuses an action.
pub type Reply = Result<Show, String>;

/// What the demo can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ShowAction)]
pub enum Action {
    StartOrders,
    KillLeader,
    KillWorker,
}

/// What the demo has done and measured.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct Show {
    /// Whether an action is in progress. A kill lasts until the process is back.
    pub busy: bool,
    /// Why the last action has failed. `null` if it has not.
    pub problem: Option<String>,
    /// The newest orders. `null` before the first ones.
    pub orders: Option<ShowOrders>,
    /// The kills since these orders have started, oldest first. At most the last five.
    pub kills: Vec<ShowKill>,
}

/// Orders that were open at the same time.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct ShowOrders {
    /// Their runs have this number as the attribute `round`.
    pub round: u32,
    /// Orders whose start the cluster has acknowledged.
    pub started: usize,
    pub completed: usize,
    /// Orders that the cluster does not know any more, or that have lost a step.
    pub lost: usize,
    /// What is wrong in the ledger of the shop. Empty if it has exactly one charge for each completed order. `null` while
    /// orders are open.
    pub audit: Option<Vec<String>>,
}

/// A process that got SIGKILL.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct ShowKill {
    /// Such as `n1`, or `the worker`.
    pub killed: String,
    /// `null` until another process has taken over.
    pub takeover: Option<ShowTakeover>,
    /// Orders that were open after the kill. `null` until the cluster has said so.
    pub open: Option<usize>,
    /// Those of them that have completed another step since.
    pub continued: usize,
}

/// A process that has replaced a killed one.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ShowTakeover {
    /// Such as `n2`, or `a new worker`.
    pub by: String,
    /// Time from the kill until a majority has confirmed a read, or until the leases of the old worker have ended.
    pub seconds: f64,
}

/// Show what the demo has done and measured. Only in `holdfast demo`.
#[utoipa::path(get, path = "/demo/show", tag = "cluster", responses((status = 200, body = Show)))]
async fn get_show(State(http): State<Arc<Http>>) -> ApiResult<Show> {
    Ok(JsonResponse::new([], ask_demo(&http, None).await?))
}

/// The next action of the show.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowRequest {
    action: Action,
}

/// Start 50 orders, or kill the leader or the worker. Only in `holdfast demo`, which restarts what it kills.
#[utoipa::path(post, path = "/demo/show", tag = "cluster", request_body = ShowRequest, responses((status = 202, body = Show)))]
async fn play_show(
    State(http): State<Arc<Http>>,
    Body(ShowRequest { action }): Body<ShowRequest>,
) -> ApiResult<Show> {
    let show = ask_demo(&http, Some(action)).await?;
    Ok(JsonResponse::new([], show).with_status(StatusCode::ACCEPTED))
}

async fn ask_demo(http: &Http, action: Option<Action>) -> Result<Show, Problem> {
    let Some(address) = http.api.demo_show.filter(|_| http.api.is_demo) else {
        let message = "only `holdfast demo` without --exit has a show";
        return Err(Problem::new(codes::NOT_FOUND, message));
    };
    let reply = tokio::time::timeout(REPLY_TIMEOUT, exchange(address, action)).await;
    let reply = reply.map_err(io::Error::from).flatten().map_err(|error| {
        let message = format!(
            "the demo does not answer ({error}); its show begins once it has audited its first orders"
        );
        Problem::new(codes::NOT_FOUND, message)
    })?;
    reply.map_err(|why| Problem::new(codes::INVALID_INPUT, why).with_status(StatusCode::CONFLICT))
}

async fn exchange(address: SocketAddr, action: Option<Action>) -> io::Result<Reply> {
    let mut stream = TcpStream::connect(address).await?;
    let request = serde_json::to_string(&action)? + "\n";
    stream.write_all(request.as_bytes()).await?;
    let mut reply = Vec::new();
    stream.take(REPLY_BYTES_MAX).read_to_end(&mut reply).await?;
    Ok(serde_json::from_slice(&reply)?)
}

/// A node that was killed.
#[derive(Debug, Serialize, ToSchema)]
pub struct Killed {
    /// Node ID.
    node: String,
}

/// Kill the leader of the first partition. Only in `holdfast demo`, which restarts the node.
#[utoipa::path(post, path = "/demo/kill-leader", tag = "cluster", responses((status = 202, body = Killed)))]
async fn kill_leader(State(http): State<Arc<Http>>) -> ApiResult<Killed> {
    if !http.api.is_demo {
        let message = "only a node of `holdfast demo` can be killed by a request";
        return Err(Problem::new(codes::NOT_FOUND, message));
    }
    let request = tonic::Request::new(v1::CrashRequest {});
    let reply = http.cluster.crash_leader(request).await?.into_inner();
    let node = reply.node.to_string();
    Ok(JsonResponse::new([], Killed { node }).with_status(StatusCode::ACCEPTED))
}
