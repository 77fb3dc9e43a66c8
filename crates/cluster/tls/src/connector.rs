//! The dialling side of a TLS connection.

use std::io;
use std::sync::Arc;

use rustls::client::WantsClientCert;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ConfigBuilder};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::error::{CertificateFile, CredentialsError};
use crate::flaw;
use crate::pem::{self, KeyedCertificate};
use crate::pinned::Pinned;
use crate::stream::Stream;

/// The client side of TLS. It accepts a server whose certificate is signed by a trusted authority, or is
/// pinned.
#[derive(Clone, Debug)]
pub struct Connector(Arc<ClientConfig>);

impl Connector {
    /// Creates a connector that trusts the PEM certificates in `authorities`. `own` is shown to servers
    /// that ask for a client certificate.
    ///
    /// # Errors
    /// A file is invalid.
    pub fn new(
        authorities: &[u8],
        own: Option<&KeyedCertificate>,
    ) -> Result<Self, CredentialsError> {
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(pem::roots(authorities)?);
        Self::showing(own, builder)
    }

    /// Creates a connector that accepts only servers that show one of `certificates`, whatever names and
    /// validity period the certificate has.
    ///
    /// # Errors
    /// A file is invalid.
    pub fn pinned(
        certificates: &[u8],
        own: Option<&KeyedCertificate>,
    ) -> Result<Self, CredentialsError> {
        let pinned = Pinned {
            certificates: pem::certificates(certificates, CertificateFile::Own)?,
            algorithms: provider().signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(pinned));
        Self::showing(own, builder)
    }

    fn showing(
        own: Option<&KeyedCertificate>,
        builder: ConfigBuilder<ClientConfig, WantsClientCert>,
    ) -> Result<Self, CredentialsError> {
        let config = match own.map(KeyedCertificate::parse).transpose()? {
            Some((chain, key)) => {
                flaw::check_version(&chain[0], None)?;
                builder.with_client_auth_cert(chain, key)?
            }
            None => builder.with_no_client_auth(),
        };
        Ok(Self(Arc::new(config)))
    }

    /// Starts TLS on a socket. The server's certificate must be valid for `name`.
    ///
    /// # Errors
    /// The handshake fails.
    pub async fn connect(&self, name: &str, socket: TcpStream) -> io::Result<Stream> {
        let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
        let stream = TlsConnector::from(Arc::clone(&self.0)).connect(name, socket).await?;
        Ok(Stream::encrypted(stream.into()))
    }

    /// Connects to `host:port`, with TLS if there is a connector.
    ///
    /// # Errors
    /// The connection or the handshake fails.
    pub async fn dial(connector: Option<&Self>, address: &str) -> io::Result<Stream> {
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        match connector {
            Some(connector) => connector.connect(host.trim_matches(['[', ']']), socket).await,
            None => Ok(Stream::plain(socket)),
        }
    }
}

/// The rustls cryptography provider that all TLS connections use.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

/// Whether a handshake failed because the server answered without TLS.
pub fn is_plain_reply(error: &io::Error) -> bool {
    matches!(
        error.get_ref().and_then(|it| it.downcast_ref()),
        Some(rustls::Error::InvalidMessage(_))
    )
}

/// Whether a handshake failed because this side refused the server's certificate.
pub fn is_untrusted(error: &io::Error) -> bool {
    matches!(
        error.get_ref().and_then(|it| it.downcast_ref()),
        Some(rustls::Error::InvalidCertificate(_))
    )
}
