//! `weir token`: issues and revokes access tokens.

use std::time::UNIX_EPOCH;

use serde_json::json;
use weir_client::TokenRequest;

use super::cluster;
use crate::cli::token::{Command, Issue};
use crate::cli::values::ms;
use crate::command_error::CommandError;
use crate::out;

pub(super) fn run(command: &Command) -> Result<(), CommandError> {
    match command {
        Command::Issue(args) => cluster::with_client(&args.common.cluster, async |client| {
            let token = client.issue_token(request_of(args)).await?;
            if args.common.json {
                let expires_ms = token.expires_at.duration_since(UNIX_EPOCH).map_or(0, ms);
                out::print(json!({ "token": token.text, "expires_ms": expires_ms }));
            } else {
                out::print(token.text);
            }
            Ok(())
        }),
        Command::RevokeAll(args) => cluster::with_client(&args.cluster, async |client| {
            client.revoke_tokens().await?;
            out::print("revoked all tokens");
            Ok(())
        }),
    }
}

fn request_of(args: &Issue) -> TokenRequest {
    let mut request = match &args.stream {
        Some(stream) => TokenRequest::for_stream(stream),
        None => TokenRequest::for_prefix(args.prefix.clone().unwrap_or_default()),
    };
    if args.read {
        request = request.read();
    }
    if args.append {
        request = request.append();
    }
    request.subject(args.subject.clone().unwrap_or_default()).ttl(args.ttl)
}
