//! The three requests that a node makes to the API of Kubernetes, as its pod's service account.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Method, Request, StatusCode, header};
use hyper_util::rt::TokioIo;
use node_config::Kubernetes;
use serde_json::{Value, json};
use tls::Connector;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(5);

/// The size limit of a response body. Kubernetes stores no object above 1.5 MiB.
const BODY_BYTES_MAX: usize = 4 << 20;

const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// Why a request has failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ApiError {
    #[error("{path} cannot be read: {source}")]
    Account { path: PathBuf, source: io::Error },
    #[error("ca.crt of the service account: {0}")]
    Authority(#[from] tls::CredentialsError),
    #[error("the API of Kubernetes does not answer: {0}")]
    Silent(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("the API of Kubernetes answers {status}: {message}")]
    Refused { status: StatusCode, message: String },
    #[error("the API of Kubernetes answers with something else than a {0}")]
    Malformed(&'static str),
}

impl ApiError {
    /// Whether the failure may be temporary, so that no operator has to act.
    pub(super) fn is_passing(&self) -> bool {
        match self {
            Self::Silent(_) => true,
            Self::Refused { status, .. } => {
                status.is_server_error() || *status == StatusCode::TOO_MANY_REQUESTS
            }
            Self::Account { .. } | Self::Authority(_) | Self::Malformed(_) => false,
        }
    }

    fn silent(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self::Silent(error.into())
    }
}

/// A client of the Kubernetes API.
#[derive(Clone, Debug)]
pub(super) struct Api(pub(super) Kubernetes);

impl Api {
    /// The value of a key in a ConfigMap that exists.
    pub(super) async fn value(&self, map: &str, key: &str) -> Result<Option<String>, ApiError> {
        let map = self.call(Method::GET, &self.path_of(map)?, "ConfigMap", Bytes::new()).await?;
        Ok(map["data"][key].as_str().map(str::to_owned))
    }

    /// Sets a key in a ConfigMap that exists, and leaves the rest of it alone.
    pub(super) async fn set(&self, map: &str, key: &str, value: &str) -> Result<(), ApiError> {
        let patch = json!({ "data": { key: value } }).to_string();
        self.call(Method::PATCH, &self.path_of(map)?, "ConfigMap", patch.into()).await.map(drop)
    }

    /// The zone of a Node, if it has one.
    pub(super) async fn zone_of(&self, node: &str) -> Result<Option<String>, ApiError> {
        let path = format!("/api/v1/nodes/{node}");
        let node = self.call(Method::GET, &path, "Node", Bytes::new()).await?;
        Ok(node["metadata"]["labels"][ZONE_LABEL].as_str().map(str::to_owned))
    }

    fn path_of(&self, map: &str) -> Result<String, ApiError> {
        Ok(format!("/api/v1/namespaces/{}/configmaps/{map}", self.read("namespace")?))
    }

    /// Reads a file of the service account. Kubernetes renews them, so nothing is kept.
    fn read(&self, name: &str) -> Result<String, ApiError> {
        let path = self.0.account_dir.join(name);
        match std::fs::read_to_string(&path) {
            Ok(text) => Ok(text.trim().to_owned()),
            Err(source) => Err(ApiError::Account { path, source }),
        }
    }

    /// Returns the object in the response, which must be of this kind: a proxy's answer must not pass
    /// for an empty ConfigMap.
    async fn call(
        &self,
        method: Method,
        path: &str,
        kind: &'static str,
        body: Bytes,
    ) -> Result<Value, ApiError> {
        let tls = Connector::new(self.read("ca.crt")?.as_bytes(), None)?;
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, &self.0.api)
            .header(header::AUTHORIZATION, format!("Bearer {}", self.read("token")?))
            .header(header::ACCEPT, "application/json")
            .header(header::CONTENT_TYPE, "application/merge-patch+json")
            .header(header::CONNECTION, "close")
            // Kubernetes takes this as the owner of the fields that a patch sets.
            .header(header::USER_AGENT, "weir")
            .body(Full::new(body))
            .map_err(ApiError::silent)?;
        let exchanged = timeout(TIMEOUT, self.exchange(&tls, request)).await;
        let (status, body) = exchanged.map_err(ApiError::silent)??;
        let object: Value = serde_json::from_slice(&body).unwrap_or_default();
        if !status.is_success() {
            let message = object["message"].as_str().unwrap_or("no reason given").to_owned();
            return Err(ApiError::Refused { status, message });
        }
        if object["kind"] == kind { Ok(object) } else { Err(ApiError::Malformed(kind)) }
    }

    async fn exchange(
        &self,
        tls: &Connector,
        request: Request<Full<Bytes>>,
    ) -> Result<(StatusCode, Bytes), ApiError> {
        let stream = Connector::dial(Some(tls), &self.0.api).await.map_err(ApiError::silent)?;
        let opened = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
        let (mut sender, connection) = opened.map_err(ApiError::silent)?;
        let exchange = async move {
            let response = sender.send_request(request).await.map_err(ApiError::silent)?;
            let status = response.status();
            let body = Limited::new(response.into_body(), BODY_BYTES_MAX).collect().await;
            Ok((status, body.map_err(ApiError::Silent)?.to_bytes()))
        };
        // The connection ends once the sender is dropped. Its errors reach the exchange.
        tokio::join!(exchange, connection).0
    }
}
