//! Access tokens, with which browsers read and append over HTTP.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use weir_proto::v1;

use crate::call::method;
use crate::error::Effect;
use crate::policy::ms;
use crate::{Client, Error};

/// What a token allows, for [`Client::issue_token`]. It needs [`read`](Self::read), [`append`](Self::append) or both.
#[derive(Clone, Debug, PartialEq)]
#[must_use]
pub struct TokenRequest(v1::IssueTokenRequest);

/// A token, and when it expires.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AccessToken {
    /// A JWT, for the header `Authorization: Bearer` or the parameter `token`.
    pub text: String,
    /// By the clock of the node that has issued it.
    pub expires_at: SystemTime,
}

impl TokenRequest {
    /// A token for one stream.
    pub fn for_stream(stream: impl Into<String>) -> Self {
        Self(v1::IssueTokenRequest { stream: stream.into(), ..Default::default() })
    }

    /// A token for all streams whose keys begin with `prefix`.
    pub fn for_prefix(prefix: impl Into<String>) -> Self {
        Self(v1::IssueTokenRequest { prefix: prefix.into(), ..Default::default() })
    }

    /// Lets the holder read and follow.
    pub fn read(self) -> Self {
        Self(v1::IssueTokenRequest { read: true, ..self.0 })
    }

    /// Lets the holder append, but not schedule.
    pub fn append(self) -> Self {
        Self(v1::IssueTokenRequest { append: true, ..self.0 })
    }

    /// Names the holder, who has idempotency keys and a limit of open requests of their own.
    pub fn subject(self, subject: impl Into<String>) -> Self {
        Self(v1::IssueTokenRequest { subject: subject.into(), ..self.0 })
    }

    /// How long the token lasts: 15 minutes by default, and 24 hours at most.
    pub fn ttl(self, ttl: Duration) -> Self {
        Self(v1::IssueTokenRequest { ttl_ms: Some(ms(ttl)), ..self.0 })
    }
}

impl Client {
    /// Issues a token. It never allows more than this client's user may do at the moment of its use.
    ///
    /// # Errors
    ///
    /// [`Error::Denied`]: the user may not do what the token would allow.
    pub async fn issue_token(&self, request: TokenRequest) -> Result<AccessToken, Error> {
        let issued = self.unary(Effect::Read, request.0, method!(streams, issue_token)).await?;
        Ok(AccessToken {
            text: issued.token,
            expires_at: UNIX_EPOCH + Duration::from_millis(issued.expires_ms),
        })
    }

    /// Makes all tokens invalid, and ends their open responses.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: they may still be valid. Repeat the call.
    pub async fn revoke_tokens(&self) -> Result<(), Error> {
        self.unary(Effect::Write, v1::RevokeTokensRequest {}, method!(streams, revoke_tokens))
            .await
            .map(drop)
    }
}
