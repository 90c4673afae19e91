//! Test support: a cluster with an identity provider, as a browser reaches it through a proxy.

use std::time::{Duration, Instant};

use holdfast_node::settings::Overrides;
use reqwest::{RequestBuilder, Response, redirect::Policy};
use serde_json::{Value, json};

use super::provider::Provider;
use crate::{
    access::{key, protect},
    harness::{Cluster, PATIENCE},
};

pub struct Company {
    pub cluster: Cluster,
    pub provider: Provider,
}

pub fn admin() -> String {
    key(1).text().to_owned()
}

pub fn header<'r>(response: &'r Response, name: &str) -> &'r str {
    response.headers()[name].to_str().unwrap()
}

/// What a browser sends back after this response.
pub fn cookies(response: &Response) -> String {
    let all = response.headers().get_all("set-cookie").iter();
    let all: Vec<&str> = all
        .filter_map(|cookie| cookie.to_str().unwrap().split(';').next())
        .collect();
    all.join("; ")
}

/// Repeats a request while the cluster has no leader, as clients do.
pub async fn send(request: RequestBuilder) -> Response {
    let began = Instant::now();
    loop {
        let response = request.try_clone().unwrap().send().await.unwrap();
        if response.status() != 503 || began.elapsed() > PATIENCE {
            return response;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

impl Company {
    /// The group `ops` has the role operator.
    pub async fn new() -> Self {
        let company = Self::without_keys(|node| node).await;
        company.protect().await;
        company
    }

    pub async fn without_keys(set: impl Fn(Overrides) -> Overrides) -> Self {
        let provider = Provider::start().await;
        let cluster = Cluster::formed_with(1, |node| set(provider.configure(node))).await;
        Self { cluster, provider }
    }

    pub async fn protect(&self) {
        protect(&self.cluster).await;
        self.grant("ops", json!({ "role": "operator" })).await;
    }

    pub async fn grant(&self, group: &str, role: Value) {
        let route = format!("PUT /people/groups/{group}");
        let (status, body) = self.call(0, &admin(), &route, role).await;
        assert_eq!(status, 200, "{body}");
    }

    pub fn request(&self, node: usize, method: &str, path: &str) -> RequestBuilder {
        let client = reqwest::Client::builder()
            .tls_backend_preconfigured(holdfast_proto::tls::without_roots())
            .redirect(Policy::none())
            .no_proxy();
        let url = format!("http://{}{path}", self.cluster.nodes[node].node().api());
        client
            .build()
            .unwrap()
            .request(method.parse().unwrap(), url)
            .header("host", "ops.example.com")
    }

    /// A request with an API key or a session. The proxy adds its own `Authorization` to those of the console.
    pub fn request_with(&self, node: usize, token: &str, route: &str) -> RequestBuilder {
        let (method, path) = route.split_once(' ').unwrap();
        let request = self.request(node, method, &format!("/api/v1{path}"));
        if token.starts_with("hf_") {
            return request.bearer_auth(token);
        }
        request
            .header("holdfast-session", token)
            .basic_auth("proxy", Some("password"))
    }

    pub async fn call(&self, node: usize, token: &str, route: &str, body: Value) -> (u16, Value) {
        let request = self.request_with(node, token, route);
        let response = send(if body.is_null() {
            request
        } else {
            request.json(&body)
        })
        .await;
        (response.status().as_u16(), response.json().await.unwrap())
    }

    pub async fn read(&self, token: &str, path: &str) -> Value {
        let (status, body) = self
            .call(0, token, &format!("GET {path}"), Value::Null)
            .await;
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    /// Waits until every node answers a read with this status.
    pub async fn wait_for(&self, token: &str, path: &str, status: u16) {
        let (began, route) = (Instant::now(), format!("GET {path}"));
        for node in 0..3 {
            while self.call(node, token, &route, Value::Null).await.0 != status {
                assert!(began.elapsed() < PATIENCE, "{path} never had {status}");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }

    pub async fn begin(&self, return_to: &str) -> Response {
        let return_to: String = form_urlencoded::byte_serialize(return_to.as_bytes()).collect();
        send(self.request(0, "GET", &format!("/api/sign-in?return_to={return_to}"))).await
    }

    pub async fn come_back(&self, path: &str, cookies: &str) -> Response {
        send(self.request(1, "GET", path).header("cookie", cookies)).await
    }

    pub async fn finish(&self, begun: &Response, claims: &Value) -> Response {
        let callback = self.provider.authorize(header(begun, "location"), claims);
        self.come_back(&callback, &cookies(begun)).await
    }

    /// What the console learns after it was opened by this redirect.
    pub async fn state_after(&self, redirect: &Response) -> Value {
        assert_eq!(redirect.status(), 303);
        let request = self
            .request(2, "GET", "/api/v1/session")
            .bearer_auth("of.the.proxy");
        send(request.header("cookie", cookies(redirect)))
            .await
            .json()
            .await
            .unwrap()
    }

    /// Takes each step at another node, and returns the token.
    pub async fn sign_in(&self, claims: Value) -> String {
        let finished = self.finish(&self.begin("").await, &claims).await;
        let state = self.state_after(&finished).await;
        assert!(state["ended"].is_null(), "{state}");
        state["session"]["token"].as_str().unwrap().to_owned()
    }

    pub async fn assert_failed(&self, redirect: &Response, cause: &str) {
        let state = self.state_after(redirect).await;
        let ended = state["ended"].as_str().unwrap_or_default();
        assert!(
            state["session"].is_null() && ended.contains(cause),
            "{cause}: {state}"
        );
        assert!(!ended.contains(super::provider::SECRET));
    }

    pub async fn assert_refused(&self, claims: Value, cause: &str) {
        let finished = self.finish(&self.begin("").await, &claims).await;
        self.assert_failed(&finished, cause).await;
    }
}
