//! Answers `/metrics`, `/livez` and `/readyz` on the admin port.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Query, State},
    http::{Method, StatusCode},
    routing::get,
};

use super::health::{Check, Health};
use crate::metrics::recorder;

/// Answers the requests on the admin port.
pub(super) fn router(health: Arc<Health>) -> Router {
    Router::new()
        .route("/metrics", get(render))
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .fallback(unknown_path)
        .with_state(health)
}

/// People often look for the API or the console on this port. A gRPC client would read the text as a message.
async fn unknown_path(method: Method) -> (StatusCode, &'static str) {
    let text = if method == Method::GET {
        "this port has /metrics, /livez and /readyz; the API and the console are on another one, which is 7100 by default\n"
    } else {
        ""
    };
    (StatusCode::NOT_FOUND, text)
}

async fn render(State(health): State<Arc<Health>>) -> String {
    health.refresh().await;
    recorder::render()
}

/// Answers `/readyz`. With `?leader=true` only a leader is ready. `?verbose` also lists the checks that passed.
async fn ready(
    State(health): State<Arc<Health>>,
    Query(parameters): Query<Vec<(String, String)>>,
) -> (StatusCode, String) {
    let has = |name: &str| {
        let mut parameters = parameters.iter();
        parameters.any(|(other, value)| other == name && value != "false")
    };
    let mut checks = health.ready();
    if has("leader") {
        let problem = (!health.leads()).then(|| "this node leads no partition".to_owned());
        checks.push(Check {
            name: "leader".to_owned(),
            problem,
        });
    }
    let is_ready = checks.iter().all(|check| check.problem.is_none());
    let mut text = String::new();
    for Check { name, problem } in checks {
        match problem {
            Some(problem) => text += &["[-] ", &name, ": ", &problem, "\n"].concat(),
            None if has("verbose") => text += &["[+] ", &name, "\n"].concat(),
            None => {}
        }
    }
    if is_ready {
        text.push_str("ready\n");
        (StatusCode::OK, text)
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, text)
    }
}
