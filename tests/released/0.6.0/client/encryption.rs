//! Encrypts payloads, so that the cluster stores and sends nothing of them that it can read.
//!
//! Set `PAYLOAD_SECRET` to a long random text, for example with `openssl rand -hex 32`. All programs that share runs need the
//! same one.
//!
//! - `cargo run --example encryption` starts a worker and a run.
//! - `cargo run --example encryption decoder` is the service that decodes payloads for the console. Set `console.decoder` of the nodes to
//!   `http://127.0.0.1:7199/decode`, and `CONSOLE` to the address of the console, such as `http://127.0.0.1:7100`. Anyone who can reach the
//!   service can read payloads, so put it behind your own sign-in.

#![expect(clippy::print_stdout, reason = "an example prints its progress")]

use std::{env, error::Error, sync::Arc, time::Duration};

use axum::{
    Json, Router,
    extract::State,
    http::{HeaderName, header},
    routing::post,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use holdfast::{Client, Codec, Cx, Fail, Step, Worker, Workflow};
use ring::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    hmac,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

const ORDER: Workflow<String, String> = Workflow::new("secret-order");
const SHIP: Step<String, String> = Step::new("ship");

/// Encrypts with AES-256 in GCM mode.
///
/// The nonce is a keyed hash of the payload. So equal payloads give equal bytes, as a codec has to, and the cluster sees which
/// payloads are equal and how long they are, but nothing else.
struct Encrypted {
    key: LessSafeKey,
    nonces: hmac::Key,
}

impl Encrypted {
    fn new(secret: &str) -> Self {
        let secret = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let derive = |purpose: &str| hmac::sign(&secret, purpose.as_bytes());
        let key = UnboundKey::new(&AES_256_GCM, derive("payloads").as_ref());
        Self {
            key: LessSafeKey::new(key.expect("the hash has the size of a key")),
            nonces: hmac::Key::new(hmac::HMAC_SHA256, derive("nonces").as_ref()),
        }
    }

    fn from_env() -> Result<Self, String> {
        match env::var("PAYLOAD_SECRET") {
            Ok(secret) if secret.len() >= 32 => Ok(Self::new(&secret)),
            _ => Err("set PAYLOAD_SECRET to a random text of 32 characters or more".to_owned()),
        }
    }
}

impl Codec for Encrypted {
    fn encode(&self, payload: &[u8]) -> Vec<u8> {
        let hash = hmac::sign(&self.nonces, payload);
        let mut nonce = [0; NONCE_LEN];
        nonce.copy_from_slice(&hash.as_ref()[..NONCE_LEN]);
        let mut encrypted = payload.to_vec();
        let sealed = self.key.seal_in_place_append_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::empty(),
            &mut encrypted,
        );
        sealed.expect("a payload is not too long to encrypt");
        [&nonce[..], &encrypted].concat()
    }

    fn decode(&self, encoded: &[u8]) -> Result<Vec<u8>, String> {
        let (nonce, encrypted) = encoded
            .split_first_chunk::<NONCE_LEN>()
            .ok_or("it is too short")?;
        let mut encrypted = encrypted.to_vec();
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let payload = self.key.open_in_place(nonce, Aad::empty(), &mut encrypted);
        payload
            .map(|payload| payload.to_vec())
            .map_err(|_| "it was encrypted with another secret".to_owned())
    }
}

async fn order(cx: Cx, name: String) -> Result<String, Fail> {
    Ok(cx.step(SHIP, name).await?)
}

/// What the console sends to the decoder: payloads in base64.
#[derive(Deserialize)]
struct Encoded {
    payloads: Vec<String>,
}

/// What the console shows.
#[derive(Serialize)]
struct Decoded {
    payloads: Vec<Value>,
}

/// Decodes each payload. One that cannot be decoded is replaced by the reason.
fn decode(codec: &Encrypted, sent: &Encoded) -> Decoded {
    let value_of = |payload: &String| -> Result<Value, String> {
        let encoded = BASE64_STANDARD
            .decode(payload)
            .map_err(|cause| cause.to_string())?;
        let json = codec.decode(&encoded)?;
        serde_json::from_slice(&json).map_err(|cause| cause.to_string())
    };
    let payloads = sent.payloads.iter().map(|payload| {
        value_of(payload)
            .unwrap_or_else(|problem| Value::String(format!("cannot be decoded: {problem}")))
    });
    Decoded {
        payloads: payloads.collect(),
    }
}

/// Serves the decoder. The browser lets only pages of the console use it.
async fn serve_decoder(codec: Encrypted) -> Result<(), Box<dyn Error>> {
    let console = env::var("CONSOLE").unwrap_or_else(|_| "http://127.0.0.1:7100".to_owned());
    let headers: [(HeaderName, String); 2] = [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, console),
        (
            header::ACCESS_CONTROL_ALLOW_HEADERS,
            "content-type".to_owned(),
        ),
    ];
    let for_options = headers.clone();
    let answer = |State(codec): State<Arc<Encrypted>>, Json(sent): Json<Encoded>| async move {
        (headers, Json(decode(&codec, &sent)))
    };
    let route = post(answer).options(|| async { for_options });
    let router = Router::new()
        .route("/decode", route)
        .with_state(Arc::new(codec));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:7199").await?;
    Ok(axum::serve(listener, router).await?)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let codec = Encrypted::from_env()?;
    if env::args().nth(1).as_deref() == Some("decoder") {
        return serve_decoder(codec).await;
    }
    let client = Client::builder().codec(codec).connect().await?;
    let worker = Worker::new(&client, "secret-orders")
        .workflow(ORDER, order)
        .step(SHIP, async |_, name: String| Ok(format!("sent to {name}")));
    tokio::spawn(worker.run());
    let id = "secret-order-1";
    // The cluster accepts a run once a worker has registered its workflow.
    while client.start(ORDER, id, "Ada".to_owned()).await.is_err() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    println!("{}", client.run(ORDER, id).result().await?);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_is_decrypted_only_with_its_secret() {
        let (codec, other) = (Encrypted::new("one secret"), Encrypted::new("another"));
        let encoded = codec.encode(b"\"Ada\"");
        assert_eq!(
            encoded,
            codec.encode(b"\"Ada\""),
            "equal payloads, equal bytes"
        );
        assert!(!encoded.windows(3).any(|part| part == b"Ada"));
        assert_eq!(codec.decode(&encoded).unwrap(), b"\"Ada\"");
        assert!(other.decode(&encoded).is_err());
        assert!(codec.decode(&encoded[1..]).is_err() && codec.decode(b"").is_err());
    }
}
