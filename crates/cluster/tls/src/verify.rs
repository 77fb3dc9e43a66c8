//! Verifies a certificate as the other side of a connection will, without a connection.

use std::sync::Arc;
use std::time::Duration;

use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};

use crate::connector::provider;
use crate::error::ChainError;

/// Whether a certificate is verified as that of a TLS server or of a TLS client.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    Server,
    Client,
}

impl Purpose {
    /// A certificate for peers must be valid for both purposes, because a node accepts some peers and
    /// dials others.
    pub(crate) const OF_PEER: [Self; 2] = [Self::Server, Self::Client];
}

/// Verifies the first certificate of `chain` for each purpose. Does not check its names.
pub(crate) fn chain(
    chain: &[CertificateDer<'_>],
    roots: &RootCertStore,
    purposes: &[Purpose],
    now_ms: u64,
) -> Result<(), ChainError> {
    let (own, intermediates) = chain.split_first().ok_or(ChainError::Empty)?;
    let now = UnixTime::since_unix_epoch(Duration::from_millis(now_ms));
    for purpose in purposes {
        match purpose {
            Purpose::Server => {
                let own = ParsedCertificate::try_from(own)?;
                let algorithms = provider().signature_verification_algorithms.all;
                verify_server_cert_signed_by_trust_anchor(
                    &own,
                    roots,
                    intermediates,
                    now,
                    algorithms,
                )?;
            }
            Purpose::Client => {
                WebPkiClientVerifier::builder_with_provider(Arc::new(roots.clone()), provider())
                    .build()?
                    .verify_client_cert(own, intermediates, now)?;
            }
        }
    }
    Ok(())
}
