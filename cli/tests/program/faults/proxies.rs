//! Clients and workers keep going behind a proxy that limits calls, restarts, or chooses a frozen node.

use std::{
    future::{pending, poll_fn},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use axum::{
    Router,
    extract::{Request, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use futures::future::try_join_all;
use holdfast::{Client, Run};
use holdfast_local::cluster::{Process, free_port};
use tonic::{
    codegen::Service,
    transport::{Channel, Server, server::TcpIncoming},
};

use super::hangs::PAYMENT;
use crate::support::{ClusterOptions, TIMEOUT, TestCluster};

/// Passes calls on to a node. Like HAProxy, it allows 100 of them on a connection.
struct Proxy {
    node: Channel,
    /// It ends a call that has no answer after this time, as Envoy does.
    time_limit: Duration,
    /// It answers 404, as Traefik does while it starts.
    is_starting: AtomicBool,
    /// So many of the next work streams get no answer.
    frozen_attaches: AtomicUsize,
    waits_for_results: AtomicUsize,
    refusals: AtomicUsize,
}

async fn pass_on(State(proxy): State<Arc<Proxy>>, request: Request) -> Response {
    if proxy.is_starting.load(Relaxed) {
        proxy.refusals.fetch_add(1, Relaxed);
        return (StatusCode::NOT_FOUND, "404 page not found").into_response();
    }
    let path = request.uri().path();
    proxy
        .waits_for_results
        .fetch_add(path.ends_with("/Result").into(), Relaxed);
    if path.ends_with("/Attach")
        && proxy
            .frozen_attaches
            .try_update(Relaxed, Relaxed, |left| left.checked_sub(1))
            .is_ok()
    {
        return pending().await;
    }
    let mut node = proxy.node.clone();
    poll_fn(|cx| node.poll_ready(cx)).await.unwrap();
    match tokio::time::timeout(
        proxy.time_limit,
        node.call(request.map(tonic::body::Body::new)),
    )
    .await
    {
        Ok(Ok(response)) => response.into_response(),
        Ok(Err(_)) => StatusCode::BAD_GATEWAY.into_response(),
        Err(_) => {
            proxy.refusals.fetch_add(1, Relaxed);
            tonic::Status::unavailable("upstream request timeout").into_http()
        }
    }
}

/// A node that only the proxy reaches, with a payment in progress.
struct Shop {
    test: TestCluster,
    proxy: Arc<Proxy>,
    /// Between the proxy and the node.
    line: holdfast_local::proxy::Proxy,
    client: Client,
    payment: Run<()>,
    _worker: Process,
}

impl Shop {
    async fn open(time_limit: Duration) -> Self {
        let closed_port = format!("127.0.0.1:{}", free_port().unwrap());
        let env = [("HOLDFAST_ADVERTISE__API", closed_port.as_str())];
        let test = TestCluster::start(ClusterOptions {
            nodes: 1,
            env: &env,
            ..ClusterOptions::default()
        })
        .await;
        let node = format!("127.0.0.1:{}", test.cluster.ports(1).api);
        let line = holdfast_local::proxy::Proxy::start(&node, Duration::ZERO)
            .await
            .unwrap();
        let proxy = Arc::new(Proxy {
            node: Channel::from_shared(format!("http://{}", line.address()))
                .unwrap()
                .connect_lazy(),
            time_limit,
            is_starting: false.into(),
            frozen_attaches: 0.into(),
            waits_for_results: 0.into(),
            refusals: 0.into(),
        });
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into())
            .unwrap()
            .with_nodelay(Some(true));
        let address = incoming.local_addr().unwrap().to_string();
        let router = Router::new()
            .fallback(pass_on)
            .with_state(Arc::clone(&proxy));
        tokio::spawn(
            Server::builder()
                .max_concurrent_streams(100)
                .serve_with_incoming(router, incoming),
        );
        let worker = test.worker_with_env("payments", "payments", &[("TEST_ENDPOINTS", &address)]);
        test.wait_served("payment", 1).await;
        let client = Client::connect(&[address]).await.unwrap();
        let payment = client
            .start(PAYMENT, "long", "paid".to_owned())
            .await
            .unwrap();
        test.wait_recorded("long", "pay").await;
        Self {
            test,
            proxy,
            line,
            client,
            payment,
            _worker: worker,
        }
    }

    async fn wait_for(&self, what: &str, is_met: impl Fn(&Proxy) -> bool) {
        self.test
            .wait_until(what, async |_| is_met(&self.proxy).then_some(()))
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_for_a_result_learns_the_time_limit_of_a_proxy_and_goes_on() {
    let shop = Shop::open(Duration::from_secs(3)).await;
    let (result, ()) = tokio::join!(shop.payment.result_within(TIMEOUT), async {
        shop.wait_for("four waits", |proxy| {
            proxy.waits_for_results.load(Relaxed) >= 4
        })
        .await;
        shop.test.set_mark("paid");
    });
    result.unwrap();
    assert_eq!(shop.proxy.refusals.load(Relaxed), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_is_repeated_if_a_proxy_that_has_worked_answers_404() {
    let shop = Shop::open(TIMEOUT).await;
    shop.proxy.is_starting.store(true, Relaxed);
    let start = async {
        shop.client
            .start(PAYMENT, "next", "paid".to_owned())
            .await
            .unwrap()
    };
    tokio::join!(start, async {
        shop.wait_for("refusals", |proxy| proxy.refusals.load(Relaxed) >= 10)
            .await;
        shop.proxy.is_starting.store(false, Relaxed);
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn more_waits_than_a_connection_has_streams_block_no_other_call() {
    const WAITS: usize = 150;
    let shop = Shop::open(TIMEOUT).await;
    let waits = try_join_all((0..WAITS).map(|_| shop.payment.result_within(TIMEOUT)));
    let (results, ()) = tokio::join!(waits, async {
        shop.wait_for("all waits", |proxy| {
            proxy.waits_for_results.load(Relaxed) >= WAITS
        })
        .await;
        shop.client
            .start(PAYMENT, "next", "paid".to_owned())
            .await
            .unwrap();
        assert_eq!(
            shop.proxy.waits_for_results.load(Relaxed),
            WAITS,
            "no wait had to end first"
        );
        shop.test.set_mark("paid");
    });
    results.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_keeps_its_lease_if_a_proxy_sends_it_to_a_frozen_node_four_times_in_a_row() {
    let shop = Shop::open(TIMEOUT).await;
    shop.proxy.frozen_attaches.store(4, Relaxed);
    shop.line.break_connections();
    shop.wait_for("four attempts", |proxy| {
        proxy.frozen_attaches.load(Relaxed) == 0
    })
    .await;
    shop.test.set_mark("at-once");
    let next = shop
        .client
        .start(PAYMENT, "next", "at-once".to_owned())
        .await
        .unwrap();
    next.result_within(TIMEOUT).await.unwrap();
    shop.test.set_mark("paid");
    shop.payment.result_within(TIMEOUT).await.unwrap();
}
