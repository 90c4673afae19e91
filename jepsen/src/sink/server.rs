//! The HTTP server of the sink.
//!
//! A call is answered only after its line was synced. If the disk fails, the process ends.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use holdfast_local::receiver::{Ledger, OpenError, Port};

use super::{EffectAnswer, ReportedEffect, SinkAnswer, SinkCall, SinkMode, SinkRules};
use crate::clock::monotonic_ns;
use crate::records::{Effect, SinkResponse};

/// The exit code after a disk error.
const EXIT_DISK: i32 = 74;

type SinkLedger = Arc<Ledger<Calls, Effect>>;

#[derive(Debug)]
pub struct Sink {
    port: Port,
    ledger: SinkLedger,
}

#[derive(Debug)]
struct Calls {
    rules: SinkRules,
    next_number: u64,
}

impl Sink {
    /// Opens a new file and the port. The sink answers calls once `serve` runs.
    pub async fn open(mode: SinkMode, file: &Path, address: SocketAddr) -> Result<Self, OpenError> {
        let calls = Calls {
            rules: SinkRules::new(mode),
            next_number: 0,
        };
        let ledger = Ledger::open(file, |_| calls, |_| std::process::exit(EXIT_DISK))?;
        Ok(Self {
            port: Port::open(address).await?,
            ledger: Arc::new(ledger),
        })
    }

    pub fn address(&self) -> SocketAddr {
        self.port.address
    }

    /// Answers calls until the process ends.
    pub async fn serve(self) -> io::Result<()> {
        let router = Router::new()
            .route("/", post(handle_call))
            .route("/effects", post(handle_effect))
            .with_state(self.ledger);
        axum::serve(self.port.listener, router).await
    }
}

async fn handle_call(
    State(ledger): State<SinkLedger>,
    Json(call): Json<SinkCall>,
) -> Result<Json<SinkAnswer>, StatusCode> {
    let recorded = ledger.record(|calls| {
        let response = calls.rules.apply(&call);
        let line = Effect {
            seq: calls.next_number,
            t: monotonic_ns(),
            run: call.run,
            generation: call.generation,
            step: call.step,
            attempt: call.attempt,
            fence: call.fence,
            key: call.key,
            worker: call.worker,
            serial: call.serial,
            undo: call.undo,
            response,
        };
        calls.next_number += 1;
        (line, response)
    });
    let response = recorded.await;
    let response = response.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    Ok(Json(SinkAnswer { response }))
}

/// Handles an effect of a user's own worker.
async fn handle_effect(
    ledger: State<SinkLedger>,
    Json(effect): Json<ReportedEffect>,
) -> Result<Json<EffectAnswer>, (StatusCode, &'static str)> {
    if effect.key.is_empty() || effect.effect.is_empty() {
        let why = "key and effect must not be empty: send cx.idempotency_key(), and a name for the effect";
        return Err((StatusCode::BAD_REQUEST, why));
    }
    let answer = handle_call(ledger, Json(effect.into())).await;
    let Json(answer) = answer.map_err(|status| (status, "the effect cannot be recorded"))?;
    if answer.response == SinkResponse::Stale {
        let why = "a newer attempt at this step has begun, so this one has to stop";
        return Err((StatusCode::CONFLICT, why));
    }
    let repeated = answer.response == SinkResponse::Repeated;
    Ok(Json(EffectAnswer { repeated }))
}
