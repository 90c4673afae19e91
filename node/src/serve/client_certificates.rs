//! Notices clients whose certificates expire soon.
//!
//! A client shows its certificate only when it connects, and a worker may stay connected for a year. So a connection
//! takes no new calls once its certificate is about to expire. The client opens another one, with the certificate that
//! it has by then, and its calls that are under way continue.

use std::time::Duration;

use holdfast_proto::{
    forms::format_duration,
    tls::{NodeTls, PeerCertificate, Validity},
};

use crate::diagnostics::recent_trouble;

/// How long before its expiry a certificate is reported, unless a quarter of its lifetime is less.
const NOTICE_SECONDS: i64 = 14 * 86_400;
/// How often a client has to show a certificate again that was reported. The alert relies on this.
const SHOW_EVERY_SECONDS: i64 = 600;

pub(super) fn expiring() -> metrics::Counter {
    metrics::counter!("holdfast_client_certificates_expiring_total")
}

/// Reports the certificate of a new connection if it expires soon. Returns how long the connection takes new calls.
pub(super) fn check(certificate: &PeerCertificate, tls: &NodeTls, now_ms: u64) -> Option<Duration> {
    let validity = certificate.validity(&[])?;
    let left_seconds = validity.expires_at - i64::try_from(now_ms / 1_000).ok()?;
    if left_seconds <= notice_seconds(validity) {
        expiring().increment(1);
        recent_trouble::EXPIRING_CLIENT.note();
        let hours = Duration::from_hours(left_seconds.max(0).unsigned_abs() / 3_600 + 1);
        tls.warn(&format!(
            "the certificate of the client {} expires within {}; replace its file",
            certificate.subject(),
            format_duration(hours)
        ));
    }
    show_again_after(left_seconds, notice_seconds(validity))
}

pub(super) fn notice_seconds(validity: Validity) -> i64 {
    NOTICE_SECONDS.min(validity.lifetime_seconds / 4)
}

/// `None` if the client could not connect again by then.
fn show_again_after(left_seconds: i64, notice_seconds: i64) -> Option<Duration> {
    let seconds = match left_seconds - notice_seconds {
        ..=0 => SHOW_EVERY_SECONDS,
        until_notice => until_notice,
    };
    (seconds < left_seconds).then(|| Duration::from_secs(seconds.unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_shows_its_certificate_again_until_it_could_not_connect_with_it() {
        let seconds = |left| show_again_after(left, 3_600).map(|after| after.as_secs());
        assert_eq!(seconds(10_000), Some(6_400));
        assert_eq!(seconds(3_600), Some(600));
        assert_eq!(seconds(600), None);
    }
}
