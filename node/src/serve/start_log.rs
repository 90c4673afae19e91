//! What a node logs when it has started.

use std::net::SocketAddr;

use crate::settings::{Settings, TlsSettings};

/// Logs that the node has started, with its addresses, and warns about unsafe ones.
pub(super) fn log_start(settings: &Settings, api: SocketAddr, peer: SocketAddr, admin: SocketAddr) {
    tracing::info!(
        node = settings.node,
        version = env!("CARGO_PKG_VERSION"),
        optimized = !cfg!(debug_assertions),
        data = %settings.data.display(),
        %api,
        %peer,
        %admin,
        "started"
    );
    if let Some(problem) = settings.timing_problem() {
        tracing::warn!("{problem}");
    }
    if settings.recovery_key.is_some() {
        tracing::warn!(
            "access.recovery_key is set, so this node accepts an admin key that `holdfast key list` does not show; create another admin key \
             with it, then remove the setting"
        );
    }
    warn_about_access(settings, api);
}

/// Warns if other machines reach more than they should, and says what to do.
fn warn_about_access(settings: &Settings, api: SocketAddr) {
    if settings.is_exposed() {
        tracing::warn!(
            "insecure: connections are not encrypted, and without API keys anyone who can reach this node has full control of the cluster; \
             create certificates with `holdfast cert`, then set tls.mode = accept on all nodes, and tls.mode = require at the end"
        );
        return;
    }
    let accepts_anyone = |tls: &TlsSettings| !tls.needs_client_certificates;
    if !api.ip().is_loopback() && settings.tls.as_ref().is_some_and(accepts_anyone) {
        tracing::warn!(
            %api,
            "without API keys, any program that can reach the API has full control of the cluster; create them with `holdfast key create`, or \
             set tls.clients = certificate to accept only clients with a certificate"
        );
    }
}
