//! Certificates and keys in PEM form.

use std::fmt;

use base::NodeId;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::ParsedCertificate;
use x509_parser::certificate::X509Certificate;

use crate::error::{CertificateFile, CredentialsError};
use crate::name::peer_name;

/// A certificate, followed by any intermediate ones, and its private key. Both are PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyedCertificate {
    pub certificate: Vec<u8>,
    pub key: Vec<u8>,
}

impl KeyedCertificate {
    pub(crate) fn parse(
        &self,
    ) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), CredentialsError> {
        let chain = certificates(&self.certificate, CertificateFile::Own)?;
        let key = PrivateKeyDer::from_pem_slice(without_mark(&self.key));
        let key = key.map_err(|_| CredentialsError::NoKey)?;
        Ok((chain, key))
    }
}

impl fmt::Debug for KeyedCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyedCertificate(..)")
    }
}

/// Whether a certificate is valid for [`peer_name`]. Does not check who has signed it.
pub(crate) fn names(certificate: &CertificateDer<'_>, node: NodeId) -> bool {
    let name = ServerName::try_from(peer_name(node)).expect("it is a DNS name");
    ParsedCertificate::try_from(certificate)
        .is_ok_and(|parsed| rustls::client::verify_server_name(&parsed, &name).is_ok())
}

/// All certificates of a file, at least one. `file` names it in the error.
pub(crate) fn certificates(
    pem: &[u8],
    file: CertificateFile,
) -> Result<Vec<CertificateDer<'static>>, CredentialsError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(without_mark(pem)).collect();
    match all {
        Ok(all) if !all.is_empty() => Ok(all),
        Ok(_) | Err(_) => Err(CredentialsError::NoCertificate(file)),
    }
}

pub(crate) fn roots(pem: &[u8]) -> Result<RootCertStore, CredentialsError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(pem, CertificateFile::Authorities)? {
        roots.add(certificate).map_err(CredentialsError::InvalidAuthority)?;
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

/// A text without the byte-order mark that editors on Windows add.
pub fn without_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text)
}
