//! Why a certificate that loads will be refused by the other side of a connection, and how to fix it. No
//! message contains the current time, so that a repeated flaw is logged only once.

use std::fmt;

use base::NodeId;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use x509_parser::x509::X509Version;

use crate::error::{ChainError, CredentialsError};
use crate::name::openssl_line;
use crate::pem;
use crate::verify::{self, Purpose};

/// What is wrong with a node's certificate.
#[derive(Clone, Debug)]
pub enum Flaw {
    /// The certificate has expired, at this time.
    Expired(String),
    /// The certificate is not valid yet; it becomes valid at this time.
    NotValidYet(String),
    /// The certificate is marked as a certificate authority's. OpenSSL accepts such a certificate from a
    /// server, but rustls does not.
    AuthorityAsLeaf { node: Option<NodeId> },
    /// The certificate's extended key usage does not allow server authentication.
    NotForServers,
    /// The authorities that peers trust do not verify the certificate, for this reason.
    Unverified(ChainError),
}

impl Flaw {
    /// Returns the first flaw found in the first certificate of `chain`, if any. `peer` has the node and
    /// the trusted authorities if peers will verify the certificate.
    pub(crate) fn of(
        chain: &[CertificateDer<'_>],
        peer: Option<(NodeId, &RootCertStore)>,
        now_ms: u64,
    ) -> Option<Self> {
        let own = pem::decode(chain.first()?)?;
        let now_s = (now_ms / 1000).cast_signed();
        let validity = own.validity();
        let usage = own.extended_key_usage().ok().flatten();
        if validity.not_after.timestamp() < now_s {
            Some(Self::Expired(validity.not_after.to_string()))
        } else if validity.not_before.timestamp() > now_s {
            Some(Self::NotValidYet(validity.not_before.to_string()))
        } else if own.is_ca() {
            Some(Self::AuthorityAsLeaf { node: peer.map(|(node, _)| node) })
        } else if usage.is_some_and(|it| !it.value.server_auth) {
            Some(Self::NotForServers)
        } else {
            let (_, authorities) = peer?;
            match verify::chain(chain, authorities, &Purpose::OF_PEER, now_ms) {
                Ok(()) => None,
                Err(error) => Some(Self::Unverified(error)),
            }
        }
    }

    /// What the operator should do to fix this flaw of the certificate.
    pub fn remedy(&self) -> String {
        match self {
            Self::Expired(_) => {
                "renew it with `weir certs create` or your own authority".to_owned()
            }
            Self::NotValidYet(_) => "check this node's clock, or wait until then".to_owned(),
            Self::AuthorityAsLeaf { node } => openssl_line(*node),
            Self::NotForServers => {
                "use the node's own certificate, with the extended key usage serverAuth".to_owned()
            }
            Self::Unverified(_) => "add its authority to security.peer_ca on every node first; it \
                                    needs its intermediate certificates in its own file, and must \
                                    allow both serverAuth and clientAuth"
                .to_owned(),
        }
    }
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Expired(time) => write!(f, "the certificate has expired, on {time}"),
            Self::NotValidYet(time) => write!(f, "the certificate is not valid before {time}"),
            Self::AuthorityAsLeaf { .. } => f.write_str(
                "the certificate is that of an authority (CA:TRUE), which peers and the `weir` \
                 command refuse",
            ),
            Self::NotForServers => f.write_str("the certificate is not for servers"),
            Self::Unverified(why) => {
                write!(f, "security.peer_ca does not verify the certificate: {why}")
            }
        }
    }
}

/// Refuses the old version of X.509 that `openssl x509 -req` writes unless it is given extensions.
pub(crate) fn check_version(
    own: &CertificateDer<'_>,
    node: Option<NodeId>,
) -> Result<(), CredentialsError> {
    if pem::decode(own).is_some_and(|it| it.version() != X509Version::V3) {
        return Err(CredentialsError::OldVersion { node });
    }
    Ok(())
}

/// Says in plain words why a handshake has failed, where rustls has only a name for it.
pub fn explain_handshake(error: &std::io::Error) -> Option<String> {
    // rustls hides these errors of its verifier behind a trait object and does not export their
    // type, so only their text identifies them.
    let text = error.to_string();
    let cause = if text.contains("CaUsedAsEndEntity") {
        "that of an authority (CA:TRUE)"
    } else if text.contains("UnsupportedCertVersion") {
        "X.509 version 1"
    } else {
        return None;
    };
    Some(format!("the node's certificate is {cause}; {}", openssl_line(None)))
}
