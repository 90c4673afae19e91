//! Reads the settings for encrypted connections.

use holdfast_proto::tls::Files;

use super::{Reader, choice};
use crate::settings::TlsSettings;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Off,
    Accept,
    Require,
}

impl Reader {
    /// Returns `None` if TLS is off.
    pub(super) fn tls(&mut self) -> Option<TlsSettings> {
        let mode = self.parse("tls.mode", Mode::Off, |text| match choice(text).as_str() {
            "off" => Ok(Mode::Off),
            "accept" => Ok(Mode::Accept),
            "require" => Ok(Mode::Require),
            _ => Err("expected off, accept or require".to_owned()),
        });
        let needs_client_certificates =
            self.parse("tls.clients", false, |text| match choice(text).as_str() {
                "any" => Ok(false),
                "certificate" => Ok(true),
                _ => Err("expected any or certificate".to_owned()),
            });
        if mode == Mode::Off {
            return None;
        }
        for name in ["tls.certificate", "tls.ca"] {
            if self.text(name).is_empty() {
                self.error(format!(
                    "tls.mode needs {name}, the path of a PEM file; `holdfast cert` creates certificates"
                ));
            }
        }
        if needs_client_certificates && mode == Mode::Accept {
            self.error(
                "tls.clients = certificate needs tls.mode = require, because clients without TLS have no certificate"
                    .to_owned(),
            );
        }
        Some(TlsSettings {
            files: Files {
                certificate: self.path("tls.certificate").unwrap_or_default(),
                key: self.path("tls.key"),
                ca: self.path("tls.ca").unwrap_or_default(),
            },
            is_required: mode == Mode::Require,
            needs_client_certificates,
        })
    }
}
