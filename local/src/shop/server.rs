//! The HTTP server of the shop: decides each call, records it in the ledger, and responds.
//!
//! If the ledger cannot be written, the shop closes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::client::Caller;
use super::ledger::{Action, CallLine, Line, Verdict};
use super::state::{Behaviour, Decision, ShopState};
use crate::receiver::{Ledger, OpenError, Port};

#[derive(Debug, Clone)]
pub struct ShopOptions {
    addr: SocketAddr,
    ledger: PathBuf,
    stock: BTreeMap<String, u64>,
    behaviour: Behaviour,
}

impl ShopOptions {
    /// Port 0 stands for any free port. An existing ledger is continued.
    pub fn new(addr: SocketAddr, ledger: impl Into<PathBuf>) -> Self {
        let (stock, behaviour) = (BTreeMap::new(), Behaviour::default());
        Self {
            addr,
            ledger: ledger.into(),
            stock,
            behaviour,
        }
    }

    /// Stocks an article, if the ledger is new.
    #[must_use]
    pub fn stock(mut self, sku: &str, units: u64) -> Self {
        self.stock.insert(sku.to_string(), units);
        self
    }

    #[must_use]
    pub fn behaviour(mut self, behaviour: Behaviour) -> Self {
        self.behaviour = behaviour;
        self
    }
}

/// A running shop service. Dropping it closes the shop.
#[derive(Debug)]
pub struct Shop {
    addr: SocketAddr,
    close: watch::Sender<bool>,
    server: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct Shared {
    ledger: Ledger<ShopState, Line>,
    latency: Duration,
}

impl Shop {
    /// Opens the ledger, rebuilds the state from it, and starts the server in the current runtime.
    pub async fn open(options: ShopOptions) -> Result<Self, OpenError> {
        let (close, closing) = watch::channel(false);
        let close_on_error = close.clone();
        let on_error = move |cause| {
            tracing::error!(%cause, "cannot write the ledger; closing the shop");
            close_on_error.send_replace(true);
        };
        let opened = [Line::Opened {
            stock: options.stock,
        }];
        let latency = options.behaviour.latency;
        let mut is_new = false;
        let replay = |lines: &[Line]| {
            is_new = lines.is_empty();
            let mut state = ShopState::replay(if is_new { &opened } else { lines });
            state.behaviour = options.behaviour;
            state
        };
        let ledger = Ledger::open(&options.ledger, replay, on_error)?;
        if is_new {
            let ([line], path) = (opened, options.ledger);
            let recorded = ledger.record(|_| (line, ())).await;
            recorded.map_err(|cause| OpenError::Ledger { path, cause })?;
        }
        let port = Port::open(options.addr).await?;
        let shared = Arc::new(Shared { ledger, latency });
        Ok(Self {
            addr: port.address,
            close,
            server: Some(tokio::spawn(serve(port.listener, shared, closing))),
        })
    }

    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Waits until the shop has closed. Without [`stop`](Self::stop) that happens only if the ledger cannot be written.
    pub async fn ended(&mut self) {
        if let Some(server) = self.server.take() {
            // If the task panicked, the shop has closed as well.
            let _ = server.await;
        }
    }

    /// Finishes the calls in progress and closes the shop.
    pub async fn stop(mut self) {
        self.close.send_replace(true);
        self.ended().await;
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        self.close.send_replace(true);
    }
}

async fn serve(
    listener: tokio::net::TcpListener,
    shared: Arc<Shared>,
    mut closing: watch::Receiver<bool>,
) {
    let router = Router::new()
        .route("/livez", get(|| async { "ok\n" }))
        .route("/payment/charge", post(charge))
        .route("/payment/refund", post(refund))
        .route("/payment/charges/{key}", get(find_charge))
        .route("/inventory/reserve", post(reserve))
        .route("/inventory/release", post(release))
        .route("/mail/send", post(mail))
        .with_state(shared);
    let closed = async move {
        // An error means that the shop was dropped.
        let _ = closing.wait_for(|closed| *closed).await;
    };
    if let Err(cause) = axum::serve(listener, router)
        .with_graceful_shutdown(closed)
        .await
    {
        tracing::error!(%cause, "the server of the shop failed");
    }
}

type SharedState = State<Arc<Shared>>;

async fn charge(State(shared): SharedState, body: Bytes) -> Response {
    let action = |args: &Value| {
        Some(Action::Charge {
            cents: args["cents"].as_u64()?,
        })
    };
    call(&shared, &body, action).await
}

async fn refund(State(shared): SharedState, body: Bytes) -> Response {
    let action = |args: &Value| {
        Some(Action::Refund {
            charge: text(args, "charge")?,
        })
    };
    call(&shared, &body, action).await
}

async fn reserve(State(shared): SharedState, body: Bytes) -> Response {
    let action = |args: &Value| {
        Some(Action::Reserve {
            sku: text(args, "sku")?,
            qty: args["qty"].as_u64()?,
        })
    };
    call(&shared, &body, action).await
}

async fn release(State(shared): SharedState, body: Bytes) -> Response {
    let action = |args: &Value| {
        Some(Action::Release {
            reservation: text(args, "reservation")?,
        })
    };
    call(&shared, &body, action).await
}

async fn mail(State(shared): SharedState, body: Bytes) -> Response {
    let action = |args: &Value| {
        Some(Action::Mail {
            to: text(args, "to")?,
            text: text(args, "text")?,
        })
    };
    call(&shared, &body, action).await
}

async fn find_charge(State(shared): SharedState, Path(key): Path<String>) -> Response {
    let caller = Caller {
        key: key.clone(),
        ..Caller::default()
    };
    process(&shared, &caller, Action::FindCharge { charge: key }).await
}

fn text(args: &Value, name: &str) -> Option<String> {
    Some(args[name].as_str()?.to_string())
}

/// The body has the fields of [`Caller`], and `args` beside them.
async fn call(shared: &Shared, body: &[u8], action: impl Fn(&Value) -> Option<Action>) -> Response {
    let invalid = |why: &str| respond(StatusCode::BAD_REQUEST, &json!({ "error": why }));
    let Ok(value) = serde_json::from_slice::<Value>(body) else {
        return invalid("the body is not JSON");
    };
    let Some(action) = action(&value["args"]) else {
        return invalid("args lacks a field of this call");
    };
    let Ok(caller) = serde_json::from_value::<Caller>(value) else {
        return invalid("required fields: order, key, run, step, fence, attempt, worker");
    };
    if caller.key.is_empty() {
        return invalid("key is empty; a call needs an idempotency key");
    }
    process(shared, &caller, action).await
}

async fn process(shared: &Shared, caller: &Caller, action: Action) -> Response {
    pause(shared.latency / 2).await;
    let recorded = shared.ledger.record(|state| {
        let decision = state.decide(caller, &action, Instant::now());
        let line = line(caller, action, state.next_seq, decision.verdict);
        state.next_seq += 1;
        state.apply(&line);
        (Line::Call(line), decision)
    });
    let decision = match recorded.await {
        Ok(decision) => decision,
        Err(cause) => {
            let body = json!({ "error": cause.to_string() });
            return respond(StatusCode::INTERNAL_SERVER_ERROR, &body);
        }
    };
    pause(shared.latency / 2).await;
    response(caller, &decision)
}

async fn pause(duration: Duration) {
    // Even a sleep of zero would yield to the runtime.
    if !duration.is_zero() {
        tokio::time::sleep(duration).await;
    }
}

fn line(caller: &Caller, action: Action, seq: u64, verdict: Verdict) -> CallLine {
    let caller = caller.clone();
    CallLine {
        seq,
        t_us: monotonic_us(),
        order: caller.order,
        key: caller.key,
        run: caller.run,
        step: caller.step,
        fence: caller.fence,
        attempt: caller.attempt,
        worker: caller.worker,
        action,
        verdict,
    }
}

fn monotonic_us() -> u64 {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    let (seconds, nanos) = (now.tv_sec.unsigned_abs(), now.tv_nsec.unsigned_abs());
    seconds * 1_000_000 + nanos / 1_000
}

fn response(caller: &Caller, decision: &Decision) -> Response {
    let status = match decision.verdict {
        Verdict::Acted | Verdict::Repeated | Verdict::Nothing | Verdict::Found => StatusCode::OK,
        Verdict::Absent => StatusCode::NOT_FOUND,
        Verdict::StaleFence | Verdict::Conflict | Verdict::Closed => StatusCode::CONFLICT,
        Verdict::Throttled => StatusCode::TOO_MANY_REQUESTS,
        Verdict::Declined => StatusCode::PAYMENT_REQUIRED,
        Verdict::OutOfStock => StatusCode::UNPROCESSABLE_ENTITY,
    };
    let mut body = json!({ "verdict": decision.verdict, "id": format!("r-{}", caller.key) });
    let Some(retry_after) = decision.retry_after else {
        return respond(status, &body);
    };
    body["retry_after_ms"] = json!(u64::try_from(retry_after.as_millis()).unwrap_or(u64::MAX));
    let seconds = retry_after.as_secs() + u64::from(retry_after.subsec_nanos() > 0);
    let mut response = respond(status, &body);
    response
        .headers_mut()
        .insert(header::RETRY_AFTER, seconds.into());
    response
}

fn respond(status: StatusCode, body: &Value) -> Response {
    (
        status,
        [(header::CONTENT_TYPE, "application/json")],
        body.to_string(),
    )
        .into_response()
}
