//! A mock of an OpenID Connect provider, with a certificate from a CA of its own.

use std::{collections::HashMap, fs, io, net::SocketAddr, sync::Arc};

use axum::{
    Json, Router,
    extract::State,
    http::{HeaderMap, StatusCode, Uri},
    serve::Listener,
};
use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use holdfast_node::settings::Overrides;
use holdfast_proto::{api_key::sha256, tls};
use parking_lot::{Mutex, MutexGuard};
use ring::{
    hmac,
    rand::SystemRandom,
    signature::{
        ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair, RSA_PKCS1_SHA256, RsaKeyPair,
        RsaPublicKeyComponents,
    },
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{ServerConfig, pki_types::PrivatePkcs8KeyDer},
    server::TlsStream,
};

use crate::access::unix_ms;

/// No request goes there: the tests do what the proxy would do.
pub const CONSOLE: &str = "https://ops.example.com/holdfast/";
pub const SECRET: &str = "open-sesame";

#[derive(Clone, Copy)]
pub enum Signing {
    Right,
    OtherKey,
    Rsa,
    /// With the RSA key, but of another text.
    RsaOfOtherText,
    /// With HMAC, and the public key as its secret.
    PublicKey,
    Unsigned,
}

pub struct Behaviour {
    pub issuer: String,
    pub key: EcdsaKeyPair,
    pub signing: Signing,
    pub userinfo: Value,
    /// Whether it supports `client_secret_post` instead of `client_secret_basic`.
    pub wants_secret_in_body: bool,
    /// If it is set, requests are counted here and never answered.
    pub hanging: Option<usize>,
    /// A firewall answers instead of the provider at this path.
    pub blocked: &'static str,
    /// The PKCE challenge and the claims for each code.
    codes: HashMap<String, (String, Value)>,
}

pub struct Provider {
    pub folder: TempDir,
    behaviour: Arc<Mutex<Behaviour>>,
    server: JoinHandle<()>,
}

impl Provider {
    pub async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        fs::write(folder.path().join("ca.pem"), own.cert.pem()).unwrap();
        fs::write(folder.path().join("secret"), format!("{SECRET}\n")).unwrap();
        let key = PrivatePkcs8KeyDer::from(own.signing_key.serialize_der());
        let config = ServerConfig::builder_with_provider(tls::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![own.cert.der().clone()], key.into())
            .unwrap();
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let behaviour = Arc::new(Mutex::new(Behaviour {
            issuer: format!("https://{}", tcp.local_addr().unwrap()),
            key: new_key(),
            signing: Signing::Right,
            userinfo: json!({ "sub": "17" }),
            wants_secret_in_body: false,
            hanging: None,
            blocked: "",
            codes: HashMap::new(),
        }));
        let router = Router::new()
            .fallback(answer)
            .with_state(Arc::clone(&behaviour));
        let listener = TlsListener(tcp, Arc::new(config).into());
        let server = tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        Self {
            folder,
            behaviour,
            server,
        }
    }

    pub async fn stop(&mut self) {
        self.server.abort();
        drop((&mut self.server).await);
    }

    pub fn behaviour(&self) -> MutexGuard<'_, Behaviour> {
        self.behaviour.lock()
    }

    pub fn configure(&self, node: Overrides) -> Overrides {
        let folder = self.folder.path();
        node.set("console.url", CONSOLE)
            .set("sign_in.issuer", &self.behaviour().issuer)
            .set("sign_in.client_id", "holdfast")
            .set(
                "sign_in.client_secret_file",
                folder.join("secret").display(),
            )
            .set("sign_in.ca", folder.join("ca.pem").display())
    }

    /// Signs in Zoë, with these claims instead of her usual ones. Returns the path of the callback at a node.
    pub fn authorize(&self, url: &str, changes: &Value) -> String {
        let request = parse(url.split_once("/authorize?").unwrap().1);
        assert_eq!(
            request["redirect_uri"],
            format!("{CONSOLE}api/sign-in/callback")
        );
        assert_eq!(request["code_challenge_method"], "S256");
        assert_eq!(request["scope"], "openid email profile");
        let mut behaviour = self.behaviour();
        let mut claims = json!({
            "iss": behaviour.issuer, "aud": "holdfast", "sub": "17", "exp": unix_ms() / 1_000 + 600,
            "nonce": request["nonce"], "email": "zoë@example.com", "email_verified": true, "groups": ["ops"],
        });
        claims
            .as_object_mut()
            .unwrap()
            .extend(changes.as_object().unwrap().clone());
        let code = rand::random::<u64>().to_string();
        behaviour
            .codes
            .insert(code.clone(), (request["code_challenge"].clone(), claims));
        format!(
            "/api/sign-in/callback?code={code}&state={}",
            request["state"]
        )
    }
}

pub fn new_key() -> EcdsaKeyPair {
    let (algorithm, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
    let key = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
    EcdsaKeyPair::from_pkcs8(algorithm, key.as_ref(), &random).unwrap()
}

/// The library ring cannot generate RSA keys. This one protects nothing.
fn rsa_key() -> RsaKeyPair {
    let text = include_str!("rsa-test-key.txt").replace('\n', "");
    RsaKeyPair::from_pkcs8(&STANDARD.decode(text).unwrap()).unwrap()
}

fn public_rsa_key() -> Value {
    let key = RsaPublicKeyComponents::<Vec<u8>>::from(rsa_key().public());
    json!({ "kty": "RSA", "use": "sig", "alg": "RS256", "kid": "rsa", "n": encode(&key.n), "e": encode(&key.e) })
}

fn rsa_signature(text: &str) -> String {
    let key = rsa_key();
    let mut signature = vec![0; key.public().modulus_len()];
    key.sign(
        &RSA_PKCS1_SHA256,
        &SystemRandom::new(),
        text.as_bytes(),
        &mut signature,
    )
    .unwrap();
    encode(signature)
}

fn parse(form: &str) -> HashMap<String, String> {
    form_urlencoded::parse(form.as_bytes())
        .into_owned()
        .collect()
}

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

async fn answer(
    State(behaviour): State<Arc<Mutex<Behaviour>>>,
    uri: Uri,
    headers: HeaderMap,
    body: String,
) -> Result<Json<Value>, (StatusCode, Json<Value>)> {
    let hangs = behaviour
        .lock()
        .hanging
        .as_mut()
        .map(|count| *count += 1)
        .is_some();
    if hangs {
        std::future::pending::<()>().await;
    }
    if behaviour.lock().blocked == uri.path() {
        return Err((StatusCode::FORBIDDEN, Json(json!("Access denied"))));
    }
    let answer = behaviour.lock().answer(uri.path(), &headers, &body);
    let refusal =
        |error: &str| json!({ "error": error, "error_description": format!("not with {SECRET}") });
    answer
        .map(Json)
        .map_err(|error| (StatusCode::BAD_REQUEST, Json(refusal(error))))
}

impl Behaviour {
    fn answer(
        &mut self,
        path: &str,
        headers: &HeaderMap,
        body: &str,
    ) -> Result<Value, &'static str> {
        let issuer = &self.issuer;
        let request = parse(body);
        let methods = Vec::from_iter(self.wants_secret_in_body.then_some("client_secret_post"));
        match path {
            "/.well-known/openid-configuration" => Ok(json!({
                "issuer": issuer,
                "authorization_endpoint": format!("{issuer}/authorize"),
                "token_endpoint": format!("{issuer}/token"),
                "userinfo_endpoint": format!("{issuer}/userinfo"),
                "jwks_uri": format!("{issuer}/keys"),
                "token_endpoint_auth_methods_supported": methods,
            })),
            "/keys" => {
                Ok(json!({ "keys": [{ "kty": "future" }, self.public_key(), public_rsa_key()] }))
            }
            "/userinfo" if headers["authorization"] == "Bearer access" => Ok(self.userinfo.clone()),
            "/token" if self.is_client(headers, &request) => {
                let (challenge, claims) =
                    self.codes.remove(&request["code"]).ok_or("invalid_grant")?;
                assert_eq!(
                    challenge,
                    encode(sha256(&[request["code_verifier"].as_bytes()]))
                );
                let token = self.sign(&claims);
                Ok(
                    json!({ "access_token": "access", "token_type": "Bearer", "expires_in": "3599", "id_token": token }),
                )
            }
            _ => Err("invalid_client"),
        }
    }

    fn is_client(&self, headers: &HeaderMap, request: &HashMap<String, String>) -> bool {
        let basic = format!("Basic {}", STANDARD.encode(format!("holdfast:{SECRET}")));
        match (headers.get("authorization"), request.get("client_secret")) {
            (Some(header), None) => !self.wants_secret_in_body && *header == basic,
            (None, Some(secret)) => {
                self.wants_secret_in_body && request["client_id"] == "holdfast" && secret == SECRET
            }
            _ => false,
        }
    }

    fn public_key(&self) -> Value {
        let (x, y) = self.key.public_key().as_ref()[1..].split_at(32);
        json!({ "kty": "EC", "crv": "P-256", "kid": encode(x), "x": encode(x), "y": encode(y) })
    }

    fn sign(&self, claims: &Value) -> String {
        let (algorithm, public_key) = match self.signing {
            Signing::Right | Signing::OtherKey => ("ES256", self.public_key()),
            Signing::Rsa | Signing::RsaOfOtherText => ("RS256", public_rsa_key()),
            Signing::PublicKey => ("HS256", self.public_key()),
            Signing::Unsigned => ("none", self.public_key()),
        };
        let header = json!({ "alg": algorithm, "kid": public_key["kid"] });
        let text = format!(
            "{}.{}",
            encode(header.to_string()),
            encode(claims.to_string())
        );
        let with =
            |key: &EcdsaKeyPair| encode(key.sign(&SystemRandom::new(), text.as_bytes()).unwrap());
        let signature = match self.signing {
            Signing::Right => with(&self.key),
            Signing::OtherKey => with(&new_key()),
            Signing::Rsa => rsa_signature(&text),
            Signing::RsaOfOtherText => rsa_signature("other"),
            Signing::PublicKey => {
                let key = hmac::Key::new(hmac::HMAC_SHA256, self.key.public_key().as_ref());
                encode(hmac::sign(&key, text.as_bytes()))
            }
            Signing::Unsigned => String::new(),
        };
        format!("{text}.{signature}")
    }
}

struct TlsListener(TcpListener, TlsAcceptor);

impl Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        loop {
            let (stream, address) = TcpListener::accept(&self.0).await.unwrap();
            stream.set_nodelay(true).unwrap();
            if let Ok(stream) = self.1.accept(stream).await {
                return (stream, address);
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}
