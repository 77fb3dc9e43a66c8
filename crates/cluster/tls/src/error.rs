//! Why certificates cannot be loaded, signed or verified. Each text is one line. No error names a
//! path: the caller knows which files it has read.

use std::fmt;

use base::NodeId;
use rustls::server::VerifierBuilderError;

use crate::name::{certified_name, described, openssl_line};

/// A certificate, a key or the authorities cannot be used. The operator must correct the file.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    #[error("{0} has no certificate in PEM form")]
    NoCertificate(CertificateFile),
    #[error("the key file has no unencrypted private key in PEM form")]
    NoKey,
    #[error("the key does not belong to the certificate")]
    ForeignKey,
    #[error(
        "the certificate does not name {}: it needs the DNS name {}",
        described(*node),
        certified_name(*node)
    )]
    NodeNotNamed { node: NodeId },
    /// The certificate is in the old X.509 version 1. `node` is set if it is the certificate that a node
    /// shows to its peers.
    #[error(
        "the certificate is X.509 version 1, and only version 3 can name a host; {}",
        openssl_line(*node)
    )]
    OldVersion { node: Option<NodeId> },
    #[error("{file}: {0}", file = CertificateFile::Authorities)]
    InvalidAuthority(#[source] rustls::Error),
    #[error(transparent)]
    NoVerifier(#[from] VerifierBuilderError),
    /// rustls refuses the files for another reason.
    #[error(transparent)]
    Unsupported(rustls::Error),
}

impl From<rustls::Error> for CredentialsError {
    fn from(error: rustls::Error) -> Self {
        match error {
            rustls::Error::InconsistentKeys(_) => Self::ForeignKey,
            error => Self::Unsupported(error),
        }
    }
}

/// Which certificate file an error is about: the own certificate's, or that of the trusted authorities.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateFile {
    Own,
    Authorities,
}

impl fmt::Display for CertificateFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Own => "the certificate file",
            Self::Authorities => "the authority's file",
        })
    }
}

/// An authority cannot be created or opened, or cannot sign. Whoever runs it must correct its files
/// or the name to sign.
#[derive(Debug, thiserror::Error)]
pub enum SigningError {
    #[error(transparent)]
    Files(#[from] CredentialsError),
    #[error("the authority has expired: replace it")]
    Expired,
    #[error("{name}: {source}")]
    InvalidName { name: String, source: rcgen::Error },
    #[error("the authority does not verify the certificate that it signs for {name}: {source}")]
    Unverified { name: String, source: ChainError },
    /// A key is of an unsupported kind, or cannot be generated.
    #[error(transparent)]
    Key(#[from] rcgen::Error),
    #[error(transparent)]
    Encoding(#[from] yasna::ASN1Error),
}

/// Why the trusted authorities do not verify a certificate. No error text contains the current time, so
/// that a repeated error is logged only once.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ChainError {
    #[error("there is no certificate")]
    Empty,
    #[error("another authority has signed it")]
    ForeignAuthority,
    #[error("its chain has expired")]
    Expired,
    #[error("its chain is not valid yet")]
    NotValidYet,
    #[error(transparent)]
    NoVerifier(#[from] VerifierBuilderError),
    /// A reason of rustls's verifier, for which rustls has no variant.
    #[error(transparent)]
    Verifier(rustls::OtherError),
    #[error("{0}")]
    Certificate(rustls::CertificateError),
    #[error(transparent)]
    Other(rustls::Error),
}

impl From<rustls::Error> for ChainError {
    fn from(error: rustls::Error) -> Self {
        use rustls::CertificateError as Cause;
        let rustls::Error::InvalidCertificate(cause) = error else { return Self::Other(error) };
        match cause {
            Cause::UnknownIssuer | Cause::BadSignature => Self::ForeignAuthority,
            Cause::ExpiredContext { .. } => Self::Expired,
            Cause::NotValidYetContext { .. } => Self::NotValidYet,
            Cause::Other(other) => Self::Verifier(other),
            cause => Self::Certificate(cause),
        }
    }
}
