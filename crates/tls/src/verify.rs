//! Verifies a certificate as the other side of a connection will, without a connection.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, RootCertStore};

use crate::connector::provider;

/// The side of a connection that shows a certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    Server,
    Client,
}

impl Purpose {
    /// A node accepts some peers and dials others.
    pub(crate) const OF_PEER: [Self; 2] = [Self::Server, Self::Client];
}

/// Verifies the first certificate of `chain` for each purpose. Does not check its names. The error
/// does not depend on `now_ms`, so that it is logged once.
pub(crate) fn chain(
    chain: &[CertificateDer<'_>],
    roots: &RootCertStore,
    purposes: &[Purpose],
    now_ms: u64,
) -> Result<(), String> {
    let (own, intermediates) = chain.split_first().ok_or("there is no certificate")?;
    let now = UnixTime::since_unix_epoch(Duration::from_millis(now_ms));
    for purpose in purposes {
        match purpose {
            Purpose::Server => {
                let own = ParsedCertificate::try_from(own).map_err(explain)?;
                let algorithms = provider().signature_verification_algorithms.all;
                verify_server_cert_signed_by_trust_anchor(
                    &own,
                    roots,
                    intermediates,
                    now,
                    algorithms,
                )
                .map_err(explain)?;
            }
            Purpose::Client => {
                WebPkiClientVerifier::builder_with_provider(Arc::new(roots.clone()), provider())
                    .build()
                    .map_err(|error| error.to_string())?
                    .verify_client_cert(own, intermediates, now)
                    .map_err(explain)?;
            }
        }
    }
    Ok(())
}

fn explain(error: rustls::Error) -> String {
    let rustls::Error::InvalidCertificate(error) = error else { return error.to_string() };
    match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "another authority has signed it".to_owned()
        }
        CertificateError::ExpiredContext { .. } => "its chain has expired".to_owned(),
        CertificateError::NotValidYetContext { .. } => "its chain is not valid yet".to_owned(),
        CertificateError::Other(other) => other.to_string(),
        error => error.to_string(),
    }
}
