//! `IssueToken` and `RevokeTokens`.

use std::sync::Arc;

use port_common::access::caller::Caller;
use port_common::access::tokens::issuing::{self, TokenRequest};
use port_common::backend::Backend;
use port_common::failure::CallFailure;
use tonic::Request;
use weir_proto::v1;

pub(super) async fn issue(
    backend: &Backend,
    request: Request<v1::IssueTokenRequest>,
) -> Result<v1::IssueTokenResponse, CallFailure> {
    let caller = caller_of(&request);
    let v1::IssueTokenRequest { stream, prefix, read, append, subject, ttl_ms } =
        request.into_inner();
    let wanted = TokenRequest { stream, prefix, read, append, subject, ttl_ms };
    let issued = issuing::issue(&caller, &backend.shards, wanted).await?;
    Ok(v1::IssueTokenResponse { token: issued.token, expires_ms: issued.expires_ms })
}

pub(super) async fn revoke(
    backend: &Backend,
    request: Request<v1::RevokeTokensRequest>,
) -> Result<v1::RevokeTokensResponse, CallFailure> {
    let caller = caller_of(&request);
    let revoked = async {
        caller.access.revoke_tokens().await.map_err(|error| error.failure(&backend.shards))
    };
    backend.permit.audited("token revoke-all", revoked).await?;
    Ok(v1::RevokeTokensResponse {})
}

fn caller_of<T>(request: &Request<T>) -> Arc<Caller> {
    request.extensions().get().cloned().expect("the server admits each call")
}
