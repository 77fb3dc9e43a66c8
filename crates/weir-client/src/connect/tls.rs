//! Connections with TLS. tonic's own TLS is not used: it takes its provider from features that
//! apply to the whole application.

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, InvalidDnsNameError, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::codegen::{Service, StdError};
use tonic::transport::Uri;

use super::provider;
use super::resolver::Resolver;
use crate::{Detail, Error};

/// HTTP/2's name in the handshake.
const HTTP_2: &[u8] = b"h2";

/// The TLS options of a [`crate::Builder`], in PEM.
#[derive(Clone, Default)]
pub(super) struct Settings {
    pub(super) authorities: Vec<Vec<u8>>,
    /// The client's certificate chain and its key.
    pub(super) identity: Option<(Vec<u8>, Vec<u8>)>,
}

/// Why the settings cannot be used. The application must correct them.
#[derive(Debug, thiserror::Error)]
enum SettingsError {
    #[error(
        "there is no cryptography for this processor: enable the feature `aws-lc-rs` or `ring` of \
         weir-client, or install a rustls `CryptoProvider` first"
    )]
    NoProvider,
    #[error("cannot read a certificate: {0}")]
    Certificate(#[source] pem::Error),
    #[error("cannot read the private key: {0}")]
    PrivateKey(#[source] pem::Error),
    #[error(transparent)]
    Host(#[from] InvalidDnsNameError),
    #[error(transparent)]
    Rustls(#[from] rustls::Error),
}

/// Opens connections to one node.
#[derive(Clone)]
pub(super) struct Connector {
    tcp: HttpConnector<Resolver>,
    tls: TlsConnector,
    name: ServerName<'static>,
}

impl Settings {
    /// The connector for a node whose certificate must name `host`.
    pub(super) fn connector(&self, host: &str, resolver: &Resolver) -> Result<Connector, Error> {
        let invalid = |why: SettingsError| {
            Error::Invalid(Detail::new(format!("invalid TLS settings: {why}")))
        };
        let tls = TlsConnector::from(Arc::new(self.config().map_err(invalid)?));
        let name = ServerName::try_from(host.to_owned()).map_err(|why| invalid(why.into()))?;
        Ok(Connector { tcp: resolver.connector(), tls, name })
    }

    fn config(&self) -> Result<ClientConfig, SettingsError> {
        let mut roots = RootCertStore::empty();
        for pem in &self.authorities {
            roots.add_parsable_certificates(certificates(pem)?);
        }
        let provider = provider::chosen().ok_or(SettingsError::NoProvider)?;
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let mut config = match &self.identity {
            Some((chain, key)) => {
                let key = PrivateKeyDer::from_pem_slice(key).map_err(SettingsError::PrivateKey)?;
                builder.with_client_auth_cert(certificates(chain)?, key)?
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![HTTP_2.to_vec()];
        Ok(config)
    }
}

fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, SettingsError> {
    let all = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>();
    all.map_err(SettingsError::Certificate)
}

impl Service<Uri> for Connector {
    type Response = TokioIo<TlsStream<TcpStream>>;
    type Error = StdError;
    type Future = BoxFuture<'static, Result<Self::Response, StdError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        self.tcp.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let socket = self.tcp.call(uri);
        let Self { tls, name, .. } = self.clone();
        Box::pin(async move {
            let stream = tls.connect(name, socket.await?.into_inner()).await?;
            match stream.get_ref().1.alpn_protocol() {
                Some(HTTP_2) => Ok(TokioIo::new(stream)),
                _ => Err(io::Error::other("the server does not offer HTTP/2").into()),
            }
        })
    }
}
