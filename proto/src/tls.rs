//! TLS for clients and nodes: reads certificates, opens encrypted connections, and explains why one is refused.
//!
//! tonic's own TLS cannot reload certificates, and its errors name neither files nor addresses. So connections are
//! opened here, and tonic receives them from a [`Connector`].

mod certificates;
mod client;
mod connector;
mod explain;
#[cfg(feature = "tls-server")]
mod node;
#[cfg(feature = "tls-server")]
mod peer_certificate;
#[cfg(feature = "tls-server")]
mod problem_log;
mod stream;

use std::sync::Arc;

use tokio_rustls::rustls::{
    ClientConfig, RootCertStore,
    crypto::{CryptoProvider, ring},
};

pub use certificates::{Identity, TlsError};
pub use client::ClientTls;
pub use connector::{ConnectError, Connector};
#[cfg(feature = "tls-server")]
pub use node::{Accepted, Begin, Files, NodeTls, Port};
#[cfg(feature = "tls-server")]
pub use peer_certificate::{PeerCertificate, Validity};
pub use stream::Stream;

/// The only crypto library in the tree.
#[expect(
    deprecated,
    reason = "the other library has post-quantum algorithms, but takes minutes to build and needs cmake"
)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// The settings for an HTTP client that opens only unencrypted connections. It accepts no certificate.
pub fn without_roots() -> ClientConfig {
    ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions of TLS")
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth()
}
