//! `PeerCertificate`: the certificate that the other side of a connection has shown.

use std::sync::Arc;

use tokio_rustls::rustls::{
    Error, RootCertStore,
    client::{verify_server_cert_signed_by_trust_anchor, verify_server_name},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{ParsedCertificate, danger::ClientCertVerifier},
};
use x509_parser::{certificate::X509Certificate, extensions::GeneralName, parse_x509_certificate};

use super::{explain, provider};

/// Longer subjects are cut.
const SUBJECT_BYTES_MAX: usize = 500;

/// How long a certificate can be used.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Validity {
    /// In seconds since 1970.
    pub expires_at: i64,
    /// From the beginning to the end.
    pub lifetime_seconds: i64,
}

/// A certificate with those of its intermediate CAs. Cloning it is cheap.
#[derive(Debug, Clone)]
pub struct PeerCertificate {
    chain: Arc<[CertificateDer<'static>]>,
}

impl PeerCertificate {
    pub(super) fn new(chain: &[CertificateDer<'static>]) -> Self {
        Self {
            chain: chain.into(),
        }
    }

    /// Whom the certificate is for: its common name, or else its first DNS name or URI. The text begins with the kind,
    /// for example `CN=mia`.
    #[must_use]
    pub fn subject(&self) -> String {
        let parsed = self
            .chain
            .first()
            .and_then(|certificate| parse_x509_certificate(certificate).ok());
        let mut subject = match &parsed {
            Some((_, certificate)) => subject_of(certificate),
            None => "certificate=unreadable".to_owned(),
        };
        subject.truncate(subject.floor_char_boundary(SUBJECT_BYTES_MAX));
        subject
    }

    /// Checks that the certificate is valid for a node at this address (`host:port`). An error says what to do.
    pub fn verify_address(&self, address: &str) -> Result<(), String> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        self.verify_host(host)
            .map_err(|error| explain::certificate(&error, "its certificate", ""))
    }

    pub(super) fn verify_host(&self, host: &str) -> Result<(), Error> {
        let name = ServerName::try_from(host.trim_matches(['[', ']']));
        let name = name.map_err(|_| Error::UnsupportedNameType)?;
        verify_server_name(&self.parse()?, &name)
    }

    /// Checks that the certificate may be used by servers, and is from one of these CAs.
    pub(super) fn verify_server(&self, roots: &RootCertStore) -> Result<(), Error> {
        let algorithms = provider().signature_verification_algorithms.all;
        let (certificate, now) = (self.parse()?, UnixTime::now());
        verify_server_cert_signed_by_trust_anchor(
            &certificate,
            roots,
            self.intermediates(),
            now,
            algorithms,
        )
    }

    /// Checks that the certificate may be used by clients.
    pub(super) fn verify_client(&self, verifier: &dyn ClientCertVerifier) -> Result<(), Error> {
        let now = UnixTime::now();
        let verified = verifier.verify_client_cert(self.first()?, self.intermediates(), now);
        verified.map(drop)
    }

    fn first(&self) -> Result<&CertificateDer<'static>, Error> {
        self.chain.first().ok_or(Error::NoCertificatesPresented)
    }

    fn intermediates(&self) -> &[CertificateDer<'static>] {
        self.chain.get(1..).unwrap_or_default()
    }

    fn parse(&self) -> Result<ParsedCertificate<'_>, Error> {
        ParsedCertificate::try_from(self.first()?)
    }

    /// The validity of the certificate of the chain that expires first. Its CA, one of `authorities`, is a part of the
    /// chain, because many programs refuse certificates whose CA has expired.
    pub fn validity(&self, authorities: &[CertificateDer<'_>]) -> Option<Validity> {
        let (chain, authorities) = (parse_all(&self.chain), parse_all(authorities));
        let issuer = chain.last()?.issuer().as_raw();
        let validity = |certificate: &X509Certificate<'_>| {
            let validity = certificate.validity();
            let expires_at = validity.not_after.timestamp();
            Validity {
                expires_at,
                lifetime_seconds: expires_at - validity.not_before.timestamp(),
            }
        };
        let issuers = authorities
            .iter()
            .filter(|ca| ca.subject().as_raw() == issuer);
        // A CA can have a later certificate with the same name.
        let of_ca = issuers.map(validity).max();
        chain.iter().map(validity).chain(of_ca).min()
    }
}

fn parse_all<'a>(certificates: &'a [CertificateDer<'_>]) -> Vec<X509Certificate<'a>> {
    let parsed = certificates.iter().map(|der| parse_x509_certificate(der));
    parsed
        .flatten()
        .map(|(_, certificate)| certificate)
        .collect()
}

/// Without any name, the serial number tells the certificate from others of its CA.
fn subject_of(certificate: &X509Certificate<'_>) -> String {
    let mut common_names = certificate.subject().iter_common_name();
    let common_name =
        common_names.find_map(|name| name.as_str().ok().filter(|name| !name.is_empty()));
    if let Some(name) = common_name {
        return format!("CN={name}");
    }
    let extension = certificate.subject_alternative_name().ok().flatten();
    let mut names = extension
        .iter()
        .flat_map(|extension| &extension.value.general_names);
    let name = names.find_map(|name| match name {
        GeneralName::DNSName(name) => Some(format!("DNS={name}")),
        GeneralName::URI(uri) => Some(format!("URI={uri}")),
        _ => None,
    });
    name.unwrap_or_else(|| format!("serial={}", certificate.raw_serial_as_string()))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair, SanType};

    use super::*;

    fn subject(common_name: &str, others: Vec<SanType>) -> String {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.distinguished_name = DistinguishedName::new();
        if !common_name.is_empty() {
            let name = &mut params.distinguished_name;
            name.push(DnType::CommonName, common_name);
        }
        params.subject_alt_names = others;
        let certificate = params.self_signed(&KeyPair::generate().unwrap());
        PeerCertificate::new(&[certificate.unwrap().der().clone()]).subject()
    }

    #[test]
    fn the_subject_of_a_certificate_is_its_common_name_or_else_its_first_other_name() {
        let dns = || SanType::DnsName("shop.example.com".try_into().unwrap());
        let uri = || SanType::URI("spiffe://example.com/shop".try_into().unwrap());
        assert_eq!(subject("Zoë", vec![dns()]), "CN=Zoë");
        assert_eq!(subject("", vec![dns(), uri()]), "DNS=shop.example.com");
        assert_eq!(
            subject("", vec![uri(), dns()]),
            "URI=spiffe://example.com/shop"
        );
        assert!(subject("", Vec::new()).starts_with("serial="));
        assert_eq!(
            subject(&"ë".repeat(400), Vec::new()).len(),
            SUBJECT_BYTES_MAX - 1
        );
    }
}
