//! The code of docs/operate/security.md: a client with certificates.

use std::path::Path;

use holdfast::{Client, ClientError};

pub async fn connect_with_tls(endpoint: &str, folder: &Path) -> Result<Client, ClientError> {
    Client::builder()
        .endpoints(&[endpoint])
        .ca_certificate(folder.join("ca.pem"))
        .client_certificate(folder.join("shop.pem")) // its key is in shop.key
        .connect()
        .await
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A `TestCluster` has no TLS. `cli/tests/program/tls.rs` connects to real nodes.
    #[tokio::test]
    async fn a_missing_certificate_is_reported_before_the_first_call() {
        let connected = connect_with_tls("127.0.0.1:1", Path::new("missing")).await;
        let error = connected.err().unwrap().to_string();
        assert!(error.contains("missing/"), "{error}");
    }
}
