//! Checks a user's request for an access token, and issues the token.

use std::sync::Arc;

use serde::Deserialize;

use super::{Claims, Scope, keyed_hash};
use crate::access::caller::Caller;
use crate::access::directory::Login;
use crate::checks::at_most;
use crate::failure::CallFailure;
use crate::permit::Permit;
use crate::rights::Operation;
use crate::shards::PortShards;

const TTL_MS_DEFAULT: u64 = 15 * 60_000;
const TTL_MS_MAX: u64 = 24 * 3_600_000;

/// A token must fit into a URL.
const NAME_BYTES_MAX: u64 = 1000;

/// What a user asks for. An empty text is not set.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TokenRequest {
    pub stream: String,
    pub prefix: String,
    pub read: bool,
    pub append: bool,
    pub subject: String,
    pub ttl_ms: Option<u64>,
}

pub struct Issued {
    pub token: String,
    pub expires_ms: u64,
}

/// Only a cluster's first token writes something: the key.
pub async fn issue(
    caller: &Arc<Caller>,
    shards: &PortShards,
    request: TokenRequest,
) -> Result<Issued, CallFailure> {
    let access = &caller.access;
    let claims = request.into_claims(&caller.login, access.clock.wall_ms())?;
    claims.check_issuer(caller)?;
    if access.token_secret().is_none() {
        // If another node is faster, its key serves as well.
        access.try_replace_token_key(0).await.map_err(|error| error.failure(shards))?;
    }
    let secret = access.token_secret().ok_or_else(CallFailure::users_not_current)?;
    let login_hash = access.with_passwords(&caller.login).login_hash_of(&caller.password.bytes());
    let claims = Claims { issued_with: Some(keyed_hash(&login_hash, &secret.0)), ..claims };
    Ok(Issued { token: claims.sign(&secret.0), expires_ms: claims.expires_s * 1000 })
}

impl TokenRequest {
    fn into_claims(self, issuer: &Login, now_ms: u64) -> Result<Claims, CallFailure> {
        let invalid = |message| CallFailure::invalid("BAD_TOKEN_REQUEST", message);
        let Self { stream, prefix, read, append, subject, ttl_ms } = self;
        let ttl_ms = ttl_ms.unwrap_or(TTL_MS_DEFAULT);
        at_most("`ttl_ms`", ttl_ms, TTL_MS_MAX)?;
        let names_bytes = stream.len() + prefix.len() + subject.len();
        at_most("the length of the names", names_bytes as u64, NAME_BYTES_MAX)?;
        if ttl_ms < 1000 {
            return Err(invalid("a token lasts at least 1,000 ms"));
        }
        if !read && !append {
            return Err(invalid("a token needs `read`, `append` or both"));
        }
        let scope = match (stream.is_empty(), prefix.is_empty()) {
            (false, true) => Scope::Stream(stream),
            (true, false) if prefix.ends_with('*') => {
                return Err(invalid("a prefix is no pattern; leave out its *"));
            }
            (true, false) if prefix.ends_with(char::is_alphanumeric) => {
                return Err(invalid(
                    "end the prefix with a separator, as in `chat:7:`, since `chat:7` would also cover `chat:71`; \
                     for one stream, use `stream`",
                ));
            }
            (true, false) => Scope::Prefix(prefix),
            _ => return Err(invalid("a token needs either a `stream` or a `prefix`")),
        };
        Ok(Claims {
            issuer: String::from_utf8(issuer.name.to_vec())
                .map_err(|_| invalid("the user's name is not UTF-8"))?,
            issuer_created: issuer.created,
            issued_with: None,
            subject: if subject.is_empty() { base::random_hex(24) } else { subject },
            expires_s: (now_ms + ttl_ms).div_ceil(1000),
            scope,
            read,
            append,
        })
    }
}

impl Claims {
    /// Refuses a token that could not work, so that its issuer learns of that, and not its holder.
    fn check_issuer(&self, issuer: &Arc<Caller>) -> Result<(), CallFailure> {
        let wanted =
            [self.read.then_some(Operation::Follow), self.append.then_some(Operation::Append)];
        for operation in wanted.into_iter().flatten() {
            let permit = Permit::new(issuer.clone(), operation)?;
            if let Scope::Stream(stream) = &self.scope {
                permit.check(operation, [operation.key(stream.as_bytes())])?;
            }
        }
        Ok(())
    }
}
