//! Explains in words why a certificate is refused, and what to do.

use std::time::Duration;

use tokio_rustls::rustls::{AlertDescription, CertificateError, Error, pki_types::UnixTime};

/// Explains what is wrong with the certificate that `certificate` describes. `trusted` describes the accepted CAs.
pub(super) fn certificate(error: &Error, certificate: &str, trusted: &str) -> String {
    let Error::InvalidCertificate(cause) = error else {
        return format!("{certificate} cannot be verified: {error}");
    };
    match cause {
        // A CA that has the name of the right one, but another key, causes a bad signature.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => format!(
            "{certificate} is not from {trusted}; all certificates of a cluster need the same CA, so correct the CA file, or issue the \
             certificate with that CA"
        ),
        CertificateError::ExpiredContext { time, not_after } => format!(
            "{certificate} expired {} ago by the clock of this machine; correct the clock if it is wrong, and otherwise issue \
             another certificate with `holdfast cert issue`",
            distance(*not_after, *time)
        ),
        CertificateError::NotValidYetContext { time, not_before } => format!(
            "{certificate} becomes valid only in {}; check the clock of this machine",
            distance(*time, *not_before)
        ),
        CertificateError::NotValidForNameContext {
            expected,
            presented,
        } => format!(
            "{certificate} is valid for {}, but not for {}; issue one that has this name with `holdfast cert issue`",
            names(presented),
            expected.to_str()
        ),
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            format!(
                "{certificate} must not be used for this; nodes need a certificate for servers and clients, and clients one for clients, as \
             `holdfast cert issue` creates them"
            )
        }
        other => format!(
            "{certificate} is not valid: {other}; issue another one with `holdfast cert issue`"
        ),
    }
}

/// Explains why `server` has refused the certificate of this program, or that it has none.
pub(super) fn alert(alert: AlertDescription, server: &str) -> String {
    let why = match alert {
        AlertDescription::CertificateRequired => {
            "asks for a certificate, and this program has none"
        }
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "does not accept the certificate of this program, because it is from another CA"
        }
        AlertDescription::CertificateExpired => {
            // The alert is the same for a certificate that is not valid yet.
            return format!(
                "{server} does not accept the certificate of this program, because by its clock it has expired or is not valid \
                 yet; correct that clock if it is wrong, and otherwise create another certificate with `holdfast cert issue`"
            );
        }
        // A CA certificate, for example, is unknown to the other side as that of a client.
        AlertDescription::UnsupportedCertificate
        | AlertDescription::BadCertificate
        | AlertDescription::CertificateUnknown => {
            "does not accept the certificate of this program, because it is not valid for this use"
        }
        other => return format!("{server} has ended the encrypted connection: {other:?}"),
    };
    format!("{server} {why}; create one with the CA of the cluster: `holdfast cert issue`")
}

/// The names in a certificate. The library describes them as `DnsName("n1")` and `IpAddress(10.0.0.1)`.
fn names(presented: &[String]) -> String {
    let names = presented.iter().map(|name| {
        let inner = name
            .split_once('(')
            .map_or(name.as_str(), |(_, inner)| inner);
        inner.trim_end_matches(')').trim_matches('"')
    });
    let names: Vec<&str> = names.collect();
    if names.is_empty() {
        "no name".to_owned()
    } else {
        names.join(", ")
    }
}

/// The time between two moments, in its largest unit.
fn distance(from: UnixTime, to: UnixTime) -> String {
    let distance = Duration::from_secs(to.as_secs().saturating_sub(from.as_secs()));
    let minutes = distance.as_secs() / 60;
    match (minutes / 60 / 24, minutes / 60) {
        (0, 0) => format!("{minutes} min"),
        (0, hours) => format!("{hours} h"),
        (days, _) => format!("{days} d"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_secs(seconds))
    }

    #[test]
    fn a_refused_certificate_is_explained_with_the_command_that_creates_another() {
        for reason in [
            AlertDescription::CertificateRequired,
            AlertDescription::CertificateExpired,
            AlertDescription::CertificateUnknown,
        ] {
            let text = alert(reason, "n1:7100");
            assert!(text.contains("`holdfast cert issue`"), "{text}");
        }
        let revoked = Error::InvalidCertificate(CertificateError::Revoked);
        let text = certificate(&revoked, "n1.pem", "the CA in ca.pem");
        assert!(text.contains("`holdfast cert issue`"), "{text}");
    }

    #[test]
    fn times_are_shown_in_their_largest_unit() {
        let distances = [59, 3_599, 7_200, 172_800].map(|seconds| distance(at(0), at(seconds)));
        assert_eq!(distances, ["0 min", "59 min", "2 h", "2 d"]);
    }

    #[test]
    fn the_names_of_a_certificate_are_shown_without_their_types() {
        let presented = ["DnsName(\"n1\")", "IpAddress(10.0.0.1)"].map(str::to_owned);
        assert_eq!(names(&presented), "n1, 10.0.0.1");
        assert_eq!(names(&[]), "no name");
    }
}
