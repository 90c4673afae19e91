//! Loads the certificate of the node, and follows changes of its files.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use tokio::{sync::watch, time::Instant};

use holdfast_proto::resources::cluster_warnings;
use holdfast_proto::tls::{NodeTls, TlsError};
use holdfast_raft::Clock;

use super::client_certificates;
use crate::{settings::Settings, stop::continues_after};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const WARN_EVERY: Duration = Duration::from_hours(1);

/// Reads and checks the files that the settings name. `api` and `peer` are the addresses on which the node listens.
pub fn load(
    settings: &Settings,
    api: SocketAddr,
    peer: SocketAddr,
) -> Result<Option<Arc<NodeTls>>, TlsError> {
    let Some(tls) = &settings.tls else {
        return Ok(None);
    };
    let addresses = [settings.api_address(api), settings.peer_address(peer)];
    let hosts = addresses.map(|address| {
        let host = address.rsplit_once(':').map_or(&*address, |(host, _)| host);
        host.to_owned()
    });
    let loaded = NodeTls::load(tls.files.clone(), hosts.to_vec(), tls.is_required)?;
    Ok(Some(Arc::new(loaded)))
}

/// Reads the files again when they change, until `stop` is set.
pub(crate) async fn follow(
    tls: Arc<NodeTls>,
    clock: Arc<dyn Clock>,
    mut stop: watch::Receiver<bool>,
) {
    let mut warned_at: Option<Instant> = None;
    loop {
        record_expiry(&tls, &*clock);
        if let Some(unix_ms) = near_expiry_unix_ms(&tls, &*clock)
            && warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY)
        {
            warned_at = Some(Instant::now());
            tracing::warn!(
                "{}",
                cluster_warnings::expiries::certificate("this node", unix_ms)
            );
        }
        if !continues_after(CHECK_INTERVAL, &mut stop).await {
            return;
        }
        // The files may be on another disk, which may hang.
        let reloading = tokio::task::spawn_blocking({
            let tls = Arc::clone(&tls);
            move || tls.reload()
        });
        match reloading.await.unwrap_or_default() {
            None => {}
            Some(Ok(())) => {
                tracing::info!("the certificate files have changed, and new connections use them");
            }
            Some(Err(problem)) => {
                tracing::error!(
                    "the certificate files have changed, but this node keeps the certificate that it has: {problem}"
                );
            }
        }
    }
}

/// When the certificate of this node or its CA expires, if it is time to replace it.
pub(crate) fn near_expiry_unix_ms(tls: &NodeTls, clock: &dyn Clock) -> Option<u64> {
    let validity = tls.validity();
    let left_seconds = validity.expires_at - i64::try_from(clock.wall_ms() / 1_000).ok()?;
    let is_near = left_seconds <= client_certificates::notice_seconds(validity);
    is_near.then(|| validity.expires_at.unsigned_abs() * 1_000)
}

#[expect(clippy::cast_precision_loss, reason = "a gauge")]
fn record_expiry(tls: &NodeTls, clock: &dyn Clock) {
    let now = i64::try_from(clock.wall_ms() / 1_000).unwrap_or(i64::MAX);
    let validity = tls.validity();
    let seconds = validity.expires_at.saturating_sub(now);
    metrics::gauge!("holdfast_certificate_expiry_seconds").set(seconds as f64);
    metrics::gauge!("holdfast_certificate_lifetime_seconds").set(validity.lifetime_seconds as f64);
}
