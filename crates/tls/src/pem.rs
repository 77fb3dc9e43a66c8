//! Certificates and keys in PEM form, and the name by which a certificate identifies a node.

use std::fmt;

use base::NodeId;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::ParsedCertificate;
use x509_parser::certificate::X509Certificate;

/// The error for a key and a certificate that were not made together.
pub(crate) const FOREIGN_KEY: &str = "the key does not belong to the certificate";

/// A certificate, followed by any intermediate ones, and its private key. Both are PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyedCertificate {
    pub certificate: Vec<u8>,
    pub key: Vec<u8>,
}

impl KeyedCertificate {
    pub(crate) fn parse(
        &self,
    ) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), String> {
        let chain = certificates(&self.certificate, "the certificate file")?;
        let key = PrivateKeyDer::from_pem_slice(without_mark(&self.key));
        Ok((chain, key.map_err(|_| "the key file has no unencrypted private key in PEM form")?))
    }
}

impl fmt::Debug for KeyedCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyedCertificate(..)")
    }
}

/// The DNS name in the certificate of a node for its peers. It is never looked up.
pub fn peer_name(node: NodeId) -> String {
    format!("node-{node}.peer.weir")
}

/// Whether a certificate is valid for [`peer_name`]. Does not check who has signed it.
pub(crate) fn names(certificate: &CertificateDer<'_>, node: NodeId) -> bool {
    let name = ServerName::try_from(peer_name(node)).expect("it is a DNS name");
    ParsedCertificate::try_from(certificate)
        .is_ok_and(|parsed| rustls::client::verify_server_name(&parsed, &name).is_ok())
}

/// All certificates of a file, at least one. `file` names it in the error.
pub(crate) fn certificates(pem: &[u8], file: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(without_mark(pem)).collect();
    all.ok()
        .filter(|all| !all.is_empty())
        .ok_or_else(|| format!("{file} has no certificate in PEM form"))
}

pub(crate) fn roots(pem: &[u8]) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(pem, "the authority's file")? {
        roots.add(certificate).map_err(|error| format!("the authority's file: {error}"))?;
    }
    Ok(roots)
}

/// When a certificate expires, in seconds since 1970.
pub(crate) fn expiry_s(certificate: &CertificateDer<'_>) -> Option<u64> {
    u64::try_from(decode(certificate)?.validity().not_after.timestamp()).ok()
}

pub(crate) fn decode(certificate: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(certificate).ok().map(|(_, parsed)| parsed)
}

/// A certificate in PEM form.
pub(crate) fn encode(certificate: &[u8]) -> Vec<u8> {
    let config = ::pem::EncodeConfig::new().set_line_ending(::pem::LineEnding::LF);
    ::pem::encode_config(&::pem::Pem::new("CERTIFICATE", certificate), config).into()
}

/// Says why rustls refuses a certificate with its key.
pub(crate) fn explain(error: rustls::Error) -> String {
    match error {
        rustls::Error::InconsistentKeys(_) => FOREIGN_KEY.to_owned(),
        error => error.to_string(),
    }
}

/// A PEM file without the byte-order mark that editors on Windows add.
pub fn without_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text)
}
