//! A node's certificate and the authorities that it trusts. They can be replaced while the node
//! runs: new connections use the new ones, and open connections continue.

use std::sync::Arc;

use base::NodeId;
use parking_lot::RwLock;
use rustls::pki_types::CertificateDer;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{RootCertStore, ServerConfig};

use crate::connector::{Connector, provider};
use crate::error::{CertificateFile, CredentialsError};
use crate::flaw::{self, Flaw};
use crate::pem::{self, KeyedCertificate};

/// A node's own certificate and key, and the authorities that sign the certificates of those who may
/// connect. Clones share this data, so a replacement affects all of them.
#[derive(Clone, Debug)]
pub struct Credentials(Arc<RwLock<Arc<Loaded>>>);

#[derive(Debug)]
pub(crate) struct Loaded {
    pub(crate) resp: Arc<ServerConfig>,
    pub(crate) grpc: Arc<ServerConfig>,
    pub(crate) http: Arc<ServerConfig>,
    connector: Option<Connector>,
    expiry_s: u64,
    chain: Vec<CertificateDer<'static>>,
    /// The node that the certificate names, and the authorities with which its peers verify it.
    peer: Option<(NodeId, RootCertStore)>,
    source: (KeyedCertificate, Option<Vec<u8>>),
}

impl Credentials {
    /// Loads a certificate and its key from `own`. With `authorities`, the other side of a connection
    /// must show a certificate that one of them has signed. With `node`, `own` must name that node.
    ///
    /// # Errors
    /// A file is invalid, or the certificate does not name the node.
    pub fn new(
        own: KeyedCertificate,
        authorities: Option<Vec<u8>>,
        node: Option<NodeId>,
    ) -> Result<Self, CredentialsError> {
        let (chain, key) = own.parse()?;
        flaw::check_version(&chain[0], node)?;
        if let Some(node) = node
            && !pem::names(&chain[0], node)
        {
            return Err(CredentialsError::NodeNotNamed { node });
        }
        let config = |verifier: Arc<dyn ClientCertVerifier>, protocols: &[&[u8]]| {
            let builder = ServerConfig::builder_with_provider(provider())
                .with_safe_default_protocol_versions()?
                .with_client_cert_verifier(verifier);
            let mut config = builder.with_single_cert(chain.clone(), key.clone_key())?;
            config.alpn_protocols.extend(protocols.iter().map(|it| it.to_vec()));
            Ok::<_, CredentialsError>(Arc::new(config))
        };
        let mut expiry_s = chain.iter().filter_map(pem::expiry_s).min().unwrap_or(u64::MAX);
        let mut verifier = WebPkiClientVerifier::no_client_auth();
        if let Some(authorities) = &authorities {
            let builder = WebPkiClientVerifier::builder_with_provider(
                Arc::new(pem::roots(authorities)?),
                provider(),
            );
            verifier = builder.build()?;
            // While an authority is replaced, the file has the old and the new one.
            let all = pem::certificates(authorities, CertificateFile::Authorities)?;
            expiry_s = expiry_s.min(all.iter().filter_map(pem::expiry_s).max().unwrap_or(u64::MAX));
        }
        let loaded = Loaded {
            resp: config(Arc::clone(&verifier), &[])?,
            grpc: config(verifier, &[b"h2"])?,
            // Health probes have no certificate.
            http: config(WebPkiClientVerifier::no_client_auth(), &[b"h2", b"http/1.1"])?,
            connector: authorities
                .as_ref()
                .map(|all| Connector::new(all, Some(&own)))
                .transpose()?,
            expiry_s,
            chain,
            peer: node.zip(authorities.as_deref().map(pem::roots).transpose()?),
            source: (own, authorities),
        };
        Ok(Self(Arc::new(RwLock::new(Arc::new(loaded)))))
    }

    /// Replaces the certificate and the authorities by those of `new`, here and in every clone.
    pub fn replace(&self, new: &Self) {
        let new = new.loaded();
        *self.0.write() = new;
    }

    /// When the certificate or its authority expires, in seconds since 1970.
    pub fn expiry_s(&self) -> u64 {
        self.loaded().expiry_s
    }

    /// Why the other side of a connection would refuse the certificate at this time.
    pub fn flaw(&self, now_ms: u64) -> Option<Flaw> {
        let loaded = self.loaded();
        Flaw::of(&loaded.chain, loaded.peer.as_ref().map(|(node, roots)| (*node, roots)), now_ms)
    }

    /// A connector that shows this certificate when dialling; `None` if no authorities were given.
    pub fn connector(&self) -> Option<Connector> {
        self.loaded().connector.clone()
    }

    pub(crate) fn loaded(&self) -> Arc<Loaded> {
        Arc::clone(&self.0.read())
    }
}

impl PartialEq for Credentials {
    fn eq(&self, other: &Self) -> bool {
        self.loaded().source == other.loaded().source
    }
}
